import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Socket, connect as tcpConnect } from 'node:net';
import { describe, expect, test, vi } from 'vitest';
import { createLogger } from '../../../src/core/platform/logging/logger.ts';
import type { CloseReason } from '../../../src/core/platform/ports.ts';
import { WsNetwork } from '../../../src/core/transport/websocket/ws-network.ts';
import { echoServers } from './support/echo-servers.ts';

const { network, cleanups, echoServer } = echoServers();
const LIMITS = { messageBytesMax: 64 << 20, connectTimeoutMs: 2000 };

function signal<T>() {
  let resolve: (value: T) => void = () => {};
  const promise = new Promise<T>((settle) => {
    resolve = settle;
  });
  return { promise, resolve };
}

function dial(url: string, limits = LIMITS) {
  const opened = signal<void>();
  const closed = signal<CloseReason>();
  const drained = signal<void>();
  const messages: Uint8Array[] = [];
  let waiting: { count: number; resolve: () => void } | undefined;
  const connection = network.connect(url, limits, {
    onOpen: () => opened.resolve(),
    onDrain: () => drained.resolve(),
    onClose: (reason) => closed.resolve(reason),
    onMessage: (parts) => {
      messages.push(Buffer.concat(parts));
      if (waiting !== undefined && messages.length >= waiting.count) waiting.resolve();
    },
  });
  cleanups.push(() => connection.close());
  const received = (count: number) =>
    new Promise<void>((resolve) => {
      if (messages.length >= count) resolve();
      else waiting = { count, resolve };
    });
  return {
    connection,
    messages,
    received,
    opened: opened.promise,
    closed: closed.promise,
    drained: drained.promise,
  };
}

describe('WsNetwork', () => {
  test('a large multi-part message arrives intact, even if sent while connecting', async () => {
    const { url } = await echoServer();
    const parts = [10, 5000, 0, 3, 200_000, 100, 4096, 4095, 8 << 20, 7].map((length, index) =>
      new Uint8Array(length).fill(index + 1),
    );
    const client = dial(url);
    client.connection.send(parts);
    client.connection.send([Uint8Array.of(1), Uint8Array.of(2)]);
    await client.received(2);
    expect(Buffer.concat(parts).equals(client.messages[0] ?? new Uint8Array(0))).toBe(true);
    expect([...(client.messages[1] ?? [])]).toEqual([1, 2]);
  });

  test('send() does not modify its buffers', async () => {
    const { url } = await echoServer();
    const client = dial(url);
    const part = new Uint8Array(100_000).fill(7);
    client.connection.send([Uint8Array.of(1), part]);
    await client.received(1);
    expect(part.every((byte) => byte === 7)).toBe(true);
  });

  test('buffers can be reused after onSent', async () => {
    const { url, accepted } = await echoServer();
    const client = dial(url);
    await client.opened;
    const bytes = new Uint8Array(30_000_000).fill(7);
    const onSent = vi.fn(() => bytes.fill(0));
    accepted[0]?.send([Uint8Array.of(7), bytes], onSent);
    await client.received(1);
    expect(client.messages[0]?.includes(0)).toBe(false);
    expect(onSent).toHaveBeenCalledOnce();
  });

  test('connecting fails for a closed port, a silent socket and a non-WebSocket server', async () => {
    const silent = createServer();
    const sockets: Socket[] = [];
    silent.on('connection', (socket) => sockets.push(socket));
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
    const port = (silent.address() as { port: number }).port;
    const timeout = dial(`ws://127.0.0.1:${port}`, { ...LIMITS, connectTimeoutMs: 50 });
    expect(await timeout.closed).toMatchObject({ code: 'timeout' });
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => silent.close(resolve));
    expect(await dial(`ws://127.0.0.1:${port}`).closed).toMatchObject({ code: 'refused' });
    expect(await dial('ws://name.invalid:1').closed).toMatchObject({ code: 'unreachable' });
  });

  test('closing flushes sent data, and both sides get the reason', async () => {
    const { url, accepted, closes } = await echoServer();
    const client = dial(url);
    await client.opened;
    accepted[0]?.send([new Uint8Array(1 << 20)]);
    accepted[0]?.close('enough');
    expect(await client.closed).toEqual({ code: 'closed', message: 'enough' });
    expect(client.messages.map((message) => message.length)).toEqual([1 << 20]);
    await expect.poll(() => closes.map(({ code }) => code)).toEqual(['closed']);
  });

  test('closing a listener closes its connections and frees the port', async () => {
    const { url, listener } = await echoServer();
    const client = dial(url);
    await client.opened;
    await listener.close();
    expect(await client.closed).toEqual({ code: 'closed', message: 'the server is closing' });
    expect(await dial(url).closed).toMatchObject({ code: 'refused' });
  });

  test('a caller that never finishes its handshake does not hold up the close', async () => {
    const { listener } = await echoServer();
    const socket = tcpConnect(listener.port, '127.0.0.1');
    const gone = new Promise((resolve) => socket.once('close', resolve));
    await new Promise<void>((resolve) => socket.write('GET / HTTP/1.1\r\nhost: x\r\n', () => resolve()));
    await fetch(`http://127.0.0.1:${listener.port}/`);
    await listener.close();
    await gone;
  });

  test('a connection can be closed while connecting', async () => {
    const { url } = await echoServer();
    const client = dial(url);
    client.connection.close();
    expect(await client.closed).toMatchObject({ code: 'closed' });
  });

  test('a silent peer is detected by missing pongs', async () => {
    const silent = createServer((socket) => {
      socket.on('error', () => {});
      socket.once('data', (request) => {
        const key = /sec-websocket-key: (.+)\r/i.exec(request.toString())?.[1];
        const accept = createHash('sha1')
          .update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`)
          .digest('base64');
        const headers = `upgrade: websocket\r\nconnection: upgrade\r\nsec-websocket-accept: ${accept}`;
        socket.write(`HTTP/1.1 101 Switching Protocols\r\n${headers}\r\n\r\n`);
      });
    });
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    cleanups.push(() => vi.useRealTimers());
    const client = dial(`ws://127.0.0.1:${(silent.address() as { port: number }).port}`);
    await client.opened;
    vi.advanceTimersByTime(6000);
    expect(await client.closed).toMatchObject({ code: 'timeout' });
    await new Promise((resolve) => silent.close(resolve));
  });

  test('a socket that dies is a reset', async () => {
    const { url, closes, listener } = await echoServer();
    const socket = tcpConnect(listener.port, '127.0.0.1');
    socket.write(
      'GET / HTTP/1.1\r\nhost: x\r\nupgrade: websocket\r\nconnection: upgrade\r\n' +
        'sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n',
    );
    await new Promise((resolve) => socket.once('data', resolve));
    socket.resetAndDestroy();
    await expect.poll(() => closes.map(({ code }) => code)).toEqual(['reset']);
    const client = dial(url);
    await client.opened;
  });

  test('an oversized message or a text message closes the connection', async () => {
    const { url } = await echoServer({ messageBytesMax: 1000 });
    const client = dial(url);
    client.connection.send([new Uint8Array(1001)]);
    expect(await client.closed).toMatchObject({ code: 'oversized' });
    const browser = new (await import('ws')).WebSocket(url);
    browser.on('open', () => browser.send('hello'));
    expect(await new Promise((resolve) => browser.on('close', resolve))).toBe(1003);
  });

  test('above connectionsMax the close reason is a full server, not "refused"', async () => {
    const { url } = await echoServer({ connectionsMax: 1 });
    const first = dial(url);
    await first.opened;
    expect(await dial(url).closed).toEqual({ code: 'closed', message: 'the server is full' });
  });

  test('a paused reader applies backpressure without loss, and the sender gets onDrain', async () => {
    const { url, accepted } = await echoServer();
    const client = dial(url);
    await client.opened;
    client.connection.setReading(false);
    const count = 300;
    for (let index = 0; index < count; index += 1) accepted[0]?.send([new Uint8Array(100_000).fill(index)]);
    // A round trip on another connection gives the kernel buffers time to fill.
    const other = dial(url);
    other.connection.send([Uint8Array.of(1)]);
    await other.received(1);
    expect(client.messages.length).toBe(0);
    expect(accepted[0]?.bufferedBytes).toBeGreaterThan(5_000_000);
    client.connection.setReading(true);
    await client.received(count);
    expect(client.messages.map((message) => message[0])).toEqual(
      Array.from({ length: count }, (_, index) => index % 256),
    );
    await expect.poll(() => accepted[0]?.bufferedBytes).toBe(0);
    client.connection.send([new Uint8Array(10)]);
    await client.drained;
  });

  test('small messages parsed before a pause wait for the resume', async () => {
    const { url, accepted } = await echoServer();
    const client = dial(url);
    await client.opened;
    const got: number[] = [];
    const second = network.connect(url, LIMITS, {
      onMessage: (parts) => {
        got.push(parts[0]?.[0] ?? -1);
        second.setReading(false);
        setImmediate(() => second.setReading(true));
      },
      onClose: () => {},
    });
    cleanups.push(() => second.close());
    await expect.poll(() => accepted.length).toBe(2);
    for (let index = 0; index < 100; index += 1) accepted[1]?.send([Uint8Array.of(index)]);
    await expect.poll(() => got.length).toBe(100);
    expect(got).toEqual(Array.from({ length: 100 }, (_, index) => index));
  });

  test('HTTP is served on the same port, and a failing handler returns 500', async () => {
    const { listener } = await echoServer({
      onHttp: async ({ method, url, headers }) => {
        if (url === '/bug') throw new Error('a bug');
        return { status: 200, body: `${method} ${url} ${headers['x-a']}`, headers: { 'x-b': 'c' } };
      },
    });
    const ask = async (path: string, init: RequestInit = {}) => {
      const response = await fetch(`http://127.0.0.1:${listener.port}${path}`, init);
      return [response.status, await response.text(), response.headers.get('x-b')];
    };
    expect(await ask('/a?b=1', { headers: { 'X-A': 'x' } })).toEqual([200, 'GET /a?b=1 x', 'c']);
    expect(await ask('/a', { method: 'HEAD' })).toEqual([200, '', 'c']);
    expect(await ask('/bug')).toEqual([500, "internal error; see the node's log\n", null]);
    // A cross-origin page can send a POST even though it cannot read the response.
    const foreign = { headers: { origin: 'https://evil.example' } };
    expect((await ask('/a', { method: 'POST', ...foreign }))[0]).toBe(403);
    expect((await ask('/a', foreign))[0]).toBe(200);
    const other = await echoServer();
    expect((await fetch(`http://127.0.0.1:${other.listener.port}/healthz`)).status).toBe(404);
  });

  test('an allowed origin gets CORS headers on HTTP responses', async () => {
    const origin = 'https://app.example';
    const { listener } = await echoServer(
      { onHttp: async ({ method }) => ({ status: 200, body: method }) },
      new WsNetwork({
        logger: createLogger({ level: 'silent' }),
        origins: { allowedOrigins: [origin], ownNames: [] },
      }),
    );
    const ask = async (method: string, headers: Record<string, string>) => {
      const response = await fetch(`http://127.0.0.1:${listener.port}/`, { method, headers });
      const allowed = ['origin', 'methods', 'headers'].map((each) =>
        response.headers.get(`access-control-allow-${each}`),
      );
      return [response.status, await response.text(), ...allowed];
    };
    const question = {
      'access-control-request-method': 'POST',
      'access-control-request-headers': 'content-type',
    };
    expect(await ask('POST', { origin })).toEqual([200, 'POST', origin, null, null]);
    expect(await ask('OPTIONS', { origin, ...question })).toEqual([200, '', origin, 'POST', 'content-type']);
    const foreign = { origin: 'https://evil.example' };
    expect(await ask('GET', foreign)).toEqual([200, 'GET', null, null, null]);
    expect((await ask('OPTIONS', { ...foreign, ...question }))[0]).toBe(403);
  });

  test('the body of an HTTP request is read up to a limit, and for a limited time', async () => {
    const { nodeTimers } = await import('../../../src/core/platform/time/timers.ts');
    const hurried = { ...nodeTimers, set: (ms: number, fn: () => void) => nodeTimers.set(ms / 100, fn) };
    const { listener } = await echoServer(
      {
        onHttp: async ({ readBody }) => {
          const body = await readBody(10);
          return typeof body === 'number' ? { status: body, body: '' } : { status: 200, body };
        },
      },
      new WsNetwork({ logger: createLogger({ level: 'silent' }), timers: hurried }),
    );
    const send = async (...lines: string[]) => {
      const socket = tcpConnect(listener.port, '127.0.0.1');
      cleanups.push(() => socket.destroy());
      socket.write(['POST / HTTP/1.1', 'host: h', ...lines].join('\r\n'));
      const [answer] = await once(socket, 'data');
      return String(answer);
    };
    expect(await send('content-length: 10', '', '0123456789')).toContain(' 200 ');
    expect(await send('content-length: 11', '', '')).toContain(' 413 ');
    expect(await send('transfer-encoding: chunked', '', 'b', '0123456789a', '')).toContain(' 413 ');
    // The content-length header distinguishes this 408 from the one that Node.js would send later.
    expect(await send('content-length: 10', '', 'slow')).toMatch(/ 408 .*content-length: 0/s);
  });

  test('listen() fails if the port is in use', async () => {
    const { listener } = await echoServer();
    await expect(echoServer({ port: listener.port })).rejects.toMatchObject({ code: 'EADDRINUSE' });
  });
});
