import { expect, test } from 'vitest';
import { SimCluster } from '../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../chaos/sim/world.ts';
import { MetadataImage } from '../../src/cluster/metadata/image.ts';
import { PROTOCOL_VERSION } from '../../src/protocol/protocol-version.ts';
import { Peers } from '../../src/server/peers/peers.ts';

test('the connect timeout grows for a peer that accepts connections but is slow to finish the handshake', async () => {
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
    image: () => MetadataImage.EMPTY,
    mayDial: () => true,
    onDead: () => {},
  });
  world.network.links.delay('n1', 'n2', 700);
  const probe = () => world.settle(peers.probe(1, { brokerId: 2, padding: new Uint8Array(0) }, 5000));
  expect(await probe()).toMatchObject({
    step: 'response',
    message: expect.stringContaining('after 1000 ms'),
  });
  expect(await probe()).toEqual({ errorCode: 0, isUnreachable: false });
});
