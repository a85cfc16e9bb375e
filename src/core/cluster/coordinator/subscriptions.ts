/**
 * Determines whether a group has members and which topics they subscribe to, so that offsets in use are kept.
 */

import { CONSUMER_PROTOCOL_TYPE, topicsInSubscription } from '../../protocol/reading/consumer-protocol.ts';
import type { GroupImage, MetadataImage } from '../metadata/image.ts';
import type { Phase } from './classic/classic-group.ts';
import { TopicPatterns } from './consumer/topic-patterns.ts';
import { rulesOf } from './group-kinds.ts';

/**
 * Returns a classic group's current state, such as PreparingRebalance, from the coordinator's memory. The
 * metadata image cannot provide it, because a rebalance is stored only once it completes.
 */
export type PhaseOf = (groupId: string) => Phase | undefined;

/** The groups as admin clients see them, including the classic rebalances that are not stored yet. */
export interface LiveGroups {
  readonly phaseOf: PhaseOf;
  /** True while a streams group is in its initial rebalance delay. */
  readonly isDelayed?: (groupId: string) => boolean;
  /** Returns a group with its present members. */
  groupOf(image: MetadataImage, groupId: string): GroupImage | undefined;
}

/** True if the group has neither stored members nor classic members that are still joining. */
export const isEmpty = (group: GroupImage, phaseOf: PhaseOf): boolean =>
  group.members.size === 0 && (phaseOf(group.id) ?? 'Empty') === 'Empty';

/**
 * Returns the topics in `among` that members subscribe to. The result is unknown if the metadata of a classic
 * group's members is not a consumer subscription.
 */
export function subscribedTopics(
  group: GroupImage,
  among: ReadonlySet<string>,
): ReadonlySet<string> | 'unknown' {
  if (group.members.size === 0) return new Set();
  if (!rulesOf(group).isServerAssigned) return subscribedByClassic(group, among);
  const members = [...group.members.values()];
  const patterns = new TopicPatterns();
  const subscribed = members.flatMap(({ subscribedTopicNames: names, subscribedTopicRegex: pattern }) =>
    pattern === null ? names : [...names, ...patterns.matches(pattern, among)],
  );
  if (members.some(({ subscribedTopicRegex: pattern }) => pattern !== null && patterns.problemOf(pattern)))
    return 'unknown';
  return new Set(subscribed.filter((name) => among.has(name)));
}

function subscribedByClassic(group: GroupImage, among: ReadonlySet<string>): ReadonlySet<string> | 'unknown' {
  if (group.classic?.protocolType !== CONSUMER_PROTOCOL_TYPE) return 'unknown';
  const subscribed = new Set<string>();
  for (const { subscribedTopicNames: stored, classic } of group.members.values()) {
    // No stored names can also mean that the release that stored the member could not decode its metadata.
    const metadata = classic?.protocols[0]?.metadata;
    const names = stored.length > 0 ? stored : metadata && topicsInSubscription(metadata);
    if (!names) return 'unknown';
    for (const name of names) if (among.has(name)) subscribed.add(name);
  }
  return subscribed;
}
