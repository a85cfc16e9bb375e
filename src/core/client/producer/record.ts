/** The record that `send` takes, and the metadata that it returns. */

/** A header value. Strings are encoded as UTF-8, and undefined is written as null. */
type HeaderValue = Uint8Array | string | null | undefined;

/**
 * Record headers, as a plain object or as an iterable such as an array, a `Map` or a Fetch API `Headers`.
 * Each item is `{ key, value }` or `[key, value]`. Keys may repeat in an array.
 */
export type HeadersInput =
  | Iterable<
      | {
          /** The header name. */
          readonly key: string;
          /** The header value. */
          readonly value: HeaderValue;
        }
      | readonly [key: string, value: HeaderValue]
    >
  | { readonly [key: string]: HeaderValue };

/** A record to send. */
export interface ProducerRecord<K, V> {
  /** The topic to write to. */
  readonly topic: string;
  /** The key, whose hash selects the partition. If it is omitted or null, the sticky partitioner is used. */
  readonly key?: K | null;
  /** The value, or null for a tombstone. An undefined value is rejected with `INVALID_RECORD`. */
  readonly value: V | null;
  /** The partition to write to. By default the partitioner chooses it. */
  readonly partition?: number;
  /**
   * Makes the write conditional: it succeeds only if the partition's log end offset equals this value, and
   * otherwise fails with `END_OFFSET_CHANGED`. Requires `partition` and an idempotent producer.
   */
  readonly expectedEndOffset?: number;
  /** The timestamp, in milliseconds since the epoch. Defaults to the time of the `send` call. */
  readonly timestamp?: number;
  /** The record headers. None by default. */
  readonly headers?: HeadersInput;
}

/** The result of a successful `send`. */
export interface RecordMetadata {
  /** The topic name. */
  readonly topic: string;
  /** The partition that the record was written to. */
  readonly partition: number;
  /**
   * The record's offset, or -1 if unknown. It is unknown with `acks: 0`, and when a retried batch had already
   * been written but the broker no longer has its offset cached.
   */
  readonly offset: number;
  /**
   * Milliseconds since the epoch: the record's own timestamp, or the time of its append when the topic's
   * `message.timestamp.type` is `LogAppendTime`.
   */
  readonly timestamp: number;
  /** Set if a delay topic ignored the record, because it was a duplicate or had nothing to cancel. */
  readonly ignored?: true;
}
