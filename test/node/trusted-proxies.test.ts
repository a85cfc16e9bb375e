/** The test plays the proxy. It is trusted at 127.0.0.1, and not at 127.0.0.2. */
import { once } from 'node:events';
import { get, request } from 'node:http';
import { connect } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { ERROR_CODE } from '../../src/core/protocol/errors/errors.ts';
import { Metadata } from '../../src/core/protocol/messages/metadata.ts';
import type { NodeConfigInput } from '../../src/core/server/config/config.ts';
import { nodeConfig } from '../../src/core/server/config/config-check.ts';
import { kafkaLogin, NOTES, RawClient, startForEndUsers, tokenOf } from '../core/server/support/end-users.ts';
import { metadataOf } from '../core/server/support/kafka-listener.ts';
import { KafkaPeer } from '../core/server/support/kafka-peer.ts';
import { hasOpenssl, testCertificate } from '../core/transport/support/certificates.ts';
import { proxyV2 } from '../core/transport/support/proxy-v2.ts';

const security = { trustedProxies: ['127.0.0.1'] };
const forwarded = (address: string, proto = 'https') => ({
  headers: { 'x-forwarded-for': address, 'x-forwarded-proto': proto },
});
const MINIMAL = { nodeId: 1, dataDir: 'data', voters: ['1@127.0.0.1:7001'] };
const UNTRUSTED = { localAddress: '127.0.0.2' };
const errorOf = async (client: RawClient, topic: string) =>
  (await client.call(Metadata, metadataOf(topic))).topics[0]?.errorCode;

async function statusOf(url: string, path: string, token: string, options: { headers: object }) {
  const headers = { ...options.headers, authorization: `Bearer ${token}` };
  const [response] = await once(
    get(url.replace('ws:', 'http:') + path, { ...options, headers, agent: false }),
    'response',
  );
  response.resume();
  return response.statusCode;
}

test('ACL hosts and the audit log use the address that a trusted proxy names, on every node', async () => {
  const { cluster, admin, url, logged } = await startForEndUsers({ security }, 3);
  await admin.createAcls([
    { ...NOTES, permission: 'deny', operation: 'all', host: '192.0.2.66' },
    {
      ...NOTES,
      principal: 'User:ops',
      resource: 'cluster',
      name: 'kafka-cluster',
      operation: 'describe',
      host: '2001:db8::1',
    },
  ]);
  await expect.poll(() => cluster.nodes.every(({ image }) => image?.acls.size === 4)).toBe(true);
  for (const to of [url, `${url}?node=2`]) {
    const errorAt = async (options: object) => errorOf(await RawClient.as('ada', to, options), 'notes');
    expect(await errorAt(forwarded('192.0.2.66, 192.0.2.1'))).toBe(0);
    expect(await errorAt({ ...forwarded('192.0.2.66'), ...UNTRUSTED })).toBe(0);
    expect(await errorAt(forwarded('192.0.2.66'))).toBe(ERROR_CODE.TOPIC_AUTHORIZATION_FAILED);
  }
  const metrics = async (options: { headers: object }) =>
    statusOf(url, '/metrics', await tokenOf('ops'), options);
  const standard = { headers: { forwarded: 'for="[2001:db8::1]";proto=https' } };
  expect(await metrics(standard)).toBe(200);
  expect(await metrics({ ...standard, ...UNTRUSTED })).toBe(403);
  expect(await metrics({ headers: { ...standard.headers, ...forwarded('192.0.2.1').headers } })).toBe(400);
  expect(logged('Denied a request')).toMatchObject(
    ['192.0.2.66', '192.0.2.66', '127.0.0.2'].map((address) => ({ address })),
  );
});

test('the limit of an address applies to each client of a proxy, and not to the proxy', async () => {
  const { url } = await startForEndUsers({ security, limits: { connectionsPerAddressMax: 3 } });
  const token = await tokenOf('admin');
  const clients = await Promise.all(
    [1, 1, 1, 2, 2, 3].map((host) => RawClient.as('ada', url, forwarded(`192.0.2.${host}`))),
  );
  await expect(RawClient.as('ada', url, forwarded('192.0.2.1'))).rejects.toThrow('connectionsPerAddressMax');
  expect(await statusOf(url, '/metrics', token, forwarded('192.0.2.1'))).toBe(429);
  for (let count = 0; count < 5; count++)
    expect(await statusOf(url, '/metrics', token, forwarded('192.0.2.3'))).toBe(200);
  clients[0]?.socket.close();
  await expect.poll(() => statusOf(url, '/metrics', token, forwarded('192.0.2.1'))).toBe(200);
});

test('the log names the client, and not its proxy, when an HTTP body overfills the buffers', async () => {
  const limits = { connectionBuffersBytesMax: 2 ** 20 };
  const { url, logged } = await startForEndUsers({ security, limits });
  const headers = {
    ...forwarded('192.0.2.9').headers,
    authorization: `Bearer ${await tokenOf('admin')}`,
    'content-type': 'application/json',
  };
  const post = request(`${url.replace('ws:', 'http:')}/v1/topics/notes/records`, { method: 'POST', headers });
  post.write(' '.repeat(2 ** 21));
  await once(post, 'error');
  const line =
    'Closing the connection with the largest buffers: limits.connectionBuffersBytesMax is exceeded';
  expect(logged(line)).toMatchObject([{ remote: expect.stringMatching(/^192\.0\.2\.9:/) }]);
});

test('a token over an unencrypted connection gets an error that names the setting', async () => {
  const { url, logged } = await startForEndUsers({ security });
  await expect(RawClient.as('ada', url, forwarded('192.0.2.1', 'http'))).rejects.toMatchObject({
    code: 'UNSUPPORTED_SASL_MECHANISM',
    message: expect.stringMatching(/requires TLS.*192\.0\.2\.1.*security\.trustedProxies/),
  });
  expect(await statusOf(url, '/metrics', await tokenOf('admin'), forwarded('192.0.2.1', 'http'))).toBe(401);
  expect(logged('Authentication requires TLS, up to this node or to a trusted proxy')).toHaveLength(2);
});

test.each([false, true])(
  'with security.allowPlaintextCredentials=%s, all clients get the same decision',
  async (isAllowed) => {
    const { url, logged } = await startForEndUsers(
      { security: { ...security, allowPlaintextCredentials: isAllowed } },
      3,
    );
    const plaintext = forwarded('192.0.2.1', 'http');
    const key = expect.stringContaining('set security.allowPlaintextCredentials');
    for (const to of [url, `${url}?node=2`]) {
      const outcome = await RawClient.as('ada', to, plaintext).then(
        () => 'accepted',
        ({ message }) => message,
      );
      expect(outcome).toEqual(isAllowed ? 'accepted' : key);
    }
    const headers = { ...plaintext.headers, authorization: `Bearer ${await tokenOf('admin')}` };
    for (const path of ['/metrics', '/registry/subjects', '/v1/topics/notes/records?limit=1']) {
      const response = await fetch(url.replace('ws:', 'http:') + path, { headers });
      expect([response.status, await response.text()]).toEqual(
        isAllowed ? [200, expect.any(String)] : [401, key],
      );
    }
    expect(logged('Authentication requires TLS, up to this node or to a trusted proxy').at(0)).toEqual(
      isAllowed
        ? undefined
        : expect.objectContaining({ plaintextConfigKey: 'security.allowPlaintextCredentials' }),
    );
  },
);

test('bad tokens lock out neither tokens nor passwords from the same address', async () => {
  const { cluster, admin, url, logged } = await startForEndUsers({
    limits: { loginFailureRatePerAddressMax: 1 },
  });
  await admin.setPassword('admin', 'secret');
  const guesses = Array.from({ length: 40 }, async (_, index) =>
    index % 2
      ? statusOf(url, '/metrics', 'bad', { headers: {} })
      : (await RawClient.open(url)).login('bad').catch(({ code }) => code),
  );
  await expect.poll(() => logged('Authentication failed').length).toBeGreaterThan(10);
  await RawClient.as('ada', url);
  expect(await statusOf(url, '/metrics', await tokenOf('admin'), { headers: {} })).toBe(200);
  await cluster
    .client({ sasl: { username: 'admin', password: 'secret' } })
    .admin()
    .listTopics();
  expect(new Set(await Promise.all(guesses))).toEqual(new Set([401, 'SASL_AUTHENTICATION_FAILED']));
  expect(logged('Authentication was rejected by the rate limit')).toEqual([]);
});

/** Starts a node with one more listener, which takes the PROXY protocol. */
async function startWithListener(keys: NonNullable<NodeConfigInput['listeners']>[string], limits = {}) {
  const started = await startForEndUsers({ security, limits });
  const node = started.cluster.node(1);
  const { listeners } = nodeConfig({
    ...MINIMAL,
    security,
    listeners: { proxied: { ...keys, proxyProtocol: true } },
  });
  node.config = { ...node.config, listeners };
  await node.restart();
  await node.untilReady();
  const port = node.image?.brokers.get(1)?.listeners.find(({ name }) => name === 'proxied')?.port ?? 0;
  return { ...started, port };
}

const V1 = Buffer.from('PROXY TCP4 192.0.2.66 10.0.0.1 4711 9092\r\n');
const V2_ADDRESSES = [192, 0, 2, 66, 10, 0, 0, 1, 0x12, 0x68, 0x23, 0x84];

test.each([
  ['version 1, TLS ends at the proxy', V1, true, 0],
  ['version 1, no TLS', V1, false, ERROR_CODE.UNSUPPORTED_SASL_MECHANISM],
  ['version 2 that mentions TLS', proxyV2([...V2_ADDRESSES, 0x20, 0, 5, 1, 0, 0, 0, 0]), false, 0],
])('the PROXY protocol names a Kafka client: %s', async (_, header, proxyTerminatesTls, errorCode) => {
  const { port, lines } = await startWithListener({ encoding: 'kafka', port: 0, proxyTerminatesTls });
  const peer = new KafkaPeer(`127.0.0.1:${port}`);
  onTestFinished(() => peer.close());
  peer.raw(header.subarray(0, 9), header.subarray(9));
  expect(await kafkaLogin(peer, await tokenOf('ada'))).toBe(errorCode);
  await peer.call(Metadata, 12, metadataOf('other'));
  expect(lines.findLast(({ message }) => message === 'Denied a request')?.fields).toMatchObject({
    address: '192.0.2.66',
  });
});

test.skipIf(!hasOpenssl)(
  'the PROXY protocol comes before TLS, and only from a trusted peer (needs openssl)',
  async () => {
    const { certFile, keyFile, cert: ca } = testCertificate();
    const kafka = { encoding: 'kafka', port: 0, certFile, keyFile, tls: 'allowed' } as const;
    const { port, logged } = await startWithListener(kafka, { connectionsPerAddressMax: 5 });
    const dial = (start: Uint8Array, options = {}) => {
      const socket = connect({
        host: '127.0.0.1',
        port,
        ...options,
      });
      onTestFinished(() => void socket.destroy());
      socket.on('error', () => {}).write(start);
      return socket;
    };
    const secure = connectTls({ socket: dial(V1), ca, host: '127.0.0.1' }).on('error', () => {});
    await once(secure, 'secureConnect');
    secure.write(Uint8Array.of(0, 0, 0, 1));
    await new Promise((resolve) => secure.resume().once('close', resolve));
    const ended = (start: Uint8Array, options?: object) =>
      new Promise((resolve) => dial(start, options).resume().once('close', resolve));
    await ended(V1, UNTRUSTED);
    expect(logged('Closing a Kafka connection because of a malformed frame')).toMatchObject([
      { remote: '192.0.2.66:4711' },
      {
        remote: expect.stringContaining('127.0.0.2'),
        reason: expect.stringContaining('security.trustedProxies'),
      },
    ]);
    await ended(Uint8Array.of(0, 0, 0, 20));
    expect(
      logged('A connection from a trusted proxy was refused: it has no valid PROXY protocol header'),
    ).toHaveLength(1);
    await Promise.race(
      [1, 2, 3, 4, 5, 6].map((from) => ended(Buffer.from(`PROXY TCP4 192.0.2.7 10.0.0.1 ${from} 1\r\n`))),
    );
    expect(logged('A connection was refused: too many connections')).toMatchObject([
      { remote: expect.stringContaining('192.0.2.7') },
    ]);
  },
);

test('a named WebSocket listener takes the PROXY protocol, and then ignores the headers of the client', async () => {
  const web = { encoding: 'websocket', port: 0, proxyTerminatesTls: true } as const;
  const { port, logged } = await startWithListener(web);
  const createConnection = () => {
    const socket = connect(port, '127.0.0.1');
    socket.write(V1);
    return socket;
  };
  const client = await RawClient.as('ada', `ws://127.0.0.1:${port}`, {
    ...forwarded('192.0.2.1'),
    createConnection,
  } as object);
  await errorOf(client, 'other');
  expect(logged('Denied a request')).toMatchObject([{ address: '192.0.2.66' }]);
});

test.each([
  [{ security: { trustedProxies: ['nginx'] } }, 'not a valid address or range'],
  [{ kafka: { proxyProtocol: true } }, 'security.trustedProxies'],
  [{ security, kafka: { proxyTerminatesTls: true } }, 'kafka.proxyProtocol'],
])('the config %j is rejected', (config, message) => {
  expect(() => nodeConfig({ ...MINIMAL, ...config })).toThrow(message);
});
