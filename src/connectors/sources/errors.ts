import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { ConnectorError, SETUP_ADVICE } from '../runtime/errors.ts';

/** Identifies why a source failed. `SOURCE_ADVICE` has the remedy for each code. */
export type SourceErrorCode =
  | 'CLUSTER_REJECTS'
  | 'DATABASE_NOT_READY'
  | 'INVALID_CONFIG'
  | 'MISSING_PACKAGE'
  | 'POSITION_LOST'
  | 'ROW_REJECTED'
  | 'SOURCE_RUNNING'
  | 'UNAVAILABLE';

/** The suggested remedy for each error code, also available as `SourceError.advice`. */
export const SOURCE_ADVICE: Readonly<Record<SourceErrorCode, string>> = {
  CLUSTER_REJECTS: 'Correct the ACL or the topic that the message names, and restart the source.',
  DATABASE_NOT_READY:
    'Correct the settings, privileges or tables that the message names, and restart the source.',
  ...SETUP_ADVICE,
  POSITION_LOST:
    'Check name and url. To accept the gap, run the command once with --resync and start the source again: new snapshots repair the topics, but outbox messages from the gap are lost, unless they are in outbox.table.',
  ROW_REJECTED:
    'Correct the config, or correct the table and change its snapshotVersion, or set onRejectedRow: dead-letter. Then restart the source. The slot retains WAL until then.',
  SOURCE_RUNNING: 'Stop all instances of the source first.',
  UNAVAILABLE: 'Check that the database and the cluster are reachable, or raise startTimeoutMs.',
};

/** A fatal error that stops a source. `cause` holds the underlying error, if there is one. */
export class SourceError extends ConnectorError<SourceErrorCode> {
  /** The error name, which is always `SourceError`. */
  override readonly name = 'SourceError';

  /** Creates an error, and sets `advice` from the code unless the options have a more specific one. */
  constructor(
    code: SourceErrorCode,
    message: string,
    options: ErrorOptions & { readonly advice?: string } = {},
  ) {
    super(code, message, options.advice ?? SOURCE_ADVICE[code], options);
  }
}
registerTwin('SourceError', SourceError);
