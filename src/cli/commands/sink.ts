import type { Odradek } from '../../client/node.ts';
import type { SinkConfig } from '../../connectors/sinks/index.ts';
import { kinds } from '../../connectors/sinks/kinds.ts';
import { createLogger } from '../../core/platform/logging/logger.ts';
import { collectMoreOften } from '../../core/platform/process/v8-flags.ts';
import { printableLines } from '../../core/platform/text/printable.ts';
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
import { type CommonOptions, flag, required } from '../options.ts';
import { registryUrl } from '../schema-values.ts';

interface SinkOptions extends CommonOptions, EndpointOptions {
  readonly kind: string;
  readonly config: string;
  readonly dryRun: boolean;
}

export const sinkCommand = command(
  'sink <kind>',
  'Write the records of topics to an external store exactly once, until Ctrl-C',
  {
    parameters: {
      ...endpointOptions,
      kind: { ...required('Type of the target store'), choices: Object.keys(kinds) },
      config: {
        ...configOption('YAML file with the topics, consumer group and target store'),
        demandOption: true,
      },
      'dry-run': flag(
        'Print what would be written up to the current end offsets, without writing or committing',
      ),
    },
    examples: { 'Write records to a PostgreSQL table': '$0 sink postgres --config orders.yaml' },
    run,
  },
);

function run(options: SinkOptions): Promise<void> {
  const { kind, config, bootstrap, dryRun } = options;
  return withConfigFile('sink', config, (keys) => {
    const settings = { kind, registry: registryUrl(bootstrap), ...keys, ...overridesOf(options) };
    return withConnection(
      bootstrap,
      ({ client }) => (dryRun ? print : write)(client, settings as unknown as SinkConfig),
      { isConnector: true },
    );
  });
}

async function write(client: Odradek, settings: SinkConfig): Promise<void> {
  collectMoreOften();
  const { sink } = await import('../../connectors/sinks/index.ts');
  const logger = createLogger({ level: 'info' });
  await withHealthCheck(logger, async () => {
    const running = await sink(client, settings, { logger });
    interruption().addEventListener('abort', () => void running.stop());
    await running.done;
  });
}

async function print(client: Odradek, settings: SinkConfig): Promise<void> {
  const { preview } = await import('../../connectors/sinks/index.ts');
  const stopped = interruption();
  for await (const text of preview(client, settings)) {
    if (stopped.aborted) return;
    process.stdout.write(process.stdout.isTTY ? printableLines(text) : text);
  }
}
