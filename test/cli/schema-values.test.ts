/** `produce` and `consume` with schemas. Most cases run in this process; the last ones run the commands. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parseFormat } from '../../src/cli/consume/record-format.ts';
import { type RecordPart, schemaDeserializer } from '../../src/cli/consume/schema-deserializer.ts';
import type { LineRecord } from '../../src/cli/produce/line-record.ts';
import { registryUrl } from '../../src/cli/schema-values.ts';
import { SchemaRegistry } from '../../src/schemas/serdes/registry-client.ts';
import { TypedSchemas } from '../../src/schemas/serdes/typed.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { runBin } from './support/bin.ts';
import { type Options, produced } from './support/input.ts';

const record = (name: string, fields: Record<string, unknown>) =>
  JSON.stringify({
    type: 'record',
    name,
    fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
  });
const SCHEMAS = [
  [
    'order',
    'AVRO',
    record('Order', {
      id: 'long',
      price: { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 },
      day: { type: 'int', logicalType: 'date' },
      zip: ['null', 'string'],
    }),
  ],
  ['key', 'AVRO', record('Key', { id: 'long' })],
  ['json', 'JSON', '{"type":"object","properties":{"id":{"type":"integer"}}}'],
  [
    'proto',
    'PROTOBUF',
    'syntax = "proto3"; package shop; message A { string order_id = 1; } message B { int64 id = 1; }',
  ],
  [':.team:order', 'AVRO', record('Team', { name: 'string' })],
] as const;
const ORDER = '{"id":"1234567890123456789","price":"19.90","day":"2024-02-29","zip":null}';

const directory = mkdtempSync(join(tmpdir(), 'odradek-values-'));
let cluster: TestCluster;
let registry: string;
beforeAll(async () => {
  cluster = await startCluster({
    nodes: 1,
    topics: ['files', 'team', 'cells'].map((name) => ({ name, partitions: 1 })),
  });
  registry = registryUrl(cluster.bootstrap);
  for (const [subject, schemaType, schema] of SCHEMAS)
    await new SchemaRegistry({ url: registry }).register(subject, { schema, schemaType });
});
afterAll(async () => {
  await cluster?.stop();
  rmSync(directory, { recursive: true });
});

const encoded = async (input: string, options: Options) =>
  (await produced(input, { registry, ...options })).records;

/** Returns the output of `consume --schemas --format FORMAT`. */
async function printed(
  records: readonly LineRecord[],
  format: string,
  warnings: string[] = [],
): Promise<string> {
  const schemas = new TypedSchemas(registry);
  const decode = async (part: RecordPart, { [part]: bytes, headers }: LineRecord) => {
    const deserializer = schemaDeserializer(schemas, part, 'iso', (text) => warnings.push(text));
    if (bytes) await deserializer.prepareFor?.(bytes, 't', headers);
    return bytes && deserializer.deserialize(bytes, 't', headers);
  };
  const place = { topic: 't', partition: 0, offset: 0, timestamp: 5, leaderEpoch: 0 };
  const rows = records.map(async (each) => ({
    ...place,
    headers: each.headers ?? [],
    key: await decode('key', each),
    value: await decode('value', each),
  }));
  return parseFormat(format, false)(await Promise.all(rows)).toString();
}

const hex = (records: readonly LineRecord[]) =>
  records.map(({ key, value, headers = [] }) =>
    [key, value, ...headers.flatMap((header) => [header.key, header.value])].map(
      (part) => part && Buffer.from(part).toString('hex'),
    ),
  );

test('every input format gives the same bytes, with every digit in keys and values', async () => {
  const options = { schema: 'order', keySchema: 'key' };
  const json = '{"id":1234567890123456789,"price":19.9,"day":"2024-02-29"}';
  const records = await encoded(`${json}\n \n\n`, { ...options, keyField: 'id' });
  const text = await printed(records, '%k|%v\\n');
  expect(text).toBe(`{"id":"1234567890123456789"}|${ORDER}\n`);
  for (const [input, more] of [
    [text, { keySeparator: '|' }],
    [`[${json}]`, { input: 'json-array', keyField: 'id' }],
    [`{"key":{"id":1234567890123456789},"value":${json}}`, { input: 'json' }],
    ['ID;Price;day;zip\n1234567890123456789;19.90;2024-02-29;\n', { input: 'csv', keyField: 'id' }],
  ] as const)
    expect(hex(await encoded(input, { ...options, ...more })), input).toEqual(hex(records));
});

test('JSON rows of mixed schemas, messages, headers and tombstones encode to the same bytes', async () => {
  const [order] = await encoded(ORDER, { schema: 'order' });
  const value = order?.value ?? new Uint8Array(0);
  const records: LineRecord[] = [
    ...(await encoded(ORDER, { schema: 'order', keySchema: 'key', keyField: 'id' })),
    ...(await encoded('{"id":1234567890123456789}', { schema: 'json' })),
    ...(await encoded('{"order_id":"A-1"}', { schema: 'proto' })),
    ...(await encoded('{"id":1234567890123456789}', { schema: 'proto', message: 'shop.B' })),
    ...(await encoded('{"key":{"id":1},"value":null}', { input: 'json', schema: 'order', keySchema: 'key' })),
    { key: Buffer.of(0xff), value: Buffer.from('text'), headers: [{ key: 'h', value: Buffer.of(0x80) }] },
    {
      key: null,
      value: value.subarray(5),
      headers: [{ key: '__value_schema_id', value: value.subarray(0, 5) }],
    },
  ];
  const rows = await printed(records, 'json');
  expect(rows).toContain('"valueSchema":{"id":4,"message":"shop.B"}');
  expect(hex(await encoded(rows, { input: 'json', schemas: true }))).toEqual(hex(records));
  expect((await produced(rows, { input: 'json' })).warnings).toContainEqual(
    expect.stringContaining('--schemas'),
  );
  const moved = await encoded(await printed(records.slice(-1), 'json'), { input: 'json', schema: 'order' });
  expect(hex(moved)).toEqual(hex([{ key: null, value }]));
});

test.each([
  ['1;"19,900";2024-02-29;', /^row 1 \(line 2\): price: .*decimal comma/],
  ['1;1;01/02/2024;', /^row 1 \(line 2\): day: .*order of day and month is ambiguous/],
  ['1;0.999;2024-02-29;', /price: .*more than 2 decimal places/],
])('the CSV row %s is rejected with the cause', async (row, message) => {
  await expect(encoded(`id;price;day;zip\n${row}\n`, { input: 'csv', schema: 'order' })).rejects.toThrow(
    message,
  );
});

test('only an unknown field gets the advice to drop it, whatever the message quotes', async () => {
  const failure = (line: string, schema: string) => encoded(line, { schema }).catch(({ message }) => message);
  const advice = '--ignore-unknown-fields';
  const invalid = await failure(ORDER.replace('19.90', 'no such field'), 'order');
  expect(invalid).toContain('no such field');
  expect(invalid).not.toContain(advice);
  expect(await failure(ORDER.replace('price', 'prize'), 'order')).toContain(advice);
  expect(await failure('{"other":1}', 'proto')).toContain(advice);
});

test('a quoted empty cell is a string, and an unknown field is dropped only on request', async () => {
  const csv = await encoded('id,price,day,zip\n1,1,2024-02-29,""\n', { input: 'csv', schema: 'order' });
  expect(await printed(csv, 'value')).toContain('"zip":""');
  const line = ORDER.replace('zip', 'zipp');
  await expect(encoded(line, { schema: 'order' })).rejects.toThrow(
    /^line 1: zipp: .*"zip".*--ignore-unknown-fields/,
  );
  expect(await printed(await encoded(line, { schema: 'order', ignoreUnknownFields: true }), 'value')).toBe(
    `${ORDER}\n`,
  );
});

test('undecodable records are reported', async () => {
  const [truncated, unknown] = [Buffer.of(0, 0, 0, 0, 1, 2), Buffer.of(0, 0, 0, 9, 9, 2)];
  await expect(printed([{ key: null, value: truncated }], 'json')).rejects.toThrow('ends too soon');
  const warnings: string[] = [];
  const row = JSON.parse(await printed([{ key: truncated, value: unknown }], 'json', warnings));
  expect([row.key, row.value, row.keySchema]).toEqual([truncated.toString(), unknown.toString(), undefined]);
  expect(warnings).toEqual([
    expect.stringContaining('key does not fit schema 1'),
    expect.stringContaining('schema 2313'),
  ]);
});

const odradek = (line: string, input = '') =>
  runBin('odradek', [...line.split(' '), '--bootstrap', cluster.bootstrap], input);

test('a file with one invalid line sends nothing, and a valid file sends all', async () => {
  const path = join(directory, 'orders.jsonl');
  writeFileSync(path, `${`${ORDER}\n`.repeat(4000)}{"id":"x"}\n${ORDER}\n`);
  expect(await odradek(`produce files ${path} --schema order`)).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/line 4001: id: .*nothing was sent/),
  });
  writeFileSync(path, `${ORDER}\n\n`);
  expect((await odradek(`produce files ${path} --schema order`)).status).toBe(0);
  expect(
    await odradek('consume files --exit-at-end --schemas --times epoch --format csv --no-spreadsheet'),
  ).toEqual({
    status: 0,
    stdout: 'id,price,day,zip\n1234567890123456789,19.90,19782,\n',
    stderr: '',
  });
});

test('the options for cells and the edition reach the reader', async () => {
  const csv = 'id;price;day;zip\n2.000;19,9;01.02.2024;NULL\n';
  const produce =
    'produce cells --input csv --schema order --edition 2027 --decimal-mark comma --date-order dmy';
  expect(await odradek(produce, csv)).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('--null-marker'),
  });
  expect((await odradek(`${produce} --null-marker NULL`, csv)).status).toBe(0);
  expect((await odradek('consume cells --exit-at-end --schemas')).stdout).toBe(
    '{"id":2000,"price":"19.90","day":"2024-02-01","zip":null}\n',
  );
});

test('a subject and ids of another context', async () => {
  expect((await odradek('produce team --schema :.team:order', '{"name":"Ada"}\n')).status).toBe(0);
  expect((await odradek('consume team --exit-at-end --schemas --schema-context .team')).stdout).toBe(
    '{"name":"Ada"}\n',
  );
});
