/**
 * Decodes record batches into objects, for clients and tools. Keys and values are views of the batch, never copies.
 * The broker does not use this file: see `record-cursor.ts`.
 */

import { registerTwin } from '../../platform/process/twin-classes.ts';
import { readUtf8 } from '../bytes/utf8.ts';
import type { Decompressor } from '../codecs/decompression.ts';
import { KafkaError } from '../errors/errors.ts';
import { lastOffsetOf, type RecordBatchHeader, readBatchHeader } from './record-batch.ts';
import type { RecordHeader } from './record-batch-builder.ts';
import { RecordCursor } from './record-cursor.ts';

export interface RecordData {
  readonly offset: number;
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
}

/**
 * Limits on the number of records and headers in a batch, which bound the memory needed to decode it. A
 * record or header can be a few bytes on the wire but up to 300 bytes as an object.
 */
export interface DecodeLimits {
  readonly batchRecordsMax: number;
  /** The maximum total number of record headers in a batch. */
  readonly batchHeadersMax: number;
}

/**
 * The default limits per batch. One million records is also the largest `batch.num.messages` that librdkafka
 * allows.
 */
export const DEFAULT_DECODE_LIMITS: DecodeLimits = { batchRecordsMax: 1_000_000, batchHeadersMax: 1_000_000 };

/** A batch exceeds the reader's limit on records or headers. Fetching it again does not help. */
export class BatchLimitError extends KafkaError {
  /** The exceeded limit: `batchRecordsMax` or `batchHeadersMax`. */
  readonly limit: keyof DecodeLimits;
  /** The first offset of the batch. */
  readonly baseOffset: number;
  /** The last offset of the batch. */
  readonly lastOffset: number;
  override readonly advice: string;

  constructor(header: RecordBatchHeader, limit: keyof DecodeLimits, limits: DecodeLimits) {
    const lastOffset = lastOffsetOf(header);
    const counted = limit === 'batchRecordsMax' ? 'records' : 'headers';
    super(
      'MESSAGE_TOO_LARGE',
      `the batch at offsets ${header.baseOffset} to ${lastOffset} has more than ${limits[limit]} ${counted} (${limit})`,
    );
    this.limit = limit;
    this.baseOffset = header.baseOffset;
    this.lastOffset = lastOffset;
    this.advice = `Seek to offset ${lastOffset + 1} to skip the batch.`;
  }
}
registerTwin('BatchLimitError', BatchLimitError);

const NO_HEADERS: readonly RecordHeader[] = [];

/**
 * Decodes all records of one batch into an array. It does not reuse `iterateRecords`, because a generator
 * would slow down this hot path of the consumer.
 */
export function decodeRecords(batch: Uint8Array, limits = DEFAULT_DECODE_LIMITS): RecordData[] {
  const decoder = new RecordDecoder(batch, limits);
  const records: RecordData[] = [];
  for (let record = decoder.next(); record !== undefined; record = decoder.next()) records.push(record);
  return records;
}

/**
 * Lazily decodes the records of the first batch in `batch`. The CRC is not checked: see `verifyBatch`. Throws
 * a `RecordBatchError`, a `BatchLimitError`, or `UNSUPPORTED_COMPRESSION_TYPE` if the codec is not loaded.
 */
export function* iterateRecords(batch: Uint8Array): Generator<RecordData, void, undefined> {
  const decoder = new RecordDecoder(batch, DEFAULT_DECODE_LIMITS);
  for (let record = decoder.next(); record !== undefined; record = decoder.next()) yield record;
}

/** Decodes the records of one batch, one at a time. */
export class RecordDecoder {
  readonly #cursor: RecordCursor;
  readonly #limits: DecodeLimits;
  #headerCount = 0;

  constructor(batch: Uint8Array, limits: DecodeLimits, decompressor?: Decompressor) {
    const header = readBatchHeader(batch);
    this.#cursor = new RecordCursor(batch, header, decompressor);
    this.#limits = limits;
    if (header.recordCount > limits.batchRecordsMax)
      throw new BatchLimitError(header, 'batchRecordsMax', limits);
  }

  next(): RecordData | undefined {
    const cursor = this.#cursor;
    if (!cursor.next()) return undefined;
    const { bytes } = cursor;
    if (cursor.headerCount === 0) cursor.readHeaders();
    return {
      offset: cursor.offset,
      timestamp: cursor.timestamp,
      key: cursor.hasKey ? bytes.subarray(cursor.keyStart, cursor.keyEnd) : null,
      value: cursor.hasValue ? bytes.subarray(cursor.valueStart, cursor.valueEnd) : null,
      headers: cursor.headerCount === 0 ? NO_HEADERS : this.#headers(),
    };
  }

  #headers(): RecordHeader[] {
    const { bytes, header, headerCount } = this.#cursor;
    this.#headerCount += headerCount;
    if (this.#headerCount > this.#limits.batchHeadersMax)
      throw new BatchLimitError(header, 'batchHeadersMax', this.#limits);
    const headers: RecordHeader[] = [];
    this.#cursor.readHeaders((keyStart, keyEnd, valueStart, valueEnd) => {
      const value = valueStart < 0 ? null : bytes.subarray(valueStart, valueEnd);
      headers.push({ key: readUtf8(bytes, keyStart, keyEnd), value });
    });
    return headers;
  }
}
