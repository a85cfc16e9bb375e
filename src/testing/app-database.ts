/** Removes the replication slot, publication and outbox table of a test, and those that killed tests have left. */

import type { SourceConfig } from '../connectors/sources/config.ts';
import { removeSource } from '../connectors/sources/index.ts';
import { Connection, withDatabase } from '../connectors/sources/postgres/connection.ts';
import { settingsOf } from '../connectors/sources/settings.ts';

const TEST_IDS = `SELECT DISTINCT id FROM (
    SELECT slot_name FROM pg_replication_slots WHERE database = current_database()
    UNION SELECT pubname FROM pg_publication UNION SELECT nspname FROM pg_namespace
  ) AS found (name), substring(name::text FROM '^(?:odradek_)?(startapp_test_[0-9a-f]{12})$') AS id WHERE id IS NOT NULL`;

/** Marks a test as alive until `signal` fires, with a lock that also ends with its process, and cleans up after dead ones. */
export async function enterDatabase(config: SourceConfig, signal: AbortSignal): Promise<void> {
  const database = await Connection.open(settingsOf(config), 'queries', signal);
  const tryLock = async (id: string) =>
    (await database.text('SELECT pg_try_advisory_lock(hashtextextended($1, 0))', [id])) === 't';
  await tryLock(config.name);
  for (const [name] of await database.rows(TEST_IDS))
    if (name && (await tryLock(name)))
      // The objects may belong to another role, or to a running source whose test has lost its lock in a restart.
      await dropSource({ ...config, name, tables: ['any'], outbox: undefined }).catch(() => {});
}

export async function dropSource(config: SourceConfig): Promise<void> {
  if (config.tables) await removeSource(config);
  await withDatabase(settingsOf(config), (database) =>
    database.rows(`DROP SCHEMA IF EXISTS ${config.name} CASCADE`),
  );
}
