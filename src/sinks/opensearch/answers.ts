/** The answers of the store: which are final, which are worth another try, and which end the sink. */

import { asError } from '../../platform/as-error.ts';
import { SinkError } from '../errors.ts';

/** What the store says of one operation. */
export interface Answer {
  readonly status: number;
  readonly error?: Reason;
}

interface Reason {
  readonly type: string;
  readonly reason: string;
  readonly caused_by?: Reason;
}

/**
 * These have the status of a bad document, but concern the whole index. The patterns match from the start of the error, because
 * that of a bad document quotes its values.
 */
const WRONG_INDEX =
  /^(invalid_index_name_exception|illegal_argument_exception: (only write ops with an op_type of create|no write index|Document ID is not supported))/;
/** An operator, a lifecycle policy or free disk space ends these states. */
const UNAVAILABLE_INDEX =
  /^(index_closed_exception|cluster_block_exception|(validation|illegal_argument)_exception: (\[\w+\] Reason: )?Validation Failed: .*(maximum( \w+)? shards open|total shards))/;

/** The document has the same version already, or a higher one. */
export const isConflict = ({ status }: Answer): boolean => status === 409;

/**
 * Returns undefined once the document is there, and a text where it never will be. An error tells that it may be taken later, a
 * `SinkError` that no other document would be taken either.
 */
export function verdictOf(answer: Answer): undefined | string | Error {
  const { status, error } = answer;
  // To delete what is not there is 404, and no error.
  if (!error || isConflict(answer)) return undefined;
  const reason = reasonOf(error);
  if (status === 429 || status >= 500 || UNAVAILABLE_INDEX.test(reason)) return new Error(reason);
  if ((status === 400 && !WRONG_INDEX.test(reason)) || status === 413) return reason;
  return new SinkError('STORE_REFUSES', reason);
}

const reasonOf = ({ type, reason, caused_by: cause }: Reason): string =>
  `${type}: ${reason}${cause ? ` (${reasonOf(cause)})` : ''}`;

/** The library's error of a whole request. */
export const statusOf = (error: unknown): number | undefined =>
  error instanceof Error && 'statusCode' in error ? Number(error.statusCode) : undefined;

/**
 * The error of a request that failed: a `SinkError` if it would fail again, as with a wrong password. That of the library stays
 * behind: it has the whole request in it, with the key of the user.
 */
export function failureOf(error: unknown): Error {
  const status = statusOf(error);
  const { message } = asError(error);
  const told = status === undefined ? message : `the store answers ${status}: ${message}`;
  const isRefused =
    status !== undefined && status < 500 && ![408, 429].includes(status) && !UNAVAILABLE_INDEX.test(message);
  // An unknown CA, another host's certificate, or one out of date; and what signs requests to Amazon is not installed.
  return isRefused || /certificate|altnames|Missing '@aws-sdk/i.test(message)
    ? new SinkError('STORE_REFUSES', told)
    : new Error(told);
}
