/** Reads a bounded number of rows and bytes from a table: the next chunk of a snapshot, or rows by their keys. */

import { nodeClock } from '../../../core/platform/time/clock.ts';
import { quoted } from '../../postgres/database.ts';
import { stringOf } from '../../postgres/names.ts';
import type { SnapshotProgress } from '../state.ts';
import { idOf } from './captured-table.ts';
import type { Connection } from './connection.ts';
import { KeyConditions } from './key-conditions.ts';
import type { Tuple } from './pgoutput.ts';
import { isUnindexed, type Table } from './row-key.ts';
import { NULL_KEY, type TableEncoder } from './table-encoder.ts';

const CHARS_MIN = 64 * 2 ** 10;
const CHARS_MAX = 4 * 2 ** 20;
const FIRST_CHARS = 2 ** 20;
/** A query holds a lock that a migration must wait for, so over a slow link it reads less. */
const QUERY_MS = 1_000;
export const FIRST_CHUNK_ROWS = 500;
const ROWS_PER_PAGE = 50;
/** `bytea`, `text`, `char` and `varchar`, whose length PostgreSQL knows without reading the value. */
const STRING_TYPES = [17, 25, 1042, 1043];
/** The assumed ratio of a value's text to its stored size, which may be compressed. */
const EXPANSION = 4;

export interface Rows {
  /** By the id of their key. */
  readonly rows: Map<string, Tuple>;
  /** The number of rows that were read, of which several may have one key. */
  readonly count: number;
  /** The number of such rows that fit into one query. */
  readonly nextLimit: number;
}

export interface Chunk extends Rows {
  /** The progress once these rows are written. */
  readonly progress: SnapshotProgress;
  readonly isLast: boolean;
}

/** The stream includes partitions, but not tables that inherit. */
export const relationOf = ({ name, isPartitioned }: Table): string => (isPartitioned ? name : `ONLY ${name}`);

/**
 * The path under which values are printed. Those of `regclass` and similar types omit the schemas in it, so topics
 * depend on it. Other roles may own objects in these schemas, so no statement may be parsed under it.
 */
export const searchPathOf = (tables: readonly Table[]): string =>
  ['pg_catalog', ...new Set(tables.flatMap(({ operatorSchemas }) => operatorSchemas))].join();

export class ChunkReader {
  readonly #database: Connection;
  readonly #searchPath: () => string;
  #chars = FIRST_CHARS;

  /** A read leaves `searchPath` in effect for the rest of its transaction. */
  constructor(database: Connection, searchPath: () => string) {
    this.#searchPath = searchPath;
    this.#database = database;
  }

  next(encoder: TableEncoder, progress: SnapshotProgress, limit: number): Promise<Chunk> {
    return isUnindexed(encoder.table)
      ? this.#byPage(encoder, progress, limit)
      : this.#byKey(encoder, progress, limit);
  }

  async #byKey(encoder: TableEncoder, progress: SnapshotProgress, limit: number): Promise<Chunk> {
    const { table } = encoder;
    const key = table.primaryKey.map(quoted);
    const highest = `SELECT ${key} FROM ${relationOf(table)} ORDER BY ${key.map((column) => `${column} DESC`)} LIMIT 1`;
    const { after, upTo = (await this.#database.rows(highest))[0]?.map(String) } = progress;
    if (!upTo) return { rows: new Map(), count: 0, nextLimit: limit, progress, isLast: true };
    const conditions = new KeyConditions(table);
    const ranges = (after ? conditions.after(1) : ['true']).map(
      (range) => `${conditions.upTo(0)} AND ${range}`,
    );
    const { last, ...read } = await this.#select(encoder, key, ranges, [...upTo, ...(after ?? [])], limit);
    return {
      ...read,
      progress: { ...progress, rows: progress.rows + read.count, after: last ?? after, upTo },
      isLast: !last || idOf(last) === idOf(upTo),
    };
  }

  /** An update that moves a row to an earlier page has the whole row, because such a table logs whole rows. */
  async #byPage(encoder: TableEncoder, progress: SnapshotProgress, limit: number): Promise<Chunk> {
    const oids = encoder.table.parts.map(({ oid }) => oid);
    const size =
      "SELECT max(pg_relation_size(id)) / current_setting('block_size')::int FROM unnest($1::oid[]) id";
    const { after = ['(0,0)', '0'], upTo = [await this.#database.text(size, [oids])] } = progress;
    const end =
      Number.parseInt(after[0]?.slice(1) ?? '', 10) + 1 + Math.ceil(limit / ROWS_PER_PAGE / oids.length);
    const range = 'ctid >= $1::tid AND (ctid, tableoid) > ($1::tid, $2::oid) AND ctid < $3::tid';
    const { last, ...read } = await this.#select(
      encoder,
      ['ctid', 'tableoid'],
      [range],
      [...after, `(${end},0)`],
      limit,
    );
    return {
      ...read,
      progress: { ...progress, rows: progress.rows + read.count, after: last ?? [`(${end},0)`, '0'], upTo },
      isLast: !last && end >= Number(upTo[0]),
    };
  }

  /** Returns some of the rows that have these keys, and none only if there are none. */
  async withKeys(encoder: TableEncoder, keys: readonly string[][], limit: number): Promise<Rows> {
    const key = encoder.table.primaryKey.map(quoted);
    // Not every type has an equality operator, so an unindexed key is compared as text.
    const read = isUnindexed(encoder.table)
      ? await this.#select(
          encoder,
          ['ctid'],
          [`concat_ws(chr(1), ${key}) = ANY($1)`],
          [keys.map((parts) => parts.filter((part) => part !== NULL_KEY).join('\x01'))],
          limit,
        )
      : await this.#select(
          encoder,
          key,
          [new KeyConditions(encoder.table).oneOf(keys.length)],
          keys.flat(),
          limit,
        );
    const wanted = new Set(keys.map(idOf));
    for (const id of read.rows.keys()) if (!wanted.has(id)) read.rows.delete(id);
    return read;
  }

  /** Reads the rows that meet one of the disjoint `conditions`. `last` has the values of `order` in the last row. */
  async #select(
    encoder: TableEncoder,
    order: readonly string[],
    conditions: readonly string[],
    values: unknown[],
    limit: number,
  ): Promise<Rows & { readonly last: string[] | undefined }> {
    const width = encoder.columns.length;
    const budget = this.#chars;
    const rows = new Map<string, Tuple>();
    const startMs = nodeClock.monotonicMs();
    let [count, chars] = [0, 0];
    let last: Tuple | undefined;
    // The subquery runs once, after all names are resolved and before the first row is read.
    const printing = `(SELECT set_config('search_path', ${stringOf(this.#searchPath())}, true)) IS NOT NULL`;
    const filters = conditions.map((condition) => `${printing} AND ${condition}`);
    await this.#database.each(queryOf(encoder, order, filters, limit, budget), values, (row) => {
      // The server's estimate of the size can be too low.
      if (chars > 2 * CHARS_MAX) return;
      for (const text of row) chars += 8 + (text?.length ?? 0);
      rows.set(idOf(encoder.primaryKeyOf(row)), row);
      count++;
      last = row;
    });
    const elapsedMs = nodeClock.monotonicMs() - startMs;
    this.#chars =
      elapsedMs > QUERY_MS
        ? Math.max(CHARS_MIN, Math.min(budget, Math.floor((chars * QUERY_MS) / elapsedMs)))
        : Math.min(CHARS_MAX, 2 * budget);
    const nextLimit = count > 0 ? Math.ceil((count * this.#chars) / chars) : limit;
    const position = (row: Tuple): string[] =>
      row.length > width ? row.slice(width).map(String) : encoder.primaryKeyOf(row);
    return { rows, count, nextLimit, last: last && position(last) };
  }
}

/** Selects the encoder's columns, followed by those of `order` if they are system columns. */
function queryOf(
  encoder: TableEncoder,
  order: readonly string[],
  conditions: readonly string[],
  limit: number,
  chars: number,
): string {
  const { table, included } = encoder;
  const system = isUnindexed(table) ? order : [];
  const list = [
    ...encoder.columns.map(({ name }) => (included.includes(name) ? quoted(name) : 'NULL')),
    ...system,
  ];
  const columns = [...included.map(quoted), ...system];
  const first = `ORDER BY ${order} LIMIT ${limit}`;
  const scans = conditions.map((condition) => `FROM ${relationOf(table)} WHERE ${condition} ${first}`);
  const rest =
    scans.length === 1
      ? scans[0]
      : `FROM (${scans.map((scan) => `(SELECT ${columns} ${scan})`).join(' UNION ALL ')}) ranges ${first}`;
  const sizes = table.captured
    .filter(({ name, isToastable }) => isToastable && included.includes(name))
    .map(({ name, type }) =>
      STRING_TYPES.includes(type)
        ? `octet_length(${quoted(name)})`
        : `${EXPANSION}::int8 * pg_column_size(${quoted(name)})`,
    );
  if (sizes.length === 0 || !table.parts.some(({ hasToast }) => hasToast)) return `SELECT ${list} ${rest}`;
  // The server stops at the budget, because the rows after it would cross the network only to be discarded.
  const size = sizes.map((each) => `coalesce(${each}, 0)::int8`).join('+');
  return `SELECT ${list} FROM (
    SELECT *, sum(${size}) OVER (ORDER BY ${order} ROWS UNBOUNDED PRECEDING) - (${size}) AS "odradek offset"
    FROM (SELECT ${columns} ${rest}) limited) summed
  WHERE "odradek offset" < ${chars} ORDER BY ${order}`;
}
