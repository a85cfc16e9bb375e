import type { PlantedBug } from '../planted-bug.ts';

/** Bugs in tracked jobs and flows. */
export const TRACKED_JOB_BUGS: readonly PlantedBug[] = [
  {
    name: 'tracked job is acknowledged before it is replicated',
    row: 'a command is confirmed once its records are durable',
    file: 'src/queues/jobs/status-log.ts',
    replace: 'if (commands.every((_, at) => mayRun(at)) && this.#host.hasLease()) {',
    by: 'if (true) {',
    scenario: 'trackedJobs',
    seedsMax: 20,
  },
  {
    name: 'tracked job is not written again after a failover',
    row: 'a new leader writes the jobs that are not known to be in their queue',
    file: 'src/queues/jobs/job-machine.ts',
    replace: 'if (job.unsent) this.#issued.push(job.unsent);',
    by: ';',
    scenario: 'trackedJobs',
    seedsMax: 20,
  },
  {
    name: 'tracked parent starts after its first child',
    row: 'a parent enters its queue once all of its children have completed',
    file: 'src/queues/jobs/job-machine.ts',
    replace: 'else if (--parent.pendingChildren <= 0) this.resume(parent);',
    by: 'else this.enqueue(parent);',
    scenario: 'trackedJobs',
    seedsMax: 20,
    trips: 'tracked job',
  },
  {
    name: 'tracked job is added by an aborted transaction',
    row: 'a command of a transaction runs only if that commits',
    file: 'src/queues/jobs/inbox.ts',
    replace: 'onMarker(producerId: number, isCommit: boolean): void {',
    by: 'onMarker(producerId: number, _: boolean, isCommit = true): void {',
    scenario: 'trackedJobs',
    seedsMax: 30,
  },
  {
    name: 'tracked job is a duplicate of its own retried request',
    row: 'a retried command has no second effect',
    file: 'src/queues/jobs/client-commands.ts',
    replace: 'if (store.byToken(token) ?? store.removed(token))',
    by: 'if (false)',
    scenario: 'trackedJobsNetwork',
    seedsMax: 20,
    trips: 'tracked job',
  },
];
