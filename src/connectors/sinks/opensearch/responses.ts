/** Classifies OpenSearch responses as success, a rejected document, a retriable error or a fatal error. */

import { asError } from '../../../core/platform/as-error.ts';
import { SinkError } from '../errors.ts';

/** The result of one operation in a bulk response. */
export interface ItemResult {
  readonly status: number;
  readonly error?: Reason;
}

interface Reason {
  readonly type: string;
  readonly reason: string;
  readonly caused_by?: Reason;
}

/**
 * Matches HTTP 400 errors that are caused by the target index rather than by one document. Only the start of
 * the message is matched, because the error for a single document may quote field values that contain the
 * same words.
 */
const WRONG_INDEX =
  /^(invalid_index_name_exception|illegal_argument_exception: (only write ops with an op_type of create|no write index|Document ID is not supported))/;
/**
 * Index errors that are retried, because an operator, a lifecycle policy or freed disk space can resolve
 * them.
 */
const UNAVAILABLE_INDEX =
  /^(index_closed_exception|cluster_block_exception|(validation|illegal_argument)_exception: (\[\w+\] Reason: )?Validation Failed: .*(maximum( \w+)? shards open|total shards))/;

/**
 * Returns true for a version conflict, which means that the stored document already has the same version or a
 * higher one.
 */
export const isConflict = ({ status }: ItemResult): boolean => status === 409;

/**
 * Classifies the result of an operation. Returns undefined for success, a reason if the document is rejected
 * permanently, an `Error` if it should be retried, and a `SinkError` if the sink must stop.
 */
export function verdictOf(result: ItemResult): undefined | string | Error {
  const { status, error } = result;
  // Deleting a missing document returns 404 without an `error`, which counts as success.
  if (!error || isConflict(result)) return undefined;
  const reason = reasonOf(error);
  if (status === 429 || status >= 500 || UNAVAILABLE_INDEX.test(reason)) return new Error(reason);
  if ((status === 400 && !WRONG_INDEX.test(reason)) || status === 413) return reason;
  return new SinkError('STORE_REFUSES', reason);
}

const reasonOf = ({ type, reason, caused_by: cause }: Reason): string =>
  `${type}: ${reason}${cause ? ` (${reasonOf(cause)})` : ''}`;

/** Returns the HTTP status of a failed request, if there was a response. */
export const statusOf = (error: unknown): number | undefined =>
  error instanceof Error && 'statusCode' in error ? Number(error.statusCode) : undefined;

/**
 * Converts a request error; a permanent one, such as a wrong password, becomes a `SinkError`. The client
 * library's error is not attached as the cause, because it contains the request's credentials.
 */
export function failureOf(error: unknown): Error {
  const status = statusOf(error);
  const { message } = asError(error);
  const description = status === undefined ? message : `the store returned HTTP ${status}: ${message}`;
  const isPermanent =
    status !== undefined && status < 500 && ![408, 429].includes(status) && !UNAVAILABLE_INDEX.test(message);
  // Certificate errors and a missing AWS signing package are permanent too.
  return isPermanent || /certificate|altnames|Missing '@aws-sdk/i.test(message)
    ? new SinkError('STORE_REFUSES', description)
    : new Error(description);
}
