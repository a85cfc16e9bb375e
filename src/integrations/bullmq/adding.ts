/** The part of a backend that adds jobs and flows. */

import type { JobJson } from 'bullmq';
import type { AddResult, NewJob } from '../../protocol/job-calls.ts';
import { jobKeyOf } from '../../protocol/job-tracking.ts';
import { JOBS_ADDED_MAX } from '../../protocol/messages/job-calls.ts';
import { conflictError } from './errors.ts';
import { newJobOf } from './jobs.ts';
import { qualifiedNameOf, queueNameOf } from './names.ts';
import type { QueueScope } from './scope.ts';
import { tracedAdd } from './tracing.ts';

/** The characters of one part of a bulk or flow. Each part is atomic. */
const PART_CHARS = 2 * 2 ** 20;
const JOB_CHARS = 200;

interface Entry {
  readonly job: JobJson;
  readonly jobId: string;
}

interface FlowEntry {
  readonly jobData: JobJson;
  readonly jobId: string;
  readonly prefix: string;
  readonly queueName: string;
}

function partsOf(jobs: readonly NewJob[]): NewJob[][] {
  const parts: NewJob[][] = [];
  let chars = 0;
  for (const job of jobs) {
    const size = JOB_CHARS + job.value.length + (job.headers?.[0]?.[1].length ?? 0);
    const part = parts.at(-1);
    chars += size;
    if (part && part.length < JOBS_ADDED_MAX && chars <= PART_CHARS) part.push(job);
    else [parts[parts.length], chars] = [[job], size];
  }
  return parts;
}

/** Returns the id of a job, or the error for a job that was not added. */
function idOf(result: AddResult | undefined, { id, parent }: NewJob): string | Error {
  if (typeof result !== 'object' || result === null) return result ?? (id as string);
  const parentKey = parent && `${qualifiedNameOf(parent.queue)}:${parent.id}`;
  return conflictError(result.conflict, { command: 'addJob', parentKey });
}

export class Adding {
  readonly #scope: QueueScope;

  constructor(scope: QueueScope) {
    this.#scope = scope;
  }

  addJob(job: JobJson, jobId: string): Promise<string> {
    return this.addJobs([{ job, jobId }]).then(([id]) => id as string);
  }

  async addJobs(
    entries: readonly Entry[],
    onJobAdded?: (index: number, id: string) => void,
  ): Promise<string[]> {
    const jobs = entries.map(({ job, jobId }) => newJobOf(job, jobId));
    const isSimple = jobs.length === 1 && !jobs[0]?.parent;
    const ids = await (isSimple
      ? this.#add(this.#scope.queue, jobs)
      : this.#scope.link.whole(this.#addChecked(jobs)));
    for (const [at, id] of ids.entries()) if (typeof id === 'string') onJobAdded?.(at, id);
    const error = ids.find((id) => typeof id !== 'string');
    if (error) throw error;
    return ids as string[];
  }

  async addFlow(entries: readonly FlowEntry[]): Promise<[Error | null, string | number][]> {
    const byKey = new Map<string, NewJob>();
    const jobs = entries.map(({ jobData, jobId, prefix, queueName }) => {
      const job = newJobOf(jobData, jobId);
      const parent = job.parent && byKey.get(jobKeyOf(job.parent));
      job.queue = queueNameOf(queueName, prefix);
      if (job.parent) job.route = 'parent';
      if (parent) parent.children = (parent.children ?? 0) + 1;
      byKey.set(jobKeyOf({ queue: job.queue, id: jobId }), job);
      return job;
    });
    const [first] = jobs;
    const ids = first
      ? await this.#scope.link.whole(this.#addParts(first.parent?.queue ?? (first.queue as string), jobs))
      : [];
    return ids.map((id) => (typeof id === 'string' ? [null, id] : [id, -1]));
  }

  /** A child in another queue is added by that queue, which cannot know whether the parent exists. */
  async #addChecked(jobs: readonly NewJob[]): Promise<(string | Error)[]> {
    const others = new Map<string, NewJob>();
    for (const job of jobs)
      if (job.parent && job.parent.queue !== this.#scope.queue) others.set(jobKeyOf(job.parent), job);
    const check = async (job: NewJob) => {
      const { queue, id } = job.parent as NonNullable<NewJob['parent']>;
      if (!(await this.#scope.link.session(queue).query('state', { id })))
        throw idOf({ conflict: 'missing-parent' }, job);
    };
    if (others.size > 0) await Promise.all(Array.from(others.values(), check));
    return await this.#addParts(this.#scope.queue, jobs);
  }

  async #addParts(queue: string, jobs: readonly NewJob[]): Promise<(string | Error)[]> {
    const parts = partsOf(jobs);
    // Only a job that has a part to itself can be too large, and the parts before it must not be added then.
    for (const [job] of parts.slice(1))
      if ((job?.value.length ?? 0) > PART_CHARS / 2)
        await this.#scope.link.session(queue).add({ jobs: [job as NewJob], isDryRun: true });
    const ids: (string | Error)[][] = [];
    for (const part of parts) ids.push(await this.#add(queue, part));
    return ids.flat();
  }

  async #add(queue: string, jobs: NewJob[]): Promise<(string | Error)[]> {
    const session = this.#scope.link.session(queue);
    const { results, renamed } = await tracedAdd(this.#scope.link.cluster, queue, jobs, () =>
      session.add({ jobs }),
    );
    return jobs.map((job, at) =>
      idOf(results[at] ?? renamed?.get(jobKeyOf({ queue: job.queue ?? queue, id: job.id ?? '' })), job),
    );
  }
}
