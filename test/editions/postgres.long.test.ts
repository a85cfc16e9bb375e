import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { outbox } from '../../src/connectors/outbox/index.ts';
import { sink } from '../../src/connectors/sinks/index.ts';
import { source } from '../../src/connectors/sources/index.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { streams } from '../../src/streams/index.ts';
import { startCluster } from '../../src/testing/index.ts';
import { PLAIN, useServers } from '../connectors/sources/support.ts';
import { hasPostgres } from '../counterparts/postgres.ts';

describe.skipIf(!hasPostgres)('the edition (needs PostgreSQL)', () => {
  const servers = useServers();

  test('two tests in a row capture one table, and wait for a job of the outbox', async () => {
    const f = await servers.fixture(
      "CREATE TABLE t (id int PRIMARY KEY, doc jsonb); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1, 'null')",
    );
    const db = await f.connect();
    const messages = outbox(db, { edition: 2027, prefix: 'odradek' });
    await db.query('BEGIN');
    await expect(messages.add('mail', 0)).rejects.toThrow('no source reads');
    await db.query('ROLLBACK');
    for (const n of [1, 2]) {
      await using cluster = await startCluster({ edition: 2027 });
      const client = cluster.client();
      await source(client, { ...f.config, outbox: { queues: ['mail'], prefix: 'odradek' } });
      const queue = client.queue('mail');
      queue.work(({ value }) => value);
      await expect(messages.add('mail', n)).rejects.toThrow('no transaction is open');
      await db.query('BEGIN');
      await messages.add('mail', n, { jobId: 'a' });
      await db.query('COMMIT');
      expect(await queue.waitForJob('a')).toBe(n);
      await expect
        .poll(() => client.get(`${f.name}.public.t`, '1'))
        .toMatchObject({ value: { id: 1, doc: null } });
    }
  });

  test('a source that adopts the edition keeps its position, and gets the guard', async () => {
    const f = await servers.fixture(`${PLAIN} INSERT INTO t VALUES (1, 1)`);
    await f.follow({ guard: false });
    await f.stop();
    await f.sql('UPDATE t SET n = 2');
    const client = servers.cluster.client({ edition: 2027 });
    await source(client, { ...f.config, guard: undefined });
    await expect
      .poll(() => client.getLast(`${f.name}.public.t`, '1', 5))
      .toMatchObject([{ value: { n: 1 } }, { value: { n: 2 } }]);
    expect(await f.sql('SELECT count(*) > 0 FROM pg_event_trigger')).toEqual(['t']);
    await client.close();
  });

  test('a table without a key, and the migration of a captured stream, are reported', async () => {
    const warned: string[] = [];
    const logger = {
      ...silentLogger,
      warn: (fields: object, message: string) => warned.push(message + JSON.stringify(fields)),
    };
    const f = await servers.fixture(
      'CREATE TABLE t (n int); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1)',
    );
    await using client = servers.cluster.client({ edition: 2027, logger });
    await source(client, f.config);
    expect(warned.join()).toContain('identical rows only once');
    const app = streams(client, { applicationId: f.name });
    const rows: unknown[] = [];
    app.capturedStream(`${f.name}.public.t`).forEach((row) => void rows.push(row));
    void app.run();
    await expect.poll(() => rows).toEqual([{ n: 1 }]);
    await f.sql('ALTER TABLE t ADD z int DEFAULT 1; INSERT INTO t VALUES (2)');
    await expect.poll(() => warned.join()).toContain('repeats every row');
  });

  test('a sink without an edition and a logger prints that it writes a history, and that it stops', async () => {
    const [warn, error] = (['warn', 'error'] as const).map((level) =>
      vi.spyOn(console, level).mockImplementation(() => {}),
    );
    onTestFinished(() => void vi.restoreAllMocks());
    const f = await servers.fixture(`${PLAIN} INSERT INTO t VALUES (1, 1)`);
    await f.follow();
    const topic = `${f.name}.public.t`;
    await f.client.producer().send({ topic, key: '2', value: '{' });
    await sink(f.client, { kind: 'postgres', topics: topic, group: f.name, url: f.url, table: 'history' });
    await expect.poll(() => error.mock.calls.flat()).toContain('odradek: The sink has stopped');
    expect(warn.mock.calls.flat()).toContainEqual(expect.stringMatching(/history of a table.*edition 2027/));
  });
});
