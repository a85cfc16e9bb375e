/** A table as the sink sees it, and the names that PostgreSQL can give to its columns. */

import type { ColumnType } from './column-types.ts';
import { isStorable, NAME_BYTES_MAX } from './literals.ts';

export interface TableSettings {
  readonly schema?: string | undefined;
  readonly table?: string | undefined;
  readonly mode: 'insert' | 'upsert';
  readonly primaryKey?: readonly string[] | undefined;
  readonly columns?: readonly string[] | undefined;
  readonly valueTypes: 'auto' | 'logical' | 'legacy';
}

export interface Column {
  readonly name: string;
  /** Its place in `Table.columns`. */
  readonly index: number;
  readonly type: ColumnType;
  /** The type in SQL, with its modifier or domain: `character varying(20)`. */
  readonly declared: string;
  /** PostgreSQL supplies a value if a record has none. */
  readonly hasDefault: boolean;
  /** A JSON column that takes nested values in the form of earlier releases. */
  readonly isLegacy?: boolean;
  /** `GENERATED ALWAYS`, as an identity or from an expression. */
  readonly generated?: 'identity' | 'expression' | undefined;
}

export interface Table {
  /** Quoted, with its schema. */
  readonly name: string;
  /** Only those that the setting `columns` gives to the sink. */
  readonly columns: readonly Column[];
  readonly byName: ReadonlyMap<string, Column>;
  /** Empty in `mode: insert`. */
  readonly primaryKey: readonly string[];
  /** `planned` does not exist yet. The sink adds columns to all but `foreign` tables. */
  readonly origin: 'planned' | 'sink' | 'foreign';
  /** Includes those of foreign keys. */
  readonly hasTriggers: boolean;
  /** Changes with every change of the columns. */
  readonly fingerprint: string;
}

export const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`;

const SYSTEM_COLUMNS = ['tableoid', 'xmin', 'cmin', 'xmax', 'cmax', 'ctid'];

/** Says why PostgreSQL would reject or change this identifier. */
export function identifierFault(name: string): string | undefined {
  if (name === '' || !isStorable(name)) return 'PostgreSQL does not allow this name';
  if (Buffer.byteLength(name) > NAME_BYTES_MAX)
    return `PostgreSQL would truncate this name to ${NAME_BYTES_MAX} bytes`;
  return undefined;
}

export const columnNameFault = (name: string): string | undefined =>
  SYSTEM_COLUMNS.includes(name) ? 'PostgreSQL reserves this name for a system column' : identifierFault(name);
