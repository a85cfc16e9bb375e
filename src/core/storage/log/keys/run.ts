/**
 * A run: the immutable index of a range of one segment's records, in the order of key and offset. It is a tree of
 * three levels. The root lists the groups, a group lists its leaves and has a filter of their keys, and the leaves
 * list the records. Each block's checksum is in its parent, and the root's is in the footer.
 */

import { andThen, isPromise, type MaybePromise } from '../../../platform/maybe-promise.ts';
import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import { Ring } from '../reading/ring.ts';
import { Block, CorruptIndex, ENTRY, ROOT_ENTRY, viewOf } from './block.ts';
import type { IndexKey } from './key-query.ts';
import { ANY_RESIDUE } from './residue.ts';

export const LEAVES_PER_GROUP = 64;
export const LEAF_BYTES_MAX = 4096;

/** The last batch that a run covers. A segment that has the same batch at the same place has the same records before it. */
export interface BatchMark {
  readonly position: number;
  readonly sizeBytes: number;
  readonly baseOffset: number;
  readonly endOffset: number;
  readonly leaderEpoch: number;
  readonly crc: number;
}

export interface RunRange {
  /** The base offset of the segment. */
  readonly baseOffset: number;
  readonly fromOffset: number;
  /** It lies inside `lastBatch` if that batch has too many records for one run. */
  readonly toOffset: number;
  /** The position of the batch that contains `fromOffset`. */
  readonly fromPosition: number;
  readonly lastBatch: BatchMark;
}

export interface Footer extends RunRange {
  readonly keyCount: number;
  readonly leafCount: number;
  readonly rootPosition: number;
  readonly rootBytes: number;
  readonly rootCrc: number;
}

/** "OKX1" in little-endian byte order. The digit is the version of the format. */
const MAGIC = 0x31584b4f;
const NUMBERS = 15;
export const FOOTER_BYTES = NUMBERS * 8 + 8;

export function encodeFooter(footer: Footer): Uint8Array {
  const { lastBatch: last } = footer;
  const numbers = [
    [footer.baseOffset, footer.fromOffset, footer.toOffset, footer.fromPosition],
    [last.position, last.sizeBytes, last.baseOffset, last.endOffset, last.leaderEpoch, last.crc],
    [footer.keyCount, footer.leafCount, footer.rootPosition, footer.rootBytes, footer.rootCrc],
  ].flat();
  const bytes = new Uint8Array(FOOTER_BYTES);
  const view = viewOf(bytes);
  for (const [index, number] of numbers.entries()) view.setFloat64(index * 8, number, true);
  view.setUint32(FOOTER_BYTES - 8, MAGIC, true);
  view.setUint32(FOOTER_BYTES - 4, crc32c(bytes, 0, FOOTER_BYTES - 4), true);
  return bytes;
}

/** Returns undefined if the footer is corrupt or has another version. */
export function decodeFooter(bytes: Uint8Array): Footer | undefined {
  const view = viewOf(bytes);
  if (bytes.length !== FOOTER_BYTES || view.getUint32(FOOTER_BYTES - 8, true) !== MAGIC) return undefined;
  if (view.getUint32(FOOTER_BYTES - 4, true) !== crc32c(bytes, 0, FOOTER_BYTES - 4)) return undefined;
  let index = 0;
  const next = () => view.getFloat64(8 * index++, true);
  return {
    baseOffset: next(),
    fromOffset: next(),
    toOffset: next(),
    fromPosition: next(),
    lastBatch: {
      position: next(),
      sizeBytes: next(),
      baseOffset: next(),
      endOffset: next(),
      leaderEpoch: next(),
      crc: next(),
    },
    keyCount: next(),
    leafCount: next(),
    rootPosition: next(),
    rootBytes: next(),
    rootCrc: next(),
  };
}

/** The bytes of a run, in a file or in memory. */
export interface RunStorage {
  /** Undefined for a run in memory, whose blocks cost nothing to keep. */
  readonly cache: BlockCache | undefined;
  read(position: number, length: number, into?: Uint8Array): Uint8Array | Promise<Uint8Array>;
  release(): void;
}

interface CachedBlock {
  readonly block: Block;
  readonly owner: Map<number, CachedBlock>;
  readonly index: number;
  isUsed: boolean;
}

/** The memory of the objects around a cached block's bytes. */
const BLOCK_OVERHEAD_BYTES = 512;

/**
 * Limits the memory of the inner blocks of all runs, with the CLOCK algorithm, for which a hit costs one store.
 * Leaves are left to the page cache.
 */
export class BlockCache {
  readonly #bytesMax: number;
  readonly #blocks = new Ring<CachedBlock>();
  bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  add(cached: CachedBlock): void {
    this.bytes += cached.block.bytes.length + BLOCK_OVERHEAD_BYTES;
    this.#blocks.push(cached);
    // The blocks of released runs go first, so that a cache below its limit does not fill up with them.
    this.#sweep(false);
    this.#sweep(false);
    while (this.bytes > this.#bytesMax) this.#sweep(true);
  }

  #sweep(isFull: boolean): void {
    const oldest = this.#blocks.shift();
    if (oldest === undefined) return;
    const isLinked = oldest.owner.get(oldest.index) === oldest;
    if (isLinked && (oldest.isUsed || !isFull)) {
      if (isFull) oldest.isUsed = false;
      this.#blocks.push(oldest);
      return;
    }
    if (isLinked) oldest.owner.delete(oldest.index);
    this.bytes -= oldest.block.bytes.length + BLOCK_OVERHEAD_BYTES;
  }
}

/** The memory that the key indexes of all logs share. */
export interface KeyMemory {
  readonly cache: BlockCache;
  /** The bytes that further runs in memory may use. */
  freeRunBytes: number;
  /** Unused buffers of `LEAF_BYTES_MAX`. Overlapping reads need so many that they would displace all slabs. */
  readonly leafBuffers: Uint8Array[];
}

const ROOT = -1;

export class KeyRun {
  readonly footer: Footer;
  /** True once the run is no longer part of its log's index. Its file may be gone. */
  isReleased = false;
  readonly #storage: RunStorage;
  /** Known once the root has been read. It outlasts the root's stay in the cache. */
  #residue = ANY_RESIDUE;
  /** The reads of inner blocks in flight, which the keys of a lookup share. */
  #loading: Map<number, Promise<Block>> | undefined;
  /** The cached groups by their index, and the root. */
  readonly #cached = new Map<number, CachedBlock>();

  constructor(footer: Footer, storage: RunStorage) {
    this.footer = footer;
    this.#storage = storage;
  }

  get sizeBytes(): number {
    return this.footer.rootPosition + this.footer.rootBytes + FOOTER_BYTES;
  }

  get isInMemory(): boolean {
    return this.#storage.cache === undefined;
  }

  release(): void {
    if (this.isReleased) return;
    this.isReleased = true;
    this.#cached.clear();
    this.#storage.release();
  }

  /** False if the run certainly lacks a key. It reads no block, and touches no filter. */
  admits({ partitionHash }: IndexKey): boolean {
    return partitionHash % this.#residue.divisor === this.#residue.remainder && this.footer.leafCount > 0;
  }

  /** False if the filter shows that the run lacks a key that it `admits`. */
  mayContain(key: IndexKey): MaybePromise<boolean> {
    const root = this.root();
    return isPromise(root) ? root.then((read) => this.#probe(read, key)) : this.#probe(root, key);
  }

  #probe(root: Block, key: IndexKey): MaybePromise<boolean> {
    if (!this.admits(key)) return false;
    const group = this.#group(root.childFor(key.bytes, Number.POSITIVE_INFINITY));
    return isPromise(group) ? group.then((read) => read.mayContain(key.hash)) : group.mayContain(key.hash);
  }

  /** Returns the number of the leaf that holds the last entry before a key and relative offset, or 0. */
  locate(key: Uint8Array, offset: number): MaybePromise<number> {
    return andThen(this.root(), (root) => {
      const index = root.childFor(key, offset);
      return andThen(this.#group(index), (group) => index * LEAVES_PER_GROUP + group.childFor(key, offset));
    });
  }

  /** Returns the number of distinct keys before a leaf. */
  async keysBefore(leaf: number): Promise<number> {
    const group = await this.#group(Math.floor(leaf / LEAVES_PER_GROUP));
    return group.float64(leaf % LEAVES_PER_GROUP, ENTRY.timestamp);
  }

  /** `buffer` has room for a leaf, and may back the result. */
  leaf(leaf: number, buffer: Uint8Array): MaybePromise<Block> {
    return andThen(this.#group(Math.floor(leaf / LEAVES_PER_GROUP)), (group) =>
      this.child(group, leaf % LEAVES_PER_GROUP, buffer),
    );
  }

  root(): MaybePromise<Block> {
    return this.#hit(ROOT) ?? this.#load(ROOT);
  }

  /** Reads a block without caching it. */
  child(parent: Block, index: number, buffer?: Uint8Array): MaybePromise<Block> {
    const size = parent.uint32(index, ENTRY.size);
    const reading = this.read(parent.uint32(index, ENTRY.position), size, buffer?.subarray(0, size));
    return andThen(reading, (bytes) => checked(bytes, parent.uint32(index, ENTRY.crc)));
  }

  read(position: number, length: number, into?: Uint8Array): Uint8Array | Promise<Uint8Array> {
    if (this.isReleased) throw new CorruptIndex('the run has been released');
    return this.#storage.read(position, length, into);
  }

  #group(index: number): MaybePromise<Block> {
    return this.#hit(index) ?? this.#load(index);
  }

  #load(index: number): MaybePromise<Block> {
    const known = this.#loading?.get(index);
    if (known) return known;
    const reading =
      index === ROOT ? this.#readRoot() : andThen(this.root(), (root) => this.child(root, index));
    if (!isPromise(reading)) return this.#keep(index, reading);
    const loading = reading
      .then((block) => this.#keep(index, block))
      .finally(() => this.#loading?.delete(index));
    this.#loading ??= new Map();
    this.#loading.set(index, loading);
    return loading;
  }

  #readRoot(): MaybePromise<Block> {
    const { rootPosition, rootBytes, rootCrc } = this.footer;
    return andThen(this.read(rootPosition, rootBytes), (bytes) => {
      const root = checked(bytes, rootCrc);
      const divisor = root.count > 0 ? root.float64(0, ROOT_ENTRY.divisor) | 0 : -1;
      if (divisor > 0) this.#residue = { divisor, remainder: root.float64(0, ROOT_ENTRY.remainder) | 0 };
      return root;
    });
  }

  #hit(index: number): Block | undefined {
    const cached = this.#cached.get(index);
    if (cached) cached.isUsed = true;
    return cached?.block;
  }

  #keep(index: number, block: Block): Block {
    if (this.isReleased) return block;
    const cached = { block, owner: this.#cached, index, isUsed: true };
    this.#cached.set(index, cached);
    this.#storage.cache?.add(cached);
    return block;
  }
}

export function checked(bytes: Uint8Array, crc: number): Block {
  if (bytes.length === 0 || crc32c(bytes) !== crc) throw new CorruptIndex('the checksum of a block is wrong');
  return new Block(bytes);
}

/** A position between two entries of a run that has at least one. */
export class RunCursor {
  /** The entry that `next` or `previous` passed last. It is undefined before the first `seek`. */
  leaf!: Block;
  index = 0;
  readonly #run: KeyRun;
  /** Returns the buffer for the next leaf, which may be that of the previous one. */
  readonly #beforeRead: (previous: Uint8Array | undefined) => Uint8Array;
  #buffer: Uint8Array | undefined;
  #leafNumber = -1;
  /** The number of the leaf's entries before the position. */
  #gap = 0;

  constructor(run: KeyRun, beforeRead: (previous: Uint8Array | undefined) => Uint8Array) {
    this.#run = run;
    this.#beforeRead = beforeRead;
  }

  /** Moves before the first entry that is not below a key and offset. */
  seek(key: Uint8Array, offset: number): MaybePromise<void> {
    const relative = offset - this.#run.footer.baseOffset;
    if (this.#leafNumber >= 0) {
      this.#gap = this.leaf.countBefore(key, relative);
      if (this.#gap > 0 && this.#gap < this.leaf.count) return;
    }
    const loading = andThen(this.#run.locate(key, relative), (leafNumber) => this.#load(leafNumber));
    return andThen(loading, () => {
      this.#gap = this.leaf.countBefore(key, relative);
    });
  }

  /** Returns false at the end of the run. A promise always resolves with true. */
  next(): MaybePromise<boolean> {
    if (this.#gap < this.leaf.count) {
      this.index = this.#gap++;
      return true;
    }
    if (this.#leafNumber + 1 === this.#run.footer.leafCount) return false;
    return andThen(this.#load(this.#leafNumber + 1), () => {
      this.#gap = 0;
      return this.next();
    });
  }

  previous(): MaybePromise<boolean> {
    if (this.#gap > 0) {
      this.index = --this.#gap;
      return true;
    }
    if (this.#leafNumber === 0) return false;
    return andThen(this.#load(this.#leafNumber - 1), () => {
      this.#gap = this.leaf.count;
      return this.previous();
    });
  }

  #load(leafNumber: number): MaybePromise<void> {
    if (leafNumber === this.#leafNumber) return;
    this.#buffer = this.#beforeRead(this.#buffer);
    return andThen(this.#run.leaf(leafNumber, this.#buffer), (leaf) => {
      this.leaf = leaf;
      this.#leafNumber = leafNumber;
    });
  }
}
