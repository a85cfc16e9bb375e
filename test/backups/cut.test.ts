import { expect, test } from 'vitest';
import { takeCut } from '../../src/backups/coordinator/cut.ts';
import { localBackupOffsets } from '../../src/backups/handlers/backups.ts';
import { queueTopicConfigs } from '../../src/queues/client/names.ts';
import { start } from './backed-up-cluster.ts';

/** Takes a cut, and runs `meanwhile` after the leader has reported its offsets while markers are paused. */
async function cutWith(t: Awaited<ReturnType<typeof start>>, meanwhile: () => unknown) {
  const { node } = t.leader();
  if (!node) throw new Error('the node is down');
  const context = {
    image: t.image,
    replicas: node.replicas,
    catchUp: { confirm: async () => {} },
  };
  let requests = 0;
  const taken = takeCut(
    {
      log: node.controller,
      transactions: node.transactions,
      clock: node.platform.clock,
      clusterId: () => '',
      async listBackupOffsets(_, request) {
        const response = await localBackupOffsets(context, request);
        if (++requests === 2) await meanwhile();
        return response;
      },
    },
    t.image(),
  );
  return (await t.settle(taken)).cut;
}

test('the topic of the schemas ends after all others', async () => {
  const t = await start();
  await t.settle(t.admin.createTopic({ name: '_schemas', partitions: 1 }));
  await t.write(['old schema'], 'key', '_schemas');
  const cut = await cutWith(t, () => t.client.producer().send({ topic: '_schemas', value: 'new schema' }));
  expect(cut.topics[0]).toMatchObject({ name: '_schemas', partitions: [{ endOffset: 2 }] });
});

test('the status topic of a queue ends before the topics to which its jobs write', async () => {
  const t = await start();
  await t.write(['old result']);
  await t.settle(
    t.admin.createTopic({ name: 'q.status', partitions: 1, configs: queueTopicConfigs('q', 'status') }),
  );
  // The leader creates the log after the response.
  await t.settle(t.admin.listOffsets([{ topic: 'q.status', partition: 0 }], 'latest'));
  const cut = await cutWith(t, () => t.client.producer().send({ topic: 't', value: 'new result' }));
  expect(cut.topics.at(-1)).toMatchObject({ name: 't', partitions: [{ endOffset: 2 }] });
});

test('a cut is void if the coordinator was replaced meanwhile', async () => {
  const t = await start();
  await t.write(['one']);
  await expect(cutWith(t, () => t.leader().node?.transactions.onLeader(9))).rejects.toMatchObject({
    code: 'NOT_COORDINATOR',
  });
});

test('a commit succeeds during a cut, and its marker follows even if the cut fails', async () => {
  const t = await start();
  await t.write(['one']);
  const cut = cutWith(t, async () => {
    await t.client
      .producer({ transactionalId: 'x' })
      .transaction((tx) => tx.send({ topic: 't', value: 'paid' }));
    await t.operator.sleep(300);
    throw new Error(`stable up to ${t.log()?.lastStableOffset}`);
  });
  await expect(cut).rejects.toThrow('node 1 did not report its offsets: stable up to 1');
  await t.wait(50);
  expect(t.log()?.lastStableOffset).toBe(3);
});
