/**
 * Formats a record for `--dry-run`. A dry run does not connect to the database, so the table's columns are
 * not checked.
 */

import { ValueError } from '../../values/errors.ts';
import { printJson } from '../../values/json.ts';
import type { Value } from '../../values/value.ts';
import type { SinkRecord, SinkValue } from '../store.ts';
import { RecordFields, VALUE_COLUMN } from './fields.ts';
import { isTombstone } from './rows.ts';
import type { TableSettings } from './table.ts';

export function previewLine(record: SinkRecord, settings: TableSettings): string {
  const { mode, primaryKey = [], columns, table = record.topic } = settings;
  const isDeleted = isTombstone(record);
  if (isDeleted && mode === 'insert') return '';
  const row = new Map<string, Value>();
  const add = (given: SinkValue | null, scalarName: string): void => {
    const fields = given && new RecordFields(given, scalarName);
    for (const [field, value] of fields?.values ?? []) {
      const names = fields?.columnNames(field) ?? [];
      const configured = names.find((name) => primaryKey.includes(name) || columns?.includes(name));
      const name = configured ?? (columns ? undefined : names.at(-1));
      if (name !== undefined && (row.get(name) ?? null) === null) row.set(name, value);
    }
  };
  if (!isDeleted) add(record.typedValue, VALUE_COLUMN);
  try {
    if (mode === 'upsert' && (isDeleted || primaryKey.some((name) => (row.get(name) ?? null) === null)))
      add(record.typedKey(), primaryKey[0] ?? 'key');
  } catch (error) {
    if (!(error instanceof ValueError)) throw error;
    return `${record.topic}-${record.partition} at offset ${record.offset} would be rejected: ${error.message}\n`;
  }
  return `${table}: ${isDeleted ? 'delete ' : ''}${printJson(row, { numbers: 'bare' })}\n`;
}
