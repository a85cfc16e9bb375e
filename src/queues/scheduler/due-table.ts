/**
 * A priority queue of records that can also be paged, and searched by id or tag. A record needs about 54 bytes, and
 * no object for the garbage collector to trace. A hash table and several sorted sets point to the rows.
 */

import { assert } from '../../core/platform/assert.ts';
import { SortedRows } from './sorted-rows.ts';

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
  /** Restricts the page to the rows with a positive tag, or to these distinct ids. */
  readonly only?: 'retries' | readonly Digest[] | undefined;
}

export interface DueRow extends DuePosition {
  readonly id: Digest;
  readonly sizeBytes: number;
  /** For a schedule, the hash of its rule. For a job with an id header, see `jobTagOf`. Otherwise 0. */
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
  /** Invariant: the first `#size` rows are in use, and their ids and offsets differ. */
  #words = new Int32Array(CAPACITY_MIN * WORDS);
  #doubles = new Float64Array(this.#words.buffer);
  /**
   * Linear probing, at most half full. A bucket holds a row number plus one, or 0 if it is empty.
   * Invariant: each row and its bucket point to each other.
   */
  #buckets = new Int32Array(2 * CAPACITY_MIN);
  #size = 0;
  /** Invariant: a row is in exactly the sets that `#setsOf` returns. */
  readonly #byState = [this.#dueOrder(), this.#dueOrder(), this.#dueOrder()] as const;
  readonly #retries = this.#dueOrder();
  readonly #byTag = new SortedRows((a, b) => this.#word(a, TAG) - this.#word(b, TAG) || this.#compare(a, b));

  get size(): number {
    return this.#size;
  }

  get blocked(): number {
    return this.#byState[ROW_STATE.blocked].size;
  }

  /** Returns the ready row that is due first. Rows with the same due time are ordered by offset. */
  first(): DueRow | undefined {
    const row = this.#byState[ROW_STATE.ready].first;
    return row === undefined ? undefined : this.#read(row);
  }

  get(id: Digest): DueRow | undefined {
    const row = this.#find(id);
    return row < 0 ? undefined : this.#read(row);
  }

  stateOf(id: Digest): RowState | undefined {
    const row = this.#find(id);
    return row < 0 ? undefined : this.#state(row);
  }

  idsWith(tag: number): Digest[] {
    return this.#byTag
      .range(
        (row) => this.#word(row, TAG) >= tag,
        (row) => this.#word(row, TAG) === tag,
        Infinity,
      )
      .map((row) => this.#read(row).id);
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
    for (const set of this.#setsOf(row)) set.add(row);
  }

  delete(id: Digest): void {
    const row = this.#find(id);
    if (row < 0) return;
    assert(this.#buckets[this.#word(row, BUCKET)] === row + 1, 'a row and its bucket point to each other');
    for (const set of this.#setsOf(row)) set.delete(row);
    this.#unlink(this.#word(row, BUCKET));
    const last = --this.#size;
    if (row < last) {
      this.#words.copyWithin(row * WORDS, last * WORDS, (last + 1) * WORDS);
      this.#buckets[this.#word(row, BUCKET)] = row + 1;
      for (const set of this.#setsOf(row)) set.replace(last, row);
    }
    const capacity = this.#words.length / WORDS;
    if (capacity >= 4 * CAPACITY_MIN && this.#size < capacity / 8) this.#resize(capacity / 4);
  }

  setState(id: Digest, state: RowState): void {
    const row = this.#find(id);
    if (row < 0) return;
    this.#writeState(row, state);
  }

  /** Makes all blocked rows ready. */
  unblock(): void {
    const blocked = this.#byState[ROW_STATE.blocked];
    while (blocked.first !== undefined) this.#writeState(blocked.first, ROW_STATE.ready);
  }

  /**
   * Returns the offsets of the first rows after a position, in due order and whatever their state. If `count`
   * or `bytes` cuts the page short, `more` is the position to continue from.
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
    const isAfter = (row: number) =>
      (this.#double(row, DUE) - after.dueMs || this.#double(row, OFFSET) - after.offset) > 0;
    const isDue = (row: number) => this.#double(row, DUE) <= untilMs;
    const rows =
      typeof only === 'object'
        ? only.map((id) => this.#find(id)).filter((row) => row >= 0 && isAfter(row) && isDue(row))
        : (only ? [this.#retries] : this.#byState).flatMap((set) => set.range(isAfter, isDue, count));
    return rows.sort((a, b) => this.#compare(a, b)).slice(0, count);
  }

  #dueOrder(): SortedRows {
    return new SortedRows((a, b) => this.#compare(a, b));
  }

  #setsOf(row: number): SortedRows[] {
    const sets = [this.#byState[this.#state(row)]];
    if (this.#word(row, TAG) !== 0) sets.push(this.#byTag);
    if (this.#word(row, TAG) > 0) sets.push(this.#retries);
    return sets;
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
    this.#byState[this.#state(row)].delete(row);
    this.#byState[state].add(row);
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
}
