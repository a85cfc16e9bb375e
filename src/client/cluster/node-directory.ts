/**
 * What a client knows about its cluster: the id, the nodes, and the addresses at which they can be reached. All parts
 * of the client share one directory, whatever sockets they open. It does no I/O. See docs/internals/connections.md.
 */

import type { Clock, ConnectionStep, Dialer, Logger, Random } from '../../platform/ports.ts';
import { addressOfNode, addressText, nodeIn, pointsTo } from '../../platform/text/address.ts';
import { backoffMs } from '../../platform/time/retry.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { MetadataResponse } from '../../protocol/messages/metadata.ts';

/** The default of Kafka's `socket.connection.setup.timeout.max.ms` (KIP-601). */
const CONNECT_TIMEOUT_MS_MAX = 30_000;
/** An address that has worked is bypassed only after failing for this long. A dead node is no longer listed by then. */
const BYPASS_AFTER_MS = 15_000;
/** A node that has failed gets another chance after this time. */
const FAILURE_MEMORY_MS = 60_000;
const RECENT_MS = 1_000;
const NEVER = Number.NEGATIVE_INFINITY;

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

class AddressHealth {
  /** The time of the last failure of any kind, unless a response has arrived since. */
  failedAtMs = NEVER;
  /** The time at which the address was last given up as a route to its node. */
  bypassedAtMs = NEVER;
  /** The time of the first of the consecutive attempts to connect that have failed. */
  downSinceMs: number | undefined;
  /** True if the last node that responded here was the expected one. */
  isProven = false;
  isForeign = false;
  isForgiven = false;
  timeouts = 0;
  /** The duration of the last handshake. */
  handshakeMs = 0;
  problem = '';
}

/** A cluster that has moved in a planned switch responds with the id and nodes of its successor, and with no topic. */
export const isRedirect = ({ controllerId, metadataOffset, brokers }: MetadataResponse): boolean =>
  metadataOffset === 0 && brokers.length > 0 && controllerId === -1;

const baseOf = (url: string): string => url.split('?')[0] as string;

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
  #hasWarned = false;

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
   * ones, oldest failure first. With `prefersProven`, addresses that are known to work precede untried ones.
   */
  candidates(prefersProven = true): string[] {
    const routes = this.nodeIds.map((id) => this.urlOf(id) as string);
    return this.#byHealth(
      this.isRedirected && routes.length > 0 ? routes : [...routes, ...this.bootstrap],
      prefersProven,
    );
  }

  /** Like `candidates`, but without proxied routes. */
  entryPoints(): string[] {
    const direct = this.#mayGoDirect
      ? [...this.#advertised].filter(([id, url]) => !this.#isBypassed(id, url))
      : [];
    // Only the successor can redirect the client back, unless it is gone.
    const hasSuccessor =
      this.isRedirected && direct.some(([, url]) => this.#of(url).downSinceMs === undefined);
    return this.#byHealth([...(hasSuccessor ? [] : this.bootstrap), ...direct.map(([, url]) => url)], true);
  }

  /** Returns the advertised address that `url` stands in for, if it is a route that the client did not choose freely. */
  bypassedBy(url: string, nodeId: number): string | undefined {
    const direct = this.#advertised.get(nodeId);
    return direct && url.includes('?') && this.#routesTo(nodeId, direct)[0] === direct ? direct : undefined;
  }

  isBootstrap(url: string): boolean {
    return this.bootstrap.includes(baseOf(url));
  }

  /** Returns the time for one step of a handshake, which grows with consecutive timeouts and with a slow last handshake. */
  connectTimeoutMs(url: string, step: ConnectionStep, initialMs: number): number {
    const { timeouts, handshakeMs } = this.#of(url);
    // A busy node serves the sockets that it has accepted in turn, so waiting pays. TCP repeats an unanswered SYN
    // less and less often, so there a long attempt would delay the recovery from an outage.
    const limitMs =
      step === 'connect' ? Math.min(2 * initialMs, CONNECT_TIMEOUT_MS_MAX) : CONNECT_TIMEOUT_MS_MAX;
    return Math.max(initialMs, backoffMs(timeouts + 1, Math.max(initialMs, Math.ceil(handshakeMs)), limitMs));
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
    const isBootstrap = this.isBootstrap(url);
    const isSwitch = !!successorId && (ownId ? ownId === known : isBootstrap || this.#of(url).isProven);
    const isOther = known !== undefined && found !== known;
    this.#of(url).isForeign =
      isOther && (this.#isPinned || !(isSwitch || (isBootstrap && !this.#isContradicted(url))));
    if (this.#of(url).isForeign) return this.#reject(url, found);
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
    // A node that returns after it was fenced starts with a clean record.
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
    const hadFailed = this.#of(url).downSinceMs !== undefined;
    const bypassed = this.bypassedBy(url, nodeId);
    const direct = this.#advertised.get(nodeId);
    const proxied = [...this.links].filter(
      (link) => nodeIn(link.url) === nodeId && this.bypassedBy(link.url, nodeId),
    );
    this.#hasConnected = true;
    this.#health.set(url, Object.assign(new AddressHealth(), { isProven: true, handshakeMs }));
    this.#routes.clear();
    if (
      url === direct ||
      (bypassed && !proxied.some((link) => link.isOpen) && this.#forgive(bypassed, hadFailed))
    ) {
      if (!proxied.some((link) => link.isInUse))
        for (const link of proxied) link.reset(`returning to ${direct}`);
      else if (direct) this.#of(direct).bypassedAtMs = this.#runtime.clock.monotonicMs();
    } else if (nodeId >= 0 && [...this.#advertised.values()].includes(url))
      this.noteWrongNode(url, `it belongs to node ${nodeId}`);
    else if (direct && url.includes('?') && !this.#runtime.oneAddress && !this.#hasWarned) {
      this.#hasWarned = true;
      const problem = this.#of(direct).problem || 'other nodes advertise it too';
      this.#runtime.warnings.warn(
        { nodeId },
        `The client connects through ${url}, because it cannot use the advertised address ${direct}: ${problem}. If that is intended, set oneAddress`,
      );
    }
  }

  /** Records that an address leads to another node than the one that advertises it. */
  noteWrongNode(url: string, problem: string): void {
    this.#of(url).isProven = false;
    this.noteUnreachable(url, problem);
  }

  /** Records a failed handshake. `timedOutAt` is the step that took too long, if one did. */
  noteUnreachable(url: string, problem: string, timedOutAt?: ConnectionStep): void {
    const health = this.#of(url);
    const nowMs = this.#runtime.clock.monotonicMs();
    health.problem = problem;
    health.downSinceMs ??= nowMs;
    health.timeouts = timedOutAt ? health.timeouts + 1 : 0;
    // A proxy does not help with a node that is dead or merely slow.
    const isNodesFault =
      health.isProven || (timedOutAt && timedOutAt !== 'connect' && timedOutAt !== 'lookup');
    if (
      isNodesFault &&
      !url.includes('?') &&
      !this.#runtime.oneAddress &&
      nowMs - health.downSinceMs < BYPASS_AFTER_MS
    )
      return;
    health.bypassedAtMs = nowMs;
    this.#routes.clear();
  }

  /** Gives an address a second chance if it may have failed only because its node was down, and returns whether it did. */
  #forgive(url: string, hasProxyFailed: boolean): boolean {
    const health = this.#of(url);
    const isRecent = this.#runtime.clock.monotonicMs() - health.bypassedAtMs < RECENT_MS;
    if (health.isForeign || (!hasProxyFailed && (isRecent || health.isForgiven))) return false;
    health.isForgiven = true;
    health.bypassedAtMs = NEVER;
    return true;
  }

  #reject(url: string, found: string): KafkaError {
    const message = `${url} leads to the cluster ${found}, not ${this.clusterId}${this.#isPinned ? ' (clusterId)' : ''}`;
    this.noteWrongNode(url, message);
    const isMisconfigured = !this.#hasConnected && this.bootstrap.every((each) => this.#of(each).isForeign);
    return new KafkaError(isMisconfigured ? 'INCONSISTENT_CLUSTER_ID' : 'BROKER_NOT_AVAILABLE', message);
  }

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

  #isBypassed(nodeId: number, direct: string): boolean {
    const route = this.urlOf(nodeId) as string;
    return (
      route !== direct &&
      this.#of(direct).bypassedAtMs > NEVER &&
      [...this.links].some(({ url }) => url === route)
    );
  }

  /** With `oneAddress`, the other nodes replace a bootstrap node that is down, but not a load balancer. */
  get #mayGoDirect(): boolean {
    return !this.#runtime.oneAddress || this.#isBootstrapANode;
  }

  /**
   * True if the current cluster may still be there, although a bootstrap address leads to another. An operator may point
   * a load balancer at another cluster, but the address of a dead node can be reused by accident.
   */
  #isContradicted(url: string): boolean {
    const base = baseOf(url);
    const direct = [...this.#advertised.values()];
    const isOfNode = !this.isRedirected && (this.#isBootstrapANode || direct.includes(base));
    return (
      (isOfNode && direct.some((each) => each !== base && this.#of(each).downSinceMs === undefined)) ||
      [...this.links].some((link) => link.isReady && this.isBootstrap(link.url) && baseOf(link.url) !== base)
    );
  }

  #byHealth(urls: readonly string[], prefersProven: boolean): string[] {
    const nowMs = this.#runtime.clock.monotonicMs();
    const rank = (url: string): number => {
      const { failedAtMs, isProven } = this.#of(url);
      const untried = prefersProven && !isProven ? (this.bootstrap.includes(url) ? 1 : 2) : 0;
      const isHealthy =
        failedAtMs === NEVER || (!prefersProven && isProven && nowMs - failedAtMs > FAILURE_MEMORY_MS);
      return isHealthy ? untried + this.#runtime.random.float() : 3 + 1 / (1 + nowMs - failedAtMs);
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
