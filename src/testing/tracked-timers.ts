import type { Timer, Timers } from '../core/platform/ports.ts';
import { nodeTimers } from '../core/platform/time/timers.ts';

interface PendingTimer {
  handle: Timer | undefined;
  isCleared: boolean;
}

/** Timers that can all be cleared at once. */
export class TrackedTimers implements Timers {
  readonly #enter: (fn: () => void) => void;
  readonly #pending = new Set<PendingTimer>();
  #isClosed = false;

  /**
   * `enter` runs each timer callback, and may defer it while a node is paused. By default it runs it
   * immediately.
   */
  constructor(enter: (fn: () => void) => void = (fn) => fn()) {
    this.#enter = enter;
  }

  set(delayMs: number, fn: () => void): Timer {
    const pending: PendingTimer = { handle: undefined, isCleared: false };
    if (this.#isClosed) return { timer: pending };
    pending.handle = nodeTimers.set(delayMs, () => {
      this.#pending.delete(pending);
      this.#enter(() => {
        // The timer may have been cleared after it fired, while its callback was deferred for a paused node.
        if (!pending.isCleared) fn();
      });
    });
    this.#pending.add(pending);
    return { timer: pending };
  }

  clear({ timer }: Timer): void {
    const pending = timer as PendingTimer;
    pending.isCleared = true;
    this.#pending.delete(pending);
    if (pending.handle !== undefined) nodeTimers.clear(pending.handle);
  }

  soon(fn: () => void): void {
    nodeTimers.soon(() => {
      if (!this.#isClosed) this.#enter(fn);
    });
  }

  /** Clears all timers. None fires from now on. */
  end(): void {
    this.#isClosed = true;
    for (const pending of [...this.#pending]) this.clear({ timer: pending });
  }
}
