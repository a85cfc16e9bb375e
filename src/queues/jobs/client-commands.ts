/** The commands with which applications and operators add, change and remove jobs. Each can be retried. */

import { childIdOf } from '../protocol/job-tracking.ts';
import {
  FLOW_LIMITS,
  HELD_JOBS,
  JOB_COMMAND,
  JOBS_CLEANED_MAX,
  type JobCommand,
  type JobResult,
  ONE_JOB,
} from '../protocol/messages/update-jobs.ts';
import type { Key } from '../trees/keys.ts';
import type { Entry } from '../trees/tree.ts';
import { parseOptions } from './job-format.ts';
import type { JobMachine } from './job-machine.ts';
import { replaceContent, supplyContent } from './ticket-commands.ts';
import { copyOf, isFinal, type JobState, NO_OPTIONS, TrackedJob } from './tracked-job.ts';
import { APPLIED, IGNORED, invalid, verdict } from './verdicts.ts';

/** The number of finished jobs that one slice of `clean` skips because they must stay. */
const SKIPPED_MAX = 2_000;

const withoutContent = ({ id }: TrackedJob) =>
  invalid(
    `the value of the job ${JSON.stringify(id)} is not stored, because it was added below feature level 18`,
  );

export class ClientCommands {
  readonly #machine: JobMachine;
  /** How far each `clean` in progress has read its list. */
  readonly #searches = new WeakMap<JobCommand, { readonly found: Entry[]; readonly next: Key }>();

  constructor(machine: JobMachine) {
    this.#machine = machine;
  }

  add(command: JobCommand): JobResult {
    const { store } = this.#machine;
    const { id, token, replace, rerun, jobs } = command;
    if (store.byToken(token) ?? store.removed(token)) return verdict('applied', token);
    const merged = rerun ? store.requests.get(token) : undefined;
    if (merged !== undefined) return verdict('ignored', merged);
    const holder = store.holderOf(id);
    if (holder && rerun) {
      // The last job in line has yet to start, unless it is the running holder.
      const last = store.behind(id).at(-1) ?? holder;
      if (last.state !== 'running' && (last === holder || !last.turn)) return this.#merge(last, command);
    } else if (holder && !replace) return verdict('ignored', holder.token);
    const { schedule, skipIfUnfinished } = parseOptions(jobs[0]?.options ?? null) ?? NO_OPTIONS;
    if (skipIfUnfinished && schedule !== undefined && store.hasUnfinishedTick(schedule)) return IGNORED;
    const problem = this.#checkIds(command, holder);
    if (problem) return problem;
    if (holder && !rerun) this.#cancelId(holder, 'the job was replaced');
    this.#create(command, undefined);
    return verdict('applied', token);
  }

  addChildren(command: JobCommand): JobResult {
    const machine = this.#machine;
    const { id, token, jobs, isOpen } = command;
    const first = machine.store.requests.get(token);
    if (first !== undefined) return verdict('applied', first);
    const parent = machine.store.holderOf(id);
    if (!parent) return IGNORED;
    const isQueued = parent.state !== 'running' && parent.state !== 'waiting-children';
    if (isQueued && !parent.hasContent) return withoutContent(parent);
    const problem = checkSize(parent, command) ?? this.#checkIds(command, undefined);
    if (problem) return problem;
    const firstToken = childIdOf(parent.token, parent.children);
    machine.store.requests.set(token, firstToken);
    this.#create(command, parent);
    parent.isOpen = isOpen;
    if (isQueued && (jobs.length > 0 || isOpen)) {
      machine.reissue(parent);
      return verdict('applied', firstToken);
    }
    machine.save(parent);
    if (parent.state === 'waiting-children' && jobs.length === 0) machine.resume(parent);
    return verdict('applied', firstToken);
  }

  cancel({ id, token }: JobCommand): JobResult {
    const machine = this.#machine;
    if (machine.store.requests.has(token)) return this.#repeated(token);
    const job = machine.store.byId(id);
    if (!job) return IGNORED;
    // The rest of a flow keeps running after a failure.
    if (job.isFinished && !(job.state === 'failed' && machine.cancelDescendants(job))) return IGNORED;
    this.#remember(job, token);
    if (job.isFinished) machine.save(job);
    else this.#cancelId(job, undefined);
    return APPLIED;
  }

  /** Runs `update`, `reschedule`, `promote` or `rerun` on the job that the client has looked up. */
  change(command: JobCommand): JobResult {
    const machine = this.#machine;
    const { type, id, token, request } = command;
    if (machine.store.requests.has(request)) return this.#repeated(request);
    const job = machine.store.byToken(token);
    if (job?.id !== id || !allows(job, type, machine.nowMs)) return IGNORED;
    if (type === JOB_COMMAND.rerun && wasRetried(job, command)) return IGNORED;
    const problem = checkPlace(job, command);
    if (problem) return problem;
    if (!job.hasContent && command.jobs.length === 0) return withoutContent(job);
    this.#remember(job, request);
    if (type === JOB_COMMAND.update) {
      replaceContent(machine, job, command);
      machine.save(job);
      return APPLIED;
    }
    supplyContent(job, command);
    if (type === JOB_COMMAND.rerun) machine.reopen(job);
    else if (type === JOB_COMMAND.promote) machine.promote(job);
    else
      machine.reissue(job, () => {
        const { topic, priority, isTimed, dueAt, delayMs } = command;
        if (isTimed) job.dueAt = this.#dueAt(dueAt, delayMs);
        if (topic === '') return;
        job.topic = topic;
        job.priority = priority;
      });
    return APPLIED;
  }

  /** Returns the jobs of a `clean`, or undefined if it must be called again. A job that its parent needs stays. */
  search(command: JobCommand, nowMs: number): TrackedJob[] | undefined {
    const { store } = this.#machine;
    const { text, delayMs } = command;
    if (text?.startsWith(ONE_JOB)) {
      const job = store.byToken(command.token);
      if (!job || text !== ONE_JOB + job.state || wasRetried(job, command)) return [];
      return job.isFinished && (store.isNeeded(job) || job.unsent) ? [] : [job];
    }
    const [state, isHeld] = [text as JobState, text === HELD_JOBS];
    const isTooRecent = ({ unsent, finishedAt = 0 }: TrackedJob) =>
      unsent !== undefined || (command.dueAt > 0 && finishedAt > command.dueAt);
    const mustStay = (entry: Entry) =>
      isFinal(state) && (store.isNeeded({ token: entry.value }) || isTooRecent(store.jobOf(entry)));
    const earlier = this.#searches.get(command);
    const found =
      earlier?.found.filter((entry) => store.indexes[state].has(entry.key) && !mustStay(entry)) ?? [];
    let skipped = 0;
    for (const list of isHeld ? (['behind', 'held'] as const) : [state])
      for (const entry of store.indexes[list].walk(earlier?.next)) {
        const sinceMs = isHeld ? store.jobOf(entry).listedAtMs : (entry.key[0] as number);
        if (found.length === JOBS_CLEANED_MAX || (delayMs > 0 && sinceMs > nowMs - delayMs)) break;
        if (!mustStay(entry)) found.push(entry);
        else if (skipped++ === SKIPPED_MAX) {
          this.#searches.set(command, { found, next: entry.key });
          return undefined;
        }
      }
    return found.map(store.jobOf);
  }

  /** Deletes finished jobs, and cancels unfinished ones. */
  clean(command: JobCommand): JobResult {
    const machine = this.#machine;
    const { store, nowMs } = machine;
    const { text: state, request } = command;
    if (store.requests.has(request)) return { ...APPLIED, number: 0 };
    const isHeld = state === HELD_JOBS;
    const isFinished = isFinal(state?.replace(ONE_JOB, '') as JobState);
    let jobs: TrackedJob[] | undefined;
    while (!jobs) jobs = this.search(command, nowMs);
    for (const job of jobs) {
      store.beginGroup();
      if (!isFinished && !job.isFinished) {
        if (request !== '') this.#remember(job, request);
        machine.cancel(job, `the queue was ${isHeld ? 'drained' : 'cleaned'}`);
      } else if (isFinished && job.listedAs) store.remove(job);
    }
    return { ...APPLIED, number: jobs.length };
  }

  /** Cancels a job, and those that wait for its id. They were added earlier, so they must not outlast it. */
  #cancelId(holder: TrackedJob, reason: string | undefined): void {
    for (const job of [...this.#machine.store.behind(holder.id), holder])
      if (!job.isFinished) this.#machine.cancel(job, reason);
  }

  /** Lets a job that has yet to start run with the content of a later `add`. */
  #merge(job: TrackedJob, command: JobCommand): JobResult {
    this.#remember(job, command.token);
    // A worker that only seems to be lost must not finish the job with the earlier content.
    if (job.isLeaseOpen) job.lease = undefined;
    job.isLeaseOpen = false;
    replaceContent(this.#machine, job, command);
    this.#machine.save(job);
    return verdict('ignored', job.token);
  }

  /** The owner that applied the request may have failed before it removed the former ticket from the delay topic. */
  #repeated(request: string): JobResult {
    const machine = this.#machine;
    const job = machine.store.byToken(machine.store.requests.get(request) ?? '');
    if (!job) return APPLIED;
    const { queue, topic, token } = job;
    const last = job.state === 'cancelled' ? job.turn : job.turn - 1;
    for (const turn of [last - 1, last])
      if (turn > 0) machine.withdraw({ queue, topic, token, turn, partition: -1, offset: -1 });
    return APPLIED;
  }

  #remember(job: TrackedJob, request: string): void {
    job.request = request;
    this.#machine.store.requests.set(request, job.token);
  }

  /** Adding a flow without one of its children would be a silent loss. A replaced flow frees its ids. */
  #checkIds({ jobs }: JobCommand, replaced: TrackedJob | undefined): JobResult | undefined {
    for (const { id } of jobs) {
      const holder = id === null ? undefined : this.#machine.store.holderOf(id);
      if (holder && !(replaced && holder.token.startsWith(`${replaced.token}.`)))
        return invalid(`the jobId ${JSON.stringify(id)} of a child is in use by an unfinished job`);
    }
    return undefined;
  }

  /** Creates the jobs of a command, below `root` if one is given. */
  #create({ id, token, jobs }: JobCommand, root: TrackedJob | undefined): void {
    const machine = this.#machine;
    const added: TrackedJob[] = [];
    for (const each of jobs) {
      const parent = added[each.parent] ?? root;
      const own = parent ? childIdOf(parent.token, parent.children++) : token;
      const job = new TrackedJob(parent ? (each.id ?? own) : id, own, each.queue, each.topic, machine.nowMs);
      job.dueAt = this.#dueAt(each.dueAt, each.delayMs);
      job.parent = parent?.id;
      job.name = each.name ?? undefined;
      job.options = parseOptions(each.options) ?? NO_OPTIONS;
      job.priority = each.priority;
      job.isOpen = each.isOpen;
      job.content = copyOf(each);
      if (root && added.length === 0) job.request = token;
      added.push(job);
    }
    for (const job of added) machine.admit(job, job.children);
  }

  #dueAt(dueAt: number, delayMs: number): number | undefined {
    const atMs = dueAt || this.#machine.dueAfter(delayMs);
    return atMs > this.#machine.nowMs ? atMs : undefined;
  }
}

/** True if the job has started over since the client read it. It keeps its token then, and may be in the same state again. */
const wasRetried = ({ addedAt }: TrackedJob, { dueAt }: JobCommand): boolean =>
  dueAt !== 0 && dueAt !== Math.floor(addedAt);

function allows({ state, isFinished, dueAt = 0 }: TrackedJob, type: number, nowMs: number): boolean {
  if (type === JOB_COMMAND.rerun || isFinished) return type === JOB_COMMAND.rerun && isFinished;
  if (type !== JOB_COMMAND.promote) return type === JOB_COMMAND.update || state !== 'running';
  return state === 'delayed' || state === 'retrying' || (state === 'waiting-children' && dueAt > nowMs);
}

function checkPlace({ queue }: TrackedJob, command: JobCommand): JobResult | undefined {
  return command.topic === '' || command.queue === queue
    ? undefined
    : invalid('a job cannot change its queue');
}

/** The token of a child contains the index of each of its ancestors. */
function checkSize({ token, children }: TrackedJob, { jobs }: JobCommand): JobResult | undefined {
  const depths: number[] = [];
  const depth = token.split('.').length;
  for (const { parent } of jobs) depths.push((depths[parent] ?? depth) + 1);
  if (depths.some((each) => each > FLOW_LIMITS.depth))
    return invalid(`a flow may have at most ${FLOW_LIMITS.depth} levels`);
  return children + jobs.filter(({ parent }) => parent < 0).length > FLOW_LIMITS.children
    ? invalid(`a job may have at most ${FLOW_LIMITS.children} children`)
    : undefined;
}
