/** The tables in the state directory of an instance. Start reading here; docs/internals/streams.md has the design. */

import { asError } from '../../../core/platform/as-error.ts';
import type { CacheFiles } from '../../../core/platform/disk/cache-files.ts';
import { inflateText } from '../../../core/platform/text/deflated-text.ts';
import { ReadCache } from './read-cache.ts';
import { FORMAT_VERSION, type Manifest, runFileOf, Table, type TableHost } from './table.ts';

/** Larger blocks compress better, and make a lookup slower. */
const BLOCK_LENGTH = 8_192;
const OWN_FILE = /^\d+\.(run|table|table\.new)$/;

export class DiskTables {
  /** Why tables were discarded at the start. */
  readonly problems: unknown[] = [];
  readonly #host: TableHost;
  readonly #tables = new Map<string, Table>();

  constructor(files: CacheFiles, cacheBytes: number, blockLength = BLOCK_LENGTH) {
    const unused = new Set(files.list().filter((name) => OWN_FILE.test(name)));
    let lastId = [...unused].reduce((last, name) => Math.max(last, Number.parseInt(name, 10)), 0);
    // Filters are outside the heap.
    const cache = { blocks: new ReadCache(cacheBytes), filters: new ReadCache(2 * cacheBytes) };
    this.#host = { files, cache, blockLength, nextId: () => ++lastId };
    for (const file of [...unused].filter((name) => name.endsWith('.table')))
      for (const name of this.#load(file)) unused.delete(name);
    for (const name of unused) files.remove(name);
  }

  usage(): { directory: string; bytes: number; freeBytes(): Promise<number> } {
    const { path, freeBytes } = this.#host.files;
    return {
      directory: path,
      freeBytes,
      bytes: [...this.#tables.values()].reduce((sum, { bytes }) => sum + bytes, 0),
    };
  }

  notes(): Map<string, string> {
    return new Map([...this.#tables].map(([name, { note }]) => [name, note]));
  }

  get(table: string, key: string): string | undefined {
    return this.#tables.get(table)?.get(key);
  }

  entries(table: string, from: string, to?: string): Iterable<[key: string, value: string]> {
    return this.#tables.get(table)?.entries(from, to) ?? [];
  }

  write(name: string, changes: ReadonlyMap<string, string | undefined>, note: string): void {
    const table = this.#tables.get(name) ?? new Table(this.#host, name, `${this.#host.nextId()}.table`);
    this.#tables.set(name, table);
    table.write(changes, note);
  }

  merge(table: string, length: number): void {
    this.#tables.get(table)?.merge(length);
  }

  clear(name: string): void {
    const table = this.#tables.get(name);
    this.#tables.delete(name);
    table?.remove();
  }

  async close(): Promise<void> {
    try {
      for (const table of this.#tables.values()) table.close();
    } finally {
      this.#host.files.release();
    }
  }

  /** Opens a table if it is whole, and returns its files. */
  #load(file: string): string[] {
    let table: Table | undefined;
    try {
      const manifest: Manifest = JSON.parse(inflateText(this.#host.files.readAll(file)));
      if (manifest.version !== FORMAT_VERSION) throw new Error(`it has format version ${manifest.version}`);
      // A power failure can undo the removal of a file.
      if (this.#tables.has(manifest.name)) return [];
      table = new Table(this.#host, manifest.name, file);
      table.load(manifest);
      this.#tables.set(manifest.name, table);
      return [file, ...manifest.runs.map(({ id }) => runFileOf(id))];
    } catch (error) {
      table?.close();
      this.problems.push(new Error(`${file}: ${asError(error).message}`));
      return [];
    }
  }
}
