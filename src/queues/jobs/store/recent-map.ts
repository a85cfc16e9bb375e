/**
 * A map in a tree store that keeps its entries for 10 to 20 minutes. It serves to recognize retries.
 *
 * An entry has no time of its own, only the store's sequence number. Every `RETRIES_MS`, the store notes its sequence
 * number, and the entries up to the previous note expire.
 */

import { packRow, unpackRow } from '../../trees/row-codec.ts';
import type { Tree } from '../../trees/tree.ts';
import type { Trees } from '../../trees/tree-store.ts';

/** A retry is recognized for at least this long, however busy the queue or short the erasure deadline is. */
const RETRIES_MS = 600_000;
const FORGOTTEN_MAX = 1_000;

/** Lets the entries of all maps in a store age. The notes are in its checkpoint, so a failover does not restart them. */
export function ageRecentMaps({ totals }: Trees, nowMs: number): void {
  if (Math.abs(nowMs - (totals.agedAtMs ?? 0)) < RETRIES_MS) return;
  totals.expiredSequence = totals.agedSequence ?? 0;
  totals.agedSequence = totals.sequence;
  totals.agedAtMs = nowMs;
}

export class RecentMap<Value> {
  readonly #trees: Trees;
  readonly #values: Tree;
  readonly #keysInOrder: Tree;
  /** No entry up to this sequence number is left, so an idle map reads no pages. */
  #forgottenSequence = 0;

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
    // This keeps pace with any rate of requests, which the periodic deletions alone would not.
    this.forgetExpired(1);
    if (this.#values.set([key], packRow([value])))
      this.#keysInOrder.set([this.#trees.nextSequence(), key], '');
  }

  /** Deletes some of the expired entries. Returns true if there were any. */
  forgetExpired(countMax = FORGOTTEN_MAX): boolean {
    const { expiredSequence = 0 } = this.#trees.totals;
    if (expiredSequence === this.#forgottenSequence) return false;
    const count = this.#keysInOrder.rank([expiredSequence + 1]);
    for (const { key } of this.#keysInOrder.slice(0, Math.min(count, countMax), 'keys')) {
      this.#keysInOrder.delete(key);
      this.#values.delete(key.slice(1));
    }
    if (count <= countMax) this.#forgottenSequence = expiredSequence;
    return count > 0;
  }
}
