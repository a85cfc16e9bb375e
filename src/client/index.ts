/// <reference lib="esnext.disposable" preserve="true" />

/**
 * The exported client, for Node.js and browsers: `CoreClient` with queues, share consumers and live data.
 * This layer imports no `node:` module, only `protocol/`, the transport's RpcClient and the portable parts of
 * `platform/`. The WebSocket dialer, clock, timers and random source are injected by `node.ts` or `browser.ts`, the
 * two entry points of `import 'odradek'`.
 *
 * Start reading in `producer/producer.ts`, `consumer/consumer.ts` or `admin/core-admin.ts`. All three send their
 * requests through `cluster/cluster.ts`.
 */

import type { AdminOptions } from '../core/client/admin/types.ts';
import { ClientContext, type ClientPorts } from '../core/client/client-context.ts';
import type { ConsumerRecord, Deserializers } from '../core/client/consumer/options.ts';
import { ADMIN_RULES, CoreClient } from '../core/client/core-client.ts';
import { closedError } from '../core/client/errors.ts';
import { addKafkaJsStubs } from '../core/client/kafkajs-hints.ts';
import type { ClientOptions } from '../core/client/options.ts';
import type { Deserializer, TextOrBytes } from '../core/client/serde.ts';
import type { WithoutSerde } from '../core/platform/editions.ts';
import { LiveConnection } from '../live/client/connection.ts';
import { type CurrentRecord, type LookupOptions, Lookups } from '../live/client/lookups.ts';
import type { DefaultValue, SubscribeOptions, TableOptions } from '../live/client/options.ts';
import { Subscription } from '../live/client/subscription.ts';
import { Table } from '../live/client/table.ts';
import { Queue } from '../queues/client/queue.ts';
import { SHARE_CONSUMER_RULES, ShareConsumer } from '../queues/client/share/share-consumer.ts';
import type { ShareConsumerOptions } from '../queues/client/share/types.ts';
import type { QueueOptions } from '../queues/client/types.ts';
import { Admin } from './admin/admin.ts';

export type * from '../core/client/admin/operation-types.ts';
export type * from '../core/client/admin/types.ts';
export type { ClientPorts } from '../core/client/client-context.ts';
export type { ClientEvents, ClientStatus } from '../core/client/client-events.ts';
export type { CloseOptions } from '../core/client/close-limit.ts';
export { Consumer, type PollOptions } from '../core/client/consumer/consumer.ts';
export type { ConsumerHealth } from '../core/client/consumer/health.ts';
export type { OffsetAndTimestamp } from '../core/client/consumer/offset-lookups.ts';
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
} from '../core/client/consumer/options.ts';
export type { PauseTargets } from '../core/client/consumer/pauses.ts';
export type * from '../core/client/consumer/run/types.ts';
export {
  ClientError,
  type ClientErrorCode,
  DeliveryError,
  DeserializationError,
  LogTruncationError,
  OffsetResetError,
  UnrecoverableError,
} from '../core/client/errors.ts';
export type { JsonOptions } from '../core/client/json-options.ts';
export type { KeyFilterOptions } from '../core/client/key-filter.ts';
export type {
  ClientMetrics,
  ConsumerMetrics,
  Distribution,
  ProducerMetrics,
} from '../core/client/metrics.ts';
export type {
  ClientOptions,
  OdradekOptions,
  SaslOptions,
  SaslPasswordOptions,
  SaslTokenOptions,
  TokenResult,
} from '../core/client/options.ts';
export { SendManyError } from '../core/client/producer/delivery.ts';
export type { Acks, ProducerLimits, ProducerOptions } from '../core/client/producer/options.ts';
export { type Partitioner, type PartitionerInput, roundRobin } from '../core/client/producer/partitioning.ts';
export { Producer, type SendOptions } from '../core/client/producer/producer.ts';
export type { HeadersInput, ProducerRecord, RecordMetadata } from '../core/client/producer/record.ts';
export {
  type OffsetSource,
  type Transaction,
  TransactionalProducer,
} from '../core/client/producer/transactional-producer.ts';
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
} from '../core/client/serde.ts';
export type { TracedRecord, Tracing } from '../core/client/tracing.ts';
export type { Abortable, CallOptions } from '../core/client/waiting.ts';
export type { WriteTimeout } from '../core/client/write-deadline.ts';
export { type ErrorName, KafkaError } from '../core/protocol/errors/errors.ts';
export type { RecordHeader } from '../core/protocol/records/record-batch-builder.ts';
export { BatchLimitError } from '../core/protocol/records/record-decoder.ts';
export type * from '../core/protocol/scaling/types.ts';
export type { CurrentRecord, LookupOptions } from '../live/client/lookups.ts';
export type {
  LiveError,
  LiveStatus,
  ReadOptions,
  SubscribeOptions,
  SubscriptionPosition,
  SubscriptionStart,
  TableOptions,
} from '../live/client/options.ts';
export { Subscription, type SubscriptionEvents } from '../live/client/subscription.ts';
export { Table, type TableEvents } from '../live/client/table.ts';
export * from '../queues/client/adding/add-types.ts';
export type { DrainedJobs, DrainOptions, FoundJob } from '../queues/client/admin/job-control-types.ts';
export type * from '../queues/client/admin/job-types.ts';
export type { ListQueueKeysOptions, QueueKey, QueueKeys } from '../queues/client/admin/keys.ts';
export type * from '../queues/client/admin/types.ts';
export { type DeadJob, DeadLetters } from '../queues/client/dead-letters/dead-letters.ts';
export { Queue } from '../queues/client/queue.ts';
export { ShareConsumer } from '../queues/client/share/share-consumer.ts';
export type * from '../queues/client/share/types.ts';
export type * from '../queues/client/tracking/flow-types.ts';
export type * from '../queues/client/tracking/job-record-types.ts';
export type * from '../queues/client/tracking/job-status.ts';
export type * from '../queues/client/types.ts';
export { Worker } from '../queues/client/workers/worker.ts';
export { Admin } from './admin/admin.ts';

/** Every queue object has its own producers, so opening one per job is a leak. */
const QUEUE_OBJECTS_WARNING = 100;

/** A client for one cluster. Its producers, consumers and admin clients share connections and metadata. */
export class OdradekClient<E extends number = number> extends CoreClient<E> {
  readonly #context: ClientContext;
  #live: LiveConnection | undefined;
  #keyLookups: Lookups | undefined;

  /** @internal */
  constructor(options: ClientOptions, ports: ClientPorts) {
    const context = new ClientContext(options, ports);
    super(context, {
      onTokenRefreshed: () => this.#live?.onTokenRefreshed(),
      close: () => this.#live?.close(),
    });
    this.#context = context;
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
    return this.#context.open.add(new Subscription(this.#liveConnection(), topic, options));
  }

  /**
   * Returns a live map of the latest value of each key of a compacted topic.
   *
   * @throws ClientError `INVALID_CONFIG` for an invalid option, `CLOSED` after `close`
   */
  table<V = DefaultValue<E>>(topic: string, options: TableOptions<V> = {}): Table<V> {
    return this.#context.open.add(new Table(this.#liveConnection(), topic, options));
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
   * Returns a job queue, whose values are JSON by default. Its topics are created when they are first needed.
   *
   * @throws ClientError `INVALID_CONFIG` for an invalid name or option, `CLOSED` after `close`
   */
  queue<V = unknown, R = unknown>(name: string, options: QueueOptions<V, R> = {}): Queue<V, R> {
    const cluster = this.#context.openCluster();
    const namesakes = this.#context.open.parts.filter((each) => each instanceof Queue && each.name === name);
    if (namesakes.length === QUEUE_OBJECTS_WARNING)
      cluster.warnOnce(
        `queue: ${name} was opened ${namesakes.length} times; reuse one object, or close them`,
      );
    return this.#context.open.add(
      new Queue(cluster, name, options, (topic, read) => this.subscribe(topic, read)),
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
    return this.#context.open.add(
      new ShareConsumer(this.#context.clusterFor('shareConsumer', SHARE_CONSUMER_RULES, options), options),
    );
  }

  /** Creates an admin client, which retries each request for up to `timeoutMs` (default 30,000). */
  override admin(options: AdminOptions = {}): Admin {
    return new Admin(this.#context.clusterFor('admin', ADMIN_RULES, options), options);
  }

  #liveConnection(): LiveConnection {
    if (this.#context.cluster.closed) throw closedError('client');
    this.#live ??= new LiveConnection(this.#context.linkRuntime);
    return this.#live;
  }

  #lookups(): Lookups {
    this.#live ??= new LiveConnection(this.#context.linkRuntime);
    // The calls of a closed client reject instead of throwing, as other asynchronous calls do.
    if (this.#context.cluster.closed) this.#live.close();
    this.#keyLookups ??= new Lookups(this.#live);
    return this.#keyLookups;
  }
}

addKafkaJsStubs('admin', Admin);
