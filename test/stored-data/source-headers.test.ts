/** Topics keep the headers of a PostgreSQL source, and its state keeps the form of its keys. */

import { expect, test } from 'vitest';
import { sourceRowOf } from '../../src/connectors/sinks/postgres/source-rows.ts';
import { hasOtherForm, keyOf, sweepHeadersOf } from '../../src/connectors/sources/postgres/key-form.ts';
import { TableEncoder } from '../../src/connectors/sources/postgres/table-encoder.ts';
import type { DataType } from '../../src/connectors/sources/postgres/values.ts';
import { settingsOf } from '../../src/connectors/sources/settings.ts';
import type { RecordHeader } from '../../src/core/protocol/records/record-batch-builder.ts';
import { sinkRecord } from '../connectors/sinks/records.ts';

const builtIn = (name: string, element = 0): DataType => ({
  name,
  base: 0,
  modifier: -1,
  element,
  delimiter: ',',
  attributes: [],
});
const TYPES = new Map([
  [23, builtIn('int4')],
  [1114, builtIn('timestamp')],
  [1115, builtIn('_timestamp', 1114)],
  [3802, builtIn('jsonb')],
  [20_000, { ...builtIn(''), isCaseless: true }],
]);

function tableOf(format: 'rows' | 'debezium', keyType = 23) {
  const settings = settingsOf({
    kind: 'postgres',
    name: 's',
    url: 'postgres://',
    tables: ['t'],
    format,
    jsonNull: 'allow',
  });
  const columns = [
    { name: 'column0', type: keyType, modifier: -1 },
    { name: 'times', type: 1115, modifier: 3 },
    { name: 'doc', type: 3802, modifier: -1 },
  ];
  const known = { columns, primaryKey: ['column0'], keyConstraint: '1', settings: settings.tables[0] };
  return { table: known as unknown as TableEncoder['table'], columns, settings };
}

const textsOf = (headers: unknown): string[] =>
  (headers as RecordHeader[]).map(({ key, value }) => `${key}=${value}`);

test('the headers of a row and of a delete keep their form', () => {
  const { table, columns, settings } = tableOf('rows');
  const encoder = new TableEncoder(table, { columns, types: TYPES, excluded: [] }, settings, 'db');
  const event = { op: 'c', lsn: '1', before: undefined, after: ['7', null, 'null'] };
  const [record] = encoder.records(
    ...([event, {}, 9_000_000_000_000] as unknown as Parameters<TableEncoder['records']>),
  );
  expect(record).toMatchObject({ key: '7', value: '{"column0":7,"times":null,"doc":null}' });
  expect(textsOf(record?.headers)).toEqual([
    'odradek.columns=rows;9000000000000;int4,timestamp:3[],jsonb;0',
    'odradek.texts={"doc":"null"}',
  ]);
  expect(textsOf(sweepHeadersOf(table, false))).toEqual(['odradek.key=text']);
  expect(textsOf(sweepHeadersOf(tableOf('debezium', 1114).table, false))).toEqual([
    'odradek.key=debezium;timestamp',
  ]);
});

test('a citext column is text, and the sixth part has its position', () => {
  const { table, columns, settings } = tableOf('rows', 20_000);
  const encoder = new TableEncoder(table, { columns, types: TYPES, excluded: [] }, settings, 'db');
  const event = { op: 'c', lsn: '1', before: undefined, after: ['Ada', null, null] };
  const [record] = encoder.records(
    ...([event, {}, 9_000_000_000_000] as unknown as Parameters<TableEncoder['records']>),
  );
  expect(textsOf(record?.headers)).toEqual([
    expect.stringMatching(/^odradek\.columns=rows;\d+;text,timestamp:3\[\],jsonb;0;;0$/),
  ]);
});

test('a sink reads a description with further parts, and none that does not match its value', () => {
  const headers = [{ key: 'odradek.columns', value: Buffer.from('rows;1;timestamp:3[];0;later') }];
  const fieldsOf = (value: string) => sourceRowOf(sinkRecord({ value, headers }), false);
  expect(fieldsOf('{"a":null}')?.get('a')?.type).toEqual({ name: 'timestamp', modifier: 3, isArray: true });
  expect(fieldsOf('{"a":null,"b":1}')).toBeUndefined();
});

test.each([
  ['rows', '4a5bbde895a8d7e6'],
  ['debezium', '9a1425912edb23ab'],
] as const)(
  'the form that b49bbf1d stored for an integer key in the %s format is no change',
  (format, stored) => {
    const { table, settings } = tableOf(format);
    const [bigint, numeric] = [20, 1700].map((type) => tableOf(format, type).table) as [
      typeof table,
      typeof table,
    ];
    expect(hasOtherForm(stored, table, settings)).toBe(false);
    expect(hasOtherForm(stored, numeric, settings)).toBe(true);
    expect(hasOtherForm(keyOf(table, settings).form, bigint, settings)).toBe(false);
    expect(hasOtherForm(keyOf(table, settings).form, numeric, settings)).toBe(true);
  },
);

test('a key without a constraint is named if the record key has a template', () => {
  const { table, columns, settings } = tableOf('rows');
  const declared = { ...table, keyConstraint: null, settings: { ...table.settings, key: 'a/{column0}' } };
  const encoder = new TableEncoder(declared, { columns, types: TYPES, excluded: [] }, settings, 'db');
  const event = { op: 'c', lsn: '1', before: undefined, after: ['7', null, null] };
  const [record] = encoder.records(...([event, {}, 0] as unknown as Parameters<TableEncoder['records']>));
  expect(textsOf(record?.headers)[0]).toMatch(/^odradek.columns=rows;\d+;int4,timestamp:3\[\],jsonb;;0$/);
});
