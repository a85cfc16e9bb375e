import { boundedLogger } from '../../platform/logging/bounded-logger.ts';
import { LogRateLimiter } from '../../platform/logging/log-rate-limiter.ts';
import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type {
  Acceptor,
  Clock,
  Connection,
  ConnectionHandlers,
  HttpRequest,
  HttpResponse,
  Listener,
  ListenOptions,
  Logger,
  Meter,
  Sample,
  Timers,
} from '../../platform/ports.ts';
import { sleep } from '../../platform/time/retry.ts';
import { MESSAGE_LIMITS } from '../../protocol/encoding/message-limits.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import {
  ApiVersions,
  type ApiVersionsResponse,
  CONNECTOR_SOFTWARE_NAME,
} from '../../protocol/messages/api-versions.ts';
import { PROTOCOL_VERSION } from '../../protocol/protocol-version.ts';
import type { Principal } from '../../security/principal.ts';
import { ClientLoad } from '../limits/client-load.ts';
import { ConnectionGate, PROBATION_SOCKETS_MAX, type Slot } from '../limits/connection-gate.ts';
import {
  addressOf,
  type ConnectionLimit,
  ConnectionLimiter,
  type ConnectionLimits,
} from '../limits/connection-limiter.ts';
import { EndUserGuard, type EndUserGuardOptions } from '../limits/end-user-guard.ts';
import { type EndUserConnectionLimit, EndUserPool, type EndUserRules } from '../limits/end-user-pool.ts';
import { FairScheduler } from '../limits/fair-scheduler.ts';
import { RequestSizes } from '../limits/request-sizes.ts';
import { TRANSPORT_METRICS } from '../metrics.ts';
import type { TrustedProxies } from '../tcp/trusted-proxies.ts';
import { msgpackWire } from './msgpack-wire.ts';
import { limitedProxy, originalOf } from './proxied-connection.ts';
import { type PeerRules, RpcConnection, type RpcLimits } from './rpc-connection.ts';
import { RpcMetrics } from './rpc-metrics.ts';
import { type Caller, type RequestContext, type Route, route } from './rpc-route.ts';
import { CLIENT_SOFTWARE_NAME } from './rpc-session.ts';
import type { Wire } from './wire.ts';

export interface RpcServerOptions {
  /** The id of this node, returned in ApiVersions. */
  readonly nodeId?: number;
  /** Returns the id of the cluster, once the node knows it. */
  readonly clusterId?: () => string | undefined;
  /** Returns the id of the cluster to which a planned switch redirects a caller. */
  readonly successorId?: (from: RequestContext) => string | undefined;
  /** The network to listen on, unless `listen` is given another. */
  readonly network: Acceptor;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  /** The APIs to serve and their handlers. APIs newer than the server's protocol version are ignored. */
  readonly routes: Iterable<Route>;
  /** The protocol version to use. Defaults to the newest. */
  readonly catalogueVersion?: number;
  /** The Kafka feature levels returned in ApiVersions. */
  readonly features?: Partial<ApiVersionsResponse>;
  readonly limits?: Partial<RpcLimits & ConnectionLimits & { readonly connectionBuffersBytesMax: number }>;
  /**
   * Returns the current connection limits for a client address. They can change at run time, and override
   * `limits`.
   */
  readonly connectionLimits?: (address: string) => Partial<ConnectionLimits>;
  /**
   * Returns whether a client id belongs to another node. Nodes are exempt from connection limits, so that
   * clients cannot use up all connections and keep the nodes from reaching each other.
   */
  readonly isPeer?: (clientId: string | null) => boolean;
  /**
   * Whether a peer must authenticate as a node, in addition to using a node's client id. With `ifRelayed`, only
   * browsers and the clients of proxies must.
   */
  readonly mustPeersAuthenticate?: boolean | 'ifRelayed';
  /** Returns whether a node's client id belongs to a member of the cluster. By default, every one does. */
  readonly isMember?: PeerRules['isMember'];
  readonly endUsers?: EndUserRules;
  /** The proxies that name their clients. Undefined if there are none. */
  readonly trustedProxies?: TrustedProxies | undefined;
  /**
   * The time that another node has to send its first request if its connection exceeds a connection limit.
   * Values below two seconds are raised to two seconds.
   */
  readonly peerHandshakeMs?: number;
  /** Maps the subject of a client certificate to a principal (mTLS). */
  readonly principalOf?: (subject: string) => Principal | undefined;
  /** Called for a connection that its certificate has authenticated. */
  readonly onCertified?: (caller: Caller) => void;
  /** Returns whether a listener requires authentication. */
  readonly requiresAuthentication?: (listener: string) => boolean;
  /**
   * Proxies a connection to the node that the client requested. If omitted, all connections are served
   * locally.
   */
  readonly proxy?: (connection: Connection, nodeId: number, listener: string) => ConnectionHandlers;
}

export interface RpcListenOptions
  extends Pick<ListenOptions, 'host' | 'port' | 'onHttp' | 'clusterAddresses'> {
  /** The listener name, as seen by handlers and in metrics. Defaults to `ws`. */
  readonly name?: string;
  /** The listener's encoding. Defaults to msgpack. */
  readonly wire?: Wire;
  readonly network?: Acceptor;
}

export type HttpListenOptions = Required<Pick<ListenOptions, 'name' | 'host' | 'port' | 'onHttp'>> & {
  /** Disables TLS regardless of the inter-node TLS settings. */
  readonly isPlain?: boolean;
};

/** State shared by all connections of a listener. */
interface ListenerState {
  readonly name: string;
  readonly wire: Wire;
  readonly routes: ReadonlyMap<number, Route>;
  readonly peers: PeerRules | undefined;
  readonly gate: ConnectionGate;
  readonly metrics: RpcMetrics;
}

/** The load that one connection puts on the server. */
type Load = Pick<RpcConnection, 'listener' | 'waitingRequests' | 'inFlightRequests' | 'bufferedBytes'> &
  Partial<Pick<RpcConnection, 'drained' | 'oneWayRequests'>>;

/** The listener that other nodes connect to. */
const NODE_LISTENER = 'ws';

/**
 * The number of connections that a listener accepts beyond `connectionsMax`. It lets other nodes connect and
 * identify themselves even when clients have reached the limit.
 */
const CONNECTIONS_EXTRA = 100 + PROBATION_SOCKETS_MAX;

const PROBATION_MS_MIN = 2000;

const FINISH_CHECK_MS = 50;
const FINISH_MS_MAX = 2000;

const REJECTIONS: Partial<Record<ConnectionLimit, string>> = {
  loginTimeoutMs: 'A connection was closed: the client did not authenticate',
  bytesBeforeLoginMax: 'A connection was closed: the client did not authenticate',
  requestBytesMax: 'A request was rejected: it is larger than limits.requestBytesMax',
};

const LIMITS = {
  ...MESSAGE_LIMITS,
  requestBytesMax: 100 * 2 ** 20,
  connectionBuffersBytesMax: 256 * 2 ** 20,
  connectionsMax: 10_000,
  connectionsPerAddressMax: 1_000_000,
  connectionRateMax: 1_000_000,
  connectionRatePerAddressMax: 1_000_000,
  connectionsPerPrincipalMax: 1_000_000,
  connectionRatePerPrincipalMax: 1_000_000,
  loginTimeoutMs: 10_000,
  bytesBeforeLoginMax: 2 ** 20,
  inFlightRequestsMax: 64,
  // This limit bounds how far one producer connection can get ahead of replication. It is small enough that
  // followers catch up quickly and stay in the ISR.
  inFlightBytesMax: 16 * 2 ** 20,
  bufferedBytesMax: 16 * 2 ** 20,
};

/**
 * An RPC server with any number of listeners and encodings. Each connection's requests start in arrival
 * order. The ApiVersions response is derived from the routes, so it always matches the APIs that are served.
 */
export class RpcServer {
  readonly #options: RpcServerOptions;
  readonly #limits: typeof LIMITS;
  readonly #routes: readonly Route[];
  readonly #protocolVersion: number;
  readonly #connections = new Set<Load>();
  readonly #listeners: Listener[] = [];
  readonly #names = new Set<string>();
  readonly #scheduler: FairScheduler;
  readonly #load: ClientLoad;
  readonly #callerLogger: Logger;
  readonly #limiter = new ConnectionLimiter();
  readonly #endUsers: EndUserPool | undefined;
  readonly #gates = new Map<string, ConnectionGate>();
  readonly #refusalLines = new LogRateLimiter();
  #nextConnectionId = 1;

  constructor(options: RpcServerOptions) {
    this.#options = options;
    this.#limits = { ...LIMITS, ...options.limits };
    this.#callerLogger = boundedLogger(options.logger, options.clock);
    this.#scheduler = new FairScheduler(options.timers);
    this.#load = new ClientLoad(this.#limits.connectionBuffersBytesMax);
    const { catalogueVersion = PROTOCOL_VERSION, endUsers: rules, clock, timers } = options;
    const connectionsMax = () => this.#connectionLimits('').connectionsMax;
    this.#endUsers = rules && new EndUserPool({ rules, clock, timers, connectionsMax });
    this.#protocolVersion = catalogueVersion;
    this.#routes = [...options.routes].filter(({ api }) => api.since <= catalogueVersion);
    options.meter?.onScrape((sample) => this.#sample(sample));
    const keys = new Set([ApiVersions.key]);
    for (const { api } of this.#routes) {
      if (keys.has(api.key)) throw new Error(`two handlers for ${api.name}`);
      keys.add(api.key);
    }
  }

  get connectionCount(): number {
    return this.#connections.size;
  }

  /** Opens a listener. It may be called more than once. */
  async listen(options: RpcListenOptions): Promise<Listener> {
    const { name = NODE_LISTENER, wire = msgpackWire, network = this.#options.network, ...address } = options;
    const { isPeer: isPeerId, mustPeersAuthenticate, isMember = () => true, proxy, nodeId } = this.#options;
    const peers =
      isPeerId && wire === msgpackWire && name === NODE_LISTENER
        ? { isPeerId, isMember, mustAuthenticate: mustPeersAuthenticate === true }
        : undefined;
    const metrics = new RpcMetrics(this.#options.meter ?? silentMeter, name);
    // Only WebSocket listeners briefly keep a socket that exceeds a connection limit, in case it is another
    // node or a health check. Neither uses a Kafka listener, and Kafka's protocol cannot report why a
    // connection is refused, so there the socket is closed immediately.
    const gate = this.#gateOf(metrics, wire === msgpackWire);
    this.#names.add(name);
    this.#gates.set(name, gate);
    const connectionsMax = () => this.#connectionLimits('').connectionsMax + CONNECTIONS_EXTRA;
    const listenerState = { name, wire, routes: this.#routesOn(wire), peers, metrics, gate };
    const listener = await network.listen({
      ...address,
      ...gated(gate, this.#scheduler, address.onHttp),
      name,
      messageBytesMax: this.#limits.requestBytesMax,
      get connectionsMax() {
        return connectionsMax();
      },
      onRefused: (reason) => metrics.refused(reason),
      onConnection: (connection) => {
        const { askedNodeId } = connection;
        const slot = gate.slotOf(connection.proxy ?? connection.remote);
        slot?.adopt(() => connection.close('there are too many connections'));
        if (proxy && askedNodeId !== undefined && askedNodeId !== nodeId)
          return this.#proxy(connection, listenerState, slot, (caller) => proxy(caller, askedNodeId, name));
        const isSuspect = peers && connection.isRelayed && mustPeersAuthenticate === 'ifRelayed';
        const state = isSuspect
          ? { ...listenerState, peers: { ...peers, mustAuthenticate: true } }
          : listenerState;
        return this.#serve(connection, state, slot);
      },
    });
    this.#listeners.push(listener);
    return listener;
  }

  /** Opens an HTTP-only listener, with the same connection limits and the inter-node TLS settings. */
  async listenForHttp({ name, host, port, onHttp, isPlain }: HttpListenOptions): Promise<Listener> {
    const gate = this.#gateOf(new RpcMetrics(this.#options.meter ?? silentMeter, name), true);
    const listener = await this.#options.network.listen({
      ...gated(gate, this.#scheduler, onHttp),
      // Disable TLS by using a name that no configured listener can have. TLS settings are looked up by
      // listener name, so none are found.
      ...(isPlain && { name: 'plain-http' }),
      host,
      port,
      messageBytesMax: 1,
      connectionsMax: this.#limits.connectionsMax,
      onConnection: (connection) => {
        connection.close('this listener serves only HTTP');
        return { onMessage: () => {}, onClose: () => {} };
      },
    });
    this.#listeners.push(listener);
    return listener;
  }

  /** Counts an HTTP stream as a connection of its principal until it closes. Returns the exceeded limit, if any. */
  countConnection(
    caller: Pick<Caller, 'principal' | 'remote' | 'listener' | 'onClose' | 'close'>,
  ): ConnectionLimit | EndUserConnectionLimit | undefined {
    const { principal, remote } = caller;
    const exceeded = this.#limiter.identified(
      principal,
      this.#connectionLimits(remote),
      this.#options.clock.monotonicMs(),
    );
    caller.onClose(() => this.#limiter.left(principal));
    if (exceeded) return exceeded;
    const pool = this.#endUsers;
    const user = pool?.rules.userOf(caller);
    if (pool && user !== undefined) {
      const counted = pool.connect(user, (reason) => caller.close(reason));
      if (typeof counted === 'string') {
        pool.rules.limiter.report(user, counted);
        return counted;
      }
      caller.onClose(counted);
    }
    const slot = this.#gates.get(caller.listener)?.slotOf(remote);
    slot?.setEstablished(true);
    caller.onClose(() => slot?.setEstablished(false));
    return undefined;
  }

  #gateOf(metrics: RpcMetrics, hasProbation: boolean): ConnectionGate {
    const { clock, timers, peerHandshakeMs = 0, trustedProxies, endUsers } = this.#options;
    return new ConnectionGate({
      clock,
      timers,
      limiter: this.#limiter,
      limitsOf: (remote) => this.#connectionLimits(remote),
      isProxy: (remote) => trustedProxies?.has(addressOf(remote)) ?? false,
      makesRoom: () => endUsers?.exist() ?? false,
      probationMs: hasProbation ? Math.max(PROBATION_MS_MIN, peerHandshakeMs) : 0,
      onRefused: (limit, remote) => this.#report(limit, remote, metrics),
    });
  }

  /**
   * Serves requests on a connection. `socketSlot` is set if the socket was counted against the connection
   * limits when it was accepted. Otherwise, as for a proxied client, this method counts the connection.
   */
  #serve(
    connection: Connection,
    listenerState: ListenerState,
    socketSlot: Slot | undefined,
  ): ConnectionHandlers {
    const { name, metrics } = listenerState;
    const { remote } = connection;
    metrics.opened.add();
    const slot = socketSlot ?? enter(listenerState.gate, connection);
    slot.carry(remote);
    const { clock, timers, requiresAuthentication } = this.#options;
    const mustAuthenticate = requiresAuthentication?.(name) ?? false;
    const sizes = this.#sizesOf(connection, mustAuthenticate, metrics);
    const rpc = new RpcConnection({
      id: this.#nextConnectionId++,
      connection,
      listener: name,
      wire: listenerState.wire,
      routes: listenerState.routes,
      catalogueVersion: this.#protocolVersion,
      peers: listenerState.peers,
      slot,
      sizes,
      guard: (onChange) => this.#guardOf({ connection, slot, sizes, onChange }, metrics),
      onRefused: (limit) => this.#report(limit, remote, metrics),
      onIdentified: (principal, before) => {
        this.#limiter.left(before);
        return this.#limiter.identified(principal, this.#connectionLimits(remote), clock.monotonicMs());
      },
      limits: this.#limits,
      metrics,
      logger: this.#callerLogger,
      scheduler: this.#scheduler,
      load: this.#load,
      takeOver: (original) => {
        const ofClient = { ...listenerState, name: original.listener, peers: undefined };
        const isNetworkTrusted = this.#options.trustedProxies !== undefined;
        return this.#serve(originalOf(connection, original, isNetworkTrusted), ofClient, undefined);
      },
      onClose: () => {
        this.#connections.delete(rpc);
        slot.release();
        this.#limiter.left(rpc.principal);
      },
    });
    this.#connections.add(rpc);
    const shown = this.#certifiedPrincipal(connection);
    if (shown) {
      rpc.identify(shown);
      this.#options.onCertified?.(rpc);
    } else if (mustAuthenticate) timers.set(this.#limits.loginTimeoutMs, () => rpc.closeIfUnauthenticated());
    return rpc.handlers;
  }

  /** Proxies a connection to another node, with the same accounting and limits as a local one. */
  #proxy(
    connection: Connection,
    { name, metrics, gate }: ListenerState,
    socketSlot: Slot | undefined,
    proxy: (caller: Connection) => ConnectionHandlers,
  ): ConnectionHandlers {
    metrics.opened.add();
    const load = {
      listener: name,
      waitingRequests: 0,
      inFlightRequests: 0,
      get bufferedBytes() {
        return connection.bufferedBytes;
      },
    };
    this.#connections.add(load);
    const slot = socketSlot ?? enter(gate, connection);
    slot.carry(connection.remote);
    if (slot.exceeded) {
      slot.reportRefusal();
      connection.close(`exceeded the server's ${slot.exceeded}`);
    }
    const certified = this.#certifiedPrincipal(connection);
    const mustAuthenticate = this.#options.requiresAuthentication?.(name) === true && !certified;
    const sizes = this.#sizesOf(connection, mustAuthenticate, metrics);
    const guard = (onChange: () => void) => {
      const created = this.#guardOf(
        { connection, slot, sizes, onChange, proxiedTo: connection.askedNodeId },
        metrics,
      );
      if (certified) created?.identify(certified);
      return created;
    };
    const principalIn = this.#options.endUsers?.principalIn;
    const handlers = slot.exceeded
      ? undefined
      : limitedProxy(connection, { sizes, guard, principalIn }, proxy);
    return {
      onMessage: (parts) => handlers?.onMessage(parts),
      onDrain: () => handlers?.onDrain?.(),
      onHangUp: () => handlers?.onHangUp?.(),
      onClose: (reason) => {
        this.#connections.delete(load);
        slot.release();
        handlers?.onClose(reason);
      },
    };
  }

  #guardOf(
    options: Omit<EndUserGuardOptions, 'pool' | 'onRefused'>,
    metrics: RpcMetrics,
  ): EndUserGuard | undefined {
    const pool = this.#endUsers;
    return pool && new EndUserGuard({ ...options, pool, onRefused: (limit) => metrics.refused(limit) });
  }

  #certifiedPrincipal({ tls }: Connection): Principal | undefined {
    return tls?.subject === undefined ? undefined : this.#options.principalOf?.(tls.subject);
  }

  #sizesOf(connection: Connection, mustAuthenticate: boolean, metrics: RpcMetrics): RequestSizes {
    const onExceeded = (limit: ConnectionLimit) => this.#report(limit, connection.remote, metrics);
    return new RequestSizes({ connection, limits: this.#limits, mustAuthenticate, onExceeded });
  }

  /**
   * Waits, for a limited time, while closed connections have requests left or requests with `acks=0` keep running.
   * Their clients would not learn of a failure, so a graceful shutdown calls this before it gives up its partitions.
   */
  async finishOneWayRequests(): Promise<void> {
    for (let waitedMs = 0, before = 0; waitedMs < FINISH_MS_MAX; waitedMs += FINISH_CHECK_MS) {
      const connections = [...this.#connections];
      const finished = connections.reduce((sum, { oneWayRequests = 0 }) => sum + oneWayRequests, 0);
      if (finished === before && !connections.some(({ drained }) => drained)) return;
      before = finished;
      await sleep(this.#options.timers, FINISH_CHECK_MS);
    }
  }

  /** Stops accepting and closes every connection. */
  async close(): Promise<void> {
    await Promise.all(this.#listeners.splice(0).map((listener) => listener.close()));
  }

  #connectionLimits(remote: string): ConnectionLimits {
    return { ...this.#limits, ...this.#options.connectionLimits?.(addressOf(remote)) };
  }

  #report(limit: ConnectionLimit, remote: string, metrics: RpcMetrics): void {
    metrics.refused(limit);
    const suppressed = this.#refusalLines.admit(limit, this.#options.clock.monotonicMs());
    if (suppressed === undefined) return;
    const fields = {
      remote,
      [limit]: this.#connectionLimits(remote)[limit],
      ...(suppressed > 0 && { suppressed }),
    };
    this.#options.logger.warn(fields, REJECTIONS[limit] ?? 'A connection was refused: too many connections');
  }

  #sample(sample: Sample): void {
    for (const listener of this.#names) {
      const load = { connections: 0, waiting: 0, inFlight: 0, bufferedBytes: 0 };
      for (const connection of this.#connections) {
        if (connection.listener !== listener) continue;
        load.connections++;
        load.waiting += connection.waitingRequests;
        load.inFlight += connection.inFlightRequests;
        load.bufferedBytes += connection.bufferedBytes;
      }
      sample(TRANSPORT_METRICS.connections, load.connections, listener);
      sample(TRANSPORT_METRICS.waiting, load.waiting, listener);
      sample(TRANSPORT_METRICS.inFlight, load.inFlight, listener);
      sample(TRANSPORT_METRICS.buffered, load.bufferedBytes, listener);
    }
  }

  #routesOn(wire: Wire): ReadonlyMap<number, Route> {
    const served = this.#routes.filter(({ api }) => wire.servedVersions(api) !== undefined);
    const hello = route(
      ApiVersions,
      ({ catalogueVersion, clientSoftwareName, ...expected }, from): ApiVersionsResponse => {
        const { caller } = from;
        // Stale metadata can lead a client to an address that another node has taken over (KIP-1242).
        const clusterId = this.#options.clusterId?.() ?? expected.clusterId;
        if (expected.clusterId && (expected.clusterId !== clusterId || expected.nodeId !== nodeId)) {
          this.#callerLogger.info(
            { remote: caller.remote },
            'A client expected another node or cluster at this address',
          );
          return { ...response, errorCode: ERROR_CODE.REBOOTSTRAP_REQUIRED };
        }
        if (clientSoftwareName) caller.namesSoftware = true;
        const isConnector = clientSoftwareName === CONNECTOR_SOFTWARE_NAME;
        if (isConnector || clientSoftwareName === CLIENT_SOFTWARE_NAME) caller.declareClient(isConnector);
        caller.negotiateVersion(catalogueVersion);
        const successorId = this.#options.successorId?.(from) ?? null;
        return {
          clusterId: this.#options.clusterId ? (this.#options.clusterId() ?? '') : null,
          successorId,
          ...response,
        };
      },
    );
    const all = [...served, hello];
    const { features, nodeId } = this.#options;
    const response = { ...features, ...apiVersions(wire, all, this.#protocolVersion, nodeId) };
    return new Map(all.map((each) => [each.api.key, each]));
  }
}

function apiVersions(
  wire: Wire,
  routes: readonly Route[],
  catalogueVersion: number,
  nodeId = -1,
): ApiVersionsResponse {
  const apiKeys = routes
    .flatMap(({ api }) => {
      const range = wire.advertisedVersions(api);
      return range ? [{ apiKey: api.key, minVersion: range[0], maxVersion: range[1] }] : [];
    })
    .sort((left, right) => left.apiKey - right.apiKey);
  return { errorCode: ERROR_CODE.NONE, apiKeys, throttleTimeMs: 0, catalogueVersion, nodeId };
}

const enter = (gate: ConnectionGate, connection: Connection): Slot =>
  gate.enter(connection.remote, () => connection.close('there are too many connections'));

/** Returns listener options that apply the connection limits to sockets and HTTP requests. */
function gated(
  gate: ConnectionGate,
  scheduler: FairScheduler,
  onHttp: ListenOptions['onHttp'],
): Pick<ListenOptions, 'onSocket' | 'onHttp'> {
  return {
    onSocket: ({ remote, destroy, onClose }) => {
      scheduler.onAccepted();
      onClose(gate.enter(remote, destroy).onSocketClosed);
    },
    ...(onHttp && {
      onHttp: (request) => serveHttp(request, gate.slotOf(request.proxy ?? request.remote), onHttp),
    }),
  };
}

async function serveHttp(
  request: HttpRequest,
  slot: Slot | undefined,
  onHttp: (request: HttpRequest) => Promise<HttpResponse>,
): Promise<HttpResponse> {
  if (slot) request.onClose?.(slot.carry(request.remote));
  const exceeded = slot?.exceeded;
  if (exceeded === undefined) return onHttp(request);
  // The socket exceeds a limit that all clients share. The request may be a health check, which must not fail
  // because of other clients, so serve it and then close the connection.
  if (exceeded === 'connectionsMax' || exceeded === 'connectionRateMax') {
    const response = await onHttp(request);
    return { ...response, headers: { ...response.headers, connection: 'close' } };
  }
  slot?.reportRefusal();
  const body = `this address exceeds the server's limits.${exceeded}\n`;
  return { status: 429, body, headers: { connection: 'close' } };
}
