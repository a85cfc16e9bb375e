/** Derives the config that a topic's logs use on a node with an erasure deadline. */

import type { ErasureSchedule } from '../../platform/erasure.ts';
import type { MetadataImage, TopicImage } from './image.ts';
import { TOPIC_CONFIGS } from './topic-config.ts';

/** Bounds the files of a topic whose retention is far longer than the deadline. */
const SEGMENTS_PER_RETENTION_MAX = 1000;

/** A source gives its Debezium topics this value for both lags. Nothing else identifies those topics. */
const SOURCE_HISTORY_MS = 604_800_000;

export type ErasingConfig = TopicImage['config'] & { readonly erasure: ErasureSchedule };

/** Unlike `holdsJobCopies`, this is also true for a standby's copy. */
export const isDelayOrStatusTopic = (configs: TopicImage['configs']): boolean =>
  Boolean(configs.get('job.targets') || configs.get('delay.targets'));

/**
 * Shortens the defaults that would keep data for too long, and the configs that Odradek gives its own
 * topics. A value that a user has chosen stays, because consumers may rely on it. The log then reports what is overdue.
 */
export function erasingConfigOf(
  { config, configs, isMirrored }: TopicImage,
  { topicDefaults }: Pick<MetadataImage, 'topicDefaults'>,
  erasure: ErasureSchedule,
): ErasingConfig {
  const { holdMs } = erasure;
  const isSetByOdradek =
    isDelayOrStatusTopic(configs) ||
    (config.minCompactionLagMs === SOURCE_HISTORY_MS && config.deleteRetentionMs === SOURCE_HISTORY_MS);
  // A mirror sets `delete.retention.ms` on every copy, even if its source has the default.
  const isCopiedDefault = (name: string) =>
    isMirrored && configs.get(name) === TOPIC_CONFIGS.get(name)?.default;
  const limited = (name: string, valueMs: number): number =>
    !isSetByOdradek && !isCopiedDefault(name) && (configs.get(name) ?? topicDefaults.get(name)) !== undefined
      ? valueMs
      : Math.min(valueMs, holdMs);
  // An expired record stays until the newest record of its segment expires.
  const spanMs =
    config.retentionMs < 0
      ? Number.POSITIVE_INFINITY
      : Math.max(holdMs, config.retentionMs / SEGMENTS_PER_RETENTION_MAX);
  return {
    ...config,
    erasure,
    segmentMs: Math.min(config.segmentMs, spanMs),
    deleteRetentionMs: limited('delete.retention.ms', config.deleteRetentionMs),
    minCompactionLagMs: limited('min.compaction.lag.ms', config.minCompactionLagMs),
  };
}
