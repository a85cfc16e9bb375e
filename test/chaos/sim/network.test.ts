import { describe, expect, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import type { CloseReason, Connection, ConnectionHandlers } from '../../../src/core/platform/ports.ts';
import { encodeRequest } from '../../../src/core/protocol/encoding/codec.ts';
import { GrantCredit } from '../../../src/core/protocol/messages/subscribe.ts';

const LIMITS = { messageBytesMax: 1 << 20, connectTimeoutMs: 1000 };

const firstByte = (parts: readonly Uint8Array[]): number => parts.find(({ length }) => length > 0)?.[0] ?? -1;

/** Starts an echo server on the named node. */
async function echoServer(world: SimWorld, name: string) {
  const closes: CloseReason[] = [];
  const accepted: Connection[] = [];
  const got: number[] = [];
  const listener = await world.node(name).platform.network.listen({
    host: '0.0.0.0',
    port: 9000,
    messageBytesMax: 1 << 20,
    connectionsMax: 100,
    onConnection: (connection): ConnectionHandlers => {
      accepted.push(connection);
      const onMessage = (parts: readonly Uint8Array[]) => {
        got.push(firstByte(parts));
        connection.send(parts);
      };
      return { onMessage, onClose: (reason) => closes.push(reason) };
    },
  });
  return { listener, closes, accepted, got };
}

function dial(world: SimWorld, from: string, url: string) {
  const got: number[] = [];
  const closes: CloseReason[] = [];
  const state = { open: false };
  const connection = world.node(from).platform.network.connect(url, LIMITS, {
    onOpen: () => {
      state.open = true;
    },
    onMessage: (parts) => got.push(firstByte(parts)),
    onClose: (reason) => closes.push(reason),
  });
  return { connection, got, closes, state };
}

const codes = (closes: CloseReason[]) => closes.map(({ code }) => code);

describe('SimNetwork', () => {
  test('messages sent while connecting arrive in order', async () => {
    const world = new SimWorld({ seed: 1 });
    await echoServer(world, 'b');
    const { connection, got } = dial(world, 'a', 'ws://b:9000');
    for (let index = 0; index < 50; index += 1) connection.send([Uint8Array.of(index)]);
    await world.run(1000);
    expect(got).toEqual(Array.from({ length: 50 }, (_, index) => index));
  });

  test('a closed port is refused, a powered-off machine times out, and an unknown host is unreachable', async () => {
    const world = new SimWorld({ seed: 1 });
    world.node('b');
    world.node('dark').powerLoss();
    const [refused, dark, unknown] = ['b', 'dark', 'nowhere'].map((host) =>
      dial(world, 'a', `ws://${host}:9000`),
    );
    await world.run(5000);
    expect([refused, dark, unknown].map((dialed) => codes(dialed?.closes ?? []))).toEqual([
      ['refused'],
      ['timeout'],
      ['unreachable'],
    ]);
  });

  test('peers see a reset after a process crash, and a timeout after a power loss', async () => {
    const world = new SimWorld({ seed: 1 });
    await echoServer(world, 'b');
    await echoServer(world, 'c');
    const toB = dial(world, 'a', 'ws://b:9000');
    const toC = dial(world, 'a', 'ws://c:9000');
    await world.run(100);
    world.node('b').processCrash();
    world.node('c').powerLoss();
    await world.run(200);
    expect(codes(toB.closes)).toEqual(['reset']);
    expect(codes(toC.closes)).toEqual([]);
    await world.run(10_000);
    expect(codes(toC.closes)).toEqual(['timeout']);
    expect(world.network.openConnections).toBe(0);
  });

  test('a short partition delays messages, and a long one closes the connection on both sides', async () => {
    const world = new SimWorld({ seed: 1 });
    const server = await echoServer(world, 'b');
    const client = dial(world, 'a', 'ws://b:9000');
    await world.run(100);
    world.network.cut('a', 'b');
    client.connection.send([Uint8Array.of(7)]);
    await world.run(2000);
    expect(client.got).toEqual([]);
    world.network.heal();
    await world.run(2100);
    expect(client.got).toEqual([7]);
    world.network.cutOneWay('a', 'b');
    await world.run(20_000);
    expect(codes(server.closes)).toEqual(['timeout']);
    expect(codes(client.closes)).toEqual(['reset']);
  });

  test('held-back messages arrive after those of a newer connection', async () => {
    const world = new SimWorld({ seed: 1 });
    const server = await echoServer(world, 'b');
    const first = dial(world, 'a', 'ws://b:9000');
    await world.run(100);
    const { giveUp, arrive } = world.network.strand('a', 'b');
    first.connection.send([Uint8Array.of(1)]);
    server.accepted[0]?.send([Uint8Array.of(9)]);
    await world.run(200);
    expect(first.got).toEqual([9]);
    giveUp();
    const second = dial(world, 'a', 'ws://b:9000');
    second.connection.send([Uint8Array.of(2)]);
    await world.run(300);
    expect([codes(first.closes), second.got, server.got]).toEqual([['closed'], [2], [2]]);
    arrive();
    await world.run(400);
    expect(server.got).toEqual([2, 1]);
    expect(codes(server.closes)).toEqual(['closed']);
  });

  test('closing flushes first, and both sides are notified once', async () => {
    const world = new SimWorld({ seed: 1 });
    const server = await echoServer(world, 'b');
    const client = dial(world, 'a', 'ws://b:9000');
    await world.run(100);
    server.accepted[0]?.send([Uint8Array.of(1)]);
    server.accepted[0]?.close('enough');
    await world.run(200);
    expect(client.got).toEqual([1]);
    expect(client.closes).toEqual([{ code: 'closed', message: 'enough' }]);
    expect(codes(server.closes)).toEqual(['closed']);
  });

  test('a paused reader applies backpressure to the sender, and resumes', async () => {
    const world = new SimWorld({ seed: 1 });
    const server = await echoServer(world, 'b');
    const client = dial(world, 'a', 'ws://b:9000');
    await world.run(100);
    server.accepted[0]?.setReading(false);
    for (let index = 0; index < 10; index += 1) client.connection.send([new Uint8Array(100_000).fill(index)]);
    await world.run(200);
    expect(client.connection.bufferedBytes).toBeGreaterThan(700_000);
    server.accepted[0]?.setReading(true);
    await world.run(400);
    expect(client.connection.bufferedBytes).toBe(0);
    expect(client.got).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  });

  test("a message above the receiver's limit closes the connection", async () => {
    const world = new SimWorld({ seed: 1 });
    await echoServer(world, 'b');
    const client = dial(world, 'a', 'ws://b:9000');
    client.connection.send([new Uint8Array((1 << 20) + 1)]);
    await world.run(100);
    expect(codes(client.closes)).toEqual(['oversized']);
  });

  test('messages can be lost, repeated, reordered, corrupted, and connections reset', async () => {
    const outcome = async (conditions: Partial<SimWorld['network']['conditions']>) => {
      const world = new SimWorld({ seed: 1 });
      await echoServer(world, 'a');
      await echoServer(world, 'b');
      const client = dial(world, 'a', 'ws://b:9000');
      await world.run(100);
      Object.assign(world.network.conditions, conditions);
      for (let index = 0; index < 100; index += 1) client.connection.send([Uint8Array.of(index)]);
      await world.run(1000);
      return client;
    };
    const inOrder = Array.from({ length: 100 }, (_, index) => index);
    expect((await outcome({ lossRate: 0.2 })).got.length).toBeLessThan(90);
    expect((await outcome({ duplicateRate: 0.2 })).got.length).toBeGreaterThan(110);
    const { got } = await outcome({ reorderRate: 0.2 });
    expect(got).not.toEqual(inOrder);
    expect(got.sort((left, right) => left - right)).toEqual(inOrder);
    expect((await outcome({ corruptRate: 0.2 })).got).not.toEqual(inOrder);
    expect(codes((await outcome({ resetRate: 0.1 })).closes)).toEqual(['reset']);
  });

  test.each(['lossRate', 'reorderRate'])(
    '%s resets the connection of a subscription message',
    async (rate) => {
      const world = new SimWorld({ seed: 1 });
      await echoServer(world, 'b');
      const client = dial(world, 'a', 'ws://b:9000');
      await world.run(100);
      world.network.disturb({ [rate]: 1 });
      client.connection.send(encodeRequest(GrantCredit, 0, 1, null, { subscriptionId: 1, creditBytes: 1 }));
      await world.run(1000);
      expect(codes(client.closes)).toEqual(['reset']);
    },
  );

  test('a stalled reader loses nothing, and a one-way delay slows responses', async () => {
    const world = new SimWorld({ seed: 1 });
    await echoServer(world, 'b');
    const client = dial(world, 'a', 'ws://b:9000');
    await world.run(100);
    const end = world.network.stall('a', 'b');
    client.connection.send([Uint8Array.of(1)]);
    client.connection.send([Uint8Array.of(2)]);
    await world.run(1000);
    expect(client.got).toEqual([]);
    end();
    await world.run(1100);
    expect(client.got).toEqual([1, 2]);

    world.network.links.delay('b', 'a', 500);
    client.connection.send([Uint8Array.of(3)]);
    await world.run(1500);
    expect(client.got).toEqual([1, 2]);
    await world.run(1700);
    expect(client.got).toEqual([1, 2, 3]);
  });

  test('when one side silently drops a connection, the other times out', async () => {
    const world = new SimWorld({ seed: 1 });
    const server = await echoServer(world, 'b');
    const client = dial(world, 'a', 'ws://b:9000');
    await world.run(100);
    expect(world.network.forgetOneSide('b', 'a')).toBe(1);
    client.connection.send([Uint8Array.of(1)]);
    await world.run(1000);
    expect(codes(server.closes)).toEqual(['reset']);
    expect(client.closes).toEqual([]);
    await world.run(10_000);
    expect(codes(client.closes)).toEqual(['timeout']);
    expect(client.got).toEqual([]);
  });

  test('changing a buffer that was sent fails the run', async () => {
    const world = new SimWorld({ seed: 1 });
    await echoServer(world, 'b');
    const client = dial(world, 'a', 'ws://b:9000');
    await world.run(100);
    const bytes = Uint8Array.of(1, 2, 3);
    client.connection.send([bytes]);
    bytes[0] = 9;
    await expect(world.run(200)).rejects.toThrow(/changed a buffer/);
  });
});
