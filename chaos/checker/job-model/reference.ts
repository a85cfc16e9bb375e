/**
 * The reference for tracked jobs: what the documentation promises, without tickets, leases or logs. It shares no code
 * with the product. Every value is unique, and a job is named after its first one.
 */

import type { JobState } from '../../../src/client/index.ts';

/** A brief delay may end at any moment. A long one outlasts the run. */
export type Delay = 'none' | 'brief' | 'long';

export interface JobSpec {
  readonly value: string;
  /** Without it, the id is generated. */
  readonly jobId?: string | undefined;
  readonly delay: Delay;
  readonly priority?: number | undefined;
  readonly attempts?: number | undefined;
  readonly backoff?: Delay | undefined;
  readonly onChildFailure?: 'fail' | 'cancel' | 'ignore' | undefined;
  readonly delayAfterChildren?: Delay | undefined;
  readonly open?: boolean | undefined;
  readonly children?: readonly JobSpec[] | undefined;
}

export interface ModelJob {
  readonly name: string;
  readonly id: string;
  /** The names of its ancestors, nearest first, and of its children. */
  readonly ancestors: readonly string[];
  children: readonly string[];
  readonly options: Pick<JobSpec, 'attempts' | 'backoff' | 'onChildFailure' | 'delayAfterChildren'>;
  /** `waiting` includes the states that it alternates with by itself: `running`, and those of a brief delay. */
  state: JobState;
  delay: Delay;
  priority: number | undefined;
  value: string;
  /** The earlier values with which an attempt may still be running. */
  olderValues: readonly string[];
  hasId: boolean;
  isOpen: boolean;
  isDeadLetter: boolean;
  isRestarted: boolean;
  /** True while its delay is that of `postpone`, which a drain treats like a backoff. */
  isPostponed: boolean;
  result: string | undefined;
  /** A part of its final error. */
  error: string | undefined;
  /** No handler that started before this time may report. */
  validFrom: number;
  /** The last attempt that a lookup has shown, and the time of that lookup. */
  seen: { readonly attempts: number; readonly at: number };
}

/** The call of a handler. */
export interface Run {
  readonly value: string;
  readonly attempt: number;
  readonly at: number;
}

/** Parts of the errors of jobs that end without a call or an outcome of their own. */
const WITH_FLOW = 'its ';
export const WORKER_LOST = 'worker';
const UNSEEN = { attempts: 0, at: 0 };

export const isFinished = ({ state }: Pick<ModelJob, 'state'>): boolean =>
  state === 'completed' || state === 'failed' || state === 'cancelled';

const flatten = (spec: JobSpec): JobSpec[] => [spec, ...(spec.children ?? []).flatMap(flatten)];

export class Reference {
  /** The jobs that wait for one id are in the order in which they get it. */
  jobs: ModelJob[];
  readonly #now: number;

  /** Changes copies of the jobs. `now` is the time at which the change was requested. */
  constructor(jobs: readonly ModelJob[], now: number) {
    this.jobs = jobs.map((job) => ({ ...job }));
    this.#now = now;
  }

  named(name: string | undefined): ModelJob | undefined {
    return this.jobs.find((job) => job.name === name);
  }

  byId(id: string): ModelJob | undefined {
    return this.jobs.find((job) => job.id === id && job.hasId);
  }

  holderOf(id: string): ModelJob | undefined {
    return this.jobs.find((job) => job.id === id && job.hasId && !isFinished(job));
  }

  /** Returns true for a duplicate, and the error code if the id of a child is in use. */
  add(spec: JobSpec, replace: boolean): boolean | string {
    const holder = this.holderOf(spec.jobId ?? '');
    if (holder && !replace) return true;
    if (this.#usesTakenId(spec.children ?? [], holder)) return 'INVALID_RECORD';
    if (holder) this.#cancelId(holder.id, 'replaced');
    for (const job of this.#create(spec, [])) this.#admit(job);
    return false;
  }

  /** Returns true if a job that has yet to start takes the value. */
  rerun(spec: JobSpec, isRunning: (job: ModelJob) => boolean): boolean {
    const holder = this.holderOf(spec.jobId ?? '');
    const last = this.#behind(spec.jobId ?? '').at(-1) ?? holder;
    if (last && (last === holder ? !isRunning(last) : !last.isRestarted)) {
      Object.assign(last, { value: spec.value, olderValues: [] });
      return true;
    }
    for (const job of this.#create(spec, [])) this.#admit(job);
    return false;
  }

  addChildren(id: string, specs: readonly JobSpec[], open: boolean, isRunning: (job: ModelJob) => boolean) {
    const parent = this.holderOf(id);
    if (!parent) return 'JOB_NOT_FOUND';
    if (this.#usesTakenId(specs, undefined)) return 'INVALID_RECORD';
    const added = specs.flatMap((spec) => this.#create(spec, [parent.name, ...parent.ancestors]));
    parent.children = [...parent.children, ...specs.map(({ value }) => value)];
    parent.isOpen = open;
    for (const job of added) this.#admit(job);
    if (parent.state === 'waiting-children') this.#resume(parent);
    else if ((open || specs.length > 0) && !isRunning(parent)) this.#admit(parent);
    return true;
  }

  cancelId(id: string): boolean {
    const job = this.byId(id);
    if (!job || isFinished(job)) return job?.state === 'failed' && this.#cancelDescendants(job);
    this.#cancelId(id, undefined);
    return true;
  }

  cancel(job: ModelJob, reason: string | undefined): void {
    this.#finish(job, 'cancelled', reason);
    this.#cancelDescendants(job);
  }

  setValue(job: ModelJob, value: string): void {
    job.olderValues = job.state === 'waiting' ? [...job.olderValues, job.value] : [];
    job.value = value;
  }

  /** Changes the due time or priority of a job that is not running. */
  move(job: ModelJob, changes: Partial<Pick<ModelJob, 'delay' | 'priority'>>): void {
    this.#admit(Object.assign(job, changes));
  }

  /** Starts a finished job over, along with the children that were cancelled only because of it. */
  restart(job: ModelJob): void {
    for (const child of this.childrenOf(job))
      if (child.state === 'cancelled' && child.error === WITH_FLOW) this.restart(child);
    Object.assign(job, { isDeadLetter: false, isRestarted: true, result: undefined, error: undefined });
    this.jobs = [...this.jobs.filter((each) => each !== job), job];
    this.#admit(job);
  }

  /** Deletes the finished jobs in a state, except those whose parent may yet read them. Returns their number. */
  clean(state: JobState): number {
    const jobs = this.jobs.filter((job) => job.state === state);
    for (const job of jobs) job.isDeadLetter = false;
    const removed = jobs.filter((job) => !this.#isNeeded(job));
    this.jobs = this.jobs.filter((job) => !removed.includes(job));
    return removed.length;
  }

  /** Ends an attempt that is followed by another. */
  requeue(job: ModelJob, state: 'delayed' | 'retrying', delay: Delay): void {
    Object.assign(job, { state: delay === 'long' ? state : 'waiting', delay });
    this.#invalidateRuns(job);
    job.isPostponed = job.state === 'delayed';
  }

  /** Returns false if the job has no reason to wait. */
  waitForChildren(job: ModelJob): boolean {
    if (!this.#mustWait(job)) return false;
    job.delay = 'none';
    this.#admit(job);
    const hasFailed = this.childrenOf(job).some(({ state }) => state === 'failed');
    if (hasFailed && job.options.onChildFailure !== 'ignore') this.#failWithChild(job);
    return true;
  }

  complete(job: ModelJob, result: string | undefined): void {
    job.result = result;
    this.#finish(job, 'completed', undefined);
  }

  fail(job: ModelJob, error: string): void {
    job.isDeadLetter = true;
    this.#finish(job, 'failed', error);
  }

  childrenOf({ children }: ModelJob): ModelJob[] {
    return children.flatMap((name) => this.named(name) ?? []);
  }

  #create(spec: JobSpec, ancestors: readonly string[]): ModelJob[] {
    const { value, jobId = value, delay, priority, children = [], open = false } = spec;
    const { attempts, backoff, onChildFailure, delayAfterChildren } = spec;
    const job: ModelJob = {
      name: value,
      id: jobId,
      ancestors,
      children: children.map((child) => child.value),
      options: { attempts, backoff, onChildFailure, delayAfterChildren },
      state: 'waiting',
      delay,
      priority,
      value,
      olderValues: [],
      hasId: false,
      isOpen: open,
      isDeadLetter: false,
      isRestarted: false,
      isPostponed: false,
      result: undefined,
      error: undefined,
      validFrom: 0,
      seen: UNSEEN,
    };
    this.jobs.push(job);
    return [job, ...children.flatMap((child) => this.#create(child, [value, ...ancestors]))];
  }

  /** A job waits for its id, then for its children, then for its due time. */
  #admit(job: ModelJob): void {
    const previous = this.byId(job.id);
    if (previous && previous !== job && isFinished(previous)) {
      previous.hasId = false;
      if (!previous.isDeadLetter && !this.#isNeeded(previous))
        this.jobs = this.jobs.filter((each) => each !== previous);
    }
    job.hasId ||= !previous?.hasId;
    if (job.hasId && this.#mustWait(job)) job.state = 'waiting-children';
    else job.state = job.delay === 'long' ? 'delayed' : 'waiting';
    this.#invalidateRuns(job);
  }

  #invalidateRuns(job: ModelJob): void {
    const validFrom = isFinished(job) ? 0 : Math.max(job.validFrom, this.#now);
    Object.assign(job, { validFrom, olderValues: [], seen: UNSEEN, isPostponed: false });
  }

  /** A failed child can be redriven, so a parent that needs its result waits for that. */
  #mustWait(job: ModelJob): boolean {
    const needsResults = job.options.onChildFailure !== 'ignore';
    const isAwaited = (child: ModelJob) => !isFinished(child) || (needsResults && child.state === 'failed');
    return job.isOpen || this.childrenOf(job).some(isAwaited);
  }

  #resume(parent: ModelJob): void {
    if (this.#mustWait(parent)) return;
    if (parent.delay !== 'long') parent.delay = parent.options.delayAfterChildren ?? parent.delay;
    this.#admit(parent);
  }

  #finish(job: ModelJob, state: JobState, error: string | undefined): void {
    Object.assign(job, { state, error, delay: 'none' });
    this.#invalidateRuns(job);
    const [next] = job.hasId ? this.#behind(job.id) : [];
    if (next) this.#admit(next);
    const parent = this.named(job.ancestors[0]);
    if (parent?.state !== 'waiting-children') return;
    if (state === 'completed' || parent.options.onChildFailure === 'ignore') this.#resume(parent);
    else this.#failWithChild(parent);
  }

  #failWithChild(parent: ModelJob): void {
    this.fail(parent, 'the child');
    if (parent.options.onChildFailure === 'cancel') this.#cancelDescendants(parent);
  }

  #cancelId(id: string, reason: string | undefined): void {
    for (const job of [...this.#behind(id), this.holderOf(id)])
      if (job && !isFinished(job)) this.cancel(job, reason);
  }

  #cancelDescendants(parent: ModelJob): boolean {
    // A clean can remove a finished job from between a descendant and its other ancestors.
    const orphans = this.jobs.filter(
      ({ ancestors }) => ancestors.includes(parent.name) && !this.named(ancestors[0]),
    );
    let hadAny = false;
    for (const child of [...this.childrenOf(parent), ...orphans]) {
      if (isFinished(child)) hadAny = this.#cancelDescendants(child) || hadAny;
      else {
        this.cancel(child, WITH_FLOW);
        hadAny = true;
      }
    }
    return hadAny;
  }

  #behind(id: string): ModelJob[] {
    return this.jobs.filter((job) => job.id === id && !job.hasId && !isFinished(job));
  }

  #isNeeded({ ancestors }: ModelJob): boolean {
    const parent = this.named(ancestors[0]);
    return parent !== undefined && (!isFinished(parent) || parent.isDeadLetter);
  }

  /** A flow that is being replaced frees its ids. */
  #usesTakenId(children: readonly JobSpec[], replaced: ModelJob | undefined): boolean {
    return children.flatMap(flatten).some(({ jobId = '' }) => {
      const holder = this.holderOf(jobId);
      return holder && !holder.ancestors.includes(replaced?.name ?? '');
    });
  }
}

/** Returns the job for which a handler may still report. */
export const jobOfRun = (jobs: readonly ModelJob[], { value, attempt, at }: Run): ModelJob | undefined =>
  jobs.find(
    (job) =>
      job.state === 'waiting' &&
      job.hasId &&
      (job.value === value || job.olderValues.includes(value)) &&
      at > job.validFrom &&
      (at > job.seen.at || attempt >= job.seen.attempts),
  );
