/** Carries the positions of a reader over to a topic that continues the one in which it got them. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { continuedEnd } from '../../core/protocol/recovery/lineage.ts';
import type { OpenRequest } from '../../live/handlers/subscribe-request.ts';
import { queueOfStatuses } from '../../queues/metadata/queue-topics.ts';

/** A position lies beyond the records that the topic has in common with its origin. */
export class LostPosition extends KafkaError {
  readonly partition: number;
  readonly endOffset: number;

  constructor(topic: string, partition: number, endOffset: number) {
    super(
      'UNKNOWN_TOPIC_ID',
      `topic ${topic} was restored or promoted without the records of partition ${partition} from offset ${endOffset} on, which precede the position`,
    );
    this.partition = partition;
    this.endOffset = endOffset;
  }
}
registerTwin('LostPosition', LostPosition);

/** Returns the request in terms of the current topic, or unchanged if that does not continue the requested one. */
export function continuedRequest(image: MetadataImage, request: OpenRequest): OpenRequest | KafkaError {
  const { topic: name, topicId = ZERO_UUID, partitions, isTable } = request;
  const topic = image.topicByName(name);
  const queue = queueOfStatuses(image, name);
  // A table reloads, because a restore or a forced promotion can also drop transactions below its position.
  if (isTable) return request;
  const originsOf = (of: TopicImage | undefined) => (of && image.topicOrigins.get(of.id)?.origins) ?? [];
  let origins = originsOf(topic);
  // After a failback, the id is in use again, but not the offsets that it had lost.
  for (const origin of origins.filter((each) => each.topicId === topicId))
    for (const { partition, offset, leaderEpoch } of partitions) {
      const endOffset = origin.endOffsets[partition] ?? 0;
      const isSkipped = offset > endOffset && offset < (origin.resumeOffsets?.[partition] ?? 0);
      // In its own topic, the leader epoch tells a lost position from one that is passing the skipped offsets.
      if (isSkipped && (topicId !== topic?.id || leaderEpoch < 0))
        return new LostPosition(name, partition, endOffset);
    }
  if ([ZERO_UUID, topic?.id, queue?.id].includes(topicId)) return request;
  if (
    [topic, queue].some(
      (each) => each?.isMirrored && image.mirrorTopics.get(each.id)?.sourceTopicId === topicId,
    )
  )
    return new KafkaError(
      'LEADER_NOT_AVAILABLE',
      `the position belongs to the source of the mirrored topic ${name}, which has not been promoted`,
    );
  // A reader that began before its status topic existed has the id of the queue's main topic.
  const steps =
    originsOf(queue)
      .toReversed()
      .findIndex((origin) => origin.topicId === topicId) + 1;
  if (steps > 0)
    origins = [
      { topicId, endOffsets: origins.at(-steps)?.endOffsets ?? [] },
      ...origins.slice(-steps),
    ] as typeof origins;
  if (continuedEnd(origins, topicId, 0) === undefined) return request;
  for (const { partition, offset } of partitions) {
    const endOffset = continuedEnd(origins, topicId, partition) ?? 0;
    if (offset > endOffset) return new LostPosition(name, partition, endOffset);
  }
  // A partition that the origin gained too late for the copy has only the position 0, and may come back.
  const count = topic?.partitions.length ?? 1;
  return {
    ...request,
    topicId: ZERO_UUID,
    // Leader epochs are not copied.
    partitions: partitions.flatMap((each) => (each.partition < count ? { ...each, leaderEpoch: -1 } : [])),
  };
}
