/** Compares what the API returns with the jobs of the reference. */

import type { JobRecord, JobState, JobStateCounts } from '../../../src/client/index.ts';
import { isFinished, type ModelJob } from './reference.ts';

type Jobs = readonly ModelJob[];

/** Returns the states that a lookup may show. */
export function statesOf({ state, hasId, delay }: ModelJob): JobState[] {
  if (state !== 'waiting') return [state];
  const brief: JobState[] = delay === 'brief' ? ['delayed', 'retrying'] : [];
  return hasId ? [state, 'running', ...brief] : [state, ...brief];
}

function matches(job: ModelJob, record: JobRecord): boolean {
  const { state, value, result, error, children = 0, options } = record;
  const hasError = job.error === undefined ? error === undefined : error?.includes(job.error) === true;
  return (
    statesOf(job).includes(state) &&
    value === job.value &&
    result === job.result &&
    (hasError || !isFinished(job)) &&
    children === job.children.length &&
    options.priority === (job.priority ?? 'normal') &&
    options.attempts === job.options.attempts
  );
}

/** Matches the result of a `getJob` that returned at the time `at`. */
export function matchJob(
  jobs: Jobs,
  id: string,
  record: JobRecord | undefined,
  at: number,
): Jobs | undefined {
  const job = jobs.find((each) => each.id === id && each.hasId);
  if (!job || !record) return job || record ? undefined : jobs;
  if (!matches(job, record)) return undefined;
  if (job.state !== 'waiting') return jobs;
  const { state, attempts } = record;
  const delay = state === 'waiting' || state === 'running' ? 'none' : job.delay;
  const olderValues = attempts === 0 ? [] : job.olderValues;
  return jobs.with(jobs.indexOf(job), { ...job, delay, olderValues, seen: { attempts, at } });
}

export function matchesList(jobs: Jobs, state: JobState, records: readonly JobRecord[]): boolean {
  const listed = records.map((record) => jobs.find((job) => matches(job, record)));
  const isMissing = (job: ModelJob) => statesOf(job).join() === state && !listed.includes(job);
  return !listed.includes(undefined) && new Set(listed).size === listed.length && !jobs.some(isMissing);
}

export function matchesCounts(jobs: Jobs, counts: JobStateCounts): boolean {
  const entries = Object.entries(counts) as [JobState, number][];
  const possible = jobs.map(statesOf);
  return (
    entries.reduce((sum, [, count]) => sum + count, 0) === jobs.length &&
    entries.every(
      ([state, count]) =>
        count >= possible.filter((states) => states.join() === state).length &&
        count <= possible.filter((states) => states.includes(state)).length,
    )
  );
}

export function matchesLetters(jobs: Jobs, values: readonly unknown[]): boolean {
  const dead = jobs.flatMap(({ isDeadLetter, value }) => (isDeadLetter ? value : []));
  return dead.sort().join() === values.toSorted().join();
}

/** Returns the result or error code with which `waitForJob` ends at once, or undefined if it has to wait. */
export function endingOf(jobs: Jobs, id: string): string | undefined {
  const job = jobs.find((each) => each.id === id && each.hasId);
  if (!job) return 'JOB_NOT_FOUND';
  if (job.state === 'completed') return `${job.result}`;
  return isFinished(job) ? `JOB_${job.state.toUpperCase()}` : undefined;
}
