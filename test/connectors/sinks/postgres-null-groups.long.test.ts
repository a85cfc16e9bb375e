/** The PostgreSQL sink stores the null group of a view as NULL. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { TestTopics } from '../../../src/streams/dsl/test-topics.ts';
import { count, session, type Table, TestDriver } from '../../../src/streams/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { usePostgres } from './postgres-support.ts';
import { sinkRecord } from './records.ts';

type Row = { owner: number | null; g: number };

const ROWS = [null, 7, null].map((owner, key) => ({ key, value: { owner, g: 1 }, timestamp: 1 }));
const DELETES = [0, 2].map((key) => ({ key, value: null }));

/** `read` hides the headers that are meant for sinks. */
function outputOf(build: (driver: TestDriver) => void, keys: 'text' | 'json' = 'text') {
  const append = vi.spyOn(TestTopics.prototype, 'append');
  onTestFinished(() => append.mockRestore());
  const driver = new TestDriver({ views: true });
  build(driver);
  let offset = 0;
  return (inputs: Parameters<TestDriver['send']>[1]) => {
    append.mockClear();
    driver.send('in', inputs);
    return append.mock.calls
      .map(([record]) => record)
      .filter(({ topic }) => topic === 'out')
      .map(({ key, value, headers }) =>
        sinkRecord({ key, value, headers: [...headers], offset: offset++ }, { keys }),
      );
  };
}

const byOwner = (rows: Table<Row>) => rows.groupBy(({ owner }) => owner).aggregate('n', { n: count() });
const byBoth = (rows: Table<Row>) =>
  rows.groupBy(({ owner, g }) => ({ owner, g })).aggregate('n', { n: count() });
const withOwner = (rows: Table<Row>) => byOwner(rows).map(({ n }, owner) => ({ owner, n }));
const ranked = (rows: Table<Row>) =>
  rows
    .groupBy(({ owner }) => owner)
    .top('top', 1, ({ g }) => g)
    .map(({ group, rank }) => ({ owner: group, g: rank, n: group ? 1 : 2 }));

describe.skipIf(!hasPostgres)('null groups (needs PostgreSQL)', () => {
  const db = usePostgres();
  const create = (columns: string) => db.sql(`DROP TABLE IF EXISTS t; CREATE TABLE t (${columns})`);
  const writer = (config: object) => db.writer({ table: 't', mode: 'upsert', ...config });
  const ONE = 'n int, UNIQUE NULLS NOT DISTINCT (owner)';
  const TWO = 'owner int, g int, n int, UNIQUE NULLS NOT DISTINCT (g, owner)';

  test.each([
    ['an integer', byOwner, `owner int, ${ONE}`, { primaryKey: ['owner'] }],
    ['text', byOwner, `owner text, ${ONE}`, { primaryKey: ['owner'] }],
    ['a field of the value', withOwner, `owner int, ${ONE}`, { primaryKey: ['owner'] }],
    ['a field of the key', byBoth, TWO, { primaryKey: ['owner', 'g'], keys: 'json' }],
    ['the group of a ranking', ranked, TWO, { primaryKey: ['owner', 'g'] }],
    [
      'keyColumn',
      byOwner,
      'owner int UNIQUE, n int, k text UNIQUE',
      { primaryKey: ['owner'], keyColumn: 'k' },
    ],
    ['keyColumn as the primary key', withOwner, 'owner int, n int, k text PRIMARY KEY', { keyColumn: 'k' }],
  ])('a null group is written, updated and deleted: %s', async (_, query, columns, config) => {
    await create(columns);
    const sink = await writer(config);
    const send = outputOf(
      (driver) => (query(driver.table<Row>('in')) as Table<unknown, unknown>).to('out'),
      'keys' in config ? 'json' : 'text',
    );
    for (const [inputs, expected] of [
      [ROWS, ['7|1', 'NULL|2']],
      [DELETES, ['7|1']],
    ] as const) {
      expect(await sink.writeRecords(send(inputs))).toEqual(new Map());
      expect(await db.sql('SELECT owner, n FROM t ORDER BY 1')).toEqual(expected);
    }
  });

  test('the merged sessions of a null group are deleted', async () => {
    await create('key int, start bigint, "end" bigint, value int, UNIQUE NULLS NOT DISTINCT (key, start)');
    const sink = await writer({ primaryKey: ['key', 'start'] });
    const send = outputOf((driver) =>
      driver
        .stream('in')
        .groupBy(() => null)
        .window(session({ ms: 10, grace: 100 }))
        .aggregate('n', count())
        .updates()
        .to('out'),
    );
    const records = send([20, 5, 12].map((timestamp) => ({ value: 1, timestamp })));
    expect(await sink.writeRecords(records)).toEqual(new Map());
    expect(await db.sql('TABLE t')).toEqual(['NULL|5|20|3']);
  });

  test.each(['owner int PRIMARY KEY', 'owner text PRIMARY KEY', 'owner text UNIQUE'])(
    'a table with %s rejects the null group, and names the remedy',
    async (column) => {
      await create(`${column}, n int`);
      const sink = await writer({ primaryKey: ['owner'] });
      const send = outputOf((driver) => byOwner(driver.table<Row>('in')).to('out'));
      const reasons = await sink.writeRecords(send(ROWS.slice(0, 2)));
      expect([...reasons.values()]).toEqual([
        expect.stringMatching(/null group.*NULLS NOT DISTINCT.*keyColumn/),
      ]);
      expect(await db.sql('TABLE t')).toEqual(['7|1']);
    },
  );

  test('the key \\N of another producer stays text', async () => {
    await create(`owner text, ${ONE}`);
    expect(await (await writer({ primaryKey: ['owner'] })).write(['\\N', '{"n":1}'])).toEqual([]);
    expect(await db.sql('TABLE t')).toEqual(['\\N|1']);
  });
});
