/**
 * Turns a former primary into the standby of the cluster that was promoted in its place. Its topics become read-only,
 * their diverged tails are saved and removed, and only those that cannot continue are deleted to be copied again. The
 * former primary stores the result of each step, so the command can be repeated after any failure.
 */

import { inRequests } from '../../backups/runner/restore/target.ts';
import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, levelMessage } from '../../core/protocol/feature-levels.ts';
import { DeleteTopics } from '../../core/protocol/messages/delete-topics.ts';
import { DescribeTopicOrigins, type TopicLineage } from '../../core/protocol/messages/topic-origins.ts';
import { continuedEnd } from '../../core/protocol/recovery/lineage.ts';
import { isHolding } from '../metadata/sections/standbys.ts';
import { selectsName } from '../metadata/standby-selection.ts';
import { MIRROR_STATE, type MirroredTopic, type MirrorsDescription } from '../protocol/messages/mirror.ts';
import {
  DIVERGED_PREFIX,
  REVERSING,
  type ReversedTopic,
  ReverseMirror,
  type RewindableLog,
} from '../protocol/messages/rewind.ts';
import { DescribeStandbys } from '../protocol/messages/standby.ts';
import { Diverged } from './batches.ts';
import { checkRecord } from './copied-range.ts';
import {
  divergedTopicOf,
  type SavedRecords,
  type SaveOptions,
  saveTails,
  type Tail,
} from './diverged-records.ts';
import { describeMirrors } from './mirror.ts';
import {
  MirrorError,
  type PartitionName,
  type RemoteCluster,
  type RemoteTopic,
  succeeded,
} from './remote-cluster.ts';
import { describeRewind, rewindTopics } from './rewind.ts';

export interface ReverseOptions extends SaveOptions {
  /** The promoted cluster. */
  readonly source: RemoteCluster;
  /** The former primary. */
  readonly target: RemoteCluster;
  readonly name: string;
}

interface ReversalOfTopic {
  readonly name: string;
  readonly outcome: 'continued' | 'copied again' | 'deleted';
  /** The offsets from which the mirror continues, or none. */
  readonly offsets: readonly number[];
  /** Why the topic cannot continue, or null. */
  readonly cause: string | null;
}

export interface Reversal {
  readonly topics: readonly ReversalOfTopic[];
  readonly saved: SavedRecords;
  readonly warnings: readonly string[];
}

/** One partition on both sides. */
export interface PartitionFacts {
  /** The two logs were equal below this offset when the source was promoted. */
  readonly sharedOffset: number;
  readonly own: RewindableLog;
  readonly source: RewindableLog;
  /** The time since that promotion. */
  readonly promotedMsAgo: number;
  /** True if no replica of the former primary can have compacted beyond the standby's last cut. */
  readonly isHeld: boolean;
}

interface Plan {
  readonly topic: ReversedTopic;
  readonly tails: Tail[];
  readonly offsets: number[];
  cause: string | undefined;
}

const CONCURRENCY = 32;
/** The most topics in a DescribeStandbys request. */
const NAMES_MAX = 1000;
const NO_LINEAGE: TopicLineage = { restoredMs: 0, origins: [] };

/** Returns why a log that is rewound and then continued would differ from its source, if it would. Pure. */
export function whyNotContinued({
  sharedOffset,
  own,
  source,
  promotedMsAgo,
  isHeld,
}: PartitionFacts): string | undefined {
  if (own.startOffset > Math.min(sharedOffset, Math.max(source.startOffset, source.retainedOffset)))
    return 'this cluster has deleted records that the new primary keeps';
  // A removed record may have replaced the only other one of its key.
  const mayBeCompacted = own.deleteRetentionMs >= 0 && !isHeld;
  if (own.compactedOffset > sharedOffset || (own.endOffset > sharedOffset && mayBeCompacted))
    return 'this cluster may have compacted it beyond the cut';
  if (source.compactedOffset > sharedOffset && promotedMsAgo >= source.deleteRetentionMs)
    return 'the new primary may have removed tombstones since its promotion';
  return undefined;
}

/** @throws MirrorError */
export async function reverse(options: ReverseOptions): Promise<Reversal> {
  const { source, target, name, isDryRun } = options;
  await Promise.all([source, target].map((cluster) => cluster.retry(() => cluster.refresh())));
  const promoted = await describeMirrors(source, name);
  checkPromoted(options, promoted);
  const hold = await holdOf(options);
  const held = new Map(hold?.topics.map(({ topicId, partitions }) => [topicId, partitions]));
  const topics = await topicsOf(options, promoted, hold?.topics ?? []);
  for (const some of isDryRun ? [] : inRequests(topics, sizeOf))
    await target.retry(() =>
      target.sendAny(ReverseMirror, {
        mirror: name,
        source: source.address,
        sourceClusterId: source.clusterId,
        topics: some,
      }),
    );
  // Until the topics became read-only, they may have gained partitions.
  const copies = new Map((await describeMirrors(target, name)).topics.map((copy) => [copy.topicId, copy]));
  await target.retry(() => target.refresh());
  const warnings = new Set<string>();
  const plans = topics.map((topic): Plan => ({ topic, tails: [], offsets: [], cause: undefined }));
  const partitions = plans.flatMap((plan) => {
    const { name: topic, topicId } = plan.topic;
    const length = copies.get(topicId)?.partitions ?? target.topics.get(topic)?.partitions.length ?? 0;
    return Array.from({ length }, (_, partition) => ({ plan, at: { topic, topicId, partition } }));
  });
  await forEachConcurrently(partitions, CONCURRENCY, async ({ plan, at }) => {
    const { lineage, sourceTopicId } = plan.topic;
    const continued = continuedEnd(lineage.origins, at.topicId, at.partition);
    const isHeld = hold?.isValid === true && held.has(at.topicId);
    const sharedOffset =
      continued ?? held.get(at.topicId)?.find(({ partition }) => partition === at.partition)?.endOffset ?? 0;
    const own = await describeRewind(target, at, sharedOffset);
    plan.tails[at.partition] = {
      at,
      fromOffset: Math.max(sharedOffset, own.startOffset),
      endOffset: own.endOffset,
    };
    plan.offsets[at.partition] = Math.min(own.rewindOffset, own.endOffset);
    const { resumeOffsets = [] } = lineage.origins.findLast(({ topicId }) => topicId === at.topicId) ?? {};
    // A partition that was added after the promotion starts beyond all gaps.
    const resumeOffset = resumeOffsets[at.partition] ?? Math.max(0, ...resumeOffsets);
    if (own.endOffset > Math.max(resumeOffset, sharedOffset) && continued !== undefined)
      warnings.add(
        `both clusters may have issued the same offsets in ${at.topic}, because this one was written far beyond the cut`,
      );
    const promotedMsAgo = promoted.nowMs - lineage.restoredMs;
    const cause = await causeOf(options, at, sourceTopicId, { sharedOffset, own, promotedMsAgo, isHeld });
    plan.cause ??= cause;
  });
  const cutMs = hold && hold.timeMs > 0 ? hold.timeMs : (promoted.mirrors[0]?.renewedMs ?? 0);
  const tails = plans.flatMap(({ tails }) => tails);
  const saved = await saveTails(target, divergedTopicOf(name, cutMs), tails, options);
  if (!isDryRun) {
    await deleteTopics(
      target,
      plans.filter(({ cause }) => cause),
    );
    await rewindTopics(
      target,
      plans.flatMap(({ topic, offsets, cause }) => (cause ? [] : { ...topic, offsets })),
    );
    // The hold stays until the reversed mirror starts, which learns from it what this cluster had handed over.
  }
  return {
    topics: plans.map(({ topic: { name }, offsets, cause }) =>
      cause
        ? { name, outcome: source.topics.has(name) ? 'copied again' : 'deleted', offsets: [], cause }
        : { name, outcome: 'continued', offsets, cause: null },
    ),
    saved,
    warnings: [...warnings].sort(),
  };
}

const sizeOf = ({ lineage }: ReversedTopic) =>
  1 + lineage.origins.flatMap(({ endOffsets }) => endOffsets).length;

function checkPromoted(
  { source, target, name }: ReverseOptions,
  { mirrors: [mirror], topics }: MirrorsDescription,
): void {
  if (mirror?.sourceClusterId !== target.clusterId)
    throw new MirrorError(
      `${source.address} has no mirror "${name}" of ${target.address}; --from must name the promoted cluster, and --bootstrap the former primary`,
    );
  const copy = topics.find(({ state }) => state !== MIRROR_STATE.promoted);
  if (copy)
    throw new MirrorError(
      `${copy.name} is still a read-only copy at ${source.address}; promote all topics there first, or swap --from and --bootstrap`,
    );
}

/** Returns the last cut that the standby has reported to the former primary. */
async function holdOf({ source, target, name }: ReverseOptions) {
  const names = [...target.topics.keys()].map((name) => ({ name }));
  const holds = [];
  for (let at = 0; at === 0 || at < names.length; at += NAMES_MAX) {
    const { standbys, nowMs } = await target
      .retry(() => target.sendAny(DescribeStandbys, { topics: names.slice(at, at + NAMES_MAX) }))
      .catch((cause: unknown) => {
        if (!(cause instanceof KafkaError && cause.code === 'UNSUPPORTED_VERSION')) throw cause;
        throw new MirrorError(levelMessage(FEATURE_LEVEL.standbys, 'a reversal requires'), { cause });
      });
    const hold = standbys.find((each) => each.name === name && each.targetClusterId === source.clusterId);
    if (hold) holds.push({ ...hold, isValid: isHolding(hold, nowMs) });
  }
  const last = holds.at(-1);
  return last && { ...last, topics: holds.flatMap(({ topics }) => topics) };
}

/** Returns the topics of the former primary that the link covers, and that are not continued yet. */
async function topicsOf(
  { source, target, name }: ReverseOptions,
  promoted: MirrorsDescription,
  held: readonly { readonly name: string }[],
): Promise<ReversedTopic[]> {
  const { topics: stored } = await describeMirrors(target, null);
  const copies = new Map(
    stored.flatMap((each) => (each.state === MIRROR_STATE.promoted ? [] : [[each.topicId, each] as const])),
  );
  const copied = new Set([...promoted.topics, ...held].map((each) => each.name));
  const patterns = promoted.mirrors[0]?.topicPatterns ?? { include: [], exclude: [] };
  const isReversing = (copy: MirroredTopic) => copy.mirror === name && copy.problem === REVERSING;
  const topics: ReversedTopic[] = [];
  await forEachConcurrently([...target.topics.values()], CONCURRENCY, async (topic) => {
    const copy = copies.get(topic.topicId);
    if (copy) {
      const { topicId, sourceTopicId, lineage } = copy;
      if (isReversing(copy)) topics.push({ name: copy.name, topicId, sourceTopicId, lineage, restoredMs: 0 });
    } else if (!topic.isInternal && !topic.name.startsWith(DIVERGED_PREFIX))
      if (copied.has(topic.name) || selectsName(patterns, topic.name))
        topics.push(await paired(source, target, topic));
  });
  return topics.sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Pairs a topic with the one of the same name in the promoted cluster, if that continues it. */
async function paired(
  source: RemoteCluster,
  target: RemoteCluster,
  topic: RemoteTopic,
): Promise<ReversedTopic> {
  const lineageIn = (cluster: RemoteCluster, { name, topicId }: RemoteTopic) =>
    cluster.retry(() => cluster.sendAny(DescribeTopicOrigins, { topic: name, topicId }));
  // A topic keeps its id across promotions, so only their times tell its histories apart.
  const continues = ({ origins }: TopicLineage, topicId: string, { restoredMs }: TopicLineage) =>
    origins.findLast((origin) => origin.topicId === topicId)?.restoredMs === restoredMs;
  const own = await lineageIn(target, topic);
  const { name, topicId } = topic;
  const unpaired = {
    name,
    topicId,
    restoredMs: own.restoredMs,
    sourceTopicId: ZERO_UUID,
    lineage: NO_LINEAGE,
  };
  const original = source.topics.get(name);
  if (!original) return unpaired;
  const lineage = await lineageIn(source, original);
  if (continues(own, original.topicId, lineage))
    throw new MirrorError(
      `${name} was promoted later at ${target.address} than at ${source.address}; swap --from and --bootstrap`,
    );
  return continues(lineage, topicId, own)
    ? { ...unpaired, sourceTopicId: original.topicId, lineage }
    : unpaired;
}

async function causeOf(
  { source, target }: ReverseOptions,
  at: PartitionName,
  sourceTopicId: string,
  facts: Omit<PartitionFacts, 'source'>,
): Promise<string | undefined> {
  const original = source.topics.get(at.topic);
  if (!original) return 'the new primary has no such topic';
  if (original.topicId !== sourceTopicId) return 'the new primary has another topic of this name';
  if (!original.partitions[at.partition]) return 'it has more partitions than on the new primary';
  const from = { ...at, topicId: sourceTopicId };
  const cause = whyNotContinued({ ...facts, source: await describeRewind(source, from, facts.sharedOffset) });
  if (cause) return cause;
  const lastOffset = Math.min(facts.sharedOffset, facts.own.endOffset) - 1;
  try {
    // A cluster that lost unsynced records in its crash may have reused offsets below the cut.
    await source.retry(() =>
      target.retry(() => checkRecord({ cluster: source, at: from }, { cluster: target, at }, lastOffset)),
    );
    return undefined;
  } catch (error) {
    if (!(error instanceof Diverged)) throw error;
    return `the clusters have different records at offset ${lastOffset} of partition ${at.partition}`;
  }
}

async function deleteTopics(target: RemoteCluster, plans: readonly Plan[]): Promise<void> {
  for (const some of inRequests(plans, ({ tails }) => tails.length))
    await target.retry(async () => {
      const topics = some.map(({ topic: { topicId } }) => ({ name: null, topicId }));
      const { responses } = await target.sendAny(DeleteTopics, { topics, timeoutMs: 10_000 });
      for (const each of responses) if (each.errorCode !== ERROR_CODE.UNKNOWN_TOPIC_ID) succeeded(each);
    });
}
