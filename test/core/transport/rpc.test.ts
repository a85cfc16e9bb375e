import { describe, expect, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import type { RequestOf } from '../../../src/core/protocol/api.ts';
import {
  decodeResponseBody,
  decodeResponseHeader,
  encodeRequest,
} from '../../../src/core/protocol/encoding/codec.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import { DeleteTopics } from '../../../src/core/protocol/messages/delete-topics.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import {
  Produce,
  type ProduceRequest,
  type ProduceResponse,
} from '../../../src/core/protocol/messages/produce.ts';
import { RpcClient, type RpcClientOptions } from '../../../src/core/transport/rpc/rpc-client.ts';
import { RpcFailure } from '../../../src/core/transport/rpc/rpc-error.ts';
import { type Handler, type Route, route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer, type RpcServerOptions } from '../../../src/core/transport/rpc/rpc-server.ts';

const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAA';
const listGroups: RequestOf<typeof ListGroups> = { statesFilter: [], typesFilter: [] };

function produceRequest(index: number, bytes = 10, acks = -1): ProduceRequest {
  const records = [new Uint8Array(bytes).fill(index)];
  return {
    transactionalId: null,
    acks,
    timeoutMs: 1000,
    topicData: [{ topicId: TOPIC_ID, partitionData: [{ index, records }] }],
  };
}

/** Builds a response whose offset is the number of record bytes received. */
function produceResponse({ topicData }: ProduceRequest): ProduceResponse {
  const responses = topicData.map(({ topicId, partitionData }) => ({
    topicId,
    partitionResponses: partitionData.map(({ index, records }) => ({
      index,
      errorCode: 0,
      baseOffset: records.reduce((sum, part) => sum + part.length, 0),
      logAppendTimeMs: -1,
      logStartOffset: 0,
      errorMessage: null,
      currentLeader: { leaderId: -1, leaderEpoch: -1 },
    })),
  }));
  return { responses, throttleTimeMs: 0 };
}

/** Opens a raw connection to the server, without an `RpcClient`. */
function dialRaw(world: SimWorld, onMessage: (parts: Uint8Array[]) => void) {
  const options = { messageBytesMax: 1 << 20, connectTimeoutMs: 1000 };
  const { network } = world.node('raw').platform;
  return network.connect('ws://server:7000', options, { onMessage, onClose: () => {} });
}

type ProduceHandler = Handler<ProduceRequest, ProduceResponse>;

async function setup(
  handler: ProduceHandler = produceResponse,
  options: { limits?: RpcServerOptions['limits']; client?: Partial<RpcClientOptions>; routes?: Route[] } = {},
) {
  const world = new SimWorld({ seed: 1 });
  const serve = async () => {
    const { network, clock, timers, logger } = world.node('server').platform;
    const routes = [route(Produce, handler), ...(options.routes ?? [])];
    const server = new RpcServer({ network, clock, timers, logger, routes, limits: options.limits ?? {} });
    await server.listen({ host: '0.0.0.0', port: 7000 });
    return server;
  };
  const server = await serve();
  const { network, clock, timers } = world.node('client').platform;
  const client = new RpcClient({
    dialer: network,
    clock,
    timers,
    url: 'ws://server:7000',
    clientId: 'test',
    ...options.client,
  });
  const produce = (index: number, bytes?: number) =>
    client
      .call(Produce, produceRequest(index, bytes))
      .then(({ responses }) => responses[0]?.partitionResponses[0]?.baseOffset);
  return { world, server, client, produce, serve };
}

/** Returns a handler that blocks each request until the test releases it. */
function gate() {
  const waiting: (() => void)[] = [];
  const started: number[] = [];
  const handler: ProduceHandler = (request) => {
    started.push(request.topicData[0]?.partitionData[0]?.index ?? -1);
    return new Promise((resolve) => waiting.push(() => resolve(produceResponse(request))));
  };
  return { waiting, started, handler };
}

describe('RpcClient and RpcServer', () => {
  test('requests with record batches get responses over one connection', async () => {
    const { world, produce, server } = await setup();
    const results = await world.settle(Promise.all([1, 2, 3].map((index) => produce(index, index * 1000))));
    expect(results).toEqual([1000, 2000, 3000]);
    expect(server.connectionCount).toBe(1);
  });

  test('requests start in call order, and responses are sent in completion order', async () => {
    const { waiting, started, handler } = gate();
    const { world, produce } = await setup(handler);
    const responded: number[] = [];
    for (let index = 0; index < 20; index += 1) void produce(index).then(() => responded.push(index));
    await world.run(100);
    expect(started).toEqual(Array.from({ length: 20 }, (_, index) => index));
    waiting[7]?.();
    await world.run(200);
    waiting[3]?.();
    await world.run(300);
    expect(responded).toEqual([7, 3]);
  });

  test('the client keeps to its in-flight cap, and queues the rest', async () => {
    const { waiting, handler, started } = gate();
    const { world, produce, client } = await setup(handler, {
      client: { inFlightRequestsMax: 3, queuedRequestsMax: 5 },
    });
    const calls = Array.from({ length: 5 }, (_, index) => produce(index));
    await world.run(100);
    expect(started.length).toBe(3);
    expect(client.pendingRequests).toBe(5);
    const more = [5, 6, 7].map((index) => produce(index));
    await expect(produce(8)).rejects.toMatchObject({ code: 'overloaded', retriable: true });
    while (started.length < 8 || waiting.length > 0) {
      waiting.shift()?.();
      await world.run(world.nowMs + 5);
    }
    expect((await Promise.all([...calls, ...more])).length).toBe(8);
  });

  test('the server stops reading at its in-flight cap, and resumes below it', async () => {
    const { waiting, handler, started } = gate();
    const { world, produce } = await setup(handler, { limits: { inFlightRequestsMax: 4 } });
    const calls = Array.from({ length: 50 }, (_, index) => produce(index));
    await world.run(100);
    expect(started.length).toBe(4);
    while (started.length < 50 || waiting.length > 0) {
      expect(waiting.length).toBeLessThanOrEqual(4);
      waiting.shift()?.();
      await world.run(world.nowMs + 5);
    }
    expect((await Promise.all(calls)).length).toBe(50);
    expect(started).toEqual([...started].sort((left, right) => left - right));
  });

  test('the server stops reading from a client that does not read its responses', async () => {
    let started = 0;
    const handler: ProduceHandler = (request) => {
      started += 1;
      const { responses, throttleTimeMs } = produceResponse(request);
      return { responses: Array.from({ length: 20 }, () => responses).flat(), throttleTimeMs };
    };
    const { world } = await setup(handler, { limits: { bufferedBytesMax: 1000 } });
    world.network.conditions.windowBytes = 0;
    const connection = dialRaw(world, () => {});
    await world.run(10);
    connection.setReading(false);
    for (let id = 1; id <= 500; id += 1)
      connection.send(encodeRequest(Produce, 0, id, null, produceRequest(id)));
    await world.run(1000);
    expect(started).toBeLessThan(20);
    connection.setReading(true);
    await world.run(5000);
    expect(started).toBe(500);
  });

  test('in-flight responses share the send buffer limit, and further requests wait for space', async () => {
    const granted: number[] = [];
    const { waiting, handler } = gate();
    const reserving: ProduceHandler = (request, context) => {
      granted.push(context.reserveResponse(800));
      return handler(request, context);
    };
    const { world, produce } = await setup(reserving, { limits: { bufferedBytesMax: 1000 } });
    const results = [1, 2, 3].map((index) => produce(index));
    await world.run(1000);
    expect(granted).toEqual([800, 200]);
    waiting.shift()?.();
    await world.settle(results[0] ?? Promise.reject());
    await world.run(world.nowMs + 1000);
    expect(granted).toEqual([800, 200, 800]);
    for (const settle of waiting.splice(0)) settle();
    await world.settle(Promise.all(results));
  });

  describe('with many clients', () => {
    const MIB = 2 ** 20;
    const limits = { connectionBuffersBytesMax: 64 * MIB };
    const sendFromNewClient = (world: SimWorld, requests: number, bytes = 10) => {
      const connection = dialRaw(world, () => {});
      for (let id = 1; id <= requests; id++)
        connection.send(encodeRequest(Produce, 0, id, null, produceRequest(id, bytes)));
      return connection;
    };

    test('the responses that are being read fit into the buffers of the node together', async () => {
      const granted: number[] = [];
      const { waiting, handler } = gate();
      const reserving: ProduceHandler = (request, context) => {
        granted.push(context.reserveResponse(16 * MIB));
        return handler(request, context);
      };
      const { world } = await setup(reserving, { limits });
      for (let client = 0; client < 200; client++) sendFromNewClient(world, 1);
      await world.run(1000);
      expect(granted).toHaveLength(200);
      expect(granted.reduce((sum, bytes) => sum + bytes)).toBeLessThan(64 * MIB);
      expect(Math.min(...granted)).toBe(64 * 1024);

      for (const settle of waiting.splice(0)) settle();
      sendFromNewClient(world, 1);
      await world.run(2000);
      expect(granted.at(-1)).toBe(8 * MIB);
    });

    test.each(['read', 'closed'])('unread responses reduce the next ones until they are %s', async (end) => {
      const granted: number[] = [];
      const handler: ProduceHandler = (request, context) => {
        granted.push(context.reserveResponse(16 * MIB));
        const response = produceResponse(request);
        return { ...response, responses: Array(3000).fill(response.responses[0]) };
      };
      const { world } = await setup(handler, { limits });
      world.network.conditions.windowBytes = 0;
      const connections = [1, 2, 3, 4].map(() => dialRaw(world, () => {}));
      await world.run(100);
      for (const connection of connections) {
        connection.setReading(false);
        connection.send(encodeRequest(Produce, 0, 1, null, produceRequest(1)));
      }
      await world.run(1000);
      expect(granted).toEqual([1, 2, 3, 4].map((count) => Math.floor((8 * MIB) / count)));

      for (const connection of connections)
        if (end === 'read') connection.setReading(true);
        else connection.close('done');
      await world.run(60_000);
      sendFromNewClient(world, 1);
      await world.run(61_000);
      expect(granted.slice(4)).toEqual([8 * MIB]);
    });

    test('once waiting writes fill half of the buffers, each connection runs one at a time', async () => {
      const { waiting, started, handler } = gate();
      const { world } = await setup(handler, { limits: { connectionBuffersBytesMax: 2 * MIB } });
      for (let client = 0; client < 20; client++) sendFromNewClient(world, 5, 100_000);
      await world.run(1000);
      expect(started.filter((id) => id === 1)).toHaveLength(20);
      expect(started.length).toBeLessThanOrEqual(20 + 11);
      for (let round = 2; round <= 6; round++) {
        for (const settle of waiting.splice(0)) settle();
        await world.run(1000 * round);
      }
      expect(started).toHaveLength(100);
    });

    test('a connection with a stalled write serves other requests, and writes again once there is room', async () => {
      const { waiting, started, handler } = gate();
      const { world, client, produce } = await setup(handler, {
        limits: { connectionBuffersBytesMax: 2 * MIB },
        routes: [route(ListGroups, () => ({ throttleTimeMs: 0, errorCode: 0, groups: [] }))],
      });
      for (let other = 0; other < 2; other++) sendFromNewClient(world, 1, 600_000);
      await world.run(1000);
      void produce(7, 100_000).catch(() => {});
      await world.run(2000);
      await world.settle(client.call(ListGroups, listGroups), 1000);
      void produce(8).catch(() => {});
      await world.run(4000);
      expect(started).toEqual([1, 1, 7]);
      waiting.shift()?.();
      await world.run(5000);
      expect(started).toEqual([1, 1, 7, 8]);
    });
  });

  test('a reservation can be released, and is capped at the free space', async () => {
    const granted: number[][] = [];
    const handler: ProduceHandler = (request, { reserveResponse }) => {
      granted.push([1500, 300, 0, 900].map((bytes) => reserveResponse(bytes)));
      return produceResponse(request);
    };
    const { world, produce } = await setup(handler, { limits: { bufferedBytesMax: 1000 } });
    for (const index of [1, 2]) await world.settle(produce(index));
    expect(granted).toEqual([
      [1000, 300, 0, 900],
      [1000, 300, 0, 900],
    ]);
  });

  test('errors with a code reach the caller; a bug is an unknown server error, and logged', async () => {
    const handler: ProduceHandler = ({ timeoutMs }) => {
      if (timeoutMs === 1) throw new KafkaError('NOT_LEADER_OR_FOLLOWER', 'broker 2 leads');
      throw new TypeError('undefined is not a function');
    };
    const { world, client } = await setup(handler);
    const refused = client.call(Produce, { ...produceRequest(1), timeoutMs: 1 });
    await expect(world.settle(refused)).rejects.toMatchObject({
      code: 'NOT_LEADER_OR_FOLLOWER',
      message: 'broker 2 leads',
    });
    await expect(world.settle(client.call(Produce, produceRequest(1)))).rejects.toMatchObject({
      code: 'UNKNOWN_SERVER_ERROR',
    });
    expect(world.log.filter(({ level }) => level === 'error').map(({ message }) => message)).toEqual([
      'A request handler failed',
    ]);
  });

  test('unsupported APIs and invalid requests fail before they are sent', async () => {
    const { world, client } = await setup();
    await expect(world.settle(client.call(ListGroups, listGroups))).rejects.toMatchObject({
      code: 'unsupported-version',
    });
    const bad = { ...produceRequest(1), timeoutMs: 2 ** 40 };
    await expect(world.settle(client.call(Produce, bad))).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
    await expect(world.settle(client.call(Produce, produceRequest(1)))).resolves.toBeDefined();
  });

  test('an unknown API or version fails with UNSUPPORTED_VERSION', async () => {
    const { world } = await setup();
    const results: [number, number][] = [];
    const connection = dialRaw(world, (parts) => {
      const frame = decodeResponseHeader(parts);
      results.push([frame.correlationId, decodeResponseBody(RpcFailure, frame).errorCode]);
    });
    connection.send(encodeRequest(DeleteTopics, 0, 5, null, { topics: [], timeoutMs: 1 }));
    connection.send(encodeRequest(Produce, 99, 6, null, produceRequest(1)));
    await world.run(100);
    expect(results).toEqual([
      [~5, 35],
      [~6, 35],
    ]);
  });

  test('acks=0 gets no response and uses no in-flight slot', async () => {
    const seen: number[] = [];
    const handler: ProduceHandler = (request) => {
      seen.push(request.topicData[0]?.partitionData[0]?.index ?? -1);
      return undefined;
    };
    const { world, client } = await setup(handler, { client: { inFlightRequestsMax: 1 } });
    await world.settle(
      Promise.all([1, 2, 3].map((index) => client.send(Produce, produceRequest(index, 10, 0)))),
    );
    await world.run(100);
    expect(seen).toEqual([1, 2, 3]);
    expect(client.pendingRequests).toBe(0);
  });

  test('queued and sent calls time out, and a late response is ignored', async () => {
    const { waiting, handler } = gate();
    const { world, client } = await setup(handler, { client: { inFlightRequestsMax: 1 } });
    const calls = [1, 2].map((index) =>
      client.call(Produce, produceRequest(index), { timeoutMs: 100 * index }),
    );
    await expect(world.settle(calls[0] as Promise<unknown>)).rejects.toMatchObject({
      code: 'timeout',
      maybeExecuted: true,
    });
    expect(world.nowMs).toBe(100);
    waiting[0]?.();
    await world.run(150);
    waiting[1]?.();
    await expect(world.settle(calls[1] as Promise<unknown>)).resolves.toBeDefined();
  });

  test('a disconnect fails pending calls, and the next call reconnects', async () => {
    const { handler } = gate();
    const reasons: string[] = [];
    const { world, client, serve } = await setup(handler, {
      client: { onClose: ({ code }) => reasons.push(code) },
    });
    const call = client.call(Produce, produceRequest(1));
    await world.run(100);
    world.node('server').processCrash();
    await expect(world.settle(call)).rejects.toMatchObject({
      code: 'disconnected',
      maybeExecuted: true,
      reason: { code: 'reset' },
    });
    const refused = client.call(Produce, produceRequest(1));
    await expect(world.settle(refused)).rejects.toMatchObject({
      maybeExecuted: false,
      reason: { code: 'refused' },
    });
    world.node('server').restart();
    await serve();
    const late = client.call(Produce, produceRequest(1), { timeoutMs: 500 });
    await expect(world.settle(late)).rejects.toMatchObject({ code: 'timeout' });
    expect(reasons).toEqual(['reset', 'refused']);
  });

  test('connecting to a server that accepts but never responds times out', async () => {
    const { world, client, produce } = await setup();
    await world.settle(produce(1));
    client.close();
    await expect(produce(1)).rejects.toMatchObject({ code: 'closed' });
    await world.node('mute').platform.network.listen({
      host: '0.0.0.0',
      port: 1,
      messageBytesMax: 1000,
      connectionsMax: 10,
      onConnection: () => ({ onMessage: () => {}, onClose: () => {} }),
    });
    const { network, clock, timers } = world.node('client').platform;
    const muted = new RpcClient({
      dialer: network,
      clock,
      timers,
      url: 'ws://mute:1',
      clientId: null,
      connectTimeoutMs: 300,
    });
    await expect(world.settle(muted.call(Produce, produceRequest(1)))).rejects.toMatchObject({
      code: 'disconnected',
      reason: { code: 'timeout' },
    });
  });

  test('closing the client fails pending calls and closes the server side', async () => {
    const { handler } = gate();
    const closed: number[] = [];
    const { world, client, server } = await setup((request, context) => {
      context.caller.onClose(() => closed.push(context.caller.connectionId));
      return handler(request, context);
    });
    const call = client.call(Produce, produceRequest(1));
    await world.run(100);
    client.close();
    await expect(call).rejects.toMatchObject({ code: 'closed', maybeExecuted: true });
    await world.run(200);
    expect(closed).toEqual([1]);
    expect(server.connectionCount).toBe(0);
  });

  test('an invalid URL fails the call without crashing the process', async () => {
    const { world } = await setup();
    const { network, clock, timers } = world.node('client').platform;
    const lost = new RpcClient({ dialer: network, clock, timers, url: 'nonsense', clientId: null });
    await expect(lost.call(Produce, produceRequest(1))).rejects.toMatchObject({
      reason: { code: 'unreachable' },
    });
  });
});
