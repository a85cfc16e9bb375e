import { expect, test } from 'vitest';
import { startScene } from './scene.ts';

const FULL = ['0-6', '0-6', '0-6'];

/** Node 1 leads, and has a snapshot of its disk with three of the six records. */
async function withSnapshot(taken: string, options: Parameters<typeof startScene>[0] = {}) {
  const scene = await startScene(options);
  await scene.write(3);
  if (taken === 'stopped') await scene.stop(1);
  else await scene.run(6_000);
  const files = scene.snapshot(1, 'data/log/');
  if (taken === 'stopped') await scene.start(1);
  await scene.write(3);
  const rollBack = () => scene.restore(scene.cluster.member(1), 'data/log', files);
  return { ...scene, rollBack };
}

test.each(['stopped', 'running'].flatMap((taken) => [1, 2].map((seed) => [taken, seed] as const)))(
  'a snapshot of a %s node does not replace later records after a shutdown of all (seed %i)',
  async (taken, seed) => {
    const scene = await withSnapshot(taken, { seed });
    await scene.run(2_000);
    await scene.stop(2, 3, 1);
    await scene.rollBack();
    await scene.start(1, 2);
    // Node 3 was in sync for longer than node 2, so only it is known to have every record.
    expect(scene.partition().leader).toBe(-1);
    await scene.start(3);
    expect(scene.ranges()).toEqual(FULL);
    expect(scene.partition().isr).toHaveLength(3);
  },
);

test.each([1, 2, 3])(
  'after a power failure, records above every stored high watermark survive (seed %i)',
  async (seed) => {
    const scene = await withSnapshot('running', { seed });
    for (const member of scene.cluster.nodes) scene.cluster.kill(member, 'power');
    await scene.rollBack();
    for (const id of [2, 3]) scene.cluster.member(id).machine.disk.disturb({ syncMs: 20 });
    scene.cluster.startAll();
    await scene.run(15_000);
    expect(scene.ranges()).toEqual(FULL);
  },
);

/** Only the outdated node and a follower without the later records run, so the outdated one leads. */
async function withLateWitness() {
  const scene = await startScene();
  await scene.write(3);
  await scene.run(6_000);
  const files = scene.snapshot(1, 'data/log/');
  await scene.stop(2);
  await scene.write(3);
  await scene.run(2_000);
  await scene.stop(3, 1);
  await scene.restore(scene.cluster.member(1), 'data/log', files);
  await scene.start(1, 2);
  expect(scene.partition()).toMatchObject({ leader: 1, isr: [1, 2] });
  return scene;
}

test('a follower that returns late deposes a leader that lacks its committed records', async () => {
  const scene = await withLateWitness();
  await scene.start(3);
  expect(scene.ranges()).toEqual(FULL);
  expect(scene.partition().isr).toHaveLength(3);
});

test('a follower keeps its committed records if the leader has committed others, also through restarts', async () => {
  const scene = await withLateWitness();
  await scene.write(1);
  await scene.start(3);
  await scene.stop(1, 2, 3);
  await scene.start(3, 2, 1);
  expect(scene.ranges()).toEqual(['0-4', '0-4', '0-6']);
  expect(scene.partition().isr.toSorted()).toEqual([1, 2]);
  await scene.write(1);
});

test('an unclean election picks the most complete replica, and only then do followers truncate', async () => {
  const scene = await startScene({ nodes: 5, replicas: [4, 5, 3], configs: { 'min.insync.replicas': '1' } });
  await scene.write(2);
  await scene.stop(5);
  await scene.write(2);
  await scene.run(2_000);
  await scene.stop(3);
  await scene.write(2);
  await scene.stop(4);
  await scene.start(5, 3);
  await scene.world.settle(scene.admin.electLeaders([{ topic: 't', partition: 0 }], { unclean: true }));
  expect(scene.partition().leader).toBe(3);
  await scene.start(4);
  expect(scene.ranges()).toEqual(['0-4', '0-4', '0-4']);
});

test('the only replica waits for an operator if its log directory was missing, and then has all records', async () => {
  const scene = await startScene({ replicas: [1] });
  const member = scene.cluster.member(1);
  await scene.write(6);
  await scene.stop(1);
  const files = scene.snapshot(1, 'data/log/');
  await scene.restore(member, 'data/log');
  await scene.start(1);
  expect(scene.partition().leader).toBe(-1);
  await scene.stop(1);
  await scene.restore(member, 'data/log', files);
  await scene.start(1);
  await scene.world.settle(scene.admin.electLeaders([{ topic: 't', partition: 0 }], { unclean: true }));
  await scene.write(1);
  expect(scene.ranges()).toEqual(['0-7']);
});

test('a node that restarts many times without a controller is not taken for an outdated one', async () => {
  const scene = await startScene({ replicas: [1] });
  const member = scene.cluster.member(1);
  await scene.write(1);
  await scene.stop(1, 2, 3);
  for (let i = 0; i < 12; i++) {
    scene.cluster.start(member);
    await scene.run(300);
    scene.cluster.kill(member, 'power');
  }
  await scene.start(1, 2);
  expect(scene.partition().leader).toBe(1);
});

test('a forked follower does not depose a leader whose high watermark lags after a crash', async () => {
  const scene = await withLateWitness();
  await scene.write(2);
  for (const id of [1, 2]) scene.cluster.kill(scene.cluster.member(id), 'process');
  for (const id of [3, 1]) scene.cluster.start(scene.cluster.member(id));
  await scene.run(300);
  await scene.start(2);
  expect(scene.ranges()).toEqual(['0-5', '0-5', '0-6']);
  expect(scene.partition().isr.toSorted()).toEqual([1, 2]);
});

test('a replica that missed an unclean election before the upgrade truncates, as it did then', async () => {
  const scene = await startScene({ nodes: 5, replicas: [4, 5], config: { catalogueVersion: 24 } });
  await scene.write(2);
  await scene.stop(5);
  await scene.write(4);
  await scene.stop(4);
  await scene.start(5);
  await scene.world.settle(scene.admin.electLeaders([{ topic: 't', partition: 0 }], { unclean: true }));
  await scene.write(1);
  for (const id of [1, 2, 3, 5, 4]) {
    if (id !== 4) await scene.stop(id);
    scene.cluster.member(id).config = { catalogueVersion: 25 };
    await scene.start(id);
  }
  expect(scene.ranges()).toEqual(['0-3', '0-3']);
});
