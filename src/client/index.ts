/// <reference lib="esnext.disposable" preserve="true" />

/**
 * The client: producer, consumer and administrator, for Node.js and browsers. It imports protocol, the
 * transport's RpcClient and the parts of platform that run anywhere, and no `node:` module: it is given its
 * WebSocket dialer, clock, timers and random numbers. `import 'odradek'` loads `node.ts` in Node.js and
 * `browser.ts` in browsers, which supply them.
 *
 * Begin reading in `producer/producer.ts`, `consumer/consumer.ts` or `admin/admin.ts`; all three send their
 * requests through `cluster/cluster.ts`. `producer/sender.ts` decides what is sent, and `fetch-positions.ts`
 * and `group-member.ts` in `consumer/` keep a consumer's state.
 */

import { consoleLogger } from '../platform/logging/console-logger.ts';
import type { Clock, Dialer, Digests, Logger, Random, Timers } from '../platform/ports.ts';
import { nodeIn } from '../platform/text/address.ts';
import { type CodecLoader, setCodecLoader } from '../protocol/compression.ts';
import type { Login } from '../transport/login.ts';
import { Admin } from './admin/admin.ts';
import type { AdminOptions } from './admin/types.ts';
import type { ClientEvents } from './client-events.ts';
import { CLUSTER_DEFAULTS, Cluster } from './cluster/cluster.ts';
import { RpcLink } from './cluster/node-links.ts';
import { silentLogger } from './cluster/rpc.ts';
import { Consumer } from './consumer/consumer.ts';
import type { ConsumerOptions } from './consumer/options.ts';
import { ClientError, closedError } from './errors.ts';
import { withLimits } from './limits.ts';
import type { ClientMetrics } from './metrics.ts';
import type { ClientOptions } from './options.ts';
import { answerOtherMethods } from './other-names.ts';
import type { ProducerOptions } from './producer/options.ts';
import { Producer } from './producer/producer.ts';
import { TransactionalProducer } from './producer/transactional-producer.ts';
import { RunningTime } from './running-time.ts';
import type { TextOrBytes } from './serde.ts';
import { unknownOptions } from './unknown-options.ts';
import { atMostUntil } from './waiting.ts';

export { type ErrorName, KafkaError } from '../protocol/errors.ts';
export { BatchLimitError } from '../protocol/record-decoder.ts';
export type { Admin } from './admin/admin.ts';
export type * from './admin/types.ts';
export type { ClientEvents } from './client-events.ts';
export type { Consumer, PollOptions } from './consumer/consumer.ts';
export type {
  ConsumerLimits,
  ConsumerOptions,
  ConsumerRecord,
  GroupMetadata,
  OffsetReset,
  PartitionOffset,
  RebalanceListener,
  StartFrom,
  TopicPartition,
} from './consumer/options.ts';
export {
  ClientError,
  type ClientErrorCode,
  DeliveryError,
  DeserializationError,
  LogTruncationError,
  OffsetResetError,
} from './errors.ts';
export type { ClientMetrics, ConsumerMetrics, Distribution, ProducerMetrics } from './metrics.ts';
export type { ClientOptions, OdradekOptions, SaslOptions, SaslTokenOptions } from './options.ts';
export { SendManyError } from './producer/delivery.ts';
export type { Acks, ProducerLimits, ProducerOptions } from './producer/options.ts';
export { type Partitioner, type PartitionerInput, roundRobin } from './producer/partitioning.ts';
export type { Producer } from './producer/producer.ts';
export type { HeadersInput, ProducerRecord, RecordMetadata } from './producer/record.ts';
export type { Transaction, TransactionalProducer } from './producer/transactional-producer.ts';
export { bytes, type Deserializer, json, type Serde, type Serializer, string, text } from './serde.ts';

/** The services that the client needs from its platform, which is Node.js or a browser. */
export interface ClientPorts {
  readonly dialer: Dialer;
  readonly clock: Clock;
  readonly timers: Timers;
  /**
   * Timers are late only while the event loop is blocked, so that such time can be left out of timeouts. Not so in
   * browsers, which delay the timers of hidden pages.
   */
  readonly hasPunctualTimers?: boolean;
  readonly random: Random;
  readonly logger?: Logger;
  /** Much faster ones than those in plain JavaScript, by which passwords are proved otherwise. */
  readonly digests?: Digests;
  /** Loads the compression codecs. Without it, only uncompressed batches can be written and read. */
  readonly codecs?: CodecLoader;
}

interface Closable {
  readonly closed: boolean;
  close(options?: { readonly timeoutMs?: number }): Promise<void>;
}

const TIMEOUT_MS_MAX = 2 ** 31 - 1;
const LINK_DEFAULTS = { connectTimeoutMs: 2_000, responseBytesMax: 134_217_728 };

/** One client of a cluster; its producers, consumers and admins share connections and metadata. */
export class OdradekClient {
  readonly #cluster: Cluster;
  readonly #runningTime: RunningTime | undefined;
  readonly #open = new Set<Closable>();

  constructor(options: ClientOptions, ports: ClientPorts) {
    const problems = unknownOptions('client', options ?? {});
    const bootstrap = addressesOf(options?.bootstrap, problems);
    const { random, logger = silentLogger, codecs } = ports;
    const realTime = { clock: ports.clock, timers: ports.timers };
    this.#runningTime = ports.hasPunctualTimers ? new RunningTime(realTime) : undefined;
    const { clock, timers } = this.#runningTime ?? realTime;
    const dialer = this.#runningTime ? withoutTimeout(ports.dialer) : ports.dialer;
    const warnings = ports.logger ?? consoleLogger;
    if (codecs !== undefined) setCodecLoader(codecs);
    const { clientId = 'odradek-client' } = options;
    const link = withLimits('client', LINK_DEFAULTS, options);
    const login = loginOf(options.sasl, ports);
    const { oneAddress = false } = options;
    if (oneAddress && bootstrap.length > 1)
      throw new ClientError('INVALID_CONFIG', 'client: with oneAddress, bootstrap takes one address');
    const openLink = (url: string, onDisconnected: (reason: string) => void) => {
      const serverId = nodeIn(url);
      const asked = serverId === undefined ? {} : { serverId };
      return new RpcLink({
        dialer,
        timers,
        clock,
        loginClock: realTime.clock,
        url,
        clientId,
        login,
        onDisconnected,
        ...asked,
        ...link,
      });
    };
    const limits = withLimits('client', CLUSTER_DEFAULTS, options);
    this.#cluster = new Cluster(bootstrap, limits, {
      openLink,
      oneAddress,
      clock,
      timers,
      realTime,
      random,
      logger,
      warnings,
    });
    for (const problem of problems) this.#cluster.warnOnce(problem);
  }

  /**
   * Makes a producer. Types of keys and values come from the serializers:
   * `client.producer({ value: json<Order>() })`. With a `transactionalId`, its records count together or not at
   * all.
   *
   * @throws ClientError `INVALID_CONFIG` naming the option, `CLOSED` after `close`
   */
  producer<K = TextOrBytes, V = TextOrBytes>(
    options: ProducerOptions<K, V> & { readonly transactionalId: string },
  ): TransactionalProducer<K, V>;
  producer<K = TextOrBytes, V = TextOrBytes>(options: ProducerOptions<K, V>): Producer<K, V>;
  producer(options?: ProducerOptions): Producer;
  producer(options: ProducerOptions = {}): Producer {
    const cluster = this.#ready('producer', options);
    const Kind = options.transactionalId === undefined ? Producer : TransactionalProducer;
    return this.#track(new Kind(cluster, options));
  }

  /**
   * Makes a consumer; `subscribe` or `assign` comes next. Types of keys and values come from the
   * deserializers.
   *
   * @throws ClientError `INVALID_CONFIG` naming the option, `CLOSED` after `close`
   */
  consumer<K = Uint8Array, V = Uint8Array>(options: ConsumerOptions<K, V>): Consumer<K, V>;
  consumer(options?: ConsumerOptions): Consumer;
  consumer(options: ConsumerOptions = {}): Consumer {
    return this.#track(new Consumer(this.#ready('consumer', options), options));
  }

  /** Makes an administrator. It tries each operation for up to `timeoutMs`, 30,000 by default. */
  admin(options: AdminOptions = {}): Admin {
    return new Admin(this.#ready('admin', options), options);
  }

  /**
   * Calls `listener` for each event of this name until the returned function is called. Events of the
   * producers and consumers that this client made are included.
   */
  on<N extends keyof ClientEvents>(name: N, listener: (event: ClientEvents[N]) => void): () => void {
    return this.#cluster.events.on(name, listener);
  }

  /** Connections and requests since the start, those of its producers and consumers included. */
  metrics(): ClientMetrics {
    return this.#cluster.stats.snapshot();
  }

  /**
   * Closes the producers (which flush) and the consumers (which commit, if that is automatic) of this client,
   * then its connections. `timeoutMs` bounds all of it, even where a producer or consumer is being closed
   * already. Without it, each takes its own time: a producer its `deliveryTimeoutMs`, a consumer 10,000 ms.
   */
  async close(options: { readonly timeoutMs?: number } = {}): Promise<void> {
    const { runtime } = this.#cluster;
    const { timeoutMs } = options;
    const closing = Promise.all([...this.#open].map((each) => each.close(options)));
    try {
      if (timeoutMs === undefined) await closing;
      else await atMostUntil(runtime, runtime.clock.monotonicMs() + timeoutMs, closing);
    } finally {
      this.#open.clear();
      this.#cluster.close();
      this.#runningTime?.close();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #ready(what: 'producer' | 'consumer' | 'admin', options: object): Cluster {
    if (this.#cluster.closed) throw closedError('client');
    for (const problem of unknownOptions(what, options)) this.#cluster.warnOnce(problem);
    return this.#cluster;
  }

  #track<T extends Closable>(made: T): T {
    for (const each of this.#open) if (each.closed) this.#open.delete(each);
    this.#open.add(made);
    return made;
  }
}

answerOtherMethods('producer', Producer);
answerOtherMethods('consumer', Consumer);
answerOtherMethods('admin', Admin);

/** A dialer's own connect timeout counts real time. The link has the same timeout, on its own timers. */
function withoutTimeout(dialer: Dialer): Dialer {
  const { silenceMsMax } = dialer;
  return {
    ...(silenceMsMax !== undefined && { silenceMsMax }),
    connect: (url, options, handlers) =>
      dialer.connect(url, { ...options, connectTimeoutMs: TIMEOUT_MS_MAX }, handlers),
  };
}

/** The salted password is kept, so that only the first connection takes the time to make it. */
function loginOf(sasl: ClientOptions['sasl'], { random, digests }: ClientPorts): Login | undefined {
  if (sasl === undefined) return undefined;
  const isToken = 'token' in sasl;
  const needed = isToken ? [typeof sasl.token === 'function'] : [sasl.username, sasl.password].map(isText);
  if (needed.includes(false))
    throw new ClientError(
      'INVALID_CONFIG',
      'client: sasl takes { username, password } or { token: () => ... }',
    );
  let login: Promise<Login> | undefined;
  const load = async () => {
    const { BEARER, ScramClient, javascriptDigests, saslLogin, tokenMessages } = await import(
      './security.ts'
    );
    if (isToken) return saslLogin({ mechanism: BEARER, messages: () => tokenMessages(sasl.token) });
    const { mechanism = 'SCRAM-SHA-256', ...user } = sasl;
    const scram = new ScramClient(user, digests ?? javascriptDigests, random);
    return saslLogin({ mechanism, messages: () => scram.messages() });
  };
  return async (ask, serves) => {
    login ??= load();
    return (await login)(ask, serves);
  };
}

const isText = (value: unknown) => typeof value === 'string';

/**
 * Returns the bootstrap addresses in one form. A program without type checks may give none; the error then
 * includes `problems`, which name the unknown options that it gave instead.
 */
function addressesOf(
  bootstrap: string | readonly string[] | undefined,
  problems: readonly string[],
): string[] {
  if (typeof bootstrap !== 'string' && !Array.isArray(bootstrap)) {
    const message = "client: give the address of a node, { bootstrap: 'ws://host:port' }";
    throw new ClientError('INVALID_CONFIG', [message, ...problems].join('. '));
  }
  const list = (typeof bootstrap === 'string' ? bootstrap.split(',') : bootstrap)
    .map((address) => String(address).trim())
    .filter((address) => address !== '');
  return list.map((address) => {
    const url = URL.canParse(address) ? new URL(address) : undefined;
    if (url?.protocol !== 'ws:' && url?.protocol !== 'wss:') {
      throw new ClientError('INVALID_CONFIG', `bootstrap: ${JSON.stringify(address)} is not ws://host:port`);
    }
    return `${url.protocol}//${url.host}${url.pathname.replace(/\/+$/, '')}`;
  });
}
