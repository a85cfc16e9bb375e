/**
 * The claimable jobs of one queue with everything that belongs to them, and the records that keep the log equal to
 * them. It decides nothing about a job's state. A job that changes several times in one step is written once.
 */

import * as z from 'zod';
import type { ShareGroupConfig } from '../../../cluster/metadata/group-config.ts';
import { KafkaError } from '../../../protocol/errors.ts';
import {
  CHILD_STATES,
  type ChildState,
  CLAIMABLE_STATES,
  type ClaimableState,
  type Conflict,
  type FlowMessage,
  type NewJob,
  newJob,
  type Schedule,
  schedule,
} from '../../../protocol/job-calls.ts';
import { CONTENT_KEY_PREFIX, jobKeyOf } from '../../../protocol/job-tracking.ts';
import { CLAIMABLE_TOKEN_PREFIX } from '../../../protocol/messages/job-calls.ts';
import type { RecordData } from '../../../protocol/record-decoder.ts';
import { utf8Bytes } from '../../../protocol/utf8.ts';
import type { RecordContent } from '../../scheduler/routing.ts';
import { pooledBytes } from '../job-format.ts';
import type { LoadSteps } from '../load-steps.ts';
import {
  ClaimableJob,
  type Content,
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

const EVENTS_MAX = 10_000;
/** A request ends with the call that brings its cost to this, and a call on many jobs returns early. */
const COST_MAX = 2 * 2 ** 20;
/** The shares of the topic's `max.message.bytes`, which must hold all records of a step with their escapes. */
const SIZE_DIVISOR = { value: 4, other: 16 };
const CONTENT_START = CONTENT_KEY_PREFIX + CLAIMABLE_TOKEN_PREFIX;

/** What the claimable jobs of a queue need to know of the world. */
export interface ClaimRules {
  readonly queue: string;
  readonly topicId: string;
  /** The job time of the owner. */
  nowMs(): number;
  monotonicMs(): number;
  /** The time by which a test cluster has advanced the job time. Callers do not know of it. */
  advanceMs(): number;
  config(): Pick<ShareGroupConfig, 'isPaused' | 'concurrencyLimit' | 'rateLimit'>;
  maxMessageBytes(): number;
  /** Returns an error if the node has no memory for more jobs. */
  checkRoom(): KafkaError | undefined;
  /** True if the queue's topics may have records. */
  hasPlainJobs(): boolean;
  /** The other tracked jobs, which have the same range of ids. */
  readonly tracked: {
    byId(id: string): { readonly token: string } | undefined;
    byToken(token: string): unknown;
  };
  onStalled(job: ClaimableJob): void;
}

export class JobConflict extends Error {
  readonly reason: Conflict;

  constructor(reason: Conflict) {
    super(reason);
    this.reason = reason;
  }
}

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
const link = z.object({ state: z.enum(CHILD_STATES), text: z.string().optional() });

/** Collects the records of claimable jobs while the log is being loaded. */
export class LoadedClaims {
  readonly maps = new StoredMaps();
  readonly statuses = new Map<string, string>();
  readonly contents = new Map<string, Content>();

  /** Returns false if the record is not one of those. It may still have replaced one. */
  load(key: string, record: Pick<RecordData, 'value' | 'headers'>): boolean {
    const { value } = record;
    if (key.startsWith(STORED_KEY_PREFIX)) this.maps.load(key, value && textOf(value));
    else if (key.startsWith(CONTENT_START)) {
      const [token, content] = [key.slice(CONTENT_KEY_PREFIX.length), parseContent(record)];
      if (content) this.contents.set(token, content);
      else this.contents.delete(token);
    } else if (value && textOf(value.subarray(0, STATUS_START.length)) === STATUS_START)
      this.statuses.set(key, textOf(value));
    else {
      this.statuses.delete(key);
      return false;
    }
    return true;
  }
}

export class ClaimStore {
  readonly rules: ClaimRules;
  readonly maps: StoredMaps;
  readonly lists = Object.fromEntries(CLAIMABLE_STATES.map((state) => [state, new RankedList()])) as Readonly<
    Record<ClaimableState, RankedList<ClaimableJob>>
  >;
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
  readonly outbox: Outbox;
  /** The messages to this queue itself, which the current call has yet to apply. */
  readonly inbox: FlowMessage[] = [];
  /** The caller's clock at the current call. */
  callMs = 0;
  /** The monotonic time of the last check for stalled jobs. */
  stallCheckMs = Number.NEGATIVE_INFINITY;
  readonly #counters: StoredMap<z.infer<typeof counters>>;
  /** By the parent's token, a space, and the child's key. */
  readonly #links: StoredMap<z.infer<typeof link>>;
  readonly #byId = new Map<string, ClaimableJob>();
  readonly #changed = new Set<ClaimableJob>();
  #removals: RecordContent[] = [];

  constructor(rules: ClaimRules, maps: StoredMaps) {
    const { topicId } = rules;
    this.rules = rules;
    this.maps = maps;
    this.#counters = new StoredMap(maps, 'counters', counters);
    this.#links = new StoredMap(maps, 'child', link);
    this.settings = new StoredMap(maps, 'setting', z.union([z.string(), z.number()]));
    this.deduplications = new StoredMap(maps, 'deduplication', deduplication);
    this.schedules = new StoredMap(maps, 'schedule', schedule);
    this.minutes = new StoredMap(maps, 'minutes', z.array(count));
    this.received = new StoredMap(maps, 'received', count);
    this.events = new EventLog(maps, (number) => this.stamp(number));
    this.logs = new JobLogs(maps);
    this.outbox = new Outbox(maps, rules.monotonicMs);
    this.counters = { topicId, id: 0, sequence: 0, stamp: 0, starts: 0, throttledUntilMs: 0 };
  }

  /** Builds the store from the loaded records. It must not be used before the last step. */
  *load({ statuses, contents }: LoadedClaims): LoadSteps {
    const { topicId } = this.rules;
    const { settings, deduplications, schedules, minutes, received, events, logs, outbox } = this;
    const maps = [this.#counters, this.#links, settings, deduplications, schedules, minutes, received];
    for (const part of [...maps, events, logs, outbox]) yield* part.load();
    Object.assign(this.counters, this.#counters.get(''));
    // The original of a restored topic has handed out more ids, which must not name other jobs here.
    if (this.counters.topicId !== topicId) Object.assign(this.counters, { topicId, id: this.stamp(1) });
    this.counters.stamp = Math.max(this.counters.stamp, this.events.lastId);
    yield* this.#index(statuses, contents);
  }

  get size(): number {
    return this.#byId.size;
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
    return this.#byId.get(id);
  }

  require(id: string): ClaimableJob {
    const job = this.#byId.get(id);
    if (!job) throw new JobConflict('missing');
    return job;
  }

  /** True if a job of either kind has the id. */
  hasId(id: string): boolean {
    return this.#byId.has(id) || this.rules.tracked.byId(id) !== undefined;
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
    const first = Math.max(this.counters.stamp + 1, 1_000 * this.rules.nowMs());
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
    const job = new ClaimableJob(id, CLAIMABLE_TOKEN_PREFIX + ++this.counters.sequence, given);
    this.#byId.set(id, job);
    this.maps.cost += job.contentBytes;
    return job;
  }

  /** Lists and writes a job, as the last or the first of its rank. */
  move(job: ClaimableJob, state: ClaimableState, isFirst = false): void {
    if (job.order !== 0) this.lists[job.state].delete(job);
    if (state !== 'delayed') job.dueAt = undefined;
    if (state !== 'running') job.lock = undefined;
    job.state = state;
    job.rank = job.wantedRank;
    job.order = isFirst ? -++this.counters.sequence : ++this.counters.sequence;
    this.lists[state].add(job);
    this.save(job);
  }

  save(job: ClaimableJob): void {
    this.#changed.add(job);
    this.maps.cost += job.statusBytes;
  }

  /** Like `save`, after a change of the value or the headers. */
  saveContent(job: ClaimableJob): void {
    job.isContentStored = false;
    this.maps.cost += job.contentBytes;
    this.save(job);
  }

  saveCounters(): void {
    this.#counters.set('', this.counters);
  }

  /** Deletes a job with its log and the links to its children. */
  delete(job: ClaimableJob): void {
    const isChanged = this.#changed.delete(job);
    job.isRemoved = true;
    this.#byId.delete(job.id);
    this.lists[job.state].delete(job);
    this.maps.bytes -= job.bytes;
    this.maps.cost += job.statusBytes;
    if (job.isStored) {
      if (isChanged || !job.isFinished) this.#removals.push(statusRecord(job, this.rules.queue, this.callMs));
      this.#removals.push(tombstone(job.id), tombstone(CONTENT_KEY_PREFIX + job.token));
    }
    this.logs.trim(job.token, 0);
    for (const keys of Object.values(job.children ?? {}))
      for (const key of keys) this.#links.delete(`${job.token} ${key}`);
  }

  linkOf({ token }: ClaimableJob, child: string): z.infer<typeof link> | undefined {
    return this.#links.get(`${token} ${child}`);
  }

  /** Sets what a parent knows of a child. Without a state, it forgets the child. */
  link(parent: ClaimableJob, child: string, state: ChildState | undefined, text?: string): void {
    const before = this.linkOf(parent, child)?.state;
    if (before) parent.children?.[before].delete(child);
    if (state) {
      childrenOf(parent)[state].add(child);
      this.#links.set(`${parent.token} ${child}`, { state, text });
    } else this.#links.delete(`${parent.token} ${child}`);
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
    if (!this.hasChanges) return [];
    this.events.seal(this.eventsMax);
    this.saveCounters();
    const entries = [...maps.changed];
    const records = entries.splice(-1).map(recordOf).concat(this.#removals);
    for (const job of this.#changed) {
      if (!job.isContentStored) records.push(contentRecord(job));
      records.push(statusRecord(job, this.rules.queue, this.callMs));
      job.isStored = job.isContentStored = true;
      this.#charge(job);
    }
    for (const entry of entries) records.push(recordOf(entry));
    maps.changed.clear();
    maps.cost = 0;
    this.#changed.clear();
    this.#removals = [];
    return records;
  }

  #charge(job: ClaimableJob): void {
    const bytes = job.statusBytes + job.contentBytes;
    this.maps.bytes += bytes - job.bytes;
    job.bytes = bytes;
  }

  /** Lists the loaded jobs, and deletes what belongs to none of them. */
  *#index(statuses: ReadonlyMap<string, string>, contents: ReadonlyMap<string, Content>): LoadSteps {
    const byToken = new Map<string, ClaimableJob>();
    const orders = new Set([0]);
    for (const [id, json] of statuses) {
      const job = parseJob(json, contents);
      yield json.length + (job?.value.length ?? 0);
      if (job?.id !== id || byToken.has(job.token) || orders.has(job.order)) continue;
      byToken.set(job.token, job);
      orders.add(job.order);
      this.counters.sequence = Math.max(this.counters.sequence, Math.abs(job.order), +job.token.slice(1));
      job.rank = job.wantedRank;
      job.lockedUntilMs = this.rules.monotonicMs() + job.lockMs;
      this.#byId.set(id, job);
      this.lists[job.state].add(job);
      this.#charge(job);
    }
    for (const token of contents.keys()) {
      yield 0;
      if (!byToken.has(token)) this.#removals.push(tombstone(CONTENT_KEY_PREFIX + token));
    }
    for (const token of this.logs.tokens()) {
      yield this.logs.count(token);
      if (token.startsWith(CLAIMABLE_TOKEN_PREFIX) && !byToken.has(token)) this.logs.trim(token, 0);
    }
    for (const [key, { state }] of this.#links.entries()) {
      yield 0;
      const parent = byToken.get(key.slice(0, key.indexOf(' ')));
      if (parent) childrenOf(parent)[state].add(key.slice(parent.token.length + 1));
      else this.#links.delete(key);
    }
  }
}

function childrenOf(job: ClaimableJob): Record<ChildState, Set<string>> {
  job.children ??= { pending: new Set(), completed: new Set(), ignored: new Set(), failed: new Set() };
  return job.children;
}

const tombstone = (key: string): RecordContent => ({ key: pooledBytes(key), value: null });

const recordOf = ([key, text]: [string, string | null]): RecordContent => ({
  key: pooledBytes(key),
  value: text === null ? null : pooledBytes(text),
});
