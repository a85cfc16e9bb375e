import type { PlantedBug } from '../planted-bug.ts';

/** Bugs that show only when data is corrupt, a cluster is copied, or an object store fails. */
export const DRILL_BUGS: readonly PlantedBug[] = [
  {
    name: 'drills: salvage leaves no gap',
    row: 'no reader skips corrupt records unnoticed',
    file: 'src/core/storage/log/corruption/log-salvage.ts',
    replace: "await writeGap(disk, directory, gap, 'gap');",
    by: 'void gap;',
    scenario: 'corruptionDrills',
    seedsMax: 60,
    trips: 'records lost outside the named gaps',
    test: {
      file: 'test/backups/corruption.test.ts',
      title: 'a replica that returns with the records fills the gap',
    },
  },
  {
    name: 'drills: salvage drops the rest of the segment',
    row: 'corruption costs only the corrupt range',
    file: 'src/core/storage/log/corruption/log-salvage.ts',
    replace: 'const next = await this.#findNext(head);',
    by: 'const next = undefined;',
    scenario: 'corruptionDrills',
    seedsMax: 60,
    trips: 'gap larger than the corruption',
  },
  {
    name: 'drills: copy deletes the objects of its original',
    row: 'a volume snapshot deleted the tiered objects of its original',
    file: 'src/core/storage/tiering/ownership.ts',
    replace: "hasCopy ? 'copy' :",
    by: "false ? 'copy' :",
    scenario: 'corruptionDrills',
    seedsMax: 60,
    trips: 'a copy deleted',
  },
  {
    name: 'drills: prune trusts a corrupt backup',
    row: 'prune deleted the only valid backup',
    file: 'src/backups/runner/retention.ts',
    replace: 'if (!lineage.isVerified) return',
    by: 'if (false) return',
    scenario: 'corruptionDrills',
    seedsMax: 60,
    trips: 'the last valid backup was pruned',
  },
  {
    name: 'drills: listing not retried',
    row: 'two seconds of status 503 ended verify and prune',
    file: 'src/core/storage/object-store/retrying-store.ts',
    replace: 'yield* await whileUnavailable(retries, options?.signal, async () => {',
    by: 'yield* await Promise.resolve().then(async () => {',
    scenario: 'corruptionDrills',
    seedsMax: 60,
    trips: 'a short outage',
  },
];
