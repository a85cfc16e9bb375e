/** The longest time without progress on any partition. */
export interface Gaps {
  readonly produceMs: number;
  readonly consumeMs: number;
}

/** Tracks the longest gap between produced records, and between consumed records, on any partition. */
export class Availability {
  readonly #produced: number[];
  readonly #consumed: number[];
  #longest = { produceMs: 0, consumeMs: 0 };

  constructor(partitions: number) {
    const now = performance.now();
    this.#produced = Array.from({ length: partitions }, () => now);
    this.#consumed = [...this.#produced];
  }

  produced(partition: number): void {
    const now = performance.now();
    this.#longest.produceMs = Math.max(this.#longest.produceMs, now - (this.#produced[partition] ?? now));
    this.#produced[partition] = now;
  }

  consumed(partition: number): void {
    const now = performance.now();
    this.#longest.consumeMs = Math.max(this.#longest.consumeMs, now - (this.#consumed[partition] ?? now));
    this.#consumed[partition] = now;
  }

  /** Starts a new measurement. An outage that is already in progress counts in full. */
  begin(): void {
    this.#longest = { produceMs: 0, consumeMs: 0 };
  }

  /** Returns the longest gaps since `begin`. */
  end(): Gaps {
    const now = performance.now();
    return {
      produceMs: Math.max(this.#longest.produceMs, now - Math.min(...this.#produced)),
      consumeMs: Math.max(this.#longest.consumeMs, now - Math.min(...this.#consumed)),
    };
  }
}
