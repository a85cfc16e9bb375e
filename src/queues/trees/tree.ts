/**
 * A sorted map in a page file, as a B+ tree. Each link counts the entries below it, so an entry can also be found by
 * its index, and a range can be counted, in logarithmic time. Every method can throw `StoreClosedError`.
 */

import { assert } from '../../core/platform/assert.ts';
import { readUtf8, writeUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { END, type Key, readKey, writeKey } from './keys.ts';
import {
  CELL_BYTES_MAX,
  CELL_HEADER_BYTES,
  CHUNKED,
  LINK_BYTES,
  type Link,
  PAGE_CAPACITY,
  type Page,
} from './page.ts';
import type { PageFile } from './page-file.ts';

/** What a cell holds beside a key of two numbers. */
const CHUNK_BYTES = CELL_BYTES_MAX - CELL_HEADER_BYTES - 18;
/** A leaf below the first fill is merged with a neighbour if both together stay below the second. */
const MERGE_BYTES = { below: PAGE_CAPACITY / 4, together: (PAGE_CAPACITY * 3) / 4 };
const WALK_ENTRIES_MAX = 256;
const NO_BOUND = new Uint8Array(0);

// The cell and the path of the current operation. Operations are synchronous, so all trees share them.
const cell = new Uint8Array(5 * CELL_BYTES_MAX);
const cellView = new DataView(cell.buffer);
const keyBytes = cell.subarray(CELL_HEADER_BYTES);
const keyView = new DataView(cell.buffer, CELL_HEADER_BYTES);
const path: Page[] = [];
const indexes: number[] = [];
let depth = 0;

export interface Entry {
  readonly key: Key;
  /** Empty if only keys were requested. */
  readonly value: string;
}

/** A value that is too large for a cell. */
interface Chunks {
  readonly id: number;
  readonly length: number;
}

export class Tree {
  /** An empty tree has no page. */
  readonly root: Link = { number: 0, generation: 0, size: 0 };
  readonly #pages: PageFile;
  /** Has the parts of large values, by their id and position. */
  readonly #chunks: Tree;
  #changes = 0;

  constructor(pages: PageFile, chunks?: Tree) {
    this.#pages = pages;
    this.#chunks = chunks ?? this;
  }

  get size(): number {
    return this.root.size;
  }

  has(key: Key): boolean {
    return this.size > 0 && this.#seek(writeKey(key, keyBytes, keyView));
  }

  get(key: Key): string | undefined {
    const bytes = this.view(key);
    return bytes && readUtf8(bytes);
  }

  /** Returns the bytes of a value, which are valid until the next operation on any tree. */
  view(key: Key): Uint8Array | undefined {
    if (!this.has(key)) return undefined;
    const leaf = path[depth] as Page;
    const index = indexes[depth] as number;
    const chunks = chunksAt(leaf, index);
    const start = leaf.valueAt(index);
    return chunks ? this.#readChunks(chunks) : leaf.bytes.subarray(start, start + leaf.valueLength(index));
  }

  /** Returns true if the key is new. */
  set(key: Key, value: string | Uint8Array): boolean {
    const length = this.#fillCell(key, value);
    if (this.size === 0) {
      this.#pages.begin();
      this.#setRoot(this.#pages.create(true));
    }
    const exists = this.#seek(cellView.getUint16(0));
    const leaf = this.#editPath(exists ? 0 : 1);
    const index = indexes[depth] as number;
    const replaced = exists ? chunksAt(leaf, index) : undefined;
    if (!exists || !leaf.overwrite(index, cell, length)) {
      if (exists) leaf.remove(index);
      this.#insertCell(depth, index, length);
    }
    if (replaced) this.#deleteChunks(replaced);
    return !exists;
  }

  /** Returns true if the key existed. */
  delete(key: Key): boolean {
    if (!this.has(key)) return false;
    const leaf = this.#editPath(-1);
    const chunks = chunksAt(leaf, indexes[depth] as number);
    leaf.remove(indexes[depth] as number);
    if (leaf.usedBytes < MERGE_BYTES.below) this.#shrink(leaf);
    if (chunks) this.#deleteChunks(chunks);
    return true;
  }

  /** Counts the entries before a key. */
  rank(key: Key): number {
    if (this.size === 0) return 0;
    this.has(key);
    let count = 0;
    for (let level = 0; level <= depth; level++)
      count += (path[level] as Page).sizeBefore(indexes[level] as number);
    return count;
  }

  /** Counts the keys that start with these parts. */
  count(prefix: Key): number {
    return this.size === 0 ? 0 : this.rank([...prefix, END]) - this.rank(prefix);
  }

  at(index: number, only?: 'keys'): Entry | undefined {
    return this.slice(index, index + 1, only)[0];
  }

  /** Returns the entries from the index `start` up to, but without, the index `end`. */
  slice(start: number, end: number, only?: 'keys'): Entry[] {
    const entries: Entry[] = [];
    for (let next = Math.max(0, start); next < Math.min(end, this.size);) {
      const leaf = this.#seekIndex(next);
      for (let index = indexes[depth] as number; index < leaf.count && next < end; index++) {
        const at = leaf.valueAt(index);
        const key = readKey(leaf.view, leaf.cellAt(index) + CELL_HEADER_BYTES, at);
        const chunks = only ? undefined : chunksAt(leaf, index);
        next++;
        if (chunks) {
          // This may evict the leaf.
          entries.push({ key, value: readUtf8(this.#readChunks(chunks)) });
          break;
        }
        entries.push({ key, value: only ? '' : readUtf8(leaf.bytes, at, at + leaf.valueLength(index)) });
      }
    }
    return entries;
  }

  /** Yields the entries from one key on, and before another. The tree may change meanwhile. */
  *walk(from: Key = [], before?: Key, only?: 'keys'): Generator<Entry, undefined> {
    for (let next = from, count = 1; ;) {
      const start = this.rank(next);
      const entries = this.slice(
        start,
        Math.min(start + count, before ? this.rank(before) : this.size),
        only,
      );
      const changes = this.#changes;
      let last: Entry | undefined;
      for (last of entries) {
        yield last;
        if (changes !== this.#changes) break;
      }
      if (!last) return;
      next = [...last.key, Number.NEGATIVE_INFINITY];
      count = changes === this.#changes ? Math.min(4 * count, WALK_ENTRIES_MAX) : 1;
    }
  }

  /** Yields the entries whose keys start with these parts. */
  under(prefix: Key, only?: 'keys'): Generator<Entry, undefined> {
    return this.walk(prefix, [...prefix, END], only);
  }

  /** Yields the distinct first parts of the keys. */
  *groups(): Generator<string, undefined> {
    for (let entry = this.at(0, 'keys'); entry;) {
      const group = entry.key[0] as string;
      yield group;
      entry = this.at(this.rank([group, END]), 'keys');
    }
  }

  /** Moves the leaf of an entry to the lowest free page, and returns the index that follows that leaf. */
  relocate(index: number): number {
    this.#seekIndex(index);
    return index + this.#editPath(0).count - (indexes[depth] as number);
  }

  /** Changes every page that has remains of deleted entries. It yields after each leaf, and the tree may change then. */
  *erase(): Generator<undefined> {
    for (let index = 0; index < this.size;) {
      const leaf = this.#seekIndex(index);
      const last = leaf.count - 1;
      const lastKey = readKey(leaf.view, leaf.cellAt(last) + CELL_HEADER_BYTES, leaf.valueAt(last));
      // Without a deadline, pages were written with their holes.
      if (path.some((page, level) => level <= depth && page.hasHoles)) this.#editPath(0);
      this.#renewBounds();
      yield;
      index = this.rank([...lastKey, Number.NEGATIVE_INFINITY]);
    }
  }

  /** The lower bounds of the path's leaf are copies of a key that may have been deleted since. */
  #renewBounds(): void {
    for (let level = depth - 1; level >= 0; level--) {
      const index = indexes[level] as number;
      const bound = index === 0 ? NO_BOUND : (path[depth] as Page).keyAt(0);
      if (Buffer.compare(bound, (path[level] as Page).keyAt(index)) !== 0) {
        this.#editPath(0);
        const branch = path[level] as Page;
        const length = fillLink(path[level + 1] as Page, bound);
        if (!branch.overwrite(index, cell, length)) {
          branch.remove(index);
          this.#insertCell(level, index, length);
        }
      }
      if (index > 0) return;
    }
  }

  /** Sets the path to the place of the current cell's key, and returns true if that exists. */
  #seek(keyLength: number): boolean {
    const pages = this.#pages;
    pages.begin();
    let page = pages.get(this.root.number, this.root.generation);
    for (let level = 0; ; level++) {
      const found = page.search(keyView, keyLength);
      const index = found >= 0 ? found : page.isLeaf ? ~found : ~found - 1;
      path[level] = page;
      indexes[level] = index;
      if (page.isLeaf) {
        depth = level;
        return found >= 0;
      }
      page = pages.childOf(page, index);
    }
  }

  #seekIndex(wanted: number): Page {
    const pages = this.#pages;
    pages.begin();
    let page = pages.get(this.root.number, this.root.generation);
    let left = wanted;
    for (depth = 0; !page.isLeaf; depth++) {
      let index = 0;
      while (index < page.count - 1 && left >= page.childSize(index)) left -= page.childSize(index++);
      path[depth] = page;
      indexes[depth] = index;
      page = pages.childOf(page, index);
    }
    assert(left < page.count, 'a link counts the entries below it');
    path[depth] = page;
    indexes[depth] = left;
    return page;
  }

  /** Makes the pages of the path dirty, adds to their counts, and returns the leaf. */
  #editPath(added: number): Page {
    let parent = this.#pages.edit(path[0] as Page);
    path[0] = parent;
    this.#setRoot(parent);
    this.root.size += added;
    this.#changes++;
    for (let level = 1; level <= depth; level++) {
      const page = this.#pages.edit(path[level] as Page);
      const index = indexes[level - 1] as number;
      parent.setChild(index, page, parent.childSize(index) + added);
      path[level] = page;
      parent = page;
    }
    return parent;
  }

  #setRoot({ number, generation }: Page): void {
    this.root.number = number;
    this.root.generation = generation;
  }

  /** Returns the length of the cell. */
  #fillCell(key: Key, value: string | Uint8Array): number {
    const keyLength = writeKey(key, keyBytes, keyView);
    const start = CELL_HEADER_BYTES + keyLength;
    assert(start + LINK_BYTES <= CELL_BYTES_MAX, 'a key has at most three long texts');
    let end = start + value.length;
    if (end <= CELL_BYTES_MAX) {
      if (typeof value === 'string') end = writeUtf8(cell, start, value);
      else cell.set(value, start);
    }
    let flag = 0;
    if (end > CELL_BYTES_MAX) {
      const { id, length } = this.#writeChunks(typeof value === 'string' ? Buffer.from(value) : value);
      writeKey(key, keyBytes, keyView);
      cellView.setFloat64(start, id);
      cellView.setUint32(start + 8, length);
      end = start + 12;
      flag = CHUNKED;
    }
    cellView.setUint16(0, keyLength);
    cellView.setUint16(2, (end - start) | flag);
    return end;
  }

  /** Inserts the current cell into a page of the path, and splits that and its ancestors as necessary. */
  #insertCell(level: number, index: number, length: number): void {
    const page = path[level] as Page;
    if (page.hasRoom(length)) {
      page.insert(index, cell, 0, length);
      return;
    }
    const right = this.#pages.create(page.isLeaf);
    const isLast =
      index === page.count && path.every(({ count }, at) => at >= level || indexes[at] === count - 1);
    // Ascending keys would otherwise leave every page half empty.
    if (isLast) right.insert(0, cell, 0, length);
    else page.split(right, index, cell, length);
    if (level > 0) {
      const own = indexes[level - 1] as number;
      (path[level - 1] as Page).setChild(own, page, page.sizeBefore(page.count));
      this.#insertCell(level - 1, own + 1, fillLink(right));
      return;
    }
    const root = this.#pages.create(false);
    root.insert(0, cell, 0, fillLink(page));
    root.insert(1, cell, 0, fillLink(right));
    this.#setRoot(root);
  }

  /** Deletes the empty pages of the path, or merges its leaf. Branches are too few to be worth merging. */
  #shrink(leaf: Page): void {
    const pages = this.#pages;
    if (leaf.count > 0 && depth > 0) this.#merge(leaf, path[depth - 1] as Page, indexes[depth - 1] as number);
    for (let level = depth; level >= 0 && (path[level] as Page).count === 0; level--) {
      pages.delete(path[level] as Page);
      if (level > 0) (path[level - 1] as Page).remove(indexes[level - 1] as number);
    }
    for (let root = path[0] as Page; !root.isLeaf && root.count === 1;) {
      const child = pages.childOf(root, 0);
      pages.delete(root);
      this.#setRoot(child);
      root = child;
    }
  }

  #merge(leaf: Page, parent: Page, own: number): void {
    if (parent.count === 1) return;
    const left = Math.max(0, own - 1);
    const other = this.#pages.childOf(parent, own === 0 ? 1 : left);
    if (leaf.usedBytes + other.usedBytes > MERGE_BYTES.together) return;
    leaf.insertAll(own === 0 ? leaf.count : 0, other, 0);
    parent.setChild(left, leaf, leaf.count);
    parent.remove(left + 1);
    this.#pages.delete(other);
  }

  #writeChunks(bytes: Uint8Array): Chunks {
    const chunks = this.#chunks;
    const id = Number(chunks.at(chunks.size - 1, 'keys')?.key[0] ?? 0) + 1;
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
      chunks.set([id, at], bytes.subarray(at, at + CHUNK_BYTES));
    return { id, length: bytes.length };
  }

  #readChunks({ id, length }: Chunks): Uint8Array {
    const bytes = Buffer.allocUnsafe(length);
    for (let at = 0; at < length; at += CHUNK_BYTES) {
      const chunk = this.#chunks.view([id, at]);
      assert(chunk?.length === Math.min(CHUNK_BYTES, length - at), 'a value has all its chunks');
      bytes.set(chunk, at);
    }
    return bytes;
  }

  #deleteChunks({ id, length }: Chunks): void {
    for (let at = 0; at < length; at += CHUNK_BYTES) this.#chunks.delete([id, at]);
  }
}

function chunksAt(leaf: Page, index: number): Chunks | undefined {
  if ((leaf.valueLength(index) & CHUNKED) === 0) return undefined;
  const at = leaf.valueAt(index);
  return { id: leaf.view.getFloat64(at), length: leaf.view.getUint32(at + 8) };
}

/** Makes the current cell a link to a page, and returns its length. */
function fillLink(page: Page, bound = page.keyAt(0)): number {
  const start = CELL_HEADER_BYTES + bound.length;
  keyBytes.set(bound);
  cellView.setUint16(0, bound.length);
  cellView.setUint16(2, LINK_BYTES);
  cellView.setUint32(start, page.number);
  cellView.setUint32(start + 4, page.generation);
  cellView.setUint32(start + 8, page.sizeBefore(page.count));
  return start + LINK_BYTES;
}
