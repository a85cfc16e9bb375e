import { afterAll, expect, onTestFinished, test } from 'vitest';
import { Odradek } from '../../../src/client/node.ts';
import { nodeRandom } from '../../../src/core/platform/crypto/random.ts';
import type { ConnectionHandlers, Dialer } from '../../../src/core/platform/ports.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { WsDialer } from '../../../src/core/transport/websocket/ws-dialer.ts';
import { LiveClient } from '../../../src/live/client/live-client.ts';
import { startCluster } from '../../../src/testing/index.ts';

const cluster = await startCluster({ topics: ['events'] });
const { bootstrap } = cluster;
afterAll(() => cluster.stop());

/** Returns a dialer, and the uses that its connections report to the heartbeat. */
function observed() {
  const real = new WsDialer();
  const connections: ConnectionHandlers[] = [];
  const dialer: Dialer = {
    connect(url, options, handlers) {
      connections.push(handlers);
      return real.connect(url, options, handlers);
    },
  };
  return { dialer, uses: () => connections.map((each) => each.use?.()) };
}

test("a consumer's connections idle until its client produces", async () => {
  const { dialer, uses } = observed();
  const client = new Odradek({ bootstrap }, { dialer });
  onTestFinished(() => client.close());
  const consumer = client.consumer({ keys: ['a'] });
  await consumer.assign('events');
  const next = consumer[Symbol.asyncIterator]().next();
  await expect.poll(uses).toEqual(['unused', 'subscribed']);
  await client.producer().send({ topic: 'events', key: 'a', value: '1' });
  await next;
  expect(uses()).toEqual(['active', 'active']);
});

test("a subscriber's connection is active during a call, and after a write", async () => {
  const { dialer, uses } = observed();
  const client = new LiveClient(
    { bootstrap },
    { dialer, clock: nodeClock, timers: nodeTimers, random: nodeRandom },
  );
  onTestFinished(() => client.close());
  await client.subscribe('events').ready;
  await expect.poll(uses).toEqual(['subscribed']);
  await cluster.node(1).pause();
  const { ready } = client.subscribe('events');
  await expect.poll(uses).toEqual(['active']);
  await cluster.node(1).resume();
  await ready;
  await expect.poll(uses).toEqual(['subscribed']);
  await client.send({ topic: 'events', value: '1' });
  expect(uses()).toEqual(['active']);
});
