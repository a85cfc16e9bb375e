import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int16, int32, int64, string, struct, uuid } from '../schema.ts';

/** Identifies the topic in Kafka versions without topic ids. */
const topicName = () => string().until(9).sinceProtocol(4, { ignorable: true }).optional();

/** Commits a group's offsets. */
export const OffsetCommit = api({
  key: 8,
  name: 'OffsetCommit',
  kafka: { versions: [2, 10], flexible: 8 },
  access: [
    { operation: 'read', on: 'group', named: 'groupId' },
    { operation: 'read', on: 'topic', named: 'topics', orByKey: true },
  ],
  distinct: { response: ['topics.partitions'] },
  request: struct({
    groupId: string(),
    /** The group generation or member epoch, or -1 for a consumer with manually assigned partitions. */
    generationIdOrMemberEpoch: int32().default(-1),
    memberId: string(),
    groupInstanceId: string().since(7).nullable(),
    /**
     * The broker ignores this field and applies the cluster's offset retention, as Kafka does since version 5
     * of this API.
     */
    retentionTimeMs: int64().since(2).until(4).default(-1).sinceProtocol(4, { ignorable: true }).optional(),
    topics: array(
      struct({
        name: topicName(),
        topicId: uuid().since(10),
        partitions: array(
          struct({
            partitionIndex: int32(),
            committedOffset: int64(),
            committedLeaderEpoch: int32().since(6).default(-1),
            committedMetadata: string().nullable(),
          }),
        ),
      }),
    ),
  }),
  response: struct({
    throttleTimeMs: int32().since(3),
    topics: array(
      struct({
        name: topicName(),
        topicId: uuid().since(10),
        partitions: array(struct({ partitionIndex: int32(), errorCode: int16() })),
      }),
    ),
  }),
  errorResponse: ({ topics }, { code }) => ({
    throttleTimeMs: 0,
    topics: topics.map(({ name, topicId, partitions }) => ({
      name,
      topicId,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: code })),
    })),
  }),
});

export type OffsetCommitRequest = RequestOf<typeof OffsetCommit>;
export type OffsetCommitResponse = ResponseOf<typeof OffsetCommit>;
