/**
 * A pool of reusable buffers (slabs) for record bytes, from the socket that receives them to the disk and the readers.
 * V8 starts a full garbage collection for every 64 MB of accumulated buffers, and a broker allocates too few other
 * objects for minor collections to free them first.
 *
 * A slab has one owner, such as a response or a write, unless it is shared. Then its last holder returns it. A slab that
 * someone does not release is garbage-collected normally, so error paths and rare readers need not release it.
 */

/**
 * The total size of the free slabs that a pool keeps. The first is enough for several consumers that catch up at once,
 * and the second for the fetches of a follower with many busy partitions.
 */
const FREE_BYTES = { idle: 16 * 2 ** 20, busy: 64 * 2 ** 20 };
/** Free slabs may use this share of a node's memory, within those sizes. */
const MEMORY_SHARE = 1 / 32;
const FREE_SLABS_MAX = 256;
/** The number of slab sizes from one power of two to the next. The tail cache counts the unused part of a slab too. */
const SIZES_PER_DOUBLING = 4;
const POISON_BYTE = 0xdb;

interface SlabOptions {
  /** Overwrites released slabs, so that tests detect use after release. */
  readonly poisonsReleased?: boolean;
  readonly allocate?: (bytes: number) => ArrayBuffer;
  /** The memory of the node. With enough of it, the pool grows under load, and `shrinkIfIdle` must be called. */
  readonly memoryBytes?: number;
}

interface Loan {
  /** The number of holders of a shared slab, or 0 if the slab has one owner. */
  holders: number;
  /** True while the handler of the slab's network message is one of the holders. */
  isMessage: boolean;
}

export class Slabs {
  readonly #allocate: (bytes: number) => ArrayBuffer;
  readonly #poisonsReleased: boolean;
  readonly #loans = new WeakMap<ArrayBufferLike, Loan>();
  /** The views through which shared slabs are held. */
  readonly #holders = new WeakSet<Uint8Array>();
  /** Free slabs are reused in LIFO order, since the latest may still be in the CPU cache. */
  readonly #free: ArrayBufferLike[] = [];
  readonly #freeBytesMax: number;
  #freeBytes = 0;
  /** The bytes that were acquired since the last call of `shrinkIfIdle`. */
  #acquiredBytes = 0;

  constructor({
    poisonsReleased = false,
    allocate = (bytes) => new ArrayBuffer(bytes),
    memoryBytes = 0,
  }: SlabOptions = {}) {
    this.#freeBytesMax = Math.min(Math.max(FREE_BYTES.idle, memoryBytes * MEMORY_SHARE), FREE_BYTES.busy);
    this.#allocate = allocate;
    this.#poisonsReleased = poisonsReleased;
  }

  /** Returns an uninitialized buffer of the given size. */
  acquire(bytes: number): Uint8Array {
    const fits = ({ byteLength }: ArrayBufferLike): boolean => byteLength >= bytes && byteLength < 2 * bytes;
    const slab = this.#take(this.#free.findLastIndex(fits)) ?? this.#allocate(slabBytesFor(bytes));
    this.#acquiredBytes += bytes;
    this.#loans.set(slab, { holders: 0, isMessage: false });
    return new Uint8Array(slab, 0, bytes);
  }

  /**
   * Declares that a buffer is a network message, and that nothing else uses it. The handler of the message holds it
   * until `releaseMessage`.
   */
  lendToMessage(message: Uint8Array): Uint8Array {
    this.#loans.set(message.buffer, { holders: 1, isMessage: true });
    return message;
  }

  /**
   * Ends the handler's use of the message of which `part` is a view. A second call for the same message is safe only
   * before the slab can be acquired again.
   */
  releaseMessage({ buffer }: Uint8Array): void {
    const loan = this.#loans.get(buffer);
    if (!loan?.isMessage) return;
    loan.isMessage = false;
    if (--loan.holders === 0) this.#return(buffer);
  }

  /**
   * Adds a holder to the slab of `held`, and returns the new holder's own view of `part`. The slab is reused once `held`
   * and every returned view have been released. Until then, releasing any other view, or one of these twice, does nothing.
   */
  share(held: Uint8Array, part = held): Uint8Array {
    const loan = this.#loans.get(held.buffer);
    if (loan?.holders === 0) {
      loan.holders = 1;
      this.#holders.add(held);
    }
    return this.hold(part) ?? part;
  }

  /** If `part` lies in a shared slab, adds a holder, and returns the view that it must release. */
  hold(part: Uint8Array): Uint8Array | undefined {
    const loan = this.#loans.get(part.buffer);
    if (!loan?.holders) return undefined;
    const view = part.subarray();
    loan.holders++;
    this.#holders.add(view);
    return view;
  }

  /** Releases the slab that backs the given view, if any. The caller may use no view of that slab afterwards. */
  release(view: Uint8Array): void {
    const { buffer } = view;
    const loan = this.#loans.get(buffer);
    if (!loan) return;
    if (loan.holders === 0 || (this.#holders.delete(view) && --loan.holders === 0)) this.#return(buffer);
  }

  /** Releases the batches of one read. Those from the disk share one holder, and each from the tail cache has its own. */
  releaseAll(batches: readonly Uint8Array[]): void {
    for (const batch of batches) this.release(batch);
  }

  /** Leaves the slabs that only a past load has needed to the garbage collector. Call it every few seconds. */
  shrinkIfIdle(): void {
    while (this.#acquiredBytes < FREE_BYTES.idle && this.#freeBytes > FREE_BYTES.idle) this.#take(0);
    this.#acquiredBytes = 0;
  }

  #return(slab: ArrayBufferLike): void {
    this.#loans.delete(slab);
    if (this.#poisonsReleased) new Uint8Array(slab).fill(POISON_BYTE);
    if (slab.byteLength > this.#freeBytesMax) return;
    this.#free.push(slab);
    this.#freeBytes += slab.byteLength;
    while (this.#freeBytes > this.#freeBytesMax || this.#free.length > FREE_SLABS_MAX) this.#take(0);
  }

  #take(index: number): ArrayBufferLike | undefined {
    const [slab] = index < 0 ? [] : this.#free.splice(index, 1);
    this.#freeBytes -= slab?.byteLength ?? 0;
    return slab;
  }
}

function slabBytesFor(bytes: number): number {
  const step = Math.ceil(2 ** Math.floor(Math.log2(Math.max(bytes, 1))) / SIZES_PER_DOUBLING);
  return step * Math.ceil(bytes / step);
}
