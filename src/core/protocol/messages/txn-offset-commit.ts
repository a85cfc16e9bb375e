import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int16, int32, int64, string, struct, uuid } from '../schema.ts';

/** Version 6 names topics by id (KIP-1319). */
const topicId = () => uuid().since(6).sinceProtocol(13, { ignorable: true }).optional();

/** Commits a group's offsets as part of a transaction. */
export const TxnOffsetCommit = api({
  key: 28,
  name: 'TxnOffsetCommit',
  since: 5,
  kafka: { versions: [0, 6], flexible: 3 },
  access: [
    { operation: 'write', on: 'transactionalId', named: 'transactionalId' },
    { operation: 'read', on: 'group', named: 'groupId' },
    { operation: 'read', on: 'topic', named: 'topics', orByKey: true },
  ],
  distinct: { response: ['topics.partitions'] },
  request: struct({
    transactionalId: string(),
    groupId: string(),
    producerId: int64(),
    producerEpoch: int16(),
    generationIdOrMemberEpoch: int32().since(3).default(-1),
    memberId: string().since(3),
    groupInstanceId: string().since(3).nullable(),
    topics: array(
      struct({
        name: string().until(5),
        topicId: topicId(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            committedOffset: int64(),
            committedLeaderEpoch: int32().since(2).default(-1),
            committedMetadata: string().nullable(),
          }),
        ),
      }),
    ),
  }),
  response: struct({
    throttleTimeMs: int32(),
    topics: array(
      struct({
        name: string().until(5),
        topicId: topicId(),
        partitions: array(struct({ partitionIndex: int32(), errorCode: int16() })),
      }),
    ),
  }),
  errorResponse: ({ topics }, { code }) => ({
    throttleTimeMs: 0,
    topics: topics.map(({ partitions, ...topic }) => ({
      ...topic,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: code })),
    })),
  }),
});

export type TxnOffsetCommitRequest = RequestOf<typeof TxnOffsetCommit>;
export type TxnOffsetCommitResponse = ResponseOf<typeof TxnOffsetCommit>;
