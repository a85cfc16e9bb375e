/** Defines the outbox table, and checks that the database has it. The source never creates or alters it. */

import { qualifiedName } from '../../outbox/message.ts';
import { EQUALS, qualifiedType } from '../../postgres/names.ts';
import { SourceError } from '../errors.ts';
import type { Connection } from '../postgres/connection.ts';

/** `idle_session_timeout` takes the lock from a frozen instance. */
const VERSION_MIN = 140_000;
const COLUMNS = {
  id: ['bigint', 'GENERATED ALWAYS AS IDENTITY PRIMARY KEY'],
  message: ['text', 'NOT NULL'],
  created_at: ['timestamp with time zone', 'NOT NULL DEFAULT pg_catalog.clock_timestamp()'],
  delivered_at: ['timestamp with time zone', ''],
  server_start: ['timestamp with time zone', 'NOT NULL DEFAULT pg_catalog.pg_postmaster_start_time()'],
  xid: ['bigint', 'NOT NULL DEFAULT pg_catalog.pg_current_xact_id()::pg_catalog.text::bigint'],
} as const;

/** Equals `delivered_at IS NULL`, but not for the planner, so that each query can use only the index meant for it. */
export const IS_NEW = `pg_catalog.num_nulls(delivered_at) ${EQUALS} 1`;

interface Found {
  readonly version: number;
  readonly isStandby: boolean;
  readonly role: string;
  readonly canUseSchema: boolean | null;
  /** Null if the table does not exist. */
  readonly columns: Record<string, string> | null;
  readonly isLogged: boolean;
  readonly canWrite: boolean;
  readonly hasRowSecurity: boolean;
  readonly hasTrigger: boolean;
  readonly indexes: string[] | null;
}

function statementsOf(table: string, role: string) {
  const name = qualifiedName(table);
  const [schema = '', bare = ''] = name.split('.');
  const suffixed = (suffix: string): string => `${bare.slice(0, -1)}_${suffix}"`;
  const reorder = `${schema}.${suffixed('reorder')}()`;
  const columns = Object.entries(COLUMNS).map(([column, [type, rest]]) =>
    `  ${column} ${qualifiedType(type)} ${rest}`.trimEnd(),
  );
  return {
    schema: `CREATE SCHEMA ${schema};`,
    table: `CREATE TABLE ${name} (\n${columns.join(',\n')}\n);`,
    indexes: {
      '(delivered_at, id)': `CREATE INDEX ${suffixed('delivered')} ON ${name} (delivered_at, id);`,
      '(xid)': `CREATE INDEX ${suffixed('new')} ON ${name} (xid) WHERE ${IS_NEW};`,
    },
    // The trigger draws the id again during the commit, when the transaction holds all its locks. A lookup by ctid
    // takes no predicate lock, whereas a scan would make serializable transactions conflict with each other.
    trigger: [
      `CREATE OR REPLACE FUNCTION ${reorder} RETURNS pg_catalog.trigger LANGUAGE plpgsql`,
      '  SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_tidscan = on',
      `  AS 'BEGIN UPDATE ${name} SET id = DEFAULT WHERE ctid = NEW.ctid; RETURN NULL; END';`,
      `REVOKE ALL ON FUNCTION ${reorder} FROM PUBLIC;`,
      `CREATE CONSTRAINT TRIGGER commit_order AFTER INSERT ON ${name}`,
      `  DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION ${reorder};`,
    ].join('\n'),
    usage: `GRANT USAGE ON SCHEMA ${schema} TO ${role};`,
    grant: `GRANT SELECT, UPDATE, DELETE ON ${name} TO ${role};`,
    application: `-- For each role of the application, unless it owns the table:\n-- GRANT USAGE ON SCHEMA ${schema} TO app; GRANT INSERT (message) ON ${name} TO app;`,
  };
}

/** Returns a migration that creates the table. It needs no connection, so it leaves the roles to be filled in. */
export function migrationOf(table: string): string {
  const sql = statementsOf(table, 'cdc');
  return [
    sql.schema.replace('SCHEMA', '$& IF NOT EXISTS'),
    sql.table,
    ...Object.values(sql.indexes),
    sql.trigger,
    `-- For the role of the source, unless it owns the table:\n-- ${sql.usage} ${sql.grant}`,
    sql.application,
  ].join('\n');
}

const withSql = (cause: string, ...statements: string[]): string =>
  `${cause}:\n${statements.join('\n').replace(/^/gm, '    ')}`;

/** Returns warnings. @throws SourceError `DATABASE_NOT_READY`, with the SQL that fixes each problem */
export async function checkTable(database: Connection, table: string): Promise<string[]> {
  const name = qualifiedName(table);
  const [found] = await database.objects<Found>(
    `SELECT current_setting('server_version_num')::int AS version, pg_is_in_recovery() AS "isStandby",
      quote_ident(current_user) AS role, has_schema_privilege(n.oid, 'USAGE') AS "canUseSchema",
      (SELECT json_object_agg(attname, atttypid::regtype) FROM pg_attribute WHERE attrelid = c.oid) AS columns,
      c.relpersistence = 'p' AS "isLogged", row_security_active(c.oid) AS "hasRowSecurity",
      (SELECT bool_and(has_table_privilege(c.oid, p)) FROM unnest('{SELECT,UPDATE,DELETE}'::text[]) p) AS "canWrite",
      EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'commit_order' AND tgenabled <> 'D') AS "hasTrigger",
      (SELECT json_agg(pg_get_indexdef(indexrelid)) FROM pg_index WHERE indrelid = c.oid) AS indexes
    FROM parse_ident($1) part LEFT JOIN pg_namespace n ON nspname = part[1]
      LEFT JOIN pg_class c ON relnamespace = n.oid AND relname = part[2]`,
    [name],
  );
  // This is retried, because the URL may lead to a standby for a moment during a failover.
  if (!found || found.isStandby) throw new Error('the server is a standby, but url must lead to the primary');
  const sql = statementsOf(table, found.role);
  const problems = [...problemsOf(found, table)];
  if (problems.length > 0)
    throw new SourceError('DATABASE_NOT_READY', ['the database is not ready:', ...problems].join('\n- '));
  const warnings = Object.entries(sql.indexes)
    .filter(([columns]) => !found.indexes?.some((definition) => definition.includes(columns)))
    .map(([columns, create]) =>
      withSql(
        `The outbox table ${table} lacks the index on ${columns}`,
        create.replace('INDEX', '$& CONCURRENTLY'),
      ),
    );
  if (!found.hasTrigger)
    warnings.push(
      withSql(
        `Messages follow the order of inserts instead of commits, unless the owner of ${table} runs`,
        `DROP TRIGGER IF EXISTS commit_order ON ${name};`,
        sql.trigger,
      ),
    );
  return warnings;
}

function* problemsOf(found: Found, table: string): Generator<string> {
  const { columns, role } = found;
  const sql = statementsOf(table, role);
  if (found.version < VERSION_MIN) yield 'The source requires PostgreSQL 14 or later.';
  const usage = found.canUseSchema ? [] : [sql.usage];
  if (!columns) {
    yield withSql(
      `The outbox table ${table} does not exist. Run this as an administrator, or in a migration`,
      ...(found.canUseSchema === null ? [sql.schema] : []),
      sql.table,
      ...Object.values(sql.indexes),
      sql.trigger,
      ...usage,
      sql.grant,
      sql.application,
    );
    return;
  }
  if (Object.entries(COLUMNS).some(([column, [type]]) => columns[column] !== type))
    yield withSql(
      `${table} is not an outbox table. Choose another name in outbox.table, or give it this definition`,
      sql.table,
    );
  else if (!found.canWrite || !found.canUseSchema)
    yield withSql(`The role ${role} may not maintain the outbox table ${table}`, ...usage, sql.grant);
  if (found.hasRowSecurity)
    yield withSql(
      `Row-level security could hide messages of ${table} from the role ${role}`,
      `ALTER TABLE ${qualifiedName(table)} DISABLE ROW LEVEL SECURITY;`,
    );
  if (!found.isLogged)
    yield withSql(
      `A crash would empty the unlogged table ${table}`,
      `ALTER TABLE ${qualifiedName(table)} SET LOGGED;`,
    );
}
