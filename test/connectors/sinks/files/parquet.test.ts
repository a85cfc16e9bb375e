import { parquetMetadata, parquetReadObjects, parquetSchema } from 'hyparquet';
import { compressors } from 'hyparquet-compressors';
import { beforeAll, expect, test } from 'vitest';
import { Decoder, READERS } from '../../../../src/connectors/sinks/decoding.ts';
import type { SinkRecord } from '../../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { setCodecLoader } from '../../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../../src/core/protocol/codecs/native.ts';
import { protobufCodec } from '../../../../src/schemas/serdes/protobuf/codec.ts';
import { served } from '../../../schemas/serdes/protobuf/support.ts';
import { sinkRecord } from '../records.ts';
import { archived, type Config, jsonRecords } from './support.ts';
import { avro, avroRecord, jsonSchema, typedRecord } from './typed-records.ts';

beforeAll(() => setCodecLoader(nodeCodecs(silentLogger)));

async function filesOf(records: readonly SinkRecord[], config: Config = {}) {
  const { objectStore, rejected } = await archived([records], { format: 'parquet', ...config });
  const files = Array.from(objectStore.files.values(), ({ bytes }) => new Uint8Array(bytes).buffer);
  return { files, file: files[0] as ArrayBuffer, rejected };
}

const columnsOf = (file: ArrayBuffer) =>
  Object.fromEntries(
    parquetSchema(parquetMetadata(file)).children.map(({ element }) => [
      element.name,
      element.converted_type ?? element.logical_type?.type ?? element.type ?? 'STRUCT',
    ]),
  );

const rowsOf = (file: ArrayBuffer) => parquetReadObjects({ file, compressors });

test.each(['gzip', 'zstd', 'none'] as const)(
  'JSON fields get the type of their values (%s)',
  async (compression) => {
    const records = jsonRecords(
      '{"id":1,"price":2,"name":"ä","isOpen":true,"tags":["a"],"mixed":1}',
      '{"id":9007199254740993,"price":2.5,"name":null,"isOpen":false,"tags":[1e400],"mixed":"x","constructor":"late"}',
      null,
    );
    const { file } = await filesOf(records, { compression });
    expect(Object.values(columnsOf(file))).toEqual([
      'INT64',
      'DOUBLE',
      'UTF8',
      'BOOLEAN',
      'UTF8',
      'UTF8',
      'UTF8',
    ]);
    expect(await rowsOf(file)).toEqual([
      { id: 1n, price: 2, name: 'ä', isOpen: true, tags: '["a"]', mixed: '1', constructor: null },
      {
        id: 9007199254740993n,
        price: 2.5,
        name: null,
        isOpen: false,
        tags: '[1e400]',
        mixed: 'x',
        constructor: 'late',
      },
    ]);
  },
);

test.each([
  [['-9223372036854775808', '9223372036854775807'], 'INT64'],
  [['2.0'], 'DOUBLE'],
  [['1e300', '1'], 'DOUBLE'],
  [['18446744073709551615'], 'DECIMAL'],
  [['12345678901234567000'], 'DECIMAL'],
  [['9007199254740993', '0.5'], 'DECIMAL'],
  [['0.1234567890123456789012'], 'DECIMAL'],
  [['9007199254740993', '1e-30'], 'UTF8'],
  [['1e400'], 'UTF8'],
  [['null'], 'NULL'],
])('the JSON values %j get the column type %s', async (values, type) => {
  const { file } = await filesOf(jsonRecords(...values.map((value) => `{"n":${value}}`)));
  expect(columnsOf(file)).toEqual({ n: type });
});

test('tombstones alone leave no file, and empty objects are rows', async () => {
  expect((await filesOf(jsonRecords(null, null))).files).toEqual([]);
  expect(await rowsOf((await filesOf(jsonRecords('{}', '{}'))).file)).toHaveLength(2);
});

test('row groups have a bounded size', async () => {
  const { file } = await filesOf(jsonRecords(...Array(20).fill(`{"text":"${'x'.repeat(1e6)}"}`)));
  expect(parquetMetadata(file).row_groups.map(({ num_rows }) => num_rows)).toEqual([9n, 9n, 2n]);
});

test('a value that its declared column cannot hold is rejected with the name of the field', async () => {
  const lines = { type: 'array', items: { type: 'object', properties: { price: { type: 'number' } } } };
  const codec = jsonSchema({ type: 'object', properties: { id: { type: 'integer' }, lines } });
  const values = [
    '{"id":18446744073709551616}',
    '{"id":1}',
    '{"lines":[{"price":1},{"price":9007199254740993}]}',
    '{"id":true}',
    '{"note":"\\ud800"}',
    '{"id":2}',
  ];
  const { files, rejected } = await filesOf(
    values.map((value, offset) => typedRecord(codec, Buffer.from(value), offset)),
  );
  expect(rejected).toEqual({
    0: expect.stringMatching(/^id: 18446744073709551616 does not fit .* int64/),
    2: expect.stringMatching(/^lines\[1\]\.price: 9007199254740993 .* rounded/),
    3: expect.stringMatching(/^id: true/),
    4: expect.stringMatching(/^note: .* lone surrogate/),
  });
  expect((await Promise.all(files.map(rowsOf))).flat().map(({ id }) => id)).toEqual([1n, 2n]);
});

test('interleaved versions of a schema share a file, unless a field changes its type', async () => {
  const version = (id: unknown, fields: Record<string, unknown>) =>
    avro(avroRecord('Order', { id, to: avroRecord('Address', fields) }));
  const first = version('int', { zip: 'string' });
  const second = version('long', { zip: 'string', constructor: 'string' });
  const third = version('string', { zip: 'string' });
  const { files } = await filesOf([
    typedRecord(first, '{"id":1,"to":{"zip":"01"}}', 0),
    typedRecord(second, '{"id":2,"to":{"zip":"02","constructor":"c"}}', 1),
    typedRecord(first, '{"id":3,"to":{"zip":"03"}}', 2),
    typedRecord(third, '{"id":"4","to":{"zip":"04"}}', 3),
  ]);
  expect(
    JSON.parse(
      JSON.stringify(await Promise.all(files.map(rowsOf)), (_, v) => (typeof v === 'bigint' ? Number(v) : v)),
    ),
  ).toEqual([
    [
      { id: 1, to: { zip: '01', constructor: null } },
      { id: 2, to: { zip: '02', constructor: 'c' } },
      { id: 3, to: { zip: '03', constructor: null } },
    ],
    [{ id: '4', to: { zip: '04' } }],
  ]);
});

test('recursive, empty and exponentially large records are JSON', async () => {
  let large: object = avroRecord('L0', { a: ['null', 'int'] });
  for (let level = 1; level < 40; level++)
    large = avroRecord(`L${level}`, { a: ['null', large], b: ['null', `L${level - 1}`] });
  const codec = avro(avroRecord('Node', { next: ['null', 'Node'], empty: avroRecord('Empty', {}), large }));
  const inner = '{"next":null,"empty":{},"large":{"a":null,"b":null}}';
  const { file } = await filesOf([typedRecord(codec, `{"next":${inner},"empty":{},"large":{}}`)]);
  expect(await rowsOf(file)).toEqual([{ next: inner, empty: '{}', large: '{"a":null,"b":null}' }]);
});

test('a file has at most inferredColumnsMax undeclared columns', async () => {
  const records = jsonRecords('{"a":1}', '{"b":1}', '{"c":1}', '{"a":1,"b":1,"c":1}');
  const { files, rejected } = await filesOf(records, { inferredColumnsMax: 2 });
  expect(files.map((file) => Object.keys(columnsOf(file)))).toEqual([['a', 'b'], ['c']]);
  expect(rejected).toEqual({ 3: 'the value has 3 undeclared fields, and inferredColumnsMax is 2' });
});

test('only fields named like a partition key of the path are renamed', async () => {
  const records = jsonRecords('{"Day":1,"day_":2,"hour":3,"env":4,"days":5}');
  const names = async (config: Config) => Object.keys(columnsOf((await filesOf(records, config)).file));
  expect(await names({})).toEqual(['Day', 'day_', 'hour', 'env', 'days']);
  expect(await names({ timeFolders: 'day', folder: 'a/env=prod' })).toEqual([
    'Day_',
    'day__',
    'hour',
    'env_',
    'days',
  ]);
});

test('nanosAs chooses between the range and the precision of Protobuf timestamps', async () => {
  const codec = protobufCodec(
    served(
      'syntax = "proto3"; import "google/protobuf/timestamp.proto"; message M { google.protobuf.Timestamp at = 1; }',
    ),
  );
  const records = ['0001-01-01T00:00:00Z', '2026-12-24T08:00:00.123456789Z'].map((at, offset) =>
    typedRecord(codec, `{"at":"${at}"}`, offset),
  );
  expect((await filesOf(records)).rejected).toEqual({
    0: expect.stringMatching(/^at: .*out of range; see nanosAs/),
  });
  expect((await filesOf(records, { nanosAs: 'micros' })).rejected).toEqual({
    1: expect.stringMatching(/^at: .*digits/),
  });
});

test('unwrap: debezium writes the row, and no row for a delete', async () => {
  const decoder = new Decoder(READERS.json, READERS.json, 'debezium');
  const events = jsonRecords('{"op":"c","after":{"id":1}}', '{"op":"d","before":{"id":1}}');
  const records = events.map(({ source }) => decoder.decodeLoaded(source) as SinkRecord);
  expect(await rowsOf((await filesOf(records, { unwrap: 'debezium' })).file)).toEqual([{ id: 1n }]);
});

test('a tombstone between records with a schema does not end the file, and a field that is always null keeps its type', async () => {
  const codec = avro(avroRecord('Order', { note: ['string', 'null'] }));
  const [first, last] = [0, 2].map((offset) => typedRecord(codec, '{"note":null}', offset)) as [
    SinkRecord,
    SinkRecord,
  ];
  const { files } = await filesOf([first, sinkRecord({ offset: 1, value: null }), last]);
  expect(files.map(columnsOf)).toEqual([{ note: 'UTF8' }]);
});
