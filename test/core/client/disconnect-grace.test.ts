/** A group member can ask for more time to reconnect, for example while a proxy restarts. */

import { expect, test } from 'vitest';
import type { ConsumerLimits } from '../../../src/client/index.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import { simulated } from './support/simulated.ts';

async function start(limits: Partial<ConsumerLimits>, config: Partial<NodeConfigInput> = {}) {
  const sim = await simulated(3, 1, config);
  const { world, cluster, run, wait } = sim;
  const writer = sim.program('writer').client;
  await run(writer.admin().createTopic({ name: 't', partitions: 1 }));
  const producer = writer.producer();
  const { client, warnings, machine } = sim.program('reader');
  // Without commits, a member that loses its partition reads every record again.
  const consumer = client.consumer({ group: 'g', from: 'earliest', autoCommit: false, ...limits });
  consumer.subscribe(['t']);
  const values = sim.follow(consumer);
  await run(producer.send({ topic: 't', value: 'a' }));
  await wait(5_000);
  const nodes = cluster.nodes.map((node) => node.machine.name);
  return {
    ...sim,
    machine,
    warned: (text: string) => warnings.filter(({ message }) => message.includes(text)),
    memberCount: () => {
      const group = cluster.controller?.node?.store.image.groups.get('g');
      return group && 'members' in group ? group.members.size : 0;
    },
    /** Closes all connections of the member, and lets none open for a time. Returns the number of records read in all. */
    async outage(durationMs: number, meanwhile = () => {}) {
      for (const node of nodes) world.network.resetConnections('reader', node);
      await wait(5);
      world.network.cut(['reader'], nodes);
      meanwhile();
      await wait(durationMs);
      world.network.heal();
      await run(producer.send({ topic: 't', value: 'b' }));
      await wait(15_000);
      return values.length;
    },
  };
}

test('by default, an outage of 3 s costs the partitions, and the warning names the option', async () => {
  const { outage, warned } = await start({});
  expect(await outage(3_000)).toBe(3);
  expect(warned('lost its partitions')).toMatchObject([
    { fields: { reason: expect.stringContaining('1500 ms (disconnectGraceMs)') } },
  ]);
  expect(warned('no effect')).toEqual([]);
});

test('with the option, an outage of 3 s costs nothing, also after a coordinator failover', async () => {
  const { cluster, outage, warned, wait } = await start({ disconnectGraceMs: 10_000 });
  expect(await outage(3_000)).toBe(2);
  cluster.kill(cluster.controller ?? expect.fail('no controller'), 'process');
  await wait(10_000);
  expect(await outage(3_000)).toBe(3);
  expect([...warned('lost its partitions'), ...warned('no effect')]).toEqual([]);
});

test('a member with the shortest session keeps its partitions if the coordinator dies during the outage', async () => {
  const { cluster, outage, warned } = await start({ disconnectGraceMs: 60_000, sessionTimeoutMs: 6_000 });
  const kill = () => cluster.kill(cluster.controller ?? expect.fail('no controller'), 'process');
  expect(await outage(3_000, kill)).toBe(2);
  expect([...warned('lost its partitions'), ...warned('no effect')]).toEqual([]);
});

test.each([
  [{ disconnectGraceMs: 10_000 }, 10_000],
  [{ disconnectGraceMs: 60_000, sessionTimeoutMs: 8_000 }, 8_000],
  [{ disconnectGraceMs: 1 }, 1_500],
])('a killed member with %o is removed after %i ms', async (limits, graceMs) => {
  const { machine, wait, memberCount } = await start(limits);
  machine.processCrash();
  await wait(graceMs - 700);
  expect(memberCount()).toBe(1);
  await wait(1_000);
  expect(memberCount()).toBe(0);
});

test('with the protocol of release 1.0.0, the option has no effect, and the consumer warns once', async () => {
  const { outage, warned } = await start({ disconnectGraceMs: 10_000 }, { catalogueVersion: 24 });
  expect(await outage(3_000)).toBe(3);
  expect(warned('no effect')).toMatchObject([{ fields: { group: 'g', effectiveMs: 1_500 } }]);
});
