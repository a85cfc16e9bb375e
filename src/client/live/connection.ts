/**
 * The connections of subscriptions, tables, lookups and the small client. All subscriptions share the connection to one
 * node, the home node, which changes whenever that connection fails. Nothing here sends periodic requests.
 */

import type { ConnectionStep, Random } from '../../platform/ports.ts';
import { addressOfNode, addressText } from '../../platform/text/address.ts';
import { Deadlines } from '../../platform/time/deadlines.ts';
import type { Api, ResponseOf } from '../../protocol/api.ts';
import { errorFor, KafkaError } from '../../protocol/errors.ts';
import { Metadata, type MetadataResponse } from '../../protocol/messages/metadata.ts';
import { Produce } from '../../protocol/messages/produce.ts';
import { Subscribe, type SubscribeRequest } from '../../protocol/messages/subscribe.ts';
import { ZERO_UUID } from '../../protocol/uuid.ts';
import { RpcClient, type RpcClientOptions } from '../../transport/rpc/rpc-client.ts';
import { RpcError } from '../../transport/rpc/rpc-error.ts';
import { compareHistory, extendHistory, NO_HISTORY } from '../cluster/history.ts';
import { type PushListener, type PushStream, PushStreams } from '../cluster/push-streams.ts';
import type { ClientRuntime } from '../cluster/rpc.ts';
import { ClientError, closedError } from '../errors.ts';
import { ChangeSignal } from '../waiting.ts';

/** The upper bound of the first backoff. It spreads the readers of a failed node over this time. */
const BACKOFF_MS = 1_000;
const BACKOFF_MS_MAX = 10_000;
/** A denied reader learns of a new ACL, or of claims in a routinely renewed token, only by asking again. */
const DENIED_RETRY_MS = 30_000;

export interface LiveRuntime
  extends Omit<RpcClientOptions, 'url'>,
    Pick<ClientRuntime, 'warnings' | 'json' | 'edition' | 'captureContext'> {
  readonly bootstrap: readonly string[];
  readonly oneAddress: boolean;
  readonly random: Random;
  readonly onOnline?: ((listener: () => void) => () => void) | undefined;
}

export class LiveConnection {
  readonly runtime: LiveRuntime;
  /** The time limits of calls. `close` cancels them. */
  readonly deadlines: Deadlines;
  closed = false;
  /** Counts the lost connections. Whatever was learned before a loss may be outdated. */
  losses = 0;
  history = NO_HISTORY;
  /** The time of the last Push, including keepalives. It is wall-clock time, which advances while a device sleeps. */
  pushedAtMs = 0;
  readonly #clients = new Map<string, RpcClient>();
  /** The reason why each former client was closed. */
  readonly #dropped = new WeakMap<RpcClient, string>();
  readonly #streams = new PushStreams();
  readonly #wakeUp: ChangeSignal;
  readonly #stopListening: (() => void) | undefined;
  #brokers: MetadataResponse['brokers'] = [];
  /** The addresses that have failed since all were last tried. */
  #tried: string[] = [];
  #home: string;
  #checked: Promise<unknown> | undefined;
  #failures = 0;
  #openedAtMs = Number.POSITIVE_INFINITY;
  #retryAtMs = 0;
  /** False after the first write, so that a half-open connection is found before the next one. */
  #mayIdle = true;

  constructor(runtime: LiveRuntime) {
    this.runtime = runtime;
    this.deadlines = new Deadlines(runtime.clock, runtime.timers);
    this.#wakeUp = new ChangeSignal(runtime);
    this.#home = this.#pickHome();
    // A connection from the previous network is usually dead, but would take half a minute to time out.
    this.#stopListening = runtime.onOnline?.(() => this.move());
  }

  /** What a call to the home node is waiting for. */
  get step(): ConnectionStep {
    return this.#clients.get(this.#home)?.step ?? 'connect';
  }

  /** Returns the URL of a node, or undefined if the last Metadata response did not list it. */
  urlOf(nodeId: number): string | undefined {
    const [address = ''] = this.runtime.bootstrap;
    const broker = this.#brokers.find((each) => each.nodeId === nodeId);
    if (broker === undefined) return undefined;
    if (this.runtime.oneAddress) return addressOfNode(address, nodeId);
    return address.replace(/\/\/[^/]+/, `//${addressText(broker.host, broker.port)}`);
  }

  /** Sends a request to `url`, or to the home node once the reconnect backoff has passed. */
  async call<Q, R>(api: Api<Q, R>, request: Q, url?: string): Promise<R> {
    while (url === undefined && this.#nowMs() < this.#retryAtMs) await this.#wakeUp.next(this.#retryAtMs);
    if (api.key === Produce.key) this.#mayIdle = false;
    const client = this.#client(url ?? this.#home);
    try {
      return await client.call(api, request);
    } catch (cause) {
      if (cause instanceof KafkaError || cause instanceof ClientError) throw cause;
      // The connection was closed for another call, whose reason applies to this call too.
      const message = this.#dropped.get(client) ?? (cause as Error).message;
      if (cause instanceof RpcError && cause.code === 'unsupported-version')
        throw new KafkaError('UNSUPPORTED_VERSION', message);
      // A full queue says nothing about the connection.
      if ((cause as RpcError).code !== 'overloaded') this.#drop(client, message);
      throw new KafkaError('NETWORK_EXCEPTION', message, { cause });
    }
  }

  /** Requests metadata. It also learns the other nodes, and counts a restore of the cluster in `history.resets`. */
  async metadata(...names: string[]): Promise<MetadataResponse> {
    const known = this.history;
    const topics = names.map((name) => ({ name, topicId: ZERO_UUID }));
    const response = await this.call(Metadata, { topics, allowAutoTopicCreation: false, topicsToUse: names });
    if (response.errorCode !== 0) throw errorFor(response.errorCode);
    const found = compareHistory(known, response);
    if (found === 'undecided') throw new KafkaError('BROKER_NOT_AVAILABLE');
    // Another cluster has other topic ids, so its nodes can tell which positions are still valid.
    if (found !== 'same') this.history = { ...NO_HISTORY, resets: known.resets + +(found === 'restored') };
    this.history = extendHistory(this.history, response);
    this.#brokers = response.brokers;
    for (const url of this.#addresses()) this.runtime.dialer.prefetch?.(url);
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
    const stream = this.#streams.add(this.#client(this.#home), listener);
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
    const client = this.#clients.get(this.#home);
    if (client) this.#drop(client, reason);
    this.#retryAtMs = 0;
    this.#wakeUp.notify();
  }

  close(): void {
    this.closed = true;
    this.deadlines.clear();
    this.#stopListening?.();
    this.move();
    for (const client of this.#clients.values()) client.close();
  }

  #client(url: string): RpcClient {
    if (this.closed) throw closedError('client');
    const client: RpcClient =
      this.#clients.get(url) ??
      new RpcClient({
        ...this.runtime,
        url,
        isClient: true,
        mayIdle: () => this.#mayIdle,
        onOpen: () => {
          this.#openedAtMs = this.#nowMs();
        },
        onPush: (message) => {
          this.pushedAtMs = this.runtime.clock.wallMs();
          this.#streams.onPush(message);
        },
        onClose: ({ message }) => this.#drop(client, message),
      });
    this.#clients.set(url, client);
    return client;
  }

  #drop(client: RpcClient, reason: string): void {
    const { url } = client;
    if (this.#clients.get(url) !== client) return;
    this.#clients.delete(url);
    this.#dropped.set(
      client,
      reason.includes(url) ? reason : `no connection to ${url}: ${reason} (step: ${client.step})`,
    );
    client.close();
    this.losses++;
    if (url !== this.#home) return;
    // Only a connection that lasted resets the backoff, because an overloaded node may accept and then close.
    if (this.#nowMs() - this.#openedAtMs > BACKOFF_MS_MAX) this.#failures = 0;
    this.#openedAtMs = Number.POSITIVE_INFINITY;
    this.#retryAtMs = this.#backoffEndMs(++this.#failures);
    this.#checked = undefined;
    this.#tried.push(url);
    this.#home = this.#pickHome();
    this.#streams.onDisconnected(new KafkaError('NETWORK_EXCEPTION', `${url}: ${reason}`));
  }

  #addresses(): string[] {
    const { bootstrap, oneAddress } = this.runtime;
    const learned = oneAddress ? [] : this.#brokers.map(({ nodeId }) => this.urlOf(nodeId) as string);
    return [...new Set([...bootstrap, ...learned])];
  }

  #pickHome(): string {
    const all = this.#addresses();
    if (all.every((url) => this.#tried.includes(url))) this.#tried = all.length > 1 ? [this.#home] : [];
    const left = all.filter((url) => !this.#tried.includes(url));
    return left[Math.floor(this.runtime.random.float() * left.length)] as string;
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
