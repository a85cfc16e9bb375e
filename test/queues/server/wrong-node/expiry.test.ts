/** Jobs, records and ends of sessions in a cluster whose clocks are wrong. */

import { expect, test } from 'vitest';
import '../../../../src/queues/client/engine.ts';
import { DAY_MS, startScene } from '../../../core/server/wrong-node/scene.ts';

const config = { limits: { retentionCheckMs: 1_000 } };

test('a leader that is two days ahead releases no delayed job', async () => {
  const scene = await startScene({ config });
  const layout = { partitions: 1, replicationFactor: 3 };
  for (const topic of [
    { name: 'jobs', configs: { 'queue.group': 'jobs' } },
    { name: 'jobs.delayed', configs: { 'delay.targets': 'jobs' } },
  ])
    await scene.world.settle(scene.admin.createTopic({ ...layout, ...topic }));
  const queue = scene.client.queue<string>('jobs');
  await scene.world.settle(queue.add('later', { id: 'a', delayMs: DAY_MS }));
  const leader =
    scene.cluster.controller?.node?.store.image.topicByName('jobs.delayed')?.partitions[0]?.leader;
  scene.cluster.member(leader ?? expect.fail()).machine.wallOffsetMs = 2 * DAY_MS;
  await scene.run(20_000);
  expect(await scene.world.settle(queue.cancel('a'))).toBe(true);
});

test('two nodes that disagree on the time delete nothing, until the third one starts', async () => {
  const scene = await startScene({ config, configs: { 'retention.ms': '20000' } });
  await scene.write(3);
  await scene.stop(1, 2, 3);
  scene.cluster.member(1).machine.wallOffsetMs = 8 * DAY_MS;
  await scene.start(1, 2);
  await scene.run(30_000);
  expect(scene.ranges().slice(0, 2)).toEqual(['0-3', '0-3']);
  await scene.start(3);
  expect(scene.ranges()).toEqual(['3-3', '3-3', '3-3']);
});

test('an end of sessions under a wrong time counts from the correction', async () => {
  const scene = await startScene({ nodes: 1, replicas: [1] });
  const { machine, node } = scene.cluster.member(1);
  const endMs = () => node?.store.image.sessionEnds.get('User:*') ?? expect.fail();
  machine.wallOffsetMs = 365 * DAY_MS;
  await scene.world.settle(scene.admin.endSessions('User:*'));
  machine.wallOffsetMs = 0;
  const correctedMs = machine.platform.clock.wallMs();
  expect(endMs()).toBeGreaterThan(correctedMs + DAY_MS);
  await scene.run(6_000);
  expect(endMs()).toBeGreaterThanOrEqual(correctedMs);
  expect(endMs()).toBeLessThanOrEqual(machine.platform.clock.wallMs());
});
