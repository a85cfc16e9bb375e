import type { PlantedBug } from '../planted-bug.ts';

/** Bugs in the rewriting of segments, by compaction or retention. */
export const COMPACTION_BUGS: readonly PlantedBug[] = [
  {
    name: 'newest record compacted away',
    row: 'compaction keeps the newest record of a key',
    file: 'src/storage/log/compaction/compactor.ts',
    replace: 'this.#rules.newest.get(bytes, keyStart, keyEnd) > offset;',
    by: 'this.#rules.newest.get(bytes, keyStart, keyEnd) >= offset;',
    scenario: 'compaction',
    seedsMax: 50,
  },
  {
    name: 'deletion compacted away before every replica has it',
    row: 'tombstones outlive the records they delete (KIP-534)',
    file: 'src/storage/log/compaction/compactor.ts',
    replace: 'return isOnAllReplicas && hasHorizon(header)',
    by: 'return hasHorizon(header)',
    scenario: 'compaction',
    seedsMax: 200,
    test: {
      file: 'test/storage/log/compaction.test.ts',
      title: 'a tombstone is removed only after its retention time and when all replicas have it',
    },
  },
  {
    name: 'sequence numbers of a producer compacted away',
    row: 'compaction keeps the last batches of a producer (KIP-98)',
    file: 'src/storage/log/compaction/compactor.ts',
    replace: 'if (!isRemembered) {',
    by: 'if (!isRemembered || header.producerId >= 0) {',
    scenario: 'compaction',
    seedsMax: 200,
    test: {
      file: 'test/storage/log/compaction.test.ts',
      title: 'retained transactional records need no marker',
    },
  },
  {
    name: 'last commit marker before an abort compacted away',
    row: 'a lagging replica learns the outcome of its open transaction',
    file: 'src/storage/log/compaction/commit-runs.ts',
    replace: 'if (!isCommit) this.#open.delete(producerId);',
    by: 'if (!isCommit) return;',
    scenario: 'scripted',
    seedsMax: 1,
    test: { file: 'test/storage/log/dead-share.test.ts', title: 'learns its outcome after compaction' },
  },
  {
    name: 'segment shifted before its progress is durable',
    row: 'retention on a full disk survives a power loss',
    file: 'src/storage/log/segment-shift.ts',
    replace: 'await this.#disk.syncDir(this.#directory);\n    const file =',
    by: 'const file =',
    scenario: 'scripted',
    seedsMax: 1,
    test: {
      file: 'test/storage/log/retention-by-size.test.ts',
      title: 'failure at every step, and another in recovery',
    },
  },
];
