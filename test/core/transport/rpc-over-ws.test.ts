import { afterEach, expect, test } from 'vitest';
import { createLogger } from '../../../src/core/platform/logging/logger.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { encodeRequest } from '../../../src/core/protocol/encoding/codec.ts';
import { Fetch, type FetchRequest, type FetchResponse } from '../../../src/core/protocol/messages/fetch.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer } from '../../../src/core/transport/rpc/rpc-server.ts';
import { WsNetwork } from '../../../src/core/transport/websocket/ws-network.ts';

const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAA';
const logger = createLogger({ level: 'silent' });
const network = new WsNetwork({ logger });
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

const fetchRequest: FetchRequest = {
  replicaState: { replicaId: -1, replicaEpoch: -1 },
  maxWaitMs: 0,
  minBytes: 1,
  maxBytes: 1,
  isolationLevel: 0,
  topics: [],
  rackId: '',
};

function fetchResponse(records: Uint8Array[]): FetchResponse {
  const partition = {
    partitionIndex: 0,
    errorCode: 0,
    highWatermark: 1,
    lastStableOffset: 1,
    logStartOffset: 0,
    divergingEpoch: { epoch: -1, endOffset: -1 },
    currentLeader: { leaderId: 1, leaderEpoch: 1 },
    preferredReadReplica: -1,
    records,
  };
  return { throttleTimeMs: 0, errorCode: 0, responses: [{ topicId: TOPIC_ID, partitions: [partition] }] };
}

async function serve(records: Uint8Array[]) {
  const state = { started: 0 };
  const server = new RpcServer({
    network,
    clock: nodeClock,
    timers: nodeTimers,
    logger,
    routes: [
      route(Fetch, () => {
        state.started += 1;
        return fetchResponse(records);
      }),
    ],
  });
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 });
  cleanups.push(() => server.close());
  return { state, url: `ws://127.0.0.1:${port}` };
}

test('records of any size come back as they were', async () => {
  const records = [100, 5000, 70_000, 3 << 20].map((length, index) => new Uint8Array(length).fill(index + 1));
  const { url } = await serve(records);
  const client = new RpcClient({
    dialer: network,
    clock: nodeClock,
    timers: nodeTimers,
    url,
    clientId: null,
  });
  cleanups.push(() => client.close());
  const results = await Promise.all(Array.from({ length: 5 }, () => client.call(Fetch, fetchRequest)));
  for (const { responses } of results) {
    const received = Buffer.concat([...(responses[0]?.partitions[0]?.records ?? [])]);
    expect(received.equals(Buffer.concat(records))).toBe(true);
  }
});

test('a caller that reads nothing cannot fill the memory of the server', async () => {
  const { state, url } = await serve([new Uint8Array(1 << 20)]);
  let received = 0;
  const connection = network.connect(
    url,
    { messageBytesMax: 1 << 22, connectTimeoutMs: 2000 },
    {
      onClose: () => {},
      onMessage: () => {
        received += 1;
      },
    },
  );
  cleanups.push(() => connection.close());
  connection.setReading(false);
  for (let id = 1; id <= 300; id += 1) connection.send(encodeRequest(Fetch, 0, id, null, fetchRequest));
  // Another client is still served. Its round trips also give the server time to process the first client's
  // requests.
  const other = new RpcClient({ dialer: network, clock: nodeClock, timers: nodeTimers, url, clientId: null });
  cleanups.push(() => other.close());
  for (let index = 0; index < 20; index += 1) await other.call(Fetch, fetchRequest);
  // The bound covers 16 MiB of responses, one scheduler iteration and the kernel buffers.
  expect(state.started - 20).toBeLessThan(64);
  connection.setReading(true);
  await expect.poll(() => received).toBe(300);
});

test('nodes can connect even when clients have used all connection slots', async () => {
  const isPeer = (clientId: string | null) => clientId === 'node-2';
  const routes = [route(Fetch, () => fetchResponse([]))];
  const limits = { connectionsMax: 2 };
  const server = new RpcServer({
    network,
    clock: nodeClock,
    timers: nodeTimers,
    logger,
    routes,
    limits,
    isPeer,
  });
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 });
  cleanups.push(() => server.close());
  const call = (clientId: string) => {
    const url = `ws://127.0.0.1:${port}`;
    const client = new RpcClient({ dialer: network, clock: nodeClock, timers: nodeTimers, url, clientId });
    cleanups.push(() => client.close());
    return client.call(Fetch, fetchRequest);
  };
  const served = { errorCode: 0 };
  for (const clientId of ['one', 'two', 'node-2']) expect(await call(clientId)).toMatchObject(served);
  await expect(call('three')).rejects.toMatchObject({ code: 'disconnected' });
  expect(await call('node-2')).toMatchObject(served);
});
