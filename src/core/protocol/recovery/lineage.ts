/**
 * A restored or promoted topic has its own id, and its origins say which topics it continues. Whatever stores a topic
 * id with an offset uses them to decide whether that offset still means the same.
 */

interface Origin {
  readonly topicId: string;
  readonly endOffsets: readonly number[];
}

/**
 * Returns the offset below which a partition has the records of the topic `topicId`, or undefined if it does not
 * continue that topic. An id occurs again after each failback, and its newest occurrence includes the older ones.
 */
export function continuedEnd(
  origins: readonly Origin[],
  topicId: string,
  partition: number,
): number | undefined {
  const index = origins.findLastIndex((origin) => origin.topicId === topicId);
  if (index < 0) return undefined;
  // A later copy may have ended before this origin did.
  return Math.min(...origins.slice(index).map(({ endOffsets }) => endOffsets[partition] ?? 0));
}
