import * as z from 'zod';
import { text } from '../../../client/node.ts';
import { ValueError } from '../../../values/errors.ts';
import { printJson } from '../../../values/json.ts';
import type { Value } from '../../../values/value.ts';
import { ClientFactory, loadPg } from '../../postgres/client-factory.ts';
import { Database } from '../../postgres/database.ts';
import { passwordKeys } from '../../postgres/password.ts';
import { SinkError } from '../errors.ts';
import { kindOf } from '../kind.ts';
import { STORE_WAIT_MS } from '../pauses.ts';
import { isSourceDelete, streamKeyOf } from '../source-keys.ts';
import type { SinkRecord, SinkValue } from '../store.ts';
import { RecordFields, VALUE_COLUMN } from './fields.ts';
import { isTombstone } from './rows.ts';
import { sourceRowOf } from './source-rows.ts';
import { PostgresStore, rethrowClassified } from './store.ts';
import { exactNameFault, identifierFault, type TableSettings } from './table.ts';

const nameWithout = (faultOf: (name: string) => string | undefined) =>
  z.string().superRefine((given, context) => {
    const message = faultOf(given);
    if (message) context.addIssue({ code: 'custom', message });
  });
const name = nameWithout(identifierFault);
const names = z.array(nameWithout(exactNameFault)).min(1);

const keys = {
  url: z.string().min(1).describe('The database: `postgres://user:password@host:5432/name?sslmode=require`'),
  ...passwordKeys,
  table: name.optional().describe('The table to write to; defaults to the topic name'),
  schema: name
    .optional()
    .describe('The schema of the table; defaults to the first schema in the search path'),
  mode: z
    .enum(['insert', 'upsert', 'copy'])
    .default('insert')
    .describe(
      '`insert`: each record is a row, and tombstones are skipped; `upsert`: each key is a row, which a tombstone deletes; `copy`: the table equals that of a PostgreSQL source, and follows its migrations. The edition requires this key',
    ),
  primaryKey: names
    .optional()
    .describe('For `upsert`: the columns that identify a row; defaults to the primary key of the table'),
  keyColumn: nameWithout(exactNameFault)
    .optional()
    .describe(
      'For `upsert`: a text column that stores the record key, so that a tombstone finds its row whatever the primary key is',
    ),
  columns: names.optional().describe('The fields to write; defaults to all fields'),
  onLostRecords: z
    .enum(['keep', 'rebuild'])
    .default('keep')
    .describe(
      'For `upsert` and `copy`, if a restore or a forced promotion has lost records that the table has: `rebuild` deletes all rows of the table and copies the topic again, and `keep` only warns',
    ),
  valueTypes: z
    .enum(['auto', 'logical', 'legacy'])
    .default('auto')
    .describe(
      'The form of Avro and Protobuf within JSON columns; `auto` is `legacy` only in columns that lack the comment `valueTypes: logical` in a table that the sink created',
    ),
};

/** The PostgreSQL sink. It commits rows and their offsets in the same transaction. */
export const postgres = kindOf({
  keys,
  acceptsPartialRows: true,
  async open(settings, logger, meter) {
    const { mode, unwrap, primaryKey, values } = settings;
    if (mode === 'copy' && (unwrap || primaryKey || values !== 'json'))
      throw new SinkError(
        'INVALID_CONFIG',
        'mode: copy reads the headers of the source; remove unwrap, primaryKey and values',
      );
    if (settings.keyColumn !== undefined && mode !== 'upsert')
      throw new SinkError('INVALID_CONFIG', 'keyColumn requires mode: upsert');
    if (settings.onLostRecords === 'rebuild' && mode === 'insert')
      throw new SinkError('INVALID_CONFIG', 'onLostRecords: rebuild requires mode: upsert or mode: copy');
    const { default: pg } = await loadPg();
    const lockTimeoutMs = settings.onFailure === 'pause' ? STORE_WAIT_MS : undefined;
    const database = new Database(new ClientFactory(pg.Client, settings), logger, lockTimeoutMs);
    const store = new PostgresStore(database, settings, logger, meter);
    try {
      await store.open();
      return store;
    } catch (error) {
      await store.close();
      return rethrowClassified(error);
    }
  },
  preview: (settings, records) => records.map((record) => previewLine(record, settings)).join(''),
});

/**
 * Formats a record for `--dry-run`. A dry run does not connect to the database, so the table's columns are
 * not checked.
 */
function previewLine(record: SinkRecord, settings: TableSettings): string {
  const { mode, primaryKey = [], columns, table = record.topic } = settings;
  const isDeleted = isTombstone(record);
  if (isDeleted && mode === 'insert') return '';
  const row = new Map<string, Value>();
  if (mode === 'copy') {
    if (isDeleted || isSourceDelete(record)) return `${table}: delete ${text(record.source.key)}\n`;
    const fields = sourceRowOf(record, false);
    if (!fields)
      return `${record.topic}-${record.partition} at offset ${record.offset} would be deferred: it does not describe its columns\n`;
    for (const [name, { value }] of fields) if (columns?.includes(name) ?? true) row.set(name, value);
    return `${table}: ${printJson(row, { numbers: 'bare' })}\n`;
  }
  if (settings.keyColumn !== undefined && record.source.key) {
    row.set(settings.keyColumn, Buffer.from(record.source.key).toString());
    if (isDeleted) return `${table}: delete ${printJson(row)}\n`;
  }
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
      add((isDeleted && streamKeyOf(record, primaryKey)) || record.typedKey(), primaryKey[0] ?? 'key');
  } catch (error) {
    if (!(error instanceof ValueError)) throw error;
    return `${record.topic}-${record.partition} at offset ${record.offset} would be rejected: ${error.message}\n`;
  }
  return `${table}: ${isDeleted ? 'delete ' : ''}${printJson(row, { numbers: 'bare' })}\n`;
}
