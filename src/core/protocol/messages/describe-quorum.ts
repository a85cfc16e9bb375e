import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { OLDEST_PROTOCOL_VERSION } from '../protocol-version.ts';
import { array, bool, int16, int32, int64, string, struct, uint16, uuid } from '../schema.ts';

const replicas = () =>
  array(
    struct({ replicaId: int32(), directoryId: uuid(), logEndOffset: int64(), lastResponseMsAgo: int64() }),
  ).notInKafka();

/** The replica state in Kafka's format. */
const replicaStates = () =>
  array(
    struct({
      replicaId: int32(),
      replicaDirectoryId: uuid().since(2),
      logEndOffset: int64(),
      lastFetchTimestamp: int64().since(1).default(-1),
      lastCaughtUpTimestamp: int64().since(1).default(-1),
    }),
  );

/**
 * Returns the leader's view of the metadata quorum. Kafka clients request the metadata partition and read
 * `topics` and `nodes`; Odradek's client reads the top-level fields.
 */
export const DescribeQuorum = api({
  key: 55,
  name: 'DescribeQuorum',
  kafka: { versions: [0, 2], flexible: 0 },
  access: [{ operation: 'describe', on: 'cluster' }],
  distinct: { request: ['topics.partitions'] },
  request: struct({
    topics: array(struct({ topicName: string(), partitions: array(struct({ partitionIndex: int32() })) }))
      .sinceProtocol(4, { ignorable: true })
      .optional(),
    /** The leader first confirms with the voters that `highWatermark` includes every committed entry. */
    isLinearizable: bool().notInKafka().sinceProtocol(14, { ignorable: true }).optional(),
  }),
  response: struct({
    errorCode: int16(),
    errorMessage: string().since(2).nullable().sinceProtocol(4, { ignorable: true }).optional(),
    topics: array(
      struct({
        topicName: string(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            errorCode: int16(),
            errorMessage: string().since(2).nullable(),
            leaderId: int32(),
            leaderEpoch: int32(),
            highWatermark: int64(),
            currentVoters: replicaStates(),
            observers: replicaStates(),
          }),
        ),
      }),
    )
      .sinceProtocol(4, { ignorable: true })
      .optional(),
    nodes: array(
      struct({
        nodeId: int32(),
        listeners: array(struct({ name: string(), host: string(), port: uint16() })),
      }),
    )
      .since(2)
      .sinceProtocol(4, { ignorable: true })
      .optional(),
    leaderId: int32().notInKafka().default(-1),
    leaderEpoch: int32().notInKafka(),
    highWatermark: int64().notInKafka(),
    currentVoters: replicas(),
    observers: replicas(),
    /** The cluster's feature level, according to the active controller. */
    catalogueLevel: int32()
      .notInKafka()
      .default(OLDEST_PROTOCOL_VERSION)
      .sinceProtocol(3, { ignorable: true }),
    /** The nodes that block the next feature level because they have not reported support for it. */
    catalogueHeldBackBy: array(int32()).notInKafka().sinceProtocol(3, { ignorable: true }),
  }),
  errorResponse: (_, { code, message }) => ({
    errorCode: code,
    errorMessage: message,
    leaderId: -1,
    leaderEpoch: 0,
    highWatermark: 0,
    currentVoters: [],
    observers: [],
    catalogueLevel: OLDEST_PROTOCOL_VERSION,
    catalogueHeldBackBy: [],
  }),
});

export type DescribeQuorumRequest = RequestOf<typeof DescribeQuorum>;
export type DescribeQuorumResponse = ResponseOf<typeof DescribeQuorum>;
