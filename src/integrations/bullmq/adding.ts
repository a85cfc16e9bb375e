/** The part of a backend that adds jobs and flows. */

import type { JobJson } from 'bullmq';
import type { AddResult, NewJob } from '../../queues/protocol/job-calls.ts';
import { jobKeyOf } from '../../queues/protocol/job-tracking.ts';
import { JOBS_ADDED_MAX } from '../../queues/protocol/messages/job-calls.ts';
import { coercedJobOptions } from './coercion.ts';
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
function idOf(scope: QueueScope, result: AddResult | undefined, { id, parent }: NewJob): string | Error {
  if (typeof result !== 'object' || result === null) return result ?? (id as string);
  const parentKey = parent && `${scope.shownKey(qualifiedNameOf(parent.queue))}:${parent.id}`;
  return conflictError(result.conflict, { command: 'addJob', parentKey });
}

const addsChild = (method: string, [job]: readonly unknown[]): boolean =>
  method === 'addJob' && Boolean((job as JobJson).parent);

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
    const jobs = entries.map(({ job, jobId }) => this.#newJob(job, jobId));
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
      const job = this.#newJob(jobData, jobId);
      const parent = job.parent && byKey.get(jobKeyOf(job.parent));
      job.queue = queueNameOf(queueName, this.#scope.storedKey(`${prefix ?? this.#scope.prefix}`));
      if (job.parent) job.route = 'parent';
      if (parent) parent.children = (parent.children ?? 0) + 1;
      byKey.set(jobKeyOf({ queue: job.queue, id: jobId }), job);
      return job;
    });
    const [first] = jobs;
    const ids = first
      ? await this.#scope.link.whole(this.#addInOrder(first.parent?.queue ?? (first.queue as string), jobs))
      : [];
    return ids.map((id) => (typeof id === 'string' ? [null, id] : [id, -1]));
  }

  #newJob(job: JobJson, id: string): NewJob {
    this.#scope.warnOfGroup(job.opts);
    const coerced = { ...job, opts: coercedJobOptions(job.opts) };
    if (job.parent) coerced.parent = { ...job.parent, queueKey: this.#scope.storedKey(job.parent.queueKey) };
    return newJobOf(coerced, id);
  }

  /** A child in another queue is added by that queue, which cannot know whether the parent exists. */
  #addChecked(jobs: readonly NewJob[]): Promise<(string | Error)[]> {
    const others = new Map<string, NewJob>();
    for (const job of jobs)
      if (job.parent && job.parent.queue !== this.#scope.queue) others.set(jobKeyOf(job.parent), job);
    const check = async (job: NewJob) => {
      const { queue, id } = job.parent as NonNullable<NewJob['parent']>;
      if (!(await this.#scope.link.session(queue).query('state', { id })))
        throw idOf(this.#scope, { conflict: 'missing-parent' }, job);
    };
    const { link, queue } = this.#scope;
    if (others.size === 0) return this.#addInOrder(queue, jobs);
    const checked = Promise.all(Array.from(others.values(), check));
    const added = checked.then(() => this.#addParts(queue, partsOf(jobs)));
    // One job has its place in the session's order as soon as it is checked.
    if (jobs.length === 1) link.order.hold(checked, addsChild);
    else link.order.hold(added, () => false);
    return added;
  }

  #addInOrder(queue: string, jobs: readonly NewJob[]): Promise<(string | Error)[]> {
    const parts = partsOf(jobs);
    const added = this.#addParts(queue, parts);
    return parts.length > 1 ? this.#scope.link.order.hold(added) : added;
  }

  async #addParts(queue: string, parts: readonly NewJob[][]): Promise<(string | Error)[]> {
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
      idOf(
        this.#scope,
        results[at] ?? renamed?.get(jobKeyOf({ queue: job.queue ?? queue, id: job.id ?? '' })),
        job,
      ),
    );
  }
}
