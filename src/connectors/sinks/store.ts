/** The interface between a sink (`sink.ts`, `partition-writer.ts`) and a destination. */

import type { ConsumerRecord, TopicPartition } from '../../client/node.ts';
import type { JsonContext } from '../../core/client/json-options.ts';
import type { TopicLineage } from '../../core/protocol/messages/topic-origins.ts';
import type { Decoded } from '../../schemas/serdes/typed.ts';
import type { Typed } from '../../values/type.ts';

/** A partition with its topic id, which distinguishes a recreated topic from its predecessor. */
export interface SinkPartition extends TopicPartition {
  readonly topicId: string;
  /** The time at which the topic was restored, if it continues another topic (see `restored-topics.ts`). */
  readonly restoredMs?: number;
  /** The metadata of the committed offset at the time when the partition was assigned. */
  readonly metadata: string | null;
  /**
   * Commits an offset, with metadata for the partition's next owner. Every earlier record must be stored.
   * @throws ClientError `COMMIT_FAILED` if the partition has been reassigned. The store must propagate it.
   */
  commit(offset: number, metadata: string): Promise<void>;
}

/** What a store must know about a topic to tell whether its destination is complete. */
export interface CopiedTopic extends Pick<TopicLineage, 'origins'> {
  readonly topic: string;
  readonly topicId: string;
  readonly partitions: number;
  /** True if a sink has committed an offset above 0 for any partition, which it also does without a write. */
  readonly hasProgress: boolean;
  /** True if the group's offsets show that `Store.hasWritten` was true. If false, records may still have been written. */
  readonly wasWritten: boolean;
  /** True if retention may have deleted the newest record of a key. */
  mayLackKeys(): Promise<boolean>;
}

/**
 * A decoded key or value. Text and bytes have the types `string` and `bytes`, JSON without a schema has `ANY`.
 * `value` may be a getter that computes it on each access: read it once, and do not spread the object.
 */
export interface SinkValue extends Typed {
  readonly schemaId?: Decoded['schemaId'];
  readonly schemaType?: Decoded['schemaType'];
  /** The JSON text that `value` was parsed from, for stores that write it unchanged. */
  readonly json?: string;
  /** The original JSON text as UTF-8 bytes, for destinations that write it unchanged. */
  readonly jsonBytes?: Uint8Array;
  /**
   * The names of fields that a Debezium change event omits because they are unchanged. Only sink types that
   * set `acceptsPartialRows` receive such values.
   */
  readonly unavailable?: readonly string[];
}

/** A record, decoded according to the `keys` and `values` settings. */
export interface SinkRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** The record's timestamp, in milliseconds since the epoch. */
  readonly timestamp: number;
  /** The decoded record value, or null for a tombstone. */
  readonly typedValue: SinkValue | null;
  /**
   * Decodes the key on demand, so that an invalid key rejects its record only if the store uses it.
   * @throws ValueError if the key does not match the `keys` setting
   */
  typedKey(): SinkValue | null;
  /** @internal The cluster to which the record's schema ids belong. */
  readonly nodes?: JsonContext['nodes'];
  /** The raw record. Its bytes are valid until `write` has settled. */
  readonly source: ConsumerRecord<Uint8Array, Uint8Array>;
}

/** A record that the store rejects permanently. */
export interface RejectedRecord {
  readonly source: SinkRecord['source'];
  readonly reason: string;
}

export interface Written {
  /**
   * Every record before this offset is durably stored or listed in `rejected`. The store may be buffering
   * later records.
   */
  readonly stored: number;
  /**
   * The records that the destination rejected permanently. If there are any, the records from offset `stored`
   * onward were not accepted, and the sink passes them to `write` again.
   */
  readonly rejected?: readonly RejectedRecord[];
  /**
   * True if another process has written to this partition. Nothing was accepted; the sink calls `drop` and
   * resumes at `stored`.
   */
  readonly isOvertaken?: boolean;
}

/**
 * The destination of a sink. Calls are sequential within a partition and concurrent across partitions. A call
 * that throws is retried with the same records, unless the error is a `SinkError`, which stops the sink or
 * pauses the partition. After a pause, the sink calls `drop`, and starts again with `position`.
 */
export interface Store {
  /**
   * True if the store writes `SinkValue.json` unchanged. `value` is then parsed only on access, which may
   * throw a ValueError.
   */
  readonly forwardsJson?: boolean;
  /** True if a tombstone deletes a row or document, so that the sink must not miss one. */
  readonly appliesTombstones?: boolean;
  /**
   * Checks all topics of the sink, including those of other processes, before each assignment.
   * @throws SinkError if the store cannot keep them apart
   */
  checkTopics?(topics: readonly string[]): void;
  /** Throws if the destination as a whole is unusable, so that a failure is not that of one partition. */
  checkAvailable?(): Promise<void>;
  /**
   * Checks that the destination still has what the group has read, before a partition starts and regularly afterwards.
   * A store with positions can set them to 0 to get the topic again. It returns the partitions whose position is 0,
   * or has gone back.
   * @throws SinkError if the destination is gone, and the store cannot get the topic again
   */
  reconcile?(topic: CopiedTopic): Promise<readonly number[]>;
  /** True if the destination is known to have received records of the topic. The group's offsets then record that. */
  hasWritten?(topic: string): boolean;
  /**
   * Returns the offset to resume at, for stores that keep it with their data. If undefined, the group's
   * committed offset is used.
   */
  position?(partition: SinkPartition): Promise<number | undefined>;
  /**
   * Writes or buffers records in offset order. An empty array lets the store flush buffered records that are
   * due.
   */
  write(partition: SinkPartition, records: readonly SinkRecord[]): Promise<Written>;
  /**
   * Flushes buffered records before the partition is revoked or a record is skipped. It must not reject any
   * of them.
   */
  finish?(partition: SinkPartition): Promise<Written>;
  /** Is called after each poll, also without new records, so that the store can retry those that it has deferred. */
  retryDeferred?(partition: SinkPartition): Promise<void>;
  /** Returns the number of records that are deferred at present. */
  deferredCount?(partition: SinkPartition): number;
  /** Discards buffered records. This process or another will read them again. */
  drop?(partition: SinkPartition): Promise<void>;
  close(): Promise<void>;
}
