/**
 * `mode: copy`. A row is identified by a hash of its record key, so the copy holds the topic's newest record of each
 * key, whatever happens to the source's primary key. The table that the sink creates takes the columns of the newest
 * description that any partition has shown.
 */

import { createHash } from 'node:crypto';
import { printTypes, type SourceType } from '../../../values/column-headers.ts';
import { ValueError } from '../../../values/errors.ts';
import { type Database, quoted } from '../../postgres/database.ts';
import { EQUALS, operator, qualifiedType, stringOf } from '../../postgres/names.ts';
import { SinkError } from '../errors.ts';
import { isSourceDelete } from '../source-keys.ts';
import type { SinkRecord } from '../store.ts';
import { oidOf } from './create-table.ts';
import { descriptionOf, hasSourceType, sourceLiteralOf, sourceRowOf } from './source-rows.ts';
import type { Column, CopyState, Row, Table, TableSettings } from './table.ts';

export const KEY_COLUMN = 'odradek_key';
const COMMENT_SETTING = 'odradek.comment';
const NONE: readonly never[] = [];

export interface Layout {
  readonly version: number;
  readonly types: ReadonlyMap<string, SourceType>;
  readonly key: readonly string[];
}

/** Returns the text of a `uuid`. A key may be too long for an index. */
export const keyHashOf = (key: Uint8Array): string =>
  createHash('sha256').update(key).digest('hex').slice(0, 32);

/** The source's table may itself be a copy. */
const isCopied = (name: string, { columns }: TableSettings): boolean =>
  name !== KEY_COLUMN && (columns?.includes(name) ?? true);

/**
 * A record fits only if each of its fields has a column of the same type. Otherwise, a migration that is yet to be
 * applied to the copy could change a value that the source has already migrated.
 * @throws ValueError if the record does not fit the table at present
 */
export function copyRowOf(record: SinkRecord, table: Table, settings: TableSettings): Row {
  const { key, value } = record.source;
  if (!key) throw new ValueError('', 'mode: copy requires a record key');
  const literals: (string | null)[] = [];
  literals[table.byName.get(KEY_COLUMN)?.index ?? 0] = keyHashOf(key);
  if (!value || isSourceDelete(record))
    return { action: 'delete', literals, unchanged: NONE, newColumns: NONE };
  const fields = sourceRowOf(record, false);
  if (!fields)
    throw new ValueError(
      '',
      'the record does not describe its columns; if a source before 1.0.0 wrote it, change snapshotVersion of its table',
    );
  const unchanged: Column[] = [];
  for (const [name, field] of fields) {
    if (!isCopied(name, settings)) continue;
    const column = table.byName.get(name);
    if (!column || !hasSourceType(column.type, field.type))
      throw new ValueError(
        name,
        `the table ${table.name} has no such column of the source's type (${printTypes([field.type])})`,
      );
    if (column.generated === 'expression') continue;
    if (field.text === null) unchanged.push(column);
    else literals[column.index] = sourceLiteralOf(field, column.type, name);
  }
  return { action: unchanged.length > 0 ? 'update' : 'write', literals, unchanged, newColumns: NONE };
}

/** Returns the columns of a record, if the sink follows them and they are newer than those of the table. */
export function newerLayoutOf(
  record: SinkRecord,
  { copy }: Table,
  settings: TableSettings,
): Layout | undefined {
  const description = copy && descriptionOf(record);
  if (!description || description.version <= copy.version) return undefined;
  const fields = [...(sourceRowOf(record, false) ?? [])];
  if (fields.length === 0) return undefined;
  const types = new Map(
    fields.flatMap(([name, { type }]) => (isCopied(name, settings) ? [[name, type]] : [])),
  );
  const key = description.key.map((at) => fields[at]?.[0] ?? '');
  return { version: description.version, types, key: key.every((name) => types.has(name)) ? key : [] };
}

const primaryKeyOf = (oid: string): string =>
  `FROM pg_catalog.pg_constraint WHERE conrelid ${EQUALS} ${oid} AND contype ${EQUALS} 'p'`;

/** The state is the comment of the primary key. Unlike a comment on the table, changing it does not cancel autovacuum. */
export const stateCommentOf = (oid: string): string =>
  `(SELECT pg_catalog.obj_description(oid, 'pg_constraint') ${primaryKeyOf(oid)})`;

export function copyStateOf(comment: string | null): CopyState {
  const [, version = 0, index] = /^version (\d+)(?:, index (\w+))?$/.exec(comment ?? '') ?? [];
  return { comment: comment ?? '', version: Number(version), index };
}

/** Gives a table the columns of a layout. It does nothing if another process has changed the table meanwhile. */
export async function follow(database: Database, table: Table, layout: Layout): Promise<void> {
  const name = stringOf(table.name);
  const oid = `${table.oid}::pg_catalog.oid`;
  const alter = `ALTER TABLE ${table.name}`;
  const statements = table.columns
    .filter((column) => column.name !== KEY_COLUMN && !layout.types.has(column.name))
    .map((column) => `${alter} DROP ${quoted(column.name)};`);
  for (const [field, type] of layout.types) {
    const column = table.byName.get(field);
    if (column && hasSourceType(column.type, type)) continue;
    const declared = await declaredOf(database, type);
    const retype = `${alter} ALTER ${quoted(field)} TYPE ${declared}`;
    // The snapshot that follows a migration supplies the values that cannot be converted.
    statements.push(
      column
        ? `BEGIN ${retype}; EXCEPTION WHEN data_exception OR datatype_mismatch THEN ${retype} USING NULL; END;`
        : `${alter} ADD ${quoted(field)} ${declared};`,
    );
  }
  // The index is not unique, because rows under their old and new keys coexist until a snapshot ends.
  const hash = keyHashOf(Buffer.from(JSON.stringify([table.oid, layout.key])));
  const index = layout.key.length > 0 ? `odradek_${hash}` : undefined;
  const old = table.copy?.index;
  if (old && old !== index)
    statements.unshift(
      `EXECUTE (SELECT pg_catalog.format('DROP INDEX IF EXISTS %s.${old}', relnamespace::pg_catalog.regnamespace)
        FROM pg_catalog.pg_class WHERE oid ${EQUALS} ${oid});`,
    );
  if (index && old !== index)
    statements.push(`CREATE INDEX ${index} ON ${table.name} (${layout.key.map(quoted)});`);
  const body = `BEGIN
    PERFORM pg_catalog.pg_advisory_xact_lock('pg_catalog.pg_class'::pg_catalog.regclass::int, ${oid}::int);
    IF COALESCE(${stateCommentOf(oidOf(table.name))}, '') ${operator('<>')} pg_catalog.current_setting('${COMMENT_SETTING}') THEN RETURN; END IF;
    ${statements.join('\n')}
    EXECUTE (SELECT pg_catalog.format('COMMENT ON CONSTRAINT %I ON %s IS %L', conname, ${name},
        'version ${layout.version}${index ? `, index ${index}` : ''}')
      ${primaryKeyOf(oid)});
  END`;
  await database.runBlock(`DO ${stringOf(body)}`, COMMENT_SETTING, table.copy?.comment ?? '');
}

async function declaredOf(database: Database, { name, modifier, isArray }: SourceType): Promise<string> {
  if (name === 'record') return 'pg_catalog.jsonb';
  const [type] = await database.queryCatalog<{ readonly declared: string }>(
    `SELECT format_type(oid, ${modifier}) AS declared FROM pg_type
    WHERE typname = ${stringOf(name)} AND typnamespace = 'pg_catalog'::regnamespace`,
  );
  if (!type)
    throw new SinkError('STORE_REFUSES', `this version of PostgreSQL lacks the source's type ${name}`);
  return qualifiedType(type.declared) + (isArray ? '[]' : '');
}
