/**
 * The client's view of the cluster. It bootstraps from any node, refreshes metadata, and sends requests to a
 * specific node, to any node, or to a group coordinator. Requests that any node can serve are hedged, so a
 * dead node does not block them.
 */

import { asError } from '../../platform/as-error.ts';
import type { Timer } from '../../platform/ports.ts';
import type { Purpose } from '../../protocol/access/denials.ts';
import type { AnyApi, Api } from '../../protocol/api.ts';
import { errorFor, KafkaError } from '../../protocol/errors/errors.ts';
import { DescribeConfigs } from '../../protocol/messages/describe-configs.ts';
import { Metadata, type MetadataResponse, NO_TOPICS } from '../../protocol/messages/metadata.ts';
import type { ClientEvents, ClientStatus } from '../client-events.ts';
import { Emitter } from '../emitter.ts';
import { ClientError, closedError, isRetriable } from '../errors.ts';
import { bounded, type CallOptions } from '../waiting.ts';
import { Coordinators } from './coordinators.ts';
import { MetadataCache, type TopicMetadata } from './metadata-cache.ts';
import { MetadataRefresh, type UpdateListener } from './metadata-refresh.ts';
import { NodeChecks } from './node-checks.ts';
import { isRedirect, type NodeDirectory } from './node-directory.ts';
import { channelOf, NodeLinks } from './node-links.ts';
import { CONFIRMED, OwnChanges } from './own-changes.ts';
import { Page } from './page.ts';
import { Readiness } from './readiness.ts';
import { retryUntil } from './retry.ts';
import type { Attempt, ClientRuntime, SendOptions } from './rpc.ts';
import { ClientStats } from './stats.ts';

export type ClusterLimits = {
  /**
   * The time to wait for a response, in milliseconds (Kafka: `request.timeout.ms`). Producers and consumers
   * have their own option for Produce and Fetch requests. Default 15,000.
   */
  readonly requestTimeoutMs: number;
  /**
   * The backoff before the first retry, in milliseconds (Kafka: `retry.backoff.ms`). It doubles with each
   * retry. Default 50.
   */
  readonly retryBackoffMs: number;
  /** The maximum backoff between retries, in milliseconds (Kafka: `retry.backoff.max.ms`). Default 1,000. */
  readonly retryBackoffMaxMs: number;
  /**
   * The maximum time between metadata refreshes, in milliseconds (Kafka: `metadata.max.age.ms`). Periodic
   * refreshes discover new partitions. Default 300,000.
   */
  readonly metadataMaxAgeMs: number;
  /**
   * If a request that any node can serve gets no response within this many milliseconds, the client also
   * sends it to another node. Default 250.
   */
  readonly hedgeMs: number;
  /**
   * If a request gets no response within this many milliseconds, the client checks whether the leader or
   * coordinator has moved. Default 1,000.
   */
  readonly slowRequestMs: number;
};

export const CLUSTER_DEFAULTS: ClusterLimits = {
  requestTimeoutMs: 15_000,
  retryBackoffMs: 50,
  retryBackoffMaxMs: 1_000,
  metadataMaxAgeMs: 300_000,
  hedgeMs: 250,
  slowRequestMs: 1_000,
};

export class Cluster {
  readonly metadata = new MetadataCache();
  readonly events: Emitter<ClientEvents>;
  readonly stats = new ClientStats();
  readonly limits: ClusterLimits;
  readonly runtime: ClientRuntime;
  readonly nodes: NodeDirectory;
  readonly page: Page;
  readonly coordinators = new Coordinators(this);
  readonly #warned = new Set<string>();
  readonly #resetListeners = new Set<(isSwitch: boolean) => void>();
  readonly #checks = new NodeChecks(this);
  readonly #links: NodeLinks;
  readonly #refresh: MetadataRefresh;
  #closed = false;
  readonly #changes = new OwnChanges();
  readonly #readiness: Readiness;

  constructor(limits: ClusterLimits, runtime: ClientRuntime) {
    this.limits = limits;
    this.runtime = runtime;
    this.nodes = runtime.nodes;
    this.page = new Page(runtime);
    this.events = new Emitter(runtime.warnings);
    this.#links = new NodeLinks(runtime, this.events, this.stats, () => this.#refresh.resetBackoff());
    this.#refresh = new MetadataRefresh(this);
    this.#readiness = new Readiness(this.nodes, runtime, () => this.sendHedged(Metadata, NO_TOPICS));
    this.#readiness.onChange = (status) => this.events.emit('status', status);
    this.nodes.onReplaced = (clusterId, isSwitch) => {
      this.metadata.replace(clusterId);
      this.announceReset(isSwitch);
    };
    this.events.on('disconnected', ({ node }) => {
      this.#checks.onDisconnected(node);
      this.#changes.onDisconnected(node);
    });
  }

  /** Returns the status, and keeps it current from now on. */
  status(): ClientStatus {
    // Frequent pings find a frozen node within seconds.
    this.#links.mayIdle = false;
    this.#readiness.observe();
    return this.#readiness.status;
  }

  /** Repeats `confirmQuorum` until it succeeds. */
  ping(options: CallOptions): Promise<void> {
    return bounded(this, options, ({ signal }) =>
      this.retry(Number.POSITIVE_INFINITY, () => this.confirmQuorum(), signal),
    );
  }

  /** Resolves if a node has confirmed its metadata with the quorum. */
  async confirmQuorum(): Promise<void> {
    const { controllerId } = await this.sendHedged(Metadata, CONFIRMED);
    if (controllerId === -1) throw new KafkaError('BROKER_NOT_AVAILABLE', 'the cluster has no controller');
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Calls `listener` after each metadata refresh, and at `close`, until the returned function is called. */
  onUpdate(listener: UpdateListener): () => void {
    return this.#refresh.onUpdate(listener);
  }

  /**
   * Calls `listener` when the cluster has been restored or replaced, until the returned function is called.
   * The listener must discard all state that came from the old cluster: positions, epochs and producer ids.
   */
  onReset(listener: (isSwitch: boolean) => void): () => void {
    this.#resetListeners.add(listener);
    return () => this.#resetListeners.delete(listener);
  }

  /** Calls `listener` with the channel of each lost connection, until the returned function is called. */
  onDisconnected(listener: (channel: string | undefined) => void): () => void {
    this.#links.disconnectListeners.add(listener);
    return () => this.#links.disconnectListeners.delete(listener);
  }

  /** Notifies listeners if the last Metadata response revealed that the cluster was restored or replaced. */
  announceReset(isSwitch = false): void {
    const reason = this.metadata.takeReset();
    if (reason === undefined || this.#closed) return;
    const event = { reason, clusterId: this.metadata.history.clusterId ?? '' };
    if (reason === 'restored') this.nodes.generation++;
    for (const listener of [...this.#resetListeners]) listener(isSwitch);
    const { logger, warnings } = this.runtime;
    const hasListener = this.events.emit('clusterReset', event);
    if (isSwitch) logger.info(event, 'The client follows a planned switch');
    else
      (hasListener ? logger : warnings).warn(
        event,
        'The cluster was restored from a backup or replaced; previously acknowledged records may be missing',
      );
    this.#refresh.resetBackoff();
    this.requestUpdate();
  }

  /** Includes a topic in every metadata refresh from now on. */
  addInterest(topic: string): void {
    this.#refresh.addInterest(topic);
  }

  /** Like `addInterest`, but a cluster with `createTopicsOnUse` also creates the topic. */
  useTopic(topic: string): void {
    this.#refresh.useTopic(topic);
  }

  /**
   * Requests the metadata of a topic by id. Every call triggers a refresh, because a node that has just
   * started may not know the topic yet.
   */
  addInterestById(topicId: string): void {
    this.#refresh.addInterestById(topicId);
  }

  /** Schedules a metadata refresh: immediately, or after a backoff if the last refresh was recent. With `topics`, it may omit the others. */
  requestUpdate(topics?: readonly string[]): void {
    this.#refresh.request(topics);
  }

  /**
   * Applies the leader hint of an error response (KIP-951). Refreshes the metadata if the hint cannot be
   * used.
   */
  leaderHint(topicId: string, partition: number, leaderId: number, leaderEpoch: number): void {
    if (
      this.nodes.urlOf(leaderId) &&
      this.metadata.applyLeaderHint(topicId, partition, leaderId, leaderEpoch)
    )
      this.#refresh.announceSoon();
    else this.requestUpdate();
  }

  /** Resolves at the next update of a topic's metadata, or rejects at the deadline (monotonic). */
  async #nextUpdate(topic: string, deadlineMs: number): Promise<void> {
    const { clock, timers } = this.runtime;
    if (this.#closed) throw closedError('client');
    const startMs = clock.monotonicMs();
    await new Promise<void>((resolve, reject) => {
      const finish = (error?: Error) => {
        timers.clear(timer);
        stop();
        if (error) reject(error);
        else resolve();
      };
      const timer = timers.set(Math.max(0, deadlineMs - startMs), () => {
        const cause = this.#links.causeSince(startMs);
        const message = `no metadata arrived in time${cause ? `: ${asError(cause).message}` : ''}`;
        finish(new ClientError('TIMED_OUT', message, { retriable: true, cause }));
      });
      const stop = this.onUpdate((updated) => {
        if (!updated || updated.has(topic)) finish(this.#closed ? closedError('client') : undefined);
      });
      this.requestUpdate([topic]);
    });
  }

  /** Returns the connection error that best explains a wait that began at `startMs` (monotonic), if there is one. */
  failureSince(startMs: number): unknown {
    return this.#links.causeSince(startMs);
  }

  /** Returns an error that explains why a partition has no known leader. */
  whyNoLeader(topic: string, partition: number): Error {
    if (this.metadata.topic(topic) === undefined) return this.#whyUnknown(topic);
    const { offlineReplicas = [] } = this.metadata.partition(topic, partition) ?? {};
    const down = offlineReplicas.length > 0 ? `; nodes that are down: ${offlineReplicas.join(', ')}` : '';
    return new KafkaError('LEADER_NOT_AVAILABLE', `${topic}-${partition} has no leader${down}`);
  }

  /**
   * Returns a topic's metadata. Retries until the deadline (monotonic), because a new topic takes a moment to
   * reach all brokers.
   */
  async topic(name: string, deadlineMs: number, purpose?: Purpose): Promise<TopicMetadata> {
    this.addInterest(name);
    // A denial from before this call is checked again, because the permission may have been granted since.
    for (let isFresh = false; ; isFresh = true) {
      const topic = this.metadata.topic(name);
      if (topic !== undefined) return topic;
      const error = this.metadata.topicError(name) ? this.#whyUnknown(name, purpose) : undefined;
      if (isFresh && error && !error.retriable) throw error;
      await this.#nextUpdate(name, deadlineMs).catch((late) => {
        throw error?.retriable ? error : late;
      });
    }
  }

  #whyUnknown(name: string, purpose?: Purpose): KafkaError {
    const errorCode = this.metadata.topicError(name);
    const { retriable, message } = errorFor(errorCode);
    const reason = retriable || !errorCode ? ' is unknown' : `: ${message}`;
    return errorFor(
      errorCode,
      this.metadata.denial(name, purpose) ?? `topic ${JSON.stringify(name)}${reason}`,
    );
  }

  /** Returns a topic's metadata once it includes the given partition, which may have just been added. */
  topicWithPartition(name: string, partition: number, deadlineMs: number): Promise<TopicMetadata> {
    return this.retry(deadlineMs, async (attempt) => {
      if (attempt.number > 0) await this.#nextUpdate(name, deadlineMs);
      const topic = await this.topic(name, deadlineMs);
      if (topic.partitions[partition] !== undefined) return topic;
      const message = `${name} has ${topic.partitions.length} partitions, and no partition ${partition}`;
      throw new ClientError('INVALID_RECORD', message, { retriable: true });
    });
  }

  /** Logs a warning about incorrect use of the client, once per distinct message. */
  warnOnce(message: string): void {
    if (this.#warned.has(message)) return;
    this.#warned.add(message);
    this.runtime.warnings.warn({}, message);
  }

  /** Counts a retry and emits the `retry` event. */
  noteRetry(
    what: ClientEvents['retry']['what'],
    error: unknown,
    attempts: number,
    at?: { readonly topic?: string; readonly partition?: number },
    events: Emitter<ClientEvents> = this.events,
  ): void {
    this.stats.retries++;
    events.emit('retry', { what, error: asError(error), attempts, ...at });
  }

  /**
   * Sends a request to one node. A lost connection or a slow response also triggers a metadata refresh,
   * because leaders may have moved.
   */
  send<Request, Response>(
    nodeId: number,
    api: Api<Request, Response>,
    request: Request,
    options: Partial<SendOptions> & { readonly slowMs?: number } = {},
  ): Promise<Response> {
    const route = this.nodes.urlOf(nodeId);
    if (route === undefined) {
      this.requestUpdate();
      return Promise.reject(new KafkaError('BROKER_NOT_AVAILABLE', `node ${nodeId} is not known`));
    }
    const main = this.#links.mainUrl(route);
    const url = channelOf(api, options) ? route : main;
    const check =
      this.#checks.before(url, () =>
        this.#sendTo(main, Metadata, NO_TOPICS, {
          timeoutMs: options.timeoutMs ?? this.limits.requestTimeoutMs,
        }),
      ) ?? (api.key === DescribeConfigs.key ? this.#afterOwnChanges(api, url) : undefined);
    const send = () => this.#sendTo(url, api, request, options, nodeId);
    return check?.then(send) ?? send();
  }

  /**
   * Sends a hedged request: tries one more node after each failure or `hedgeMs`, and returns the first
   * response. Use it only for requests that are safe to execute twice. Rejects with the last error if all
   * nodes fail. A node that knows no controller may be cut off and outdated, so unless the caller `isHurried`, its
   * response is used only if no other arrives.
   */
  sendHedged<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    isHurried = false,
  ): Promise<Response> {
    // A new client stays on its first connection. Later the order is random, so that no outdated node is asked forever.
    const candidates = this.#candidates(this.stats.metadataRefreshes + this.stats.retries === 0);
    // Only the bootstrap addresses lead back if the cluster that has taken over is gone.
    if (isHurried) candidates.push(...this.nodes.bootstrap.filter((url) => !candidates.includes(url)));
    const { timers } = this.runtime;
    return new Promise<Response>((resolve, reject) => {
      let next = 0;
      let running = 0;
      let settled = false;
      let hedge: Timer | undefined;
      let outdated: (() => void) | undefined;
      const settle = (act: () => void) => {
        settled = true;
        if (hedge !== undefined) timers.clear(hedge);
        act();
      };
      const tryNextNode = () => {
        if (settled) return;
        const url = candidates[next++];
        if (url === undefined) return outdated && settle(outdated);
        running++;
        if (hedge !== undefined) timers.clear(hedge);
        hedge = timers.set(this.limits.hedgeMs, tryNextNode);
        const options = { timeoutMs: this.limits.requestTimeoutMs };
        const goOn = (error?: unknown) => {
          running--;
          if (settled) return;
          if (this.nodes.isRedirected && isRetriable(error)) this.requestUpdate();
          if (next < candidates.length) tryNextNode();
          else if (running === 0 || (outdated && next > candidates.length))
            settle(outdated ?? (() => reject(error)));
        };
        const send = () => this.#unlessSuperseded(url, () => this.#links.send(url, api, request, options));
        const isExempt = isHurried || request === NO_TOPICS || (request as typeof NO_TOPICS).isLinearizable;
        ((isExempt ? undefined : this.#afterOwnChanges(api, url)?.then(send)) ?? send()).then((response) => {
          const { controllerId } = response as MetadataResponse;
          if (isHurried || controllerId !== -1) return settle(() => resolve(response));
          if (isRedirect(response as MetadataResponse))
            return goOn(new KafkaError('BROKER_NOT_AVAILABLE', 'the cluster has moved'));
          outdated = () => resolve(response);
          goOn();
        }, goOn);
      };
      tryNextNode();
    });
  }

  /**
   * Sends a request to a single node, preferring nodes that have not failed recently. The number of the
   * attempt selects among the candidates.
   */
  sendAny<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    attempt: Attempt | number,
    options: Parameters<Cluster['send']>[3] = {},
  ): Promise<Response> {
    const candidates = this.#candidates(true);
    const { number, isAbandoned }: Attempt = typeof attempt === 'number' ? { number: attempt } : attempt;
    const url = candidates[number % candidates.length] as string;
    const all = { isAbandoned, ...options };
    return this.#unlessSuperseded(url, () => this.#sendTo(url, api, request, all)).finally(() =>
      this.#changes.onEnded(api),
    );
  }

  #candidates(prefersProven: boolean): string[] {
    return [...new Set(this.nodes.candidates(prefersProven).map((route) => this.#links.mainUrl(route)))];
  }

  #afterOwnChanges(api: AnyApi, url: string): Promise<unknown> | undefined {
    // A single node has applied a change before it responds.
    if (this.nodes.nodeIds.length === 1) return undefined;
    return this.#changes.before(api, url, () =>
      this.#links.send(url, Metadata, CONFIRMED, { timeoutMs: this.limits.requestTimeoutMs }),
    );
  }

  /** Calls `send`. After a quorum recovery, it first checks that `url` is not a node of the old quorum. */
  #unlessSuperseded<Response>(url: string, send: () => Promise<Response>): Promise<Response> {
    if (!this.#checks.isRecovered) return send();
    const options = { timeoutMs: this.limits.requestTimeoutMs };
    return (
      this.#checks.before(url, () => this.#links.send(url, Metadata, NO_TOPICS, options))?.then(send) ??
      send()
    );
  }

  /** Repeats `attempt` while it fails retriably, with backoff, until the deadline (monotonic). */
  retry<T>(
    deadlineMs: number,
    attempt: (attempt: Attempt) => Promise<T>,
    signal?: AbortSignal | undefined,
  ): Promise<T> {
    return retryUntil(this, deadlineMs, attempt, signal);
  }

  /** Repeats an idempotent call if another cluster has taken over meanwhile, because that has other topic ids. */
  async acrossSwitch<T>(call: () => Promise<T>): Promise<T> {
    for (;;) {
      const before = this.metadata.history;
      const isFinal = ({ resets, clusterId } = this.metadata.history) =>
        resets === before.resets || clusterId === before.clusterId;
      try {
        const result = await call();
        if (isFinal()) return result;
      } catch (error) {
        if (isFinal()) throw error;
      }
    }
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.page.close?.();
    this.#readiness.close();
    this.#links.close();
    this.#refresh.close();
  }

  #sendTo<Request, Response>(
    url: string,
    api: Api<Request, Response>,
    request: Request,
    options: Partial<SendOptions> & { readonly slowMs?: number },
    nodeId?: number,
  ): Promise<Response> {
    const {
      slowMs = this.limits.slowRequestMs,
      timeoutMs = this.limits.requestTimeoutMs,
      oneWay,
      channel,
      push,
      isAbandoned,
    } = options;
    // Without a spread, all requests have options of one shape.
    const all = { timeoutMs, nodeId, oneWay, channel, push, isAbandoned } satisfies Record<
      keyof SendOptions,
      unknown
    >;
    return this.#links.send(url, api, request, all, {
      slowMs,
      onSlowOrFailed: (hasFailed) => (hasFailed ? this.requestUpdate() : this.#refresh.onSlowRequest()),
    });
  }
}
