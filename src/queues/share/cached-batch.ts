/** A record batch that a share partition has read. Its records are parsed only if the header is not enough. */

import { writeInt16, writeInt32 } from '../../core/protocol/bytes/bytes.ts';
import { crc32c } from '../../core/protocol/bytes/crc32c.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { decompress, decompressIfCheap } from '../../core/protocol/codecs/decompression.ts';
import { keyHashOf } from '../../core/protocol/keys/key-hash.ts';
import {
  ATTRIBUTE,
  FIELD,
  lastOffsetOf,
  RECORD_BATCH_HEADER_BYTES,
  RecordBatchError,
  type RecordBatchHeader,
} from '../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import type { OffsetRange } from '../metadata/share-ranges.ts';
import { ATTEMPTS_HEADER } from '../protocol/delay-headers.ts';
import { NO_KEY, sizeOf } from './range-list.ts';
import type { Run } from './selection.ts';

/** Determines what a share partition needs to know about each record. */
export interface ReadRules {
  readonly isReadCommitted: boolean;
  readonly isOrdered: boolean;
  /** True if the keys take turns. */
  readonly isFair: boolean;
  /** True on a queue's own topic, where records come back from the delay topic with their attempts. */
  readonly isQueue: boolean;
}

/** One array element per record. */
interface RecordIndex {
  readonly bytes: Uint8Array;
  readonly offsetDeltas: Int32Array;
  /** The position of each record in `bytes`, and finally the end of the last one. */
  readonly positions: Int32Array;
  readonly keys: Float64Array | undefined;
  readonly attempts: Int16Array | undefined;
}

const INDEX_BYTES_PER_RECORD = 18;
/** A batch up to this size is always sent whole. */
const SMALL_BATCH_BYTES = 512;

export class CachedBatch implements OffsetRange {
  readonly firstOffset: number;
  readonly lastOffset: number;
  /** True if the group receives none of the batch's records. */
  readonly isSkipped: boolean;
  #bytes: Uint8Array;
  readonly #header: RecordBatchHeader;
  readonly #rules: ReadRules;
  readonly #onGrown: (bytes: number) => void;
  #index: RecordIndex | undefined;
  #isTrimmable: boolean;

  /** `onGrown` is called with the memory that parsing the records has allocated. */
  constructor(
    bytes: Uint8Array,
    header: RecordBatchHeader,
    isAborted: boolean,
    rules: ReadRules,
    onGrown: (bytes: number) => void,
  ) {
    this.firstOffset = header.baseOffset;
    this.lastOffset = lastOffsetOf(header);
    this.isSkipped = isAborted || header.recordCount === 0 || (header.attributes & ATTRIBUTE.control) !== 0;
    this.#bytes = bytes;
    this.#header = header;
    this.#rules = rules;
    this.#onGrown = onGrown;
    this.#isTrimmable = bytes.length > SMALL_BATCH_BYTES;
  }

  /** The size of the whole batch. */
  get sizeBytes(): number {
    return this.#bytes.length;
  }

  /** The newest timestamp in the batch. */
  get timestamp(): number {
    return this.#header.maxTimestamp;
  }

  /** Copies the batch out of a larger buffer, so that it retains only `sizeBytes`. Call it before reading records. */
  detach(): void {
    if (this.#bytes.buffer.byteLength > this.sizeBytes) this.#bytes = new Uint8Array(this.#bytes);
  }

  /** Returns a cursor before the first record. */
  cursor(): RecordCursor {
    return new RecordCursor(this.#bytes, this.#header, decompress);
  }

  /** Returns the run that starts at `offset`. */
  runAt(offset: number): Run {
    const hasHoles = this.#header.recordCount < sizeOf(this);
    if (this.isSkipped || !(hasHoles || this.#needsKeys() || this.#mayHaveAttempts()))
      return { lastOffset: this.lastOffset, hasRecords: !this.isSkipped, key: NO_KEY, attempts: 0 };
    const { offsetDeltas, keys, attempts } = this.#indexed(decompress);
    const delta = offset - this.firstOffset;
    const first = lowerBound(offsetDeltas, delta);
    if (offsetDeltas[first] !== delta) {
      const lastOffset = this.firstOffset + (offsetDeltas[first] ?? sizeOf(this)) - 1;
      return { lastOffset, hasRecords: false, key: NO_KEY, attempts: 0 };
    }
    let count = 1;
    while (
      offsetDeltas[first + count] === delta + count &&
      keys?.[first + count] === keys?.[first] &&
      attempts?.[first + count] === attempts?.[first]
    )
      count++;
    const key = keys?.[first] ?? NO_KEY;
    return { lastOffset: offset + count - 1, hasRecords: true, key, attempts: attempts?.[first] ?? 0 };
  }

  /**
   * Returns a batch that contains the given records. If they are at most half of this batch, it is an
   * uncompressed copy without the other records, which clients read like a compacted batch.
   */
  containing(ranges: readonly OffsetRange[]): Uint8Array {
    const wanted = ranges.reduce((sum, range) => sum + sizeOf(range), 0);
    if (!this.#isTrimmable || wanted * 2 > this.#header.recordCount) return this.#bytes;
    try {
      return this.#trimmed(this.#indexed(decompressIfCheap), ranges);
    } catch (error) {
      if (!(error instanceof RecordBatchError)) throw error;
      this.#isTrimmable = false;
      return this.#bytes;
    }
  }

  #trimmed({ bytes, offsetDeltas, positions }: RecordIndex, ranges: readonly OffsetRange[]): Uint8Array {
    let recordCount = 0;
    const parts = [this.#bytes.subarray(0, RECORD_BATCH_HEADER_BYTES)];
    for (const { firstOffset, lastOffset } of ranges) {
      const from = lowerBound(offsetDeltas, firstOffset - this.firstOffset);
      const to = lowerBound(offsetDeltas, lastOffset + 1 - this.firstOffset);
      recordCount += to - from;
      parts.push(bytes.subarray(positions[from], positions[to]));
    }
    const sizeBytes = parts.reduce((sum, part) => sum + part.length, 0);
    if (sizeBytes >= this.#bytes.length) return this.#bytes;
    const batch = new Uint8Array(sizeBytes);
    let position = 0;
    for (const part of parts) {
      batch.set(part, position);
      position += part.length;
    }
    writeInt32(batch, FIELD.length, sizeBytes - FIELD.partitionLeaderEpoch);
    writeInt16(batch, FIELD.attributes, this.#header.attributes & ~ATTRIBUTE.compressionMask);
    writeInt32(batch, FIELD.recordCount, recordCount);
    writeInt32(batch, FIELD.crc, crc32c(batch, FIELD.attributes));
    return batch;
  }

  #needsKeys(): boolean {
    return this.#rules.isOrdered || this.#rules.isFair;
  }

  /** The scheduler moves records in transactions, so other batches need not be searched for the header. */
  #mayHaveAttempts(): boolean {
    return this.#rules.isQueue && (this.#header.attributes & ATTRIBUTE.transactional) !== 0;
  }

  #indexed(decompressor: typeof decompress): RecordIndex {
    if (this.#index) return this.#index;
    const cursor = new RecordCursor(this.#bytes, this.#header, decompressor);
    const { bytes } = cursor;
    const { recordCount } = this.#header;
    const offsetDeltas = new Int32Array(recordCount);
    const positions = new Int32Array(recordCount + 1);
    const keys = this.#needsKeys() ? new Float64Array(recordCount) : undefined;
    const attempts = this.#mayHaveAttempts() ? new Int16Array(recordCount) : undefined;
    positions[0] = cursor.end;
    for (let i = 0; cursor.next(); i++) {
      offsetDeltas[i] = cursor.offsetDelta;
      positions[i + 1] = cursor.end;
      if (keys) keys[i] = cursor.hasKey ? keyHashOf(bytes, cursor.keyStart, cursor.keyEnd) : NO_KEY;
      if (attempts) attempts[i] = attemptsOf(cursor);
    }
    this.#index = { bytes, offsetDeltas, positions, keys, attempts };
    this.#onGrown(recordCount * INDEX_BYTES_PER_RECORD + (bytes === this.#bytes ? 0 : bytes.length));
    return this.#index;
  }
}

function attemptsOf(cursor: RecordCursor): number {
  let attempts = 0;
  cursor.readHeaders((keyStart, keyEnd, valueStart, valueEnd) => {
    if (keyEnd - keyStart !== ATTEMPTS_HEADER.length || valueStart < 0) return;
    if (readUtf8(cursor.bytes, keyStart, keyEnd) !== ATTEMPTS_HEADER) return;
    const text = readUtf8(cursor.bytes, valueStart, valueEnd);
    if (/^\d{1,4}$/.test(text)) attempts = Number(text);
  });
  return attempts;
}

/** Returns the index of the first element that is at least `value`. */
function lowerBound(sorted: Int32Array, value: number): number {
  if (sorted[value] === value) return value;
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((sorted[middle] as number) < value) low = middle + 1;
    else high = middle;
  }
  return low;
}
