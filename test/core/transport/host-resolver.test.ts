import { describe, expect, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import {
  HostResolver,
  LOOKUP_TIMEOUT_MS,
  type LookupProblem,
} from '../../../src/core/transport/tcp/host-resolver.ts';

function setUp() {
  const world = new SimWorld({ seed: 1 });
  const { clock, timers } = world.node('host').platform;
  const server = { address: 'first', delayMs: 1, code: '', queries: 0 };
  const problems: LookupProblem[] = [];
  const lookUp = async () => {
    server.queries++;
    await new Promise<void>((resolve) => timers.set(server.delayMs, resolve));
    if (server.code) throw Object.assign(new Error(server.code), { code: server.code });
    return server.address;
  };
  const resolver = new HostResolver({ lookUp, clock, timers, onProblem: (each) => problems.push(each) });
  const start = () => {
    const startMs = world.nowMs;
    return new Promise<[string, number]>((resolve) =>
      resolver.resolve('name', (result) =>
        resolve([
          'error' in result ? result.error.message : result.address,
          Math.round(world.nowMs - startMs),
        ]),
      ),
    );
  };
  const wait = (delayMs: number) => world.run(world.nowMs + delayMs);
  return { world, server, problems, resolver, start, wait, resolve: () => world.settle(start()) };
}

test('a prompt name server is asked for every connection', async () => {
  const { server, resolve, problems } = setUp();
  expect(await resolve()).toEqual(['first', 1]);
  server.address = 'second';
  expect(await resolve()).toEqual(['second', 1]);
  expect(problems).toEqual([]);
});

describe('a slow name server', () => {
  test('gets one query for all waiting connections', async () => {
    const { world, server, start, problems } = setUp();
    server.delayMs = 5000;
    expect(await world.settle(Promise.all([start(), start()]))).toEqual([
      ['first', 5000],
      ['first', 5000],
    ]);
    expect(server.queries).toBe(1);
    expect(problems).toMatchObject([{ host: 'name', durationMs: 5000 }]);
  });

  test('is asked again at once if its last address has led to another node', async () => {
    const { server, resolver, resolve, wait } = setUp();
    await resolve();
    server.delayMs = 5000;
    await resolve();
    await wait(5000);
    Object.assign(server, { delayMs: 1, address: 'second' });
    expect(await resolve()).toEqual(['first', 1]);
    resolver.expire('name');
    await resolve();
    await wait(10);
    expect(await resolve()).toEqual(['second', 1]);
  });

  test('delays a known host only once, and its late response is used afterwards', async () => {
    const { server, resolve, wait } = setUp();
    await resolve();
    Object.assign(server, { delayMs: 5000, address: 'second' });
    expect(await resolve()).toEqual(['first', 250]);
    expect(await resolve()).toEqual(['first', 1]);
    await wait(5000);
    expect(await resolve()).toEqual(['second', 1]);
    expect(server.queries).toBe(2);
    await wait(10_000);
    await resolve();
    expect(server.queries).toBe(3);
  });

  test('fails a first lookup at the timeout, but still serves a later one', async () => {
    const { server, resolve } = setUp();
    server.delayMs = LOOKUP_TIMEOUT_MS + 3000;
    expect(await resolve()).toEqual(['the DNS lookup of name took longer than 10000 ms', LOOKUP_TIMEOUT_MS]);
    expect(await resolve()).toEqual(['first', 3000]);
  });
});

test('an address outlasts a temporary failure, but not the deletion of its name', async () => {
  const { server, resolve } = setUp();
  await resolve();
  server.code = 'EAI_AGAIN';
  expect(await resolve()).toEqual(['first', 1]);
  server.code = 'ENOTFOUND';
  expect(await resolve()).toEqual(['ENOTFOUND', 1]);
  server.code = 'EAI_AGAIN';
  expect(await resolve()).toEqual(['EAI_AGAIN', 1]);
});

test('a cancelled request gets no result', async () => {
  const { resolver, wait } = setUp();
  const results: unknown[] = [];
  resolver.resolve('name', (result) => results.push(result))();
  await wait(2 * LOOKUP_TIMEOUT_MS);
  expect(results).toEqual([]);
});

describe('a prefetched host', () => {
  test('is looked up once, and can be reached while the name server is down', async () => {
    const { server, resolver, resolve, wait } = setUp();
    for (const name of ['other', 'name', 'name']) resolver.prefetch(name);
    expect(server.queries).toBe(1);
    await wait(10);
    resolver.prefetch('name');
    expect(server.queries).toBe(2);
    Object.assign(server, { delayMs: 20_000, code: 'EAI_AGAIN' });
    expect(await resolve()).toEqual(['first', 250]);
  });

  test('waits until a slow name server is prompt again', async () => {
    const { server, resolver, resolve, wait } = setUp();
    server.delayMs = 5000;
    for (const name of ['a', 'b', 'c']) resolver.prefetch(name);
    await wait(60_000);
    expect(server.queries).toBe(1);
    server.delayMs = 1;
    await resolve();
    await wait(10);
    expect(server.queries).toBe(4);
  });
});
