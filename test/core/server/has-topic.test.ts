import { expect, test } from 'vitest';
import { simulated } from '../client/support/simulated.ts';

test('a node reports a topic as missing only if the controller confirms its metadata', async () => {
  const { world, cluster } = await simulated(3);
  const [survivor, ...others] = cluster.nodes;
  const hasTopic = () => world.settle(survivor.node?.hasTopic('unknown') ?? Promise.resolve(undefined));
  expect(await hasTopic()).toBe(false);
  for (const member of others) cluster.kill(member, 'process');
  await expect(hasTopic()).rejects.toMatchObject({ code: 'BROKER_NOT_AVAILABLE' });
});
