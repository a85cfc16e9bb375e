/** Tests clients that can reach only one node, which proxies their connections to the others. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Odradek } from '../../../src/client/node.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { ProxyConnection } from '../../../src/core/protocol/messages/proxy-connection.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { WsDialer } from '../../../src/core/transport/websocket/ws-dialer.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { owner, security } from './support/owner.ts';
import { untilApplied } from './support/steady-cluster.ts';

const alice = { username: 'alice', password: 'secret' };

let cluster: TestCluster;
const clients: Odradek[] = [];

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, config: { security } });
  const admin = cluster.client(owner).admin();
  await admin.createTopics([
    { name: 'orders', partitions: 3 },
    { name: 'private', partitions: 3 },
  ]);
  await admin.setPassword(alice.username, alice.password);
  const all = { permission: 'allow', principal: 'User:alice' } as const;
  await admin.createAcls([
    { ...all, resource: 'topic', name: 'orders', operation: 'all' },
    { ...all, resource: 'group', name: 'billing', operation: 'all' },
    { ...all, resource: 'transactionalId', name: 'payments', operation: 'all' },
  ]);
  await untilApplied(cluster);
  await cluster.untilHealthy();
});

afterAll(async () => {
  await Promise.all(clients.map((client) => client.close({ timeoutMs: 1000 })));
  await cluster?.stop();
});

/** Creates a client that can reach only this node. */
function clientAt(nodeId: number, options: { readonly sasl?: typeof alice } = {}): Odradek {
  const client = new Odradek({ bootstrap: cluster.node(nodeId).url, oneAddress: true, ...options });
  clients.push(client);
  return client;
}

test('the target node authenticates and authorizes a proxied client', async () => {
  const producer = clientAt(1, { sasl: alice }).producer();
  for (const partition of [0, 1, 2]) {
    expect(await producer.send({ topic: 'orders', partition, value: 'one' })).toMatchObject({ partition });
    await expect(producer.send({ topic: 'private', partition, value: 'one' })).rejects.toMatchObject({
      code: 'TOPIC_AUTHORIZATION_FAILED',
    });
  }
  const stranger = clientAt(1).admin();
  await expect(stranger.describeTopics(['orders'])).rejects.toMatchObject({
    code: 'TOPIC_AUTHORIZATION_FAILED',
  });
});

test('a proxied group and transaction continue when their coordinator dies', async () => {
  const dying = cluster.controller;
  const entry = cluster.nodes.find(({ id }) => id !== dying.id)?.id ?? 0;
  const client = clientAt(entry, { sasl: alice });
  const consumer = client.consumer({ group: 'billing', isolationLevel: 'read_committed', from: 'earliest' });
  consumer.subscribe(['orders']);
  const seen = new Set<string>();
  const untilSeen = async (value: string) => {
    while (!seen.has(value))
      for (const record of await consumer.poll(1000)) seen.add(Buffer.from(record.value ?? []).toString());
  };
  const producer = client.producer({ transactionalId: 'payments' });
  const pay = (value: string) =>
    producer.transaction(async (tx) => {
      for (const partition of [0, 1, 2]) await tx.send({ topic: 'orders', partition, value });
    });
  await pay('before');
  await untilSeen('before');
  await dying.kill();
  await pay('after');
  await untilSeen('after');
  await consumer.commitSync();
  await dying.restart();
  await cluster.untilHealthy();
});

test('only an authenticated node may proxy for a client', async () => {
  const impostor = new RpcClient({
    dialer: new WsDialer(),
    clock: nodeClock,
    timers: nodeTimers,
    url: cluster.node(1).url,
    clientId: 'node-2',
  });
  const admin = { remote: '10.0.0.1:1', listener: 'ws', isEncrypted: true, subject: 'CN=admin' };
  await expect(impostor.call(ProxyConnection, admin)).rejects.toMatchObject({
    code: 'CLUSTER_AUTHORIZATION_FAILED',
  });
  impostor.close();
});

test('an unreachable node is reported as a lost connection', async () => {
  const client = new RpcClient({
    dialer: new WsDialer(),
    clock: nodeClock,
    timers: nodeTimers,
    url: `${cluster.node(1).url}/?node=9`,
    clientId: 'test',
  });
  const request = { topics: null, allowAutoTopicCreation: false };
  await expect(client.call(Metadata, request)).rejects.toMatchObject({
    code: 'disconnected',
    maybeExecuted: false,
  });
  client.close();
});

test("if the single address is a node's own, the client fails over to the other nodes", async () => {
  const [entry] = cluster.nodes;
  if (!entry) throw new Error('there is no node');
  const client = clientAt(entry.id, { sasl: alice });
  const producer = client.producer();
  const sendToAll = (value: string) =>
    Promise.all([0, 1, 2].map((partition) => producer.send({ topic: 'orders', partition, value })));
  await sendToAll('before');
  await entry.kill();
  await sendToAll('after');
  const { brokers } = await client.admin().describeCluster();
  expect(brokers.find(({ id }) => id === entry.id)?.isFenced).toBe(true);
});
