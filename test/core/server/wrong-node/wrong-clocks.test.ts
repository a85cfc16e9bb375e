import { expect, test } from 'vitest';
import { DAY_MS, startScene } from './scene.ts';

const config = { limits: { retentionCheckMs: 1_000 } };

test.each(['runs', 'restarts'])(
  'a leader that %s with its clock 8 days ahead deletes nothing',
  async (how) => {
    const scene = await startScene({ config, replicas: [1] });
    await scene.write(5);
    const leader = scene.cluster.member(1);
    if (how === 'restarts') await scene.stop(1);
    leader.machine.wallOffsetMs = 8 * DAY_MS;
    if (how === 'restarts') await scene.start(1);
    await scene.run(10_000);
    await scene.write(5);
    expect(scene.ranges()).toEqual(['0-10']);
    expect(leader.node?.platform.clock.agreement?.skewMs).toBeCloseTo(8 * DAY_MS, -3);
  },
);

test('a node whose clock is two hours behind accepts writes', async () => {
  const scene = await startScene();
  scene.cluster.member(1).machine.wallOffsetMs = -2 * 3_600_000;
  await scene.write(3);
  expect(scene.partition().leader).toBe(1);
});

test('a cluster that was off for 8 days applies retention', async () => {
  const scene = await startScene({ config });
  await scene.write(5);
  await scene.stop(1, 2, 3);
  for (const { machine } of scene.cluster.nodes) machine.wallOffsetMs = 8 * DAY_MS;
  await scene.start(1, 2, 3);
  expect(scene.ranges()).toEqual(['5-5', '5-5', '5-5']);
});

test('a node among nodes of 1.0.0, which report no clock, has an agreed time', async () => {
  const scene = await startScene({ config: { catalogueVersion: 24 } });
  await scene.stop(1);
  scene.cluster.member(1).config = { catalogueVersion: 25 };
  await scene.start(1);
  expect(scene.cluster.nodes.map(({ node }) => node?.platform.clock.agreement?.isAgreed)).toEqual([
    true,
    true,
    true,
  ]);
});

test('a single node doubts its clock after a reboot into the future', async () => {
  const scene = await startScene({ config, nodes: 1, replicas: [1] });
  await scene.stop(1);
  const member = scene.cluster.member(1);
  member.machine.wallOffsetMs = 8 * DAY_MS;
  await scene.start(1);
  expect(member.node?.platform.clock.agreement?.isAgreed).toBe(false);
  member.machine.wallOffsetMs = 0;
  await scene.run(11_000);
  expect(member.node?.platform.clock.agreement?.isAgreed).toBe(true);
});

test('a producer that a node recovers under a clock that is behind is still known after the next restart', async () => {
  const scene = await startScene({ config, replicas: [1] });
  const member = scene.cluster.member(1);
  await scene.write(1);
  scene.cluster.kill(member, 'process');
  member.machine.wallOffsetMs = -2 * DAY_MS;
  await scene.start(1);
  await scene.stop(1);
  member.machine.wallOffsetMs = 0;
  await scene.start(1);
  expect(scene.logOf(member)?.producers()).toHaveLength(1);
});

test('an upgraded node has a time although one node is down and the other runs 1.0.0', async () => {
  const scene = await startScene({ config: { catalogueVersion: 24 } });
  await scene.stop(3, 1);
  scene.cluster.member(1).config = { catalogueVersion: 25 };
  await scene.start(1);
  expect(scene.cluster.member(1).node?.platform.clock.agreement?.isAgreed).toBe(true);
});

test.each([1, 2])(
  'with one node down and a wrong clock on node 1, node %i learns the time from the other',
  async (id) => {
    const scene = await startScene();
    await scene.stop(3, id);
    scene.cluster.member(1).machine.wallOffsetMs = 8 * DAY_MS;
    await scene.start(id);
    const clock = scene.cluster.member(id).node?.platform.clock;
    expect(clock?.agreement?.isAgreed).toBe(true);
    expect(clock?.wallMs()).toBeCloseTo(scene.cluster.member(2).machine.platform.clock.wallMs(), -3);
  },
);
