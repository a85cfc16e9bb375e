import { expect, test } from 'vitest';
import { DAY_MS, startScene } from './scene.ts';

const config = { limits: { retentionCheckMs: 1_000 } };

test('a follower whose clock is 8 days ahead keeps its records', async () => {
  const scene = await startScene({ config });
  await scene.write(10);
  const { machine } = scene.cluster.member(2);
  machine.wallOffsetMs = 8 * DAY_MS;
  await scene.run(60_000);
  machine.wallOffsetMs = 0;
  await scene.stop(1);
  await scene.start(1);
  expect(scene.ranges()).toEqual(['0-10', '0-10', '0-10']);
});

test('a follower deletes nothing by its own judgement, and all that its leader has deleted', async () => {
  const scene = await startScene({ config });
  await scene.write(10);
  await scene.run(2_000);
  const [leader, follower] = [1, 2].map((id) => scene.cluster.member(id));
  const laterMs = (leader?.machine.platform.clock.wallMs() ?? 0) + 8 * DAY_MS;
  await scene.world.settle(follower?.node?.logs.applyRetention(laterMs) ?? expect.fail());
  expect(scene.ranges()).toEqual(['0-10', '0-10', '0-10']);

  await scene.world.settle(scene.admin.alterConfigs({ topic: 't' }, { 'retention.ms': '1000' }));
  await scene.run(40_000);
  expect(scene.ranges()).toEqual(['10-10', '10-10', '10-10']);
  expect(scene.cluster.nodes.map((member) => scene.logOf(member)?.sizeBytes)).toEqual([0, 0, 0]);
});

test('a follower with a full disk, which does not fetch, still frees what its leader has deleted', async () => {
  const scene = await startScene({ config });
  await scene.write(10, 'x'.repeat(10_000));
  await scene.run(2_000);
  const follower = scene.cluster.member(2);
  follower.machine.disk.capacityBytes = follower.machine.disk.usedBytes + 5_000;
  await scene.run(5_000);
  expect(scene.logOf(follower)?.hasRoom).toBe(false);
  await scene.world.settle(scene.admin.alterConfigs({ topic: 't' }, { 'retention.ms': '1000' }));
  await scene.run(10_000);
  expect(scene.logOf(follower)?.sizeBytes).toBe(0);
});
