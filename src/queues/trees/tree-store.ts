/**
 * The trees layer keeps state that is derived from a log on disk. Start reading here.
 *
 * A store is a set of named trees (`tree.ts`) in one page file (`page-file.ts`). It has no write-ahead log of its own:
 * a checkpoint names a position, from which its owner replays the log. Both files may be lost at any time.
 */

import { assert } from '../../core/platform/assert.ts';
import type { Disk, Random } from '../../core/platform/ports.ts';
import { crc32c } from '../../core/protocol/bytes/crc32c.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { readChecked, writeAtomically } from '../../core/storage/log/files/file-helpers.ts';
import { type Link, PAGE_BYTES } from './page.ts';
import { clearFreePages, PageFile, type PageFileHost } from './page-file.ts';
import { PageNumbers } from './page-numbers.ts';
import { Tree } from './tree.ts';

/** The checksum, and the length of the manifest. The bitmap follows that. */
const HEADER_BYTES = 8;
/** A file is vacuumed if it has this many times the pages that it needs, and this many more. */
const SPARSE = { factor: 4, pages: 512 };
const VACUUMED_LEAVES = 256;
const ERASED_LEAVES = 64;

export interface TreeStoreOptions extends PageFileHost {
  readonly disk: Disk;
  readonly random: Random;
  readonly directory: string;
  /** The name of the files, without their extension. */
  readonly name: string;
  /** The version of the pages and of what they hold. A checkpoint of another version is discarded. */
  readonly version: number;
}

interface Manifest<Position> {
  readonly version: number;
  readonly position: Position;
  readonly roots: Record<string, Link>;
  readonly totals: Record<string, number>;
}

/** What the users of a store's content need. */
export type Trees = Pick<TreeStore<unknown>, 'tree' | 'totals' | 'nextSequence' | 'usedBytes'>;

export class TreeStore<Position> {
  /** Numbers that are stored with each checkpoint. */
  readonly totals: { sequence: number; [name: string]: number } = { sequence: 0 };
  /** About the size of the page file at the last checkpoint. */
  fileBytes = 0;
  readonly #options: TreeStoreOptions;
  readonly #pages: PageFile;
  readonly #trees = new Map<string, Tree>();
  readonly #chunks: Tree;
  #running: Promise<unknown> | undefined;
  #vacuum: Iterator<undefined> | undefined;
  /** Set while an erasure needs checkpoints: the page from which the next one overwrites free pages. */
  #clearFrom: number | undefined;

  /** The store is empty until `open`. */
  constructor(options: TreeStoreOptions) {
    this.#options = options;
    this.#pages = new PageFile(options);
    this.#pages.generation = Math.floor(options.random.float() * 2 ** 30);
    this.#chunks = new Tree(this.#pages);
    this.#trees.set('', this.#chunks);
  }

  /** The pages that have changed since the last checkpoint began. */
  get dirtyBytes(): number {
    return this.#pages.dirtyBytes;
  }

  /** The pages that cannot be evicted. */
  get unwrittenBytes(): number {
    return this.#pages.unwrittenBytes;
  }

  get usedBytes(): number {
    return this.#pages.numbers.count * PAGE_BYTES;
  }

  /** True if most of the page file is free. */
  get isSparse(): boolean {
    return this.fileBytes > SPARSE.factor * this.usedBytes + SPARSE.pages * PAGE_BYTES;
  }

  get awaitsCheckpoint(): boolean {
    return this.#clearFrom !== undefined;
  }

  tree(name: string): Tree {
    const tree = this.#trees.get(name) ?? new Tree(this.#pages, this.#chunks);
    this.#trees.set(name, tree);
    return tree;
  }

  /** Returns a number above all earlier ones. */
  nextSequence(): number {
    return ++this.totals.sequence;
  }

  /**
   * Adopts the stored checkpoint, and returns its position. Otherwise it deletes the files, and returns the problem,
   * if there was a checkpoint.
   * @param check returns the reason why the log cannot be replayed from a position
   * @throws DiskError
   */
  open(
    check: (position: Position) => string | undefined,
  ): Promise<{ position?: Position; problem?: string }> {
    return this.#alone(async () => {
      const { disk, version } = this.#options;
      const bytes = await readChecked(disk, this.#path('checkpoint'));
      const hasPages = await disk.exists(this.#path('pages'));
      const discard = async (problem: string) => {
        for (const extension of ['checkpoint', 'pages'] as const) await disk.remove(this.#path(extension));
        return { problem };
      };
      if (!bytes) return hasPages ? await discard('the checkpoint is missing') : {};
      const { manifest, bitmap } = decode<Position>(bytes) ?? {};
      if (!manifest) return await discard('the checkpoint is corrupt');
      if (manifest.version !== version) return await discard('another release has written the checkpoint');
      const problem = hasPages ? check(manifest.position) : 'the page file is missing';
      if (problem !== undefined) return await discard(problem);
      this.#pages.file ??= await disk.open(this.#path('pages'));
      this.fileBytes = await this.#pages.file.size();
      this.#pages.numbers = new PageNumbers(bitmap);
      for (const [name, root] of Object.entries(manifest.roots)) Object.assign(this.tree(name).root, root);
      Object.assign(this.totals, manifest.totals);
      return { position: manifest.position };
    });
  }

  /**
   * Stores the trees as they are now. They may change meanwhile.
   * @param untilFinal resolves once the position can no longer be truncated, or the store is closed
   * @throws DiskError, after which the next checkpoint can succeed
   */
  checkpoint(position: Position, untilFinal: () => Promise<void>): Promise<void> {
    return this.#alone(async () => {
      const { disk, directory, name, version } = this.#options;
      const pages = this.#pages;
      pages.begin();
      const { bitmap, onDurable } = pages.freeze();
      const clearFrom = this.#clearFrom;
      const roots = Object.fromEntries(Array.from(this.#trees, ([each, { root }]) => [each, root]));
      const bytes = encode({ version, position, roots, totals: this.totals }, bitmap);
      pages.file ??= await disk.open(this.#path('pages'), { create: true });
      await pages.write(pages.file);
      await untilFinal();
      if (pages.isClosed) return;
      await writeAtomically(disk, directory, `${name}.checkpoint`, bytes);
      onDurable();
      const neededBytes = pages.numbers.end * PAGE_BYTES;
      const isOversized = this.fileBytes > 2 * neededBytes;
      if (isOversized) await pages.file.truncate(neededBytes);
      if (isOversized || neededBytes > this.fileBytes) this.fileBytes = neededBytes;
      if (clearFrom !== undefined) this.#clearFrom = await clearFreePages(pages.file, bitmap, clearFrom);
    });
  }

  /**
   * Removes from the page file every trace of the entries that have been deleted or replaced so far, in short steps.
   * The trees may change between them. The last steps wait for checkpoints.
   */
  *erase(): Generator<undefined> {
    let count = 0;
    for (const tree of this.#trees.values())
      for (const _ of tree.erase()) if (++count % ERASED_LEAVES === 0) yield;
    if (this.#pages.file || this.#running) this.#clearFrom = 0;
    while (this.awaitsCheckpoint) yield;
  }

  /** Moves some pages of a mostly empty file to its start, so that a checkpoint can truncate it. */
  vacuum(): void {
    this.#vacuum = this.isSparse ? (this.#vacuum ?? this.#relocateAll()) : undefined;
    for (let count = 0; this.#vacuum && count < VACUUMED_LEAVES; count++)
      if (this.#vacuum.next().done) this.#vacuum = undefined;
  }

  /** Discards the changes since the last checkpoint, and resolves once the files may be opened again. */
  async close(): Promise<void> {
    await Promise.allSettled([this.#pages.close(), this.#running]);
    // Nothing that is unwritten matters any more.
    await this.#pages.file?.close().catch(() => {});
  }

  *#relocateAll(): Generator<undefined> {
    for (const tree of this.#trees.values())
      for (let index = 0; index < tree.size; yield) index = tree.relocate(index);
  }

  #alone<T>(run: () => Promise<T>): Promise<T> {
    assert(!this.#running, 'a store runs one operation on its files at a time');
    const running = run().finally(() => {
      this.#running = undefined;
    });
    this.#running = running;
    return running;
  }

  #path(extension: 'checkpoint' | 'pages'): string {
    return `${this.#options.directory}/${this.#options.name}.${extension}`;
  }
}

function encode(manifest: Manifest<unknown>, bitmap: Uint8Array): Uint8Array {
  const json = Buffer.from(JSON.stringify(manifest));
  const bytes = Buffer.concat([new Uint8Array(HEADER_BYTES), json, bitmap]);
  bytes.writeUInt32BE(json.length, 4);
  bytes.writeUInt32BE(crc32c(bytes, 4), 0);
  return bytes;
}

function decode<Position>(
  bytes: Uint8Array,
): { manifest: Manifest<Position>; bitmap: Uint8Array } | undefined {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (bytes.length <= HEADER_BYTES || view.getUint32(0) !== crc32c(bytes, 4)) return undefined;
  const end = HEADER_BYTES + view.getUint32(4);
  return { manifest: JSON.parse(readUtf8(bytes, HEADER_BYTES, end)), bitmap: bytes.subarray(end) };
}
