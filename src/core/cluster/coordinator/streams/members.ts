/** The stored state of a streams group's members, and the rules for joining with a topology (KIP-1071). */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import {
  ADDED_PARTITIONS_TAG,
  type StreamsGroupHeartbeatRequest,
} from '../../../protocol/messages/streams-group-heartbeat.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import type { GroupImage, StreamsMember, StreamsTopology } from '../../metadata/sections/groups.ts';
import { LimitError } from '../limit-errors.ts';
import type { GroupLimits } from '../limits.ts';
import { JOIN_EPOCH } from '../validate.ts';
import { resolveTopology, type TaskSource, topologyProblem } from './topology.ts';

/** True if the feature level allows storing standby tasks, endpoints and earlier topologies. */
export const storesMembers = ({ featureLevel }: MetadataImage): boolean =>
  featureLevel >= FEATURE_LEVEL.streamsStandbys;

/** Returns a member's streams state, or the defaults for a member that joined at a lower feature level. */
export const streamsMemberOf = (group: GroupImage | undefined, memberId: string): StreamsMember =>
  group?.streamsMembers.get(memberId) ?? {
    memberId,
    processId: memberId,
    topologyEpoch: group?.topology?.epoch ?? 0,
    userEndpoint: null,
    clientTags: [],
    copies: { standbyTasks: [], warmupTasks: [] },
    targetCopies: { standbyTasks: [], warmupTasks: [] },
  };

/** Returns the group's topology, followed by the earlier ones that members still run. */
export const topologiesOf = (group: GroupImage | undefined): StreamsTopology[] =>
  group?.topology ? [group.topology, ...group.earlierTopologies] : [];

/** Returns the topology that a member runs, which defines the meaning of its task ids. */
export function topologyOf(group: GroupImage, memberId: string): StreamsTopology {
  const { topologyEpoch } = streamsMemberOf(group, memberId);
  const topology = topologiesOf(group).find(({ epoch }) => epoch === topologyEpoch);
  if (!topology) throw new Error(`${group.id} lacks the topology of its member ${memberId}`);
  return topology;
}

export const toleratesGrowth = (group: GroupImage | undefined, memberId: string): boolean =>
  streamsMemberOf(group, memberId).clientTags.some(({ key }) => key === ADDED_PARTITIONS_TAG);

/** A joining member has only its streams state so far, and a member from a lower feature level has none. */
export const allTolerateGrowth = (group: GroupImage): boolean =>
  [group.members, group.streamsMembers].every(
    (all) => !all.find(({ memberId }) => !toleratesGrowth(group, memberId)),
  ) && group.streamsMembers.size > 0;

export const sourcesOfMember = (
  image: MetadataImage,
  group: GroupImage,
  memberId: string,
): readonly TaskSource[] => resolveTopology(topologyOf(group, memberId), image).sources;

/** Validates the topology of a joining member, and returns the records that store it if it is new. */
export function topologyRecords(
  image: MetadataImage,
  { groupId, memberEpoch, topology }: StreamsGroupHeartbeatRequest,
): MetadataRecord[] {
  if (memberEpoch !== JOIN_EPOCH) return [];
  if (!topology) throw new KafkaError('INVALID_REQUEST', 'a joining member must send its topology');
  const group = image.groups.get(groupId);
  if (group?.topology && isEquivalent(group.topology, topology)) return [];
  const earlier = group?.members.size ? topologiesOf(group) : [];
  if (earlier[0]) checkUpdate(image, earlier[0].epoch, topology.epoch);
  // Source topic patterns are not supported. The protocol allows them, but no release of Kafka Streams
  // sends them yet.
  if (topology.subtopologies.some(({ sourceTopicRegex }) => sourceTopicRegex.length > 0))
    throw new KafkaError('STREAMS_INVALID_TOPOLOGY', 'source topics must be named, not given by a pattern');
  const problem = topologyProblem(topology);
  if (problem) throw new KafkaError('STREAMS_INVALID_TOPOLOGY', problem);
  // A member without stored state would otherwise appear to run the new topology.
  const pinned = [...(group?.members.keys() ?? [])]
    .filter((memberId) => !group?.streamsMembers.has(memberId))
    .map((memberId) => ({ type: 'StreamsMember' as const, groupId, ...streamsMemberOf(group, memberId) }));
  return [...pinned, { type: 'GroupTopology', groupId, topology, earlier }];
}

function checkUpdate(image: MetadataImage, current: number, requested: number): void {
  if (requested === current || !storesMembers(image)) {
    const message = 'the other members run another topology: stop them all, then start the new one';
    throw new KafkaError('STREAMS_INVALID_TOPOLOGY', message);
  }
  if (requested < current)
    throw new KafkaError(
      'STREAMS_TOPOLOGY_FENCED',
      `other members run topology epoch ${current}, which is newer than ${requested}: upgrade this member, or stop them`,
    );
}

/** Returns the record that stores a member's process, endpoint and tags, if the heartbeat changes them. */
export function memberRecords(
  image: MetadataImage,
  request: StreamsGroupHeartbeatRequest,
  { memberMetadataBytesMax }: GroupLimits,
): MetadataRecord[] {
  const { groupId, memberId, memberEpoch, instanceId } = request;
  if (!storesMembers(image) || memberEpoch < JOIN_EPOCH) return [];
  const group = image.groups.get(groupId);
  const isJoin = memberEpoch === JOIN_EPOCH;
  // A static member inherits the standby tasks of the member that it replaces.
  const predecessor =
    isJoin && instanceId !== null ? group?.members.find((each) => each.instanceId === instanceId) : undefined;
  const known = streamsMemberOf(group, predecessor?.memberId ?? memberId);
  const sent = {
    processId: request.processId || known.processId,
    userEndpoint: request.userEndpoint ?? (isJoin ? null : known.userEndpoint),
    clientTags: request.clientTags ?? (isJoin ? [] : known.clientTags),
  };
  const { processId, userEndpoint, clientTags } = known;
  if (!isJoin && isEquivalent(sent, { processId, userEndpoint, clientTags })) return [];
  if (JSON.stringify(sent).length > memberMetadataBytesMax) {
    const problem = `the process id, endpoint and client tags exceed ${memberMetadataBytesMax} bytes`;
    throw new LimitError('INVALID_REQUEST', 'memberMetadataBytesMax', problem);
  }
  const topologyEpoch = isJoin && request.topology ? request.topology.epoch : known.topologyEpoch;
  return [{ type: 'StreamsMember', groupId, ...known, ...sent, memberId, topologyEpoch }];
}

/** Compares two JSON values, ignoring the order of lists and keys. */
export const isEquivalent = (a: unknown, b: unknown): boolean => canonical(a) === canonical(b);

const canonical = (value: unknown): string =>
  Array.isArray(value)
    ? `[${value.map(canonical).sort().join()}]`
    : value !== null && typeof value === 'object'
      ? `{${Object.entries(value)
          .map(([key, item]) => `${key}:${canonical(item)}`)
          .sort()
          .join()}}`
      : JSON.stringify(value);
