/** Tests per-listener TLS and authentication, and the detection of unauthenticated listeners. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Certificate, makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { Odradek, type OdradekOptions } from '../../src/client/node.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import type { NodeConfigInput } from '../../src/core/server/config/config.ts';
import { nodeConfig } from '../../src/core/server/config/config-check.ts';
import { openListeners } from '../../src/core/server/config/security-settings.ts';
import { WsDialer } from '../../src/core/transport/websocket/ws-dialer.ts';
import { ClusterNode } from '../../src/testing/cluster-node.ts';
import { holdFreePort } from '../../src/testing/node-sockets.ts';
import { openStorage } from '../../src/testing/node-storage.ts';
import { SkippedTime } from '../../src/testing/test-clock.ts';
import { KafkaPeer } from '../core/server/support/kafka-peer.ts';

const minimal = { nodeId: 1, dataDir: 'd', voters: ['1@127.0.0.1:7001'] };
const everywhere = { host: '0.0.0.0', advertisedHost: 'here' };
const clusterSecret = 'known to the nodes alone';
const files = { certFile: 'c', keyFile: 'k' };

test.each<[string, Omit<NodeConfigInput, keyof typeof minimal>, string[]]>([
  ['only this machine reaches it', { kafka: { port: 1 } }, []],
  ['nor by IPv6', { host: '::1', kafka: { port: 1, host: '127.0.0.2' } }, []],
  ['others do', { ...everywhere, kafka: { port: 1 } }, ['ws', 'kafka']],
  ['others reach one listener', { kafka: { port: 1, host: '10.0.0.1' } }, ['kafka']],
  [
    'clients log in, but nodes are known by name',
    { ...everywhere, security: { loginRequired: true } },
    ['ws'],
  ],
  ['all log in', { ...everywhere, security: { loginRequired: true, clusterSecret } }, []],
  [
    'nobody may do anything without a right',
    { ...everywhere, security: { acls: true, superUsers: ['User:a'], clusterSecret } },
    [],
  ],
  [
    'but for one listener',
    {
      ...everywhere,
      kafka: { port: 1, loginRequired: false },
      security: { loginRequired: true, clusterSecret },
    },
    ['kafka'],
  ],
  [
    'all have certificates',
    { ...everywhere, security: { tls: { ...files, clientCertificates: 'required' } } },
    [],
  ],
])('unauthenticated listeners: %s', (_, config, open) => {
  expect(openListeners(nodeConfig({ ...minimal, ...config }))).toEqual(open);
});

test('a listener with a missing certificate or key is rejected', () => {
  const withKafka = (kafka: object) => () => nodeConfig({ ...minimal, kafka: { port: 1, ...kafka } });
  expect(withKafka({ certFile: 'c' })).toThrow('kafka.keyFile: certFile and keyFile must be set together');
  expect(withKafka({ tls: 'required' })).toThrow('kafka.certFile: TLS requires a certificate');
});

async function startNode(host: string, configOf: (ports: readonly number[]) => Partial<NodeConfigInput>) {
  const held = await Promise.all([1, 2, 3, 4].map(() => holdFreePort(host)));
  const ports = held.map(({ port }) => port);
  const storage = await openStorage({});
  const voters = [`1@${host.includes(':') ? `[${host}]` : host}:${ports[0]}`];
  const own = { nodeId: 1, dataDir: storage.of(1).dir, host, port: ports[0], voters };
  const topicDefaults = { replicationFactor: 1 };
  const config = nodeConfig({ ...own, topicDefaults, ...configOf(ports) });
  const parts = { config, ports: held, storage: storage.of(1), logger: silentLogger, startTimeoutMs: 10_000 };
  const node = new ClusterNode({ ...parts, advance: new SkippedTime() });
  await node.start();
  return { node, ports };
}

const hasOpenssl = spawnSync('openssl', ['version']).status === 0;

describe.skipIf(!hasOpenssl)('a node with an external listener (needs openssl)', () => {
  let dir = '';
  let outside: Certificate;
  let node: ClusterNode;
  let ports: readonly number[];
  const clients: Odradek[] = [];

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'odradek-listeners-'));
    outside = makeCertificate(dir, 'outside');
    const asked = { ...outside, tls: 'required', loginRequired: true } as const;
    const started = await startNode('127.0.0.1', ([, kafka, external = 0, web = 0]) => ({
      kafka: { port: kafka },
      listeners: {
        external: { encoding: 'kafka', port: external, ...asked },
        web: { encoding: 'websocket', port: web, ...asked },
      },
    }));
    ({ node, ports } = started);
    const admin = clientOf({ bootstrap: node.url }).admin();
    await admin.createTopic({ name: 'orders' });
    await admin.setPassword('alice', 'secret');
  });

  afterAll(async () => {
    await Promise.all(clients.map((client) => client.close({ timeoutMs: 1000 })));
    await node?.dispose();
    rmSync(dir, { recursive: true, force: true });
  });

  function clientOf(options: OdradekOptions): Odradek {
    const identity = { pem: { ca: readFileSync(outside.certFile, 'utf8') } };
    const client = new Odradek(options, { dialer: new WsDialer({ identity }) });
    clients.push(client);
    return client;
  }

  test('external clients use TLS and authenticate, while internal clients are unaffected', async () => {
    await clientOf({ bootstrap: node.url }).producer().send({ topic: 'orders', value: 'inside' });
    const bootstrap = `wss://localhost:${ports[3]}`;
    const stranger = clientOf({ bootstrap }).admin();
    await expect(stranger.describeTopics(['orders'])).rejects.toMatchObject({
      code: 'TOPIC_AUTHORIZATION_FAILED',
    });
    const alice = clientOf({ bootstrap, sasl: { username: 'alice', password: 'secret' } });
    await alice.producer().send({ topic: 'orders', value: 'outside' });
  });

  test('each listener presents its own certificate and refuses plaintext', async () => {
    const socket = connect({ host: '127.0.0.1', port: ports[2] ?? 0, rejectUnauthorized: false });
    await new Promise((resolve) => socket.once('secureConnect', resolve));
    expect(socket.getPeerCertificate().subject.CN).toBe('outside');
    socket.destroy();
    const peer = new KafkaPeer(`127.0.0.1:${ports[2]}`);
    peer.raw(Buffer.from([0, 0, 0, 4, 0, 18, 0, 0]));
    await peer.closed;
  });
});

const hasIpv6 = Object.values(networkInterfaces()).some((of) => of?.some(({ address }) => address === '::1'));

test.skipIf(!hasIpv6)('a node has an IPv6 address (needs ::1)', async () => {
  const { node, ports } = await startNode('::1', ([, kafka]) => ({ kafka: { port: kafka } }));
  const client = new Odradek({ bootstrap: node.url });
  await client.admin().createTopic({ name: 'orders' });
  await client.producer().send({ topic: 'orders', value: 'one' });
  expect((await client.admin().describeCluster()).brokers).toMatchObject([{ host: '::1', port: ports[0] }]);
  await client.close();
  await node.dispose();
});
