/** An error names the step at which this call failed. */
import { promises as dns } from 'node:dns';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { Odradek } from '../../../src/client/node.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { FakeTime } from '../cluster/coordinator/support/fakes.ts';

afterEach(() => vi.restoreAllMocks());

const TIMEOUT_MS = 800;

function clientOf(bootstrap: string, time?: FakeTime) {
  const client = new Odradek({ bootstrap, logger: silentLogger }, time && { clock: time, timers: time });
  onTestFinished(async () => {
    await Promise.all([client.close({ timeoutMs: 0 }), time?.pass(TIMEOUT_MS)]);
  });
  return client;
}

/** Creates a client whose time stands still, so that a call cannot time out before it has reached the tested step. */
function pausedClientOf(bootstrap: string) {
  const time = new FakeTime();
  const client = clientOf(bootstrap, time);
  const failureOnce = async (isAtStep: () => boolean) => {
    const failure = client
      .producer({ maxBlockMs: TIMEOUT_MS })
      .send({ topic: 'orders', value: '' })
      .then(String, (error: Error) => error.message);
    await expect.poll(() => time.pass(0).then(isAtStep)).toBe(true);
    await time.pass(TIMEOUT_MS);
    return failure;
  };
  return { client, time, failureOnce, hasFailed: () => client.metrics().requestsFailed > 0 };
}

/** Starts a server that accepts connections and never responds. */
async function silentServer() {
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket.on('error', () => {}).resume())).listen(
    0,
    '127.0.0.1',
  );
  await once(server, 'listening');
  const close = () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  onTestFinished(close);
  return {
    port: (server.address() as AddressInfo).port,
    close,
    greetings: () => sockets.filter(({ bytesRead }) => bytesRead > 0).length,
  };
}

test('connect', async () => {
  const { port, close } = await silentServer();
  close();
  const { failureOnce, hasFailed } = pausedClientOf(`ws://127.0.0.1:${port}`);
  expect(await failureOnce(hasFailed)).toContain('(refused, step: connect)');
});

test.each([
  ['TLS', 'wss'],
  ['response', 'ws'],
])('%s', async (step, scheme) => {
  const { port, greetings } = await silentServer();
  const { client, failureOnce } = pausedClientOf(`${scheme}://127.0.0.1:${port}`);
  const lookup = client.get('orders', 'key', { timeoutMs: TIMEOUT_MS }).catch(String);
  // The lookup and the producer have a connection each.
  for (const message of [await failureOnce(() => greetings() >= 2), await lookup])
    expect(message).toContain(`step: ${step})`);
});

test('a lookup that fails', async () => {
  vi.spyOn(dns, 'lookup').mockRejectedValue(Object.assign(new Error('no such name'), { code: 'ENOTFOUND' }));
  const { failureOnce, hasFailed } = pausedClientOf('ws://node.invalid:7001');
  expect(await failureOnce(hasFailed)).toContain('no such name (unreachable, step: lookup)');
});

test('a lookup that is still running, instead of the failure of an earlier call', async () => {
  const lookup = vi.spyOn(dns, 'lookup').mockRejectedValue(new Error('an earlier failure'));
  const { time, failureOnce, hasFailed } = pausedClientOf('ws://node.invalid:7001');
  expect(await failureOnce(hasFailed)).toContain('an earlier failure');
  const calls = lookup.mock.calls.length;
  lookup.mockReturnValue(new Promise(() => {}));
  await expect.poll(() => time.pass(200).then(() => lookup.mock.calls.length)).toBeGreaterThan(calls);
  const message = await failureOnce(() => true);
  expect(message).toContain('ws://node.invalid:7001 (step: lookup)');
  expect(message).not.toContain('an earlier failure');
});

test('a lookup does not count against the connect timeout', async () => {
  const cluster = await startCluster({ nodes: 1 });
  onTestFinished(() => cluster.stop());
  const addresses = [{ address: '127.0.0.1', family: 4 }];
  const slowLookup = () => new Promise((resolve) => setTimeout(resolve, 2200, addresses));
  const lookup = vi.spyOn(dns, 'lookup').mockImplementation(slowLookup as never);
  const client = clientOf(cluster.bootstrap.replace('127.0.0.1', 'node.invalid'));
  const disconnected = vi.fn();
  client.on('disconnected', disconnected);
  await client.admin().listTopics();
  expect([lookup.mock.calls.length, disconnected.mock.calls]).toEqual([1, []]);
});
