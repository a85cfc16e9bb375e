import { once } from 'node:events';
import { connect as tcpConnect } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { encodeRequest } from '../../../src/core/protocol/encoding/codec.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { BufferBudget } from '../../../src/core/transport/limits/buffer-budget.ts';
import { route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer } from '../../../src/core/transport/rpc/rpc-server.ts';
import { WsNetwork, type WsNetworkOptions } from '../../../src/core/transport/websocket/ws-network.ts';
import { recordingLogger } from './support/recording-logger.ts';

/** Tests a node's defenses against cross-origin pages, malformed input and clients that do not read. */

const cleanups: (() => Promise<unknown> | unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

const MIB = 2 ** 20;

/** Starts a server with one API that returns 1 MiB responses. */
async function serve(options: Partial<WsNetworkOptions> = {}) {
  const { logger, lines } = recordingLogger();
  const network = new WsNetwork({ logger, ...options });
  let started = 0;
  const handler = () => {
    started += 1;
    const group = { groupId: 'x'.repeat(16_384), protocolType: '', groupState: '', groupType: '' };
    return { throttleTimeMs: 0, errorCode: 0, groups: new Array(64).fill(group) };
  };
  const server = new RpcServer({
    network,
    clock: nodeClock,
    timers: nodeTimers,
    logger,
    routes: [route(ListGroups, handler)],
    limits: { requestBytesMax: 8 * MIB },
  });
  const listener = await server.listen({ host: '127.0.0.1', port: 0 });
  cleanups.push(() => server.close());
  return {
    port: listener.port,
    url: `ws://127.0.0.1:${listener.port}`,
    lines,
    started: () => started,
    server,
  };
}

async function open(url: string, origin?: string): Promise<WebSocket> {
  const ws = new WebSocket(url, { perMessageDeflate: false, ...(origin !== undefined && { origin }) });
  cleanups.push(() => ws.terminate());
  await once(ws, 'open');
  return ws;
}

/** Returns the HTTP status of a rejected WebSocket upgrade. */
async function upgradeStatus(url: string, origin: string): Promise<number> {
  const ws = new WebSocket(url, { origin });
  ws.on('error', () => {});
  const [, response] = await once(ws, 'unexpected-response');
  response.destroy();
  return response.statusCode;
}

const REQUEST = Buffer.concat(
  encodeRequest(ListGroups, ListGroups.maxVersion, 1, 'reader', { statesFilter: [], typesFilter: [] }),
);

describe('pages', () => {
  test('a foreign origin is refused, and the log names the origin and the config key', async () => {
    const { url, port, lines } = await serve();
    expect(await upgradeStatus(url, 'https://evil.example')).toBe(403);
    expect(lines).toEqual([
      {
        level: 'warn',
        fields: {
          remote: expect.stringContaining('127.0.0.1:'),
          origin: 'https://evil.example',
          configKey: 'allowedOrigins',
        },
        message: 'A browser connection was refused: its origin is not in allowedOrigins',
      },
    ]);
    await open(url);
    await open(url, `http://127.0.0.1:${port}`);
  });

  test('an allowed origin connects', async () => {
    const origins = { allowedOrigins: ['https://app.example'], ownNames: [] };
    const { url } = await serve({ origins });
    await open(url, 'https://app.example');
    expect(await upgradeStatus(url, 'https://app.example:1')).toBe(403);
  });
});

describe('garbage', () => {
  test.each([
    ['a text', /text message/, (ws: WebSocket) => ws.send('hello')],
    [
      'a flood of fragments',
      /fragments/,
      (ws: WebSocket) => {
        for (let count = 0; count < 6000; count += 1) ws.send(Uint8Array.of(1), { fin: false });
      },
    ],
  ])('%s closes the connection and is logged', async (_, reason, send) => {
    const { url, lines } = await serve();
    const ws = await open(url);
    const closed = once(ws, 'close');
    send(ws);
    await closed;
    await expect.poll(() => lines.length).toBe(1);
    expect(lines[0]).toEqual({
      level: 'warn',
      fields: { remote: expect.stringContaining('127.0.0.1:'), reason: expect.stringMatching(reason) },
      message: 'A connection violated the protocol',
    });
  });

  test('a corrupt head length closes the connection, so that the client retries the request', async () => {
    const { url } = await serve();
    for (let missing = 1; missing <= 3; missing++) {
      const ws = await open(url);
      const corrupt = Buffer.from(REQUEST);
      corrupt[3] -= missing;
      ws.send(corrupt);
      const events = ['close', 'message'].map((name) => once(ws, name).then(() => name));
      expect(await Promise.race(events)).toBe('close');
    }
  });
});

describe('clients that do not read', () => {
  test('the server stops serving a connection shortly after its buffer limit is reached', async () => {
    const budget = new BufferBudget({ bytesMax: 1000 * MIB, logger: recordingLogger().logger });
    const { url, started } = await serve({ budget });
    const ws = await open(url);
    ws.pause();
    for (let count = 0; count < 80; count += 1) ws.send(REQUEST);
    await roundTrips(url);
    // The bounds allow for the 16 MiB connection limit plus the responses of one scheduler iteration.
    expect(budget.heldBytes).toBeGreaterThan(16 * MIB);
    expect(budget.heldBytes).toBeLessThan(34 * MIB);
    expect(started()).toBeLessThan(50);
    // All responses arrive once the client resumes reading.
    let responses = 0;
    ws.on('message', () => {
      responses += 1;
    });
    ws.resume();
    await expect.poll(() => responses).toBe(80);
    await expect.poll(() => budget.heldBytes).toBe(0);
  });

  test('the largest connection is closed to keep the total within the budget', async () => {
    const { logger, lines } = recordingLogger();
    const bytesMax = 40 * MIB;
    const budget = new BufferBudget({ bytesMax, logger });
    const { url } = await serve({ budget });
    for (let count = 0; count < 6; count += 1) {
      const ws = await open(url);
      ws.on('error', () => {});
      for (let request = 0; request < 100; request += 1) ws.send(REQUEST);
      ws.pause();
    }
    await expect.poll(() => lines.length).toBeGreaterThanOrEqual(4);
    await roundTrips(url);
    expect(budget.heldBytes).toBeLessThanOrEqual(bytesMax);
    expect(lines[0]?.message).toContain('the largest buffers');
  });

  test('incomplete messages also count against the budget', async () => {
    const { logger, lines } = recordingLogger();
    const budget = new BufferBudget({ bytesMax: 20 * MIB, logger });
    const { port } = await serve({ budget });
    const ended: number[] = [];
    const sockets = Array.from({ length: 5 }, (_, index) => {
      const socket = tcpConnect(port, '127.0.0.1');
      cleanups.push(() => socket.destroy());
      socket.on('error', () => {});
      socket.on('close', () => ended.push(index));
      socket.write(
        'GET / HTTP/1.1\r\nhost: x\r\nupgrade: websocket\r\nconnection: upgrade\r\n' +
          'sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n',
      );
      return socket;
    });
    for (const socket of sockets) {
      await once(socket, 'data');
      // Send a 7 MiB frame (RFC 6455 section 5.2) without its last byte. Pings between frames must not hide
      // it from the budget.
      const header = Buffer.from([0x82, 0xff, 0, 0, 0, 0, 0, 0x70, 0, 0, 0, 0, 0, 0]);
      socket.write(Buffer.concat([header, Buffer.alloc(7 * MIB - 1)]));
    }
    await expect.poll(() => ended.length).toBe(3);
    expect(lines).toHaveLength(3);
    expect(budget.heldBytes).toBeGreaterThan(13 * MIB);
    expect(budget.heldBytes).toBeLessThanOrEqual(20 * MIB);
  });

  /** Makes round trips on a new connection, which gives the server time to process the other connections. */
  async function roundTrips(url: string): Promise<void> {
    const other = await open(url);
    for (let count = 0; count < 20; count += 1) {
      const responded = once(other, 'message');
      other.send(REQUEST);
      await responded;
    }
    other.close();
    await once(other, 'close');
  }
});
