import type { Clock, Timer, Timers } from '../ports.ts';

/** An extendable delay that several callers can await. They resume in FIFO order. */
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

  /** Resolves when the pause ends. Undefined if no pause is active. */
  get over(): Promise<void> | undefined {
    return this.#over;
  }

  /** Starts or extends the pause so that it lasts at least `waitMs` from now. */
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

  /** Ends the pause immediately. */
  end(): void {
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timer = undefined;
    this.#over = undefined;
    this.#resolve();
  }
}
