/** The commands that move partitions between nodes. */

import { fetchMinIsrs } from '../../core/client/admin/min-isrs.ts';
import type { PlannedReassignment } from '../../core/client/admin/operation-types.ts';
import { checkPlaced, readPlacement, toReassignment } from '../../core/client/admin/rebalance/placement.ts';
import { lacksSpareReplica, NO_SPARE_REPLICA } from '../../core/protocol/recovery/spare-replica.ts';
import type { PlacedPartition } from '../../core/protocol/scaling/layout.ts';
import { afterMoves, assign, changeFactor } from '../../core/protocol/scaling/plan.ts';
import { appOfTopic } from '../../core/protocol/topics/internal-topics.ts';
import { command } from '../command.ts';
import { type Connection, withConnection } from '../connection.ts';
import { CORDONED, cancelMoves, executePlan, type ReassignmentOptions } from '../execute-reassignments.ts';
import { type CommonOptions, flag, int, NUMERIC, parsed, required, throttleOption } from '../options.ts';
import { note, say, sayJson } from '../output.ts';
import { UsageError } from '../run.ts';

interface Options extends CommonOptions, ReassignmentOptions {
  readonly cancel: boolean;
}

interface MoveOptions extends Options {
  readonly names: string[];
  readonly queue: boolean;
  readonly application: boolean;
  readonly to: readonly number[] | undefined;
  readonly 'replication-factor': number | undefined;
}

export const REPLICAS_MAX = 100;

const planOptions = (defaultRate: string) => ({
  'dry-run': flag(
    'Show the plan, the amount of data to copy and the estimated time, without moving anything',
  ),
  throttle: throttleOption(`Replication rate limit per node, in MiB/s (default: ${defaultRate})`),
});

/** The options of the commands that start an operation. */
export const operationOptions = (defaultRate = "the node's current limit, or unlimited") => ({
  ...planOptions(defaultRate),
  'max-disk-percent': int('Copy to a node only while its disk stays below this usage (default: 85)', 1, 100),
});

export const actions = () => import('../scale/actions.ts');

const nodeArgument = { ...NUMERIC, demandOption: true, coerce: nodeId, describe: 'Node id' } as const;

const cancelOption = flag('Cancel the reassignments that are still in progress');

/** Defines the command `odradek topics move`. */
export const moveCommand = command(
  'move <names..>',
  'Reassign partitions or change their replication factor, without downtime',
  {
    parameters: {
      ...planOptions('unlimited'),
      cancel: cancelOption,
      names: { ...required('Topics, optionally with partitions, such as flights:0,3'), array: true },
      queue: flag(
        'The names are queues: move all their topics, with statuses, delayed jobs and dead letters',
      ),
      application: flag('The names are streams applications: move their changelog and repartition topics'),
      to: parsed('Target node ids, such as 2,3,4; leadership is assigned round-robin', nodeIds),
      'replication-factor': int(
        'New number of replicas per partition; nodes are chosen automatically',
        1,
        REPLICAS_MAX,
      ),
    },
    examples: {
      'Preview a change to three replicas': '$0 topics move flights --replication-factor 3 --dry-run',
      'Move partition 0, with node 4 as its preferred leader': '$0 topics move flights:0 --to 4,2,3',
      'Move a whole queue': '$0 topics move --queue emails --to 3,4,5',
      "Cancel the topic's ongoing reassignments": '$0 topics move flights --cancel',
    },
    run: move,
  },
);

/** Defines the commands `odradek cluster rebalance|drain|add`. */
export const reassignmentCommands = [
  command(
    'rebalance',
    'Spread bytes, leaders and queues evenly over all nodes and racks, without adding replicas',
    {
      parameters: { ...operationOptions(), cancel: cancelOption },
      examples: {
        'Preview the plan': '$0 cluster rebalance --dry-run',
        'Rebalance at up to 50 MiB/s per node': '$0 cluster rebalance --throttle 50',
      },
      run: async (options) => (await actions()).rebalanceCluster(options),
    },
  ),
  command('drain <node>', 'Move all replicas off a node and stop placing new replicas on it', {
    parameters: { ...operationOptions(), cancel: cancelOption, node: nodeArgument },
    examples: { 'Prepare node 3 for decommissioning': '$0 cluster drain 3' },
    run: async (options) => (await actions()).drainNode(options),
  }),
  command('add <node>', 'Undo "cluster drain" or "cluster remove" for a node (not needed for new nodes)', {
    parameters: { node: nodeArgument },
    examples: {
      'Undo the drain of node 3 (run "cluster rebalance" to move replicas back)': '$0 cluster add 3',
    },
    run: undoDrain,
  }),
  command('unregister <node>', 'Remove a drained and stopped node from the cluster', {
    parameters: { node: nodeArgument },
    examples: { 'Stop reporting node 3 as down': '$0 cluster unregister 3' },
    run: unregister,
  }),
];

export function nodeId(text: unknown): number {
  if (/^\d{1,9}$/.test(String(text))) return Number(text);
  throw new UsageError(`<node> must be a node id, such as 3, not "${text}"`);
}

function nodeIds(text: string): number[] {
  const ids = text.split(',').map((id) => id.trim());
  if (!ids.every((id) => /^\d{1,9}$/.test(id)) || new Set(ids).size < ids.length)
    throw new UsageError(`--to must be a list of distinct node ids, such as 2,3,4, not "${text}"`);
  return ids.map(Number);
}

/**
 * Returns a predicate for the partitions selected by names such as `flights` or `flights:0,3`.
 * @throws UsageError
 */
function chosenBy(names: readonly string[]): (partition: { topic: string; partition: number }) => boolean {
  const chosen = names.map((name) => {
    const [, topic = '', partitions] = /^([^:]+)(?::(\d+(?:,\d+)*))?$/.exec(name) ?? [];
    if (topic === '')
      throw new UsageError(`expected a topic, optionally with partitions as in flights:0,3, not "${name}"`);
    return { topic, partitions: partitions?.split(',').map(Number) };
  });
  return ({ topic, partition }) =>
    chosen.some((each) => each.topic === topic && (each.partitions?.includes(partition) ?? true));
}

function move(options: MoveOptions): Promise<void> {
  const { names, to, 'replication-factor': factor } = options;
  const isNamed = options.queue || options.application ? undefined : chosenBy(names);
  if ([to !== undefined, factor !== undefined, options.cancel].filter(Boolean).length !== 1)
    throw new UsageError('specify exactly one of: --to NODES, --replication-factor N, --cancel');
  return withConnection(options.bootstrap, async (connection) => {
    const { hosts, partitions, moving } = await readPlacement(connection.admin, () => factor !== undefined);
    for (const name of isNamed ? names : [])
      if (!partitions.some(chosenBy([name]))) throw new Error(`no partition matches "${name}"`);
    const isChosen = isNamed ?? chosenBy(await ownedTopics(connection, partitions, options));
    for (const { topic, queue, partition } of partitions.filter(isChosen))
      if (
        topic === queue &&
        partition === 0 &&
        partitions.some((each) => each.queue === queue && !isChosen(each))
      )
        note(`the queue ${queue} has further topics; to include them, add --queue`);
    if (options.cancel) return await cancelMoves(connection, options.json, isChosen);
    const moves = to
      ? assign(partitions.filter(isChosen), to)
      : changeFactor(partitions, hosts, isChosen, factor ?? 0);
    checkPlaced(
      afterMoves(partitions, moves).filter((each) => isChosen(each) && each.replicas.length < (factor ?? 0)),
    );
    const planned = moves.map(toReassignment);
    await warnIfNoSpare(connection, planned);
    return await executePlan(connection, planned, options, moving.filter(isChosen));
  });
}

/** Warns of each topic whose new replication factor is not above its `min.insync.replicas`, if that can be read. */
async function warnIfNoSpare({ client }: Connection, moves: readonly PlannedReassignment[]): Promise<void> {
  const resized = moves.filter(({ replicas, currentReplicas }) => replicas.length !== currentReplicas.length);
  const factors = new Map(resized.map(({ topic, replicas }) => [topic, replicas.length]));
  const minIsrs = await fetchMinIsrs(client.internalCluster(), [...factors.keys()]).catch(() => []);
  for (const [topic, minIsr] of minIsrs)
    if (lacksSpareReplica(factors.get(topic) ?? 0, minIsr))
      note(`warning: topic ${topic}: ${NO_SPARE_REPLICA}.`);
}

/** Returns the topics that `--queue` and `--application` select. */
async function ownedTopics(
  { admin }: Connection,
  partitions: readonly PlacedPartition[],
  { names, queue, application }: MoveOptions,
): Promise<string[]> {
  const groups = new Set(application ? (await admin.listGroups()).map(({ groupId }) => groupId) : []);
  const ownerOf = (each: PlacedPartition): string | undefined =>
    (queue ? each.queue : undefined) ?? appOfTopic(each.topic, (id) => groups.has(id));
  return names.flatMap((name) => {
    const owned = partitions.filter((each) => each.partition === 0 && ownerOf(each) === name);
    if (owned.length === 0)
      throw new Error(`no topic belongs to a ${queue ? 'queue' : 'streams application'} "${name}"`);
    return owned.map(({ topic }) => topic);
  });
}

function undoDrain({ bootstrap, json, node }: CommonOptions & { readonly node: number }): Promise<void> {
  return withConnection(bootstrap, async (connection) => {
    const { admin } = connection;
    await (await actions()).cancelLeaving(connection, node);
    const { brokers } = await admin.describeCluster();
    const isRegistered = brokers.some(({ id }) => id === node);
    if (isRegistered) await admin.alterConfigs({ broker: node }, { [CORDONED]: null });
    else if (!(await admin.admitBroker(node))) throw new UsageError(`there is no node ${node}`);
    if (json) sayJson({ added: node });
    else if (!isRegistered)
      say(
        `Node ${node} may join the cluster again. Once it runs, run "odradek cluster scale" to move replicas to it.`,
      );
    else
      say(
        `Node ${node} accepts new replicas again. Run "odradek cluster rebalance" to move existing replicas to it.`,
      );
  });
}

function unregister({ bootstrap, json, node }: CommonOptions & { readonly node: number }): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    await admin.unregisterBroker(node);
    if (json) sayJson({ unregistered: node });
    else say(`Node ${node} is no longer part of the cluster.`);
  });
}
