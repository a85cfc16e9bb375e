import { isLoopback } from '../platform/address.ts';
import { LineLimit } from '../platform/line-limit.ts';
import type {
  Acceptor,
  Clock,
  Connection,
  ConnectionHandlers,
  Listener,
  ListenOptions,
  Logger,
  Meter,
  Sample,
  Timers,
} from '../platform/ports.ts';
import { silentMeter } from '../platform/silent-meter.ts';
import { CATALOGUE_VERSION } from '../protocol/catalogue-version.ts';
import { ERROR_CODE } from '../protocol/errors.ts';
import { ApiVersions, type ApiVersionsResponse } from '../protocol/messages/api-versions.ts';
import type { OriginalCaller } from '../protocol/messages/proxy-connection.ts';
import type { Principal } from '../security/principal.ts';
import {
  addressOf,
  type ConnectionLimit,
  ConnectionLimiter,
  type ConnectionLimits,
} from './connection-limiter.ts';
import { TRANSPORT_METRICS } from './metrics.ts';
import { msgpackWire } from './msgpack-wire.ts';
import { RpcConnection, type RpcLimits } from './rpc-connection.ts';
import { RpcEvents } from './rpc-events.ts';
import { type Route, route } from './rpc-route.ts';
import { Turns } from './turns.ts';
import type { Wire } from './wire.ts';

export interface RpcServerOptions {
  /** The id of this node, which every caller is told. */
  readonly nodeId?: number;
  /** The network to listen on, unless `listen` is given another. */
  readonly network: Acceptor;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  /** Routes of APIs that are newer than `catalogueVersion` are not served. */
  readonly routes: Iterable<Route>;
  /** The version of the catalogue to speak; the newest by default. */
  readonly catalogueVersion?: number;
  /** The levels of Kafka's features, which `ApiVersions` tells of. */
  readonly features?: Partial<ApiVersionsResponse>;
  readonly limits?: Partial<RpcLimits & ConnectionLimits & { readonly requestBytesMax: number }>;
  /** Limits that may change while the server runs; they go before `limits`. */
  readonly connectionLimits?: (address: string) => Partial<ConnectionLimits>;
  /** Tells by client id who is let in beyond these limits: clients must not keep the nodes apart. */
  readonly isPeer?: (clientId: string | null) => boolean;
  /** Finds out who shows a certificate of this name. */
  readonly principalOf?: (subject: string) => Principal | undefined;
  /** Returns whether the callers of a listener have to prove who they are. */
  readonly isLoginRequired?: (listener: string) => boolean;
  /** Connects a caller with the node that it asks for. Unset, callers are served here whomever they ask for. */
  readonly passOn?: (connection: Connection, nodeId: number, listener: string) => ConnectionHandlers;
}

export interface RpcListenOptions extends Pick<ListenOptions, 'host' | 'port' | 'onHttp' | 'pagesAt'> {
  /** The name of the listener, which its callers and metrics have; `ws` by default. */
  readonly name?: string;
  /** The encoding that is spoken there; our own by default. */
  readonly wire?: Wire;
  readonly network?: Acceptor;
}

/** The things that the connections of one listener have in common. */
interface Accepting {
  readonly name: string;
  readonly wire: Wire;
  readonly routes: ReadonlyMap<number, Route>;
  readonly isPeer: RpcServerOptions['isPeer'];
  readonly events: RpcEvents;
}

/** The load that one connection puts on the server. */
type Load = Pick<RpcConnection, 'listener' | 'waitingRequests' | 'inFlightRequests' | 'bufferedBytes'>;

/** Connections beyond `connectionsMax`, for peers and for callers that have not said yet who they are. */
const PEER_CONNECTIONS_EXTRA = 100;

/** The time that a caller beyond a limit has to say that it is a peer. */
const EXCESS_SILENCE_MS = 2000;

const LIMITS = {
  requestBytesMax: 64 * 2 ** 20,
  connectionsMax: 10_000,
  connectionsPerAddressMax: 1_000_000,
  connectionRateMax: 1_000_000,
  connectionRatePerAddressMax: 1_000_000,
  connectionsPerPrincipalMax: 1_000_000,
  connectionRatePerPrincipalMax: 1_000_000,
  loginTimeoutMs: 10_000,
  bytesBeforeLoginMax: 2 ** 20,
  inFlightRequestsMax: 64,
  // The followers copy what one producer has under way in a moment, so that they stay in sync.
  inFlightBytesMax: 16 * 2 ** 20,
  bufferedBytesMax: 16 * 2 ** 20,
};

/**
 * Serves APIs to many connections, on any number of listeners and wires. The requests of one connection are
 * started in the order in which they came. The answer to `ApiVersions` is made from the routes alone, so it
 * always agrees with what a wire serves.
 */
export class RpcServer {
  readonly #options: RpcServerOptions;
  readonly #limits: typeof LIMITS;
  readonly #routes: readonly Route[];
  readonly #catalogueVersion: number;
  readonly #connections = new Set<Load>();
  readonly #listeners: Listener[] = [];
  readonly #names = new Set<string>();
  readonly #turns: Turns;
  readonly #limiter = new ConnectionLimiter();
  readonly #refusalLines = new LineLimit();
  #nextConnectionId = 1;

  constructor(options: RpcServerOptions) {
    this.#options = options;
    this.#limits = { ...LIMITS, ...options.limits };
    this.#turns = new Turns(options.timers);
    const { catalogueVersion = CATALOGUE_VERSION } = options;
    this.#catalogueVersion = catalogueVersion;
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

  /** Starts accepting on one address; may be called for several. */
  async listen(options: RpcListenOptions): Promise<Listener> {
    const { name = 'ws', wire = msgpackWire, network = this.#options.network, ...address } = options;
    const routes = this.#routesOn(wire);
    const isPeer = wire === msgpackWire ? this.#options.isPeer : undefined;
    const events = new RpcEvents(this.#options.meter ?? silentMeter, name);
    this.#names.add(name);
    const connectionsMax = () =>
      this.#connectionLimits('').connectionsMax + (isPeer ? PEER_CONNECTIONS_EXTRA : 0);
    const accepting = { name, wire, routes, isPeer, events };
    const listener = await network.listen({
      ...{ ...address, name },
      messageBytesMax: this.#limits.requestBytesMax,
      get connectionsMax() {
        return connectionsMax();
      },
      onRefused: (reason) => events.refused(reason),
      onConnection: (connection) => {
        const { askedNodeId } = connection;
        const { passOn, nodeId } = this.#options;
        if (passOn && askedNodeId !== undefined && askedNodeId !== nodeId)
          return this.#passOn(connection, accepting, () => passOn(connection, askedNodeId, name));
        return this.#serve(connection, accepting);
      },
    });
    this.#listeners.push(listener);
    return listener;
  }

  #serve(connection: Connection, accepting: Accepting): ConnectionHandlers {
    const { name, isPeer, events } = accepting;
    events.opened.add();
    const exceeded = this.#exceededBy(connection, isPeer && name);
    const { clock, timers, isLoginRequired, principalOf } = this.#options;
    const limits = this.#connectionLimits(connection.remote);
    const mustLogIn = isLoginRequired?.(name) ?? false;
    const rpc = new RpcConnection({
      id: this.#nextConnectionId++,
      connection,
      listener: name,
      wire: accepting.wire,
      routes: accepting.routes,
      catalogueVersion: this.#catalogueVersion,
      isPeer,
      exceeded,
      bytesBeforeLoginMax: mustLogIn ? limits.bytesBeforeLoginMax : undefined,
      onRefused: (limit) => this.#report(limit, connection, events),
      onIdentified: (principal, before) => {
        this.#limiter.left(before);
        return this.#limiter.identified(
          principal,
          this.#connectionLimits(connection.remote),
          clock.monotonicMs(),
        );
      },
      limits: this.#limits,
      events,
      logger: this.#options.logger,
      turns: this.#turns,
      takeOver: (original) =>
        this.#serve(originalOf(connection, original), { ...accepting, name: original.listener }),
      onClose: () => {
        this.#connections.delete(rpc);
        this.#limiter.closed(connection.remote);
        this.#limiter.left(rpc.principal);
      },
    });
    this.#connections.add(rpc);
    const subject = connection.tls?.subject;
    const shown = subject === undefined ? undefined : principalOf?.(subject);
    if (shown) rpc.identify(shown);
    else if (mustLogIn) timers.set(limits.loginTimeoutMs, () => rpc.refuseIfUnknown());
    if (exceeded && !isPeer) rpc.refuseIfSilent();
    else if (exceeded) timers.set(EXCESS_SILENCE_MS, () => rpc.refuseIfSilent());
    return rpc.handlers;
  }

  /** Counts a connection that goes on to another node like those that end here. */
  #passOn(
    connection: Connection,
    { name, isPeer, events }: Accepting,
    passOn: () => ConnectionHandlers,
  ): ConnectionHandlers {
    events.opened.add();
    const passed = {
      ...{ listener: name, waitingRequests: 0, inFlightRequests: 0 },
      get bufferedBytes() {
        return connection.bufferedBytes;
      },
    };
    this.#connections.add(passed);
    const exceeded = this.#exceededBy(connection, isPeer && name);
    if (exceeded) {
      this.#report(exceeded, connection, events);
      connection.close('there are too many connections');
    }
    const handlers = exceeded ? undefined : passOn();
    return {
      onMessage: (parts) => handlers?.onMessage(parts),
      onDrain: () => handlers?.onDrain?.(),
      onClose: (reason) => {
        this.#connections.delete(passed);
        this.#limiter.closed(connection.remote);
        handlers?.onClose(reason);
      },
    };
  }

  /** Stops accepting and closes every connection. */
  async close(): Promise<void> {
    await Promise.all(this.#listeners.splice(0).map((listener) => listener.close()));
  }

  #connectionLimits(remote: string): ConnectionLimits {
    return { ...this.#limits, ...this.#options.connectionLimits?.(addressOf(remote)) };
  }

  /** Returns the limit that a new connection is beyond. Without room for peers, the network itself counts. */
  #exceededBy({ remote }: Connection, listener: string | undefined): ConnectionLimit | undefined {
    const limits = this.#connectionLimits(remote);
    const exceeded = this.#limiter.opened(remote, limits, this.#options.clock.monotonicMs());
    return listener !== undefined && this.#isFull(listener, limits) ? 'connectionsMax' : exceeded;
  }

  #report(limit: ConnectionLimit, { remote }: Connection, events: RpcEvents): void {
    events.refused(limit);
    const suppressed = this.#refusalLines.admit(limit, this.#options.clock.monotonicMs());
    if (suppressed === undefined) return;
    const fields = {
      remote,
      [limit]: this.#connectionLimits(remote)[limit],
      ...(suppressed > 0 && { suppressed }),
    };
    const isStranger = limit === 'loginTimeoutMs' || limit === 'bytesBeforeLoginMax';
    this.#options.logger.warn(
      fields,
      isStranger
        ? 'A connection was closed: its caller has not logged in'
        : 'A connection was refused: there are too many',
    );
  }

  #isFull(name: string, { connectionsMax }: ConnectionLimits): boolean {
    if (this.#connections.size < connectionsMax) return false;
    return [...this.#connections].filter(({ listener }) => listener === name).length >= connectionsMax;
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
    const hello = route(ApiVersions, ({ catalogueVersion }, { caller }): ApiVersionsResponse => {
      caller.agreeOn(catalogueVersion);
      return answer;
    });
    const all = [...served, hello];
    const { features, nodeId } = this.#options;
    const answer = { ...features, ...apiVersions(wire, all, this.#catalogueVersion, nodeId) };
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

/** The connection of another node as that of the caller for whom it speaks. */
function originalOf(connection: Connection, { remote, isEncrypted, subject }: OriginalCaller): Connection {
  return {
    // A caller on that node's own machine has the address of the machine, as though it had come here itself.
    remote: isLoopback(remote.replace(/:\d+$/, '')) ? connection.remote : remote,
    // It is as safe as its worse half.
    tls: isEncrypted && connection.tls ? { subject: subject ?? undefined } : undefined,
    get bufferedBytes() {
      return connection.bufferedBytes;
    },
    send: (parts, onSent) => connection.send(parts, onSent),
    setReading: (reading) => connection.setReading(reading),
    close: (reason) => connection.close(reason),
  };
}
