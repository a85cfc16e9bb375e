/** The options of subscriptions and tables, and their validation. */

import type { DeserializationPolicy } from '../../core/client/consumer/options.ts';
import { ClientError, type DeserializationError } from '../../core/client/errors.ts';
import type { JsonContext } from '../../core/client/json-options.ts';
import type { KeyFilterOptions } from '../../core/client/key-filter.ts';
import {
  check,
  checkedLater,
  deserializationPolicy,
  deserializer,
  object,
  ofType,
  type Rules,
  rule,
} from '../../core/client/option-rules.ts';
import { type Deserializer, forClient, json, string } from '../../core/client/serde.ts';
import { type ByEdition, warnOfDefault } from '../../core/platform/editions.ts';
import { consoleLogger, warnOnce } from '../../core/platform/logging/console-logger.ts';
import { FROM, type SubscribeRequest } from '../../core/protocol/messages/subscribe.ts';

/** The state of a subscription or table. `closed` is final, and `error` then holds the cause, if any. */
export type LiveStatus = 'connecting' | 'live' | 'reconnecting' | 'closed';

/** The reason why a subscription or table is not live. */
export interface LiveError extends Error {
  /** The code of a `KafkaError` or `ClientError`. An error that `onDeserializationError` throws may have none. */
  readonly code?: string;
}

/** The position of a subscription in one partition. It can be stored as JSON. */
export interface SubscriptionPosition {
  /** The partition index, starting at 0. It is -1 in the entry that has `from`. */
  readonly partition: number;
  /** The offset of the next record to read. */
  readonly offset: number;
  /** The leader epoch of the record before `offset`, used to detect log truncation. */
  readonly leaderEpoch?: number;
  /** The topic id, used to detect that the topic was recreated. */
  readonly topicId?: string | undefined;
  /** Where the unlisted partitions start. Only positions that were taken before `ready` have an entry with it. */
  readonly from?: SubscriptionStart;
}

/** Where a subscription starts that has no stored positions. */
export type SubscriptionStart =
  | 'earliest'
  | 'latest'
  | {
      /** Starts at the first record at or after this time, in milliseconds since the epoch. */
      readonly timestamp: number;
    }
  | {
      /** Starts with this many of the newest matching records of the whole topic. Requires feature level 14. */
      readonly last: number;
    };

/** The options that subscriptions, tables and lookups have in common. */
export interface ReadOptions<V = string> {
  /** The value deserializer. Default `string`, or `json()` with an edition. */
  readonly value?: Deserializer<V>;
  /** The visibility of transactional records. Default `read_committed`. */
  readonly isolationLevel?: 'read_committed' | 'read_uncommitted';
  /**
   * The handling of a record that cannot be deserialized: `throw` fails with the error, `skip`
   * ignores the record, and a function is awaited before the record is skipped. Default `throw`.
   */
  readonly onDeserializationError?: DeserializationPolicy;
}

/** The options of `client.table`. Without a key filter, the table has all keys that the principal may read. */
export interface TableOptions<V = string> extends KeyFilterOptions, ReadOptions<V> {
  /**
   * If access is denied, waits for it instead of closing. The reader tries again after `refreshToken` and every 30 s,
   * and `error` has the code `TOPIC_AUTHORIZATION_FAILED` meanwhile. Default false.
   */
  readonly waitForAccess?: boolean;
  /**
   * If the topic does not exist, waits for it instead of closing, and then reads it from its first record. The reader
   * tries again at least every 10 s, and `error` has the code `UNKNOWN_TOPIC_OR_PARTITION` meanwhile. Default false.
   */
  readonly waitForTopic?: boolean;
  /**
   * Logs a warning and keeps trying, instead of closing, while the nodes reject the credentials of a client that has
   * connected before, or while a new cluster lacks the topic. In an unrelated cluster, a subscription then starts at
   * the first record, unless `from` was a list of positions. Default false, or true with an edition.
   */
  readonly autoRecover?: boolean;
}

/** The options of `client.subscribe`. */
export interface SubscribeOptions<K = string, V = string> extends TableOptions<V> {
  /** The key deserializer. Default `string`. */
  readonly key?: Deserializer<K>;
  /**
   * Where to start. With a list of positions, such as the result of `positions()`, the partitions that are not
   * listed start at their beginning. Default `latest`.
   */
  readonly from?: SubscriptionStart | readonly SubscriptionPosition[];
}

/** The type of values that have neither a deserializer nor a type argument. */
export type DefaultValue<E extends number> = ByEdition<E, unknown, string>;

/** Returns the deserializer of a subscription, table or lookup. */
export function valueDeserializerOf(
  given: Deserializer<unknown> | undefined,
  client: JsonContext,
): Deserializer<unknown> {
  if (given || client.edition) return forClient(given ?? json(), client);
  return {
    deserialize(bytes, topic) {
      const text = string.deserialize(bytes, topic);
      if (/^(\{\s*"|\[\s*["{\d].*]$)/.test(text))
        warnOfDefault(
          client.warnings ?? consoleLogger,
          { topic },
          'JSON values are returned as strings',
          'value to json() or string',
        );
      return text;
    },
  };
}

/** Skips a record that cannot be deserialized. @throws error if the policy does not allow that */
export async function skipUnreadable(
  error: DeserializationError,
  policy: DeserializationPolicy,
  { warnings = consoleLogger }: JsonContext,
): Promise<void> {
  if (policy === 'throw') throw error;
  if (policy !== 'skip') await policy(error);
  else warnOnce(warnings, {}, `Skipping records of ${error.topic} that cannot be deserialized`);
}

const isNatural = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;

export const READ_RULES: Rules<ReadOptions> = {
  value: deserializer,
  isolationLevel: rule('read_committed or read_uncommitted', (value: string) =>
    /^read_(un)?committed$/.test(value),
  ),
  onDeserializationError: deserializationPolicy,
};

export const TABLE_RULES: Rules<TableOptions> = {
  ...READ_RULES,
  keys: checkedLater,
  keyPrefix: checkedLater,
  waitForAccess: ofType('boolean'),
  waitForTopic: ofType('boolean'),
  autoRecover: ofType('boolean'),
};

export const SUBSCRIBE_RULES: Rules<SubscribeOptions> = {
  ...TABLE_RULES,
  key: deserializer,
  from: checkedLater,
};

/** Rejects invalid options, and also unknown ones, because a misspelt filter would select every record. */
export function checkOptions(what: string, rules: Rules, options: object): void {
  check(what, object(rules), { ...options });
}

/** Splits the option `from` into the start of unlisted partitions and the listed positions. */
export function startOf(
  from: SubscribeOptions['from'] = 'latest',
): [SubscriptionStart, readonly SubscriptionPosition[]] {
  const listed: readonly SubscriptionPosition[] = Array.isArray(from) ? from : [];
  const start = listed === from ? (listed.find((each) => each?.from)?.from ?? 'earliest') : from;
  const positions = listed.filter((each) => !each?.from);
  const { timestamp, last } = Object(start);
  const isCount = isNatural(last) && last > 0 && last < 2 ** 31 && timestamp === undefined;
  if (positions.every((each) => isNatural(each?.partition) && isNatural(each.offset))) {
    if (start === 'earliest' || start === 'latest') return [start, positions];
    if (isNatural(timestamp) && last === undefined) return [{ timestamp }, positions];
    if (isCount && positions.length === 0) return [{ last }, positions];
  }
  throw new ClientError(
    'INVALID_CONFIG',
    'from must be earliest, latest, { timestamp }, { last } with a positive integer, or [{ partition, offset }]',
  );
}

/** Returns the fields of a Subscribe request that describe a start. */
export function startFields(start: SubscriptionStart): Pick<SubscribeRequest, 'from' | 'last'> {
  if (typeof start === 'string') return { from: FROM[start] };
  return 'last' in start ? { from: FROM.latest, last: start.last } : { from: start.timestamp };
}
