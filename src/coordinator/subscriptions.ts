/** Tells whether a group has members, and which topics they read. Offsets that are in use must stay. */

import type { GroupImage } from '../metadata/sections/groups.ts';
import { CONSUMER_PROTOCOL_TYPE } from '../protocol/consumer-protocol.ts';
import type { Phase } from './classic/classic-group.ts';
import { TopicPatterns } from './consumer/topic-patterns.ts';

/** Tells what a group that assigns for itself is doing, since the image only has completed generations. */
export type PhaseOf = (groupId: string) => Phase | undefined;

/** False also while the first members of a classic group join, which the image does not have yet. */
export const isEmpty = (group: GroupImage, phaseOf: PhaseOf): boolean =>
  group.members.size === 0 && (phaseOf(group.id) ?? 'Empty') === 'Empty';

/**
 * Returns the names of the topics, of those in `among`, to which members subscribe. They are unknown while a classic group rebalances,
 * and where its members do not say them in the way of consumers.
 */
export function subscribedTopics(
  group: GroupImage,
  phaseOf: PhaseOf,
  among: ReadonlySet<string>,
): ReadonlySet<string> | 'unknown' {
  if (isEmpty(group, phaseOf)) return new Set();
  const phase = phaseOf(group.id);
  const members = [...group.members.values()];
  const isTold = phase
    ? phase === 'Stable' &&
      group.classic?.protocolType === CONSUMER_PROTOCOL_TYPE &&
      members.every(({ subscribedTopicNames }) => subscribedTopicNames.length > 0)
    : group.classic === null;
  if (!isTold) return 'unknown';
  const patterns = new TopicPatterns();
  const subscribed = members.flatMap(({ subscribedTopicNames: names, subscribedTopicRegex: pattern }) =>
    pattern === null ? names : [...names, ...patterns.matches(pattern, among)],
  );
  if (members.some(({ subscribedTopicRegex: pattern }) => pattern !== null && patterns.problemOf(pattern)))
    return 'unknown';
  return new Set(subscribed.filter((name) => among.has(name)));
}
