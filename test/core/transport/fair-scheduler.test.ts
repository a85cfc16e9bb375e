import { expect, test } from 'vitest';
import type { Acceptor, Connection, ConnectionHandlers, Timers } from '../../../src/core/platform/ports.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { encodeRequest } from '../../../src/core/protocol/encoding/codec.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { FairScheduler } from '../../../src/core/transport/limits/fair-scheduler.ts';
import { route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer } from '../../../src/core/transport/rpc/rpc-server.ts';
import { recordingLogger } from './support/recording-logger.ts';

/** Starts a server whose connections and event loop iterations the test controls. */
async function serve() {
  let accept: (connection: Connection) => ConnectionHandlers = () => ({ onMessage() {}, onClose() {} });
  let acceptSocket = () => {};
  const network: Acceptor = {
    async listen({ onConnection, onSocket }) {
      accept = onConnection;
      acceptSocket = () => onSocket?.({ remote: '192.0.2.1:1', destroy() {}, onClose() {} });
      return { port: 1, close: async () => {} };
    },
  };
  let soon: (() => void)[] = [];
  const timers: Timers = { set: () => ({ timer: 0 }), clear() {}, soon: (fn) => void soon.push(fn) };
  const started: (string | null)[] = [];
  const server = new RpcServer({
    network,
    clock: nodeClock,
    timers,
    logger: recordingLogger().logger,
    isPeer: (clientId) => clientId === 'node-2',
    routes: [
      route(ListGroups, (_, { clientId }) => {
        started.push(clientId);
        return { throttleTimeMs: 0, errorCode: 0, groups: [] };
      }),
    ],
  });
  await server.listen({ host: '', port: 0 });
  const responded: string[] = [];
  const connect = (clientId: string) => {
    const connection = {
      remote: clientId,
      bufferedBytes: 0,
      send: () => void responded.push(clientId),
      setReading() {},
      close() {},
    };
    const handlers = accept(connection);
    const request = { statesFilter: [], typesFilter: [] };
    return () => handlers.onMessage(encodeRequest(ListGroups, 0, 1, clientId, request));
  };
  const turn = () => {
    const due = soon;
    soon = [];
    for (const fn of due) fn();
  };
  return { connect, acceptSocket, turn, started, responded };
}

test('a handler that returns no promise responds before the next microtask', async () => {
  const { connect, responded } = await serve();
  connect('client')();
  expect(responded).toEqual(['client']);
});

test('inter-node requests are served immediately under any client load', async () => {
  const { connect, turn, started } = await serve();
  const clients = Array.from({ length: 100 }, (_, index) => `client-${index}`);
  for (const client of clients) connect(client)();
  connect('node-2')();
  expect(started.length).toBeLessThan(50);
  expect(started.at(-1)).toBe('node-2');
  for (let turns = 0; turns < 10; turns++) turn();
  expect(started.filter((client) => client !== 'node-2')).toEqual(clients);
});

test('a queue of end users does not delay services and handshakes, nor the other way round', () => {
  for (const areEndUsers of [true, false]) {
    const soon: (() => void)[] = [];
    const scheduler = new FairScheduler({
      set: () => ({ timer: 0 }),
      clear() {},
      soon: (fn) => void soon.push(fn),
    });
    const started: string[] = [];
    const request = (name: string, isEndUser: boolean) => {
      const start = () => void (scheduler.admit(start, isEndUser) && started.push(name));
      start();
    };
    for (let count = 0; count < 1000; count++) request('crowd', areEndUsers);
    request('other', !areEndUsers);
    soon.shift()?.();
    expect(started).toContain('other');
  }
});

test('a client with many requests does not starve the others', async () => {
  const { connect, turn, started } = await serve();
  const greedy = connect('greedy');
  for (let requests = 0; requests < 1000; requests++) greedy();
  connect('modest')();
  for (let turns = 0; turns < 3; turns++) turn();
  expect(started).toContain('modest');
});

test('a busy node starts fewer requests per iteration while it accepts sockets', async () => {
  const { connect, acceptSocket, turn, started } = await serve();
  for (let clients = 0; clients < 100; clients++) connect(`client-${clients}`)();
  const startsOf = (isAccepting: boolean) => {
    started.length = 0;
    if (isAccepting) acceptSocket();
    turn();
    return started.length;
  };
  expect([false, true, true, false].map(startsOf)).toEqual([16, 2, 2, 16]);
});
