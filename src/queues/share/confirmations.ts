/**
 * Tracks the acknowledgements that a worker's fetches carry. Such a fetch does not wait until they are durable, so a
 * later response confirms them by the number of their fetch.
 */

export class Confirmations {
  /** Invariant: the acknowledgements of all fetches up to this number have taken effect, and are durable. */
  confirmedNumber = 0;
  /** True if one has failed. The member must then report its locks, and repeat what is unconfirmed. */
  hasFailed = false;
  #newestNumber = 0;
  /** The number up to which a response confirms, or is going to. */
  #announcedNumber = 0;
  #settled: Promise<void> | undefined;

  /** True if a waiting fetch must return, because the member is waiting for this outcome. */
  get hasNews(): boolean {
    return this.hasFailed || this.confirmedNumber > this.#announcedNumber;
  }

  /** Adds a fetch with the outcome of each partition. Resolves once it and all earlier ones are decided. */
  add(number: number, outcomes: readonly Promise<boolean>[]): Promise<void> {
    this.#newestNumber = Math.max(this.#newestNumber, number);
    this.#settled = Promise.all([this.#settled, ...outcomes]).then((results) => {
      this.hasFailed ||= results.includes(false);
      if (!this.hasFailed) this.confirmedNumber = Math.max(this.confirmedNumber, number);
    });
    return this.#settled;
  }

  /** Returns the number for a fetch response. */
  announce(): number {
    this.#announcedNumber = Math.max(this.#announcedNumber, this.confirmedNumber);
    return this.confirmedNumber;
  }

  /** Resolves once all fetches so far are decided. The caller's response confirms them. */
  settled(): Promise<void> | undefined {
    this.#announcedNumber = this.#newestNumber;
    return this.#settled;
  }
}
