/**
 * Cleans up the PostgreSQL objects that `startApp` creates for a test: a replication slot, a publication, and a schema
 * with the outbox table. All three are named after the test's source, `startapp_test_` and 12 hex digits.
 *
 * A killed test cannot clean up, and its slot would make the database retain WAL without limit. Each running test
 * therefore holds an advisory lock on its name, and each new test drops the objects whose name nobody has locked.
 */

import type { SourceConfig } from '../connectors/sources/config.ts';
import { removeSource } from '../connectors/sources/index.ts';
import { Connection, withDatabase } from '../connectors/sources/postgres/connection.ts';
import { settingsOf } from '../connectors/sources/settings.ts';

/** Selects the source names of all tests that have a slot, a publication or a schema in this database. */
const TEST_NAMES_QUERY = `SELECT DISTINCT id FROM (
    SELECT slot_name FROM pg_replication_slots WHERE database = current_database()
    UNION SELECT pubname FROM pg_publication UNION SELECT nspname FROM pg_namespace
  ) AS found (name), substring(name::text FROM '^(?:odradek_)?(startapp_test_[0-9a-f]{12})$') AS id WHERE id IS NOT NULL`;

/**
 * Locks the name of this test, and drops the objects of dead tests. The lock belongs to a connection, so it ends when
 * `signal` closes that connection or the process exits.
 */
export async function lockTestAndDropOrphans(config: SourceConfig, signal: AbortSignal): Promise<void> {
  const database = await Connection.open(settingsOf(config), 'queries', signal);
  const tryLock = async (name: string) =>
    (await database.text('SELECT pg_try_advisory_lock(hashtextextended($1, 0))', [name])) === 't';
  await tryLock(config.name);
  for (const [name] of await database.rows(TEST_NAMES_QUERY)) {
    if (!name || !(await tryLock(name))) continue;
    // The dead test's tables are unknown. Any list makes `dropSource` remove the slot and the publication.
    const orphan = { ...config, name, tables: ['any'], outbox: undefined };
    // Ignore a failure: the objects may belong to another role, or to a running test that lost its lock when the
    // database restarted.
    await dropSource(orphan).catch(() => {});
  }
}

/** Drops the schema of a test. A source that captures tables also has a slot and a publication, which are dropped first. */
export async function dropSource(config: SourceConfig): Promise<void> {
  if (config.tables) await removeSource(config);
  await withDatabase(settingsOf(config), (database) =>
    database.rows(`DROP SCHEMA IF EXISTS ${config.name} CASCADE`),
  );
}
