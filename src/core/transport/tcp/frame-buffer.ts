/** Collects one frame of a known size from the chunks of a socket. */

import type { Slabs } from '../../platform/slabs.ts';

/** For a smaller frame, the bookkeeping of a slab costs more than the garbage collector. */
export const POOLED_BYTES_MIN = 8 * 1024;
/** The buffer grows to this multiple of the bytes received so far, so a peer cannot claim memory by declaring a size. */
const GROWTH = 4;
const NO_BYTES = new Uint8Array(0);

export class FrameBuffer {
  readonly #bytes: number;
  readonly #slabs: Slabs | undefined;
  #buffer: Uint8Array = NO_BYTES;
  #filled = 0;

  constructor(bytes: number, slabs: Slabs | undefined) {
    this.#bytes = bytes;
    this.#slabs = slabs;
  }

  get missingBytes(): number {
    return this.#bytes - this.#filled;
  }

  /** The memory for the next bytes. If the socket reads into it, `add` need not copy them. */
  get space(): Uint8Array | undefined {
    const { length } = this.#buffer;
    return length >= POOLED_BYTES_MIN && length > this.#filled
      ? this.#buffer.subarray(this.#filled)
      : undefined;
  }

  /** Adds at most `missingBytes`, and returns the frame if it is complete. It keeps no reference to `piece`. */
  add(piece: Uint8Array): Uint8Array | undefined {
    const filled = this.#filled + piece.length;
    if (filled > this.#buffer.length) this.#grow(Math.min(GROWTH * filled, this.#bytes));
    const buffer = this.#buffer;
    if (piece.buffer !== buffer.buffer) buffer.set(piece, this.#filled);
    this.#filled = filled;
    return filled === this.#bytes ? buffer : undefined;
  }

  #grow(length: number): void {
    const [before, slabs] = [this.#buffer, this.#slabs];
    const isPooled = slabs && length >= POOLED_BYTES_MIN;
    this.#buffer = isPooled ? slabs.lendToMessage(slabs.acquire(length)) : Buffer.allocUnsafeSlow(length);
    if (this.#filled === 0) return;
    this.#buffer.set(before.subarray(0, this.#filled));
    slabs?.releaseMessage(before);
  }
}
