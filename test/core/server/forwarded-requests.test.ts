import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { CreateTopics } from '../../../src/core/protocol/messages/create-topics.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';

test('heartbeats get through while many forwarded requests wait for a slow quorum', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const via = cluster.nodes.find((member) => member !== cluster.controller);
  const { network: dialer, clock, timers } = world.node('client').platform;
  const url = `ws://${via?.machine.name}:7001`;
  const client = new RpcClient({ dialer, clock, timers, url, clientId: 'client', inFlightRequestsMax: 100 });
  for (const { machine } of cluster.nodes) machine.disk.latency.syncMs = 3000;
  const startMs = world.nowMs;
  const settings = { numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
  const created = Array.from({ length: 100 }, (_, n) => {
    const topics = [{ name: `t${n}`, ...settings }];
    return client.call(CreateTopics, { topics, timeoutMs: 20_000, validateOnly: false });
  });
  for (const { topics } of await world.settle(Promise.all(created))) expect(topics[0]?.errorCode).toBe(0);
  const fenced = world.log.filter(({ atMs, message }) => atMs > startMs && message === 'Fenced a broker');
  expect(fenced).toEqual([]);
});
