/**
 * Erases by the deadline the copies that queues, sources and streams applications leave in topics without compaction.
 * It needs no client and stores nothing: every replica derives what to erase from committed state.
 */

import { isHeld } from '../../core/cluster/metadata/frozen-changes.ts';
import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import type { LeaderClient } from '../../core/cluster/metadata/leader-client.ts';
import { type TopicConfig, topicConfigOf } from '../../core/cluster/metadata/topic-config.ts';
import { asError } from '../../core/platform/as-error.ts';
import { type Erasure, graceMsOf, type OverdueErasure } from '../../core/platform/erasure.ts';
import type { Platform, Timer } from '../../core/platform/ports.ts';
import { expiryTimeMs, isTimeAgreed } from '../../core/platform/time/agreed-time.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { appOfTopic } from '../../core/protocol/topics/internal-topics.ts';
import type { NodeService } from '../../core/server/node-service.ts';
import type { ErasureRequest } from '../../core/storage/log/compaction/unwanted-records.ts';
import type { LogDirectory } from '../../core/storage/log/log-directory.ts';
import type { PartitionLog } from '../../core/storage/log/partition-log.ts';
import { AgedOffsets } from '../../core/storage/log/retention/aged-offsets.ts';
import type { ReplicaManager } from '../../core/storage/replication/replica-manager.ts';
import { RpcError } from '../../core/transport/rpc/rpc-error.ts';
import { neededByHeldCut } from '../../mirrors/metadata/sections/standby-cuts.ts';
import { neededByStandbys } from '../../mirrors/metadata/sections/standbys.ts';
import { DIVERGED_PREFIX } from '../../mirrors/protocol/messages/rewind.ts';
import { groupsByTopic } from '../share/retention.ts';
import {
  finishedJobs,
  hasUnknownList,
  isKeptForOthers,
  isSourceLetters,
  type Removal,
  rejectedRows,
  removedLetters,
  withAborted,
} from './removals.ts';

const CHECKS_PER_RUN = 2;

const REASONS = {
  level: `erasing single jobs requires feature level ${FEATURE_LEVEL.erasedBatches}; complete the upgrade`,
  layout: 'single jobs cannot be erased in a tiered or compacted topic; finish or purge the older ones too',
  standby: 'the standby has no recent cut; start its mirror, or run "odradek mirror retire"',
  unreadable:
    'the partition or its list of removed dead letters cannot be read; check that both have a leader',
  cleaner:
    'removed jobs have not been erased yet; check for a running backup, an open transaction or a full disk',
  retention: 'queue.finished.retention.ms keeps removed jobs too; lower it to a sixth of erasureDeadlineMs',
  group: 'another group has not processed finished records; let it catch up, or delete it',
  list: 'the list of removed dead letters is not recognized; set segment.bytes=16777216 on the topic that ends in .removed',
  newer:
    'dead letters that are newer than the last purge count as removed, as after an unclean leader election; export them, because the next purge or redrive erases them',
  diverged: 'no deletion reaches the records that a failover has saved; export them, and delete the topic',
};

interface Options extends Pick<Platform, 'clock' | 'timers' | 'logger' | 'crash'> {
  readonly erasure: Erasure;
  readonly replicas: Pick<ReplicaManager, 'partition'>;
  readonly logs: Pick<LogDirectory, 'all'>;
  readonly leaders: LeaderClient;
  image(): MetadataImage;
}

type DueRemoval = Removal & ErasureRequest;

/** One erasure in one log. The next begins `batchMs` after it, which bounds how often a segment is rewritten. */
interface Pass {
  readonly startedMs: number;
  /** True for the first pass since the node started. Its obstacle may be much older. */
  readonly isFirst: boolean;
  hasOldRecords?: boolean;
  removal?: DueRemoval | undefined;
  /** Why the pass is incomplete. */
  obstacle: string | undefined;
  /** Why the log keeps deleted data even after the pass. */
  remainder?: string | undefined;
}

export class CopyEraser implements NodeService {
  readonly #options: Options;
  readonly #aged: AgedOffsets;
  readonly #passes = new WeakMap<PartitionLog, Pass>();
  #overdue: readonly OverdueErasure[] = [];
  #readers: { readonly of?: MetadataImage['shareStates']; readonly byTopic?: Map<string, string[]> } = {};
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: Options) {
    this.#options = options;
    this.#aged = new AgedOffsets(options.clock);
    options.erasure.watch((nowWallMs) => [...this.#overdue, ...this.#staleStandbys(nowWallMs)]);
  }

  start(): void {
    const { timers, erasure, crash } = this.#options;
    if (this.#isClosed) return;
    this.#timer = timers.set(CHECKS_PER_RUN * erasure.checkMs, () => {
      this.#run().then(
        () => this.start(),
        (error: unknown) => crash(asError(error)),
      );
    });
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer) this.#options.timers.clear(this.#timer);
  }

  async #run(): Promise<void> {
    const { logs, image, logger, clock } = this.#options;
    // A pass that found nothing old enough would be complete, and the next one begins only after `batchMs`.
    if (!isTimeAgreed(clock)) return;
    const overdue: OverdueErasure[] = [];
    for (const log of [...logs.all()]) {
      const topic = image().topics.get(log.topicId);
      if (this.#isClosed) return;
      if (!topic) continue;
      const pass = this.#passOf(log);
      try {
        if (pass.obstacle) pass.obstacle = await this.#advance(pass, log, topic);
      } catch (error) {
        if (!(error instanceof KafkaError || error instanceof RpcError)) throw error;
        pass.obstacle = REASONS.unreadable;
        logger.debug({ name: log.name, reason: error.message }, 'Postponed the erasure of single records');
      }
      const reason = pass.obstacle && (await this.#isLate(pass, log)) ? pass.obstacle : pass.remainder;
      if (reason) overdue.push({ what: `partition ${topic.name}-${log.partition}`, reason });
    }
    this.#overdue = overdue;
  }

  async #isLate(pass: Pass, log: PartitionLog): Promise<boolean> {
    const { clock, erasure } = this.#options;
    const ageMs = clock.monotonicMs() - pass.startedMs;
    if (ageMs > erasure.deadlineMs / 2) return true;
    const isLasting = pass.obstacle === REASONS.layout || pass.obstacle === REASONS.level;
    if (!pass.isFirst || (!isLasting && ageMs <= graceMsOf(erasure))) return false;
    try {
      pass.hasOldRecords ||= (await this.#endOfLate(log)) > log.logStartOffset;
      return pass.hasOldRecords;
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      return true;
    }
  }

  #passOf(log: PartitionLog): Pass {
    const { clock, erasure } = this.#options;
    const [last, nowMs] = [this.#passes.get(log), clock.monotonicMs()];
    if (last && (last.obstacle || nowMs - last.startedMs < erasure.batchMs)) return last;
    const pass = { startedMs: nowMs, isFirst: !last, obstacle: REASONS.cleaner };
    this.#passes.set(log, pass);
    return pass;
  }

  /** Returns the obstacle, unless the pass is complete. */
  async #advance(pass: Pass, log: PartitionLog, topic: TopicImage): Promise<string | undefined> {
    const { unwanted } = log.cleaner;
    unwanted.request = undefined;
    if (log.logStartOffset === log.logEndOffset) return undefined;
    if (!pass.removal?.isCurrent()) {
      const unpurged = topic.name.endsWith('-repartition')
        ? await this.#purgeProcessed(log, topic)
        : undefined;
      pass.remainder = unpurged ?? (await this.#remainderOf(log, topic));
      pass.removal = await this.#dueRemoval(log, topic);
      if (pass.removal?.hasNewer) pass.remainder ??= REASONS.newer;
    }
    const { removal } = pass;
    if (!removal) return undefined;
    const { tiering, isCompacted } = topic.config;
    const fromOffset = Math.max(removal.fromOffset, log.logStartOffset);
    if (fromOffset >= removal.endOffset || removal.records.versionIn(fromOffset, removal.endOffset) === 0)
      return undefined;
    if (tiering || isCompacted) return REASONS.layout;
    if (unwanted.segmentsOf(removal).length === 0) return undefined;
    const image = this.#options.image();
    if (image.featureLevel < FEATURE_LEVEL.erasedBatches) return REASONS.level;
    if (!removal.isFinal(image)) return REASONS.standby;
    unwanted.request = removal;
    return REASONS.cleaner;
  }

  async #dueRemoval(log: PartitionLog, topic: TopicImage): Promise<DueRemoval | undefined> {
    const { image, erasure } = this.#options;
    const { generation } = log.cleaner.unwanted;
    const stableOffset = Math.min(log.lastStableOffset, neededByHeldCut(image(), topic.id, log.partition));
    const removal = await this.#removalOf(log, topic);
    if (!removal) return undefined;
    // The log start passes most younger records without a rewrite, and a restore to a point in time needs them.
    const ageMs = Math.max(erasure.upperLayerMs, finishedRetentionOf(image(), topic));
    return {
      ...removal,
      endOffset: Math.min(removal.endOffset, stableOffset, await this.#endOfOlder(log, ageMs)),
      // After a truncation, the offsets may name other records. A promotion or a reversal can undo removals.
      isCurrent: () =>
        log.cleaner.unwanted.generation === generation &&
        image().topics.get(topic.id)?.isMirrored === topic.isMirrored,
    };
  }

  async #removalOf(log: PartitionLog, topic: TopicImage): Promise<Removal | undefined> {
    const { image, leaders } = this.#options;
    const { standbyCuts, mirrorTopics } = image();
    const cut = standbyCuts.get(mirrorTopics.get(topic.id)?.mirror ?? '');
    // Only in a cut does the state of a queue match the copies of its records.
    if (topic.isMirrored && !(cut?.isWhole && cut.topics.has(topic.id))) return undefined;
    const { queueGroup, holdsDeadLetters } = ownConfigOf(topic);
    if (holdsDeadLetters) return await withAborted(log, await removedLetters(image(), leaders, topic, log));
    if (queueGroup === undefined) return isSourceLetters(image(), topic) ? rejectedRows(log) : undefined;
    return await withAborted(log, finishedJobs(image, log, this.#groupsOf(topic, queueGroup)));
  }

  #groupsOf({ id }: TopicImage, queueGroup: string): string[] {
    const { image } = this.#options;
    const { shareStates } = image();
    if (this.#readers.of !== shareStates)
      this.#readers = { of: shareStates, byTopic: groupsByTopic(image()) };
    return [...new Set(this.#readers.byTopic?.get(id)).add(queueGroup)];
  }

  /** A streams application purges its repartition topics itself, but not its last records before it stops. Returns the remainder. */
  async #purgeProcessed(
    log: PartitionLog,
    { id, name, isMirrored, config }: TopicImage,
  ): Promise<string | undefined> {
    const { replicas, clock } = this.#options;
    const image = this.#options.image();
    if (isMirrored || config.isCompacted || isHeld(image, id) || !replicas.partition(id, log.partition)?.led)
      return undefined;
    const declaresIt = (groupId: string) =>
      image.groups
        .get(groupId)
        ?.topology?.subtopologies.some((each) =>
          each.repartitionSourceTopics.some((own) => own.name === name),
        ) ?? false;
    const commitOf = (groupId: string) =>
      image.groups.get(groupId)?.offsets.get(id)?.get(log.partition)?.offset;
    const processed = commitOf(appOfTopic(name, declaresIt) ?? '');
    if (processed === undefined || processed > log.highWatermark) return undefined;
    // Any reader may declare the topic and commit in it, so no single group decides.
    let needed = processed;
    for (const [groupId, { offsets }] of image.groups)
      if (offsets.has(id) || declaresIt(groupId)) needed = Math.min(needed, commitOf(groupId) ?? 0);
    const offset = Math.min(needed, neededByStandbys(image, log, expiryTimeMs(clock)));
    if (offset > log.logStartOffset) await log.advanceLogStartOffset(offset);
    const keptFrom = Math.max(needed, log.logStartOffset);
    return keptFrom < processed && keptFrom < (await this.#endOfLate(log)) ? REASONS.group : undefined;
  }

  /** These records stay, because an operator has asked for them, or may have no other copy of them. */
  async #remainderOf(log: PartitionLog, topic: TopicImage): Promise<string | undefined> {
    const { image, erasure } = this.#options;
    if (finishedRetentionOf(image(), topic) > erasure.deadlineMs / 2) return REASONS.retention;
    const { queueGroup, holdsDeadLetters } = ownConfigOf(topic);
    if (holdsDeadLetters && hasUnknownList(image(), topic)) return REASONS.list;
    if (queueGroup !== undefined) {
      const groups = this.#groupsOf(topic, queueGroup);
      if (groups.length > 1 && isKeptForOthers(image(), log, queueGroup, groups, await this.#endOfLate(log)))
        return REASONS.group;
    }
    if (!topic.name.startsWith(DIVERGED_PREFIX)) return undefined;
    return (await this.#endOfOlder(log, erasure.deadlineMs)) > log.logStartOffset
      ? REASONS.diverged
      : undefined;
  }

  /** Returns the end of the records that are old enough to have waited for their erasure for half of the deadline. */
  #endOfLate(log: PartitionLog): Promise<number> {
    const { upperLayerMs, deadlineMs } = this.#options.erasure;
    return this.#endOfOlder(log, upperLayerMs + deadlineMs / 2);
  }

  async #endOfOlder(log: PartitionLog, ageMs: number): Promise<number> {
    const { logEndOffset } = log;
    const sinceMs = Math.max(0, expiryTimeMs(this.#options.clock) - ageMs);
    const found = await log.offsetForTimestamp(sinceMs);
    return found ? this.#aged.endOfOlder(log, sinceMs, found) : logEndOffset;
  }

  /** Both clusters report a standby that deletions do not reach. */
  *#staleStandbys(nowWallMs: number): Generator<OverdueErasure> {
    const { image, erasure } = this.#options;
    for (const [name, { timeMs }] of [...image().standbys, ...image().standbyCuts])
      if (timeMs >= 0 && nowWallMs - timeMs > erasure.deadlineMs / 2)
        yield { what: `standby ${name}`, reason: REASONS.standby };
  }
}

/** A mirror suspends the configs that mark a queue. */
const ownConfigOf = ({ isMirrored, config, configs }: TopicImage): TopicConfig =>
  isMirrored && configs.has('queue.group') ? topicConfigOf(configs) : config;

function finishedRetentionOf(image: MetadataImage, topic: TopicImage): number {
  const { queueGroup, finishedRetentionMs } = ownConfigOf(topic);
  if (queueGroup === undefined) return 0;
  return finishedRetentionMs ?? image.topicByName(queueGroup)?.config.finishedRetentionMs ?? 0;
}
