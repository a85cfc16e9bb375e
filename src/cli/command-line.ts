import type { Argv } from 'yargs';
import { EDITION } from '../core/platform/editions.ts';
import { packageVersion } from '../core/platform/process/package.ts';
import { addCommands } from './command.ts';
import { aclsCommand } from './commands/acls.ts';
import { applyCommand } from './commands/apply.ts';
import { backupCommand } from './commands/backup.ts';
import { clusterCommand } from './commands/cluster.ts';
import { completionCommand } from './commands/completion.ts';
import { configCommand } from './commands/config.ts';
import { connectorsCommand } from './commands/connectors.ts';
import { consumeCommand } from './commands/consume.ts';
import { devCommand } from './commands/dev.ts';
import { logCommand, metadataCommand } from './commands/dump.ts';
import { getCommand } from './commands/get.ts';
import { groupsCommand } from './commands/groups.ts';
import { initCommand } from './commands/init.ts';
import { mirrorCommand } from './commands/mirror.ts';
import { produceCommand } from './commands/produce.ts';
import { queuesCommand } from './commands/queues.ts';
import { quorumCommand } from './commands/quorum.ts';
import { quotasCommand } from './commands/quotas.ts';
import { restoreCommand } from './commands/restore.ts';
import { runCommand } from './commands/run.ts';
import { schemasCommand } from './commands/schemas.ts';
import { sessionsCommand } from './commands/sessions.ts';
import { sinkCommand } from './commands/sink.ts';
import { sourceCommand } from './commands/source.ts';
import { startCommand } from './commands/start.ts';
import { streamsCommand } from './commands/streams.ts';
import { topicsCommand } from './commands/topics.ts';
import { transactionsCommand } from './commands/transactions.ts';
import { usersCommand } from './commands/users.ts';
import { commandEdition, DEFAULT_BOOTSTRAP, EDITION_ENV, oneText, optional } from './options.ts';
import { usage } from './run.ts';

const EXIT_STATUSES =
  'Exit status: 0 on success, 1 on failure, 2 if the command line or the configuration is invalid.';

const COMMANDS = [
  initCommand,
  devCommand,
  applyCommand,
  runCommand,
  startCommand,
  topicsCommand,
  produceCommand,
  consumeCommand,
  getCommand,
  groupsCommand,
  queuesCommand,
  streamsCommand,
  transactionsCommand,
  schemasCommand,
  connectorsCommand,
  sinkCommand,
  sourceCommand,
  backupCommand,
  restoreCommand,
  mirrorCommand,
  aclsCommand,
  usersCommand,
  sessionsCommand,
  quotasCommand,
  clusterCommand,
  quorumCommand,
  logCommand,
  metadataCommand,
  configCommand,
  completionCommand,
];

/** Defines the commands and options of `odradek`. Commands load large modules, such as the client, on demand. */
export function odradekCommandLine(args: Argv): Argv {
  const cli = usage(args, 'odradek')
    .usage('odradek <command>: run a node, produce and consume records, or administer a cluster')
    .option('bootstrap', {
      type: 'string',
      nargs: 1,
      default: DEFAULT_BOOTSTRAP,
      defaultDescription: '$ODRADEK_BOOTSTRAP, else ws://127.0.0.1:7001',
      coerce: (value: unknown) => oneText('--bootstrap')(value) ?? DEFAULT_BOOTSTRAP,
      describe: 'Bootstrap node URLs, separated by commas',
    })
    .option('json', { type: 'boolean', default: false, describe: 'Print JSON' })
    .option('edition', {
      type: 'string',
      nargs: 1,
      coerce: optional('--edition', (text) => commandEdition(text, '--edition')),
      describe: `Use the safe defaults of this edition: ${EDITION} (default: $${EDITION_ENV})`,
    })
    .middleware(({ edition }) => {
      if (edition) process.env[EDITION_ENV] = `${edition}`;
    })
    .version(packageVersion())
    .epilogue(EXIT_STATUSES);
  return addCommands(cli, COMMANDS);
}
