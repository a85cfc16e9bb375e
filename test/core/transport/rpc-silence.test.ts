import { expect, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer } from '../../../src/core/transport/rpc/rpc-server.ts';

const REQUEST = { statesFilter: [], typesFilter: [] };
const SILENCE_MS_MAX = 1000;

/** Starts a server with the given response delay, and a client whose transport cannot detect a dead peer. */
async function pair(responseDelayMs: number) {
  const world = new SimWorld({ seed: 1 });
  Object.assign(world.network.conditions, { halfOpenTimeoutMs: 1e9 });
  const server = world.node('server');
  const { network, clock, timers, logger } = server.platform;
  const handler = () =>
    new Promise<{ throttleTimeMs: number; errorCode: number; groups: never[] }>((resolve) => {
      timers.set(responseDelayMs, () => resolve({ throttleTimeMs: 0, errorCode: 0, groups: [] }));
    });
  const rpc = new RpcServer({ network, clock, timers, logger, routes: [route(ListGroups, handler)] });
  await rpc.listen({ host: '0.0.0.0', port: 1 });
  const client = world.node('client').platform;
  const dialer = {
    silenceMsMax: SILENCE_MS_MAX,
    connect: client.network.connect.bind(client.network),
  };
  const closes: string[] = [];
  const calls = new RpcClient({
    dialer,
    clock: client.clock,
    timers: client.timers,
    url: 'ws://server:1',
    clientId: null,
    onClose: ({ code }) => closes.push(code),
  });
  const outcome = (timeoutMs: number) =>
    calls.call(ListGroups, REQUEST, { timeoutMs }).then(
      () => 'responded',
      (error: { code: string }) => error.code,
    );
  return { world, server, closes, outcome };
}

test('a dead peer is detected while a response is pending', async () => {
  const { world, closes, outcome } = await pair(60_000);
  const call = outcome(120_000);
  await world.run(world.nowMs + 500);
  world.network.cut('client', 'server');
  await world.run(world.nowMs + 4 * SILENCE_MS_MAX);
  expect(closes).toEqual(['timeout']);
  expect(await call).toBe('disconnected');
});

test('a slow peer that responds to liveness probes stays connected', async () => {
  const { world, closes, outcome } = await pair(60_000);
  const call = outcome(120_000);
  await world.run(world.nowMs + 61_000);
  expect(await call).toBe('responded');
  expect(closes).toEqual([]);
});

test('no probe is sent while no call is pending', async () => {
  const { world, closes, outcome } = await pair(1);
  const call = outcome(1000);
  await world.run(world.nowMs + 500);
  expect(await call).toBe('responded');
  world.network.cut('client', 'server');
  await world.run(world.nowMs + 60_000);
  expect(closes).toEqual([]);
});
