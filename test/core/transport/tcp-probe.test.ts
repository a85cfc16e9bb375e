import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createLogger } from '../../../src/core/platform/logging/logger.ts';
import { nodePlatform } from '../../../src/core/platform/node-platform.ts';
import { PROTOCOL_VERSION } from '../../../src/core/protocol/protocol-version.ts';
import { Peers } from '../../../src/core/server/peers/peers.ts';
import { HostResolver } from '../../../src/core/transport/tcp/host-resolver.ts';
import { WsNetwork } from '../../../src/core/transport/websocket/ws-network.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';

const logger = createLogger({ level: 'silent' });

/** Starts a server that never responds, and returns a function that tries a new connection to it as a node does. */
async function silentPeer(host: string, scheme: 'ws' | 'wss' = 'ws', network = new WsNetwork({ logger })) {
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const peers = new Peers({
    clientId: 'node-2',
    catalogueVersion: PROTOCOL_VERSION,
    scheme,
    login: () => undefined,
    configured: [{ id: 1, host, port: (server.address() as AddressInfo).port }],
    voters: () => [],
    platform: nodePlatform({ logger, network }),
    limits: { electionTimeoutMs: 1000, fetchBytesMax: 1024, requestBytesMax: 1024 },
    image: () => EMPTY_IMAGE,
    mayDial: () => true,
    onDead: () => {},
  });
  return { server, tryConnect: (timeoutMs = 10_000) => peers.tryConnect(1, timeoutMs) };
}

test.each(['127.0.0.1', 'localhost'])(
  'a probe of %s sends nothing, and reports a closed port',
  async (host) => {
    const { server, tryConnect } = await silentPeer(host);
    const received = once(server, 'connection').then(([socket]) => text(socket));
    expect(await tryConnect()).toBeUndefined();
    expect(await received).toBe('');
    await once(server.close(), 'close');
    expect(await tryConnect()).toMatch(/^connect E[A-Z]+/);
  },
);

test('a probe reports a connection that times out', async () => {
  // A socket that is destroyed before it connects emits neither `connect` nor `error`.
  const sockets = { listen() {}, dialed: (socket: { destroy(): void }) => socket.destroy() };
  const { tryConnect } = await silentPeer('127.0.0.1', 'ws', new WsNetwork({ logger, sockets }));
  expect(await tryConnect(1)).toBe('timed out after 1 ms');
});

test('a probe does not report a failed lookup', async () => {
  const resolve = vi.spyOn(HostResolver.prototype, 'resolve').mockImplementation((_, done) => {
    queueMicrotask(() => done({ error: new Error('no name server') }));
    return () => {};
  });
  onTestFinished(() => resolve.mockRestore());
  const { tryConnect } = await silentPeer('localhost');
  expect(await tryConnect()).toBeUndefined();
  expect(resolve).toHaveBeenCalledOnce();
});

test('a probe over TLS still reports a failed handshake', async () => {
  const { server, tryConnect } = await silentPeer('127.0.0.1', 'wss');
  server.on('connection', (socket) =>
    socket
      .on('error', () => {})
      .resume()
      .end('this is not TLS\n'),
  );
  expect(await tryConnect()).toMatch(/SSL/);
});
