/**
 * The sparse index of one segment, in typed arrays. About every `intervalBytes`, it records a batch's offset
 * and file position and the largest timestamp before that batch. The index is only a hint: readers validate
 * the batch at the position, and a scan can rebuild the index.
 */

import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import { hasCodec, loadCodec } from '../../../protocol/codecs/compression.ts';
import { decompressIfCheap } from '../../../protocol/codecs/decompression.ts';
import {
  compressionOf,
  lastOffsetOf,
  type RecordBatchHeader,
} from '../../../protocol/records/record-batch.ts';
import { RecordCursor } from '../../../protocol/records/record-cursor.ts';

export interface IndexedBatch {
  readonly baseOffset: number;
  readonly lastOffset: number;
  readonly sizeBytes: number;
  readonly maxTimestamp: number;
}

export interface IndexEntry {
  readonly offset: number;
  readonly position: number;
}

/** The contents of the two files of an index. */
export interface EncodedIndex {
  readonly offsets: Uint8Array;
  readonly timestamps: Uint8Array;
}

const OFFSET_ENTRY_BYTES = 8;
const TIME_ENTRY_BYTES = 12;
/** An index file's trailer holds the segment's end offset, size and max timestamp, followed by a checksum. */
const TRAILER_BYTES = 8 + 8 + 8 + 4;
const FIRST_CAPACITY = 16;

export class SegmentIndex {
  readonly baseOffset: number;
  endOffset: number;
  sizeBytes = 0;
  /**
   * The largest timestamp in the segment, or -1 if the segment is empty. After a truncation the value may be
   * too large, but never too small.
   */
  maxTimestamp = -1;
  /**
   * True if this process built the index, false if it was loaded from disk. When an entry leads to an invalid
   * batch, a trusted index means that the segment is corrupt, whereas an untrusted index is replaced and the
   * read retried.
   */
  isTrusted = true;
  readonly #intervalBytes: number;
  #count = 0;
  /** The indexed offsets, relative to the base offset. */
  #offsets = new Uint32Array(0);
  #positions = new Uint32Array(0);
  #timestampsBefore = new Float64Array(0);

  constructor(baseOffset: number, intervalBytes: number) {
    this.baseOffset = baseOffset;
    this.endOffset = baseOffset;
    this.#intervalBytes = intervalBytes;
  }

  get count(): number {
    return this.#count;
  }

  get memoryBytes(): number {
    return this.#offsets.length * 16;
  }

  /** Updates the index for the segment's next batch. Batches must be added in order and without gaps. */
  add(batch: IndexedBatch): void {
    const lastPosition = this.#count === 0 ? 0 : (this.#positions[this.#count - 1] ?? 0);
    if (this.sizeBytes - lastPosition >= this.#intervalBytes) {
      this.#push(batch.baseOffset - this.baseOffset, this.sizeBytes, this.maxTimestamp);
    }
    this.sizeBytes += batch.sizeBytes;
    this.endOffset = batch.lastOffset + 1;
    this.maxTimestamp = Math.max(this.maxTimestamp, batch.maxTimestamp);
  }

  /** The last indexed batch that begins at or before `offset`; the segment's start if there is none. */
  floor(offset: number): IndexEntry {
    return this.#entry(lastBelow(this.#offsets, this.#count, offset - this.baseOffset + 1));
  }

  /** The last indexed batch that begins at or before `position`; the segment's start if there is none. */
  floorByPosition(position: number): IndexEntry {
    return this.#entry(lastBelow(this.#positions, this.#count, Math.floor(position) + 1));
  }

  /**
   * Returns the last index entry at or before `offset`, and the largest timestamp of the batches before that
   * entry (-1 at the start of the segment).
   */
  floorWithTimestamp(offset: number): IndexEntry & { readonly timestampBefore: number } {
    const i = lastBelow(this.#offsets, this.#count, offset - this.baseOffset + 1);
    return { ...this.#entry(i), timestampBefore: i < 0 ? -1 : (this.#timestampsBefore[i] ?? -1) };
  }

  /**
   * Returns the entry from which to scan for the first record at or after `timestamp`. It is the last entry
   * that has only older records before it.
   */
  floorByTimestamp(timestamp: number): IndexEntry {
    return this.#entry(lastBelow(this.#timestampsBefore, this.#count, timestamp));
  }

  /** Removes the entries at and after the batch that starts at `offset` and `position`. */
  truncate(offset: number, position: number): void {
    this.#count = lastBelow(this.#positions, this.#count, position) + 1;
    this.endOffset = offset;
    this.sizeBytes = position;
    if (position === 0) this.maxTimestamp = -1;
  }

  /**
   * Discards all index entries. The reader calls this when it finds a wrong entry. Reads of the existing
   * records then scan from the start of the segment.
   */
  clear(): void {
    this.#count = 0;
    this.isTrusted = true;
  }

  /** Returns a copy with at most `countMax` entries, which are spread evenly over the segment. */
  thinned(countMax: number): SegmentIndex {
    const copy = new SegmentIndex(this.baseOffset, this.#intervalBytes);
    const spacingBytes = this.sizeBytes / countMax;
    let lastPosition = 0;
    for (let i = 0; i < this.#count; i++) {
      const position = this.#positions[i] ?? 0;
      if (position - lastPosition < spacingBytes) continue;
      copy.#push(this.#offsets[i] ?? 0, position, this.#timestampsBefore[i] ?? -1);
      lastPosition = position;
    }
    copy.endOffset = this.endOffset;
    copy.sizeBytes = this.sizeBytes;
    copy.maxTimestamp = this.maxTimestamp;
    return copy;
  }

  encode(): EncodedIndex {
    return { offsets: this.encodeOffsets(), timestamps: this.encodeTimestamps() };
  }

  /** The contents of the `.index` file. */
  encodeOffsets(): Uint8Array {
    const bytes = new Uint8Array(this.#count * OFFSET_ENTRY_BYTES + TRAILER_BYTES);
    const view = new DataView(bytes.buffer);
    for (let i = 0; i < this.#count; i++) {
      view.setUint32(i * OFFSET_ENTRY_BYTES, this.#offsets[i] ?? 0);
      view.setUint32(i * OFFSET_ENTRY_BYTES + 4, this.#positions[i] ?? 0);
    }
    return this.#seal(bytes);
  }

  /** The contents of the `.timeindex` file. */
  encodeTimestamps(): Uint8Array {
    const bytes = new Uint8Array(this.#count * TIME_ENTRY_BYTES + TRAILER_BYTES);
    const view = new DataView(bytes.buffer);
    for (let i = 0; i < this.#count; i++) {
      view.setBigInt64(i * TIME_ENTRY_BYTES, BigInt(this.#timestampsBefore[i] ?? 0));
      view.setUint32(i * TIME_ENTRY_BYTES + 8, this.#offsets[i] ?? 0);
    }
    return this.#seal(bytes);
  }

  /**
   * Decodes a segment's two index files. Returns `undefined` if they are incomplete or corrupt, or do not
   * match the segment's `endOffset` and `sizeBytes`.
   */
  static decode(
    offsets: Uint8Array,
    timestamps: Uint8Array,
    of: { baseOffset: number; endOffset: number; sizeBytes: number; intervalBytes: number },
  ): SegmentIndex | undefined {
    const count = (offsets.length - TRAILER_BYTES) / OFFSET_ENTRY_BYTES;
    if (!Number.isInteger(count) || timestamps.length !== count * TIME_ENTRY_BYTES + TRAILER_BYTES)
      return undefined;
    const trailer = readIndexTrailer(offsets);
    const timeTrailer = readIndexTrailer(timestamps);
    if (trailer === undefined || timeTrailer === undefined) return undefined;
    // Reject the index of a non-empty segment that has no max timestamp, so that it is rebuilt. Older
    // releases stored -1 when batch headers lacked the timestamp, instead of reading it from the records (see
    // `largestTimestamp`).
    if (timeTrailer.maxTimestamp < 0 && of.sizeBytes > 0) return undefined;
    for (const { endOffset, sizeBytes } of [trailer, timeTrailer]) {
      if (endOffset !== of.endOffset || sizeBytes !== of.sizeBytes) return undefined;
    }
    const index = new SegmentIndex(of.baseOffset, of.intervalBytes);
    index.#grow(count);
    const view = viewOf(offsets);
    const timeView = viewOf(timestamps);
    for (let i = 0; i < count; i++) {
      const offset = view.getUint32(i * OFFSET_ENTRY_BYTES);
      const timestamp = Number(timeView.getBigInt64(i * TIME_ENTRY_BYTES));
      index.#push(offset, view.getUint32(i * OFFSET_ENTRY_BYTES + 4), timestamp);
    }
    index.endOffset = of.endOffset;
    index.sizeBytes = of.sizeBytes;
    index.maxTimestamp = timeTrailer.maxTimestamp;
    index.isTrusted = false;
    return index;
  }

  #entry(i: number): IndexEntry {
    if (i < 0) return { offset: this.baseOffset, position: 0 };
    return { offset: this.baseOffset + (this.#offsets[i] ?? 0), position: this.#positions[i] ?? 0 };
  }

  #push(relativeOffset: number, position: number, timestampBefore: number): void {
    if (this.#count === this.#offsets.length) this.#grow(Math.max(FIRST_CAPACITY, this.#count * 2));
    this.#offsets[this.#count] = relativeOffset;
    this.#positions[this.#count] = position;
    this.#timestampsBefore[this.#count] = timestampBefore;
    this.#count += 1;
  }

  #grow(capacity: number): void {
    const [offsets, positions, timestamps] = [this.#offsets, this.#positions, this.#timestampsBefore];
    this.#offsets = new Uint32Array(capacity);
    this.#positions = new Uint32Array(capacity);
    this.#timestampsBefore = new Float64Array(capacity);
    this.#offsets.set(offsets);
    this.#positions.set(positions);
    this.#timestampsBefore.set(timestamps);
  }

  /**
   * Writes the index file's trailer: the segment's end offset, size and max timestamp, and a checksum.
   * `decode` uses it to reject an index that is corrupt or whose segment has changed since.
   */
  #seal(bytes: Uint8Array): Uint8Array {
    const view = viewOf(bytes);
    const at = bytes.length - TRAILER_BYTES;
    view.setBigInt64(at, BigInt(this.endOffset));
    view.setBigInt64(at + 8, BigInt(this.sizeBytes));
    view.setBigInt64(at + 16, BigInt(this.maxTimestamp));
    view.setUint32(at + 24, crc32c(bytes, 0, at + 24));
    return bytes;
  }
}

/** Returns the fields of a batch that the index needs. */
export function indexedBatch(header: RecordBatchHeader, batch: Uint8Array, nowWallMs: number): IndexedBatch {
  const { baseOffset, sizeBytes } = header;
  const maxTimestamp = largestTimestamp(header, batch, nowWallMs);
  return { baseOffset, lastOffset: lastOffsetOf(header), sizeBytes, maxTimestamp };
}

/**
 * Returns the largest timestamp of a batch's records, or -1 if they have none. It normally comes from the
 * batch header. If the producer omitted it there (Sarama before 1.45.1), the records are decoded, and the
 * `unknown` argument is returned if that fails.
 */
export function largestTimestamp(header: RecordBatchHeader, batch: Uint8Array, unknown: number): number {
  if (header.maxTimestamp >= 0) return header.maxTimestamp;
  const compression = compressionOf(batch);
  if (!hasCodec(compression)) {
    // Start loading the codec, so that it is available for the next batch.
    loadCodec(compression).catch(() => {});
    return unknown;
  }
  try {
    let largest = -1;
    const cursor = new RecordCursor(batch, header, decompressIfCheap);
    while (cursor.next()) largest = Math.max(largest, cursor.timestamp);
    return largest;
  } catch {
    return unknown;
  }
}

/** Decodes the trailer of an index file. Returns `undefined` if the checksum does not match. */
export function readIndexTrailer(
  bytes: Uint8Array,
): { readonly endOffset: number; readonly sizeBytes: number; readonly maxTimestamp: number } | undefined {
  const at = bytes.length - TRAILER_BYTES;
  if (at < 0) return undefined;
  const view = viewOf(bytes);
  if (view.getUint32(at + 24) !== crc32c(bytes, 0, at + 24)) return undefined;
  return {
    endOffset: Number(view.getBigInt64(at)),
    sizeBytes: Number(view.getBigInt64(at + 8)),
    maxTimestamp: Number(view.getBigInt64(at + 16)),
  };
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Binary search: returns the index of the last value below `bound` among the first `count` values, or -1. */
function lastBelow(values: Uint32Array | Float64Array, count: number, bound: number): number {
  let low = 0;
  let high = count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((values[middle] ?? 0) < bound) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}
