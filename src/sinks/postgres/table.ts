/** Finds the columns of a table, makes it where there is none, and checks it against records. */

import type { Pool } from 'pg';
import { SinkError } from '../errors.ts';
import { type Column, commonType, fits, wantedTypes } from './columns.ts';
import { createTable } from './create-table.ts';
import type { Row } from './rows.ts';
import { quoted, type Target } from './statement.ts';

/** A table with this comment gets further columns as records bring them. */
const MADE_HERE = 'Made by odradek sink';

const COLUMNS = `
  SELECT a.attname AS name, format_type(a.atttypid, a.atttypmod) AS type,
    a.atthasdef OR a.attidentity <> '' AS "hasDefault",
    COALESCE(a.attnum = ANY (i.indkey), false) AS "isKey",
    a.attgenerated <> '' OR a.attidentity = 'a' AS "isGenerated",
    obj_description(a.attrelid, 'pg_class') = $2 AS "isMadeHere"
  FROM pg_attribute a LEFT JOIN pg_index i ON i.indrelid = a.attrelid AND i.indisprimary
  WHERE a.attrelid = to_regclass($1) AND a.attnum > 0 AND NOT a.attisdropped
  ORDER BY a.attnum`;

interface Found extends Column {
  readonly isGenerated: boolean;
  readonly isMadeHere: boolean | null;
}

export interface TableSettings {
  readonly schema?: string | undefined;
  readonly table?: string | undefined;
  readonly mode: 'insert' | 'upsert';
  readonly primaryKey?: readonly string[] | undefined;
  readonly columns?: readonly string[] | undefined;
}

export class Table implements Target {
  readonly table: string;
  readonly columns: readonly Column[];
  readonly primaryKey: readonly string[];
  readonly #pool: Pool;
  readonly #settings: TableSettings;
  readonly #isMadeHere: boolean;
  readonly #names: ReadonlySet<string>;

  private constructor(pool: Pool, table: string, found: readonly Found[], settings: TableSettings) {
    const { mode, columns } = settings;
    const own = found.filter(({ name }) => columns?.includes(name) ?? true);
    this.table = table;
    this.#pool = pool;
    this.#settings = settings;
    this.#isMadeHere = found.some(({ isMadeHere }) => isMadeHere);
    this.columns = own.filter(({ isGenerated }) => !isGenerated);
    this.#names = new Set(own.map(({ name }) => name));
    const keys = found.filter(({ isKey }) => isKey).map(({ name }) => name);
    this.primaryKey = mode === 'upsert' ? (settings.primaryKey ?? keys) : [];
    const missing = [...this.primaryKey, ...(columns ?? [])].find((name) => !this.#names.has(name));
    if (missing !== undefined) throw refusal(`the table ${table} has no column ${quoted(missing)}`);
    if (mode === 'upsert' && this.primaryKey.length === 0)
      throw refusal(`the table ${table} has no primary key: name the columns in primaryKey`);
  }

  /** Undefined where there is no such table. */
  static async find(pool: Pool, table: string, settings: TableSettings): Promise<Table | undefined> {
    const { rows } = await pool.query<Found>(COLUMNS, [table, MADE_HERE]);
    return rows.length === 0 ? undefined : new Table(pool, table, rows, settings);
  }

  /** Makes the table for these rows. */
  static async make(
    pool: Pool,
    table: string,
    rows: readonly Row[],
    settings: TableSettings,
  ): Promise<Table> {
    const { mode, primaryKey = [] } = settings;
    if (mode === 'upsert' && primaryKey.length === 0)
      throw refusal(`there is no table ${table}: make it, or name the columns of its key in primaryKey`);
    const wanted = wantedTypes(rows.map(({ fields }) => fields));
    const names = [...new Set([...primaryKey, ...wanted.keys()])];
    const columns = names
      .filter((name) => settings.columns?.includes(name) ?? true)
      .map((name) => `${quoted(name)} ${commonType(wanted.get(name) ?? new Set())}`);
    const key = mode === 'upsert' ? [`PRIMARY KEY (${primaryKey.map(quoted).join(', ')})`] : [];
    await createTable(pool, table, [...columns, ...key].join(', '));
    await pool.query(`COMMENT ON TABLE ${table} IS '${MADE_HERE}'`);
    const made = await Table.find(pool, table, settings);
    if (!made) throw refusal(`the table ${table} was made, but is not there`);
    return made;
  }

  /** The fields of rows that have no column, though they should be written. */
  unknownIn(rows: readonly Row[]): string[] {
    const unknown = new Set<string>();
    if (this.#settings.columns) return [];
    for (const { fields } of rows) for (const name in fields) if (!this.#names.has(name)) unknown.add(name);
    return [...unknown];
  }

  /** Adds columns for these fields, if the sink has made the table. @throws SinkError if somebody else has */
  async add(names: readonly string[], rows: readonly Row[]): Promise<void> {
    const wanted = wantedTypes(rows.map(({ fields }) => fields));
    const columns = names.map((name) => `${quoted(name)} ${commonType(wanted.get(name) ?? new Set())}`);
    const change = `ALTER TABLE ${this.table} ${columns.map((column) => `ADD COLUMN ${column}`).join(', ')}`;
    if (this.#isMadeHere) await this.#pool.query(change.replaceAll('ADD COLUMN', 'ADD COLUMN IF NOT EXISTS'));
    else
      throw refusal(
        `the table ${this.table} has no column ${columns.join(' and no ')}, which records have: ${change}, or list the fields to write in columns`,
      );
  }

  /** @throws SinkError if no value of some field could be read as its column has it */
  check(rows: readonly Row[]): void {
    const wanted = wantedTypes(rows.map(({ fields }) => fields));
    for (const { name, type } of this.columns) {
      const types = [...(wanted.get(name) ?? [])];
      if (types.length === 0 || types.some((each) => fits(each, type))) continue;
      throw refusal(`the column ${quoted(name)} of ${this.table} is ${type}, but records have ${types[0]}`);
    }
  }
}

const refusal = (message: string): SinkError => new SinkError('STORE_REFUSES', message);
