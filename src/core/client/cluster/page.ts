/** Follows the life cycle of the browser page in which a client runs. Elsewhere, nothing ever happens to it. */

import type { PageState } from '../../platform/ports.ts';
import type { ClientRuntime } from './rpc.ts';

export class Page {
  /** True from `left` until `returned`. Members send no heartbeat meanwhile, because it would rejoin their group. */
  isLeft = false;
  /** The time (monotonic) of the last return. The application is not to blame for time that passed before it. */
  returnedAtMs = Number.NEGATIVE_INFINITY;
  /** Stops listening to the browser. */
  readonly close: (() => void) | undefined;
  readonly #listeners = new Set<(state: PageState) => void>();

  constructor({ onPageState, realTime }: ClientRuntime) {
    this.close = onPageState?.((state) => {
      // One navigation causes several events, and a page that was never left has nothing to return from.
      if (this.isLeft !== (state === 'returned')) return;
      this.isLeft = state === 'left';
      if (state === 'returned') this.returnedAtMs = realTime.clock.monotonicMs();
      for (const listener of [...this.#listeners]) listener(state);
    });
  }

  /**
   * Calls `listener` at each change, until the returned function is called. After `left`, only the microtasks of the
   * event still run, so a listener can send requests on open connections, but gets no response and no timer.
   */
  onState(listener: (state: PageState) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
