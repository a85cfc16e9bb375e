import { createInterface } from 'node:readline';
import type { Admin, ConfigDescription, NewTopic, TopicDescription } from '../../client/node.ts';
import { fetchBrokerLogs, fetchReassignments } from '../../core/client/admin/health/cluster-health.ts';
import {
  countStates,
  PARTITION_STATES,
  type ReassignmentsByPartition,
  ReplicaLogs,
  tierTotals,
  topicHealth,
} from '../../core/client/admin/health/partition-health.ts';
import type { PartitionHealth } from '../../core/client/admin/operation-types.ts';
import { didYouMean } from '../../core/platform/text/nearest.ts';
import { surveyChange } from '../alter/survey.ts';
import { validateChange } from '../alter/validate.ts';
import { command, commandGroup } from '../command.ts';
import { type Connection, describeNewTopic, explainingTopic, withConnection } from '../connection.ts';
import { type CommonOptions, commandEdition, flag, int, keyValues, repeated, required } from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';
import { healthLine, partitionTable, sizeCells, sizeTitles } from '../partition-table.ts';
import { UsageError } from '../run.ts';
import { show, type View, type WatchOptions, watchOptions } from '../watch.ts';
import { acceptLossCommand } from './accept-loss.ts';
import { deleteRecordsCommand } from './delete-records.ts';
import { electLeadersCommand } from './elect-leaders.ts';
import { moveCommand } from './reassignments.ts';

interface TopicOptions extends CommonOptions {
  readonly name: string;
  readonly partitions: number | undefined;
  readonly replicationFactor?: number | undefined;
  readonly config: string[];
}

const PARTITIONS_MAX = 10_000;
const REPLICAS_MAX = 100;

const topicArgument = required('Topic name');

const partitionsOption = (describe: string) => int(describe, 1, PARTITIONS_MAX);

const configOption = {
  ...repeated('Topic config, such as retention.ms=3600000; may be repeated'),
  default: [] as string[],
};

export const topicsCommand = commandGroup(
  'topics',
  'Create, list, describe, alter, move and delete topics',
  [
    moveCommand,
    deleteRecordsCommand,
    electLeadersCommand,
    acceptLossCommand,
    command('create <name>', 'Create a topic', {
      parameters: {
        name: topicArgument,
        partitions: partitionsOption('Number of partitions'),
        config: configOption,
        'replication-factor': int(
          "Number of replicas per partition (default: the cluster's default)",
          1,
          REPLICAS_MAX,
        ),
      },
      examples: {
        'Create six partitions with three replicas each':
          '$0 topics create flights --partitions 6 --replication-factor 3',
        'Create a topic with custom configs':
          '$0 topics create audit --config retention.ms=-1 --config min.insync.replicas=2',
      },
      run: create,
    }),
    command('list', 'List the topics with their size and health', {
      examples: { 'List unhealthy topics': '$0 topics list --json | jq \'.[] | select(.health != "ok")\'' },
      run: list,
    }),
    command(
      'describe <name>',
      "Show a topic's configs, leaders, replicas, lag and offsets, unhealthy partitions first",
      {
        parameters: {
          name: topicArgument,
          ...watchOptions,
          configs: flag('Include configs that have their default value'),
        },
        examples: { 'Watch a replica catch up': '$0 topics describe flights --watch' },
        run: describe,
      },
    ),
    command('alter <name>', 'Add partitions or set configs (an empty value resets a config)', {
      parameters: {
        name: topicArgument,
        partitions: partitionsOption('New total number of partitions'),
        config: configOption,
        'dry-run': flag(
          'Only validate the change, and list the applications, tables and sinks that it would harm',
        ),
        yes: flag('Accept that harm; required in a script that has an edition'),
      },
      examples: {
        'Increase the number of partitions to 12': '$0 topics alter flights --partitions 12',
        'Reset a config to its default': '$0 topics alter flights --config retention.ms=',
      },
      run: alter,
    }),
    command('delete <name>', 'Delete a topic and all of its records', {
      parameters: { name: topicArgument },
      examples: { 'Delete a topic (there is no confirmation prompt)': '$0 topics delete flights' },
      run: remove,
    }),
  ],
  'create, list, describe, alter, move, elect-leaders, delete, delete-records or accept-loss',
);

function create({ name, partitions, replicationFactor, config, ...common }: TopicOptions): Promise<void> {
  const topic: NewTopic = {
    name,
    ...(partitions !== undefined && { partitions }),
    ...(replicationFactor !== undefined && { replicationFactor }),
    configs: keyValues(config, '--config'),
  };
  return withConnection(common.bootstrap, async ({ client, admin }) => {
    await admin.createTopic(topic);
    const created = await describeNewTopic(client, name);
    if (!created) return;
    const [count, replicas] = [created.partitions.length, created.partitions[0]?.replicas.length ?? 0];
    if (common.json)
      sayJson({ name, topicId: created.topicId, partitions: count, replicationFactor: replicas });
    else
      say(
        `Created topic ${name}: ${count} partition${count === 1 ? '' : 's'}, replication factor ${replicas}.`,
      );
  });
}

function list({ bootstrap, json }: CommonOptions): Promise<void> {
  return withConnection(bootstrap, async ({ admin, cluster }) => {
    const listed = await admin.listTopics();
    const [described, logs, moving] = await Promise.all([
      admin.describeTopics(listed.map(({ name }) => name)),
      fetchBrokerLogs(admin, cluster),
      fetchReassignments(admin),
    ]);
    const found = new ReplicaLogs(logs);
    const topics = listed.map((topic, i) => ({ ...topic, ...summary(described[i], found, moving) }));
    if (json) {
      sayJson(topics.map(({ partitionCount, ...topic }) => ({ ...topic, partitions: partitionCount })));
    } else {
      const isTiered = topics.some(({ tiers }) => tiers);
      const rows = topics.map((topic) => [
        topic.name,
        topic.partitionCount,
        topic.replicationFactor,
        ...sizeCells(topic, isTiered),
        topic.health,
      ]);
      say(table(['topic', 'partitions', 'replication factor', ...sizeTitles(isTiered), 'health'], rows));
    }
  });
}

/**
 * Summarizes a topic for `topics list`. The size counts only the leaders' logs, and is null if a leader does
 * not respond.
 */
function summary(topic: TopicDescription | undefined, logs: ReplicaLogs, moving: ReassignmentsByPartition) {
  const partitions = topic ? topicHealth(topic, logs, 1, moving) : [];
  const sizes = partitions.map(({ sizeBytes }) => sizeBytes);
  const counts = countStates(partitions);
  return {
    sizeBytes: sizes.reduce(
      (sum, size) => (sum === null || size === null ? null : sum + size),
      0 as number | null,
    ),
    tiers: sizes.includes(null) ? undefined : tierTotals(partitions),
    health:
      PARTITION_STATES.filter((state) => state !== 'ok' && counts[state] > 0)
        .map((state) => `${counts[state]} ${state}`)
        .join(', ') || 'ok',
  };
}

interface DescribeOptions extends CommonOptions, WatchOptions {
  readonly name: string;
  readonly configs: boolean;
}

function describe(options: DescribeOptions): Promise<void> {
  const { name } = options;
  return withConnection(options.bootstrap, (connection) =>
    explainingTopic(name, async () => {
      // Fail if the topic does not exist at the start, even with --watch. If it is deleted later, --watch
      // shows the error and keeps running.
      await connection.admin.describeTopics([name]);
      await show(options, () => loadView(connection, options));
    }),
  );
}

async function loadView(
  { admin }: Connection,
  { name, configs: withConfigs }: DescribeOptions,
): Promise<View> {
  const [topic] = await admin.describeTopics([name]);
  if (!topic) throw new Error(`there is no topic "${name}"`);
  const which = topic.partitions.map(({ partition }) => ({ topic: name, partition }));
  const [configs, offsets, logs, moving] = await Promise.all([
    admin.describeConfigs({ topic: name }),
    offsetsOf(admin, topic),
    admin.describeCluster().then((cluster) => fetchBrokerLogs(admin, cluster, which)),
    fetchReassignments(admin),
  ]);
  const minIsr = Number(configs.find((each) => each.name === 'min.insync.replicas')?.value ?? 1);
  const health = topicHealth(topic, new ReplicaLogs(logs), minIsr, moving);
  return {
    json: asJson(topic, configs, offsets, health),
    text: asText(
      topic,
      withConfigs ? configs : configs.filter(({ source }) => source !== 'default'),
      offsets,
      health,
    ),
  };
}

interface Offsets {
  readonly start: number | null;
  readonly end: number | null;
}

/** Returns the start and end offsets visible to consumers, by partition. They are null if no leader responds. */
async function offsetsOf(admin: Admin, topic: TopicDescription): Promise<ReadonlyMap<number, Offsets>> {
  const found = await Promise.all(
    topic.partitions.map(async ({ partition, leader }): Promise<[number, Offsets]> => {
      const unknown = { start: null, end: null };
      if (leader === undefined) return [partition, unknown];
      const which = [{ topic: topic.name, partition }];
      const [starts, ends] = await Promise.all([
        admin.bestEffort((quick) => quick.listOffsets(which, 'earliest')),
        admin.bestEffort((quick) => quick.listOffsets(which, 'latest')),
      ]);
      return [partition, { start: starts?.[0]?.offset ?? null, end: ends?.[0]?.offset ?? null }];
    }),
  );
  return new Map(found);
}

function asJson(
  topic: TopicDescription,
  configs: readonly ConfigDescription[],
  offsets: ReadonlyMap<number, Offsets>,
  health: readonly PartitionHealth[],
): object {
  return {
    name: topic.name,
    topicId: topic.topicId,
    partitions: topic.partitions.map(({ leader, ...described }) => {
      const { state, sizeBytes, tiers, replicas } =
        health.find((each) => each.partition === described.partition) ?? {};
      return {
        ...described,
        leader: leader ?? null,
        startOffset: offsets.get(described.partition)?.start ?? null,
        endOffset: offsets.get(described.partition)?.end ?? null,
        state,
        sizeBytes,
        tiers,
        replicaLogs: replicas,
      };
    }),
    configs: configs.map(({ name, value, source }) => ({ name, value, source })),
  };
}

function asText(
  topic: TopicDescription,
  configs: readonly ConfigDescription[],
  offsets: ReadonlyMap<number, Offsets>,
  health: readonly PartitionHealth[],
): string {
  const ofPartition = ({ partition }: PartitionHealth) => {
    const found = offsets.get(partition);
    return [found?.start, found?.end] as const;
  };
  return [
    `topic ${topic.name}  id ${topic.topicId}  ${healthLine(health)}`,
    ...configs.map(({ name, value, source }) => `config ${name}=${value} (${source})`),
    partitionTable(health, false, ofPartition),
  ].join('\n');
}

interface AlterOptions extends TopicOptions {
  readonly dryRun: boolean;
  readonly yes: boolean;
}

function alter({ bootstrap, json, name, partitions, config, dryRun, yes }: AlterOptions): Promise<void> {
  const pairs = Object.entries(keyValues(config, '--config'));
  if (partitions === undefined && pairs.length === 0) {
    throw new UsageError('specify what to alter: --partitions N, --config key=value');
  }
  const configs = Object.fromEntries(pairs.map(([key, value]) => [key, value === '' ? null : value]));
  return withConnection(bootstrap, ({ client, admin }) =>
    explainingTopic(name, async () => {
      // Describe the topic first, so that an unknown topic fails immediately. The requests below would keep
      // retrying that error, because they assume that a new topic's metadata has not propagated yet.
      await admin.describeTopics([name]);
      await checkResets(admin, name, configs);
      if (dryRun) await validateChange(client, { topic: name, partitions, configs });
      const { harms, gaps } = await surveyChange(client, { topic: name, partitions, configs }, Date.now);
      for (const harm of harms) note(`warning: ${harm.kind} ${harm.name}: ${harm.effect}.`);
      for (const gap of gaps) note(gap);
      if (!dryRun) {
        if (harms.length > 0 && !yes) await confirmHarm(name);
        if (pairs.length > 0) await admin.alterConfigs(name, configs);
        if (partitions !== undefined) await addPartitions(admin, name, partitions);
      }
      if (json)
        sayJson({
          name,
          ...(partitions !== undefined && { partitions }),
          configs,
          ...(dryRun && { dryRun, harms, unchecked: gaps }),
        });
      else say(`${dryRun ? 'Would alter' : 'Altered'} topic ${name}.`);
    }),
  );
}

/** Asks in a terminal. A script stops only if it has an edition. */
async function confirmHarm(topic: string): Promise<void> {
  if (process.stdin.isTTY && process.stdout.isTTY && process.stderr.isTTY) {
    process.stderr.write(`Alter ${topic} anyway? [y/N] `);
    const lines = createInterface({ input: process.stdin });
    const { value = '' } = await lines[Symbol.asyncIterator]().next();
    lines.close();
    if (/^y(es)?$/i.test(value.trim())) return;
  } else if (!commandEdition()) return;
  throw new UsageError(`the topic ${topic} was not altered`, 'To accept these effects, pass --yes.');
}

/** Adds partitions, and reports the config that the cluster sets with them. */
async function addPartitions(admin: Admin, topic: string, total: number): Promise<void> {
  // Adding partitions does not require the permission to describe configs.
  const configs = await admin.describeConfigs({ topic }).catch(() => []);
  const has = (key: string, text: string) =>
    configs.some(({ name, value }) => name === key && value?.includes(text));
  await admin.createPartitions(topic, total);
  if (has('cleanup.policy', 'compact') && !has('keep.tombstones', 'true'))
    note(
      'keys move to other partitions, and their older values stay behind. The topic now has keep.tombstones=true, so that deleted keys stay deleted in lookups and sinks. A view or a streams table can show them again.',
    );
}

/**
 * Rejects an attempt to reset an unknown topic config to its default. Like Kafka, the cluster accepts such a
 * reset silently, so a misspelt name would otherwise go unnoticed.
 */
async function checkResets(
  admin: Admin,
  topic: string,
  configs: Readonly<Record<string, string | null>>,
): Promise<void> {
  const resets = Object.keys(configs).filter((name) => configs[name] === null);
  if (resets.length === 0) return;
  const known = (await admin.describeConfigs({ topic })).map(({ name }) => name);
  const unknown = resets.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new UsageError(`topics have no config ${unknown}${didYouMean(unknown, known)}`);
}

function remove({ bootstrap, json, name }: CommonOptions & { readonly name: string }): Promise<void> {
  return withConnection(bootstrap, ({ admin }) =>
    explainingTopic(name, async () => {
      await admin.deleteTopics([name]);
      if (json) sayJson({ name, deleted: true });
      else say(`Deleted topic ${name}.`);
    }),
  );
}
