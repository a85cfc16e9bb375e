/** Derives the config that a topic's logs use on a node with an erasure deadline. */

import {
  type CompactionSchedule,
  compactionScheduleOf,
  type ErasureSchedule,
} from '../../platform/erasure.ts';
import { SOURCE_HISTORY_MS, SOURCE_MESSAGE_BYTES_MAX } from '../../protocol/topics/source-topics.ts';
import type { MetadataImage, TopicImage } from './image.ts';
import { TOPIC_CONFIGS } from './topic-config.ts';

/** Bounds the files of a topic whose retention is far longer than the deadline. */
const SEGMENTS_PER_RETENTION_MAX = 1000;

/** Odradek gives neither lag of a delay or status topic a higher value. */
const JOB_TOPIC_LAG_MS_MAX = 600_000;

export type ErasingConfig = TopicImage['config'] & { readonly erasure: ErasureSchedule & CompactionSchedule };

/** Unlike `holdsJobCopies`, this is also true for a standby's copy. */
export const isDelayOrStatusTopic = (configs: TopicImage['configs']): boolean =>
  Boolean(configs.get('job.targets') || configs.get('delay.targets'));

/**
 * Recognizes the three configs with which every release of a source creates a Debezium topic. An operator may have made
 * room for larger rows since.
 */
const hasSourceHistory = (configs: TopicImage['configs']): boolean =>
  Number(configs.get('min.compaction.lag.ms')) === SOURCE_HISTORY_MS &&
  Number(configs.get('delete.retention.ms')) === SOURCE_HISTORY_MS &&
  Number(configs.get('max.message.bytes')) >= SOURCE_MESSAGE_BYTES_MAX;

/**
 * Shortens the defaults that would keep data for too long, and the configs that Odradek gives its own
 * topics. A value that a user has chosen stays, because consumers may rely on it. The log then reports what is overdue.
 */
export function erasingConfigOf(
  { config, configs, isMirrored }: TopicImage,
  { topicDefaults }: Pick<MetadataImage, 'topicDefaults'>,
  erasure: ErasureSchedule,
): ErasingConfig {
  const { holdMs, batchMs } = erasure;
  const isSetByOdradek = (valueMs: number) =>
    isDelayOrStatusTopic(configs) ? valueMs <= JOB_TOPIC_LAG_MS_MAX : hasSourceHistory(configs);
  // A mirror sets `delete.retention.ms` on every copy, even if its source has the default.
  const isCopiedDefault = (name: string) =>
    isMirrored && configs.get(name) === TOPIC_CONFIGS.get(name)?.default;
  const limited = (name: string, valueMs: number): number =>
    !isSetByOdradek(valueMs) &&
    !isCopiedDefault(name) &&
    (configs.get(name) ?? topicDefaults.get(name)) !== undefined
      ? valueMs
      : Math.min(valueMs, holdMs);
  // An expired record stays until the newest record of its segment expires.
  const spanMs =
    config.retentionMs < 0
      ? Number.POSITIVE_INFINITY
      : Math.max(holdMs, config.retentionMs / SEGMENTS_PER_RETENTION_MAX);
  const lags = {
    deleteRetentionMs: limited('delete.retention.ms', config.deleteRetentionMs),
    minCompactionLagMs: limited('min.compaction.lag.ms', config.minCompactionLagMs),
  };
  const compaction = isDelayOrStatusTopic(configs)
    ? { rewriteMs: batchMs, backupHoldMs: holdMs, groupHoldMs: 0 }
    : compactionScheduleOf(erasure, lags);
  return {
    ...config,
    ...lags,
    erasure: { ...erasure, ...compaction, ...(asksForEarlyErasure(config) && { groupHoldMs: 0 }) },
    segmentMs: Math.min(config.segmentMs, spanMs),
  };
}

/** True if a user wants tombstones gone sooner than by default, so that no group may delay that. */
const asksForEarlyErasure = ({ deleteRetentionMs, maxCompactionLagMs }: TopicImage['config']): boolean =>
  deleteRetentionMs < Number(TOPIC_CONFIGS.get('delete.retention.ms')?.default) ||
  Number.isSafeInteger(maxCompactionLagMs);
