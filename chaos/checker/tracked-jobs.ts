/** The guarantees of tracked jobs, checked against the history of a run. Times are numbers of events. */

import type { JobStatus } from '../../src/client/index.ts';

/** What the clients have seen of one job. Its name is also its value and its result. */
export interface JobHistory {
  readonly name: string;
  /** The id, once it is known. */
  id: string | undefined;
  /** True if other jobs use the same id, so that its status may be another job's. */
  readonly sharesId: boolean;
  readonly sentAt: number;
  /** Undefined if the outcome of the call is unknown. */
  added?: { readonly at: number; readonly duplicate: boolean };
  readonly children: readonly JobHistory[];
  /** The jobs that its attempts have added in their transactions. */
  readonly followUps: JobHistory[];
  readonly starts: number[];
  succeededAt?: number;
  /** The results that `children()` returned in each attempt. */
  readonly childResults: unknown[][];
  /** The final states that `cancel` and lookups have reported. */
  readonly finalStates: string[];
  /** The status after the run. */
  status?: JobStatus | undefined;
  isDeadLetter?: boolean;
  /** True if its dead letter may have been redriven, so that `failed` was not final. */
  isRedriven?: boolean;
  /** True if the transaction that added it was aborted on purpose. */
  isAborted?: boolean;
  /** True if a client may have cancelled it under an erasure deadline, which then removes its status. */
  mayBeErased?: boolean;
}

/** Returns the rule that a job breaks, and a description. */
export function checkTrackedJobs(jobs: readonly JobHistory[]): [rule: string, message: string] | undefined {
  for (const job of jobs) {
    const problem = checkIdentity(job, jobs) ?? checkStatus(job) ?? checkFlow(job);
    if (problem) return ['tracked job', `${job.name} ${problem}`];
  }
  return undefined;
}

function checkIdentity(job: JobHistory, jobs: readonly JobHistory[]) {
  const { id, added, starts, sharesId, followUps } = job;
  if (added?.duplicate) {
    if (!sharesId) return 'was reported as a duplicate of itself';
    return starts.length > 0 ? 'ran although it was a duplicate' : undefined;
  }
  if (followUps.filter((each) => each.starts.length > 0).length > 1) return 'committed two transactions';
  if (!added || !sharesId) return undefined;
  // Jobs that share an id are never cancelled, so each one starts before the id is free again.
  const [startedAt] = starts;
  if (startedAt === undefined) return undefined;
  const next = jobs.find(
    (each) =>
      each.id === id &&
      each.sentAt > added.at &&
      each.added?.duplicate === false &&
      each.added.at < startedAt,
  );
  return next && `was unfinished when ${next.name} got its id`;
}

function checkStatus(job: JobHistory): string | undefined {
  const { added, status, finalStates, succeededAt, isDeadLetter, followUps } = job;
  if (job.sharesId)
    return added?.duplicate === false && succeededAt === undefined && !isDeadLetter ? 'was lost' : undefined;
  if (job.isAborted && status) return 'exists although its transaction was aborted';
  if (!status) return (added || job.starts.length > 0) && !job.mayBeErased ? 'has no status' : undefined;
  // `cancel` also returns true if it stops the remaining children of a failed flow, whose root stays failed.
  const isFailedFlow = status.state === 'failed' && job.children.some((child) => child.isDeadLetter);
  const other = finalStates.find(
    (state) =>
      state !== status.state &&
      !(job.isRedriven && state === 'failed') &&
      !(isFailedFlow && state === 'cancelled'),
  );
  if (other) return `was ${other}, and is now ${status.state}`;
  if (status.state === 'failed') return isDeadLetter ? undefined : 'failed without a dead letter';
  if (status.state === 'cancelled') return undefined;
  if (status.state !== 'completed') return `is still ${status.state}`;
  if (succeededAt === undefined) return 'is completed, but its handler never succeeded';
  // A worker can die between its transaction and its report.
  const mayLackResult = followUps.length > 0 && status.result === undefined;
  return mayLackResult || status.result === job.name ? undefined : `has the result ${status.result}`;
}

function checkFlow({ children, starts: [startedAt], childResults, status }: JobHistory): string | undefined {
  const early = children.find(
    ({ succeededAt = Infinity }) => startedAt !== undefined && succeededAt > startedAt,
  );
  if (early) return `started before its child ${early.name} succeeded`;
  const expected = children.map(({ name }) => name).join();
  const wrong = childResults.find((results) => results.join() !== expected);
  if (wrong) return `read the results ${wrong} of its children`;
  const dead = children.find((child) => child.status?.state === 'failed');
  return dead && status?.state === 'completed' ? `completed although ${dead.name} failed` : undefined;
}
