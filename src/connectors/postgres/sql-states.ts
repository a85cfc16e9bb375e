/** Classifies PostgreSQL and connection errors (PostgreSQL manual, Appendix A, "Error Codes"). */

import { asError } from '../../core/platform/as-error.ts';

/**
 * The category of a PostgreSQL error. `again` is transient and is retried, `record` means that the row can
 * never be stored, and `config` requires an operator to intervene.
 */
export type Fault = 'again' | 'record' | 'config';

const BY_STATE: Readonly<Record<string, Fault>> = {
  '08': 'again', // connection
  '21': 'record', // cardinality, in a trigger
  '22': 'record', // data, such as a number that is too large
  '23': 'record', // constraint
  '25': 'again', // invalid transaction state, such as a read-only standby during failover
  '40': 'again', // deadlock, serialization
  '44': 'record', // a view's WITH CHECK OPTION
  '53': 'again', // resources: connections, memory, disk
  '54': 'record', // limits, such as the size of an index entry
  '55': 'again', // locked, or in use
  '57': 'again', // shutdown, start, timeout
  '58': 'again', // system errors, such as I/O
  P0: 'record', // raised by a trigger
  XX: 'again', // internal errors, including those of connection poolers
};

/** The codes of connection errors that persist until the URL or its TLS settings change. */
const PERMANENT_CODE = /^(ERR_(TLS|SSL|OSSL|INVALID)|DEPTH_ZERO|SELF_SIGNED|UNABLE_TO|CERT_|EPROTO$)/;
/** The codes of system calls and of a corrupt TLS record. Their messages can contain any host name or path. */
const TRANSIENT_CODE = /^E(AI_)?[A-Z]+$|BAD_RECORD_MAC$/;
/** The driver's own errors about TLS and authentication have no code. */
const PERMANENT_MESSAGE =
  /^(SASL\b|The server does not support SSL|There was an error establishing an SSL|(Invalid )?sslnegotiation|SECURITY WARNING)/;
/** PgBouncer reports this permanent error with the SQLSTATE of its transient ones. */
const STATEMENT_POOLING = /not allowed in statement pooling mode$/;

/**
 * The name of the PostgreSQL source function that appears in an error's `routine` field if the error came
 * from a PL/pgSQL `RAISE` statement.
 */
const RAISE = 'exec_stmt_raise';

/** The SQLSTATE of an error that PostgreSQL reported. */
export function stateOf(error: unknown): string | undefined {
  const { code = '' } = asError(error) as Error & { readonly code?: string };
  return /^[0-9A-Z]{5}$/.test(code) && !/^E[A-Z]+$/.test(code) ? code : undefined;
}

export function faultOf(error: unknown): Fault {
  const { message, routine } = asError(error) as Error & { readonly routine?: string };
  const state = stateOf(error);
  if (state === undefined) return isPermanent(asError(error)) ? 'config' : 'again';
  if (state === '08P01' && STATEMENT_POOLING.test(message)) return 'config';
  // A trigger can `RAISE` a custom SQLSTATE, which counts as a rejection of the record.
  return BY_STATE[state.slice(0, 2)] ?? (routine === RAISE ? 'record' : 'config');
}

function isPermanent({ code, message, syscall }: NodeJS.ErrnoException): boolean {
  if (code === undefined) return PERMANENT_MESSAGE.test(message);
  // The driver opens the certificate files of a URL that it interprets itself.
  if (syscall === 'open') return true;
  if (code !== 'EPROTO' && TRANSIENT_CODE.test(code)) return false;
  // OpenSSL has many more codes for a certificate that it rejects.
  return PERMANENT_CODE.test(code) || /certificate/.test(message);
}

/**
 * Returns true if a record's data may have caused the error. This includes syntax errors and internal errors,
 * which tsvector and PostGIS respectively report for an invalid literal.
 */
export function mayBeCausedByRecord(error: unknown): boolean {
  const state = stateOf(error);
  return state !== undefined && !state.startsWith('08') && (faultOf(error) !== 'again' || state === 'XX000');
}

/**
 * True for a constraint violation, a `RAISE` or a missing privilege, whose message already identifies the
 * cause.
 */
export function namesItsCause(error: unknown): boolean {
  const { table, routine } = asError(error) as Error & Partial<Record<'table' | 'routine', string>>;
  return table !== undefined || routine === RAISE || stateOf(error) === '42501';
}

export function reasonOf(error: unknown): string {
  const { message, detail, errors } = asError(error) as Error & { detail?: string; errors?: unknown };
  // Node.js reports the failure of all addresses of a host without a message.
  if (Array.isArray(errors) && !message) return errors.map(reasonOf).join(', ');
  if (STATEMENT_POOLING.test(message))
    return `${message}: url leads to PgBouncer; use a database with pool_mode = transaction, or connect directly`;
  return detail ? `${message} (${detail})` : message;
}
