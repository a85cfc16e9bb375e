/** Identifies how the keys of a table are written, so that a sink is told about keys of an earlier form. */

import { createHash } from 'node:crypto';
import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';
import { OUTDATED_KEY_HEADER } from '../../../values/column-headers.ts';
import type { Settings } from '../settings.ts';
import type { TableState } from '../state.ts';
import type { Table } from './row-key.ts';
import { deleteHeadersOf, hasTextKey, headerOf, keyColumnsOf } from './table-encoder.ts';

/** The types, by oid, within which a value keeps its text: the integers, and `text` and `varchar`. */
const FAMILIES: Readonly<Record<number, string>> = {
  20: 'integer',
  21: 'integer',
  23: 'integer',
  25: 'text',
  1043: 'text',
};

const columnsOf = (table: Table): Table['columns'] =>
  keyColumnsOf(table).flatMap((name) => table.columns.filter((each) => each.name === name));

const typesOf = (table: Table): unknown[] =>
  columnsOf(table).map(({ name, type, modifier }) => [name, type, modifier]);

const styleOf = ({ settings: { format, key } }: Table, { times }: Settings): unknown =>
  key ?? [format, format === 'debezium' && times];

/** This is not part of the fingerprint, because the state of an earlier release would then match no table. */
export function keyOf(table: Table, settings: Settings): NonNullable<TableState['key']> {
  const columns = columnsOf(table);
  const hasNames = !hasTextKey(table);
  const forms = columns.map(({ name, type, modifier }) => [
    hasNames && name,
    FAMILIES[type] ?? [type, modifier],
  ]);
  return {
    origin: hashOf([table.keyConstraint, columns.map(({ id }) => id), typesOf(table)]),
    form: hashOf([styleOf(table, settings), forms]),
  };
}

/** True if a row may have had another record key under the stored form. Earlier releases hashed the exact types. */
export function hasOtherForm(stored: string | undefined, table: Table, settings: Settings): boolean {
  const earlier = hashOf([styleOf(table, settings), typesOf(table)]);
  return stored !== undefined && stored !== earlier && stored !== keyOf(table, settings).form;
}

export const hashOf = (facts: readonly unknown[]): string =>
  createHash('sha256').update(JSON.stringify(facts)).digest('hex').slice(0, 16);

/** The headers of the tombstones that follow a snapshot or a TRUNCATE. `isOutdated` is `hasOutdatedKeys` of the state. */
export function sweepHeadersOf(table: Table, isOutdated: boolean): RecordHeader[] {
  return isOutdated ? [headerOf(OUTDATED_KEY_HEADER, 'true')] : deleteHeadersOf(table);
}
