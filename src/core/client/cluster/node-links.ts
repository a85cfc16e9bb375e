/**
 * Opens the client's connections on demand, and applies throttling and statistics to requests. Each address has
 * one connection for fetches and one for all other requests. A connection limits its in-flight requests, so
 * the long polls of many consumers would otherwise delay heartbeats and Produce requests. Share sessions have
 * their own connections for the same reason.
 */

import { type Deadline, Deadlines } from '../../platform/time/deadlines.ts';
import { Pause } from '../../platform/time/pause.ts';
import type { AnyApi, Api } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { Fetch } from '../../protocol/messages/fetch.ts';
import { InitProducerId } from '../../protocol/messages/init-producer-id.ts';
import { Produce } from '../../protocol/messages/produce.ts';
import type { RpcError } from '../../transport/rpc/rpc-error.ts';
import type { ClientEvents } from '../client-events.ts';
import type { Emitter } from '../emitter.ts';
import { closedError, isRetriable } from '../errors.ts';
import type { ClientRuntime, NodeLink, SendOptions } from './rpc.ts';
import type { ClientStats } from './stats.ts';

/** Notifies the caller when a request is slow or fails. */
interface SlowRequestWatch {
  readonly slowMs: number;
  /** Called after `slowMs` without a response, then every `slowMs / 2`, and when the request fails. */
  readonly onSlowOrFailed: (hasFailed: boolean) => void;
}

/** Returns the name of the connection for a request, or undefined for the main connection. */
export const channelOf = (api: AnyApi, { push, channel }: Partial<SendOptions>): string | undefined =>
  api.key === Fetch.key || push ? 'fetches' : channel;

export class NodeLinks {
  /** Each gets the name of a lost connection, or undefined for a node's main connection. */
  readonly disconnectListeners = new Set<(channel: string | undefined) => void>();
  readonly #runtime: ClientRuntime;
  readonly #events: Emitter<ClientEvents>;
  readonly #stats: ClientStats;
  /** Called on the first failure of a previously healthy address. */
  readonly #onNewFailure: () => void;
  readonly #links = new Map<string, NodeLink>();
  /** The keys of the entries in `#links` that have received a response on their current connection. */
  readonly #connected = new Set<string>();
  /**
   * Client-side throttling (KIP-219), keyed by API and address. Requests wait until the throttle time has
   * passed.
   */
  readonly #throttled = new Map<string, Pause>();
  /** The deadlines after which requests are reported as slow. */
  readonly #deadlines: Deadlines;
  /**
   * True while the client only reads. A producer must find a half-open connection before its next send. A share
   * session ends with its connection, which survives a blocked event loop longer if the client has pinged recently.
   */
  mayIdle = true;
  #closed = false;
  /** The last failure, unless a response has arrived since. */
  #lastFailure: { readonly error: unknown; readonly atMs: number } | undefined;

  constructor(
    runtime: ClientRuntime,
    events: Emitter<ClientEvents>,
    stats: ClientStats,
    onNewFailure: () => void,
  ) {
    this.#runtime = runtime;
    this.#events = events;
    this.#stats = stats;
    this.#onNewFailure = onNewFailure;
    this.#deadlines = new Deadlines(runtime.clock, runtime.timers);
  }

  /**
   * Returns the URL of the main connection for a route. If a bootstrap address has led to the same node, its
   * connection is reused, which saves a handshake. A route that has its own link keeps it, so requests stay in order.
   */
  mainUrl(route: string): string {
    if (this.#links.has(route)) return route;
    const { nodes } = this.#runtime;
    return nodes.bootstrap.find((url) => nodes.urlOf(this.#links.get(url)?.nodeId ?? -1) === route) ?? route;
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
    const { clock, nodes } = this.#runtime;
    const watchOn = (watch: SlowRequestWatch, afterMs: number): Deadline =>
      this.#deadlines.set(afterMs, () => {
        watch.onSlowOrFailed(false);
        slow = watchOn(watch, watch.slowMs / 2);
      });
    let slow = watch && watchOn(watch, watch.slowMs);
    const name = channelOf(api, options);
    const channel = name === undefined ? url : `${url} ${name}`;
    if (api.key === Produce.key || api.key === InitProducerId.key || options.channel) this.mayIdle = false;
    const sentAtMs = clock.monotonicMs();
    this.#stats.requests++;
    this.#stats.requestsInFlight++;
    try {
      const response = await this.#link(channel, url).send(api, request, options);
      nodes.noteSuccess(url);
      this.#lastFailure = undefined;
      this.#onResponse(channel, url, api, response, clock.monotonicMs() - sentAtMs);
      return response;
    } catch (error) {
      // A node that rejects a subscription, for example because it is too old, has not failed.
      if (options.push && !isRetriable(error)) throw error;
      // Nor has a node whose request was given up unsent.
      if ((error as { cause?: Partial<RpcError> }).cause?.code === 'abandoned') throw error;
      this.#stats.requestsFailed++;
      const isNew = nodes.noteFailure(url);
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
        () => this.mayIdle,
        this.#runtime.nodes,
      );
      this.#links.set(channel, link);
    }
    return link;
  }
}
