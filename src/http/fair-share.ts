/**
 * Divides a limited capacity among owners. An owner gets more only while it holds less than remains free, so a
 * single owner can use half of the capacity, and cannot lock out the others.
 */
export class FairShare {
  readonly #held = new Map<string, number>();
  #free: number;

  constructor(capacity: number) {
    this.#free = capacity;
  }

  hasRoomFor(owner: string): boolean {
    return (this.#held.get(owner) ?? 0) < this.#free;
  }

  /** A negative amount returns capacity. */
  add(owner: string, amount: number): void {
    const held = (this.#held.get(owner) ?? 0) + amount;
    this.#free -= amount;
    if (held === 0) this.#held.delete(owner);
    else this.#held.set(owner, held);
  }
}
