/** A binary heap that returns the item with the lowest rank first. */
export class RankHeap<T> {
  readonly #items: T[] = [];
  readonly #ranks: number[] = [];

  /** The lowest rank, or infinity if the heap is empty. */
  get firstRank(): number {
    return this.#ranks[0] ?? Number.POSITIVE_INFINITY;
  }

  push(item: T, rank: number): void {
    let at = this.#items.length;
    for (; at > 0 && this.#rankAt((at - 1) >> 1) > rank; at = (at - 1) >> 1) this.#move((at - 1) >> 1, at);
    this.#items[at] = item;
    this.#ranks[at] = rank;
  }

  pop(): T | undefined {
    const first = this.#items[0];
    const last = this.#items.length - 1;
    let at = 0;
    for (let child = 1; child < last; child = 2 * at + 1) {
      if (this.#rankAt(child + 1) < this.#rankAt(child)) child++;
      if (this.#rankAt(child) >= this.#rankAt(last)) break;
      this.#move(child, at);
      at = child;
    }
    if (last > 0) this.#move(last, at);
    this.#items.pop();
    this.#ranks.pop();
    return first;
  }

  #rankAt(index: number): number {
    return this.#ranks[index] as number;
  }

  #move(from: number, to: number): void {
    this.#items[to] = this.#items[from] as T;
    this.#ranks[to] = this.#rankAt(from);
  }
}
