import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { sink } from '../../../src/connectors/sinks/index.ts';
import { postgres } from '../../../src/connectors/sinks/postgres/index.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import type { SinkPartition, SinkRecord, Store } from '../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { avro } from '../../../src/schemas/serdes/index.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { hasPostgres, Postgres } from '../../counterparts/postgres.ts';
import { sinkRecord } from './records.ts';

const partition: SinkPartition = {
  topic: 'orders',
  partition: 0,
  topicId: 'id-of-orders',
  metadata: null,
  commit: () => Promise.reject(new Error('this store keeps its own position')),
};

/** Records as they come from a topic with keys that are text, and values in JSON. */
const records = (first: number, ...values: (string | [string, string | null])[]): SinkRecord[] =>
  values.map((given, index) => {
    const [key, value] = typeof given === 'string' ? [null, given] : given;
    return sinkRecord({ offset: first + index, key, value });
  });

describe.skipIf(!hasPostgres)('a PostgreSQL sink', () => {
  let server: Postgres;
  const stores: Store[] = [];
  let groups = 0;

  beforeAll(async () => {
    server = await Postgres.start();
  });
  afterAll(async () => {
    await Promise.all(stores.map((store) => store.close()));
    await server?.stop();
  });

  const open = async (config: object, logger = silentLogger) => {
    const group = `group-${groups++}`;
    const settings = checkedSettings(postgres.keys, { topics: 'orders', group, url: server.url, ...config });
    const store = await postgres.open(settings, logger);
    stores.push(store);
    await store.position?.(partition);
    return store;
  };

  test('creates a table for the first records, and adds a column for each new field', async () => {
    const store = await open({ table: 'made "here"' });
    const first = records(
      0,
      '{"id":1,"paid":true,"at":null,"items":[{"cents":9007199254740993}]}',
      '{"id":12.50}',
    );
    expect(await store.write(partition, first)).toEqual({ stored: 2 });
    expect(await store.write(partition, records(2, '{"id":9007199254740993,"note":"x"}'))).toEqual({
      stored: 3,
    });
    expect(await server.sql(`SELECT id, paid, items, note FROM "made ""here""" ORDER BY id`)).toEqual([
      '1|t|[{"cents": 9007199254740993}]|',
      '12.50|||',
      '9007199254740993|||x',
    ]);
  });

  test('continues in a table and a schema whose names PostgreSQL truncates, and warns once for each', async () => {
    // Byte 63 is the first half of a character, so PostgreSQL keeps 62 bytes.
    const [schema, table] = ['s'.repeat(70), 'ä'.repeat(40)];
    await server.sql(`CREATE SCHEMA ${schema}`);
    const warn = vi.fn();
    const config = { schema, table, group: 'long-names' };
    const first = await open(config, { ...silentLogger, warn });
    await first.write(partition, records(0, '{"id":1}'));
    await first.write(partition, records(1, '{"id":2,"items":[]}'));
    expect(warn.mock.calls.map(([fields]) => fields)).toEqual([
      { name: schema, truncated: 's'.repeat(63) },
      { name: table, truncated: 'ä'.repeat(31) },
    ]);
    const second = await open(config);
    expect(await second.position?.(partition)).toBe(2);
    await second.write(partition, records(1, '{"id":2}', '{"id":3}'));
    expect(await server.sql(`SELECT id FROM ${'s'.repeat(63)}."${'ä'.repeat(31)}"`)).toEqual(['1', '2', '3']);
  });

  test('leaves a name whole that fits in the encoding of the database', async () => {
    await server.sql("CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0");
    const [url, table, warn] = [server.url.replace(/postgres$/, 'latin'), 'ä'.repeat(40), vi.fn()];
    const store = await open({ url, table }, { ...silentLogger, warn });
    await store.write(partition, records(0, '{"id":1}'));
    const lengths = "SELECT length(relname) FROM pg_class WHERE ascii(relname) > 127 AND relkind = 'r'";
    expect(await server.sql(lengths, url)).toEqual(['40']);
    expect(warn).not.toHaveBeenCalled();
  });

  test('names a table after a long topic, unless another topic of the sink would share it', async () => {
    const cluster = await startCluster();
    onTestFinished(() => cluster.stop());
    const client = cluster.client();
    const table = 't'.repeat(63);
    const [eu, us] = [`${table}-eu`, `${table}-us`];
    for (const topic of [eu, us, table]) {
      await client.admin().createTopic({ name: topic });
      await client.producer().send({ topic, value: JSON.stringify({ topic }) });
    }
    const start = (config: { topics: string | string[]; table?: string }) =>
      sink(client, { kind: 'postgres', url: server.url, group: `group-${groups++}`, ...config });
    const rows = (name: string) => server.sql(`SELECT topic FROM ${name} ORDER BY 1`).catch(() => 'no table');

    for (const topics of [[eu, us], [us, table], '/^t+-/']) {
      await expect((await start({ topics })).done).rejects.toMatchObject({
        code: 'STORE_REFUSES',
        message: expect.stringContaining(`would share the table ${table}`),
      });
    }
    expect(await rows(table)).toBe('no table');

    const [alone, merged] = [
      await start({ topics: '/-eu$/' }),
      await start({ topics: [eu, us], table: 'both_regions' }),
    ];
    await expect.poll(() => rows(table), { timeout: 30_000 }).toEqual([eu]);
    await expect.poll(() => rows('both_regions'), { timeout: 30_000 }).toEqual([eu, us]);
    await Promise.all([alone.stop(), merged.stop()]);
  });

  describe('with a name that PostgreSQL truncates to the table of another sink', () => {
    const upsert = { mode: 'upsert', primaryKey: ['id'] };
    const write = async (config: object, value: string, logger = silentLogger) =>
      (await open({ ...upsert, ...config }, logger)).write(partition, records(0, `{"id":1,"v":"${value}"}`));
    const long = (letter: string, suffix = '') => letter.repeat(63) + suffix;
    const collision = { code: 'STORE_REFUSES', message: expect.stringContaining('would share the table') };

    test.each([
      ['two long names', { table: long('a', '_x') }, { table: long('a', '_y') }],
      ['a long name after one that fits', { table: long('b') }, { table: long('b', '_y') }],
      ['a name that fits after a long one', { table: long('c', '_x') }, { table: long('c') }],
      ['a split character', { table: 'd'.repeat(60) }, { table: `${'d'.repeat(60)}😀` }],
      ['the default schema', { table: long('e', '_x') }, { schema: 'public', table: long('e', '_y') }],
      ['two long schemas', { schema: long('f', '_x'), table: 't' }, { schema: long('f', '_y'), table: 't' }],
    ])('fails before it writes: %s', async (_, first: { table: string; schema?: string }, second) => {
      if (first.schema) await server.sql(`CREATE SCHEMA ${first.schema}`);
      await write(first, 'first');
      await expect(write(second, 'second')).rejects.toMatchObject(collision);
      const rows = () => server.sql(`SELECT v FROM ${first.schema ?? 'public'}.${first.table}`);
      expect(await rows()).toEqual(['first']);
      await write(first, 'same name');
      expect(await rows()).toEqual(['same name']);
    });

    test('only one of two sinks that start together writes', async () => {
      await server.sql('CREATE SCHEMA together');
      const results = await Promise.allSettled(
        ['_x', '_y'].map((suffix) => write({ schema: 'together', table: long('g', suffix) }, suffix)),
      );
      expect(results.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: collision }]);
    });

    test('continues in an existing table, and the statement in the error releases its name', async () => {
      await server.sql(`CREATE TABLE ${long('h')} (id int PRIMARY KEY, v text);
        COMMENT ON TABLE ${long('h')} IS 'of the user'`);
      await write({ table: long('h', '_x') }, 'first');
      const message = await write({ table: long('h', '_y') }, 'second').then(String, String);
      expect(message).toContain(long('h', '_x'));
      await server.sql(message.slice(message.indexOf('DELETE FROM')));
      await write({ table: long('h', '_y') }, 'renamed');
      expect(await server.sql(`SELECT v, obj_description(tableoid, 'pg_class') FROM ${long('h')}`)).toEqual([
        'renamed|of the user',
      ]);
    });

    test('a sink may change its own long name to the truncated one', async () => {
      await write({ table: long('i', '_x'), group: 'shortened' }, 'first');
      const store = await open({ ...upsert, table: long('i'), group: 'shortened' });
      expect(await store.write(partition, records(1, '{"id":2}'))).toEqual({ stored: 2 });
    });

    test('a role that cannot record the name writes with a warning, and checks what it can read', async () => {
      const table = long('j', '_x');
      await server.sql(`CREATE SCHEMA locked; CREATE ROLE writer LOGIN PASSWORD 'secret';
        CREATE TABLE locked.${table} (id int PRIMARY KEY, v text)`);
      await open({ schema: 'locked' });
      await server.sql(`GRANT USAGE ON SCHEMA locked TO writer;
        GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA locked TO writer`);
      const url = Object.assign(new URL(server.url), { username: 'writer', password: 'secret' }).href;
      const isWarned = async () => {
        const warn = vi.fn();
        await write({ url, schema: 'locked', table }, 'restricted', { ...silentLogger, warn });
        return warn.mock.calls.some(([, message]) => message.includes('cannot detect'));
      };
      expect(await isWarned()).toBe(true);
      await write({ schema: 'locked', table }, 'owner');
      expect(await isWarned()).toBe(true);
      await server.sql('GRANT SELECT ON locked.odradek_table_names TO writer');
      expect(await isWarned()).toBe(false);
      const other = { url, schema: 'locked', table: long('j', '_y') };
      await expect(write(other, 'other')).rejects.toMatchObject(collision);
    });
  });

  test('reads fields by the types of the table, and leaves defaults to it', async () => {
    await server.sql(`
      CREATE TYPE mood AS ENUM ('glad', 'sad');
      CREATE TABLE typed (id bigint, price numeric(20, 4), at timestamptz, local timestamp, day date, raw bytea, mood mood,
        tags text[], extra jsonb, made text DEFAULT 'here', twice bigint GENERATED ALWAYS AS (id * 2) STORED)`);
    const store = await open({ table: 'typed' });
    const full = `{"id":4611686018427387903,"price":1234567890123456.7891,"at":"2026-12-24T09:00:00.123456+01:00",
      "local":1700000000123,"day":"2026-12-24","raw":"\\\\x00ff","mood":"sad","tags":["a","b,c"],"extra":{"a":[1.10]}}`;
    const other = '{"id":1,"at":1700000000123,"made":"there"}';
    await store.write(partition, records(0, full, other, '{"id":2,"made":null}'));
    expect(await server.sql("SET timezone = 'UTC'; SELECT * FROM typed ORDER BY id DESC")).toEqual([
      '4611686018427387903|1234567890123456.7891|2026-12-24 08:00:00.123456+00|2023-11-14 22:13:20.123|2026-12-24|\\x00ff|sad|{a,"b,c"}|{"a": [1.10]}|here|9223372036854775806',
      '2||||||||||4',
      '1||2023-11-14 22:13:20.123+00|||||||there|2',
    ]);
  });

  test('keeps the last record of a key, and deletes its row when there is no value', async () => {
    const store = await open({ table: 'states', mode: 'upsert', primaryKey: ['id'] });
    await store.write(partition, records(0, ['7', null]));
    await store.write(
      partition,
      records(1, ['1', '{"state":"new"}'], ['2', '{"state":"new"}'], ['1', '{"state":"sent"}']),
    );
    await store.write(
      partition,
      records(4, ['2', null], ['3', '{"state":"new"}'], ['3', null], ['4', null], ['4', '{"state":"back"}']),
    );
    expect(await server.sql('SELECT id, state FROM states ORDER BY id')).toEqual(['1|sent', '4|back']);
  });

  test('finds the one record that can never be stored, and writes those around it', async () => {
    await server.sql('CREATE TABLE strict (id int PRIMARY KEY, name text, CHECK (id <> 13))');
    const store = await open({ table: 'strict' });
    const all = records(
      0,
      ...Array.from({ length: 20 }, (_, id) => `{"id":${id},"name":"${id === 17 ? 'a\\u0000b' : id}"}`),
      '{"id":3}',
      '{"id":"many"}',
      ['20', null],
      '{"id":21}',
    );
    const rejected: [number, string][] = [];
    for (let rest = all; rest.length > 0;) {
      const written = await store.write(partition, rest);
      for (const { source, reason } of written.rejected ?? []) rejected.push([source.offset, reason]);
      rest = rest.filter(({ offset }) => offset >= written.stored);
    }
    expect(rejected).toEqual([
      [13, expect.stringContaining('strict_id_check')],
      [17, expect.stringContaining('\\u0000')],
      [20, expect.stringContaining('Key (id)=(3) already exists')],
      [21, expect.stringContaining('id: "many"')],
    ]);
    expect(await server.sql('SELECT count(*), max(id) FROM strict')).toEqual(['19|21']);
  });

  test.each([
    ['listed', 'CREATE TABLE listed (id int)', { columns: ['id', 'b'] }, /has no column "b"/],
    ['keyless', 'CREATE TABLE keyless (id int, b text)', { mode: 'upsert' }, /no primary key/],
    [
      'unique',
      'CREATE TABLE "unique" (id int, b text, c jsonb)',
      { mode: 'upsert', primaryKey: ['id'] },
      /unique/,
    ],
  ])('says what is wrong with the table %s', async (table, create, config, message) => {
    await server.sql(create);
    const writing = open({ table, ...config }).then((store) =>
      store.write(partition, records(0, '{"id":1,"b":"x","c":{}}')),
    );
    await expect(writing).rejects.toMatchObject({
      code: 'STORE_REFUSES',
      message: expect.stringMatching(message),
    });
  });

  test('a stalled process writes nothing after another has taken over', async () => {
    const config = { table: 'once', group: 'shared' };
    const [first, second] = [await open(config), await open(config)];
    await first.write(partition, records(0, '{"id":0}'));
    expect(await second.write(partition, records(0, '{"id":0}', '{"id":1}'))).toEqual({
      stored: 1,
      isOvertaken: true,
    });
    expect(await second.write(partition, records(1, '{"id":1}'))).toEqual({ stored: 2 });
    expect(await first.write(partition, records(1, '{"id":1}', '{"id":2}'))).toEqual({
      stored: 2,
      isOvertaken: true,
    });
    expect(await server.sql('SELECT id FROM once ORDER BY id')).toEqual(['0', '1']);
  });

  test('derives column types from the value schema', { timeout: 60_000 }, async () => {
    const cluster = await startCluster();
    const client = cluster.client();
    const registry = `${cluster.node(1).url.replace('ws', 'http')}/registry`;
    const fields = [
      { name: 'id', type: 'long' },
      { name: 'price', type: { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 } },
      { name: 'at', type: { type: 'long', logicalType: 'timestamp-millis' } },
      { name: 'days', type: { type: 'array', items: { type: 'int', logicalType: 'date' } } },
    ];
    const value = avro({ registry, schema: { type: 'record', name: 'Bill', fields } });
    await client.admin().createTopic({ name: 'bills' });
    const bill = { id: 1, price: Uint8Array.of(0x30, 0x39), at: 1_700_000_000_123, days: [1] };
    await client.producer({ value }).send({ topic: 'bills', value: bill });
    const config = {
      topics: 'bills',
      group: 'to-bills',
      url: server.url,
      values: 'schema',
      registry,
    } as const;
    const running = await sink(client, { kind: 'postgres', ...config });
    const rows = () =>
      server.sql("SET timezone = 'UTC'; SELECT *, pg_typeof(price) FROM bills").catch(() => []);
    await expect
      .poll(rows, { timeout: 30_000 })
      .toEqual(['1|123.45|2023-11-14 22:13:20.123+00|["1970-01-02"]|numeric']);
    await running.stop();

    // A JSON column that an earlier release created keeps its form.
    await server.sql("CREATE TABLE earlier (days jsonb); COMMENT ON TABLE earlier IS 'Made by odradek sink'");
    const continued = await sink(client, { kind: 'postgres', ...config, group: 'earlier', table: 'earlier' });
    await expect.poll(() => server.sql('SELECT days FROM earlier'), { timeout: 30_000 }).toEqual(['[1]']);
    await continued.stop();
    await cluster.stop();
  });
});
