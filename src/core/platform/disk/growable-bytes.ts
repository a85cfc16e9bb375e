const CAPACITY_BYTES_MIN = 256;

/** The content of an in-memory file. The capacity doubles as needed, so appends are cheap. */
export class GrowableBytes {
  /**
   * Bytes from `#length` on are always zero, so a write past the end leaves a zero-filled gap, as in a real
   * file.
   */
  #bytes = new Uint8Array(0);
  #length = 0;

  get length(): number {
    return this.#length;
  }

  /** Returns a copy of the range, clipped to the end of the file. */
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
