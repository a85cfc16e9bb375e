import { expect, test } from 'vitest';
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
