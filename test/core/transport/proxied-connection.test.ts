/** Tests connections that a node opens as a proxy for a client. */
import { expect, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import type { OriginalCaller } from '../../../src/core/protocol/messages/proxy-connection.ts';
import { NODE } from '../../../src/core/security/principal.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { type Caller, route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer } from '../../../src/core/transport/rpc/rpc-server.ts';
import { recordingLogger } from './support/recording-logger.ts';

/** Returns the callers that the server sees before and after a ProxyConnection request. */
async function callersOf(original: Partial<OriginalCaller>) {
  const world = new SimWorld({ seed: 1 });
  const { network, clock, timers } = world.node('server').platform;
  const callers: Caller[] = [];
  const server = new RpcServer({
    network,
    clock,
    timers,
    logger: recordingLogger().logger,
    routes: [
      route(ListGroups, (_, { caller }) => {
        callers.push(caller);
        if (callers.length === 1) {
          caller.identify({ type: NODE, name: 'node-2' });
          caller.handOver({
            remote: '10.0.0.7:5',
            listener: 'web',
            isEncrypted: true,
            subject: null,
            ...original,
          });
        }
        return { throttleTimeMs: 0, errorCode: 0, groups: [] };
      }),
    ],
  });
  await server.listen({ host: '0.0.0.0', port: 1 });
  const machine = world.node('other').platform;
  const client = new RpcClient({
    dialer: machine.network,
    clock: machine.clock,
    timers: machine.timers,
    url: 'ws://server:1',
    clientId: 'node-2',
  });
  for (const _ of [1, 2]) await world.settle(client.call(ListGroups, { statesFilter: [], typesFilter: [] }));
  expect(server.connectionCount).toBe(1);
  let hasHungUp = false;
  callers[1]?.onClose(() => {
    hasHungUp = true;
  });
  client.close();
  await world.run(100);
  expect([hasHungUp, server.connectionCount]).toEqual([true, 0]);
  return callers;
}

test("later requests are attributed to the client, without the proxying node's permissions", async () => {
  const [node, caller] = await callersOf({});
  expect(node).toMatchObject({ listener: 'ws', principal: { type: NODE } });
  expect(caller).toMatchObject({
    remote: '10.0.0.7:5',
    listener: 'web',
    principal: { type: 'User', name: 'ANONYMOUS' },
    // The hop from the proxying node is not encrypted.
    isEncrypted: false,
  });
});

test("a caller on the node's machine has the address of that machine", async () => {
  const [node, caller] = await callersOf({ remote: '127.0.0.1:5' });
  expect(caller?.remote).toBe(node?.remote);
});
