/** The memory of all page files of a node. It evicts clean pages by the clock algorithm, and reuses their buffers. */

import { PAGE_BYTES, Page } from './page.ts';

const KEPT_SHARE = 15 / 16;

export class PageCache {
  /** The dirty and frozen pages, which only a checkpoint frees. */
  unwrittenBytes = 0;
  readonly #pagesMax: number;
  /** Each clean page, with the table of its file. */
  readonly #clean = new Map<Page, Map<number, Page>>();
  readonly #spare: Page[] = [];

  constructor(cleanBytesMax: number) {
    this.#pagesMax = Math.floor(cleanBytesMax / PAGE_BYTES);
  }

  get bytes(): number {
    return this.unwrittenBytes + (this.#clean.size + this.#spare.length) * PAGE_BYTES;
  }

  take(): Page {
    return this.#spare.pop() ?? new Page();
  }

  addClean(page: Page, table: Map<number, Page>): void {
    page.state = 'clean';
    page.wasUsed = false;
    this.#clean.set(page, table);
  }

  /** Keeps a clean page from being evicted. */
  withdraw(page: Page): void {
    this.#clean.delete(page);
  }

  /** Takes back a page that nothing refers to. */
  recycle(page: Page): void {
    if (page.state === 'clean') this.withdraw(page);
    if (this.#spare.length < this.#pagesMax) this.#spare.push(page);
  }

  /** Evicts pages if there are too many. No caller may hold a clean page. */
  trim(): void {
    const clean = this.#clean;
    if (clean.size <= this.#pagesMax) return;
    // A new iterator must skip the deleted entries, so each one evicts many pages.
    for (const [page, table] of clean) {
      if (clean.size <= this.#pagesMax * KEPT_SHARE) return;
      this.withdraw(page);
      if (page.wasUsed) this.addClean(page, table);
      else {
        table.delete(page.number);
        this.recycle(page);
      }
    }
  }
}
