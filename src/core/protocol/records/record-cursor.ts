/**
 * Parses the records in a batch without allocating objects: it exposes only byte positions and numbers.
 * Objects could exhaust the heap, since a gzip batch of 58 kB can hold 30 million record headers. The broker
 * uses the cursor directly, and `record-decoder.ts` builds objects from it for clients.
 */

import { VarintReader } from '../bytes/varint.ts';
import { COMPRESSION } from '../codecs/compression.ts';
import { type Decompressor, decompress } from '../codecs/decompression.ts';
import {
  ATTRIBUTE,
  RECORD_BATCH_HEADER_BYTES,
  RECORD_BATCH_MAGIC,
  RECORD_BYTES_MIN,
  RecordBatchError,
  type RecordBatchHeader,
} from './record-batch.ts';

/** The size of the smallest record header, which has an empty key and no value. */
const HEADER_BYTES_MIN = 2;
const NULL_LENGTH = -1;

export class RecordCursor {
  readonly header: RecordBatchHeader;
  /** The decompressed records. All positions refer to this array. */
  readonly bytes: Uint8Array;
  readonly #reader: VarintReader;
  readonly #endOfBatch: number;
  #recordsLeft: number;
  timestampDelta = 0;
  offsetDelta = 0;
  hasKey = false;
  keyStart = 0;
  keyEnd = 0;
  hasValue = false;
  valueStart = 0;
  valueEnd = 0;
  headerCount = 0;
  /**
   * The position of the key's length prefix. The bytes from here to `end` can be copied unchanged into
   * another batch.
   */
  start = 0;
  end: number;

  /**
   * Opens a batch for iteration, without checking its CRC (see `verifyBatch`). The constructor and the
   * methods throw `RecordBatchError` for malformed bytes. The constructor throws
   * `UNSUPPORTED_COMPRESSION_TYPE` if the codec is not loaded.
   */
  constructor(batch: Uint8Array, header: RecordBatchHeader, decompressor: Decompressor = decompress) {
    const reader = openRecords(batch, header, decompressor);
    const { recordCount } = header;
    if (recordCount < 0 || recordCount > reader.remaining / RECORD_BYTES_MIN)
      throw corrupt(`${recordCount} records cannot be in ${reader.remaining} bytes`);
    this.header = header;
    this.bytes = reader.bytes;
    this.#reader = reader;
    this.#endOfBatch = reader.end;
    this.#recordsLeft = recordCount;
    this.end = reader.position;
  }

  get offset(): number {
    return this.header.baseOffset + this.offsetDelta;
  }

  /** The timestamp that the producer wrote. */
  get createTimestamp(): number {
    return this.header.baseTimestamp + this.timestampDelta;
  }

  /** The timestamp that consumers see: the log append time if the batch uses it, otherwise the create time. */
  get timestamp(): number {
    const { attributes, maxTimestamp } = this.header;
    return (attributes & ATTRIBUTE.logAppendTime) === 0 ? this.createTimestamp : maxTimestamp;
  }

  /** Moves to the next record, in constant time: its headers are not read. Returns false after the last record. */
  next(): boolean {
    const reader = this.#reader;
    reader.position = this.end;
    reader.end = this.#endOfBatch;
    if (this.#recordsLeft === 0) {
      if (reader.remaining > 0) throw corrupt(`${reader.remaining} bytes remain after the last record`);
      return false;
    }
    this.#recordsLeft--;
    const recordBytes = reader.varint();
    if (recordBytes < 0 || recordBytes > reader.remaining)
      throw corrupt(`a record of ${recordBytes} bytes where ${reader.remaining} remain`);
    this.end = reader.position + recordBytes;
    reader.end = this.end;
    reader.byte(); // Record attributes (unused).
    this.timestampDelta = reader.varlong();
    this.offsetDelta = reader.varint();
    if (this.offsetDelta < 0 || this.offsetDelta > this.header.lastOffsetDelta)
      throw corrupt(`a record at +${this.offsetDelta}, but the last is at +${this.header.lastOffsetDelta}`);
    this.start = reader.position;
    const keyBytes = skipField(reader);
    this.hasKey = keyBytes !== NULL_LENGTH;
    this.keyEnd = reader.position;
    this.keyStart = this.keyEnd - Math.max(keyBytes, 0);
    const valueBytes = skipField(reader);
    this.hasValue = valueBytes !== NULL_LENGTH;
    this.valueEnd = reader.position;
    this.valueStart = this.valueEnd - Math.max(valueBytes, 0);
    this.headerCount = reader.varint();
    if (this.headerCount < 0 || this.headerCount * HEADER_BYTES_MIN > reader.remaining)
      throw corrupt(`${this.headerCount} headers cannot be in ${reader.remaining} bytes`);
    return true;
  }

  /**
   * Checks the headers of the current record, and that the record ends with them. Call it at most once per record.
   * `visit` receives the positions of each header; both positions of a null value are -1.
   */
  readHeaders(
    visit?: (keyStart: number, keyEnd: number, valueStart: number, valueEnd: number) => void,
  ): void {
    const reader = this.#reader;
    for (let left = this.headerCount; left > 0; left--) {
      const keyBytes = skipField(reader);
      if (keyBytes === NULL_LENGTH) throw corrupt('a header without a key');
      const keyEnd = reader.position;
      const valueBytes = skipField(reader);
      if (visit === undefined) continue;
      if (valueBytes === NULL_LENGTH) visit(keyEnd - keyBytes, keyEnd, -1, -1);
      else visit(keyEnd - keyBytes, keyEnd, reader.position - valueBytes, reader.position);
    }
    if (reader.remaining > 0) throw corrupt(`a record's fields end ${reader.remaining} bytes early`);
  }
}

/** Skips a length-prefixed field and returns its length. */
function skipField(reader: VarintReader): number {
  const length = reader.varint();
  if (length === NULL_LENGTH) return length;
  if (length < 0 || length > reader.remaining)
    throw corrupt(`a length of ${length} bytes where ${reader.remaining} remain`);
  reader.position += length;
  return length;
}

function openRecords(batch: Uint8Array, header: RecordBatchHeader, decompressor: Decompressor): VarintReader {
  const { sizeBytes, magic, attributes } = header;
  if (magic !== RECORD_BATCH_MAGIC) throw corrupt(`record format ${magic} is not supported`);
  if (sizeBytes > batch.length)
    throw new RecordBatchError('truncated', `a batch of ${sizeBytes} bytes is truncated to ${batch.length}`);
  const compression = attributes & ATTRIBUTE.compressionMask;
  if (compression === COMPRESSION.none) return new VarintReader(batch, RECORD_BATCH_HEADER_BYTES, sizeBytes);
  const records = decompressor(compression, batch.subarray(RECORD_BATCH_HEADER_BYTES, sizeBytes));
  return new VarintReader(records, 0, records.length);
}

function corrupt(message: string): RecordBatchError {
  return new RecordBatchError('corrupt', message);
}
