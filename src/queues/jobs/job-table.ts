/**
 * The pure core of job tracking: the state of each id in one status topic, and the commands that change it.
 *
 * A command changes the table at once, and leaves its records in `takeEffects`. The shell must append them in order,
 * and must discard the table if that fails. The records of one command go into one batch, so a failover keeps all
 * of them or none.
 */

import { assert } from '../../platform/assert.ts';
import { LruMap } from '../../platform/lru-map.ts';
import { ERROR_CODE } from '../../protocol/errors.ts';
import { childIdOf, parseTracking, textBytes } from '../../protocol/job-tracking.ts';
import {
  JOB_COMMAND,
  JOB_VERDICT,
  type JobCommand,
  type JobResult,
} from '../../protocol/messages/update-jobs.ts';
import type { RecordContent } from '../scheduler/routing.ts';
import { copyOf, type FinalState, TrackedJob } from './tracked-job.ts';

/** A failed job that has never been in its queue waits under this key until it is a dead letter. */
const DEAD_KEY_PREFIX = 'odradek.dead:';
/** About the heap of a finished job without its texts. */
const FINISHED_BYTES = 250;
/** The number of finished jobs that are remembered after their id was reused or their status expired. */
const SUPERSEDED_MAX = 20_000;
const ERROR_CHARS_MAX = 4_000;

/** What the table keeps of a finished job. Its whole status is only in the log. */
interface Finished {
  readonly token: string;
  readonly state: FinalState;
  readonly atMs: number;
  readonly cancelledBy: string | undefined;
  /** Set for a failed job, whose record may be delivered again before it is a dead letter. */
  readonly failure:
    | { readonly error: string; readonly partition: number; readonly offset: number }
    | undefined;
}

/** What commands have left to do. */
export interface Effects {
  /** The records to append. Each group must stay in one batch. */
  readonly groups: RecordContent[][];
  /** The jobs to write to their queue or dead-letter topic, once the records are durable. */
  readonly ready: TrackedJob[];
  /** The cancelled jobs to remove from their queue or delay topic, once the records are durable. */
  readonly withdrawn: TrackedJob[];
}

const result = (verdict: number, text: string | null = null): JobResult => ({
  errorCode: ERROR_CODE.NONE,
  verdict,
  text,
});
const APPLIED = result(JOB_VERDICT.applied);
const IGNORED = result(JOB_VERDICT.ignored);
const CANCELLED = result(JOB_VERDICT.cancelled);
export const UNTRACKED = result(JOB_VERDICT.untracked);
export const BUSY = result(JOB_VERDICT.busy);

export class JobTable {
  /** The unfinished jobs by id. Invariant: an id is not both here and in `#finished`. */
  readonly jobs = new Map<string, TrackedJob>();
  /** The estimated memory of all entries. */
  bytes = 0;
  readonly #incarnation: string;
  /** The finished jobs by id, oldest first. */
  readonly #finished = new Map<string, Finished>();
  /** Finished jobs that are no longer in `#finished`, by token and by `cancelledBy`. They recognize retries. */
  readonly #superseded = new LruMap<string, Finished>(SUPERSEDED_MAX);
  /** The unfinished jobs that have children, by token. */
  readonly #parents = new Map<string, TrackedJob>();
  /** The jobs under `DEAD_KEY_PREFIX` that the log has, while it is being loaded. */
  readonly #dying = new Map<string, TrackedJob>();
  /** The jobs whose record was deleted with its topic, until they are cancelled. */
  readonly #orphans = new Set<TrackedJob>();
  #effects: Effects = { groups: [], ready: [], withdrawn: [] };
  #group: RecordContent[] | undefined;

  constructor(incarnation: string) {
    this.#incarnation = incarnation;
  }

  get finishedCount(): number {
    return this.#finished.size;
  }

  /** Applies a stored record. `job` is undefined for a tombstone. */
  load(key: string, job: TrackedJob | undefined): void {
    if (key.startsWith(DEAD_KEY_PREFIX)) {
      if (job?.content && job.state === 'failed') this.#dying.set(key, job);
      else this.#dying.delete(key);
      return;
    }
    this.#remove(key);
    if (job?.id === key) this.#put(job);
  }

  /** Derives what is not stored, and hands out the jobs that the previous leader may not have written. */
  finishLoading(): void {
    for (const parent of this.#parents.values()) parent.pendingChildren = this.#pendingOf(parent);
    for (const job of this.jobs.values())
      if (job.content && job.state !== 'waiting-children') this.#effects.ready.push(job);
    for (const job of this.#dying.values()) this.#effects.ready.push(job);
    this.#dying.clear();
  }

  /** Runs a command that `checkCommand` has accepted. */
  execute(command: JobCommand, nowMs: number): JobResult {
    this.#group = undefined;
    switch (command.type) {
      case JOB_COMMAND.add:
        return this.#add(command, nowMs);
      case JOB_COMMAND.cancel:
        return this.#cancel(command, nowMs);
      case JOB_COMMAND.start:
        return this.#start(command, nowMs);
      case JOB_COMMAND.redriven:
        return this.#redrive(command, nowMs);
      case JOB_COMMAND.flush:
        return APPLIED;
      default:
        return this.#report(command, nowMs);
    }
  }

  /** Deletes a key in the same batch as the records of the last command. */
  deleteKey(key: string): void {
    this.#write({ key: textBytes(key), value: null });
  }

  /** Records that a job from `ready` was written. The position is -1 in a delay or dead-letter topic. */
  onWritten(job: TrackedJob, partition: number, offset: number): void {
    this.#group = undefined;
    // A worker may have started the job before the write was acknowledged.
    if (job.state === 'failed' && job.content) this.deleteKey(DEAD_KEY_PREFIX + job.token);
    else if (job.content || job.state === 'cancelled') {
      job.partition = partition;
      job.offset = offset;
    } else return;
    job.content = undefined;
    if (job.state === 'cancelled') this.#effects.withdrawn.push(job);
    else if (!job.isFinished) this.#save(job);
  }

  /** Turns a job from `ready` that its topic rejects into a dead letter. */
  onRejected(job: TrackedJob, reason: string, nowMs: number): void {
    this.#group = undefined;
    if (job.state === 'failed') this.onWritten(job, -1, -1);
    else if (job.content) this.#fail(job, `the queue rejected the job: ${reason}`, nowMs);
  }

  /** Completes a job whose record was acknowledged without a report. */
  onAcknowledged(job: TrackedJob, nowMs: number): void {
    this.#group = undefined;
    job.error = undefined;
    this.#finish(job, 'completed', nowMs);
  }

  /** Forgets the positions in a deleted topic, because they would name other jobs in a new topic of that name. */
  onTopicDeleted(topic: string): void {
    for (const job of this.jobs.values()) {
      if (job.topic !== topic || job.content) continue;
      job.partition = -1;
      job.offset = -1;
      this.#orphans.add(job);
    }
  }

  /** Cancels up to `countMax` of the jobs of deleted topics. */
  cancelOrphans(countMax: number, nowMs: number): void {
    let count = 0;
    for (const job of this.#orphans) {
      if (count++ === countMax) return;
      this.#orphans.delete(job);
      this.#group = undefined;
      if (!job.isFinished) this.#withdraw(job, `the topic ${job.topic} was deleted`, nowMs);
    }
  }

  /** Marks a delayed job as waiting once it is due. Its delay topic or share partition makes it available. */
  onTime(job: TrackedJob, nowMs: number): void {
    if (job.content || (job.dueAt ?? 0) > nowMs) return;
    this.#group = undefined;
    job.state = 'waiting';
    job.dueAt = undefined;
    this.#save(job);
  }

  /** Deletes up to `countMax` of the statuses that finished before `beforeMs`, and returns their number. */
  expire(beforeMs: number, countMax: number, nowMs: number): number {
    const kept: [string, Finished][] = [];
    let count = 0;
    for (const [id, finished] of this.#finished) {
      if (finished.atMs >= beforeMs || count + kept.length === countMax) break;
      // An unfinished parent has yet to read the result.
      if (this.#parentOf(finished.token)) {
        kept.push([id, { ...finished, atMs: nowMs }]);
        continue;
      }
      this.#group = undefined;
      this.#remove(id);
      this.deleteKey(id);
      count++;
    }
    for (const [id, finished] of kept) {
      this.#finished.delete(id);
      this.#finished.set(id, finished);
    }
    return count;
  }

  /** Returns and clears the effects of the commands so far. */
  takeEffects(): Effects {
    const effects = this.#effects;
    this.#effects = { groups: [], ready: [], withdrawn: [] };
    this.#group = undefined;
    return effects;
  }

  #add({ id, token, replace, jobs }: JobCommand, nowMs: number): JobResult {
    const holder = this.jobs.get(id);
    if (holder?.token === token || this.#finishedAs(id, token)) return result(JOB_VERDICT.applied, token);
    if (holder && !replace) return result(JOB_VERDICT.ignored, holder.token);
    if (holder) this.#withdraw(holder, 'the job was replaced', nowMs);
    const added: TrackedJob[] = [];
    for (const each of jobs) {
      const parent = added[each.parent];
      const own = parent ? childIdOf(parent.token, parent.children++) : token;
      const job = new TrackedJob(parent ? own : id, own, each.queue, each.topic, nowMs);
      const dueAt = each.dueAt || nowMs + each.delayMs;
      if (dueAt > nowMs) job.dueAt = dueAt;
      job.parent = parent?.id;
      job.name = each.name ?? undefined;
      job.content = copyOf(each);
      added.push(job);
    }
    for (const job of added) {
      job.pendingChildren = job.children;
      if (job.children === 0) this.#release(job, nowMs);
      else {
        job.state = 'waiting-children';
        this.#save(job);
      }
    }
    return result(JOB_VERDICT.applied, token);
  }

  #cancel({ id, token }: JobCommand, nowMs: number): JobResult {
    if (this.#finished.get(id)?.cancelledBy === token || this.#superseded.has(token)) return APPLIED;
    const job = this.jobs.get(id);
    if (!job) return IGNORED;
    job.cancelledBy = token;
    this.#withdraw(job, undefined, nowMs);
    return APPLIED;
  }

  #start(command: JobCommand, nowMs: number): JobResult {
    const { id, token, attempt } = command;
    const job = this.jobs.get(id)?.token === token ? this.jobs.get(id) : this.#reopen(command, nowMs);
    if (!(job instanceof TrackedJob)) return job ?? IGNORED;
    if (!isRecordOf(job, command)) return IGNORED;
    if (this.jobs.get(id) !== job && this.#pendingOf(job) > 0)
      return result(JOB_VERDICT.failed, 'its children have not completed');
    // A worker repeats the command while the job runs, also after its successor has started.
    if (job.offset >= 0 && job.state === 'running' && attempt <= job.attempts) return APPLIED;
    job.state = 'running';
    job.attempts = attempt;
    job.startedAt = nowMs;
    job.dueAt = undefined;
    job.partition = command.partition;
    job.offset = command.offset;
    job.content = undefined;
    this.#save(job);
    return APPLIED;
  }

  #redrive(command: JobCommand, nowMs: number): JobResult {
    const job = this.jobs.has(command.id) ? undefined : this.#reopen(command, nowMs);
    if (!(job instanceof TrackedJob)) return IGNORED;
    const [content] = command.jobs;
    job.pendingChildren = this.#pendingOf(job);
    if (content && job.pendingChildren > 0) {
      job.state = 'waiting-children';
      job.content = copyOf(content);
    } else {
      job.partition = command.partition;
      job.offset = command.offset;
    }
    this.#save(job);
    return APPLIED;
  }

  /** Decides on a record whose job is not unfinished. Only a redriven dead letter becomes a job again. */
  #reopen(command: JobCommand, nowMs: number): TrackedJob | JobResult {
    const { id, token, partition, offset } = command;
    const tracking = parseTracking(command.tracking);
    const finished = this.#finishedAs(id, token);
    const { failure } = finished ?? {};
    if (failure?.partition === partition && failure.offset === offset)
      return result(JOB_VERDICT.failed, failure.error);
    if (finished && !(failure && tracking?.wasDead))
      return finished.state === 'cancelled' ? CANCELLED : IGNORED;
    if (tracking?.wasDead) {
      if (this.jobs.has(id)) return UNTRACKED;
      const job = new TrackedJob(id, token, command.queue, command.topic, nowMs);
      job.children = tracking.children;
      job.parent = this.#parentOf(token)?.id;
      return job;
    }
    // If the status topic was deleted, dropping the record would lose the job.
    return tracking?.incarnation === this.#incarnation ? CANCELLED : UNTRACKED;
  }

  #report(command: JobCommand, nowMs: number): JobResult {
    const { type, id, token, text } = command;
    const job = this.jobs.get(id);
    if (job?.token !== token) return this.#finishedAs(id, token)?.state === 'cancelled' ? CANCELLED : IGNORED;
    if (!isRecordOf(job, command)) return IGNORED;
    if (type === JOB_COMMAND.drain && job.state === 'running' && job.attempts > command.attempt) return BUSY;
    job.content = undefined;
    job.partition = command.partition;
    job.offset = command.offset;
    if (type === JOB_COMMAND.drain) {
      this.#withdraw(job, text?.slice(0, ERROR_CHARS_MAX), nowMs);
      return APPLIED;
    }
    if (type === JOB_COMMAND.complete || type === JOB_COMMAND.completeWithoutResult) {
      job.error = type === JOB_COMMAND.complete ? undefined : text?.slice(0, ERROR_CHARS_MAX);
      if (type === JOB_COMMAND.complete && text !== null)
        job.result = `"${command.isSerialized ? 'serializedResult' : 'result'}":${text}`;
      this.#finish(job, 'completed', nowMs);
      return APPLIED;
    }
    if (type === JOB_COMMAND.fail) {
      job.attempts = command.attempt;
      this.#fail(job, text ?? '', nowMs);
      return APPLIED;
    }
    if (type === JOB_COMMAND.progress) job.progress = text ?? undefined;
    else if (type === JOB_COMMAND.retry) {
      job.state = 'retrying';
      job.error = text?.slice(0, ERROR_CHARS_MAX);
    } else if (type === JOB_COMMAND.postpone) {
      job.state = 'delayed';
      job.attempts = Math.max(0, command.attempt - 1);
      job.dueAt = nowMs + command.delayMs;
    } else {
      if (job.state !== 'delayed') job.state = 'retrying';
      job.dueAt = command.dueAt;
      job.partition = -1;
      job.offset = -1;
    }
    this.#save(job);
    return APPLIED;
  }

  /** Lets a job enter its queue. */
  #release(job: TrackedJob, nowMs: number): void {
    if ((job.dueAt ?? 0) <= nowMs) job.dueAt = undefined;
    job.state = job.dueAt === undefined ? 'waiting' : 'delayed';
    this.#save(job);
    this.#effects.ready.push(job);
  }

  /** Cancels a job and its unfinished descendants. */
  #withdraw(job: TrackedJob, reason: string | undefined, nowMs: number): void {
    const children = this.#childrenOf(job);
    if (!job.content) this.#effects.withdrawn.push(job);
    job.content = undefined;
    job.error = reason;
    this.#finish(job, 'cancelled', nowMs);
    for (const child of children) this.#withdraw(child, 'its parent was cancelled', nowMs);
  }

  #fail(job: TrackedJob, error: string, nowMs: number): void {
    const { content } = job;
    job.content = undefined;
    job.error = error.slice(0, ERROR_CHARS_MAX);
    this.#finish(job, 'failed', nowMs);
    if (!content) return;
    // The key is not the id, because the id is free now, and its next job would replace the record.
    job.content = content;
    this.#write(job.toRecord(DEAD_KEY_PREFIX + job.token));
    this.#effects.ready.push(job);
  }

  #finish(job: TrackedJob, state: FinalState, nowMs: number): void {
    assert(this.jobs.get(job.id) === job, 'a job finishes once');
    job.state = state;
    job.finishedAt = nowMs;
    job.dueAt = undefined;
    this.#save(job);
    const parent = this.#parentOf(job.token);
    if (parent?.state !== 'waiting-children') return;
    if (state !== 'completed') {
      const child = job.name === undefined ? job.id : `${job.name} (${job.id})`;
      const what = state === 'failed' ? `failed: ${job.error}` : 'was cancelled';
      this.#fail(parent, `the child ${child} ${what}`, nowMs);
    } else if (--parent.pendingChildren <= 0) {
      // The count is too low if a child was redriven after its status had expired.
      parent.pendingChildren = this.#pendingOf(parent);
      if (parent.pendingChildren === 0) this.#release(parent, nowMs);
    }
  }

  /** Counts the children that may still complete. A failed one can be redriven. */
  #pendingOf(parent: TrackedJob): number {
    let count = this.#childrenOf(parent).length;
    for (let index = 0; index < parent.children; index++)
      if (this.#finished.get(childIdOf(parent.token, index))?.failure) count++;
    return count;
  }

  #childrenOf({ token, children }: TrackedJob): TrackedJob[] {
    const unfinished: TrackedJob[] = [];
    for (let index = 0; index < children; index++) {
      const child = this.jobs.get(childIdOf(token, index));
      if (child && child.token === child.id) unfinished.push(child);
    }
    return unfinished;
  }

  #parentOf(token: string): TrackedJob | undefined {
    const end = this.#parents.size === 0 ? -1 : token.lastIndexOf('.');
    return end < 0 ? undefined : this.#parents.get(token.slice(0, end));
  }

  #finishedAs(id: string, token: string): Finished | undefined {
    const finished = this.#finished.get(id);
    return finished?.token === token ? finished : this.#superseded.peek(token);
  }

  #save(job: TrackedJob): void {
    if (this.jobs.get(job.id) !== job || job.isFinished) this.#remove(job.id);
    this.#put(job);
    this.#write(job.toRecord());
  }

  #write(record: RecordContent): void {
    if (this.#group === undefined) {
      this.#group = [];
      this.#effects.groups.push(this.#group);
    }
    this.#group.push(record);
  }

  #put(job: TrackedJob): void {
    const { id, token, state, partition, offset, error = '', cancelledBy } = job;
    if (job.isFinished) {
      const failure = state === 'failed' ? { error, partition, offset } : undefined;
      const finished = { token, state: state as FinalState, atMs: job.finishedAt ?? 0, cancelledBy, failure };
      this.#finished.set(id, finished);
      this.bytes += sizeOf(id, finished);
      return;
    }
    this.jobs.set(id, job);
    if (job.children > 0) this.#parents.set(token, job);
    const { sizeBytes } = job;
    this.bytes += sizeBytes - job.bytes;
    job.bytes = sizeBytes;
  }

  #remove(id: string): void {
    const job = this.jobs.get(id);
    if (job) {
      this.jobs.delete(id);
      if (job.children > 0) this.#parents.delete(job.token);
      this.bytes -= job.bytes;
      job.bytes = 0;
      return;
    }
    const finished = this.#finished.get(id);
    if (!finished) return;
    this.#finished.delete(id);
    this.bytes -= sizeOf(id, finished);
    this.#superseded.set(finished.token, finished);
    if (finished.cancelledBy !== undefined) this.#superseded.set(finished.cancelledBy, finished);
    assert(this.bytes >= 0, 'an entry frees the memory that it was charged');
  }
}

const sizeOf = (id: string, { failure }: Finished): number =>
  FINISHED_BYTES + id.length + (failure?.error.length ?? 0);

/** A failover can write a job to its queue twice. Only the record at the job's position counts. */
const isRecordOf = (job: TrackedJob, { topic, partition, offset }: JobCommand): boolean =>
  job.state !== 'waiting-children' &&
  job.topic === topic &&
  (job.offset < 0 || (job.offset === offset && job.partition === partition));
