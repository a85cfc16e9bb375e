/**
 * Remembers the ids of producers whose states were dropped while they could still retry. It is a Bloom filter of a
 * fixed size, so it never misses an id, and reports a false one more often the more ids it holds.
 */

const HASHES = 4;
/** With this size, a filter with ten ids for each state of the limit is wrong about 0.5% of the other ids. */
const BYTES_PER_STATE = 16;
const BYTES_MAX = 2 ** 26;

interface Generation {
  readonly bits: Uint8Array;
  readonly firstAddS: number;
  lastAddS: number;
}

/** The finalizer of MurmurHash3. */
function mix(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return (second ^ (second >>> 16)) >>> 0;
}

const bitOf = (producerId: number, hash: number, bits: Uint8Array): number =>
  mix(mix(producerId >>> 0) + mix(Math.floor(producerId / 2 ** 32) * HASHES + hash)) % (bits.length * 8);

/** Times are seconds of the monotonic clock. An id stays for one to two windows. */
export class DroppedProducers {
  readonly #windowS: () => number;
  readonly #bytes: number;
  /** Newest first. Each receives the ids of one window, so there are at most two. */
  #generations: Generation[] = [];

  constructor(windowS: () => number, statesMax: number) {
    this.#windowS = windowS;
    this.#bytes = Math.min(statesMax * BYTES_PER_STATE, BYTES_MAX);
  }

  add(producerIds: readonly number[], nowS: number): void {
    if (producerIds.length === 0) return;
    const { bits } = this.#current(nowS);
    for (const producerId of producerIds)
      for (let hash = 0; hash < HASHES; hash++) {
        const bit = bitOf(producerId, hash, bits);
        bits[bit >>> 3] = (bits[bit >>> 3] as number) | (1 << (bit & 7));
      }
  }

  /** Adds every possible id. */
  addAll(nowS: number): void {
    this.#current(nowS).bits.fill(0xff);
  }

  mayHave(producerId: number, nowS: number): boolean {
    this.expire(nowS);
    return this.#generations.some(({ bits }) => {
      for (let hash = 0; hash < HASHES; hash++) {
        const bit = bitOf(producerId, hash, bits);
        if (((bits[bit >>> 3] as number) & (1 << (bit & 7))) === 0) return false;
      }
      return true;
    });
  }

  expire(nowS: number): void {
    if (this.#generations.length > 0)
      this.#generations = this.#generations.filter(({ lastAddS }) => nowS - lastAddS <= this.#windowS());
  }

  #current(nowS: number): Generation {
    this.expire(nowS);
    let [current] = this.#generations;
    if (!current || nowS - current.firstAddS > this.#windowS()) {
      current = { bits: new Uint8Array(this.#bytes), firstAddS: nowS, lastAddS: nowS };
      this.#generations.unshift(current);
    }
    current.lastAddS = nowS;
    return current;
  }
}
