/**
 * Writes random schemas and values of all three formats in random batches, and verifies the stored values in
 * SQL.
 */
import { describe, expect, test } from 'vitest';
import { Decoder, READERS } from '../../../src/connectors/sinks/decoding.ts';
import type { SinkRecord, SinkValue } from '../../../src/connectors/sinks/store.ts';
import { avroCodec } from '../../../src/schemas/serdes/avro/codec.ts';
import { Input } from '../../../src/schemas/serdes/bytes.ts';
import type { Codec } from '../../../src/schemas/serdes/codec.ts';
import { jsonSchemaCodec } from '../../../src/schemas/serdes/json-schema/codec.ts';
import { protobufCodec } from '../../../src/schemas/serdes/protobuf/codec.ts';
import { parseJson, printJson } from '../../../src/values/json.ts';
import { isNumeric } from '../../../src/values/numbers.ts';
import { Interval, NANOS_PER, TimeValue } from '../../../src/values/times.ts';
import { Branch, bare, type Fields, isFields, isList, type Value } from '../../../src/values/value.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { served } from '../../schemas/serdes/protobuf/support.ts';
import { randomAvro } from '../../schemas/serdes/random-avro-bytes.ts';
import { draw } from '../../schemas/serdes/random-values.ts';
import { usePostgres } from './postgres-support.ts';
import { sinkRecord } from './records.ts';

const FIRST_SEED = Number(process.env.SEED ?? 1);
const SEEDS = Array.from({ length: Number(process.env.SINK_SEEDS ?? 16) }, (_, index) => FIRST_SEED + index);
const FIELDS = 4;
const RECORDS = 16;
const KEYS = 8;

type Below = ReturnType<typeof draw>;
type SchemaType = NonNullable<SinkValue['schemaType']>;
interface Source {
  readonly codec: Codec;
  bytes(): Uint8Array;
}

const pick = <T>(below: Below, items: readonly T[]): T => items[below(items.length)] as T;
const times = <T>(length: number, make: (index: number) => T): T[] =>
  Array.from({ length }, (_, at) => make(at));

const STRINGS = ['""', '"01234"', '"NULL"', '"\\\\x00"', '"é\\n\\"😀{,}"', '"a "', '"\\u0000"'];
const NUMBERS = ['0', '-1.50', '1e21', '9007199254740993', '0.10000000000000000001', '5e-324'];
const JSON_FIELDS: [object, string[]][] = [
  [{ type: 'string' }, STRINGS],
  [{ type: ['number', 'null'] }, [...NUMBERS, 'null']],
  [{ type: 'integer' }, ['0', '-7', '123456789012345678901234567890']],
  [{ type: 'boolean' }, ['true', 'false']],
  [{ type: 'string', format: 'date-time' }, ['"2024-01-01T12:00:00.123456789+05:30"']],
  [{ type: 'array' }, [`[${NUMBERS}]`, '[]', '[null,[{}]]']],
  [{ type: 'object' }, STRINGS.map((text) => `{${text}:${text}}`)],
];
const PROTOBUF_FIELDS: [string, string[]][] = [
  ['string', STRINGS],
  ['optional sint32', ['0', '-2147483648']],
  ['uint32', ['4294967295']],
  ['int64', ['"-9223372036854775808"', '"1"']],
  ['fixed64', ['"18446744073709551615"']],
  ['float', ['0.1', '"NaN"', '3.4e38']],
  ['double', ['5e-324', '"-Infinity"', '0.30000000000000004']],
  ['bool', ['true']],
  ['bytes', ['"AP8="']],
  ['Mood', ['"SAD"']],
  ['repeated uint64', ['["18446744073709551615","0"]']],
  ['map<int32, bytes>', ['{"2":"AP8=","1":""}']],
  [
    'google.protobuf.Timestamp',
    ['"0001-01-01T00:00:00Z"', '"2024-02-29T00:00:00.000001Z"', '"1970-01-01T00:00:00.000000001Z"'],
  ],
  ['google.protobuf.Duration', ['"-1.000000001s"']],
];

/** JSON in which each field is present or not. */
const jsonWith = (below: Below, fields: readonly (readonly [unknown, string[]])[]): string =>
  `{${fields.flatMap(([, values], at) => (below(4) ? `"f${at}":${pick(below, values)}` : []))}}`;

const SOURCES: Record<SchemaType, (below: Below) => Source> = {
  AVRO(below) {
    const parts = times(FIELDS, () => randomAvro(below(1_000_000)));
    // Each part is a record with one field, and gets a namespace for its named types.
    const fields = parts.map(({ schema }, at) => ({
      name: `f${at}`,
      type: JSON.parse(JSON.stringify(schema).replace(/"name":"R(\d+)"(?!,"type")/g, `"name":"n${at}.R$1"`))
        .fields[0].type,
    }));
    const codec = avroCodec({
      text: JSON.stringify({ type: 'record', name: 'Row', fields }),
      referenced: [],
    });
    return { codec, bytes: () => Uint8Array.from(parts.flatMap((part) => part.bytes())) };
  },
  JSON(below) {
    const fields = times(FIELDS, () => pick(below, JSON_FIELDS));
    const properties = Object.fromEntries(fields.map(([schema], at) => [`f${at}`, schema]));
    const codec = jsonSchemaCodec({ text: JSON.stringify({ type: 'object', properties }), referenced: [] });
    return { codec, bytes: () => Buffer.from(jsonWith(below, fields)) };
  },
  PROTOBUF(below) {
    const fields = times(FIELDS, () => pick(below, PROTOBUF_FIELDS));
    const codec = protobufOf(fields.map(([type], at) => `${type} f${at} = ${at + 1};`).join(' '));
    return { codec, bytes: () => codec.encoder().encode(parseJson(jsonWith(below, fields)), {}) };
  },
};

function protobufOf(fields: string): Codec {
  const imports = 'import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";';
  return protobufCodec(
    served(`syntax = "proto3"; ${imports} message Row { ${fields} } enum Mood { GLAD = 0; SAD = 5; }`),
  );
}

function recordOf(codec: Codec, schemaType: SchemaType, given: Parameters<typeof sinkRecord>[0]): SinkRecord {
  const read = (bytes: Uint8Array): SinkValue => {
    const origin = { topic: 'orders', headers: [], isKey: false };
    return { ...codec.decode(new Input(bytes, 0), new Input(Uint8Array.of(0), 0), origin), schemaType };
  };
  const { source } = sinkRecord(given, { values: 'bytes' });
  const record = new Decoder(READERS.text, { ...READERS.bytes, read }).decodeLoaded(source);
  if ('reason' in record) throw new Error(record.reason);
  return record;
}

function* batchesOf<T>(below: Below, items: readonly T[]): Generator<T[]> {
  for (const rest = [...items]; rest.length > 0;) yield rest.splice(0, 1 + below(rest.length));
}

/** The documented form within jsonb. */
function jsonOf(value: Value): string {
  if (value instanceof Uint8Array) return `"\\\\x${Buffer.from(value).toString('hex')}"`;
  if (value instanceof Branch) return jsonOf(new Map([[value.name, value.value]]));
  if (isList(value)) return `[${value.map(jsonOf)}]`;
  if (isFields(value))
    return `{${Array.from(value, ([name, each]) => `${JSON.stringify(name)}:${jsonOf(each)}`)}}`;
  return printJson(value, { numbers: 'bare' });
}

/** A condition that holds if the column has the value, and its parameter. Times are compared as counts, not as text. */
function equality(column: string, type: string, given: Value): [string, string] {
  const value = bare(given);
  if (value === null) return [`${column} IS NULL AND $2 = ''`, ''];
  if (type === 'jsonb') return [`${column} = $2::jsonb`, jsonOf(given)];
  if (value instanceof Uint8Array)
    return [`encode(${column}, 'hex') = $2`, Buffer.from(value).toString('hex')];
  if (value instanceof Interval) {
    const part = (name: string): string => `extract(${name} FROM ${column})`;
    const millis = `${part('hour')} * 3600000 + ${part('minute')} * 60000 + ${part('milliseconds')}`;
    const parts = `ARRAY[${part('year')} * 12 + ${part('month')}, ${part('day')}, ${millis}]`;
    return [`${parts} = $2::numeric[]`, `{${value.months},${value.days},${value.millis}}`];
  }
  if (value instanceof TimeValue) {
    const days = value.kind === 'time' ? '0' : `(${column}::date - date '1970-01-01')::numeric`;
    const seconds = value.kind === 'date' ? '0' : `extract(epoch FROM ${column}::time)`;
    return [`(${days} * 86400 + ${seconds}) * 1e9 = $2::numeric`, String(value.nanos)];
  }
  if (isNumeric(value)) return [`${column}::text::numeric = $2::numeric`, String(value)];
  return [`${column}::text = $2`, type === 'uuid' ? String(value).toLowerCase() : String(value)];
}

/** True for values that PostgreSQL cannot store: NUL in text, nanoseconds, and out-of-range times. */
function isBeyondPostgres(given: Value): boolean {
  const value = bare(given);
  if (value instanceof Interval) return Math.max(value.months, value.days) >= 2 ** 31;
  if (!(value instanceof TimeValue)) return jsonOf(value).includes('\\u0000');
  const days = value.nanos / NANOS_PER.days;
  return (
    value.nanos % 1_000n !== 0n ||
    days < -2_440_588n ||
    days > (value.kind === 'date' ? 2_145_042_905n : 106_762_939n)
  );
}

describe.skipIf(!hasPostgres)('a PostgreSQL sink', () => {
  const { sql, writer } = usePostgres();

  test.each(['AVRO', 'JSON', 'PROTOBUF'] as const)(
    'stores random values of %s exactly',
    { timeout: 600_000 },
    async (schemaType) => {
      let cells = 0;
      for (const seed of SEEDS) {
        const below = draw(seed);
        const { codec, bytes } = SOURCES[schemaType](below);
        const records = times(RECORDS, (offset) =>
          recordOf(codec, schemaType, {
            offset,
            key: `${below(KEYS)}`,
            value: offset && !below(6) ? null : bytes(),
          }),
        );
        // The primary key is known even if every record is rejected.
        await sql(
          `DROP TABLE IF EXISTS t; CREATE TABLE t (id text PRIMARY KEY); COMMENT ON TABLE t IS 'Made by odradek sink'`,
        );
        const table = await writer({ table: 't', mode: 'upsert' });
        const rows = new Map<string, Fields>();
        for (const batch of batchesOf(below, records)) {
          const reasons = await table.writeRecords(batch);
          for (const { offset, typedKey, typedValue } of batch) {
            const [id, fields] = [String(typedKey()?.value), typedValue?.value as Fields | undefined];
            const reason = reasons.get(offset);
            if (reason !== undefined)
              expect(
                isBeyondPostgres(fields?.get(reason.slice(0, 2)) ?? null),
                `seed ${seed}: ${reason}`,
              ).toBe(true);
            else if (fields) rows.set(id, fields);
            else rows.delete(id);
          }
        }
        expect(await sql('SELECT id FROM t ORDER BY id'), `seed ${seed}`).toEqual([...rows.keys()].sort());
        const columns = await sql(
          `SELECT attname, atttypid::regtype FROM pg_attribute WHERE attrelid = 't'::regclass`,
        );
        const types = new Map(columns.map((column) => column.split('|') as [string, string]));
        for (const [id, fields] of rows) {
          for (const column of times(FIELDS, (at) => `f${at}`)) {
            const [value, type] = [fields.get(column) ?? null, types.get(column)];
            if (bare(value) === null && !type) continue;
            const [condition, parameter] = equality(column, type ?? '', value);
            const [found] = await sql(`SELECT ${condition}, ${column} FROM t WHERE id = $1`, [id, parameter]);
            expect(found, `seed ${seed}: ${printJson(value)} as ${type}`).toMatch(/^t\|/);
            cells++;
          }
        }
      }
      expect(cells).toBeGreaterThan(SEEDS.length * FIELDS);
    },
  );

  test.each([
    [
      'upsert',
      "CREATE TABLE t (id int PRIMARY KEY, a text DEFAULT 'new', b numeric(3,1) UNIQUE, c int DEFAULT 0 CHECK (c < 2))",
    ],
    ['insert', "CREATE TABLE t (id int, a text DEFAULT 'new' NOT NULL, b numeric(3,1) UNIQUE, c int)"],
    ['upsert', ''],
  ])('the result of %s does not depend on the batches: %s', { timeout: 600_000 }, async (mode, setup) => {
    const values = ['null', '1', '1.0', '2', '1.25', '"01"', '"x"', 'true'];
    for (const seed of SEEDS.slice(0, SEEDS.length / 4)) {
      const below = draw(seed);
      const json = (): string =>
        `{${['a', 'b', 'c'].flatMap((name) => (below(2) ? `"${name}":${pick(below, values)}` : []))}}`;
      const records = times(30, (offset) =>
        sinkRecord({ offset, key: `${below(3)}`, value: below(6) ? json() : null }),
      );
      const outcomes = [];
      for (const batches of [records.map((record) => [record]), batchesOf(below, records)]) {
        await sql(`DROP TABLE IF EXISTS t; ${setup}`);
        const table = await writer({ table: 't', mode, primaryKey: ['id'] });
        const rejected = [];
        for (const batch of batches) rejected.push(...(await table.writeRecords(batch)));
        outcomes.push({ rejected, rows: await sql('SELECT row_to_json(t)::text FROM t ORDER BY 1') });
      }
      expect(outcomes[1], `seed ${seed}`).toEqual(outcomes[0]);
    }
  });

  test.each([
    ['', 'order_id|mood|card|cash_cents', 'A-1|SAD|4111|NULL'],
    ['CREATE TABLE t (order_id text, mood text, card text)', 'order_id|mood|card', 'A-1|SAD|4111'],
    // A table as an earlier release created it.
    [
      `CREATE TABLE t ("orderId" text, mood numeric, "paidBy" jsonb); COMMENT ON TABLE t IS 'Made by odradek sink'`,
      'orderId|mood|paidBy',
      'A-1|5|{"case": "card", "value": "4111"}',
    ],
  ])('finds the columns of Protobuf fields: %s', async (setup, names, row) => {
    await sql(`DROP TABLE IF EXISTS t; ${setup}`);
    const codec = protobufOf(
      'string order_id = 1; Mood mood = 2; oneof paid_by { string card = 3; int32 cash_cents = 4; }',
    );
    const value = codec.encoder().encode(parseJson('{"order_id":"A-1","mood":"SAD","card":"4111"}'), {});
    const table = await writer({ table: 't' });
    expect(await table.writeRecords([recordOf(codec, 'PROTOBUF', { value })])).toEqual(new Map());
    const columns = await sql(
      "SELECT attname FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum > 0 ORDER BY attnum",
    );
    expect([columns.join('|'), ...(await sql('SELECT * FROM t'))]).toEqual([names, row]);
  });
});
