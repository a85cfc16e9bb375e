/** Compares what the clients of claimable jobs observed with the jobs and events that their queues have at the end. */

import type { ClaimableJobView, QueueEvent } from '../../src/queues/protocol/job-calls.ts';

export interface ClaimHistory {
  /** It is unique, and it is the job's name in its queue. */
  readonly name: string;
  readonly queue: string;
  readonly children: readonly ClaimHistory[];
  isAcknowledged: boolean;
  /** The id that was requested or returned. */
  id: string | undefined;
  /** The claims that workers received: the number of the attempt, and the children that no worker had completed. */
  readonly claims: { readonly attempt: number; readonly openChildren: readonly string[] }[];
  /** The attempts whose completion was acknowledged. An attempt's result is its number. */
  readonly completions: number[];
}

export type NumberedEvent = readonly [id: number, event: QueueEvent];

export interface FinalQueue {
  readonly queue: string;
  readonly jobs: readonly Pick<ClaimableJobView, 'id' | 'name' | 'state' | 'starts' | 'result'>[];
  readonly events: readonly NumberedEvent[];
  /** What a reader has received that followed the events during the run. */
  readonly followed: readonly NumberedEvent[];
}

type Anomaly = [rule: string, message: string];

const WAITS = '(delayed )?waiting';
const LIFE = new RegExp(
  `^added (waiting-children )?${WAITS} (active ${WAITS} (stalled )?)*active completed$`,
);

/** Returns the first anomaly. The queues must have drained. */
export function checkClaimableJobs(
  histories: readonly ClaimHistory[],
  queues: readonly FinalQueue[],
): Anomaly | undefined {
  for (const history of histories) {
    const jobs = queues.flatMap(({ queue, jobs }) => (queue === history.queue ? jobs : []));
    const anomaly = checkJob(
      history,
      jobs.filter(({ name }) => name === history.name),
    );
    if (anomaly) return anomaly;
  }
  return queues.map(checkEvents).find((anomaly) => anomaly !== undefined);
}

function checkJob(history: ClaimHistory, copies: FinalQueue['jobs']): Anomaly | undefined {
  const { name, id, isAcknowledged, claims, completions } = history;
  const [job] = copies;
  const attempts = claims.map(({ attempt }) => attempt);
  const early = claims.flatMap(({ openChildren }) => openChildren);
  if (copies.length > 1)
    return ['claimable job added twice', `${name} has the ids ${copies.map(({ id }) => id)}`];
  if (!job && !isAcknowledged && claims.length === 0) return undefined;
  if (job?.state !== 'completed' || job.id !== (id ?? job.id))
    return ['claimable job lost', `${name} with the id ${id} ends as ${JSON.stringify(job)}`];
  if (new Set(attempts).size < attempts.length || attempts.some((attempt) => attempt > job.starts))
    return ['claim lost', `${name} has ${job.starts} attempts, but workers received ${attempts}`];
  if (completions.some((attempt) => attempt !== job.starts) || job.result !== String(job.starts))
    return [
      'claimable job finished twice',
      `${name} has ${job.starts} attempts and the result ${job.result}, and the attempts [${completions}] completed it`,
    ];
  return early.length > 0 ? ['parent before its children', `${name} started before ${early}`] : undefined;
}

function checkEvents({ queue, jobs, events, followed }: FinalQueue): Anomaly | undefined {
  const anomaly = (message: string): Anomaly => ['wrong job events', `${queue}: ${message}`];
  const disordered = events.find(([id], at) => id <= (events[at - 1]?.[0] ?? 0));
  if (disordered) return anomaly(`the id of ${disordered} does not increase`);
  const at = followed.findIndex((event, index) => JSON.stringify(event) !== JSON.stringify(events[index]));
  if (at >= 0) return anomaly(`a reader received ${followed[at]} in the place of ${events[at]}`);
  for (const { id, starts } of jobs) {
    const names = events.flatMap(([, [name, jobId]]) => (jobId === id ? name : []));
    if (!LIFE.test(names.join(' ')) || names.filter((name) => name === 'active').length !== starts)
      return anomaly(`the job ${id} has ${starts} attempts and the events ${names}`);
  }
  return undefined;
}
