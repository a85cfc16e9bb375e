/** Keeps at most `callsMax` calls in flight, and queues the others. */
export class CallLimiter {
  #left: number;
  /** Queued calls, in FIFO order. */
  readonly #waiting = new Set<() => void>();

  constructor(callsMax: number) {
    this.#left = callsMax;
  }

  run<T>(call: () => Promise<T>): Promise<T> {
    if (this.#left === 0)
      return new Promise((resolve) => this.#waiting.add(() => resolve(this.#begin(call))));
    this.#left -= 1;
    return this.#begin(call);
  }

  #begin<T>(call: () => Promise<T>): Promise<T> {
    const result = call();
    result.then(this.#release, this.#release);
    return result;
  }

  readonly #release = (): void => {
    const [next] = this.#waiting;
    if (next === undefined) {
      this.#left += 1;
      return;
    }
    this.#waiting.delete(next);
    next();
  };
}
