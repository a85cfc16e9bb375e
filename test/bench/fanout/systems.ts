/**
 * The compared servers and their readers. Those of `subscribe` and `consumer` are Node.js clients, one per reader. The
 * others are plain WebSockets that, like browsers, send no pings of their own.
 */
import { once } from 'node:events';
import { resolve } from 'node:path';
import { WebSocket } from 'ws';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import type { Odradek } from '../../../src/client/node.ts';
import { bytes } from '../../../src/core/client/serde.ts';
import { encodeRequest } from '../../../src/core/protocol/encoding/codec.ts';
import { FROM, GrantCredit, Subscribe } from '../../../src/core/protocol/messages/subscribe.ts';
import { Nats } from '../../counterparts/nats.ts';
import { Servers } from '../../counterparts/servers.ts';
import { clusterOf } from '../node-costs.ts';

/** The key of the records that every reader gets. */
export const EVERYBODY = 'all';
const CREDIT_BYTES = 256 * 1024;
const topic = 'fanout';

/** The settings of Odradek. The other servers ignore them. */
export interface Setup {
  /** The built checkout that provides the nodes and the clients. */
  readonly checkout: string;
  /** The number of nodes, which is also the replication factor. */
  readonly nodes: number;
  readonly partitions: number;
}

export interface Reader {
  close(): unknown;
}

/** Opens a reader, which passes its messages or record values to `receive`. */
type OpenReader = (key: string, receive: (data: Buffer) => void) => Promise<Reader>;

export interface System {
  readonly pids: number[];
  readonly subscribe: OpenReader;
  publish(key: string, value: string): void;
  stop(): Promise<void>;
}

async function open(url: string): Promise<WebSocket> {
  const socket = new WebSocket(url, { perMessageDeflate: false });
  await once(socket, 'open');
  return socket;
}

function socketReaders(subscribe: (key: string) => Promise<WebSocket>): OpenReader {
  return async (key, receive) => {
    const socket = (await subscribe(key)).on('message', receive);
    return { close: () => socket.terminate() };
  };
}

type Records = AsyncIterable<{ readonly value: Uint8Array | null }>;

/** These readers get every record, whatever their key. */
function clientReaders(connect: () => Odradek, read: (client: Odradek) => Promise<Records>): OpenReader {
  return async (_key, receive) => {
    const client = connect();
    const records = await read(client);
    void (async () => {
      for await (const { value } of records) receive(Buffer.from(value ?? []));
    })();
    return client;
  };
}

async function subscription(client: Odradek): Promise<Records> {
  const records = client.subscribe(topic, { value: bytes });
  await records.ready;
  return records;
}

async function consumer(client: Odradek): Promise<Records> {
  const records = client.consumer({ value: bytes });
  await records.assign(topic);
  return records;
}

async function subscribedSocket(url: string, key: string): Promise<WebSocket> {
  const socket = await open(url);
  const keys = key === EVERYBODY ? [] : [Buffer.from(key)];
  const request = {
    subscriptionId: 1,
    topic,
    partitions: [],
    from: FROM.earliest,
    isolationLevel: 0,
    keys,
    keyPrefixes: [],
    creditBytes: CREDIT_BYTES,
  };
  socket.send(Buffer.concat(encodeRequest(Subscribe, 0, 1, 'reader', request)));
  await once(socket, 'message');
  let creditBytes = 0;
  return socket.on('message', (data: Buffer) => {
    creditBytes += data.length;
    if (creditBytes < CREDIT_BYTES / 2) return;
    socket.send(
      Buffer.concat(encodeRequest(GrantCredit, 0, 2, 'reader', { subscriptionId: 1, creditBytes })),
    );
    creditBytes = 0;
  });
}

async function odradek(
  { checkout, nodes, partitions }: Setup,
  readersOf: (connect: () => Odradek, nextUrl: () => string) => OpenReader,
): Promise<System> {
  process.env.ODRADEK_LIMITS_CONNECTIONS_MAX = '20000';
  const { cluster, pids } = await clusterOf(checkout, nodes);
  const built: { Odradek: typeof Odradek } = await import(resolve(checkout, 'dist/client/node.js'));
  const connect = () => new built.Odradek({ bootstrap: cluster.bootstrap });
  let opened = 0;
  const nextUrl = () => cluster.nodes[opened++ % nodes]?.url ?? '';
  const client = connect();
  await client.admin().createTopic({ name: topic, partitions, replicationFactor: nodes });
  const producer = client.producer({ compression: 'none' });
  return {
    pids,
    subscribe: readersOf(connect, nextUrl),
    publish: (key, value) => void producer.send({ topic, key, value }),
    async stop() {
      await client.close();
      await cluster.down();
    },
  };
}

class BareWs extends Servers {
  static async start(): Promise<System> {
    const server = new BareWs();
    const port = (await freeBasePort(1)) + 1;
    server.spawn(process.execPath, [resolve('test/bench/fanout/bare-ws.mjs'), `${port}`]);
    await server.untilLogged(/ready/);
    const subscribe = (key: string) => open(`ws://127.0.0.1:${port}/${key}`);
    const publisher = await subscribe('');
    return {
      pids: server.pids,
      subscribe: socketReaders(subscribe),
      publish: (key, value) => publisher.send(`${key} ${value}`),
      stop: () => server.stop(),
    };
  }
}

/** Core NATS, which stores nothing, with one subject per key. */
async function nats(): Promise<System> {
  const server = await Nats.start();
  const subscribe = async (key: string) => {
    const socket = await open(server.webSocketUrls[0] ?? '');
    socket.send(`CONNECT {"verbose":false}\r\nSUB ${key} 1\r\nPING\r\n`);
    return new Promise<WebSocket>((subscribed) =>
      socket.on('message', (data: Buffer) => {
        if (data.includes('PING\r\n')) socket.send('PONG\r\n');
        if (data.includes('PONG\r\n')) subscribed(socket);
      }),
    );
  };
  const publisher = await subscribe('unused');
  return {
    pids: server.pids,
    subscribe: socketReaders(subscribe),
    publish: (key, value) => publisher.send(`PUB ${key} ${value.length}\r\n${value}\r\n`),
    stop: () => server.stop(),
  };
}

export const SYSTEMS: Readonly<Record<string, (setup: Setup) => Promise<System>>> = {
  subscribe: (setup) => odradek(setup, (connect) => clientReaders(connect, subscription)),
  consumer: (setup) => odradek(setup, (connect) => clientReaders(connect, consumer)),
  odradek: (setup) =>
    odradek(setup, (_, nextUrl) => socketReaders((key) => subscribedSocket(nextUrl(), key))),
  ws: BareWs.start,
  nats,
};
