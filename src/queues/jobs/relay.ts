/**
 * Writes the tickets of one status topic to their queues, in order and at least once. It needs no transaction, because
 * the job table lets only one copy of a ticket run. It hands dead letters to `LetterWriter`, which does need one.
 */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import type { LeaderClient } from '../../core/cluster/metadata/leader-client.ts';
import { asError } from '../../core/platform/as-error.ts';
import { InvariantError } from '../../core/platform/assert.ts';
import { isFatal } from '../../core/platform/isolation.ts';
import type { Clock, Logger, Meter, Timer, Timers } from '../../core/platform/ports.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import type { RequestOf } from '../../core/protocol/api.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { partitionOfKey } from '../../core/protocol/keys/murmur2.ts';
import { DEAD_LETTER_HEADER, splitStack } from '../../core/protocol/topics/dead-letter-headers.ts';
import { withErrorFitted } from '../../core/protocol/topics/dead-letter-size.ts';
import { DELAY_HEADER, JOB_ID_HEADER } from '../protocol/delay-headers.ts';
import {
  type JobContent,
  TRACKING_HEADER,
  textBytes,
  trackedDelayKey,
  trackingText,
} from '../protocol/job-tracking.ts';
import {
  type DiscardShareRecords,
  SHARE_RANGES_PER_REQUEST_MAX,
} from '../protocol/messages/share-records.ts';
import { isWritable, type OutgoingRecord, packBatch, type RecordContent } from '../scheduler/routing.ts';
import { END } from '../trees/keys.ts';
import { StoreClosedError } from '../trees/page-file.ts';
import { whyForbidden } from './command-checks.ts';
import { pooledBytes } from './job-format.ts';
import { JOB_METRICS } from './metrics.ts';
import { TicketWrites } from './ticket-writes.ts';
import type { Failure, Ticket, TicketPlace } from './tracked-job.ts';
import type { TrackedStore } from './tracked-store.ts';

/** Jobs that are added in quick succession share a write, which leaves the disk and the CPU to the adds. */
const INTERVAL_MS = 5;
/** The longest time for which a response waits for a job to enter or leave its queue. */
export const RELAY_WAIT_MS = 1_000;
const RETRY_MS = 200;
const REMOVAL_MS_MAX = 60_000;
const CYCLE_JOBS_MAX = 1_000;
/** The jobs whose content one cycle reads from the status topic. Their size is estimated from the previous ones. */
const CYCLE_READS = { first: 16, count: 200, bytes: 8 * 2 ** 20 };
/** The number of tickets for offline partitions that one cycle looks past. */
const CYCLE_SKIPS_MAX = 5_000;
/** Callers that add jobs wait while more tickets than this are unsent. */
const BACKLOG_MAX = 2 * CYCLE_JOBS_MAX;
const BATCH_BYTES = { queue: 65_536, delay: 16_384 };
const NO_PRODUCER = { producerId: -1, producerEpoch: -1, baseSequence: -1 };
const EMPTY = new Uint8Array(0);
/** The errors with which a topic rejects a job itself, so that a retry is pointless. */
const REJECTIONS: ReadonlySet<number> = new Set([
  ERROR_CODE.INVALID_RECORD,
  ERROR_CODE.MESSAGE_TOO_LARGE,
  ERROR_CODE.INVALID_TOPIC_EXCEPTION,
]);

export interface RelayHost {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter: Meter;
  readonly leaders: Pick<LeaderClient, 'produce' | 'retry'>;
  readonly crash: (error: Error) => never;
  image(): MetadataImage;
  sendDiscard(leaderId: number, request: RequestOf<typeof DiscardShareRecords>): Promise<unknown>;
}

/** The status topic whose jobs are written. */
export interface RelaySource {
  readonly topic: TopicImage;
  readonly owner: string;
  readonly incarnation: string;
  readonly store: TrackedStore;
  /** Reads the stored content of the jobs with these tokens. */
  contentsOf(tokens: readonly string[]): Promise<(JobContent | undefined)[]>;
  /** Reports the outcome of a batch. The position of the first ticket is -1 unless the batch went to a queue. */
  onWritten(tickets: readonly Ticket[], partition: number, baseOffset: number): void;
  onRejected(ticket: Ticket, reason: string): void;
  /** Reports a failed write or withdrawal, which may leave stray tickets. Only a withdrawal knows their first offset. */
  onDoubt(topic: TopicImage, partition: number, fromOffset?: number): void;
}

export interface Letter {
  readonly ticket: Ticket;
  readonly record: OutgoingRecord;
}

export interface LetterSink {
  /**
   * Resolves once the dead letters are no longer unsent.
   * @param isRejection returns true for an error that a retry cannot cure
   * @throws KafkaError if some must be tried again
   */
  write(letters: readonly Letter[], isRejection: (error: KafkaError) => boolean): Promise<void>;
}

interface PartitionWrite<Item> {
  readonly topic: TopicImage;
  readonly partition: number;
  readonly items: Item[];
}

export class Relay {
  readonly writes: TicketWrites;
  readonly #host: RelayHost;
  readonly #source: RelaySource;
  readonly #waiters = new Set<() => void>();
  #timer: Timer | undefined;
  #startedAtMs = Number.NEGATIVE_INFINITY;
  #isRunning = false;
  #isClosed = false;
  #turn = 0;
  /** The statuses of the tickets up to this order are durable. */
  #durableOrder = 0;
  /** The tickets of the current cycle. Their jobs are pinned. */
  #planned: Ticket[] = [];
  #readsMax = CYCLE_READS.first;
  #isBlocked = false;
  readonly #letters: LetterSink;
  /** A transaction of dead letters outlasts its cycle, so that it delays no ticket. Once it has `ended`, a cycle is due. */
  #letterState: 'idle' | 'writing' | 'ended' = 'idle';
  #haveLettersFailed = false;

  constructor(host: RelayHost, source: RelaySource, letters: LetterSink) {
    this.writes = new TicketWrites(host, source.store);
    this.#letters = letters;
    this.#host = host;
    this.#source = source;
  }

  get size(): number {
    return this.#source.store.indexes.unsent.size;
  }

  /** True if tickets are issued faster than their topics accept them. */
  get isBehind(): boolean {
    return this.size > BACKLOG_MAX && !this.#isBlocked && !this.#haveLettersFailed;
  }

  /** Starts to write the tickets up to an order, whose statuses are now durable. */
  release(order: number): void {
    if (order <= this.#durableOrder) return;
    this.#durableOrder = order;
    this.#schedule(this.#startedAtMs + INTERVAL_MS - this.#host.clock.monotonicMs());
  }

  /** Resolves with true once the tickets of these waiting jobs, or else all, are written, or with false after the timeout. */
  flush(tokens: readonly string[] | undefined, timeoutMs: number): Promise<boolean> | boolean {
    const { store } = this.#source;
    const order = this.#durableOrder;
    const isUnsent = (token: string) => {
      const { state, unsent } = store.byToken(token) ?? {};
      return state === 'waiting' && unsent !== undefined && unsent.order <= order;
    };
    const isEmpty = (destination: string) => this.#ticketsFor(destination, order).next().done;
    return this.#until(
      () => (tokens ? !tokens.some(isUnsent) : [...store.indexes.unsent.groups()].every(isEmpty)),
      timeoutMs,
    );
  }

  /** Resolves with true once the outcome of the writes in flight has been reported, or with false after the timeout. */
  untilReported(timeoutMs: number): Promise<boolean> | boolean {
    const turn = this.#turn;
    return this.#until(() => !this.#isRunning || this.#turn > turn, timeoutMs);
  }

  #until(holds: () => boolean, timeoutMs: number): Promise<boolean> | boolean {
    const { timers } = this.#host;
    if (holds()) return true;
    return new Promise((resolve) => {
      const finish = (isDone: boolean) => {
        timers.clear(timer);
        this.#waiters.delete(check);
        resolve(isDone);
      };
      const check = () => {
        if (this.#isClosed) finish(false);
        else if (holds()) finish(true);
      };
      const timer = timers.set(timeoutMs, () => finish(false));
      this.#waiters.add(check);
      this.#schedule(0);
    });
  }

  /**
   * Removes invalid tickets, so that they are not counted or listed. Returns false if some may remain. Those must be
   * read again before a retry, because their offsets may name other records under the next leader.
   * @param isRetried true if the caller sees to that. Otherwise their partition is searched.
   */
  async withdraw(places: readonly TicketPlace[], isRetried: boolean): Promise<boolean> {
    let isDone = true;
    const { topic: status } = this.#source;
    const writes = new Map<string, PartitionWrite<TicketPlace>>();
    const backoffs = new Map<string, PartitionWrite<TicketPlace>>();
    const copies = new Map<string, PartitionWrite<TicketPlace>>();
    const rejected: Promise<unknown>[] = [];
    for (const place of places) {
      const topic = this.#host.image().topicByName(place.offset < 0 ? `${place.queue}.delayed` : place.topic);
      if (!topic || whyForbidden(topic.name, status)) continue;
      if (place.failure !== undefined) rejected.push(this.#reject(topic, place, place.failure));
      else {
        const group = place.onlyBackoff ? backoffs : place.onlyUndelivered ? copies : writes;
        add(group, topic, Math.max(0, place.partition), place);
      }
    }
    const withdrawn = [...writes.values(), ...copies.values()].map(async (write) => {
      const { topic, partition, items } = write;
      try {
        await (topic.config.delay ? this.#removeDelayed(topic, items) : this.#discard(write));
      } catch (error) {
        const firstOffset = items.reduce(
          (min, { offset }) => Math.min(min, offset),
          Number.POSITIVE_INFINITY,
        );
        isDone = false;
        if (!isRetried) this.#source.onDoubt(topic, partition, Math.max(0, firstOffset));
        throw error;
      }
    });
    for (const write of backoffs.values()) withdrawn.push(this.#discard(write));
    for (const outcome of await Promise.allSettled([...withdrawn, ...rejected]))
      if (outcome.status === 'rejected')
        this.#host.logger.info(
          { topic: status.name, reason: asError(outcome.reason).message },
          'Cancelled or failed jobs remain in their queue until a worker skips them, or promoted ones keep their backoff',
        );
    return isDone;
  }

  async #discard({ topic, partition, items }: PartitionWrite<TicketPlace>): Promise<void> {
    const offsets = [...new Set(items.map(({ offset }) => offset))].sort((a, b) => a - b);
    const ranges = offsets.map((offset) => ({ firstOffset: offset, lastOffset: offset }));
    const { queue: groupId, onlyBackoff = false, onlyUndelivered = false } = items[0] as TicketPlace;
    const request = { groupId, topic: topic.name, partition, onlyBackoff, onlyUndelivered };
    while (ranges.length > 0)
      await this.#host.sendDiscard(topic.partitions[partition]?.leader ?? -1, {
        ...request,
        ranges: ranges.splice(0, SHARE_RANGES_PER_REQUEST_MAX),
      });
  }

  async #reject({ partitions }: TopicImage, place: TicketPlace, failure: Failure): Promise<void> {
    const { queue: groupId, topic, partition, offset, token, turn } = place;
    const request = { groupId, topic, partition, ranges: [], failed: { offset, token, turn, ...failure } };
    await this.#host.sendDiscard(partitions[partition]?.leader ?? -1, request);
  }

  /** A ticket could stay in the delay topic for months. Its key is never used again, so a late retry does no harm. */
  async #removeDelayed(topic: TopicImage, places: readonly TicketPlace[]): Promise<void> {
    const { leaders } = this.#host;
    const tombstones = places.map((place) => ({ key: textBytes(trackedDelayKey(place)), value: null }));
    // Below the feature level of job records, all tickets of a job have the same key.
    const forMs = places.every(({ turn }) => turn > 0) ? REMOVAL_MS_MAX : 0;
    for (let start = 0; start < tombstones.length;) {
      const { bytes, end } = this.#pack(tombstones, topic, start);
      const attempt = async () => {
        const { errorCode, errorMessage } = await leaders.produce(topic.id, 0, bytes);
        if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode, errorMessage);
      };
      await leaders.retry(attempt, { forMs, isFinal: () => this.#isClosed });
      start = end;
    }
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer) this.#host.timers.clear(this.#timer);
    for (const check of this.#waiters) check();
  }

  #schedule(waitMs: number): void {
    const { timers } = this.#host;
    if (this.#isRunning || this.#isClosed) return;
    if (this.#timer) timers.clear(this.#timer);
    this.#timer = undefined;
    const run = () => void this.#run().catch(this.#onBug);
    if (waitMs <= 0) run();
    else this.#timer = timers.set(Math.ceil(waitMs), run);
  }

  readonly #onBug = (error: unknown): void => {
    if (!(error instanceof StoreClosedError)) this.#host.crash(asError(error));
  };

  async #run(): Promise<void> {
    const { clock } = this.#host;
    this.#timer = undefined;
    this.#isRunning = true;
    this.#startedAtMs = clock.monotonicMs();
    const order = this.#durableOrder;
    if (this.#letterState === 'ended') this.#letterState = 'idle';
    const { writes: all, unread, blocked, hasSkipped, hasMore } = this.#plan();
    const hasNotices = this.#host.image().featureLevel >= FEATURE_LEVEL.letterNotices;
    const letters = all.filter(({ items }) => hasNotices && items[0]?.job.state === 'failed');
    const writes = all.filter((write) => !letters.includes(write));
    if (letters.length > 0) this.#sendLetters(letters).catch(this.#onBug);
    if (blocked !== undefined) this.#warn(blocked);
    const [hasRead, ...isSent] = await Promise.all([
      this.#read(unread),
      ...writes.map((write) => this.#send(write)),
    ]);
    this.#isRunning = false;
    this.#pin(unread);
    this.#isBlocked = blocked !== undefined || isSent.includes(false) || (unread.length > 0 && !hasRead);
    for (const check of this.#waiters) check();
    const isUrgent = hasMore || unread.length > 0 || this.#hasLetterEnded;
    if (this.#isBlocked && !isSent.includes(true) && (hasSkipped || !hasRead)) this.#schedule(RETRY_MS);
    else if (isUrgent || this.#isBlocked || order < this.#durableOrder)
      this.#schedule(
        isUrgent || this.#waiters.size > 0 ? 0 : this.#startedAtMs + INTERVAL_MS - clock.monotonicMs(),
      );
  }

  get #hasLetterEnded(): boolean {
    return this.#letterState === 'ended';
  }

  async #sendLetters(writes: readonly PartitionWrite<Ticket>[]): Promise<void> {
    const letters = writes.flatMap(({ topic, partition, items }) =>
      items.map((ticket) => ({
        ticket,
        record: { topic: topic.name, partition, ...this.#recordOf(ticket, topic) },
      })),
    );
    this.#letterState = 'writing';
    try {
      await this.#letters.write(letters, ({ errorCode }) => REJECTIONS.has(errorCode));
      this.#haveLettersFailed = false;
    } catch (error) {
      if (isFatal(error)) throw error;
      this.#haveLettersFailed = true;
      this.#warn(`their dead letters cannot be written: ${asError(error).message}`);
      if (!this.#isClosed) await sleep(this.#host.timers, RETRY_MS);
    }
    this.#letterState = 'ended';
    this.#schedule(0);
  }

  /** Groups the oldest tickets by partition. Those that cannot be written or lack their content stay, in order. */
  #plan() {
    const image = this.#host.image();
    const destinations = [...this.#source.store.indexes.unsent.groups()];
    const writes = new Map<string, PartitionWrite<Ticket>>();
    const unread: Ticket[] = [];
    const turn = this.#turn++;
    let blocked: string | undefined;
    let [skips, hasMore] = [0, false];
    for (const destination of destinations) {
      const topic = image.topicByName(destination);
      const forbidden = whyForbidden(destination, this.#source.topic);
      const offline = `the topic ${destination} is missing or offline`;
      if (!topic || forbidden !== undefined || partitionFor(topic, null, turn) < 0) {
        blocked ??= forbidden ?? offline;
        continue;
      }
      let [count, reads, bytes] = [0, 0, 0];
      for (const ticket of this.#ticketsFor(destination, this.#durableOrder)) {
        const { content, state } = ticket.job;
        if (state === 'failed' && this.#letterState === 'writing') break;
        if (bytes * destinations.length >= CYCLE_READS.bytes) {
          hasMore = true;
          break;
        }
        const partition = partitionFor(topic, topic.config.delay ? null : (content?.key ?? null), turn);
        if (partition < 0) {
          blocked ??= offline;
          if (++skips >= CYCLE_SKIPS_MAX) break;
          continue;
        }
        bytes += ticket.job.bytes;
        if (!content) {
          unread.push(ticket);
          reads++;
        } else if (reads === 0) add(writes, topic, partition, ticket);
        if (++count * destinations.length < CYCLE_JOBS_MAX && reads * destinations.length < this.#readsMax)
          continue;
        hasMore = true;
        break;
      }
    }
    this.#pin([...writes.values()].flatMap(({ items }) => items).concat(unread));
    return { writes: [...writes.values()], unread, blocked, hasSkipped: skips > 0, hasMore };
  }

  *#ticketsFor(destination: string, lastOrder: number): Generator<Ticket> {
    const { indexes, jobOf } = this.#source.store;
    for (const entry of indexes.unsent.walk([destination], [destination, lastOrder, END])) {
      // A written ticket stays in the index until its position is stored.
      const { unsent } = jobOf(entry);
      if (unsent) yield unsent;
    }
  }

  #pin(tickets: Ticket[]): void {
    for (const { job } of this.#planned) job.isRelayed = false;
    for (const { job } of tickets) job.isRelayed = true;
    this.#planned = tickets;
  }

  /** Reads the content of jobs for the next cycle. Returns true if it has read some. */
  async #read(tickets: readonly Ticket[]): Promise<boolean> {
    if (tickets.length === 0) return false;
    try {
      const contents = await this.#source.contentsOf(tickets.map(({ job }) => job.token));
      const largestBytes = Math.max(1, ...contents.map((content) => content?.value?.length ?? 0));
      this.#readsMax = Math.min(CYCLE_READS.count, CYCLE_READS.bytes / largestBytes);
      for (const [at, ticket] of tickets.entries()) {
        if (ticket.job.unsent !== ticket || this.#isClosed) continue;
        // An update may have brought newer content meanwhile.
        ticket.job.content ??= contents[at];
        if (!ticket.job.content)
          this.#source.onRejected(ticket, 'its value was deleted from the status topic');
      }
      return true;
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      this.#warn(`their content cannot be read: ${asError(error).message}`);
      return false;
    }
  }

  /** Returns false if the rest of the jobs must be tried again later. */
  async #send({ topic, partition, items: tickets }: PartitionWrite<Ticket>): Promise<boolean> {
    const records = tickets.map((ticket) => this.#recordOf(ticket, topic));
    const isQueue = topic.name === tickets[0]?.topic;
    // After a rejection, the jobs of that batch are sent one by one, to find the rejected ones.
    let singlyUntil = 0;
    try {
      for (let start = 0; start < tickets.length && !this.#isClosed;) {
        const { bytes, end } = this.#pack(records, topic, start, start < singlyUntil ? start + 1 : undefined);
        const batch = tickets.slice(start, end);
        const write = this.#host.leaders.produce(topic.id, partition, bytes);
        this.writes.onSent(write, batch);
        let produced: Awaited<typeof write>;
        try {
          produced = await write;
        } finally {
          this.writes.onSettled(write);
        }
        const { errorCode, errorMessage } =
          produced.skippedRecords?.find((each) => each.errorCode) ?? produced;
        if (this.#isClosed) break;
        if (errorCode !== ERROR_CODE.NONE && !REJECTIONS.has(errorCode))
          throw errorFor(errorCode, errorMessage);
        if (errorCode !== ERROR_CODE.NONE && end - start > 1) {
          singlyUntil = end;
          continue;
        }
        if (errorCode === ERROR_CODE.NONE) {
          this.writes.onWritten(topic, partition, produced.baseOffset, batch);
          this.#source.onWritten(batch, isQueue ? partition : -1, isQueue ? produced.baseOffset : -1);
        } else this.#source.onRejected(batch[0] as Ticket, errorFor(errorCode, errorMessage).message);
        start = end;
      }
      return true;
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      this.#source.onDoubt(topic, partition);
      const code = error instanceof KafkaError ? `${error.code}: ` : '';
      this.#warn(`${topic.name}-${partition}: ${code}${asError(error).message}`);
      return false;
    }
  }

  #pack(records: readonly RecordContent[], { config }: TopicImage, start: number, limit?: number) {
    const sizeBytesMax = Math.min(
      config.delay ? BATCH_BYTES.delay : BATCH_BYTES.queue,
      config.maxMessageBytes,
    );
    const timestamp = Math.floor(this.#host.clock.wallMs());
    const packing = { sizeBytesMax, transactional: false, first: NO_PRODUCER, timestampOf: () => timestamp };
    return packBatch(records.slice(0, limit), packing, start);
  }

  #recordOf({ job, turn, detail }: Ticket, topic: TopicImage): RecordContent {
    const { owner, incarnation } = this.#source;
    const { key, value, headers: own } = job.content as JobContent;
    const { token, children, state } = job;
    const headers = [...own];
    const put = (name: string, text: string | number) =>
      headers.push({ key: name, value: pooledBytes(`${text}`) });
    put(JOB_ID_HEADER, job.id);
    put(
      TRACKING_HEADER,
      trackingText({ owner, incarnation, turn, token, children, wasDead: state === 'failed' }),
    );
    if (state === 'failed') {
      const { partitions = [] } = this.#host.image().topicByName(job.topic) ?? {};
      put(DEAD_LETTER_HEADER.topic, job.topic);
      put(
        DEAD_LETTER_HEADER.partition,
        key && partitions.length > 0 ? partitionOfKey(key, partitions.length) : 0,
      );
      put(DEAD_LETTER_HEADER.group, job.queue);
      put(DEAD_LETTER_HEADER.deliveryCount, job.attempts);
      const [message, stack] = splitStack(detail ?? '');
      put(DEAD_LETTER_HEADER.message, message || (job.error ?? ''));
      if (stack !== undefined) put(DEAD_LETTER_HEADER.stack, stack);
      return withErrorFitted({ key, value, headers }, topic.config.maxMessageBytes, [
        DEAD_LETTER_HEADER.stack,
        DEAD_LETTER_HEADER.message,
      ]);
    }
    if (!topic.config.delay) return { key, value, headers };
    put(DELAY_HEADER.until, job.dueAt ?? 0);
    put(DELAY_HEADER.target, job.topic);
    if (key) headers.push({ key: DELAY_HEADER.key, value: key });
    if (value === null) put(DELAY_HEADER.nullValue, 'true');
    return { key: textBytes(trackedDelayKey({ token, turn })), value: value ?? EMPTY, headers };
  }

  #warn(reason: string): void {
    if (this.#isClosed) return;
    this.#host.meter.counter(JOB_METRICS.events, 'write_failed').add();
    this.#host.logger.warn(
      { topic: this.#source.topic.name, jobs: this.size, reason },
      'Tracked jobs cannot be written to their queue yet; they stay in the status topic',
    );
  }
}

/** Returns the key's partition or, without a key, any partition. Returns -1 unless it can be written. */
function partitionFor(topic: TopicImage, key: Uint8Array | null, turn: number): number {
  const { length } = topic.partitions;
  for (let i = 0; i < (key ? 1 : length); i++) {
    const partition = key ? partitionOfKey(key, length) : (turn + i) % length;
    if (isWritable(topic, partition)) return partition;
  }
  return -1;
}

function add<Item>(
  writes: Map<string, PartitionWrite<Item>>,
  topic: TopicImage,
  partition: number,
  item: Item,
): void {
  const key = `${partition} ${topic.name}`;
  const write = writes.get(key);
  if (write) write.items.push(item);
  else writes.set(key, { topic, partition, items: [item] });
}
