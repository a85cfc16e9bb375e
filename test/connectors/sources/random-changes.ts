/** Random statements over all common column types. */
import { createHash } from 'node:crypto';
import * as fc from 'fast-check';
import type { QueryConfig } from 'pg';

/** Generators of values, by SQL type. */
type Columns = Readonly<Record<string, fc.Arbitrary<unknown>>>;

const or = (usual: fc.Arbitrary<unknown>, ...edges: string[]) =>
  fc.oneof({ arbitrary: usual, weight: 3 }, fc.constantFrom(...edges));
const TOASTED = createHash('shake256', { outputLength: 3000 }).digest('base64');
const text = or(
  fc.string({ unit: 'binary' }).map((each) => each.replaceAll('\0', '')),
  'NULL',
  '',
  ' a,"b\\{}()\n',
  '\uFEFF\u00A0a',
  TOASTED,
);
const int64 = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String);
const instant = fc
  .tuple(
    fc.date({ min: new Date('1600-01-01'), max: new Date('2250-01-01'), noInvalidDate: true }),
    fc.constantFrom('', '001', '99'),
  )
  .map(([date, micros]) => date.toISOString().replace('Z', `${micros}Z`));
const json = or(
  fc.record({ a: text, b: fc.array(fc.integer()) }).map((each) => JSON.stringify(each)),
  '[12345678901234567890.10]',
  '"a"',
);
const list = (item: fc.Arbitrary<unknown>) => fc.array(fc.option(item), { maxLength: 3 });
const decimal = fc.tuple(fc.integer(), fc.nat(99)).map((parts) => parts.join('.'));

export const TYPES = `CREATE TYPE mood AS ENUM ('sad', 'so so'); CREATE DOMAIN amount AS bigint; CREATE TYPE pair AS (n int, words text[]);`;

/** The types and values for which Debezium is a valid judge. */
export const COMMON_COLUMNS: Columns = {
  boolean: fc.boolean(),
  smallint: fc.integer({ min: -32_768, max: 32_767 }),
  integer: fc.integer(),
  bigint: int64,
  real: or(
    fc.integer({ min: -99_999, max: 99_999 }).map((n) => n / 100),
    'NaN',
  ),
  'double precision': or(fc.double(), 'NaN', '-Infinity'),
  numeric: or(decimal, 'NaN', 'Infinity', '123456789012345678901234567890.000000000000000000010'),
  'numeric(14,2)': decimal,
  money: decimal,
  text,
  'varchar(20)': fc.string(),
  'char(12)': fc.string(),
  bytea: fc.uint8Array().map((bytes) => Buffer.from(bytes)),
  uuid: fc.uuid(),
  json,
  jsonb: json,
  date: instant,
  time: or(
    instant.map((each) => each.slice(11, -1)),
    '00:00:01',
    '24:00:00',
  ),
  timestamp: or(instant, 'infinity', '-infinity'),
  'timestamp(3)': instant,
  timestamptz: or(instant, 'infinity'),
  interval: fc.constantFrom('0', '14 mons 2 days 3.5 s', '-1 day 100:00:00.000001', '-00:01:00.25'),
  inet: fc.ipV4(),
  int4range: fc.constantFrom('empty', '[1,5)', '(,3)'),
  mood: fc.constantFrom('sad', 'so so'),
  amount: int64,
  'bigint[]': list(int64),
  'text[]': list(text),
  'numeric[]': list(decimal),
};

const EXTREME_TIMES = ['infinity', '-infinity', '0001-02-29 01:00:00.5 BC', '0044-03-15 BC', '12345-01-01'];

export const ALL_COLUMNS: Columns = {
  ...COMMON_COLUMNS,
  real: or(fc.float(), '-0'),
  date: or(instant, ...EXTREME_TIMES),
  timestamp: or(instant, ...EXTREME_TIMES),
  timestamptz: or(instant, ...EXTREME_TIMES),
  timetz: fc.constantFrom('01:02:03.5+05:30', '23:00-08'),
  varbit: fc.constantFrom('', '0', '00101'),
  point: fc.constant('(1.5,-2)'),
  tsvector: fc.constant('a:1 fat'),
  tstzrange: fc.constant('[2024-01-01,2024-02-01)'),
  pair: fc.constantFrom('(,)', '(1,{})', String.raw`(2,"{""a \\""b"",NULL}")`),
  'integer[][]': fc.constant('{{1,2},{NULL,4}}'),
  'timestamptz[]': list(instant),
  'jsonb[]': list(json),
};

export const createTable = (name: string, columns: Columns): string =>
  `CREATE TABLE ${name} (id int PRIMARY KEY, ${Object.keys(columns).map((type) => `"${type}" ${type}`)}); ALTER TABLE ${name} REPLICA IDENTITY FULL;`;

export function statements(table: string, columns: Columns): fc.Arbitrary<QueryConfig> {
  const id = fc.noBias(fc.nat(120));
  const query = (text: string, ...values: fc.Arbitrary<unknown>[]) =>
    fc.tuple(...values).map((values) => ({ text, values }));
  const row = [id, ...Object.values(columns).map((each) => fc.option(each))];
  const updates = Object.entries(columns).map(([type, value]) =>
    query(`UPDATE ${table} SET "${type}" = $2 WHERE id BETWEEN $1 AND $1 + 2`, id, fc.option(value)),
  );
  return fc.oneof(
    {
      weight: 3,
      arbitrary: query(
        `INSERT INTO ${table} VALUES (${row.map((_, at) => `$${at + 1}`)}) ON CONFLICT DO NOTHING`,
        ...row,
      ),
    },
    { weight: 3, arbitrary: fc.oneof(...updates) },
    query(
      `UPDATE ${table} SET id = $2 WHERE id = $1 AND NOT EXISTS (SELECT FROM ${table} WHERE id = $2)`,
      id,
      id,
    ),
    query(`DELETE FROM ${table} WHERE id = $1`, id),
  );
}
