/**
 * The statements of the outbox, and the reports that they return. Each has exactly one parameter, and uses it once.
 * A message is given as base64, so that the client's encoding cannot alter it.
 */

import { qualifiedName } from './message.ts';
import { isClaimed, rankOf, WAL_STATES, type WalState, WRITABLE_TABLES, walRankOf } from './readers.ts';

export interface Report {
  readonly database: string;
  /** The id of the statement's transaction, or null if it has none. */
  readonly xid: number | null;
  /** True if the transaction had an id before the statement, which proves that the caller began it. */
  readonly hadXid?: boolean;
  /** An index of `WAL_STATES`. */
  readonly rank?: number;
  /** The outbox tables that could replace the WAL. If there is exactly one, the message has not been written. */
  readonly tables?: readonly string[] | null;
  readonly isClaimed?: boolean;
}

export interface WalWrite {
  /** Must match `PREFIX_PATTERN`. */
  readonly prefix: string;
  readonly mayUseTable: boolean;
  /** If undefined, a message without a reader causes a warning. If false, no catalog is read. */
  readonly requireSource: boolean | undefined;
}

const XID = 'pg_catalog.txid_current_if_assigned()';
const REPORT_START = 'odradek.outbox ';
const FAILURE = /odradek\.outbox_rejects_(\w+)/;
const DEPTH_MAX = 5;

/** The report is text, which every driver can read. */
const reportOf = (...fields: string[]): string =>
  `pg_catalog.concat('${REPORT_START}', pg_catalog.json_build_object(
    ${[`'database', pg_catalog.current_database(), 'xid', ${XID}`, ...fields].join(', ')})) AS report`;

/**
 * Plain SQL cannot raise an error, but reading an unknown setting fails with its name, in every locale. The statement
 * has that name only in parts, because some drivers quote the statement in every error.
 */
const failWith = (reason: string): string =>
  `pg_catalog.current_setting(pg_catalog.concat('odradek.', 'outbox_rejects_', ${reason}))`;

/** These ignore their parameter. */
export const ABORT = `SELECT ${failWith("'unreported'")} WHERE $1::text IS NOT NULL`;
export const ASSIGN_XID = 'SELECT pg_catalog.txid_current()::text WHERE $1::text IS NOT NULL';
export const READ_XID = `SELECT ${reportOf()} WHERE $1::text IS NOT NULL`;

/**
 * Selects the message. After `ASSIGN_XID`, the guard finds an id only inside a transaction, because outside of one
 * each statement starts without an id. The check is part of the write, so no pool or ROLLBACK can come between them.
 */
const bytesOf = (isGuarded: boolean): string =>
  `pg_catalog.decode(${isGuarded ? `CASE WHEN ${XID} IS NULL THEN ${failWith("'autocommit'")} ELSE $1 END` : '$1'}, 'base64')`;

/** Writes the message to the WAL, unless no source would read it there and one table can take it instead. */
export function walStatement({ prefix, mayUseTable, requireSource }: WalWrite, isGuarded: boolean): string {
  if (requireSource === false)
    return `WITH m AS MATERIALIZED (SELECT ${bytesOf(isGuarded)} AS bytes, ${XID} IS NOT NULL AS had_xid),
written AS MATERIALIZED (SELECT had_xid, pg_catalog.pg_logical_emit_message(true, '${prefix}', bytes)::text FROM m)
SELECT ${reportOf("'hadXid', had_xid")} FROM written`;
  const isUnread = `rank <> ${rankOf('read')}`;
  const tables = mayUseTable ? `CASE WHEN ${isUnread} THEN ${WRITABLE_TABLES} END` : 'NULL::text[]';
  // MATERIALIZED fixes the order of the side effects.
  return `WITH m AS MATERIALIZED (
  SELECT ${bytesOf(isGuarded)} AS bytes, ${XID} IS NOT NULL AS had_xid, ${walRankOf(prefix)} AS rank),
routed AS MATERIALIZED (SELECT *, ${tables} AS tables FROM m),
written AS MATERIALIZED (SELECT had_xid, rank, tables, CASE
  WHEN pg_catalog.cardinality(tables) = 1 THEN pg_catalog.txid_current()::text
  ${requireSource ? `WHEN ${isUnread} THEN ${failWith('rank')}` : ''}
  ELSE pg_catalog.pg_logical_emit_message(true, '${prefix}', bytes)::text END FROM routed)
SELECT ${reportOf("'hadXid', had_xid, 'rank', rank, 'tables', tables")} FROM written`;
}

export interface TableWrite {
  /** Must match `TABLE_PATTERN`. */
  readonly table: string;
  readonly isGuarded: boolean;
  readonly checksClaim: boolean;
  /** The transaction that the message belongs to. If its ROLLBACK overtakes the statement, nothing is inserted. */
  readonly xid: number | undefined;
}

export function tableStatement({ table, isGuarded, checksClaim, xid }: TableWrite): string {
  const where = xid === undefined ? '' : ` WHERE pg_catalog.txid_status(${xid}) <> 'aborted'`;
  const report = reportOf(...(checksClaim ? [`'isClaimed', ${isClaimed(table)}`] : []));
  // The guard must run before the column defaults, which assign a transaction id.
  return `WITH m AS MATERIALIZED (SELECT pg_catalog.convert_from(${bytesOf(isGuarded)}, 'UTF8'))
  INSERT INTO ${qualifiedName(table)} (message) SELECT * FROM m${where}${checksClaim || where ? ` RETURNING ${report}` : ''}`;
}

/** Finds the report in a driver's result, which may be a result object, a list of rows, a row or a value. */
export function reportIn(result: unknown, depth = 0): Report | undefined {
  if (typeof result === 'string')
    return result.startsWith(REPORT_START) ? JSON.parse(result.slice(REPORT_START.length)) : undefined;
  if (typeof result !== 'object' || result === null || depth === DEPTH_MAX) return undefined;
  const { rows, report, 0: first } = result as Record<string, unknown>;
  return reportIn(rows ?? report ?? first, depth + 1);
}

/** Returns the reason if a statement has rejected its message. */
export function rejectionIn(error: unknown, depth = 0): WalState | 'autocommit' | undefined {
  const { message, cause } = Object(error);
  const reason = FAILURE.exec(`${message}`)?.[1];
  if (reason !== undefined) return WAL_STATES[Number(reason)] ?? 'autocommit';
  return depth < DEPTH_MAX ? rejectionIn(cause, depth + 1) : undefined;
}
