/** The part that each kind of sink brings: how records get into its store. Everything else is in `sink.ts`. */

import type { ConsumerRecord, TopicPartition } from '../client/node.ts';
import type { Decoded } from '../schema/typed.ts';
import type { Typed } from '../values/type.ts';

/** A partition of a topic that is there now: a later one of the same name has another id. */
export interface SinkPartition extends TopicPartition {
  readonly topicId: string;
  /** The metadata of the committed offset at which this process took the partition over. */
  readonly metadata: string | null;
  /**
   * Commits an offset before which every record is stored, with metadata for whoever has the partition next.
   * @throws ClientError `COMMIT_FAILED` where that is another process by now: to be passed on
   */
  commit(offset: number, metadata: string): Promise<void>;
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
  /** The same text in UTF-8, for a store that forwards it. */
  readonly jsonBytes?: Uint8Array;
  /** Fields that a change event omits because they are unchanged. Only kinds with `acceptsPartialRows` get such values. */
  readonly unavailable?: readonly string[];
}

/** A record as a store gets it, decoded as the sink's `keys` and `values` say. */
export interface SinkRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** In milliseconds since the epoch. */
  readonly timestamp: number;
  /** Null is a tombstone. */
  readonly typedValue: SinkValue | null;
  /**
   * Decodes the key. Only a store that writes the key calls this, so an unused key cannot reject its record.
   * @throws ValueError if the key does not have the form that `keys` names
   */
  typedKey(): SinkValue | null;
  /** As it was read. Its bytes last until `write` has settled. */
  readonly source: ConsumerRecord<Uint8Array, Uint8Array>;
}

/** A record that can never be stored, however often it is tried. */
export interface RejectedRecord {
  readonly source: SinkRecord['source'];
  readonly reason: string;
}

export interface Written {
  /** Every record before this offset is stored for good, or among the rejected ones. A store may hold back the last ones for a larger file. */
  readonly stored: number;
  /** Where there are any, the records from `stored` on were not taken, and come again. */
  readonly rejected?: readonly RejectedRecord[];
  /** Another process has written to this partition meanwhile: nothing was taken, `drop` follows, and reading goes on at `stored`. */
  readonly isOvertaken?: boolean;
}

/**
 * Where records are written to. The sink calls it for one partition at a time, several partitions side by side. A call that
 * throws has taken nothing, and comes again with the same records, unless the error is a `SinkError`, which ends the sink.
 */
export interface Store {
  /** It writes `SinkValue.json` unchanged, so `value` is parsed only on access, which may throw a ValueError. */
  readonly forwardsJson?: boolean;
  /**
   * Where this partition goes on, for stores that keep that with their data. Undefined, or without this method: at the
   * committed offset of the group.
   */
  position?(partition: SinkPartition): Promise<number | undefined>;
  /** Takes records in the order of their offsets. Without any, it is asked whether it is time to store those that it holds back. */
  write(partition: SinkPartition, records: readonly SinkRecord[]): Promise<Written>;
  /** Stores what it holds back, since the partition leaves or a record is left out. By now it rejects none of them. */
  finish?(partition: SinkPartition): Promise<Written>;
  /** Drops what it holds back: these records come again, here or elsewhere. */
  drop?(partition: SinkPartition): Promise<void>;
  close(): Promise<void>;
}
