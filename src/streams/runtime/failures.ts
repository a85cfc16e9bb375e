/** The errors of the runtime, and the rule that decides which failures an instance recovers from. */

import { ClientError, isRetriable, mustRejoin } from '../../core/client/errors.ts';
import { asError, asText } from '../../core/platform/as-error.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';

/** An application cannot run, or a query has failed. The message gives the cause and the remedy. */
export class StreamsError extends Error {
  /** The name of the error class. */
  override readonly name = 'StreamsError';
  /** The kind of failure. */
  readonly code:
    | 'MISSING_TOPIC'
    | 'INCORRECT_PARTITIONS'
    | 'INCOMPATIBLE_CHANGE'
    | 'STATE_LOST'
    | 'STORAGE_FAILED'
    | 'PROCESSING_TIMEOUT'
    | 'INVALID_QUERY'
    | 'STORE_UNAVAILABLE';

  /** Creates the error. Applications normally only catch it. */
  constructor(code: StreamsError['code'], message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
registerTwin('StreamsError', StreamsError);

/** Rejects a change that may be valid once the instances of another version have stopped. */
export class OverlapError extends StreamsError {
  constructor(message: string, options?: ErrorOptions) {
    super('INCOMPATIBLE_CHANGE', message, options);
  }
}
registerTwin('OverlapError', OverlapError);

/** Makes the instance discard its uncommitted work and continue from its last commit. */
export class RestartError extends Error {}
registerTwin('RestartError', RestartError);

/** A message may quote a record of any size, so it is truncated for logs and headers. */
const REASON_LENGTH_MAX = 1_000;

export const reasonOf = (error: unknown): string =>
  asText(asError(error).message).slice(0, REASON_LENGTH_MAX);

export const resetAdvice = (applicationId: string): string =>
  `stop all instances and start over with "odradek streams reset ${applicationId}"`;

/** Failures that end a transaction or a position, but that a new producer and consumer do not repeat. */
const RECOVERABLE: ReadonlySet<string> = new Set<KafkaError['code'] | ClientError['code']>([
  'PRODUCER_FENCED',
  'INVALID_PRODUCER_EPOCH',
  'INVALID_PRODUCER_ID_MAPPING',
  'UNKNOWN_PRODUCER_ID',
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'INVALID_TXN_STATE',
  'TRANSACTION_ABORTABLE',
  'DELIVERY_TIMEOUT',
  'COMMIT_FAILED',
  'NO_OFFSET',
  'OFFSET_OUT_OF_RANGE',
]);

export function isRecoverable(error: unknown): boolean {
  if (error instanceof RestartError) return true;
  if (!(error instanceof ClientError || error instanceof KafkaError)) return false;
  return RECOVERABLE.has(error.code) || isRetriable(error) || mustRejoin(error) || isRecoverable(error.cause);
}

export const isMetadataTooLarge = (error: unknown): boolean =>
  (error instanceof ClientError || error instanceof KafkaError) &&
  (error.code === 'OFFSET_METADATA_TOO_LARGE' || isMetadataTooLarge(error.cause));
