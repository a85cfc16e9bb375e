/**
 * Follows one topic across connections. The position moves only when the application takes a record. After a
 * reconnect, the subscription discards what it has buffered and resumes there, so it neither skips nor repeats.
 */

import type { History } from '../../core/client/cluster/history.ts';
import type { PushStream } from '../../core/client/cluster/push-streams.ts';
import type { ConsumerRecord } from '../../core/client/consumer/options.ts';
import { Emitter } from '../../core/client/emitter.ts';
import {
  ClientError,
  closedError,
  DeserializationError,
  isRetriable,
  LogTruncationError,
  OffsetResetError,
} from '../../core/client/errors.ts';
import { type KeyFilter, keyFilterOf } from '../../core/client/key-filter.ts';
import { isRejectedCredential } from '../../core/client/rejected-credentials.ts';
import { type Deserializer, keyForClient, string } from '../../core/client/serde.ts';
import { bounded, type CallOptions } from '../../core/client/waiting.ts';
import { withEdition } from '../../core/platform/editions.ts';
import { hasCodec, loadCodec } from '../../core/protocol/codecs/compression.ts';
import { ERROR_CODE, errorFor, type KafkaError } from '../../core/protocol/errors/errors.ts';
import { RecordBatchError } from '../../core/protocol/errors/record-batch-error.ts';
import type { PushedPartition } from '../../core/protocol/messages/subscribe.ts';
import {
  ATTRIBUTE,
  type RecordBatchHeader,
  splitBatches,
  verifyBatch,
} from '../../core/protocol/records/record-batch.ts';
import { decodeRecords, type RecordData } from '../../core/protocol/records/record-decoder.ts';
import { totalBytes } from '../../core/transport/websocket/ws-fragments.ts';
import type { LiveConnection } from './connection.ts';
import {
  checkOptions,
  type LiveError,
  type LiveStatus,
  SUBSCRIBE_RULES,
  type SubscribeOptions,
  type SubscriptionPosition,
  type SubscriptionStart,
  skipUnreadable,
  startFields,
  startOf,
  valueDeserializerOf,
} from './options.ts';

/** The credit of a subscription, which bounds its buffer. */
const WINDOW_BYTES = 1_048_576;
/** The number of retries after an error that another node, or the same node a moment later, may not return. */
const DOUBTFUL_RETRIES = 3;

/** The events of a subscription. */
export type SubscriptionEvents = {
  /** The status has changed, or another attempt to connect has failed. */
  readonly status: {
    /** The current status. */
    readonly status: LiveStatus;
    /** The reason why the reader is not live, if there is one. */
    readonly error: LiveError | undefined;
  };
};

/** Lets a table follow the progress of its subscription. */
interface Observer {
  /**
   * Called when all received records were taken, once they include those that existed at the start. `isAtEnds` is
   * false if a partition has fallen behind since.
   */
  onCaughtUp(isAtEnds: boolean): void;
  /** Called after the records of each message, with the start of the partition's log or -1. */
  onLogStart(partition: number, offset: number): void;
  /** Called before resuming, with the time since the last message. It may close the subscription. */
  onResume(awayMs: number): void;
}

/** One attempt to subscribe, with the messages that the application has not taken yet. */
interface Attempt {
  readonly queue: PushedPartition[];
  /**
   * The latest end offset of each started partition. The first one would not do for a table, because compaction
   * may replace a record below it with one above it.
   */
  readonly ends: Map<number, number>;
  partitionCount: number;
  owedBytes: number;
  hasCaughtUp?: boolean;
  stream?: PushStream;
  fail?(error: unknown): void;
}

/** Returns whether a known codec failed to load. */
const isCodecMissing = (error: unknown): boolean =>
  (error as KafkaError).code === 'UNSUPPORTED_COMPRESSION_TYPE' && (error as KafkaError).cause !== undefined;

const newAttempt = (): Attempt => ({
  queue: [],
  ends: new Map(),
  partitionCount: Number.POSITIVE_INFINITY,
  owedBytes: 0,
});

/**
 * The records of a topic, pushed by any node. Create one with `client.subscribe()`, and read it with `for await`.
 * Leaving the loop closes the subscription.
 */
export class Subscription<K = string, V = string> implements AsyncIterable<ConsumerRecord<K, V>> {
  /** Resolves once every partition has its start position, and rejects if the subscription closes before that. */
  readonly ready: Promise<void>;
  readonly #connection: LiveConnection;
  readonly #topic: string;
  readonly #options: SubscribeOptions<K, V>;
  readonly #deserializers: Record<'key' | 'value', Deserializer<unknown>>;
  readonly #filter: KeyFilter;
  readonly #observer: Observer | undefined;
  readonly #events: Emitter<SubscriptionEvents>;
  readonly #positions = new Map<number, { partition: number; offset: number; leaderEpoch: number }>();
  readonly #records = this.#read();
  /** Where the partitions start that have no position yet. */
  #from: SubscriptionStart;
  #topicId: string | undefined;
  /** The cluster in which the subscription was last live. */
  #clusterId: string | null = null;
  /** The code of the last warning, which is not repeated until a message has been read. */
  #warnedOf: string | undefined;
  #attempt = newAttempt();
  #status: LiveStatus = 'connecting';
  #error: Error | undefined;
  #failures = 0;
  #doubts = 0;
  #corruptions = 0;
  #wakeReader: (() => void) | undefined;

  /** @internal Use `client.subscribe()`. */
  constructor(
    connection: LiveConnection,
    topic: string,
    options: SubscribeOptions<K, V>,
    observer?: Observer,
  ) {
    if (typeof topic !== 'string' || typeof options !== 'object')
      throw new ClientError('INVALID_CONFIG', 'expected a topic name and an object with options');
    checkOptions('subscribe', SUBSCRIBE_RULES, options);
    const [from, positions] = startOf(options.from);
    this.#connection = connection;
    this.#topic = topic;
    this.#options = withEdition(connection.runtime.edition, 'readers', options);
    const { key, value } = options;
    this.#deserializers = {
      key: keyForClient(key ?? string, value, connection.runtime),
      value: valueDeserializerOf(value, connection.runtime),
    };
    this.#filter = keyFilterOf(options);
    this.#observer = observer;
    this.#events = new Emitter(connection.runtime.warnings, undefined, connection.runtime.captureContext?.());
    this.#from = from;
    this.#topicId = positions[0]?.topicId;
    for (const { partition, offset, leaderEpoch = -1 } of positions)
      this.#advance(partition, offset, leaderEpoch);
    this.ready = whenLive(this);
    void this.#run();
  }

  /** Whether the subscription is connected. */
  get status(): LiveStatus {
    return this.#status;
  }

  /** The reason why the subscription is reconnecting or has failed. */
  get error(): LiveError | undefined {
    return this.#error;
  }

  /** True after `close` or a fatal error. */
  get closed(): boolean {
    return this.#status === 'closed';
  }

  /** Adds a listener, and returns a function that removes it. */
  on(name: 'status', listener: (event: SubscriptionEvents['status']) => void): () => void {
    return this.#events.on(name, listener);
  }

  /**
   * Returns the positions after the records returned so far, for the option `from`. Before `ready`, the list also
   * holds the start of the partitions that have no position yet.
   */
  positions(): SubscriptionPosition[] {
    const positions = [...this.#positions.values()].map((each) => ({ ...each, topicId: this.#topicId }));
    return this.#from === 'earliest'
      ? positions
      : [...positions, { partition: -1, offset: -1, from: this.#from }];
  }

  /** Waits for `ready` within a limit. The subscription keeps connecting after a timeout or an abort. */
  untilReady(options?: CallOptions): Promise<void> {
    return bounded(
      { runtime: this.#connection.runtime, failureSince: () => this.error },
      options,
      () => this.ready,
    );
  }

  /**
   * Yields the records of each partition in order, until the subscription is closed.
   *
   * @throws ClientError `OFFSET_OUT_OF_RANGE` or `LOG_TRUNCATED` if it cannot continue without a gap
   * @throws KafkaError if authentication or authorization fails, or the topic is missing or was recreated
   * @throws DeserializationError for an unreadable record, unless `onDeserializationError` skips it
   */
  [Symbol.asyncIterator](): AsyncIterator<ConsumerRecord<K, V>> {
    return this.#records;
  }

  /** Stops the subscription at once. A `for await` loop over it ends. */
  close(): void {
    this.#finish();
  }

  #finish(error?: Error): void {
    this.#abandon(error);
    this.#setStatus('closed', error);
  }

  /** Discards the current attempt. Unless the subscription closes, the next one starts at the same positions. */
  #abandon(error: unknown): void {
    this.#attempt.stream?.close();
    this.#attempt.fail?.(error);
    this.#attempt = newAttempt();
  }

  #setStatus(status: LiveStatus, error?: Error): void {
    if (this.closed) return;
    this.#status = status;
    this.#error = error;
    this.#wakeReader?.();
    this.#events.emit('status', { status, error });
  }

  async #run(): Promise<void> {
    const connection = this.#connection;
    const truncated = new ClientError('LOG_TRUNCATED', 'the cluster was restored or replaced');
    let first: History | undefined;
    let heardAtMs = connection.runtime.clock.wallMs();
    while (!this.closed) {
      const { losses } = connection;
      try {
        // A cluster with `createTopicsOnUse` creates a missing topic when it gets the metadata request.
        if (this.#doubts > 0 && this.#status === 'connecting') await connection.metadata(this.#topic);
        await connection.connect();
        // This precedes the reload of a table, whose next subscription would not know that the topic has existed.
        if (this.#isFollowingNewCluster) await this.#checkTopic();
        if (first) this.#observer?.onResume(connection.runtime.clock.wallMs() - heardAtMs);
        first ??= connection.history;
        if (first.resets !== connection.history.resets) throw truncated;
        if (!this.closed) await this.#subscribe();
      } catch (error) {
        if (this.#status === 'live') heardAtMs = connection.pushedAtMs;
        this.#attempt.stream?.close();
        const isUnrelated =
          first?.clusterId !== connection.history.clusterId &&
          (error as KafkaError | undefined)?.code === 'UNKNOWN_TOPIC_ID';
        if (this.closed) return;
        // An application that stores positions relies on offsets that only grow.
        if (isUnrelated && this.#isFollowingNewCluster && this.#topicId && !Array.isArray(this.#options.from))
          this.#startOver(truncated);
        else
          await this.#recover((isUnrelated ? truncated : error) as KafkaError, losses !== connection.losses);
      }
    }
  }

  /** True with `autoRecover`, from a change of the cluster until the subscription is live again. */
  get #isFollowingNewCluster(): boolean {
    const { clusterId } = this.#connection.history;
    return this.#options.autoRecover === true && (this.#clusterId ?? clusterId) !== clusterId;
  }

  async #checkTopic(): Promise<void> {
    const errorCode = (await this.#connection.metadata(this.#topic)).topics[0]?.errorCode;
    if (errorCode === ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION) throw errorFor(errorCode);
  }

  /** Drops the positions of the previous cluster. A table reloads when it sees the error. */
  #startOver(error: Error): void {
    this.#abandon(error);
    this.#positions.clear();
    this.#topicId = undefined;
    this.#warn('starts at the first record', error);
    this.#setStatus('reconnecting', error);
  }

  /** Without a warning, an application that only iterates would see an idle topic. */
  #warn(action: string, error: LiveError): void {
    if (error.code !== this.#warnedOf)
      this.#connection.runtime.warnings.warn({ err: error }, `The reader of ${this.#topic} ${action}`);
    this.#warnedOf = error.code;
  }

  /** Returns whether `autoRecover` covers an error. Credentials that have never worked are more likely a mistake. */
  #awaitsRepair(error: KafkaError): boolean {
    if (error.code === 'UNKNOWN_TOPIC_OR_PARTITION') return this.#isFollowingNewCluster;
    const hasConnected = this.#connection.history.clusterId !== null;
    return this.#options.autoRecover === true && hasConnected && isRejectedCredential(error);
  }

  /** Closes the subscription if the error is fatal, and otherwise waits until the next attempt is due. */
  async #recover(error: KafkaError, isDisconnected: boolean): Promise<void> {
    const { code } = error;
    const isNew = this.#status === 'connecting';
    if (code === 'TOPIC_AUTHORIZATION_FAILED' && this.#options.waitForAccess) {
      // The records that are still queued must not refill a table.
      this.#abandon(error);
      this.#setStatus(isNew ? 'connecting' : 'reconnecting', error);
      return this.#connection.waitForAccess();
    }
    const awaitsRepair = this.#awaitsRepair(error);
    if (awaitsRepair || error instanceof DeserializationError)
      this.#warn('has failed, and keeps trying', error);
    // A node may lag behind in the metadata log or in a rolling upgrade, or may not have the token keys yet.
    // Records may have been corrupted in transit.
    const isDoubtful =
      /^UNKNOWN_TOPIC|^UNSUPPORTED_VERSION|^CORRUPT/.test(code) ||
      (code === 'SASL_AUTHENTICATION_FAILED' && !isNew);
    const mayRetry =
      awaitsRepair ||
      (isDoubtful
        ? this.#doubts++ < DOUBTFUL_RETRIES
        : isRetriable(error) || isCodecMissing(error) || code === 'REBALANCE_IN_PROGRESS');
    const isMissing = !mayRetry && code === 'UNKNOWN_TOPIC_OR_PARTITION' && this.#options.waitForTopic;
    if (!mayRetry && !isMissing) return this.#finish(error);
    // Several nodes lack the topic, so all its records will be newer than the subscription.
    if (isMissing && this.#from === 'latest') this.#from = 'earliest';
    this.#setStatus(isNew ? 'connecting' : 'reconnecting', error);
    // A lost connection has its own backoff, which all subscriptions share.
    if (isDisconnected) return;
    const { losses } = this.#connection;
    await this.#connection.backOff(++this.#failures);
    const needsOtherNode = code === 'BROKER_NOT_AVAILABLE' || (this.#doubts > 1 && !isMissing);
    if (needsOtherNode && !this.closed && losses === this.#connection.losses)
      this.#connection.move(error.message);
  }

  /** Subscribes at the current positions, and rejects when that subscription ends. */
  #subscribe(): Promise<never> {
    const attempt = newAttempt();
    this.#attempt = attempt;
    return new Promise((_, onEnd) => {
      const [stream, response] = this.#connection.subscribe(
        {
          ...this.#filter,
          topic: this.#topic,
          ...(this.#topicId && { topicId: this.#topicId }),
          partitions: [...this.#positions.values()],
          ...startFields(this.#from),
          ...(this.#observer && { isTable: true }),
          isolationLevel: this.#options.isolationLevel === 'read_uncommitted' ? 0 : 1,
          creditBytes: WINDOW_BYTES,
        },
        { onPartition: (entry) => this.#onPartition(attempt, entry), onEnd },
      );
      attempt.stream = stream;
      attempt.fail = onEnd;
      response.then(({ topicId, partitionCount }) => {
        this.#topicId = topicId;
        attempt.partitionCount = partitionCount;
        this.#checkStarted();
      }, onEnd);
    });
  }

  #onPartition({ queue, ends }: Attempt, entry: PushedPartition): void {
    const { partition, errorCode, records, nextOffset, leaderEpoch, endOffset, logStartOffset } = entry;
    const isFirst = !ends.has(partition);
    ends.set(partition, endOffset);
    if (isFirst) {
      // The starts of all partitions arrive in one message, so the last records need not be counted again.
      if (errorCode === 0 && Object(this.#from).last) this.#from = 'earliest';
      if (errorCode !== 0) this.#finish(this.#errorOf(entry));
      else this.#advance(partition, nextOffset, leaderEpoch);
      this.#checkStarted();
      return;
    }
    // Messages without records cost no credit, so they must not accumulate while the application is not reading.
    const previous =
      errorCode === 0 && records.length === 0 && queue.findLast((each) => each.partition === partition);
    if (previous)
      Object.assign(previous, { nextOffset, leaderEpoch }, logStartOffset > 0 && { logStartOffset });
    else queue.push(entry);
    this.#wakeReader?.();
  }

  #checkStarted(): void {
    if (this.#status === 'live' || !hasAllStarts(this.#attempt)) return;
    // From now on, a partition without a position is newer than the subscription.
    this.#from = 'earliest';
    this.#failures = 0;
    this.#doubts = 0;
    this.#clusterId = this.#connection.history.clusterId;
    this.#setStatus('live');
  }

  #errorOf({ partition, errorCode, divergingEpoch }: PushedPartition): Error {
    const topic = this.#topic;
    const offset = this.#offsetOf(partition);
    if (divergingEpoch) return new LogTruncationError(topic, partition, offset, divergingEpoch.endOffset);
    if (errorCode !== ERROR_CODE.OFFSET_OUT_OF_RANGE) return errorFor(errorCode);
    const message = `${topic}-${partition} has no offset ${offset}; subscribe again from earliest or latest`;
    return new OffsetResetError('OFFSET_OUT_OF_RANGE', topic, partition, message);
  }

  /** A message often holds a single record, so this is one generator, and it awaits no step that is done at once. */
  async *#read(): AsyncGenerator<ConsumerRecord<K, V>, void, undefined> {
    try {
      messages: while (!this.closed) {
        const attempt = this.#attempt;
        const entry = attempt.queue.shift();
        if (!entry) {
          await new Promise<void>((resolve) => {
            this.#wakeReader = resolve;
            if (this.#observer && this.#hasCaughtUp(attempt))
              this.#observer.onCaughtUp(this.#isAtEnds(attempt));
          });
          continue;
        }
        const { partition } = entry;
        for (const [batch, { attributes, partitionLeaderEpoch }] of this.#batchesOf(attempt, entry)) {
          const codec = attributes & ATTRIBUTE.compressionMask;
          if (!hasCodec(codec)) await loadCodec(codec).catch((cause) => this.#retryOrThrow(attempt, cause));
          // A new attempt repeats the rest of the message.
          if (attempt !== this.#attempt) continue messages;
          for (const data of decodeRecords(batch)) {
            if (data.offset < this.#offsetOf(partition)) continue;
            const record = await this.#deserialize(data, partition, partitionLeaderEpoch);
            if (attempt !== this.#attempt) continue messages;
            this.#advance(partition, data.offset + 1, partitionLeaderEpoch);
            if (record) yield record;
          }
        }
        if (attempt === this.#attempt) this.#onTaken(attempt, entry);
      }
    } catch (error) {
      this.#finish(error as Error);
    } finally {
      this.#finish();
    }
    if (this.#error) throw this.#error;
  }

  #hasCaughtUp(attempt: Attempt): boolean {
    if (this.#status !== 'live' || attempt.ends.size < attempt.partitionCount) return false;
    attempt.hasCaughtUp ||= this.#isAtEnds(attempt);
    return attempt.hasCaughtUp;
  }

  #isAtEnds({ ends }: Attempt): boolean {
    for (const [partition, end] of ends) if (this.#offsetOf(partition) < end) return false;
    return true;
  }

  /** Verifies the batches of a message. */
  #batchesOf(attempt: Attempt, entry: PushedPartition): [Uint8Array, RecordBatchHeader][] {
    const batches: [Uint8Array, RecordBatchHeader][] = [];
    try {
      if (entry.errorCode !== 0) throw this.#errorOf(entry);
      for (const run of entry.records)
        for (const batch of splitBatches(run)) batches.push([batch, verifyBatch(batch)]);
      if (batches.length > 0) this.#corruptions = 0;
    } catch (cause) {
      this.#retryOrThrow(attempt, cause);
    }
    return batches;
  }

  /** Starts a new attempt after a failure that may pass, and throws any other. */
  #retryOrThrow(attempt: Attempt, cause: unknown): void {
    const error = cause instanceof RecordBatchError ? errorFor(cause.errorCode, cause.message) : cause;
    // A batch may have been corrupted in transit. A browser downloads a codec from the application's web
    // server, which may be down for a while.
    if (!isCodecMissing(error) && (!isRetriable(error) || this.#corruptions++ >= DOUBTFUL_RETRIES))
      throw error;
    if (attempt === this.#attempt) this.#abandon(error);
  }

  /** Moves past a message whose records the application has taken, and returns its credit. */
  #onTaken(attempt: Attempt, entry: PushedPartition): void {
    const { partition, records } = entry;
    this.#advance(partition, entry.nextOffset, entry.leaderEpoch);
    this.#observer?.onLogStart(partition, entry.logStartOffset);
    if (records.length > 0) this.#warnedOf = undefined;
    attempt.owedBytes += totalBytes(records);
    if (attempt.owedBytes < WINDOW_BYTES / 2) return;
    attempt.stream?.grant(attempt.owedBytes);
    attempt.owedBytes = 0;
  }

  /** Returns undefined for a record that is skipped, or that a new attempt will read again. */
  async #deserialize(
    data: RecordData,
    partition: number,
    leaderEpoch: number,
  ): Promise<ConsumerRecord<K, V> | undefined> {
    const topic = this.#topic;
    const { offset, timestamp, headers } = data;
    const record = {
      topic,
      partition,
      offset,
      timestamp,
      key: null as unknown,
      value: null as unknown,
      headers,
      leaderEpoch,
    };
    for (const part of ['key', 'value'] as const) {
      const bytes = data[part];
      if (bytes === null) continue;
      const deserializer = this.#deserializers[part];
      let retriable = false;
      try {
        const preparing = deserializer.prepareFor?.(bytes, topic, headers)?.catch((cause) => {
          // The record may be valid if only its schema could not be loaded, so it must not be skipped.
          retriable = cause?.retriable !== false;
          throw cause;
        });
        if (preparing) await preparing;
        record[part] = deserializer.deserialize(bytes, topic, headers);
      } catch (cause) {
        const unreadable = { ...data, topic, partition, nextOffset: offset + 1, part, batch: null };
        const error = new DeserializationError(unreadable, cause, retriable);
        const { onDeserializationError: policy = 'throw' } = this.#options;
        if (retriable) this.#abandon(error);
        else await skipUnreadable(error, policy, this.#connection.runtime);
        // A table must not keep the value that this record replaces, because a reload would not find it.
        const isDeletion = this.#observer && part === 'value' && !retriable;
        return isDeletion ? (record as ConsumerRecord<K, V>) : undefined;
      }
    }
    return record as ConsumerRecord<K, V>;
  }

  #offsetOf(partition: number): number {
    return this.#positions.get(partition)?.offset ?? -1;
  }

  #advance(partition: number, offset: number, leaderEpoch: number): void {
    // In a promoted or restored topic, the same offset has another leader epoch.
    if (offset >= this.#offsetOf(partition))
      this.#positions.set(partition, { partition, offset, leaderEpoch });
  }
}

/** Returns the `ready` promise of a subscription or table. The application does not have to await it. */
export function whenLive(reader: Pick<Subscription, 'on'>): Promise<void> {
  const ready = new Promise<void>((resolve, reject) => {
    reader.on('status', ({ status, error }) => {
      if (status === 'live') resolve();
      if (status === 'closed') reject(error ?? closedError('subscription'));
    });
  });
  ready.catch(() => {});
  return ready;
}

/** A partition that was added meanwhile can start before an older one, so the number of starts is not enough. */
function hasAllStarts({ ends, partitionCount }: Attempt): boolean {
  if (ends.size < partitionCount) return false;
  for (let partition = 0; partition < partitionCount; partition++) if (!ends.has(partition)) return false;
  return true;
}
