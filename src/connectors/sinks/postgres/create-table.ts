import type { Database } from '../../postgres/database.ts';
import { stringOf } from '../../postgres/names.ts';
import { stateOf } from '../../postgres/sql-states.ts';

/** An SQL expression for the OID of a table, which is null if the table does not exist. */
export const oidOf = (table: string): string => `pg_catalog.to_regclass(${stringOf(table)})::pg_catalog.oid`;

/** True for the errors of creating a table that exists: a duplicate catalog row, table or row type. */
export const isDuplicate = (error: unknown): boolean =>
  ['23505', '42P07', '42710'].includes(stateOf(error) ?? '');

/**
 * Creates a table unless it exists. `IF NOT EXISTS` can still fail with a duplicate error if another process
 * creates the table concurrently, so the statement is retried once. A second failure means that some other
 * object has the name.
 */
export async function createTable(database: Database, table: string, columns: string): Promise<void> {
  const statement = `CREATE TABLE IF NOT EXISTS ${table} (${columns})`;
  try {
    await database.query(statement);
  } catch (error) {
    if (!isDuplicate(error)) throw error;
    await database.query(statement);
  }
}

/** Looks for the table first, because `IF NOT EXISTS` requires the CREATE privilege even if the table exists. */
export async function createMissingTable(database: Database, table: string, columns: string): Promise<void> {
  const found = await database.query(`SELECT WHERE ${oidOf(table)} IS NOT NULL`);
  if (found.length === 0) await createTable(database, table, columns);
}
