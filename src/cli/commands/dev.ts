/** `odradek dev` runs a one-node cluster for local development, and optionally an application on it. */
import { existsSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createLogger } from '../../core/platform/logging/logger.ts';
import { addressText } from '../../core/platform/text/address.ts';
import type { NodeConfig } from '../../core/server/config/config.ts';
import { LOCAL_ORIGINS } from '../cluster/ports.ts';
import { command } from '../command.ts';
import type { NodePorts } from '../node.ts';
import { type ConfigArguments, configOptions, loadConfig } from '../node-config.ts';
import { optionalFlag, text } from '../options.ts';
import { say, sayJson } from '../output.ts';
import { run, UsageError } from '../run.ts';
import { startNode } from '../start-node.ts';
import { runResync, runSource, withSourceConfig } from './source.ts';

const DEFAULTS = [
  'nodeId=1',
  'dataDir=.odradek',
  // A sole voter never connects to this address, so it holds for any `port`.
  'voters=1@127.0.0.1:7001',
  'kafka.port=9092',
  'registry.port=8081',
  'topicDefaults.replicationFactor=1',
  'createTopicsOnUse=true',
  `allowedOrigins=${LOCAL_ORIGINS.join(',')}`,
  'logLevel=warn',
  'auditLog=byLevel',
  'logPretty=true',
];

export const devCommand = command(
  'dev [file]',
  'Run one node for local development, and the application in a file',
  {
    parameters: {
      ...configOptions,
      file: {
        type: 'string',
        describe: 'Application to apply and run; it reloads when a file that it imports changes',
      },
      reset: optionalFlag("First delete the application's topics, queues, state and replication slot"),
      'allow-remote': optionalFlag('Let the application use a database or sink that is not on this machine'),
      source: text('Also run the PostgreSQL source with this YAML file'),
      resync: {
        ...optionalFlag(
          'Accept a lost position of the source and take new snapshots, as after deleting the data',
        ),
        implies: 'source',
      },
    },
    examples: {
      'Keep data in .odradek, and listen on ports 7001, 9092 and 8081': 'odradek dev',
      'Also run an application': 'odradek dev app.ts',
      'Choose a port and a directory': 'odradek dev --set port=7100 --set dataDir=data',
    },
    run: ({ config, set, json, ...beside }) =>
      runDev({ config, set, defaults: DEFAULTS }, json === true, beside),
  },
);

/** What runs beside the node. */
interface Companions {
  readonly file: string | undefined;
  readonly reset: boolean | undefined;
  readonly allowRemote: boolean | undefined;
  readonly source: string | undefined;
  readonly resync: boolean | undefined;
}

async function runDev(
  sources: ConfigArguments,
  asJson: boolean,
  { file, reset = false, allowRemote = false, source: sourceFile, resync = false }: Companions,
): Promise<void> {
  if (reset && file === undefined) throw new UsageError('--reset requires the file of an application');
  const { Reloader } = await import('../app/reloader.ts');
  const app = file === undefined ? undefined : new Reloader(file, { json: asJson, reset, allowRemote });
  const { config } = await loadConfig(sources);
  const data = resolve(config.dataDir);
  const isNew = !existsSync(data);
  await startNode(
    { ...sources, pretty: false, isDevelopment: true, beforeStop: () => app?.close() },
    (ports) => {
      if (isNew || config.dataDir === '.odradek') writeFileSync(join(data, '.gitignore'), '*\n');
      const addresses = { ...addressesOf(config, ports), data };
      if (sourceFile === undefined) announce(addresses, asJson);
      else void runBesideNode(sourceFile, resync, addresses, asJson);
      if (app) void run('odradek', () => app.start(addresses.bootstrap));
    },
  );
}

/** Announces the node only once the slot exists, because an earlier outbox message would be lost. */
async function runBesideNode(
  file: string,
  resync: boolean,
  addresses: Record<string, string>,
  asJson: boolean,
): Promise<void> {
  const logger = createLogger({ level: 'warn', stream: process.stderr });
  await run('odradek', () =>
    withSourceConfig(file, async (config) => {
      const { bootstrap = '' } = addresses;
      // This is never automatic, because the slot may belong to another cluster.
      if (resync) await runResync(bootstrap, config);
      await runSource(bootstrap, config, logger, () =>
        announce({ ...addresses, source: config.name }, asJson),
      );
    }),
  );
  // A node without its source would look healthy and deliver nothing.
  if (process.exitCode) process.exit();
}

function announce(addresses: Record<string, string>, asJson: boolean): void {
  const lines = Object.entries(addresses).map(([name, address]) => `${`${name}:`.padEnd(11)}${address}`);
  if (asJson) sayJson(addresses);
  else say(['Odradek is ready. Press Ctrl-C to stop it.', ...lines].join('\n'));
}

function addressesOf(
  config: NodeConfig,
  { main, kafka, registry }: NodePorts,
): Record<string, string> & { bootstrap: string } {
  const host = config.advertisedHost ?? config.host;
  const url = (scheme: string, port: number) =>
    `${scheme}${config.security.tls.certFile ? 's' : ''}://${addressText(host, port)}`;
  return {
    console: `${url('http', main)}/`,
    bootstrap: url('ws', main),
    ...(kafka && { kafka: addressText(config.kafka.advertisedHost ?? host, kafka) }),
    schemas: registry ? url('http', registry) : `${url('http', main)}/registry`,
  };
}
