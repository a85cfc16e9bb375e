import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, test } from 'vitest';
import { createLogger } from '../../../src/core/platform/logging/logger.ts';
import type { ListenOptions } from '../../../src/core/platform/ports.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { BufferBudget } from '../../../src/core/transport/limits/buffer-budget.ts';
import { WsNetwork } from '../../../src/core/transport/websocket/ws-network.ts';
import { echoServers } from './support/echo-servers.ts';

const { cleanups, echoServer } = echoServers();
const logger = createLogger({ level: 'silent' });
const GET = 'GET / HTTP/1.1\r\nhost: h\r\n\r\n';
const CHUNKED = 'POST / HTTP/1.1\r\nhost: h\r\ntransfer-encoding: chunked\r\n\r\n';
/** More than the kernel buffers of a connection hold. */
const LARGE = new Uint8Array(24 << 20);

async function serve(onHttp: NonNullable<ListenOptions['onHttp']>, endUsersBytesMax = 2 ** 29) {
  const budget = new BufferBudget({ bytesMax: 2 ** 30, endUsersBytesMax, logger });
  const stallTimers = new Set<() => void>();
  const timers = {
    ...nodeTimers,
    set(ms: number, fn: () => void) {
      if (ms === 60_000) stallTimers.add(fn);
      return nodeTimers.set(ms, fn);
    },
  };
  const { listener } = await echoServer({ onHttp }, new WsNetwork({ logger, budget, timers }));
  const send = (text: string) => {
    const socket = connect(listener.port, '127.0.0.1').on('error', () => {});
    cleanups.unshift(() => socket.destroy());
    socket.write(text);
    return socket;
  };
  return { budget, send, stallTimers };
}

test('an unread response counts against the budget, holds back the next request, and times out', async () => {
  let served = 0;
  const { budget, send, stallTimers } = await serve(() => {
    served++;
    return Promise.resolve({ status: 200, body: LARGE });
  });
  send(GET.repeat(3));
  await expect.poll(() => budget.heldBytes).toBe(LARGE.length);
  for (const fire of stallTimers) fire();
  await expect.poll(() => budget.heldBytes).toBe(0);
  expect(served).toBe(1);
});

test('the bytes that a handler retains count until its response is complete', async () => {
  let finish = () => {};
  const { budget, send } = await serve(({ retain }) => {
    retain?.(1234);
    return new Promise((resolve) => {
      finish = () => resolve({ status: 200, body: '' });
    });
  });
  send(GET);
  await expect.poll(() => budget.heldBytes).toBe(1234);
  finish();
  await expect.poll(() => budget.heldBytes).toBe(0);
});

test('a body in one-byte chunks arrives intact', async () => {
  const text = Array.from({ length: 1000 }, (_, at) => `${at % 7}`);
  const { send } = await serve(async ({ readBody }) => {
    const body = await readBody(1000);
    return {
      status: 200,
      body: `${typeof body !== 'number' && Buffer.from(body).toString() === text.join('')}`,
    };
  });
  const socket = send(`${CHUNKED}${text.map((each) => `1\r\n${each}\r\n`).join('')}0\r\n\r\n`);
  expect(String(await once(socket, 'data'))).toMatch(/\r\ntrue$/);
});

test("end users' half-sent and unread requests are closed at their limit, and those of services are not", async () => {
  const evicted: string[] = [];
  const { budget, send } = await serve(async ({ url, method, restrict, readBody, readChunks }) => {
    const user = url.slice(1);
    if (user) restrict?.({ user, onEvicted: () => `${evicted.push(user)}` });
    if (user === 'stream') for await (const _ of readChunks?.(() => ({ bytes: 2000, timeoutMs: 9e6 })) ?? []);
    else if (method === 'POST') await readBody(9999, 9e6);
    return { status: 200, body: method === 'GET' ? LARGE : '' };
  }, 1000);
  const halfSent = `${CHUNKED}800\r\n${'x'.repeat(0x800)}\r\n`;
  send(halfSent);
  await expect.poll(() => budget.heldBytes).toBe(0x800);
  for (const user of ['body', 'stream']) send(halfSent.replace('/', `/${user}`));
  send(GET.replace('/', '/unread'));
  await expect.poll(() => evicted.sort()).toEqual(['body', 'stream', 'unread']);
  expect(budget.heldBytes).toBe(0x800);
});
