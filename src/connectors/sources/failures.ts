/** Decides whether a failure stops the source, or only its current session. */

import { ClientError } from '../../core/client/errors.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { faultOf, reasonOf, stateOf } from '../postgres/sql-states.ts';
import { SetupError } from '../runtime/errors.ts';
import { SourceError } from './errors.ts';

const RECORD_REJECTED = /^(MESSAGE_TOO_LARGE|RECORD_LIST_TOO_LARGE|INVALID_RECORD|SERIALIZATION_FAILED)$/;
const NEEDS_OPERATOR =
  /_AUTH\w+_FAILED$|^(UNSUPPORTED_VERSION|INVALID_(CONFIG|TRANSACTION_TIMEOUT|TOPIC_EXCEPTION|PARTITIONS))$/;

const isOfCluster = (error: unknown): error is ClientError | KafkaError =>
  error instanceof ClientError || error instanceof KafkaError;

const hasCode = (error: unknown, codes: RegExp): boolean =>
  isOfCluster(error) && (codes.test(error.code) || hasCode(error.cause, codes));

/** True if the cluster would reject the same record again. */
export const isRecordRejection = (error: unknown): boolean => hasCode(error, RECORD_REJECTED);

/** Returns the error that stops the source, or undefined if a new session may succeed. */
export function fatalOf(cause: unknown): SourceError | undefined {
  if (cause instanceof SourceError) return cause;
  if (cause instanceof SetupError)
    return cause.code === 'MISSING_PACKAGE'
      ? new SourceError(cause.code, 'this source needs the package pg: npm install pg', { cause })
      : new SourceError('INVALID_CONFIG', cause.message, { cause });
  if (isOfCluster(cause)) {
    const isFatal = isRecordRejection(cause) || hasCode(cause, NEEDS_OPERATOR);
    return isFatal ? new SourceError('CLUSTER_REJECTS', cause.message, { cause }) : undefined;
  }
  // A table or column has just been dropped or renamed. The check of the next session explains it.
  if (faultOf(cause) === 'again' || ['42P01', '42703'].includes(stateOf(cause) ?? '')) return undefined;
  const reason = reasonOf(cause);
  if (['22021', '22P05'].includes(stateOf(cause) ?? ''))
    return new SourceError('DATABASE_NOT_READY', `PostgreSQL cannot send a value as UTF-8: ${reason}`, {
      cause,
      advice:
        'Correct the rows that have these bytes. The slot cannot skip their changes, so then run the command with --remove and with --resync, and restart the source. Undelivered outbox messages are lost.',
    });
  const isOfTls = stateOf(cause) === undefined && /certificate/i.test(reason);
  const advice = isOfTls ? '; check the host, sslmode and sslrootcert in url' : '';
  return new SourceError('DATABASE_NOT_READY', reason + advice, { cause });
}
