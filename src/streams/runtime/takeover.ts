/** Prepares a task to become active: fences its previous owner, finds its offsets and restores its stores. */

import type { OffsetAndEpoch } from '../../core/client/consumer/ledger.ts';
import { fetchCommitted, fetchEpochEnd } from '../../core/client/consumer/offset-resolver.ts';
import { keyOf, partitionName, type TopicPartition } from '../../core/client/topic-partition.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { countOffsets } from '../../core/protocol/recovery/offset-gaps.ts';
import type { Subtopology, TableInput } from '../topology/types.ts';
import type { TableScans } from './absent-keys.ts';
import { type FirstCounts, firstPartitionCountOf } from './added-partitions.ts';
import { checkChangelog, decodeMetadata } from './commit-metadata.ts';
import { type Context, lookupDeadline } from './context.ts';
import { RestartError, resetAdvice, StreamsError } from './failures.ts';
import { Input } from './input.ts';
import { reportLoss, watchTables } from './missed-deletions.ts';
import type { Restorer } from './restorer.ts';
import type { Replica } from './storage.ts';
import type { Writer } from './writer.ts';

export interface TaskParts {
  readonly subtopology: Subtopology;
  readonly partition: number;
  readonly replicas: readonly Replica[];
}

/** What the takeovers of a session share, so that its cost does not grow with each task. */
export interface SharedChecks {
  readonly scans: TableScans;
  readonly firstCounts: FirstCounts;
}

const LEADER_EPOCH_MAX = 2 ** 31 - 1;

type Source = TopicPartition & { readonly topicId: string };

/** Lists tables first, so that they go first among records with equal timestamps. */
export const inputTopicsOf = ({
  tableTopics,
  sourceTopics,
  repartitionSourceTopics,
}: Subtopology): string[] => [
  ...new Set([...tableTopics, ...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)]),
];

/** Returns the task's inputs, positioned at the offsets that match its restored stores. */
export async function takeOver(
  context: Context,
  parts: TaskParts,
  writer: Writer,
  restorer: Restorer,
  { scans, firstCounts }: SharedChecks,
  signal: AbortSignal,
): Promise<Input[]> {
  const { cluster, settings } = context;
  const { subtopology, replicas } = parts;
  const retry = <T>(attempt: () => Promise<T>): Promise<T> =>
    cluster.retry(lookupDeadline(cluster), attempt, signal);
  const sources = await retry(() => sourcesOf(context, parts));
  const fetchOffsets = (requireStable: boolean) =>
    retry(() => fetchCommitted(cluster, settings.applicationId, sources, undefined, requireStable));

  const owners = [...(await fetchOffsets(false)).values()].map(
    ({ metadata }) => decodeMetadata(metadata)?.owner,
  );
  signal.throwIfAborted();
  await Promise.all(owners.map((owner) => (owner ? writer.fence(owner) : undefined)));

  // The order matters. Once the offsets are stable, no previous owner can commit any more, so changelog ends
  // that are read afterwards cover all the state that belongs to these offsets.
  const committed = await fetchOffsets(true);
  const commits = [...committed.values()].map(({ metadata }) => decodeMetadata(metadata));
  const restoring = replicas.map(async (replica, i) => {
    const endOffset = await restorer.follow(replica, signal);
    try {
      checkChangelog(settings, subtopology.stores[i], commits, endOffset, replica.gaps);
    } catch {
      // If this instance was paused between the two lookups, another owner may have written in the meantime.
      if (JSON.stringify([...(await fetchOffsets(true))]) !== JSON.stringify([...committed]))
        throw new KafkaError('FENCED_MEMBER_EPOCH', 'another instance has taken over the task');
      checkChangelog(
        settings,
        subtopology.stores[i],
        commits,
        await confirmedEndOf(context, replica),
        replica.gaps,
      );
      throw new RestartError(`a deposed leader returned an outdated end offset of ${partitionName(replica)}`);
    }
    signal.throwIfAborted();
    await restorer.reach(replica, endOffset);
  });
  const positioning = sources.map(async (source) => {
    const tables = subtopology.tables.filter(({ topic }) => topic === source.topic);
    const firstPartitions = await retry(() =>
      firstPartitionCountOf(context, subtopology, source.topic, firstCounts),
    );
    const skipsHistory = tables.length === 0 && source.partition < (firstPartitions ?? 0);
    const commit = committed.get(keyOf(source.topicId, source.partition));
    const input = new Input({ ...source, ...(await startOf(context, source, commit, tables, skipsHistory)) });
    input.wasCommitted = commit !== undefined;
    input.firstPartitions = firstPartitions;
    if (tables.length > 0) await watchTables(context, tables, input, scans, signal);
    return input;
  });
  const [inputs] = await Promise.all([Promise.all(positioning), Promise.all(restoring)]);
  return inputs;
}

/** Returns the partitions that a task reads. Merged topics may differ in their partition counts. */
async function sourcesOf({ cluster }: Context, { subtopology, partition }: TaskParts): Promise<Source[]> {
  const names = inputTopicsOf(subtopology);
  const topics = await Promise.all(names.map((name) => cluster.topic(name, lookupDeadline(cluster))));
  const sources = topics.flatMap(({ topicId, partitions }, i) =>
    partitions[partition] ? [{ topic: names[i], topicId, partition }] : [],
  );
  if (sources.length > 0) return sources;
  cluster.requestUpdate();
  throw new KafkaError(
    'UNKNOWN_TOPIC_OR_PARTITION',
    `partition ${partition} of ${names[0]} is not known yet`,
  );
}

async function startOf(
  context: Context,
  source: Source,
  committed: (OffsetAndEpoch & { readonly metadata: string | null }) | undefined,
  tables: readonly TableInput[],
  skipsHistory: boolean,
): Promise<OffsetAndEpoch> {
  const { admin, settings, telemetry } = context;
  const { topic, partition } = source;
  const [[start], [end]] = await Promise.all([
    admin.listOffsets([source], 'earliest'),
    admin.listOffsets([source], 'latest'),
  ]);
  if (!committed) return { offset: (skipsHistory ? end : start).offset, leaderEpoch: -1 };
  if (committed.offset > end.offset && committed.offset > (await confirmedEndOf(context, source)))
    throw new StreamsError(
      'STATE_LOST',
      `${partitionName(source)} ends at offset ${end.offset}, before the committed offset ${committed.offset}. ` +
        `Reset the group's offset, or ${resetAdvice(settings.applicationId)}`,
    );
  if (committed.offset >= start.offset) return committed;
  const hasRows = decodeMetadata(committed.metadata) && countOffsets(start.gaps, 0, committed.offset) > 0;
  if (settings.views && hasRows && countOffsets(start.gaps, committed.offset, start.offset) > 0) {
    const problem = `has missed the offsets ${committed.offset} to ${start.offset - 1} of ${partitionName(source)}, which were deleted before it read them`;
    for (const table of tables) reportLoss(context, table, problem, true);
  }
  telemetry.warn(
    { topic, partition, fromOffset: committed.offset, toOffset: start.offset },
    'Input records were deleted before they were processed; check the retention of the topic',
  );
  return { offset: start.offset, leaderEpoch: -1 };
}

/**
 * Returns a log end offset that can prove a loss of data. A deposed leader still serves ListOffsets, but it checks
 * with the controller before it responds about a leader epoch that it does not know.
 */
function confirmedEndOf({ cluster }: Context, { topic, partition }: TopicPartition): Promise<number> {
  const deadlineMs = lookupDeadline(cluster);
  return cluster.retry(deadlineMs, async () => {
    cluster.requestUpdate();
    const { partitions } = await cluster.topicWithPartition(topic, partition, deadlineMs);
    const leader = partitions[partition];
    if (leader?.leaderId === undefined) throw cluster.whyNoLeader(topic, partition);
    return (await fetchEpochEnd(cluster, topic, leader, LEADER_EPOCH_MAX)).offset;
  });
}
