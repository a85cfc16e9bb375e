/** The jobs of one `addMany` take different paths. An abort must drop all of them or none, as it reports no `results`. */

import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { WriteDeadline } from '../../../core/client/write-deadline.ts';

export class WholeCall {
  readonly #unlimited: WriteDeadline;
  readonly #parts: WriteDeadline[] = [];
  readonly #dropping = new AbortController();

  constructor(cluster: Cluster) {
    this.#unlimited = new WriteDeadline(cluster, Number.POSITIVE_INFINITY);
  }

  /** The signal for each job, in place of the caller's. */
  get signal(): AbortSignal {
    return this.#dropping.signal;
  }

  /** Returns the deadline of one job, in which its path records whether it may have been written. */
  part(whole = this.#unlimited): WriteDeadline {
    const part = whole.part();
    this.#parts.push(part);
    return part;
  }

  /** Drops the jobs, unless one of them is beyond recall. */
  abort(reason: unknown): void {
    if (this.#parts.every(({ maybeWritten, canWithdraw }) => !maybeWritten && canWithdraw?.() !== false))
      this.#dropping.abort(reason);
  }
}
