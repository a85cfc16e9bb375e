import { expect, test } from 'vitest';
import { createLogger } from '../../../src/core/platform/logging/logger.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer } from '../../../src/core/transport/rpc/rpc-server.ts';
import { WsNetwork } from '../../../src/core/transport/websocket/ws-network.ts';

test("a request above the server's size limit fails with MESSAGE_TOO_LARGE", async () => {
  const logger = createLogger({ level: 'silent' });
  const network = new WsNetwork({ logger });
  const response = {
    throttleTimeMs: 0,
    brokers: [],
    clusterId: null,
    controllerId: 1,
    topics: [],
    errorCode: 0,
  };
  const server = new RpcServer({
    network,
    clock: nodeClock,
    timers: nodeTimers,
    logger,
    limits: { requestBytesMax: 100_000 },
    routes: [route(Metadata, () => response)],
  });
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 });
  const url = `ws://127.0.0.1:${port}`;
  const client = new RpcClient({
    dialer: network,
    clock: nodeClock,
    timers: nodeTimers,
    url,
    clientId: null,
  });
  const ask = (count: number) => {
    const topics = Array.from({ length: count }, () => ({ topicId: ZERO_UUID, name: 't' }));
    return client.call(Metadata, { topics, allowAutoTopicCreation: false });
  };
  await expect(ask(5_000)).rejects.toMatchObject({ code: 'MESSAGE_TOO_LARGE' });
  expect(await ask(1)).toMatchObject({ controllerId: 1 });
  client.close();
  await server.close();
});
