/** Keeps the publication in line with the config, without ever publishing a table whose writes would then fail. */

import { asError } from '../../../core/platform/as-error.ts';
import { reasonOf, stateOf } from '../../postgres/sql-states.ts';
import type { Settings } from '../settings.ts';
import type { SourceContext } from '../writer.ts';
import { GENERATED_COLUMNS_VERSION, type Server } from './catalog.ts';
import type { Connection } from './connection.ts';
import { guardStatements, isHarmful } from './guard.ts';
import { readGuard } from './guard-check.ts';
import { declarePrefix } from './outbox-prefix.ts';
import type { Table } from './row-key.ts';

export const LOCK_TIMEOUT_MS = 20;

export interface PublicationChange {
  readonly verb: 'ADD' | 'DROP';
  readonly oid: number;
  /** Quoted for SQL. */
  readonly name: string;
}

// Without ONLY, child tables would be published too, and their updates fail if they have no primary key.
export const statementOf = ({ slot }: Settings, { verb, name }: PublicationChange): string =>
  `ALTER PUBLICATION ${slot} ${verb} TABLE ONLY ${name}`;

/** Returns the statement that creates the publication or corrects its options, if one is required. */
export function setupStatement({ publication, version }: Server, { slot }: Settings): string | undefined {
  // Without this option, updates fail on a table with REPLICA IDENTITY FULL and a generated column.
  const generated = version >= GENERATED_COLUMNS_VERSION ? ', publish_generated_columns = stored' : '';
  const options = `(publish = 'insert, update, delete, truncate', publish_via_partition_root = true${generated})`;
  if (!publication) return `CREATE PUBLICATION ${slot} WITH ${options}`;
  return publication.hasOptions ? undefined : `ALTER PUBLICATION ${slot} SET ${options}`;
}

export const maySetUp = ({ publication, canCreate }: Server): boolean => publication?.isOwned ?? canCreate;

/** By default the guard comes with the first table, because an upgrade must not add a trigger to a database. */
export const createsGuard = (
  { hasGuard, isSuperuser, publication }: Server,
  { guard, tables }: Settings,
): boolean =>
  !hasGuard &&
  isSuperuser &&
  (guard ?? (tables.length > 0 && !publication?.hasAllTables && !publication?.tables.length));

export const mayReplaceGuard = ({ hasGuard, isSuperuser }: Server): boolean => hasGuard && isSuperuser;

/** Creates or corrects the publication and its guard, as far as the role may. Neither locks a table. */
export async function setUpPublication(
  { settings, logger }: SourceContext,
  database: Connection,
  server: Server,
): Promise<void> {
  const sql = maySetUp(server) ? setupStatement(server, settings) : undefined;
  if (sql) logger.info({ sql }, 'Updating the publication');
  const guard = createsGuard(server, settings) ? guardStatements(settings) : [];
  if (guard.length > 0)
    logger.info({ trigger: settings.slot }, 'Creating the event trigger that keeps migrations from failing');
  // One message is one transaction.
  if (sql || guard.length > 0) await database.rows([sql ?? '', ...guard].join(';'));
  await declarePrefix({ settings, logger }, database);
  if (!mayReplaceGuard(server) || !(await readGuard(database, settings)).isOutdated) return;
  logger.info({ trigger: settings.slot }, 'Replacing the outdated guard');
  await database.rows(guardStatements(settings).join(';')).catch((error: unknown) => {
    if (stateOf(error) === undefined) throw error;
    logger.warn({ reason: reasonOf(error) }, 'The outdated guard remains, until the next start replaces it');
  });
}

/** `wanted` has the tables that the config selects, and `isHalted` is true for those that cannot be captured now. */
export function publicationChanges(
  { publication }: Server,
  wanted: readonly Table[],
  isHalted: (table: Table) => boolean,
): PublicationChange[] {
  const harmless = new Set(
    wanted.filter(({ parts }) => !parts.some((part) => part.rejectsWrites)).map(({ oid }) => oid),
  );
  return [
    ...(publication?.tables ?? [])
      .filter(({ oid }) => !harmless.has(oid))
      .map(({ oid, name }) => ({ verb: 'DROP' as const, oid, name })),
    ...wanted
      .filter((table) => !table.membership && !isHalted(table))
      .map(({ oid, name }) => ({ verb: 'ADD' as const, oid, name })),
  ];
}

/**
 * Changes one table per transaction, so that it never holds one lock while it waits for another, which could make a
 * migration the victim of a deadlock. Returns PostgreSQL's error if it rejects the change.
 */
export async function applyChange(
  { settings, logger }: SourceContext,
  database: Connection,
  change: PublicationChange,
  lockTimeoutMs: number,
): Promise<Error | undefined> {
  const sql = statementOf(settings, change);
  try {
    // The statement would hold the publication, which the guard needs, while it waits for the table. Only the owner of
    // the table can lock that first, so a removal never waits long.
    const lock = change.verb === 'ADD' ? `LOCK ONLY ${change.name} IN SHARE UPDATE EXCLUSIVE MODE;` : '';
    await database.rows(
      `BEGIN; SET LOCAL lock_timeout = ${lockTimeoutMs}; ${lock} SET LOCAL lock_timeout = ${LOCK_TIMEOUT_MS}; ${sql}`,
    );
    // A migration may have removed the replica identity while this statement waited for its lock.
    const harmful = `SELECT ${isHarmful('$1::regclass')}`;
    const isUndone = change.verb === 'ADD' && (await database.text(harmful, [change.name])) === 't';
    await database.rows(isUndone ? 'ROLLBACK' : 'COMMIT');
    if (!isUndone) logger.info({ sql }, 'Updating the publication');
    return undefined;
  } catch (error) {
    if (stateOf(error) === undefined) throw error;
    await database.rows('ROLLBACK').catch(() => Promise.reject(error));
    return asError(error);
  }
}
