/** The public types of the share consumer (KIP-932). */

import type { ConsumerRecord } from '../../../core/client/consumer/options.ts';
import type { Deserializer } from '../../../core/client/serde.ts';

/** The options of `client.shareConsumer()`. */
export interface ShareConsumerOptions<K = Uint8Array, V = Uint8Array> {
  /** The id of the share group (Kafka: `group.id`). */
  readonly group: string;
  /** The topics to read. They do not have to exist yet. */
  readonly topics: readonly string[];
  /** The deserializer of keys. By default, keys are bytes. */
  readonly key?: Deserializer<K>;
  /** The deserializer of values. By default, values are bytes. */
  readonly value?: Deserializer<V>;
  /** The maximum number of records that one `poll` returns (Kafka: `max.poll.records`). Default 500. */
  readonly pollRecordsMax?: number;
}

/** A record that is locked for this consumer until it is acknowledged or the lock expires. */
export interface ShareRecord<K = Uint8Array, V = Uint8Array> extends ConsumerRecord<K, V> {
  /** The number of times that the record has been delivered, including this time. */
  readonly deliveryCount: number;
}
