/** A listener that closes must not wait for, or go on to serve, a socket that it accepted just before. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { CloseReason } from '../../../src/core/platform/ports.ts';
import { KafkaNetwork } from '../../../src/core/transport/kafka/kafka-network.ts';
import type { Sockets } from '../../../src/core/transport/tcp/sockets.ts';
import { TlsIdentity } from '../../../src/core/transport/tcp/tls.ts';
import { TrustedProxies } from '../../../src/core/transport/tcp/trusted-proxies.ts';
import { WsDialer } from '../../../src/core/transport/websocket/ws-dialer.ts';
import { WsNetwork } from '../../../src/core/transport/websocket/ws-network.ts';
import { hasOpenssl, testCertificate } from './support/certificates.ts';
import { recordingLogger } from './support/recording-logger.ts';

const HOST = '127.0.0.1';
const PROXY_HEADER = 'PROXY TCP4 192.0.2.1 192.0.2.2 1000 2000\r\n';
const UPGRADE = [
  'GET / HTTP/1.1',
  `Host: ${HOST}`,
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  `Sec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}`,
  '\r\n',
].join('\r\n');

interface Case {
  readonly hasTls?: boolean;
  readonly hasProxy?: boolean;
  /** What the client has sent when the listener closes. */
  readonly before?: string;
  /** What it sends afterwards, or `TLS` for a handshake and an upgrade. */
  readonly after: string;
}

async function listen(Network: typeof WsNetwork | typeof KafkaNetwork, { hasTls, hasProxy }: Partial<Case>) {
  const { logger } = recordingLogger();
  const identity = hasTls ? new TlsIdentity(testCertificate(), logger) : undefined;
  const accepted: Socket[] = [];
  const sockets: Sockets = {
    listen: (server, address) => server.on('connection', (socket) => accepted.push(socket)).listen(address),
    dialed: () => {},
  };
  const served: string[] = [];
  const listener = await new Network({
    logger,
    sockets,
    tlsOf: () => identity && { identity, isRequired: false, clientCertificates: 'none' },
    trustedProxies: new TrustedProxies([HOST]),
    proxyProtocolOf: () => (hasProxy ? { terminatesTls: false } : undefined),
  }).listen({
    host: HOST,
    port: 0,
    messageBytesMax: 1024,
    connectionsMax: 10,
    onConnection: ({ remote }) => {
      served.push(remote);
      return { onMessage: () => {}, onClose: () => {} };
    },
  });
  return { listener, accepted, served, ca: identity?.pem.cert ?? '' };
}

describe.skipIf(!hasOpenssl)('a listener that closes (needs openssl)', () => {
  describe.each([
    ['WebSocket', WsNetwork],
    ['Kafka', KafkaNetwork],
  ])('%s', (_, Network) => {
    test.each<[string, Case]>([
      ['starts its TLS handshake', { hasTls: true, after: 'TLS' }],
      ['stalls in its TLS handshake', { hasTls: true, before: '\x16\x03', after: '\x01' }],
      ['turns out to use plaintext', { hasTls: true, after: UPGRADE }],
      ['completes its PROXY header', { hasProxy: true, before: 'P', after: PROXY_HEADER.slice(1) + UPGRADE }],
      ['starts TLS behind a proxy', { hasTls: true, hasProxy: true, before: PROXY_HEADER, after: 'TLS' }],
    ])('drops a client that then %s', async (_, { before = '', after, ...front }) => {
      const { listener, accepted, served, ca } = await listen(Network, front);
      const client = connect(listener.port, HOST).on('error', () => {});
      onTestFinished(() => void client.destroy());
      await once(client, 'connect');
      client.write(before);
      await expect.poll(() => accepted[0]?.bytesRead).toBeGreaterThanOrEqual(before.length);

      const closed = listener.close();
      const isDropped = accepted[0]?.destroyed;
      if (after !== 'TLS') client.write(after);
      else
        connectTls({ socket: client, host: HOST, ca })
          .on('error', () => {})
          .write(UPGRADE);
      await closed;
      expect({ isDropped, served }).toEqual({ isDropped: true, served: [] });
    });
  });

  test('still sends its reason to a client that has finished the TLS handshake', async () => {
    const { listener, served, ca } = await listen(WsNetwork, { hasTls: true });
    const reason = new Promise<CloseReason>((onClose) => {
      new WsDialer({ identity: { pem: { ca } } }).connect(
        `wss://${HOST}:${listener.port}`,
        { messageBytesMax: 1024, connectTimeoutMs: 30_000 },
        { onMessage: () => {}, onClose },
      );
    });
    await expect.poll(() => served).toHaveLength(1);
    await listener.close();
    expect(await reason).toMatchObject({ code: 'closed', message: 'the server is closing' });
  });
});
