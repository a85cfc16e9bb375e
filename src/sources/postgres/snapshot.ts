/**
 * Takes incremental snapshots while the stream continues. It reads a chunk of rows in primary key order, and then
 * writes a watermark to the WAL. Rows that change before the watermark arrives leave the chunk, so the remaining
 * ones are current at that point of the stream. docs/internals/sources.md has the argument.
 */

import { nodeRandom } from '../../platform/crypto/random.ts';
import type { Logger } from '../../platform/ports.ts';
import { nodeClock } from '../../platform/time/clock.ts';
import { sleep } from '../../platform/time/retry.ts';
import { nodeTimers } from '../../platform/time/timers.ts';
import { stateOf } from '../../sinks/postgres/sql-states.ts';
import { quoted } from '../../sinks/postgres/table.ts';
import type { SnapshotProgress, State } from '../state.ts';
import type { SourceContext } from '../writer.ts';
import { type CapturedTables, replicatedColumns } from './captured-tables.ts';
import { readVisibility, type Table } from './catalog.ts';
import type { Connection } from './connection.ts';
import type { LogicalMessage, RowChange, Tuple } from './pgoutput.ts';
import type { TableEncoder } from './table-encoder.ts';

const WATERMARK_PREFIX = 'odradek:watermark';
const CHUNK_CHARS_MAX = 4 * 2 ** 20;
const FIRST_CHUNK_ROWS = 500;
const STREAMED_XIDS_MAX = 100_000;
const VISIBILITY_ATTEMPTS = 10;
const VISIBILITY_RETRY_MS = 10;
const RETRY_MS = 250;
const REPORT_MS = 5_000;
const LOCK_NOT_AVAILABLE = '55P03';

export interface Chunk {
  readonly encoder: TableEncoder;
  readonly rows: Map<string, Tuple>;
  readonly watermark: string;
  /** The progress once these rows are written. */
  readonly progress: SnapshotProgress;
  readonly isLast: boolean;
}

/** PostgreSQL's text never contains a zero byte. */
const idOf = (encoder: TableEncoder, row: Tuple): string => encoder.primaryKeyOf(row).join('\0');

export class Snapshots {
  readonly #database: Connection;
  readonly #tables: CapturedTables;
  readonly #logger: Logger;
  readonly #rowsMax: number;
  /** The unfinished snapshots, with their entries in the state. */
  readonly #pending = new Map<Table, State['tables'][number]>();
  /** Streamed transactions that queries may not see yet. A chunk without them would undo their changes. */
  readonly #streamed = new Set<number>();
  /** Transactions before this one may have been streamed earlier, or have written before the table was published. */
  #barrier: bigint | undefined;
  #chunk: Chunk | undefined;
  #limit = FIRST_CHUNK_ROWS;
  #retryAtMs = 0;
  #reportedAtMs = nodeClock.monotonicMs();

  constructor(
    { logger, settings }: SourceContext,
    database: Connection,
    tables: CapturedTables,
    state: State,
  ) {
    this.#database = database;
    this.#tables = tables;
    this.#logger = logger;
    this.#rowsMax = settings.snapshotRowsMax;
    for (const table of tables.all) {
      const entry = state.tables.find(({ topic }) => topic === table.settings.topic);
      if (!entry?.snapshot) continue;
      this.#pending.set(table, entry);
      logger.info(
        { table: table.name, rows: entry.snapshot.rows },
        entry.snapshot.after ? 'Resuming a snapshot' : 'Starting a snapshot',
      );
    }
  }

  get wantsChunk(): boolean {
    return this.#pending.size > 0 && !this.#chunk && nodeClock.monotonicMs() >= this.#retryAtMs;
  }

  /** Reads the next chunk if it can. The caller must not process the stream meanwhile. */
  async readChunk(): Promise<void> {
    const [[table, entry] = []] = this.#pending;
    if (!table || !entry?.snapshot) return;
    if (!(await this.#seesStream())) return this.#postpone(table, 'older transactions to end');
    try {
      // The lock keeps the columns as they are between reading the catalog and the rows.
      await this.#database.rows(`BEGIN; LOCK ${relationOf(table)} IN ACCESS SHARE MODE NOWAIT`);
      const chunk = await this.#select(table, entry.snapshot);
      await this.#database.rows(
        `SELECT pg_logical_emit_message(true, '${WATERMARK_PREFIX}', '${chunk.watermark}'::text); COMMIT`,
      );
      this.#chunk = chunk;
    } catch (error) {
      if (stateOf(error) !== LOCK_NOT_AVAILABLE) throw error;
      await this.#database.rows('ROLLBACK');
      this.#postpone(table, 'a lock on the table');
    }
  }

  async #seesStream(): Promise<boolean> {
    this.#barrier ??= BigInt(await this.#database.text('SELECT pg_current_xact_id()'));
    for (let attempt = 0; attempt < VISIBILITY_ATTEMPTS; attempt++) {
      const visible = await readVisibility(this.#database);
      for (const xid of this.#streamed) if (visible.includes(xid)) this.#streamed.delete(xid);
      if (visible.xmin < this.#barrier) return false;
      if (this.#streamed.size === 0) return true;
      await sleep(nodeTimers, VISIBILITY_RETRY_MS);
    }
    return false;
  }

  async #select(table: Table, progress: SnapshotProgress): Promise<Chunk> {
    const columns = replicatedColumns(await this.#tables.verify(table));
    const encoder = await this.#tables.newEncoder(table, columns);
    const key = table.primaryKey.map(quoted);
    const from = `FROM ${relationOf(table)}`;
    const highest = `SELECT ${key} ${from} ORDER BY ${key.map((column) => `${column} DESC`)} LIMIT 1`;
    const { after, upTo = (await this.#database.rows(highest))[0]?.map(String) } = progress;
    const bound = (first: number): string => `(${key.map((_, at) => `$${first + at}`)})`;
    const range = `(${key}) <= ${bound(1)}${after ? ` AND (${key}) > ${bound(key.length + 1)}` : ''}`;
    const list = columns.map(({ name }) => (table.settings.exclude.includes(name) ? 'NULL' : quoted(name)));
    const limit = Math.min(this.#limit, this.#rowsMax);
    const rows = new Map<string, Tuple>();
    let last: Tuple = [];
    let chars = 0;
    if (upTo)
      await this.#database.each(
        `SELECT ${list} ${from} WHERE ${range} ORDER BY ${key} LIMIT ${limit}`,
        [...upTo, ...(after ?? [])],
        (row) => {
          if (chars > CHUNK_CHARS_MAX) return;
          for (const text of row) chars += 8 + (text?.length ?? 0);
          rows.set(idOf(encoder, row), row);
          last = row;
        },
      );
    const isLast = rows.size < limit && chars <= CHUNK_CHARS_MAX;
    this.#limit = isLast ? FIRST_CHUNK_ROWS : Math.ceil((rows.size * CHUNK_CHARS_MAX) / chars);
    return {
      encoder,
      rows,
      watermark: Buffer.from(nodeRandom.bytes(16)).toString('hex'),
      progress: {
        ...progress,
        rows: progress.rows + rows.size,
        after: rows.size > 0 ? encoder.primaryKeyOf(last) : after,
        upTo,
      },
      isLast,
    };
  }

  onChange(encoder: TableEncoder, { before, after }: RowChange, xid: number): void {
    if (!this.#pending.has(encoder.table)) return;
    if (this.#streamed.add(xid).size > STREAMED_XIDS_MAX) {
      this.#streamed.clear();
      this.#barrier = undefined;
    }
    if (this.#chunk?.encoder.table !== encoder.table) return;
    const { rows } = this.#chunk;
    const read = rows.get(idOf(encoder, before ?? after ?? []));
    for (const row of [before, after]) if (row) rows.delete(idOf(encoder, row));
    // A change from before a migration does not replace the row as it is now.
    if (encoder.layout !== this.#chunk.encoder.layout) this.#chunk = undefined;
    // Nor does an update with placeholders, whose TOAST values only the chunk has.
    else if (read && after?.includes(undefined))
      rows.set(
        idOf(encoder, after),
        after.map((text, at) => (text === undefined ? read[at] : text)),
      );
  }

  /** Discards the chunk of a table, so that it is read again. */
  invalidate(table: Table): void {
    if (this.#chunk?.encoder.table === table) this.#chunk = undefined;
  }

  /** Returns the chunk whose watermark this is. The caller must write it, and then call `advance`. */
  chunkAt({ prefix, content }: LogicalMessage): Chunk | undefined {
    return prefix === WATERMARK_PREFIX && content.toString() === this.#chunk?.watermark
      ? this.#chunk
      : undefined;
  }

  advance({ encoder: { table }, progress }: Chunk): void {
    const entry = this.#pending.get(table);
    if (entry) entry.snapshot = progress;
    this.#chunk = undefined;
    const estimatedRows = table.parts.reduce((sum, { rows }) => sum + rows, 0) || undefined;
    this.#report({ table: table.name, rows: progress.rows, estimatedRows }, 'Snapshot in progress');
  }

  finish(table: Table): void {
    const entry = this.#pending.get(table);
    if (entry) entry.snapshot = undefined;
    this.#pending.delete(table);
  }

  #postpone({ name }: Table, what: string): void {
    this.#retryAtMs = nodeClock.monotonicMs() + RETRY_MS;
    this.#report({ table: name }, `The snapshot is waiting for ${what}; see pg_stat_activity`);
  }

  #report(fields: object, message: string): void {
    if (nodeClock.monotonicMs() < this.#reportedAtMs + REPORT_MS) return;
    this.#reportedAtMs = nodeClock.monotonicMs();
    this.#logger.info(fields, message);
  }
}

/** The stream includes partitions, but not tables that inherit. */
const relationOf = ({ name, isPartitioned }: Table): string => (isPartitioned ? name : `ONLY ${name}`);
