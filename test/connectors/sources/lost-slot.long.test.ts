/** A source with an outbox replaces a lost slot at once, and reports the gap. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { sourceOf } from '../../../src/connectors/runtime/list/describe.ts';
import { resyncSource } from '../../../src/connectors/sources/index.ts';
import { hasPostgres, Postgres } from '../../counterparts/postgres.ts';
import { Fixture, failure, PLAIN, readTopic, useServers } from './support.ts';

const emit = (f: Fixture, value: number): string =>
  `SELECT pg_logical_emit_message(true, 'odradek', '{"topic":"${f.name}.events","value":${value}}');`;
const values = async (f: Fixture) =>
  (await readTopic(f.client, `${f.name}.events`)).map(({ value }) => value);

describe.skipIf(!hasPostgres)('a lost slot (needs PostgreSQL)', () => {
  const servers = useServers();

  async function started(f?: Fixture): Promise<Fixture> {
    const fixture = f ?? (await servers.fixture(`${PLAIN} INSERT INTO t VALUES (1), (2)`));
    await fixture.follow({ outbox: { topics: [`${fixture.name}.events`] } });
    return fixture;
  }

  test('after a failover to a standby without the slot, later messages arrive and the topics are repaired', async () => {
    const primary = await Postgres.start();
    onTestFinished(() => primary.stop());
    const f = await new Fixture(primary, servers.cluster.client(), {}).create(
      `${PLAIN} INSERT INTO t VALUES (1)`,
      false,
    );
    await f.follow();
    await f.stop();
    const standby = await primary.standby();
    onTestFinished(() => standby.stop());
    f.config = {
      ...f.config,
      url: f.url.replace(`:${primary.port}`, `:${primary.port},${standby.host}:${standby.port}`),
    };
    await started(f);
    await standby.sql('SELECT pg_promote()');
    // The new primary never gets this row.
    await f.sql('INSERT INTO t VALUES (2)');
    await f.caughtUp();
    await primary.stop();
    await f.logged('may have been lost');
    await expect.poll(async () => (await f.status()).gap?.reason).toContain('lost in a failover');
    // Messages are lost until the new slot is complete.
    await expect.poll(async () => (await f.status()).gap?.untilMs).toBeDefined();
    await standby.sql(emit(f, 1), standby.url.replace(/postgres$/, f.name));
    await expect.poll(() => values(f)).toEqual(['1']);
    await expect.poll(() => f.client.get(`${f.name}.public.t`, '2')).toBeUndefined();
    expect((await f.meter.scrape()).body).toMatch(/gaps_total\{.*\} 1/);
  });

  test('a gap lasts until the open write transactions end, and the status names the one in the way', async () => {
    const f = await started();
    await f.sql(emit(f, 1));
    await f.caughtUp();
    await f.stop();
    const deliveredMs = Date.now();
    const holder = await f.connect();
    const { rows } = await holder.query('SELECT pg_backend_pid() AS pid');
    await holder.query('BEGIN; INSERT INTO t VALUES (3)');
    await f.sql(`SELECT pg_drop_replication_slot('${f.slot}')`);
    const starting = f.start();
    const problems = async () => sourceOf(f.name, await f.status(), Date.now()).problems;
    await expect.poll(problems, { timeout: 10_000 }).toMatchObject([
      { cause: 'creating-slot', repair: expect.stringContaining(`process ${rows[0].pid}`) },
      { cause: 'gap', message: expect.stringContaining('until the new slot is complete') },
    ]);
    await f.logged(`"blockingPids":[${rows[0].pid}]`);
    await f.sql(emit(f, 2));
    const lostMs = Date.now();
    await holder.query('COMMIT');
    await starting;
    const { afterMs = Number.NaN, untilMs = Number.NaN } = (await f.status()).gap ?? {};
    expect(afterMs).toBeLessThanOrEqual(deliveredMs);
    expect(untilMs).toBeGreaterThanOrEqual(lostMs);
    expect((await problems()).at(-1)?.message).toContain(new Date(untilMs).toISOString());
    await f.sql(emit(f, 3));
    await expect.poll(() => values(f)).toEqual(['1', '3']);
  });

  test('with onSlotLost: stop, --resync alone keeps the messages that follow it', async () => {
    const f = await started();
    await f.stop();
    await f.sql(`SELECT pg_drop_replication_slot('${f.slot}'); DELETE FROM t WHERE id = 1`);
    await expect(f.start({ onSlotLost: 'stop' })).rejects.toMatchObject(
      failure('POSITION_LOST', 'was dropped'),
    );
    expect(await f.status()).toMatchObject({
      state: 'failed',
      error: expect.stringContaining('POSITION_LOST'),
    });
    await resyncSource(f.client, f.config);
    await f.sql(emit(f, 1));
    await f.start();
    await f.expectMirror();
    expect(await values(f)).toEqual(['1']);
  });

  test('changes between the drop of a publication and its recreation are never skipped silently', async () => {
    const f = await servers.fixture(`${PLAIN} INSERT INTO t VALUES (1)`);
    await f.follow();
    await f.stop();
    const [creation] = /CREATE PUBLICATION[^"]*/.exec(f.log.join()) ?? [];
    await f.sql(`DROP PUBLICATION ${f.slot}; UPDATE t SET n = 1; ${creation}`);
    await expect(f.start().then(({ done }) => done)).rejects.toMatchObject(
      failure('POSITION_LOST', 'publication'),
    );
  });
});
