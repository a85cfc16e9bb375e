import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';

test('an observer receives every change immediately, however long the Raft heartbeat interval', async () => {
  const world = new SimWorld({ seed: 1 });
  const limits = { electionTimeoutMs: 15_000, raftHeartbeatMs: 5000 };
  const cluster = new SimCluster(world, 4, { limits });
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 60_000);
  const admin = new ClientMachine(world, 'client', cluster.bootstrap).client().admin();
  await world.run(world.nowMs + 8000);
  await world.settle(admin.createTopic({ name: 't', partitions: 1, replicationFactor: 1 }));
  const isKnown = () => cluster.member(4).node?.store.image.topicByName('t') !== undefined;
  expect(await world.runUntil(isKnown, 1000)).toBe(true);
});

test('nodes with high latency form a cluster if the election timeout allows it', async () => {
  const world = new SimWorld({ seed: 1 });
  world.network.conditions.latencyMs = 400;
  const limits = {
    electionTimeoutMs: 5000,
    raftHeartbeatMs: 500,
    brokerSessionTimeoutMs: 10_000,
    brokerHeartbeatMs: 1000,
  };
  const cluster = new SimCluster(world, 3, { limits });
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 60_000)).toBe(true);
});

test('a broker that sends heartbeats is not fenced, however short its session', async () => {
  const world = new SimWorld({ seed: 1 });
  const limits = { brokerSessionTimeoutMs: 100, brokerHeartbeatMs: 30 };
  const cluster = new SimCluster(world, 3, { limits });
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const readyMs = world.nowMs;
  await world.run(readyMs + 5000);
  const fenced = world.log.filter(({ atMs, message }) => atMs > readyMs && message === 'Fenced a broker');
  expect(fenced).toEqual([]);
});
