import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { currentLeader, NO_LEADER, nodeEndpoints } from '../../../core/protocol/messages/leader-hints.ts';
import {
  array,
  bool,
  type Infer,
  int8,
  int16,
  int32,
  int64,
  string,
  struct,
  uuid,
} from '../../../core/protocol/schema.ts';

const LEASES = FEATURE_LEVEL.jobLeases;

/** The outcomes that a share consumer can report for an acquired record (KIP-932, KIP-1222). */
export const ACKNOWLEDGE_TYPE = {
  /** The offset has no record. */
  gap: 0,
  accept: 1,
  release: 2,
  reject: 3,
  renew: 4,
  /** An Odradek extension: releases a record that was not processed, without a backoff or a counted attempt. */
  unprocessed: 100,
  /** An Odradek extension: releases a record for `delayMs`, without a counted attempt. */
  postpone: 101,
} as const;

/** The share session epochs that open and close a session. */
export const SHARE_SESSION_EPOCH = { open: 0, close: -1 } as const;

/** The longest time for which a record can be postponed. */
export const POSTPONE_MS_MAX = 365 * 86_400_000;

/** The time that a member with leases has to report its locks, after its connection closed or the leader changed. */
export const LEASE_GRACE_MS = 3_000;

/** What a leader asks of a member with leases, in any response. */
export const leaseNotices = () => ({
  /** True if a partition delivers nothing until the member has reported its locks. */
  wantsReport: bool().notInKafka().optional().sinceProtocol(LEASES),
  /** True if the member's topics or their leaders may have changed. */
  isMetadataStale: bool().notInKafka().optional().sinceProtocol(LEASES),
});

/** The broker truncates the error text of an acknowledgement to this length. */
export const ACKNOWLEDGEMENT_ERROR_CHARS_MAX = 1000;

/** Ascending offset ranges, each with one type for all of its offsets or one type per offset. */
export const acknowledgementBatches = () =>
  array(
    struct({
      firstOffset: int64(),
      lastOffset: int64(),
      acknowledgeTypes: array(int8()),
      /** The reason for a release or rejection, which the dead letter will show. */
      error: string().nullable().notInKafka().optional(),
      /** The attempt that the member holds, or 0. With it, a leader that does not know the lock can restore it. */
      deliveryCount: int16().notInKafka().optional().sinceProtocol(LEASES),
      /** The leader epoch of the records' batch. After an unclean election, other records can have their offsets. */
      leaderEpoch: int32().notInKafka().optional().sinceProtocol(LEASES),
      /** The time for which the records are postponed. */
      delayMs: int64().notInKafka().optional().sinceProtocol(LEASES),
      /** The `keyHashOf` the records' key if its other records are postponed too, and otherwise -1. A renewal can have it. */
      postponedKey: int64().default(-1).notInKafka().optional().sinceProtocol(FEATURE_LEVEL.keyFairness),
      /** True if the postponed records were not worked on, so that their delivery does not count against a rate limit. */
      isUnstarted: bool()
        .notInKafka()
        .optional()
        .sinceProtocol(FEATURE_LEVEL.unstartedJobs, { ignorable: true }),
    }),
  );

export type AcknowledgementBatch = Infer<ReturnType<typeof acknowledgementBatches>>[number];

/** Reports the outcomes of acquired records (KIP-932). The response is sent once they are durable. */
export const ShareAcknowledge = api({
  key: 79,
  name: 'ShareAcknowledge',
  since: 12,
  kafka: { versions: [1, 2], flexible: 0 },
  access: [
    { operation: 'read', on: 'group', named: 'groupId' },
    { operation: 'write', on: 'transactionalId', named: 'transactionalId' },
    { operation: 'read', on: 'topic', named: 'topics' },
  ],
  distinct: { request: ['topics.partitions'] },
  request: struct({
    groupId: string().nullable(),
    memberId: string().nullable(),
    shareSessionEpoch: int32(),
    isRenewAck: bool().since(2).optional(),
    topics: array(
      struct({
        topicId: uuid(),
        partitions: array(
          struct({ partitionIndex: int32(), acknowledgementBatches: acknowledgementBatches() }),
        ),
      }),
    ),
    /** If set, the records are accepted only if this producer's open transaction commits. */
    transactionalId: string().nullable().notInKafka().optional(),
    producerId: int64().default(-1).notInKafka().optional(),
    producerEpoch: int16().default(-1).notInKafka().optional(),
    /**
     * A report opens or resumes a session whose locks are leases. It renews all locks that the member holds in the
     * listed partitions, and the leader returns the member's other records there.
     */
    isReport: bool().notInKafka().optional().sinceProtocol(LEASES),
    /** True if the member's process also runs records of other leaders or groups, any of which may crash it. */
    hasOtherWork: bool().notInKafka().optional().sinceProtocol(LEASES),
    /** If true, a response without `wantsReport` also confirms the acknowledgements of all earlier fetches. */
    confirmsFetches: bool().notInKafka().optional().sinceProtocol(20),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    acquisitionLockTimeoutMs: int32().since(2),
    responses: array(
      struct({
        topicId: uuid(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            errorCode: int16(),
            errorMessage: string().nullable(),
            currentLeader: currentLeader(),
            /**
             * The offsets that the member no longer held, while its other acknowledgements took effect. For
             * Kafka clients and in transactions, such an offset fails the partition with INVALID_RECORD_STATE.
             */
            notAcquired: array(
              struct({
                firstOffset: int64(),
                lastOffset: int64(),
                /** True if the records durably have the requested outcome, perhaps from an earlier request. */
                isDecided: bool().optional().sinceProtocol(LEASES),
              }),
            )
              .notInKafka()
              .optional(),
          }),
        ),
      }),
    ),
    nodeEndpoints: nodeEndpoints(),
    ...leaseNotices(),
  }),
  errorResponse: ({ topics }, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    acquisitionLockTimeoutMs: 0,
    responses: topics.map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode: code,
        errorMessage: null,
        currentLeader: NO_LEADER,
      })),
    })),
  }),
});

export type ShareAcknowledgeRequest = RequestOf<typeof ShareAcknowledge>;
export type ShareAcknowledgeResponse = ResponseOf<typeof ShareAcknowledge>;
