/**
 * Hands records to the application, with keys and values in its types: in lists by `poll`, one by one by
 * `for await`, to one reader at a time.
 */

import type { RecordData } from '../../protocol/record-decoder.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { ClientError, closedError, DeserializationError } from '../errors.ts';
import { bytes, type Deserializer } from '../serde.ts';
import { abortedError, type ChangeSignal } from '../waiting.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { GroupMembership } from './group-membership.ts';
import type { ConsumerRecord, DeserializationPolicy } from './options.ts';
import type { PartitionState } from './partition-state.ts';
import type { ConsumerStats } from './stats.ts';

export type ConsumerMode = 'none' | 'group' | 'assigned' | 'closed';

/** The part of the consumer that the loop needs. */
interface LoopHost {
  readonly recordsMax: number;
  readonly onDeserializationError: DeserializationPolicy;
  mode(): ConsumerMode;
  membership(): GroupMembership | undefined;
  /** Applies what the group, or the cluster, has changed about the partitions. */
  reconcile(): Promise<void>;
  /** Starts the fetches and lookups that are due. */
  work(): void;
}

/** Buffered records are handed out for this long before the event loop has its turn. */
const TURN_MS = 50;
/**
 * The records of one `poll` may keep the event loop busy for about this long, judging by the previous ones.
 */
const BUSY_MS_MAX = 250;

const END: IteratorReturnResult<undefined> = { done: true, value: undefined };

export class RecordLoop<K, V> {
  readonly #cluster: Cluster;
  readonly #positions: FetchPositions;
  readonly #key: Deserializer<K>;
  readonly #value: Deserializer<V>;
  readonly #stats: ConsumerStats;
  readonly #changes: ChangeSignal;
  readonly #host: LoopHost;
  #polling = false;
  #polledAtMs = 0;
  #turnEndsAtMs = 0;
  #recordsMax = Number.POSITIVE_INFINITY;
  /**
   * True while `for await` is at a record, and after its loop was left at one: the application may not be
   * done with that record.
   */
  isInside = false;

  constructor(
    cluster: Cluster,
    positions: FetchPositions,
    { key, value }: { readonly key?: Deserializer<K>; readonly value?: Deserializer<V> },
    stats: ConsumerStats,
    changes: ChangeSignal,
    host: LoopHost,
  ) {
    for (const [what, deserializer] of Object.entries({ key, value })) {
      if (deserializer === undefined || typeof deserializer.deserialize === 'function') continue;
      const message = `consumer: ${what} must be a deserializer, such as string or json(), not a ${typeof deserializer}`;
      throw new ClientError('INVALID_CONFIG', message);
    }
    this.#cluster = cluster;
    this.#positions = positions;
    // The type of the options lets a deserializer be left out only where bytes will do.
    this.#key = key ?? (bytes as Deserializer<unknown> as Deserializer<K>);
    this.#value = value ?? (bytes as Deserializer<unknown> as Deserializer<V>);
    this.#stats = stats;
    this.#changes = changes;
    this.#host = host;
  }

  /** The time when the application last asked for records: now, while it waits for some. */
  get polledAtMs(): number {
    return this.#polling ? this.#nowMs() : this.#polledAtMs;
  }

  poll(timeoutMs: number, signal: AbortSignal | undefined): Promise<ConsumerRecord<K, V>[]> {
    return this.#exclusively(async () => {
      this.#markDone();
      const deadlineMs = this.#nowMs() + timeoutMs;
      for (;;) {
        if (signal?.aborted) throw abortedError(signal);
        await this.#reconcile();
        this.#throwFailure();
        const records = await this.#takeReady(Math.min(this.#host.recordsMax, this.#recordsMax));
        this.#host.work();
        if (records === 'skipped') {
          if (this.#nowMs() < deadlineMs) continue;
          return [];
        }
        if (records.length > 0) {
          this.#watch(records.length);
          return records;
        }
        // The event loop gets its turn before the next `poll`, which may come at once and not wait either.
        this.#turnEndsAtMs = 0;
        if (this.#host.mode() === 'none' || this.#nowMs() >= deadlineMs) return records;
        await this.#changes.next(deadlineMs, signal);
      }
    });
  }

  /** With `isUntilEnd`, the end of the partitions is the end of the records. */
  async next(isUntilEnd = false): Promise<IteratorResult<ConsumerRecord<K, V>, undefined>> {
    // The fast path: a record is at hand, and there is neither a rebalance nor an error to handle.
    const mode = this.#host.mode();
    if (mode === 'closed') return END;
    const isQuiet = !this.#host.membership()?.member.hasStep && !this.#positions.hasError;
    const nowMs = this.#nowMs();
    if (!this.#polling && isQuiet && this.#isOwner && nowMs < this.#turnEndsAtMs) {
      this.#polledAtMs = nowMs;
      try {
        const state = this.#positions.nextWithRecords();
        if (state !== undefined && this.#preparation(state) === undefined) {
          this.#markDone();
          const value = this.#handOut(state);
          this.isInside = true;
          if (!state.hasRecords) this.#host.work();
          return { done: false, value };
        }
      } catch (error) {
        // The slow path comes to the same record, and applies `onDeserializationError`.
        if (!(error instanceof DeserializationError)) throw error;
      }
    }
    return this.#exclusively(async () => {
      this.#markDone();
      for (;;) {
        await this.#reconcile();
        if (this.#host.mode() === 'closed' || this.#host.mode() === 'none') return END;
        this.#throwFailure();
        const records = await this.#takeReady(1);
        this.#host.work();
        if (records === 'skipped') continue;
        const [value] = records;
        this.isInside = value !== undefined;
        if (value !== undefined) return { done: false, value };
        if (isUntilEnd && this.#positions.isAtEnd) return END;
        await this.#changes.next(Number.POSITIVE_INFINITY);
      }
    });
  }

  /**
   * Lets the event loop have its turn now and then. Buffered records come without a wait, and an application
   * that handles them without one would block heartbeats and commits: the group would take it for dead, and
   * none of its work would be committed.
   */
  async #reconcile(): Promise<void> {
    if (this.#nowMs() >= this.#turnEndsAtMs) {
      await new Promise<void>((resolve) => this.#cluster.runtime.timers.soon(resolve));
      this.#turnEndsAtMs = this.#nowMs() + TURN_MS;
    }
    await this.#host.reconcile();
  }

  /**
   * Measures how long the application keeps the event loop busy with these records. If that is too long,
   * later polls return fewer, so that the member is not silent for long.
   */
  #watch(records: number): void {
    const sinceMs = this.#nowMs();
    this.#cluster.runtime.timers.soon(() => {
      this.#recordsMax = Math.max(1, (records * BUSY_MS_MAX) / (this.#nowMs() - sinceMs));
    });
  }

  /** Allows one reader at a time, since two would mark each other's records as done. */
  async #exclusively<T>(run: () => Promise<T>): Promise<T> {
    const mode = this.#host.mode();
    if (mode === 'closed') throw closedError('consumer');
    if (mode === 'none') throw new ClientError('INVALID_STATE', 'subscribe or assign first');
    if (this.#polling) throw new ClientError('INVALID_STATE', 'another poll of this consumer is under way');
    this.#polling = true;
    try {
      return await run();
    } finally {
      this.#polling = false;
      this.#polledAtMs = this.#nowMs();
    }
  }

  #markDone(): void {
    this.isInside = false;
    this.#positions.markDone();
  }

  /**
   * Waits until the first record that is at hand can be deserialized, which may take its schema. Returns `skipped` if
   * it cannot be, and the consumer has moved past it.
   */
  async #takeReady(recordsMax: number): Promise<ConsumerRecord<K, V>[] | 'skipped'> {
    try {
      for (;;) {
        const state = this.#isOwner ? this.#positions.nextWithRecords() : undefined;
        const waiting = state && this.#preparation(state);
        if (!waiting) return this.#take(recordsMax);
        await waiting;
      }
    } catch (error) {
      await this.#skipOrThrow(error);
      return 'skipped';
    }
  }

  async #skipOrThrow(error: unknown): Promise<void> {
    const policy = this.#host.onDeserializationError;
    if (!(error instanceof DeserializationError) || error.retriable || policy === 'throw') throw error;
    const { topic, partition, offset, nextOffset } = error;
    if (policy === 'skip') {
      this.#cluster.warnOnce(`consumer: skipping records of ${topic} that cannot be deserialized`);
      this.#cluster.runtime.logger.info(
        { topic, partition, offset, reason: error.message },
        'Skipped a record',
      );
    } else await policy(error);
    if (!this.#positions.skip(error)) return;
    // The application was done with all earlier records when it asked for more.
    this.#positions.markDone();
    this.#stats.recordsSkipped += nextOffset - offset;
  }

  /** Undefined when the next record of a partition can be deserialized at once. */
  #preparation(state: PartitionState): Promise<unknown> | undefined {
    if (!this.#key.prepareFor && !this.#value.prepareFor) return undefined;
    return this.#prepare(state, 'key', this.#key) ?? this.#prepare(state, 'value', this.#value);
  }

  #prepare(
    state: PartitionState,
    part: Part,
    deserializer: Deserializer<unknown>,
  ): Promise<void> | undefined {
    const record = this.#positions.peek(state);
    const data = record[part];
    if (data === null) return undefined;
    try {
      const preparing = deserializer
        .prepareFor?.(data, state.topic, record.headers)
        ?.catch((cause: unknown) => {
          const isRetriable = (cause as { readonly retriable?: unknown } | undefined)?.retriable !== false;
          throw undeserializable(state, record, part, cause, isRetriable);
        });
      preparing?.catch(() => {}); // the poll that needs it asks once more, and tells why it failed
      return preparing;
    } catch (cause) {
      throw undeserializable(state, record, part, cause);
    }
  }

  /** Returns the records that are at hand, up to `recordsMax`. */
  #take(recordsMax: number): ConsumerRecord<K, V>[] {
    const records: ConsumerRecord<K, V>[] = [];
    if (!this.#isOwner) return records;
    while (records.length < recordsMax) {
      try {
        const state = this.#positions.nextWithRecords();
        if (state === undefined || this.#preparation(state) !== undefined) break;
        records.push(this.#handOut(state));
      } catch (error) {
        // The records before the bad one are handed out first; the next poll meets the bad one again.
        if (records.length > 0) break;
        throw error;
      }
    }
    return records;
  }

  /** Returns the next record of a partition that has one. The position stays if it cannot be deserialized. */
  #handOut(state: PartitionState): ConsumerRecord<K, V> {
    const { topic, partition, recordsEpoch } = state;
    const data = this.#positions.peek(state);
    const { offset, timestamp, key, value, headers } = data;
    let record: ConsumerRecord<K, V>;
    let part: Part = 'key';
    try {
      const deserializedKey = key === null ? null : this.#key.deserialize(key, topic, headers);
      part = 'value';
      record = {
        topic,
        partition,
        offset,
        timestamp,
        key: deserializedKey,
        value: value === null ? null : this.#value.deserialize(value, topic, headers),
        headers,
        leaderEpoch: recordsEpoch,
      };
    } catch (cause) {
      throw undeserializable(state, data, part, cause);
    }
    this.#positions.handOut(state);
    this.#stats.recordsConsumed++;
    this.#stats.bytesConsumed += (key?.length ?? 0) + (value?.length ?? 0);
    return record;
  }

  /** False if the coordinator was out of reach for so long that the partitions may be another member's. */
  get #isOwner(): boolean {
    const member = this.#host.membership()?.member;
    return member === undefined || this.#nowMs() < member.ownsUntilMs;
  }

  #throwFailure(): void {
    if (this.#host.mode() === 'closed') throw closedError('consumer');
    if (this.#cluster.closed) throw closedError('client');
    const error = this.#host.membership()?.member.failure ?? this.#positions.takeError();
    if (error !== undefined) throw error;
  }

  #nowMs(): number {
    return this.#cluster.runtime.realTime.clock.monotonicMs();
  }
}

type Part = 'key' | 'value';

function undeserializable(
  { topic, partition }: PartitionState,
  record: RecordData,
  part: Part,
  cause: unknown,
  retriable = false,
): DeserializationError {
  const data = { ...record, topic, partition, nextOffset: record.offset + 1, part, batch: null };
  return new DeserializationError(data, cause, retriable);
}
