import type { BrokerHealth, ClusterHealth, QuorumDescription } from '../../client/node.ts';
import { disagreementsOf } from '../../core/client/admin/health/disagreements.ts';
import { addressText } from '../../core/platform/text/address.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { command, commandGroup } from '../command.ts';
import { type Connection, withConnection } from '../connection.ts';
import { failureImpactText } from '../failure-impact-text.ts';
import type { CommonOptions } from '../options.ts';
import { table } from '../output.ts';
import { healthLine, partitionTable, sizeText } from '../partition-table.ts';
import { quorumText } from '../quorum-text.ts';
import { bold, red } from '../style.ts';
import { show, type View, type WatchOptions, watchOptions } from '../watch.ts';
import { brokerConfigsCommand } from './broker-configs.ts';
import { logLevelsCommand } from './log-levels.ts';
import { reassignmentCommands } from './reassignments.ts';
import { scaleCommands } from './scale.ts';

/** The maximum number of unhealthy partitions that `cluster describe` lists. */
const UNHEALTHY_SHOWN_MAX = 20;

export const clusterCommand = commandGroup(
  'cluster',
  'Show cluster health, grow or shrink the cluster, and set broker configs',
  [
    ...scaleCommands,
    ...reassignmentCommands,
    brokerConfigsCommand,
    logLevelsCommand,
    command(
      'describe',
      'Show brokers, the metadata quorum, unhealthy partitions and the impact of a failed node, machine or rack',
      {
        parameters: watchOptions,
        examples: {
          'Monitor a rolling restart': '$0 cluster describe --watch',
          'Print the full report as JSON': '$0 cluster describe --json',
        },
        run: describe,
      },
    ),
  ],
  'describe, scale, remove, status, cancel, configs, rebalance, drain or add',
);

function describe(options: CommonOptions & WatchOptions): Promise<void> {
  return withConnection(options.bootstrap, (connection) =>
    show(options, () => loadView(connection, options)),
  );
}

async function loadView({ admin, client }: Connection, { bootstrap }: CommonOptions): Promise<View> {
  const { describeSwitches } = await import('../../mirrors/client/switches.ts');
  const { describeFailureImpacts } = await import('../../core/client/admin/health/redundancy.ts');
  const [health, switches, report] = await Promise.all([
    admin.describeHealth(),
    describeSwitches(client.internalCluster()),
    describeFailureImpacts(admin, client.internalCluster()),
  ]);
  const scheme = bootstrap.trim().startsWith('wss:') ? 'wss' : 'ws';
  const notices = switches.map(({ isFinished, text }) =>
    isFinished ? printable(text) : red(printable(text)),
  );
  return {
    json: {
      ...asJson(health),
      failureImpacts: report.impacts,
      domainFailureImpacts: report.domainImpacts,
      advice: report.advice,
      ...(switches.length > 0 && { switches }),
    },
    text: [
      ...notices,
      asText(health, scheme),
      '',
      failureImpactText(report, disagreementsOf(health).length > 0),
    ].join('\n'),
  };
}

function asJson({
  clusterId,
  controllerId,
  brokers,
  quorum,
  partitions,
  partitionCounts,
  differingSettings,
}: ClusterHealth): object {
  return {
    clusterId,
    controllerId,
    brokers: brokers.map(({ leaderCount, replicaCount, ...broker }) => ({
      ...broker,
      leads: leaderCount,
      replicas: replicaCount,
    })),
    quorum,
    partitions: partitionCounts,
    unhealthy: partitions.filter(({ state }) => state !== 'ok'),
    ...(differingSettings && { differingSettings }),
  };
}

function asText(cluster: ClusterHealth, scheme: string): string {
  const { brokers, quorum, partitions } = cluster;
  const unhealthy = partitions.filter(({ state }) => state !== 'ok');
  const shown = unhealthy.slice(0, UNHEALTHY_SHOWN_MAX);
  const text = [
    `cluster ${cluster.clusterId}  controller ${cluster.controllerId ?? red('none (no quorum, or an election is in progress)')}`,
    ...(quorum ? [levelText(quorum)] : []),
    ...brokers.flatMap(({ degradation }) => (degradation ? [red(printable(degradation))] : [])),
    ...disagreementsOf(cluster).map(({ what, next }) => red(printable(`${what}. ${next}`))),
    healthLine(partitions),
  ];
  if (shown.length > 0)
    text.push(partitionTable(shown, true, ({ startOffset, endOffset }) => [startOffset, endOffset]));
  if (unhealthy.length > shown.length)
    text.push(
      `... ${unhealthy.length - shown.length} more; "odradek topics describe NAME" shows all partitions of a topic`,
    );
  text.push('', brokerTable(cluster, scheme));
  for (const { id, openListeners } of brokers.filter((each) => each.openListeners.length > 0))
    text.push(
      red(
        `broker ${id} accepts unauthenticated remote clients (listener ${openListeners.join(',')}): set "security" in its config`,
      ),
    );
  for (const { id, overdueErasures = [] } of brokers)
    for (const reason of overdueErasures)
      text.push(red(`broker ${id} has missed its erasure deadline: ${printable(reason)}`));
  if (quorum) text.push('', quorumText(quorum));
  return text.join('\n');
}

/** Formats the cluster's feature level, and lists the nodes that prevent it from rising. */
function levelText({ catalogueLevel: level, catalogueHeldBackBy: nodes }: QuorumDescription): string {
  if (nodes.length === 0) return `feature level ${level}`;
  const who = nodes.length === 1 ? `node ${nodes[0]}` : `nodes ${nodes.join(', ')}`;
  return red(`feature level ${level}, held back by ${who}: upgrade, or raise catalogueVersion there`);
}

function brokerTable({ brokers, controllerId, partitions }: ClusterHealth, scheme: string): string {
  const sorted = [...brokers].sort((a, b) => Number(b.isFenced) - Number(a.isFenced) || a.id - b.id);
  const rows = sorted.map((node) => {
    const { id, host, port, rack, machine, leaderCount, replicaCount, logBytes } = node;
    const replicas = partitions.flatMap((health) => health.replicas.filter(({ broker }) => broker === id));
    return [
      id,
      `${scheme}://${addressText(host, port)}`,
      machine === null ? rack : `${rack ?? ''}/${machine}`,
      stateOf(node),
      id === controllerId ? 'controller' : null,
      leaderCount,
      replicaCount,
      replicas.filter(({ inSync }) => !inSync).length,
      logBytes === null ? null : sizeText(logBytes),
      node.version ?? null,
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
    'version',
  ];
  const [head = '', ...lines] = table(titles, rows).split('\n');
  const isBad = (i: number) => !['active', 'draining', 'drained'].includes(String(rows[i]?.[3]));
  return [bold(head), ...lines.map((line, i) => (isBad(i) ? red(line) : line))].join('\n');
}

function stateOf({
  isFenced,
  logBytes,
  isDiskFull,
  isCordoned,
  degradation,
  replicaCount,
}: BrokerHealth): string {
  if (isFenced) return 'fenced';
  if (logBytes === null) return 'silent';
  if (isDiskFull) return 'disk full';
  if (degradation) return 'degraded';
  if (!isCordoned) return 'active';
  return replicaCount > 0 || logBytes > 0 ? 'draining' : 'drained';
}
