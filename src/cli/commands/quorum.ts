import type { Argv } from 'yargs';
import { withConnection } from '../connection.ts';
import { example, integer, NUMERIC, optional } from '../options.ts';
import { say, sayJson } from '../output.ts';
import { quorumText } from '../quorum-text.ts';
import { UsageError } from '../run.ts';
import { show, type WatchOptions, withWatch } from '../watch.ts';

interface Common {
  readonly bootstrap: string;
  readonly json: boolean;
}

interface VoterOptions extends Common {
  readonly id: number | undefined;
  readonly directory: string | undefined;
}

/** Defines the commands `odradek quorum describe|add-voter|remove-voter`. */
export function quorumCommand(cli: Argv<Common>): Argv<Common> {
  return cli.command('quorum', 'Describe the metadata quorum and change its voters', (quorum) =>
    quorum
      .command(
        'describe',
        'Show the leader, voters and observers with their lag',
        (command: Argv<Common>) => withWatch(command),
        describe,
      )
      .command(
        'add-voter',
        'Promote an observer to a voter',
        (command: Argv<Common>) =>
          withVoter(command).example(
            example('$0 quorum add-voter --id 4', 'Make the running node 4 a voter'),
          ),
        add,
      )
      .command(
        'remove-voter',
        'Remove a voter from the quorum; the node remains a broker',
        (command: Argv<Common>) =>
          withVoter(command).example(
            example(
              '$0 quorum remove-voter --id 1',
              'Remove node 1; if it is the leader, it transfers leadership',
            ),
          ),
        remove,
      )
      .demandCommand(1, 'Specify a subcommand: describe, add-voter or remove-voter'),
  );
}

const withVoter = (command: Argv<Common>) =>
  command.option('id', { ...NUMERIC, coerce: integer('--id', 0), describe: 'Node id' }).option('directory', {
    type: 'string',
    coerce: optional('--directory', directoryId),
    describe: 'Directory id, needed if the quorum knows the node under several directory ids',
  });

function describe(options: Common & WatchOptions): Promise<void> {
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
