/** Ordered tables of text in LMDB, an optional peer dependency. Keys may have any length and content. */

import { createHash } from 'node:crypto';
import { mkdir, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import type { Database, RootDatabase } from 'lmdb';
import { DiskError } from '../ports.ts';
import { importAddon } from '../process/addons.ts';
import { checkPeer } from '../process/peers.ts';
import { lockDirectory } from './directory-lock.ts';

const TABLES_MAX = 4_096;
/** LMDB limits keys to 1,978 bytes. A longer key is stored as this many code units and a hash. */
const PREFIX_LENGTH = 400;
const PREFIX_BYTES = 2 * (1 + PREFIX_LENGTH);

/** The directories that this process has locked, and whether each is open. A lock lasts until the process exits. */
const locked = new Map<string, boolean>();

type Entry = [key: string, value: string];

export class LmdbTables {
  readonly #path: string;
  readonly #root: RootDatabase;
  /** A note for each table, which is written atomically with its rows. */
  readonly #notes: Database<string, string>;
  readonly #tables = new Map<string, Database<string, Buffer>>();

  private constructor(path: string, root: RootDatabase) {
    this.#path = path;
    this.#root = root;
    this.#notes = root.openDB('notes', { encoding: 'string' });
  }

  /** Opens the first numbered subdirectory that is not in use, so that processes can share a configuration. */
  static async open(...directory: string[]): Promise<LmdbTables> {
    checkPeer('lmdb');
    const { open } = await importAddon<typeof import('lmdb')>('lmdb').catch((cause: unknown) => {
      throw new Error('the package lmdb cannot be loaded; run "npm install lmdb"', { cause });
    });
    for (let slot = 0; ; slot++) {
      await mkdir(join(...directory, `${slot}`), { recursive: true, mode: 0o700 });
      const path = await realpath(join(...directory, `${slot}`));
      if (!(await lock(path))) continue;
      const root = open({ path, noSubdir: false, maxDbs: TABLES_MAX, overlappingSync: false });
      return new LmdbTables(path, root);
    }
  }

  notes(): Map<string, string> {
    return new Map(Array.from(this.#notes.getRange(), ({ key, value }) => [key, value]));
  }

  get(table: string, key: string): string | undefined {
    const stored = this.#table(table).get(storedKeyOf(key));
    return stored === undefined || key.length < PREFIX_LENGTH ? stored : (JSON.parse(stored) as Entry)[1];
  }

  /** Iterates over the entries from a key onward, in the order of JavaScript's string comparison. */
  *entries(table: string, from: string): Generator<Entry> {
    // Long keys with the same prefix are stored in the order of their hashes, so they are sorted here.
    const group: Entry[] = [];
    const takeGroup = () =>
      group
        .splice(0)
        .filter(([key]) => key >= from)
        .sort(([a], [b]) => (a < b ? -1 : 1));
    for (const { key, value } of this.#table(table).getRange({ start: prefixOf(from) })) {
      const prefix = Buffer.from(key.subarray(2, PREFIX_BYTES)).swap16().toString('utf16le');
      if (group.length > 0 && group[0][0].slice(0, PREFIX_LENGTH) !== prefix) yield* takeGroup();
      if (prefix.length < PREFIX_LENGTH) yield [prefix, value];
      else group.push(JSON.parse(value) as Entry);
    }
    yield* takeGroup();
  }

  /** Applies changes and sets the table's note, atomically and durably. An undefined value deletes its key. */
  write(table: string, changes: ReadonlyMap<string, string | undefined>, note: string): void {
    const rows = this.#table(table);
    this.#root.transactionSync(() => {
      for (const [key, value] of changes) {
        if (value === undefined) rows.removeSync(storedKeyOf(key));
        else
          rows.putSync(storedKeyOf(key), key.length < PREFIX_LENGTH ? value : JSON.stringify([key, value]));
      }
      this.#notes.putSync(table, note);
    });
  }

  clear(table: string): void {
    const rows = this.#table(table);
    this.#root.transactionSync(() => {
      rows.clearSync();
      this.#notes.removeSync(table);
    });
  }

  async close(): Promise<void> {
    await this.#root.close();
    locked.set(this.#path, false);
  }

  #table(name: string): Database<string, Buffer> {
    let table = this.#tables.get(name);
    if (!table) {
      table = this.#root.openDB<string, Buffer>(`table/${name}`, {
        encoding: 'string',
        keyEncoding: 'binary',
      });
      this.#tables.set(name, table);
    }
    return table;
  }
}

/** Big-endian UTF-16 sorts as JavaScript strings do. The leading character is there because LMDB has no empty key. */
const prefixOf = (key: string): Buffer =>
  Buffer.from(`\u4141${key.slice(0, PREFIX_LENGTH)}`, 'utf16le').swap16();

const storedKeyOf = (key: string): Buffer =>
  key.length < PREFIX_LENGTH
    ? prefixOf(key)
    : Buffer.concat([prefixOf(key), createHash('sha256').update(key, 'utf16le').digest()]);

async function lock(path: string): Promise<boolean> {
  const isOpen = locked.get(path);
  if (isOpen) return false;
  locked.set(path, true);
  try {
    if (isOpen === undefined) await lockDirectory(path);
    return true;
  } catch (error) {
    locked.delete(path);
    if (error instanceof DiskError && error.code === 'EBUSY') return false;
    throw error;
  }
}
