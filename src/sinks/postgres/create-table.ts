import type { Database } from './database.ts';
import { stateOf } from './sql-states.ts';

/** A row of the catalog, the table, or the type of its rows is there already. */
export const isDuplicate = (error: unknown): boolean =>
  ['23505', '42P07', '42710'].includes(stateOf(error) ?? '');

/**
 * Makes a table unless it exists. `IF NOT EXISTS` does not see one that another process makes at the same moment, and then fails as
 * it does when the name is taken for good. A second attempt tells which it was.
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
