/** Tests that guessing passwords and usernames reveals nothing and costs the node little. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { nodeDigests } from '../../../src/core/platform/crypto/digests.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { attributesOf, textOf } from '../../../src/core/protocol/access/scram.ts';
import { SaslAuthenticate } from '../../../src/core/protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../../src/core/protocol/messages/sasl-handshake.ts';
import { FailureLimiter, TooManyFailuresError } from '../../../src/core/server/apis/auth/failure-limiter.ts';
import { issuerKeys } from '../../../src/core/transport/http/issuer-keys.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { WsDialer } from '../../../src/core/transport/websocket/ws-dialer.ts';
import { type ClusterNode, type ClusterOptions, startCluster } from '../../../src/testing/index.ts';
import { recordingLogger } from '../transport/support/recording-logger.ts';
import { owner, security } from './support/owner.ts';

async function start(limits: NonNullable<ClusterOptions['config']>['limits'] = {}, nodes: 1 | 3 = 1) {
  const { logger, lines } = recordingLogger();
  const cluster = await startCluster({ nodes, config: { security, limits }, logger });
  onTestFinished(() => cluster.stop());
  await cluster.client(owner).admin().setPassword('admin', 'secret');
  const failures = () => lines.filter(({ message }) => message === 'Authentication failed').length;
  return { cluster, lines, failures, http: cluster.node(1).url.replace('ws:', 'http:') };
}

const basic = (password: string, user = 'admin') => `Basic ${btoa(`${user}:${password}`)}`;

function connectTo({ url }: ClusterNode, clientId = 'test'): RpcClient {
  const client = new RpcClient({
    dialer: new WsDialer(),
    clock: nodeClock,
    timers: nodeTimers,
    url,
    clientId,
  });
  onTestFinished(() => client.close());
  return client;
}

async function authenticate(client: RpcClient, mechanism: string, message: string) {
  await client.call(SaslHandshake, { mechanism });
  return client.call(SaslAuthenticate, { authBytes: Buffer.from(message) });
}

test('an HTTP connection gets one wrong password checked, however many it pipelines', async () => {
  const { http, failures } = await start();
  const socket = connect(Number(new URL(http).port), '127.0.0.1');
  const passwords = ['secret', ...Array.from({ length: 50 }, (_, index) => `guess ${index}`), 'secret'];
  socket.write(
    passwords
      .map((each) => `GET /metrics HTTP/1.1\r\nhost: a\r\nauthorization: ${basic(each)}\r\n\r\n`)
      .join(''),
  );
  const received = Buffer.concat(await socket.toArray()).toString();
  expect(received.match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 200', 'HTTP/1.1 401']);
  expect(failures()).toBe(1);
});

test('a WebSocket gets one wrong password checked, however many it sends at once', async () => {
  const { cluster, failures } = await start();
  const client = connectTo(cluster.node(1));
  const calls = Array.from({ length: 20 }, (_, index) => [
    client.call(SaslHandshake, { mechanism: 'PLAIN' }),
    client.call(SaslAuthenticate, { authBytes: Buffer.from(`\0admin\0guess ${index}`) }),
  ]);
  await Promise.allSettled(calls.flat());
  expect(failures()).toBe(1);
});

test('HTTP and SASL share the failure rate of an address, and hash off the event loop', async () => {
  const { cluster, http } = await start({ loginFailureRatePerAddressMax: 1 });
  const blockingHash = vi.spyOn(nodeDigests, 'pbkdf2');
  onTestFinished(() => blockingHash.mockRestore());
  const startMs = performance.now();
  const overHttp = Array.from({ length: 20 }, async (_, index) => {
    const response = await fetch(`${http}/metrics`, { headers: { authorization: basic(`guess ${index}`) } });
    return `${response.status} ${await response.text()}`;
  });
  const overSasl = Array.from({ length: 20 }, () =>
    authenticate(connectTo(cluster.node(1)), 'PLAIN', '\0admin\0guess').then(
      () => 'accepted',
      (error: { code: string; message: string }) => `${error.code} ${error.message}`,
    ),
  );
  const outcomes = await Promise.all([...overHttp, ...overSasl]);
  const unchecked = outcomes.filter((text) => text.includes('limits.loginFailureRatePerAddressMax=1'));
  // Every second that a slow machine needs allows another check.
  expect(unchecked.length).toBeGreaterThan(25 - (performance.now() - startMs) / 1000);
  // Clients retry after a 429 or a disconnect, but not after an authentication error.
  expect(unchecked.filter((text) => !/^(429|disconnected) /.test(text))).toEqual([]);
  expect(blockingHash).not.toHaveBeenCalled();
});

test('the limiter counts only failures, per source, and allows the configured rate', async () => {
  let nowMs = 0;
  const limiter = new FailureLimiter({ monotonicMs: () => nowMs, wallMs: () => nowMs }, 10);
  const checked = async (source: string, check: () => unknown) => {
    const outcomes = await Promise.allSettled(
      Array.from({ length: 100 }, () => limiter.check(source, check)),
    );
    return outcomes.filter(
      (each) => each.status === 'fulfilled' || !(each.reason instanceof TooManyFailuresError),
    ).length;
  };
  const fail = () => Promise.reject(new Error('wrong'));
  expect(await checked('a', () => true)).toBe(100);
  expect([await checked('a', fail), await checked('a', () => true), await checked('b', fail)]).toEqual([
    11, 0, 11,
  ]);
  nowMs += 1000;
  expect(await checked('a', fail)).toBe(10);
});

test('a failed authentication logs short lines, whatever the caller sends', async () => {
  const { cluster, lines } = await start();
  const long = '\u0001'.repeat(200_000);
  lines.length = 0;
  const attempts = [
    ['PLAIN', `\0${long}\0guess`],
    ['SCRAM-SHA-256', `n,a=other,n=${long},r=x`],
    [long.slice(0, 30_000), ''],
  ] as const;
  const clientId = long.slice(0, 250);
  await Promise.allSettled(
    attempts.map(([mechanism, message]) =>
      authenticate(connectTo(cluster.node(1), clientId), mechanism, message),
    ),
  );
  expect(lines.filter(({ message }) => message === 'Authentication failed')).toHaveLength(2);
  const withErrors = (_: string, value: unknown) =>
    value instanceof Error ? { ...value, stack: value.stack } : value;
  for (const line of lines) expect(JSON.stringify(line, withErrors).length).toBeLessThan(5000);
});

test('an unknown user has the same salt on every node, after restarts and under another cluster secret', async () => {
  const { cluster } = await start({}, 3);
  const saltAt = async (node: ClusterNode, user = 'nobody') => {
    const { authBytes } = await authenticate(connectTo(node), 'SCRAM-SHA-256', `n,,n=${user},r=x`);
    return attributesOf(textOf(authBytes)).s;
  };
  const salt = await saltAt(cluster.node(1));
  const restarted = cluster.node(1);
  const { config } = restarted;
  const secrets = {
    clusterSecret: 'the next secret of the nodes',
    acceptedClusterSecrets: [security.clusterSecret],
  };
  for (const node of cluster.nodes) {
    node.config = { ...node.config, security: { ...config.security, ...secrets } };
    await node.stop();
  }
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await cluster.untilReady();
  expect(await Promise.all(cluster.nodes.map((node) => saltAt(node)))).toEqual([salt, salt, salt]);
  expect(await saltAt(restarted, 'another')).not.toBe(salt);
  // Knowing the cluster secret does not help to predict the salt.
  expect(await saltAt((await start()).cluster.node(1))).not.toBe(salt);
});

test('a failing issuer is queried at most once in ten seconds', async () => {
  let timesAsked = 0;
  const issuer = createServer((_, response) => {
    timesAsked++;
    response.writeHead(503, { connection: 'close' }).end();
  });
  await once(issuer.listen(0, '127.0.0.1'), 'listening');
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => {
    vi.useRealTimers();
    issuer.close();
  });
  const keys = issuerKeys(`http://127.0.0.1:${(issuer.address() as AddressInfo).port}/keys`, {
    monotonicMs: () => Date.now(),
  });
  for (const expected of [1, 2]) {
    for (let count = 0; count < 5; count++)
      await expect(keys({ alg: 'ES256', kid: 'a' }, { payload: '', signature: '' })).rejects.toThrow(
        '200 OK',
      );
    expect(timesAsked).toBe(expected);
    vi.setSystemTime(Date.now() + 10_000);
  }
});
