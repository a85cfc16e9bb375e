/**
 * The connections of subscriptions, tables, lookups and the small client. All subscriptions share the connection to one
 * node, the home node, which changes whenever that connection fails. Nothing here sends periodic requests.
 */

import { compareHistory, extendHistory, NO_HISTORY } from '../../core/client/cluster/history.ts';
import { NodeDirectory } from '../../core/client/cluster/node-directory.ts';
import type { PushListener, PushStream } from '../../core/client/cluster/push-streams.ts';
import { Readiness } from '../../core/client/cluster/readiness.ts';
import type { ClientRuntime, SendOptions } from '../../core/client/cluster/rpc.ts';
import { RpcLink, type RpcLinkOptions } from '../../core/client/cluster/rpc-link.ts';
import { closedError, isRetriable } from '../../core/client/errors.ts';
import { ChangeSignal } from '../../core/client/waiting.ts';
import type { ConnectionStep, Random } from '../../core/platform/ports.ts';
import type { Api, ResponseOf } from '../../core/protocol/api.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import { Metadata, type MetadataResponse } from '../../core/protocol/messages/metadata.ts';
import { Produce } from '../../core/protocol/messages/produce.ts';
import { Subscribe, type SubscribeRequest } from '../../core/protocol/messages/subscribe.ts';
import { RpcError } from '../../core/transport/rpc/rpc-error.ts';

/** The upper bound of the first backoff. It spreads the readers of a failed node over this time. */
const BACKOFF_MS = 1_000;
const BACKOFF_MS_MAX = 10_000;
/** A denied reader learns of a new ACL, or of claims in a routinely renewed token, only by asking again. */
const DENIED_RETRY_MS = 30_000;

export interface LiveRuntime
  extends Omit<RpcLinkOptions, 'url' | 'nodes' | 'onDisconnected'>,
    Pick<ClientRuntime, 'warnings' | 'json' | 'edition' | 'captureContext'> {
  readonly bootstrap: readonly string[];
  readonly oneAddress: boolean;
  readonly clusterId?: string | undefined;
  /** The directory of the full client. The small client has no other part that would share one. */
  readonly nodes?: NodeDirectory;
  readonly requestTimeoutMs: number;
  readonly random: Random;
  readonly onOnline?: ((listener: () => void) => () => void) | undefined;
}

export class LiveConnection {
  readonly runtime: LiveRuntime;
  closed = false;
  /** Counts the lost connections. Whatever was learned before a loss may be outdated. */
  losses = 0;
  history = NO_HISTORY;
  /** The time of the last Push, including keepalives. It is wall-clock time, which advances while a device sleeps. */
  pushedAtMs = 0;
  readonly #nodes: NodeDirectory;
  readonly #readiness: Readiness | undefined;
  readonly #links = new Map<string, RpcLink>();
  readonly #wakeUp: ChangeSignal;
  readonly #stopListening: (() => void) | undefined;
  /** Chosen when it is first needed. */
  #home: string | undefined;
  /** Avoided for the next choice, even if it serves other parts of the client. */
  #formerHome: string | undefined;
  #checked: Promise<unknown> | undefined;
  /** The directory's generation at the last Metadata response. */
  #generation = 0;
  #failures = 0;
  #openedAtMs = Number.POSITIVE_INFINITY;
  #retryAtMs = 0;
  /** False after the first write, so that a half-open connection is found before the next one. */
  #mayIdle = true;

  constructor(runtime: LiveRuntime) {
    this.#wakeUp = new ChangeSignal(runtime);
    this.#nodes = runtime.nodes ?? new NodeDirectory(runtime.bootstrap, runtime, runtime.clusterId);
    // Serdes find the directory here. Unlike a spread, `Object.assign` keeps one hidden class for all clients.
    this.runtime = Object.assign({}, runtime, { nodes: this.#nodes });
    if (!runtime.nodes) this.#readiness = new Readiness(this.#nodes, runtime, () => this.connect());
    // A connection from the previous network is usually dead, but would take half a minute to time out.
    this.#stopListening = runtime.onOnline?.(() => this.move());
  }

  /** What a call to the home node is waiting for. */
  get step(): ConnectionStep {
    return this.#links.get(this.#home ?? '')?.step ?? 'connect';
  }

  /** Returns the URL of a node, or undefined if the last Metadata response did not list it. */
  urlOf(nodeId: number): string | undefined {
    const home = this.#links.get(this.#home ?? '');
    return home?.nodeId === nodeId ? home.url : this.#nodes.urlOf(nodeId);
  }

  /** Sends a request to `url`, or to the home node once the reconnect backoff has passed. */
  async call<Q, R>(api: Api<Q, R>, request: Q, url?: string, options?: Partial<SendOptions>): Promise<R> {
    while (url === undefined && this.#nowMs() < this.#retryAtMs) await this.#wakeUp.next(this.#retryAtMs);
    if (api.key === Produce.key) this.#mayIdle = false;
    const link = this.#link(url);
    try {
      return await link.send(api, request, { timeoutMs: this.runtime.requestTimeoutMs, ...options });
    } catch (error) {
      const { cause, message } = error as KafkaError;
      if (!(isRetriable(error) && cause instanceof RpcError)) throw error;
      // The connection stays if its queue is merely full.
      if (cause.code === 'timeout') link.reset(message);
      throw new KafkaError('NETWORK_EXCEPTION', message, { cause });
    }
  }

  /** Requests metadata. It counts a restore of the cluster in `history.resets`. */
  async metadata(...names: string[]): Promise<MetadataResponse> {
    const known = this.history;
    const topics = names.map((name) => ({ name, topicId: ZERO_UUID }));
    const response = await this.call(Metadata, { topics, allowAutoTopicCreation: false, topicsToUse: names });
    if (response.errorCode !== 0) throw errorFor(response.errorCode);
    const found = compareHistory(known, response);
    if (found === 'undecided') throw new KafkaError('BROKER_NOT_AVAILABLE');
    // Another cluster has other topic ids, so its nodes can tell which positions are still valid.
    if (found !== 'same') this.history = { ...NO_HISTORY, resets: known.resets + +(found === 'restored') };
    // Another part of the client may have counted the restore already.
    if (found === 'restored' && this.#generation === this.#nodes.generation) this.#nodes.generation++;
    this.#generation = this.#nodes.generation;
    this.history = extendHistory(this.history, response);
    return response;
  }

  /** Resolves once the home node is connected and `history` is up to date. */
  connect(): Promise<unknown> {
    this.#checked ??= this.metadata().catch((error) => {
      this.#checked = undefined;
      throw error;
    });
    return this.#checked;
  }

  /** Opens a subscription at the home node. Call it after `connect`. */
  subscribe(
    request: Omit<SubscribeRequest, 'subscriptionId'>,
    listener: PushListener,
  ): [PushStream, Promise<ResponseOf<typeof Subscribe>>] {
    const stream = this.#link().addStream(listener);
    return [stream, this.call(Subscribe, { ...request, subscriptionId: stream.id }, this.#home)];
  }

  /** Waits before the next attempt of an operation that has failed `failures` times. */
  async backOff(failures: number): Promise<void> {
    if (!this.closed) await this.#wakeUp.next(this.#backoffEndMs(failures));
  }

  /** Waits before the next attempt of a reader that was denied access. */
  async waitForAccess(): Promise<void> {
    if (!this.closed) await this.#wakeUp.next(this.#nowMs() + DENIED_RETRY_MS);
  }

  /** Ends the waits of all readers, because a new token may grant them access. */
  onTokenRefreshed(): void {
    this.#wakeUp.notify();
  }

  /** Moves to another home node without a backoff. */
  move(reason = 'reconnecting'): void {
    const link = this.#links.get(this.#home ?? '');
    link?.reset(`no connection to ${link.url}: ${reason} (step: ${this.step})`);
    this.#retryAtMs = 0;
    this.#wakeUp.notify();
  }

  close(): void {
    this.closed = true;
    this.#readiness?.close();
    this.#stopListening?.();
    this.move();
    for (const link of this.#links.values()) link.close();
  }

  /** Returns the link to an address, by default that of the home node. */
  #link(address?: string): RpcLink {
    if (this.closed) throw closedError('client');
    if (!address)
      this.#home ??= this.#nodes.entryPoints().find((url) => url !== this.#formerHome) ?? this.#formerHome;
    const url = address ?? (this.#home as string);
    const link: RpcLink =
      this.#links.get(url) ??
      new RpcLink({
        url,
        ...this.runtime,
        nodes: this.#nodes,
        mayIdle: () => this.#mayIdle,
        onOpen: () => {
          this.#openedAtMs = this.#nowMs();
        },
        onPush: () => {
          this.pushedAtMs = this.runtime.clock.wallMs();
        },
        onDisconnected: () => this.#onLost(link),
      });
    this.#links.set(url, link);
    return link;
  }

  #onLost(link: RpcLink): void {
    const { url } = link;
    link.close();
    this.#links.delete(url);
    this.#nodes.noteFailure(url);
    this.losses++;
    if (url !== this.#home) return;
    // Only a connection that lasted resets the backoff, because an overloaded node may accept and then close.
    if (this.#nowMs() - this.#openedAtMs > BACKOFF_MS_MAX) this.#failures = 0;
    this.#openedAtMs = Number.POSITIVE_INFINITY;
    this.#retryAtMs = this.#backoffEndMs(++this.#failures);
    this.#checked = undefined;
    this.#home = undefined;
    this.#formerHome = url;
  }

  /** Uses full jitter, because thousands of readers lose their node at the same instant. */
  #backoffEndMs(failures: number): number {
    // A sender passes 0 for its first retry, which waits half as long. With doubling, the wait after a failover of
    // a few seconds could be longer than the failover.
    const delayMs = Math.min(((failures + 1) * BACKOFF_MS) / 2, BACKOFF_MS_MAX);
    return this.#nowMs() + this.runtime.random.float() * delayMs;
  }

  #nowMs(): number {
    return this.runtime.clock.monotonicMs();
  }
}
