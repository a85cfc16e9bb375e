/**
 * Opens the client's connections on demand and tracks which addresses have failed recently. Each address has
 * one connection for fetches and one for all other requests. A connection limits its in-flight requests, so
 * the long polls of many consumers would otherwise delay heartbeats and Produce requests. Share sessions have
 * their own connections for the same reason.
 */

import type { Clock, ConnectionStep, Dialer, Timers } from '../../platform/ports.ts';
import { addressOfNode, addressText, pointsTo } from '../../platform/text/address.ts';
import { type Deadline, Deadlines } from '../../platform/time/deadlines.ts';
import { Pause } from '../../platform/time/pause.ts';
import type { AnyApi, Api } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors.ts';
import { Fetch } from '../../protocol/messages/fetch.ts';
import { InitProducerId } from '../../protocol/messages/init-producer-id.ts';
import { Produce } from '../../protocol/messages/produce.ts';
import { RpcClient } from '../../transport/rpc/rpc-client.ts';
import { RpcError } from '../../transport/rpc/rpc-error.ts';
import type { Login } from '../../transport/rpc/sasl-client.ts';
import type { ClientEvents } from '../client-events.ts';
import type { Emitter } from '../emitter.ts';
import { closedError, isRetriable } from '../errors.ts';
import type { BrokerAddress } from './metadata-cache.ts';
import { PushStreams } from './push-streams.ts';
import type { ClientRuntime, NodeLink, SendOptions } from './rpc.ts';
import type { ClientStats } from './stats.ts';

/** Notifies the caller when a request is slow or fails. */
interface SlowRequestWatch {
  readonly slowMs: number;
  /** Called after `slowMs` without a response, then every `slowMs / 2`, and when the request fails. */
  readonly onSlowOrFailed: (hasFailed: boolean) => void;
}

export class NodeLinks {
  /** True after a planned switch. The bootstrap addresses may then serve nothing but the redirect. */
  isRedirected = false;
  /** Each gets the name of a lost connection, or undefined for a node's main connection. */
  readonly disconnectListeners = new Set<(channel: string | undefined) => void>();
  readonly #bootstrap: readonly string[];
  readonly #runtime: ClientRuntime;
  readonly #events: Emitter<ClientEvents>;
  readonly #stats: ClientStats;
  /** Called on the first failure of a previously healthy address. */
  readonly #onNewFailure: () => void;
  readonly #links = new Map<string, NodeLink>();
  /** The URL of each broker. A new string for each request would be hashed by every lookup. */
  readonly #urls = new WeakMap<BrokerAddress, string>();
  /** The keys of the entries in `#links` that have received a response on their current connection. */
  readonly #connected = new Set<string>();
  /**
   * Client-side throttling (KIP-219), keyed by API and address. Requests wait until the throttle time has
   * passed.
   */
  readonly #throttled = new Map<string, Pause>();
  /** The deadlines after which requests are reported as slow. */
  readonly #deadlines: Deadlines;
  /** The monotonic time of each address's last failure. `candidates` lists addresses without a failure first. */
  readonly #failedAtMs = new Map<string, number>();
  /**
   * True if the bootstrap address is a node's own address and not that of a load balancer. With the
   * `oneAddress` option, all connections go through that node, so the client falls back to direct connections
   * while it is down.
   */
  #isBootstrapANode = false;
  /**
   * True while the client only reads. A producer must find a half-open connection before its next send. A share
   * session ends with its connection, which survives a blocked event loop longer if the client has pinged recently.
   */
  #mayIdle = true;
  #closed = false;
  /** The last failure, unless a response has arrived since. */
  #lastFailure: { readonly error: unknown; readonly atMs: number } | undefined;

  constructor(
    bootstrap: readonly string[],
    runtime: ClientRuntime,
    events: Emitter<ClientEvents>,
    stats: ClientStats,
    onNewFailure: () => void,
  ) {
    this.#bootstrap = bootstrap;
    this.#runtime = runtime;
    this.#events = events;
    this.#stats = stats;
    this.#onNewFailure = onNewFailure;
    this.#deadlines = new Deadlines(runtime.clock, runtime.timers);
  }

  /**
   * Returns the URL of a broker. Metadata contains only host and port, so the scheme (`ws:` or `wss:`) and
   * path come from the first bootstrap address.
   */
  urlOf(broker: BrokerAddress): string {
    const [address = ''] = this.#bootstrap;
    let own = this.#urls.get(broker);
    if (!own) {
      own = address.replace(/(?<=:\/\/)[^/]+/, addressText(broker.host, broker.port));
      this.#urls.set(broker, own);
    }
    if (!this.#runtime.oneAddress) return own;
    const proxied = addressOfNode(address, broker.id);
    return this.#isBootstrapANode && this.#failedAt(proxied) > this.#failedAt(own) ? own : proxied;
  }

  /**
   * Detects whether the bootstrap address belongs to a node. An address that all nodes advertise is a load
   * balancer. Also looks up all hosts in advance.
   */
  learn(brokers: readonly BrokerAddress[]): void {
    const [address = ''] = this.#bootstrap;
    const same = brokers.filter(({ host, port }) => pointsTo(address, host, port)).length;
    this.#isBootstrapANode ||= same > 0 && same < brokers.length;
    for (const url of this.#addresses(brokers)) this.#runtime.dialer?.prefetch?.(url);
  }

  /**
   * Returns all known addresses: healthy ones first, in random order, then failed ones, oldest failure first. After a
   * redirect, the bootstrap addresses are only the last resort of a metadata refresh.
   */
  candidates(brokers: readonly BrokerAddress[], isRefresh = false): string[] {
    if (!this.isRedirected || brokers.length === 0) return this.#byHealth(this.#addresses(brokers));
    const urls = this.#byHealth(brokers.map((broker) => this.urlOf(broker)));
    return [...new Set(isRefresh ? [...urls, ...this.#bootstrap] : urls)];
  }

  #byHealth(urls: readonly string[]): string[] {
    const { random } = this.#runtime;
    return urls
      .map((url) => ({ url, failedAtMs: this.#failedAt(url), draw: random.float() }))
      .sort((a, b) =>
        a.failedAtMs === b.failedAtMs ? a.draw - b.draw : a.failedAtMs < b.failedAtMs ? -1 : 1,
      )
      .map(({ url }) => url);
  }

  #addresses(brokers: readonly BrokerAddress[]): string[] {
    return [...new Set([...brokers.map((broker) => this.urlOf(broker)), ...this.#bootstrap])];
  }

  #failedAt(url: string): number {
    return this.#failedAtMs.get(url) ?? Number.NEGATIVE_INFINITY;
  }

  /**
   * Explains why a call that began at `sinceMs` has no response. An earlier failure counts only if no request is
   * pending, because the call then waits for the backoff after that failure.
   */
  causeSince(sinceMs: number): unknown {
    const failure = this.#lastFailure;
    const [url, link] = [...this.#links].find(([channel, { step }]) => step && !channel.includes(' ')) ?? [];
    if (!link || (failure && failure.atMs >= sinceMs)) return failure?.error;
    return new KafkaError('REQUEST_TIMED_OUT', `still waiting for ${url} (step: ${link.step})`);
  }

  /** Sends a request to one address and records its success or failure. */
  async send<Request, Response>(
    url: string,
    api: Api<Request, Response>,
    request: Request,
    options: SendOptions,
    watch?: SlowRequestWatch,
  ): Promise<Response> {
    const throttled = this.#throttled.size > 0 && this.#throttled.get(`${api.key} ${url}`)?.over;
    if (throttled) await throttled;
    if (this.#closed) throw closedError('client');
    const { clock } = this.#runtime;
    const watchOn = (watch: SlowRequestWatch, afterMs: number): Deadline =>
      this.#deadlines.set(afterMs, () => {
        watch.onSlowOrFailed(false);
        slow = watchOn(watch, watch.slowMs / 2);
      });
    let slow = watch && watchOn(watch, watch.slowMs);
    const name = api.key === Fetch.key || options.push ? 'fetches' : options.channel;
    const channel = name === undefined ? url : `${url} ${name}`;
    if (api.key === Produce.key || api.key === InitProducerId.key || options.channel) this.#mayIdle = false;
    const sentAtMs = clock.monotonicMs();
    this.#stats.requests++;
    this.#stats.requestsInFlight++;
    try {
      const response = await this.#link(channel, url).send(api, request, options);
      this.#failedAtMs.delete(url);
      this.#lastFailure = undefined;
      this.#onResponse(channel, url, api, response, clock.monotonicMs() - sentAtMs);
      return response;
    } catch (error) {
      // A node that rejects a subscription, for example because it is too old, has not failed.
      if (options.push && !isRetriable(error)) throw error;
      this.#stats.requestsFailed++;
      const isNew = !this.#failedAtMs.has(url);
      this.#failedAtMs.set(url, clock.monotonicMs());
      this.#lastFailure = { error, atMs: clock.monotonicMs() };
      if (isNew) this.#onNewFailure();
      watch?.onSlowOrFailed(true);
      throw error;
    } finally {
      this.#stats.requestsInFlight--;
      if (slow !== undefined) this.#deadlines.cancel(slow);
    }
  }

  #onResponse(channel: string, url: string, api: AnyApi, response: unknown, latencyMs: number): void {
    this.#stats.latencyMs.observe(latencyMs);
    if (!this.#connected.has(channel) && response !== undefined) {
      this.#connected.add(channel);
      this.#stats.connects++;
      this.#stats.connections++;
      this.#events.emit('connected', { node: url });
    }
    const { throttleTimeMs = 0 } = (response ?? {}) as { readonly throttleTimeMs?: number };
    if (throttleTimeMs <= 0) return;
    this.#stats.throttleTimeMs += throttleTimeMs;
    this.#events.emit('throttled', { node: url, api: api.name, throttleTimeMs });
    if (api.key === Fetch.key || api.key === Produce.key) this.#throttle(`${api.key} ${url}`, throttleTimeMs);
  }

  #throttle(requests: string, throttleTimeMs: number): void {
    const pause = this.#throttled.get(requests) ?? new Pause(this.#runtime);
    this.#throttled.set(requests, pause);
    pause.extend(throttleTimeMs);
  }

  #onDisconnected(channel: string, url: string, reason: string): void {
    this.#stats.disconnects++;
    if (this.#connected.delete(channel)) this.#stats.connections--;
    this.#events.emit('disconnected', { node: url, reason });
    const name = channel === url ? undefined : channel.slice(url.length + 1);
    for (const listener of [...this.disconnectListeners]) listener(name);
  }

  close(): void {
    this.#closed = true;
    for (const link of this.#links.values()) link.close();
    this.#links.clear();
    for (const pause of this.#throttled.values()) pause.end();
    this.#deadlines.clear();
    this.#connected.clear();
    this.#stats.connections = 0;
  }

  #link(channel: string, url: string): NodeLink {
    let link = this.#links.get(channel);
    if (link === undefined) {
      link = this.#runtime.openLink(
        url,
        (reason) => this.#onDisconnected(channel, url, reason),
        () => this.#mayIdle,
      );
      this.#links.set(channel, link);
    }
    return link;
  }
}

interface RpcLinkOptions {
  readonly dialer: Dialer;
  readonly timers: Timers;
  readonly clock: Clock;
  readonly authenticationClock?: Clock;
  readonly url: string;
  readonly clientId: string | null;
  readonly softwareName?: string | undefined;
  readonly connectTimeoutMs: number;
  readonly responseBytesMax: number;
  readonly login?: Login | undefined;
  readonly serverId?: number;
  readonly mayIdle?: () => boolean;
  readonly onDisconnected: (reason: string) => void;
}

/** A response exceeded `responseBytesMax`, so the connection was closed and all its pending requests failed. */
export class ResponseLimitError extends KafkaError {
  override readonly advice = 'Raise responseBytesMax of the client, or lower fetchBytesMax of the consumer.';

  constructor({ url, responseBytesMax }: RpcLinkOptions, cause: RpcError) {
    const message = `a response of ${url} is larger than ${responseBytesMax} bytes (responseBytesMax)`;
    super('NETWORK_EXCEPTION', message, { cause });
  }
}

/** A connection to one node that uses the transport's `RpcClient` and converts its errors to `KafkaError`s. */
export class RpcLink implements NodeLink {
  readonly #options: RpcLinkOptions;
  readonly #streams = new PushStreams();
  #client: RpcClient;
  #lastResponseMs = Number.NEGATIVE_INFINITY;
  /** The node that responded on the current connection, and the one that the last request for a node was meant for. */
  #nodeId = -1;
  #wantedId = -1;
  #closed = false;

  constructor(options: RpcLinkOptions) {
    this.#options = options;
    this.#client = this.#open();
  }

  get step(): ConnectionStep | undefined {
    return this.#client.pendingRequests > 0 ? this.#client.step : undefined;
  }

  async send<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    options: SendOptions,
  ): Promise<Response> {
    this.#wantedId = options.nodeId ?? this.#wantedId;
    if (this.#client.connected) this.#checkNode();
    const client = this.#client;
    const sentAtMs = this.#options.clock.monotonicMs();
    const stream = options.push && this.#streams.add(client, options.push);
    try {
      if (options.oneWay) {
        await client.send(api, request, options);
        return undefined as Response;
      }
      const response = await client.call(
        api,
        stream ? { ...request, subscriptionId: stream.id } : request,
        options,
      );
      if (stream) options.push?.onOpen(stream);
      this.#lastResponseMs = this.#options.clock.monotonicMs();
      return response;
    } catch (error) {
      stream?.close();
      if (error instanceof RpcError && error.code === 'timeout' && this.#lastResponseMs < sentAtMs) {
        // Nothing has arrived for a whole timeout, so the connection may be half-open.
        this.#renew(client, error.message);
      }
      throw this.#translate(error);
    }
  }

  close(): void {
    this.#closed = true;
    this.#client.close();
  }

  /**
   * Replaces a connection that has reached the wrong node, as when nodes restart with each other's IP addresses. A
   * request that any node can serve is exempt, because only new metadata can show that the node has moved.
   */
  #checkNode(): void {
    const [found, wanted] = [this.#nodeId, this.#wantedId];
    this.#wantedId = -1;
    if (found >= 0 && wanted >= 0 && found !== wanted)
      this.#renew(this.#client, `${this.#options.url} belongs to node ${found}, not node ${wanted}`);
  }

  #renew(client: RpcClient, reason: string): void {
    if (client !== this.#client || this.#closed) return;
    this.#client = this.#open();
    client.close(reason);
    this.#onDisconnected(reason);
  }

  #open(): RpcClient {
    return new RpcClient({
      ...this.#options,
      isClient: true,
      onOpen: (nodeId) => {
        this.#nodeId = nodeId;
        this.#checkNode();
      },
      onPush: (message) => this.#streams.onPush(message),
      onClose: ({ message }) => this.#onDisconnected(message),
    });
  }

  #onDisconnected(reason: string): void {
    this.#options.onDisconnected(reason);
    this.#streams.onDisconnected(
      new KafkaError('NETWORK_EXCEPTION', `no connection to ${this.#options.url}: ${reason}`),
    );
  }

  #translate(error: unknown): unknown {
    if (!(error instanceof RpcError)) return error;
    const { code, message, maybeExecuted } = error;
    const options = { cause: error };
    if (code === 'unsupported-version') return new KafkaError('UNSUPPORTED_VERSION', message, options);
    if (maybeExecuted && error.reason?.isOverLimit) return new ResponseLimitError(this.#options, error);
    if (!maybeExecuted) return new KafkaError('BROKER_NOT_AVAILABLE', message, options);
    return new KafkaError(code === 'timeout' ? 'REQUEST_TIMED_OUT' : 'NETWORK_EXCEPTION', message, options);
  }
}
