import { once } from 'node:events';
import { connect } from 'node:net';
import { describe, expect, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { ANONYMOUS } from '../../../src/core/security/principal.ts';
import { KafkaNetwork } from '../../../src/core/transport/kafka/kafka-network.ts';
import { kafkaWire } from '../../../src/core/transport/kafka/kafka-wire.ts';
import { ConnectionLimiter } from '../../../src/core/transport/limits/connection-limiter.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer } from '../../../src/core/transport/rpc/rpc-server.ts';
import { recordingLogger } from './support/recording-logger.ts';

const LIMITS = {
  connectionsMax: 100,
  connectionsPerAddressMax: 100,
  connectionRateMax: 100,
  connectionRatePerAddressMax: 100,
  connectionsPerPrincipalMax: 100,
  connectionRatePerPrincipalMax: 100,
  loginTimeoutMs: 1000,
  bytesBeforeLoginMax: 1000,
  requestBytesMax: 1000,
};

describe('a connection limiter', () => {
  test('counts the open connections of an address, in both forms of IPv4', () => {
    const limiter = new ConnectionLimiter();
    const open = (remote: string) => limiter.opened(remote, { ...LIMITS, connectionsPerAddressMax: 2 }, 0);
    expect([open('10.0.0.1:1'), open('::ffff:10.0.0.1:2'), open('10.0.0.1:3')]).toEqual([
      ...[undefined, undefined, 'connectionsPerAddressMax'],
    ]);
    expect([open('10.0.0.2:1'), open('fe80::1:9'), open('fe80::2:9')]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    limiter.closed('10.0.0.1:3');
    limiter.closed('10.0.0.1:1');
    expect(open('10.0.0.1:4')).toBeUndefined();
  });

  test('counts the connections of each user, but not those of nodes and of anonymous callers', () => {
    const limiter = new ConnectionLimiter();
    const limits = { ...LIMITS, connectionsPerPrincipalMax: 1, connectionRatePerPrincipalMax: 2 };
    const identified = (type: string, name: string) => limiter.identified({ type, name }, limits, 0);
    expect([identified('User', 'a'), identified('User', 'b')]).toEqual([undefined, undefined]);
    expect(identified('User', 'a')).toBe('connectionsPerPrincipalMax');
    expect([identified('Node', 'n'), identified('Node', 'n')]).toEqual([undefined, undefined]);
    for (const _ of [1, 2, 3]) expect(limiter.identified(ANONYMOUS, limits, 0)).toBeUndefined();
    for (const _ of [1, 2]) limiter.left({ type: 'User', name: 'a' });
    expect(identified('User', 'a')).toBeUndefined();
    limiter.left({ type: 'User', name: 'a' });
    expect(identified('User', 'a')).toBe('connectionRatePerPrincipalMax');
  });

  test('enforces the connection rates regardless of the number of attempts', () => {
    const limiter = new ConnectionLimiter();
    const limits = { ...LIMITS, connectionRateMax: 5, connectionRatePerAddressMax: 2 };
    const tried = (host: string, nowMs: number) =>
      Array.from({ length: 10 }, (_, port) => limiter.opened(`${host}:${port}`, limits, nowMs)).filter(
        (exceeded) => exceeded === undefined,
      ).length;
    expect(['a', 'b', 'c', 'd'].map((host) => tried(host, 1000))).toEqual([2, 2, 1, 0]);
    expect(['a', 'b', 'c', 'd'].map((host) => tried(host, 2000))).toEqual([2, 2, 1, 0]);
  });
});

test('a server refuses over-limit clients but not peers, and applies limit changes', async () => {
  const world = new SimWorld({ seed: 1 });
  const { network, clock, timers } = world.node('server').platform;
  const { logger, lines } = recordingLogger();
  let connectionsPerAddressMax = 1;
  const server = new RpcServer({
    network,
    clock,
    timers,
    logger,
    connectionLimits: () => ({ connectionsPerAddressMax }),
    isPeer: (clientId) => clientId === 'node-2',
    routes: [route(ListGroups, () => ({ throttleTimeMs: 0, errorCode: 0, groups: [] }))],
  });
  await server.listen({ host: '0.0.0.0', port: 1 });
  const machine = world.node('client').platform;
  const call = (clientId: string) => {
    const options = { dialer: machine.network, clock: machine.clock, timers: machine.timers };
    const client = new RpcClient({ ...options, url: 'ws://server:1', clientId });
    return world.settle(client.call(ListGroups, { statesFilter: [], typesFilter: [] }));
  };
  const served = { errorCode: 0 };
  expect(await call('one')).toMatchObject(served);
  await expect(call('two')).rejects.toMatchObject({ code: 'disconnected' });
  const fields = { connectionsPerAddressMax: 1, remote: expect.stringContaining('client') };
  expect(lines).toEqual([
    { level: 'warn', fields, message: 'A connection was refused: too many connections' },
  ]);
  expect(await call('node-2')).toMatchObject(served);
  connectionsPerAddressMax = 10;
  expect(await call('two')).toMatchObject(served);
});

test('a silent over-limit connection is also refused', async () => {
  const world = new SimWorld({ seed: 1 });
  const { network, clock, timers } = world.node('server').platform;
  const { logger } = recordingLogger();
  const limits = { connectionsPerAddressMax: 1 };
  const server = new RpcServer({
    network,
    clock,
    timers,
    logger,
    limits,
    isPeer: () => false,
    routes: [],
  });
  await server.listen({ host: '0.0.0.0', port: 1 });
  const closed: number[] = [];
  for (const id of [1, 2])
    world
      .node('client')
      .platform.network.connect(
        'ws://server:1',
        { messageBytesMax: 1000, connectTimeoutMs: 1000 },
        { onMessage: () => {}, onClose: () => closed.push(id) },
      );
  await world.run(5000);
  expect(closed).toHaveLength(1);
  expect(server.connectionCount).toBe(1);
});

test('a client must authenticate within the time and byte limits', async () => {
  const world = new SimWorld({ seed: 1 });
  const { network, clock, timers } = world.node('server').platform;
  const { logger, lines } = recordingLogger();
  const limits = { connectionsPerPrincipalMax: 1, loginTimeoutMs: 1000, bytesBeforeLoginMax: 1000 };
  const server = new RpcServer({
    network,
    clock,
    timers,
    logger,
    limits,
    requiresAuthentication: (listener) => listener === 'ws',
    routes: [
      route(ListGroups, (_, { caller, clientId }) => {
        if (clientId === 'alice') caller.identify({ type: 'User', name: clientId });
        return { throttleTimeMs: 0, errorCode: 0, groups: [] };
      }),
    ],
  });
  await server.listen({ host: '0.0.0.0', port: 1 });
  const machine = world.node('client').platform;
  const clientOf = (clientId: string) => {
    const options = { dialer: machine.network, clock: machine.clock, timers: machine.timers };
    return new RpcClient({ ...options, url: 'ws://server:1', clientId });
  };
  const ask = (client: RpcClient, statesFilter: string[] = []) =>
    world.settle(client.call(ListGroups, { statesFilter, typesFilter: [] }));
  const [alice, stranger, talkative] = ['alice', 'stranger', 'talkative'].map(clientOf);
  if (!alice || !stranger || !talkative) throw new Error('a client is missing');
  await Promise.all([ask(alice), ask(stranger)]);
  await expect(ask(talkative, ['x'.repeat(2000)])).rejects.toMatchObject({ code: 'disconnected' });
  await ask(alice, ['x'.repeat(2000)]);
  await world.run(1500);
  expect([alice.connected, stranger.connected]).toEqual([true, false]);
  // The limit is one connection per principal.
  await expect(ask(clientOf('alice'))).rejects.toMatchObject({ code: 'disconnected' });
  expect(lines.map(({ fields }) => Object.keys(fields)[1])).toEqual([
    'bytesBeforeLoginMax',
    'loginTimeoutMs',
    'connectionsPerPrincipalMax',
  ]);
});

test('over-limit Kafka connections are refused immediately', async () => {
  const { logger } = recordingLogger();
  const network = new KafkaNetwork({ logger });
  const server = new RpcServer({
    network,
    clock: nodeClock,
    timers: nodeTimers,
    logger,
    routes: [],
    limits: { connectionsPerAddressMax: 1 },
  });
  const { port } = await server.listen({ host: '127.0.0.1', port: 0, wire: kafkaWire });
  const first = connect(port, '127.0.0.1');
  await once(first, 'connect');
  await once(connect(port, '127.0.0.1').resume(), 'close');
  expect(server.connectionCount).toBe(1);
  first.destroy();
  await expect.poll(() => server.connectionCount).toBe(0);
  const next = connect(port, '127.0.0.1');
  await expect.poll(() => server.connectionCount).toBe(1);
  next.destroy();
  await server.close();
});
