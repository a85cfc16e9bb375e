/** Rejects a version of an application that would continue from state or offsets that do not fit it. */

import { Consumer } from '../../core/client/consumer/consumer.ts';
import type { TopicPartition } from '../../core/client/topic-partition.ts';
import { ChangeSignal } from '../../core/client/waiting.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { viewNameOf } from '../topology/graph.ts';
import type { Lineage, StoreSpec, Topology } from '../topology/types.ts';
import { type CommitMetadata, hashOf, withoutStores } from './commit-metadata.ts';
import { type Context, READER_OPTIONS } from './context.ts';
import { OverlapError, RestartError, resetAdvice, StreamsError } from './failures.ts';
import { inputTopicsOf } from './takeover.ts';

/** A committed offset of the application's group. */
export interface Committed extends TopicPartition {
  readonly offset: number;
  /** Undefined if something else committed the offset, such as `odradek groups`. */
  readonly metadata: CommitMetadata | undefined;
  /** The metadata as it was committed. */
  readonly text: string | null;
}

interface Problem {
  readonly lineage: Lineage;
  readonly isEmpty: boolean;
  readonly reason: string;
}

/** The time for which a killed instance can remain in its group, and the time between two lookups. */
const PREDECESSOR_MS = { wait: 10_000, lookup: 500 };

const entryOf = (store: string, { metadata }: Committed) =>
  metadata?.stores.find(({ name }) => name === hashOf(store));

/** Returns the stores that a commit lists under another definition. */
const redefinedIn = (commit: Committed, { subtopologies }: Topology): string[] =>
  subtopologies
    .flatMap(({ stores }) => stores)
    .filter(
      ({ name, id = name, signature }) =>
        ![undefined, hashOf(signature)].includes(entryOf(id, commit)?.signature),
    )
    .map(({ name }) => name);

/**
 * Each commit lists the stores that its input feeds, also those of other tasks. Earlier releases listed only the
 * task's own stores, so for their commits it must do that any task has listed the store.
 */
function problemOf(lineage: Lineage, topology: Topology, all: readonly Committed[]): Problem | undefined {
  if (lineage.isRefilled) return undefined;
  const { subtopologies } = topology;
  const name = hashOf(lineage.store);
  const entryIn = (commit: Committed) => entryOf(lineage.store, commit);
  const hasState = (store: string) => all.some((commit) => entryOf(store, commit)?.offset);
  const isEmpty = !hasState(lineage.store);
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
  if (
    lineage.joins.some(hasState) &&
    current.some((commit) => redefinedIn(commit, topology).includes(lineage.store))
  )
    return {
      lineage,
      isEmpty,
      reason: 'has a new definition, and would lack the rows that its tables already have',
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
export function checkLineages(
  {
    topology,
    settings,
    telemetry,
  }: Pick<Context, 'topology' | 'settings'> & { readonly telemetry: Pick<Context['telemetry'], 'warn'> },
  all: readonly Committed[],
): void {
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

const repartitionNameOf = ({ settings }: Context, topic: string): string =>
  topic.slice(settings.applicationId.length + 1, -'-repartition'.length);

/** True for a repartition topic that the topology no longer has, unless its records may be discarded. */
function isRemoved(context: Context, topic: string): boolean {
  const { settings, topology } = context;
  const name = repartitionNameOf(context, topic);
  return (
    topic === `${settings.applicationId}-${name}-repartition` &&
    !topology.subtopologies.flatMap(inputTopicsOf).includes(topic) &&
    !settings.acceptChanges.includes(name)
  );
}

/** Returns the entries of a commit for stores that have written the same output as this one, from another table. */
const rivalsOf = ({ name, signature, isOutput }: StoreSpec, { metadata }: Committed) =>
  (isOutput ? (metadata?.stores ?? []) : []).filter(
    (entry) => entry.signature === hashOf(signature) && entry.name !== hashOf(name),
  );

/** A view may change its tables, but two tasks must not write its store or its output at the same time. */
function movedViewOf({ subtopologies }: Topology, commit: Committed): string | undefined {
  for (const subtopology of subtopologies)
    for (const store of subtopology.stores) {
      const { name, id = name, refills } = store;
      const hasMoved = refills && entryOf(id, commit) && !inputTopicsOf(subtopology).includes(commit.topic);
      if (hasMoved || rivalsOf(store, commit).length > 0) return name;
    }
  return undefined;
}

/**
 * Removes the previous writers of each output from the commits. The commits of a topic that is no longer read stay as
 * they are, so after a rollback such a writer would trust its memory of rows that have since been replaced.
 */
export async function retireRivals(
  { admin, settings, topology }: Context,
  all: readonly Committed[],
): Promise<void> {
  const stores = topology.subtopologies.flatMap((subtopology) => subtopology.stores);
  const changed = all.flatMap((commit) => {
    const { topic, partition, offset, text } = commit;
    const rivals = stores.flatMap((store) => rivalsOf(store, commit));
    if (rivals.length === 0) return [];
    return { topic, partition, offset, metadata: withoutStores(text as string, rivals) };
  });
  if (changed.length === 0) return;
  try {
    await admin.alterOffsets(settings.applicationId, changed);
  } catch (cause) {
    if (!(cause instanceof KafkaError && cause.code === 'NON_EMPTY_GROUP')) throw cause;
    throw new RestartError('another table takes an output over, so all other instances must stop first', {
      cause,
    });
  }
}

/** Returns why the instance that made a commit must not process further records, if its topology differs so. */
function conflictOf(context: Context, commit: Committed): string | undefined {
  const { settings, topology } = context;
  const { topic, metadata } = commit;
  if (isRemoved(context, topic))
    return (
      `uses ${topic}, which this version does not read. Stop all instances once they have no lag. ` +
      `To discard its records, set acceptChanges: ["${repartitionNameOf(context, topic)}"]`
    );
  const isUnaccepted = (store: string) => !settings.acceptChanges.includes(store);
  const redefined = redefinedIn(commit, topology).at(0);
  if (redefined) return `writes the store "${redefined}" under another definition. Stop all instances first`;
  const moved = movedViewOf(topology, commit);
  if (moved) return `computes the store "${moved}" from other tables. Stop all instances first`;
  const unfed = topology.subtopologies
    .filter(({ sourceTopics }) => metadata?.feeds && sourceTopics.includes(topic))
    .flatMap(({ feeds }) => feeds)
    .find(
      ({ store, inputs, topics, isRefilled }) =>
        !isRefilled &&
        topics.has(topic) &&
        isUnaccepted(store) &&
        metadata?.feeds?.get(hashOf(store)) !== hashOf(inputs),
    );
  return (
    unfed &&
    `processes ${topic} without the store "${unfed.store}" as this version defines it. Stop all instances first, ` +
      `or start once with acceptChanges: ["${unfed.store}"]`
  );
}

/**
 * The other checks look at what is committed so far. During a rolling upgrade, the previous version goes on
 * processing after them.
 * @returns True if such an instance has left in the meantime, so that the offsets are outdated
 * @throws StreamsError if a running instance would then lose records or write unusable state
 */
export async function checkRunningInstances(
  context: Context,
  all: readonly Committed[],
  changesSemantics: boolean,
  signal: AbortSignal,
): Promise<boolean> {
  const { admin, cluster, settings } = context;
  const conflicts = new Map<string, string>();
  for (const commit of all) {
    const owner = commit.metadata?.owner;
    const conflict =
      owner &&
      (changesSemantics ? 'has other semantics. Stop all instances first' : conflictOf(context, commit));
    if (conflict) conflicts.set(owner, conflict);
  }
  if (conflicts.size === 0) return false;
  const { clock } = cluster.runtime;
  const deadlineMs = clock.monotonicMs() + PREDECESSOR_MS.wait;
  for (let hasWaited = false; ; hasWaited = true) {
    const [{ members }] = await admin.describeGroups([settings.applicationId]);
    const conflict = members.map(({ memberId }) => conflicts.get(memberId)).find(Boolean);
    if (!conflict) return hasWaited;
    if (clock.monotonicMs() >= deadlineMs)
      throw new OverlapError(`a running instance of another version ${conflict}`);
    await new ChangeSignal(cluster.runtime).next(clock.monotonicMs() + PREDECESSOR_MS.lookup, signal);
    signal.throwIfAborted();
  }
}

/** @throws StreamsError if a repartition topic that the topology no longer has holds unprocessed records */
export async function checkRemovedTopics(context: Context, all: readonly Committed[]): Promise<void> {
  const stores = context.topology.subtopologies.flatMap((subtopology) => subtopology.stores);
  // When views are turned on, a grouped table is aggregated again from its rows, which reflect these records.
  const isSuperseded = (topic: string) =>
    stores.some(({ id }) => id === viewNameOf(repartitionNameOf(context, topic)));
  const removed = all.filter(({ topic }) => isRemoved(context, topic) && !isSuperseded(topic));
  const topic = removed.length > 0 && (await firstUnprocessed(context, removed));
  if (!topic) return;
  throw new StreamsError(
    'INCOMPATIBLE_CHANGE',
    `the topology no longer reads ${topic}, which has records that are not processed yet. Run the previous version ` +
      `until it has no lag. To discard the records, delete the topic, or set acceptChanges: ["${repartitionNameOf(context, topic)}"]`,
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
