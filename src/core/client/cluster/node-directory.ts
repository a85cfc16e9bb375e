/**
 * What a client knows about its cluster: the id, the nodes, and the addresses at which they can be reached. All parts
 * of the client share one directory, whatever sockets they open. It does no I/O. See docs/internals/connections.md.
 *
 * A *route* to a node is its advertised address, or a bootstrap address with `?node=N`, which proxies to that node.
 * `AddressHealth` has the states of each address.
 */

import type { Clock, ConnectionStep, Dialer, Logger, Random } from '../../platform/ports.ts';
import { addressOfNode, addressText, nodeIn, pointsTo } from '../../platform/text/address.ts';
import { backoffMs } from '../../platform/time/retry.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { MetadataResponse } from '../../protocol/messages/metadata.ts';
import { AddressHealth, NEVER } from './address-health.ts';

/** The default of Kafka's `socket.connection.setup.timeout.max.ms` (KIP-601). */
const CONNECT_TIMEOUT_MS_MAX = 30_000;
/** A verified address whose last failure is older than this counts as healthy again, unless `prefersVerified` is set. */
const FAILURE_MEMORY_MS = 60_000;
const RANK_UNTRIED_BOOTSTRAP = 1;
const RANK_UNTRIED = 2;
const RANK_FAILED = 3;

interface DirectoryRuntime {
  readonly clock: Clock;
  readonly random: Random;
  readonly warnings: Logger;
  readonly dialer?: Pick<Dialer, 'prefetch'>;
  readonly oneAddress?: boolean;
}

/** What a node says about its cluster. An id is absent if the node does not state it. */
export interface Identity {
  readonly clusterId?: string | null | undefined;
  /** Set if a planned switch redirects the client. */
  readonly successorId?: string | null | undefined;
}

/** A connection that is open or opening. */
export interface DirectoryLink {
  readonly url: string;
  /** True once its handshake has been recorded. */
  readonly isOpen: boolean;
  /** True if it is open, and its node has last reported a controller. */
  readonly isReady: boolean;
  /** True if it is open, and closing it would fail a request, or end a subscription or the locks of jobs. */
  readonly isInUse: boolean;
  /** Closes the connection, and fails its requests retriably. */
  reset(reason: string): void;
}

/** A cluster that has moved in a planned switch responds with the id and nodes of its successor, and with no topic. */
export const isRedirect = ({ controllerId, metadataOffset, brokers }: MetadataResponse): boolean =>
  metadataOffset === 0 && brokers.length > 0 && controllerId === -1;

const baseOf = (url: string): string => url.split('?')[0] as string;
const isProxied = (url: string): boolean => url.includes('?');

export class NodeDirectory {
  readonly bootstrap: readonly string[];
  readonly links = new Set<DirectoryLink>();
  clusterId: string | undefined;
  /** Grows when the cluster is restored or replaced, but not in a planned switch. Schema ids are then invalid. */
  generation = 0;
  /** Makes the client check its cluster, which may have been replaced while it was idle. Undefined once it is closed. */
  recheck: (() => void) | undefined;
  /** Called when the client closes, to end requests that use none of its connections. */
  readonly closeListeners = new Set<() => void>();
  /** True after a planned switch, while the bootstrap addresses serve nothing but the redirect. */
  isRedirected = false;
  /** Called when `clusterId` changes. Everything that was cached under the former id is then invalid. */
  onReplaced: ((clusterId: string, isSwitch: boolean) => void) | undefined;
  /** Called when a link has changed its state, with the cause of a failure. */
  onLinkChange: ((error?: Error) => void) | undefined;
  readonly #runtime: DirectoryRuntime;
  readonly #isPinned: boolean;
  readonly #health = new Map<string, AddressHealth>();
  /** The URL that each node advertises. */
  #advertised = new Map<number, string>();
  /** Caches `urlOf`. A new string for each request would be hashed by every lookup. */
  readonly #routes = new Map<number, string>();
  /** True if the first bootstrap address is a node's own, and not that of a load balancer. */
  #isBootstrapANode = false;
  #hasConnected = false;
  #hasWarnedOfProxy = false;

  /** With `pinnedId`, no other cluster is ever accepted. */
  constructor(bootstrap: readonly string[], runtime: DirectoryRuntime, pinnedId?: string) {
    this.bootstrap = bootstrap;
    this.#runtime = runtime;
    this.clusterId = pinnedId;
    this.#isPinned = pinnedId !== undefined;
  }

  get nodeIds(): number[] {
    return [...this.#advertised.keys()];
  }

  get isReady(): boolean {
    return [...this.links].some((link) => link.isReady);
  }

  /** Returns the route to a node: its advertised address, or a bootstrap address that proxies to it. */
  urlOf(nodeId: number): string | undefined {
    const cached = this.#routes.get(nodeId);
    if (cached) return cached;
    const direct = this.#advertised.get(nodeId);
    if (!direct) return undefined;
    const route = this.#routesTo(nodeId, direct).reduce((best, url) =>
      this.#of(url).bypassedAtMs < this.#of(best).bypassedAtMs ? url : best,
    );
    this.#routes.set(nodeId, route);
    return route;
  }

  /**
   * Returns the addresses for a request that any node can serve: healthy ones first, in random order, then failed
   * ones, oldest failure first. With `prefersVerified`, addresses that are known to work precede untried ones.
   */
  candidates(prefersVerified = true): string[] {
    const routes = this.nodeIds.map((id) => this.urlOf(id) as string);
    return this.#byHealth(
      this.isRedirected && routes.length > 0 ? routes : [...routes, ...this.bootstrap],
      prefersVerified,
    );
  }

  /** Like `candidates`, but without proxied routes. The live client picks its first connection from these. */
  entryPoints(): string[] {
    const direct = this.#mayGoDirect
      ? [...this.#advertised].filter(([id, url]) => !this.#isBypassed(id, url))
      : [];
    // After a planned switch, the bootstrap addresses only redirect. They are needed again if all of the successor's
    // nodes are unreachable. Otherwise the successor itself redirects the client after a switch back.
    const hasSuccessor = this.isRedirected && direct.some(([, url]) => !this.#of(url).outage);
    return this.#byHealth([...(hasSuccessor ? [] : this.bootstrap), ...direct.map(([, url]) => url)], true);
  }

  /** If `url` is a proxied route to a node whose advertised address the client would prefer, returns that address. */
  bypassedBy(url: string, nodeId: number): string | undefined {
    const direct = this.#advertised.get(nodeId);
    return direct && isProxied(url) && this.#routesTo(nodeId, direct)[0] === direct ? direct : undefined;
  }

  isBootstrap(url: string): boolean {
    return this.bootstrap.includes(baseOf(url));
  }

  /** Returns the time for one step of a handshake, which grows with consecutive timeouts and with a slow last handshake. */
  connectTimeoutMs(url: string, step: ConnectionStep, initialMs: number): number {
    const { outage, handshakeMs } = this.#of(url);
    // A busy node serves the sockets that it has accepted in turn, so waiting pays. TCP repeats an unanswered SYN
    // less and less often, so there a long attempt would delay the recovery from an outage.
    const limitMs =
      step === 'connect' ? Math.min(2 * initialMs, CONNECT_TIMEOUT_MS_MAX) : CONNECT_TIMEOUT_MS_MAX;
    const firstMs = Math.max(initialMs, Math.ceil(handshakeMs));
    return Math.max(initialMs, backoffMs((outage?.timeouts ?? 0) + 1, firstMs, limitMs));
  }

  /**
   * Checks the cluster at an address, and returns an error if it must not be used. Only a bootstrap address, or a
   * redirect from the current cluster, can change `clusterId`.
   */
  identify(url: string, { clusterId: ownId, successorId }: Identity): KafkaError | undefined {
    const known = this.clusterId;
    const found = successorId ?? ownId;
    if (!found)
      return known ? new KafkaError('BROKER_NOT_AVAILABLE', `${url} has not joined a cluster`) : undefined;
    const health = this.#of(url);
    const isBootstrap = this.isBootstrap(url);
    // A redirect counts only if it comes from the current cluster. An older node does not state its own id, so its
    // redirect counts if the user has configured its address, or if that address has led to the current cluster.
    const isSwitch =
      !!successorId && (ownId ? ownId === known : isBootstrap || health.identity === 'verified');
    const isOther = known !== undefined && found !== known;
    const mayChange = () => isSwitch || (isBootstrap && !this.#mayClusterStillRun(url));
    if (isOther && (this.#isPinned || !mayChange())) return this.#rejectCluster(url, found);
    if (health.identity === 'otherCluster') health.identity = 'unverified';
    if (successorId || isBootstrap) this.isRedirected = !!successorId;
    this.clusterId = found;
    this.#routes.clear();
    if (isOther) this.#replace(found, isSwitch);
    return undefined;
  }

  /** Checks the cluster of a Metadata response as `identify` does, and stores its nodes. `ownId` is from the handshake. */
  learn(url: string, response: MetadataResponse, ownId?: string | null): KafkaError | undefined {
    const { clusterId, brokers } = response;
    if (!clusterId) return undefined;
    const error = this.identify(
      url,
      isRedirect(response) ? { clusterId: ownId, successorId: clusterId } : { clusterId },
    );
    // A node that is starting lists no broker yet.
    if (error || brokers.length === 0) return error;
    // A node without a controller may be outdated, so it cannot remove a node or change its address.
    if (response.controllerId !== -1 || isRedirect(response)) this.#advertised = new Map();
    this.#routes.clear();
    for (const broker of brokers) this.add(broker);
    // An address that all nodes advertise is a load balancer.
    const same = brokers.filter(({ host, port }) => pointsTo(this.bootstrap[0] as string, host, port)).length;
    this.#isBootstrapANode ||= same > 0 && same < brokers.length;
    const direct = [...this.#advertised.values()];
    // Forget the health of nodes that are no longer listed, so that a fenced node returns with a clean record.
    for (const known of this.#health.keys())
      if (known !== url && !direct.includes(known) && !this.isBootstrap(known)) this.#health.delete(known);
    for (const each of new Set([...(this.#mayGoDirect ? direct : []), ...this.bootstrap]))
      this.#runtime.dialer?.prefetch?.(each);
    return undefined;
  }

  /** Adds a node unless it is known. The scheme and the path of its URL are those of the first bootstrap address. */
  add({
    nodeId,
    host,
    port,
  }: {
    readonly nodeId: number;
    readonly host: string;
    readonly port: number;
  }): void {
    if (!this.#advertised.has(nodeId))
      this.#advertised.set(
        nodeId,
        (this.bootstrap[0] as string).replace(/\/\/[^/]+/, `//${addressText(host, port)}`),
      );
  }

  noteSuccess(url: string): void {
    this.#of(url).failedAtMs = NEVER;
  }

  /** Records a failed request or a lost connection. Returns true if the address was healthy. */
  noteFailure(url: string): boolean {
    const health = this.#of(url);
    const wasHealthy = health.failedAtMs === NEVER;
    health.failedAtMs = this.#runtime.clock.monotonicMs();
    return wasHealthy;
  }

  /** Records a completed handshake. `nodeId` is -1 if the node is too old to state it. */
  noteOpen(url: string, nodeId: number, handshakeMs: number): void {
    const hadFailed = !!this.#of(url).outage;
    const health = new AddressHealth();
    health.identity = 'verified';
    health.handshakeMs = handshakeMs;
    this.#health.set(url, health);
    this.#hasConnected = true;
    this.#routes.clear();
    const direct = this.#advertised.get(nodeId);
    if (direct && this.#returnToAdvertised(direct, url, nodeId, hadFailed)) return;
    if (nodeId >= 0 && [...this.#advertised.values()].includes(url))
      this.noteWrongNode(url, `it belongs to node ${nodeId}`);
    else if (direct && isProxied(url) && !this.#runtime.oneAddress && !this.#hasWarnedOfProxy) {
      this.#hasWarnedOfProxy = true;
      const problem = this.#of(direct).outage?.problem || 'other nodes advertise it too';
      this.#runtime.warnings.warn(
        { nodeId },
        `The client connects through ${url}, because it cannot use the advertised address ${direct}: ${problem}. If that is intended, set oneAddress`,
      );
    }
  }

  /** Records that an address leads to another node than the one that advertises it. */
  noteWrongNode(url: string, problem: string): void {
    const health = this.#of(url);
    if (health.identity === 'verified') health.identity = 'unverified';
    this.noteUnreachable(url, problem);
  }

  /** Records a failed handshake, and may bypass the address. `timedOutAt` is the step that took too long, if one did. */
  noteUnreachable(url: string, problem: string, timedOutAt?: ConnectionStep): void {
    const health = this.#of(url);
    const nowMs = this.#runtime.clock.monotonicMs();
    const isNodeAtFault = health.noteUnreachable(nowMs, problem, timedOutAt);
    // Staying with the advertised address keeps a failover from causing any proxying.
    if (isNodeAtFault && !isProxied(url) && !this.#runtime.oneAddress) return;
    health.bypass(nowMs);
    this.#routes.clear();
  }

  /**
   * After a handshake at `url`, moves a node's traffic from proxies back to its advertised address `direct`. Returns
   * false if that address has neither just worked nor earned a second chance.
   */
  #returnToAdvertised(direct: string, url: string, nodeId: number, hadFailed: boolean): boolean {
    const nowMs = this.#runtime.clock.monotonicMs();
    const proxied = [...this.links].filter(
      (link) => nodeIn(link.url) === nodeId && this.bypassedBy(link.url, nodeId),
    );
    if (url !== direct) {
      // A proxied link that was already open shows that the node has been up.
      const isFirstContact = this.bypassedBy(url, nodeId) && !proxied.some((link) => link.isOpen);
      if (!isFirstContact || !this.#of(direct).grantSecondChance(nowMs, hadFailed)) return false;
    }
    // Closing a link that is in use would fail its requests, or end the locks of running jobs, so the proxy stays.
    if (proxied.some((link) => link.isInUse)) this.#of(direct).bypass(nowMs);
    else for (const link of proxied) link.reset(`returning to ${direct}`);
    return true;
  }

  /** The error is fatal only if the client has never connected, and every bootstrap address leads to another cluster. */
  #rejectCluster(url: string, found: string): KafkaError {
    const message = `${url} leads to the cluster ${found}, not ${this.clusterId}${this.#isPinned ? ' (clusterId)' : ''}`;
    this.#of(url).identity = 'otherCluster';
    this.noteUnreachable(url, message);
    const isMisconfigured =
      !this.#hasConnected && this.bootstrap.every((each) => this.#of(each).identity === 'otherCluster');
    return new KafkaError(isMisconfigured ? 'INCONSISTENT_CLUSTER_ID' : 'BROKER_NOT_AVAILABLE', message);
  }

  /** Forgets the nodes of the former cluster. Unless the change is a planned switch, it also closes every link. */
  #replace(clusterId: string, isSwitch: boolean): void {
    this.#advertised = new Map();
    // After a switch, the former cluster rejects new requests itself, and the responses in flight still count.
    if (!isSwitch) {
      this.generation++;
      this.#health.clear();
      for (const link of [...this.links]) link.reset('the cluster was replaced');
    }
    this.onReplaced?.(clusterId, isSwitch);
  }

  /** Returns the possible routes to a node, in the order of preference. */
  #routesTo(nodeId: number, direct: string): string[] {
    const proxied = this.bootstrap.map((url) => addressOfNode(url, nodeId));
    if (!this.#mayGoDirect) return proxied;
    // Neither a cluster that has moved nor a Kafka listener can proxy to this node.
    if (this.isRedirected || !direct.startsWith('ws')) return [direct];
    const isShared = [...this.#advertised].some(([id, url]) => url === direct && id !== nodeId);
    return this.#runtime.oneAddress || isShared ? [...proxied, direct] : [direct, ...proxied];
  }

  /** True if a node's advertised address has failed, and a link uses a proxied route instead. */
  #isBypassed(nodeId: number, direct: string): boolean {
    const route = this.urlOf(nodeId) as string;
    return (
      route !== direct &&
      this.#of(direct).bypassedAtMs > NEVER &&
      [...this.links].some(({ url }) => url === route)
    );
  }

  /**
   * True if the client may connect to advertised addresses. `oneAddress` forbids that behind a load balancer. If the one
   * address is that of a node, the other nodes stand in while it is down.
   */
  get #mayGoDirect(): boolean {
    return !this.#runtime.oneAddress || this.#isBootstrapANode;
  }

  /**
   * True if the current cluster may still be running, although the bootstrap address `url` leads to another. An operator
   * may point a load balancer at another cluster, but the address of a dead node can be reused by accident. The client
   * also stays while another bootstrap address serves its cluster, or it would alternate between the two.
   */
  #mayClusterStillRun(url: string): boolean {
    const base = baseOf(url);
    const direct = [...this.#advertised.values()];
    const isOfNode = !this.isRedirected && (this.#isBootstrapANode || direct.includes(base));
    return (
      (isOfNode && direct.some((each) => each !== base && !this.#of(each).outage)) ||
      [...this.links].some((link) => link.isReady && this.isBootstrap(link.url) && baseOf(link.url) !== base)
    );
  }

  /** Sorts addresses in the order that `candidates` describes, and removes duplicates. */
  #byHealth(urls: readonly string[], prefersVerified: boolean): string[] {
    const nowMs = this.#runtime.clock.monotonicMs();
    // Lower ranks come first. Addresses within a healthy rank are shuffled, which spreads clients over the nodes.
    const rank = (url: string): number => {
      const { failedAtMs, identity } = this.#of(url);
      const isVerified = identity === 'verified';
      const isFailureForgotten = !prefersVerified && isVerified && nowMs - failedAtMs > FAILURE_MEMORY_MS;
      if (failedAtMs !== NEVER && !isFailureForgotten) return RANK_FAILED + 1 / (1 + nowMs - failedAtMs);
      const untried = this.bootstrap.includes(url) ? RANK_UNTRIED_BOOTSTRAP : RANK_UNTRIED;
      return (prefersVerified && !isVerified ? untried : 0) + this.#runtime.random.float();
    };
    return [...new Set(urls)]
      .map((url) => ({ url, rank: rank(url) }))
      .sort((a, b) => a.rank - b.rank)
      .map(({ url }) => url);
  }

  #of(url: string): AddressHealth {
    let health = this.#health.get(url);
    if (!health) {
      health = new AddressHealth();
      this.#health.set(url, health);
    }
    return health;
  }
}
