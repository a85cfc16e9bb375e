const CAPACITY_BYTES_MIN = 256;

/** The bytes of a file in memory. Their room doubles as they grow, so that appends are cheap. */
export class GrowableBytes {
  /** Zero from `#length` on, as a file is that grows by a write behind its end. */
  #bytes = new Uint8Array(0);
  #length = 0;

  get length(): number {
    return this.#length;
  }

  /** A copy of what there is of this range. */
  read(position: number, length: number): Uint8Array {
    return this.#bytes.slice(position, Math.max(position, Math.min(position + length, this.#length)));
  }

  write(position: number, bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#grow(position + bytes.length);
    this.#bytes.set(bytes, position);
  }

  truncate(length: number): void {
    if (length === 0) this.#bytes = new Uint8Array(0);
    else if (length < this.#length) this.#bytes.fill(0, length, this.#length);
    else this.#grow(length);
    this.#length = length;
  }

  #grow(length: number): void {
    if (length > this.#bytes.length) {
      const larger = new Uint8Array(Math.max(length, CAPACITY_BYTES_MIN, this.#bytes.length * 2));
      larger.set(this.#bytes.subarray(0, this.#length));
      this.#bytes = larger;
    }
    this.#length = Math.max(this.#length, length);
  }
}
