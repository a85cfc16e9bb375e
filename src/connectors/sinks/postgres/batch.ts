/** Groups records into the batch for one PostgreSQL transaction, and serializes their rows as JSON. */

import { asError } from '../../../core/platform/as-error.ts';
import { shortened } from '../../runtime/records.ts';
import type { RejectedRecord, SinkRecord } from '../store.ts';
import { keyHashOf, type Layout, newerLayoutOf } from './copies.ts';
import { hasSourceHeaders, type RowSettings, rowOf } from './rows.ts';
import { isPartial } from './source-rows.ts';
import { type Deferral, SHAPE, type Shape } from './statement.ts';
import type { Column, Row, Table } from './table.ts';

/** Limits the JSON of a batch to save memory in the sink. PostgreSQL would accept up to 1 GB. */
const CHARACTERS_MAX = 4_194_304;
/**
 * The maximum number of distinct row shapes (an action and a set of columns) in a batch. Each shape needs its
 * own SQL statement, which PostgreSQL has to plan.
 */
const SHAPES_MAX = 64;
/**
 * The maximum number of upserts per transaction. Within a transaction, each update of a row scans all its
 * earlier versions, so repeated updates of one key take quadratic time.
 */
const UPSERTS_MAX = 1_000;

// biome-ignore lint/suspicious/noControlCharactersInRegex: JSON escapes them
const NEEDS_ESCAPES = /["\\\0-\x1f]/;

export interface Batch {
  /** The number of input records that the batch covers. */
  readonly count: number;
  readonly json: string;
  /** The record of each row in `json`. */
  readonly records: readonly SinkRecord[];
  readonly shapes: readonly Shape[];
  /** The first row, used to diagnose an error once the batch has been narrowed to one record. */
  readonly first: Row | undefined;
  /** The first record after the batch, if the batch ended because that record cannot be converted to a row. */
  readonly rejected?: RejectedRecord;
  /** The columns to create, if the batch ended because the next record requires new columns or a new table. */
  readonly newColumns?: readonly Column[];
  /** The columns to follow, if the batch ended because the next record has newer ones than the table. */
  readonly layout?: Layout;
}

const DEFERRED: Row = { action: 'defer', literals: [], unchanged: [], newColumns: [] };

/** True if the record may wait in `odradek_deferred`. */
export const isDeferrable = (record: SinkRecord, settings: RowSettings): boolean =>
  record.source.key !== null &&
  (settings.mode === 'copy' ||
    (settings.mode === 'upsert' && (settings.keyColumn !== undefined || hasSourceHeaders(record, settings))));

/**
 * Builds a batch from the leading records. It stops at a size limit, or before a record that is invalid or
 * requires a table change.
 */
export function batchOf(
  records: readonly SinkRecord[],
  table: Table,
  settings: RowSettings,
  deferral?: Deferral,
): Batch {
  const labels = table.columns.map(({ index }) => `,"c${index}":`);
  const countMax = settings.mode === 'insert' ? records.length : UPSERTS_MAX;
  const shapes = new Shapes(table);
  const texts: string[] = [];
  const written: SinkRecord[] = [];
  let characters = 0;
  let count = 0;
  let first: Row | undefined;
  const batch = (): Batch => ({
    count,
    json: `[${texts.join()}]`,
    records: written,
    shapes: shapes.all,
    first,
  });
  for (const record of records) {
    if (count === countMax || characters > CHARACTERS_MAX || shapes.all.length === SHAPES_MAX) break;
    let row: Row | undefined;
    let reason = 'the table lacks a column';
    const isRetry = deferral?.stage === 'retry';
    try {
      const layout = !isRetry && newerLayoutOf(record, table, settings);
      if (layout) return { ...batch(), layout };
      row = rowOf(record, table, settings);
    } catch (error) {
      reason = asError(error).message;
      const defers =
        isRetry ||
        (deferral?.stage === 'defer' && settings.mode === 'copy' && isDeferrable(record, settings));
      // The conversion is deterministic, so reject the record instead of retrying.
      if (!defers) return { ...batch(), rejected: { source: record.source, reason } };
      row = DEFERRED;
    }
    if (row && (row.newColumns.length > 0 || table.origin === 'planned')) {
      if (!isRetry) return { ...batch(), newColumns: row.newColumns };
      row = DEFERRED;
    }
    count++;
    if (!row) continue;
    first ??= row;
    const more = deferral
      ? deferralFieldsOf(record, deferral, settings, count - 1, row === DEFERRED && reason)
      : '';
    const text = jsonOf(row, shapes.numberOf(row), labels, more);
    texts.push(text);
    written.push(record);
    characters += text.length;
  }
  return batch();
}

/** Returns the fields that `Deferral` describes, each after a comma. */
function deferralFieldsOf(
  record: SinkRecord,
  { stage, ids }: Deferral,
  settings: RowSettings,
  at: number,
  reason: string | false,
): string {
  const { key, value, offset, headers } = record.source;
  if (!key) return '';
  const base64Of = (bytes: Uint8Array | null): string | null =>
    bytes && Buffer.from(bytes).toString('base64');
  const stored = stage === 'defer' && isDeferrable(record, settings);
  const fields = {
    d_hash: keyHashOf(key),
    d_partial: isPartial(record),
    d_id: ids?.[at],
    // The round trip through bytes replaces half a surrogate pair, which truncation can leave.
    d_reason: reason ? Buffer.from(shortened(reason)).toString() : undefined,
    ...(stored && {
      d_offset: offset,
      d_key: base64Of(key),
      d_value: base64Of(value),
      d_headers: headers
        .filter((each) => /^odradek\.[\w.]+$/.test(each.key))
        .map((each) => [each.key, base64Of(each.value)]),
    }),
  };
  return `,${JSON.stringify(fields).slice(1, -1)}`;
}

/**
 * Serializes a row as JSON. The final `join` makes V8 flatten the string. Concatenation alone would keep all
 * its parts alive, which doubles the garbage collection time.
 */
function jsonOf({ literals }: Row, shape: number, labels: readonly string[], more: string): string {
  let text = `{"${SHAPE}":${shape}${more}`;
  for (let index = 0; index < literals.length; index++) {
    const literal = literals[index];
    if (typeof literal !== 'string') continue;
    text += labels[index] + (NEEDS_ESCAPES.test(literal) ? JSON.stringify(literal) : `"${literal}"`);
  }
  return [text, '}'].join('');
}

class Shapes {
  readonly all: Shape[] = [];
  readonly #numbers = new Map<string, number>();
  readonly #columns: readonly Column[];
  readonly #withDefault: readonly Column[];

  constructor({ columns }: Table) {
    this.#columns = columns;
    this.#withDefault = columns.filter(({ hasDefault }) => hasDefault);
  }

  /**
   * Returns the index of the row's shape (its action and set of columns), adding the shape if it is new. A
   * column with a default is omitted if the record lacks it, so that the default applies.
   */
  numberOf({ action, literals, unchanged, isExact = false }: Row): number {
    let key = isExact ? `${action}!` : action;
    for (const { index } of this.#withDefault) if (literals[index] === undefined) key += `,${index}`;
    for (const { index } of unchanged) key += `,${index}`;
    const known = this.#numbers.get(key);
    if (known !== undefined) return known;
    const isOmitted = (column: Column): boolean =>
      unchanged.includes(column) || (column.hasDefault && literals[column.index] === undefined);
    this.#numbers.set(key, this.all.length);
    return (
      this.all.push({ action, isExact, columns: this.#columns.filter((column) => !isOmitted(column)) }) - 1
    );
  }
}
