import { expect, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import type { Dialer } from '../../../src/core/platform/ports.ts';
import { api } from '../../../src/core/protocol/api.ts';
import { int32, struct } from '../../../src/core/protocol/schema.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer } from '../../../src/core/transport/rpc/rpc-server.ts';

const fields = struct({
  id: int32(),
  more: int32().default(-1).sinceProtocol(3, { ignorable: true }),
});
const access = 'everybody' as const;
const versions = { minVersion: 0, maxVersion: 0, access, request: fields, response: fields };
const Old = api({ key: 20_000, name: 'Old', ...versions });
const New = api({ key: 20_001, name: 'New', since: 3, ...versions });

/**
 * Starts a client and an echo server with the given protocol versions. The server records the requests that
 * it receives.
 */
async function pair(clientSpeaks: number, serverSpeaks: number, link = (dialer: Dialer) => dialer) {
  const world = new SimWorld({ seed: 1 });
  const server = world.node('server').platform;
  const heard: unknown[] = [];
  const echo = (request: { id: number; more: number }) => {
    heard.push(request);
    return { id: request.id, more: 7 };
  };
  await new RpcServer({
    network: server.network,
    clock: server.clock,
    timers: server.timers,
    logger: server.logger,
    catalogueVersion: serverSpeaks,
    routes: [route(Old, echo), route(New, echo)],
  }).listen({ host: '0.0.0.0', port: 1 });
  const { network, clock, timers } = world.node('client').platform;
  const at = { url: 'ws://server:1', clientId: null, catalogueVersion: clientSpeaks };
  const client = new RpcClient({ dialer: link(network), clock, timers, ...at });
  return { world, client, heard };
}

test.each([
  [3, 3, 5, 7],
  [2, 3, -1, -1],
  [3, 2, -1, -1],
  [2, 2, -1, -1],
  [4, 3, 5, 7],
  // An invalid version, caused by corruption or a foreign client.
  [-18, 3, -1, -1],
])(
  'a client of version %i and a server of version %i negotiate a common version',
  async (mine, its, requested, responded) => {
    const { world, client, heard } = await pair(mine, its);
    const response = await world.settle(client.call(Old, { id: 1, more: 5 }));
    expect(heard).toEqual([{ id: 1, more: requested }]);
    expect(response).toEqual({ id: 1, more: responded });
  },
);

test('an API is not served below the protocol version that introduced it', async () => {
  const { world, client } = await pair(3, 2);
  await expect(world.settle(client.call(New, { id: 1, more: 5 }))).rejects.toMatchObject({
    code: 'unsupported-version',
  });
  const newest = await pair(3, 3);
  expect(await newest.world.settle(newest.client.call(New, { id: 1, more: 5 }))).toMatchObject({ id: 1 });
});

/** Corrupts the first ApiVersions request by decrementing its last byte, the protocol version. */
function corruptFirstRequest(dialer: Dialer): Dialer {
  let isCorrupted = false;
  return {
    connect(url, options, handlers) {
      const connection = dialer.connect(url, options, handlers);
      const send = connection.send.bind(connection);
      connection.send = (parts) => {
        const last = parts.at(-1);
        if (!isCorrupted && last) last[last.length - 1] = (last.at(-1) ?? 0) - 1;
        isCorrupted = true;
        send(parts);
      };
      return connection;
    },
  };
}

test('a corrupt ApiVersions request does not disable checksums', async () => {
  const { world, client, heard } = await pair(3, 3, corruptFirstRequest);
  await expect(world.settle(client.call(Old, { id: 1, more: 5 }))).rejects.toMatchObject({
    code: 'disconnected',
  });
  expect(await world.settle(client.call(Old, { id: 2, more: 5 }))).toEqual({ id: 2, more: 7 });
  expect(heard).toEqual([{ id: 2, more: 5 }]);
});
