/** A sink whose table or positions are gone, or whose table is ahead of a restored topic, copies again or stops. */

import { describe, expect, onTestFinished, test } from 'vitest';
import { createBackup } from '../../../src/backups/runner/create.ts';
import { planRestore, runRestore } from '../../../src/backups/runner/restore/restore.ts';
import type { Odradek } from '../../../src/client/node.ts';
import { sink } from '../../../src/connectors/sinks/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { MemoryObjectStore } from '../../core/storage/object-store/memory-store.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { useSinks } from './pause-support.ts';
import { usePostgres } from './postgres-support.ts';

const WAIT = { timeout: 45_000, interval: 100 };

describe.skipIf(!hasPostgres)('the destination of a sink (needs PostgreSQL)', { timeout: 120_000 }, () => {
  const { url, sql } = usePostgres();
  const sinks = useSinks();
  let count = 0;

  /** Returns a sink with its own schema, which has written the rows 1 and 2 from two partitions. */
  async function copied(config: object, client: Odradek = sinks.client()) {
    const topic = `t${count++}`;
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
    const start = async (more = {}, through = client) => {
      const common = { kind: 'postgres', url: url(), topics: topic, group: topic, schema: topic } as const;
      const running = await sink(through, { ...common, table: 't', ...config, ...more }, { logger });
      onTestFinished(() => running.stop().catch(() => {}));
      return running;
    };
    const send = (n: number, value: string | null = `{"n":${n}}`) =>
      client.producer().send({ topic, partition: n % 2, key: `${n}`, value });
    const run = (text: string) => sql(text.replaceAll('@', topic));
    const rows = () => run('SELECT n FROM @.t ORDER BY n').then(String, () => 'no table');
    await client.admin().createTopic({
      name: topic,
      partitions: 2,
      configs: { 'cleanup.policy': 'compact', 'keep.tombstones': 'true' },
    });
    await run('CREATE SCHEMA @');
    for (const n of [1, 2]) await send(n);
    const first = await start();
    await expect.poll(rows, WAIT).toBe('1,2');
    const expectRows = (expected: string) => expect.poll(rows, WAIT).toBe(expected);
    /** Leaves what 1.0.0 does if its offsets have advanced without a write. */
    const commitAsOf1_0 = async () => {
      const offsets = [0, 1].map((partition) => ({ topic, partition, offset: 1, metadata: 'sink' }));
      await client.admin().alterOffsets(topic, offsets);
      await run('DELETE FROM @.odradek_positions');
    };
    return { topic, commitAsOf1_0, first, start, send, run, rows, expectRows, warnings };
  }

  const INSERT = { mode: 'insert' };
  const UPSERT = { mode: 'upsert', primaryKey: ['n'] };
  const REPLACE = 'DROP TABLE @.t; CREATE TABLE @.t (n int PRIMARY KEY)';
  const AS_OF_1_0 = 'DELETE FROM @.odradek_positions WHERE partition < 0;';

  test.each([
    ['its table and positions were dropped', INSERT, 'DROP TABLE @.t, @.odradek_positions'],
    ['its table was dropped', INSERT, 'DROP TABLE @.t'],
    ['its table was dropped before an upgrade from 1.0.0', UPSERT, `${AS_OF_1_0} DROP TABLE @.t`],
    ['its table was replaced by an empty one', UPSERT, REPLACE],
    ['its positions were dropped', UPSERT, 'DROP TABLE @.odradek_positions; DELETE FROM @.t WHERE n = 1'],
  ])('gets all records again if %s', async (_, config, change) => {
    const t = await copied(config);
    await t.first.stop();
    await t.run(change);
    await t.send(3);
    const second = await t.start();
    await t.expectRows('1,2,3');
    await second.stop();
    await t.send(4);
    await t.start();
    await t.expectRows('1,2,3,4');
    expect(t.warnings).toEqual([expect.stringContaining('copies the topic again')]);
  });

  test('gets all records again, from every process, if the table is dropped while they run', async () => {
    const t = await copied(INSERT);
    await t.start();
    const shares = async () =>
      (await sinks.client().admin().describeGroups([t.topic]))[0]?.members.map(
        ({ assignment }) => assignment.length,
      );
    await expect.poll(shares, WAIT).toEqual([1, 1]);
    await t.run('DROP TABLE @.t');
    await t.send(3);
    await t.expectRows('1,2,3');
  });

  test('stops an insert sink if it has rows but no positions, until the offsets are confirmed', async () => {
    const t = await copied(INSERT);
    await t.first.stop();
    await t.run('DROP TABLE @.odradek_positions');
    await t.send(3);
    for (let attempt = 0; attempt < 2; attempt++)
      await expect((await t.start()).done).rejects.toMatchObject({
        code: 'STORE_REFUSES',
        message: expect.stringContaining('--shift-by 0'),
      });
    await sinks.client().admin().resetOffsets(t.topic, { to: 'shift', by: 0 });
    await t.start();
    await t.expectRows('1,2,3');
  });

  test.each([
    ['inserts', INSERT, 'UPDATE @.t SET n = n + 10', '3,11,12', 'continues at the offsets'],
    ['upserts', UPSERT, 'UPDATE @.t SET n = n + 10', '3,11,12', 'continues at the offsets'],
    ['no rows', INSERT, 'TRUNCATE @.t', '1,2,3', 'copies the topic again'],
  ])('has %s, and offsets of 1.0.0 without positions', async (_, config, change, expected, warning) => {
    const t = await copied(config);
    await t.first.stop();
    await t.commitAsOf1_0();
    await t.run(change);
    await t.send(3);
    await Promise.race([(await t.start()).done, t.expectRows(expected)]);
    expect(t.warnings).toEqual([expect.stringContaining(warning)]);
  });

  test.each([
    ['was written by 1.0.0', AS_OF_1_0, '1,2,3'],
    ['was rotated', 'ALTER TABLE @.t RENAME TO archive', '3'],
    ['was emptied', 'TRUNCATE @.t', '3'],
  ])('gets only new records if a table of inserts %s', async (_, change, expected) => {
    const t = await copied(INSERT);
    await t.first.stop();
    await t.run(change);
    await t.send(3);
    await t.start();
    await t.expectRows(expected);
    expect(t.warnings).toEqual([]);
  });

  const DUMP = 'CREATE TABLE @.rows AS TABLE @.t; CREATE TABLE @.positions AS TABLE @.odradek_positions';
  const RESTORE_TABLE = 'DROP TABLE @.t; ALTER TABLE @.rows RENAME TO t;';
  const RESTORE = `${RESTORE_TABLE} DELETE FROM @.odradek_positions; INSERT INTO @.odradek_positions TABLE @.positions`;
  const REPLACED = expect.stringContaining('replaced by one with rows');

  /** Returns a sink that has written the rows 3 and 4 after a dump. */
  async function dumped() {
    const t = await copied(INSERT);
    await t.run(DUMP);
    for (const n of [3, 4]) await t.send(n);
    await t.expectRows('1,2,3,4');
    return t;
  }

  test.each([
    ['with its positions', RESTORE, '1,2,3,4,5'],
    ['without its positions', RESTORE_TABLE, '1,2,5'],
  ])('is restored from a dump %s', async (_, restore, expected) => {
    const t = await dumped();
    await t.first.stop();
    await t.run(restore);
    await t.send(5);
    await t.start();
    await t.expectRows(expected);
    expect(t.warnings).toEqual([REPLACED]);
  });

  test('gets the records after a dump that is restored while it runs, in an idle partition too', async () => {
    const t = await dumped();
    await t.run(RESTORE);
    await t.send(5);
    await t.expectRows('1,2,3,4,5');
    expect(t.warnings).not.toContainEqual(expect.stringContaining('Another process'));
  });

  test('is restored from a dump that precedes the first record of a partition', async () => {
    const t = await copied(INSERT);
    await t.first.stop();
    await t.run('DELETE FROM @.t WHERE n = 1; DELETE FROM @.odradek_positions WHERE partition = 1');
    const second = await t.start();
    await expect.poll(() => t.warnings, WAIT).toEqual([expect.stringContaining('--to-earliest')]);
    await second.stop();
    await sinks.client().admin().resetOffsets(t.topic, { to: 'earliest' });
    await t.start();
    await t.send(4);
    await t.expectRows('1,2,4');
  });

  test.each(['stopped', 'running'])('deletes a key that added partitions have moved (%s)', async (state) => {
    const t = await copied(UPSERT);
    const client = sinks.client();
    if (state === 'stopped') await t.first.stop();
    await t.send(3);
    if (state === 'running') await t.expectRows('1,2,3');
    await client.admin().createPartitions(t.topic, 3);
    await client.internalCluster().topicWithPartition(t.topic, 2, Number.POSITIVE_INFINITY);
    const partition = partitionOfKey(Buffer.from('3'), 3);
    expect(partition).not.toBe(1);
    await client.producer().send({ topic: t.topic, partition, key: '3', value: null });
    await t.send(5);
    if (state === 'stopped') await t.start();
    await t.expectRows('1,2,5');
  });

  test.each([
    ['rebuild', '1,2,4', 'copies the topic again'],
    [undefined, '2,3,4', 'keeps the effects of lost records'],
  ])('is ahead of a restored topic, with onLostRecords: %s', async (onLostRecords, expected, warning) => {
    await using cluster = await startCluster();
    const backups = new MemoryObjectStore();
    const client = cluster.client();
    const t = await copied({ ...UPSERT, onLostRecords }, client);
    await createBackup({ cluster: client.internalCluster(), store: backups });
    await t.send(3);
    await t.send(1, null);
    await t.expectRows('2,3');
    await t.first.stop();

    await using restored = await startCluster();
    const next = restored.client();
    await runRestore(next.internalCluster(), await planRestore(next.internalCluster(), backups, {}));
    await next.producer().send({ topic: t.topic, partition: 1, key: '4', value: '{"n":4}' });
    const second = await t.start({}, next);
    await t.expectRows(expected);
    await second.stop();
    await next.producer().send({ topic: t.topic, partition: 0, key: '6', value: '{"n":6}' });
    const third = await t.start({}, next);
    await t.expectRows(`${expected},6`);
    await third.stop();
    expect(t.warnings).toEqual([expect.stringContaining(warning)]);
  });
});
