import type { Socket } from 'node:net';
import { WebSocket } from 'ws';
import type { Connection, ConnectionHandlers, Dialer, Timers } from '../platform/ports.ts';
import { nodeTimers } from '../platform/time/timers.ts';
import { type Sockets, systemSockets } from './sockets.ts';
import type { Pem } from './tls.ts';
import { WsConnection } from './ws-connection.ts';
import { fragmentsMax } from './ws-fragments.ts';
import { Heartbeat } from './ws-heartbeat.ts';

/** The time to wait for the peer's close frame before destroying the socket. */
const CLOSE_TIMEOUT_MS = 2000;

/** `ws` options for both clients and servers. Compression is disabled to rule out decompression bombs. */
export const webSocketOptions = (messageBytesMax: number) => ({
  perMessageDeflate: false,
  closeTimeout: CLOSE_TIMEOUT_MS,
  maxPayload: messageBytesMax,
  maxFragments: fragmentsMax(messageBytesMax),
  skipUTF8Validation: true,
});

export interface WsDialerOptions {
  /** Hooks that let tests control the sockets. By default, ordinary system sockets are used. */
  readonly sockets?: Sockets;
  /** The timers that schedule WebSocket pings. */
  readonly timers?: Timers;
  /** The client certificate and trusted CAs for `wss:`. By default the system's CAs are trusted. */
  readonly identity?: { readonly pem: Pem } | undefined;
}

/** Opens WebSocket connections from Node.js. */
export class WsDialer implements Dialer {
  protected readonly sockets: Sockets;
  protected readonly timers: Timers;
  readonly #heartbeat: Heartbeat;
  readonly #identity: { readonly pem: Pem } | undefined;

  constructor({ sockets = systemSockets, timers = nodeTimers, identity }: WsDialerOptions = {}) {
    this.#identity = identity;
    this.sockets = sockets;
    this.timers = timers;
    this.#heartbeat = new Heartbeat(timers);
  }

  connect(
    url: string,
    options: { readonly messageBytesMax: number; readonly connectTimeoutMs: number },
    handlers: ConnectionHandlers,
  ): Connection {
    let socket: Socket | undefined;
    const ws = new WebSocket(url, {
      ...webSocketOptions(options.messageBytesMax),
      ...this.#identity?.pem,
      handshakeTimeout: options.connectTimeoutMs,
      // Leave the WebSocket mask at zero, so that neither side has to copy and XOR record batches. This is
      // safe because masking only protects proxies from bytes chosen by browser scripts (RFC 6455 section
      // 10.3), and this client is not a browser.
      generateMask: () => {},
      finishRequest: (request) => {
        request.once('socket', (dialed) => {
          socket = dialed;
          this.sockets.dialed(dialed);
        });
        request.end();
      },
    });
    const connection = new WsConnection(ws, url, this.#heartbeat);
    connection.attach(handlers);
    ws.once('open', () => connection.opened(socket));
    return connection;
  }
}
