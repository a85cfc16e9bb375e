import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import type { Acceptor, ConnectionHandlers, Listener, ListenOptions } from '../../platform/ports.ts';
import type { Slabs } from '../../platform/slabs.ts';
import type { BufferBudget } from '../limits/buffer-budget.ts';
import { type FrontOptions, ListenerFront } from '../tcp/listener-front.ts';
import { LISTEN_BACKLOG, type Sockets, systemSockets } from '../tcp/sockets.ts';
import { KafkaConnection } from './kafka-connection.ts';

/** Kafka's `connections.max.idle.ms`. */
const IDLE_TIMEOUT_MS = 10 * 60 * 1000;

export interface KafkaNetworkOptions extends FrontOptions {
  /** Connections with no traffic for this long are closed. Defaults to 10 minutes, as in Kafka. */
  readonly idleTimeoutMs?: number;
  /** Hooks that let tests control the sockets. By default, ordinary system sockets are used. */
  readonly sockets?: Sockets;
  /** The pool into which large requests are read. */
  readonly slabs?: Slabs | undefined;
  /** Limits the total buffer memory of all connections. Unlimited by default. */
  readonly budget?: BufferBudget;
}

type Settings = KafkaNetworkOptions & Required<Pick<KafkaNetworkOptions, 'idleTimeoutMs' | 'sockets'>>;

/** Accepts Kafka protocol connections over TCP. */
export class KafkaNetwork implements Acceptor {
  readonly #options: Settings;

  constructor(options: KafkaNetworkOptions) {
    this.#options = { idleTimeoutMs: IDLE_TIMEOUT_MS, sockets: systemSockets, ...options };
  }

  async listen(options: ListenOptions): Promise<Listener> {
    const listener = new KafkaListener(options, this.#options);
    await listener.start();
    return listener;
  }
}

class KafkaListener implements Listener {
  readonly #options: ListenOptions;
  readonly #settings: Settings;
  readonly #front: ListenerFront;
  readonly #server: Server;
  readonly #connections = new Set<KafkaConnection>();

  constructor(options: ListenOptions, settings: Settings) {
    this.#options = options;
    this.#settings = settings;
    const server = createServer((socket) => this.#accept(socket));
    this.#front = new ListenerFront(server, options, settings);
    this.#server = this.#front.server;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  start(): Promise<void> {
    const { host, port } = this.#options;
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.once('listening', () => {
        this.#server.off('error', reject);
        this.#server.on('error', (err) =>
          this.#settings.logger.error({ err, port }, 'The Kafka listener failed'),
        );
        resolve();
      });
      this.#settings.sockets.listen(this.#server, { host, port, backlog: LISTEN_BACKLOG });
    });
  }

  async close(): Promise<void> {
    const closed = this.#front.close();
    for (const connection of this.#connections) connection.close('the server is closing');
    await closed;
  }

  #accept(socket: Socket): void {
    if (socket.destroyed) return;
    const { connectionsMax, messageBytesMax } = this.#options;
    const { logger } = this.#settings;
    const client = this.#front.clientOf(socket);
    if (this.#connections.size >= connectionsMax) {
      const { remote } = client;
      logger.warn({ remote, connectionsMax }, 'A Kafka connection was refused: too many connections');
      this.#options.onRefused?.('connectionsMax');
      socket.destroy();
      return;
    }
    const connection = new KafkaConnection(socket, {
      ...this.#settings,
      client,
      frameBytesMax: messageBytesMax,
    });
    this.#connections.add(connection);
    connection.attach(this.#withCleanup(connection, this.#options.onConnection(connection)));
  }

  #withCleanup(connection: KafkaConnection, handlers: ConnectionHandlers): ConnectionHandlers {
    return {
      ...handlers,
      onClose: (reason) => {
        this.#connections.delete(connection);
        handlers.onClose(reason);
      },
    };
  }
}
