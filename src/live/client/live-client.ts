/** The small client of `odradek/live`. A test limits the size of its bundle, so it does not use `cluster/cluster.ts`. */

import type { ClientPorts } from '../../client/index.ts';
import type { CloseOptions } from '../../core/client/close-limit.ts';
import type { ConsumerRecord } from '../../core/client/consumer/options.ts';
import { ClientError, closedError } from '../../core/client/errors.ts';
import { jsonOptions } from '../../core/client/json-options.ts';
import { checkedLater, editionRule, integer, ofType, type Rules } from '../../core/client/option-rules.ts';
import { addressesOf, type ClientOptions, type SaslTokenOptions } from '../../core/client/options.ts';
import type { ProducerRecord, RecordMetadata } from '../../core/client/producer/record.ts';
import { headersOf } from '../../core/client/producer/record-serializer.ts';
import { type Deserializer, type TextOrBytes, tagOf, textOrBytes } from '../../core/client/serde.ts';
import { TokenSource } from '../../core/client/token-source.ts';
import { atMostUntil, bounded, type CallbackOptions, type CallOptions } from '../../core/client/waiting.ts';
import { closeOutageMsOf, type WithoutSerde, withEdition } from '../../core/platform/editions.ts';
import { consoleLogger } from '../../core/platform/logging/console-logger.ts';
import { setCodecLoader } from '../../core/protocol/codecs/compression.ts';
import { type RecordInput, sizeAsBatch } from '../../core/protocol/records/record-batch-builder.ts';
import { LiveConnection } from './connection.ts';
import { type CurrentRecord, type LookupOptions, Lookups } from './lookups.ts';
import { checkOptions, type DefaultValue, type SubscribeOptions, type TableOptions } from './options.ts';
import { Subscription } from './subscription.ts';
import { Table } from './table.ts';
import { TopicSender } from './topic-sender.ts';

export type { CloseOptions } from '../../core/client/close-limit.ts';
export type { ConsumerRecord } from '../../core/client/consumer/options.ts';
export { ClientError, DeliveryError } from '../../core/client/errors.ts';
export type { JsonOptions } from '../../core/client/json-options.ts';
export type { TokenResult } from '../../core/client/options.ts';
export type { RecordMetadata } from '../../core/client/producer/record.ts';
export { bytes, type Deserializer, json, type Serializer, string } from '../../core/client/serde.ts';
export type { CallOptions } from '../../core/client/waiting.ts';
export { KafkaError } from '../../core/protocol/errors/errors.ts';
export type { JobState, JobStatus } from '../../queues/client/tracking/job-status.ts';
export type { CurrentRecord, LookupOptions } from './lookups.ts';
export type {
  LiveError,
  LiveStatus,
  ReadOptions,
  SubscribeOptions,
  SubscriptionPosition,
  SubscriptionStart,
  TableOptions,
} from './options.ts';
export type { Subscription, SubscriptionEvents } from './subscription.ts';
export type { Table, TableEvents } from './table.ts';

/** The options of `new OdradekLive`. */
export interface LiveOptions
  extends Pick<ClientOptions, 'bootstrap' | 'clusterId' | 'clientId' | 'json' | 'edition'> {
  /** Opens all connections to the bootstrap address, such as a load balancer. Default false. */
  readonly oneAddress?: boolean;
  /** The token provider. Authentication with a password requires the full client. */
  readonly sasl?: SaslTokenOptions;
  /** The time after which `send` starts no further attempt, in milliseconds. Default 30,000. */
  readonly deliveryTimeoutMs?: number;
  /** The maximum size of the unacknowledged records, in bytes. Default 8 MiB. */
  readonly bufferBytesMax?: number;
}

/** A record for `send`. Strings are sent as UTF-8. */
export type LiveRecord = Pick<
  ProducerRecord<TextOrBytes, TextOrBytes>,
  'topic' | 'key' | 'value' | 'headers'
>;

const CLIENT_RULES: Rules<LiveOptions> = {
  bootstrap: checkedLater,
  clientId: ofType('string'),
  clusterId: ofType('string'),
  oneAddress: ofType('boolean'),
  // The message omits the value, which may be a token.
  sasl: (value) => (typeof Object(value).token === 'function' ? undefined : 'sasl.token must be a function'),
  deliveryTimeoutMs: integer(0),
  bufferBytesMax: integer(0),
  json: jsonOptions,
  edition: editionRule,
};

/** A client that subscribes, keeps tables, looks up keys and sends. */
export class LiveClient<E extends number = number> {
  /** The edition that the client was created with. */
  readonly edition: E | undefined;
  readonly #connection: LiveConnection;
  readonly #lookups: Lookups;
  readonly #options: LiveOptions;
  readonly #tokens: TokenSource | undefined;
  readonly #readers = new Set<Pick<Subscription, 'close'>>();
  readonly #senders = new Map<string, TopicSender>();
  #bufferedBytes = 0;
  /** The time of the last acknowledgement, or of the call of `close` if that is later. */
  #progressAtMs = 0;
  #closed = false;

  /** @internal */
  constructor(options: LiveOptions, ports: ClientPorts) {
    const bootstrap = addressesOf(options?.bootstrap, []);
    checkOptions('client', CLIENT_RULES, options);
    const { sasl, edition, oneAddress = false, clientId = 'odradek-live' } = options;
    if (ports.codecs) setCodecLoader(ports.codecs);
    this.#options = options;
    this.edition = edition as E | undefined;
    const warnings = ports.logger ?? consoleLogger;
    this.#tokens = sasl && new TokenSource(sasl, { ...ports, warnings });
    this.#connection = new LiveConnection({
      bootstrap,
      ...ports,
      oneAddress,
      clusterId: options.clusterId,
      clientId,
      // A browser delays new WebSockets by up to 5 s after failed connections.
      connectTimeoutMs: 7_000,
      requestTimeoutMs: 15_000,
      warnings,
      json: withEdition(edition, 'json', options.json),
      edition,
      login: this.#tokens,
    });
    this.#lookups = new Lookups(this.#connection);
  }

  /** True once `close` was called. */
  get closed(): boolean {
    return this.#closed;
  }

  /**
   * Follows a topic, or the records with certain keys.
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
    return this.#track(new Subscription(this.#open(), topic, options));
  }

  /**
   * Returns a live map of the latest value of each key of a compacted topic.
   *
   * @throws ClientError `INVALID_CONFIG` for an invalid option, `CLOSED` after `close`
   */
  table<V = DefaultValue<E>>(topic: string, options: TableOptions<V> = {}): Table<V> {
    return this.#track(new Table(this.#open(), topic, options));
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
    return this.#lookups.get(topic, key, options);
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
    return this.#lookups.getLast(topic, key, count, options);
  }

  /**
   * Writes a record, and resolves once all in-sync replicas have it. Retries write no duplicates, and records with
   * the same key keep the order of the calls.
   *
   * @throws DeliveryError if the record was rejected, after `deliveryTimeoutMs` or `timeoutMs`, or if `signal` fires
   * @throws ClientError `INVALID_RECORD`, `BUFFER_EXHAUSTED` or `CLOSED`
   */
  async send(record: LiveRecord, options?: CallbackOptions): Promise<RecordMetadata> {
    const connection = this.#open();
    const { deliveryTimeoutMs = 30_000, bufferBytesMax = 8_388_608 } = this.#options;
    const input = serialize(record, Math.floor(connection.runtime.clock.wallMs()));
    const size = sizeAsBatch(input);
    if (this.#bufferedBytes + size > bufferBytesMax)
      throw new ClientError(
        'BUFFER_EXHAUSTED',
        `the unsent records exceed bufferBytesMax (${bufferBytesMax})`,
      );
    const sender = this.#senders.get(record.topic) ?? new TopicSender(connection, record.topic);
    this.#senders.set(record.topic, sender);
    this.#bufferedBytes += size;
    try {
      const metadata = await sender.send(input, deliveryTimeoutMs, options);
      this.#progressAtMs = connection.runtime.clock.monotonicMs();
      return metadata;
    } finally {
      this.#bufferedBytes -= size;
    }
  }

  /**
   * Calls the token function and reauthenticates the open connections now, for example after the user has joined a
   * team. Open subscriptions and tables then follow the new claims. One that is denied stays open only with
   * `waitForAccess`. Without `sasl`, it does nothing.
   *
   * @throws ClientError `TOKEN_UNAVAILABLE` if the token function fails, in which case the client keeps trying
   * @throws KafkaError `SASL_AUTHENTICATION_FAILED` if the token is rejected or the user is signed out
   */
  async refreshToken(options?: CallOptions): Promise<void> {
    await bounded(this.#open(), options, async () => {
      await this.#tokens?.refresh();
      this.#connection.onTokenRefreshed();
    });
  }

  /** Closes the subscriptions and tables, waits for pending sends, and closes the connections. */
  async close({ timeoutMs, signal }: CloseOptions = {}): Promise<void> {
    this.#closed = true;
    for (const reader of this.#readers) reader.close();
    const { runtime } = this.#connection;
    const waitMs = timeoutMs ?? closeOutageMsOf(this.edition) ?? Number.POSITIVE_INFINITY;
    let isFlushed = false;
    const flushing = Promise.all([...this.#senders.values()].map(({ flushed }) => flushed)).then(
      () => (isFlushed = true),
    );
    this.#progressAtMs = runtime.clock.monotonicMs();
    // Without `timeoutMs`, each acknowledgement renews the time.
    for (let sinceMs = -1; sinceMs < this.#progressAtMs;) {
      sinceMs = this.#progressAtMs;
      await atMostUntil(runtime, sinceMs + waitMs, flushing, signal);
      if (timeoutMs !== undefined) break;
    }
    if (!isFlushed && this.#bufferedBytes > 0)
      runtime.warnings.warn({}, `close() could not confirm ${this.#bufferedBytes} bytes of records`);
    this.#connection.close();
    this.#tokens?.close();
  }

  #open(): LiveConnection {
    if (this.#closed) throw closedError('client');
    return this.#connection;
  }

  #track<T extends Pick<Subscription, 'on' | 'close'>>(reader: T): T {
    this.#readers.add(reader);
    reader.on('status', ({ status }) => status === 'closed' && this.#readers.delete(reader));
    return reader;
  }
}

function serialize(record: LiveRecord, timestamp: number): RecordInput {
  try {
    const { topic, key = null, value, headers = [], ...others } = record;
    if (typeof topic !== 'string' || Object.keys(others).length > 0)
      throw new TypeError('a record must be { topic, key, value, headers }');
    return {
      timestamp,
      key: copyOf(key),
      value: copyOf(value),
      headers: headersOf(headers).map((header) => ({ ...header, value: copyOf(header.value) })),
    };
  } catch (cause) {
    throw new ClientError('INVALID_RECORD', (cause as Error).message, { cause });
  }
}

/** Copies the bytes, because the application may reuse its buffer while the record is queued. */
function copyOf(data: TextOrBytes | null): Uint8Array | null {
  if (data === null) return null;
  const bytes = textOrBytes.serialize(data, '');
  if (tagOf(bytes) === '[object Uint8Array]') return new Uint8Array(bytes);
  throw new TypeError(`${tagOf(data)} is not a string, bytes or null; use JSON.stringify`);
}
