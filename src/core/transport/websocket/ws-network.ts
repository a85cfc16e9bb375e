/**
 * The transport layer provides connections and RPC. Start with `rpc-server.ts`.
 *
 * `rpc-client.ts` and `rpc-server.ts` work over any implementation of the network ports, so they also run in
 * browsers and in the simulator. In Node.js, `ws-network.ts` and `ws-dialer.ts` implement the ports over
 * WebSocket, and `kafka-network.ts` accepts Kafka protocol connections. `web-socket-dialer.ts` opens
 * connections in browsers.
 *
 * This layer handles framing and dispatch but no request semantics. It may import `security/`, `protocol/`
 * and `platform/`.
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import {
  type AddressInfo,
  connect,
  isIP,
  type LookupFunction,
  type Server as NetServer,
  type Socket,
} from 'node:net';
import type { Duplex } from 'node:stream';
import { type WebSocket, WebSocketServer } from 'ws';
import type {
  CloseReason,
  Connection,
  ConnectionHandlers,
  HttpRequest,
  HttpResponse,
  Listener,
  ListenOptions,
  Logger,
  Network,
  Timers,
} from '../../platform/ports.ts';
import { nodeIn } from '../../platform/text/address.ts';
import { nextTick } from '../../platform/time/timers.ts';
import { HttpExchange } from '../http/http-streams.ts';
import { mayConnect, type OriginPolicy, OWN_PAGES_ONLY, originTrustOf } from '../http/origin-policy.ts';
import type { BufferBudget } from '../limits/buffer-budget.ts';
import { addressOf } from '../limits/connection-limiter.ts';
import { type FrontOptions, ListenerFront } from '../tcp/listener-front.ts';
import { LISTEN_BACKLOG, type Sockets } from '../tcp/sockets.ts';
import { hasForwardingHeader } from '../tcp/trusted-proxies.ts';
import { BroadcastQueue } from './ws-broadcast.ts';
import { LimitedWebSocket, WsConnection } from './ws-connection.ts';
import { lookupResult, WsDialer, type WsDialerOptions, webSocketOptions } from './ws-dialer.ts';
import { CALLER_SILENCE_MS_MAX, Heartbeat } from './ws-heartbeat.ts';

/** The time that a caller has to send the headers of its HTTP request or upgrade. */
const UPGRADE_TIMEOUT_MS = 5000;
const UPGRADE_CHECK_INTERVAL_MS = 1000;
const IDLE_TIMEOUT_MS = 10 * 60 * 1000;
/** The maximum number of pipelined HTTP requests per connection. Real clients rarely pipeline at all. */
const PIPELINED_REQUESTS_MAX = 100;
const PREFLIGHT_MAX_AGE_S = 600;
const CONTRADICTION =
  'Forwarded and X-Forwarded-For name different clients; the proxy must remove the one that it does not write';

export interface WsNetworkOptions extends WsDialerOptions, FrontOptions {
  /** The browser origins that may connect. Defaults to the listener's own origin. */
  readonly origins?: OriginPolicy;
  /**
   * Accepted connections with no messages for this long are closed. Defaults to 10 minutes, like Kafka's
   * `connections.max.idle.ms`. Long polls complete much sooner and are not affected.
   */
  readonly idleTimeoutMs?: number;
  /** The buffer budget shared by a node's listeners. If omitted, only per-connection limits apply. */
  readonly budget?: BufferBudget;
}

/** Implements `Network` over WebSocket. Each listener also serves plain HTTP. */
export class WsNetwork extends WsDialer implements Network {
  readonly #options: WsNetworkOptions;

  constructor(options: WsNetworkOptions) {
    super(options);
    this.#options = options;
  }

  async listen(options: ListenOptions): Promise<Listener> {
    const { origins = OWN_PAGES_ONLY, idleTimeoutMs = IDLE_TIMEOUT_MS, budget } = this.#options;
    const heartbeat = new Heartbeat(this.timers, idleTimeoutMs, CALLER_SILENCE_MS_MAX);
    const { sockets, timers } = this;
    const parts = { ...this.#options, sockets, timers, heartbeat, origins, budget };
    const listener = new WsListener(options, parts);
    await listener.start();
    return listener;
  }

  tryTcp(url: string, timeoutMs: number): Promise<string | undefined> {
    const { hostname, port } = new URL(url);
    const host = hostname.replace(/^\[|\]$/g, '');
    return new Promise((resolve) => {
      const dial = (lookup?: LookupFunction) => {
        const socket = connect({ host, port: Number(port || 80), lookup });
        const finish = (error?: string) => {
          this.timers.clear(timer);
          socket.destroy();
          resolve(error);
        };
        const timer = this.timers.set(timeoutMs, () => finish(`timed out after ${timeoutMs} ms`));
        socket.on('connect', finish);
        // A host name that resolves to several addresses fails with one error per address.
        socket.on('error', (error: AggregateError) => finish((error.errors?.[0] ?? error).message));
        this.sockets.dialed(socket);
      };
      if (isIP(host)) dial();
      else
        this.resolver.resolve(host, (result) => {
          if ('error' in result) resolve(undefined);
          else dial((_, { all }, done) => nextTick(() => done(null, ...lookupResult(result.address, all))));
        });
    });
  }
}

type Client = Pick<Connection, 'remote' | 'tls' | 'proxy' | 'isRelayed'>;

interface ListenerParts extends FrontOptions, Pick<WsDialerOptions, 'slabs'> {
  readonly sockets: Sockets;
  readonly timers: Timers;
  readonly heartbeat: Heartbeat;
  readonly origins: OriginPolicy;
  readonly budget: BufferBudget | undefined;
}

class WsListener implements Listener {
  readonly #options: ListenOptions;
  readonly #parts: ListenerParts;
  readonly #logger: Logger;
  readonly #http: Server;
  readonly #clients: ListenerFront;
  /** The server bound to the port, which is `#http` unless TLS or the PROXY protocol comes first. */
  readonly #front: NetServer;
  readonly #webSockets: WebSocketServer;
  readonly #connections = new Set<WsConnection>();
  readonly #broadcasts = new BroadcastQueue();

  constructor(options: ListenOptions, parts: ListenerParts) {
    this.#options = options;
    this.#parts = parts;
    this.#logger = parts.logger;
    const timeouts = {
      headersTimeout: UPGRADE_TIMEOUT_MS,
      // A body may be an endless stream, so the code that reads or discards it sets the timeout.
      requestTimeout: 0,
      connectionsCheckingInterval: UPGRADE_CHECK_INTERVAL_MS,
    };
    const pipelines = new HttpPipelines();
    this.#http = createServer(timeouts, (request, response) =>
      pipelines.add(request.socket, () => this.#serveHttp(request, response)),
    );
    this.#webSockets = new WebSocketServer({
      ...webSocketOptions(options.messageBytesMax),
      WebSocket: LimitedWebSocket,
      noServer: true,
      clientTracking: false,
    });
    this.#clients = new ListenerFront(this.#http, options, parts);
    this.#front = this.#clients.server;
    // Node.js starts enforcing an HTTP server's timeouts on its `listening` event. With TLS, only the front
    // server listens on the port, so emit that event on the HTTP server explicitly.
    if (this.#front !== this.#http) this.#front.once('listening', () => this.#http.emit('listening'));
    this.#http.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head));
  }

  get port(): number {
    return (this.#front.address() as AddressInfo).port;
  }

  start(): Promise<void> {
    const { host, port } = this.#options;
    return new Promise((resolve, reject) => {
      this.#front.once('error', reject);
      this.#front.once('listening', () => {
        this.#front.off('error', reject);
        this.#front.on('error', (err) => this.#logger.error({ err, port }, 'The listener failed'));
        resolve();
      });
      this.#parts.sockets.listen(this.#front, { host, port, backlog: LISTEN_BACKLOG });
    });
  }

  async close(): Promise<void> {
    const closed = this.#clients.close();
    for (const connection of this.#connections) connection.close('the server is closing');
    // This closes only plain HTTP connections. WebSockets finish their closing handshake or time out.
    this.#http.closeAllConnections();
    if (this.#front !== this.#http) this.#http.close();
    await closed;
  }

  /** Returns the sender of a request, or undefined if its forwarding headers contradict each other. */
  #clientOf({ socket, headers }: IncomingMessage): Client | undefined {
    const peer = this.#clients.clientOf(socket);
    const forwarded = this.#parts.trustedProxies?.clientOf(addressOf(peer.remote), headers);
    if (forwarded === undefined)
      return {
        ...peer,
        isRelayed: peer.isRelayed || headers.origin !== undefined || hasForwardingHeader(headers),
      };
    if (forwarded === 'contradictory') {
      this.#logger.warn({ remote: peer.remote }, `A request was rejected: ${CONTRADICTION}`);
      return undefined;
    }
    return {
      // The proxy's port tells the connections of one address apart.
      remote: forwarded.address + peer.remote.slice(peer.remote.lastIndexOf(':')),
      // A certificate on this socket is the proxy's, and must not authenticate its clients.
      tls: (forwarded.isEncrypted ?? peer.tls !== undefined) ? { subject: undefined } : undefined,
      proxy: peer.remote,
      isRelayed: true,
    };
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const client = this.#clientOf(request);
    if (client === undefined) {
      refuse(socket, '400 Bad Request');
      return;
    }
    const { remote } = client;
    if (this.#connections.size >= this.#options.connectionsMax) {
      const { connectionsMax } = this.#options;
      this.#logger.warn({ remote, connectionsMax }, 'A connection was refused: too many connections');
      this.#options.onRefused?.('connectionsMax');
      refuse(socket, '503 Service Unavailable');
      return;
    }
    const { origin } = request.headers;
    if (!this.#mayConnect(request)) {
      this.#logger.warn(
        { remote, origin, configKey: 'allowedOrigins' },
        'A browser connection was refused: its origin is not in allowedOrigins',
      );
      this.#options.onRefused?.('origin');
      refuse(socket, '403 Forbidden');
      return;
    }
    this.#webSockets.handleUpgrade(request, socket, head, (ws) => this.#accept(ws, request, client));
  }

  #mayConnect({ headers: { origin, host } }: IncomingMessage): boolean {
    return mayConnect({ origin, host }, this.#parts.origins, this.#options.clusterAddresses?.());
  }

  #accept(ws: WebSocket, request: IncomingMessage, client: Client): void {
    const connection = new WsConnection(ws, client.remote, this.#parts.heartbeat, {
      ...client,
      askedNodeId: nodeIn(request.url ?? ''),
    });
    this.#connections.add(connection);
    connection.broadcastThrough(this.#broadcasts);
    if (this.#parts.budget) connection.charge(this.#parts.budget, request.socket);
    connection.attach(this.#withCleanup(connection, this.#options.onConnection(connection)));
    connection.opened(request.socket, this.#parts.slabs);
  }

  #withCleanup(connection: WsConnection, handlers: ConnectionHandlers): ConnectionHandlers {
    return {
      ...handlers,
      onClose: (reason) => {
        this.#connections.delete(connection);
        this.#report(connection.remote, reason);
        handlers.onClose(reason);
      },
    };
  }

  /**
   * Logs abnormal disconnects. `protocol` covers oversized messages, text messages and too many fragments.
   * `timeout` covers dead, stalled and idle peers.
   */
  #report(remote: string, { code, message }: CloseReason): void {
    if (code === 'protocol')
      this.#logger.warn({ remote, reason: message }, 'A connection violated the protocol');
    if (code === 'timeout') this.#logger.info({ remote, reason: message }, 'A connection timed out');
  }

  /** Handles an HTTP request and sends the response. Resolves to true if the connection stays open. */
  async #serveHttp(request: IncomingMessage, response: ServerResponse): Promise<boolean> {
    const exchange = new HttpExchange(response, this.#parts);
    try {
      const result = await this.#httpResponse(request, exchange);
      await exchange.send(result);
      return result.headers?.connection !== 'close';
    } catch (err) {
      // The query may hold a token.
      const url = request.url?.split('?', 1)[0];
      this.#logger.error({ method: request.method, url, err }, 'An HTTP request handler failed');
      if (response.headersSent) response.destroy();
      else await exchange.send({ status: 500, body: "internal error; see the node's log\n" });
      return true;
    } finally {
      exchange.limitDiscarding();
    }
  }

  async #httpResponse(request: IncomingMessage, exchange: HttpExchange): Promise<HttpResponse> {
    const { method = '', url = '' } = request;
    const { onHttp } = this.#options;
    if (!onHttp) return { status: 404, body: 'not found\n' };
    // The cast is safe because Node.js joins repeated headers into one string. Only `set-cookie` becomes an
    // array, and that header belongs in responses.
    const headers = request.headers as Readonly<Record<string, string>>;
    const { origin } = headers;
    const originTrust = originTrustOf(headers, this.#parts.origins, this.#options.clusterAddresses?.());
    const isAllowedOrigin = originTrust !== 'foreign';
    const client = this.#clientOf(request);
    if (client === undefined) return { status: 400, body: `${CONTRADICTION}\n` };
    const { remote, proxy, tls } = client;
    exchange.client = remote;
    // Prevent cross-site request forgery (CSRF). A page from a disallowed origin cannot read the response,
    // but the browser still sends its request, so reject methods that can change state.
    if (!isAllowedOrigin && !/^(GET|HEAD)$/.test(method))
      return { status: 403, body: 'the origin of the page is not among the allowedOrigins of the config\n' };
    const result =
      preflightResponse({ method, headers }) ??
      (await onHttp({
        method,
        url,
        headers,
        remote,
        proxy,
        isEncrypted: tls !== undefined,
        subject: tls?.subject,
        originTrust,
        ...exchange.methods,
      }));
    return isAllowedOrigin && origin !== undefined ? withCorsHeaders(origin, result) : result;
  }
}

function refuse(socket: Duplex, status: string): void {
  socket.on('error', () => {});
  socket.end(`HTTP/1.1 ${status}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n`, () => socket.destroy());
}

interface Pipeline {
  /** Resolves when the last queued request has been served, with whether the connection stays open. */
  last: Promise<boolean>;
  length: number;
}

/**
 * Serves the requests of each HTTP connection one at a time, and stops after a response that closes the
 * connection. By default Node.js starts all pipelined requests at once, which would let one connection try
 * any number of passwords in parallel.
 */
class HttpPipelines {
  readonly #pipelines = new WeakMap<Socket, Pipeline>();

  /**
   * Queues a request after the socket's earlier requests. `serve` must never reject, and resolves to true if
   * the connection stays open.
   */
  add(socket: Socket, serve: () => Promise<boolean>): void {
    const pipeline = this.#pipelines.get(socket) ?? { last: Promise.resolve(true), length: 0 };
    this.#pipelines.set(socket, pipeline);
    if (++pipeline.length > PIPELINED_REQUESTS_MAX) {
      socket.destroy();
      return;
    }
    pipeline.last = pipeline.last.then(async (isOpen) => {
      const staysOpen = isOpen && !socket.destroyed && (await serve());
      pipeline.length--;
      return staysOpen;
    });
  }
}

/** Returns the response to a CORS preflight request, or undefined for any other request. */
function preflightResponse({
  method,
  headers,
}: Pick<HttpRequest, 'method' | 'headers'>): HttpResponse | undefined {
  const requestedMethod = headers['access-control-request-method'];
  if (method !== 'OPTIONS' || requestedMethod === undefined) return undefined;
  const allowed = {
    'access-control-allow-methods': requestedMethod,
    'access-control-allow-headers': headers['access-control-request-headers'] ?? '',
    'access-control-max-age': `${PREFLIGHT_MAX_AGE_S}`,
  };
  return { status: 200, body: '', headers: allowed };
}

/**
 * A browser exposes a cross-origin response to a page only if the response names the page's
 * origin (Fetch Standard, "CORS protocol").
 */
const withCorsHeaders = (origin: string, result: HttpResponse): HttpResponse => ({
  ...result,
  headers: { ...result.headers, 'access-control-allow-origin': origin, vary: 'origin' },
});
