/** The options of a consumer with their defaults, and the types of its records, offsets and callbacks. */

import { parseDuration } from '../../platform/time/duration.ts';
import type { RecordHeader } from '../../protocol/records/record-batch-builder.ts';
import { DEFAULT_DECODE_LIMITS } from '../../protocol/records/record-decoder.ts';
import { ClientError, type DeserializationError } from '../errors.ts';
import { stringifyExact } from '../exact-json.ts';
import { type KeyFilter, type KeyFilterOptions, keyFilterOf } from '../key-filter.ts';
import { limitRules, withLimits } from '../limits.ts';
import {
  check,
  checkedLater,
  deserializationPolicy,
  keyOf,
  knownOptions,
  ofType,
  oneOf,
  orNull,
  type Rules,
} from '../option-rules.ts';
import type { Deserializer } from '../serde.ts';
import type { TopicPartition } from '../topic-partition.ts';
import { SESSION_TIMEOUT_MS_MIN, type Subscription } from './member-state-machine.ts';
import type { ResetStrategy } from './partition-state.ts';

export type { TopicPartition } from '../topic-partition.ts';

/**
 * A consumed record. Its byte arrays are views of the fetch buffer, so copy any that you keep for a long
 * time.
 */
export interface ConsumerRecord<K, V> {
  /** The topic name. */
  readonly topic: string;
  /** The partition index, starting at 0. */
  readonly partition: number;
  /** The record's offset in its partition. */
  readonly offset: number;
  /**
   * The timestamp in milliseconds since the epoch: the create time or the log append time, depending on the
   * topic's `message.timestamp.type`.
   */
  readonly timestamp: number;
  /** The deserialized key, or null if the record has none. */
  readonly key: K | null;
  /** The deserialized value, or null for a tombstone. */
  readonly value: V | null;
  /** The headers, in the order in which they were written. Keys may repeat, and values are bytes or null. */
  readonly headers: readonly RecordHeader[];
  /** The leader epoch in which the record was written. */
  readonly leaderEpoch: number;
}

/** A position in a partition, to commit or to seek to: the offset of the next record to read. */
export interface PartitionOffset extends TopicPartition {
  /** The offset of the next record to read: the last processed offset plus 1. */
  readonly offset: number;
  /**
   * The leader epoch of the last consumed record (`ConsumerRecord.leaderEpoch`), used to detect log
   * truncation. Default -1 (unknown).
   */
  readonly leaderEpoch?: number;
  /** An arbitrary string that is stored with a committed offset. Default null. */
  readonly metadata?: string | null;
}

/** A consumer's membership in its group, as `consumer.groupMetadata()` returns it. */
export interface GroupMetadata {
  /** The group id. */
  readonly groupId: string;
  /** The member id, a UUID that the consumer generates when it subscribes. */
  readonly memberId: string;
  /**
   * The member epoch (KIP-848). The coordinator increases it in rebalances and uses it to reject stale
   * commits.
   */
  readonly memberEpoch: number;
}

/**
 * Callbacks for assignment changes (Kafka: `ConsumerRebalanceListener`). The consumer calls and awaits them
 * during `poll` or between iterations of `for await`. It also calls `onRevoked` during `close` and
 * `unsubscribe`.
 */
export interface RebalanceListener {
  /**
   * Called with newly assigned partitions before any of their records are returned. Use it to `seek`. If it throws, the
   * next read calls it again.
   */
  onAssigned?(partitions: readonly TopicPartition[]): void | Promise<void>;
  /**
   * Called before partitions are revoked, while the consumer still owns them. Use it to finish work and
   * commit.
   */
  onRevoked?(partitions: readonly TopicPartition[]): void | Promise<void>;
  /**
   * Called when partitions were lost. They may already belong to another member, so it is too late to commit.
   */
  onLost?(partitions: readonly TopicPartition[]): void | Promise<void>;
}

/** The start position: the group's committed offset, or the start or end of the log. */
export type StartFrom = 'committed' | 'earliest' | 'latest';

/** The values of the consumer option `onDeserializationError`. */
export type DeserializationPolicy = 'throw' | 'skip' | ((error: DeserializationError) => unknown);

/** Kafka's codes of the isolation levels. */
export const ISOLATION = { read_uncommitted: 0, read_committed: 1 } as const;

/** The numeric options of a consumer. */
export type ConsumerLimits = {
  /**
   * The maximum number of records that one `poll` returns (Kafka: `max.poll.records`). The consumer returns
   * fewer if processing them blocks the event loop, which would delay heartbeats. Default 500.
   */
  pollRecordsMax: number;
  /**
   * The maximum time that a broker waits for `fetchBytesMin` bytes, in milliseconds (Kafka:
   * `fetch.max.wait.ms`). Default 500.
   */
  fetchWaitMs: number;
  /**
   * The number of bytes that a broker waits for before it responds to a fetch (Kafka: `fetch.min.bytes`).
   * Default 1.
   */
  fetchBytesMin: number;
  /** The maximum number of bytes to request in one fetch (Kafka: `fetch.max.bytes`). Default 16 MiB. */
  fetchBytesMax: number;
  /**
   * The maximum number of bytes to request per partition in one fetch (Kafka: `max.partition.fetch.bytes`).
   * Default 1 MiB.
   */
  maxPartitionFetchBytes: number;
  /**
   * The maximum number of bytes to prefetch across all partitions, including in-flight fetches. Default 64
   * MiB.
   */
  prefetchBytesMax: number;
  /**
   * The maximum number of records in one batch. A larger batch causes a `DeserializationError`. Default
   * 1,000,000.
   */
  batchRecordsMax: number;
  /**
   * The maximum total number of headers in one batch. More cause a `DeserializationError`. Default 1,000,000.
   */
  batchHeadersMax: number;
  /**
   * The interval between automatic commits, in milliseconds (Kafka: `auto.commit.interval.ms`). Default
   * 5,000.
   */
  autoCommitIntervalMs: number;
  /**
   * The time without a heartbeat after which the coordinator removes this member, in milliseconds (Kafka:
   * `session.timeout.ms`). Default 45,000, or `maxPollIntervalMs` or `rebalanceTimeoutMs` if either is lower.
   * Minimum 6,000.
   *
   * No heartbeats are sent while the event loop is blocked. A handler can safely block it for this timeout
   * minus 6 s, or half this timeout, whichever is longer. The partitions of a frozen or unreachable process
   * are reassigned after this timeout, and those of a killed process within seconds.
   */
  sessionTimeoutMs: number;
  /**
   * The time that this member gets to reconnect after its connection closes, in milliseconds. Raise it to keep the
   * partitions while a proxy restarts. The partitions of a killed process are reassigned that much later. The
   * coordinator applies at least 1,500, which is the default, and at most `sessionTimeoutMs`. Requires feature level 25.
   */
  disconnectGraceMs?: number;
  /**
   * The maximum time between two polls, in milliseconds (Kafka: `max.poll.interval.ms`). It detects an
   * application that hangs while heartbeats continue. The consumer then leaves the group, and the next poll
   * fails with `MAX_POLL_INTERVAL_EXCEEDED`. Default 300,000, or `rebalanceTimeoutMs` if that is higher.
   */
  maxPollIntervalMs: number;
  /**
   * The maximum time that the coordinator waits for this member to release revoked partitions, in
   * milliseconds. The member releases them during `poll`. Default `maxPollIntervalMs`.
   */
  rebalanceTimeoutMs: number;
  /**
   * The time for which offset lookups and commits are retried, in milliseconds (Kafka:
   * `default.api.timeout.ms`). Default 60,000.
   */
  apiTimeoutMs: number;
  /**
   * The time to wait for a Fetch response in addition to `fetchWaitMs`, in milliseconds (Kafka:
   * `request.timeout.ms`). Default 15,000.
   */
  requestTimeoutMs: number;
};

const CONSUMER_DEFAULTS: Required<ConsumerLimits> = {
  pollRecordsMax: 500,
  fetchWaitMs: 500,
  fetchBytesMin: 1,
  fetchBytesMax: 16_777_216,
  maxPartitionFetchBytes: 1_048_576,
  prefetchBytesMax: 67_108_864,
  batchRecordsMax: DEFAULT_DECODE_LIMITS.batchRecordsMax,
  batchHeadersMax: DEFAULT_DECODE_LIMITS.batchHeadersMax,
  autoCommitIntervalMs: 5_000,
  sessionTimeoutMs: 45_000,
  disconnectGraceMs: 0,
  maxPollIntervalMs: 300_000,
  rebalanceTimeoutMs: 300_000,
  apiTimeoutMs: 60_000,
  requestTimeoutMs: 15_000,
};

export const CONSUMER_RULES: Rules<ConsumerOptions> = {
  ...limitRules(CONSUMER_DEFAULTS),
  group: checkedLater,
  from: orNull(oneOf('committed', 'earliest', 'latest')),
  isolationLevel: orNull(keyOf(ISOLATION)),
  onDeserializationError: deserializationPolicy,
  autoRecover: ofType('boolean'),
  autoOffsetReset: checkedLater,
  autoCommit: checkedLater,
  groupInstanceId: checkedLater,
  rackId: checkedLater,
  assignor: checkedLater,
  keys: checkedLater,
  keyPrefix: checkedLater,
  key: checkedLater,
  value: checkedLater,
};

/** The key and value deserializers. Each is optional for `Uint8Array` and required for any other type. */
export type Deserializers<K, V> = (Uint8Array extends K
  ? { readonly key?: Deserializer<K> }
  : { readonly key: Deserializer<K> }) &
  (Uint8Array extends V ? { readonly value?: Deserializer<V> } : { readonly value: Deserializer<V> });

/**
 * The options of `client.consumer()`, in addition to the numeric options in `ConsumerLimits`. The options
 * `key` and `value` each take a `Deserializer` (Kafka: `key.deserializer`, `value.deserializer`). Without
 * them, keys and values are returned as bytes.
 */
export type ConsumerOptions<K = Uint8Array, V = Uint8Array> = Partial<ConsumerLimits> &
  KeyFilterOptions &
  Deserializers<K, V> & {
    /** The consumer group id (Kafka: `group.id`). Required for `subscribe` and for committing offsets. */
    readonly group?: string;
    /**
     * Where to start. A group continues from its committed offsets, so this applies only to a partition without one.
     * Without an edition, `earliest` and `latest` ignore those offsets. Default `committed`, which falls back to
     * `autoOffsetReset`.
     */
    readonly from?: StartFrom;
    /**
     * The position to use when there is no committed offset or the offset is out of range (Kafka:
     * `auto.offset.reset`): `earliest`, `latest`, a duration such as `{ durationMs }`, or `none`. With `none`,
     * `poll` throws an `OffsetResetError`. Default `latest`, or `earliest` with a group and an edition.
     *
     * If a topic is recreated while it is being consumed, every strategy except `none` reads the new topic from
     * the beginning. If consumed records are truncated from the log, the consumer emits `truncated` and resumes
     * at the first diverging offset; with `none`, `poll` throws a `LogTruncationError`.
     */
    readonly autoOffsetReset?: OffsetReset;
    /**
     * The visibility of transactional records (Kafka: `isolation.level`). `read_committed` skips aborted
     * records and reads only up to the first open transaction. Default `read_uncommitted`, or `read_committed`
     * with an edition.
     */
    readonly isolationLevel?: keyof typeof ISOLATION;
    /**
     * The handling of a record that cannot be deserialized or a batch that cannot be decoded. Default `throw`.
     *
     * - `throw`: `poll` throws a `DeserializationError` until you `seek` past the record.
     * - `skip`: the consumer skips the record.
     * - A function: the consumer calls it with the error, awaits it and then skips the record. Use this to
     *   write to a dead letter topic. If the function throws, `poll` throws that error and the position does
     *   not advance.
     */
    readonly onDeserializationError?: DeserializationPolicy;
    /**
     * Logs a warning and keeps trying, instead of throwing, while a schema cannot be loaded, or while the nodes reject
     * the credentials of a client that has connected before. Default false, or true with an edition.
     */
    readonly autoRecover?: boolean;
    /**
     * Commits the offsets of processed records every `autoCommitIntervalMs`, on revocation and on `close`
     * (Kafka: `enable.auto.commit`). A record counts as processed once the application requests more records.
     * Default true if `group` is set.
     */
    readonly autoCommit?: boolean;
    /**
     * Enables static membership with this instance id (Kafka: `group.instance.id`). After `close` or a crash,
     * the member's partitions stay reserved for 45 seconds, or `sessionTimeoutMs` if that is longer. A new
     * process with the same id takes them over without a rebalance. While the id is in use, `poll` in a second
     * process fails with `UNRELEASED_INSTANCE_ID`. A replaced member fails with `FENCED_INSTANCE_ID`. Unset by
     * default.
     */
    readonly groupInstanceId?: string;
    /**
     * The rack of this consumer (Kafka: `client.rack`). The consumer fetches from an in-sync replica whose node
     * has the same `rack`, or from the leader if there is none. The rack is also sent to the coordinator, but
     * the `uniform` and `range` assignors ignore it. Unset by default.
     */
    readonly rackId?: string;
    /**
     * The preferred server-side assignor, `uniform` or `range` (Kafka: `group.remote.assignor`). The group uses
     * the assignor that most members prefer. Default `uniform`.
     */
    readonly assignor?: string;
  };

type GeneralOptions = Omit<ConsumerOptions, 'key' | 'value'>;

export interface ConsumerSettings {
  readonly group: string | undefined;
  readonly from: StartFrom;
  readonly reset: ResetPolicy;
  readonly isolationLevel: number;
  readonly onDeserializationError: DeserializationPolicy;
  readonly autoRecover: boolean;
  readonly autoCommit: boolean;
  readonly groupInstanceId: string | null;
  readonly rackId: string | null;
  readonly assignor: string | null;
  readonly filter: KeyFilter;
  readonly limits: ConsumerLimits;
}

/** Checks the options and fills in the defaults. */
export function consumerSettings(options: GeneralOptions): ConsumerSettings {
  const { group } = options;
  if (group === '') throw new ClientError('INVALID_CONFIG', 'consumer: group must not be empty');
  const reset = resetPolicy(options.autoOffsetReset ?? 'latest');
  // Without a group there is no committed offset, so `committed` falls back to `autoOffsetReset`.
  const from = options.from ?? 'committed';
  const { onDeserializationError = 'throw' } = options;
  check('consumer', knownOptions(CONSUMER_RULES), options);
  const { maxPollIntervalMs, rebalanceTimeoutMs, sessionTimeoutMs } = CONSUMER_DEFAULTS;
  const defaults = {
    ...CONSUMER_DEFAULTS,
    maxPollIntervalMs: Math.max(options.rebalanceTimeoutMs ?? 0, maxPollIntervalMs),
    rebalanceTimeoutMs: options.maxPollIntervalMs ?? rebalanceTimeoutMs,
    sessionTimeoutMs: Math.max(
      SESSION_TIMEOUT_MS_MIN,
      Math.min(
        sessionTimeoutMs,
        options.maxPollIntervalMs ?? sessionTimeoutMs,
        options.rebalanceTimeoutMs ?? sessionTimeoutMs,
      ),
    ),
  };
  const limits = withLimits('consumer', defaults, options, {
    fetchWaitMs: { min: 0 },
    sessionTimeoutMs: { min: SESSION_TIMEOUT_MS_MIN, max: 0x7fff_ffff },
    disconnectGraceMs: { min: 0, max: 0x7fff_ffff },
  });
  return {
    group,
    from,
    reset,
    isolationLevel: ISOLATION[options.isolationLevel ?? 'read_uncommitted'],
    onDeserializationError,
    autoRecover: options.autoRecover ?? false,
    autoCommit: options.autoCommit ?? group !== undefined,
    groupInstanceId: options.groupInstanceId ?? null,
    rackId: options.rackId ?? null,
    assignor: options.assignor ?? null,
    filter: keyFilterOf(options),
    limits,
  };
}

/**
 * Converts the argument of `subscribe` to a subscription.
 *
 * @throws ClientError `INVALID_CONFIG` if it is not a name, a RegExp or an array of those
 */
export function subscriptionTo(topics: unknown): Subscription {
  const all: readonly unknown[] = Array.isArray(topics) ? topics : [topics];
  const names = all.filter((name) => typeof name === 'string');
  // Wrap each pattern in `.*`. The coordinator requires it to match the whole topic name, whereas a
  // JavaScript RegExp matches any part of the name.
  const patterns = all
    .filter((each) => each instanceof RegExp)
    .map(({ ignoreCase, source }) => `${ignoreCase ? '(?i)' : ''}.*(?:${source}).*`);
  const pattern = patterns.length > 1 ? patterns.map((each) => `(?:${each})`).join('|') : patterns[0];
  if (names.length + patterns.length === all.length)
    return pattern === undefined ? { names } : { names, pattern };
  const advice = "write subscribe('orders') or subscribe(['orders', 'returns'])";
  const start = "; for fromBeginning, set the consumer option autoOffsetReset to 'earliest' or 'latest'";
  throw new ClientError('INVALID_CONFIG', `subscribe expects topic names or a RegExp: ${advice}${start}`);
}

/**
 * The strategy for a partition without a valid offset. A duration, in milliseconds or in Kafka's notation
 * (`by_duration:PT1H`, KIP-1106), seeks to the first record that is no older than that duration.
 */
export type OffsetReset =
  | 'earliest'
  | 'latest'
  | 'none'
  | {
      /** The time to look back from now, in milliseconds. */
      readonly durationMs: number;
    }
  | `by_duration:${string}`;

/** The validated form of `autoOffsetReset`. */
interface ResetPolicy {
  readonly strategy: ResetStrategy | 'none';
  /** The look-back time of the `duration` strategy, or 0 for other strategies. */
  readonly durationMs: number;
}

const BY_DURATION = 'by_duration:';

/** Parses `autoOffsetReset`. Throws `INVALID_CONFIG` for an invalid value. */
function resetPolicy(reset: OffsetReset): ResetPolicy {
  if (reset === 'earliest' || reset === 'latest' || reset === 'none')
    return { strategy: reset, durationMs: 0 };
  const durationMs = durationOf(reset);
  if (durationMs !== undefined && Number.isSafeInteger(durationMs) && durationMs >= 0)
    return { strategy: 'duration', durationMs };
  const choices = 'earliest, latest, none, { durationMs: 3600000 } or by_duration:PT1H';
  const given = typeof reset === 'object' ? stringifyExact(reset) : String(reset);
  throw new ClientError('INVALID_CONFIG', `consumer: autoOffsetReset must be ${choices}, not ${given}`);
}

function durationOf(reset: unknown): number | undefined {
  if (typeof reset === 'string')
    return reset.startsWith(BY_DURATION) ? parseDuration(reset.slice(BY_DURATION.length)) : undefined;
  return (reset as { readonly durationMs?: number } | null)?.durationMs;
}
