import type { PlantedBug } from '../planted-bug.ts';

/** Bugs in the limits that all jobs of a queue share. */
export const LIMIT_BUGS: readonly PlantedBug[] = [
  {
    name: 'queue limit ignores the slots of claimable jobs',
    row: 'a concurrency limit covers every kind of job',
    file: 'src/queues/coordinator/limiter.ts',
    replace: ' - ofPartitions - (owner?.slots ?? 0);',
    by: ' - ofPartitions;',
    scenario: 'mixedLimits',
    seedsMax: 10,
    trips: 'queue concurrency limit',
  },
  {
    name: 'queue limit lets claimable jobs reuse their permits',
    row: 'a rate limit covers every kind of job',
    file: 'src/queues/jobs/claims/shared-limits.ts',
    replace: 'permits?.use(1);',
    by: '',
    scenario: 'mixedLimits',
    seedsMax: 10,
    trips: 'queue rate limit',
  },
];
