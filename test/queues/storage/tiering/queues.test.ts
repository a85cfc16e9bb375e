import { expect, test } from 'vitest';
import { string } from '../../../../src/client/index.ts';
import { AlterShareGroupOffsets } from '../../../../src/queues/protocol/messages/alter-share-group-offsets.ts';
import { range, tieredTopic } from '../../../core/storage/tiering/tiered-topic.ts';

type Tiered = Awaited<ReturnType<typeof tieredTopic>>;

const startAt = (t: Tiered, groupId: string, topicName: string, startOffset: number) =>
  t.run(
    t.client
      .internalCluster()
      .sendAny(
        AlterShareGroupOffsets,
        { groupId, topics: [{ topicName, partitions: [{ partitionIndex: 0, startOffset }] }] },
        0,
      ),
  );

test.each([0, 5])('a queue at offset %i loses no job while lost uploads are recovered', async (offset) => {
  const t = await tieredTopic(1, { 'queue.group': 'workers' });
  await t.write(2);
  await t.untilTiered();
  const older = t.remote();
  await t.write(4);
  await t.untilTiered();
  // A quorum recovery from outdated metadata has this effect.
  t.store.isDown = true;
  void t
    .leader()
    .node?.controller.propose([{ type: 'RemoteLog', topicId: t.topicId, partition: 0, ...older }]);
  await t.until(() => t.remote().endOffset === 4);
  await startAt(t, 'workers', 't', offset);
  await t.wait(5000);
  const lookups = await t.run(
    Promise.allSettled([
      t.log().read(6, 1, 12),
      t.log().abortedBetween(6, 12),
      t.log().offsetForTimestamp(2 ** 50),
    ]),
  );
  expect(lookups).toMatchObject(Array(3).fill({ reason: { code: 'REPLICA_NOT_AVAILABLE' } }));
  t.store.isDown = false;
  await t.untilTiered();
  await t.wait(1000);
  expect(await t.read()).toEqual(range(offset, 12));
});

test('a hanging store does not keep other queues from deleting their finished jobs', async () => {
  const t = await tieredTopic(1);
  await t.write(2);
  await t.untilTiered();
  const id = await t.run(
    t.admin.createTopic({ name: 'q', partitions: 1, replicationFactor: 1, configs: { 'queue.group': 'q' } }),
  );
  await t.run(t.client.producer({ value: string }).send({ topic: 'q', value: 'job' }));
  t.store.isHanging = true;
  await startAt(t, 'readers', 't', 0);
  await t.wait(1000);
  await startAt(t, 'q', 'q', 1);
  await t.wait(1000);
  expect(t.leader().node?.logs.get(id, 0)?.logStartOffset).toBe(1);
});
