/// <reference lib="esnext.disposable" preserve="true" />

/**
 * The producer, consumer and admin client, for Node.js and browsers. This layer imports no `node:` module,
 * only `protocol/`, the transport's RpcClient and the portable parts of `platform/`. The WebSocket dialer,
 * clock, timers and random source are injected by `node.ts` or `browser.ts`, the two entry points of `import
 * 'odradek'`.
 *
 * Start reading in `producer/producer.ts`, `consumer/consumer.ts` or `admin/admin.ts`. All three send their
 * requests through `cluster/cluster.ts`.
 */

import { type WithoutSerde, withEdition } from '../platform/editions.ts';
import { consoleLogger } from '../platform/logging/console-logger.ts';
import type { Clock, Dialer, Digests, Isolate, Logger, Random, Timers } from '../platform/ports.ts';
import { type CodecLoader, setCodecLoader } from '../protocol/codecs/compression.ts';
import type { ClientAuthenticator } from '../transport/rpc/sasl-client.ts';
import { Admin } from './admin/admin.ts';
import type { AdminOptions } from './admin/types.ts';
import type { ClientEvents, ClientStatus } from './client-events.ts';
import { type CloseOptions, closeWithin } from './close-limit.ts';
import { type Closable, OpenParts } from './closing.ts';
import { CLUSTER_DEFAULTS, Cluster } from './cluster/cluster.ts';
import { NodeDirectory } from './cluster/node-directory.ts';
import { type ClientRuntime, silentLogger } from './cluster/rpc.ts';
import { RpcLink } from './cluster/rpc-link.ts';
import { Consumer } from './consumer/consumer.ts';
import { consumerOptionsFor } from './consumer/edition.ts';
import {
  CONSUMER_RULES,
  type ConsumerOptions,
  type ConsumerRecord,
  type Deserializers,
} from './consumer/options.ts';
import { ClientError, closedError } from './errors.ts';
import { jsonOptions } from './json-options.ts';
import { addKafkaJsStubs, checkEvent, OTHER_OPTIONS } from './kafkajs-hints.ts';
import { limitRules, withLimits } from './limits.ts';
import { LiveConnection, type LiveRuntime } from './live/connection.ts';
import { type CurrentRecord, type LookupOptions, Lookups } from './live/lookups.ts';
import type { DefaultValue, SubscribeOptions, TableOptions } from './live/options.ts';
import { Subscription } from './live/subscription.ts';
import { Table } from './live/table.ts';
import { loginOf } from './login.ts';
import type { ClientMetrics } from './metrics.ts';
import {
  check,
  checkedLater,
  editionRule,
  knownOptions,
  ofType,
  type Rules,
  unknownOptions,
} from './option-rules.ts';
import { addressesOf, type ClientOptions, type OdradekOptions } from './options.ts';
import { PRODUCER_RULES, type ProducerOptions } from './producer/options.ts';
import { Producer } from './producer/producer.ts';
import { TransactionalProducer } from './producer/transactional-producer.ts';
import { Queue } from './queue/queue.ts';
import type { QueueOptions } from './queue/types.ts';
import type { RunningTime } from './running-time.ts';
import type { Deserializer, TextOrBytes } from './serde.ts';
import { SHARE_CONSUMER_RULES, ShareConsumer } from './share/share-consumer.ts';
import type { ShareConsumerOptions } from './share/types.ts';
import { TokenSource } from './token-source.ts';
import { bounded, CALL_RULES, type CallOptions } from './waiting.ts';

export { type ErrorName, KafkaError } from '../protocol/errors/errors.ts';
export type { RecordHeader } from '../protocol/records/record-batch-builder.ts';
export { BatchLimitError } from '../protocol/records/record-decoder.ts';
export type * from '../protocol/scaling/types.ts';
export { Admin } from './admin/admin.ts';
export type * from './admin/operation-types.ts';
export type { DrainedJobs, DrainOptions, FoundJob } from './admin/queues/job-control-types.ts';
export type * from './admin/queues/job-types.ts';
export type { ListQueueKeysOptions, QueueKey, QueueKeys } from './admin/queues/keys.ts';
export type * from './admin/queues/types.ts';
export type * from './admin/types.ts';
export type { ClientEvents, ClientStatus } from './client-events.ts';
export type { CloseOptions } from './close-limit.ts';
export { Consumer, type PollOptions } from './consumer/consumer.ts';
export type { ConsumerHealth } from './consumer/health.ts';
export type { OffsetAndTimestamp } from './consumer/offset-lookups.ts';
export type {
  ConsumerLimits,
  ConsumerOptions,
  ConsumerRecord,
  DeserializationPolicy,
  GroupMetadata,
  OffsetReset,
  PartitionOffset,
  RebalanceListener,
  StartFrom,
  TopicPartition,
} from './consumer/options.ts';
export type { PauseTargets } from './consumer/pauses.ts';
export type * from './consumer/run/types.ts';
export {
  ClientError,
  type ClientErrorCode,
  DeliveryError,
  DeserializationError,
  LogTruncationError,
  OffsetResetError,
  UnrecoverableError,
} from './errors.ts';
export type { JsonOptions } from './json-options.ts';
export type { KeyFilterOptions } from './key-filter.ts';
export type { CurrentRecord, LookupOptions } from './live/lookups.ts';
export type {
  LiveError,
  LiveStatus,
  ReadOptions,
  SubscribeOptions,
  SubscriptionPosition,
  SubscriptionStart,
  TableOptions,
} from './live/options.ts';
export { Subscription, type SubscriptionEvents } from './live/subscription.ts';
export { Table, type TableEvents } from './live/table.ts';
export type { ClientMetrics, ConsumerMetrics, Distribution, ProducerMetrics } from './metrics.ts';
export type {
  ClientOptions,
  OdradekOptions,
  SaslOptions,
  SaslPasswordOptions,
  SaslTokenOptions,
  TokenResult,
} from './options.ts';
export { SendManyError } from './producer/delivery.ts';
export type { Acks, ProducerLimits, ProducerOptions } from './producer/options.ts';
export { type Partitioner, type PartitionerInput, roundRobin } from './producer/partitioning.ts';
export { Producer, type SendOptions } from './producer/producer.ts';
export type { HeadersInput, ProducerRecord, RecordMetadata } from './producer/record.ts';
export {
  type OffsetSource,
  type Transaction,
  TransactionalProducer,
} from './producer/transactional-producer.ts';
export * from './queue/adding/add-types.ts';
export { type DeadJob, DeadLetters } from './queue/dead-letters/dead-letters.ts';
export { Queue } from './queue/queue.ts';
export type * from './queue/tracking/flow-types.ts';
export type * from './queue/tracking/job-record-types.ts';
export type * from './queue/tracking/job-status.ts';
export type * from './queue/types.ts';
export { Worker } from './queue/workers/worker.ts';
export {
  bytes,
  type Deserializer,
  header,
  json,
  type Serde,
  type Serializer,
  string,
  type TextOrBytes,
  text,
} from './serde.ts';
export { ShareConsumer } from './share/share-consumer.ts';
export type * from './share/types.ts';
export type { TracedRecord, Tracing } from './tracing.ts';
export type { Abortable, CallOptions } from './waiting.ts';
export type { WriteTimeout } from './write-deadline.ts';

/** The services that the client needs from its platform, which is Node.js or a browser. */
export interface ClientPorts {
  /** Opens WebSocket connections. */
  readonly dialer: Dialer;
  /** Provides wall-clock and monotonic time. */
  readonly clock: Clock;
  /** Schedules timeouts and retries. */
  readonly timers: Timers;
  /**
   * True if timers fire late only when the event loop is blocked, so that timeouts can exclude the blocked
   * time. False in browsers, which throttle the timers of hidden pages.
   */
  readonly hasPunctualTimers?: boolean;
  /** @internal Replaces `clock` and `timers` for timeouts, if `hasPunctualTimers` is set. */
  readonly runningTime?: RunningTime | undefined;
  /** @internal Replaces the name by which the client introduces its software to the nodes. */
  readonly softwareName?: string | undefined;
  /** @internal Replaces the option `sasl` on the connections to one address. */
  readonly loginFor?: ((url: string) => ClientAuthenticator) | undefined;
  /** @internal Set by a test cluster. */
  readonly onClusterDeleted?: ClientRuntime['onClusterDeleted'];
  /** The source of random numbers and bytes. */
  readonly random: Random;
  /** Receives log messages. Without it, only warnings are printed, to the console. */
  readonly logger?: Logger;
  /** Native hash functions for SCRAM. The default is a much slower JavaScript implementation. */
  readonly digests?: Digests;
  /** Loads the compression codecs. Without it, only uncompressed batches can be written and read. */
  readonly codecs?: CodecLoader;
  /** Calls a listener whenever the device regains a network, until the returned function is called. */
  readonly onOnline?: (listener: () => void) => () => void;
  /** @internal Set in browsers. */
  readonly onPageState?: ClientRuntime['onPageState'];
  /** Captures the async context of `queue.work()`, in a copy of which each job and each listener starts. */
  readonly captureContext?: () => Isolate;
}

const TIMEOUT_MS_MAX = 2 ** 31 - 1;
/** Every queue object has its own producers, so opening one per job is a leak. */
const QUEUE_OBJECTS_WARNING = 100;
const LINK_DEFAULTS = { connectTimeoutMs: 2_000, responseBytesMax: 134_217_728 };

const CLIENT_RULES: Rules<OdradekOptions> = {
  ...limitRules(CLUSTER_DEFAULTS),
  ...limitRules(LINK_DEFAULTS),
  bootstrap: checkedLater,
  clientId: checkedLater,
  logger: checkedLater,
  sasl: checkedLater,
  oneAddress: checkedLater,
  tracing: checkedLater,
  json: jsonOptions,
  edition: editionRule,
  allJobs: ofType('boolean'),
  clusterId: ofType('string'),
};
const PART_RULES = {
  producer: PRODUCER_RULES,
  consumer: CONSUMER_RULES,
  shareConsumer: SHARE_CONSUMER_RULES,
  admin: CALL_RULES satisfies Rules<AdminOptions>,
};

/** A client for one cluster. Its producers, consumers and admin clients share connections and metadata. */
export class OdradekClient<E extends number = number> {
  /** The edition that the client was created with. */
  readonly edition: E | undefined;
  readonly #cluster: Cluster;
  readonly #runningTime: RunningTime | undefined;
  readonly #open = new OpenParts();
  readonly #liveRuntime: LiveRuntime;
  readonly #tokens: TokenSource | undefined;
  #live: LiveConnection | undefined;
  #keyLookups: Lookups | undefined;

  /** @internal */
  constructor(options: ClientOptions, ports: ClientPorts) {
    const problems = unknownOptions('client', CLIENT_RULES, options ?? {}, OTHER_OPTIONS.client);
    const bootstrap = addressesOf(options?.bootstrap, problems);
    const { random, logger = silentLogger, codecs } = ports;
    const realTime = { clock: ports.clock, timers: ports.timers };
    this.#runningTime = ports.runningTime;
    const { clock, timers } = this.#runningTime ?? realTime;
    const dialer = this.#runningTime ? withoutTimeout(ports.dialer) : ports.dialer;
    const warnings = ports.logger ?? consoleLogger;
    if (codecs !== undefined) setCodecLoader(codecs);
    const { clientId = 'odradek-client', tracing, edition } = options;
    check('client', knownOptions(CLIENT_RULES), options);
    this.edition = edition as E | undefined;
    const json = withEdition(edition, 'json', options.json);
    if (tracing !== undefined && !tracing?.forClient)
      throw new ClientError('INVALID_CONFIG', 'client: tracing must be openTelemetry() from odradek/otel');
    const link = withLimits('client', LINK_DEFAULTS, options);
    const login = loginOf(options.sasl, { ...ports, warnings });
    if (login instanceof TokenSource) this.#tokens = login;
    const { oneAddress = false } = options;
    if (oneAddress && bootstrap.length > 1)
      throw new ClientError('INVALID_CONFIG', 'client: with oneAddress, bootstrap must be a single address');
    const nodes = new NodeDirectory(
      bootstrap,
      { clock, random, warnings, dialer, oneAddress },
      options.clusterId,
    );
    const openLink: ClientRuntime['openLink'] = (url, onDisconnected, mayIdle, directory) =>
      new RpcLink({
        nodes: directory,
        dialer,
        timers,
        clock,
        authenticationClock: realTime.clock,
        url,
        clientId,
        softwareName: ports.softwareName,
        login: ports.loginFor?.(url) ?? login,
        onDisconnected,
        mayIdle,
        ...link,
      });
    const limits = withLimits('client', CLUSTER_DEFAULTS, options);
    this.#cluster = new Cluster(limits, {
      nodes,
      openLink,
      dialer,
      oneAddress,
      clock,
      timers,
      realTime,
      random,
      logger,
      warnings,
      json,
      edition,
      allJobs: withEdition(edition, 'queues', options).allJobs,
      captureContext: ports.captureContext,
      onClusterDeleted: ports.onClusterDeleted,
      onPageState: ports.onPageState,
      tracer: tracing?.forClient(clientId),
    });
    this.#liveRuntime = {
      // Starting with a spread would give each client's runtime its own hidden class, as `RpcClient` explains.
      bootstrap,
      ...ports,
      ...link,
      nodes,
      oneAddress,
      clientId,
      login,
      warnings,
      json,
      edition,
      requestTimeoutMs: limits.requestTimeoutMs,
    };
    for (const problem of problems) this.#cluster.warnOnce(problem);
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
    const cluster = this.#ready('producer', options);
    if (options.transactionalId === undefined) return this.#open.add(new Producer(cluster, options));
    const producer = new TransactionalProducer(cluster, options);
    producer.warnsOfAbort = true;
    return this.#open.add(producer);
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
    const cluster = this.#ready('consumer', options);
    return this.#open.addReader(
      new Consumer(
        cluster,
        consumerOptionsFor(this.edition, options),
        cluster.runtime.tracer?.consumer(options.group),
      ),
    );
  }

  /**
   * Follows a topic, or the records with certain keys, without a consumer group. All subscriptions and tables of
   * a client share one connection to any node.
   *
   * @throws ClientError `INVALID_CONFIG` for an invalid option, `CLOSED` after `close`
   */
  subscribe<K = string, V = DefaultValue<E>>(
    topic: string,
    options: SubscribeOptions<K, V> & { readonly key: Deserializer<K> },
  ): Subscription<K, V>;
  /** Follows a topic whose keys are strings. The type of the values is the second type argument. */
  subscribe<K extends WithoutSerde<E, string> = string, V = DefaultValue<E>>(
    topic: string,
    options?: SubscribeOptions<K, V>,
  ): Subscription<K, V>;
  subscribe<K, V>(topic: string, options: SubscribeOptions<K, V> = {}): Subscription<K, V> {
    return this.#open.add(new Subscription(this.#liveConnection(), topic, options));
  }

  /**
   * Returns a live map of the latest value of each key of a compacted topic.
   *
   * @throws ClientError `INVALID_CONFIG` for an invalid option, `CLOSED` after `close`
   */
  table<V = DefaultValue<E>>(topic: string, options: TableOptions<V> = {}): Table<V> {
    return this.#open.add(new Table(this.#liveConnection(), topic, options));
  }

  /**
   * Returns the newest committed record of a key, or undefined if there is none or it is a tombstone. The result
   * includes every write that was acknowledged before the call. Calls that are made together share a request. Unless
   * the topic has `key.index.enable=true`, the nodes scan it.
   *
   * @throws KafkaError if the topic is missing or access is denied, or `UNSUPPORTED_VERSION` below feature level 14
   * @throws ClientError `TIMED_OUT`, `SERIALIZATION_FAILED`, `INVALID_CONFIG`, `ABORTED` or `CLOSED`
   */
  get<K = TextOrBytes, V = DefaultValue<E>>(
    topic: string,
    key: NoInfer<K>,
    options: LookupOptions<K, V> = {},
  ): Promise<CurrentRecord<K, V> | undefined> {
    return this.#lookups().get(topic, key, options);
  }

  /**
   * Returns the last `count` records of a key, at most 10,000, oldest first. A tombstone has the value null. It sees
   * the same writes as `get`, and fails in the same ways.
   */
  getLast<K = TextOrBytes, V = DefaultValue<E>>(
    topic: string,
    key: NoInfer<K>,
    count: number,
    options: LookupOptions<K, V> = {},
  ): Promise<ConsumerRecord<K, V>[]> {
    return this.#lookups().getLast(topic, key, count, options);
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
      await this.#tokens?.refresh();
      this.#live?.onTokenRefreshed();
    });
  }

  /**
   * Returns a job queue, whose values are JSON by default. Its topics are created when they are first needed.
   *
   * @throws ClientError `INVALID_CONFIG` for an invalid name or option, `CLOSED` after `close`
   */
  queue<V = unknown, R = unknown>(name: string, options: QueueOptions<V, R> = {}): Queue<V, R> {
    if (this.#cluster.closed) throw closedError('client');
    const namesakes = this.#open.queues.filter((each) => each.name === name);
    if (namesakes.length === QUEUE_OBJECTS_WARNING)
      this.#cluster.warnOnce(
        `queue: ${name} was opened ${namesakes.length} times; reuse one object, or close them`,
      );
    return this.#open.add(
      new Queue(this.#cluster, name, options, (topic, read) => this.subscribe(topic, read)),
    );
  }

  /**
   * Creates a member of a share group (KIP-932), which acknowledges records individually.
   *
   * @throws ClientError `INVALID_CONFIG` for an invalid option, `CLOSED` after `close`
   */
  shareConsumer<K = Uint8Array, V = Uint8Array>(
    options: ShareConsumerOptions<K, V> & Deserializers<K, V>,
  ): ShareConsumer<K, V>;
  /** Creates a member of a share group that returns keys and values as bytes. */
  shareConsumer<
    K extends WithoutSerde<E, Uint8Array> = Uint8Array,
    V extends WithoutSerde<E, Uint8Array> = Uint8Array,
  >(options: ShareConsumerOptions<K, V>): ShareConsumer<K, V>;
  shareConsumer<K, V>(options: ShareConsumerOptions<K, V>): ShareConsumer<K, V> {
    return this.#open.add(new ShareConsumer(this.#ready('shareConsumer', options), options));
  }

  /** @internal Returns the connections and metadata, for code of this package that sends its own requests. */
  internalCluster(): Cluster {
    return this.#ready('admin', {});
  }

  /** @internal Like `internalCluster`, but closing the client also closes `user`. */
  attach(user: Closable): Cluster {
    this.#open.addReader(user);
    return this.internalCluster();
  }

  /** Creates an admin client, which retries each request for up to `timeoutMs` (default 30,000). */
  admin(options: AdminOptions = {}): Admin {
    return new Admin(this.#ready('admin', options), options);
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
        this.#open.close(this.#cluster.runtime, { ...options, signal }),
      );
    } finally {
      this.#cluster.close();
      this.#live?.close();
      this.#tokens?.close();
      this.#runningTime?.close();
    }
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #ready(what: keyof typeof PART_RULES, options: object): Cluster {
    if (this.#cluster.closed) throw closedError('client');
    for (const problem of unknownOptions(what, PART_RULES[what], options, OTHER_OPTIONS[what]))
      this.#cluster.warnOnce(problem);
    return this.#cluster;
  }

  #liveConnection(): LiveConnection {
    if (this.#cluster.closed) throw closedError('client');
    this.#live ??= new LiveConnection(this.#liveRuntime);
    return this.#live;
  }

  #lookups(): Lookups {
    this.#live ??= new LiveConnection(this.#liveRuntime);
    // The calls of a closed client reject instead of throwing, as other asynchronous calls do.
    if (this.#cluster.closed) this.#live.close();
    this.#keyLookups ??= new Lookups(this.#live);
    return this.#keyLookups;
  }
}

addKafkaJsStubs('producer', Producer);
addKafkaJsStubs('consumer', Consumer);
addKafkaJsStubs('admin', Admin);

/**
 * Disables the WebSocket dialer's connect timeout. `RpcLink` enforces its own timeout, which excludes time
 * when the event loop is blocked.
 */
function withoutTimeout(dialer: Dialer): Dialer {
  const { silenceMsMax } = dialer;
  return {
    ...(silenceMsMax !== undefined && { silenceMsMax }),
    prefetch: (url) => dialer.prefetch?.(url),
    hasMonitoredSince: (wallMs) => dialer.hasMonitoredSince?.(wallMs) ?? false,
    connect: (url, options, handlers) =>
      dialer.connect(url, { ...options, connectTimeoutMs: TIMEOUT_MS_MAX }, handlers),
  };
}
