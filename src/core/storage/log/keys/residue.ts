/**
 * Rules out a run for most keys of other partitions, with one division. Producers put a key into the partition
 * `murmur2(key) % partitions`, so the hashes of a run's keys usually leave the same remainder. The divisor is derived from
 * the keys themselves, as the greatest common divisor of the differences of their hashes. The test is therefore exact for
 * any partitioner and partition count: keys that follow no such rule get the divisor 1, which rules out nothing.
 */

import { murmur2 } from '../../../protocol/keys/murmur2.ts';

const HASH_MAX = 0x7fffffff;

/** `partitionHashOf(key) % divisor === remainder` for all keys of a run. */
export interface Residue {
  readonly divisor: number;
  readonly remainder: number;
}

export const ANY_RESIDUE: Residue = { divisor: 1, remainder: 0 };

export const partitionHashOf = (bytes: Uint8Array, start: number, length: number): number =>
  murmur2(bytes, start, length) & HASH_MAX;

export class ResidueFinder {
  #first = -1;
  /** 0 while all hashes are equal. */
  #divisor = 0;

  get residue(): Residue {
    const divisor = this.#divisor || HASH_MAX;
    return { divisor, remainder: this.#first % divisor };
  }

  add(bytes: Uint8Array, start: number, length: number): void {
    if (this.#divisor === 1) return;
    const hash = partitionHashOf(bytes, start, length);
    if (this.#first < 0) this.#first = hash;
    let divisor = Math.abs(hash - this.#first);
    for (let rest = this.#divisor; rest > 0;) {
      const next = divisor % rest;
      divisor = rest;
      rest = next;
    }
    this.#divisor = divisor;
  }
}
