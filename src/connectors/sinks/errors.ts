import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { ConnectorError, SETUP_ADVICE, SetupError } from '../runtime/errors.ts';

/** Identifies why a sink failed. `SINK_ADVICE` has the remedy for each code. */
export type SinkErrorCode =
  | 'DELETIONS_MISSED'
  | 'DISK_FAILED'
  | 'INVALID_CONFIG'
  | 'MISSING_PACKAGE'
  | 'RECORD_REJECTED'
  | 'STORE_REFUSES'
  | 'STORE_UNAVAILABLE';

/** The suggested remedy for each error code, also available as `SinkError.advice`. */
export const SINK_ADVICE: Readonly<Record<SinkErrorCode, string>> = {
  DELETIONS_MISSED:
    'Empty the table or index, and start the sink with a new group. To keep its contents instead, run "odradek groups clear-missed-deletions GROUP".',
  DISK_FAILED:
    'Free up space in the temporary directory, or set TMPDIR to another one, and restart the sink.',
  ...SETUP_ADVICE,
  RECORD_REJECTED:
    'Set deadLetterTopic to divert such records, or correct the table, the mapping or the producer.',
  STORE_REFUSES:
    'Correct the credentials, permissions or table that the message names, and restart the sink.',
  STORE_UNAVAILABLE: 'Restart the sink when the store is available again. It resumes where it stopped.',
};

/** A fatal error that stops a sink. `cause` holds the underlying error, if there is one. */
export class SinkError extends ConnectorError<SinkErrorCode> {
  /** The error name, which is always `SinkError`. */
  override readonly name = 'SinkError';

  /** Creates an error, and sets `advice` from the code. */
  constructor(code: SinkErrorCode, message: string, options: ErrorOptions = {}) {
    super(code, message, SINK_ADVICE[code], options);
  }
}
registerTwin('SinkError', SinkError);

/** Rethrows an error, as a `SinkError` if it comes from the code that connectors share. */
export function rethrowForSink(error: unknown): never {
  throw error instanceof SetupError
    ? new SinkError(error.code, error.message, { cause: error.cause })
    : error;
}
