/** A sorted list that is split into short runs, so that it is cheap to change and can be read by index. */

import { assert } from '../../../platform/assert.ts';
import { firstIndex } from '../../../platform/binary-search.ts';

const RUN_LENGTH_MAX = 256;

/** Items are sorted by `rank` and then by `order`. Neither may change while the item is listed. */
export interface Ranked {
  readonly rank: number;
  readonly order: number;
}

const isFrom = (item: Ranked, { rank, order }: Ranked): boolean =>
  item.rank > rank || (item.rank === rank && item.order >= order);

export class RankedList<Item extends Ranked> {
  size = 0;
  /** No run is empty. */
  readonly #runs: Item[][] = [];

  get first(): Item | undefined {
    return this.#runs[0]?.[0];
  }

  add(item: Item): void {
    const runs = this.#runs;
    const at = Math.min(this.#runOf(item), runs.length - 1);
    const run = runs[at];
    this.size++;
    if (!run) {
      runs.push([item]);
      return;
    }
    if (isFrom(item, run.at(-1) as Item)) run.push(item);
    else run.splice(indexIn(run, item), 0, item);
    if (run.length > RUN_LENGTH_MAX) runs.splice(at + 1, 0, run.splice(RUN_LENGTH_MAX / 2));
  }

  delete(item: Item): void {
    const at = this.first === item ? 0 : this.#runOf(item);
    const run = this.#runs[at] ?? [];
    const index = run.indexOf(item);
    assert(index >= 0, 'an item keeps its rank and order while it is listed');
    if (index === 0) run.shift();
    else run.splice(index, 1);
    if (run.length === 0) this.#runs.splice(at, 1);
    this.size--;
  }

  /** Returns the number of items before a place. */
  countBefore(rank: number, order = Number.NEGATIVE_INFINITY): number {
    const place = { rank, order };
    const at = this.#runOf(place);
    let count = indexIn(this.#runs[at] ?? [], place);
    for (let each = 0; each < at; each++) count += (this.#runs[each] as Item[]).length;
    return count;
  }

  /** Returns the items from the index `start` up to, but without, the index `end`. */
  slice(start: number, end: number): Item[] {
    const items: Item[] = [];
    let offset = 0;
    for (const run of this.#runs) {
      if (offset >= end) break;
      if (offset + run.length > start) items.push(...run.slice(Math.max(0, start - offset), end - offset));
      offset += run.length;
    }
    return items;
  }

  /** Yields the items from a rank on. The list may change meanwhile, so an item may have left it. */
  *walk(rank = Number.NEGATIVE_INFINITY): Generator<Item> {
    let place: Ranked = { rank, order: Number.NEGATIVE_INFINITY };
    for (let run = this.#runs[this.#runOf(place)]; run; run = this.#runs[this.#runOf(place)]) {
      const items = run.slice(indexIn(run, place));
      const last = items.at(-1) as Item;
      place = { rank: last.rank, order: last.order + 1 };
      yield* items;
    }
  }

  /** Returns the index of the first run that reaches a place. */
  #runOf(place: Ranked): number {
    return firstIndex(this.#runs, (run) => isFrom(run[run.length - 1] as Item, place));
  }
}

const indexIn = (run: readonly Ranked[], place: Ranked): number =>
  firstIndex(run, (item) => isFrom(item, place));
