/**
 * A priority queue of records that can also be searched by id, in 48 bytes per record and without objects for
 * the garbage collector to trace. The rows form a binary heap, and a hash table points to them.
 */

import { assert } from '../../platform/assert.ts';

/** The 96-bit hash of an id, as six UTF-16 code units so that it can also be the key of a `Map`. */
export type Digest = string;

export const digestOf = (a: number, b: number, c: number): Digest =>
  String.fromCharCode(a & 0xffff, a >>> 16, b & 0xffff, b >>> 16, c & 0xffff, c >>> 16);

const wordOf = (id: Digest, index: number): number =>
  id.charCodeAt(2 * index) | (id.charCodeAt(2 * index + 1) << 16);

/** A held row is being moved or is locked by a transaction. A blocked row cannot be written to its target. */
export const ROW_STATE = { ready: 0, held: 1, blocked: 2 } as const;
export type RowState = (typeof ROW_STATE)[keyof typeof ROW_STATE];

/** A place in the order of delivery. */
export interface DuePosition {
  readonly dueMs: number;
  readonly offset: number;
}

export const compareDue = (a: DuePosition, b: DuePosition): number =>
  a.dueMs - b.dueMs || a.offset - b.offset;

interface PageLimits {
  readonly count: number;
  /** The total size of the records. The first record may exceed it. */
  readonly bytes: number;
  readonly untilMs?: number;
  /** Restricts the page to the rows with a tag, or to these distinct ids. */
  readonly only?: 'tagged' | readonly Digest[] | undefined;
}

export interface DueRow extends DuePosition {
  readonly id: Digest;
  readonly sizeBytes: number;
  /** For a schedule, the hash of its rule. For a job in a long backoff, the hash of its id. Otherwise 0. */
  readonly tag: number;
}

// A row has ten 32-bit words. The first three hold the digest, and the last four hold two doubles.
const WORDS = 10;
const TAG = 3;
const BUCKET = 4;
const SIZE_AND_STATE = 5;
const STATE_BITS = 2;
const STATE_MASK = 3;
const DOUBLES = WORDS / 2;
const DUE = 3;
const OFFSET = 4;
const CAPACITY_MIN = 16;

export class DueTable {
  /** Invariant: the first `#size` rows form a heap, ordered by state and then by due time, and their ids differ. */
  #words = new Int32Array(CAPACITY_MIN * WORDS);
  #doubles = new Float64Array(this.#words.buffer);
  /**
   * Linear probing, at most half full. A bucket holds a row number plus one, or 0 if it is empty.
   * Invariant: each row and its bucket point to each other.
   */
  #buckets = new Int32Array(2 * CAPACITY_MIN);
  #size = 0;
  /** Invariant: the number of blocked rows, so 0 <= `#blocked` <= `#size`. */
  #blocked = 0;

  get size(): number {
    return this.#size;
  }

  get blocked(): number {
    return this.#blocked;
  }

  /** Returns the ready row that is due first. Rows with the same due time are ordered by offset. */
  first(): DueRow | undefined {
    return this.#size > 0 && this.#state(0) === ROW_STATE.ready ? this.#read(0) : undefined;
  }

  get(id: Digest): DueRow | undefined {
    const row = this.#find(id);
    return row < 0 ? undefined : this.#read(row);
  }

  stateOf(id: Digest): RowState | undefined {
    const row = this.#find(id);
    return row < 0 ? undefined : this.#state(row);
  }

  /** Adds a ready row. Its id must not be in the table. */
  add({ id, dueMs, offset, sizeBytes, tag }: DueRow): void {
    assert(this.#find(id) < 0, 'an id has one row');
    if (this.#size * WORDS === this.#words.length) this.#resize(2 * this.#size);
    const row = this.#size++;
    for (let i = 0; i < 3; i++) this.#words[row * WORDS + i] = wordOf(id, i);
    this.#words[row * WORDS + TAG] = tag;
    this.#words[row * WORDS + SIZE_AND_STATE] = sizeBytes << STATE_BITS;
    this.#doubles[row * DOUBLES + DUE] = dueMs;
    this.#doubles[row * DOUBLES + OFFSET] = offset;
    this.#link(row);
    this.#siftUp(row);
  }

  delete(id: Digest): void {
    const row = this.#find(id);
    if (row < 0) return;
    assert(this.#buckets[this.#word(row, BUCKET)] === row + 1, 'a row and its bucket point to each other');
    this.#writeState(row, ROW_STATE.ready);
    const last = --this.#size;
    assert(this.#blocked >= 0 && this.#blocked <= this.#size, 'only rows of the table count as blocked');
    this.#swap(row, last);
    this.#unlink(this.#word(last, BUCKET));
    if (row < last) this.#siftDown(this.#siftUp(row));
    const capacity = this.#words.length / WORDS;
    if (capacity >= 4 * CAPACITY_MIN && this.#size < capacity / 8) this.#resize(capacity / 4);
  }

  setState(id: Digest, state: RowState): void {
    const row = this.#find(id);
    if (row < 0) return;
    this.#writeState(row, state);
    this.#siftDown(this.#siftUp(row));
  }

  /** Makes all blocked rows ready, in linear time. */
  unblock(): void {
    if (this.#blocked === 0) return;
    for (let row = this.#size - 1; row >= 0; row--) {
      if (this.#state(row) === ROW_STATE.blocked) this.#writeState(row, ROW_STATE.ready);
      this.#siftDown(row);
    }
    assert(this.#blocked === 0, 'every blocked row is counted once');
  }

  /**
   * Returns the offsets of the first rows after a position, in due order and whatever their state. If `count`
   * or `bytes` cuts the page short, `more` is the position to continue from. Without ids, it scans the whole table.
   */
  page(
    after: DuePosition,
    { count, bytes, untilMs = Infinity, only }: PageLimits,
  ): { offsets: number[]; more: DuePosition | undefined } {
    const rows = this.#firstRows(after, untilMs, count + 1, only);
    let total = 0;
    const page = rows.slice(0, count).filter((row, at) => {
      total += this.#word(row, SIZE_AND_STATE) >>> STATE_BITS;
      return at === 0 || total <= bytes;
    });
    const more = page.length < rows.length ? this.#read(page.at(-1) as number) : undefined;
    return { offsets: page.map((row) => this.#double(row, OFFSET)), more };
  }

  #firstRows(after: DuePosition, untilMs: number, count: number, only: PageLimits['only']): number[] {
    const named =
      typeof only === 'object' ? only.map((id) => this.#find(id)).filter((row) => row >= 0) : undefined;
    const best = (rows: number[]) => rows.sort((a, b) => this.#compare(a, b)).slice(0, count);
    let rows: number[] = [];
    let worst: number | undefined;
    for (let at = 0; at < (named?.length ?? this.#size); at++) {
      const row = named?.[at] ?? at;
      if (only === 'tagged' && this.#word(row, TAG) === 0) continue;
      const dueMs = this.#double(row, DUE);
      if (dueMs > untilMs || (dueMs - after.dueMs || this.#double(row, OFFSET) - after.offset) <= 0) continue;
      if (worst !== undefined && this.#compare(row, worst) > 0) continue;
      if (rows.push(row) < 2 * count) continue;
      rows = best(rows);
      worst = rows.at(-1);
    }
    return best(rows);
  }

  #word(row: number, field: number): number {
    return this.#words[row * WORDS + field] as number;
  }

  #double(row: number, field: number): number {
    return this.#doubles[row * DOUBLES + field] as number;
  }

  #state(row: number): RowState {
    return (this.#word(row, SIZE_AND_STATE) & STATE_MASK) as RowState;
  }

  #writeState(row: number, state: RowState): void {
    this.#blocked += Number(state === ROW_STATE.blocked) - Number(this.#state(row) === ROW_STATE.blocked);
    this.#words[row * WORDS + SIZE_AND_STATE] = (this.#word(row, SIZE_AND_STATE) & ~STATE_MASK) | state;
  }

  #read(row: number): DueRow {
    return {
      id: digestOf(this.#word(row, 0), this.#word(row, 1), this.#word(row, 2)),
      dueMs: this.#double(row, DUE),
      offset: this.#double(row, OFFSET),
      sizeBytes: this.#word(row, SIZE_AND_STATE) >>> STATE_BITS,
      tag: this.#word(row, TAG),
    };
  }

  /** Returns the row number of an id, or -1. */
  #find(id: Digest): number {
    if (this.#size === 0) return -1;
    const mask = this.#buckets.length - 1;
    const first = wordOf(id, 0);
    for (let bucket = first & mask; ; bucket = (bucket + 1) & mask) {
      const row = (this.#buckets[bucket] as number) - 1;
      if (row < 0) return -1;
      if (this.#word(row, 0) !== first) continue;
      if (this.#word(row, 1) === wordOf(id, 1) && this.#word(row, 2) === wordOf(id, 2)) return row;
    }
  }

  #link(row: number): void {
    const mask = this.#buckets.length - 1;
    let bucket = this.#word(row, 0) & mask;
    while (this.#buckets[bucket] !== 0) bucket = (bucket + 1) & mask;
    this.#buckets[bucket] = row + 1;
    this.#words[row * WORDS + BUCKET] = bucket;
  }

  /** Empties a bucket, and reinserts the buckets after it, which a search could otherwise no longer reach. */
  #unlink(emptied: number): void {
    const buckets = this.#buckets;
    const mask = buckets.length - 1;
    buckets[emptied] = 0;
    for (let bucket = (emptied + 1) & mask; buckets[bucket] !== 0; bucket = (bucket + 1) & mask) {
      const row = (buckets[bucket] as number) - 1;
      buckets[bucket] = 0;
      this.#link(row);
    }
  }

  #resize(capacity: number): void {
    const words = new Int32Array(capacity * WORDS);
    words.set(this.#words.subarray(0, this.#size * WORDS));
    this.#words = words;
    this.#doubles = new Float64Array(words.buffer);
    this.#buckets = new Int32Array(2 * capacity);
    for (let row = 0; row < this.#size; row++) this.#link(row);
  }

  #compare(a: number, b: number): number {
    return this.#double(a, DUE) - this.#double(b, DUE) || this.#double(a, OFFSET) - this.#double(b, OFFSET);
  }

  #precedes(a: number, b: number): boolean {
    return (this.#state(a) - this.#state(b) || this.#compare(a, b)) < 0;
  }

  #swap(a: number, b: number): void {
    const words = this.#words;
    for (let i = 0; i < WORDS; i++) {
      const word = words[a * WORDS + i] as number;
      words[a * WORDS + i] = words[b * WORDS + i] as number;
      words[b * WORDS + i] = word;
    }
    this.#buckets[this.#word(a, BUCKET)] = a + 1;
    this.#buckets[this.#word(b, BUCKET)] = b + 1;
  }

  /** Returns the new row number. */
  #siftUp(start: number): number {
    let row = start;
    for (; row > 0 && this.#precedes(row, (row - 1) >> 1); row = (row - 1) >> 1)
      this.#swap(row, (row - 1) >> 1);
    return row;
  }

  #siftDown(start: number): void {
    for (let row = start, child = 2 * row + 1; child < this.#size; row = child, child = 2 * row + 1) {
      if (child + 1 < this.#size && this.#precedes(child + 1, child)) child++;
      if (!this.#precedes(child, row)) return;
      this.#swap(row, child);
    }
  }
}
