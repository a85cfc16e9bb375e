/** Applies the application's seeks to the positions, to the tasks of `run` and to the input of transactions. */

import type { Cluster } from '../cluster/cluster.ts';
import { type FetchPositions, SEEK_WITHOUT_PARTITIONS, type SeekTarget } from './fetch-positions.ts';
import type { PartitionState } from './partition-state.ts';
import type { ConsumerInput } from './transaction-input.ts';

export class Seeks {
  readonly #cluster: Cluster;
  readonly #positions: FetchPositions;
  readonly #input: ConsumerInput;

  constructor(cluster: Cluster, positions: FetchPositions, input: ConsumerInput) {
    this.#cluster = cluster;
    this.#positions = positions;
    this.#input = input;
  }

  toOffset(state: PartitionState, offset: number, leaderEpoch?: number): void {
    if (this.#prepare(state, offset)) this.#positions.seek(state, offset, leaderEpoch);
  }

  /** Seeks partitions, by default all, to a position that must be looked up. Without any, it waits for the first ones. */
  toTarget(states: readonly PartitionState[] | undefined, target: SeekTarget): void {
    const positions = this.#positions;
    if (states === undefined && positions.size === 0 && target !== 'committed') {
      if (!positions.wasAssigned) positions.deferredSeek = { target, applied: new Set(), untilMs: undefined };
      else this.#cluster.warnOnce(SEEK_WITHOUT_PARTITIONS);
    }
    for (const state of states ?? [...positions.all()]) {
      // The start and the committed offset lie before every unfinished record, and the end lies after them.
      this.#prepare(state, target === 'latest' ? Number.POSITIVE_INFINITY : -1);
      positions.seekTo(state, target);
    }
  }

  /** Returns false if the position must stay, because it leads to `offset` and to records that are not finished. */
  #prepare(state: PartitionState, offset: number): boolean {
    if (state.inProgress?.onSeek(offset) === false) return false;
    this.#input.beforeSeek(state, offset);
    return true;
  }
}
