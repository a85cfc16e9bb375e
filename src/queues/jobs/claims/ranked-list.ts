/** The claimable jobs in one state, sorted by their rank and then their order. It is a view of an index. */

import type { Tree } from '../../trees/tree.ts';
import type { ClaimableRows } from '../store/claimable-rows.ts';
import type { ClaimableJob } from './claimable-job.ts';

/** What a list knows of a job without reading it. */
export type Ranked = Readonly<Pick<ClaimableJob, 'id' | 'rank' | 'order'>>;

export class RankedList {
  readonly #rows: ClaimableRows;
  readonly #index: Tree;

  constructor(rows: ClaimableRows, index: Tree) {
    this.#rows = rows;
    this.#index = index;
  }

  get size(): number {
    return this.#index.size;
  }

  get first(): ClaimableJob | undefined {
    const entry = this.#index.at(0);
    return entry && this.#rows.require(entry.value);
  }

  /** Returns the number of jobs before a place. */
  countBefore(rank: number, order = Number.NEGATIVE_INFINITY): number {
    return this.#index.rank([rank, order]);
  }

  /** Returns the jobs from the index `start` up to, but without, the index `end`. */
  slice(start: number, end: number): Ranked[] {
    return this.#index
      .slice(start, end)
      .map(({ key: [rank, order], value: id }) => ({ id, rank, order }) as Ranked);
  }

  /** Yields the jobs from a place on. The list may change meanwhile. */
  *walk(rank = Number.NEGATIVE_INFINITY, order = Number.NEGATIVE_INFINITY): Generator<ClaimableJob> {
    for (const { value } of this.#index.walk([rank, order])) yield this.#rows.require(value);
  }
}
