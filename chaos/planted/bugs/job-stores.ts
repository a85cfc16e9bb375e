import type { PlantedBug } from '../planted-bug.ts';

const TREES = 'test/storage/trees/tree-store.test.ts';
const CASCADES = 'test/queues/jobs/cascades.test.ts';
const CHECKPOINTS = 'test/queues/jobs/checkpoints.test.ts';

/** Bugs in the store that keeps jobs on disk. */
export const JOB_STORE_BUGS: readonly PlantedBug[] = [
  {
    name: 'job store skips the tail after its checkpoint',
    row: 'a start replays the log from the offset of the checkpoint',
    file: 'src/queues/jobs/store/status-replica.ts',
    replace: 'this.#jobsOffset = position?.offset ?? 0;',
    by: 'this.#jobsOffset = position ? this.log.highWatermark : 0;',
    scenario: 'jobStores',
    seedsMax: 20,
  },
  {
    name: 'job store forgets the turn of an evicted job',
    row: 'a row has every field of its job',
    file: 'src/queues/jobs/store/tracked-rows.ts',
    replace: 'job.turn = row[11];',
    by: ';',
    scenario: 'jobStores',
    seedsMax: 10,
  },
  {
    name: 'job store of a follower keeps a removed job',
    row: 'a follower applies tombstones',
    file: 'src/queues/jobs/claims/claim-store.ts',
    replace: '} else if (previous) rows.delete(previous);',
    by: '}',
    scenario: 'claimableJobStores',
    seedsMax: 20,
    test: { file: CHECKPOINTS, title: 'removed jobs stay removed' },
  },
  {
    name: 'job store reads a corrupt page',
    row: 'every page has a checksum',
    file: 'src/storage/trees/page.ts',
    replace: 'return isIntact && this.number === number',
    by: 'return this.number === number',
    scenario: 'jobStores',
    seedsMax: 500,
    test: { file: TREES, title: 'closes the store' },
  },
  {
    name: 'job store trusts a checkpoint that compaction has passed',
    row: 'a store is rebuilt if it may have missed a tombstone',
    file: 'src/queues/jobs/store/checkpointer.ts',
    replace: "return 'the log was compacted beyond the checkpoint';",
    by: ';',
    scenario: 'jobStores',
    seedsMax: 500,
    test: { file: CHECKPOINTS, title: 'removed jobs stay removed' },
  },
  {
    name: 'job store forgets a cascade in a failover',
    row: 'a new owner finishes the cancellation of a flow',
    file: 'src/queues/jobs/tracked-store.ts',
    replace: 'this.#cascades.set(place, cascade);',
    by: ';',
    scenario: 'jobStores',
    seedsMax: 40,
    test: { file: CASCADES, title: 'ends the whole flow despite a failover' },
  },
  {
    name: 'job store keeps a cascade of removals only in memory',
    row: 'a new owner finishes the removal of a flow',
    file: 'src/queues/jobs/claims/cascade-slice.ts',
    replace: 'this.#store.cascades.save();',
    by: ';',
    scenario: 'claimableJobStores',
    seedsMax: 40,
    test: { file: CASCADES, title: 'removing a claimable flow' },
  },
];
