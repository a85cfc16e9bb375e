/**
 * The tracked jobs of one status topic, and the records that keep the log equal to them. It decides nothing about a
 * job's state. The owner changes it with `save` and `remove`, and any other replica with `load`.
 *
 * A status is stored under the job's id while the job has that id, and otherwise aside, under its token. That applies
 * to a dead letter whose id was reused, and to a job that waits for its id. A finished child with an id of its own is
 * stored in both places, because its parent needs the result even if the id is reused.
 */

import { assert } from '../../core/platform/assert.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import type { RecordData } from '../../core/protocol/records/record-decoder.ts';
import { ASIDE_KEY_PREFIX, CONTENT_KEY_PREFIX, textBytes } from '../protocol/job-tracking.ts';
import { JOB_STATES } from '../protocol/messages/list-jobs.ts';
import type { RecordContent } from '../scheduler/routing.ts';
import { END } from '../trees/keys.ts';
import type { Entry, Tree } from '../trees/tree.ts';
import type { Trees } from '../trees/tree-store.ts';
import { contentRecord, jobIn, parseJson, parseOptions, statusRecord } from './job-format.ts';
import { RecentMap } from './store/recent-map.ts';
import { Rows } from './store/rows.ts';
import { type Awaited, TRACKED_ROWS, type TrackedRows } from './store/tracked-rows.ts';
import { normalizeTicket } from './ticket-state.ts';
import { type JobState, NO_OPTIONS, parentTokenOf, type TrackedJob } from './tracked-job.ts';

/** Below the feature level of job records, a failed job waits under this key until its dead letter is written. */
const DEAD_KEY_PREFIX = 'odradek.dead:';
const CASCADE_KEY_PREFIX = 'odradek.cascade:';

/** What has yet to happen to the descendants of a job. */
export type Cascade = 'cancel' | 'reopen';

export interface JobPage {
  readonly keys: string[];
  readonly next: string | null;
}

export class TrackedStore {
  readonly rows: TrackedRows;
  /** The value of each entry is the token of a job. */
  readonly indexes: TrackedRows['indexes'];
  /** The token of the job that each recent request has changed or added. */
  readonly requests: RecentMap<string>;
  /** Called for each job that is read from its row. */
  onRead: (job: TrackedJob) => void = () => {};
  /** Grows whenever a cascade is stored, which shows whether a command has left one. */
  cascadeSaves = 0;
  readonly #trees: Trees;
  readonly #hasRecords: () => boolean;
  readonly #removed: RecentMap<Uint8Array>;
  /** The options in the content records that have no status, by token. */
  readonly #unowned: Tree;
  /** By the token of the job, which may have been removed. */
  readonly #cascades: Tree;
  #groups: RecordContent[][] = [];
  #group: RecordContent[] | undefined;

  /** `hasRecords` returns true once the cluster has the feature level of job records. */
  constructor(trees: Trees, hasRecords: () => boolean) {
    this.rows = new Rows(trees, TRACKED_ROWS, (job) => this.onRead(job));
    this.indexes = this.rows.indexes;
    this.requests = new RecentMap(trees, 'requests');
    this.#removed = new RecentMap(trees, 'removed');
    this.#unowned = trees.tree('unowned');
    this.#cascades = trees.tree('cascades');
    this.#trees = trees;
    this.#hasRecords = hasRecords;
  }

  get recentMaps(): RecentMap<unknown>[] {
    return [this.requests, this.#removed];
  }

  get finishedCount(): number {
    const { completed, failed, cancelled } = this.indexes;
    return completed.size + failed.size + cancelled.size;
  }

  get unfinishedCount(): number {
    return JOB_STATES.reduce((sum, state) => sum + this.indexes[state].size, -this.finishedCount);
  }

  /** The highest order of any job or ticket so far. */
  get lastOrder(): number {
    return this.#trees.totals.sequence;
  }

  get unwrittenSteps(): number {
    return this.#groups.length;
  }

  nextOrder(): number {
    return this.#trees.nextSequence();
  }

  byToken(token: string): TrackedJob | undefined {
    return this.rows.get(token);
  }

  byId(id: string): TrackedJob | undefined {
    const token = this.indexes.ids.get([id]);
    return token === undefined ? undefined : this.rows.require(token);
  }

  /** Returns the job of an index entry. */
  readonly jobOf = ({ value }: Entry): TrackedJob => this.rows.require(value);

  /** Returns the unfinished job that has this id. */
  holderOf(id: string): TrackedJob | undefined {
    const job = this.byId(id);
    return job?.isFinished ? undefined : job;
  }

  /** Returns a job that was removed recently. */
  removed(token: string): TrackedJob | undefined {
    const row = this.#removed.get(token);
    return row && TRACKED_ROWS.decode(token, row);
  }

  /** Returns the jobs that wait for this id. */
  behind(id: string): TrackedJob[] {
    return Array.from(this.indexes.behind.under([id]), this.jobOf);
  }

  /** Returns the job that gets the id of a job that has finished. */
  successorOf(job: TrackedJob): TrackedJob | undefined {
    return this.hasCascade
      ? this.#successorsInCascade(job).next().value
      : this.#firstIn(this.indexes.behind, job.id);
  }

  /** For a job outside a stored cancellation, that cancellation is already over, so its jobs never get the id. */
  *#successorsInCascade(job: TrackedJob): Generator<TrackedJob, undefined> {
    for (const entry of this.indexes.behind.under([job.id])) {
      const waiting = this.jobOf(entry);
      if (this.isBeingCancelled(job) || !this.isBeingCancelled(waiting)) yield waiting;
    }
  }

  hasUnfinishedTick(schedule: string): boolean {
    return this.indexes.ticks.count([schedule]) > 0;
  }

  parentOf({ token }: Pick<TrackedJob, 'token'>): TrackedJob | undefined {
    const parent = parentTokenOf(token);
    return parent === undefined ? undefined : this.byToken(parent);
  }

  countChildren({ token, children }: TrackedJob, kind: Awaited): number {
    return children === 0 ? 0 : this.indexes.awaited.count([kind, token]);
  }

  firstChild(token: string, kind: Awaited): TrackedJob | undefined {
    return this.#firstIn(this.indexes.awaited, kind, token);
  }

  /** Returns an unfinished descendant that has no unfinished ancestor below the job. */
  firstUnfinishedBelow(token: string): TrackedJob | undefined {
    const child = this.firstChild(token, 'unfinished');
    if (child) return child;
    // The slash follows the dot in ASCII.
    const [entry] = this.indexes.awaited.walk(['unfinished', `${token}.`], ['unfinished', `${token}/`]);
    return entry && this.jobOf(entry);
  }

  get hasCascade(): boolean {
    return this.#cascades.size > 0;
  }

  /** The cascade of a descendant comes before those of its ancestors. */
  nextCascade(): [token: string, cascade: Cascade] | undefined {
    const entry = this.#cascades.at(this.#cascades.size - 1);
    return entry && [entry.key[0] as string, entry.value as Cascade];
  }

  /** True if a stored cascade is going to cancel the job. */
  isBeingCancelled(job: TrackedJob): boolean {
    if (!this.hasCascade) return false;
    for (let token = parentTokenOf(job.token); token !== undefined; token = parentTokenOf(token))
      if (this.#cascades.get([token]) === 'cancel') return true;
    return false;
  }

  /** True if a cascade is stored for any job of the same flow. */
  hasCascadeInFlow({ token }: TrackedJob): boolean {
    const [root] = token.split('.', 1) as [string];
    return this.#cascades.has([root]) || !this.#cascades.walk([`${root}.`], [`${root}/`]).next().done;
  }

  saveCascade(token: string, cascade: Cascade): void {
    this.cascadeSaves++;
    if (this.#cascades.get([token]) === cascade) return;
    this.#cascades.set([token], cascade);
    this.#write({ key: textBytes(CASCADE_KEY_PREFIX + token), value: textBytes(JSON.stringify(cascade)) });
  }

  deleteCascade(token: string): void {
    this.#cascades.delete([token]);
    this.deleteKey(CASCADE_KEY_PREFIX + token);
  }

  /** True if the job's parent may yet run, and then needs to know how the job has ended. */
  isNeeded(job: Pick<TrackedJob, 'token'>): boolean {
    const parent = this.parentOf(job);
    return parent !== undefined && (!parent.isFinished || parent.isDead);
  }

  /** Lists the keys of the jobs in one state. A cursor names the next job, and the time at which it was listed. */
  page(state: JobState, isNewestFirst: boolean, from: string | null, limit: number): JobPage {
    const list = this.indexes[state];
    const [time, token = ''] = from?.split(' ') ?? [];
    const [fromMs, named] = [Number(time), this.byToken(token)];
    const isListed = named?.listedAs === state && named.listedAtMs === fromMs;
    const place = from === null ? [] : isListed ? [fromMs, named.order] : [fromMs];
    const at = list.rank(isNewestFirst ? [...place, END] : place);
    const entries = isNewestFirst ? list.slice(at - limit - 1, at).reverse() : list.slice(at, at + limit + 1);
    const [next] = entries.splice(limit);
    return {
      keys: entries.map(this.jobOf).map((job) => (job.hasId ? job.id : ASIDE_KEY_PREFIX + job.token)),
      next: next ? `${next.key[0]} ${next.value}` : null,
    };
  }

  /** Gives a job its id, or else lets it wait for it. The caller must save the job. */
  claimId(job: TrackedJob): boolean {
    if (job.hasId) return true;
    const previous = this.byId(job.id);
    if (previous && !previous.isFinished) return false;
    job.hasId = true;
    if (!previous) return true;
    previous.hasId = false;
    if (previous.isDead || previous.unsent) this.save(previous, previous.listedAtMs);
    else if (previous.asideKey && this.isNeeded(previous)) this.rows.put(previous);
    else this.remove(previous);
    return true;
  }

  /** Indexes and writes a job after a change. */
  save(job: TrackedJob, nowMs: number): void {
    const { id, token, state, content, hasId } = job;
    const hasRecords = this.#hasRecords();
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
    // The index still has a job that has just got its id.
    job.followers = hasId ? this.indexes.behind.count([id]) - Math.sign(job.behindOrder) : 0;
    // A caller that waits for the last job of the id would otherwise wait for one that never gets it.
    if (job.followers > 0 && job.isFinished && this.hasCascade)
      job.followers = this.#successorsInCascade(job).reduce((count) => count + 1, 0);
    if (hasId) this.#write(statusRecord(id, job, hasRecords, job.isFinished ? undefined : inline));
    if (asideKey !== undefined) this.#write(statusRecord(asideKey, job, hasRecords, inline));
    // These two statuses are never written again, so the row does not need their texts.
    if (state === 'completed' || state === 'cancelled') {
      job.result = undefined;
      job.progress = undefined;
    }
    this.#number(job, nowMs);
    this.rows.put(job);
    // Below the feature level of job records, only a dead letter that has yet to be written is stored without its id.
    if (!hasId && !isAside) this.remove(job);
  }

  /** Writes the job's `content`, which replaces the stored one. */
  saveContent(job: TrackedJob): void {
    assert(job.content && this.#hasRecords(), 'content has its own key only once every leader reads it');
    this.#write(contentRecord(job, job.content));
    this.#unowned.delete([job.token]);
    job.isContentStored = true;
  }

  /** Deletes a finished job. */
  remove(job: TrackedJob): void {
    assert(job.isFinished && job.listedAs, 'only a stored, finished job is removed');
    if (job.hasId) this.deleteKey(job.id);
    if (job.asideKey !== undefined) this.deleteKey(job.asideKey);
    if (job.isContentStored) this.deleteKey(CONTENT_KEY_PREFIX + job.token);
    this.#drop(job);
  }

  /** Deletes some of the content records that belong to no job. */
  removeUnowned(countMax: number): void {
    for (const { key } of this.#unowned.slice(0, countMax, 'keys')) {
      this.beginGroup();
      this.deleteKey(CONTENT_KEY_PREFIX + key[0]);
      this.#unowned.delete(key);
    }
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

  /** Applies a record of the log. Compaction may have removed any earlier record that a later one replaces. */
  load(key: string, record: Pick<RecordData, 'value' | 'headers' | 'timestamp'>): void {
    if (key.startsWith(CONTENT_KEY_PREFIX)) {
      this.#loadContent(key.slice(CONTENT_KEY_PREFIX.length), record.value && readUtf8(record.value));
      return;
    }
    if (key.startsWith(CASCADE_KEY_PREFIX)) {
      const place = [key.slice(CASCADE_KEY_PREFIX.length)];
      const cascade = record.value && parseJson(readUtf8(record.value));
      if (cascade === 'cancel' || cascade === 'reopen') this.#cascades.set(place, cascade);
      else this.#cascades.delete(place);
      return;
    }
    const isAside = key.startsWith(ASIDE_KEY_PREFIX) || key.startsWith(DEAD_KEY_PREFIX);
    const token = isAside ? key.slice(key.indexOf(':') + 1) : undefined;
    const parsed = record.value ? jobIn(record) : undefined;
    const job = (isAside ? parsed?.token === token : parsed?.id === key) ? parsed : undefined;
    const replaced = token === undefined ? this.byId(key) : this.byToken(token);
    if (replaced && replaced.token !== job?.token) this.#unloadStatus(replaced, key);
    if (job) this.#loadStatus(job, isAside ? key : undefined, record.timestamp);
  }

  #loadContent(token: string, options: string | null): void {
    const job = this.byToken(token);
    if (job) {
      job.options = parseOptions(options) ?? NO_OPTIONS;
      job.isContentStored = options !== null;
      this.rows.put(job);
    } else if (options === null) this.#unowned.delete([token]);
    else this.#unowned.set([token], options);
  }

  #loadStatus(job: TrackedJob, asideKey: string | undefined, timestamp: number): void {
    const previous = this.byToken(job.token);
    if (previous && previous.id !== job.id) return;
    job.hasId = asideKey === undefined || previous?.hasId === true;
    job.asideKey = asideKey ?? previous?.asideKey;
    if (previous) inherit(job, previous);
    else {
      job.options = parseOptions(this.#unowned.get([job.token]) ?? null) ?? NO_OPTIONS;
      job.isContentStored = this.#unowned.delete([job.token]);
    }
    normalizeTicket(job);
    const { request } = job;
    if (request !== undefined && request !== previous?.request) this.requests.set(request, job.token);
    this.#number(job, job.finishedAt ?? timestamp);
    job.lineOrder ||= job.order;
    this.rows.replace(previous, job);
  }

  /** Applies the loss of one status record. The job stays if it has another. */
  #unloadStatus(job: TrackedJob, key: string): void {
    if (key === job.id) job.hasId = false;
    else if (key === job.asideKey) job.asideKey = undefined;
    else return;
    if (key.startsWith(DEAD_KEY_PREFIX)) job.content = job.unsent = undefined;
    if (job.hasId || job.asideKey !== undefined) {
      normalizeTicket(job);
      this.#number(job, job.listedAtMs);
      this.rows.put(job);
      return;
    }
    // The status may be moving to its other key.
    if (job.isContentStored) this.#unowned.set([job.token], JSON.stringify(job.options));
    this.#drop(job);
  }

  /** Gives a job its place in each line that it has entered. */
  #number(job: TrackedJob, nowMs: number): void {
    const order = this.nextOrder();
    job.savedOrder = order;
    job.behindOrder = job.hasId || job.isFinished ? 0 : job.behindOrder || order;
    if (job.unsent) job.unsent.order ||= order;
    if (job.listedAs === job.state) return;
    job.listedAs = job.state;
    job.listedAtMs = nowMs;
    job.order = order;
  }

  #drop(job: TrackedJob): void {
    this.rows.delete(job);
    job.hasId = false;
    job.listedAs = job.unsent = job.content = job.progress = undefined;
    if (job.isFinished) this.#removed.set(job.token, TRACKED_ROWS.encode(job).slice());
  }

  #firstIn(index: Tree, ...prefix: string[]): TrackedJob | undefined {
    const entry = index.size === 0 ? undefined : index.under(prefix).next().value;
    return entry && this.jobOf(entry);
  }

  #write(record: RecordContent): void {
    if (this.#group === undefined) {
      this.#group = [];
      this.#groups.push(this.#group);
    }
    this.#group.push(record);
  }
}

/** Gives a job that was read from a status what the job's earlier records have said. */
function inherit(job: TrackedJob, previous: TrackedJob): void {
  job.options = previous.options;
  job.isContentStored = previous.isContentStored;
  job.behindOrder = previous.behindOrder;
  if (job.state !== previous.state || job.finishedAt !== previous.finishedAt) return;
  job.listedAs = previous.listedAs;
  job.listedAtMs = previous.listedAtMs;
  job.order = previous.order;
  job.lineOrder = previous.lineOrder;
  if (!job.content && previous.content && job.asideKey?.startsWith(DEAD_KEY_PREFIX)) {
    job.content = previous.content;
    job.unsent = job.ticket();
  }
  if (job.unsent && previous.unsent?.turn === job.turn) job.unsent.order = previous.unsent.order;
}
