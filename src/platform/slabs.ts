/**
 * A pool of reusable buffers (slabs) for disk reads and writes. V8 starts a full garbage collection for every
 * 64 MB of accumulated buffers, and a broker that serves old records allocates too few other objects for
 * minor collections to free them first.
 *
 * A slab belongs to one response or write, unless it is shared, and is released once the kernel has copied the data. An unreleased
 * slab is garbage-collected normally, so error paths need not release it.
 */

/** The maximum total size of idle buffers in the pool, enough for several consumers that catch up at once. */
const FREE_BYTES_MAX = 16 * 2 ** 20;
const FREE_SLABS_MAX = 64;
const POISON_BYTE = 0xdb;

interface SlabOptions {
  /** Overwrites released slabs, so that tests detect use after release. */
  readonly poisonsReleased?: boolean;
  readonly allocate?: (bytes: number) => ArrayBuffer;
}

export class Slabs {
  readonly #allocate: (bytes: number) => ArrayBuffer;
  readonly #poisonsReleased: boolean;
  readonly #lent = new WeakSet<ArrayBufferLike>();
  /**
   * Free slabs, with power-of-two sizes. They are reused in LIFO order, since the latest may still be in the
   * CPU cache.
   */
  readonly #free: ArrayBufferLike[] = [];
  /** The number of holders of each shared slab, and the views through which they hold it. */
  readonly #holderCounts = new WeakMap<ArrayBufferLike, number>();
  readonly #holders = new WeakSet<Uint8Array>();
  #freeBytes = 0;

  constructor({ poisonsReleased = false, allocate = (bytes) => new ArrayBuffer(bytes) }: SlabOptions = {}) {
    this.#allocate = allocate;
    this.#poisonsReleased = poisonsReleased;
  }

  /** Returns an uninitialized buffer of the given size. */
  acquire(bytes: number): Uint8Array {
    const slabBytes = 2 ** Math.ceil(Math.log2(Math.max(bytes, 1)));
    const slab = this.#take(this.#free.findLastIndex(({ byteLength }) => byteLength === slabBytes));
    const lent = slab ?? this.#allocate(slabBytes);
    this.#lent.add(lent);
    return new Uint8Array(lent, 0, bytes);
  }

  /**
   * Adds a holder to the slab of `held`, and returns the new holder's own view of `part`. The slab is reused once `held`
   * and every returned view have been released. Releasing any other view, or one of these twice, does nothing.
   */
  share(held: Uint8Array, part = held): Uint8Array {
    const view = part.subarray();
    this.#holders.add(held).add(view);
    this.#holderCounts.set(held.buffer, (this.#holderCounts.get(held.buffer) ?? 1) + 1);
    return view;
  }

  /** Releases the slab that backs the given view, if any. The caller may use no view of that slab afterwards. */
  release(view: Uint8Array): void {
    const { buffer } = view;
    const holders = this.#holderCounts.get(buffer);
    if (holders !== undefined) {
      if (!this.#holders.delete(view)) return;
      this.#holderCounts.set(buffer, holders - 1);
      if (holders > 1) return;
      this.#holderCounts.delete(buffer);
    }
    if (!this.#lent.delete(buffer)) return;
    if (this.#poisonsReleased) new Uint8Array(buffer).fill(POISON_BYTE);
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
