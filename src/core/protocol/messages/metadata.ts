import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, int16, int32, int64, string, struct, uuid } from '../schema.ts';
import { authorizedOperations } from './authorized-operations.ts';

/**
 * Returns the brokers, the controller and partition metadata. Topics are selected by name or id, and null
 * selects all.
 */
export const Metadata = api({
  key: 3,
  name: 'Metadata',
  kafka: { versions: [0, 13], flexible: 9 },
  access: [{ operation: 'describe', on: 'topic', named: 'topics', shown: 'topics' }],
  distinct: { request: ['topics'] },
  request: struct({
    topics: array(struct({ topicId: uuid().since(10), name: string().nullable({ since: 10 }) })).nullable({
      since: 1,
      emptyBefore: true,
    }),
    allowAutoTopicCreation: bool().since(4).default(true),
    includeClusterAuthorizedOperations: bool().since(8).until(10).optional(),
    includeTopicAuthorizedOperations: bool().since(8).optional(),
    /** The requested topics that the client is about to write or read. See the config key `createTopicsOnUse`. */
    topicsToUse: array(string()).notInKafka().sinceProtocol(13, { ignorable: true }).optional(),
    /** The node first applies all committed metadata. Some nodes of protocol version 21 skip this field. */
    isLinearizable: bool().notInKafka().sinceProtocol(21, { ignorable: true }).optional(),
    /** Asks for an announcement on this connection whenever a node appears, or the quorum is lost or regained. */
    watchesNodes: bool().notInKafka().sinceProtocol(23, { ignorable: true }).optional(),
  }),
  response: struct({
    throttleTimeMs: int32().since(3),
    brokers: array(
      struct({ nodeId: int32(), host: string(), port: int32(), rack: string().since(1).nullable() }),
    ),
    clusterId: string().since(2).nullable(),
    controllerId: int32().since(1).default(-1),
    topics: array(
      struct({
        errorCode: int16(),
        name: string().nullable({ since: 12 }),
        topicId: uuid().since(10),
        isInternal: bool().since(1),
        partitions: array(
          struct({
            errorCode: int16(),
            partitionIndex: int32(),
            leaderId: int32(),
            leaderEpoch: int32().since(7).default(-1),
            replicaNodes: array(int32()),
            isrNodes: array(int32()),
            offlineReplicas: array(int32()).since(5),
            /** KIP-966: replicas outside the ISR that still hold everything committed. */
            eligibleLeaderReplicas: array(int32()).notInKafka(),
          }),
        ),
        topicAuthorizedOperations: authorizedOperations().since(8),
        /** The queue that owns the topic. It is empty if there is none, and null if that is unknown. */
        queue: string().nullable().notInKafka().sinceProtocol(15, { ignorable: true }).optional(),
      }),
    ),
    clusterAuthorizedOperations: authorizedOperations().since(8).until(10),
    errorCode: int16().since(13),
    /**
     * The metadata log offset that the responding broker has applied. Clients compare it to detect stale
     * responses.
     */
    metadataOffset: int64().notInKafka().sinceProtocol(3, { ignorable: true }).default(-1).optional(),
    /**
     * The latest registration of every broker as of `metadataOffset`. Each has a metadata log position and a
     * random incarnation id. By comparing them with those of earlier responses, a client can detect that the
     * metadata log was restored from an older copy.
     */
    registrations: array(
      struct({
        nodeId: int32(),
        brokerEpoch: int64(),
        incarnationId: uuid(),
        /** True if this registration belongs to the broker process that sent the response. */
        isResponder: bool(),
      }),
    )
      .notInKafka()
      .sinceProtocol(10, { ignorable: true })
      .optional(),
  }),
  errorResponse: ({ topics }, { code }) => ({
    throttleTimeMs: 0,
    brokers: [],
    clusterId: null,
    controllerId: -1,
    topics: (topics ?? []).map(({ name, topicId }) => ({
      errorCode: code,
      name,
      topicId,
      isInternal: false,
      partitions: [],
    })),
    errorCode: code,
  }),
});

export type MetadataRequest = RequestOf<typeof Metadata>;
export type MetadataResponse = ResponseOf<typeof Metadata>;

/** Requests only the cluster's id, brokers and controller. */
export const NO_TOPICS: MetadataRequest = { topics: [], allowAutoTopicCreation: false };

/** An announcement is a Metadata response without topics, with this correlation id. */
export const ANNOUNCEMENT_CORRELATION_ID = 2 ** 31 - 2;

/**
 * A quorum recovery continues the metadata log at the next multiple of this number, so `metadataOffset` shows which
 * generation of the quorum a node belongs to.
 */
export const GENERATION_ENTRIES = 2 ** 40;
