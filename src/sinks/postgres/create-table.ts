import type { Pool } from 'pg';

/** A row of the catalog, the table, or the type of its rows is there already. */
const DUPLICATE_STATES: readonly unknown[] = ['23505', '42P07', '42710'];

/**
 * Makes a table unless it exists. `IF NOT EXISTS` does not see one that another process makes at the same moment, and then fails as
 * it does when the name is taken for good. A second attempt tells which it was.
 */
export async function createTable(pool: Pool, table: string, columns: string): Promise<void> {
  const statement = `CREATE TABLE IF NOT EXISTS ${table} (${columns})`;
  try {
    await pool.query(statement);
  } catch (error) {
    if (!DUPLICATE_STATES.includes((error as { readonly code?: string }).code)) throw error;
    await pool.query(statement);
  }
}
