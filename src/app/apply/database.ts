/** The SQL that an application needs. Captured tables need none, because the source creates its publication and slot. */

import { qualifiedName } from '../../connectors/outbox/message.ts';
import type { SourceConfig } from '../../connectors/sources/config.ts';
import { migrationOf } from '../../connectors/sources/table-outbox/schema.ts';
import type { AppModel } from '../model.ts';

/** Returns one statement that can be run repeatedly and concurrently, or an empty string if nothing is needed. */
export function sqlOf({ outbox }: Pick<AppModel, 'outbox'>): string {
  if (!outbox) return '';
  const [schema, table] = qualifiedName(outbox.table).replaceAll("'", "''").slice(1, -1).split('"."');
  return [
    'DO $odradek$ BEGIN',
    "PERFORM pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtext('odradek apply'));",
    `IF NOT EXISTS (SELECT FROM pg_catalog.pg_tables WHERE schemaname = '${schema}' AND tablename = '${table}') THEN`,
    migrationOf(outbox.table).replace(/^/gm, '  '),
    'END IF;',
    'END $odradek$;',
  ].join('\n');
}

/** Runs the SQL of `sqlOf`. It connects only if there is any. */
export async function prepareDatabase(
  model: Pick<AppModel, 'outbox'>,
  config: SourceConfig | undefined,
): Promise<void> {
  if (!model.outbox || !config) return;
  const { settingsOf } = await import('../../connectors/sources/settings.ts');
  const { withDatabase } = await import('../../connectors/sources/postgres/connection.ts');
  await withDatabase(settingsOf(config), (database) => database.rows(sqlOf(model)));
}
