/**
 * The pages of one store. A page of a checkpoint is never overwritten: a change goes to a copy, and the old number is
 * reused only once a later checkpoint is durable (shadow paging, Lorie 1977). Reads block, but writes never do.
 */

import { asError } from '../../core/platform/as-error.ts';
import { assert } from '../../core/platform/assert.ts';
import type { Clock, DiskFile } from '../../core/platform/ports.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { PAGE_BYTES, type Page } from './page.ts';
import type { PageCache } from './page-cache.ts';
import { isUsedIn, PageNumbers } from './page-numbers.ts';

/** A read that takes longer than this has missed the operating system's cache. */
const CACHED_READ_MS_MAX = 0.1;
const READ_AHEAD_PAGES = 64;
/** A scan is recognized despite this many other slow reads between two of its pages. */
const EXPECTED_PAGES_MAX = 64;
const WRITE_PAGES_MAX = 256;
/** A write completes only between two turns of a busy event loop, so scattered pages are written side by side. */
const WRITES_MAX = 64;
/** The next checkpoint waits for these writes. */
const CLEARED_PAGES_MAX = 512;
/** Spare numbers of dirty pages. Returning each to the bitmap would make it search from there again. */
const SPARE_NUMBERS_MAX = 64;

/** The store was closed, or has just been found corrupt. The caller should retry with its successor. */
export class StoreClosedError extends KafkaError {
  constructor() {
    super('NOT_LEADER_OR_FOLLOWER', 'the store is being reopened');
  }
}
registerTwin('StoreClosedError', StoreClosedError);

export interface PageFileHost {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly cache: PageCache;
  /** Must be true for `TreeStore.erase`. Pages are then defragmented before they are written. */
  readonly isErasing?: boolean;
  /** Called once if a page cannot be read. The store is closed by then. */
  onCorrupt(reason: string): void;
}

export class PageFile {
  /** Undefined until the first checkpoint. */
  file: DiskFile | undefined;
  numbers = new PageNumbers();
  generation = 0;
  isClosed = false;
  readonly #host: PageFileHost;
  /** The pages in memory, by number. */
  readonly #table = new Map<number, Page>();
  readonly #dirty = new Set<Page>();
  #frozen: Page[] = [];
  /** The numbers that only checkpoints use, oldest first. */
  readonly #released: number[] = [];
  readonly #spareNumbers: number[] = [];
  /** For each recent slow read, the page that a scan would read from the file next. */
  readonly #expectedNumbers: number[] = [];
  #readingAhead: Promise<void> | undefined;
  /** The pages of the last read-ahead. If reading one is slow, the machine is busy, and repeating that would not help. */
  #readAheadNumbers: readonly number[] = [];

  constructor(host: PageFileHost) {
    this.#host = host;
  }

  get dirtyBytes(): number {
    return this.#dirty.size * PAGE_BYTES;
  }

  get unwrittenBytes(): number {
    return this.dirtyBytes + this.#frozen.length * PAGE_BYTES;
  }

  /** Starts an operation. The pages that it gets are valid until the next one, on any file of the cache. */
  begin(): void {
    if (this.isClosed) throw new StoreClosedError();
    this.#host.cache.trim();
  }

  get(number: number, generation: number): Page {
    const page = this.#table.get(number);
    if (page === undefined) return this.#read(number, generation);
    page.wasUsed = true;
    return page;
  }

  childOf(parent: Page, index: number): Page {
    const number = parent.childNumber(index);
    const known = this.#table.get(number);
    if (known !== undefined) {
      known.wasUsed = true;
      return known;
    }
    const { clock } = this.#host;
    const startMs = clock.monotonicMs();
    const page = this.#read(number, parent.childGeneration(index));
    if (clock.monotonicMs() - startMs > CACHED_READ_MS_MAX) this.#onSlowRead(parent, index);
    return page;
  }

  /** A slow read is often a preempted one, so a scan is assumed only after slow reads of two consecutive pages. */
  #onSlowRead(parent: Page, index: number): void {
    const number = parent.childNumber(index);
    const expected = this.#expectedNumbers;
    let next = index + 1;
    while (next < parent.count && this.#table.has(parent.childNumber(next))) next++;
    if (next === parent.count || this.#readAheadNumbers.includes(number)) return;
    if (expected.includes(number)) this.#readAhead(parent, index + 1);
    if (expected.push(parent.childNumber(next)) > EXPECTED_PAGES_MAX) expected.shift();
  }

  create(isLeaf: boolean): Page {
    const page = this.#host.cache.take();
    page.clear(isLeaf);
    return this.#addDirty(page);
  }

  /** Returns a version of the page that may be changed. The caller must link it in place of the given one. */
  edit(page: Page): Page {
    if (page.state === 'dirty') return page;
    const { cache } = this.#host;
    this.#table.delete(page.number);
    this.#released.push(page.number);
    if (page.state === 'clean') {
      cache.withdraw(page);
      return this.#addDirty(page);
    }
    const copy = cache.take();
    copy.copyFrom(page);
    return this.#addDirty(copy);
  }

  delete(page: Page): void {
    const { cache } = this.#host;
    assert(this.#table.delete(page.number), 'a deleted page is in use');
    if (this.#dirty.delete(page)) {
      cache.unwrittenBytes -= PAGE_BYTES;
      if (this.#spareNumbers.length < SPARE_NUMBERS_MAX) this.#spareNumbers.push(page.number);
      else this.numbers.free(page.number);
    } else this.#released.push(page.number);
    if (page.state !== 'frozen') cache.recycle(page);
  }

  /** Starts a checkpoint. Returns its bitmap, and a function to call once it has replaced the previous one. */
  freeze(): { bitmap: Uint8Array; onDurable(): void } {
    // A checkpoint that has failed leaves its pages to this one.
    const left = this.#frozen.filter((page) => this.#table.get(page.number) === page);
    this.#host.cache.unwrittenBytes -= (this.#frozen.length - left.length) * PAGE_BYTES;
    for (const page of this.#dirty) page.state = 'frozen';
    this.#frozen = [...left, ...this.#dirty].sort((a, b) => a.number - b.number);
    this.#dirty.clear();
    this.generation = (this.generation + 1) >>> 0;
    for (const number of this.#spareNumbers.splice(0)) this.numbers.free(number);
    const { length } = this.#released;
    const onDurable = () => {
      for (const number of this.#released.splice(0, length)) this.numbers.free(number);
    };
    return { bitmap: this.numbers.without(this.#released), onDurable };
  }

  /** Makes the frozen pages durable. They stay in memory until then, because a failed sync may have lost them. */
  async write(file: DiskFile): Promise<void> {
    const { cache } = this.#host;
    const runs = runsOf(this.#frozen, WRITE_PAGES_MAX);
    while (runs.length > 0 && !this.isClosed) {
      const writes = runs.splice(0, WRITES_MAX).map((run) => {
        for (const page of run) page.seal(this.#host.isErasing === true);
        return file.write(
          (run[0] as Page).number * PAGE_BYTES,
          run.map(({ bytes }) => bytes),
        );
      });
      for (const write of await Promise.allSettled(writes))
        if (write.status === 'rejected') throw write.reason;
    }
    if (this.isClosed) return;
    await file.sync();
    cache.unwrittenBytes -= this.#frozen.length * PAGE_BYTES;
    for (const page of this.#frozen.splice(0)) {
      if (this.#table.get(page.number) === page) cache.addClean(page, this.#table);
      else cache.recycle(page);
    }
    cache.trim();
  }

  /** Frees the memory at once, and resolves when no read is running. */
  async close(): Promise<void> {
    const { cache } = this.#host;
    this.isClosed = true;
    cache.unwrittenBytes -= this.unwrittenBytes;
    for (const page of this.#table.values()) cache.withdraw(page);
    this.#table.clear();
    this.#dirty.clear();
    this.#frozen = [];
    await this.#readingAhead;
  }

  #addDirty(page: Page): Page {
    page.number = this.#spareNumbers.pop() ?? this.numbers.take();
    page.generation = this.generation;
    page.state = 'dirty';
    this.#table.set(page.number, page);
    this.#dirty.add(page);
    this.#host.cache.unwrittenBytes += PAGE_BYTES;
    return page;
  }

  #read(number: number, generation: number): Page {
    const { cache } = this.#host;
    const page = cache.take();
    assert(this.file?.readBlocking, 'a page that is not in memory is in a file with blocking reads');
    try {
      const length = this.file.readBlocking(number * PAGE_BYTES, page.bytes);
      if (length < PAGE_BYTES || !page.unseal(number, generation))
        throw new Error('it is corrupt or missing');
    } catch (error) {
      void this.close();
      this.#host.onCorrupt(`page ${number} cannot be read: ${asError(error).message}`);
      throw new StoreClosedError();
    }
    this.#table.set(number, page);
    cache.addClean(page, this.#table);
    return page;
  }

  /** Has the operating system cache the next children, so that reading them does not wait for the disk. */
  #readAhead(parent: Page, start: number): void {
    const { file } = this;
    if (this.#readingAhead || !file) return;
    const length = Math.min(READ_AHEAD_PAGES, parent.count - start);
    const wanted = Array.from({ length }, (_, at) => ({ number: parent.childNumber(start + at) }));
    this.#readAheadNumbers = [parent.childNumber(start - 1), ...wanted.map(({ number }) => number)];
    const runs = runsOf(
      wanted.filter(({ number }) => !this.#table.has(number)),
      READ_AHEAD_PAGES,
    );
    const reads = runs.map((run) => file.read((run[0]?.number ?? 0) * PAGE_BYTES, run.length * PAGE_BYTES));
    // The blocking read reports any error.
    this.#readingAhead = Promise.allSettled(reads).then(() => {
      this.#readingAhead = undefined;
    });
  }
}

/**
 * Overwrites some of the pages from a number on that the durable checkpoint does not use. No other checkpoint may run.
 * Returns the number at which to continue, or undefined at the end of the file.
 */
export async function clearFreePages(
  file: DiskFile,
  bitmap: Uint8Array,
  start: number,
): Promise<number | undefined> {
  const end = Math.ceil((await file.size()) / PAGE_BYTES);
  const free: { number: number }[] = [];
  let number = start;
  for (; number < end && free.length < CLEARED_PAGES_MAX; number++)
    if (!isUsedIn(bitmap, number)) free.push({ number });
  for (const run of runsOf(free, WRITE_PAGES_MAX))
    await file.write((run[0]?.number ?? 0) * PAGE_BYTES, [new Uint8Array(run.length * PAGE_BYTES)]);
  await file.sync();
  return number < end ? number : undefined;
}

/** Groups pages that are consecutive in the file. */
function runsOf<Item extends { readonly number: number }>(
  pages: readonly Item[],
  lengthMax: number,
): Item[][] {
  const runs: Item[][] = [];
  for (const page of pages) {
    const run = runs.at(-1);
    if (run && run.length < lengthMax && run.at(-1)?.number === page.number - 1) run.push(page);
    else runs.push([page]);
  }
  return runs;
}
