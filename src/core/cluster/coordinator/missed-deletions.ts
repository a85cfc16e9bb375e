/** Handles AlterMissedDeletions as a pure function of the image. */

import type { RequestOf } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../protocol/feature-levels.ts';
import type { AlterMissedDeletions } from '../../protocol/messages/missed-deletions.ts';
import type { MetadataImage } from '../metadata/image.ts';
import type { MetadataRecord } from '../metadata/records.ts';
import { missedKeyOf } from '../metadata/sections/missed-deletions.ts';

const PARTITIONS_MAX = 1000;

/** @throws KafkaError */
export function decideMissedDeletions(
  image: MetadataImage,
  { groupId, clears, partitions }: RequestOf<typeof AlterMissedDeletions>,
  wallMs: number,
): MetadataRecord[] {
  requireLevel(image, FEATURE_LEVEL.missedDeletions, 'reports of missed deletions require');
  if (partitions.length > PARTITIONS_MAX)
    throw new KafkaError('INVALID_REQUEST', `a request can report at most ${PARTITIONS_MAX} partitions`);
  const group = image.groups.get(groupId);
  if (!group) throw new KafkaError('GROUP_ID_NOT_FOUND', `there is no group ${groupId}`);
  const known = image.missedDeletions.get(groupId);
  const records: MetadataRecord[] = clears && known ? [{ type: 'ClearMissedDeletions', groupId }] : [];
  for (const { topic: name, partition, offset } of partitions) {
    const topic = image.topicByName(name);
    if (!topic?.partitions[partition]) continue;
    const before = clears ? undefined : known?.get(missedKeyOf(topic.id, partition));
    // The sender may not know the group's latest commit.
    const committed = group.offsets.get(topic.id)?.get(partition)?.offset ?? 0;
    if (offset <= Math.max(committed, before?.offset ?? 0)) continue;
    const timeMs = before?.timeMs ?? Math.floor(wallMs);
    records.push({ type: 'MissedDeletions', groupId, topicId: topic.id, partition, offset, timeMs });
  }
  return records;
}
