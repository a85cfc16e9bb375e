/** Collects the index entries of records in offset order, and sorts them by key. */

import { ATTRIBUTE } from '../../../protocol/records/record-batch.ts';
import type { RecordCursor } from '../../../protocol/records/record-cursor.ts';
import {
  COMPRESSED,
  checksumOf,
  compareKeys,
  ENTRY,
  ENTRY_BYTES,
  EXACT_KEY_BYTES_MAX,
  INDEX_KEY_BYTES_MAX,
  indexKeyOf,
  viewOf,
} from './block.ts';
import type { RunWriter } from './run-writer.ts';

/** Sorting this many entries blocks the node for a few milliseconds. */
const ENTRIES_MAX = 2 ** 14;
const KEY_BYTES_MAX = 2 ** 20;
/** The sort compares this many bytes of the keys at a time. Together with an index they fit into a double. */
const DIGIT_BYTES = 4;
const INSERTION_SORT_MAX = 12;

export class EntryBuffer {
  #count = 0;
  readonly #entries = new DataView(new ArrayBuffer(ENTRIES_MAX * ENTRY_BYTES));
  readonly #keys = new Uint8Array(KEY_BYTES_MAX);
  /** Key `i` lies between the elements `i` and `i + 1`. */
  readonly #keyStarts = new Int32Array(ENTRIES_MAX + 1);
  readonly #order = new Int32Array(ENTRIES_MAX);
  readonly #digits = new Float64Array(ENTRIES_MAX);

  clear(): void {
    this.#count = 0;
  }

  /**
   * Adds the remaining records of a batch that have a key and are not below `fromOffset`. Returns false if the buffer
   * became full with the cursor's current record.
   */
  addRecords(cursor: RecordCursor, batchPosition: number, baseOffset: number, fromOffset: number): boolean {
    const { bytes, header } = cursor;
    const isCompressed = (header.attributes & ATTRIBUTE.compressionMask) !== 0;
    const producerId = (header.attributes & ATTRIBUTE.transactional) === 0 ? -1 : header.producerId;
    const entries = this.#entries;
    const view = viewOf(bytes);
    for (let recordStart = cursor.end; cursor.next(); recordStart = cursor.end) {
      if (!cursor.hasKey || cursor.offset < fromOffset) continue;
      const { start, end, keyStart, keyEnd } = cursor;
      const at = this.#count * ENTRY_BYTES;
      entries.setUint32(at + ENTRY.offset, cursor.offset - baseOffset, true);
      entries.setUint32(at + ENTRY.position, isCompressed ? batchPosition : batchPosition + start, true);
      entries.setUint32(at + ENTRY.size, isCompressed ? COMPRESSED + header.sizeBytes : end - start, true);
      entries.setUint32(at + ENTRY.crc, isCompressed ? recordStart : checksumOf(view, start, end), true);
      entries.setFloat64(at + ENTRY.timestamp, cursor.timestamp, true);
      entries.setFloat64(at + ENTRY.producerId, producerId, true);
      const keyBytes =
        keyEnd - keyStart > EXACT_KEY_BYTES_MAX
          ? this.#addKey(indexKeyOf(bytes.subarray(keyStart, keyEnd)), 0, INDEX_KEY_BYTES_MAX)
          : this.#addKey(bytes, keyStart, keyEnd);
      if (this.#count === ENTRIES_MAX || keyBytes + INDEX_KEY_BYTES_MAX > KEY_BYTES_MAX) return false;
    }
    return true;
  }

  /** Adds the entries to the writer in the order of key and offset. */
  async writeTo(writer: RunWriter): Promise<void> {
    for (let i = 0; i < this.#count; i++) this.#order[i] = i;
    this.#sort(0, this.#count, 0);
    for (let written = 0; written < this.#count;) {
      written = this.#write(writer, written);
      if (writer.isFull) await writer.flush();
    }
  }

  #addKey(bytes: Uint8Array, start: number, end: number): number {
    const keys = this.#keys;
    let to = this.#keyStarts[this.#count] as number;
    for (let i = start; i < end; i++) keys[to++] = bytes[i] as number;
    this.#keyStarts[++this.#count] = to;
    return to;
  }

  #write(writer: RunWriter, from: number): number {
    let written = from;
    while (written < this.#count && !writer.isFull) {
      const index = this.#order[written++] as number;
      const start = this.#keyStarts[index] as number;
      const length = (this.#keyStarts[index + 1] as number) - start;
      writer.add(this.#keys, start, length, this.#entries, index * ENTRY_BYTES);
    }
    return written;
  }

  /**
   * A stable radix sort of a part of `#order`, whose keys agree in their first `depth` bytes. Each pass uses the native
   * sort of numbers, which needs no call per comparison.
   */
  #sort(from: number, to: number, depth: number): void {
    if (to - from <= INSERTION_SORT_MAX) {
      this.#insertionSort(from, to);
      return;
    }
    const [order, digits] = [this.#order, this.#digits];
    let isSorted = true;
    for (let i = from; i < to; i++) {
      const index = order[i] as number;
      digits[i] = this.#digitOf(index, depth) * ENTRIES_MAX + index;
      if (i > from && (digits[i] as number) < (digits[i - 1] as number)) isSorted = false;
    }
    if (!isSorted) digits.subarray(from, to).sort();
    for (let start = from; start < to;) {
      const digit = Math.floor((digits[start] as number) / ENTRIES_MAX);
      const lowest = digit * ENTRIES_MAX;
      let end = start;
      for (; end < to && (digits[end] as number) < lowest + ENTRIES_MAX; end++)
        order[end] = (digits[end] as number) - lowest;
      // Keys that have ended are equal, and their entries are already in offset order.
      if (end - start > 1 && digit % 257 !== 0) this.#sort(start, end, depth + DIGIT_BYTES);
      start = end;
    }
  }

  /** Returns bytes of a key as a number in base 257, in which 0 stands for a byte past the key's end. */
  #digitOf(index: number, depth: number): number {
    const start = (this.#keyStarts[index] as number) + depth;
    const end = this.#keyStarts[index + 1] as number;
    let digit = 0;
    for (let at = start; at < start + DIGIT_BYTES; at++)
      digit = digit * 257 + (at < end ? (this.#keys[at] as number) + 1 : 0);
    return digit;
  }

  #insertionSort(from: number, to: number): void {
    const [order, keys, starts] = [this.#order, this.#keys, this.#keyStarts];
    for (let i = from + 1; i < to; i++) {
      const index = order[i] as number;
      const start = starts[index] as number;
      const length = (starts[index + 1] as number) - start;
      let place = i;
      for (; place > from; place--) {
        const other = order[place - 1] as number;
        const otherStart = starts[other] as number;
        if (
          compareKeys(keys, otherStart, (starts[other + 1] as number) - otherStart, keys, start, length) <= 0
        )
          break;
        order[place] = other;
      }
      order[place] = index;
    }
  }
}
