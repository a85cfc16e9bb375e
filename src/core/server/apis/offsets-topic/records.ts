/** The records of `__consumer_offsets` as Apache Kafka writes them: committed offsets, and the state of groups. */

import { encodeMember } from '../../../cluster/coordinator/describe.ts';
import type { GroupImage, MetadataImage } from '../../../cluster/metadata/image.ts';
import type { CommittedOffset } from '../../../cluster/metadata/sections/groups.ts';
import { compileKafka } from '../../../protocol/encoding/kafka-compiler.ts';
import { KafkaWriter } from '../../../protocol/encoding/kafka-writer.ts';
import { CONSUMER_PROTOCOL_TYPE } from '../../../protocol/reading/consumer-protocol.ts';
import type { RecordInput } from '../../../protocol/records/record-batch-builder.ts';
import { array, bytes, int32, int64, type Schema, string, struct, uuid } from '../../../protocol/schema.ts';

/** Encodes the key of an offset commit record. A key's version also identifies the record type. */
const commitKey = encoder(
  'offset commit key',
  struct({ group: string(), topic: string(), partition: int32() }),
  { version: 1 },
);
const commitValue = encoder(
  'offset commit value',
  struct({
    offset: int64(),
    leaderEpoch: int32(),
    metadata: string(),
    commitTimestamp: int64(),
    topicId: uuid().tagged(0),
  }),
  { version: 4, flexible: true },
);
const groupKey = encoder('group metadata key', struct({ group: string() }), { version: 2 });
const groupValue = encoder(
  'group metadata value',
  struct({
    protocolType: string(),
    generation: int32(),
    protocol: string().nullable(),
    leader: string().nullable(),
    currentStateTimestamp: int64(),
    members: array(
      struct({
        memberId: string(),
        groupInstanceId: string().nullable(),
        clientId: string(),
        clientHost: string(),
        rebalanceTimeout: int32(),
        sessionTimeout: int32(),
        subscription: bytes(),
        assignment: bytes(),
      }),
    ),
  }),
  { version: 3 },
);

/** A committed offset with its group and partition. */
export interface Commit {
  readonly groupId: string;
  readonly topicId: string;
  readonly topic: string;
  readonly partition: number;
  readonly committed: CommittedOffset;
}

export function commitRecord({ groupId, topicId, topic, partition, committed }: Commit): RecordInput {
  const { offset, leaderEpoch, metadata, commitTimestampMs: commitTimestamp } = committed;
  return {
    timestamp: commitTimestamp,
    key: commitKey({ group: groupId, topic, partition }),
    value: commitValue({ offset, leaderEpoch, metadata, commitTimestamp, topicId }),
  };
}

export function commitTombstone(
  group: string,
  topic: string,
  partition: number,
  timestamp: number,
): RecordInput {
  return { timestamp, key: commitKey({ group, topic, partition }), value: null };
}

export function groupTombstone(group: string, timestamp: number): RecordInput {
  return { timestamp, key: groupKey({ group }), value: null };
}

/** Encodes a group in the classic group metadata format, regardless of the protocol that its members use. */
export function groupRecord(group: GroupImage, image: MetadataImage, timestamp: number): RecordInput {
  const { classic, assignmentEpoch: generation, emptySinceMs, members } = group;
  return {
    timestamp,
    key: groupKey({ group: group.id }),
    value: groupValue({
      generation,
      protocolType: classic?.protocolType ?? CONSUMER_PROTOCOL_TYPE,
      protocol: classic ? classic.protocolName : group.assignorName,
      leader: classic?.leaderId ?? null,
      currentStateTimestamp: emptySinceMs,
      members: [...members.values()].map((member) => {
        const { memberMetadata, memberAssignment } = encodeMember(member, group, image);
        return {
          memberId: member.memberId,
          groupInstanceId: member.instanceId,
          clientId: member.clientId,
          clientHost: member.clientHost,
          rebalanceTimeout: member.rebalanceTimeoutMs,
          sessionTimeout: member.sessionTimeoutMs,
          subscription: memberMetadata,
          assignment: memberAssignment,
        };
      }),
    }),
  };
}

function encoder<Fields>(
  name: string,
  schema: Schema<Fields>,
  { version, flexible = false }: { readonly version: number; readonly flexible?: boolean },
): (fields: Fields) => Uint8Array {
  const code = compileKafka(schema, name, { version, flexible });
  return (fields) => {
    const writer = new KafkaWriter();
    writer.int16(version);
    code.write(writer, fields);
    return writer.whole();
  };
}
