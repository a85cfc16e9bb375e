/** Derives the outbox, and the configs of the source and the sinks, from a declaration. */

import type { SinkConfig } from '../connectors/sinks/config.ts';
import type { SourceConfig } from '../connectors/sources/config.ts';
import { string } from '../core/client/serde.ts';
import { environment } from '../core/platform/process/environment.ts';
import { crc32cJs } from '../core/protocol/bytes/crc32c.ts';
import { CAPTURE, type Declaration, isKeyed, picked, type Step, stepsOf, storesOf } from './declaration.ts';
import type { OutboxModel } from './model.ts';
import type { DatabaseOptions } from './options.ts';
import { declaredName } from './prefix.ts';

function databaseOf({ options: { database } }: Declaration): DatabaseOptions & { url: string } {
  const given = typeof database === 'string' ? { url: database } : database;
  return { ...given, url: given?.url ?? environment().DATABASE_URL ?? '' };
}

export function outboxModelOf(declaration: Declaration): OutboxModel | undefined {
  const { testId, options } = declaration;
  const all = stepsOf(declaration, 'outbox').map((step) => step.options);
  if (all.length === 0) return undefined;
  const declared = all.find(({ table }) => table)?.table ?? `odradek.${options.name}_outbox`;
  return {
    table: testId ? `${testId}.outbox` : declared,
    topics: [...new Set(all.flatMap(({ topics = [] }) => topics))],
    queues: [...new Set(all.flatMap(({ queues = [] }) => queues))],
  };
}

export function sourceConfigOf(declaration: Declaration): SourceConfig | undefined {
  const outbox = outboxModelOf(declaration);
  const tables = stepsOf(declaration, 'table').map(({ name, options }) => ({
    table: name,
    // Unlike the default, this needs no REPLICA IDENTITY FULL on tables with text columns.
    unchangedToast: 'reread' as const,
    ...picked(options, CAPTURE),
    topic: name,
  }));
  if (!outbox && tables.length === 0) return undefined;
  const { sourceName = declaration.options.name, ...database } = databaseOf(declaration);
  return {
    ...database,
    kind: 'postgres',
    edition: declaration.options.edition,
    name: declaration.testId ?? sourceName,
    format: 'rows',
    ...(tables.length > 0 && { tables }),
    ...(outbox && {
      outbox: { table: outbox.table, topics: [...outbox.topics], queues: [...outbox.queues] },
    }),
  };
}

export function sinkConfigOf(declaration: Declaration, step: Step<'sink'>): SinkConfig {
  const { from, deadLetterTopic } = step.options;
  const [kind] = storesOf(step.options);
  const store: Record<string, unknown> = { ...sinkDefaults(declaration, step), ...step.options[kind] };
  // Another destination gets another group, and so all records. A URL can change while its store stays the same.
  const { schema, table, index, bucket, folder } = store;
  const destination = string.serialize(JSON.stringify([kind, schema, table, index, bucket, folder]), '');
  const digest = crc32cJs(destination, 0, destination.length).toString(36);
  return {
    ...store,
    kind,
    topics: [from],
    group: `${declaration.options.name}.${step.name}.${digest}.sink`,
    deadLetterTopic,
  } as SinkConfig;
}

/** Names the sinks that do not write to the application's database. */
export const sinksWithOwnStore = (declaration: Declaration): string[] =>
  stepsOf(declaration, 'sink').flatMap(({ name, options: { postgres } }) =>
    postgres && !('url' in postgres) ? [] : name,
  );

/** A store gets the history of a topic, but the current rows of a table or view. */
function sinkDefaults(declaration: Declaration, step: Step<'sink'>): object {
  const { options } = step;
  const name = declaredName(declaration, step.name);
  const [input] = stepsOf(declaration, 'topic', 'table', 'view').filter((step) => step.name === options.from);
  const mode = isKeyed(input) ? 'upsert' : 'insert';
  const { postgres } = options;
  if (options.opensearch ?? options.elasticsearch) return { mode, index: name };
  if (!postgres) return { content: isKeyed(input) ? 'record' : 'value' };
  const { url, password, passwordFile } = databaseOf(declaration);
  const chosen = postgres.mode ?? (input.kind === 'table' ? 'copy' : mode);
  return {
    // A url that is undefined comes from an unset variable, and must not select the application's database.
    ...(!('url' in postgres) && { url, password, passwordFile }),
    table: name,
    mode: chosen,
    ...(chosen === 'upsert' && !postgres.primaryKey && { keyColumn: 'record_key' }),
  };
}
