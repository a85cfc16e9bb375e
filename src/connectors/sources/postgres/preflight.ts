/** Checks the database before the source changes anything in it, and names the SQL that fixes each problem. */

import { SourceError } from '../errors.ts';
import type { Settings, TableSettings } from '../settings.ts';
import type { TableState } from '../state.ts';
import type { Server } from './catalog.ts';
import type { Connection } from './connection.ts';
import { guardStatements } from './guard.ts';
import { readGuard } from './guard-check.ts';
import { declarationStatement, needsDeclaration } from './outbox-prefix.ts';
import { configOf } from './plan.ts';
import {
  createsGuard,
  mayReplaceGuard,
  maySetUp,
  publicationChanges,
  setupStatement,
  statementOf,
} from './publication.ts';
import { type Table, tableOf } from './row-key.ts';
import { missingTable, type Problem, problemsOf, textOf, withSql } from './table-problems.ts';
import { readDefinitions } from './tables.ts';

/** pgoutput sends logical messages from PostgreSQL 14 on. */
const VERSION_MIN = 140_000;

/** @throws Error, which is retried, if the server is in a state that a failover passes through */
export function checkRole({ isStandby }: Server): void {
  if (isStandby) throw new Error('the server is a standby, but url must lead to the primary');
}

/** Checks what all tables and the outbox depend on. @throws SourceError `DATABASE_NOT_READY` */
export function checkServer(server: Server, settings: Settings): void {
  checkRole(server);
  const problems = [...serverProblems(server, settings)];
  const sql = setupStatement(server, settings);
  if (sql && !maySetUp(server)) problems.push(publicationProblem(server, settings, [sql]));
  reject(problems);
}

/**
 * Checks the server and the tables, and returns warnings. A problem of a table fails the check only if the config
 * names the table, and `stored` does not show that it has been captured with these settings. A migration must not
 * keep a source from starting, whereas a mistake in the config should. A guard that cannot act fails only `--check`.
 * @throws SourceError `DATABASE_NOT_READY`
 */
export async function preflight(
  database: Connection,
  server: Server,
  settings: Settings,
  stored: readonly TableState[] = [],
  purpose: 'start' | 'check' = 'start',
): Promise<string[]> {
  checkRole(server);
  const entries = new Map(stored.map((entry) => [entry.topic, entry]));
  const isStrict = (table: TableSettings): boolean => {
    const { owner, fingerprint } = entries.get(table.topic) ?? {};
    // Earlier releases stored no owner.
    return !table.isPattern && (owner ? owner.config !== configOf(table) : !fingerprint);
  };
  const problems = [...serverProblems(server, settings), ...guardProblems(server, settings)];
  const warnings = [...warningsOf(server, settings)];
  const report = (table: TableSettings, problem: Problem): number =>
    (isStrict(table) && problem.effect !== 'hint' && !problem.isTolerated ? problems : warnings).push(
      textOf(problem),
    );

  const tables = (await readDefinitions(database, settings)).map((each) =>
    tableOf(each, entries.get(each.settings.topic)),
  );
  for (const each of settings.tables)
    if (!each.isPattern && !tables.some((table) => table.settings === each)) report(each, missingTable(each));
  if (tables.length === 0 && settings.tables.some(({ isPattern }) => isPattern))
    warnings.push('No table matches the patterns in tables yet.');
  const oids = new Set(tables.map(({ oid }) => oid));
  const unfit = new Set<number>();
  for (const table of tables)
    for (const problem of problemsOf(table, oids, server, settings)) {
      report(table.settings, problem);
      // The printed SQL must not publish a table whose problem the SQL before it does not fix.
      if (problem.effect === 'halts' && !(isStrict(table.settings) && problem.repair.endsWith(';')))
        unfit.add(table.oid);
    }

  const parts = tables.flatMap((table) => table.parts.map(({ oid }) => oid));
  const guard = await readGuard(database, settings, parts);
  const isReplaced = createsGuard(server, settings) || (guard.isOutdated && mayReplaceGuard(server));
  if (guard.isOutdated) warnings.push(outdatedGuard(isReplaced, settings));
  // The check fails even if a start would replace the guard, because a running source does not.
  if (settings.guard !== false && (purpose === 'check' || !isReplaced))
    (purpose === 'check' ? problems : warnings).push(...guard.faults);

  const setup = setupStatement(server, settings);
  if (setup && server.publication && maySetUp(server) && tables.some(failsWithoutGeneratedColumns))
    problems.push(
      withSql(
        'PostgreSQL rejects updates and deletes of tables with REPLICA IDENTITY FULL and a generated column, because the publication omits such columns. Run this now',
        setup,
      ),
    );
  const changes = publicationChanges(server, tables, ({ oid }) => unfit.has(oid));
  const denied = changes.filter(
    ({ oid, verb }) =>
      !maySetUp(server) || (verb === 'ADD' && !tables.some((table) => table.oid === oid && table.isOwned)),
  );
  if (denied.length > 0 || (setup && !maySetUp(server))) {
    const isFatal =
      (setup && !maySetUp(server)) ||
      denied.some(
        ({ oid, verb }) =>
          verb === 'ADD' && tables.some((table) => table.oid === oid && isStrict(table.settings)),
      );
    const statements = [...(setup ? [setup] : []), ...changes.map((change) => statementOf(settings, change))];
    (isFatal ? problems : warnings).push(publicationProblem(server, settings, statements));
  }
  reject(problems);
  return [...new Set(warnings)];
}

const failsWithoutGeneratedColumns = ({ membership, parts, columns }: Table): boolean =>
  membership !== null &&
  parts.some(({ identity }) => identity === 'f') &&
  columns.some(({ isStored, isGenerated }) => isStored && !isGenerated);

function reject(problems: readonly string[]): void {
  if (problems.length > 0)
    throw new SourceError(
      'DATABASE_NOT_READY',
      ['the database is not ready:', ...new Set(problems)].join('\n- '),
    );
}

const publicationProblem = (
  { role, publication }: Server,
  settings: Settings,
  statements: readonly string[],
): string =>
  withSql(
    `The role ${role} may not set up the publication. Run this last, as an administrator`,
    ...statements,
    ...(!publication && needsDeclaration(settings) ? [declarationStatement(settings)] : []),
  );

function* serverProblems(server: Server, { tables }: Settings): Generator<string> {
  const { role, walLevel, slotsMax, deniedFunction } = server;
  const setting = (cause: string, assignment: string): string =>
    withSql(
      `${cause}. Change that in the parameters of a managed service, or run this, and restart PostgreSQL`,
      `ALTER SYSTEM SET ${assignment}`,
    );
  if (server.version < VERSION_MIN) yield 'The source requires PostgreSQL 14 or later.';
  if (walLevel !== 'logical') yield setting(`wal_level is ${walLevel}`, 'wal_level = logical');
  if (server.otherSlots >= slotsMax)
    yield setting('No replication slot is free', `max_replication_slots = ${slotsMax + 10}`);
  if (server.sendersMax === 0) yield setting('max_wal_senders is 0', 'max_wal_senders = 10');
  if (!server.canReplicate)
    yield withSql(
      `The role ${role} may not replicate. Grant it your provider's replication role, or run this`,
      `ALTER ROLE ${role} REPLICATION`,
    );
  if (deniedFunction && tables.length > 0)
    yield withSql(
      `The role ${role} may not write the watermarks of a snapshot`,
      `GRANT EXECUTE ON FUNCTION ${deniedFunction} TO ${role}`,
    );
  if (mayWaitForSource(server)) yield WILDCARD_STANDBYS;
}

export const mayWaitForSource = ({ synchronousStandbys }: Server): boolean =>
  synchronousStandbys.includes('*');

export const WILDCARD_STANDBYS = withSql(
  'synchronous_standby_names contains *, so commits could wait for the source instead of a standby. Name your standbys',
  "ALTER SYSTEM SET synchronous_standby_names = 'STANDBY_NAME'",
  'SELECT pg_catalog.pg_reload_conf()',
);

function* guardProblems(server: Server, settings: Settings): Generator<string> {
  if (settings.guard && !server.hasGuard && !createsGuard(server, settings))
    yield withSql(
      `The role ${server.role} may not create the guard, without which a migration can break the writes of your application. Set guard: false to accept that, or run this as an administrator`,
      ...guardStatements(settings),
    );
}

const outdatedGuard = (isReplaced: boolean, settings: Settings): string =>
  isReplaced
    ? 'The guard is outdated or was altered. The source replaces it when it becomes active.'
    : withSql(
        'The guard is outdated or was altered, so it may unpublish a table without a reason. Run this as an administrator',
        ...guardStatements(settings),
      );

export const UNGUARDED =
  'PostgreSQL rejects updates and deletes of a published table once a migration removes its replica identity, for example with its primary key. Set guard: true for an event trigger that prevents this, or guard: false to accept the risk. Edition 2027 sets true.';

function* warningsOf(server: Server, settings: Settings): Generator<string> {
  const { walKeepSize, encoding, publication } = server;
  const { outbox, tables, guard, slot } = settings;
  if (outbox && encoding !== 'UTF8')
    yield `The database's encoding is ${encoding}, so outbox messages from plain SQL require convert_to(message, 'UTF8').`;
  if (encoding === 'SQL_ASCII' && tables.length > 0)
    yield "The database's encoding is SQL_ASCII, which accepts any bytes. A value that is not valid UTF-8 stops the source and requires a resync.";
  if (walKeepSize === '-1')
    yield "A stopped source retains WAL without a limit. Set one that fits the disk: ALTER SYSTEM SET max_slot_wal_keep_size = '20GB'; SELECT pg_catalog.pg_reload_conf();";
  if (publication?.hasAllTables)
    yield `The publication ${slot} is FOR ALL TABLES, so PostgreSQL rejects updates and deletes of every table without a replica identity. Prefer one that lists its tables.`;
  else if (tables.length > 0 && guard === undefined && !server.hasGuard && !createsGuard(server, settings))
    yield UNGUARDED;
}
