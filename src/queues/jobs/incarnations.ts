/** Decides whether a ticket without a status belongs to a removed job, or to one that the status topic has never had. */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { lineageOf } from '../../cluster/metadata/sections/topic-origins.ts';

/** A large restore or promotion stores the origins of its topics in consecutive requests, each with its own time. */
const SAME_RESTORE_MS = 10_000;

export const incarnationOf = (statusTopicId: string): string => statusTopicId.slice(0, 8);

/**
 * True if the incarnation is that of the status topic, or of one that it continues. In that case, the ticket's topic
 * must have been restored or promoted with it each time. A status topic that was restored alone lacks the newer jobs.
 */
export function hasIssued(
  image: MetadataImage,
  statusTopicId: string,
  incarnation: string,
  ticketTopic: string,
): boolean {
  if (incarnation === incarnationOf(statusTopicId)) return true;
  const status = lineageOf(image, statusTopicId);
  const index = status.origins.findIndex(({ topicId }) => incarnationOf(topicId) === incarnation);
  if (index < 0) return false;
  const tickets = lineageOf(image, image.topicIds.get(ticketTopic) ?? '');
  return [...status.origins.slice(index + 1), status].every(({ restoredMs }) =>
    [...tickets.origins, tickets].some((each) => Math.abs(each.restoredMs - restoredMs) <= SAME_RESTORE_MS),
  );
}
