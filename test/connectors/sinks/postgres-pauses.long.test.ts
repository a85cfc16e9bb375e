import pg from 'pg';
import { describe, expect, onTestFinished, test } from 'vitest';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { useSinks, WAIT } from './pause-support.ts';
import { usePostgres } from './postgres-support.ts';

describe.skipIf(!hasPostgres)('a failing table (needs PostgreSQL)', { timeout: 300_000 }, () => {
  const { url, sql } = usePostgres();
  const { create, send, start, problems } = useSinks();
  const rows = (table: string) => sql(`SELECT n FROM ${table} ORDER BY n`);

  test('does not stop the others, and gets each row once after its repair', async () => {
    const topics = ['healthy', 'checked', 'locked', 'narrow'];
    await create(topics);
    await sql(`CREATE TABLE healthy (n int); CREATE TABLE checked (n int CONSTRAINT odd CHECK (n <> 2));
      CREATE TABLE locked (n int); CREATE TABLE narrow (other int)`);
    const locker = new pg.Client(url());
    await locker.connect();
    onTestFinished(() => locker.end());
    await locker.query('BEGIN; LOCK TABLE locked');
    await send(topics, 1, 2, 3);
    await start({
      edition: 2027,
      kind: 'postgres',
      url: url(),
      topics,
      group: 'tables',
      mode: 'insert',
      columns: ['n'],
    });
    await expect
      .poll(() => problems('tables'), WAIT)
      .toEqual({
        'checked-0': 'RECORD_REJECTED',
        'locked-0': 'STORE_UNAVAILABLE',
        'narrow-0': 'STORE_REFUSES',
      });
    await send(topics, 4);
    await expect.poll(() => rows('healthy'), WAIT).toHaveLength(4);
    expect(await rows('checked')).toEqual(['1']);
    await locker.query('COMMIT');
    await sql('ALTER TABLE checked DROP CONSTRAINT odd; ALTER TABLE narrow ADD n int');
    for (const table of topics) await expect.poll(() => rows(table), WAIT).toEqual(['1', '2', '3', '4']);
    await expect.poll(() => problems('tables'), WAIT).toEqual({});
  });

  test('is found once it has been created', async () => {
    await create(['missing']);
    await send(['missing'], 1);
    await start({
      kind: 'postgres',
      url: url(),
      topics: 'missing',
      group: 'missing',
      mode: 'upsert',
      onFailure: 'pause',
    });
    await expect.poll(() => problems('missing'), WAIT).toEqual({ 'missing-0': 'STORE_REFUSES' });
    await sql('CREATE TABLE missing (n int PRIMARY KEY)');
    await expect.poll(() => rows('missing'), WAIT).toEqual(['1']);
  });

  test.each([
    ['without an edition', { topics: ['a', 'b'] }],
    ['with one topic', { topics: ['c'], edition: 2027 }],
    ['with onFailure: stop', { topics: ['d', 'e'], edition: 2027, onFailure: 'stop' as const }],
  ])('rejects done %s', async (_, config) => {
    await create(config.topics);
    await send(config.topics.slice(0, 1), 1);
    const { done } = await start({
      kind: 'postgres',
      url: url(),
      group: config.topics.join(''),
      mode: 'upsert',
      ...config,
    });
    await expect(done).rejects.toMatchObject({ code: 'STORE_REFUSES' });
  });
});
