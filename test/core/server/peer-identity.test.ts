/** The client id of a node gives a client none of a node's privileges. */
import { expect, onTestFinished, test } from 'vitest';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { WsDialer } from '../../../src/core/transport/websocket/ws-dialer.ts';
import { type ClusterOptions, startCluster } from '../../../src/testing/index.ts';
import { recordingLogger } from '../transport/support/recording-logger.ts';
import { metadataOf } from './support/kafka-listener.ts';
import { security } from './support/owner.ts';

const { clusterSecret } = security;

async function start(config: NonNullable<ClusterOptions['config']>, nodes: 1 | 3 = 1) {
  const { logger, lines } = recordingLogger();
  const cluster = await startCluster({ nodes, config, logger });
  onTestFinished(() => cluster.stop());
  /** Calls exactly as a node does, but without authenticating. */
  const impostor = () => {
    const client = new RpcClient({
      dialer: new WsDialer(),
      clock: nodeClock,
      timers: nodeTimers,
      url: cluster.node(1).url,
      clientId: 'node-7',
    });
    onTestFinished(() => client.close());
    return client;
  };
  return { cluster, lines, impostor };
}

test.each([
  ['authenticate', { clusterSecret }],
  ['do not authenticate', {}],
])('quotas and rejection logging apply to our client where nodes %s', async (_, security) => {
  const { cluster, lines } = await start({ security });
  const client = cluster.client({ clientId: 'node-7' });
  await client.admin().createTopic({ name: 't' });
  await expect(client.admin().createTopic({ name: 't' })).rejects.toThrow();
  const rejection = { error: 'TOPIC_ALREADY_EXISTS', clientId: 'node-7' };
  expect(lines).toContainEqual(
    expect.objectContaining({ level: 'info', fields: expect.objectContaining(rejection) }),
  );
  await client.admin().alterQuotas({ clientId: null }, { producer_byte_rate: 1000 });
  await client.producer().send({ topic: 't', value: 'x'.repeat(5000) });
  expect(client.metrics().throttleTimeMs).toBeGreaterThan(3000);
});

test('only authenticated nodes connect from an address that is at its limit', async () => {
  const limits = { connectionsPerAddressMax: 1 };
  const { cluster, impostor } = await start({ security: { clusterSecret }, limits }, 3);
  const ask = () => impostor().call(Metadata, metadataOf('t'));
  // A node's connection may briefly count against the limit, until it has authenticated.
  await expect.poll(() => ask().then(Boolean, () => false)).toBe(true);
  await expect(ask()).rejects.toThrow('connectionsPerAddressMax');
  await cluster.node(3).stop();
  await cluster.node(2).restart();
  await cluster.node(2).untilReady();
});
