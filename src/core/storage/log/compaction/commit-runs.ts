/**
 * Finds the commit markers that the next marker of their producer supersedes, because it is a commit too. Ten
 * transactions per second leave 67 MB of markers within the default `delete.retention.ms`.
 *
 * A replica that has copied the start of such a transaction commits it with the later marker. Consumers need only
 * abort markers.
 */

import type { RecordBatchHeader } from '../../../protocol/records/record-batch.ts';

/** The offsets of the first and the last of a producer's consecutive commit markers. */
interface Run {
  readonly firstOffset: number;
  lastOffset: number;
}

type Marker = Pick<RecordBatchHeader, 'producerId' | 'baseOffset'>;

export class CommitRuns {
  /** The runs of each producer, in offset order. */
  readonly #runs = new Map<number, Run[]>();
  /** The runs that no abort has ended, by producer id. */
  readonly #open = new Map<number, Run>();

  /** Markers must be added in offset order. */
  add({ producerId, baseOffset }: Marker, isCommit: boolean): void {
    const open = this.#open.get(producerId);
    if (!isCommit) this.#open.delete(producerId);
    else if (open) open.lastOffset = baseOffset;
    else {
      const run = { firstOffset: baseOffset, lastOffset: baseOffset };
      const runs = this.#runs.get(producerId) ?? [];
      runs.push(run);
      this.#runs.set(producerId, runs);
      this.#open.set(producerId, run);
    }
  }

  /** Markers must be checked in offset order, after all have been added. */
  isSuperseded({ producerId, baseOffset }: Marker): boolean {
    const runs = this.#runs.get(producerId) ?? [];
    while (runs[0] !== undefined && runs[0].lastOffset <= baseOffset) runs.shift();
    return runs[0] !== undefined && runs[0].firstOffset <= baseOffset;
  }
}
