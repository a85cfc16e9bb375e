/** A sink that has missed tombstones stops, until an operator accepts the loss. */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Odradek } from '../../../src/client/node.ts';
import { listConnectors } from '../../../src/connectors/runtime/list/list.ts';
import { sink } from '../../../src/connectors/sinks/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { AlterMissedDeletions } from '../../../src/core/protocol/messages/missed-deletions.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { WAIT } from './pause-support.ts';
import { usePostgres } from './postgres-support.ts';

describe.skipIf(!hasPostgres)('missed deletions (needs PostgreSQL)', { timeout: 300_000 }, () => {
  const { url, sql } = usePostgres();
  let cluster: TestCluster;
  let client: Odradek;
  beforeAll(async () => {
    cluster = await startCluster({ config: { erasureDeadlineMs: 4000 } });
    client = cluster.client();
  }, WAIT.timeout);
  afterAll(() => cluster?.stop());

  /** Returns a topic whose sink has written two rows, and was stopped while the first one was deleted. */
  async function stoppedSink(topic: string, whileStopped?: () => Promise<void>) {
    const admin = client.admin();
    const send = (key: string, value: string | null = `{"id":"${key}"}`) =>
      client.producer().send({ topic, key, value });
    const start = async (more = {}) => {
      const config = { kind: 'postgres', url: url(), topics: topic, group: topic, mode: 'upsert' } as const;
      const running = await sink(client, { ...config, ...more }, { logger: silentLogger });
      onTestFinished(() => running.stop().catch(() => {}));
      return running;
    };
    const rows = (table = topic) => sql(`SELECT id FROM ${table} ORDER BY id`);
    await admin.createTopic({ name: topic, partitions: 1, configs: { 'cleanup.policy': 'compact' } });
    await sql(`CREATE TABLE ${topic} (id text PRIMARY KEY)`);
    for (const key of ['ada', 'bob']) await send(key);
    const first = await start();
    await expect.poll(() => rows(), WAIT).toEqual(['ada', 'bob']);
    await first.stop();
    await whileStopped?.();
    await send('ada', null);
    await send('cy');
    await expect.poll(() => client.getLast(topic, 'ada', 1), WAIT).toEqual([]);
    return { admin, start, rows };
  }

  test.each([
    ['lagging', undefined],
    ['expired', () => client.admin().deleteGroups(['expired'])],
  ])('stop a sink whose group is %s, at every start', async (topic, whileStopped) => {
    const { admin, start, rows } = await stoppedSink(topic, whileStopped);
    for (let i = 0; i < 2; i++)
      await expect((await start()).done).rejects.toMatchObject({ code: 'DELETIONS_MISSED' });
    expect(await rows()).toEqual(['ada', 'bob']);
    await admin.clearMissedDeletions(topic);
    await start();
    await expect.poll(() => rows(), WAIT).toEqual(['ada', 'bob', 'cy']);
  });

  test('pause only their partition, and do not concern a new group', async () => {
    const { admin, start, rows } = await stoppedSink('paused');
    await start({ onFailure: 'pause' });
    const causes = async () =>
      (await listConnectors(client, { name: 'paused', nowMs: Date.now })).connectors.flatMap(({ problems }) =>
        problems.map(({ cause }) => cause),
      );
    await expect.poll(causes, WAIT).toEqual(['DELETIONS_MISSED']);
    expect(await admin.fetchOffsets('paused')).toMatchObject([{ offset: 2 }]);

    await sql('CREATE TABLE rebuilt (id text PRIMARY KEY)');
    const rebuilt = await start({ group: 'rebuilt', table: 'rebuilt' });
    await expect.poll(() => rows('rebuilt'), WAIT).toEqual(['bob', 'cy']);

    await admin.clearMissedDeletions('paused');
    await expect.poll(() => rows(), WAIT).toEqual(['ada', 'bob', 'cy']);

    // A sink that is running notices a report too.
    const partitions = [{ topic: 'paused', partition: 0, offset: 9 }];
    await client
      .internalCluster()
      .sendAny(AlterMissedDeletions, { groupId: 'rebuilt', clears: false, partitions }, 0);
    await expect(rebuilt.done).rejects.toMatchObject({ code: 'DELETIONS_MISSED' });
  });
});
