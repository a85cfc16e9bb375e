/** The options of subscriptions and tables, and their validation. */

import { FROM } from '../../protocol/messages/subscribe.ts';
import type { DeserializationPolicy } from '../consumer/options.ts';
import { ClientError } from '../errors.ts';
import type { KeyFilterOptions } from '../key-filter.ts';
import {
  check,
  checkedLater,
  deserializationPolicy,
  deserializer,
  object,
  type Rules,
  rule,
} from '../option-rules.ts';
import type { Deserializer } from '../serde.ts';

/** The state of a subscription or table. `closed` is final, and `error` then holds the cause, if any. */
export type LiveStatus = 'connecting' | 'live' | 'reconnecting' | 'closed';

/** The position of a subscription in one partition. It can be stored as JSON. */
export interface SubscriptionPosition {
  /** The partition index, starting at 0. */
  readonly partition: number;
  /** The offset of the next record to read. */
  readonly offset: number;
  /** The leader epoch of the record before `offset`, used to detect log truncation. */
  readonly leaderEpoch?: number;
  /** The topic id, used to detect that the topic was recreated. */
  readonly topicId?: string | undefined;
}

/** The options of `client.table`. Without a key filter, the table has all keys that the principal may read. */
export interface TableOptions<V = string> extends KeyFilterOptions {
  /** The value deserializer. Default `string`. */
  readonly value?: Deserializer<V>;
  /** The visibility of transactional records. Default `read_committed`. */
  readonly isolationLevel?: 'read_committed' | 'read_uncommitted';
  /**
   * The handling of a record that cannot be deserialized: `throw` closes the reader with the error, `skip`
   * ignores the record, and a function is awaited before the record is skipped. Default `throw`.
   */
  readonly onDeserializationError?: DeserializationPolicy;
}

/** The options of `client.subscribe`. */
export interface SubscribeOptions<K = string, V = string> extends TableOptions<V> {
  /** The key deserializer. Default `string`. */
  readonly key?: Deserializer<K>;
  /**
   * Where to start. With a list of positions, such as the result of `positions()`, the partitions that are not
   * listed start at their beginning. Default `latest`.
   */
  readonly from?:
    | 'earliest'
    | 'latest'
    | {
        /** Starts at the first record at or after this time, in milliseconds since the epoch. */
        readonly timestamp: number;
      }
    | readonly SubscriptionPosition[];
}

const isNatural = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;

export const TABLE_RULES: Rules<TableOptions> = {
  keys: checkedLater,
  keyPrefix: checkedLater,
  value: deserializer,
  isolationLevel: rule('read_committed or read_uncommitted', (value: string) =>
    /^read_(un)?committed$/.test(value),
  ),
  onDeserializationError: deserializationPolicy,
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

/** Converts the option `from` to the start of unlisted partitions and the listed positions. */
export function startOf(
  from: SubscribeOptions['from'] = 'latest',
): [number, readonly SubscriptionPosition[]] {
  if (from === 'earliest' || from === 'latest') return [FROM[from], []];
  if (Array.isArray(from) && from.every((each) => isNatural(each?.partition) && isNatural(each.offset)))
    return [FROM.earliest, from];
  const timestamp = (from as { readonly timestamp: number })?.timestamp;
  if (isNatural(timestamp)) return [timestamp, []];
  throw new ClientError(
    'INVALID_CONFIG',
    'from must be earliest, latest, { timestamp } or [{ partition, offset }]',
  );
}
