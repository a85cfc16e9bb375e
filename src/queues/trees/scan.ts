/** Visits the entries of a tree over and over, a bounded number at a time. */

import type { Key } from './keys.ts';
import type { Entry, Tree } from './tree.ts';

/** A later key to skip to, `pause` to visit the entry again in the next run, or nothing to continue. */
export type ScanStep = Key | 'pause' | undefined;

export class Scan {
  readonly #tree: Tree;
  readonly #only: 'keys' | undefined;
  #next: Key = [];

  constructor(tree: Tree, only?: 'keys') {
    this.#tree = tree;
    this.#only = only;
  }

  /** Returns true if it has reached the end. The next run then starts over. */
  run(countMax: number, visit: (entry: Entry) => ScanStep): boolean {
    let entries = this.#tree.size > 0 ? this.#tree.walk(this.#next, undefined, this.#only) : undefined;
    for (let count = 0; ; count++) {
      const entry = entries?.next().value;
      this.#next = entry?.key ?? [];
      if (!entry) return true;
      const step = count < countMax ? visit(entry) : 'pause';
      if (step === 'pause') return false;
      if (step) entries = this.#tree.walk(step, undefined, this.#only);
    }
  }
}
