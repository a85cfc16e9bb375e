/**
 * Decides which records `consumer.run` handles next. It does no I/O.
 *
 * A lane holds the records that must run in order: those of a partition or of a key, or a single unordered record. It
 * is `ready` until the runner takes it. The runner then either runs its first records or parks it, for a backoff, a
 * pause or a batch that is still filling, and releases it afterwards. A parked lane holds up no other lane.
 */

export interface LaneItem {
  /** Increases with each added item. */
  readonly sequence: number;
  /** False once the item was cancelled. The lane drops it when it reaches the front. */
  readonly isWaiting: boolean;
}

export class Lane<Item extends LaneItem> {
  readonly key: string | undefined;
  readonly #items: Item[];

  constructor(key: string | undefined, first: Item) {
    this.key = key;
    this.#items = [first];
  }

  get first(): Item | undefined {
    while (this.#items[0]?.isWaiting === false) this.#items.shift();
    return this.#items[0];
  }

  push(item: Item): void {
    this.#items.push(item);
  }

  /** Removes and returns the first items. */
  take(countMax: number): Item[] {
    const taken: Item[] = [];
    if (countMax === 1) return this.first ? [this.#items.shift() as Item] : taken;
    let end = 0;
    for (; end < this.#items.length && taken.length < countMax; end++) {
      const item = this.#items[end] as Item;
      if (item.isWaiting) taken.push(item);
    }
    this.#items.splice(0, end);
    return taken;
  }

  /** Returns items to the front, for a retry. */
  putBack(items: readonly Item[]): void {
    for (const item of items.toReversed()) this.#items.unshift(item);
  }
}

export class Lanes<Item extends LaneItem> {
  /** The ready lanes, with the sequence of their first item, in ascending order. */
  readonly #ready: { readonly lane: Lane<Item>; readonly sequence: number }[] = [];
  readonly #byKey = new Map<string, Lane<Item>>();

  get readyCount(): number {
    return this.#ready.length;
  }

  /** Adds an item behind the others with its key. Undefined imposes no order. */
  add(item: Item, key: string | undefined): void {
    const existing = key === undefined ? undefined : this.#byKey.get(key);
    if (existing) {
      existing.push(item);
      return;
    }
    const lane = new Lane(key, item);
    if (key !== undefined) this.#byKey.set(key, lane);
    this.#ready.push({ lane, sequence: item.sequence });
  }

  /** Removes and returns the ready lane with the oldest item. The caller must pass it to `release` later. */
  take(): Lane<Item> | undefined {
    return this.#ready.shift()?.lane;
  }

  /** Makes a lane ready again, or forgets it if it is empty. */
  release(lane: Lane<Item>): void {
    const sequence = lane.first?.sequence;
    if (sequence === undefined) {
      if (lane.key !== undefined) this.#byKey.delete(lane.key);
      return;
    }
    // Older records go first, because the oldest unfinished record holds back the committed offset.
    let low = 0;
    for (let high = this.#ready.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#ready[middle]?.sequence ?? 0) > sequence) high = middle;
      else low = middle + 1;
    }
    this.#ready.splice(low, 0, { lane, sequence });
  }
}
