import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { Endpoint, Voter } from '../../cluster/raft/types.ts';
import { asError } from '../../platform/as-error.ts';
import type {
  CloseReason,
  Connection,
  ConnectionHandlers,
  ConnectionStep,
  Dialer,
  Logger,
  Platform,
} from '../../platform/ports.ts';
import { addressText } from '../../platform/text/address.ts';
import type { Api, RequestOf, ResponseOf } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { Metadata } from '../../protocol/messages/metadata.ts';
import { ProbeNode } from '../../protocol/messages/probe-node.ts';
import { type OriginalCaller, ProxyConnection } from '../../protocol/messages/proxy-connection.ts';
import { RpcClient } from '../../transport/rpc/rpc-client.ts';
import { RpcError } from '../../transport/rpc/rpc-error.ts';
import type { ClientAuthenticator } from '../../transport/rpc/sasl-client.ts';
import type { NodeConfig } from '../config/config.ts';
import { addressOf } from '../membership/voter-addresses.ts';
import { type AddressSources, PeerAddresses } from './peer-addresses.ts';

/**
 * Each channel has its own connections, so that large or slow requests never delay urgent ones. `control`
 * carries small, latency-sensitive requests (votes, log entries, heartbeats), `fetch` carries follower
 * fetches, and `forward` carries client requests forwarded to the controller, which can be slow. `produce`
 * carries the records that a node writes itself, such as delayed records that are due. `subscriptions` carries the
 * reads for this node's subscribers, `http` the writes of the HTTP API, and `probe` the health probes.
 */
export type Channel = 'control' | 'fetch' | 'forward' | 'produce' | 'subscriptions' | 'http' | 'probe';

export interface ProbeFailure {
  readonly step: ConnectionStep;
  readonly message: string;
}

export interface PeersOptions {
  /** The client id that this node sends to other nodes, such as `node-3`. */
  readonly clientId: string;
  readonly catalogueVersion: number;
  /** `wss` if connections to other nodes use TLS. */
  readonly scheme: 'ws' | 'wss';
  /** Returns this node's SASL client for a peer, or undefined if no cluster secret is configured. */
  login(id: number): ClientAuthenticator | undefined;
  /** The voters that the configuration names. */
  readonly configured: readonly { readonly id: number; readonly host: string; readonly port: number }[];
  /** The current voters of the quorum. */
  voters(): readonly Voter[];
  readonly platform: Pick<Platform, 'network' | 'clock' | 'timers' | 'logger'>;
  readonly limits: Pick<NodeConfig['limits'], 'electionTimeoutMs' | 'fetchBytesMax' | 'requestBytesMax'>;
  image(): MetadataImage;
  /** The id of this node's cluster, once it is known. */
  readonly clusterId?: () => string | undefined;
  /**
   * Returns whether this node may connect to an address from the metadata log. If the data directory is a
   * copy, the address may belong to the original cluster.
   */
  mayDial(id: number, endpoint: Endpoint): boolean;
  /** Called when a peer's process is known to be dead, because its host refuses connections. */
  onDead(id: number): void;
}

interface Lost {
  readonly code: CloseReason['code'];
  readonly wasOpen: boolean;
}

const CONNECT_TIMEOUT_MS_MIN = 1000;
/**
 * Connections on behalf of clients are opened on demand, also while the other node is overloaded and has a queue of
 * sockets to accept. An attempt that gave up early would only rejoin that queue at its end.
 */
const ON_DEMAND_CONNECT_TIMEOUT_MS_MIN = 5000;
const CONNECT_TIMEOUT_FACTOR_MAX = 8;
const PROBE_RETRY_MS = 50;
const PROBES_MAX = 10;

/** The connections from this node to the others, opened when first used. */
export class Peers {
  readonly #options: PeersOptions;
  readonly #logger: Logger;
  readonly #addresses: PeerAddresses;
  readonly #clients = new Map<string, RpcClient>();
  readonly #probing = new Set<number>();
  /** For each peer whose handshakes time out, the factor by which its connect timeout has grown. */
  readonly #timeoutFactors = new Map<number, number>();
  readonly #connectTimeoutMs: number;
  readonly #onDemandTimeoutMs: number;
  readonly #responseBytesMax: number;
  #closed = false;

  constructor(options: PeersOptions) {
    this.#options = options;
    this.#logger = options.platform.logger;
    this.#addresses = new PeerAddresses(addressSourcesOf(options));
    const { electionTimeoutMs, fetchBytesMax, requestBytesMax } = options.limits;
    // Connecting takes several round trips. Operators raise the election timeout on high-latency networks, so
    // the connect timeout follows it.
    this.#connectTimeoutMs = Math.max(CONNECT_TIMEOUT_MS_MIN, electionTimeoutMs);
    this.#onDemandTimeoutMs = Math.max(ON_DEMAND_CONNECT_TIMEOUT_MS_MIN, electionTimeoutMs);
    // A fetch response can exceed `fetchBytesMax`, because it always includes at least one whole batch. Leave
    // room for the largest batch that a producer can send, which is `requestBytesMax`.
    this.#responseBytesMax = 2 * fetchBytesMax + requestBytesMax;
  }

  /** Calls an API of another node. @throws KafkaError, RpcError */
  call<Request, Response>(
    channel: Channel,
    id: number,
    api: Api<Request, Response>,
    request: Request,
    timeoutMs: number,
    isAbandoned?: () => boolean,
  ): Promise<Response> {
    const url = this.#addresses.urlOf(id);
    if (this.#closed || url === undefined) {
      return Promise.reject(new KafkaError('BROKER_NOT_AVAILABLE', `node ${id} has no known address`));
    }
    return this.#client(channel, id, url).call(api, request, { timeoutMs, isAbandoned });
  }

  /** Moves on to a node's next known address, because the present one leads to a twin of that node. */
  skipAddress(id: number): void {
    const url = this.#addresses.urlOf(id);
    if (url !== undefined) this.#addresses.missed(id, url);
  }

  /** Sends a health probe. After a failure, the next one uses a new connection. */
  async probe(
    id: number,
    request: RequestOf<typeof ProbeNode>,
    timeoutMs: number,
  ): Promise<ResponseOf<typeof ProbeNode> | ProbeFailure> {
    const response = this.call('probe', id, ProbeNode, request, timeoutMs);
    const client = this.#clients.get(`probe ${id}`);
    try {
      return await response;
    } catch (error) {
      const { connected, step = 'connect' } = client ?? {};
      // A connection that is still being opened has its own timeouts.
      if (connected) this.#discard(`probe ${id}`);
      const isSlow = error instanceof RpcError && (error.reason ?? error).code === 'timeout';
      return {
        step: isSlow && step === 'authentication' ? 'response' : step,
        message: asError(error).message,
      };
    }
  }

  /**
   * Opens and closes a connection, and returns the error if the network prevents that. A failed lookup, and a node
   * that is busy or at its connection limit, do not count, because moving partitions would not help.
   */
  tryConnect(id: number, connectTimeoutMs: number): Promise<string | undefined> {
    const url = this.#addresses.urlOf(id);
    const { network } = this.#options.platform;
    if (this.#closed || url === undefined) return Promise.resolve(undefined);
    // Without TLS, only the TCP handshake can count as a failure, and the WebSocket handshake costs much more.
    if (url.startsWith('ws:') && network.tryTcp) return network.tryTcp(url, connectTimeoutMs);
    return new Promise((resolve) => {
      let step: ConnectionStep = 'connect';
      const connection = network.connect(
        url,
        { messageBytesMax: 1024, connectTimeoutMs },
        {
          onStep: (next) => {
            step = next;
          },
          onOpen: () => {
            resolve(undefined);
            connection.close();
          },
          onMessage: () => {},
          onClose: ({ code, message }) =>
            resolve(step === 'connect' || (step === 'TLS' && code === 'protocol') ? message : undefined),
        },
      );
    });
  }

  /**
   * Opens a connection to another node on behalf of a proxied client. Once the promise resolves, incoming
   * messages go to `handlers`.
   * @throws KafkaError, RpcError
   */
  async connectFor(id: number, original: OriginalCaller, handlers: ConnectionHandlers): Promise<Connection> {
    const url = this.#addresses.urlOf(id);
    if (this.#closed || url === undefined)
      throw new KafkaError('BROKER_NOT_AVAILABLE', `node ${id} has no known address`);
    let connection: Connection | undefined;
    let receiver: ConnectionHandlers | undefined;
    const { network } = this.#options.platform;
    const client = this.#open(id, url, this.#onDemandTimeoutMs, {
      expire: (to) => network.expire?.(to),
      connect: (to, options, ofClient) => {
        receiver = ofClient;
        connection = network.connect(to, options, {
          onMessage: (parts) => receiver?.onMessage(parts),
          onDrain: () => receiver?.onDrain?.(),
          onClose: (reason) => receiver?.onClose(reason),
        });
        return connection;
      },
    });
    try {
      await client.call(ProxyConnection, original, { timeoutMs: this.#onDemandTimeoutMs });
    } catch (error) {
      client.close();
      throw error;
    }
    if (!connection) throw new KafkaError('BROKER_NOT_AVAILABLE');
    receiver = handlers;
    return connection;
  }

  /** Opens a connection with another SASL client, and closes it again. @throws KafkaError, RpcError */
  async connectWith(id: number, login: ClientAuthenticator): Promise<void> {
    const url = this.#addresses.urlOf(id);
    if (this.#closed || url === undefined)
      throw new KafkaError('BROKER_NOT_AVAILABLE', `node ${id} has no known address`);
    const timeoutMs = this.#onDemandTimeoutMs;
    const client = this.#open(id, url, timeoutMs, this.#options.platform.network, { login });
    try {
      await client.call(Metadata, { topics: [], allowAutoTopicCreation: false }, { timeoutMs });
    } finally {
      client.close();
    }
  }

  /** Records the address that a peer announced for itself. */
  announced(id: number, at: Endpoint): void {
    this.#addresses.announced(id, this.#urlOf(at));
  }

  /** Records the voter addresses that a peer reported. */
  reported(voters: readonly Voter[]): void {
    for (const { id, endpoint } of voters)
      if (endpoint && this.#options.mayDial(id, endpoint))
        this.#addresses.reported(id, this.#urlOf(endpoint));
  }

  close(): void {
    this.#closed = true;
    for (const client of this.#clients.values()) client.close();
    this.#clients.clear();
  }

  #urlOf(at: Endpoint): string {
    return urlIn(this.#options.scheme, at);
  }

  #client(channel: Channel, id: number, url: string): RpcClient {
    const key = `${channel} ${id}`;
    const existing = this.#clients.get(key);
    if (existing?.url === url) return existing;
    existing?.close();
    const grownMs = this.#connectTimeoutMs * (this.#timeoutFactors.get(id) ?? 1);
    const timeoutMs = Math.max(grownMs, channel === 'http' ? this.#onDemandTimeoutMs : 0);
    // Raft compares cluster ids itself, and reports a mismatch to the operator.
    const clusterId = channel === 'control' ? undefined : this.#options.clusterId;
    const client = this.#open(id, url, timeoutMs, this.#options.platform.network, { clusterId });
    this.#clients.set(key, client);
    return client;
  }

  #discard(key: string): void {
    this.#clients.get(key)?.close();
    this.#clients.delete(key);
  }

  /** Doubles the connect timeout of a peer that accepts connections, but is too busy to finish a handshake in time. */
  #allowMoreTime(id: number): void {
    const factor = Math.min(2 * (this.#timeoutFactors.get(id) ?? 1), CONNECT_TIMEOUT_FACTOR_MAX);
    this.#timeoutFactors.set(id, factor);
    for (const [key, { connected, pendingRequests }] of this.#clients)
      if (key.endsWith(` ${id}`) && !connected && pendingRequests === 0) this.#discard(key);
  }

  #open(
    id: number,
    url: string,
    connectTimeoutMs: number,
    dialer: Dialer,
    {
      login = this.#options.login(id),
      clusterId,
    }: { login?: ClientAuthenticator | undefined; clusterId?: PeersOptions['clusterId'] } = {},
  ): RpcClient {
    const { platform, clientId, catalogueVersion } = this.#options;
    const client: RpcClient = new RpcClient({
      dialer,
      clock: platform.clock,
      timers: platform.timers,
      url,
      clientId,
      catalogueVersion,
      connectTimeoutMs,
      responseBytesMax: this.#responseBytesMax,
      serverId: id,
      serverClusterId: clusterId,
      login,
      onOpen: () => this.#found(id, url),
      onClose: (reason, wasOpen) => {
        const isAccepted = client.step !== 'lookup' && client.step !== 'connect';
        if (!wasOpen && isAccepted && reason.code === 'timeout') this.#allowMoreTime(id);
        this.#lost(id, url, reason, wasOpen);
      },
    });
    return client;
  }

  #found(id: number, url: string): void {
    this.#timeoutFactors.delete(id);
    if (this.#addresses.found(id, url))
      this.#logger.info({ peerId: id, url }, 'Reached a peer at a new address');
  }

  /**
   * Probes a peer after a lost connection. If its process has died, its host refuses the probe immediately,
   * so failover need not wait for a session timeout.
   */
  #lost(id: number, url: string, reason: CloseReason, wasOpen: boolean): void {
    if (this.#closed) return;
    const isCurrentAddress = this.#addresses.isCurrentAddress(id, url);
    if (!wasOpen) this.#addresses.missed(id, url);
    if (reason.code === 'refused') {
      if (isCurrentAddress) this.#options.onDead(id);
      return;
    }
    if (this.#probing.has(id)) return;
    this.#probing.add(id);
    this.#probe(id, url, { code: reason.code, wasOpen }, 1);
  }

  #probe(id: number, url: string, lost: Lost, attempt: number): void {
    const { network, timers } = this.#options.platform;
    const connection = network.connect(
      url,
      { messageBytesMax: 1024, connectTimeoutMs: this.#connectTimeoutMs },
      {
        onOpen: () => connection.close(),
        onMessage: () => {},
        onClose: ({ code: outcome }) => {
          // Only a refused connection shows that the peer is dead. A process that is exiting may still accept
          // the probe and then reset it, so probe again after a reset.
          if (outcome === 'reset' && attempt < PROBES_MAX && !this.#closed) {
            timers.set(PROBE_RETRY_MS, () => this.#probe(id, url, lost, attempt + 1));
            return;
          }
          this.#probing.delete(id);
          const fields = { peerId: id, reason: lost.code, probe: outcome };
          // Connections to a peer that has not started yet fail again and again, so they are logged at
          // `debug`.
          if (lost.wasOpen) this.#logger.info(fields, 'Lost the connection to a peer');
          else this.#logger.debug(fields, 'No connection to a peer');
          if (outcome === 'refused' && !this.#closed && this.#addresses.isCurrentAddress(id, url))
            this.#options.onDead(id);
        },
      },
    );
  }
}

const urlIn = (scheme: string, { host, port }: Endpoint): string => `${scheme}://${addressText(host, port)}`;

function addressSourcesOf({ configured, voters, image, mayDial, scheme }: PeersOptions): AddressSources {
  const urlOf = (at: Endpoint) => urlIn(scheme, at);
  const storedUrl = (id: number, at: Endpoint | undefined) => (at && mayDial(id, at) ? urlOf(at) : undefined);
  const urls = new Map(configured.map((voter) => [voter.id, urlOf(voter)]));
  return {
    configured: (id) => urls.get(id),
    voting: (id) => storedUrl(id, voters().find((voter) => voter.id === id)?.endpoint),
    registered: (id) => storedUrl(id, addressOf(image(), id)),
  };
}
