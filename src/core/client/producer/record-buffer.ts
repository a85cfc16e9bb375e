/**
 * Accounts for the producer's buffer memory. Records wait for space in a FIFO queue with size and time
 * limits.
 */

import type { RecordInput } from '../../protocol/records/record-batch-builder.ts';
import type { ClientRuntime } from '../cluster/rpc.ts';
import { ClientError } from '../errors.ts';
import { Alarm } from '../waiting.ts';
import type { Delivery, ProducerBatch } from './accumulator.ts';
import type { ProducerLimits } from './options.ts';
import type { ProducerRecord } from './record.ts';
import type { RecordSerializer } from './record-serializer.ts';

/** The estimated memory overhead of a record: its promise and its bookkeeping in the batch. */
const RECORD_OVERHEAD_BYTES = 64;

/**
 * A serialized record that is not yet in a batch.
 *
 * This is a class to keep garbage collection cheap. With an object literal, once many entries had been
 * long-lived, V8 would allocate all later ones in the old generation (pretenuring). Most entries are
 * short-lived, but their records would then stay in memory until a major collection.
 */
export class Entry<K, V> {
  readonly topic: string;
  /** The partition that the application specified, or undefined to let the partitioner choose. */
  readonly partition: number | undefined;
  /** The record as passed to `send`. */
  source: ProducerRecord<K, V>;
  /** Set if a custom partitioner will read `source`. */
  serializer: RecordSerializer<K, V> | undefined;
  /** Returns `source` with its key and value as they were at the call. Set by `copyRecord` if `serializer` is. */
  heldSource: (() => ProducerRecord<K, V>) | undefined;
  /** The serialized record. */
  record: RecordInput;
  /** True once `copyRecord` has replaced `source` and `record` with private copies. */
  isCopied = false;
  readonly delivery: Delivery;
  readonly tag: number;
  readonly bufferBytes: number;
  /** The position of this record among all records of the producer, used by `flush`. */
  readonly number: number;
  /** The deadline (monotonic) for getting buffer space, or 0 if the record was never queued. */
  waitUntilMs = 0;

  constructor(
    source: ProducerRecord<K, V>,
    record: RecordInput,
    delivery: Delivery,
    tag: number,
    bufferBytes: number,
    number: number,
  ) {
    this.topic = source.topic;
    this.partition = source.partition;
    this.source = source;
    this.record = record;
    this.delivery = delivery;
    this.tag = tag;
    this.bufferBytes = bufferBytes;
    this.number = number;
  }
}

/**
 * Decodes a batch into individual records for repartitioning, and divides its reserved buffer space among
 * them.
 */
export function entriesOf<K, V>(batch: ProducerBatch): Entry<K, V>[] {
  const { topic, partition, origins, deliveries, tags, expectedEndOffset, firstRecordNumber } = batch;
  const share = Math.floor(batch.bufferBytes / batch.count);
  const unnamed: ProducerRecord<K, V> = { topic, value: null };
  const named = { ...unnamed, partition, ...(expectedEndOffset >= 0 && { expectedEndOffset }) };
  return batch.records().map((record, i) => {
    const origin = origins[i] ?? unnamed;
    const source = origin === 'named' ? named : (origin as ProducerRecord<K, V>);
    const bufferBytes = i === 0 ? batch.bufferBytes - share * (batch.count - 1) : share;
    return new Entry(
      source,
      record,
      deliveries[i] as Delivery,
      tags[i] as number,
      bufferBytes,
      firstRecordNumber,
    );
  });
}

/** The parts of the producer that the buffer uses. */
interface BufferOwner<K, V> {
  /** Called when a queued record has been given buffer space. */
  admit(entry: Entry<K, V>): void;
  onExpired(): void;
  /** Returns the reason why the buffer stays full, if one is known. */
  whyFull(): Error | undefined;
}

export class RecordBuffer<K, V> {
  readonly #bytesMax: number;
  readonly #maxBlockMs: number;
  readonly #runtime: ClientRuntime;
  readonly #owner: BufferOwner<K, V>;
  readonly #waitQueue: Entry<K, V>[] = [];
  readonly #alarm: Alarm;
  #readyWaiters: (() => void)[] = [];
  /** The total sizes of the admitted records and of the records queued for space. */
  #usedBytes = 0;
  #queuedBytes = 0;

  constructor(
    { bufferBytesMax, maxBlockMs }: ProducerLimits,
    runtime: ClientRuntime,
    owner: BufferOwner<K, V>,
  ) {
    this.#bytesMax = bufferBytesMax;
    this.#maxBlockMs = maxBlockMs;
    this.#runtime = runtime;
    this.#owner = owner;
    this.#alarm = new Alarm(runtime, () => this.#expire());
  }

  get bytes(): number {
    return this.#usedBytes + this.#queuedBytes;
  }

  get hasRoom(): boolean {
    return this.#waitQueue.length === 0 && this.#usedBytes < this.#bytesMax;
  }

  /** Resolves as soon as the buffer has free space and no record is queued for it. */
  ready(): Promise<void> {
    return new Promise((resolve) => {
      this.#readyWaiters.push(resolve);
    });
  }

  /**
   * The position in `send` order (`Entry.number`) of the first record that is waiting for buffer space, or
   * infinity if there is none.
   */
  get firstNumber(): number {
    return this.#waitQueue[0]?.number ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Reserves space for a record and returns true. Otherwise queues the record, or fails it if the queue is
   * full.
   */
  take(entry: Entry<K, V>): boolean {
    if (this.#waitQueue.length === 0 && this.#fits(entry)) {
      this.#usedBytes += entry.bufferBytes;
      return true;
    }
    if (this.#queuedBytes + entry.bufferBytes > this.#bytesMax && this.#waitQueue.length > 0) {
      failExhausted(
        entry,
        `the buffer of ${this.#bytesMax} bytes and its wait queue are full: await ready() before send()`,
      );
      return false;
    }
    copyRecord(entry);
    this.#queuedBytes += entry.bufferBytes;
    entry.waitUntilMs = this.#runtime.clock.monotonicMs() + this.#maxBlockMs;
    this.#waitQueue.push(entry);
    this.#setAlarm();
    return false;
  }

  /** Frees buffer space. Queued records are not admitted until `advance` is called. */
  release(bufferBytes: number): void {
    this.#usedBytes -= bufferBytes;
  }

  /** Admits queued records, in order, while they fit. */
  advance(): void {
    let admitted = 0;
    for (const entry of this.#waitQueue) {
      if (!this.#fits(entry)) break;
      admitted++;
      this.#queuedBytes -= entry.bufferBytes;
      this.#usedBytes += entry.bufferBytes;
      this.#owner.admit(entry);
    }
    if (admitted > 0) {
      this.#waitQueue.splice(0, admitted);
      this.#setAlarm();
    }
    if (this.#readyWaiters.length > 0 && this.hasRoom)
      for (const resolve of this.#readyWaiters.splice(0)) resolve();
  }

  /** Removes and returns all queued records. */
  clear(): Entry<K, V>[] {
    this.#alarm.clear();
    this.#queuedBytes = 0;
    return this.#waitQueue.splice(0);
  }

  /**
   * Returns true if the buffer has room for the record. An empty buffer accepts any size, because a record
   * larger than the buffer could otherwise never be sent. The broker enforces the record size limit.
   */
  #fits({ bufferBytes }: Entry<K, V>): boolean {
    return this.#usedBytes === 0 || this.#usedBytes + bufferBytes <= this.#bytesMax;
  }

  #setAlarm(): void {
    this.#alarm.set(this.#waitQueue[0]?.waitUntilMs ?? Number.POSITIVE_INFINITY);
  }

  #expire(): void {
    const nowMs = this.#runtime.clock.monotonicMs();
    const cause = this.#owner.whyFull();
    const reason = cause === undefined ? '' : `: ${cause.message}`;
    for (let first = this.#waitQueue[0]; first && first.waitUntilMs <= nowMs; first = this.#waitQueue[0]) {
      this.#waitQueue.shift();
      this.#queuedBytes -= first.bufferBytes;
      failExhausted(first, `no buffer space became free in time (maxBlockMs)${reason}`, cause);
    }
    this.#setAlarm();
    this.#owner.onExpired();
  }
}

/**
 * Copies a record that cannot be appended to a batch before `send` returns, because the application may then
 * reuse its buffers.
 */
export function copyRecord<K, V>(entry: Entry<K, V>): void {
  if (entry.isCopied) return;
  const { timestamp, key, value, headers = [] } = entry.record;
  const copy = (bytes: Uint8Array | null) => bytes && new Uint8Array(bytes);
  entry.record = {
    timestamp,
    key: copy(key),
    value: copy(value),
    headers: headers.map((header) => ({ key: header.key, value: copy(header.value) })),
  };
  const { source, topic, partition } = entry;
  entry.heldSource = entry.serializer?.holdSource(source);
  // The properties of a record that is a class instance may be getters.
  entry.source = {
    ...source,
    topic,
    partition,
    expectedEndOffset: source.expectedEndOffset,
  } as typeof source;
  entry.isCopied = true;
}

function failExhausted(
  { delivery, tag }: Pick<Entry<never, never>, 'delivery' | 'tag'>,
  message: string,
  cause?: Error,
): void {
  delivery.failed(
    tag,
    new ClientError('BUFFER_EXHAUSTED', message, { retriable: true, ...(cause && { cause }) }),
  );
}

/** Returns the number of bytes that a record occupies in the producer's buffer. */
export function bufferBytesOf({ key, value, headers }: RecordInput): number {
  let bytes = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0);
  for (const header of headers ?? []) bytes += header.key.length * 3 + (header.value?.length ?? 0);
  return bytes;
}
