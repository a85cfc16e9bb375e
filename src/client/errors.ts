/**
 * The errors that a client reports. Those of brokers and connections are `KafkaError`s, and often the `cause`
 * of one of these.
 */

import { asError } from '../platform/as-error.ts';
import { KafkaError } from '../protocol/errors.ts';
import type { RecordHeader } from '../protocol/record-batch-builder.ts';

/** Codes that only a client has; a broker's own codes are those of `KafkaError`. */
export type ClientErrorCode =
  | 'ABORTED'
  | 'BUFFER_EXHAUSTED'
  | 'CLOSED'
  | 'COMMIT_FAILED'
  | 'DELIVERY_FAILED'
  | 'DELIVERY_TIMEOUT'
  | 'END_OFFSET_CHANGED'
  | 'INVALID_CONFIG'
  | 'INVALID_RECORD'
  | 'INVALID_STATE'
  | 'LOG_TRUNCATED'
  | 'MAX_POLL_INTERVAL_EXCEEDED'
  | 'NO_OFFSET'
  | 'OFFSET_OUT_OF_RANGE'
  | 'SERIALIZATION_FAILED'
  | 'TIMED_OUT'
  | 'TRANSACTION_FAILED'
  | 'TRANSACTION_FENCED'
  | 'TRANSACTION_UNFINISHED';

/** The advice for each code, which errors carry as `advice`. */
export const CLIENT_ADVICE: Readonly<Record<ClientErrorCode, string>> = {
  ABORTED: 'Nothing, if that was meant. What was under way may have happened.',
  BUFFER_EXHAUSTED: 'Await each send, or ready() before it; or raise bufferBytesMax or maxBlockMs.',
  CLOSED: 'Make a new one; close only once all calls have settled.',
  COMMIT_FAILED:
    'Poll again: the consumer rejoins, and reads what was not committed. Finish batches sooner, or raise maxPollIntervalMs.',
  DELIVERY_FAILED: 'See the cause and its advice; maybeWritten tells whether the record may be in the log.',
  DELIVERY_TIMEOUT:
    'Check that the partition has a leader and enough replicas in sync. Sending again may write a duplicate where maybeWritten is true.',
  END_OFFSET_CHANGED: 'Somebody else was first: read on, and decide anew.',
  INVALID_CONFIG: 'Correct the option that the message names.',
  INVALID_RECORD: 'Correct the record, or add partitions to the topic.',
  INVALID_STATE: 'Correct the call, or the order of the calls, as the message says.',
  LOG_TRUNCATED: 'Seek to divergentOffset, or to where you can go on; the log lost what was read behind it.',
  MAX_POLL_INTERVAL_EXCEEDED:
    'Raise maxPollIntervalMs, or take fewer records at a time (pollRecordsMax). Poll again to join the group anew.',
  NO_OFFSET: 'Seek, or set autoOffsetReset to earliest or latest.',
  OFFSET_OUT_OF_RANGE: 'Seek, or set autoOffsetReset to earliest or latest.',
  SERIALIZATION_FAILED:
    'See the cause. A consumer stays at the record: seek to nextOffset of the error, or set onDeserializationError.',
  TIMED_OUT: 'Check the addresses and that brokers are up; try again, or allow more time.',
  TRANSACTION_FAILED:
    'Abort the transaction, as transaction() does by itself, and run it again. See the cause.',
  TRANSACTION_FENCED:
    'Close this producer and make a new one; read again from the committed offsets. Give each running instance a transactionalId of its own.',
  TRANSACTION_UNFINISHED: 'Call commit() or abort() again, whichever it was, until there is an answer.',
};

/**
 * An expected failure of a client. `code` is stable; `retriable` says whether the same call may succeed
 * later, `advice` what to do, `cause` what lies behind it.
 */
export class ClientError extends Error {
  override readonly name: string = 'ClientError';
  /** Names the kind of failure. Codes are stable, so programs can decide by them. */
  readonly code: ClientErrorCode;
  /** True if the same call may succeed later. */
  readonly retriable: boolean;
  /**
   * Says in a sentence or two what to do about it. It is not part of the message, because Node.js prints the
   * properties of uncaught errors as well.
   */
  readonly advice: string;

  constructor(code: ClientErrorCode, message: string, options: ErrorOptions & { retriable?: boolean } = {}) {
    super(message, options);
    this.code = code;
    this.retriable = options.retriable ?? false;
    this.advice = CLIENT_ADVICE[code];
  }
}

/**
 * A record was not written, or may not have been. The `cause` is the last error of a broker or a connection
 * about it.
 */
export class DeliveryError extends ClientError {
  override readonly name = 'DeliveryError';
  readonly topic: string;
  readonly partition: number;
  /**
   * False if the record is surely not in the log. True if an answer was lost, so that the record may be there
   * or not.
   */
  readonly maybeWritten: boolean;

  constructor(
    code: ClientErrorCode,
    message: string,
    at: { topic: string; partition: number; maybeWritten: boolean; retriable: boolean; cause?: unknown },
  ) {
    super(code, message, { cause: at.cause, retriable: at.retriable });
    this.topic = at.topic;
    this.partition = at.partition;
    this.maybeWritten = at.maybeWritten;
  }
}

/**
 * The log lost records that this consumer (or its group) had read already (KIP-320), and `autoOffsetReset` is
 * `none`. The partition stays where it is until `seek` says where to go on; `divergentOffset` is the first
 * offset at which the logs differ, when known.
 */
export class LogTruncationError extends ClientError {
  override readonly name = 'LogTruncationError';
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** The first offset at which the logs differ; undefined when that is not known. */
  readonly divergentOffset: number | undefined;

  constructor(topic: string, partition: number, offset: number, divergentOffset: number | undefined) {
    const where = divergentOffset === undefined ? '' : `; the logs agree up to offset ${divergentOffset}`;
    super('LOG_TRUNCATED', `${topic}-${partition} was truncated below the position ${offset}${where}`);
    this.topic = topic;
    this.partition = partition;
    this.offset = offset;
    this.divergentOffset = divergentOffset;
  }
}

/**
 * The consumer has no position to start from (`NO_OFFSET`), or the log does not have that position
 * (`OFFSET_OUT_OF_RANGE`), and `autoOffsetReset` is `none`.
 */
export class OffsetResetError extends ClientError {
  override readonly name = 'OffsetResetError';
  readonly topic: string;
  readonly partition: number;

  constructor(code: 'NO_OFFSET' | 'OFFSET_OUT_OF_RANGE', topic: string, partition: number, message: string) {
    super(code, message);
    this.topic = topic;
    this.partition = partition;
  }
}

/** What a `DeserializationError` holds of the data that could not be read. */
export type UnreadableData = Pick<
  DeserializationError,
  | 'topic'
  | 'partition'
  | 'offset'
  | 'nextOffset'
  | 'part'
  | 'timestamp'
  | 'key'
  | 'value'
  | 'headers'
  | 'batch'
>;

/**
 * A consumer cannot read a record: a deserializer threw `cause`, or the whole record batch is malformed or exceeds a
 * limit. The partition stays at `offset`. The error is `retriable` if the record itself may be valid, as when its
 * schema could not be loaded.
 */
export class DeserializationError extends ClientError {
  override readonly name = 'DeserializationError';
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** Seek to this offset to skip the record, or all records of a batch. */
  readonly nextOffset: number;
  readonly part: 'key' | 'value' | 'batch';
  /** For a batch, its largest timestamp. */
  readonly timestamp: number;
  /** The bytes of the key and of the value. Both are null for a batch. */
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
  /** The bytes of the batch as it is stored; null unless `part` is `batch`. */
  readonly batch: Uint8Array | null;

  constructor(data: UnreadableData, cause: unknown, retriable = false) {
    const { topic, partition, offset, nextOffset, part } = data;
    const what =
      part === 'batch'
        ? `the batch at offsets ${offset} to ${nextOffset - 1} cannot be decoded`
        : `the ${part} of the record at offset ${offset} cannot be deserialized`;
    super('SERIALIZATION_FAILED', `${topic}-${partition}: ${what}: ${asError(cause).message}`, {
      cause,
      retriable,
    });
    this.topic = topic;
    this.partition = partition;
    this.offset = offset;
    this.nextOffset = nextOffset;
    this.part = part;
    this.timestamp = data.timestamp;
    this.key = data.key;
    this.value = data.value;
    this.headers = data.headers;
    this.batch = data.batch;
  }
}

export const closedError = (what: string): ClientError => new ClientError('CLOSED', `the ${what} is closed`);

/**
 * Returns whether another attempt may help: after a retriable broker error, a lost connection or a timeout.
 */
export function isRetriable(error: unknown): boolean {
  if (error instanceof KafkaError)
    return error.retriable || error.action === 'refresh-metadata' || error.action === 'retry';
  if (error instanceof ClientError) return error.retriable;
  return false;
}

/**
 * Returns whether the group has gone on without this member. Its next heartbeat is refused for that too, and
 * it joins again.
 */
export function mustRejoin(error: unknown): boolean {
  return error instanceof KafkaError && error.action === 'rejoin';
}
