/** A set of offsets as bitmaps of fixed blocks, at about one bit per offset. */

import { firstIndex } from '../../core/platform/binary-search.ts';
import type { OffsetRange } from '../metadata/share-ranges.ts';

const BLOCK_OFFSETS = 4_096;

interface Block {
  readonly baseOffset: number;
  readonly words: Int32Array;
  size: number;
}

export class OffsetSet {
  size = 0;
  /** Invariant: the blocks are sorted and not empty. */
  readonly #blocks: Block[] = [];
  #recentIndex = 0;

  has(offset: number): boolean {
    const block = this.#blocks[this.#indexAt(offset)];
    if (!block || block.baseOffset > offset) return false;
    const bit = offset - block.baseOffset;
    return ((block.words[bit >> 5] as number) & (1 << bit)) !== 0;
  }

  /** Adds offsets that the set does not have. */
  add(firstOffset: number, lastOffset: number): void {
    for (let offset = firstOffset; offset <= lastOffset; offset++) this.#flip(offset, 1);
  }

  /** Deletes those of the offsets that the set has. */
  delete(firstOffset: number, lastOffset: number): void {
    for (let offset = this.next(firstOffset); offset <= lastOffset; offset = this.next(offset + 1))
      this.#flip(offset, -1);
  }

  /** Returns the lowest offset from `offset` on, or infinity. */
  next(offset: number): number {
    for (let index = this.#indexAt(offset); index < this.#blocks.length; index++) {
      const { baseOffset, words } = this.#blocks[index] as Block;
      for (let bit = Math.max(0, offset - baseOffset); bit < BLOCK_OFFSETS; bit = (bit | 31) + 1) {
        const word = (words[bit >> 5] as number) >>> bit;
        if (word !== 0) return baseOffset + bit + 31 - Math.clz32(word & -word);
      }
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Returns the first consecutive offsets between two offsets, but at most as many as a block has. */
  runWithin(fromOffset: number, toOffset: number): OffsetRange | undefined {
    const firstOffset = this.next(fromOffset);
    if (firstOffset > toOffset) return undefined;
    const limit = Math.min(toOffset, firstOffset + BLOCK_OFFSETS - 1);
    let lastOffset = firstOffset;
    while (lastOffset < limit && this.has(lastOffset + 1)) lastOffset++;
    return { firstOffset, lastOffset };
  }

  #flip(offset: number, change: 1 | -1): void {
    const index = this.#indexAt(offset);
    let block = this.#blocks[index];
    if (!block || block.baseOffset > offset) {
      const baseOffset = offset - (offset % BLOCK_OFFSETS);
      block = { baseOffset, words: new Int32Array(BLOCK_OFFSETS / 32), size: 0 };
      this.#blocks.splice(index, 0, block);
    }
    const bit = offset - block.baseOffset;
    block.words[bit >> 5] = (block.words[bit >> 5] as number) ^ (1 << bit);
    block.size += change;
    this.size += change;
    if (block.size === 0) this.#blocks.splice(index, 1);
  }

  /** Returns the index of the first block that ends after `offset`. */
  #indexAt(offset: number): number {
    const recent = this.#blocks[this.#recentIndex];
    if (!recent || offset < recent.baseOffset || offset >= recent.baseOffset + BLOCK_OFFSETS)
      this.#recentIndex = firstIndex(this.#blocks, ({ baseOffset }) => baseOffset + BLOCK_OFFSETS > offset);
    return this.#recentIndex;
  }
}
