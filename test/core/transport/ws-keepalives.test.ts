import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { createLogger } from '../../../src/core/platform/logging/logger.ts';
import type { Timers } from '../../../src/core/platform/ports.ts';
import { WsNetwork } from '../../../src/core/transport/websocket/ws-network.ts';

/** A real network whose heartbeat advances only with `beat`. */
function manualNetwork() {
  const due = new Set<() => void>();
  const timers: Timers = {
    set(_delayMs, fn) {
      due.add(fn);
      return { timer: fn };
    },
    clear: ({ timer }) => void due.delete(timer as () => void),
    soon: (fn) => void setImmediate(fn),
  };
  const beat = () => {
    for (const fn of [...due]) if (due.delete(fn)) fn();
  };
  return { network: new WsNetwork({ logger: createLogger({ level: 'silent' }), timers }), beat };
}

test('a listener sends keepalives to a client that asks for them', async () => {
  const { network, beat } = manualNetwork();
  const listener = await network.listen({
    host: '127.0.0.1',
    port: 0,
    messageBytesMax: 1024,
    connectionsMax: 1,
    onConnection: () => ({ onMessage() {}, onClose() {} }),
  });
  onTestFinished(() => listener.close());
  const client = new WebSocket(`ws://127.0.0.1:${listener.port}`);
  const pongs: string[] = [];
  client.on('pong', (data) => pongs.push(data.toString('hex')));
  await once(client, 'open');
  for (const payload of ['', '4b00', '4b']) {
    client.ping(Buffer.from(payload, 'hex'));
    await once(client, 'pong');
    beat();
  }
  await once(client, 'pong');
  expect(pongs).toEqual(['', '4b00', '4b', '4b01']);
});

test.each([
  ['4b', 6000],
  ['4b00', 6000],
  ['4b05', 14_000],
  ['4bff', 32_000],
])('after the pong %s, a subscriber tolerates %i ms of silence', async (payload, silenceMs) => {
  const { network, beat } = manualNetwork();
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0, autoPong: false });
  onTestFinished(() => server.close());
  await once(server, 'listening');
  const pings: string[] = [];
  server.on('connection', (socket) =>
    socket.once('ping', (data) => {
      pings.push(data.toString('hex'));
      socket.pong(Buffer.from(payload, 'hex'));
      socket.send(Buffer.of(0));
    }),
  );
  const reason = await new Promise((onClose) =>
    network.connect(
      `ws://127.0.0.1:${(server.address() as AddressInfo).port}`,
      { messageBytesMax: 1024, connectTimeoutMs: 10_000 },
      {
        use: () => 'subscribed',
        onOpen: beat,
        onMessage() {
          for (let count = 0; count < 30; count++) beat();
        },
        onClose,
      },
    ),
  );
  expect(pings).toEqual(['4b']);
  expect(reason).toEqual({ code: 'timeout', message: `nothing received from the peer for ${silenceMs} ms` });
});
