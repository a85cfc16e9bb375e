/** The records of one transaction, and the JSON that carries their rows. */

import { asError } from '../../platform/as-error.ts';
import type { RejectedRecord, SinkRecord } from '../store.ts';
import { type Row, type RowSettings, rowOf } from './rows.ts';
import { SHAPE, type Shape } from './statement.ts';
import type { Column, Table } from './table.ts';

/** PostgreSQL takes up to a gigabyte; the sink has it in its memory. */
const CHARACTERS_MAX = 4_194_304;
/** Each shape is a statement that PostgreSQL has to plan. */
const SHAPES_MAX = 64;
/** Within a transaction, each update of a row walks through all its earlier versions, so the time for one key is quadratic. */
const UPSERTS_MAX = 1_000;

export interface Batch {
  /** How many of the given records it has. */
  readonly count: number;
  readonly json: string;
  readonly shapes: readonly Shape[];
  /** The first row, which explains an error once it is the only one. */
  readonly first: Row | undefined;
  /** The next record, if it cannot be a row. */
  readonly rejected?: RejectedRecord;
  /** What the next record needs, if the table lacks columns or does not exist. */
  readonly newColumns?: readonly Column[];
}

/** Takes as many records as fit, up to one that the table cannot take as it is. */
export function batchOf(records: readonly SinkRecord[], table: Table, settings: RowSettings): Batch {
  const withDefault = table.columns.filter(({ hasDefault }) => hasDefault);
  const labels = table.columns.map(({ index }) => `,"c${index}":`);
  const countMax = settings.mode === 'upsert' ? UPSERTS_MAX : records.length;
  const numbers = new Map<string, number>();
  const shapes: Shape[] = [];
  let json = '';
  let count = 0;
  let first: Row | undefined;
  const batch = (): Batch => ({ count, json: `[${json}]`, shapes, first });
  for (const record of records) {
    if (count === countMax || json.length > CHARACTERS_MAX || shapes.length === SHAPES_MAX) break;
    let row: Row | undefined;
    try {
      row = rowOf(record, table, settings);
    } catch (error) {
      // The conversion is pure, so it would fail again.
      return { ...batch(), rejected: { source: record.source, reason: asError(error).message } };
    }
    if (row && (row.newColumns.length > 0 || table.origin === 'planned'))
      return { ...batch(), newColumns: row.newColumns };
    count++;
    if (!row) continue;
    first ??= row;
    const { action, literals, unchanged } = row;
    const omitted = [...unchanged, ...withDefault.filter(({ index }) => literals[index] === undefined)];
    const key = omitted.length === 0 ? action : action + omitted.map(({ index }) => index).join();
    if (!numbers.has(key)) {
      numbers.set(key, shapes.length);
      shapes.push({ action, columns: table.columns.filter((column) => !omitted.includes(column)) });
    }
    json += `${json && ','}{"${SHAPE}":${numbers.get(key)}`;
    for (let index = 0; index < literals.length; index++) {
      const literal = literals[index];
      if (typeof literal === 'string') json += labels[index] + JSON.stringify(literal);
    }
    json += '}';
  }
  return batch();
}
