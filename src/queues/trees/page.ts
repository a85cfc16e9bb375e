/**
 * One node of a tree, as a slotted page: a header, the positions of its cells in key order, free space, and the cells.
 * A cell is the length of its key, the length of its value, the key and the value. In a branch, the value is a `Link`,
 * and the key is the lower bound of that child. The first key of a branch is ignored.
 */

import { crc32c } from '../../core/protocol/bytes/crc32c.ts';

export const PAGE_BYTES = 8192;
/** Three cells fit a page, so both halves of a split do. */
export const CELL_BYTES_MAX = 2720;
export const CELL_HEADER_BYTES = 4;
export const LINK_BYTES = 12;
/** Set in the length of a value that names the chunks of a larger one. */
export const CHUNKED = 0x8000;

const AT = { checksum: 0, number: 4, generation: 8, isLeaf: 12, count: 14, cellsStart: 16, usedBytes: 18 };
const HEADER_BYTES = 20;
const SLOT_BYTES = 2;
const SLACK_BYTES = PAGE_BYTES / 8;
export const PAGE_CAPACITY = PAGE_BYTES - HEADER_BYTES;
/** Below this length, a loop is faster than creating a view to copy from. */
const LOOP_BYTES_MAX = 96;

/** Names one version of a page, and counts the entries below it. */
export interface Link {
  number: number;
  generation: number;
  size: number;
}

export class Page {
  readonly bytes = new Uint8Array(PAGE_BYTES);
  readonly view = new DataView(this.bytes.buffer);
  number = 0;
  /** Differs between checkpoints, so that a page of another checkpoint is never taken for this one. */
  generation = 0;
  isLeaf = true;
  count = 0;
  /** The bytes of the cells and their slots. */
  usedBytes = 0;
  /** Only a dirty page may change. A frozen one belongs to a checkpoint, and is not durable yet. */
  state: 'dirty' | 'frozen' | 'clean' = 'dirty';
  /** The reference bit of the cache's clock. */
  wasUsed = false;
  #cellsStart = PAGE_BYTES;

  clear(isLeaf: boolean): void {
    this.isLeaf = isLeaf;
    this.count = 0;
    this.usedBytes = 0;
    this.#cellsStart = PAGE_BYTES;
  }

  copyFrom(other: Page): void {
    this.bytes.set(other.bytes);
    this.isLeaf = other.isLeaf;
    this.count = other.count;
    this.usedBytes = other.usedBytes;
    this.#cellsStart = other.#cellsStart;
  }

  /** True if the remains of removed or replaced cells lie between the others. */
  get hasHoles(): boolean {
    return PAGE_BYTES - this.#cellsStart > this.usedBytes - SLOT_BYTES * this.count;
  }

  /** Writes the header. With `isErasing`, it clears every byte that belongs to no cell. */
  seal(isErasing: boolean): void {
    const { view, bytes } = this;
    if (isErasing && this.hasHoles) this.#defragment();
    view.setUint32(AT.number, this.number);
    view.setUint32(AT.generation, this.generation);
    view.setUint16(AT.isLeaf, Number(this.isLeaf));
    view.setUint16(AT.count, this.count);
    view.setUint16(AT.cellsStart, this.#cellsStart);
    view.setUint16(AT.usedBytes, this.usedBytes);
    // The buffer may have held the data of another topic.
    bytes.fill(0, HEADER_BYTES + SLOT_BYTES * this.count, this.#cellsStart);
    view.setUint32(AT.checksum, crc32c(bytes, AT.number));
  }

  /** Reads the header. Returns false if the bytes are corrupt, or are not the expected page. */
  unseal(number: number, generation: number): boolean {
    const { view } = this;
    this.number = view.getUint32(AT.number);
    this.generation = view.getUint32(AT.generation);
    this.isLeaf = view.getUint16(AT.isLeaf) === 1;
    this.count = view.getUint16(AT.count);
    this.#cellsStart = view.getUint16(AT.cellsStart);
    this.usedBytes = view.getUint16(AT.usedBytes);
    const isIntact = view.getUint32(AT.checksum) === crc32c(this.bytes, AT.number);
    return isIntact && this.number === number && this.generation === generation;
  }

  cellAt(index: number): number {
    return this.view.getUint16(HEADER_BYTES + SLOT_BYTES * index);
  }

  keyAt(index: number): Uint8Array {
    return this.bytes.subarray(this.cellAt(index) + CELL_HEADER_BYTES, this.valueAt(index));
  }

  valueAt(index: number): number {
    const cell = this.cellAt(index);
    return cell + CELL_HEADER_BYTES + this.view.getUint16(cell);
  }

  /** The length of a value, with the flag `CHUNKED`. */
  valueLength(index: number): number {
    return this.view.getUint16(this.cellAt(index) + 2);
  }

  cellBytes(index: number): number {
    return CELL_HEADER_BYTES + this.view.getUint16(this.cellAt(index)) + (this.valueLength(index) & ~CHUNKED);
  }

  childNumber(index: number): number {
    return this.view.getUint32(this.valueAt(index));
  }

  childGeneration(index: number): number {
    return this.view.getUint32(this.valueAt(index) + 4);
  }

  childSize(index: number): number {
    return this.view.getUint32(this.valueAt(index) + 8);
  }

  setChild(index: number, { number, generation }: Page, size: number): void {
    const at = this.valueAt(index);
    this.view.setUint32(at, number);
    this.view.setUint32(at + 4, generation);
    this.view.setUint32(at + 8, size);
  }

  /** Counts the entries in or below the cells before an index. */
  sizeBefore(index: number): number {
    if (this.isLeaf) return index;
    let size = 0;
    for (let at = 0; at < index; at++) size += this.childSize(at);
    return size;
  }

  /** Returns the index of a key, or else the complement (`~`) of the index at which it belongs. */
  search(key: DataView, length: number): number {
    let low = this.isLeaf ? 0 : 1;
    let high = this.count - 1;
    // Most keys are appended, so the last one is compared first.
    for (let middle = high; low <= high; middle = (low + high) >> 1) {
      const order = this.#compare(middle, key, length);
      if (order === 0) return middle;
      if (order < 0) low = middle + 1;
      else high = middle - 1;
    }
    return ~low;
  }

  hasRoom(cellBytes: number): boolean {
    const gapBytes = this.#cellsStart - HEADER_BYTES - SLOT_BYTES * (this.count + 1);
    // A nearly full page would otherwise be defragmented for every change.
    return cellBytes <= gapBytes || this.usedBytes + cellBytes + SLACK_BYTES <= PAGE_CAPACITY;
  }

  /** Inserts the cell `source[start, start + length)`, for which the page must have room. */
  insert(index: number, source: Uint8Array, start: number, length: number): void {
    const { bytes } = this;
    const slot = HEADER_BYTES + SLOT_BYTES * index;
    const slotsEnd = HEADER_BYTES + SLOT_BYTES * this.count;
    if (this.#cellsStart - length < slotsEnd + SLOT_BYTES) this.#defragment();
    const cell = this.#cellsStart - length;
    this.#write(cell, source, start, length);
    if (slot < slotsEnd) bytes.copyWithin(slot + SLOT_BYTES, slot, slotsEnd);
    this.view.setUint16(slot, cell);
    this.#cellsStart = cell;
    this.count++;
    this.usedBytes += length + SLOT_BYTES;
  }

  /** Overwrites a cell with one that is not longer. Returns false otherwise. */
  overwrite(index: number, cell: Uint8Array, length: number): boolean {
    const freedBytes = this.cellBytes(index) - length;
    if (freedBytes < 0) return false;
    this.#write(this.cellAt(index), cell, 0, length);
    this.usedBytes -= freedBytes;
    return true;
  }

  remove(index: number): void {
    const slot = HEADER_BYTES + SLOT_BYTES * index;
    const length = this.cellBytes(index);
    if (this.cellAt(index) === this.#cellsStart) this.#cellsStart += length;
    this.usedBytes -= length + SLOT_BYTES;
    if (index < --this.count)
      this.bytes.copyWithin(slot, slot + SLOT_BYTES, HEADER_BYTES + SLOT_BYTES * (this.count + 1));
  }

  /** Inserts the cells of another page from its index `start` on. */
  insertAll(index: number, other: Page, start: number): void {
    for (let at = start; at < other.count; at++)
      this.insert(index + at - start, other.bytes, other.cellAt(at), other.cellBytes(at));
  }

  /** Inserts a cell into this full page, and moves the upper half to the empty page `right`. */
  split(right: Page, index: number, cell: Uint8Array, length: number): void {
    const halfBytes = (this.usedBytes + length + SLOT_BYTES) / 2;
    let kept = 0;
    for (let bytes = 0; bytes < halfBytes; kept++)
      bytes += SLOT_BYTES + (kept === index ? length : this.cellBytes(kept < index ? kept : kept - 1));
    const start = index < kept ? kept - 1 : kept;
    right.insertAll(0, this, start);
    this.count = start;
    this.usedBytes -= right.usedBytes;
    if (index < kept) this.insert(index, cell, 0, length);
    else right.insert(index - start, cell, 0, length);
  }

  #write(position: number, source: Uint8Array, start: number, length: number): void {
    const { bytes } = this;
    if (length > LOOP_BYTES_MAX) bytes.set(source.subarray(start, start + length), position);
    else for (let at = 0; at < length; at++) bytes[position + at] = source[start + at] as number;
  }

  #compare(index: number, key: DataView, length: number): number {
    const { view } = this;
    const cell = this.cellAt(index);
    const ownLength = view.getUint16(cell);
    const start = cell + CELL_HEADER_BYTES;
    const shared = Math.min(ownLength, length);
    let at = 0;
    while (at + 4 <= shared && view.getInt32(start + at, true) === key.getInt32(at, true)) at += 4;
    for (; at < shared; at++) {
      const order = view.getUint8(start + at) - key.getUint8(at);
      if (order !== 0) return order;
    }
    return ownLength - length;
  }

  #defragment(): void {
    spare.set(this.bytes);
    let end = PAGE_BYTES;
    for (let index = 0; index < this.count; index++) {
      const cell = this.cellAt(index);
      const length =
        CELL_HEADER_BYTES + spareView.getUint16(cell) + (spareView.getUint16(cell + 2) & ~CHUNKED);
      end -= length;
      spare.copyWithin(PAGE_BYTES + end, cell, cell + length);
      this.view.setUint16(HEADER_BYTES + SLOT_BYTES * index, end);
    }
    this.bytes.set(spare.subarray(PAGE_BYTES + end), end);
    this.#cellsStart = end;
  }
}

/** A page before and after its defragmentation. */
const spare = new Uint8Array(2 * PAGE_BYTES);
const spareView = new DataView(spare.buffer);
