/**
 * An immutable file of sorted lines. Its root lists sections, and a section has a filter and a list of compressed
 * blocks. Only the root stays in memory. Each pointer has the checksum of its target, so no lost write goes unnoticed.
 */

import { firstIndex } from '../../../core/platform/binary-search.ts';
import type { CacheFile } from '../../../core/platform/disk/cache-files.ts';
import { registerTwin } from '../../../core/platform/process/twin-classes.ts';
import { deflateText, inflateText } from '../../../core/platform/text/deflated-text.ts';
import { crc32c } from '../../../core/protocol/bytes/crc32c.ts';
import { filterOf, hashOfKey, mayContain } from './filter.ts';
import {
  blockOf,
  type Cursor,
  cursorOver,
  detached,
  findLine,
  headOf,
  isTombstone,
  linesOf,
} from './lines.ts';
import type { Cached, ReadCaches } from './read-cache.ts';

const SECTION_BLOCKS = 32;

type Pointer = readonly [position: number, length: number, checksum: number];
/** `last` is the head of the last line. */
type StoredBlock = readonly [last: string, text: Pointer];
type StoredSection = readonly [last: string, filter: Pointer, blocks: Pointer];

export interface RunInfo {
  readonly id: number;
  readonly lines: number;
  readonly tombstones: number;
  readonly root: Pointer;
}

type Piece<T> = Cached<T> & { readonly pointer: Pointer };
type Block = { readonly last: string; readonly text: Piece<string> };
type Section = { readonly last: string; readonly filter: Piece<Uint8Array>; readonly blocks: Piece<Block[]> };

const pieceAt = <T>(pointer: Pointer): Piece<T> => ({ pointer, value: undefined, bytes: 0, isUsed: false });
/** The approximate memory of a `Block`, without its texts. */
const BLOCK_BYTES = 200;

export class CorruptionError extends Error {}
registerTwin('CorruptionError', CorruptionError);

export class RunWriter {
  readonly id: number;
  readonly file: CacheFile;
  readonly #blockLength: number;
  readonly #sections: StoredSection[] = [];
  readonly #blocks: StoredBlock[] = [];
  readonly #lines: string[] = [];
  readonly #hashes: number[] = [];
  readonly #unwritten: Uint8Array[] = [];
  #length = 0;
  #position = 0;
  #count = 0;
  #tombstones = 0;

  constructor(id: number, file: CacheFile, blockLength: number) {
    this.id = id;
    this.file = file;
    this.#blockLength = blockLength;
  }

  add(line: string): void {
    this.#lines.push(line);
    this.#hashes.push(hashOfKey(line));
    this.#count++;
    if (isTombstone(line)) this.#tombstones++;
    this.#length += line.length;
    if (this.#length >= this.#blockLength) this.#endBlock();
    if (this.#blocks.length >= SECTION_BLOCKS) this.#endSection();
  }

  finish(): RunInfo {
    if (this.#lines.length > 0) this.#endBlock();
    if (this.#blocks.length > 0) this.#endSection();
    const root = this.#place(deflateText(JSON.stringify(this.#sections)));
    this.#write();
    return { id: this.id, lines: this.#count, tombstones: this.#tombstones, root };
  }

  #endBlock(): void {
    const lines = this.#lines.splice(0);
    this.#blocks.push([headOf(lines[lines.length - 1]), this.#place(deflateText(blockOf(lines)))]);
    this.#length = 0;
  }

  #endSection(): void {
    const blocks = this.#blocks.splice(0);
    this.#sections.push([
      detached(blocks[blocks.length - 1][0]),
      this.#place(filterOf(this.#hashes.splice(0))),
      this.#place(deflateText(JSON.stringify(blocks))),
    ]);
    this.#write();
  }

  #place(bytes: Uint8Array): Pointer {
    this.#unwritten.push(bytes);
    this.#position += bytes.length;
    return [this.#position - bytes.length, bytes.length, crc32c(bytes)];
  }

  #write(): void {
    const bytes = new Uint8Array(this.#unwritten.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    for (const part of this.#unwritten.splice(0)) {
      bytes.set(part, at);
      at += part.length;
    }
    this.file.append(bytes);
  }
}

/** Every read may throw a `CorruptionError`. */
export class Run {
  readonly info: RunInfo;
  readonly bytes: number;
  readonly file: CacheFile;
  readonly #cache: ReadCaches;
  readonly #sections: readonly Section[];

  constructor(info: RunInfo, file: CacheFile, cache: ReadCaches) {
    this.info = info;
    this.bytes = info.root[0] + info.root[1];
    this.file = file;
    this.#cache = cache;
    const sections: StoredSection[] = JSON.parse(this.#readText(info.root));
    this.#sections = sections.map(([last, filter, blocks]) => ({
      last,
      filter: pieceAt(filter),
      blocks: pieceAt(blocks),
    }));
  }

  find(head: string, hash: number): string | undefined {
    const section = this.#sections.at(indexOf(this.#sections, head));
    if (!section || !mayContain(this.#filterOf(section), hash)) return undefined;
    const blocks = this.#blocksOf(section);
    return findLine(this.#textOf(blocks[indexOf(blocks, head)]), head);
  }

  /** Returns the lines from `head` on. Only the first block is cached, so that a scan does not empty the cache. */
  from(head: string): Cursor {
    const blocks = this.#blocksFrom(head);
    const first = blocks.next().value;
    let lines = cursorOver(first ? linesOf(this.#textOf(first)).filter((line) => line >= head) : []);
    return () => {
      const line = lines();
      const block = line === undefined && blocks.next().value;
      if (!block) return line;
      lines = cursorOver(linesOf(this.#readText(block.text.pointer)));
      return lines();
    };
  }

  *#blocksFrom(head: string): Generator<Block, undefined> {
    for (let i = indexOf(this.#sections, head); i < this.#sections.length; i++) {
      const blocks = this.#blocksOf(this.#sections[i]);
      yield* blocks.slice(indexOf(blocks, head));
    }
    return undefined;
  }

  #filterOf({ filter }: Section): Uint8Array {
    return (
      this.#cache.filters.get(filter) ??
      this.#cache.filters.set(filter, this.#read(filter.pointer), filter.pointer[1])
    );
  }

  #blocksOf({ blocks }: Section): Block[] {
    const cached = this.#cache.blocks.get(blocks);
    if (cached) return cached;
    const json = this.#readText(blocks.pointer);
    const list = (JSON.parse(json) as StoredBlock[]).map(([last, text]) => ({
      last,
      text: pieceAt<string>(text),
    }));
    return this.#cache.blocks.set(blocks, list, json.length + list.length * BLOCK_BYTES);
  }

  #textOf({ text }: Block): string {
    const cached = this.#cache.blocks.get(text);
    if (cached) return cached;
    const read = this.#readText(text.pointer);
    return this.#cache.blocks.set(text, read, read.length);
  }

  #readText(pointer: Pointer): string {
    return inflateText(this.#read(pointer));
  }

  #read([position, length, checksum]: Pointer): Uint8Array {
    const bytes = this.file.read(position, length);
    if (crc32c(bytes) === checksum) return bytes;
    throw new CorruptionError(
      `the state file ${this.info.id}.run has a wrong checksum at position ${position}`,
    );
  }
}

const indexOf = (parts: readonly { readonly last: string }[], head: string): number =>
  firstIndex(parts, ({ last }) => last >= head);
