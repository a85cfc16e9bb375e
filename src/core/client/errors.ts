/**
 * The errors that originate in the client. Broker and connection errors are `KafkaError`s, and often appear
 * as the `cause` of these errors.
 */

import { asError } from '../platform/as-error.ts';
import { registerTwin } from '../platform/process/twin-classes.ts';
import { KafkaError } from '../protocol/errors/errors.ts';
import type { RecordHeader } from '../protocol/records/record-batch-builder.ts';
import { adviceFor, type ClientErrorCode } from './error-advice.ts';

export type { ClientErrorCode };

/** An error raised by the client. Use `code` to handle it. `cause` holds the underlying error, if any. */
export class ClientError extends Error {
  /** The name of the error class. */
  override readonly name: string = 'ClientError';
  /** The kind of failure. Codes are stable across releases, unlike messages. */
  readonly code: ClientErrorCode;
  /** True if the same call may succeed later. */
  readonly retriable: boolean;
  /**
   * The suggested remedy. It is not repeated in the message, because Node.js prints the properties of
   * uncaught errors.
   */
  readonly advice: string;

  /** Creates the error. Applications normally only catch it. */
  constructor(code: ClientErrorCode, message: string, options: ErrorOptions & { retriable?: boolean } = {}) {
    super(message, options);
    this.code = code;
    this.retriable = options.retriable ?? false;
    this.advice = adviceFor(code);
  }
}
registerTwin('ClientError', ClientError);

/** A record was not written, or its outcome is unknown. `cause` holds the last broker or connection error. */
export class DeliveryError extends ClientError {
  /** The name of the error class. */
  override readonly name = 'DeliveryError';
  /** The topic name. */
  readonly topic: string;
  /** The partition index, or -1 if the send was cancelled by its signal or its `timeoutMs`. */
  readonly partition: number;
  /**
   * True if the record may be in the log, for example because a response was lost. False if it was definitely
   * not written.
   */
  readonly maybeWritten: boolean;

  /** Creates the error. Applications normally only catch it. */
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
registerTwin('DeliveryError', DeliveryError);

/**
 * Thrown by `poll` when `autoOffsetReset` is `none` and the log has lost records that this consumer or its
 * group had already read (KIP-320). The partition returns no records until you call `seek`. The code is
 * `LOG_TRUNCATED`.
 */
export class LogTruncationError extends ClientError {
  /** The name of the error class. */
  override readonly name = 'LogTruncationError';
  /** The topic name. */
  readonly topic: string;
  /** The partition index, starting at 0. */
  readonly partition: number;
  /** The consumer's position when the truncation was detected. */
  readonly offset: number;
  /** The first offset at which the log differs from the consumed records, or undefined if unknown. */
  readonly divergentOffset: number | undefined;

  /** Creates the error. Applications normally only catch it. */
  constructor(topic: string, partition: number, offset: number, divergentOffset: number | undefined) {
    const where = divergentOffset === undefined ? '' : `; the logs agree up to offset ${divergentOffset}`;
    super('LOG_TRUNCATED', `${topic}-${partition} was truncated below the position ${offset}${where}`);
    this.topic = topic;
    this.partition = partition;
    this.offset = offset;
    this.divergentOffset = divergentOffset;
  }
}
registerTwin('LogTruncationError', LogTruncationError);

/**
 * Thrown by `poll` when `autoOffsetReset` is `none` and a partition has no committed offset (`NO_OFFSET`) or
 * its position is outside the log (`OFFSET_OUT_OF_RANGE`). Call `seek` to continue.
 */
export class OffsetResetError extends ClientError {
  /** The name of the error class. */
  override readonly name = 'OffsetResetError';
  /** The topic name. */
  readonly topic: string;
  /** The partition index, starting at 0. */
  readonly partition: number;

  /** Creates the error. Applications normally only catch it. */
  constructor(code: 'NO_OFFSET' | 'OFFSET_OUT_OF_RANGE', topic: string, partition: number, message: string) {
    super(code, message);
    this.topic = topic;
    this.partition = partition;
  }
}
registerTwin('OffsetResetError', OffsetResetError);

/** The fields of a `DeserializationError` that describe the unreadable record or batch. */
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
 * A consumer cannot read a record, because a deserializer threw `cause` or because the batch is malformed or
 * exceeds a limit. The position stays at `offset`. The error is `retriable` if the record itself may be
 * valid, for example if its schema could not be loaded. The code is `SERIALIZATION_FAILED`.
 */
export class DeserializationError extends ClientError {
  /** The name of the error class. */
  override readonly name = 'DeserializationError';
  /** The topic name. */
  readonly topic: string;
  /** The partition index, starting at 0. */
  readonly partition: number;
  /** The offset of the record, or the first unconsumed offset of the batch. */
  readonly offset: number;
  /** Seek to this offset to skip the record, or all records of a batch. */
  readonly nextOffset: number;
  /** The part that could not be read: the record's key, its value, or the whole batch. */
  readonly part: 'key' | 'value' | 'batch';
  /** The record's timestamp or the batch's largest timestamp, in milliseconds since the epoch. */
  readonly timestamp: number;
  /** The raw key. Null if the record has no key or `part` is `batch`. */
  readonly key: Uint8Array | null;
  /** The raw value. Null if the record is a tombstone or `part` is `batch`. */
  readonly value: Uint8Array | null;
  /** The record's headers. Empty if `part` is `batch`. */
  readonly headers: readonly RecordHeader[];
  /** The bytes of the batch as it is stored; null unless `part` is `batch`. */
  readonly batch: Uint8Array | null;

  /** Creates the error. Applications normally only catch it. */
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
registerTwin('DeserializationError', DeserializationError);

/** Throw this from a handler to make its job or record a dead letter at once, without further attempts. */
export class UnrecoverableError extends Error {
  /** The name of the error class. */
  override readonly name: string = 'UnrecoverableError';
}
registerTwin('UnrecoverableError', UnrecoverableError);

/** Also compares the name, because an application may contain several copies of this package. */
export const isUnrecoverable = (error: Error | undefined): boolean =>
  error instanceof UnrecoverableError || error?.name === 'UnrecoverableError';

export const closedError = (what: string): ClientError => new ClientError('CLOSED', `the ${what} is closed`);

/** Returns whether a request was not sent because no token could be obtained or checked. Its connection is then closed. */
export const isTokenUnavailable = (error: unknown): error is ClientError =>
  error instanceof ClientError && error.code === 'TOKEN_UNAVAILABLE';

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
 * Returns true if the error means that the member was removed from its group. It rejoins when its next
 * heartbeat fails with the same error.
 */
export function mustRejoin(error: unknown): boolean {
  return error instanceof KafkaError && error.action === 'rejoin';
}
