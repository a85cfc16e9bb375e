/** With `walRetentionMs`, a source continues after a restore, and loses and repeats nothing. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { replaySource, resyncSource, type SourceConfig } from '../../../src/connectors/sources/index.ts';
import { TIME_HEADER } from '../../../src/core/protocol/reading/progress.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { odradek, start } from '../../matrix/events/commands.ts';
import { Fixture, failure, PLAIN, readTopic, useServers } from './support.ts';

describe.skipIf(!hasPostgres)('a source that retains WAL (needs PostgreSQL)', () => {
  const servers = useServers();

  /** Returns a running source whose first change is in a backup. */
  async function backedUp(config: Partial<SourceConfig> = {}) {
    const cluster = await startCluster();
    const dir = mkdtempSync(join(tmpdir(), 'odradek-replay-'));
    onTestFinished(() => cluster.stop().finally(() => rmSync(dir, { recursive: true })));
    const f = await new Fixture(servers.postgres, cluster.client(), {
      walRetentionMs: 3_600_000,
      outbox: { topics: ['events'] },
      ...config,
    }).create(PLAIN);
    const change = async (n: number) => {
      await f.sql(`INSERT INTO t VALUES (0, ${n}) ON CONFLICT (id) DO UPDATE SET n = ${n};
        SELECT pg_logical_emit_message(true, 'odradek', '${JSON.stringify({ topic: 'events', value: n })}'::text)`);
    };
    await f.follow();
    await change(1);
    await f.caughtUp();
    const backups = join(dir, 'backups');
    await odradek(cluster, 'backup', 'create', backups);
    const topics = [
      ...['public.t', 'source-state', 'stream-progress'].map((each) => `${f.name}.${each}`),
      'events',
    ];
    return {
      f,
      change,
      async restore(omitted?: string) {
        await f.stop();
        const selected = topics.filter((topic) => !omitted || !topic.endsWith(omitted));
        await odradek(
          cluster,
          'restore',
          backups,
          '--overwrite',
          ...selected.flatMap((topic) => ['--topic', topic]),
        );
      },
      runReplayCommand() {
        const { kind, ...keys } = f.config;
        const file = join(dir, 'source.yaml');
        writeFileSync(file, JSON.stringify(keys));
        const { done, output } = start([
          'source',
          kind,
          '--config',
          file,
          '--replay',
          '--json',
          '--bootstrap',
          cluster.bootstrap,
        ]);
        return done.then(() => JSON.parse(output.stdout));
      },
    };
  }

  test('each change and message after the backup returns once, with its commit time', async () => {
    const { f, change, restore, runReplayCommand } = await backedUp();
    const changes = async () =>
      (await f.records()).map(({ value, headers }) => [value, headers[TIME_HEADER]]);
    await change(2);
    await f.stop();
    await f.start();
    await change(3);
    const before = await changes();
    expect(before).toHaveLength(3);
    await expect(replaySource(f.client, f.config)).rejects.toMatchObject({ code: 'SOURCE_RUNNING' });
    await restore();
    expect(await readTopic(f.client, 'events')).toHaveLength(1);
    await expect(f.start()).rejects.toMatchObject({
      ...failure('POSITION_LOST', 'was restored or promoted'),
      advice: expect.stringContaining('--replay'),
    });
    expect(await runReplayCommand()).toEqual({ source: f.name, replayed: true });
    await replaySource(f.client, f.config);
    await f.start();
    expect(await changes()).toEqual(before);
    expect((await readTopic(f.client, 'events')).map(({ value }) => value)).toEqual(['1', '2', '3']);
  });

  test.each(['public.t', 'source-state', 'stream-progress', 'events'])(
    'a restore without %s cannot be replayed, and a resync repairs the topic',
    async (omitted) => {
      const { f, change, restore } = await backedUp();
      await change(2);
      await f.caughtUp();
      await restore(omitted);
      await expect(replaySource(f.client, f.config)).rejects.toMatchObject(
        failure('POSITION_LOST', 'were not restored or promoted together'),
      );
      await resyncSource(f.client, f.config);
      await f.start();
      await f.expectMirror();
    },
  );

  test.each([
    ['walRetentionMs', { walRetentionMs: 200 }, false],
    ['walRetentionBytesMax', { walRetentionBytesMax: 100_000 }, true],
  ])('the slot advances at %s, and an older backup is rejected', async (_, config, isEarly) => {
    const { f, restore } = await backedUp(config);
    const [end] = await f.sql('SELECT pg_current_wal_flush_lsn()');
    await f.sql('INSERT INTO t SELECT n, n FROM generate_series(1, 2000) n');
    const query = `SELECT confirmed_flush_lsn > '${end}' FROM pg_replication_slots WHERE slot_name = '${f.slot}'`;
    await expect.poll(() => f.sql(query)).toEqual(['t']);
    const count = /^odradek_source_wal_early_releases_total\S* (\d+)/m.exec(
      (await f.meter.scrape()).body,
    )?.[1];
    expect([Number(count) > 0, f.log.join().includes('Releasing WAL before')]).toEqual([isEarly, isEarly]);
    await restore();
    await expect(replaySource(f.client, f.config)).rejects.toMatchObject(
      failure('POSITION_LOST', 'ahead of the stored position'),
    );
  });

  test('a source without the key cannot be replayed', async () => {
    const f = await servers.fixture(PLAIN);
    await f.follow();
    await f.stop();
    await expect(replaySource(f.client, f.config)).rejects.toMatchObject(
      failure('POSITION_LOST', 'walRetentionMs'),
    );
  });
});
