import type { Argv } from 'yargs';
import { packageVersion } from '../platform/process/package.ts';
import { aclsCommand } from './commands/acls.ts';
import { clusterCommand } from './commands/cluster.ts';
import { completionCommand } from './commands/completion.ts';
import { configCommand } from './commands/config.ts';
import { consumeCommand } from './commands/consume.ts';
import { logCommand, metadataCommand } from './commands/dump.ts';
import { groupsCommand } from './commands/groups.ts';
import { produceCommand } from './commands/produce.ts';
import { quorumCommand } from './commands/quorum.ts';
import { quotasCommand } from './commands/quotas.ts';
import { schemasCommand } from './commands/schemas.ts';
import { sinkCommand } from './commands/sink.ts';
import { startCommand } from './commands/start.ts';
import { topicsCommand } from './commands/topics.ts';
import { transactionsCommand } from './commands/transactions.ts';
import { usersCommand } from './commands/users.ts';
import { DEFAULT_BOOTSTRAP, oneText } from './options.ts';
import { usage } from './run.ts';

const EXIT_STATUSES = `Exit status: 0 done, 1 failed (one line says what to do), 2 the command line or the configuration is wrong.`;

/** The whole command line of `odradek`. Commands import heavy modules, such as the client, when they run. */
export function odradekCommandLine(args: Argv): Argv {
  const cli = usage(args, 'odradek')
    .usage('odradek <command>: a replicated log, its nodes and its clients')
    .option('bootstrap', {
      type: 'string',
      nargs: 1,
      default: DEFAULT_BOOTSTRAP,
      defaultDescription: '$ODRADEK_BOOTSTRAP, else ws://127.0.0.1:7001',
      coerce: (value: unknown) => oneText('--bootstrap')(value) ?? DEFAULT_BOOTSTRAP,
      describe: 'Nodes to ask first, separated by commas',
    })
    .option('json', { type: 'boolean', default: false, describe: 'Print JSON' })
    .version(packageVersion())
    .epilogue(EXIT_STATUSES)
    .demandCommand(
      1,
      'Name a command: start, topics, produce, consume, groups, transactions, schemas, sink, acls, users, quotas, cluster, quorum, log, metadata, config or completion',
    );
  startCommand(cli);
  for (const add of [
    topicsCommand,
    produceCommand,
    consumeCommand,
    groupsCommand,
    transactionsCommand,
    schemasCommand,
    sinkCommand,
    aclsCommand,
    usersCommand,
    quotasCommand,
    clusterCommand,
    quorumCommand,
    logCommand,
    metadataCommand,
    configCommand,
    completionCommand,
  ])
    add(cli);
  return cli;
}
