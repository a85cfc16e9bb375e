/** Items grouped by owner, in insertion order. Finding the largest group takes constant time. */
export class Groups<Item> {
  readonly #groups = new Map<string, Set<Item>>();
  /** The groups with `index + 1` items. The last set is never empty. */
  readonly #bySize: Set<Set<Item>>[] = [];
  #size = 0;

  /** The number of items in all groups. */
  get size(): number {
    return this.#size;
  }

  get largestSize(): number {
    return this.#bySize.length;
  }

  get oldestOfLargest(): Item | undefined {
    const [largest = []] = this.#bySize.at(-1) ?? [];
    const [oldest] = largest;
    return oldest;
  }

  sizeOf(owner: string): number {
    return this.#groups.get(owner)?.size ?? 0;
  }

  add(owner: string, item: Item): void {
    const group = this.#groups.get(owner) ?? new Set();
    this.#groups.set(owner, group);
    const before = group.size;
    this.#resized(group.add(item), before);
  }

  delete(owner: string, item: Item): void {
    const group = this.#groups.get(owner);
    if (!group?.delete(item)) return;
    if (group.size === 0) this.#groups.delete(owner);
    this.#resized(group, group.size + 1);
  }

  #resized(group: Set<Item>, before: number): void {
    this.#size += group.size - before;
    this.#bySize[before - 1]?.delete(group);
    if (group.size > this.#bySize.length) this.#bySize.push(new Set());
    this.#bySize[group.size - 1]?.add(group);
    if (this.#bySize.at(-1)?.size === 0) this.#bySize.pop();
  }
}
