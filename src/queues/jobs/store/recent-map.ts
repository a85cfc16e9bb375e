/** A map in a tree store that keeps only its newest entries. It serves to recognize retries. */

import { packRow, unpackRow } from '../../../storage/trees/row-codec.ts';
import type { Entry, Tree } from '../../../storage/trees/tree.ts';
import type { Trees } from '../../../storage/trees/tree-store.ts';

const ENTRIES_MAX = 20_000;
const FORGOTTEN_MAX = 1_000;

export class RecentMap<Value> {
  readonly #trees: Trees;
  readonly #values: Tree;
  readonly #keysInOrder: Tree;

  constructor(trees: Trees, name: string) {
    this.#trees = trees;
    this.#values = trees.tree(name);
    this.#keysInOrder = trees.tree(`${name}.order`);
  }

  has(key: string): boolean {
    return this.#values.has([key]);
  }

  get(key: string): Value | undefined {
    const bytes = this.#values.view([key]);
    return bytes && unpackRow<[Value]>(bytes)[0];
  }

  /** A key that is set again keeps its age. */
  set(key: string, value: Value): void {
    if (this.#values.set([key], packRow([value])))
      this.#keysInOrder.set([this.#trees.nextSequence(), key], '');
    const oldest = this.#values.size > ENTRIES_MAX && this.#keysInOrder.at(0, 'keys');
    if (oldest) this.#forget(oldest);
  }

  /** Deletes some of the entries that were set up to a sequence number of the store. Returns true if more are left. */
  forgetUpTo(sequence: number): boolean {
    const count = this.#keysInOrder.rank([sequence + 1]);
    for (const entry of this.#keysInOrder.slice(0, Math.min(count, FORGOTTEN_MAX), 'keys'))
      this.#forget(entry);
    return count > FORGOTTEN_MAX;
  }

  #forget({ key }: Entry): void {
    this.#keysInOrder.delete(key);
    this.#values.delete(key.slice(1));
  }
}
