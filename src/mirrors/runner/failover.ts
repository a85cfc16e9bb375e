/**
 * Promotes a standby at the cut that it holds. It fences the mirror, saves and removes the records beyond the cut, ends
 * the open transactions as the cut says, skips the offsets that the lost primary may have issued, and then opens the
 * topics. The target stores the result of each step, so the command can be repeated after any failure.
 */

import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import { continuedEnd } from '../../core/protocol/recovery/lineage.ts';
import { resumeOffsetAfter } from '../../core/protocol/recovery/offset-gaps.ts';
import { MIRROR_STATE, type MirroredTopic, PromoteMirror } from '../protocol/messages/mirror.ts';
import { type RewindableLog, SkipOffsets } from '../protocol/messages/rewind.ts';
import {
  chosenTopics,
  notCopiedBy,
  type PromotedTopic,
  type Promotion,
  pairsOf,
  type TopicChoice,
} from './choice.ts';
import { divergedTopicOf, type SaveOptions, saveTails } from './diverged-records.ts';
import { describeMirrors } from './mirror.ts';
import { sendToCopy } from './partition-copy.ts';
import { MirrorError, type PartitionName, type RemoteCluster } from './remote-cluster.ts';
import { describeRewind, describeRewinds, rewindTopics } from './rewind.ts';
import { describeHeldCut, type HeldCut, isCommittedIn, positionIn, sealStandby } from './standby/held-cut.ts';
import { SCHEMAS_TOPIC } from './topics.ts';

/** One partition on its way to the cut. */
interface Step {
  readonly at: PartitionName;
  readonly log: RewindableLog;
  readonly position: ReturnType<typeof positionIn>;
  /** The records below this offset are kept. */
  readonly keptOffset: number;
  resumeOffset: number;
  aborted: readonly number[];
}

interface Plan {
  readonly topic: MirroredTopic;
  readonly steps: Step[];
  readonly warnings: Set<string>;
}

const CONCURRENCY = 32;
const REPLICATION_TIMEOUT_MS = 10_000;
const NO_CUT: HeldCut = {
  isSealed: false,
  isWhole: false,
  metadataIndex: -1,
  timeMs: -1,
  syncedMs: -1,
  topics: [],
  itemKeys: [],
};

/** True for a standby, and for a former primary from its reversal on, even if the mirror has not run yet. */
export async function isStandby(target: RemoteCluster, name: string): Promise<boolean> {
  if (await describeHeldCut(target, name)) return true;
  // Only a reversal makes a topic the copy of its own successor.
  return (await describeMirrors(target, name)).topics.some(
    ({ state, lineage, topicId }) =>
      state !== MIRROR_STATE.promoted && continuedEnd(lineage.origins, topicId, 0) !== undefined,
  );
}

/**
 * With `isFinal`, the source is frozen at the cut and has issued no further offsets, so none are skipped.
 * @throws MirrorError
 */
export async function promoteStandby(
  options: TopicChoice & SaveOptions,
  { isFinal = false } = {},
): Promise<Promotion> {
  const { target, name, isDryRun } = options;
  const choose = async () =>
    (await chosenTopics({ ...options, source: undefined })).topics.filter(
      ({ state }) => state !== MIRROR_STATE.promoted,
    );
  // A mistyped pattern must not leave the standby sealed.
  if ((await choose()).length === 0) return { topics: [], notCopied: [] };
  const held = await describeHeldCut(target, name);
  if (!held && (isFinal || !(await isStandby(target, name))))
    throw new MirrorError(`the mirror ${name} is no standby`);
  const cut = held && !isDryRun ? await sealStandby(target, name) : (held ?? NO_CUT);
  const chosen = (await choose()).map(({ name, topicId }) => ({ name, topicId, endOffsets: null }));
  if (!isDryRun) await target.retry(() => target.sendAny(PromoteMirror, { topics: chosen }));
  const { topics, mirrors, nowMs } = await describeMirrors(target, name);
  const ids = new Set(chosen.map(({ topicId }) => topicId));
  const plans = await plansOf(
    target,
    cut,
    topics.filter(({ topicId }) => ids.has(topicId)),
    nowMs,
  );
  const steps = plans.flatMap(({ steps }) => steps);
  const pending = plans.filter(({ topic }) => topic.endOffsets.length === 0);
  const isAtRest = ({ log, keptOffset, position }: Step) =>
    log.endOffset === keptOffset && position.stableOffset === position.endOffset;
  const skips = !isFinal || pending.length < plans.length || !(isDryRun || steps.every(isAtRest));
  const tails = (skips ? pending : []).flatMap(({ steps }) =>
    steps.map(({ at, keptOffset, log }) => ({ at, fromOffset: keptOffset, endOffset: log.endOffset })),
  );
  const saved = await saveTails(target, divergedTopicOf(name, Math.max(0, cut.timeMs)), tails, options);
  if (!skips) for (const step of steps) step.resumeOffset = step.keptOffset;
  if (!isDryRun) {
    if (skips) {
      await rewindTopics(
        target,
        pending.map(({ topic, steps }) => ({ ...topic, offsets: steps.map((each) => each.keptOffset) })),
      );
      await forEachConcurrently(steps, CONCURRENCY, (step) => close(target, step));
    }
    await open(target, plans, skips);
  }
  return {
    topics: plans.map((plan) => promotedOf(plan, cut)),
    notCopied: notCopiedBy(mirrors[0]),
    warnings: cut.isWhole ? [] : [notWhole(cut)],
    failover: {
      cutMs: cut.timeMs,
      saved,
      resumeOffsets: Object.fromEntries(
        plans.map(({ topic, steps }) => [topic.name, steps.map((each) => each.resumeOffset)]),
      ),
      partitionsInTransactions: steps.filter(({ position }) => position.stableOffset < position.endOffset)
        .length,
    },
  };
}

const notWhole = ({ timeMs }: HeldCut): string =>
  timeMs < 0
    ? 'the standby has not completed its first cut, so its topics end wherever their copies do, and may disagree'
    : 'the cut is incomplete, because a copy was deleted or a large change of the metadata was in progress';

async function plansOf(
  target: RemoteCluster,
  cut: HeldCut,
  topics: readonly MirroredTopic[],
  nowMs: number,
): Promise<Plan[]> {
  const held = new Set(cut.topics.map(({ topicId }) => topicId));
  const plans = new Map(
    topics.map((topic): [string, Plan] => [topic.topicId, { topic, steps: [], warnings: new Set() }]),
  );
  const partitions = pairsOf(topics).map(({ topic, to: at }) => ({
    topic,
    at,
    position: positionIn(cut, at.topicId, at.partition),
  }));
  const logs = await describeRewinds(
    target,
    partitions.map(({ at, position }) => ({ ...at, offset: position.endOffset })),
  );
  for (const [index, { topic, at, position }] of partitions.entries()) {
    const { steps, warnings } = plans.get(topic.topicId) as Plan;
    const log = logs[index] as RewindableLog;
    const isNewer = cut.isWhole && topic.createdMs >= cut.syncedMs;
    const obstacle =
      (!held.has(topic.topicId) && !isNewer && 'it is in no cut') ||
      (log.compactedOffset > position.endOffset && 'it was compacted beyond the cut') ||
      (log.rewindOffset < position.endOffset && 'tiered storage holds records beyond the cut');
    const isRewound = topic.endOffsets.length > 0;
    if (obstacle && cut.timeMs >= 0 && !isRewound && log.endOffset > position.endOffset)
      warnings.add(`it keeps all copied records, because ${obstacle}`);
    // A later schema harms no reader, and producers that outlive the primary may already use its id.
    const wanted = obstacle || topic.name === SCHEMAS_TOPIC ? log.endOffset : position.endOffset;
    const keptOffset =
      topic.endOffsets[at.partition] ?? Math.min(Math.max(wanted, log.startOffset), log.endOffset);
    const lostMs = nowMs - (cut.syncedMs < 0 ? topic.createdMs : cut.syncedMs);
    // Before its first cut, a copy may lag by any number of offsets.
    const resumeOffset = resumeOffsetAfter(keptOffset, cut.timeMs < 0 ? Number.POSITIVE_INFINITY : lostMs);
    steps[at.partition] = { at, log, position, keptOffset, resumeOffset, aborted: [] };
  }
  return [...plans.values()];
}

/** Ends the transactions of a rewound partition, and skips its offsets. */
async function close(target: RemoteCluster, step: Step): Promise<void> {
  const { at, position, resumeOffset } = step;
  // The leader has applied the rewind once it has responded to this.
  await describeRewind(target, at, step.keptOffset);
  // The response to SkipOffsets can be lost, so the transactions are listed first.
  const { openTransactions } = await target.retry(() => sendToCopy(target, at));
  // In a log that continues beyond the cut, the producer's open transaction can be a later one.
  const committed = openTransactions.filter(
    ({ producerId, firstOffset }) => firstOffset < position.endOffset && isCommittedIn(position, producerId),
  );
  step.aborted = openTransactions
    .filter((each) => !committed.includes(each))
    .map(({ firstOffset }) => firstOffset);
  const { endOffset } = await target.retry(() =>
    target.send(target.leaderOf(at).leaderId, SkipOffsets, {
      ...at,
      timeoutMs: REPLICATION_TIMEOUT_MS,
      committedProducerIds: committed.map(({ producerId }) => producerId),
      resumeOffset,
    }),
  );
  step.resumeOffset = endOffset;
}

/** Makes all topics writable in one step. */
async function open(target: RemoteCluster, plans: readonly Plan[], hasSkipped: boolean): Promise<void> {
  const topics = plans.map(({ topic: { name, topicId }, steps }) => ({
    name,
    topicId,
    endOffsets: steps.map(({ keptOffset }) => keptOffset),
    resumeOffsets: hasSkipped ? steps.map(({ resumeOffset }) => resumeOffset) : [],
  }));
  await target.retry(() => target.sendAny(PromoteMirror, { topics }));
  // Clients do not retry the rejection of a leader that has not learned of the promotion yet.
  await describeRewinds(
    target,
    plans.flatMap(({ steps }) => steps.map(({ at, keptOffset }) => ({ ...at, offset: keptOffset }))),
  );
}

function promotedOf({ topic, steps, warnings }: Plan, cut: HeldCut): PromotedTopic {
  return {
    name: topic.name,
    endOffsets: steps.map(({ keptOffset }) => keptOffset),
    abortedTransactions: steps.flatMap(({ aborted }, partition) =>
      aborted.map((firstOffset) => ({ partition, firstOffset })),
    ),
    syncedMs: cut.syncedMs,
    missingRecords: topic.lagRecords,
    warnings: [...topic.warnings, ...warnings],
  };
}
