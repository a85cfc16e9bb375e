/** Writes a run from entries that arrive in order, with the memory of one group however large the run is. */

import type { Slabs } from '../../../platform/slabs.ts';
import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import { Block, BlockBuilder, ENTRY, ENTRY_BYTES, hashOf, ROOT_ENTRY } from './block.ts';
import { ResidueFinder } from './residue.ts';
import {
  encodeFooter,
  type Footer,
  type KeyRun,
  LEAF_BYTES_MAX,
  LEAVES_PER_GROUP,
  type RunRange,
} from './run.ts';

/** Holds a group's leaves, and the group with the longest keys or the largest filter. */
const BUFFER_BYTES = 2 * LEAVES_PER_GROUP * LEAF_BYTES_MAX;

export interface RunSink {
  /** The parts may be overwritten once the promise resolves. */
  write(parts: readonly Uint8Array[]): Promise<void>;
  /** Writes the last parts. */
  finish(parts: readonly Uint8Array[], footer: Footer): Promise<KeyRun>;
}

export class RunWriter {
  /** True if `flush` must be called before the next `add`. */
  isFull = false;
  readonly #sink: RunSink;
  readonly #slabs: Slabs;
  readonly #buffer: Uint8Array;
  readonly #leaf = new BlockBuilder();
  readonly #group = new BlockBuilder();
  readonly #root = new BlockBuilder();
  readonly #residues = new ResidueFinder();
  /** The hashes of the keys in the current group. */
  #hashes: number[] = [];
  #bufferedBytes = 0;
  #flushedBytes = 0;
  #keyCount = 0;
  #keysBeforeLeaf = 0;
  #leafCount = 0;

  constructor(sink: RunSink, slabs: Slabs) {
    this.#sink = sink;
    this.#slabs = slabs;
    this.#buffer = slabs.acquire(BUFFER_BYTES);
  }

  /** Adds the entry at position `at` of `entries`, with the given key. */
  add(keys: Uint8Array, keyStart: number, keyLength: number, entries: DataView, at: number): void {
    const leaf = this.#leaf;
    if (leaf.sizeBytes + keyLength + ENTRY_BYTES > LEAF_BYTES_MAX) {
      this.#finishLeaf();
      if (this.#group.count === LEAVES_PER_GROUP) {
        this.#finishGroup();
        this.isFull = true;
      }
    }
    const repeats = leaf.repeats(keys, keyStart, keyLength);
    if (!repeats) {
      this.#keyCount++;
      this.#residues.add(keys, keyStart, keyLength);
    }
    if (!repeats || this.#hashes.length === 0) this.#hashes.push(hashOf(keys, keyStart, keyLength));
    const to = leaf.add(keys, keyStart, keyLength, repeats);
    const { view } = leaf;
    for (let field = ENTRY.offset; field < ENTRY_BYTES; field += 4)
      view.setInt32(to + field, entries.getInt32(at + field, true), true);
  }

  async flush(): Promise<void> {
    await this.#sink.write([this.#buffer.subarray(0, this.#bufferedBytes)]);
    this.#flushedBytes += this.#bufferedBytes;
    this.#bufferedBytes = 0;
    this.isFull = false;
  }

  async finish({ baseOffset, fromOffset, toOffset, fromPosition, lastBatch }: RunRange): Promise<KeyRun> {
    if (this.#leaf.count > 0) {
      this.#finishLeaf();
      this.#finishGroup();
      const { divisor, remainder } = this.#residues.residue;
      this.#root.view.setFloat64(ROOT_ENTRY.divisor, divisor, true);
      this.#root.view.setFloat64(ROOT_ENTRY.remainder, remainder, true);
    }
    const root = this.#root.finish(new Uint8Array(this.#root.sizeBytes), 0);
    const footer = {
      baseOffset,
      fromOffset,
      toOffset,
      fromPosition,
      lastBatch,
      keyCount: this.#keyCount,
      leafCount: this.#leafCount,
      rootPosition: this.#flushedBytes + this.#bufferedBytes,
      rootBytes: root.length,
      rootCrc: crc32c(root),
    };
    const parts = [this.#buffer.subarray(0, this.#bufferedBytes), root, encodeFooter(footer)];
    const run = await this.#sink.finish(parts, footer);
    this.#slabs.release(this.#buffer);
    return run;
  }

  #finishLeaf(): void {
    this.#link(this.#group, this.#leaf.finish(this.#buffer, this.#bufferedBytes), this.#keysBeforeLeaf);
    this.#keysBeforeLeaf = this.#keyCount;
    this.#leafCount++;
  }

  #finishGroup(): void {
    this.#link(this.#root, this.#group.finish(this.#buffer, this.#bufferedBytes, this.#hashes), 0);
    this.#hashes = [];
  }

  /** Adds a block that was just written to the buffer to its parent, under its first key and offset. */
  #link(parent: BlockBuilder, bytes: Uint8Array, keysBefore: number): void {
    const child = new Block(bytes);
    const at = parent.add(bytes, child.keyStart(0), child.keyLength(0));
    const { view } = parent;
    view.setUint32(at + ENTRY.offset, child.uint32(0, ENTRY.offset), true);
    view.setUint32(at + ENTRY.position, this.#flushedBytes + this.#bufferedBytes, true);
    view.setUint32(at + ENTRY.size, bytes.length, true);
    view.setUint32(at + ENTRY.crc, crc32c(bytes), true);
    view.setFloat64(at + ENTRY.timestamp, keysBefore, true);
    view.setFloat64(at + ENTRY.producerId, -1, true);
    this.#bufferedBytes += bytes.length;
  }
}
