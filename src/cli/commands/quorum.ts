import type { Argv } from 'yargs';
import { withConnection } from '../connection.ts';
import { type CommonOptions, example, integer, NUMERIC, oneText, optional } from '../options.ts';
import { say, sayJson } from '../output.ts';
import { quorumText } from '../quorum-text.ts';
import { UsageError } from '../run.ts';
import { show, type WatchOptions, withWatch } from '../watch.ts';

interface VoterOptions extends CommonOptions {
  readonly id: number | undefined;
  readonly directory: string | undefined;
}

/** Defines the commands `odradek quorum describe|add-voter|remove-voter|recover`. */
export function quorumCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command('quorum', 'Describe the metadata quorum, change its voters or recover it', (quorum) =>
    quorum
      .command(
        'describe',
        'Show the leader, voters and observers with their lag',
        (command: Argv<CommonOptions>) => withWatch(command),
        describe,
      )
      .command(
        'add-voter',
        'Promote an observer to a voter',
        (command: Argv<CommonOptions>) =>
          withVoter(command).example(
            example('$0 quorum add-voter --id 4', 'Make the running node 4 a voter'),
          ),
        add,
      )
      .command(
        'remove-voter',
        'Remove a voter from the quorum; the node remains a broker',
        (command: Argv<CommonOptions>) =>
          withVoter(command).example(
            example(
              '$0 quorum remove-voter --id 1',
              'Remove node 1; if it is the leader, it transfers leadership',
            ),
          ),
        remove,
      )
      .command(
        'recover',
        'Recover from the permanent loss of a majority of the voters',
        withRecovery,
        async (options) => (await import('../recover-quorum.ts')).recoverQuorum(options),
      )
      .demandCommand(1, 'Specify a subcommand: describe, add-voter, remove-voter or recover'),
  );
}

const withVoter = (command: Argv<CommonOptions>) =>
  command.option('id', { ...NUMERIC, coerce: integer('--id', 0), describe: 'Node id' }).option('directory', {
    type: 'string',
    coerce: optional('--directory', directoryId),
    describe: 'Directory id, needed if the quorum knows the node under several directory ids',
  });

const text = (name: string, describe: string) =>
  ({ type: 'string', nargs: 1, coerce: oneText(name), describe }) as const;
const flag = (describe: string) => ({ type: 'boolean', default: false, describe }) as const;

const withRecovery = (command: Argv<CommonOptions>) =>
  command
    .option('data-dir', text('--data-dir', 'Data directory of a surviving node, which must be stopped'))
    .option('config', text('--config', 'Node config file from which to read the data directory'))
    .option('lost', {
      type: 'string',
      coerce: optional('--lost', nodeIds('--lost')),
      describe: 'Comma-separated ids of the nodes whose data is gone (default: all other voters)',
    })
    .option('fenced', {
      type: 'string',
      coerce: optional('--fenced', nodeIds('--fenced')),
      describe: 'Comma-separated ids of unreachable voters that can never run with their data again',
    })
    .option('join', text('--join', 'Join the quorum with this id, which was recovered on another node'))
    .conflicts('join', ['lost', 'fenced'])
    .option('dry-run', flag('Only show what may be lost'))
    .option('yes', flag('Do not ask for confirmation'))
    .option('force', flag("Recover even if another voter's address accepts connections"))
    .example(
      example(
        '$0 quorum recover --data-dir data --lost 2,3 --dry-run',
        'Preview a recovery without nodes 2 and 3',
      ),
    );

const nodeIds =
  (option: string) =>
  (list: string): number[] => {
    if (/^\d{1,10}(,\d{1,10})*$/.test(list)) return [...new Set(list.split(',').map(Number))];
    throw new UsageError(`${option} must be a list of node ids such as 2,3, not "${list}"`);
  };

function describe(options: CommonOptions & WatchOptions): Promise<void> {
  return withConnection(options.bootstrap, ({ admin }) =>
    show(options, async () => {
      const quorum = await admin.describeQuorum();
      return { json: quorum, text: quorumText(quorum, { directories: true }) };
    }),
  );
}

function add({ bootstrap, json, id, directory }: VoterOptions): Promise<void> {
  const voter = { id: given(id), directoryId: directory };
  return withConnection(bootstrap, async ({ admin }) => {
    await admin.addVoter(voter);
    done(json, 'added', voter.id, `node ${voter.id} votes in the metadata quorum`);
  });
}

function remove({ bootstrap, json, id, directory }: VoterOptions): Promise<void> {
  const voter = { id: given(id), directoryId: directory };
  return withConnection(bootstrap, async ({ admin }) => {
    await admin.removeVoter(voter);
    done(json, 'removed', voter.id, `node ${voter.id} no longer votes in the metadata quorum`);
  });
}

function done(json: boolean, what: string, id: number, text: string): void {
  if (json) sayJson({ [what]: id });
  else say(text);
}

function directoryId(text: string): string {
  if (/^[\w-]{22}$/.test(text)) return text;
  const message = `--directory must be a directory id from "odradek quorum describe", not "${text}"`;
  throw new UsageError(message);
}

function given(id: number | undefined): number {
  if (id === undefined) throw new UsageError('specify the node with --id N');
  return id;
}
