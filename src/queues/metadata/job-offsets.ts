/** Keeps the offsets of a deleted queue or a lost primary, and thus the ids of jobs, from being used again. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../core/cluster/metadata/records.ts';
import { firstOffsetOf } from '../../core/cluster/metadata/sections/topics.ts';
import { topicConfigOf } from '../../core/cluster/metadata/topic-config.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { resumeOffsetAfter } from '../../core/protocol/recovery/offset-gaps.ts';
import { SCHEMAS_TOPIC } from '../../core/protocol/topics/internal-topics.ts';

/** Beyond this many names, those that were retired first are forgotten. */
export const RETIRED_NAMES_MAX = 10_000;

/**
 * Returns the records that retire the offsets of the job topics among `topics`. The metadata shows only how far the
 * workers have come, and the gap covers the jobs that wait. Deleting either the topic or its group erases that progress.
 */
export function retireOffsets(image: MetadataImage, topics: readonly TopicImage[]): MetadataRecord[] {
  if (image.featureLevel < FEATURE_LEVEL.standbys) return [];
  const { retiredJobTopics: retired, index } = image;
  const records = topics.flatMap(({ id, name, configs, firstOffset: start = 0, addedFirstOffsets }) => {
    // The effective configs of a mirrored topic lack the mark.
    const { queueGroup } = topicConfigOf(configs);
    if (queueGroup === undefined) return [];
    let reached = addedFirstOffsets?.at(-1)?.offset ?? start;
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

/** Returns the records that let a new topic start beyond its predecessors, if its offsets become ids. */
export function skipUsedOffsets(image: MetadataImage, topicId: string): MetadataRecord[] {
  const topic = image.topics.get(topicId);
  // The registry skips ids where it finds a gap.
  if (!topic || !(topic.config.queueGroup || topic.name === SCHEMAS_TOPIC)) return [];
  const retired = topic.config.queueGroup ? image.retiredJobTopics.get(topic.name) : undefined;
  const offset = Math.max(retired?.firstOffset ?? 0, image.offsetFloor);
  if (offset === 0) return [];
  return [{ type: 'TopicFirstOffset', topicId, offset }, ...(retired ? [forget(topic.name)] : [])];
}

/** Returns the record that lets added partitions start beyond those that a lost primary may have added. */
export function skipLostOffsets(image: MetadataImage, topic: TopicImage): MetadataRecord[] {
  const { id: topicId, partitions, isMirrored } = topic;
  const { offsetFloor: offset, topicOrigins } = image;
  const hasSkipped = topicOrigins.get(topicId)?.origins.some(({ resumeOffsets }) => resumeOffsets?.length);
  if (isMirrored || !hasSkipped || offset <= (firstOffsetOf(topic, partitions.length) ?? 0)) return [];
  return [{ type: 'AddedFirstOffset', topicId, fromPartition: partitions.length, offset }];
}

/**
 * Returns the record that raises the floor above the gaps of promoted topics. Gaps of earlier promotions count too,
 * because the origins are all that a cluster learns of the floor of its source.
 */
export function raiseFloor(image: MetadataImage, topicIds: readonly string[]): MetadataRecord[] {
  let highest = 0;
  for (const topicId of topicIds)
    for (const { resumeOffsets = [] } of image.topicOrigins.get(topicId)?.origins ?? [])
      for (const each of resumeOffsets) highest = Math.max(highest, each);
  // The lost primary may have started a recreated queue at the end of such a gap.
  const offset = highest > 0 ? resumeOffsetAfter(highest, 0) : 0;
  return offset > image.offsetFloor ? [{ type: 'OffsetFloor', offset }] : [];
}

const forget = (name: string): MetadataRecord => ({
  type: 'RetiredJobTopic',
  name,
  firstOffset: 0,
  index: 0,
});
