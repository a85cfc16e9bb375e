/**
 * Memory for records on their way from or to a disk. V8 begins a full garbage collection whenever 64 MB of buffers
 * have piled up, and a broker that serves old records makes too few other objects for the cheap collections to come first.
 *
 * A slab belongs to one answer or write, and comes back once the kernel has taken that. One that never comes back is collected like any
 * other buffer, so only the usual path has to give it back.
 */

/** Enough for the fetches of several consumers that catch up at once. */
const FREE_BYTES_MAX = 16 * 2 ** 20;
const FREE_SLABS_MAX = 64;
const RUBBISH = 0xdb;

interface SlabOptions {
  /** Fills each slab with rubbish when it comes back, so that a test notices whoever still uses it. */
  readonly isSpoiling?: boolean;
  readonly allocate?: (bytes: number) => ArrayBuffer;
}

export class Slabs {
  readonly #allocate: (bytes: number) => ArrayBuffer;
  readonly #isSpoiling: boolean;
  readonly #lent = new WeakSet<ArrayBufferLike>();
  /** Their sizes are powers of two. The one that came back last is lent first, since the CPU may still have it cached. */
  readonly #free: ArrayBufferLike[] = [];
  #freeBytes = 0;

  constructor({ isSpoiling = false, allocate = (bytes) => new ArrayBuffer(bytes) }: SlabOptions = {}) {
    this.#allocate = allocate;
    this.#isSpoiling = isSpoiling;
  }

  /** Returns so many bytes, of any content. */
  lend(bytes: number): Uint8Array {
    const slabBytes = 2 ** Math.ceil(Math.log2(Math.max(bytes, 1)));
    const slab = this.#take(this.#free.findLastIndex(({ byteLength }) => byteLength === slabBytes));
    const lent = slab ?? this.#allocate(slabBytes);
    this.#lent.add(lent);
    return new Uint8Array(lent, 0, bytes);
  }

  /** Takes back the whole slab that `view` is a part of, if it is of one. Nobody may use any of it afterwards. */
  giveBack({ buffer }: Uint8Array): void {
    if (!this.#lent.delete(buffer)) return;
    if (this.#isSpoiling) new Uint8Array(buffer).fill(RUBBISH);
    this.#free.push(buffer);
    this.#freeBytes += buffer.byteLength;
    while (this.#freeBytes > FREE_BYTES_MAX || this.#free.length > FREE_SLABS_MAX) this.#take(0);
  }

  #take(index: number): ArrayBufferLike | undefined {
    const [slab] = index < 0 ? [] : this.#free.splice(index, 1);
    this.#freeBytes -= slab?.byteLength ?? 0;
    return slab;
  }
}
