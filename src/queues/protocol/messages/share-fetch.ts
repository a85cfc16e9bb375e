import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { currentLeader, NO_LEADER, nodeEndpoints } from '../../../core/protocol/messages/leader-hints.ts';
import {
  array,
  bool,
  int8,
  int16,
  int32,
  int64,
  records,
  string,
  struct,
  uuid,
} from '../../../core/protocol/schema.ts';
import { acknowledgementBatches, leaseNotices } from './share-acknowledge.ts';

const IGNORABLE = [FEATURE_LEVEL.jobLeases, { ignorable: true }] as const;
const CARRIED = [20, { ignorable: true }] as const;

/** Whether a fetch may exceed `maxRecords` to complete a batch (KIP-1206). */
export const SHARE_ACQUIRE_MODE = { batchOptimized: 0, recordLimit: 1 } as const;

/**
 * Acquires records for a member of a share group, and may carry acknowledgements (KIP-932). Over WebSocket,
 * requests overlap, so every positive session epoch continues the session.
 */
export const ShareFetch = api({
  key: 78,
  name: 'ShareFetch',
  since: 12,
  kafka: { versions: [1, 2], flexible: 0 },
  access: [
    { operation: 'read', on: 'group', named: 'groupId' },
    { operation: 'read', on: 'topic', named: 'topics' },
  ],
  distinct: { request: ['topics.partitions'] },
  request: struct({
    groupId: string().nullable(),
    memberId: string().nullable(),
    shareSessionEpoch: int32(),
    maxWaitMs: int32(),
    minBytes: int32(),
    maxBytes: int32().default(0x7fff_ffff),
    /** The limit for all partitions together. */
    maxRecords: int32(),
    batchSize: int32(),
    shareAcquireMode: int8().since(2).optional(),
    isRenewAck: bool().since(2).optional(),
    /** The partitions to add to the session, or to acknowledge records in. */
    topics: array(
      struct({
        topicId: uuid(),
        partitions: array(
          struct({ partitionIndex: int32(), acknowledgementBatches: acknowledgementBatches() }),
        ),
        /** Topics with a lower number are served first. */
        priority: int8().notInKafka().optional(),
      }),
    ),
    forgottenTopicsData: array(struct({ topicId: uuid(), partitions: array(int32()) })),
    /**
     * A suspect is a record whose holders repeatedly crashed or timed out. A broker gives a member one suspect
     * at a time, to find the record at fault. A member sets this flag for all brokers but one, so that it also
     * holds only one suspect in total.
     */
    excludesSuspects: bool().notInKafka().optional(),
    /**
     * A member with leases may number the fetches that carry acknowledgements, in ascending order from 1. The response
     * then does not wait for them. If one fails, the leader asks for a report.
     */
    acknowledgementNumber: int64()
      .notInKafka()
      .optional()
      .sinceProtocol(...CARRIED),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    acquisitionLockTimeoutMs: int32(),
    responses: array(
      struct({
        topicId: uuid(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            errorCode: int16(),
            errorMessage: string().nullable(),
            acknowledgeErrorCode: int16(),
            acknowledgeErrorMessage: string().nullable(),
            currentLeader: currentLeader(),
            /** The batches may contain records that were not acquired, which the member must skip. */
            records: records(),
            acquiredRecords: array(
              struct({
                firstOffset: int64(),
                lastOffset: int64(),
                deliveryCount: int16(),
                isSuspect: bool().notInKafka().optional(),
                /** True for a suspect whose next loss may be final. Its process should start nothing else. */
                isIsolated: bool()
                  .notInKafka()
                  .optional()
                  .sinceProtocol(...IGNORABLE),
              }),
            ),
            /** True if the partition serves its keys in turn, so that a member can postpone a key. */
            isFair: bool().notInKafka().optional().sinceProtocol(FEATURE_LEVEL.keyFairness, IGNORABLE[1]),
          }),
        ),
      }),
    ),
    nodeEndpoints: nodeEndpoints(),
    /** True if a suspect was available but was not acquired. */
    hasSuspects: bool().notInKafka().optional(),
    /** If the group's rate or concurrency limit held records back, the time until it may allow more. Otherwise 0. */
    rateLimitedMs: int32().notInKafka().optional(),
    ...leaseNotices(),
    /** The time that the fetch waited before its locks began. */
    waitedMs: int32()
      .notInKafka()
      .optional()
      .sinceProtocol(...IGNORABLE),
    /** The group's `share.delivery.count.limit`, or 0 if the leader does not report it. */
    deliveryCountLimit: int16()
      .notInKafka()
      .optional()
      .sinceProtocol(...IGNORABLE),
    /** The acknowledgements up to this `acknowledgementNumber` are durable. It is -1 if the leader ignores the numbers. */
    confirmedNumber: int64()
      .default(-1)
      .notInKafka()
      .optional()
      .sinceProtocol(...CARRIED),
  }),
  errorResponse: ({ topics }, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    acquisitionLockTimeoutMs: 0,
    responses: topics.map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map(({ partitionIndex, acknowledgementBatches }) => ({
        partitionIndex,
        errorCode: code,
        errorMessage: null,
        acknowledgeErrorCode: acknowledgementBatches.length > 0 ? code : 0,
        acknowledgeErrorMessage: null,
        currentLeader: NO_LEADER,
        records: [],
        acquiredRecords: [],
      })),
    })),
  }),
});

export type ShareFetchRequest = RequestOf<typeof ShareFetch>;
export type ShareFetchResponse = ResponseOf<typeof ShareFetch>;
