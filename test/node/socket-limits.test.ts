/** Connection limits count real sockets from the moment they are accepted, on every port. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { describe, expect, onTestFinished, test } from 'vitest';
import { makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { type ClusterOptions, startCluster } from '../../src/testing/index.ts';
import { security } from '../core/server/support/owner.ts';
import { recordingLogger } from '../core/transport/support/recording-logger.ts';

const hasOpenssl = spawnSync('openssl', ['version']).status === 0;

async function start(config: NonNullable<ClusterOptions['config']>, nodes: 1 | 3 = 1) {
  const { logger, lines } = recordingLogger();
  const cluster = await startCluster({ nodes, config: { ...config, registry: { port: 0 } }, logger });
  onTestFinished(() => cluster.stop());
  const { url, kafkaAddress } = cluster.node(1);
  const registry = lines.find(({ message }) => message === 'Serving schemas')?.fields as { port: number };
  const ports = {
    ws: Number(new URL(url).port),
    kafka: Number(kafkaAddress.split(':')[1]),
    registry: registry.port,
  };
  return { cluster, ports, lines };
}

/** Opens sockets that send nothing. Returns a function that counts those that are still open. */
async function silentSockets(port: number, count: number): Promise<() => number> {
  const sockets: Socket[] = [];
  while (sockets.length < count) {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    onTestFinished(() => void socket.destroy());
    sockets.push(socket.resume());
    await once(socket, 'connect');
  }
  return () => sockets.filter(({ destroyed }) => !destroyed).length;
}

function tlsConfig() {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-sockets-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const { certFile, keyFile } = makeCertificate(dir);
  return { tls: { certFile, keyFile, caFile: certFile } };
}

describe.each([
  ['without TLS', () => ({}), true],
  ['with TLS', tlsConfig, hasOpenssl],
])('%s', (_, securityOf, canRun) => {
  test.runIf(canRun)('silent sockets of one address count on all ports together', async () => {
    const { ports, lines } = await start({ security: securityOf(), limits: { connectionsPerAddressMax: 5 } });
    const open: (() => number)[] = [];
    for (const port of [ports.ws, ports.kafka, ports.registry]) open.push(await silentSockets(port, 60));
    await expect.poll(() => open.map((count) => count())).toEqual([5, 0, 0]);
    expect(lines.map(({ fields }) => fields)).toContainEqual(
      expect.objectContaining({ connectionsPerAddressMax: 5 }),
    );
  });
});

test('an HTTP request from an address at its limit gets an error that names the limit', async () => {
  const { ports } = await start({ limits: { connectionsPerAddressMax: 2 } });
  await silentSockets(ports.ws, 2);
  for (const url of [`${ports.ws}/healthz`, `${ports.registry}/subjects`]) {
    const response = await fetch(`http://127.0.0.1:${url}`);
    expect([response.status, await response.text()]).toEqual([
      429,
      expect.stringContaining('connectionsPerAddressMax'),
    ]);
  }
});

test('a listener that is full of silent sockets still serves nodes and health checks', async () => {
  const { clusterSecret } = security;
  const { cluster, ports } = await start({ security: { clusterSecret }, limits: { connectionsMax: 10 } }, 3);
  await cluster.node(2).stop();
  await cluster.node(3).stop();
  await silentSockets(ports.ws, 200);
  const response = await fetch(`http://127.0.0.1:${ports.ws}/healthz`);
  expect([response.status, response.headers.get('connection')]).toEqual([200, 'close']);
  await cluster.node(2).start();
  await cluster.node(2).untilReady();
});

test.runIf(hasOpenssl)('a socket that falls silent after its TLS handshake times out', async () => {
  const { ports } = await start({ security: tlsConfig() });
  const socket = connectTls({ host: '127.0.0.1', port: ports.ws, rejectUnauthorized: false });
  const [response] = await once(socket, 'data');
  expect(String(response)).toContain('408');
  socket.destroy();
});
