import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, int16, int32, int64, string, struct, uuid } from '../schema.ts';

const fetchedPartition = () =>
  struct({
    partitionIndex: int32(),
    /** The committed offset, or -1 if the group has not committed an offset for this partition. */
    committedOffset: int64().default(-1),
    committedLeaderEpoch: int32().since(5).default(-1),
    metadata: string().nullable(),
    errorCode: int16(),
  });

/** Identifies the topic in Kafka versions without topic ids. */
const topicName = () => string().until(9).sinceProtocol(4, { ignorable: true }).optional();

const rejectedTopic = <Topic extends { readonly partitionIndexes: readonly number[] }>(
  { partitionIndexes, ...topic }: Topic,
  errorCode: number,
) => ({
  ...topic,
  partitions: partitionIndexes.map((partitionIndex) => ({
    partitionIndex,
    committedOffset: -1,
    committedLeaderEpoch: -1,
    metadata: '',
    errorCode,
  })),
});

/**
 * Returns the committed offsets of groups, for all topics if `topics` is null. Kafka's versions up to 7 query
 * one group and use the top-level fields.
 */
export const OffsetFetch = api({
  key: 9,
  name: 'OffsetFetch',
  kafka: { versions: [1, 10], flexible: 6 },
  access: [
    // The empty id names a group too, unless the request lists its groups.
    {
      operation: 'describe',
      on: 'group',
      named: 'groupId',
      when: ({ groupId, groups }) => groupId !== '' || groups.length === 0,
    },
    { operation: 'describe', on: 'topic', named: 'topics', shown: 'topics' },
    { operation: 'describe', on: 'group', named: 'groups' },
    { operation: 'describe', on: 'topic', named: 'groups.topics', shown: 'groups.topics' },
  ],
  distinct: { request: ['topics.partitionIndexes', 'groups.topics.partitionIndexes'] },
  request: struct({
    groupId: string().until(7).sinceProtocol(4, { ignorable: true }).optional(),
    topics: array(struct({ name: string(), partitionIndexes: array(int32()) }))
      .until(7)
      .nullable({ since: 2 })
      .sinceProtocol(4, { ignorable: true })
      .optional(),
    groups: array(
      struct({
        groupId: string(),
        memberId: string().since(9).nullable(),
        memberEpoch: int32().since(9).default(-1),
        topics: array(
          struct({ name: topicName(), topicId: uuid().since(10), partitionIndexes: array(int32()) }),
        ).nullable(),
      }),
    ).since(8),
    requireStable: bool().since(7),
  }),
  response: struct({
    throttleTimeMs: int32().since(3),
    topics: array(struct({ name: string(), partitions: array(fetchedPartition()) }))
      .until(7)
      .sinceProtocol(4, { ignorable: true })
      .optional(),
    errorCode: int16().since(2).until(7).sinceProtocol(4, { ignorable: true }).optional(),
    groups: array(
      struct({
        groupId: string(),
        topics: array(
          struct({ name: topicName(), topicId: uuid().since(10), partitions: array(fetchedPartition()) }),
        ),
        errorCode: int16(),
      }),
    ).since(8),
  }),
  errorResponse: ({ topics, groups }, { code }) => ({
    throttleTimeMs: 0,
    topics: (topics ?? []).map((topic) => rejectedTopic(topic, code)),
    errorCode: code,
    groups: groups.map(({ groupId, topics: requested }) => ({
      groupId,
      topics: (requested ?? []).map((topic) => rejectedTopic(topic, code)),
      errorCode: code,
    })),
  }),
});

export type OffsetFetchRequest = RequestOf<typeof OffsetFetch>;
export type OffsetFetchResponse = ResponseOf<typeof OffsetFetch>;
