/**
 * Accumulates records into per-partition batches. It does no I/O: `sender.ts` decides when a batch is sent,
 * and `sender-loop.ts` sends it.
 */

import { assert } from '../../platform/assert.ts';
import { COMPRESSION, DECOMPRESSED_BYTES_MAX } from '../../protocol/codecs/compression.ts';
import { stampProducer } from '../../protocol/records/record-batch.ts';
import {
  RecordBatchBuilder,
  type RecordBatchOptions,
  type RecordInput,
} from '../../protocol/records/record-batch-builder.ts';
import { decodeRecords, type RecordData } from '../../protocol/records/record-decoder.ts';
import type { ProducerRecord } from './record.ts';

/** Receives the results of one `send` or `sendMany` call. `tag` is the index of a record within the call. */
export interface Delivery {
  /** Called just before the record is appended to a batch. Returns false if the send has been aborted. */
  begin?(tag: number): boolean;
  /** Called whenever the record has entered a batch. */
  placed?(tag: number, batch: ProducerBatch): void;
  /** True if the call of the record has failed, so that it must not be sent unless it may be in the log already. */
  isWithdrawn?(tag: number): boolean;
  /**
   * Reports a successful write. `offset` is -1 if unknown, as with `acks=0`. `appendTimeMs` is -1 unless the
   * topic uses `LogAppendTime`.
   */
  delivered(
    tag: number,
    topic: string,
    partition: number,
    offset: number,
    appendTimeMs: number,
    ignored?: true,
  ): void;
  failed(tag: number, error: Error): void;
}

/**
 * The lifecycle of a batch:
 * - `waiting`: not sent yet. A partition's last waiting batch still accepts records.
 * - `sent`: awaiting a response.
 * - `retry`: waiting to be resent.
 * - `done`: settled, that is, acknowledged or failed.
 * - `split`: replaced by two smaller batches.
 */
type BatchState = 'waiting' | 'sent' | 'retry' | 'done' | 'split';

/**
 * The information needed to repartition a record if its topic is recreated: `named` if the application chose
 * the partition, or the original record if a custom partitioner did.
 */
export type Origin = 'named' | ProducerRecord<unknown, unknown>;

/** Decode limits guard against untrusted input, so they do not apply to the producer's own batches. */
const NO_DECODE_LIMITS = {
  batchRecordsMax: Number.POSITIVE_INFINITY,
  batchHeadersMax: Number.POSITIVE_INFINITY,
};

/** The options that all batches of a producer have in common. */
export type BatchFormat = Pick<RecordBatchOptions, 'compression' | 'compressionLevel' | 'transactional'>;

export class ProducerBatch {
  readonly topic: string;
  readonly partition: number;
  readonly createdAtMs: number;
  /**
   * The producer numbers its records in `send` order across all partitions, and this is the number of the
   * batch's first record. `flush` uses it to wait only for records that were sent before the call.
   */
  readonly firstRecordNumber: number;
  readonly deliveries: Delivery[] = [];
  readonly tags: number[] = [];
  /**
   * The information needed to repartition each record, indexed by its position in the batch. Records that
   * used the default partitioner have no entry.
   */
  origins: (Origin | undefined)[] = [];
  /** The bytes that this batch's records occupy in the producer's buffer. */
  bufferBytes = 0;
  state: BatchState = 'waiting';
  closed = false;
  /** The log end offset that a conditional write requires, or -1 for an unconditional write. */
  expectedEndOffset = -1;
  attempts = 0;
  /** The number of consecutive attempts to send this batch to the same broker (`sentTo`). */
  attemptsOnNode = 0;
  /** The number of attempts that failed with WRONG_PARTITION. */
  misplacements = 0;
  /** True if an attempt may have been written without being acknowledged. */
  maybeWritten = false;
  /**
   * True if the batch exceeded `deliveryTimeoutMs` but may have been written. Its records have failed, but it
   * is still retried so that later batches see no sequence gap (rule 4 in `sender.ts`).
   */
  expired = false;
  /**
   * True if this batch was the partition's oldest in-flight batch when it was last sent. An earlier batch
   * then cannot be the cause of a sequence error.
   */
  sentAsFirst = false;
  sentTo = -1;
  sentAtMs = -1;
  requestId = -1;
  baseSequence = -1;
  /**
   * The index of the batch within its partition, in sequence order. Unlike a sequence number, it never wraps.
   */
  ordinal = -1;
  lastError: Error | undefined;
  readonly #builder: RecordBatchBuilder;
  #bytes: Uint8Array | undefined;

  constructor(
    topic: string,
    partition: number,
    nowMs: number,
    sizeBytesMax: number,
    firstRecordNumber: number,
    format: BatchFormat = {},
    sizeBytesHint = 0,
  ) {
    this.topic = topic;
    this.partition = partition;
    this.createdAtMs = nowMs;
    this.firstRecordNumber = firstRecordNumber;
    this.#builder = new RecordBatchBuilder({ sizeBytesMax, sizeBytesHint, ...format });
  }

  get count(): number {
    return this.#builder.count;
  }

  /** The encoded size once the batch is sealed, and the uncompressed size until then. */
  get sizeBytes(): number {
    return this.#bytes?.length ?? this.#builder.sizeBytes;
  }

  /** The size of the batch before compression, in bytes. */
  get uncompressedBytes(): number {
    return this.#builder.sizeBytes;
  }

  tryAppend(record: RecordInput, delivery: Delivery, tag: number, bufferBytes: number): boolean {
    if (this.closed || !this.#builder.tryAppend(record)) return false;
    this.deliveries.push(delivery);
    this.tags.push(tag);
    this.bufferBytes += bufferBytes;
    delivery.placed?.(tag, this);
    return true;
  }

  get isSealed(): boolean {
    return this.#bytes !== undefined;
  }

  /** Seals the batch and returns its encoded bytes. */
  bytes(): Uint8Array {
    this.closed = true;
    this.#bytes ??= this.#builder.build();
    return this.#bytes;
  }

  /** Finishes the batch and decodes its records. */
  records(): RecordData[] {
    return decodeRecords(this.bytes(), NO_DECODE_LIMITS);
  }

  /**
   * Writes the producer id, epoch and base sequence into the batch header. A batch that was sent before is
   * copied first, because its bytes may still be queued on the previous connection and must not change there.
   */
  stamp(producerId: number, producerEpoch: number, baseSequence: number): void {
    const bytes = this.attempts > 0 ? this.bytes().slice() : this.bytes();
    stampProducer(bytes, 0, { producerId, producerEpoch, baseSequence });
    this.#bytes = bytes;
    this.baseSequence = baseSequence;
  }
}

/**
 * Splits a batch in two, preserving record order. By default, the parts are its halves. They have no sequence numbers
 * yet.
 */
export function halvesOf(
  batch: ProducerBatch,
  format?: BatchFormat,
  isInFirst = (index: number): boolean => index < batch.count / 2,
): [ProducerBatch, ProducerBatch] {
  const { topic, partition, createdAtMs, firstRecordNumber, bufferBytes, deliveries, tags, lastError } =
    batch;
  const records = batch.records();
  const half = (isFirst: boolean): ProducerBatch => {
    const made = new ProducerBatch(
      topic,
      partition,
      createdAtMs,
      Number.MAX_SAFE_INTEGER,
      // `flush` waits for every batch whose first record was sent before the call. Both halves inherit the
      // original batch's first record number, so `flush` may wait longer than necessary but never returns
      // early.
      firstRecordNumber,
      format,
    );
    for (const [i, record] of records.entries()) {
      if (isInFirst(i) !== isFirst) continue;
      const [delivery, tag] = [deliveries[i], tags[i]];
      assert(delivery && tag !== undefined, 'each record of a batch has a delivery');
      made.origins.push(batch.origins[i]);
      made.tryAppend(record, delivery, tag, Math.round(bufferBytes / records.length));
    }
    made.state = 'retry';
    made.lastError = lastError;
    return made;
  };
  const halves: [ProducerBatch, ProducerBatch] = [half(true), half(false)];
  // Charge the remaining buffer bytes to the second half, so that rounding does not change the total.
  halves[1].bufferBytes = bufferBytes - halves[0].bufferBytes;
  return halves;
}

/** The pending batches of one partition, with the producer id, epoch and sequence number used for it. */
export class PartitionQueue {
  readonly topic: string;
  readonly partition: number;
  /** The batches that have not been sent yet, oldest first. */
  readonly waiting: ProducerBatch[] = [];
  /** The batches that were sent and are not yet acknowledged or failed, in sequence order. */
  readonly inFlight: ProducerBatch[] = [];
  /**
   * The end of the retry backoff. Until then, none of this partition's batches are sent to the broker
   * `blockedNode`.
   */
  blockedUntilMs = 0;
  /** The uncompressed size of the previous batch, used as the size hint for the next one. */
  lastUncompressedBytes = 0;
  blockedNode = -1;
  /**
   * The next `waiting` event is emitted when the partition's oldest batch has been pending for this many
   * milliseconds. It is 0 until the partition is first checked for delays.
   */
  reportAfterMs = 0;
  /**
   * True if the error that started the retry backoff suggests that the leader has moved. The producer then
   * refreshes its metadata during the backoff.
   */
  seeksLeader = false;
  /** The producer id, or -1 until the first batch gets a sequence number. */
  producerId = -1;
  producerEpoch = -1;
  nextSequence = 0;
  nextOrdinal = 0;
  /**
   * The index in sequence order (`ordinal`) of the partition's newest acknowledged batch, or -1 if there is
   * none.
   */
  ackedOrdinal = -1;
  /** True if the sequence has a gap. The epoch is bumped once no request for the partition is in flight. */
  mustBumpEpoch = false;

  constructor(topic: string, partition: number) {
    this.topic = topic;
    this.partition = partition;
  }

  /** The oldest batch whose records have neither been delivered nor failed. */
  get oldest(): ProducerBatch | undefined {
    return this.inFlight.find(({ expired }) => !expired) ?? this.waiting[0];
  }
}

export class Accumulator {
  readonly #batchBytes: number;
  readonly #format: BatchFormat;
  readonly #ratio: CompressionRatio | undefined;
  readonly #queues = new Map<string, PartitionQueue[]>();
  /** The queues of the partitions that have unsent or unacknowledged batches. */
  readonly active = new Set<PartitionQueue>();
  /** If set, the batches of other topics are not compressed, and `batchBytes` applies before compression. */
  compressedTopics: ReadonlySet<string> | undefined;

  constructor(batchBytes: number, format: BatchFormat = {}) {
    this.#batchBytes = batchBytes;
    this.#format = format;
    const { compression = COMPRESSION.none } = format;
    this.#ratio = compression === COMPRESSION.none ? undefined : new CompressionRatio();
  }

  /** Adds a record to its partition's newest batch, if it still fits in there. */
  append(
    topic: string,
    partition: number,
    record: RecordInput,
    delivery: Delivery,
    tag: number,
    bufferBytes: number,
  ): 'appended' | 'filled' | 'rejected' {
    const { waiting } = this.queue(topic, partition);
    const open = waiting[waiting.length - 1];
    if (open === undefined || !open.tryAppend(record, delivery, tag, bufferBytes)) return 'rejected';
    return open.uncompressedBytes >= this.uncompressedBytesMax(topic) ? 'filled' : 'appended';
  }

  /** Starts a new batch with a record that `append` could not add. */
  appendToNew(
    topic: string,
    partition: number,
    record: RecordInput,
    delivery: Delivery,
    tag: number,
    bufferBytes: number,
    recordNumber: number,
    nowMs: number,
    expectedEndOffset = -1,
  ): void {
    const queue = this.queue(topic, partition);
    const last = queue.waiting.at(-1);
    if (last !== undefined) last.closed = true;
    const batch = new ProducerBatch(
      topic,
      partition,
      nowMs,
      this.uncompressedBytesMax(topic),
      recordNumber,
      this.compressedTopics?.has(topic) === false
        ? { ...this.#format, compression: COMPRESSION.none }
        : this.#format,
      last?.uncompressedBytes ?? queue.lastUncompressedBytes,
    );
    const isAppended = batch.tryAppend(record, delivery, tag, bufferBytes);
    assert(isAppended, 'an empty batch accepts any record');
    batch.expectedEndOffset = expectedEndOffset;
    batch.closed = expectedEndOffset >= 0;
    queue.waiting.push(batch);
    this.active.add(queue);
  }

  /** Stores the information needed to repartition the record that was last appended to this partition. */
  setOrigin(topic: string, partition: number, origin: Origin): void {
    const batch = this.queue(topic, partition).waiting.at(-1) as ProducerBatch;
    batch.origins[batch.count - 1] = origin;
  }

  /**
   * Removes a topic's queues and sequence state, and returns its pending batches, oldest first. Later
   * responses for those batches are ignored.
   */
  takeTopic(topic: string): ProducerBatch[] {
    const batches = (this.#queues.get(topic) ?? []).flatMap((queue) => {
      this.active.delete(queue);
      return [...queue.inFlight, ...queue.waiting];
    });
    this.#queues.delete(topic);
    for (const batch of batches) batch.state = 'done';
    return batches
      .filter(({ expired }) => !expired)
      .sort((a, b) => a.firstRecordNumber - b.firstRecordNumber);
  }

  queues(): PartitionQueue[] {
    return [...this.#queues.values()].flat();
  }

  /** True when a batch need not wait for more records. */
  isFull(batch: ProducerBatch): boolean {
    return batch.closed || batch.uncompressedBytes >= this.uncompressedBytesMax(batch.topic);
  }

  /** Closes and compresses a batch, and updates the topic's compression ratio estimate. */
  seal(batch: ProducerBatch): void {
    if (batch.isSealed) return;
    const { length } = batch.bytes();
    this.queue(batch.topic, batch.partition).lastUncompressedBytes = batch.uncompressedBytes;
    this.#ratio?.observe(batch.topic, length / batch.uncompressedBytes);
  }

  /** Returns how many bytes of records make a batch of about `batchBytes` once it is compressed. */
  uncompressedBytesMax(topic: string): number {
    return this.#ratio === undefined || this.compressedTopics
      ? this.#batchBytes
      : this.#ratio.uncompressedBytes(topic, this.#batchBytes);
  }

  /** Returns the number of unsent and in-flight batches of a partition. */
  backlog(topic: string, partition: number): number {
    const queue = this.#queues.get(topic)?.[partition];
    return queue === undefined ? 0 : queue.waiting.length + queue.inFlight.length;
  }

  queue(topic: string, partition: number): PartitionQueue {
    let queues = this.#queues.get(topic);
    if (queues === undefined) {
      queues = [];
      this.#queues.set(topic, queues);
    }
    let queue = queues[partition];
    if (queue === undefined) {
      queue = new PartitionQueue(topic, partition);
      queues[partition] = queue;
    }
    return queue;
  }
}

const RATIO_IMPROVING_STEP = 0.005;
const RATIO_WORSENING_STEP = 0.05;
/**
 * A 5 % margin on the estimated compression ratio, so that a batch that compresses slightly worse than
 * expected still fits in `batchBytes`.
 */
const RATIO_MARGIN = 1.05;
/**
 * Limits the uncompressed size to this multiple of `batchBytes`, because readers must decompress the whole
 * batch.
 */
const FILL_MAX = 16;

/**
 * Estimates the compression ratio of each topic from previous batches, as Kafka's producer does. The estimate
 * adapts quickly to worse compression and slowly to better compression, because an oversized batch may be
 * rejected and have to be split.
 */
export class CompressionRatio {
  readonly #ratios = new Map<string, number>();

  /** Returns how many bytes of records make a batch of about `batchBytes`. */
  uncompressedBytes(topic: string, batchBytes: number): number {
    const ratio = this.#ratios.get(topic) ?? 1;
    const fill = Math.min(FILL_MAX, Math.max(1, 1 / (ratio * RATIO_MARGIN)));
    return Math.min(DECOMPRESSED_BYTES_MAX, Math.floor(batchBytes * fill));
  }

  /** Updates the estimate. `ratio` is a batch's compressed size divided by its uncompressed size. */
  observe(topic: string, ratio: number): void {
    const guess = this.#ratios.get(topic) ?? 1;
    const next =
      ratio > guess
        ? Math.max(guess + RATIO_WORSENING_STEP, ratio)
        : Math.max(guess - RATIO_IMPROVING_STEP, ratio);
    this.#ratios.set(topic, Math.min(1, next));
  }
}
