import type { SourceConfig } from '../../connectors/sources/index.ts';
import { createLogger } from '../../core/platform/logging/logger.ts';
import type { Logger } from '../../core/platform/ports.ts';
import { command } from '../command.ts';
import { withConnection } from '../connection.ts';
import {
  configOption,
  type EndpointOptions,
  endpointOptions,
  overridesOf,
  withConfigFile,
  withHealthCheck,
} from '../connector.ts';
import { interruption } from '../interrupt.ts';
import { type CommonOptions, optionalFlag, required } from '../options.ts';
import { say, sayJson } from '../output.ts';
import { UsageError } from '../run.ts';

interface SourceOptions
  extends CommonOptions,
    EndpointOptions,
    Readonly<Record<'check' | 'replay' | 'resync' | 'remove' | 'outboxSql', boolean | undefined>> {
  readonly config: string;
}

const CLOSE_TIMEOUT_MS = 1_000;

export const sourceCommand = command(
  'source <kind>',
  'Copy table changes and outbox messages from a database exactly once, until Ctrl-C',
  {
    parameters: {
      ...endpointOptions,
      kind: { ...required('Type of the database'), choices: ['postgres'] },
      config: {
        ...configOption('YAML file with the database, its tables and the outbox targets'),
        demandOption: true,
      },
      check: {
        ...optionalFlag('Check the settings, privileges and tables of the database, and exit'),
        conflicts: ['replay', 'resync', 'remove'],
      },
      replay: {
        ...optionalFlag(
          'Accept a restored position, so that the next start delivers the retained changes, and exit',
        ),
        conflicts: ['resync', 'remove'],
      },
      resync: {
        ...optionalFlag('Accept a lost position, so that the next start takes new snapshots, and exit'),
        conflicts: 'remove',
      },
      remove: optionalFlag('Drop the replication slot and the publication, and exit'),
      'outbox-sql': {
        ...optionalFlag('Print the SQL that creates the outbox table, for a migration, and exit'),
        conflicts: ['check', 'replay', 'resync', 'remove'],
      },
    },
    examples: { 'Capture changes from PostgreSQL': '$0 source postgres --config shop.yaml' },
    run,
  },
);

function run(options: SourceOptions): Promise<void> {
  const { config: file, bootstrap, json, check, replay, resync, remove, outboxSql } = options;
  return withSourceConfig(file, async (config) => {
    const { checkSource, removeSource, replaySource } = await import('../../connectors/sources/index.ts');
    const report = (result: object, text: string): void =>
      json ? sayJson({ source: config.name, ...result }) : say(text);
    if (outboxSql) {
      const sql = await outboxSqlOf(config, file);
      report({ sql }, sql);
    } else if (check) {
      const warnings = await checkSource(config);
      report({ ready: true, warnings }, ['The database is ready.', ...warnings].join('\n'));
    } else if (remove) {
      await removeSource(config);
      report(
        { removed: true },
        `The slot and the publication of ${config.name} are removed. Its topics remain.`,
      );
    } else if (replay) {
      await withConnection(bootstrap, ({ client }) => replaySource(client, config));
      report(
        { replayed: true },
        `The source ${config.name} continues from the restored position at its next start.`,
      );
    } else if (resync) {
      await runResync(bootstrap, config);
      report({ resynced: true }, `The source ${config.name} takes new snapshots at its next start.`);
    } else {
      const logger = createLogger({ level: 'info' });
      await withHealthCheck(logger, () =>
        runSource(bootstrap, { ...config, ...overridesOf(options) }, logger),
      );
    }
  });
}

async function outboxSqlOf({ outbox }: SourceConfig, file: string): Promise<string> {
  if (!outbox?.table) throw new UsageError(`--outbox-sql requires the key outbox.table in ${file}`);
  const { migrationOf } = await import('../../connectors/sources/table-outbox/schema.ts');
  return migrationOf(outbox.table);
}

export async function runResync(bootstrap: string, config: SourceConfig): Promise<void> {
  const { resyncSource } = await import('../../connectors/sources/index.ts');
  await withConnection(bootstrap, ({ client }) => resyncSource(client, config));
}

/** Runs a source until Ctrl-C. */
export async function runSource(
  bootstrap: string,
  config: SourceConfig,
  logger: Logger,
  onStarted?: () => void,
): Promise<void> {
  const { source } = await import('../../connectors/sources/index.ts');
  await withConnection(
    bootstrap,
    async ({ client }) => {
      const running = await source(client, config, { logger });
      interruption().addEventListener('abort', () => void running.stop().catch(() => {}));
      onStarted?.();
      // The source has already aborted what it could, so an unreachable cluster must not delay the exit.
      await running.done.finally(() => client.close({ timeoutMs: CLOSE_TIMEOUT_MS }));
    },
    { logger, isConnector: true },
  );
}

/** Runs `work` with a config file that is validated before anything connects. */
export function withSourceConfig(file: string, work: (config: SourceConfig) => Promise<void>): Promise<void> {
  return withConfigFile('source', file, async (keys) => {
    const { settingsOf } = await import('../../connectors/sources/settings.ts');
    const config = { kind: 'postgres', ...keys };
    settingsOf(config);
    await work(config as SourceConfig);
  });
}
