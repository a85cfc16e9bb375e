import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import { postgres } from '../../../src/connectors/sinks/postgres/index.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { Connection } from '../../../src/connectors/sources/postgres/connection.ts';
import { settingsOf } from '../../../src/connectors/sources/settings.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { TableWriter } from '../sinks/postgres-support.ts';

export interface Proxy {
  readonly address: string;
  /** The port of the next connection. Without one, the proxy accepts connections and never responds. */
  target: number | undefined;
  /** Forwards a chunk from the server, on the connection with this number. */
  toClient: (chunk: Buffer, client: Socket, number: number) => void;
  /** Forwards a chunk from the client. */
  toServer: (chunk: Buffer, server: Socket, number: number) => void;
  readonly open: Set<Socket>;
}

/** A TCP proxy on the loopback interface, for the current test. */
export async function startProxy(target: number | undefined): Promise<Proxy> {
  let count = 0;
  const server = createServer((client) => {
    const number = count++;
    proxy.open.add(client.on('error', () => {}).on('close', () => proxy.open.delete(client)));
    if (proxy.target === undefined) return void client.resume();
    const upstream = connect(proxy.target, '127.0.0.1').on('error', () => {});
    upstream.on('data', (chunk: Buffer) => proxy.toClient(chunk, client, number));
    upstream.on('close', () => proxy.toClient(Buffer.alloc(0), client, number));
    client
      .on('data', (chunk: Buffer) => proxy.toServer(chunk, upstream, number))
      .on('close', () => upstream.end());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const proxy: Proxy = {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    target,
    toClient: forward,
    toServer: forward,
    open: new Set(),
  };
  onTestFinished(() => {
    for (const socket of proxy.open) socket.destroy();
    server.close();
  });
  return proxy;
}

/** An empty chunk stands for the end of the stream. */
export function forward(chunk: Buffer, socket: Socket): void {
  if (chunk.length > 0) socket.write(chunk);
  else socket.end();
}

/** The signal of one session of a source, which ends with the test. */
export function sessionSignal(): AbortSignal {
  const ending = new AbortController();
  onTestFinished(() => ending.abort());
  return ending.signal;
}

export const sourceSettings = (config: object) =>
  settingsOf({ kind: 'postgres', name: 'direct', tables: ['t'], ...config });

export const openSource = (config: object, signal = sessionSignal()): Promise<Connection> =>
  Connection.open(sourceSettings(config), 'queries', signal);

let groups = 0;

export async function openSink(config: object): Promise<TableWriter> {
  const settings = checkedSettings(postgres.keys, { topics: 'orders', group: `g${groups++}`, ...config });
  const store = await postgres.open(settings, silentLogger);
  onTestFinished(() => store.close());
  return new TableWriter(store, settings as ConstructorParameters<typeof TableWriter>[1]);
}
