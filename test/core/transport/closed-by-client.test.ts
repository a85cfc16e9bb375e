/** The requests that arrived before a client closed its connection are finished, within the same limits. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import type { Api } from '../../../src/core/protocol/api.ts';
import { encodeRequest } from '../../../src/core/protocol/encoding/codec.ts';
import { encodeKafkaRequest } from '../../../src/core/protocol/encoding/kafka-codec.ts';
import { ApiVersions } from '../../../src/core/protocol/messages/api-versions.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { OLDEST_PROTOCOL_VERSION } from '../../../src/core/protocol/protocol-version.ts';
import { KafkaNetwork } from '../../../src/core/transport/kafka/kafka-network.ts';
import { kafkaWire } from '../../../src/core/transport/kafka/kafka-wire.ts';
import { BufferBudget } from '../../../src/core/transport/limits/buffer-budget.ts';
import { type Caller, route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer, type RpcServerOptions } from '../../../src/core/transport/rpc/rpc-server.ts';
import { TlsIdentity } from '../../../src/core/transport/tcp/tls.ts';
import { WsNetwork } from '../../../src/core/transport/websocket/ws-network.ts';
import { hello, metadataOf, produceOf } from '../server/support/kafka-listener.ts';
import { hasOpenssl, testCertificate } from './support/certificates.ts';
import { recordingLogger } from './support/recording-logger.ts';

const HOST = '127.0.0.1';
const PATIENT = { timeout: 20_000 };
const upTo = (count: number) => Array.from({ length: count }, (_, index) => index);

function hold() {
  let release = () => {};
  const held = new Promise<undefined>((resolve) => {
    release = () => resolve(undefined);
  });
  return { held, release };
}

describe.each([
  { isKafka: true, hasTls: false },
  { isKafka: true, hasTls: true },
  { isKafka: false, hasTls: false },
  { isKafka: false, hasTls: true },
])('Kafka: $isKafka, TLS: $hasTls', ({ isKafka, hasTls }) => {
  const it = test.skipIf(hasTls && !hasOpenssl);

  /** Produce requests are numbered in `timeoutMs`. Metadata is a long poll that only a close ends. */
  async function serve(
    onProduce: (number: number, caller: Caller) => Promise<undefined> | undefined = () => undefined,
    limits: RpcServerOptions['limits'] = {},
  ) {
    const { logger } = recordingLogger();
    const identity = hasTls ? new TlsIdentity(testCertificate(), logger) : undefined;
    const budget = new BufferBudget({ bytesMax: 2 ** 26, logger });
    const network = new (isKafka ? KafkaNetwork : WsNetwork)({
      logger,
      budget,
      tlsOf: () => identity && { identity, isRequired: true, clientCertificates: 'none' },
    });
    const seen = { produced: [] as number[], endedPolls: 0 };
    const server = new RpcServer({
      network,
      clock: nodeClock,
      timers: nodeTimers,
      logger,
      limits,
      routes: [
        route(Produce, ({ timeoutMs }, { caller }) => {
          seen.produced.push(timeoutMs);
          return onProduce(timeoutMs, caller);
        }),
        route(Metadata, async (_, { caller }) => {
          await new Promise<void>((resolve) => caller.onClose(resolve));
          seen.endedPolls++;
          return undefined;
        }),
      ],
    });
    const { port } = await server.listen({ host: HOST, port: 0, ...(isKafka && { wire: kafkaWire }) });
    onTestFinished(() => server.close());
    const ended = () => expect.poll(() => server.connectionCount, PATIENT).toBe(0);
    const accepted = async () => {
      const client = await dial(port, identity?.pem.cert);
      await expect.poll(() => server.connectionCount, PATIENT).toBeGreaterThan(0);
      return client;
    };
    return { server, budget, seen, ended, dial: accepted };
  }

  async function dial(port: number, ca: string | Buffer | undefined) {
    const tls = { ...(ca && { ca }) };
    const peer = isKafka
      ? (ca ? connectTls({ host: HOST, port, ca }) : connect(port, HOST)).resume()
      : new WebSocket(`${ca ? 'wss' : 'ws'}://${HOST}:${port}`, tls);
    const isWebSocket = peer instanceof WebSocket;
    peer.on('error', () => {});
    const closed = new Promise((resolve) => peer.once('close', resolve));
    await once(peer, isWebSocket ? 'open' : ca ? 'secureConnect' : 'connect');
    const socket = isWebSocket ? (peer as unknown as { _socket: Socket })._socket : peer;
    onTestFinished(() => void socket.destroy());
    socket.cork();
    const send = <Request>(api: Api<Request, unknown>, kafkaVersion: number, request: Request) => {
      if (isWebSocket)
        peer.send(
          Buffer.concat(encodeRequest(api, api.maxVersion, 1, 'c', request, OLDEST_PROTOCOL_VERSION)),
        );
      else peer.write(Buffer.concat(encodeKafkaRequest(api, kafkaVersion, 1, 'c', request)));
    };
    return {
      closed,
      send,
      produce: (number: number, bytes = 0) =>
        send(Produce, 9, { ...produceOf('t', bytes ? [new Uint8Array(bytes)] : [], 0), timeoutMs: number }),
      flush: () => socket.uncork(),
      close: () => {
        socket.uncork();
        if (isWebSocket) peer.close();
        else peer.end();
      },
      /** Closes the socket once the kernel has all requests, so that the first response causes a reset. */
      leave: () => {
        socket.write('', () => socket.destroy());
        socket.uncork();
      },
    };
  }

  it.each([
    [200, 0],
    [5000, 100],
    [40, 300_000],
  ])('%i requests of %i bytes all run, in order', async (count, bytes) => {
    const { seen, ended, dial, budget } = await serve();
    const client = await dial();
    for (const number of upTo(count)) client.produce(number, bytes);
    client.close();
    await client.closed;
    await ended();
    expect(seen.produced).toEqual(upTo(count));
    expect(budget.heldBytes).toBe(0);
  });

  it('responses that cause a reset lose no request', async () => {
    const { held, release } = hold();
    const { seen, ended, dial } = await serve(() => held, { inFlightRequestsMax: 1 });
    const client = await dial();
    for (const number of upTo(100)) {
      client.produce(number);
      client.send(ApiVersions, 0, hello);
    }
    client.flush();
    await expect.poll(() => seen.produced, PATIENT).toEqual([0]);
    // A paused socket reads 64 KiB ahead, and the rest stays in the kernel.
    for (const number of upTo(300)) client.produce(100 + number, 250);
    client.leave();
    await client.closed;
    release();
    await ended();
    expect(seen.produced).toEqual(upTo(400));
  });

  it('a long poll ends at once, and the requests behind it run', async () => {
    const { seen, ended, dial } = await serve(undefined, { inFlightRequestsMax: 1 });
    const client = await dial();
    client.send(Metadata, 12, metadataOf('t'));
    for (const number of upTo(50)) client.produce(number);
    client.leave();
    await client.closed;
    await ended();
    expect(seen).toEqual({ produced: upTo(50), endedPolls: 1 });
  });

  it('the connection counts against the limits until its requests have finished', async () => {
    const { held, release } = hold();
    let first: Caller | undefined;
    const { seen, ended, dial, budget } = await serve(
      (_, caller) => {
        first ??= caller;
        return held;
      },
      { inFlightRequestsMax: 2, connectionsPerAddressMax: 1 },
    );
    const client = await dial();
    for (const number of upTo(50)) client.produce(number);
    client.leave();
    await expect.poll(() => first?.closed, PATIENT).toBe(true);
    expect(seen.produced).toEqual([0, 1]);
    expect(budget.heldBytes).toBeGreaterThan(0);

    const second = await dial().catch(() => undefined);
    second?.produce(99);
    second?.close();
    await second?.closed;
    release();
    await ended();
    expect(seen.produced).toEqual(upTo(50));
  });

  it.each([3, 100])('nothing runs after the server closes the connection at request %i', async (last) => {
    const { seen, ended, dial } = await serve((number, caller) => {
      if (number === last) caller.close('the write failed');
      return undefined;
    });
    const client = await dial();
    for (const number of upTo(200)) client.produce(number);
    client.leave();
    await client.closed;
    await ended();
    expect(seen.produced).toEqual(upTo(last + 1));
  });

  it('a server that closes does not wait for the requests', async () => {
    let first: Caller | undefined;
    const { server, ended, dial } = await serve((_, caller) => {
      first = caller;
      return new Promise(() => {});
    });
    const client = await dial();
    client.produce(0);
    client.leave();
    await expect.poll(() => first?.closed, PATIENT).toBe(true);
    await server.close();
    await ended();
  });
});
