/**
 * A sorted set of row numbers, for a table that keeps its rows in typed arrays. It is a list of sorted chunks, so a
 * search makes a logarithmic number of comparisons, and a row needs 4 to 16 bytes.
 */

import { assert } from '../../core/platform/assert.ts';
import { firstIndex } from '../../core/platform/binary-search.ts';

const CHUNK_ROWS = 256;
const HALF = CHUNK_ROWS / 2;

interface Chunk {
  readonly rows: Int32Array;
  size: number;
}

export class SortedRows {
  readonly #compare: (a: number, b: number) => number;
  /** Invariant: no chunk is empty. */
  readonly #chunks: Chunk[] = [];
  #size = 0;

  /** No two rows of the set may be equal, and their order must not change. */
  constructor(compare: (a: number, b: number) => number) {
    this.#compare = compare;
  }

  get size(): number {
    return this.#size;
  }

  get first(): number | undefined {
    return this.#chunks[0]?.rows[0];
  }

  add(row: number): void {
    this.#size++;
    const last = this.#chunks.at(-1);
    if (!last || this.#compare(lastOf(last), row) < 0) {
      if (last && last.size < CHUNK_ROWS) last.rows[last.size++] = row;
      else this.#chunks.push(chunkOf([row]));
      return;
    }
    let { index, at } = this.#seek((other) => this.#compare(other, row) >= 0);
    let chunk = this.#chunks[index] as Chunk;
    if (chunk.size === CHUNK_ROWS) {
      const upper = chunkOf(chunk.rows.subarray(HALF));
      this.#chunks.splice(index + 1, 0, upper);
      chunk.size = HALF;
      if (at > HALF) [chunk, at] = [upper, at - HALF];
    }
    chunk.rows.copyWithin(at + 1, at, chunk.size++);
    chunk.rows[at] = row;
  }

  delete(row: number): void {
    const { index, at } = this.#placeOf(row);
    const chunk = this.#chunks[index] as Chunk;
    this.#size--;
    chunk.rows.copyWithin(at, at + 1, chunk.size--);
    if (chunk.size === 0) this.#chunks.splice(index, 1);
    else this.#mergeWithNext(index);
    if (index > 0) this.#mergeWithNext(index - 1);
  }

  /** Replaces a row with a copy that has another number. */
  replace(row: number, copy: number): void {
    const { index, at } = this.#placeOf(row);
    (this.#chunks[index] as Chunk).rows[at] = copy;
  }

  /**
   * Returns up to `count` rows, from the first that satisfies `isReached` up to the first that fails `isWithin`.
   * All rows after one that satisfies `isReached` must satisfy it too.
   */
  range(isReached: (row: number) => boolean, isWithin: (row: number) => boolean, count: number): number[] {
    const found: number[] = [];
    for (let { index, at } = this.#seek(isReached); index < this.#chunks.length; index++, at = 0) {
      const { rows, size } = this.#chunks[index] as Chunk;
      for (const row of rows.subarray(at, size)) {
        if (found.length === count || !isWithin(row)) return found;
        found.push(row);
      }
    }
    return found;
  }

  #placeOf(row: number): { index: number; at: number } {
    if (row === this.first) return { index: 0, at: 0 };
    const place = this.#seek((other) => this.#compare(other, row) >= 0);
    assert(this.#chunks[place.index]?.rows[place.at] === row, 'a row is at its place in the order');
    return place;
  }

  /** Returns the index of a chunk, and a position in that chunk. */
  #seek(isReached: (row: number) => boolean): { index: number; at: number } {
    const index = firstIndex(this.#chunks, (chunk) => isReached(lastOf(chunk)));
    const chunk = this.#chunks[index];
    return { index, at: chunk ? firstIndex(chunk.rows, isReached, chunk.size) : 0 };
  }

  #mergeWithNext(index: number): void {
    const chunk = this.#chunks[index];
    const next = this.#chunks[index + 1];
    if (!chunk || !next || chunk.size + next.size > HALF) return;
    chunk.rows.set(next.rows.subarray(0, next.size), chunk.size);
    chunk.size += next.size;
    this.#chunks.splice(index + 1, 1);
  }
}

const lastOf = ({ rows, size }: Chunk): number => rows[size - 1] as number;

function chunkOf(first: ArrayLike<number>): Chunk {
  const rows = new Int32Array(CHUNK_ROWS);
  rows.set(first);
  return { rows, size: first.length };
}
