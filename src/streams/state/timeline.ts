/** An index of the rows of a store by record key and by time, for windows, join buffers and timers. */

import { assert } from '../../core/platform/assert.ts';
import { firstIndex } from '../../core/platform/binary-search.ts';
import type { Row, Store } from './store.ts';

/** The position of a row. For a buffered record, `start` is its timestamp and `end` is a sequence number. */
export interface Slot {
  readonly key: string;
  readonly start: number;
  readonly end: number;
  /** The key in the store. */
  readonly id: string;
  heapIndex: number;
}

/** The approximate memory of a slot with its ID and index entries. */
const SLOT_BYTES = 200;
const NONE: readonly Slot[] = [];

/** Writes a number after a letter that gives its length, so that the text order of natural numbers is numeric order. */
function sortable(number: number): string {
  const digits = `${number}`;
  return String.fromCharCode(96 + digits.length) + digits;
}

/** Parses a store key: a one-letter prefix, the record key, NUL, and two numbers. */
export function slotOf(id: string): Slot {
  const separator = id.lastIndexOf('\0');
  const second = separator + 2 + id.charCodeAt(separator + 1) - 96;
  const start = Number(id.slice(separator + 2, second));
  return { key: id.slice(1, separator), start, end: Number(id.slice(second + 1)), id, heapIndex: -1 };
}

/** What a timeline needs of its store. */
export type Rows<V = unknown> = Pick<Store<V>, 'committedKeys' | 'require' | 'set'>;

type Precedes = (a: Slot, b: Slot) => boolean;
const ORDERS: Readonly<Record<'start' | 'end', Precedes>> = {
  start: (a, b) =>
    a.start !== b.start ? a.start < b.start : a.key !== b.key ? a.key < b.key : a.end < b.end,
  end: (a, b) => (a.end !== b.end ? a.end < b.end : a.key !== b.key ? a.key < b.key : a.start < b.start),
};

const positionIn = (slots: readonly Slot[], start: number, end: number): number =>
  firstIndex(slots, (slot) => slot.start > start || (slot.start === start && slot.end >= end));

/** The index lives in memory and is rebuilt from the keys of the store. A heap finds the next row to expire. */
export class Timeline<V = unknown> {
  readonly #store: Rows<V>;
  readonly #prefix: string;
  readonly #precedes: Precedes;
  readonly #byKey = new Map<string, Slot[]>();
  readonly #heap: Slot[] = [];
  /** The only key that may have an empty array in `#byKey`. */
  #lastEmptied = '';

  /** @param prefix A letter that separates these rows from the others in the store. */
  constructor(store: Rows<V>, prefix: string, expiresBy: 'start' | 'end') {
    this.#store = store;
    this.#prefix = prefix;
    this.#precedes = ORDERS[expiresBy];
    for (const id of store.committedKeys()) if (id[0] === prefix) this.#index(slotOf(id));
  }

  get bytes(): number {
    return this.#heap.length * SLOT_BYTES;
  }

  /** The slot that expires first. */
  get oldest(): Slot | undefined {
    return this.#heap[0];
  }

  /** Returns the slots of a key, ordered by start. Adding or removing a slot invalidates the array. */
  of(key: string): readonly Slot[] {
    return this.#byKey.get(key) ?? NONE;
  }

  /** Returns a new array of the slots of a key with `from <= start <= to`. */
  between(key: string, from: number, to: number): Slot[] {
    const slots = this.of(key);
    return slots.slice(
      positionIn(slots, from, 0),
      firstIndex(slots, ({ start }) => start > to),
    );
  }

  find(key: string, start: number, end: number): Slot | undefined {
    const slots = this.of(key);
    const slot = slots.at(positionIn(slots, start, end));
    return slot?.start === start && slot.end === end ? slot : undefined;
  }

  get(slot: Slot): Row<V> {
    return this.#store.require(slot.id);
  }

  set(slot: Slot, row: Row<V>): void {
    this.#store.set(slot.id, row);
  }

  /** Adds a row at a position that is not in use. */
  add(key: string, start: number, end: number, row: Row<V>): void {
    const id = `${this.#prefix}${key}\0${sortable(start)}${sortable(end)}`;
    this.#index({ key, start, end, id, heapIndex: -1 });
    this.#store.set(id, row);
  }

  remove(slot: Slot): void {
    const slots = this.#byKey.get(slot.key);
    assert(slots && this.#heap[slot.heapIndex] === slot, 'a slot is removed only once');
    if (slots[0] === slot) slots.shift();
    else slots.splice(positionIn(slots, slot.start, slot.end), 1);
    if (slots.length === 0) this.#deleteLater(slot.key);
    const last = this.#heap.pop() as Slot;
    if (last !== slot) this.#sift(last, slot.heapIndex);
    this.#store.set(slot.id, null);
  }

  /** Removes the rows with `start <= time` from a timeline that expires by start. */
  removeThrough(time: number): void {
    while (this.oldest !== undefined && this.oldest.start <= time) this.remove(this.oldest);
  }

  /**
   * Extending a session or moving a timer removes a key's only slot and adds another. V8 keeps deleted entries
   * in a Map's hash chain until it rehashes, so deleting a busy key each time would cost time in proportion to
   * the number of keys. See docs/internals/tuning.md for the gain.
   */
  #deleteLater(key: string): void {
    if (key === this.#lastEmptied) return;
    if (this.of(this.#lastEmptied).length === 0) this.#byKey.delete(this.#lastEmptied);
    this.#lastEmptied = key;
  }

  #index(slot: Slot): void {
    const slots = this.#byKey.get(slot.key);
    if (slots === undefined || slots.length === 0) this.#byKey.set(slot.key, [slot]);
    else if (slots[slots.length - 1].start < slot.start) slots.push(slot);
    else slots.splice(positionIn(slots, slot.start, slot.end), 0, slot);
    this.#sift(slot, this.#heap.push(slot) - 1);
  }

  /** Fills a hole in the heap, moving it up or down to where the slot belongs. */
  #sift(slot: Slot, from: number): void {
    const heap = this.#heap;
    let hole = from;
    for (;;) {
      let next = (hole - 1) >> 1;
      if (hole > from || hole === 0 || !this.#precedes(slot, heap[next])) {
        next = 2 * hole + 1;
        if (hole < from || next >= heap.length) break;
        if (next + 1 < heap.length && this.#precedes(heap[next + 1], heap[next])) next++;
        if (!this.#precedes(heap[next], slot)) break;
      }
      heap[hole] = heap[next];
      heap[hole].heapIndex = hole;
      hole = next;
    }
    heap[hole] = slot;
    slot.heapIndex = hole;
  }
}
