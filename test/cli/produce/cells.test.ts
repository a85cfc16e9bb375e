/** How `produce` reads cells for a schema. The SQL files in `exports` say how databases wrote the files beside them. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { csvFormat } from '../../../src/cli/consume/csv-format.ts';
import { schemaDeserializer } from '../../../src/cli/consume/schema-deserializer.ts';
import { registryUrl } from '../../../src/cli/schema-values.ts';
import { SchemaRegistry } from '../../../src/schemas/serdes/registry-client.ts';
import { TypedSchemas } from '../../../src/schemas/serdes/typed.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { type Options, produced } from '../support/input.ts';

const FIELDS = {
  id: 'long',
  paid: 'boolean',
  qty: 'int',
  price: { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 3 },
  ratio: 'double',
  day: { type: 'int', logicalType: 'date' },
  at: { type: 'long', logicalType: 'timestamp-micros' },
  local: { type: 'long', logicalType: 'local-timestamp-millis' },
  note: 'string',
  data: 'bytes',
};
const SCHEMAS = {
  AVRO: JSON.stringify({
    type: 'record',
    name: 'Order',
    fields: Object.entries(FIELDS).map(([name, type]) => ({ name, type: ['null', type] })),
  }),
  PROTOBUF: `syntax = "proto3"; import "google/protobuf/timestamp.proto";
    message Order { optional bool paid = 1; optional int32 qty = 2; optional double ratio = 3;
      google.protobuf.Timestamp at = 4; optional string note = 5; }`,
  JSON: JSON.stringify({
    type: 'object',
    required: ['qty'],
    properties: {
      paid: { type: 'boolean' },
      qty: { type: ['integer', 'null'] },
      ratio: { type: 'number' },
      at: { type: 'string', format: 'date-time' },
      note: { type: ['string', 'null'] },
    },
  }),
};
const FORMATS = ['AVRO', 'PROTOBUF', 'JSON'] as const;

let cluster: TestCluster;
let registry: string;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1 });
  registry = registryUrl(cluster.bootstrap);
  for (const schemaType of FORMATS)
    await new SchemaRegistry({ url: registry }).register(schemaType, {
      schema: SCHEMAS[schemaType],
      schemaType,
    });
});
afterAll(() => cluster?.stop());

/** Returns the decoded values, also as objects without their nulls. */
async function read(text: string, options: Options = {}) {
  const { records, warnings } = await produced(text, { registry, input: 'csv', schema: 'AVRO', ...options });
  const deserializer = schemaDeserializer(new TypedSchemas(registry), 'value', 'iso', () => {});
  const stored = records.flatMap(({ value }) => value ?? []);
  await deserializer.prepareFor?.(stored[0], 't', []);
  const values = stored.map((bytes) => deserializer.deserialize(bytes, 't', []));
  const rows = values.map((value) =>
    JSON.parse(Buffer.from(value).toString(), (_, each) => each ?? undefined),
  );
  return { rows, values, warnings };
}

describe.each(FORMATS)('%s', (schema) => {
  test.each<[string, Options, object]>([
    ['qty;paid\n2.000;t', { decimalMark: 'comma' }, { qty: 2000, paid: true }],
    ['qty;paid\n2.000;0', { decimalMark: 'point' }, { qty: 2, paid: false }],
    ['qty;ratio\n1.234.567;-1 234,5', {}, { qty: 1234567, ratio: -1234.5 }],
    ['qty,ratio\n +2 ,1.234', {}, { qty: 2, ratio: 1.234 }],
    ['qty,note\nNULL,"NULL"', {}, { note: 'NULL' }],
    ['qty,note,paid\nNA,NA,Yes', { nullMarker: 'NA' }, { paid: true }],
    ['qty,note\n,\\N', { nullMarker: '' }, { note: '\\N' }],
    ['qty,at\n\\N,1/2/2024 12:05 AM', { dateOrder: 'mdy', timeZone: 'Z' }, { at: '2024-01-02T00:05:00Z' }],
    [
      '{"qty":"2","paid":"true","ratio":"1.5","note":"7"}',
      { input: 'lines' },
      { qty: 2, paid: true, ratio: 1.5, note: '7' },
    ],
  ])('%j with %j', async (text, options, row) => {
    const { rows, warnings } = await read(text, { schema, isStrict: true, ...options });
    expect([rows, warnings]).toEqual([[row], []]);
  });

  test.each<[string, Options, RegExp]>([
    ['qty;note\n750;a\n2.000;b', {}, /^row 2 \(line 3\): qty: "2.000" is 2.000 .* and 2000 .*--decimal-mark/],
    ['qty,ratio\n1,"1,234"', {}, /--decimal-mark/],
    ['qty\tratio\n1\t2.000\n1\t1,5', {}, /"2.000" is ambiguous in a file that has "1,5"/],
    ['qty\tratio\n1\t1,5\n1\t2.000', {}, /"2.000" is ambiguous in a file that has "1,5"/],
    ['qty;ratio\n1;1.5', { decimalMark: 'comma' }, /does not fit --decimal-mark comma/],
    ['qty,at\n1,01/02/2024 10:00Z', {}, /at: .*--date-order/],
    ['qty,at\n1,13/02/2024 10:00Z', { dateOrder: 'mdy' }, /does not fit --date-order mdy/],
    ['qty,at\n1,2024-02-01 10:00:00', {}, /--time-zone/],
    ['qty,note\nN/A,a', {}, /^row 1 \(line 2\): qty: .*--null-marker 'N\/A'/],
    ['qty,note\n\\N,\\N', {}, /--null-marker '\\N'/],
    ['note,qty\nNULL,NULL', {}, /--null-marker 'NULL'/],
    ['qty,paid\n1,2', {}, /paid: "2" does not fit boolean/],
  ])('%j with %j is rejected', async (text, options, message) => {
    await expect(read(text, { schema, ...options })).rejects.toThrow(message);
  });

  test.each([
    ['qty,note\n2.000,a', { qty: 2 }, '--decimal-mark'],
    ['qty;ratio\n1;1.234', { ratio: 1.234 }, '--decimal-mark'],
    ['qty,note\n1,\\N', { note: '\\N' }, '--null-marker'],
  ])(
    '%j keeps its released meaning with a warning, and the edition rejects it',
    async (text, row, option) => {
      expect(await read(text, { schema })).toMatchObject({
        rows: [row],
        warnings: [expect.stringContaining(option)],
      });
      await expect(read(text, { schema, isStrict: true })).rejects.toThrow(option);
    },
  );
});

test('a key is read for its own schema, and without one it stays as written', async () => {
  const [text, options] = ['qty;note\n2.000;a', { registry, input: 'csv', keyField: 'qty' } as const];
  await expect(produced(text, { ...options, keySchema: 'JSON' })).rejects.toThrow(
    /key: qty: .*--decimal-mark/,
  );
  expect(await produced(text, { ...options, keySchema: 'JSON', decimalMark: 'comma' })).toMatchObject({
    keys: [expect.stringContaining('{"qty":2000}')],
    values: ['{"qty":"2.000","note":"a"}'],
  });
  expect((await produced(text, { ...options, schema: 'JSON', decimalMark: 'comma' })).keys).toEqual([
    '2.000',
  ]);
});

test('a date-time of JSON Schema gets the zone of RFC 3339, and a valid one stays as written', async () => {
  const zones = ['+01', '+0100', '+01:00'];
  const { rows } = await read(`qty,at\n${zones.map((zone) => `1,2024-02-01 13:30:00${zone}\n`).join('')}`, {
    schema: 'JSON',
  });
  expect(rows.map(({ at }) => at)).toEqual([...'TT '].map((mark) => `2024-02-01${mark}13:30:00+01:00`));
});

test('a null marker applies without a schema', async () => {
  const { values } = await produced('a,b,c\n\\N,"\\N",', { input: 'csv', nullMarker: '\\N' });
  expect(values).toEqual([JSON.stringify({ a: null, b: '\\N', c: '' })]);
});

const exported = (name: string): string => readFileSync(join(import.meta.dirname, 'exports', name), 'utf8');

test.each<[string, Options]>([
  ['postgres.csv', { nullMarker: '' }],
  ['postgres.csv', { isStrict: false }],
  ['postgres-null.csv', { nullMarker: 'NULL', decimalMark: 'point' }],
  ['postgres-german.csv', { nullMarker: '', dateOrder: 'dmy' }],
  ['postgres.tsv', { nullMarker: '\\N', backslashEscapes: true }],
  ['sqlite.csv', { nullMarker: '' }],
  ['sqlite-json.txt', { input: 'json-array' }],
  ['mariadb.tsv', { nullMarker: 'NULL', backslashEscapes: true }],
])('%s with %j gives the rows of the table', async (name, options) => {
  const hasData = name.startsWith('postgres');
  expect((await read(exported(name), { isStrict: true, ...options })).rows).toEqual([
    {
      id: '9007199254740993',
      paid: true,
      qty: 2000,
      price: '2.000',
      ratio: 1e-7,
      day: '2024-02-01',
      at: '2024-02-01T12:30:00.250Z',
      local: '2024-02-01T13:30:00',
      note: 'é, "x";\ny',
      data: hasData ? 'AP8=' : undefined,
    },
    {
      id: 2,
      paid: false,
      qty: -7,
      price: '1234.500',
      ratio: 0.125,
      day: '2024-12-31',
      at: '2024-07-01T00:00:00Z',
      local: '2024-12-31T00:00:00',
      // MariaDB's client prints this string like a null.
      note: name === 'mariadb.tsv' ? undefined : 'NULL',
      data: hasData ? '' : undefined,
    },
    { id: 3 },
    { id: 4, paid: true, qty: 0, price: '0.000', ratio: 1e20, note: '' },
    { id: 5, paid: true, qty: 0, price: '0.000', ratio: 0, note: 'a\\b\t\\N' },
  ]);
});

test('escapes are not misread silently', async () => {
  const { warnings } = await read(exported('mariadb.tsv'), { nullMarker: 'NULL' });
  expect(warnings).toContainEqual(expect.stringContaining('--backslash-escapes'));
  await expect(read(exported('mariadb-outfile.csv'), { nullMarker: '\\N' })).rejects.toThrow(
    'a quote is misplaced',
  );
  await expect(read('qty\tnote\n1\ta\\\nb', { backslashEscapes: true })).rejects.toThrow('is not an escape');
});

test('what consume prints is read back', async () => {
  const thousandths = fc.integer({ min: -9999, max: 9999 }).map((count) => count / 1000);
  const row = fc.record({
    id: fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String),
    paid: fc.option(fc.boolean()),
    price: fc.option(thousandths),
    ratio: fc.oneof(thousandths, fc.double()),
    day: fc.option(fc.integer()),
    at: fc.option(fc.maxSafeInteger()),
    note: fc.constantFrom(null, '', 'NULL', '\\N', 'NA', ' t ', '2.000', 'a\\n'),
    data: fc.constantFrom(null, '', 'NULL', 'null'),
  });
  const { rows, values } = await read(JSON.stringify(await fc.sample(row, { numRuns: 60 })), {
    input: 'json-array',
  });
  const place = { topic: 't', partition: 0, offset: 0, timestamp: 0, leaderEpoch: 0, headers: [], key: null };
  for (const csvSeparator of [',', '\t', ';'])
    for (const isStrict of [false, true]) {
      const text = csvFormat(
        { times: 'iso', csvSeparator },
        () => {},
        false,
      )(values.map((value) => ({ ...place, value })));
      const decimalMark = isStrict && csvSeparator === ';' ? 'point' : undefined;
      expect((await read(text.toString(), { spreadsheet: true, isStrict, decimalMark })).rows).toEqual(rows);
    }
});

test('an empty date of JSON Schema is absent with any null marker, as an empty number is', async () => {
  const { rows } = await read('qty,ratio,at,note\n1,,,', { schema: 'JSON', nullMarker: 'NULL' });
  expect(rows).toEqual([{ qty: 1, note: '' }]);
});

test('the advice for the text NULL says that it makes empty cells null', async () => {
  const { warnings } = await produced('a,b\nNULL,', { input: 'csv' });
  expect(warnings).toEqual([expect.stringContaining("--null-marker '' if only empty cells do")]);
});

test.each<[string, Options, object]>([
  ['at\n1930-06-01 13:19:32+01:19:32', {}, { at: '1930-06-01T12:00:00Z' }],
  ['at\n0044-03-15 23:59:30.5-00:00:45 BC', {}, { at: '-000043-03-16T00:00:15.500Z' }],
  [
    'day,local\n0044-03-15 BC,0001-02-29 10:00:00 BC',
    {},
    { day: '-000043-03-15', local: '0000-02-29T10:00:00' },
  ],
  ['paid\nWAHR', {}, { paid: true }],
  ['paid\nFALSCH', {}, { paid: false }],
  ['ratio\n1,5', { decimalMark: 'comma' }, { ratio: 1.5 }],
  ['ratio\tday\n1.234\t31.12.2024', { backslashEscapes: true }, { ratio: 1.234, day: '2024-12-31' }],
  ['data\ntest ', { bytes: 'text' }, { data: btoa('test ') }],
  ['data\n00FF', { bytes: 'hex' }, { data: 'AP8=' }],
  ['data\ntest', { bytes: 'base64' }, { data: 'test' }],
])('%j with %j has one meaning', async (text, options, row) => {
  expect(await read(text, { isStrict: true, ...options })).toMatchObject({ rows: [row], warnings: [] });
});

test.each<[string, Options]>([
  ['day\n0000-01-01 BC', {}],
  ['day\n0004-02-29 BC', {}],
  ['at\n1930-06-01 13:19:32+01:19:60', {}],
  ['data\ntest', { bytes: 'hex' }],
])('%j with %j has no meaning', async (text, options) => {
  await expect(read(text, options)).rejects.toThrow('does not fit');
});

test.each([
  ['ratio\tday\n1.234\t31.12.2024', { ratio: 1.234 }, '--decimal-mark'],
  ['paid,ratio\nWAHR,1.234', { ratio: 1.234 }, '--decimal-mark'],
  ['data\ntest', { data: 'test' }, '--bytes'],
])('%j causes a warning, and the edition rejects it', async (text, row, option) => {
  const { rows, warnings } = await read(text);
  expect(rows).toMatchObject([row]);
  expect(warnings[0]).toContain(option);
  await expect(read(text, { isStrict: true })).rejects.toThrow(option);
});

test('tabs alone cause a warning about 1.234, because consume writes such files too', async () => {
  const { warnings } = await read('qty\tratio\n1\t1.234', { isStrict: true });
  expect(warnings).toEqual([expect.stringContaining('--decimal-mark')]);
});
