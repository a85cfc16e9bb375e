/** Rejects a version of an application that would continue from state or offsets that do not fit it. */

import { Consumer } from '../../client/consumer/consumer.ts';
import type { TopicPartition } from '../../client/topic-partition.ts';
import type { Lineage, Topology } from '../topology/types.ts';
import { type CommitMetadata, hashOf } from './commit-metadata.ts';
import { type Context, READER_OPTIONS } from './context.ts';
import { resetAdvice, StreamsError } from './failures.ts';
import { inputTopicsOf } from './takeover.ts';

/** A committed offset of the application's group. */
export interface Committed extends TopicPartition {
  readonly offset: number;
  /** Undefined if something else committed the offset, such as `odradek groups`. */
  readonly metadata: CommitMetadata | undefined;
}

interface Problem {
  readonly lineage: Lineage;
  readonly isEmpty: boolean;
  readonly reason: string;
}

/**
 * Each commit lists the stores that its input feeds, also those of other tasks. Earlier releases listed only the
 * task's own stores, so for their commits it must do that any task has listed the store.
 */
function problemOf(
  lineage: Lineage,
  { subtopologies }: Topology,
  all: readonly Committed[],
): Problem | undefined {
  const name = hashOf(lineage.store);
  const entryIn = ({ metadata }: Committed) => metadata?.stores.find((entry) => entry.name === name);
  const isEmpty = !all.some((commit) => entryIn(commit)?.offset);
  const inputs = subtopologies.flatMap(inputTopicsOf);
  const current = all.filter(({ topic }) => inputs.includes(topic));
  const sources = subtopologies
    .flatMap(({ sourceTopics }) => sourceTopics)
    .filter((topic) => lineage.topics.has(topic));
  const consumed = current.filter(({ topic, offset }) => offset > 0 && sources.includes(topic));
  const isListed = current.some(entryIn);
  const missed = consumed.find(({ metadata }) => metadata && !(metadata.feeds?.has(name) ?? isListed));
  if (missed)
    return {
      lineage,
      isEmpty,
      reason: `would lack the records of ${missed.topic} that are already processed`,
    };
  if (isEmpty && consumed.length === 0) return undefined;
  const hash = hashOf(lineage.inputs);
  const isRewired = current.some(({ metadata }) => (metadata?.feeds?.get(name) ?? hash) !== hash);
  const unread = sources.filter((source) => !current.some(({ topic }) => topic === source));
  const isOfEarlierRelease = current.some((commit) => entryIn(commit) && !commit.metadata?.feeds);
  if (!isEmpty && unread.length > 0 && (isRewired || isOfEarlierRelease || unread.length === sources.length))
    return {
      lineage,
      isEmpty,
      reason: `has state, but the application has no offsets for ${unread.join(' and ')}, so records could be counted twice`,
    };
  return isRewired ? { lineage, isEmpty, reason: 'was built from other inputs than it has now' } : undefined;
}

/** @throws StreamsError unless each store fits the offsets, or the application accepts that it does not */
export function checkLineages({ topology, settings, telemetry }: Context, all: readonly Committed[]): void {
  const lineages = new Set(topology.subtopologies.flatMap(({ feeds }) => feeds));
  const problems = [...lineages].flatMap((lineage) => problemOf(lineage, topology, all) ?? []);
  const startsEmpty = (store: string) =>
    problems.some(({ lineage, isEmpty }) => isEmpty && lineage.store === store);
  const remedy = `Undo the change, deploy it under a new applicationId, or ${resetAdvice(settings.applicationId)}`;
  const corrupt = problems.find(
    ({ lineage: { store, subtracts } }) => subtracts.length > 0 && ![store, ...subtracts].every(startsEmpty),
  );
  if (corrupt)
    throw new StreamsError(
      'INCOMPATIBLE_CHANGE',
      `the store "${corrupt.lineage.store}" ${corrupt.reason}. It groups a table, so it would subtract rows that it never added. ${remedy}`,
    );
  const names = problems.map(({ lineage }) => lineage.store);
  const rejected = problems.filter(({ lineage }) => !settings.acceptChanges.includes(lineage.store));
  if (rejected.length > 0)
    throw new StreamsError(
      'INCOMPATIBLE_CHANGE',
      `${rejected.map(({ lineage, reason }) => `the store "${lineage.store}" ${reason}`).join('; ')}. ${remedy}. ` +
        `To continue from the committed offsets regardless, start once with acceptChanges: ${JSON.stringify(names)}`,
    );
  if (problems.length > 0)
    telemetry.warn(
      { stores: names },
      'These stores do not reflect all earlier input, which acceptChanges permits. Remove the option after this deployment',
    );
  const moved = all.filter(({ metadata }) => !metadata);
  const kept = [...lineages].filter(({ topics }) => moved.some(({ topic }) => topics.has(topic)));
  if (kept.length > 0)
    telemetry.warn(
      { stores: kept.map(({ store }) => store) },
      'Offsets were set outside the application. Its stores keep any state that they have, so records that are read ' +
        'again are counted twice. To rebuild the stores, stop all instances and run "odradek streams reset"',
    );
}

/** @throws StreamsError if a repartition topic that the topology no longer has holds unprocessed records */
export async function checkRemovedTopics(context: Context, all: readonly Committed[]): Promise<void> {
  const { settings, topology } = context;
  const { applicationId, acceptChanges } = settings;
  const read = topology.subtopologies.flatMap(inputTopicsOf);
  const nameOf = (topic: string) => topic.slice(applicationId.length + 1, -'-repartition'.length);
  const removed = all.filter(
    ({ topic }) =>
      topic === `${applicationId}-${nameOf(topic)}-repartition` &&
      !read.includes(topic) &&
      !acceptChanges.includes(nameOf(topic)),
  );
  const topic = removed.length > 0 && (await firstUnprocessed(context, removed));
  if (!topic) return;
  throw new StreamsError(
    'INCOMPATIBLE_CHANGE',
    `the topology no longer reads ${topic}, which has records that are not processed yet. Run the previous version ` +
      `until it has no lag. To discard the records, delete the topic, or set acceptChanges: ["${nameOf(topic)}"]`,
  );
}

async function firstUnprocessed(
  { cluster }: Context,
  positions: readonly Committed[],
): Promise<string | undefined> {
  const consumer = new Consumer(cluster, { ...READER_OPTIONS, autoOffsetReset: 'earliest' });
  try {
    await consumer.assign(positions.map(({ topic, partition }) => ({ topic, partition })));
    for (const { topic, partition, offset } of positions) consumer.seek({ topic, partition, offset });
    // A watermark has neither a key nor a value.
    for await (const { topic, key, value } of consumer.untilEnd()) if (key ?? value) return topic;
    return undefined;
  } finally {
    await consumer.close();
  }
}
