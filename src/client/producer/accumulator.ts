/**
 * Gathers records into batches, per partition. Pure: `sender.ts` decides when each batch is sent, and
 * `produce-exchanges.ts` sends it.
 */

import { COMPRESSION } from '../../protocol/compression.ts';
import { stampProducer } from '../../protocol/record-batch.ts';
import {
  RecordBatchBuilder,
  type RecordBatchOptions,
  type RecordInput,
} from '../../protocol/record-batch-builder.ts';
import { decodeRecords, type RecordData } from '../../protocol/record-decoder.ts';
import { CompressionRatio } from './compression-ratio.ts';
import type { ProducerRecord } from './record.ts';

/** Receives the outcome of records. `tag` tells apart the records of one delivery. */
export interface Delivery {
  /** Called just before the record goes into a batch. Returns false when nobody wants it sent any more. */
  begin?(tag: number): boolean;
  /**
   * `offset` is -1 when unknown, as always with acks 0. `appendTimeMs` is -1 unless the topic stamps records
   * with the time of their append.
   */
  delivered(tag: number, topic: string, partition: number, offset: number, appendTimeMs: number): void;
  failed(tag: number, error: Error): void;
}

/**
 * `waiting`: not sent yet; the last such batch of a partition still takes records. `sent`: sent, but not
 * answered. `retry`: to be sent again. `done`: settled. `split`: replaced by smaller batches.
 */
type BatchState = 'waiting' | 'sent' | 'retry' | 'done' | 'split';

/** `named`: the application named the partition. Otherwise the record as a custom partitioner gets it. */
export type Origin = 'named' | ProducerRecord<unknown, unknown>;

/** The producer has these records in memory already. */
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
  /** The running number of its first record, for `flush`. */
  readonly firstRecordNumber: number;
  readonly deliveries: Delivery[] = [];
  readonly tags: number[] = [];
  /** What is needed to partition a record again, at its index. Nothing for the default partitioner. */
  origins: (Origin | undefined)[] = [];
  /** The part of the producer's buffer that its records take. */
  bufferBytes = 0;
  state: BatchState = 'waiting';
  closed = false;
  /** Where the log must end for it to be written; -1: anywhere. */
  expectedEndOffset = -1;
  attempts = 0;
  /** The number of latest attempts in a row that went to the same node, `sentTo`. */
  attemptsThere = 0;
  /** An attempt may have been written although no answer said so. */
  maybeWritten = false;
  /** Its records have failed, but the batch keeps its place in the sequence (rule 4 of `sender.ts`). */
  expired = false;
  /** No earlier batch was unsettled when this one was last sent, so a broker's verdict on it is final. */
  sentAsFirst = false;
  sentTo = -1;
  sentAtMs = -1;
  requestId = -1;
  baseSequence = -1;
  /** Counts the batches of a partition in the order of their sequence numbers, without wrapping. */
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
    this.#builder = new RecordBatchBuilder({ ...format, sizeBytesMax, sizeBytesHint });
  }

  get count(): number {
    return this.#builder.count;
  }

  /** The size before compression, until `bytes` has made the batch final; then the size as it is sent. */
  get sizeBytes(): number {
    return this.#bytes?.length ?? this.#builder.sizeBytes;
  }

  /** The size before compression. */
  get plainBytes(): number {
    return this.#builder.sizeBytes;
  }

  tryAppend(record: RecordInput, delivery: Delivery, tag: number, bufferBytes: number): boolean {
    if (this.closed || !this.#builder.tryAppend(record)) return false;
    this.deliveries.push(delivery);
    this.tags.push(tag);
    this.bufferBytes += bufferBytes;
    return true;
  }

  get isSealed(): boolean {
    return this.#bytes !== undefined;
  }

  /** Returns the finished batch, which takes no more records. */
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
   * Writes the producer's identity and the sequence number into the batch. A batch that was sent before is
   * copied first, because a dying connection may still hold its bytes.
   */
  stamp(producerId: number, producerEpoch: number, baseSequence: number): void {
    const bytes = this.attempts > 0 ? this.bytes().slice() : this.bytes();
    stampProducer(bytes, 0, { producerId, producerEpoch, baseSequence });
    this.#bytes = bytes;
    this.baseSequence = baseSequence;
  }
}

/**
 * Returns the records of a sealed batch, in order, as two batches of about the same number, which are not
 * numbered yet.
 */
export function halvesOf(batch: ProducerBatch, format?: BatchFormat): [ProducerBatch, ProducerBatch] {
  const { topic, partition, createdAtMs, firstRecordNumber, bufferBytes, deliveries, tags, lastError } =
    batch;
  const records = batch.records();
  const middle = Math.ceil(records.length / 2);
  const half = (from: number, to: number): ProducerBatch => {
    const made = new ProducerBatch(
      topic,
      partition,
      createdAtMs,
      Number.MAX_SAFE_INTEGER,
      // For the second half this is a lower bound: `flush` may wait for it a little longer than it needs to.
      firstRecordNumber,
      format,
    );
    for (let i = from; i < to; i++) {
      const [record, delivery, tag] = [records[i], deliveries[i], tags[i]];
      if (record === undefined || delivery === undefined || tag === undefined)
        throw new Error('a batch lost records');
      made.tryAppend(record, delivery, tag, Math.round(bufferBytes / records.length));
    }
    made.origins = batch.origins.slice(from, to);
    made.state = 'retry';
    made.lastError = lastError;
    return made;
  };
  const halves: [ProducerBatch, ProducerBatch] = [half(0, middle), half(middle, records.length)];
  // The second half takes the remainder, so that the sum is exact in spite of rounding.
  halves[1].bufferBytes = bufferBytes - halves[0].bufferBytes;
  return halves;
}

/** The unsettled batches of one partition, and the producer's identity there. */
export class PartitionQueue {
  readonly topic: string;
  readonly partition: number;
  /** Not sent yet, oldest first. */
  readonly waiting: ProducerBatch[] = [];
  /** Sent and not settled, in the order of their sequence numbers. */
  readonly inFlight: ProducerBatch[] = [];
  /** After a failure, nothing is sent to `blockedNode` before this time. */
  blockedUntilMs = 0;
  /** The size of its last batch before compression. The next one is expected to be about as large. */
  lastPlainBytes = 0;
  blockedNode = -1;
  /** Once its oldest batch has waited this long, the reason is reported (see `long-waits.ts`). 0 until the first look. */
  patienceMs = 0;
  /** The failure of `blockedNode` suggests that another node leads soon, if not already. */
  seeksLeader = false;
  /** -1 until the first batch is numbered. */
  producerId = -1;
  producerEpoch = -1;
  nextSequence = 0;
  nextOrdinal = 0;
  /** The highest ordinal that was acknowledged. */
  ackedOrdinal = -1;
  /** The sequence has a hole, so a new epoch begins once every request is answered. */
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
  /** The partitions that hold any batch. */
  readonly active = new Set<PartitionQueue>();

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
  ): 'appended' | 'filled' | 'refused' {
    const { waiting } = this.queue(topic, partition);
    const open = waiting[waiting.length - 1];
    if (open === undefined || !open.tryAppend(record, delivery, tag, bufferBytes)) return 'refused';
    return open.plainBytes >= this.plainBytesMax(topic) ? 'filled' : 'appended';
  }

  /** Begins a new batch with a record that `append` refused. */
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
      this.plainBytesMax(topic),
      recordNumber,
      this.#format,
      last?.plainBytes ?? queue.lastPlainBytes,
    );
    if (!batch.tryAppend(record, delivery, tag, bufferBytes)) throw new Error('a new batch refused a record');
    batch.expectedEndOffset = expectedEndOffset;
    batch.closed = expectedEndOffset >= 0;
    queue.waiting.push(batch);
    this.active.add(queue);
  }

  /** Notes the origin of the record that was last added to this partition. */
  setOrigin(topic: string, partition: number, origin: Origin): void {
    const batch = this.queue(topic, partition).waiting.at(-1) as ProducerBatch;
    batch.origins[batch.count - 1] = origin;
  }

  /**
   * Removes the partitions of a topic with their sequence numbers, and returns the batches whose records are not
   * settled, oldest first. Responses about those batches are ignored from now on.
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
    return batch.closed || batch.plainBytes >= this.plainBytesMax(batch.topic);
  }

  /** Ends a batch, compresses it, and learns from that how far the next one can be filled. */
  seal(batch: ProducerBatch): void {
    if (batch.isSealed) return;
    const { length } = batch.bytes();
    this.queue(batch.topic, batch.partition).lastPlainBytes = batch.plainBytes;
    this.#ratio?.observe(batch.topic, length / batch.plainBytes);
  }

  /** Returns how many bytes of records make a batch of about `batchBytes` once it is compressed. */
  plainBytesMax(topic: string): number {
    return this.#ratio === undefined ? this.#batchBytes : this.#ratio.plainBytes(topic, this.#batchBytes);
  }

  /** Returns the number of batches of a partition that are not settled. */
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
