/**
 * Deserializes records and returns them to the application, in arrays for `poll` and one at a time for `for
 * await`. Only one call may be active at a time.
 */

import type { RecordData } from '../../protocol/records/record-decoder.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { ClientError, closedError, DeserializationError } from '../errors.ts';
import { check, deserializer, knownOptions } from '../option-rules.ts';
import { bytes, type Deserializer, forClient, keyForClient } from '../serde.ts';
import type { TopicPartition } from '../topic-partition.ts';
import { abortedError, type ChangeSignal, throwIfAborted } from '../waiting.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { GroupSubscription } from './group-subscription.ts';
import type { ConsumerRecord, DeserializationPolicy } from './options.ts';
import type { PartitionState } from './partition-state.ts';
import { type RecordPart, SchemaLoader, undeserializable } from './schema-loader.ts';
import type { ConsumerStats, ConsumerTelemetry } from './stats.ts';
import type { ConsumerInput } from './transaction-input.ts';

export type ConsumerMode = 'none' | 'group' | 'assigned' | 'closed';

interface LoopOptions<K, V> {
  readonly key?: Deserializer<K>;
  readonly value?: Deserializer<V>;
  readonly autoRecover?: boolean;
}

/** The consumer's settings and callbacks that `RecordLoop` uses. */
interface LoopHost {
  readonly recordsMax: number;
  readonly onDeserializationError: DeserializationPolicy;
  readonly input: ConsumerInput;
  mode(): ConsumerMode;
  membership(): GroupSubscription | undefined;
  /** Applies pending assignment changes and detects recreated topics. */
  reconcile(): Promise<void>;
  /** Starts the fetches and lookups that are due. */
  work(): void;
}

/** The maximum time spent returning buffered records before yielding to the event loop. */
export const YIELD_INTERVAL_MS = 50;
/** The part of the time limit of a shutdown or rebalance in which handlers may run. The rest is left for the commit. */
export const RUNNING_SHARE = 0.8;
/**
 * The longest time, in milliseconds, for which the application should block the event loop with the records
 * of one `poll`. The consumer measures the time per record and returns fewer records to stay within it.
 */
const BUSY_MS_MAX = 250;

const END: IteratorReturnResult<undefined> = { done: true, value: undefined };

export class RecordLoop<K, V> {
  readonly #cluster: Cluster;
  readonly #positions: FetchPositions;
  readonly #key: Deserializer<K>;
  readonly #value: Deserializer<V>;
  /** Undefined if the deserializers need no preparation. */
  readonly #schemas: SchemaLoader | undefined;
  readonly #stats: ConsumerStats;
  readonly #progress: ConsumerTelemetry['progress'];
  readonly #changes: ChangeSignal;
  readonly #host: LoopHost;
  #polling = false;
  #polledAtMs = Number.NEGATIVE_INFINITY;
  #yieldAtMs = 0;
  #recordsMax = Number.POSITIVE_INFINITY;
  /**
   * True while a `for await` loop is processing a record, or after it exited early. That record must not be
   * marked as processed.
   */
  isProcessing = false;
  #hasExited = false;
  /** The iterator whose request for a record is pending. */
  #iterator: object | undefined;
  /** True if the pending request for a record must end, because its iterator was closed. */
  #isInterrupted = false;
  /** True if records were returned since the application last requested more. */
  #hasReturned = false;
  /** Set once the loop must end at its next request for a record. */
  #onExit: (() => void) | undefined;
  #exited: Promise<void> | undefined;
  /** Called for each record before the position passes it, so that `run` holds back commits from the start. */
  onRecord: ((state: PartitionState, record: ConsumerRecord<K, V>, data: RecordData) => void) | undefined;

  constructor(
    cluster: Cluster,
    positions: FetchPositions,
    { key, value, autoRecover = false }: LoopOptions<K, V>,
    { stats, progress }: ConsumerTelemetry,
    changes: ChangeSignal,
    host: LoopHost,
  ) {
    check('consumer', knownOptions({ key: deserializer, value: deserializer }), { key, value });
    this.#cluster = cluster;
    this.#positions = positions;
    // The casts are safe: the options type allows omitting a deserializer only for `Uint8Array`.
    this.#key =
      keyForClient(key, value, cluster.runtime) ?? (bytes as Deserializer<unknown> as Deserializer<K>);
    this.#value = forClient(value, cluster.runtime) ?? (bytes as Deserializer<unknown> as Deserializer<V>);
    if (this.#key.prepareFor || this.#value.prepareFor)
      this.#schemas = new SchemaLoader(cluster, { key: this.#key, value: this.#value }, autoRecover, () =>
        changes.notify(),
      );
    this.#stats = stats;
    this.#progress = progress;
    this.#changes = changes;
    this.#host = host;
  }

  /** The time of the last poll, or the current time while a poll is in progress. */
  get polledAtMs(): number {
    return this.#polling ? this.#nowMs() : this.#polledAtMs;
  }

  async poll(timeoutMs: number, signal: AbortSignal | undefined): Promise<ConsumerRecord<K, V>[]> {
    this.#begin();
    this.#changes.isReconciled = false;
    try {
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
          this.#adaptPollSize(records.length);
          this.#hasReturned = !this.onRecord;
          return records;
        }
        // Make the next `poll` yield to the event loop, so that a tight loop of empty polls cannot starve
        // I/O.
        this.#yieldAtMs = 0;
        if (this.#host.mode() === 'none' || this.#nowMs() >= deadlineMs) return records;
        // The signal may have fired during the steps above, and does not fire again.
        if (!signal?.aborted) await this.#changes.next(deadlineMs, signal);
      }
    } finally {
      this.#end();
    }
  }

  /**
   * Returns the next record. With `isUntilEnd`, iteration stops when all partitions reach their
   * `untilOffset`.
   *
   * Once the loop has run out of records, it sets `isReconciled`, which stays true while only pushed records arrive.
   * Meanwhile it neither reconciles nor looks for requests to send, which would be most of the cost of a single record.
   */
  async next(
    isUntilEnd = false,
    signal?: AbortSignal,
    iterator?: object,
  ): Promise<IteratorResult<ConsumerRecord<K, V>, undefined>> {
    if (this.#host.mode() === 'closed') return this.exit();
    if (this.#onExit) {
      this.#markProcessed(this.#nowMs());
      return this.exit();
    }
    if (this.#hasExited) this.#warnOfExit();
    this.#hasExited = false;
    const changes = this.#changes;
    let value = this.#polling ? undefined : this.#takeBuffered();
    if (value !== undefined) return { done: false, value };
    this.#begin();
    this.#isInterrupted = false;
    this.#iterator = iterator;
    try {
      while (value === undefined) {
        if (isUntilEnd || !changes.isReconciled) {
          await this.#reconcile();
          if (this.#isInterrupted || this.#host.mode() === 'closed' || this.#host.mode() === 'none')
            return END;
          throwIfAborted(signal);
          this.#throwFailure();
          const records = await this.#takeReady(1);
          this.#host.work();
          if (records === 'skipped') continue;
          [value] = records;
          if (value !== undefined) break;
          if (isUntilEnd && this.#positions.isAtEnd) return END;
          changes.isReconciled = !isUntilEnd;
        }
        if (this.#isInterrupted) return END;
        await changes.next(Number.POSITIVE_INFINITY, signal);
        throwIfAborted(signal);
        if (!changes.isReconciled) continue;
        // Only a pushed message wakes the loop without clearing `isReconciled`, so the event loop has just run.
        this.#yieldAtMs = this.#nowMs() + YIELD_INTERVAL_MS;
        value = this.#takeBuffered();
      }
      this.isProcessing = true;
      return { done: false, value };
    } finally {
      this.#end();
    }
  }

  /** Notes that the `for await` loop has ended. */
  exit(): IteratorReturnResult<undefined> {
    this.#hasExited = true;
    this.#onExit?.();
    return END;
  }

  /** Ends the pending `next` of an iterator, as for a stream that is destroyed. Returns false if there is none. */
  interrupt(iterator: object): boolean {
    if (this.#iterator !== iterator) return false;
    this.#isInterrupted = true;
    this.#changes.notify();
    return true;
  }

  /** An iterator cannot tell `break` from `throw`, and repeating the record could make a loop with `break` spin. */
  #warnOfExit(): void {
    if (this.#hasExited && this.isProcessing && this.#positions.hasUnprocessed)
      this.#cluster.warnOnce(
        'consumer: the record at which a for await loop ended counts as processed, even if the body threw; use run, which repeats it, or call commitSync() after break',
      );
  }

  /** True while the body of a `for await` loop is running. */
  get isInBody(): boolean {
    return this.isProcessing && !this.#hasExited;
  }

  /** Ends the `for await` loop after its current record, and resolves then. Call it only while `isInBody`. */
  endAfterRecord(): Promise<void> {
    this.#exited ??= new Promise((resolve) => {
      this.#onExit = resolve;
    });
    return this.#exited;
  }

  /**
   * Returns a buffered record. If a rebalance, an error or another wait is pending, it returns undefined and clears
   * `isReconciled`, so that `next` handles that first.
   */
  #takeBuffered(): ConsumerRecord<K, V> | undefined {
    const changes = this.#changes;
    const { isReconciled } = changes;
    changes.isReconciled = false;
    const isQuiet =
      !this.#host.membership()?.isPending && !this.#positions.hasError && !this.#host.input.isDue;
    const nowMs = this.#nowMs();
    if (!isQuiet || !this.isOwner || nowMs >= this.#yieldAtMs) return undefined;
    this.#polledAtMs = nowMs;
    try {
      const state = this.#positions.nextWithRecords();
      if (state !== undefined && !this.#isReady(state)) return undefined;
      if (state !== undefined) this.#markProcessed(nowMs);
      const value = state && this.#consume(state);
      changes.isReconciled = isReconciled;
      if (state === undefined) return undefined;
      this.isProcessing = true;
      if (!isReconciled && !state.hasRecords) this.#host.work();
      return value;
    } catch (error) {
      // Ignore a deserialization error here. The caller reads the same record again and handles the
      // error according to `onDeserializationError`.
      if (!(error instanceof DeserializationError)) throw error;
      return undefined;
    }
  }

  /**
   * Periodically yields to the event loop, then applies assignment changes. Without yielding, an application
   * that processes buffered records synchronously would starve heartbeats and commits and be removed from its
   * group.
   */
  async #reconcile(): Promise<void> {
    if (this.#nowMs() >= this.#yieldAtMs) {
      await new Promise<void>((resolve) => this.#cluster.runtime.timers.soon(resolve));
      this.#yieldAtMs = this.#nowMs() + YIELD_INTERVAL_MS;
    }
    await this.#host.reconcile();
  }

  /**
   * Measures how long processing these records blocks the event loop, and limits the size of later polls so
   * that heartbeats are not delayed.
   */
  #adaptPollSize(records: number): void {
    const sinceMs = this.#nowMs();
    this.#cluster.runtime.timers.soon(() => {
      this.#recordsMax = Math.max(1, (records * BUSY_MS_MAX) / (this.#nowMs() - sinceMs));
    });
  }

  /** Rejects concurrent polls, which would mark each other's records as processed. */
  #begin(): void {
    const mode = this.#host.mode();
    if (mode === 'closed') throw closedError('consumer');
    if (mode === 'none') throw new ClientError('INVALID_STATE', 'subscribe or assign first');
    if (this.#polling) throw new ClientError('INVALID_STATE', 'another poll of this consumer is in progress');
    this.#polling = true;
    this.#warnOfExit();
    this.#markProcessed(this.#nowMs());
  }

  #end(): void {
    this.#polling = false;
    this.#iterator = undefined;
    this.#polledAtMs = this.#nowMs();
  }

  #markProcessed(nowMs: number): void {
    if (this.isProcessing || this.#hasReturned) this.#progress.atMs = nowMs;
    this.#hasReturned = false;
    this.isProcessing = false;
    this.#positions.markProcessed();
  }

  /** Returns buffered records, or `skipped` if the first record was unreadable and has been skipped. */
  async #takeReady(recordsMax: number): Promise<ConsumerRecord<K, V>[] | 'skipped'> {
    try {
      return this.#take(recordsMax);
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
    // Mark the skipped record as processed, so that automatic commits move past it. This also covers all
    // earlier records, which is safe because the current poll marked them when it began.
    this.#positions.markProcessed();
    this.#stats.recordsSkipped += nextOffset - offset;
  }

  /** False while the schema of the partition's next record is being loaded. */
  #isReady(state: PartitionState): boolean {
    return this.#schemas?.isReady(state, this.#positions.peek(state)) ?? true;
  }

  /** Returns up to `recordsMax` buffered records. */
  #take(recordsMax: number): ConsumerRecord<K, V>[] {
    const records: ConsumerRecord<K, V>[] = [];
    if (!this.isOwner) return records;
    while (records.length < recordsMax) {
      try {
        const state = this.#positions.nextWithRecords();
        if (state === undefined || !this.#isReady(state)) break;
        records.push(this.#consume(state));
      } catch (error) {
        // Return the records before the unreadable one. The next poll reports the error.
        if (records.length > 0) break;
        throw error;
      }
    }
    return records;
  }

  /** Deserializes the partition's next record, and advances the position only if that succeeds. */
  #consume(state: PartitionState): ConsumerRecord<K, V> {
    const { topic, partition, recordsEpoch } = state;
    const data = this.#positions.peek(state);
    const { offset, timestamp, key, value, headers } = data;
    let record: ConsumerRecord<K, V>;
    let part: RecordPart = 'key';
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
    this.onRecord?.(state, record, data);
    this.#positions.consume(state);
    this.#stats.recordsConsumed++;
    this.#stats.bytesConsumed += (key?.length ?? 0) + (value?.length ?? 0);
    return record;
  }

  /** False if no heartbeat has succeeded recently, so that the partitions may have been reassigned. */
  get isOwner(): boolean {
    const member = this.#host.membership()?.member;
    return member === undefined || (member.epoch >= 0 && this.#nowMs() < member.ownsUntilMs);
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

/** Yields records up to the current end offsets. Records prefetched beyond them stay buffered. */
export async function* readUntilEnd<K, V>(
  positions: FetchPositions,
  loop: RecordLoop<K, V>,
  endsOf: (partitions: readonly TopicPartition[]) => Promise<readonly number[]>,
  signal: AbortSignal | undefined,
): AsyncGenerator<ConsumerRecord<K, V>, void, undefined> {
  const states = [...positions.all()];
  const ends = await endsOf(states);
  for (const [i, state] of states.entries()) state.untilOffset = ends[i] ?? 0;
  try {
    for (;;) {
      const { done, value } = await loop.next(true, signal);
      if (done) return;
      yield value;
    }
  } finally {
    loop.exit();
    for (const state of states) state.untilOffset = Number.POSITIVE_INFINITY;
  }
}
