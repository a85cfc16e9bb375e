/** The options of a consumer with their defaults, and the types of its records, offsets and callbacks. */

import type { RecordHeader } from '../../protocol/record-batch-builder.ts';
import { DEFAULT_DECODE_LIMITS } from '../../protocol/record-decoder.ts';
import { ClientError, type DeserializationError } from '../errors.ts';
import { shown, withLimits } from '../limits.ts';
import type { Deserializer } from '../serde.ts';
import type { TopicPartition } from '../topic-partition.ts';
import { SESSION_TIMEOUT_MS_MIN, type Subscription } from './group-member.ts';
import { type OffsetReset, type ResetPolicy, resetPolicy } from './offset-reset.ts';

export type { TopicPartition } from '../topic-partition.ts';
export type { OffsetReset } from './offset-reset.ts';

/**
 * A record as a consumer hands it out; its bytes are views of what was fetched, so copy what you keep for
 * long.
 */
export interface ConsumerRecord<K, V> {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /**
   * In milliseconds since the epoch: the time of the record, or of its append where the topic is configured
   * so (`message.timestamp.type`).
   */
  readonly timestamp: number;
  /** Null if the record has no key. */
  readonly key: K | null;
  /** Null is a tombstone. */
  readonly value: V | null;
  /** The headers in their order. Keys may repeat, and values are bytes or null. */
  readonly headers: readonly RecordHeader[];
  /** The epoch of the leader that wrote it. */
  readonly leaderEpoch: number;
}

/** A position in a partition, to commit or to seek to: the offset of the next record to read. */
export interface PartitionOffset extends TopicPartition {
  readonly offset: number;
  /**
   * The leader epoch of the record before it (`ConsumerRecord.leaderEpoch`), by which the consumer can notice
   * that the log was truncated.
   */
  readonly leaderEpoch?: number;
  /** Free text, kept beside the offset. */
  readonly metadata?: string | null;
}

/** A consumer's membership in its group, as `consumer.groupMetadata()` returns it. */
export interface GroupMetadata {
  readonly groupId: string;
  readonly memberId: string;
  /** Raised by the coordinator at each rebalance; a commit with an older one is refused. */
  readonly memberEpoch: number;
}

/**
 * Callbacks for partitions that come and go. They are called within `poll` (or between two records of
 * `for await`), `onRevoked` also at `close` and `unsubscribe`, and are awaited.
 */
export interface RebalanceListener {
  /** The consumer owns these partitions now, and has handed out none of their records: the time to `seek`. */
  onAssigned?(partitions: readonly TopicPartition[]): void | Promise<void>;
  /** The consumer still owns these partitions: the time to finish and commit. */
  onRevoked?(partitions: readonly TopicPartition[]): void | Promise<void>;
  /** These partitions may belong to another member already, so it is too late to commit. */
  onLost?(partitions: readonly TopicPartition[]): void | Promise<void>;
}

/** The position to begin at: the group's committed offset, or an end of the log whatever was committed. */
export type StartFrom = 'committed' | 'earliest' | 'latest';

export type DeserializationPolicy = 'throw' | 'skip' | ((error: DeserializationError) => unknown);

/** Kafka's codes of the isolation levels. */
export const ISOLATION = { read_uncommitted: 0, read_committed: 1 } as const;

/** Defaults of the limits, each with its unit in its name. */
const CONSUMER_DEFAULTS = {
  /**
   * The most records that one `poll` returns (`max.poll.records`). Default 500. It returns fewer where
   * handling them keeps the event loop busy, since the group would otherwise take this member for dead.
   */
  pollRecordsMax: 500,
  /**
   * The longest that a broker waits for `fetchBytesMin`, in milliseconds (`fetch.max.wait.ms`). Default 500.
   */
  fetchWaitMs: 500,
  /** A broker answers a fetch as soon as it has this many bytes (`fetch.min.bytes`). Default 1. */
  fetchBytesMin: 1,
  /** The most bytes that one fetch may return (`fetch.max.bytes`). Default 16 MiB. */
  fetchBytesMax: 16_777_216,
  /**
   * The most bytes that one fetch may return of one partition (`max.partition.fetch.bytes`). Default 1 MiB.
   */
  maxPartitionFetchBytes: 1_048_576,
  /**
   * The most bytes that are fetched ahead of the application, over all partitions and including fetches under
   * way. Default 64 MiB.
   */
  prefetchBytesMax: 67_108_864,
  /** The most records that are decoded from one batch; a larger one is a `DeserializationError`. Default 1,000,000. */
  batchRecordsMax: DEFAULT_DECODE_LIMITS.batchRecordsMax,
  /** The same for the headers of all records of a batch. Default 1,000,000. */
  batchHeadersMax: DEFAULT_DECODE_LIMITS.batchHeadersMax,
  /** The time between automatic commits, in milliseconds (`auto.commit.interval.ms`). Default 5,000. */
  autoCommitIntervalMs: 5_000,
  /**
   * The group removes this member after this long without a heartbeat, in milliseconds (`session.timeout.ms`).
   * No heartbeat is sent while a handler blocks the event loop: it may do so for 6 s less than this at a time, and
   * for at least half of it. The partitions of a frozen or unreachable process move after this time, and those of a
   * killed one within seconds. Default 45,000, or a shorter `maxPollIntervalMs` or `rebalanceTimeoutMs`;
   * at least 6,000.
   */
  sessionTimeoutMs: 45_000,
  /**
   * The longest time between two polls, in milliseconds (`max.poll.interval.ms`). Heartbeats go on while the
   * application handles records, so only this tells that it hangs: its partitions then go to other members,
   * and the next poll fails with `MAX_POLL_INTERVAL_EXCEEDED`. Default 300,000, or `rebalanceTimeoutMs` if
   * that is longer.
   */
  maxPollIntervalMs: 300_000,
  /**
   * The longest that the group waits for this member to give up partitions, in milliseconds. The member does
   * so within `poll`. Default `maxPollIntervalMs`.
   */
  rebalanceTimeoutMs: 300_000,
  /**
   * Lookups and commits are tried again for this long, in milliseconds (`default.api.timeout.ms`). Default
   * 60,000.
   */
  apiTimeoutMs: 60_000,
  /** A fetch fails when its answer is this much later than `fetchWaitMs`, in milliseconds. Default 15,000. */
  requestTimeoutMs: 15_000,
};

/** The numeric options of a consumer. */
export type ConsumerLimits = typeof CONSUMER_DEFAULTS;

/** Lets a deserializer be left out for keys or values that are bytes, and requires one for any other type. */
type Deserializers<K, V> = (Uint8Array extends K
  ? { readonly key?: Deserializer<K> }
  : { readonly key: Deserializer<K> }) &
  (Uint8Array extends V ? { readonly value?: Deserializer<V> } : { readonly value: Deserializer<V> });

/** The options of `client.consumer()`. A deserializer may be left out only where bytes will do. */
export type ConsumerOptions<K = Uint8Array, V = Uint8Array> = GeneralOptions & Deserializers<K, V>;

interface GeneralOptions extends Partial<ConsumerLimits> {
  /** The group to join, or (with `assign`) to commit for. */
  readonly group?: string;
  /**
   * The position to begin at. Default `committed` with a group, and without one what `autoOffsetReset` says.
   */
  readonly from?: StartFrom;
  /**
   * The position to go on from where there is no committed offset, or where the log no longer has it:
   * `earliest`, `latest` (default), the first record of the last `{ durationMs }`, or `none`, with which `poll`
   * throws an `OffsetResetError`. If a topic is deleted and created again while it is read, all but `none` go on
   * from the start of the new one, because all of it is new. If a log lost records that were read, they go on
   * from where the logs part, and the event `truncated` tells of it; with `none`, `poll` throws a
   * `LogTruncationError`.
   */
  readonly autoOffsetReset?: OffsetReset;
  /**
   * `read_committed` hands out the records of a transaction only once it is committed, and skips those of aborted
   * ones. Records behind an open transaction wait until it ends. Default `read_uncommitted`.
   */
  readonly isolationLevel?: keyof typeof ISOLATION;
  /**
   * What happens at a record that cannot be deserialized, and at a batch that cannot be decoded. `throw` (default):
   * `poll` throws a `DeserializationError` until you `seek` past it. `skip`: the consumer goes on behind it. A function
   * is called with the error and awaited, for example to write to a dead-letter topic; then the record is skipped. If
   * the function throws, `poll` throws that error and the consumer stays at the record.
   */
  readonly onDeserializationError?: DeserializationPolicy;
  /**
   * Commits automatically what was handed out before the latest `poll`: every `autoCommitIntervalMs`, at
   * rebalances and at `close`. On by default with a group.
   */
  readonly autoCommit?: boolean;
  /**
   * A name for this member that outlives its process (static membership, `group.instance.id`). After `close`
   * or a crash, its partitions wait for 45 seconds or a longer `sessionTimeoutMs`: the next process with this name goes on with them, and
   * nothing moves in the group. Only one process at a time has the name. While it lives, `poll` of a second
   * one fails with `UNRELEASED_INSTANCE_ID`; one that was replaced gets `FENCED_INSTANCE_ID`.
   */
  readonly groupInstanceId?: string;
  /**
   * The rack of this consumer (`client.rack`). It then reads from followers in that rack (a node's `rack`), and from the
   * leader where none is in sync. Its group is told as well, but the assignors `uniform` and `range` do not use it.
   */
  readonly rackId?: string;
  /**
   * The assignor that this member asks for: `uniform` (default) or `range`. The group uses the one that most
   * of its members ask for.
   */
  readonly assignor?: string;
}

export interface ConsumerSettings {
  readonly group: string | undefined;
  readonly from: StartFrom;
  readonly reset: ResetPolicy;
  readonly isolationLevel: number;
  readonly onDeserializationError: DeserializationPolicy;
  readonly autoCommit: boolean;
  readonly groupInstanceId: string | null;
  readonly rackId: string | null;
  readonly assignor: string | null;
  readonly limits: ConsumerLimits;
}

/** Checks the options and fills in the defaults. */
export function consumerSettings(options: GeneralOptions): ConsumerSettings {
  const { group } = options;
  if (group === '') throw new ClientError('INVALID_CONFIG', 'consumer: group must not be empty');
  const reset = resetPolicy(options.autoOffsetReset ?? 'latest');
  // Without a group there is no committed offset, and the policy decides.
  const from = options.from ?? 'committed';
  if (!['committed', 'earliest', 'latest'].includes(from)) {
    throw new ClientError(
      'INVALID_CONFIG',
      `consumer: from must be committed, earliest or latest, not ${from}`,
    );
  }
  const isolation: string = options.isolationLevel ?? 'read_uncommitted';
  if (!Object.hasOwn(ISOLATION, isolation)) {
    const choices = Object.keys(ISOLATION).join(' or ');
    throw new ClientError('INVALID_CONFIG', `consumer: isolationLevel must be ${choices}, not ${isolation}`);
  }
  const { onDeserializationError = 'throw' } = options;
  if (typeof onDeserializationError !== 'function' && !['throw', 'skip'].includes(onDeserializationError)) {
    const message = `consumer: onDeserializationError must be throw, skip or a function, not ${shown(onDeserializationError)}`;
    throw new ClientError('INVALID_CONFIG', message);
  }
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
  });
  return {
    group,
    from,
    reset,
    isolationLevel: ISOLATION[isolation as keyof typeof ISOLATION],
    onDeserializationError,
    autoCommit: options.autoCommit ?? group !== undefined,
    groupInstanceId: options.groupInstanceId ?? null,
    rackId: options.rackId ?? null,
    assignor: options.assignor ?? null,
    limits,
  };
}

/**
 * Returns the subscription that an application asks for.
 *
 * @throws ClientError `INVALID_CONFIG` for anything but names and a RegExp, such as kafkajs' `{ topic }`
 */
export function subscriptionTo(topics: unknown): Subscription {
  if (topics instanceof RegExp) {
    // The coordinator compares whole names, whereas a RegExp finds its match anywhere.
    const pattern = `${topics.ignoreCase ? '(?i)' : ''}.*(?:${topics.source}).*`;
    return { names: [], pattern };
  }
  const names: readonly unknown[] = Array.isArray(topics) ? topics : [topics];
  if (names.every((name) => typeof name === 'string')) return { names };
  const advice = "write subscribe('orders') or subscribe(['orders', 'returns'])";
  const start = "; where a new group begins is the consumer's option autoOffsetReset";
  throw new ClientError(
    'INVALID_CONFIG',
    `subscribe takes the names of topics, or a RegExp: ${advice}${start}`,
  );
}
