import { expect, test } from 'vitest';
import { startScene } from './scene.ts';

test.each(['stopped', 'running'])(
  'a copy of a %s node waits while the node runs, and names it',
  async (taken) => {
    const scene = await startScene({ nodes: 5, replicas: [4] });
    const twin = scene.cluster.member(5);
    await scene.stop(5);
    await scene.write(3);
    if (taken === 'stopped') await scene.stop(4);
    await scene.restore(twin, 'data', scene.snapshot(4));
    if (taken === 'stopped') await scene.start(4);
    const epochOf = () => scene.cluster.controller?.node?.store.image.broker(4)?.epoch;
    const epoch = epochOf();

    twin.config = { nodeId: 4 };
    await scene.start(5);
    await scene.write(3);
    expect(epochOf()).toBe(epoch);
    expect(twin.node?.waitingFor).toContain('in use by a live broker at n4:7001');
    expect(scene.ranges()).toEqual(['0-6']);
  },
);

test('a node that has moved to another host registers once its old process is gone', async () => {
  const scene = await startScene({ nodes: 5, replicas: [4] });
  const moved = scene.cluster.member(5);
  await scene.stop(5);
  await scene.write(3);
  scene.cluster.kill(scene.cluster.member(4), 'power');
  await scene.restore(moved, 'data', scene.snapshot(4));
  moved.config = { nodeId: 4 };
  await scene.start(5);
  await scene.write(3);
  expect(scene.logOf(moved)?.logEndOffset).toBe(6);
});

test('a removed node stays out until it is added, but a new node may take its id', async () => {
  const scene = await startScene({ nodes: 4 });
  const { admin, world, cluster } = scene;
  const member = cluster.member(4);
  const remove = async () => {
    await scene.stop(4);
    await world.settle(admin.unregisterBroker(4));
  };
  await remove();
  await scene.start(4);
  expect(member.node?.waitingFor).toContain('run "odradek cluster add 4"');
  expect(await world.settle(admin.admitBroker(7))).toBe(false);
  expect(await world.settle(admin.admitBroker(4))).toBe(true);
  await scene.run(2_000);
  expect(cluster.isReady).toBe(true);

  await remove();
  cluster.wipe(member);
  await scene.start(4);
  expect(cluster.isReady).toBe(true);
});
