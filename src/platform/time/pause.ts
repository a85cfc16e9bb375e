import type { Clock, Timer, Timers } from '../ports.ts';

/** A wait that can be extended while others wait for its end. They go on in the order in which they came. */
export class Pause {
  readonly #clock: Clock;
  readonly #timers: Timers;
  #untilMs = 0;
  #timer: Timer | undefined;
  #resolve: () => void = () => {};
  #over: Promise<void> | undefined;

  constructor({ clock, timers }: { readonly clock: Clock; readonly timers: Timers }) {
    this.#clock = clock;
    this.#timers = timers;
  }

  /** Resolves at the end; undefined when there is nothing to wait for. */
  get over(): Promise<void> | undefined {
    return this.#over;
  }

  /** Lasts at least this long from now on. */
  extend(waitMs: number): void {
    const untilMs = this.#clock.monotonicMs() + waitMs;
    if (this.#over && untilMs <= this.#untilMs) return;
    this.#untilMs = untilMs;
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timer = this.#timers.set(waitMs, () => this.end());
    this.#over ??= new Promise((resolve) => {
      this.#resolve = resolve;
    });
  }

  /** Ends the wait at once. */
  end(): void {
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timer = undefined;
    this.#over = undefined;
    this.#resolve();
  }
}
