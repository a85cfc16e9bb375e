/** The steps between accepting a socket and serving it: the PROXY protocol, connection limits and TLS. */

import { createServer, type Server, type Socket } from 'node:net';
import type { Connection, ListenOptions, Logger } from '../../platform/ports.ts';
import { type ProxyHeader, parseProxyHeader } from './proxy-protocol.ts';
import { remoteOf } from './sockets.ts';
import { type ListenerTls, tlsFrontServer, tlsOf } from './tls.ts';
import type { TrustedProxies } from './trusted-proxies.ts';

export interface ProxyProtocol {
  /** Whether the proxies' clients count as encrypted even if the header does not say so. */
  readonly terminatesTls: boolean;
}

/** The settings of a network that concern all its listeners' sockets. */
export interface FrontOptions {
  readonly logger: Logger;
  /** Returns a listener's TLS settings, or undefined for plaintext. */
  readonly tlsOf?: (listener: string | undefined) => ListenerTls | undefined;
  readonly trustedProxies?: TrustedProxies;
  /** Returns undefined unless trusted proxies start their connections to the listener with a PROXY protocol header. */
  readonly proxyProtocolOf?: (listener: string | undefined) => ProxyProtocol | undefined;
}

/** Headroom above `connectionsMax` for health checks and handshakes in progress. */
const SOCKETS_EXTRA = 64;
const HEADER_TIMEOUT_MS = 5000;

export class ListenerFront {
  /** The server to bind to the port. It passes each socket to the inner one when that may serve it. */
  readonly server: Server;
  readonly #logger: Logger;
  /** The clients that the PROXY protocol has named, by `keyOf`, since TLS wraps the socket in another object. */
  readonly #proxied = new Map<string, { readonly remote: string; readonly isEncrypted: boolean }>();
  /** The accepted sockets that have not reached the inner server yet, by `keyOf`. */
  readonly #handshaking = new Map<string, Socket>();

  constructor(inner: Server, options: ListenOptions, front: FrontOptions) {
    const { name, onSocket, connectionsMax } = options;
    const { logger, trustedProxies } = front;
    this.#logger = logger;
    const tls = front.tlsOf?.(name);
    const protocol = front.proxyProtocolOf?.(name);
    const next = tls ? tlsFrontServer(inner, tls, logger, (socket) => this.#remoteOf(socket)) : inner;
    if (onSocket)
      next.prependListener('connection', (socket: Socket) =>
        onSocket({
          remote: this.#remoteOf(socket),
          destroy: () => socket.destroy(),
          onClose: (fn) => socket.once('close', fn),
        }),
      );
    this.server = protocol
      ? createServer((socket) => {
          if (trustedProxies?.has(socket.remoteAddress ?? '')) this.#readHeader(socket, protocol, next);
          else next.emit('connection', socket);
        })
      : next;
    if (!onSocket) this.server.maxConnections = connectionsMax + SOCKETS_EXTRA;
    if (this.server === inner) return;
    this.server.prependListener('connection', (socket: Socket) => this.#track(socket));
    inner.prependListener('connection', (socket: Socket) => this.#handshaking.delete(keyOf(socket)));
  }

  /**
   * Stops accepting, and resolves once all sockets have closed. The caller closes those that the inner server has
   * received. The others are destroyed here, because they would reach it afterwards and stay open.
   */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.server.close(() => resolve());
      for (const socket of this.#handshaking.values()) socket.destroy();
    });
  }

  /** Returns who is at the other end of a socket that the inner server has received. */
  clientOf(socket: Socket): Pick<Connection, 'remote' | 'tls'> & { readonly isRelayed: boolean } {
    const proxied = this.#proxied.size > 0 ? this.#proxied.get(keyOf(socket)) : undefined;
    return {
      remote: proxied?.remote ?? remoteOf(socket),
      tls: tlsOf(socket) ?? (proxied?.isEncrypted ? { subject: undefined } : undefined),
      isRelayed: proxied !== undefined,
    };
  }

  #track(socket: Socket): void {
    const key = keyOf(socket);
    this.#handshaking.set(key, socket);
    socket.once('close', () => this.#handshaking.get(key) === socket && this.#handshaking.delete(key));
  }

  #remoteOf(socket: Socket): string {
    return (this.#proxied.size > 0 && this.#proxied.get(keyOf(socket))?.remote) || remoteOf(socket);
  }

  #readHeader(socket: Socket, { terminatesTls }: ProxyProtocol, next: Server): void {
    const destroy = () => socket.destroy();
    let start: Buffer = Buffer.alloc(0);
    const onData = (chunk: Buffer) => {
      start = Buffer.concat([start, chunk]);
      const header = this.#parse(socket, start);
      if (!header) return;
      socket.pause().off('data', onData).off('timeout', destroy).setTimeout(0);
      if (start.length > header.bytes) socket.unshift(start.subarray(header.bytes));
      if (header.remote !== undefined) {
        const key = keyOf(socket);
        this.#proxied.set(key, { remote: header.remote, isEncrypted: header.isEncrypted || terminatesTls });
        socket.once('close', () => this.#proxied.delete(key));
      }
      next.emit('connection', socket);
      socket.resume();
    };
    socket.on('error', destroy).on('data', onData).setTimeout(HEADER_TIMEOUT_MS, destroy);
  }

  #parse(socket: Socket, start: Buffer): ProxyHeader | undefined {
    try {
      return parseProxyHeader(start);
    } catch (error) {
      this.#logger.warn(
        { remote: remoteOf(socket), reason: (error as Error).message, configKey: 'proxyProtocol' },
        'A connection from a trusted proxy was refused: it has no valid PROXY protocol header',
      );
      socket.destroy();
      return undefined;
    }
  }
}

const keyOf = (socket: Socket): string => `${remoteOf(socket)} ${socket.localAddress}`;
