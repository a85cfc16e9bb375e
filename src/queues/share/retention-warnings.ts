/** Warns, in the log and in a metric, before a topic's retention deletes records that a share group has not finished. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { gapsIn } from '../../core/cluster/metadata/lineage.ts';
import type { Logger, Platform } from '../../core/platform/ports.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { PartitionLog } from '../../core/storage/log/partition-log.ts';
import { countRecords } from '../../core/storage/log/reading/record-count.ts';
import { awaitsAdoption } from '../metadata/queue-topics.ts';
import { sharePartitionOf } from '../metadata/sections/share-state.ts';
import { lagOf } from '../metadata/share-ranges.ts';
import { MOVE_METRICS } from './move-metrics.ts';

/** The fraction of a topic's retention after which its unfinished records are reported. */
const WARNING_FRACTION = 0.5;
const WARNING_INTERVAL_MS = 600_000;

interface RetentionWarningsOptions extends Pick<Platform, 'clock' | 'logger'> {
  readonly meter: Platform['meter'];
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
export interface SharedLog {
  readonly log: PartitionLog;
  readonly topic: TopicImage;
  readonly groups: readonly string[];
}

export class RetentionWarnings {
  readonly #options: RetentionWarningsOptions;
  /** The result of the last complete assessment, by topic id and group. */
  #risks = new Map<string, Risk>();
  readonly #unadopted = new WeakSet<PartitionLog>();
  /** Whether the records expired according to the last warning of `warnUnread`. A change repeats that warning. */
  readonly #unread = new WeakMap<PartitionLog, boolean>();
  #isStopped = false;
  #isAssessing = false;

  constructor(options: RetentionWarningsOptions) {
    this.#options = options;
    options.meter?.onScrape((sample) => {
      for (const { group, topic, records } of this.#risks.values())
        sample(MOVE_METRICS.nearRetention, records, group, topic);
    });
  }

  /** Abandons the running assessment. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Warns once per log that a queue uses an ordinary topic, if its retention ignores the state of the jobs. */
  warnUnadopted(log: PartitionLog, { name, config }: TopicImage): void {
    const { retentionMs, retentionBytes } = config;
    if ((retentionMs < 0 && retentionBytes < 0) || this.#unadopted.has(log)) return;
    if (log.retention.neededOffset !== undefined) return;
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

  /** Warns once per log that BullMQ's workers do not run the records of a topic with the name of their queue. */
  warnUnread(log: PartitionLog, { name, config }: TopicImage): void {
    if (log.logStartOffset === log.logEndOffset) return;
    const { retentionMs, retentionBytes } = config;
    const expires = (retentionMs >= 0 || retentionBytes >= 0) && log.retention.neededOffset === undefined;
    if (this.#unread.get(log) === expires) return;
    this.#unread.set(log, expires);
    this.#options.logger.warn(
      { topic: name, partition: log.partition, retentionMs, retentionBytes },
      expires
        ? 'A topic has the name of a queue but was not created as one, so BullMQ workers do not run its records, and its retention deletes them; if it holds only jobs, run "odradek queues adopt"'
        : 'A topic has the name of a queue but was not created as one, so BullMQ workers do not run its records; unfinished records do not expire; if it holds only jobs, run "odradek queues adopt", or else set its retention.ms',
    );
  }

  /** Counts and reports the endangered records of these logs, unless an earlier assessment is still running. */
  async assess(led: readonly SharedLog[]): Promise<void> {
    if (this.#isAssessing) return;
    this.#isAssessing = true;
    const risks = new Map<string, Risk>();
    for (const { log, topic, groups } of led) {
      if (this.#isStopped) return;
      if (groups.length > 0)
        await postponeOnError(this.#options.logger, log, this.#addRisks(risks, log, topic, groups));
    }
    this.#risks = risks;
    this.#isAssessing = false;
    this.#warn();
  }

  async #addRisks(
    risks: Map<string, Risk>,
    log: PartitionLog,
    topic: TopicImage,
    groups: readonly string[],
  ): Promise<void> {
    const { clock, image } = this.#options;
    const expiringOffset = await log.retention.expiringOffset(clock.wallMs(), WARNING_FRACTION);
    const endOffset = Math.min(expiringOffset, log.retention.neededOffset ?? expiringOffset);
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
    const { clock, logger, image } = this.#options;
    for (const risk of this.#risks.values()) {
      const { warnAtMs, ...fields } = risk;
      if (clock.monotonicMs() < warnAtMs) continue;
      risk.warnAtMs = clock.monotonicMs() + WARNING_INTERVAL_MS;
      logger.warn(
        fields,
        risk.group === risk.topic && awaitsAdoption(image(), risk.topic)
          ? 'Retention will delete records of a topic with the name of a queue, which BullMQ workers do not run; if it holds only jobs, run "odradek queues adopt", or else set its retention.ms'
          : "Retention will delete records that a share group has not finished; add workers, or raise the topic's retention.ms and retention.bytes",
      );
    }
  }
}

/** Awaits `work`. If the disk is full, or the log was closed or truncated meanwhile, the next check tries again. */
export async function postponeOnError(
  logger: Logger,
  { name }: PartitionLog,
  work: Promise<void>,
): Promise<void> {
  try {
    await work;
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error;
    logger.debug({ name, reason: error.message }, 'Postponed the retention check of a share partition');
  }
}
