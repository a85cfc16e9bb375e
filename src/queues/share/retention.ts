/**
 * Compares the progress of share groups with the logs that this node leads. It deletes the finished jobs of
 * queues and their expired dead letters, and warns before retention deletes unfinished records. It reads only committed metadata, so it never
 * deletes a job whose acknowledgement a failover could undo.
 */

import type { MetadataImage, TopicImage } from '../../cluster/metadata/image.ts';
import { inStableOrder } from '../../cluster/metadata/in-order.ts';
import { isQueue } from '../../cluster/metadata/queue-topics.ts';
import {
  BACKUP_MARGIN_MS,
  isHeldForBackup,
  nextBackupStartMs,
} from '../../cluster/metadata/sections/backups.ts';
import { sharePartitionOf } from '../../cluster/metadata/sections/share-state.ts';
import { neededByStandbys } from '../../cluster/metadata/sections/standbys.ts';
import { gapsIn } from '../../cluster/metadata/sections/topic-origins.ts';
import { lagOf } from '../../cluster/metadata/share-ranges.ts';
import { asError } from '../../platform/as-error.ts';
import type { ErasureSchedule } from '../../platform/erasure.ts';
import type { Platform, Timer } from '../../platform/ports.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { LogDirectory } from '../../storage/log/log-directory.ts';
import type { PartitionLog } from '../../storage/log/partition-log.ts';
import { countRecords } from '../../storage/log/reading/record-count.ts';
import type { ReplicaManager } from '../../storage/replication/replica-manager.ts';
import { MOVE_METRICS } from './move-metrics.ts';

/** The fraction of a topic's retention after which its unfinished records are reported. */
const WARNING_FRACTION = 0.5;
const WARNING_INTERVAL_MS = 600_000;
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

/** A group's unfinished records in one topic that retention will delete soon. */
interface Risk {
  readonly group: string;
  readonly topic: string;
  readonly records: number;
  warnAtMs: number;
}

/** A partition that this node leads, with the share groups that read it. */
interface SharedLog {
  readonly log: PartitionLog;
  readonly topic: TopicImage;
  readonly groups: readonly string[];
}

export class ShareRetention {
  readonly #options: ShareRetentionOptions;
  #risks = new Map<string, Risk>();
  /** The small logs whose finished jobs wait for a later check. */
  #deferred: PartitionLog[] = [];
  readonly #unadopted = new WeakSet<PartitionLog>();
  #timer: Timer | undefined;
  #isStopped = false;
  #isAssessing = false;

  constructor(options: ShareRetentionOptions) {
    this.#options = options;
    options.meter?.onScrape((sample) => {
      for (const { group, topic, records } of this.#risks.values())
        sample(MOVE_METRICS.nearRetention, records, group, topic);
    });
  }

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

  stop(): void {
    this.#isStopped = true;
    if (this.#timer) this.#options.timers.clear(this.#timer);
  }

  async #check(): Promise<void> {
    const { replicas, logs, crash } = this.#options;
    const keptFrom = await this.#keptOffsets();
    const image = this.#options.image();
    const readers = groupsByTopic(image);
    const led = [...logs.all()].flatMap((log) => {
      const topic = image.topics.get(log.topicId);
      if (!topic || !replicas.partition(log.topicId, log.partition)?.led) return [];
      const groups = new Set(readers.get(topic.id));
      if (topic.config.queueGroup !== undefined) groups.add(topic.config.queueGroup);
      else if (isQueue(image, topic.name)) {
        groups.add(topic.name);
        this.#warnUnadopted(log, topic);
      }
      return groups.size === 0 && !topic.config.holdsDeadLetters ? [] : [{ log, topic, groups: [...groups] }];
    });
    const deletions = new Map<PartitionLog, number>();
    for (const { log, topic, groups } of led) {
      const isJobs = topic.config.queueGroup !== undefined;
      if (!(isJobs || expiresDeadLetters(topic)) || (log.hasRoom && isHeldForBackup(image, log.topicId)))
        continue;
      const kept = this.#keptSinceMs(image, log) === undefined ? log.logEndOffset : (keptFrom.get(log) ?? -1);
      const copied = log.hasRoom ? neededByStandbys(image, log, this.#options.clock.wallMs()) : kept;
      const offset = Math.min(
        kept,
        copied,
        isJobs ? finishedOffset(image, log, groups) : log.lastStableOffset,
      );
      if (offset > log.logStartOffset) deletions.set(log, offset);
    }
    // A set keeps the first position of a log, so those that were deferred before come first.
    const small = [...new Set([...this.#deferred, ...deletions.keys()])].filter(
      (log) => deletions.has(log) && log.hasRoom && log.sizeBytes < SMALL_LOG_BYTES,
    );
    this.#deferred = small.slice(SMALL_LOGS_PER_CHECK);
    for (const log of this.#deferred) deletions.delete(log);
    // All deletions start now, while `image` is current. They also share one checkpoint write that way.
    await Promise.all(
      [...deletions].map(([log, offset]) => this.#attempt(log, log.advanceLogStartOffset(offset))),
    );
    // The assessment may wait for tiered storage, which must not delay the next deletions.
    if (!this.#isAssessing) this.#assess(led).catch((error: unknown) => crash(asError(error)));
  }

  #warnUnadopted(log: PartitionLog, { name, config }: TopicImage): void {
    const { retentionMs, retentionBytes } = config;
    if ((retentionMs < 0 && retentionBytes < 0) || this.#unadopted.has(log)) return;
    this.#unadopted.add(log);
    this.#options.logger.warn(
      {
        topic: name,
        partition: log.partition,
        retentionMs,
        retentionBytes,
        logStartOffset: log.logStartOffset,
      },
      'The topic of a queue was not created as one, so its retention deletes unfinished jobs; if it holds only jobs, run "odradek queues adopt"',
    );
  }

  /** Returns the timestamp from which a log keeps finished jobs or dead letters, or undefined if it keeps none. */
  #keptSinceMs(image: MetadataImage, log: PartitionLog): number | undefined {
    const topic = image.topics.get(log.topicId);
    if (!topic) return undefined;
    const { config } = topic;
    const nowMs = this.#options.clock.wallMs();
    if (config.queueGroup === undefined)
      return expiresDeadLetters(topic) ? nowMs - config.retentionMs : undefined;
    // The topic of a priority is created on first use, possibly after the operator has configured the queue.
    const retentionMs =
      config.finishedRetentionMs ?? image.topicByName(config.queueGroup)?.config.finishedRetentionMs;
    if (retentionMs !== undefined) return retentionMs > 0 ? nowMs - retentionMs : undefined;
    if (!log.hasRoom || log.sizeBytes >= KEPT_FOR_BACKUP_BYTES_MAX) return undefined;
    const backupMs = nextBackupStartMs(image, nowMs);
    const keptMsMax = this.#options.erasure?.upperLayerMs ?? Number.POSITIVE_INFINITY;
    return backupMs === undefined ? undefined : Math.max(backupMs - BACKUP_MARGIN_MS, nowMs - keptMsMax);
  }

  /** Finds the first offset that is kept, in each led log that keeps finished jobs. */
  async #keptOffsets(): Promise<Map<PartitionLog, number>> {
    const { replicas, logs, image } = this.#options;
    const offsets = new Map<PartitionLog, number>();
    for (const log of [...logs.all()]) {
      if (log.logStartOffset === log.logEndOffset) continue;
      const sinceMs = this.#keptSinceMs(image(), log);
      if (sinceMs === undefined || !replicas.partition(log.topicId, log.partition)?.led) continue;
      const { logEndOffset } = log;
      const search = log.offsetForTimestamp(Math.max(0, sinceMs));
      await this.#attempt(
        log,
        search.then((found) => void offsets.set(log, found?.offset ?? logEndOffset)),
      );
    }
    return offsets;
  }

  async #assess(led: readonly SharedLog[]): Promise<void> {
    this.#isAssessing = true;
    const risks = new Map<string, Risk>();
    for (const { log, topic, groups } of led) {
      if (this.#isStopped) return;
      if (groups.length > 0) await this.#attempt(log, this.#addRisks(risks, log, topic, groups));
    }
    this.#risks = risks;
    this.#isAssessing = false;
    this.#warn();
  }

  /** Tolerates a full disk, and a log that was closed or truncated in the meantime. */
  async #attempt({ name }: PartitionLog, work: Promise<void>): Promise<void> {
    try {
      await work;
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      this.#options.logger.debug(
        { name, reason: error.message },
        'Postponed the retention check of a share partition',
      );
    }
  }

  async #addRisks(
    risks: Map<string, Risk>,
    log: PartitionLog,
    topic: TopicImage,
    groups: readonly string[],
  ): Promise<void> {
    const { clock, image } = this.#options;
    const endOffset = await log.expiringOffset(clock.wallMs(), WARNING_FRACTION);
    for (const group of groups) {
      const state = sharePartitionOf(image(), group, topic.id, log.partition) ?? {
        startOffset: 0,
        ranges: [],
      };
      const lag = lagOf(state, log.logStartOffset, endOffset, gapsIn(image(), topic.id, log.partition));
      if (lag === 0) continue;
      // The lag includes transaction markers and aborted records, which are no loss.
      const { count } = await countRecords(log, state.startOffset, endOffset);
      if (count === 0) continue;
      const key = `${topic.id} ${group}`;
      const records = (risks.get(key)?.records ?? 0) + Math.min(lag, count);
      risks.set(key, {
        group,
        topic: topic.name,
        records,
        warnAtMs: this.#risks.get(key)?.warnAtMs ?? Number.NEGATIVE_INFINITY,
      });
    }
  }

  #warn(): void {
    const { clock, logger } = this.#options;
    for (const risk of this.#risks.values()) {
      const { warnAtMs, ...fields } = risk;
      if (clock.monotonicMs() < warnAtMs) continue;
      risk.warnAtMs = clock.monotonicMs() + WARNING_INTERVAL_MS;
      logger.warn(
        fields,
        "Retention will delete records that a share group has not finished; add workers, or raise the topic's retention.ms and retention.bytes",
      );
    }
  }
}

/**
 * Retention deletes whole segments, and a trickle of dead letters would keep the oldest ones for a further `segment.ms`.
 * A tiered topic is left to it, because every search by time and every new start offset would be a remote operation.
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
function finishedOffset(image: MetadataImage, log: PartitionLog, groups: readonly string[]): number {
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
