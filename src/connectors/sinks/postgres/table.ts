/** The sink's model of a table and its rows, and validation of column names. */

import type { TypeOperators } from '../../postgres/names.ts';
import type { ColumnType } from './column-types.ts';
import { isStorable, NAME_BYTES_MAX } from './literals.ts';

export interface TableSettings {
  readonly schema?: string | undefined;
  readonly table?: string | undefined;
  readonly mode: 'insert' | 'upsert' | 'copy';
  readonly primaryKey?: readonly string[] | undefined;
  readonly keyColumn?: string | undefined;
  readonly columns?: readonly string[] | undefined;
  readonly onLostRecords?: 'keep' | 'rebuild' | undefined;
  readonly valueTypes: 'auto' | 'logical' | 'legacy';
}

export interface Column {
  readonly name: string;
  /** The index of this column in `Table.columns`. */
  readonly index: number;
  readonly type: ColumnType;
  /** The type in SQL, with its modifier or domain: `character varying(20)`. */
  readonly declared: string;
  /** Present if the built-in operators do not compare its values. */
  readonly operators?: TypeOperators | null;
  /**
   * True if the column has a default or is an identity column, so that PostgreSQL supplies a value if a
   * record has none.
   */
  readonly hasDefault: boolean;
  /** True for a JSON column that stores nested values in the representation of earlier releases. */
  readonly isLegacy?: boolean;
  /** True if two values can be equal although their texts differ, as with `citext`, or 1.0 and 1.00. */
  readonly isLoose?: boolean;
  /** True for a column of the primary key in which NULL still identifies one row. */
  readonly takesNullKey?: boolean;
  /** For a `GENERATED ALWAYS` column, whether it is an identity column or is computed from an expression. */
  readonly generated?: 'identity' | 'expression' | undefined;
}

/** What the sink has stored about a table that follows the source's columns. */
export interface CopyState {
  readonly comment: string;
  /** The version of the newest description that the table has taken. */
  readonly version: number;
  /** The name of the index on the source's primary key. */
  readonly index: string | undefined;
}

export interface Table {
  /** It is 0 for a table that does not exist yet. */
  readonly oid: number;
  readonly copy?: CopyState | undefined;
  /** The quoted table name, qualified with the schema if one is configured. */
  readonly name: string;
  /** The columns to write. If the `columns` setting is present, only those and the primary key. */
  readonly columns: readonly Column[];
  readonly byName: ReadonlyMap<string, Column>;
  /** The names of the columns that identify a row for upserts. The list is empty in `mode: insert`. */
  readonly primaryKey: readonly string[];
  /** The column that holds the record key, by which a tombstone finds its row. */
  readonly keyColumn?: string | undefined;
  /**
   * The origin of the table. A `planned` table does not exist yet. A `sink` table was created by the sink,
   * which may add columns. A `foreign` table gets no columns from the values of records.
   */
  readonly origin: 'planned' | 'sink' | 'foreign';
  /** True if the table has triggers, including the internal ones of foreign keys. */
  readonly hasTriggers: boolean;
  /** True if the table has a trigger of the user's, or a foreign key refers to it. */
  readonly hasDependents: boolean;
  /** A hash of the column definitions, used to detect changes to the table. */
  readonly fingerprint: string;
}

export interface Row {
  /**
   * The operation to apply. `write` inserts or upserts the row. If the table has no row with this key,
   * `delete` does nothing, whereas `update` and `delete-existing` reject the record. `defer` stands for a record
   * that cannot be converted yet.
   */
  readonly action: 'write' | 'update' | 'delete' | 'delete-existing' | 'defer';
  /** True if the row has another record key than a row whose primary key is equal but has another text. */
  readonly isExact?: boolean;
  /**
   * The row's values as PostgreSQL literals, indexed by column. Null is SQL NULL, and undefined means that
   * the record lacks the field.
   */
  readonly literals: readonly (string | null | undefined)[];
  /** Columns that an `update` leaves as they are. */
  readonly unchanged: readonly Column[];
  /** Columns that must be added to the table before this row can be written. */
  readonly newColumns: readonly Column[];
}

const SYSTEM_COLUMNS = ['tableoid', 'xmin', 'cmin', 'xmax', 'cmax', 'ctid'];

/** Returns the reason why PostgreSQL would reject an identifier, or undefined if it is valid. */
export const identifierFault = (name: string): string | undefined =>
  name === '' || !isStorable(name) ? 'PostgreSQL does not allow this name' : undefined;

/** Also rejects a name that PostgreSQL would truncate, because the sink matches fields to columns by name. */
export const exactNameFault = (name: string): string | undefined =>
  identifierFault(name) ??
  (Buffer.byteLength(name) > NAME_BYTES_MAX
    ? `PostgreSQL would truncate this name to ${NAME_BYTES_MAX} bytes`
    : undefined);

export const columnNameFault = (name: string): string | undefined =>
  SYSTEM_COLUMNS.includes(name) ? 'PostgreSQL reserves this name for a system column' : exactNameFault(name);
