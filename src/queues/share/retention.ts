/**
 * Deletes the finished jobs and the expired dead letters of the queue partitions that this node leads. It reads only
 * committed metadata, so it never deletes a job whose acknowledgement a failover could undo.
 */

import { BACKUP_MARGIN_MS, nextBackupStartMs } from '../../backups/metadata/sections/backups.ts';
import { isHeld } from '../../core/cluster/metadata/frozen-changes.ts';
import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { inStableOrder } from '../../core/cluster/metadata/in-order.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { ErasureSchedule } from '../../core/platform/erasure.ts';
import type { Platform, Timer } from '../../core/platform/ports.ts';
import { expiryTimeMs } from '../../core/platform/time/agreed-time.ts';
import type { LogDirectory } from '../../core/storage/log/log-directory.ts';
import type { PartitionLog } from '../../core/storage/log/partition-log.ts';
import { AgedOffsets } from '../../core/storage/log/retention/aged-offsets.ts';
import type { ReplicaManager } from '../../core/storage/replication/replica-manager.ts';
import { neededByStandbys } from '../../mirrors/metadata/sections/standbys.ts';
import { awaitsAdoption, isQueue } from '../metadata/queue-topics.ts';
import { sharePartitionOf } from '../metadata/sections/share-state.ts';
import { postponeOnError, RetentionWarnings, type SharedLog } from './retention-warnings.ts';

/** A deletion costs several syncs, however little it frees. A thousand at once would stall the producers for seconds. */
const SMALL_LOGS_PER_CHECK = 32;
const SMALL_LOG_BYTES = 2 ** 20;
/** A larger partition keeps no finished jobs for the next backup, unless its topic asks for it. */
const KEPT_FOR_BACKUP_BYTES_MAX = 2 ** 30;

interface ShareRetentionOptions extends Pick<Platform, 'clock' | 'timers' | 'logger' | 'crash'> {
  readonly meter: Platform['meter'];
  readonly replicas: Pick<ReplicaManager, 'partition'>;
  readonly logs: Pick<LogDirectory, 'all'>;
  readonly intervalMs: number;
  readonly erasure: ErasureSchedule | undefined;
  image(): MetadataImage;
}

export class ShareRetention {
  readonly #options: ShareRetentionOptions;
  readonly #warnings: RetentionWarnings;
  readonly #aged: AgedOffsets;
  /** The small logs whose finished jobs wait for a later check. */
  #deferred: PartitionLog[] = [];
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(options: ShareRetentionOptions) {
    this.#options = options;
    this.#warnings = new RetentionWarnings(options);
    this.#aged = new AgedOffsets(options.clock);
  }

  /** Checks the logs periodically. The interval starts when the previous check has finished. */
  start(): void {
    const { timers, intervalMs, crash } = this.#options;
    if (this.#isStopped) return;
    this.#timer = timers.set(intervalMs, () => {
      this.#check().then(
        () => this.start(),
        (error: unknown) => crash(asError(error)),
      );
    });
  }

  /** Stops the checks. */
  stop(): void {
    this.#isStopped = true;
    this.#warnings.stop();
    if (this.#timer) this.#options.timers.clear(this.#timer);
  }

  async #check(): Promise<void> {
    const { logger, crash } = this.#options;
    const keptOffsets = await this.#keptOffsets();
    // Nothing is awaited from here until the deletions have started, so `image` is current for all of them.
    const image = this.#options.image();
    const sharedLogs = this.#sharedLogs(image);
    const deletions = new Map<PartitionLog, number>();
    for (const shared of sharedLogs) {
      const offset = this.#deletableOffset(image, shared, keptOffsets.get(shared.log));
      if (offset > shared.log.logStartOffset) deletions.set(shared.log, offset);
    }
    this.#deferSmallLogs(deletions);
    // Deletions that start together share one checkpoint write.
    await Promise.all(
      [...deletions].map(([log, offset]) => postponeOnError(logger, log, log.advanceLogStartOffset(offset))),
    );
    // The assessment may wait for tiered storage, which must not delay the next deletions.
    this.#warnings.assess(sharedLogs).catch((error: unknown) => crash(asError(error)));
  }

  /** Lists the led logs that a share group reads or that hold dead letters. */
  #sharedLogs(image: MetadataImage): SharedLog[] {
    const { replicas, logs } = this.#options;
    const readers = groupsByTopic(image);
    return [...logs.all()].flatMap((log) => {
      const topic = image.topics.get(log.topicId);
      if (!topic || !replicas.partition(log.topicId, log.partition)?.led) return [];
      const groups = new Set(readers.get(topic.id));
      if (topic.config.queueGroup !== undefined) groups.add(topic.config.queueGroup);
      else if (isQueue(image, topic.name)) {
        groups.add(topic.name);
        this.#warnings.warnUnadopted(log, topic);
      } else if (awaitsAdoption(image, topic.name)) {
        // Its records may be jobs. An operator silences the alert for an unrelated topic by setting its retention.
        if (!topic.configs.has('retention.ms')) groups.add(topic.name);
        this.#warnings.warnUnread(log, topic);
      }
      return groups.size === 0 && !topic.config.holdsDeadLetters ? [] : [{ log, topic, groups: [...groups] }];
    });
  }

  /**
   * Returns the offset below which no group, backup, standby or retention period needs the log's records, or -1.
   * @param keptOffset The log's entry in `#keptOffsets`, which is missing if its search failed
   */
  #deletableOffset(
    image: MetadataImage,
    { log, topic, groups }: SharedLog,
    keptOffset: number | undefined,
  ): number {
    const holdsJobs = topic.config.queueGroup !== undefined;
    if (!holdsJobs && !expiresDeadLetters(topic)) return -1;
    let offset = holdsJobs ? finishedOffset(image, log, groups) : log.lastStableOffset;
    if (this.#keptSinceMs(image, log) !== undefined) offset = Math.min(offset, keptOffset ?? -1);
    // On a full disk, freeing space matters more than backups and standbys.
    if (log.overridesHolds) return offset;
    if (isHeld(image, log.topicId)) return -1;
    return Math.min(offset, neededByStandbys(image, log, expiryTimeMs(this.#options.clock)));
  }

  /** Removes all but `SMALL_LOGS_PER_CHECK` small logs from `deletions`, and gives them priority in the next check. */
  #deferSmallLogs(deletions: Map<PartitionLog, number>): void {
    // A set keeps the first position of a log, so those that were deferred before come first.
    const small = [...new Set([...this.#deferred, ...deletions.keys()])].filter(
      (log) => deletions.has(log) && log.hasRoom && log.sizeBytes < SMALL_LOG_BYTES,
    );
    this.#deferred = small.slice(SMALL_LOGS_PER_CHECK);
    for (const log of this.#deferred) deletions.delete(log);
  }

  /** Finds the first offset that is kept, in each led log that keeps finished jobs. */
  async #keptOffsets(): Promise<Map<PartitionLog, number>> {
    const { replicas, logs, logger, image } = this.#options;
    const offsets = new Map<PartitionLog, number>();
    for (const log of [...logs.all()]) {
      if (log.logStartOffset === log.logEndOffset) continue;
      const sinceMs = this.#keptSinceMs(image(), log);
      if (sinceMs === undefined || !replicas.partition(log.topicId, log.partition)?.led) continue;
      const { logEndOffset } = log;
      const search = log.offsetForTimestamp(Math.max(0, sinceMs));
      await postponeOnError(
        logger,
        log,
        search.then(
          (found) => void offsets.set(log, found ? this.#aged.endOfOlder(log, sinceMs, found) : logEndOffset),
        ),
      );
    }
    return offsets;
  }

  /** Returns the timestamp from which a log keeps finished jobs or dead letters, or undefined if it keeps none. */
  #keptSinceMs(image: MetadataImage, log: PartitionLog): number | undefined {
    const topic = image.topics.get(log.topicId);
    if (!topic) return undefined;
    const { config } = topic;
    const nowMs = expiryTimeMs(this.#options.clock);
    if (config.queueGroup === undefined)
      return expiresDeadLetters(topic) ? nowMs - config.retentionMs : undefined;
    // The topic of a priority is created on first use, possibly after the operator has configured the queue.
    const retentionMs =
      config.finishedRetentionMs ?? image.topicByName(config.queueGroup)?.config.finishedRetentionMs;
    if (retentionMs !== undefined) return retentionMs > 0 ? nowMs - retentionMs : undefined;
    // Without a configured period, finished jobs stay for the next backup, within the erasure deadline.
    if (log.overridesHolds || log.sizeBytes >= KEPT_FOR_BACKUP_BYTES_MAX) return undefined;
    const backupMs = nextBackupStartMs(image, nowMs);
    const keptMsMax = this.#options.erasure?.upperLayerMs ?? Number.POSITIVE_INFINITY;
    return backupMs === undefined ? undefined : Math.max(backupMs - BACKUP_MARGIN_MS, nowMs - keptMsMax);
  }
}

/**
 * True if this class, and not the log's own retention, expires a topic's dead letters. The log deletes only whole
 * segments, so a trickle of dead letters would keep the oldest ones for a further `segment.ms`. Tiered topics are
 * excluded, because every search by time and every new start offset would be a remote operation.
 */
const expiresDeadLetters = ({ config }: TopicImage): boolean =>
  config.holdsDeadLetters === true && config.retentionMs >= 0 && !config.tiering && !config.isCompacted;

/** Returns the share groups that have state in each topic, by topic id. */
export function groupsByTopic({ shareStates }: MetadataImage): Map<string, string[]> {
  const byTopic = new Map<string, string[]>();
  for (const [groupId, topics] of inStableOrder(shareStates)) {
    for (const topicId of topics.keys()) {
      const groups = byTopic.get(topicId) ?? [];
      groups.push(groupId);
      byTopic.set(topicId, groups);
    }
  }
  return byTopic;
}

/** Returns the offset below which all of the groups have finished every record, or -1 if one has not started. */
export function finishedOffset(image: MetadataImage, log: PartitionLog, groups: readonly string[]): number {
  let offset = log.lastStableOffset;
  for (const group of groups) {
    const state = sharePartitionOf(image, group, log.topicId, log.partition);
    if (state === undefined) return -1;
    offset = Math.min(offset, state.startOffset);
    // After an unclean leader election, new jobs can reuse offsets that were finished under an earlier leader.
    if (state.leaderEpoch >= 0 && state.leaderEpoch < log.latestEpoch)
      offset = Math.min(offset, log.endOffsetForEpoch(state.leaderEpoch).endOffset);
  }
  return offset;
}
