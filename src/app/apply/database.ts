/** The SQL that an application needs. Captured tables need none, because the source creates its publication and slot. */

import { qualifiedName } from '../../connectors/outbox/message.ts';
import type { SourceConfig } from '../../connectors/sources/config.ts';
import { migrationOf } from '../../connectors/sources/table-outbox/schema.ts';
import type { AppModel } from '../model.ts';
import type { MarkedPart } from './mark.ts';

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

/** Returns the config of the source that captured a removed table. */
export const slotConfigOf = (
  { source: name, table }: MarkedPart,
  database: Pick<SourceConfig, 'url'> | undefined,
): SourceConfig =>
  ({ ...database, kind: 'postgres', name, tables: [table], outbox: undefined }) as SourceConfig;

/** Says where a slot is dropped. Its absence is no error, because the source may never have run. */
export async function slotNote(config: SourceConfig): Promise<string> {
  const { settingsOf } = await import('../../connectors/sources/settings.ts');
  const { withDatabase } = await import('../../connectors/sources/postgres/connection.ts');
  const { readSlot } = await import('../../connectors/sources/postgres/slot.ts');
  const settings = settingsOf(config);
  return withDatabase(settings, async (database) => {
    const where = await database.text(
      "SELECT concat_ws(' at ', current_database(), host(inet_server_addr()) || ':' || inet_server_port())",
    );
    return (await readSlot(database, settings))
      ? `The slot ${settings.slot} is in the database ${where}.`
      : `Warning: the database ${where} has no slot ${settings.slot}. If another database has it, drop it there, or it retains WAL.`;
  });
}
