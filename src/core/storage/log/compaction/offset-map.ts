/**
 * Maps each key to its newest offset, in 16 bytes per key: a 96-bit hash and the offset. Keys with the same
 * hash would be treated as one key, so the hash is keyed with a random secret to prevent deliberate
 * collisions.
 */

const WORDS_PER_SLOT = 4;
const SLOTS_MIN = 64;
/** A large factor keeps the cost of moving keys, and the garbage, below a third of the final table's. */
const GROWTH_FACTOR = 4;
/** The maximum load factor. Above it, linear probing becomes too slow. */
const LOAD_MAX = 0.75;
const RELATIVE_MAX = 0xffff_fffe;
/** The number of HalfSipHash-1-3 finalization rounds that run before each 32-bit word of the hash is output. */
const FINAL_ROUNDS = 3;

export class OffsetMap {
  /** The first offset inserted. Stored offsets are relative to it. */
  #startOffset = 0;
  #slots = new Uint32Array(SLOTS_MIN * WORDS_PER_SLOT);
  #mask = SLOTS_MIN - 1;
  readonly #slotsMax: number;
  readonly #hasher: KeyHasher;
  #count = 0;

  /** `bytesMax` limits the table, which grows with the keys, and is rounded down to a power of two. `secret` must be 8 random bytes. */
  constructor(bytesMax: number, secret: Uint8Array) {
    this.#slotsMax = 2 ** Math.floor(Math.log2(Math.max(bytesMax / (4 * WORDS_PER_SLOT), SLOTS_MIN)));
    this.#hasher = new KeyHasher(secret);
  }

  /** Stores the offset of the key `bytes[start, end)`. Offsets must ascend. Returns false if the map is full. */
  put(bytes: Uint8Array, start: number, end: number, offset: number): boolean {
    const hash = this.#hasher.hash(bytes, start, end);
    const at = this.#find(hash);
    const slots = this.#slots;
    if (this.#count === 0) this.#startOffset = offset;
    if (offset - this.#startOffset > RELATIVE_MAX) return false;
    if (slots[at + 3] === 0) {
      if (this.#count === (this.#mask + 1) * LOAD_MAX)
        return this.#grow() && this.put(bytes, start, end, offset);
      slots.set(hash, at);
      this.#count++;
    }
    slots[at + 3] = offset - this.#startOffset + 1;
    return true;
  }

  /** Returns the newest offset of the key `bytes[start, end)`, or -1 if the key is not in the map. */
  get(bytes: Uint8Array, start: number, end: number): number {
    const relative = this.#slots[this.#find(this.#hasher.hash(bytes, start, end)) + 3] as number;
    return relative === 0 ? -1 : this.#startOffset + relative - 1;
  }

  /** Moves the keys to a larger table. Returns false at the limit. */
  #grow(): boolean {
    const old = this.#slots;
    const size = Math.min((this.#mask + 1) * GROWTH_FACTOR, this.#slotsMax);
    if (size === this.#mask + 1) return false;
    this.#slots = new Uint32Array(size * WORDS_PER_SLOT);
    this.#mask = size - 1;
    for (let at = 0; at < old.length; at += WORDS_PER_SLOT) {
      if (old[at + 3] === 0) continue;
      const entry = old.subarray(at, at + WORDS_PER_SLOT);
      this.#slots.set(entry, this.#find(entry));
    }
    return true;
  }

  /** Returns the position of the key's slot, or of the free slot where the key would be inserted. */
  #find(hash: Uint32Array): number {
    const [first, second, third] = hash as unknown as [number, number, number];
    const slots = this.#slots;
    for (let slot = first & this.#mask; ; slot = (slot + 1) & this.#mask) {
      const at = slot * WORDS_PER_SLOT;
      if (slots[at + 3] === 0) return at;
      if (slots[at] === first && slots[at + 1] === second && slots[at + 2] === third) return at;
    }
  }
}

/** Computes the 96-bit hashes that stand in for record keys. */
export class KeyHasher {
  readonly #k0: number;
  readonly #k1: number;
  readonly #hash = new Uint32Array(3);

  /** `secret` must be 8 random bytes. */
  constructor(secret: Uint8Array) {
    const view = new DataView(secret.buffer, secret.byteOffset, 8);
    this.#k0 = view.getInt32(0);
    this.#k1 = view.getInt32(4);
  }

  /**
   * HalfSipHash-1-3 (Aumasson and Bernstein, as in the Linux kernel), with finalization extended to three
   * output words. The next call overwrites the result.
   */
  hash(bytes: Uint8Array, start: number, end: number): Uint32Array {
    let v0 = this.#k0;
    let v1 = this.#k1;
    let v2 = 0x6c796765 ^ this.#k0;
    let v3 = 0x74656462 ^ this.#k1;
    const words = (end - start) >>> 2;
    const rounds = words + 1 + 3 * FINAL_ROUNDS;
    let at = start;
    for (let i = 0; i < rounds; i++) {
      let word = 0;
      if (i < words) {
        word =
          (bytes[at] as number) |
          ((bytes[at + 1] as number) << 8) |
          ((bytes[at + 2] as number) << 16) |
          ((bytes[at + 3] as number) << 24);
        at += 4;
      } else if (i === words) {
        word = (end - start) << 24;
        for (let shift = 0; at < end; shift += 8) word |= (bytes[at++] as number) << shift;
      }
      v3 ^= word;
      v0 = (v0 + v1) | 0;
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
      v0 = (v0 << 16) | (v0 >>> 16);
      v2 = (v2 + v3) | 0;
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
      v2 = (v2 << 16) | (v2 >>> 16);
      v0 ^= word;
      const done = i - words;
      if (done === 0) v2 ^= 0xff;
      else if (done > 0 && done % FINAL_ROUNDS === 0) {
        this.#hash[done / FINAL_ROUNDS - 1] = v1 ^ v3;
        v1 ^= 0xdd;
      }
    }
    return this.#hash;
  }
}
