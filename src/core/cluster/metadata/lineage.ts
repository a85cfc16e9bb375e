import { gapsOf, type OffsetGap } from '../../protocol/recovery/offset-gaps.ts';
import type { MetadataImage } from './image.ts';
import type { Lineage } from './sections/topic-origins.ts';

const NO_LINEAGE: Lineage = { restoredMs: 0, origins: [] };

/** Returns what a topic continues. A copy that is not promoted yet continues what its source does. */
export function lineageOf(image: MetadataImage, topicId: string): Lineage {
  return image.rules.inheritedLineage(image, topicId) ?? image.topicOrigins.get(topicId) ?? NO_LINEAGE;
}

/** Returns the offsets that a partition has skipped, or undefined if there are none. */
export function gapsIn(image: MetadataImage, topicId: string, partition: number): OffsetGap[] | undefined {
  const { origins } = lineageOf(image, topicId);
  const gaps = origins.length > 0 ? gapsOf(origins, partition) : undefined;
  return gaps?.length ? gaps : undefined;
}
