/** A client looks up all nodes in advance, so that it can fail over while the name server is down. */
import { promises as dns } from 'node:dns';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Odradek } from '../../src/client/node.ts';
import { startCluster } from '../../src/testing/index.ts';

const HOSTS = ['a.invalid', 'b.invalid', 'c.invalid'];

test.each<[string, (client: Odradek) => Promise<unknown>]>([
  ['a subscriber', (client) => client.subscribe('orders').ready],
  ['a producer', (client) => client.producer().send({ topic: 'orders', value: '' })],
])('%s looks up the hosts that it has not connected to', async (_, use) => {
  const cluster = await startCluster({ nodes: 1, topics: ['orders'] });
  onTestFinished(() => cluster.stop());
  const lookup = vi.spyOn(dns, 'lookup').mockResolvedValue([{ address: '127.0.0.1', family: 4 }] as never);
  await using client = new Odradek({
    bootstrap: HOSTS.map((host) => cluster.bootstrap.replace('127.0.0.1', host)),
  });
  await use(client);
  await expect.poll(() => new Set(lookup.mock.calls.map(([host]) => host))).toEqual(new Set(HOSTS));
});
