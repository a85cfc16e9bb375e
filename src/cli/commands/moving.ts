/** The commands that move partitions between nodes. */

import type { Argv } from 'yargs';
import { findPlaces } from '../../client/admin/rebalance/placement.ts';
import { assign, changeFactor, drain, type Move, rebalance } from '../../client/admin/rebalance/plan.ts';
import { type Connection, withConnection } from '../connection.ts';
import { cancelMoves, carryOut, type MovingOptions } from '../execute-reassignments.ts';
import { integer, optional } from '../options.ts';
import { say, sayJson } from '../output.ts';
import { UsageError } from '../run.ts';

interface Common {
  readonly bootstrap: string;
  readonly json: boolean;
}

interface Options extends Common, MovingOptions {
  readonly cancel: boolean;
}

interface MoveOptions extends Options {
  readonly names: string[];
  readonly to: readonly number[] | undefined;
  readonly 'replication-factor': number | undefined;
}

interface DrainOptions extends Options {
  readonly node: number;
}

const REPLICAS_MAX = 100;

const withMoving = <T>(command: Argv<T>) =>
  command
    .option('dry-run', {
      type: 'boolean',
      default: false,
      describe: 'Show what would move where, how much and for how long, and move nothing',
    })
    .option('throttle', {
      type: 'string',
      nargs: 1,
      coerce: integer('--throttle', 1),
      describe: 'MiB a second that each node may copy; no limit if left out',
    })
    .option('cancel', {
      type: 'boolean',
      default: false,
      describe: 'Leave what is still on its way where it was',
    });

/** `odradek topics move`. */
export function moveCommand(topics: Argv<Common>): Argv<Common> {
  return topics.command(
    'move <names..>',
    'Move partitions to other nodes, or give them more or fewer replicas, while they are in use',
    (command: Argv<Common>) =>
      withMoving(command)
        .positional('names', {
          type: 'string',
          array: true,
          demandOption: true,
          describe: 'Topics, or some of their partitions, such as flights:0,3',
        })
        .option('to', {
          type: 'string',
          nargs: 1,
          coerce: optional('--to', nodeIds),
          describe: 'The nodes for the replicas, such as 2,3,4; they lead the partitions in turn',
        })
        .option('replication-factor', {
          type: 'string',
          nargs: 1,
          coerce: integer('--replication-factor', 1, REPLICAS_MAX),
          describe: 'Replicas of each partition; the cluster finds the nodes',
        })
        .example('$0 topics move flights --replication-factor 3 --dry-run', 'What three copies would cost')
        .example('$0 topics move flights:0 --to 4,2,3', 'Node 4 leads this partition then')
        .example('$0 topics move flights --cancel', 'Back to the nodes where it was'),
    move,
  );
}

/** The config of a broker that keeps new replicas from it (KIP-1066). */
const CORDONED = 'cordoned.log.dirs';

/** `odradek cluster rebalance|drain|add`. */
export function movingCommands(cluster: Argv<Common>): Argv<Common> {
  return cluster
    .command(
      'rebalance',
      'Spread partitions evenly over all nodes and racks, as after adding a node',
      (command: Argv<Common>) =>
        withMoving(command)
          .example('$0 cluster rebalance --dry-run', 'What would move')
          .example('$0 cluster rebalance --throttle 50', 'No node copies more than 50 MiB/s'),
      spread,
    )
    .command(
      'drain <node>',
      'Move all partitions away from a node that is to leave, and place no new ones on it',
      (command: Argv<Common>) =>
        withMoving(command)
          .positional('node', {
            type: 'string',
            demandOption: true,
            coerce: nodeId,
            describe: 'Its id',
          })
          .example('$0 cluster drain 3', 'Node 3 can be stopped for good afterwards'),
      empty,
    )
    .command(
      'add <node>',
      'Let a node that was drained hold partitions again',
      (command: Argv<Common>) =>
        command
          .positional('node', {
            type: 'string',
            demandOption: true,
            coerce: nodeId,
            describe: 'Its id',
          })
          .example('$0 cluster add 3', 'New partitions are placed on node 3 again'),
      add,
    );
}

function nodeId(text: unknown): number {
  if (/^\d{1,9}$/.test(String(text))) return Number(text);
  throw new UsageError(`name the node by its id, such as 3, not "${text}"`);
}

function nodeIds(text: string): number[] {
  const ids = text.split(',').map((id) => id.trim());
  if (!ids.every((id) => /^\d{1,9}$/.test(id)) || new Set(ids).size < ids.length)
    throw new UsageError(`--to takes the ids of different nodes, such as 2,3,4, not "${text}"`);
  return ids.map(Number);
}

/** Returns whether a partition is among those that `flights` or `flights:0,3` name. @throws UsageError */
function chosenBy(names: readonly string[]): (partition: { topic: string; partition: number }) => boolean {
  const chosen = names.map((name) => {
    const [, topic = '', partitions] = /^([^:]+)(?::(\d+(?:,\d+)*))?$/.exec(name) ?? [];
    if (topic === '')
      throw new UsageError(`name a topic, or its partitions as in flights:0,3, not "${name}"`);
    return { topic, partitions: partitions?.split(',').map(Number) };
  });
  return ({ topic, partition }) =>
    chosen.some((each) => each.topic === topic && (each.partitions?.includes(partition) ?? true));
}

function move(options: MoveOptions): Promise<void> {
  const { names, to, 'replication-factor': factor } = options;
  const isChosen = chosenBy(names);
  if ([to !== undefined, factor !== undefined, options.cancel].filter(Boolean).length !== 1)
    throw new UsageError('say one of: --to NODES, --replication-factor N, --cancel');
  return withConnection(options.bootstrap, async (connection) => {
    const { hosts, partitions } = await findPlaces(connection);
    for (const name of names)
      if (!partitions.some(chosenBy([name]))) throw new Error(`there is no partition of "${name}"`);
    if (options.cancel) return await cancelMoves(connection, options.json, isChosen);
    const moves = to
      ? assign(partitions.filter(isChosen), to)
      : changeFactor(partitions, hosts, isChosen, factor ?? 0);
    return await carryOut(connection, moves, options);
  });
}

function spread(options: Options): Promise<void> {
  return withConnection(options.bootstrap, async (connection) => {
    if (options.cancel) return await cancelMoves(connection, options.json, () => true);
    const { hosts, partitions } = await findPlaces(connection);
    return await carryOut(connection, rebalance(partitions, hosts), options);
  });
}

function empty(options: DrainOptions): Promise<void> {
  const { node, json } = options;
  return withConnection(options.bootstrap, async (connection) => {
    const { admin } = connection;
    if (options.cancel) {
      await admin.alterConfigs({ broker: node }, { [CORDONED]: null });
      return await cancelMoves(connection, json, ({ removingReplicas }) => removingReplicas.includes(node));
    }
    const planned = await away(connection, node);
    if (options['dry-run']) return await carryOut(connection, planned, options);
    // From now on it gets no new replicas, so what it holds is all that there is to move.
    await admin.alterConfigs({ broker: node }, { [CORDONED]: '*' });
    await carryOut(connection, await away(connection, node), options);
    if (!json) await tellVoter(connection, node);
  });
}

function add({ bootstrap, json, node }: Common & { readonly node: number }): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    const { brokers } = await admin.describeCluster();
    if (!brokers.some(({ id }) => id === node)) throw new UsageError(`there is no node ${node}`);
    await admin.alterConfigs({ broker: node }, { [CORDONED]: null });
    if (json) sayJson({ added: node });
    else
      say(
        `Node ${node} gets new partitions again; "odradek cluster rebalance" gives it its share of the others.`,
      );
  });
}

async function away(connection: Connection, node: number): Promise<Move[]> {
  const { hosts, partitions } = await findPlaces(connection);
  if (!hosts.some(({ id }) => id === node)) throw new UsageError(`there is no node ${node}`);
  return drain(partitions, hosts, node);
}

async function tellVoter({ admin }: Connection, node: number): Promise<void> {
  const { currentVoters } = await admin.describeQuorum();
  const isVoter = currentVoters.some(({ replicaId }) => replicaId === node);
  say(
    isVoter
      ? `Node ${node} holds no partitions, but still votes: "odradek quorum remove-voter --id ${node}", then stop it.`
      : `Node ${node} holds no partitions: it can be stopped.`,
  );
}
