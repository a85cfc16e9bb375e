/**
 * The producer serializes, buffers and partitions records. `sender-loop.ts` sends them.
 *
 * Backpressure: records are accepted immediately up to `bufferBytesMax`. Further records wait for space in a
 * FIFO queue for at most `maxBlockMs`. The queue has the same size limit, and records beyond it fail with
 * BUFFER_EXHAUSTED. Applications should await each `send`, or await `ready()` before each one.
 */

import { asError } from '../../platform/as-error.ts';
import { COMPRESSION, DECOMPRESSED_BYTES_MAX, hasCompressor } from '../../protocol/codecs/compression.ts';
import { partitionOfKey } from '../../protocol/keys/murmur2.ts';
import type { RecordInput } from '../../protocol/records/record-batch-builder.ts';
import type { RecordData } from '../../protocol/records/record-decoder.ts';
import type { ClientEvents } from '../client-events.ts';
import { type CloseOptions, closeWithin, noteProgress, warnUnconfirmed } from '../close-limit.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { Emitter } from '../emitter.ts';
import { ClientError, closedError } from '../errors.ts';
import { checkEvent } from '../kafkajs-hints.ts';
import type { ProducerMetrics } from '../metrics.ts';
import { checkedLater, type Rules, unknownOptions } from '../option-rules.ts';
import type { TextOrBytes } from '../serde.ts';
import { type Abortable, atMostUntil, bounded, type CallOptions, timeoutError } from '../waiting.ts';
import { WriteDeadline, type WriteTimeout } from '../write-deadline.ts';
import type { Accumulator, Delivery } from './accumulator.ts';
import { InterruptibleDelivery, ManyDelivery, SendDelivery } from './delivery.ts';
import { type ProducerOptions, type ProducerSettings, producerSettings } from './options.ts';
import type { ProducerRecord, RecordMetadata } from './record.ts';
import { bufferBytesOf, Entry, entriesOf, RecordBuffer } from './record-buffer.ts';
import { RecordRouter } from './record-router.ts';
import {
  type EarlyBytes,
  type IdCheck,
  isSerialized,
  RecordSerializer,
  recordError,
  recordsError,
} from './record-serializer.ts';
import { SenderLoop } from './sender-loop.ts';
import { ProducerStats } from './stats.ts';
import type { ProducerIdentity } from './transaction-core.ts';

const SEND_RULES: Rules<SendOptions> = {
  timeoutMs: checkedLater,
  signal: checkedLater,
  deadline: checkedLater,
};

const READY = Promise.resolve();
const NO_OPTIONS = {};

/** The options of `send` and `sendMany`. */
export interface SendOptions extends Abortable, WriteTimeout {}

/**
 * Writes records to topics. Create one with `client.producer()` and share it across the application, so that
 * records are batched together.
 *
 * ```ts
 * const producer = client.producer({ value: json<Order>(), compression: 'zstd' });
 * const { partition, offset } = await producer.send({ topic: 'orders', key: 'ada', value: order });
 * ```
 *
 * The producer retries until `deliveryTimeoutMs` expires. It is idempotent by default, so retries neither
 * reorder nor duplicate records.
 */
export class Producer<K = TextOrBytes, V = TextOrBytes> {
  readonly #cluster: Cluster;
  readonly #settings: ProducerSettings;
  readonly #serializer: RecordSerializer<K, V>;
  readonly #sender: SenderLoop;
  readonly #accumulator: Accumulator;
  readonly #router: RecordRouter<K, V>;
  readonly #events: Emitter<ClientEvents>;
  readonly #stats = new ProducerStats();
  readonly #stopListening: readonly (() => void)[];
  readonly #hasPartitioner: boolean;
  readonly #buffer: RecordBuffer<K, V>;
  readonly #newIdCheck: () => IdCheck | undefined;
  #idCheck: IdCheck | undefined;
  #recordCount = 0;
  /** The number of acknowledged records when a flush last checked its progress. */
  #recordsNoted = 0;
  #flushWaiters: { readonly upTo: number; readonly resolve: () => void }[] = [];
  /**
   * Resolves once every record that is waiting for its serializer to load, for example a schema, has been
   * buffered or has failed.
   */
  #preparing: Promise<void> | undefined;
  #state: 'open' | 'closing' | 'closed' = 'open';
  #closing: Promise<void> | undefined;

  /** @internal Use `client.producer()`. A caller that serializes the records itself passes `newIdCheck`. */
  constructor(cluster: Cluster, options: ProducerOptions<K, V>, newIdCheck?: () => IdCheck | undefined) {
    this.#cluster = cluster;
    this.#settings = producerSettings(options);
    this.#events = new Emitter(cluster.runtime.warnings, cluster.events);
    this.#serializer = new RecordSerializer(options, cluster.runtime);
    this.#newIdCheck = newIdCheck ?? (() => this.#serializer.idCheck());
    this.#idCheck = this.#newIdCheck();
    const { limits } = this.#settings;
    const telemetry = { events: this.#events, stats: this.#stats };
    this.#buffer = new RecordBuffer(limits, cluster.runtime, {
      admit: (entry) => this.#router.route(entry),
      onExpired: () => this.#resolveFlushes(),
      whyFull: () => this.#sender.waits.delayCause ?? this.#router.delayCause,
    });
    this.#sender = new SenderLoop(cluster, this.#settings, telemetry, this.#buffer, () =>
      this.#resolveFlushes(),
    );
    const { waits, core } = this.#sender;
    const { accumulator } = core;
    this.#accumulator = accumulator;
    this.#router = new RecordRouter(cluster, options.partitioner, limits.maxBlockMs, {
      append: (topic, partition, entry) => this.#append(topic, partition, entry),
      drop: (entries, error) => this.#drop(entries, error),
      takeBack: (topic) => this.#takeBack(topic),
      prepare: () => this.#sender.prepare(),
      batchBytes: (topic) => accumulator.uncompressedBytesMax(topic),
      backlog: (topic, partition) => accumulator.backlog(topic, partition),
      report: (waiting) => waits.report([waiting]),
    });
    this.#hasPartitioner = options.partitioner !== undefined;
    this.#stopListening = [
      cluster.onUpdate((updated) => {
        if (!updated || this.#router.usesAny(updated)) this.#onMetadata();
      }),
      cluster.onReset(() => this.onClusterReset()),
      cluster.page.onState(() => void this.#flushAccepted()),
    ];
  }

  /** @internal Restricts the option `compression` to some topics. */
  compressOnly(topics: readonly string[]): void {
    this.#accumulator.compressedTopics = new Set(topics);
  }

  /** Adds a listener for an event of this producer (see `ClientEvents`). Returns a function that removes it. */
  on<N extends 'retry' | 'waiting' | 'deliveryFailed' | 'batchSplit'>(
    name: N,
    listener: (event: ClientEvents[N]) => void,
  ): () => void {
    checkEvent(this.#cluster, 'producer', name);
    return this.#events.on(name, listener);
  }

  /** Returns a snapshot of this producer's metrics. */
  metrics(): ProducerMetrics {
    return this.#stats.snapshot(this.bufferedBytes);
  }

  /** @internal Requests the producer id now, for a record that will be sent shortly. */
  prepare(): void {
    if (!this.closed) this.#sender.prepare();
  }

  /** True once `close` has completed. */
  get closed(): boolean {
    return this.#state === 'closed';
  }

  /** The current size of records waiting to be sent or acknowledged, in bytes. */
  get bufferedBytes(): number {
    return this.#buffer.bytes;
  }

  /**
   * Sends a record, and resolves with its partition and offset once it is acknowledged according to `acks`.
   *
   * Aborting `signal` rejects the promise with `ABORTED`. The record is dropped if it has not reached a broker;
   * otherwise the error's `maybeWritten` is true.
   *
   * @throws DeliveryError after a non-retriable broker error, `deliveryTimeoutMs` or `timeoutMs`
   * @throws ClientError `SERIALIZATION_FAILED`, `BUFFER_EXHAUSTED`, `INVALID_RECORD`, `CLOSED`, or
   * `TIMED_OUT` if no metadata arrives within `maxBlockMs`
   * @throws KafkaError if the topic is still unknown after `maxBlockMs`
   */
  send(record: ProducerRecord<K, V>, options: SendOptions = NO_OPTIONS): Promise<RecordMetadata> {
    const error = recordError(record) ?? timeoutError(options.timeoutMs);
    if (error !== undefined) return Promise.reject(error);
    return new Promise((resolve, reject) => {
      const timestamp = record.timestamp ?? this.#cluster.runtime.clock.wallMs();
      const delivery = new SendDelivery(timestamp, resolve, reject);
      const traced = this.#cluster.runtime.tracer?.send([record], delivery);
      const outcome = this.#interruptible(traced?.delivery ?? delivery, [record], options);
      this.accept(traced?.records[0] ?? record, timestamp, outcome, 0);
    });
  }

  /**
   * Sends several records with a single promise, which is cheaper than calling `send` for each. Resolves with
   * their metadata in the same order. The write is not atomic.
   *
   * @throws SendManyError if any record fails; its `results` has the outcome of each record
   */
  sendMany(
    records: readonly ProducerRecord<K, V>[],
    options: SendOptions = NO_OPTIONS,
  ): Promise<RecordMetadata[]> {
    const listError = recordsError(records) ?? timeoutError(options.timeoutMs);
    if (listError !== undefined) return Promise.reject(listError);
    const nowMs = this.#cluster.runtime.clock.wallMs();
    const timestamps = records.map((record) => record?.timestamp ?? nowMs);
    const many = new ManyDelivery(timestamps);
    const traced = this.#cluster.runtime.tracer?.send(records, many);
    const delivery = this.#interruptible(traced?.delivery ?? many, records, options);
    (traced?.records ?? records).forEach((record, i) => {
      const error = recordError(record);
      if (error === undefined) this.accept(record, timestamps[i] as number, delivery, i);
      else delivery.failed(i, error);
    });
    return many.promise;
  }

  #interruptible(
    delivery: Delivery,
    records: readonly ProducerRecord<K, V>[],
    options: SendOptions,
  ): Delivery {
    const { signal, timeoutMs, deadline: shared } = options;
    if (options !== NO_OPTIONS)
      for (const problem of unknownOptions('send', SEND_RULES, options)) this.#cluster.warnOnce(problem);
    if ((signal ?? timeoutMs ?? shared) === undefined || records.length === 0) return delivery;
    const deadline = shared ?? (timeoutMs ? new WriteDeadline(this.#cluster, timeoutMs) : undefined);
    return new InterruptibleDelivery(delivery, records, {
      signal,
      deadline,
      withdraw: (batch) => {
        if (deadline) deadline.cause = batch ? this.#sender.delayCauseOf(batch) : this.#router.delayCause;
        return !batch || this.#sender.core.withdrawFrom(batch);
      },
      canWithdraw: (batch) => this.#sender.core.canWithdrawFrom(batch),
      done: () => {
        if (!shared) deadline?.clear();
        if (!deadline?.isExpired && !signal?.aborted) return;
        // Free the buffer, so that neither `flush` nor `close` waits for these records.
        this.#router.dropWithdrawn();
        this.#sender.wake();
      },
    });
  }

  /**
   * Resolves when the buffer has free space. For backpressure, await it before each `send` that you do not
   * await.
   */
  ready(options?: CallOptions): Promise<void> {
    if (this.#state !== 'open' || this.#buffer.hasRoom) return READY;
    return bounded(this.#cluster, options, () => this.#buffer.ready());
  }

  /**
   * Sends buffered records without waiting for `lingerMs`, and resolves once all previously sent records are
   * acknowledged or have failed. `timeoutMs` and `signal` end only the wait.
   */
  flush(options?: CallOptions): Promise<void> {
    return bounded(this.#cluster, options, () => this.#flush());
  }

  #flush(): Promise<void> {
    return this.#preparing?.then(() => this.#flushAccepted()) ?? this.#flushAccepted();
  }

  #flushAccepted(): Promise<void> {
    const upTo = this.#recordCount;
    if (this.#oldestRecordNumber() > upTo) return READY;
    this.#sender.core.flushUpTo(upTo);
    this.#recordsNoted = this.#stats.recordsSent;
    return new Promise((resolve) => {
      this.#flushWaiters.push({ upTo, resolve });
      this.#sender.wake();
    });
  }

  /**
   * Flushes and closes the producer. Records still pending after `timeoutMs` fail, with `CLOSED` as the
   * error's code or cause. Records for a topic or partition that does not exist fail immediately. Repeated
   * calls return the same promise. `timeoutMs` defaults to `deliveryTimeoutMs`.
   */
  close(options: CloseOptions = {}): Promise<void> {
    this.#closing ??= closeWithin(this.#cluster, options, (signal) =>
      this.#close(options.timeoutMs ?? this.#settings.limits.deliveryTimeoutMs, signal),
    );
    return this.#closing;
  }

  async #close(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.#state !== 'open') return;
    this.#state = 'closing';
    this.#router.close();
    const { runtime } = this.#cluster;
    const flushed = this.flush();
    const { acks, limits } = this.#settings;
    const sent = acks === 0 ? flushed.then(() => this.#sender.confirmSent(limits.requestTimeoutMs)) : flushed;
    await atMostUntil(runtime, runtime.clock.monotonicMs() + timeoutMs, sent, signal);
    this.#shutDown();
  }

  /** Calls `close` at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #shutDown(): void {
    this.#state = 'closed';
    this.#sender.close();
    for (const stop of this.#stopListening) stop();
    const { bufferedBytes } = this;
    this.discard(closedError('producer'));
    if (bufferedBytes > 0)
      warnUnconfirmed(
        this.#cluster,
        { bufferedBytes },
        `${bufferedBytes} bytes of records or jobs; their outcome is unknown`,
      );
  }

  /** @internal Fails every buffered or in-flight record with `error`. */
  protected discard(error: Error): void {
    this.#drop(this.#router.clear(), error);
    for (const { delivery, tag } of this.#buffer.clear()) delivery.failed(tag, error);
    this.#sender.core.failAll(error);
    this.#sender.settle();
  }

  /** Fails the pending records if their schema ids may now mean other schemas. Their values were not kept. */
  #discardOutdated(): void {
    const error = this.#idCheck?.();
    if (!error) return;
    this.#idCheck = this.#newIdCheck();
    this.discard(error);
  }

  /** @internal Drops the producer id and the sequence numbers. */
  protected onClusterReset(): void {
    this.#discardOutdated();
    this.#router.onClusterReset();
    this.#sender.core.onClusterReset();
  }

  /** @internal Sends the records of the next transaction under this id and epoch. */
  protected setProducerId({ producerId, producerEpoch }: ProducerIdentity): void {
    this.#sender.core.setProducerId(producerId, producerEpoch);
  }

  /** @internal Accepts a record once its serializers are ready, preserving the order of `send` calls. */
  protected accept(record: ProducerRecord<K, V>, timestamp: number, delivery: Delivery, tag: number): void {
    if (this.#state !== 'open') {
      delivery.failed(tag, closedError('producer'));
      return;
    }
    if (record.expectedEndOffset !== undefined && !this.#settings.idempotent) {
      // If a conditional write succeeds but its response is lost, the retry finds a changed end offset.
      // Without idempotence, the broker cannot recognize the retry as a duplicate and would report a
      // conflict.
      const message = 'a record with an expectedEndOffset needs an idempotent producer';
      delivery.failed(tag, new ClientError('INVALID_RECORD', message));
      return;
    }
    if (this.#preparing || (!isSerialized(record) && this.#serializer.prepare(record.topic)))
      this.#acceptLater(record, timestamp, delivery, tag);
    else this.#acceptPrepared(record, timestamp, delivery, tag);
  }

  #acceptLater(record: ProducerRecord<K, V>, timestamp: number, delivery: Delivery, tag: number): void {
    const before = this.#preparing ?? READY;
    const { topic } = record;
    const hasBytes = isSerialized(record);
    const load = () => (hasBytes ? undefined : this.#serializer.prepare(topic));
    const prepare = async () => {
      const kept = this.#serializer.hold(record);
      // Records that wait together share the outcome of one load, instead of each waiting for its own retries.
      const loading = load();
      await before;
      await loading;
      for (let left = load(); left; left = load()) await left;
      this.#acceptPrepared(kept.source(), timestamp, delivery, tag, kept.early);
    };
    const settled = prepare().catch((cause: unknown) => {
      const message = `a record for ${topic} cannot be serialized: ${asError(cause).message}`;
      delivery.failed(
        tag,
        new ClientError('SERIALIZATION_FAILED', message, { cause, retriable: Object(cause).isTemporary }),
      );
    });
    this.#preparing = settled;
    void settled.then(() => {
      if (this.#preparing === settled) this.#preparing = undefined;
    });
  }

  #acceptPrepared(
    record: ProducerRecord<K, V>,
    timestamp: number,
    delivery: Delivery,
    tag: number,
    early?: EarlyBytes,
  ): void {
    if (this.#state === 'closed') {
      delivery.failed(tag, closedError('producer'));
      return;
    }
    let input: RecordInput;
    let bufferBytes: number;
    try {
      input = this.#serializer.serialize(record, timestamp, early);
      bufferBytes = bufferBytesOf(input);
      if (bufferBytes > DECOMPRESSED_BYTES_MAX && this.#settings.compression !== COMPRESSION.none)
        throw new RangeError(
          `a compressed record may have at most ${DECOMPRESSED_BYTES_MAX} bytes; use compression 'none'`,
        );
    } catch (cause) {
      const message = `a record for ${record.topic} cannot be serialized: ${asError(cause).message}`;
      delivery.failed(tag, new ClientError('SERIALIZATION_FAILED', message, { cause }));
      return;
    }
    const entry = new Entry(record, input, delivery, tag, bufferBytes, ++this.#recordCount);
    if (this.#hasPartitioner && entry.partition === undefined) entry.serializer = this.#serializer;
    if (this.#buffer.take(entry)) this.#router.route(entry);
  }

  #append(topic: string, partition: number, entry: Entry<K, V>): void {
    const { record, delivery, tag, bufferBytes, number, source } = entry;
    if (delivery.begin?.(tag) === false) {
      this.#drop([entry], closedError('send'));
      return;
    }
    const accumulator = this.#accumulator;
    const { expectedEndOffset } = source;
    // `expectedEndOffset` applies to a whole batch, so a conditional record gets its own batch.
    const outcome =
      expectedEndOffset === undefined
        ? accumulator.append(topic, partition, record, delivery, tag, bufferBytes)
        : 'rejected';
    if (outcome === 'rejected') {
      const nowMs = this.#cluster.runtime.clock.monotonicMs();
      const args = [topic, partition, record, delivery, tag, bufferBytes, number, nowMs] as const;
      accumulator.appendToNew(...args, expectedEndOffset);
    }
    if (entry.partition !== undefined) accumulator.setOrigin(topic, partition, 'named');
    else if (this.#hasPartitioner) accumulator.setOrigin(topic, partition, { ...source });
    if (outcome !== 'appended') this.#sender.wake();
  }

  #takeBack(topic: string): Entry<K, V>[] {
    // Extracting records from their batches requires the compression codec, so leave them in place if it has
    // not loaded yet. That is rare, because it loads within milliseconds of the producer's creation.
    if (!hasCompressor(this.#settings.compression)) return [];
    return this.#accumulator.takeTopic(topic).flatMap((batch) => entriesOf<K, V>(batch));
  }

  /** Fails these records and frees the space that they took in the buffer. */
  #drop(entries: readonly Entry<K, V>[], error: Error): void {
    for (const { delivery, tag, bufferBytes } of entries) {
      this.#buffer.release(bufferBytes);
      this.#stats.recordsFailed++;
      delivery.failed(tag, error);
    }
    // Let the sender give the freed space to queued records later, in a microtask. Calling
    // `RecordBuffer.advance` here is unsafe, because it may be the caller of this method and is not
    // reentrant.
    this.#sender.wake();
  }

  #onMetadata(): void {
    if (this.#cluster.closed) {
      this.#shutDown();
      return;
    }
    this.#discardOutdated();
    this.#router.onMetadata();
    this.#repartitionMisplaced();
    this.#sender.onMetadata();
  }

  /** A leader rejects the keys of a key-scoped writer that were partitioned before the topic got more partitions. */
  #repartitionMisplaced(): void {
    const batches = this.#sender.core.takeMisplaced((batch) => {
      const count = this.#cluster.metadata.topic(batch.topic)?.partitions.length;
      // A partition that the application chose would be the same again.
      const moves = ({ key }: RecordData, i: number) =>
        count && key && !batch.origins[i] && partitionOfKey(key, count) !== batch.partition;
      return batch.records().some(moves);
    });
    for (const batch of batches) for (const entry of entriesOf<K, V>(batch)) this.#router.route(entry);
  }

  #resolveFlushes(): void {
    if (this.#flushWaiters.length === 0) return;
    if (this.#stats.recordsSent > this.#recordsNoted) noteProgress(this.#cluster);
    this.#recordsNoted = this.#stats.recordsSent;
    const oldest = this.#oldestRecordNumber();
    const waiting = this.#flushWaiters;
    this.#flushWaiters = waiting.filter(({ upTo }) => oldest <= upTo);
    for (const { upTo, resolve } of waiting) if (oldest > upTo) resolve();
  }

  #oldestRecordNumber(): number {
    return Math.min(
      this.#sender.core.oldestRecordNumber(),
      this.#buffer.firstNumber,
      this.#router.oldestRecordNumber(),
    );
  }
}
