/**
 * The jobs of one status topic: their indexes, and the records that keep the log equal to them. It decides nothing
 * about a job's state. Pure: the shell appends what `takeGroups` returns.
 *
 * A status is stored under the job's id while the job has that id, and otherwise aside, under its token. That applies
 * to a dead letter whose id was reused, and to a job that waits for its id. A finished child with an id of its own is
 * stored in both places, because its parent needs the result even if the id is reused.
 */

import { assert } from '../../platform/assert.ts';
import { LruMap } from '../../platform/lru-map.ts';
import {
  ASIDE_KEY_PREFIX,
  CONTENT_KEY_PREFIX,
  childIdOf,
  type StoredJobOptions,
  textBytes,
} from '../../protocol/job-tracking.ts';
import { JOB_STATES } from '../../protocol/messages/list-jobs.ts';
import type { RecordData } from '../../protocol/record-decoder.ts';
import { readUtf8 } from '../../protocol/utf8.ts';
import type { RecordContent } from '../scheduler/routing.ts';
import { contentRecord, jobIn, parseOptions, statusRecord } from './job-format.ts';
import { JobList } from './job-list.ts';
import type { LoadSteps } from './load-steps.ts';
import { type JobState, NO_OPTIONS, type TrackedJob } from './tracked-job.ts';

/** Below the feature level of job records, a failed job waits under this key until its dead letter is written. */
const DEAD_KEY_PREFIX = 'odradek.dead:';
/** The number of removed jobs, and of requests, that are remembered in order to recognize retries. */
export const REMEMBERED_MAX = 20_000;

export interface JobPage {
  readonly keys: string[];
  readonly next: string | null;
}

export class JobStore {
  readonly lists = Object.fromEntries(JOB_STATES.map((state) => [state, new JobList()])) as Readonly<
    Record<JobState, JobList>
  >;
  readonly unfinished = new Set<TrackedJob>();
  /** The completed and cancelled jobs, oldest first. One that its parent needs may be missing. */
  readonly evictable = new Set<TrackedJob>();
  /** Likewise the failed jobs without a dead letter, which only their retention deletes. */
  readonly expirableFailures = new Set<TrackedJob>();
  /** The token of the job that each recent request has changed or added. */
  readonly requests = new LruMap<string, string>(REMEMBERED_MAX);
  /** The estimated memory of all jobs. */
  bytes = 0;
  readonly #hasRecords: () => boolean;
  readonly #byToken = new Map<string, TrackedJob>();
  readonly #byId = new Map<string, TrackedJob>();
  /** The unfinished jobs that wait for their id, by id and in order. */
  readonly #behind = new Map<string, Set<TrackedJob>>();
  /** The number of unfinished jobs of each schedule. */
  readonly #ticks = new Map<string, number>();
  readonly #removed = new LruMap<string, TrackedJob>(REMEMBERED_MAX);
  /** The latest statuses by key and the options by token, while the log is being loaded. */
  readonly #loaded = {
    statuses: new Map<string, TrackedJob>(),
    options: new Map<string, StoredJobOptions>(),
  };
  #groups: RecordContent[][] = [];
  #group: RecordContent[] | undefined;

  /** `hasRecords` returns true once the cluster has the feature level of job records. */
  constructor(hasRecords: () => boolean) {
    this.#hasRecords = hasRecords;
  }

  get finishedCount(): number {
    return this.#byToken.size - this.unfinished.size;
  }

  all(): Iterable<TrackedJob> {
    return this.#byToken.values();
  }

  byToken(token: string): TrackedJob | undefined {
    return this.#byToken.get(token);
  }

  byId(id: string): TrackedJob | undefined {
    return this.#byId.get(id);
  }

  /** Returns the unfinished job that has this id. */
  holderOf(id: string): TrackedJob | undefined {
    const job = this.#byId.get(id);
    return job?.isFinished ? undefined : job;
  }

  hasId(job: TrackedJob): boolean {
    return this.#byId.get(job.id) === job;
  }

  /** Returns a job that was removed recently. */
  removed(token: string): TrackedJob | undefined {
    return this.#removed.peek(token);
  }

  /** Returns the jobs that wait for this id, or for any. */
  behind(id?: string): TrackedJob[] {
    if (id !== undefined) return [...(this.#behind.get(id) ?? [])];
    return [...this.#behind.values()].flatMap((jobs) => [...jobs]);
  }

  nextFor(id: string): TrackedJob | undefined {
    return this.#behind.size === 0 ? undefined : this.#behind.get(id)?.values().next().value;
  }

  hasUnfinishedTick(schedule: string): boolean {
    return this.#ticks.has(schedule);
  }

  parentOf({ token }: TrackedJob): TrackedJob | undefined {
    const end = token.lastIndexOf('.');
    return end < 0 ? undefined : this.#byToken.get(token.slice(0, end));
  }

  childrenOf({ token, children }: TrackedJob): TrackedJob[] {
    const found: TrackedJob[] = [];
    for (let index = 0; index < children; index++) {
      const child = this.#byToken.get(childIdOf(token, index));
      if (child) found.push(child);
    }
    return found;
  }

  /** True if the job's parent may yet run, and then needs to know how the job has ended. */
  isNeeded(job: TrackedJob): boolean {
    const parent = this.parentOf(job);
    return parent !== undefined && (!parent.isFinished || parent.isDead);
  }

  /** Lists the keys of the jobs in one state. A cursor names the next job, and the time at which it was listed. */
  page(state: JobState, isNewestFirst: boolean, from: string | null, limit: number): JobPage {
    const [time, token = ''] = from?.split(' ') ?? [];
    const [fromMs, named] = [Number(time), this.#byToken.get(token)];
    const first = named?.listedAs === state && named.listedAtMs === fromMs ? named : undefined;
    const keys: string[] = [];
    for (const job of this.lists[state].walk(isNewestFirst, first)) {
      const isBefore = isNewestFirst ? job.listedAtMs > fromMs : job.listedAtMs < fromMs;
      if (isBefore && keys.length === 0) continue;
      if (keys.length === limit) return { keys, next: `${job.listedAtMs} ${job.token}` };
      keys.push(this.hasId(job) ? job.id : ASIDE_KEY_PREFIX + job.token);
    }
    return { keys, next: null };
  }

  /** Gives a job its id, or else lets it wait for it. The caller must save the job. */
  claimId(job: TrackedJob): boolean {
    const previous = this.#byId.get(job.id);
    if (previous === job) return true;
    if (previous && !previous.isFinished) {
      this.#behind.set(job.id, (this.#behind.get(job.id) ?? new Set<TrackedJob>()).add(job));
      return false;
    }
    this.#leaveLine(job);
    this.#byId.set(job.id, job);
    if (previous?.isDead || previous?.unsent) this.save(previous, previous.listedAtMs);
    else if (previous && !(previous.asideKey && this.isNeeded(previous))) this.remove(previous);
    return true;
  }

  /** Indexes and writes a job after a change. */
  save(job: TrackedJob, nowMs: number): void {
    const { id, token, state, content } = job;
    const hasRecords = this.#hasRecords();
    const hasId = this.hasId(job);
    if (hasRecords && content && !job.isContentStored) this.saveContent(job);
    const isAside = hasRecords
      ? !hasId || (job.isFinished && job.parent !== undefined && id !== token)
      : state === 'failed' && job.unsent !== undefined;
    const asideKey = isAside ? (hasRecords ? ASIDE_KEY_PREFIX : DEAD_KEY_PREFIX) + token : undefined;
    if (job.asideKey !== undefined && job.asideKey !== asideKey) this.deleteKey(job.asideKey);
    job.asideKey = asideKey;
    const isNeeded = job.unsent !== undefined || (!hasRecords && state === 'waiting-children');
    if (!isNeeded) job.content = undefined;
    const inline = hasRecords ? undefined : job.content;
    job.followers = (hasId && this.#behind.size > 0 && this.#behind.get(id)?.size) || 0;
    if (hasId) this.#write(statusRecord(id, job, hasRecords, job.isFinished ? undefined : inline));
    if (asideKey !== undefined) this.#write(statusRecord(asideKey, job, hasRecords, inline));
    // These two statuses are never written again, so their texts need no memory.
    if (state === 'completed' || state === 'cancelled') {
      job.result = undefined;
      job.progress = undefined;
    }
    this.#index(job, nowMs);
    // Below the feature level of job records, only a dead letter that has yet to be written is stored without its id.
    if (!hasId && !isAside) this.remove(job);
  }

  /** Writes the job's `content`, which replaces the stored one. */
  saveContent(job: TrackedJob): void {
    assert(job.content && this.#hasRecords(), 'content has its own key only once every leader reads it');
    this.#write(contentRecord(job, job.content));
    job.isContentStored = true;
  }

  /** Deletes a finished job. */
  remove(job: TrackedJob): void {
    assert(job.isFinished && job.listedAs, 'only a stored, finished job is removed');
    if (this.hasId(job)) {
      this.#byId.delete(job.id);
      this.deleteKey(job.id);
    }
    if (job.asideKey !== undefined) this.deleteKey(job.asideKey);
    if (job.isContentStored) this.deleteKey(CONTENT_KEY_PREFIX + job.token);
    this.#byToken.delete(job.token);
    this.lists[job.listedAs].delete(job);
    this.#expirableIn(job.listedAs).delete(job);
    this.#releaseChildren(job);
    this.bytes -= job.bytes;
    assert(this.bytes >= 0, 'a job frees the memory that it was charged');
    job.listedAs = undefined;
    job.unsent = undefined;
    job.content = undefined;
    this.#removed.set(job.token, job);
  }

  deleteKey(key: string): void {
    this.#write({ key: textBytes(key), value: null });
  }

  /** The records from here on may go into another batch than the earlier ones. */
  beginGroup(): void {
    this.#group = undefined;
  }

  /** Adds records of claimable jobs, which must stay in one batch too. */
  writeGroup(records: RecordContent[]): void {
    if (records.length > 0) this.#groups.push(records);
    this.beginGroup();
  }

  /** Returns and clears the records so far. Each group must stay in one batch. */
  takeGroups(): RecordContent[][] {
    const groups = this.#groups;
    this.#groups = [];
    this.#group = undefined;
    return groups;
  }

  /** Applies a stored record. */
  load(key: string, record: Pick<RecordData, 'value' | 'headers' | 'timestamp'>): void {
    const { statuses, options } = this.#loaded;
    if (key.startsWith(CONTENT_KEY_PREFIX)) {
      const token = key.slice(CONTENT_KEY_PREFIX.length);
      if (record.value) options.set(token, parseOptions(readUtf8(record.value)) ?? NO_OPTIONS);
      else options.delete(token);
      return;
    }
    const [previous, job] = [statuses.get(key), jobIn(record)];
    if (previous?.isFinished && previous.token !== job?.token) this.#removed.set(previous.token, previous);
    const isSameState = previous?.token === job?.token && previous?.state === job?.state;
    if (!isSameState) statuses.delete(key);
    if (!job || ![job.id, ASIDE_KEY_PREFIX + job.token, DEAD_KEY_PREFIX + job.token].includes(key)) return;
    job.listedAtMs = job.finishedAt ?? (isSameState && previous ? previous.listedAtMs : record.timestamp);
    if (job.request !== undefined) this.requests.set(job.request, job.token);
    statuses.set(key, job);
  }

  /** Builds the indexes from the loaded records. */
  *finishLoading(): LoadSteps {
    const { statuses, options } = this.#loaded;
    for (const [key, job] of statuses) {
      yield job.children;
      const main = statuses.get(job.id);
      const isAside = key !== job.id;
      if (isAside && main?.token === job.token) {
        main.asideKey = key;
        if (job.content && main.state === 'failed') {
          main.content = job.content;
          main.unsent = main.ticket();
          if (main.listedAs) this.#index(main, main.listedAtMs);
        }
        continue;
      }
      if (this.#byToken.has(job.token)) continue;
      if (isAside) job.asideKey = key;
      else this.#byId.set(key, job);
      if (isAside && !job.isFinished)
        this.#behind.set(job.id, (this.#behind.get(job.id) ?? new Set<TrackedJob>()).add(job));
      job.isContentStored = options.has(job.token);
      job.options = options.get(job.token) ?? NO_OPTIONS;
      this.#index(job, job.listedAtMs);
    }
    for (const token of options.keys()) {
      yield 0;
      this.beginGroup();
      if (!this.#byToken.has(token)) this.deleteKey(CONTENT_KEY_PREFIX + token);
    }
    statuses.clear();
    options.clear();
  }

  #index(job: TrackedJob, nowMs: number): void {
    const { state, listedAs, isFinished, sizeBytes } = job;
    this.bytes += sizeBytes - job.bytes;
    job.bytes = sizeBytes;
    if (listedAs === undefined) this.#byToken.set(job.token, job);
    if (listedAs !== state) {
      if (listedAs !== undefined) {
        this.lists[listedAs].delete(job);
        this.#expirableIn(listedAs).delete(job);
      }
      this.lists[state].add(job);
      job.listedAs = state;
      job.listedAtMs = nowMs;
    }
    if (isFinished === this.unfinished.has(job)) this.#setUnfinished(job, !isFinished);
    if (!isFinished || job.isDead || job.unsent) this.#expirableIn(state).delete(job);
    else {
      this.#expirableIn(state).add(job);
      this.#releaseChildren(job);
    }
  }

  #expirableIn(state: JobState): Set<TrackedJob> {
    return state === 'failed' ? this.expirableFailures : this.evictable;
  }

  #setUnfinished(job: TrackedJob, isUnfinished: boolean): void {
    if (isUnfinished) this.unfinished.add(job);
    else {
      this.unfinished.delete(job);
      this.#leaveLine(job);
    }
    const { schedule } = job.options;
    if (schedule === undefined) return;
    const count = (this.#ticks.get(schedule) ?? 0) + (isUnfinished ? 1 : -1);
    if (count > 0) this.#ticks.set(schedule, count);
    else this.#ticks.delete(schedule);
  }

  #leaveLine(job: TrackedJob): void {
    const line = this.#behind.size === 0 ? undefined : this.#behind.get(job.id);
    if (line?.delete(job) && line.size === 0) this.#behind.delete(job.id);
  }

  /** Lets the children of a job expire, which it may have kept from that. */
  #releaseChildren(parent: TrackedJob): void {
    if (parent.children === 0) return;
    for (const child of this.childrenOf(parent))
      if (child.isFinished && !child.isDead && !child.unsent) this.#expirableIn(child.state).add(child);
  }

  #write(record: RecordContent): void {
    if (this.#group === undefined) {
      this.#group = [];
      this.#groups.push(this.#group);
    }
    this.#group.push(record);
  }
}
