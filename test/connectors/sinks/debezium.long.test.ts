/**
 * `unwrap: debezium` mirrors a table. debezium-events.jsonl has the output of Debezium 3.7.1 for the table below, without `source`
 * and with large values shortened: by default (`plain`), with `schemas.enable=true` (`schemas`), and with the `string` and
 * `isostring` modes (`iso`).
 */
import { readFileSync } from 'node:fs';
import { beforeAll, describe, expect, test } from 'vitest';
import { Decoder, READERS } from '../../../src/connectors/sinks/decoding.ts';
import type { SinkRecord, SinkValue } from '../../../src/connectors/sinks/store.ts';
import { parseJson, printJson } from '../../../src/values/json.ts';
import type { Fields } from '../../../src/values/value.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { avro, avroRecord, encoded, typedRecord } from './files/typed-records.ts';
import { type Given, usePostgres } from './postgres-support.ts';
import { sinkRecord } from './records.ts';

const COLUMNS = `id int PRIMARY KEY, big bigint, price numeric(12,2), free numeric, r real, d float8, ok boolean,
  note text DEFAULT 'dflt', c char(4), raw bytea, day date, ts timestamp, ts3 timestamp(3), tz timestamptz, t time, t3 time(3),
  ttz timetz, iv interval, u uuid, j jsonb, tags text[], ns int[], tzs timestamptz[], days date[], dr daterange, tr tstzrange,
  m mood, ip inet, lt text, lb bytea, lj jsonb, la text[], li int[], lu uuid[]`;
const FIRST_ROW = `1, 9007199254740993, 19.99, 1.2345, 0.1, 0.1, true, null, 'ab', '\\x00ff', '2024-02-29',
  '2024-02-29 13:45:00.123456', '2024-02-29 13:45:00.123', '2024-02-29 13:45:00.123456+01', '13:45:00.123456', '13:45:00.123',
  '11:45:00Z', '1 mon 2 days 3.5 sec', 'd25f41f4-7379-dead-beef-a98811111111', '{"a": 1.10}', '{a,"b,c",NULL}', '{1,2}',
  '{2024-01-01Z}', '{2024-01-01}', '[2024-01-01,2024-02-01)', '[2024-01-01Z,)', 'sad', '10.0.0.1'`;
const NAMES = Array.from(COLUMNS.matchAll(/(?:^|,\s+)(\w+) /g), ([, name]) => name ?? '');

const [header, ...lines] = readFileSync(new URL('debezium-events.jsonl', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line) => parseJson(line) as Fields);
const rowSchema = header?.get('rowSchema') as Fields;
const SCHEMAS = {
  key: '{"type":"struct","fields":[{"type":"int32","field":"id"}]}',
  value: `{"type":"struct","fields":${printJson(['before', 'after'].map((field) => new Map([...rowSchema, ['field', field]])))}}`,
};

function eventsOf(variant: string): (readonly [string | null, string | null])[] {
  const textOf = (line: Fields, part: keyof typeof SCHEMAS): string | null => {
    const payload = line.get(part) ?? null;
    if (payload === null) return null;
    return variant === 'schemas'
      ? `{"schema":${SCHEMAS[part]},"payload":${printJson(payload)}}`
      : printJson(payload);
  };
  return lines
    .filter((line) => line.get('variant') === variant)
    .map((line) => [textOf(line, 'key'), textOf(line, 'value')]);
}

const changesOf = (variant: string): Given[] => eventsOf(variant).slice(0, -1);

test('a store without partial updates rejects events with omitted values, and every store rejects TRUNCATE', () => {
  const decoder = new Decoder(READERS.json, READERS.json, 'debezium');
  const reasons = [...eventsOf('plain'), [null, '{"id":1}'] as const].flatMap(([key, value]) => {
    const record = decoder.decodeLoaded(sinkRecord({ key, value }).source);
    return 'reason' in record ? [record.reason] : [];
  });
  expect(reasons).toEqual(
    [/^lt: .*REPLICA IDENTITY FULL/, /TRUNCATE/, /expects op/].map((reason) => expect.stringMatching(reason)),
  );
});

describe.skipIf(!hasPostgres)('unwrap: debezium', () => {
  const { sql, writer } = usePostgres();
  const config = { table: 'mirror', mode: 'upsert', unwrap: 'debezium' };

  beforeAll(async () => {
    await sql(
      `CREATE TYPE mood AS ENUM ('glad', 'sad'); CREATE TABLE source (${COLUMNS}); INSERT INTO source VALUES (${FIRST_ROW})`,
    );
  });

  // Each variant excludes the columns that it cannot represent: interval months, decimal scale, or NULL in a
  // column with a default.
  test.each([
    ['iso', []],
    ['schemas', ['iv']],
    ['plain', ['iv', 'price', 'note']],
  ])('mirrors a table from %s events', async (variant, lacking: string[]) => {
    await sql(`DROP TABLE IF EXISTS mirror; CREATE TABLE mirror (${COLUMNS})`);
    const columns = NAMES.filter((name) => !lacking.includes(name));
    const table = await writer({ ...config, columns });
    const changes = changesOf(variant);
    expect(await table.write(...changes.slice(0, 1))).toEqual([]);
    expect(await sql(`SELECT ${columns} FROM mirror`)).toEqual(await sql(`SELECT ${columns} FROM source`));
    expect(await table.write(...changes.slice(1))).toEqual([]);
    expect(await sql('SELECT id, day, ts, tz FROM mirror WHERE id > 3 ORDER BY id')).toEqual([
      '4|infinity|infinity|-infinity',
      '5|0044-03-15 BC|-infinity|0044-03-15 12:00:00+00 BC',
      '6|-infinity|0044-03-15 12:00:00 BC|12345-01-01 00:00:00+00',
    ]);
    expect(
      await sql('SELECT id, ok, lt, lb, lj, cardinality(la), li, cardinality(lu) FROM mirror WHERE id <= 3'),
    ).toEqual(['3|f|long|\\x00ff|[1]|2|{-1905060026,1134484726}|2']);
  });

  test('creates the table from the schemas of the events', async () => {
    const table = await writer({ ...config, table: 'created', primaryKey: ['id'] });
    expect(await table.write(...changesOf('schemas').slice(0, 2))).toEqual([]);
    expect(
      await sql("SELECT price, free, day, ts, t, j -> 'a', pg_typeof(lu) FROM created WHERE id = 1"),
    ).toEqual(['19.99|1.2345|2024-02-29|2024-02-29 13:45:00.123456|13:45:00.123456|1.10|jsonb']);
  });

  test.each([
    ['numeric(12,2)', '"B88="', 'decimal.handling.mode'],
    ['numeric(12,2)', '"1234"', 'decimal.handling.mode'],
    ['timestamp', '1709214300123', 'time.precision.mode'],
    ['timestamp(3)', '1709214300123456', 'time.precision.mode'],
    ['interval', '2802603500000', 'interval.handling.mode'],
    ['text', '"__debezium_unavailable_value"', 'REPLICA IDENTITY FULL'],
  ])('rejects an ambiguous value for a column of %s: %s', async (type, json, remedy) => {
    await sql(`DROP TABLE IF EXISTS mirror; CREATE TABLE mirror (id int PRIMARY KEY, cell ${type})`);
    const reasons = await (await writer(config)).write(`{"op":"u","after":{"id":1,"cell":${json}}}`);
    expect(reasons).toEqual([expect.stringMatching(`^cell: .*${remedy}`)]);
  });

  test("mirrors events in Avro, with the types of Connect's converter", async () => {
    const connect = (type: string, name: string) => [
      'null',
      { type, 'connect.name': `io.debezium.time.${name}` },
    ];
    const row = avroRecord('shop.Value', {
      id: 'int',
      price: ['null', { type: 'bytes', logicalType: 'decimal', precision: 12, scale: 2 }],
      free: ['null', avroRecord('io.debezium.data.VariableScaleDecimal', { scale: 'int', value: 'bytes' })],
      day: connect('int', 'Date'),
      ts: connect('long', 'MicroTimestamp'),
      tz: connect('string', 'ZonedTimestamp'),
    });
    const codec = avro(
      avroRecord('shop.Envelope', { before: ['null', row], after: ['null', 'shop.Value'], op: 'string' }),
    );
    const read = (bytes: Uint8Array) => typedRecord(codec, bytes).typedValue as SinkValue;
    const decoder = new Decoder(READERS.json, { read }, 'debezium', true);
    const cells = `"price":19.99,"free":{"scale":4,"value":"MDk="},"day":19782,"ts":1709214300123456,"tz":"2024-02-29T12:45:00Z"`;
    const records = [
      `{"op":"c","after":{"id":1,${cells}}}`,
      '{"op":"c","after":{"id":2}}',
      '{"op":"d","before":{"id":2}}',
    ].map((json, offset) => {
      const { source } = sinkRecord({ offset, value: encoded(codec, json) }, { values: 'bytes' });
      return decoder.decodeLoaded(source) as SinkRecord;
    });
    await sql(`DROP TABLE IF EXISTS mirror; CREATE TABLE mirror (${COLUMNS})`);
    expect(await (await writer(config)).writeRecords(records)).toEqual(new Map());
    expect(await sql('SELECT id, price, free, day, ts, tz FROM mirror')).toEqual([
      '1|19.99|1.2345|2024-02-29|2024-02-29 13:45:00.123456|2024-02-29 12:45:00+00',
    ]);
  });

  test('a delete without a key is identified by the row before it', async () => {
    const table = await writer({ ...config, table: 'keyless', primaryKey: ['id'] });
    const events = [
      '{"op":"c","after":{"id":1}}',
      '{"op":"c","after":{"id":2}}',
      '{"op":"d","before":{"id":1,"n":5}}',
    ];
    expect([await table.write(...events), await sql('SELECT * FROM keyless')]).toEqual([[], ['2']]);
  });
});
