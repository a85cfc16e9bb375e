/** Identifies why a sink failed. `SINK_ADVICE` has the remedy for each code. */
export type SinkErrorCode =
  | 'DISK_FAILED'
  | 'INVALID_CONFIG'
  | 'MISSING_PACKAGE'
  | 'RECORD_REJECTED'
  | 'STORE_REFUSES'
  | 'STORE_UNAVAILABLE';

/** The suggested remedy for each error code, also available as `SinkError.advice`. */
export const SINK_ADVICE: Readonly<Record<SinkErrorCode, string>> = {
  DISK_FAILED:
    'Free up space in the temporary directory, or set TMPDIR to another one, and restart the sink.',
  INVALID_CONFIG: 'Correct the configuration keys that the message names.',
  MISSING_PACKAGE: 'Install the package that the message names in the same project as odradek.',
  RECORD_REJECTED:
    'Set deadLetterTopic to divert such records, or correct the table, the mapping or the producer.',
  STORE_REFUSES:
    'Correct the credentials, permissions or table that the message names, and restart the sink.',
  STORE_UNAVAILABLE: 'Restart the sink when the store is available again. It resumes where it stopped.',
};

/** A fatal error that stops a sink. `cause` holds the underlying error, if there is one. */
export class SinkError extends Error {
  /** The error name, which is always `SinkError`. */
  override readonly name = 'SinkError';
  /** A stable identifier of the failure. Match on this, not on the message. */
  readonly code: SinkErrorCode;
  /** The suggested remedy, suitable for showing to an operator. */
  readonly advice: string;

  /** Creates an error, and sets `advice` from the code. */
  constructor(code: SinkErrorCode, message: string, options: ErrorOptions = {}) {
    super(message, options);
    this.code = code;
    this.advice = SINK_ADVICE[code];
  }
}
