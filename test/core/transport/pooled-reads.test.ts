/** Large frames reach a node in slabs, and unchanged, however the socket's reads and pauses fall. */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import type { Connection, ConnectionHandlers } from '../../../src/core/platform/ports.ts';
import { Slabs } from '../../../src/core/platform/slabs.ts';
import { KafkaNetwork } from '../../../src/core/transport/kafka/kafka-network.ts';
import { FrameBuffer } from '../../../src/core/transport/tcp/frame-buffer.ts';
import { isBorrowed, poolReads } from '../../../src/core/transport/tcp/pooled-reads.ts';
import { WsNetwork } from '../../../src/core/transport/websocket/ws-network.ts';

const MESSAGE_BYTES_MAX = 2 ** 21;

async function socketPair() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  onTestFinished(() => {
    client.destroy();
    socket.destroy();
    server.close();
  });
  return { client, socket };
}

test('a socket reads into the shared buffer, and then into the space of its frame', async () => {
  const { client, socket } = await socketPair();
  const space = new Uint8Array(20_000);
  const chunks: { isBorrowed: boolean; isInPlace: boolean }[] = [];
  poolReads(socket, () => space);
  socket.on('data', (chunk: Buffer) =>
    chunks.push({ isBorrowed: isBorrowed(chunk), isInPlace: chunk.buffer === space.buffer }),
  );
  for (const byte of [1, 2]) {
    client.write(Buffer.alloc(space.length, byte));
    await once(socket, 'data');
  }
  expect(chunks.slice(0, 2)).toEqual([
    { isBorrowed: true, isInPlace: false },
    { isBorrowed: false, isInPlace: true },
  ]);
});

test('a paused socket still notices that its peer has gone', async () => {
  const { client, socket } = await socketPair();
  poolReads(socket, () => undefined);
  socket.on('data', () => socket.pause());
  client.write('a');
  await once(socket, 'data');
  client.resetAndDestroy();
  expect(await once(socket, 'error')).toMatchObject([{ code: 'ECONNRESET' }]);
});

test('a socket that is resumed for one small chunk at a time does not read ahead without a limit', async () => {
  const { client, socket } = await socketPair();
  const turn = () => new Promise(setImmediate);
  poolReads(socket, () => undefined);
  socket.on('data', () => socket.pause()).pause();
  client.setNoDelay(true);
  for (let sent = 1; sent <= 50; sent++) {
    client.write('a');
    while (socket.readableLength < sent) await turn();
  }
  client.write(Buffer.alloc(8 * 2 ** 20));
  for (let chunks = 0; chunks < 40; chunks++) {
    await once(socket.resume(), 'data');
    await turn();
  }
  expect(socket.readableLength).toBeLessThan(2 ** 18);
});

test('a declared size reserves only a multiple of the bytes that have arrived', () => {
  const frame = new FrameBuffer(2 ** 30, new Slabs());
  frame.add(new Uint8Array(10_000));
  expect(frame.space).toHaveLength(30_000);
});

/** Opens a connection to a listener, and returns a function that sends a message through it. */
const DIAL = {
  async kafka(slabs: Slabs, onConnection: (connection: Connection) => ConnectionHandlers) {
    const listener = await new KafkaNetwork({ logger: silentLogger, slabs }).listen(listening(onConnection));
    const socket = connect(listener.port, '127.0.0.1');
    onTestFinished(() => listener.close());
    return (message: Buffer) => {
      const size = Buffer.alloc(4);
      size.writeInt32BE(message.length);
      socket.write(Buffer.concat([size, message]));
    };
  },
  async webSocket(slabs: Slabs, onConnection: (connection: Connection) => ConnectionHandlers) {
    const network = new WsNetwork({ logger: silentLogger, slabs });
    const listener = await network.listen(listening(onConnection));
    const options = { messageBytesMax: MESSAGE_BYTES_MAX, connectTimeoutMs: 30_000 };
    const connection = network.connect(`ws://127.0.0.1:${listener.port}`, options, {
      onMessage() {},
      onClose() {},
    });
    onTestFinished(() => listener.close());
    return (message: Buffer) => connection.send([message.subarray(0, 5), message.subarray(5)]);
  },
};

const listening = (onConnection: (connection: Connection) => ConnectionHandlers) => ({
  host: '127.0.0.1',
  port: 0,
  messageBytesMax: MESSAGE_BYTES_MAX,
  connectionsMax: 10,
  onConnection,
});

const messages = fc.array(
  fc.record({
    bytes: fc.oneof(
      fc.integer({ min: 8, max: 200 }),
      fc.integer({ min: 8_000, max: 70_000 }),
      fc.integer({ min: 70_000, max: 1_200_000 }),
    ),
    isReleased: fc.boolean(),
    pauses: fc.boolean(),
  }),
  { minLength: 1, maxLength: 12 },
);

test.each(['kafka', 'webSocket'] as const)(
  '%s messages stay intact until they are released',
  async (kind) => {
    let allocatedBytes = 0;
    let releasedBytes = 0;
    const allocate = (bytes: number) => {
      allocatedBytes += bytes;
      return new ArrayBuffer(bytes);
    };
    const slabs = new Slabs({ poisonsReleased: true, allocate });
    let onMessage = (_message: Uint8Array, _connection: Connection) => {};
    const send = await DIAL[kind](slabs, (connection) => ({
      onMessage: ([message]) => onMessage(message as Uint8Array, connection),
      onClose() {},
    }));
    let count = 0;
    const property = fc.property(messages, async (list) => {
      const sent = list.map(({ bytes }) => Buffer.alloc(bytes, `message ${count++};`));
      const received: Uint8Array[] = [];
      await new Promise<void>((resolve) => {
        onMessage = (message, connection) => {
          const { isReleased, pauses } = list[received.length] ?? {};
          received.push(isReleased ? Buffer.from(message) : message);
          if (isReleased) slabs.releaseMessage(message);
          if (pauses) connection.setReading(false);
          if (pauses) setImmediate(() => setImmediate(() => connection.setReading(true)));
          if (received.length === list.length) resolve();
        };
        for (const message of sent) send(message);
      });
      expect(sent.map((message, at) => message.equals(received[at] as Uint8Array))).not.toContain(false);
      for (const message of received) slabs.releaseMessage(message);
      for (const { length } of sent) releasedBytes += length;
    });
    await fc.assert(property, { numRuns: 60 });
    expect(allocatedBytes).toBeGreaterThan(0);
    expect(allocatedBytes).toBeLessThan(releasedBytes / 2);
  },
);
