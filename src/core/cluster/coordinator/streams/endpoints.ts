/** Lists the partitions behind each member's endpoint, with which members route interactive queries. */

import type { StreamsGroupHeartbeatResponse } from '../../../protocol/messages/streams-group-heartbeat.ts';
import type { GroupImage, MetadataImage } from '../../metadata/image.ts';
import { inOrder } from '../../metadata/in-order.ts';
import type { TopicPartitions } from '../../metadata/sections/groups.ts';
import { namedPartitions } from '../describe.ts';
import { toTopics } from '../partitions.ts';
import { sourcesOfMember } from './members.ts';
import { partitionsOf } from './tasks.ts';

interface Endpoints {
  /** A hash of the list. Members only compare it for equality, and a hash survives a coordinator failover. */
  readonly epoch: number;
  readonly list: NonNullable<StreamsGroupHeartbeatResponse['partitionsByUserEndpoint']>;
}

const cache = new WeakMap<GroupImage['members'], Endpoints & Pick<GroupImage, 'streamsMembers'>>();

export function endpointsOf(image: MetadataImage, group: GroupImage): Endpoints {
  const { members, streamsMembers } = group;
  const cached = cache.get(members);
  if (cached?.streamsMembers === streamsMembers) return cached;
  const named = (topics: TopicPartitions) =>
    namedPartitions(image, topics).topicPartitions.map(({ topicName, partitions }) => ({
      topic: topicName,
      partitions,
    }));
  const list = inOrder(streamsMembers).flatMap(([memberId, { userEndpoint, copies }]) => {
    if (!userEndpoint) return [];
    const sources = sourcesOfMember(image, group, memberId);
    return {
      userEndpoint,
      activePartitions: named(members.get(memberId)?.assignedPartitions ?? []),
      standbyPartitions: named(
        toTopics(partitionsOf([...copies.standbyTasks, ...copies.warmupTasks], sources)),
      ),
    };
  });
  const endpoints = { epoch: list.length === 0 ? 0 : hashOf(JSON.stringify(list)), list, streamsMembers };
  cache.set(members, endpoints);
  return endpoints;
}

/** FNV-1a, reduced to a positive int32. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return hash >>> 1 || 1;
}
