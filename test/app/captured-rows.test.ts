import * as v from 'valibot';
import { expect, onTestFinished, test, vi } from 'vitest';
import { RowInspector, rowSchemaOf } from '../../src/app/captured-rows.ts';
import { parsed, type Schema, UNCHECKED } from '../../src/app/schema.ts';

type Row = Record<string, unknown>;

/** Returns the result of a query over a `typed` row, and the fields that were reported. */
function evaluate(query: (row: Row) => unknown): [unknown, ...unknown[]] {
  const reported: unknown[] = [];
  const inspector = new RowInspector('orders', UNCHECKED, query, (fields) =>
    reported.push(Object(fields).field),
  );
  const row = { id: 1, tenant_id: 'acme' };
  inspector.inspect(row);
  return [query(row), ...reported];
}

test('a watched row behaves like a plain one', () => {
  expect(evaluate((row) => ({ tenantId: row.tenant_id }))).toEqual([{ tenantId: 'acme' }]);
  expect(evaluate((row) => row instanceof Object && structuredClone(row))).toStrictEqual([
    { id: 1, tenant_id: 'acme' },
  ]);
  expect(evaluate((row) => ('price' in row ? row.price : 0))).toEqual([0]);
  expect(evaluate((row) => JSON.stringify(Object.assign(row, { price: 2 })))).toEqual([
    '{"id":1,"tenant_id":"acme","price":2}',
  ]);
});

test('a missing field fails only if it can be nothing but a misspelled column', () => {
  const tenantOf = (row: Row) => row.tenantId;
  expect(() => evaluate(({ tenantId }) => tenantId)).toThrow('its column is "tenant_id"');
  expect(evaluate((row) => row.tenantId ?? row.tenant_id)).toEqual(['acme', 'tenantId']);
  expect(evaluate((row) => tenantOf(row))).toEqual([undefined, 'tenantId']);
  expect(evaluate((row) => row.price ?? row.price)).toEqual([undefined, 'price']);
});

test('a schema that rounds a number is reported once for each column', () => {
  const reported: unknown[] = [];
  const number = v.pipe(v.unknown(), v.transform(Number));
  const schema = v.object({ exact: number, text: v.string(), big: number, scaled: number });
  const inspector = new RowInspector('orders', schema, '', (fields) => reported.push(Object(fields).column));
  const text = '9007199254740993';
  for (const exact of ['10.50', '0.100000000000000000', '-9007199254740992', '100000000000000000000000'])
    inspector.inspect({ exact, text, big: 1, scaled: '0.1' });
  expect(reported).toEqual([]);
  for (const big of [BigInt(text), text])
    inspector.inspect({ exact: '1', text, big, scaled: '-0.12345678901234567891' });
  expect(reported).toEqual(['big', 'scaled']);
});

const dayAs = (convert: (text: string) => unknown): Schema =>
  v.object({ day: v.pipe(v.string(), v.transform(convert)) });
const UTC_DAY = dayAs((text) => new Date(text));
const LOCAL_DAY = dayAs((text) => new Date(`${text}T00:00`));

test.each<[string, Schema, string, boolean]>([
  ['Europe/Berlin', LOCAL_DAY, '({ day }) => day', true],
  ['UTC', LOCAL_DAY, '({ day }) => day', false],
  ['Europe/Berlin', UNCHECKED, '({ day }) => new Date(day + "T00:00:00")', true],
  ['Europe/Berlin', UNCHECKED, '({ day }) => new Date(day + "T00:00:00Z")', false],
  ['America/New_York', UTC_DAY, '({ day }) => day.getMonth()', true],
  ['America/New_York', UNCHECKED, '({ day }) => new Date(day).getDay()', true],
  ['America/New_York', UTC_DAY, '({ day }) => day.getUTCMonth()', false],
  ['America/New_York', UTC_DAY, '({ at }) => at.getMonth()', false],
  ['America/New_York', UNCHECKED, '({ day }) => day.slice(0, 7)', false],
  ['America/New_York', UNCHECKED, '(row) => [row.day, new Date(row.at).getFullYear()]', false],
  ['Europe/Berlin', UTC_DAY, '({ day }) => day.getMonth()', false],
])('a date that is read as local time is reported once (%#)', (timeZone, schema, query, isReported) => {
  vi.stubEnv('TZ', timeZone);
  onTestFinished(() => void vi.unstubAllEnvs());
  const reported: unknown[] = [];
  const inspector = new RowInspector('orders', schema, query, (fields) => reported.push(fields));
  for (const day of ['2027-02-01', '2027-03-01']) inspector.inspect({ day });
  expect(reported).toEqual(isReported ? [{ table: 'orders', column: 'day', timeZone }] : []);
});

test('only a NULL that its field rejects gets the default', () => {
  const schema = rowSchemaOf(
    v.object({ id: v.number(), a: v.optional(v.number(), 7), b: v.optional(v.nullable(v.number()), 8) }),
    'orders',
  );
  expect(parsed(schema, { id: 1, a: null, b: null }, 'a row')).toEqual({ id: 1, a: 7, b: null });
  expect(() => parsed(schema, { id: null }, 'a row')).toThrow(/id: .*null/);
});
