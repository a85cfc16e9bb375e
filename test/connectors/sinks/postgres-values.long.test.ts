/** Every value is stored exactly, or its record is rejected with the name of the field. */
import { beforeAll, describe, expect, test } from 'vitest';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { type Given, usePostgres } from './postgres-support.ts';

const REJECTED = Symbol('rejected');
const containing = (...parts: string[]): unknown[] => parts.map((part) => expect.stringContaining(part));

/** By the type of the column: a JSON value, and what PostgreSQL prints for it. */
const CELLS: Record<string, Record<string, string | typeof REJECTED>> = {
  integer: {
    '1e3': '1000',
    '"5"': '5',
    '1.0': '1',
    '1.5': REJECTED,
    '"01234"': REJECTED,
    2147483648: REJECTED,
  },
  bigint: { '9223372036854775807': '9223372036854775807', '-9223372036854775809': REJECTED, true: REJECTED },
  'numeric(5,2)': { '1.230': '1.23', '"19.99"': '19.99', '1.2345': REJECTED, 1000: REJECTED, '"NaN"': 'NaN' },
  'numeric(3,-2)': { 1200: '1200', 1250: REJECTED },
  numeric: { '0.10000000000000000001': '0.10000000000000000001', '1e999999': REJECTED },
  cents: { '1.2': '1.20', '1.234': REJECTED, '-1': REJECTED },
  money: { '1.25': '$1.25', '1.255': REJECTED },
  real: { '0.1': '0.1', 16777217: REJECTED, '0.123456789': REJECTED, '1e-60': REJECTED },
  'double precision': { '0.1': '0.1', '9007199254740993': REJECTED, '"-Infinity"': '-Infinity' },
  boolean: { false: 'f', '"true"': 't', 1: 't', 2: REJECTED, '"maybe"': REJECTED },
  text: { '1.50': '1.50', '{"a":1.0}': '{"a":1.0}', '"a\\u0000"': REJECTED, '"\\ud800"': REJECTED },
  'varchar(3)': { '"😀😀😀"': '😀😀😀', '"abc "': REJECTED, '"abcd"': REJECTED },
  'char(3)': { '"ab"': 'ab ', '"abcd"': REJECTED },
  name: { '"a"': 'a', [`"${'ä'.repeat(32)}"`]: REJECTED },
  'bit(3)': { '"101"': '101', '"1011"': REJECTED, '"1"': REJECTED },
  bytea: { '"\\\\x00ff"': '\\x00ff', '"a\\\\000"': '\\x615c303030', 5: REJECTED },
  jsonb: {
    '{"n":12345678901234567890.10}': '{"n": 12345678901234567890.10}',
    '"5"': '"5"',
    '{"a":"\\u0000"}': REJECTED,
  },
  uuid: { '"D25F41F4-7379-dead-beef-a98811111111"': 'd25f41f4-7379-dead-beef-a98811111111', '"x"': REJECTED },
  mood: { '"sad"': 'sad', '"other"': REJECTED },
  tsvector: { '"a b"': "'a' 'b'", '"\'"': REJECTED },
  timestamptz: {
    0: '1970-01-01 00:00:00+00',
    86400000: '1970-01-02 00:00:00+00',
    '-1.5': '1969-12-31 23:59:59.9985+00',
    '"2024-01-01T12:00:00+05:30"': '2024-01-01 06:30:00+00',
    '"2024-01-01 12:00:00"': '2024-01-01 12:00:00+00',
    '"2024-01-01"': '2024-01-01 00:00:00+00',
    '"0000-01-01T00:00:00Z"': '0001-01-01 00:00:00+00 BC',
    '"-infinity"': '-infinity',
    '"20240101120000"': REJECTED,
    1700000000000000: REJECTED,
    '"now"': REJECTED,
    '"01/02/2024"': REJECTED,
    '"2024-02-30T00:00:00Z"': REJECTED,
    '"2016-12-31T23:59:60Z"': REJECTED,
    '"2024-01-01T00:00:00.1234567Z"': REJECTED,
  },
  'timestamp(0)': {
    '"2024-01-01T12:00:00+01:00"': '2024-01-01 11:00:00',
    '"2024-01-01T12:00:00.5Z"': REJECTED,
  },
  date: {
    '"2024-02-29"': '2024-02-29',
    86400000: '1970-01-02',
    19782: REJECTED,
    '"2024-01-01T12:00Z"': REJECTED,
  },
  'time(3)': {
    '"13:45:00.5"': '13:45:00.5',
    1500: '00:00:01.5',
    '"13:45:00.0005"': REJECTED,
    '"13:45+02"': REJECTED,
  },
  timetz: { '"13:45:00+02:00"': '13:45:00+02', '"13:45"': '13:45:00+00' },
  interval: {
    '"P1M2DT3.5S"': '1 mon 2 days 00:00:03.5',
    '"3.5s"': '00:00:03.5',
    '"0.0000001s"': REJECTED,
    5: REJECTED,
  },
  'interval day': { '"2 days"': '2 days', '"2 days 1 hour"': REJECTED },
  'timestamptz[]': {
    '[0,null,"2024-01-01"]': '{"1970-01-01 00:00:00+00",NULL,"2024-01-01 00:00:00+00"}',
    0: REJECTED,
  },
  'numeric(3,1)[]': {
    '[[1],[2.5]]': '{{1.0},{2.5}}',
    '"{1.5}"': '{1.5}',
    '"{1.25}"': REJECTED,
    '[[1],2]': REJECTED,
  },
  'varchar(4)[]': { '["NULL","\\"\\\\",""]': '{"NULL","\\"\\\\",""}', '["abcd "]': REJECTED, '[]': '{}' },
  'jsonb[]': { '[[1],"a"]': '{[1],"\\"a\\""}' },
  daterange: {
    '"[2024-01-01,2024-02-01)"': '[2024-01-01,2024-02-01)',
    '"empty"': 'empty',
    '"[1/2/24,)"': REJECTED,
  },
  tstzrange: { '"[2024-01-01 12:00,)"': '["2024-01-01 12:00:00+00",)', '[0,1]': REJECTED },
  int4multirange: { '"{[1,2),[5,7]}"': '{[1,2),[5,8)}', '["[1,2)"]': '{[1,2)}' },
  pair: {
    '{"at":0,"n":1.5}': '(1.50,"1970-01-01 00:00:00+00")',
    '{"n":1.555}': REJECTED,
    '{"x":1}': REJECTED,
  },
};

describe.skipIf(!hasPostgres)('a PostgreSQL sink', () => {
  const { sql, writer, url } = usePostgres();
  const columnsOf = (table: string) =>
    sql(
      `SELECT attname, atttypid::regtype FROM pg_attribute WHERE attrelid = '${table}'::regclass AND attnum > 0 ORDER BY attnum`,
    );

  beforeAll(async () => {
    await sql(`CREATE DOMAIN cents AS numeric(9, 2) CHECK (VALUE >= 0); CREATE TYPE mood AS ENUM ('glad', 'sad');
      CREATE TYPE pair AS (n cents, at timestamptz)`);
  });

  test.each(Object.entries(CELLS))('stores values in %s exactly, or names the field', async (type, cells) => {
    await sql(`DROP TABLE IF EXISTS cells; CREATE TABLE cells (n serial, cell ${type})`);
    const table = await writer({ table: 'cells' });
    const outcomes: Record<string, unknown> = {};
    for (const json of Object.keys(cells)) {
      const [reason] = await table.write(`{"cell":${json}}`);
      const [stored] = await sql('DELETE FROM cells RETURNING cell');
      outcomes[json] = stored ?? (/^cell[:[.]/.test(reason ?? '') ? REJECTED : reason);
    }
    expect(outcomes).toEqual(cells);
  });

  /** Writes the records as one batch and one by one, which must not differ. */
  async function outcomeOf(setup: string, config: object, records: readonly Given[]) {
    const outcomes = [];
    for (const batches of [[records], records.map((record) => [record])]) {
      await sql(`DROP TABLE IF EXISTS t; ${setup}`);
      const table = await writer({ table: 't', ...config });
      const rejected = [];
      for (const batch of batches) rejected.push(...(await table.write(...batch)));
      outcomes.push({ rejected, rows: await sql('SELECT * FROM t ORDER BY t::text') });
    }
    expect(outcomes[0]).toEqual(outcomes[1]);
    return outcomes[0];
  }

  test('a column gets the type of its first non-null value, and an inferred type rejects text', async () => {
    const records = [
      '{"zip":null}',
      '{"zip":"01234","n":1,"ok":true}',
      '{"n":"2"}',
      '{"ok":"yes"}',
      '{"zip":5}',
    ];
    expect(await outcomeOf('', {}, records)).toEqual({
      rejected: containing('n: "2" is text', 'ok: "yes" is text'),
      rows: ['NULL|NULL|NULL', '01234|1|t', '5|NULL|NULL'],
    });
    expect(await columnsOf('t')).toEqual(['zip|text', 'n|numeric', 'ok|boolean']);
  });

  test('names that PostgreSQL would shorten or reserves reject their record, and add no column', async () => {
    const long = 'ä'.repeat(32);
    const odd = ['{"s":1,"c0":2,"odradek_row":3,"t":4,"\'$$\\"\\\\":5,"xmax":null}'];
    const records = ['{"a":1,"xmin":1}', `{"${long}":1}`, '{"":1}', '{"\\u0000":1}', ...odd];
    expect(await outcomeOf('', { mode: 'upsert', primaryKey: ['t'] }, records)).toEqual({
      rejected: containing(
        'xmin: PostgreSQL reserves',
        `${long}: PostgreSQL would truncate`,
        'not allow',
        'not allow',
      ),
      rows: ['1|2|3|4|5'],
    });
    await expect(writer({ columns: [long] })).rejects.toThrow('columns.0: PostgreSQL would truncate');
  });

  test('a record with too many fields is rejected', async () => {
    const wide = JSON.stringify(Object.fromEntries(Array.from({ length: 5_000 }, (_, n) => [`f${n}`, n])));
    expect(await outcomeOf('', {}, [wide, '{"a":1}'])).toEqual({ rejected: containing('1600'), rows: ['1'] });
  });

  test('a field without a column in a table of yours rejects its record, unless it is null or not listed', async () => {
    const records = ['{"id":1,"b":"x"}', '{"id":2,"b":null}'];
    expect(await outcomeOf('CREATE TABLE t (id int)', {}, records)).toEqual({
      rejected: containing('ADD COLUMN "b" text'),
      rows: ['2'],
    });
    expect((await outcomeOf('CREATE TABLE t (id int)', { columns: ['id'] }, records))?.rows).toEqual([
      '1',
      '2',
    ]);
  });

  test('upserts equal applying the records one by one', async () => {
    const setup = `CREATE TABLE t (id numeric PRIMARY KEY, status text DEFAULT 'new', note text CHECK (note <> 'bad'))`;
    const records: Given[] = [
      ['1', '{"status":"paid"}'],
      ['1.0', '{"note":"gift"}'],
      ['2', '{"status":"paid","note":"old"}'],
      ['2', null],
      ['2', '{}'],
      ['3', '{"status":"lost","note":"bad"}'],
      ['3', '{"note":"good"}'],
    ];
    expect(await outcomeOf(setup, { mode: 'upsert' }, records)).toEqual({
      rejected: containing('t_note_check'),
      rows: ['1|paid|gift', '2|new|NULL', '3|new|good'],
    });
  });

  test('constraints see the records in their order', async () => {
    const setup =
      'CREATE TABLE t (id int PRIMARY KEY, parent int REFERENCES t DEFERRABLE INITIALLY DEFERRED)';
    const outcome = await outcomeOf(setup, {}, ['{"id":2,"parent":1}', '{"id":1}', '{"id":3,"parent":1}']);
    expect(outcome).toEqual({ rejected: containing('t_parent_fkey'), rows: ['1|NULL', '3|1'] });
  });

  test('an identity column keeps the value of the record, and a generated column rejects it', async () => {
    const setup = `CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, twice int GENERATED ALWAYS AS (id * 2) STORED)`;
    expect(await outcomeOf(setup, {}, ['{"id":700}', '{"id":null}', '{"id":5,"twice":11}'])).toEqual({
      rejected: containing('twice: the column is GENERATED'),
      rows: ['1|2', '700|1400'],
    });
    expect((await outcomeOf(setup, { mode: 'upsert' }, ['{"id":7}', '{"id":7}']))?.rows).toEqual(['7|14']);
  });

  test('follows a table that changes while the sink runs', async () => {
    await sql('CREATE TABLE altered (price numeric(9, 2), gone text)');
    const table = await writer({ table: 'altered' });
    expect(await table.write('{"price":1.23}')).toEqual([]);
    await sql('ALTER TABLE altered ALTER price TYPE numeric(9, 4), DROP gone');
    expect(await table.write('{"price":1.2345}')).toEqual([]);
    expect(await sql('SELECT * FROM altered')).toEqual(['1.2300', '1.2345']);
    await sql('TRUNCATE altered; ALTER TABLE altered ALTER price TYPE numeric(9, 1)');
    expect(await table.write('{"price":1.25}', '{"price":1.5}')).toEqual(containing('price: 1.25'));
    await sql("ALTER TABLE altered ADD note text DEFAULT 'none'");
    expect(await table.write('{"note":"x"}')).toEqual([]);
    expect(await sql('SELECT * FROM altered')).toEqual(['1.5|none', 'NULL|x']);
  });

  test('a tombstone deletes its row, or names the setting that reads its key', async () => {
    const setup = 'CREATE TABLE t (id text PRIMARY KEY)';
    const records: Given[] = [
      ['{"id":"a"}', '{"id":"a"}'],
      ['b', '{}'],
      ['{"id":"a"}', null],
      [null, null],
    ];
    expect(await outcomeOf(setup, { mode: 'upsert' }, records)).toEqual({
      rejected: containing('set keys: json', 'keys: text'),
      rows: ['a', 'b'],
    });
    expect(await outcomeOf(setup, { mode: 'upsert', keys: 'json' }, records.slice(0, 3))).toEqual({
      rejected: containing('the keys setting'),
      rows: [],
    });
  });

  test('a key that is not written may be binary, and mode: insert skips tombstones', async () => {
    const records: Given[] = [
      [Uint8Array.of(0xff), '{"id":1}'],
      ['2', null],
    ];
    for (const mode of ['insert', 'upsert'])
      expect(await outcomeOf('', { mode, primaryKey: ['id'] }, records)).toEqual({
        rejected: [],
        rows: ['1'],
      });
  });

  test('writes to a partitioned table and to a view, with no privilege but INSERT', async () => {
    await sql(`CREATE TABLE parts (id int) PARTITION BY RANGE (id); CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (9);
      CREATE VIEW shown AS SELECT * FROM parts; CREATE ROLE inserter LOGIN`);
    await writer({});
    await sql('GRANT INSERT (id) ON parts, shown TO inserter; GRANT ALL ON odradek_positions TO inserter');
    const asInserter = url().replace('postgres@', 'inserter@');
    for (const table of ['parts', 'shown']) {
      const reasons = await (await writer({ table, url: asInserter })).write('{"id":1}', '{"id":10}');
      expect(reasons).toEqual(containing('no partition'));
    }
    expect(await sql('SELECT * FROM low')).toEqual(['1', '1']);
    const forbidden = await writer({ table: 'low', url: asInserter });
    await expect(forbidden.write('{"id":1}', '{"id":2}')).rejects.toMatchObject({ code: 'STORE_REFUSES' });
  });

  test('a tombstone finds a row by a UUID, a time and bytes', async () => {
    const setup = 'CREATE TABLE t (u uuid, at timestamptz, raw bytea, PRIMARY KEY (u, at, raw))';
    const key = (at: string) => `{"u":"d25f41f4-7379-dead-beef-a98811111111","at":${at},"raw":"a"}`;
    const records: Given[] = [
      [key('0'), '{}'],
      [key('"1970-01-01T01:00:00+01:00"'), null],
    ];
    expect(await outcomeOf(setup, { mode: 'upsert', keys: 'json' }, records)).toEqual({
      rejected: [],
      rows: [],
    });
  });
});
