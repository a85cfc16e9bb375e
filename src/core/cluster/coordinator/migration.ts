/**
 * Online migration between group protocols (KIP-848, "Migrating consumers"). A classic group is upgraded to a
 * consumer group when the first consumer-protocol member joins, and downgraded when the last one leaves.
 * These pure functions return the records for each conversion.
 */

import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { ProtocolError } from '../../protocol/errors/protocol-error.ts';
import {
  CONSUMER_PROTOCOL_TYPE,
  readAssignment,
  writeAssignment,
} from '../../protocol/reading/consumer-protocol.ts';
import type { MetadataImage } from '../metadata/image.ts';
import type { MetadataRecord } from '../metadata/records.ts';
import { resolveTopic } from '../metadata/resolve-topic.ts';
import type { GroupImage, TopicPartitions } from '../metadata/sections/groups.ts';
import { recordsOf } from './classic/classic-groups.ts';
import { type ClassicState, electProtocol, metadataOf, NO_ASSIGNMENT } from './classic/member.ts';
import type { Now } from './decision.ts';

/**
 * Returns the records that upgrade a classic group to a consumer group.
 * @throws KafkaError GROUP_ID_NOT_FOUND, as in Apache Kafka, if the members are not consumers or their
 * assignments carry custom user data
 */
export function toConsumerGroup(
  image: MetadataImage,
  groupId: string,
  state: ClassicState,
  now: Now,
): MetadataRecord[] {
  if (state.protocolType !== CONSUMER_PROTOCOL_TYPE)
    throw rejection(groupId, `its members use ${state.protocolType || 'no protocol'}`);
  const records = recordsOf(groupId, state, image.groups.get(groupId), now);
  return records.flatMap((record): MetadataRecord[] => {
    if (record.type === 'Group') return [{ ...record, classic: null }];
    if (record.type !== 'GroupMember' || !record.classic) return [record];
    const partitions = assignedIn(record.classic.assignment, groupId, image);
    const classic = { ...record.classic, assignment: NO_ASSIGNMENT };
    const { memberId } = record;
    return [
      { ...record, assignedPartitions: partitions, classic },
      { type: 'GroupTarget', groupId, memberId, partitions },
    ];
  });
}

function assignedIn(assignment: Uint8Array, groupId: string, image: MetadataImage): TopicPartitions {
  try {
    const { assignedPartitions, userData } = readAssignment(assignment);
    if (userData && userData.length > 0) throw rejection(groupId, 'its assignor uses custom user data');
    return assignedPartitions.flatMap(({ topic, partitions }) => {
      const topicId = resolveTopic(image, ZERO_UUID, topic)?.id;
      return topicId === undefined ? [] : [{ topicId, partitions }];
    });
  } catch (error) {
    if (error instanceof ProtocolError) throw rejection(groupId, error.message);
    throw error;
  }
}

const rejection = (groupId: string, why: string): KafkaError =>
  new KafkaError('GROUP_ID_NOT_FOUND', `the group ${groupId} cannot have members of both protocols: ${why}`);

/** True if only classic-protocol members remain in a consumer group. */
export const shouldDowngrade = (group: GroupImage | undefined): group is GroupImage =>
  group?.kind === 'consumer' &&
  group.members.size > 0 &&
  group.members.every((member) => member.classic !== null);

/**
 * Returns the records that downgrade a consumer group to a classic group. The generation id is set to the
 * last assignment epoch, which the members already use, so their offset commits stay valid until they rejoin.
 * The stored group epoch is higher than the generation, which makes the coordinator start a rebalance when it
 * loads the group.
 */
export function toClassicGroup(
  image: MetadataImage,
  group: GroupImage,
  generation: number,
): MetadataRecord[] {
  const { id: groupId, groupEpoch, emptySinceMs } = group;
  const classicMembers = [...group.members.values()].flatMap(({ classic, memberId }) =>
    classic ? [{ memberId, ...classic }] : [],
  );
  const protocolName = electProtocol(classicMembers) ?? null;
  const classic = {
    protocolType: CONSUMER_PROTOCOL_TYPE,
    protocolName,
    leaderId: classicMembers[0]?.memberId ?? null,
  };
  const records: MetadataRecord[] = [
    {
      type: 'Group',
      groupId,
      groupEpoch,
      assignmentEpoch: generation,
      assignorName: protocolName ?? '',
      emptySinceMs,
      classic,
    },
  ];
  for (const [memberId, member] of group.members) {
    if (!member.classic) continue;
    const { protocols } = member.classic;
    const assignedPartitions = member.assignedPartitions.flatMap(({ topicId, partitions }) => {
      const topic = resolveTopic(image, topicId, '')?.name;
      return topic === undefined ? [] : [{ topic, partitions: [...partitions] }];
    });
    const subscribedBy = metadataOf({ protocols }, protocolName ?? '');
    const assignment = writeAssignment({ assignedPartitions, userData: null }, subscribedBy);
    const unassigned = { assignedPartitions: [], partitionsPendingRevocation: [] };
    records.push(
      // Remove the member and add it again. The removal deletes its target assignment, which a classic group
      // does not use.
      { type: 'RemoveGroupMember', groupId, memberId },
      { type: 'GroupMember', groupId, ...member, ...unassigned, classic: { protocols, assignment } },
    );
  }
  return records;
}
