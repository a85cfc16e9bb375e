/** TLS on all ports of a cluster, and between its nodes. */
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, type TLSSocket } from 'node:tls';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Certificate, makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { Odradek } from '../../src/client/node.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { nodeClock } from '../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../src/core/platform/time/timers.ts';
import { ZERO_UUID } from '../../src/core/protocol/bytes/uuid.ts';
import { QuorumHello } from '../../src/core/protocol/messages/quorum-hello.ts';
import { PROTOCOL_VERSION } from '../../src/core/protocol/protocol-version.ts';
import { RpcClient } from '../../src/core/transport/rpc/rpc-client.ts';
import { TlsIdentity } from '../../src/core/transport/tcp/tls.ts';
import { WsDialer } from '../../src/core/transport/websocket/ws-dialer.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { KafkaPeer } from '../core/server/support/kafka-peer.ts';
import { recordingLogger } from '../core/transport/support/recording-logger.ts';

const hasOpenssl = spawnSync('openssl', ['version']).status === 0;

describe.skipIf(!hasOpenssl)('TLS (needs openssl)', () => {
  let dir = '';
  let own: Certificate;
  let cluster: TestCluster;

  const identityOf = ({ certFile, keyFile }: Certificate) =>
    new TlsIdentity({ certFile, keyFile, caFile: own.certFile }, silentLogger);
  const clientWith = (certificate: Certificate) => {
    const bootstrap = cluster.nodes.map(({ url }) => url.replace('ws:', 'wss:'));
    return new Odradek({ bootstrap }, { dialer: new WsDialer({ identity: identityOf(certificate) }) });
  };

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'odradek-tls-'));
    own = makeCertificate(dir);
    const certificates = { certFile: own.certFile, keyFile: own.keyFile, caFile: own.certFile };
    const tls = {
      ...certificates,
      clientCertificates: 'requested',
      principalMapping: 'RULE:CN=([^,]*).*/$1/',
    } as const;
    const security = {
      tls,
      clusterSecret: 'known to the nodes alone',
      acls: true,
      superUsers: ['User:odradek'],
    };
    cluster = await startCluster({ nodes: 3, config: { security } });
  });

  afterAll(async () => {
    await cluster?.stop();
    rmSync(dir, { recursive: true, force: true });
  });

  test('a client certificate determines the principal and its permissions', async () => {
    const admin = clientWith(own);
    await admin.admin().createTopic({ name: 'orders' });
    await admin.producer().send({ topic: 'orders', value: 'one' });
    await admin.close();
    const stranger = clientWith(makeCertificate(dir, 'stranger'));
    await expect(stranger.admin().deleteTopics(['orders'])).rejects.toMatchObject({
      code: 'TOPIC_AUTHORIZATION_FAILED',
    });
    await stranger.close();
  });

  test('plaintext connections are refused', async () => {
    const peer = new KafkaPeer(cluster.node(1).kafkaAddress);
    peer.raw(Buffer.from([0, 0, 0, 4, 0, 18, 0, 0]));
    await peer.closed;
    const plain = new Odradek({ bootstrap: cluster.node(1).url });
    await expect(plain.admin({ timeoutMs: 300 }).listTopics()).rejects.toThrow();
    await plain.close();
  });

  test('health checks are served over HTTPS', async () => {
    const url = `${cluster.node(1).url.replace('ws:', 'https:')}/healthz`;
    const status = await new Promise((resolve, reject) => {
      const asked = request(url, { ca: readFileSync(own.certFile) }, (answer) => resolve(answer.statusCode));
      asked.on('error', reject).end();
    });
    expect(status).toBe(200);
  });
});

describe.skipIf(!hasOpenssl)('nodes with certificates (needs openssl)', () => {
  test('authenticate each other by certificate alone, and accept no other caller as a node', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-tls-'));
    const [node, user] = [makeCertificate(dir, 'node'), makeCertificate(dir, 'user')];
    const caFile = join(dir, 'authorities');
    writeFileSync(caFile, [node, user].map(({ certFile }) => readFileSync(certFile)).join('\n'));
    const tls = {
      certFile: node.certFile,
      keyFile: node.keyFile,
      caFile,
      ...({ clientCertificates: 'required', nodeSubject: 'CN=node,O=.*' } as const),
    };
    const cluster = await startCluster({ nodes: 3, config: { security: { tls } } });
    const callWith = async ({ certFile, keyFile }: Certificate) => {
      const identity = new TlsIdentity({ certFile, keyFile, caFile }, silentLogger);
      const client = new RpcClient({
        dialer: new WsDialer({ identity }),
        clock: nodeClock,
        timers: nodeTimers,
        url: cluster.node(1).url.replace('ws:', 'wss:'),
        clientId: 'node-2',
      });
      try {
        return await client.call(QuorumHello, {
          clusterId: null,
          nodeId: 9,
          directoryId: ZERO_UUID,
          observe: false,
          lastIndex: 0,
          catalogueVersion: PROTOCOL_VERSION,
        });
      } finally {
        client.close();
      }
    };
    await expect(callWith(user)).rejects.toMatchObject({ code: 'CLUSTER_AUTHORIZATION_FAILED' });
    await expect(callWith(node)).resolves.toBeDefined();
    await cluster.stop();
    rmSync(dir, { recursive: true, force: true });
  });
});

describe.skipIf(!hasOpenssl)('a certificate (needs openssl)', () => {
  test('has its subject escaped once, as in Kafka', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-tls-'));
    const { certFile, keyFile } = makeCertificate(dir, 'Example, Inc.');
    const tls = { certFile, keyFile, caFile: certFile, clientCertificates: 'required' } as const;
    const { logger, lines } = recordingLogger();
    await using cluster = await startCluster({ logger, config: { security: { tls } } });
    const dialer = new WsDialer({ identity: new TlsIdentity(tls, silentLogger) });
    await using client = new Odradek({ bootstrap: [cluster.node(1).url.replace('ws:', 'wss:')] }, { dialer });
    await client.admin().createTopic({ name: 'orders' });
    const principal = String.raw`User:CN=Example\, Inc.,O=Odradek`;
    expect(lines.map(({ fields }) => fields)).toContainEqual(
      expect.objectContaining({ audit: 'changed', principal }),
    );
    rmSync(dir, { recursive: true, force: true });
  });

  test('is reloaded for new connections, unless it does not match its key', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-tls-'));
    const [first, second] = [makeCertificate(dir, 'first'), makeCertificate(dir, 'second')];
    const files = { certFile: join(dir, 'cert'), keyFile: join(dir, 'key') };
    const take = ({ certFile, keyFile }: Certificate) => {
      copyFileSync(certFile, files.certFile);
      copyFileSync(keyFile, files.keyFile);
    };
    take(first);
    const identity = new TlsIdentity(files, silentLogger);
    const { createServer } = await import('node:net');
    const { tlsFrontServer } = await import('../../src/core/transport/tcp/tls.ts');
    const acceptance = { identity, isRequired: true, clientCertificates: 'none' } as const;
    const server = tlsFrontServer(
      createServer((socket) => socket.resume()),
      acceptance,
      silentLogger,
    );
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as { port: number };
    const open = async () => {
      const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false });
      await new Promise((resolve) => socket.once('secureConnect', resolve));
      return socket;
    };
    const nameOf = (socket: TLSSocket) => socket.getPeerCertificate().subject.CN;

    const before = await open();
    expect(nameOf(before)).toBe('first');
    copyFileSync(second.certFile, files.certFile);
    identity.reload();
    const between = await open();
    expect(nameOf(between)).toBe('first');
    take(second);
    identity.reload();
    const after = await open();
    expect(nameOf(after)).toBe('second');
    expect(before.destroyed).toBe(false);
    for (const socket of [before, between, after]) socket.destroy();
    server.close();
    rmSync(dir, { recursive: true, force: true });
  });
});
