import { command, commandGroup } from '../command.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, flag, integer, NUMERIC, oneText, optional, text } from '../options.ts';
import { say, sayJson } from '../output.ts';
import { quorumText } from '../quorum-text.ts';
import { UsageError } from '../run.ts';
import { show, type WatchOptions, watchOptions } from '../watch.ts';

interface VoterOptions extends CommonOptions {
  readonly id: number | undefined;
  readonly directory: string | undefined;
}

const voterOptions = {
  id: { ...NUMERIC, coerce: integer('--id', 0), describe: 'Node id' },
  directory: {
    type: 'string',
    coerce: optional('--directory', directoryId),
    describe: 'Directory id, needed if the quorum knows the node under several directory ids',
  },
} as const;

export const quorumCommand = commandGroup(
  'quorum',
  'Describe the metadata quorum, change its voters or recover it',
  [
    command('describe', 'Show the leader, voters and observers with their lag', {
      parameters: watchOptions,
      run: describe,
    }),
    command('add-voter', 'Promote an observer to a voter', {
      parameters: voterOptions,
      examples: { 'Make the running node 4 a voter': '$0 quorum add-voter --id 4' },
      run: add,
    }),
    command('remove-voter', 'Remove a voter from the quorum; the node remains a broker', {
      parameters: voterOptions,
      examples: {
        'Remove node 1; if it is the leader, it transfers leadership': '$0 quorum remove-voter --id 1',
      },
      run: remove,
    }),
    command('recover', 'Recover from the permanent loss of a majority of the voters', {
      parameters: {
        'data-dir': text('Data directory of a surviving node, which must be stopped'),
        config: text('Node config file from which to read the data directory'),
        lost: {
          type: 'string',
          coerce: nodeIds,
          describe: 'Comma-separated ids of the nodes whose data is gone (default: all other voters)',
        },
        fenced: {
          type: 'string',
          coerce: nodeIds,
          describe: 'Comma-separated ids of unreachable voters that can never run with their data again',
        },
        join: {
          ...text('Join the quorum with this id, which was recovered on another node'),
          conflicts: ['lost', 'fenced'],
        },
        'dry-run': flag('Only show what may be lost'),
        yes: flag('Do not ask for confirmation'),
        force: flag("Recover even if another voter's address accepts connections"),
      },
      examples: {
        'Preview a recovery without nodes 2 and 3': '$0 quorum recover --data-dir data --lost 2,3 --dry-run',
      },
      run: async (options) => (await import('../recover-quorum.ts')).recoverQuorum(options),
    }),
  ],
);

function nodeIds(value: unknown, name: string): number[] | undefined {
  const list = oneText(name)(value);
  if (list === undefined) return undefined;
  if (/^\d{1,10}(,\d{1,10})*$/.test(list)) return [...new Set(list.split(',').map(Number))];
  throw new UsageError(`${name} must be a list of node ids such as 2,3, not "${list}"`);
}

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
