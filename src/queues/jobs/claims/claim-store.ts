/**
 * The claimable jobs of one queue with everything that belongs to them, and the records that keep the log equal to
 * them. It decides nothing about a job's state. A job that changes several times in one step is written once.
 */

import * as z from 'zod';
import type { ShareGroupConfig } from '../../../core/cluster/metadata/group-config.ts';
import { assert } from '../../../core/platform/assert.ts';
import { registerTwin } from '../../../core/platform/process/twin-classes.ts';
import { utf8Bytes } from '../../../core/protocol/bytes/utf8.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import type { RecordData } from '../../../core/protocol/records/record-decoder.ts';
import {
  type ChildState,
  CLAIMABLE_STATES,
  type ClaimableJobView,
  type ClaimableState,
  type Claimed,
  type Conflict,
  type FlowMessage,
  type JobRateLimit,
  type NewJob,
  newJob,
  type Schedule,
  schedule,
} from '../../protocol/job-calls.ts';
import { CONTENT_KEY_PREFIX, jobKeyOf, textBytes } from '../../protocol/job-tracking.ts';
import { CLAIMABLE_TOKEN_PREFIX } from '../../protocol/messages/job-calls.ts';
import type { RecordContent } from '../../scheduler/routing.ts';
import type { OutcomesPerMinute } from '../../share/outcome-rates.ts';
import { END } from '../../trees/keys.ts';
import { packRow, unpackRow } from '../../trees/row-codec.ts';
import { Scan } from '../../trees/scan.ts';
import type { Tree } from '../../trees/tree.ts';
import type { Trees } from '../../trees/tree-store.ts';
import { pooledBytes } from '../job-format.ts';
import type { CascadeRules } from '../job-machine.ts';
import { CLAIMABLE_ROWS, type ClaimableRows, tokenKey } from '../store/claimable-rows.ts';
import { Rows } from '../store/rows.ts';
import { Cascades } from './cascades.ts';
import { ChildLinks } from './child-links.ts';
import {
  ClaimableJob,
  type Content,
  contentOf,
  contentRecord,
  parseContent,
  parseJob,
  STATUS_START,
  statusRecord,
  textOf,
} from './claimable-job.ts';
import { EventLog } from './event-log.ts';
import { JobLogs } from './job-logs.ts';
import { Outbox } from './outbox.ts';
import { RankedList } from './ranked-list.ts';
import { STORED_KEY_PREFIX, StoredMap, StoredMaps } from './stored-maps.ts';

export const STAMPS_PER_MS = 1_000;
const EVENTS_MAX = 10_000;
/** A request ends with the call that brings its cost to this, and a call on many jobs returns early. */
const COST_MAX = 2 * 2 ** 20;
/** The shares of the topic's `max.message.bytes`, which must hold all records of a step with their escapes. */
const SIZE_DIVISOR = { value: 4, other: 16 };
/** The number of jobs whose contents, logs and links one sweep examines. */
const SWEPT_JOBS = 200;
const STATUS_BYTES = [...textBytes(STATUS_START)];
const CONTENT_START = CONTENT_KEY_PREFIX + CLAIMABLE_TOKEN_PREFIX;

/** What the claimable jobs of a queue need to know of the world. */
export interface ClaimRules extends CascadeRules {
  readonly queue: string;
  readonly topicId: string;
  /** The job time of the owner. */
  nowMs(): number;
  /** What a delay that starts now must add, because the job time may be behind. */
  delayMarginMs(): number;
  monotonicMs(): number;
  /** The time by which a test cluster has advanced the job time. Callers do not know of it. */
  advanceMs(): number;
  config(): Pick<ShareGroupConfig, 'isPaused' | 'concurrencyLimit' | 'rateLimit'>;
  maxMessageBytes(): number;
  /** Returns an error if the node has no room for more jobs of this queue. */
  checkRoom(): KafkaError | undefined;
  /** True if the node has no memory for more running jobs of this queue. */
  lacksMemory(): boolean;
  /** True if the queue's topics may have records. */
  hasPlainJobs(): boolean;
  /** True if the feature level allows a status to have `enteredAt`. */
  storesEntryTimes(): boolean;
  /** The other tracked jobs, which have the same range of ids. */
  readonly tracked: {
    byId(id: string): { readonly token: string } | undefined;
    readonly rows: { has(token: string): boolean };
  };
  onStalled(job: ClaimableJob): void;
}

/** What the limits need to know of the queue's other jobs. */
export interface OtherJobs {
  /** The slots that share partitions have. */
  readonly running: number;
  /** False if a claim is known to get no slot. */
  readonly mayGetSlot: boolean;
  /** The `limiter` of the queue's BullMQ workers. */
  readonly workerRate: JobRateLimit | undefined;
  noteWorkerRate(rate: JobRateLimit): void;
  /** Returns the rest of the queue's interval if that has had this many starts, and otherwise 0. */
  throttledMs(jobs: number): number;
  /** Takes a slot and, if needed, a permit. Without them, it returns the response to the claim. */
  take(needsPermit: boolean): Claimed | undefined;
}

/** How an attempt has ended, in the terms of share partitions. */
export type AttemptOutcome = 'accepted' | 'released' | 'rejected' | 'postponed' | 'expired';

export interface Outcomes {
  count(outcome: AttemptOutcome): void;
  perMinute(): OutcomesPerMinute;
}

export class JobConflict extends Error {
  readonly reason: Conflict;

  constructor(reason: Conflict) {
    super(reason);
    this.reason = reason;
  }
}
registerTwin('JobConflict', JobConflict);

const count = z.number().min(0);
const tally = z.object({ count, sinceMs: z.number(), earlierCount: count });
const counters = z.object({
  topicId: z.string(),
  /** The last generated id, token or order, and stamp. */
  id: count,
  sequence: count,
  stamp: count,
  /** The current interval of the rate limit. */
  starts: count,
  throttledUntilMs: z.number(),
  completed: tally.optional(),
  failed: tally.optional(),
});
const deduplication = z.object({
  jobId: z.string(),
  untilMs: z.number().optional(),
  next: newJob.optional(),
});

export class ClaimStore {
  readonly rules: ClaimRules;
  readonly maps: StoredMaps;
  readonly rows: ClaimableRows;
  readonly lists: Readonly<Record<ClaimableState, RankedList>>;
  /** They are written with every step that writes anything, and with `saveCounters`. */
  readonly counters: z.infer<typeof counters>;
  readonly settings: StoredMap<string | number>;
  readonly deduplications: StoredMap<z.infer<typeof deduplication>>;
  readonly schedules: StoredMap<Schedule>;
  /** The finished jobs per minute by state, newest first. */
  readonly minutes: StoredMap<number[]>;
  /** The stamp of the last message from each queue. */
  readonly received: StoredMap<number>;
  readonly events: EventLog;
  readonly logs: JobLogs;
  readonly children: ChildLinks;
  readonly outbox: Outbox;
  readonly cascades: Cascades;
  /** The messages to this queue itself, which the current call has yet to apply. */
  readonly inbox: FlowMessage[] = [];
  /** Set while this node is the owner. */
  others: OtherJobs | undefined;
  outcomes: Outcomes | undefined;
  /** The caller's clock at the current call. */
  callMs = 0;
  /** The monotonic time of the last check for stalled jobs. */
  stallCheckMs = Number.NEGATIVE_INFINITY;
  readonly #counters: StoredMap<z.infer<typeof counters>>;
  /** The value, headers and options of each job, by `tokenKey`. */
  readonly #contents: Tree;
  readonly #contentScan: Scan;
  /** The maps whose order starts with the token of a job. */
  readonly #attached: readonly {
    readonly map: Pick<StoredMap<unknown>, 'size' | 'keys' | 'delete'>;
    readonly scan: Scan;
  }[];
  /** The monotonic time since which the holders of locks could reach this owner. */
  #reachableSinceMs = 0;
  readonly #changed = new Set<ClaimableJob>();
  #removals: RecordContent[] = [];

  constructor(trees: Trees, rules: ClaimRules) {
    const maps = new StoredMaps(trees);
    const { topicId } = rules;
    this.rules = rules;
    this.maps = maps;
    this.#counters = new StoredMap(maps, 'counters', counters);
    // A running job is pinned, so only the locks of the previous owner are read.
    this.rows = new Rows(trees, CLAIMABLE_ROWS, (job) => this.#extendLock(job));
    this.lists = Object.fromEntries(
      CLAIMABLE_STATES.map((state) => [state, new RankedList(this.rows, this.rows.indexes[state])]),
    ) as ClaimStore['lists'];
    this.#contents = trees.tree('contents');
    this.#contentScan = new Scan(this.#contents, 'keys');
    this.children = new ChildLinks(maps);
    this.settings = new StoredMap(maps, 'setting', z.union([z.string(), z.number()]));
    this.deduplications = new StoredMap(maps, 'deduplication', deduplication, {
      orderOf: (_, { untilMs }) => [untilMs ?? Number.POSITIVE_INFINITY],
    });
    this.schedules = new StoredMap(maps, 'schedule', schedule, { orderOf: (_, { nextAt }) => [nextAt] });
    this.minutes = new StoredMap(maps, 'minutes', z.array(count));
    this.received = new StoredMap(maps, 'received', count);
    this.events = new EventLog(maps, (number) => this.stamp(number));
    this.logs = new JobLogs(maps);
    this.#attached = [this.logs.lines, this.children.map].map((map) => ({
      map,
      scan: new Scan(map.places, 'keys'),
    }));
    this.cascades = new Cascades(maps);
    this.outbox = new Outbox(maps, rules.monotonicMs);
    this.counters = { topicId, id: 0, sequence: 0, stamp: 0, starts: 0, throttledUntilMs: 0 };
  }

  /** Applies a record of the log. Returns false if it is not one of claimable jobs, but it may have replaced one. */
  load(key: string, record: Pick<RecordData, 'value' | 'headers'>): boolean {
    const { value } = record;
    if (key.startsWith(STORED_KEY_PREFIX)) this.maps.load(key, value && textOf(value));
    else if (key.startsWith(CONTENT_START))
      this.#loadContent(key.slice(CONTENT_KEY_PREFIX.length), parseContent(record));
    else {
      const isStatus = value !== null && STATUS_BYTES.every((byte, at) => value[at] === byte);
      this.#loadStatus(key, isStatus ? parseJob(textOf(value)) : undefined);
      return isStatus;
    }
    return true;
  }

  /** Call it once, after the last `load` and before the first change. */
  takeOver(): void {
    const { topicId } = this.rules;
    Object.assign(this.counters, this.#counters.get(''));
    // The original of a restored topic has handed out more ids, which must not name other jobs here.
    if (this.counters.topicId !== topicId) Object.assign(this.counters, { topicId, id: this.stamp(1) });
    this.counters.stamp = Math.max(this.counters.stamp, this.events.lastId);
    this.counters.sequence = Math.max(this.counters.sequence, this.maps.trees.totals.claimSequence ?? 0);
    this.outbox.takeOver();
  }

  /** Gives every lock its whole time again. */
  extendLocks(): void {
    this.#reachableSinceMs = this.rules.monotonicMs();
    for (const job of this.rows.cached()) this.#extendLock(job);
  }

  get size(): number {
    return this.rows.indexes.tokens.size;
  }

  get eventsMax(): number {
    return this.setting('eventsMax') ?? EVENTS_MAX;
  }

  /** True if the request has cost enough. */
  get isSpent(): boolean {
    return this.maps.cost >= COST_MAX;
  }

  /** True if the current step has records to write. */
  get hasChanges(): boolean {
    return this.#changed.size + this.#removals.length + this.maps.changed.size > 0 || this.events.hasPending;
  }

  get(id: string): ClaimableJob | undefined {
    return this.rows.get(id);
  }

  require(id: string): ClaimableJob {
    const job = this.rows.get(id);
    if (!job) throw new JobConflict('missing');
    return job;
  }

  /** True if a job of either kind has the id. */
  hasId(id: string): boolean {
    return this.rows.has(id) || this.rules.tracked.byId(id) !== undefined;
  }

  contentOf({ token, newContent }: ClaimableJob): Content {
    if (newContent) return newContent;
    const bytes = this.#contents.view(tokenKey(token));
    assert(bytes, 'a job has its content');
    const [value, headers, options] = unpackRow<[string, Content['headers'], Content['options']]>(bytes);
    return { value, headers, options };
  }

  viewOf(job: ClaimableJob): ClaimableJobView {
    return job.viewWith(this.contentOf(job));
  }

  keyOf({ id }: Pick<ClaimableJob, 'id'>): string {
    return jobKeyOf({ queue: this.rules.queue, id });
  }

  isLocked({ lock, lockedUntilMs }: ClaimableJob): boolean {
    return lock !== undefined && lockedUntilMs > this.rules.monotonicMs();
  }

  /** Returns a setting as a number. */
  setting(name: 'concurrency' | 'rateJobs' | 'rateIntervalMs' | 'eventsMax'): number | undefined {
    const value = Number(this.settings.get(name));
    return Number.isFinite(value) ? value : undefined;
  }

  /** Reserves consecutive numbers, and returns the first. They follow the clock, so they also grow after a restore. */
  stamp(number: number): number {
    const first = Math.max(this.counters.stamp + 1, STAMPS_PER_MS * this.rules.nowMs());
    this.counters.stamp = first + number - 1;
    return first;
  }

  /** @throws KafkaError if a text is too large to be stored */
  checkSize(what: string, text: string | undefined, kind: keyof typeof SIZE_DIVISOR = 'other'): void {
    const bytesMax = Math.floor(this.rules.maxMessageBytes() / SIZE_DIVISOR[kind]);
    if (text === undefined || 3 * text.length <= bytesMax || utf8Bytes(text) <= bytesMax) return;
    throw new KafkaError(
      'MESSAGE_TOO_LARGE',
      `${what} has ${utf8Bytes(text)} bytes, but the limit is ${bytesMax}, which is 1/${SIZE_DIVISOR[kind]} of max.message.bytes of ${this.rules.queue}.status`,
    );
  }

  /** Creates a job, which the caller must then move to its first state. */
  create(id: string, given: NewJob): ClaimableJob {
    const job = new ClaimableJob(
      id,
      CLAIMABLE_TOKEN_PREFIX + ++this.counters.sequence,
      given.name,
      given.addedAt,
    );
    this.#setContent(job, contentOf(given));
    return job;
  }

  /** Lists and writes a job, as the last or the first of its rank. */
  move(job: ClaimableJob, state: ClaimableState, isFirst = false): void {
    if (state === 'waiting' && job.state !== state && this.rules.storesEntryTimes())
      job.enteredAt = Math.min(this.callMs, (job.dueAt ?? Number.POSITIVE_INFINITY) - this.rules.advanceMs());
    if (state !== 'delayed') job.dueAt = undefined;
    if (state !== 'running') job.lock = undefined;
    job.state = state;
    job.rank = job.wantedRank;
    job.order = isFirst ? -++this.counters.sequence : ++this.counters.sequence;
    this.rows.index(job);
    if (state === 'waiting') this.cascades.noteWaiting(job);
    this.save(job);
  }

  save(job: ClaimableJob): void {
    this.#changed.add(job);
    this.maps.cost += job.sizeBytes;
  }

  /** Replaces the value or the headers of a job. */
  saveContent(job: ClaimableJob, change: Partial<Content>): void {
    this.#setContent(job, { ...this.contentOf(job), ...change });
    this.save(job);
  }

  saveCounters(): void {
    this.#counters.set('', this.counters);
  }

  /** Deletes a job. What the request cannot afford to delete of its log and links is left to `sweep`. */
  delete(job: ClaimableJob, keepsLinks = false): void {
    const isChanged = this.#changed.delete(job);
    job.isRemoved = true;
    this.rows.delete(job);
    this.maps.cost += job.sizeBytes;
    if (job.isStored) {
      if (isChanged || !job.isFinished) this.#removals.push(this.#statusOf(job));
      this.#removals.push(tombstone(job.id));
      this.#deleteContent(job.token);
    }
    this.#detach(job.token, keepsLinks);
  }

  /** Deletes some of the contents, logs and links that belong to no job. Returns true if many may be left. */
  sweep(): boolean {
    // A cascade finds the children of a removed job through its links.
    if (this.cascades.isPending) return false;
    const { tokens } = this.rows.indexes;
    let count = 0;
    if (this.#contents.size > tokens.size)
      this.#contentScan.run(SWEPT_JOBS, ({ key }) =>
        tokens.has(key) ? undefined : void this.#deleteContent(key[1] as string),
      );
    for (const { scan } of this.#attached)
      scan.run(SWEPT_JOBS, ({ key }) => {
        const token = key[0] as string;
        if (tokens.has(tokenKey(token)) || this.rules.tracked.rows.has(token)) return [token, END];
        count++;
        this.#detach(token);
        return this.isSpent ? 'pause' : undefined;
      });
    return count > SWEPT_JOBS / 10;
  }

  /** Sets what a parent knows of a child. Without a state, it forgets the child. */
  link(parent: ClaimableJob, child: string, state: ChildState | undefined, text?: string): void {
    const before = this.children.stateOf(parent, child);
    this.children.set(parent, child, state, text);
    // The status counts the children.
    if (!before || !state) this.save(parent);
  }

  send(queue: string, message: FlowMessage): void {
    if (queue === this.rules.queue) this.inbox.push(message);
    else this.outbox.add(queue, this.stamp(1), message);
  }

  /** Ends a step, and returns its records. A job's content precedes its status, and the counters precede both. */
  takeRecords(): RecordContent[] {
    const { maps } = this;
    maps.cost = 0;
    this.cascades.steps = 0;
    if (!this.hasChanges) return [];
    this.events.seal(this.eventsMax);
    this.saveCounters();
    const entries = [...maps.changed];
    const records = entries.splice(-1).map(recordOf).concat(this.#removals);
    for (const job of this.#changed) {
      const { token, newContent } = job;
      if (newContent) {
        records.push(contentRecord(token, newContent));
        this.#putContent(token, newContent);
      }
      records.push(this.#statusOf(job));
      job.isStored = true;
      job.newContent = undefined;
      this.rows.put(job);
    }
    for (const entry of entries) records.push(recordOf(entry));
    maps.changed.clear();
    maps.cost = 0;
    this.#changed.clear();
    this.#removals = [];
    return records;
  }

  /** Adds the time since `sinceMs` to the locks that were valid then, because their workers could not report. */
  postponeLocks(sinceMs: number): void {
    const blockedMs = this.rules.monotonicMs() - sinceMs;
    this.#reachableSinceMs += blockedMs;
    for (const job of this.rows.cached())
      if (job.lock !== undefined && job.lockedUntilMs > sinceMs) job.lockedUntilMs += blockedMs;
  }

  #statusOf(job: ClaimableJob): RecordContent {
    return statusRecord(job, this.rules.queue, this.children.count(job), this.callMs);
  }

  #extendLock(job: ClaimableJob): void {
    if (job.lock !== undefined)
      job.lockedUntilMs = Math.max(job.lockedUntilMs, this.#reachableSinceMs + job.lockMs);
  }

  #setContent(job: ClaimableJob, content: Content): void {
    job.newContent = content;
    this.maps.cost += content.value.length;
    for (const [key, value] of content.headers) this.maps.cost += 100 + key.length + value.length;
  }

  #putContent(token: string, { value, headers, options }: Content): void {
    this.#contents.set(tokenKey(token), packRow([value, headers, options]));
  }

  #deleteContent(token: string): void {
    const { trees } = this.maps;
    const before = trees.usedBytes;
    this.#contents.delete(tokenKey(token));
    // Each page of a large value is read before it is freed.
    this.maps.cost += Math.max(0, before - trees.usedBytes) / 4;
    this.#removals.push(tombstone(CONTENT_KEY_PREFIX + token));
  }

  #detach(token: string, keepsLinks = false): void {
    for (const { map } of this.#attached)
      for (const key of map.size === 0 || (keepsLinks && map === this.children.map)
        ? []
        : map.keys([token], [token, END])) {
        if (this.isSpent) return;
        map.delete(key);
      }
  }

  #loadContent(token: string, content: Content | undefined): void {
    if (content) this.#putContent(token, content);
    else if (this.#contents.delete(tokenKey(token))) {
      const id = this.rows.indexes.tokens.get(tokenKey(token));
      if (id !== undefined) this.#loadStatus(id, undefined);
    }
  }

  /** A job's newest status follows its newest content, also in a compacted log. */
  #loadStatus(id: string, job: ClaimableJob | undefined): void {
    const { rows } = this;
    const { totals } = this.maps.trees;
    const previous = rows.get(id);
    const isValid =
      job?.id === id &&
      (rows.indexes[job.state].get([job.rank, job.order]) ?? id) === id &&
      (job.token === previous?.token ||
        (this.#contents.has(tokenKey(job.token)) && !rows.indexes.tokens.has(tokenKey(job.token))));
    if (isValid) {
      totals.claimSequence = Math.max(totals.claimSequence ?? 0, Math.abs(job.order), +job.token.slice(1));
      rows.replace(previous, job);
    } else if (previous) rows.delete(previous);
  }
}

const tombstone = (key: string): RecordContent => ({ key: pooledBytes(key), value: null });

const recordOf = ([key, text]: [string, string | null]): RecordContent => ({
  key: pooledBytes(key),
  value: text === null ? null : pooledBytes(text),
});
