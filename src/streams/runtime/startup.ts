/** The checks before an instance joins its group, so that a faulty deployment does not disturb running instances. */

import { topicName } from '../../core/client/admin/topics.ts';
import { fetchCommitted } from '../../core/client/consumer/offset-resolver.ts';
import { EDITION } from '../../core/platform/editions.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { Topology as WireTopology } from '../../core/protocol/messages/streams-group-heartbeat.ts';
import { DEAD_LETTER_BYTES_MAX } from '../../core/protocol/topics/dead-letter-headers.ts';
import type { InternalTopic, Subtopology } from '../topology/types.ts';
import {
  type Committed,
  checkLineages,
  checkRemovedTopics,
  checkRunningInstances,
  retireRivals,
} from './changes.ts';
import { checkSignature, decodeMetadata, hashOf } from './commit-metadata.ts';
import { type Context, lookupDeadline } from './context.ts';
import { checkEdition, reportViewsDefault } from './edition-change.ts';
import { StreamsError } from './failures.ts';
import { checkOption } from './options.ts';
import { adoptSemantics, checkWindowTopics, decideSemantics } from './semantics.ts';
import { checkRetention, createTableTopic } from './table-outputs.ts';

/** A topic that was just created takes a moment to reach all brokers. */
const TOPIC_WAIT_MS = 5_000;

/** Keeps the topology of an application that has run without some waiting topics, until it is reset. */
export async function omitNewWaitingTopics(context: Context, signal: AbortSignal): Promise<void> {
  const { admin, cluster, topology } = context;
  const committed = await cluster.retry(
    lookupDeadline(cluster),
    () => fetchCommitted(cluster, topology.applicationId, null, undefined, false),
    signal,
  );
  if (committed.size === 0) return;
  const commits = [...committed.values()].map(({ metadata }) => decodeMetadata(metadata));
  // Internal topics are created before the first commit, so this order of lookups misses none.
  const existing = new Set((await admin.listTopics()).map(({ name }) => name));
  const added = topology.waitingTopics.filter(
    (topic) => !existing.has(topic) && !commits.some((commit) => commit?.sent.has(hashOf(topic))),
  );
  if (added.length > 0 && !signal.aborted) context.topology = topology.without(added);
}

export async function checkStartup(context: Context, signal: AbortSignal): Promise<void> {
  const { cluster, settings, topology } = context;
  const { subtopologies, globalTables, applicationId } = topology;
  const sources = subtopologies.flatMap(({ sourceTopics }) => sourceTopics);
  if (typeof settings.onError === 'object') {
    const { deadLetterTopic } = settings.onError;
    checkOption(
      !sources.includes(deadLetterTopic),
      'deadLetterTopic must not be an input, or a failed record would circulate forever',
    );
    await createDeadLetterTopic(context, deadLetterTopic);
  }
  if (settings.edition)
    await Promise.all(topology.tableOutputs.map((topic) => createTableTopic(context, topic)));
  const topics = [
    ...sources,
    ...subtopologies.flatMap(({ sinkTopics }) => sinkTopics),
    ...globalTables.map(({ topic }) => topic),
  ];
  const [counts, committed] = await Promise.all([
    Promise.all(topics.map(async (name) => [name, await partitionCountOf(context, name)] as const)),
    cluster.retry(lookupDeadline(cluster), () =>
      fetchCommitted(cluster, applicationId, null, undefined, false),
    ),
    topology.prepare(),
  ]);
  const commits = [...committed.values()].map(({ metadata }) => decodeMetadata(metadata));
  for (const subtopology of subtopologies) {
    checkCopartitioning(subtopology, new Map(counts));
    for (const store of subtopology.stores) checkSignature(applicationId, store, commits);
  }
  const offsets: Committed[] = [];
  for (const [key, { offset, metadata }] of committed) {
    const [topicId, partition] = key.split(':');
    const topic = await cluster.retry(lookupDeadline(cluster), () => topicName(cluster, topicId));
    if (topic !== undefined)
      offsets.push({
        topic,
        partition: Number(partition),
        offset,
        metadata: decodeMetadata(metadata),
        text: metadata,
      });
  }
  checkEdition(context, offsets);
  checkLineages(context, offsets);
  const decision = await decideSemantics(context, offsets);
  if (await checkRunningInstances(context, offsets, decision.isChange, signal))
    return checkStartup(context, signal);
  await checkRemovedTopics(context, offsets);
  if (decision.isChange) await checkWindowTopics(context, decision.semantics);
  await Promise.all(topology.tableOutputs.map((topic) => checkRetention(context, topic)));
  reportViewsDefault(context, offsets);
  await adoptSemantics(context, decision);
  await retireRivals(context, offsets);
  if (topology.racingJoins.length > 0 && context.semantics === 2)
    context.telemetry.warn(
      { joins: topology.racingJoins },
      'The stream of these joins cannot wait for a table that depends on it, so a replay can give other results. ' +
        `Reset the application and start it with edition ${EDITION} (docs/reference/editions.md), or call repartition() on the stream before the join`,
    );
  if (topology.unordered.length > 0)
    context.telemetry.warn(
      { operators: topology.unordered },
      'These operators depend on the order in which records arrive from several partitions, so a replay can give ' +
        'other results. Call ordered() after the keyBy, merge or join that combines the partitions',
    );
}

async function partitionCountOf({ cluster }: Context, name: string): Promise<number> {
  cluster.useTopic(name);
  try {
    return (await cluster.topic(name, cluster.runtime.clock.monotonicMs() + TOPIC_WAIT_MS)).partitions.length;
  } catch (cause) {
    if (!(cause instanceof KafkaError && cause.code === 'UNKNOWN_TOPIC_OR_PARTITION')) throw cause;
    throw new StreamsError(
      'MISSING_TOPIC',
      `the topic ${name} does not exist; create it with "odradek topics create ${name}"`,
      { cause },
    );
  }
}

async function createDeadLetterTopic(context: Context, name: string): Promise<void> {
  try {
    await context.admin.createTopic({
      name,
      configs: { 'cleanup.policy': 'delete', 'max.message.bytes': DEAD_LETTER_BYTES_MAX },
      ifNotExists: true,
      allowsOffline: true,
    });
  } catch (error) {
    // A principal that may not create topics can still use an existing one.
    if (!(error instanceof KafkaError && error.code.endsWith('AUTHORIZATION_FAILED'))) throw error;
  }
  await partitionCountOf(context, name);
}

export function checkCopartitioning(
  { copartitionGroups, repartitionSourceTopics }: Subtopology,
  counts: ReadonlyMap<string, number>,
): void {
  const countOf = (topic: string) =>
    counts.get(topic) ?? repartitionSourceTopics.find(({ name }) => name === topic)?.partitions;
  for (const group of copartitionGroups) {
    const fixed = group.filter(countOf);
    if (new Set(fixed.map(countOf)).size <= 1) continue;
    throw new StreamsError(
      'INCORRECT_PARTITIONS',
      `topics that are joined or aggregated together need equal partition counts, but ${fixed.map((topic) => `${topic} has ${countOf(topic)}`).join(' and ')}. ` +
        'Call repartition() on one of the streams, or use a global table',
    );
  }
}

/** Describes the topology to the group coordinator, which creates the internal topics. */
export function wireTopologyOf({ topology, settings }: Context): WireTopology {
  const wireTopic = ({ name, partitions = 0, configs }: InternalTopic) => ({
    name,
    partitions,
    replicationFactor: 0,
    topicConfigs: Object.entries(configs).map(([key, value]) => ({ key, value })),
  });
  const indexes = (names: readonly string[], group: readonly string[]) =>
    names.flatMap((name, i) => (group.includes(name) ? [i] : []));
  return {
    epoch: settings.version,
    subtopologies: topology.subtopologies.map((each) => ({
      subtopologyId: each.id,
      sourceTopics: [...each.sourceTopics],
      sourceTopicRegex: [],
      stateChangelogTopics: each.stores.map(({ changelog }) => wireTopic(changelog)),
      repartitionSinkTopics: [...each.repartitionSinkTopics],
      repartitionSourceTopics: each.repartitionSourceTopics.map(wireTopic),
      copartitionGroups: each.copartitionGroups.map((group) => ({
        sourceTopics: indexes(each.sourceTopics, group),
        sourceTopicRegex: [],
        repartitionSourceTopics: indexes(
          each.repartitionSourceTopics.map(({ name }) => name),
          group,
        ),
      })),
    })),
  };
}
