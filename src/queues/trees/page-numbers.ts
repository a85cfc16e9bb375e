/** A bitmap of the pages of a file that are in use. It hands out the lowest free number, so the file can shrink. */

import { assert } from '../../core/platform/assert.ts';

export class PageNumbers {
  count = 0;
  #bits: Uint8Array;
  /** Invariant: all bytes before this one are full. */
  #firstFree = 0;

  constructor(bits: Uint8Array = new Uint8Array(0)) {
    this.#bits = new Uint8Array(bits);
    for (let byte of bits) for (; byte !== 0; byte &= byte - 1) this.count++;
  }

  /** An upper bound of the numbers in use. */
  get end(): number {
    return 8 * (this.#bits.findLastIndex((byte) => byte !== 0) + 1);
  }

  take(): number {
    while (this.#bits[this.#firstFree] === 0xff) this.#firstFree++;
    const at = this.#firstFree;
    if (at === this.#bits.length) {
      const grown = new Uint8Array(Math.ceil(1.25 * at) + 8);
      grown.set(this.#bits);
      this.#bits = grown;
    }
    const byte = this.#bits[at] as number;
    const bit = ~byte & (byte + 1);
    this.#bits[at] = byte | bit;
    this.count++;
    return 8 * at + 31 - Math.clz32(bit);
  }

  free(number: number): void {
    clear(this.#bits, number);
    this.#firstFree = Math.min(this.#firstFree, number >>> 3);
    this.count--;
  }

  /** Returns the bitmap as it will be once these numbers are free. */
  without(numbers: readonly number[]): Uint8Array {
    const bits = this.#bits.slice(0, this.end / 8);
    for (const number of numbers) clear(bits, number);
    return bits;
  }
}

export const isUsedIn = (bits: Uint8Array, number: number): boolean =>
  ((bits[number >>> 3] ?? 0) & (1 << (number & 7))) !== 0;

function clear(bits: Uint8Array, number: number): void {
  const byte = bits[number >>> 3] ?? 0;
  assert(byte & (1 << (number & 7)), 'a page is freed once');
  bits[number >>> 3] = byte ^ (1 << (number & 7));
}
