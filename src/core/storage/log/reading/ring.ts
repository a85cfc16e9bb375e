/**
 * A double-ended queue whose removed items can be garbage collected immediately. When a plain array grows or
 * is sliced, V8 abandons the old backing store. If that store is in the old generation, it keeps its items
 * alive until the next full collection.
 */

/** A ring with more slots than this halves its capacity when it is three quarters empty. */
const KEPT_SLOTS_MAX = 64;

export class Ring<T> {
  /** The ring's backing array. Its length is zero or a power of two. */
  #slots: (T | undefined)[] = [];
  #head = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  /** Returns the item at `index` from the front, or `undefined` if the index is out of range. */
  at(index: number): T | undefined {
    return index >= 0 && index < this.#length ? this.#slots[this.#slotOf(index)] : undefined;
  }

  push(item: T): void {
    this.#makeRoom();
    this.#slots[this.#slotOf(this.#length++)] = item;
  }

  unshift(item: T): void {
    this.#makeRoom();
    this.#head = this.#slotOf(-1);
    this.#length++;
    this.#slots[this.#head] = item;
  }

  pop(): T | undefined {
    return this.#length === 0 ? undefined : this.#take(this.#slotOf(this.#length - 1));
  }

  shift(): T | undefined {
    if (this.#length === 0) return undefined;
    const slot = this.#head;
    this.#head = this.#slotOf(1);
    return this.#take(slot);
  }

  #slotOf(index: number): number {
    return (this.#head + index) & (this.#slots.length - 1);
  }

  #take(slot: number): T | undefined {
    const item = this.#slots[slot];
    this.#slots[slot] = undefined;
    this.#length--;
    const slots = this.#slots.length;
    if (slots > KEPT_SLOTS_MAX && this.#length * 4 <= slots) this.#resize(slots / 2);
    return item;
  }

  #makeRoom(): void {
    if (this.#length === this.#slots.length) this.#resize(Math.max(1, 2 * this.#length));
  }

  #resize(count: number): void {
    const slots = new Array<T | undefined>(count).fill(undefined);
    for (let index = 0; index < this.#length; index++) slots[index] = this.at(index);
    this.#slots.fill(undefined);
    this.#slots = slots;
    this.#head = 0;
  }
}
