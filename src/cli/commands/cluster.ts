import type { Argv } from 'yargs';
import {
  gatherLogs,
  gatherMoving,
  gatherOpenListeners,
  minInSyncReplicas,
  within,
} from '../../client/admin/health/cluster-state.ts';
import {
  type BrokerLogs,
  countStates,
  type PartitionHealth,
  ReplicaLogs,
  topicHealth,
  worstFirst,
} from '../../client/admin/health/partition-health.ts';
import type { Admin, ClusterDescription } from '../../client/node.ts';
import { addressText } from '../../platform/text/address.ts';
import { type Connection, withConnection } from '../connection.ts';
import { table } from '../output.ts';
import { healthLine, partitionTable, sizeText } from '../partition-table.ts';
import { quorumText } from '../quorum-text.ts';
import { bold, red } from '../style.ts';
import { show, type View, type WatchOptions, withWatch } from '../watch.ts';
import { brokerConfigsCommand } from './broker-configs.ts';
import { movingCommands } from './moving.ts';

interface Common {
  readonly bootstrap: string;
  readonly json: boolean;
}

type Quorum = Awaited<ReturnType<Admin['describeQuorum']>>;

/** Limits the unhealthy partitions listed. `topics describe` shows all partitions of a topic. */
const UNHEALTHY_SHOWN_MAX = 20;

/** `odradek cluster describe`. */
export function clusterCommand(cli: Argv<Common>): Argv<Common> {
  return cli.command(
    'cluster',
    'Show cluster health, set broker configs and rebalance partitions',
    (cluster) =>
      brokerConfigsCommand(movingCommands(cluster))
        .command(
          'describe',
          'Show brokers, the metadata quorum and unhealthy partitions',
          (command: Argv<Common>) =>
            withWatch(command)
              .example('$0 cluster describe --watch', 'Monitor a rolling restart')
              .example('$0 cluster describe --json', 'Print the full report as JSON'),
          describe,
        )
        .demandCommand(1, 'Specify a subcommand: describe, configs, rebalance, drain or add'),
  );
}

function describe(options: Common & WatchOptions): Promise<void> {
  return withConnection(options.bootstrap, (connection) => show(options, () => look(connection, options)));
}

/** The state of the cluster at one moment. */
interface Picture {
  readonly cluster: ClusterDescription;
  /** Undefined when the quorum has no leader to describe it. The brokers are shown all the same. */
  readonly quorum: Quorum | undefined;
  readonly logs: BrokerLogs;
  /** All brokers are reached by the same one. */
  readonly scheme: string;
  /** By broker, the listeners where nobody has to prove who they are. */
  readonly open: ReadonlyMap<number, string>;
  readonly partitions: readonly PartitionHealth[];
}

async function look({ client, admin }: Connection, { bootstrap }: Common): Promise<View> {
  const cluster = await admin.describeCluster();
  const [quorum, topics, logs, moving, open] = await Promise.all([
    within(client.admin({ timeoutMs: 2000 }).describeQuorum()),
    admin.listTopics().then((listed) => admin.describeTopics(listed.map(({ name }) => name))),
    gatherLogs(client, cluster),
    gatherMoving(client),
    gatherOpenListeners(client, cluster),
  ]);
  const found = new ReplicaLogs(logs);
  const partitions = await Promise.all(
    topics.map(async (topic) => {
      const health = topicHealth(topic, found, 1, moving);
      const isWhole = health.every(({ state }) => state === 'ok');
      if (isWhole) return health;
      return topicHealth(topic, found, await minInSyncReplicas(admin, topic.name), moving);
    }),
  );
  const scheme = bootstrap.trim().startsWith('wss:') ? 'wss' : 'ws';
  const picture = { cluster, scheme, quorum, logs, open, partitions: partitions.flat().sort(worstFirst) };
  return { json: asJson(picture), text: asText(picture) };
}

function asJson({ cluster, quorum, logs, open, partitions }: Picture): object {
  return {
    ...cluster,
    controllerId: cluster.controllerId ?? null,
    brokers: cluster.brokers.map((broker) => ({
      ...broker,
      leads: partitions.filter(({ leader }) => leader === broker.id).length,
      replicas: partitions.filter(({ replicas }) => replicas.some((each) => each.broker === broker.id))
        .length,
      logBytes: logBytes(logs, broker.id) ?? null,
      isDiskFull: isAny(logs, broker.id, 'isFull'),
      isCordoned: isAny(logs, broker.id, 'isCordoned'),
      openListeners: open.get(broker.id)?.split(',') ?? [],
    })),
    quorum: quorum ?? null,
    partitions: countStates(partitions),
    unhealthy: partitions.filter(({ state }) => state !== 'ok'),
  };
}

function asText(picture: Picture): string {
  const { cluster, quorum, open, partitions } = picture;
  const unhealthy = partitions.filter(({ state }) => state !== 'ok');
  const shown = unhealthy.slice(0, UNHEALTHY_SHOWN_MAX);
  const text = [
    `cluster ${cluster.clusterId}  controller ${cluster.controllerId ?? red('none (no quorum, or an election is in progress)')}`,
    ...(quorum ? [levelText(quorum)] : []),
    healthLine(partitions),
  ];
  if (shown.length > 0)
    text.push(partitionTable(shown, true, ({ startOffset, endOffset }) => [startOffset, endOffset]));
  if (unhealthy.length > shown.length)
    text.push(
      `... ${unhealthy.length - shown.length} more; "odradek topics describe NAME" shows all partitions of a topic`,
    );
  text.push('', brokerTable(picture));
  for (const [id, listeners] of open)
    text.push(
      red(
        `broker ${id} accepts unauthenticated remote clients (listener ${listeners}): set "security" in its config`,
      ),
    );
  if (quorum) text.push('', quorumText(quorum));
  return text.join('\n');
}

/** Formats the cluster's feature level, and lists the nodes that prevent it from rising. */
function levelText({ catalogueLevel: level, catalogueHeldBackBy: nodes }: Quorum): string {
  if (nodes.length === 0) return `feature level ${level}`;
  const who = nodes.length === 1 ? `node ${nodes[0]}` : `nodes ${nodes.join(', ')}`;
  return red(`feature level ${level}, held back by ${who}: upgrade, or raise catalogueVersion there`);
}

function brokerTable({ cluster, scheme, logs, partitions }: Picture): string {
  const { brokers, controllerId } = cluster;
  const sorted = [...brokers].sort((a, b) => Number(b.isFenced) - Number(a.isFenced) || a.id - b.id);
  const rows = sorted.map(({ id, host, port, rack, machine, isFenced }) => {
    const bytes = logBytes(logs, id);
    const replicas = partitions.flatMap((health) => health.replicas.filter(({ broker }) => broker === id));
    return [
      id,
      `${scheme}://${addressText(host, port)}`,
      machine === null ? rack : `${rack ?? ''}/${machine}`,
      stateOf(logs, id, isFenced),
      id === controllerId ? 'controller' : null,
      partitions.filter(({ leader }) => leader === id).length,
      replicas.length,
      replicas.filter(({ inSync }) => !inSync).length,
      bytes === undefined ? null : sizeText(bytes),
    ];
  });
  const titles = [
    'broker',
    'listener',
    'rack',
    'state',
    'role',
    'leads',
    'replicas',
    'out of sync',
    'log size',
  ];
  const [head = '', ...lines] = table(titles, rows).split('\n');
  const isBad = (i: number) => !['active', 'drained'].includes(String(rows[i]?.[3]));
  return [bold(head), ...lines.map((line, i) => (isBad(i) ? red(line) : line))].join('\n');
}

function isAny(logs: BrokerLogs, broker: number, mark: 'isFull' | 'isCordoned'): boolean {
  return logs.get(broker)?.some((dir) => dir[mark]) ?? false;
}

function stateOf(logs: BrokerLogs, broker: number, isFenced: boolean): string {
  if (isFenced) return 'fenced';
  if (!logs.has(broker)) return 'silent';
  if (isAny(logs, broker, 'isFull')) return 'disk full';
  return isAny(logs, broker, 'isCordoned') ? 'drained' : 'active';
}

function logBytes(logs: BrokerLogs, broker: number): number | undefined {
  return logs
    .get(broker)
    ?.flatMap(({ replicas }) => replicas)
    .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}
