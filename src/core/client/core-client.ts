/**
 * The client of the core: producers, consumers, transactions and the admin client. `core-node.ts` creates one for
 * Node.js. On any other platform, such as the simulator, call `new CoreClient(new ClientContext(options, ports))`.
 */

import { withEdition } from '../platform/editions.ts';
import { CoreAdmin } from './admin/core-admin.ts';
import type { AdminOptions } from './admin/types.ts';
import type { ClientContext } from './client-context.ts';
import type { ClientEvents, ClientStatus } from './client-events.ts';
import { type CloseOptions, closeWithin } from './close-limit.ts';
import type { Closable } from './closing.ts';
import type { Cluster } from './cluster/cluster.ts';
import { Consumer } from './consumer/consumer.ts';
import { CONSUMER_RULES, type ConsumerOptions } from './consumer/options.ts';
import { ClientError, closedError } from './errors.ts';
import { addKafkaJsStubs, checkEvent } from './kafkajs-hints.ts';
import type { ClientMetrics } from './metrics.ts';
import type { Rules } from './option-rules.ts';
import { PRODUCER_RULES, type ProducerOptions } from './producer/options.ts';
import { Producer } from './producer/producer.ts';
import { TransactionalProducer } from './producer/transactional-producer.ts';
import type { TextOrBytes } from './serde.ts';
import { bounded, CALL_RULES, type CallOptions } from './waiting.ts';

export const ADMIN_RULES = CALL_RULES satisfies Rules<AdminOptions>;

/** What a subclass that has connections of its own passes to `CoreClient`. */
interface OwnConnections {
  /** Called when `refreshToken` has obtained a new token. */
  onTokenRefreshed(): void;
  /** Called after all parts have closed. */
  close(): void;
}

/** @internal The package exports only its subclass `OdradekClient`. */
export class CoreClient<E extends number = number> {
  /** The edition that the client was created with. */
  readonly edition: E | undefined;
  readonly #context: ClientContext;
  readonly #cluster: Cluster;
  readonly #ownConnections: OwnConnections | undefined;

  constructor(context: ClientContext, ownConnections?: OwnConnections) {
    this.edition = context.cluster.runtime.edition as E | undefined;
    this.#context = context;
    this.#cluster = context.cluster;
    this.#ownConnections = ownConnections;
  }

  /**
   * Creates a transactional producer. The records of each transaction are committed or aborted atomically.
   *
   * @throws ClientError `INVALID_CONFIG` for an invalid option, `CLOSED` after `close`
   */
  producer<K = TextOrBytes, V = TextOrBytes>(
    options: ProducerOptions<K, V> & { readonly transactionalId: string },
  ): TransactionalProducer<K, V>;
  /** Creates a producer whose types are inferred from its serializers: `client.producer({ value: json<Order>() })`. */
  producer<K = TextOrBytes, V = TextOrBytes>(options: ProducerOptions<K, V>): Producer<K, V>;
  /** Creates a producer whose keys and values are strings or bytes. */
  producer(options?: ProducerOptions): Producer;
  producer(options: ProducerOptions = {}): Producer {
    const cluster = this.#context.clusterFor('producer', PRODUCER_RULES, options);
    if (options.transactionalId === undefined) return this.#context.open.add(new Producer(cluster, options));
    const producer = new TransactionalProducer(cluster, options);
    producer.warnsOfAbort = true;
    return this.#context.open.add(producer);
  }

  /**
   * Creates a consumer whose key and value types are inferred from its deserializers. Call `subscribe` or
   * `assign` to start reading.
   *
   * @throws ClientError `INVALID_CONFIG` for an invalid option, `CLOSED` after `close`
   */
  consumer<K = Uint8Array, V = Uint8Array>(options: ConsumerOptions<K, V>): Consumer<K, V>;
  /** Creates a consumer that returns keys and values as bytes. */
  consumer(options?: ConsumerOptions): Consumer;
  consumer(options: ConsumerOptions = {}): Consumer {
    const cluster = this.#context.clusterFor('consumer', CONSUMER_RULES, options);
    return this.#context.open.addReader(
      new Consumer(
        cluster,
        consumerOptionsFor(this.edition, options),
        cluster.runtime.tracer?.consumer(options.group),
      ),
    );
  }

  /**
   * Calls the token function and reauthenticates the open connections now, for example after the user has joined a
   * team. Open subscriptions and tables then follow the new claims. One that is denied stays open only with
   * `waitForAccess`. Without `sasl.token`, it does nothing.
   *
   * @throws ClientError `TOKEN_UNAVAILABLE` if the token function fails, in which case the client keeps trying
   * @throws KafkaError `SASL_AUTHENTICATION_FAILED` if the token is rejected or the user is signed out
   */
  async refreshToken(options?: CallOptions): Promise<void> {
    if (this.#cluster.closed) throw closedError('client');
    await bounded(this.#cluster, options, async () => {
      await this.#context.tokens?.refresh();
      this.#ownConnections?.onTokenRefreshed();
    });
  }

  /** @internal Returns the connections and metadata, for code of this package that sends its own requests. */
  internalCluster(): Cluster {
    return this.#context.openCluster();
  }

  /** @internal Like `internalCluster`, but closing the client also closes `user`. */
  attach(user: Closable): Cluster {
    this.#context.open.addReader(user);
    return this.internalCluster();
  }

  /** Creates an admin client, which retries each request for up to `timeoutMs` (default 30,000). */
  admin(options: AdminOptions = {}): CoreAdmin {
    return new CoreAdmin(this.#context.clusterFor('admin', ADMIN_RULES, options), options);
  }

  /**
   * Adds a listener for an event of this client or of its producers and consumers. Returns a function that
   * removes the listener.
   */
  on<N extends keyof ClientEvents>(name: N, listener: (event: ClientEvents[N]) => void): () => void {
    checkEvent(this.#cluster, 'client', name);
    if (name === 'status') this.status();
    return this.#cluster.events.on(name, listener);
  }

  /**
   * Returns whether the client can work, without a request. From the first call on, the client connects and reconnects
   * by itself, so the result suits a readiness probe.
   */
  status(): ClientStatus {
    return this.#cluster.status();
  }

  /**
   * Resolves once a node has accepted the client, and a majority of the voters has responded to that node. It needs no
   * permission. `timeoutMs` defaults to 5,000.
   *
   * @throws ClientError `TIMED_OUT`, with the last failure as its cause
   * @throws KafkaError if the credentials or the `clusterId` are wrong
   */
  ping({ timeoutMs = 5_000, signal }: CallOptions = {}): Promise<void> {
    return this.#cluster.ping({ timeoutMs, signal });
  }

  /**
   * Returns connection and request statistics since the client was created, including its producers and
   * consumers.
   */
  metrics(): ClientMetrics {
    return this.#cluster.stats.snapshot();
  }

  /**
   * Shuts down gracefully. Workers finish their running jobs. Consumers then finish their running handlers, or the
   * record of a `for await` loop, and commit. Until then, producers and queues accept writes; they flush last.
   * A handler or loop body must not await this call, because the call waits for it.
   *
   * `timeoutMs` limits the whole shutdown, including producers and consumers that are already closing.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    try {
      await closeWithin(this.#cluster, options, (signal) =>
        this.#context.open.close(this.#cluster.runtime, { ...options, signal }),
      );
    } finally {
      this.#cluster.close();
      this.#ownConnections?.close();
      this.#context.tokens?.close();
      this.#context.runningTime?.close();
    }
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

addKafkaJsStubs('producer', Producer);
addKafkaJsStubs('consumer', Consumer);

/** @throws ClientError `INVALID_CONFIG` if a group has two different starts */
function consumerOptionsFor(edition: number | undefined, given: ConsumerOptions): ConsumerOptions {
  const options = withEdition(edition, 'consumer', withEdition(edition, 'readers', given));
  const { group, from, autoOffsetReset } = options;
  if (edition === undefined || group === undefined) return options;
  if (from !== 'earliest' && from !== 'latest') return withEdition(edition, 'group', options);
  if ((autoOffsetReset ?? from) !== from)
    throw new ClientError(
      'INVALID_CONFIG',
      'consumer: with a group, from and autoOffsetReset both choose the start of a new group; remove from',
    );
  return { ...options, from: 'committed', autoOffsetReset: from };
}
