import { expect, test, vi } from 'vitest';
import { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { startScene } from './scene.ts';

const configs = {
  'cleanup.policy': 'compact',
  'delete.retention.ms': '500',
  'segment.ms': '500',
  'min.cleanable.dirty.ratio': '0',
};

test('an older disk does not bring back a key whose tombstone compaction has removed', async () => {
  const scene = await startScene({ configs, config: { limits: { compactionCheckMs: 500 } } });
  const { cluster, client, world } = scene;
  const producer = client.producer();
  const send = (key: string, value: string | null) => world.settle(producer.send({ topic: 't', key, value }));
  const hasSecret = (id: number) =>
    [...scene.snapshot(id, 'data/log/')].some(
      ([path, bytes]) => /log\/[\w-]+\/\d+\.log$/.test(path) && Buffer.from(bytes).includes('secret'),
    );
  const churn = async () => {
    for (let i = 0; i < 8; i++) {
      await send('other', `${i}`);
      await scene.run(1_000);
    }
  };
  await send('deleted', 'secret');
  await churn();
  const files = scene.snapshot(3, 'data/log/');
  expect(hasSecret(3)).toBe(true);
  await send('deleted', null);
  await churn();
  // The leader must remember what it has removed, and so must a replica that was rebuilt from it.
  cluster.wipe(cluster.member(2));
  await scene.start(2);
  await scene.stop(3, 1);
  await scene.restore(cluster.member(3), 'data/log', files);
  await scene.start(3, 1);
  await churn();
  expect([1, 2, 3].map(hasSecret)).toEqual([false, false, false]);
  expect(scene.partition().isr).toHaveLength(3);
});

/** Node 5 is stopped, and is the only eligible replica beside the leader. Its disk is from before a removed tombstone. */
async function withEligibleOldDisk() {
  const scene = await startScene({
    nodes: 5,
    replicas: [4, 5],
    configs: { ...configs, 'cleanup.policy': 'compact,delete', 'min.insync.replicas': '2' },
    config: { limits: { compactionCheckMs: 500 } },
  });
  const { cluster, client, admin, world } = scene;
  await world.settle(client.producer().send({ topic: 't', key: 'idle', value: 'producer' }));
  await world.settle(admin.deleteRecords([{ topic: 't', partition: 0, offset: 1 }]));
  const producer = client.producer();
  const send = (key: string, value: string | null) => world.settle(producer.send({ topic: 't', key, value }));
  await send('deleted', 'secret');
  await scene.run(6_000);
  const files = scene.snapshot(5, 'data/log/');
  await send('deleted', null);
  for (let i = 0; i < 8; i++) {
    await send('other', `${i}`);
    await scene.run(1_000);
  }
  await scene.stop(5);
  await scene.restore(cluster.member(5), 'data/log', files);
  expect(scene.partition()).toMatchObject({ isr: [4], elr: [5] });
  return scene;
}

test('a replica that has missed removed tombstones leaves the ELR before it discards its log', async () => {
  const scene = await withEligibleOldDisk();
  const { resetTo } = PartitionLog.prototype;
  const eligible: number[][] = [];
  using _reset = vi.spyOn(PartitionLog.prototype, 'resetTo').mockImplementation(function (
    this: PartitionLog,
    ...args
  ) {
    eligible.push([...scene.partition().isr, ...scene.partition().elr]);
    return resetTo.apply(this, args);
  });
  await scene.start(5);
  expect(eligible[0]).toEqual([4]);
  expect(scene.partition().isr.toSorted()).toEqual([4, 5]);
});

test('a replica that is copied again knows the producers from before the log start', async () => {
  const scene = await withEligibleOldDisk();
  await scene.start(5);
  const producersOn = (id: number) => scene.logOf(scene.cluster.member(id))?.producers().length;
  expect([4, 5].map(producersOn)).toEqual([2, 2]);
});
