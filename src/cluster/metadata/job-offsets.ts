/** Keeps the offsets of a deleted queue, and thus the ids of its jobs, from being used again. */

import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { resumeOffsetAfter } from '../../protocol/offset-gaps.ts';
import type { MetadataImage, TopicImage } from './image.ts';
import type { MetadataRecord } from './records.ts';
import { topicConfigOf } from './topic-config.ts';

/** Beyond this many names, those that were retired first are forgotten. */
export const RETIRED_NAMES_MAX = 10_000;

/**
 * Returns the records that retire the offsets of the job topics among `topics`. The metadata shows only how far the
 * workers have come, and the gap covers the jobs that wait. Deleting either the topic or its group erases that progress.
 */
export function retireOffsets(image: MetadataImage, topics: readonly TopicImage[]): MetadataRecord[] {
  if (image.featureLevel < FEATURE_LEVEL.standbys) return [];
  const { retiredJobTopics: retired, index } = image;
  const records = topics.flatMap(({ id, name, configs, firstOffset: start = 0 }) => {
    // The effective configs of a mirrored topic lack the mark.
    const { queueGroup } = topicConfigOf(configs);
    if (queueGroup === undefined) return [];
    let reached = start;
    for (const { startOffset, ranges } of image.shareStates.get(queueGroup)?.get(id)?.values() ?? [])
      reached = Math.max(reached, startOffset, ranges.at(-1)?.lastOffset ?? 0);
    for (const { endOffsets, resumeOffsets } of image.topicOrigins.get(id)?.origins ?? [])
      for (const offset of [...endOffsets, ...(resumeOffsets ?? [])]) reached = Math.max(reached, offset);
    const firstOffset = resumeOffsetAfter(reached, 0);
    if (firstOffset <= (retired.get(name)?.firstOffset ?? 0)) return [];
    return { type: 'RetiredJobTopic' as const, name, firstOffset, index };
  });
  const excess = retired.size + records.filter(({ name }) => !retired.has(name)).length - RETIRED_NAMES_MAX;
  if (excess <= 0) return records;
  const oldest = [...retired.values()].sort((a, b) => a.index - b.index || (a.name < b.name ? -1 : 1));
  return [...oldest.slice(0, excess).map(({ name }) => forget(name)), ...records];
}

/** Returns the records that let a new job topic start beyond the offsets of its predecessor. */
export function skipRetiredOffsets(image: MetadataImage, name: string, topicId: string): MetadataRecord[] {
  const retired = image.retiredJobTopics.get(name);
  return retired ? [{ type: 'TopicFirstOffset', topicId, offset: retired.firstOffset }, forget(name)] : [];
}

const forget = (name: string): MetadataRecord => ({
  type: 'RetiredJobTopic',
  name,
  firstOffset: 0,
  index: 0,
});
