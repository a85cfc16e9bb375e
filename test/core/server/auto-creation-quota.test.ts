import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';

test('the partitions of auto-created topics count against the mutation quota', async () => {
  const world = new SimWorld({ seed: 1 });
  const topicDefaults = { partitions: 4, replicationFactor: 1 };
  const nodes = new SimCluster(world, 1, { autoCreateTopics: true, topicDefaults });
  nodes.startAll();
  await world.runUntil(() => nodes.isReady, 10_000);
  const admin = new ClientMachine(world, 'admin', nodes.bootstrap).client().admin();
  await world.settle(admin.alterQuotas({ clientId: 'busy' }, { controller_mutation_rate: 10 }));
  const { network: dialer, clock, timers } = world.node('client').platform;
  const client = new RpcClient({ dialer, clock, timers, url: nodes.bootstrap[0] ?? '', clientId: 'busy' });
  const topics = Array.from({ length: 50 }, (_, index) => ({ topicId: ZERO_UUID, name: `t-${index}` }));
  const existing = async () => {
    const response = await world.settle(client.call(Metadata, { topics, allowAutoTopicCreation: true }));
    return response.topics.filter(({ errorCode }) => errorCode === 0).length;
  };
  expect(await existing()).toBe(3);
  await world.run(world.nowMs + 2000);
  expect(await existing()).toBe(6);
});
