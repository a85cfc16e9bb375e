import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { CreateTopics } from '../../../src/core/protocol/messages/create-topics.ts';
import { PROTOCOL_VERSION } from '../../../src/core/protocol/protocol-version.ts';
import { ControllerLink } from '../../../src/core/server/peers/controller-link.ts';
import { Peers } from '../../../src/core/server/peers/peers.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';

async function start(clusterId?: string) {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 1);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const peers = new Peers({
    clientId: 'node-2',
    catalogueVersion: PROTOCOL_VERSION,
    scheme: 'ws',
    login: () => undefined,
    configured: [{ id: 1, host: 'n1', port: 7001 }],
    voters: () => [],
    platform: world.node('n2').platform,
    limits: cluster.member(1).node?.config.limits as never,
    image: () => EMPTY_IMAGE,
    clusterId: () => clusterId,
    mayDial: () => true,
    onDead: () => {},
  });
  return { world, cluster, peers };
}

const topics = [{ name: 't', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }];
const CREATION = { topics, timeoutMs: 5000, validateOnly: false };

test('a request is not forwarded to a node of another cluster that has the same id', async () => {
  const { world, peers } = await start('another');
  await expect(world.settle(peers.call('forward', 1, CreateTopics, CREATION, 5000))).rejects.toMatchObject({
    maybeExecuted: false,
    message: expect.stringContaining('belongs to the cluster'),
  });
});

test('a request that waits for a handshake is not sent once the controller has changed', async () => {
  const { world, cluster, peers } = await start();
  let controllerId = 1;
  const link = new ControllerLink({
    nodeId: 2,
    peers,
    controllerId: () => controllerId,
    handle: () => expect.unreachable(),
  });
  world.network.links.delay('n1', 'n2', 100);
  const sent = link.send(CreateTopics, CREATION, 5000, 'forward');
  controllerId = 3;
  link.onQuorumChange();
  await expect(sent).rejects.toThrow('before the controller changed');
  await world.run(world.nowMs + 3000);
  expect(cluster.member(1).node?.store.image.topicByName('t')).toBeUndefined();
});

test('the connect timeout grows for a peer that accepts connections but is slow to finish the handshake', async () => {
  const { world, peers } = await start();
  world.network.links.delay('n1', 'n2', 700);
  const probe = () => world.settle(peers.probe(1, { brokerId: 2, padding: new Uint8Array(0) }, 5000));
  expect(await probe()).toMatchObject({
    step: 'response',
    message: expect.stringContaining('after 1000 ms'),
  });
  expect(await probe()).toEqual({ errorCode: 0, isUnreachable: false });
});
