import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bytes, int8, int16, int32, int64, records, string, struct, uuid } from '../schema.ts';
import { currentLeader, NO_LEADER, nodeEndpoints, offsetGaps } from './leader-hints.ts';

/**
 * Reads record batches for consumers and followers, waiting up to `maxWaitMs` for `minBytes`. Topics are
 * identified by id, or by name if the id is zero. Over WebSocket, version 1 indicates that the consumer
 * honors `preferredReadReplica`.
 */
export const Fetch = api({
  key: 1,
  name: 'Fetch',
  maxVersion: 1,
  kafka: { versions: [4, 18], flexible: 12 },
  access: [
    { operation: 'clusterAction', on: 'cluster', when: ({ replicaState }) => replicaState.replicaId >= 0 },
    {
      operation: 'read',
      on: 'topic',
      named: 'topics',
      when: ({ replicaState }) => replicaState.replicaId < 0,
    },
  ],
  distinct: { request: ['topics.partitions'] },
  request: struct({
    clusterId: string().since(12).tagged(0).nullable().optional(),
    /** The fetching replica's id in Kafka's versions up to 14. In Odradek only consumers use these versions. */
    replicaId: int32().until(14).default(-1).optional(),
    replicaState: struct({
      /** The broker id of the fetching replica, or -1 for a consumer. */
      replicaId: int32().default(-1),
      /** The broker epoch of the fetching replica (KIP-903); -1 for a consumer. */
      replicaEpoch: int64().default(-1),
    })
      .since(15)
      .tagged(1),
    maxWaitMs: int32(),
    minBytes: int32(),
    maxBytes: int32().default(0x7fff_ffff),
    isolationLevel: int8(),
    /** The fetch session id (KIP-227). A fetch without a session has id 0 and epoch -1. */
    sessionId: int32().since(7).optional(),
    sessionEpoch: int32().since(7).default(-1).optional(),
    topics: array(
      struct({
        topic: string().until(12).optional(),
        topicId: uuid().since(13),
        partitions: array(
          struct({
            partition: int32(),
            currentLeaderEpoch: int32().since(9).default(-1),
            fetchOffset: int64(),
            /**
             * The leader epoch of the fetcher's last record, or -1 if unknown. The leader uses it to detect
             * log divergence (KIP-595).
             */
            lastFetchedEpoch: int32().since(12).default(-1),
            logStartOffset: int64().since(5).default(-1),
            partitionMaxBytes: int32(),
            replicaDirectoryId: uuid().since(17).tagged(0).optional(),
            /** The high watermark that the follower knows (KIP-1166). */
            highWatermark: int64().since(18).tagged(1).default(Number.MAX_SAFE_INTEGER).optional(),
          }),
        ),
      }),
    ),
    forgottenTopicsData: array(
      struct({
        topic: string().until(12),
        topicId: uuid().since(13),
        partitions: array(int32()),
      }),
    )
      .since(7)
      .optional(),
    rackId: string().since(11),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16().since(7),
    /** The fetch session id, or 0 if no session was created. */
    sessionId: int32().since(7).optional(),
    responses: array(
      struct({
        topic: string().until(12).optional(),
        topicId: uuid().since(13),
        partitions: array(
          struct({
            partitionIndex: int32(),
            errorCode: int16(),
            highWatermark: int64(),
            lastStableOffset: int64().default(-1),
            logStartOffset: int64().since(5).default(-1),
            /**
             * The point at which the fetcher's log diverges from the leader's. The epoch is -1 if there is no
             * divergence.
             */
            divergingEpoch: struct({ epoch: int32().default(-1), endOffset: int64().default(-1) })
              .since(12)
              .tagged(0),
            currentLeader: currentLeader().since(12).tagged(1),
            /**
             * The end offset and last leader epoch of the records that the leader has deleted from the start
             * of its log. A follower that is behind this offset restarts its log there. (In KRaft, this field
             * identifies the snapshot to fetch.)
             */
            snapshotId: struct({ endOffset: int64().default(-1), epoch: int32().default(-1) })
              .since(12)
              .tagged(2)
              .optional(),
            /**
             * The aborted transactions in the fetched range, sorted by `firstOffset`. Null for
             * `read_uncommitted` fetches.
             */
            abortedTransactions: array(struct({ producerId: int64(), firstOffset: int64() }))
              .nullable()
              .optional(),
            preferredReadReplica: int32().since(11).default(-1),
            records: records(),
            /**
             * The leader's producer state as of its log start offset. A follower that has fallen behind that
             * offset needs it, because the records from which it could rebuild the state have been deleted.
             */
            producerSnapshot: bytes().notInKafka().sinceProtocol(3, { ignorable: true }).optional(),
            /** With `OFFSET_MOVED_TO_TIERED_STORAGE`, the leader epochs of the records that the follower skips. */
            remoteEpochs: array(struct({ epoch: int32(), startOffset: int64() }))
              .notInKafka()
              .sinceProtocol(13, { ignorable: true })
              .optional(),
            gaps: offsetGaps(),
            /** For a follower, the offset below which compaction has removed tombstones. */
            purgedOffset: int64().notInKafka().sinceProtocol(25, { ignorable: true }).optional(),
          }),
        ),
      }),
    ),
    nodeEndpoints: nodeEndpoints().since(16).tagged(0),
  }),
  errorResponse: ({ topics }, { code }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    responses: topics.map(({ topic, topicId, partitions }) => ({
      topic,
      topicId,
      partitions: partitions.map(({ partition }) => ({
        partitionIndex: partition,
        errorCode: code,
        highWatermark: -1,
        lastStableOffset: -1,
        logStartOffset: -1,
        divergingEpoch: { epoch: -1, endOffset: -1 },
        currentLeader: NO_LEADER,
        preferredReadReplica: -1,
        records: [],
      })),
    })),
  }),
});

export type FetchRequest = RequestOf<typeof Fetch>;
export type FetchResponse = ResponseOf<typeof Fetch>;
