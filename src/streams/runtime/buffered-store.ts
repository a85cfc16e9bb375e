/**
 * A store on disk, with its write buffer. Only committed changes reach it, and they are written with their changelog
 * offset, so it stays valid after a crash (compare KIP-892 and KIP-1035).
 */

import { CorruptionError } from '../state/disk/run.ts';
import { RestartError, reasonOf, StreamsError } from './failures.ts';
import type { Checkpoint, LocalStore, OpenStorage } from './storage.ts';

/** These bound the pause for writing one buffer, and what a start after a crash reads from the changelog. */
const BUFFER_BYTES_MAX = 4_194_304;
const SAVE_INTERVAL_MS = 10_000;
const ENTRY_BYTES = 80;
/** Merges advance with each commit: by a multiple of what it has changed, so that they keep up, and a little more. */
const MERGE = { factor: 4, length: 32_768 };
/** A store that no task has used for this long is deleted at the next start. */
export const ABANDONED_MS = 7 * 86_400_000;

/** Ordered tables of text, each with a note. */
export interface Tables extends Pick<OpenStorage, 'usage' | 'problems' | 'close'> {
  notes(): Map<string, string>;
  get(table: string, key: string): string | undefined;
  /** Iterates in key order. It may stop at `to`. */
  entries(table: string, from: string, to?: string): Iterable<[key: string, value: string]>;
  /** Applies changes and sets the note, atomically. An undefined value deletes its key. */
  write(table: string, changes: ReadonlyMap<string, string | undefined>, note: string): void;
  merge?(table: string, length: number): void;
  clear(table: string): void;
}

/** The write buffers of an instance. */
interface Buffers {
  bytes: number;
  readonly bytesMax: number;
  readonly stores: Map<string, BufferedStore>;
}

export function bufferedStorage(tables: Tables, wallMs: number, bytesMax: number): OpenStorage {
  for (const [table, note] of tables.notes()) {
    const checkpoint = JSON.parse(note) as Checkpoint | null;
    if (!checkpoint || checkpoint.currentAtMs < wallMs - ABANDONED_MS) tables.clear(table);
  }
  const buffers: Buffers = { bytes: 0, bytesMax, stores: new Map() };
  return {
    problems: tables.problems,
    usage: tables.usage?.bind(tables),
    partitionsOf: (name) =>
      [...tables.notes().keys()]
        .filter((table) => table.startsWith(`${name}/`))
        .map((table) => Number(table.slice(name.length + 1))),
    store: (name, partition) => new BufferedStore(tables, `${name}/${partition}`, buffers),
    close: () => tables.close(),
  };
}

class BufferedStore implements LocalStore {
  readonly saved: Checkpoint | undefined;
  corruption: Error | undefined;
  readonly #tables: Tables;
  readonly #name: string;
  readonly #buffers: Buffers;
  readonly #buffer = new Map<string, string | undefined>();
  #bufferBytes = 0;
  #changedLength = 0;
  #checkpoint: Checkpoint | null;
  #savedAtMs = 0;

  constructor(tables: Tables, name: string, buffers: Buffers) {
    this.#tables = tables;
    this.#name = name;
    this.#buffers = buffers;
    this.#checkpoint = JSON.parse(tables.notes().get(name) ?? 'null') as Checkpoint | null;
    this.saved = this.#checkpoint ?? undefined;
    buffers.stores.set(name, this);
  }

  get(key: string): string | undefined {
    return this.#buffer.has(key)
      ? this.#buffer.get(key)
      : this.#use('read', () => this.#tables.get(this.#name, key));
  }

  put(key: string, value: string | undefined): void {
    const replaced = this.#buffer.get(key);
    const growth =
      (value?.length ?? 0) + (replaced === undefined ? ENTRY_BYTES + key.length : -replaced.length);
    this.#bufferBytes += growth;
    this.#buffers.bytes += growth;
    this.#changedLength += key.length + (value?.length ?? ENTRY_BYTES);
    this.#buffer.set(key, value);
  }

  *keys(): Iterable<string> {
    for (const [key] of this.#entries('')) if (!this.#buffer.has(key)) yield key;
    for (const [key, value] of this.#buffer) if (value !== undefined) yield key;
  }

  range(from: string, to: string | undefined, limit: number): [string, string][] {
    const rows: [string, string][] = [];
    let end = to;
    const isBelowEnd = (key: string): boolean => end === undefined || key < end;
    for (const row of this.#entries(from, to)) {
      if (rows.length >= limit && isBelowEnd(row[0])) end = row[0];
      if (!isBelowEnd(row[0])) break;
      if (!this.#buffer.has(row[0])) rows.push(row);
    }
    for (const [key, value] of this.#buffer)
      if (value !== undefined && key >= from && isBelowEnd(key)) rows.push([key, value]);
    return rows.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, limit);
  }

  save(checkpoint: Checkpoint, wallMs: number): void {
    this.#checkpoint = { ...checkpoint };
    if (this.#bufferBytes >= BUFFER_BYTES_MAX || Math.abs(wallMs - this.#savedAtMs) >= SAVE_INTERVAL_MS) {
      this.#savedAtMs = wallMs;
      this.flush();
    }
    const { stores, bytes, bytesMax } = this.#buffers;
    if (bytes > bytesMax)
      [...stores.values()].reduce((a, b) => (b.#bufferBytes > a.#bufferBytes ? b : a)).flush();
    this.#use('written', () =>
      this.#tables.merge?.(this.#name, MERGE.length + MERGE.factor * this.#changedLength),
    );
    this.#changedLength = 0;
  }

  clear(): void {
    this.#checkpoint = null;
    this.corruption = undefined;
    this.#use('written', () => this.#tables.clear(this.#name));
    this.#emptyBuffer();
  }

  flush(): void {
    if (!this.corruption)
      this.#use('written', () =>
        this.#tables.write(this.#name, this.#buffer, JSON.stringify(this.#checkpoint)),
      );
    this.#emptyBuffer();
  }

  #emptyBuffer(): void {
    this.#buffer.clear();
    this.#buffers.bytes -= this.#bufferBytes;
    this.#bufferBytes = 0;
  }

  *#entries(from: string, to?: string): Iterable<[key: string, value: string]> {
    if (this.corruption) throw this.corruption;
    try {
      yield* this.#tables.entries(this.#name, from, to);
    } catch (cause) {
      throw this.#failureOf('read', cause);
    }
  }

  #use<T>(verb: 'read' | 'written', action: () => T): T {
    // A query may have found the corruption, and the task must learn of it too.
    if (this.corruption) throw this.corruption;
    try {
      return action();
    } catch (cause) {
      throw this.#failureOf(verb, cause);
    }
  }

  #failureOf(verb: 'read' | 'written', cause: unknown): Error {
    if (cause instanceof CorruptionError) {
      this.corruption = new RestartError(
        `the store ${this.#name} is corrupt, and will be restored from its changelog: ${cause.message}`,
      );
      this.#tables.clear(this.#name);
      return this.corruption;
    }
    const message = `the store ${this.#name} cannot be ${verb}: ${reasonOf(cause)}. Free disk space, or delete the state directory to rebuild it`;
    return new StreamsError('STORAGE_FAILED', message, { cause });
  }
}
