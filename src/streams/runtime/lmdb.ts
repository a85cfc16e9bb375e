/** State on disk. Only committed changes reach it, so it stays valid after a crash (compare KIP-892 and KIP-1035). */

import { LmdbTables } from '../../platform/disk/lmdb-tables.ts';
import { reasonOf, StreamsError } from './failures.ts';
import { checkOption } from './options.ts';
import type { Checkpoint, LocalStore, StateStorage } from './storage.ts';

/** Changes are buffered up to these limits, because each write syncs the file. The changelog has them all. */
const BUFFER_BYTES_MAX = 2_097_152;
const SAVE_INTERVAL_MS = 10_000;
const ENTRY_BYTES = 80;
/** A store that no task has used for this long is deleted at the next start. */
const ABANDONED_MS = 7 * 86_400_000;

/** The options of `lmdb()`. */
export interface LmdbOptions {
  /** A directory on a local disk (Kafka: `state.dir`). Applications and their instances may share it. */
  readonly directory: string;
}

/**
 * Keeps state on disk, for the option `storage`. State may then exceed memory, and a restarted instance reads only
 * the end of its changelogs. Requires `npm install lmdb`.
 */
export function lmdb(options: LmdbOptions): StateStorage {
  const directory = options?.directory;
  checkOption(
    typeof directory === 'string' && directory !== '',
    "lmdb needs a directory, as in lmdb({ directory: 'state' })",
  );
  return {
    async open(applicationId, wallMs) {
      const tables = await LmdbTables.open(directory, applicationId).catch((cause: unknown) => {
        throw new StreamsError(
          'STORAGE_FAILED',
          `the state in ${directory} cannot be opened: ${reasonOf(cause)}`,
          { cause },
        );
      });
      for (const [table, note] of tables.notes()) {
        const checkpoint = JSON.parse(note) as Checkpoint | null;
        if (!checkpoint || checkpoint.currentAtMs < wallMs - ABANDONED_MS) tables.clear(table);
      }
      return {
        partitionsOf: (name) =>
          [...tables.notes().keys()]
            .filter((table) => table.startsWith(`${name}/`))
            .map((table) => Number(table.slice(name.length + 1))),
        store: (name, partition) => new LmdbStore(tables, `${name}/${partition}`),
        close: () => tables.close(),
      };
    },
  };
}

class LmdbStore implements LocalStore {
  readonly saved: Checkpoint | undefined;
  readonly #tables: LmdbTables;
  readonly #name: string;
  readonly #buffer = new Map<string, string | undefined>();
  #bufferBytes = 0;
  #checkpoint: Checkpoint | null;
  #savedAtMs = 0;

  constructor(tables: LmdbTables, name: string) {
    this.#tables = tables;
    this.#name = name;
    this.#checkpoint = JSON.parse(tables.notes().get(name) ?? 'null') as Checkpoint | null;
    this.saved = this.#checkpoint ?? undefined;
  }

  get(key: string): string | undefined {
    return this.#buffer.has(key) ? this.#buffer.get(key) : this.#tables.get(this.#name, key);
  }

  put(key: string, value: string | undefined): void {
    const replaced = this.#buffer.get(key);
    this.#bufferBytes +=
      (value?.length ?? 0) + (replaced === undefined ? ENTRY_BYTES + key.length : -replaced.length);
    this.#buffer.set(key, value);
  }

  *keys(): Iterable<string> {
    for (const [key] of this.#tables.entries(this.#name, '')) if (!this.#buffer.has(key)) yield key;
    for (const [key, value] of this.#buffer) if (value !== undefined) yield key;
  }

  range(from: string, to: string | undefined, limit: number): [string, string][] {
    const rows: [string, string][] = [];
    const isBelowEnd = (key: string): boolean => to === undefined || key < to;
    for (const row of this.#tables.entries(this.#name, from)) {
      if (rows.length >= limit || !isBelowEnd(row[0])) break;
      if (!this.#buffer.has(row[0])) rows.push(row);
    }
    for (const [key, value] of this.#buffer)
      if (value !== undefined && key >= from && isBelowEnd(key)) rows.push([key, value]);
    return rows.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, limit);
  }

  save(checkpoint: Checkpoint, wallMs: number): void {
    this.#checkpoint = { ...checkpoint };
    if (this.#bufferBytes < BUFFER_BYTES_MAX && Math.abs(wallMs - this.#savedAtMs) < SAVE_INTERVAL_MS) return;
    this.#savedAtMs = wallMs;
    this.flush();
  }

  clear(): void {
    this.#checkpoint = null;
    this.#write(() => this.#tables.clear(this.#name));
  }

  flush(): void {
    this.#write(() => this.#tables.write(this.#name, this.#buffer, JSON.stringify(this.#checkpoint)));
  }

  #write(write: () => void): void {
    try {
      write();
    } catch (cause) {
      const message = `the store ${this.#name} cannot be written: ${reasonOf(cause)}. Free disk space, or delete the state directory to rebuild it`;
      throw new StreamsError('STORAGE_FAILED', message, { cause });
    }
    this.#buffer.clear();
    this.#bufferBytes = 0;
  }
}
