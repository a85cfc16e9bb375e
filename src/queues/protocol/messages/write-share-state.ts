import { NODES_ONLY } from '../../../core/protocol/access/access.ts';
import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import {
  array,
  bool,
  int8,
  int16,
  int32,
  int64,
  string,
  struct,
  uuid,
} from '../../../core/protocol/schema.ts';

const LEASES = FEATURE_LEVEL.jobLeases;

/** The number of ranges at which a leader leaves further changes for its next request. */
export const SHARE_WRITE_RANGES_MAX = 5_000;

/** The fields of an inclusive range of offsets. */
export const offsetRange = { firstOffset: int64(), lastOffset: int64() };

/** Consecutive records with the same durable delivery state. */
export const shareRange = struct({
  ...offsetRange,
  /** One of `RANGE_STATE` in `metadata/share-ranges.ts`. */
  state: int8(),
  deliveryCount: int16(),
  /** The wall-clock time before which the records are not delivered again, or 0. */
  retryAtMs: int64(),
  /** The last error. It is stored only while the records wait to be written to the dead-letter topic. */
  error: string().nullable().optional(),
  /** The member whose lease the next leader must honor. The state and the count are those from before its attempt. */
  holder: string().nullable().optional().sinceProtocol(LEASES),
  /** True if a member chose `retryAtMs`, so the group's longest backoff does not limit it. */
  isPostponed: bool().optional().sinceProtocol(LEASES),
  /** Marks some records of an available range as finished. `metadata/packed-ranges.ts` has the format. */
  finishedBits: string().nullable().optional().sinceProtocol(FEATURE_LEVEL.keyFairness),
});

/** Changes to the postponements and rate limits of a group's keys. All times are wall-clock times. */
export const keyUsageChanges = {
  keys: array(
    struct({
      /** The result of `keyHashOf`. */
      key: int64(),
      postponedUntilMs: int64(),
      /** The latest interval of the key's rate limit, and the deliveries in it. */
      startedMs: int64(),
      deliveries: int32(),
    }),
  ),
  /** Deletes the keys whose postponement and interval are over. */
  expiry: struct({ nowMs: int64(), intervalMs: int32() }).nullable(),
};

/** What the owner of a queue's claimable jobs publishes. */
export const ownerState = {
  groupId: string(),
  /** The status topic, its leader epoch, and a number that grows with each write. */
  topicId: uuid(),
  leaderEpoch: int32(),
  sequence: int64(),
  /** The limits that BullMQ has set. A concurrency of -1 and a rate of 0 jobs are no limits. */
  limits: struct({
    concurrency: int32(),
    rateJobs: int32(),
    rateIntervalMs: int64(),
    /** True for the `limiter` of a worker, which applies only if the group has no rate limit. */
    isWorkerRate: bool(),
  }),
  /** The job time before which no job starts. Any change of it ends the current interval of the rate limit. */
  throttledUntilMs: int64(),
  /** True while the owner starts jobs without grants, because it knows of no share partitions. */
  isAlone: bool(),
};

const permitGrant = struct({
  granted: int32(),
  remainingMs: int32(),
  /** If not 0, further permits may be free after this time, because they are reserved for another kind of job. */
  retryMs: int32().optional().sinceProtocol(FEATURE_LEVEL.queueLimiters, { ignorable: true }),
});

/**
 * A node stores the changes of all share partitions that it leads in the metadata log. This API replaces
 * Kafka's share coordinator APIs (83 to 87). There is no read API, because every node has the metadata.
 */
export const WriteShareState = api({
  key: 10004,
  name: 'WriteShareState',
  since: 12,
  access: NODES_ONLY,
  request: struct({
    partitions: array(
      struct({
        groupId: string(),
        topicId: uuid(),
        partition: int32(),
        leaderEpoch: int32(),
        stateEpoch: int64(),
        /** Grows with each write of one leader, so that a delayed request cannot undo a later one. */
        sequence: int64(),
        /** All records below this offset are finished. A value below the stored one has no effect. */
        startOffset: int64(),
        /** The changed ranges, sorted and disjoint. */
        ranges: array(shareRange),
        /** If the log has lost its end, the offset from which the stored state is discarded first. */
        truncateAt: int64().default(-1).optional(),
        /** Records that become finished if a transaction commits. */
        transactions: array(
          struct({
            transactionalId: string(),
            producerId: int64(),
            producerEpoch: int16(),
            ranges: array(struct(offsetRange)),
          }),
        ).optional(),
        /** Under a concurrency limit, the slots that the partition keeps, and those that it requests in addition. */
        slotsUsed: int32().optional().sinceProtocol(LEASES),
        slotsWanted: int32().optional().sinceProtocol(LEASES),
        keyUsage: struct(keyUsageChanges).nullable().optional().sinceProtocol(FEATURE_LEVEL.keyFairness),
      }),
    ),
    /** Requests to deliver `count` records of a group that has a rate limit. */
    permits: array(struct({ groupId: string(), count: int32() })).optional(),
    /** Topics whose share partitions a leader needs although the group has not had a member yet. */
    creations: array(struct({ groupId: string(), topicId: uuid() }))
      .optional()
      .sinceProtocol(LEASES),
    owners: array(
      struct({
        ...ownerState,
        slotsUsed: int32(),
        slotsWanted: int32(),
        permitsWanted: int32(),
        /** The starts that the owner has counted in its current interval. */
        interval: permitGrant,
      }),
    )
      .optional()
      .sinceProtocol(FEATURE_LEVEL.queueLimiters),
  }),
  /** Unless the request fails as a whole, each list has the length and order of its counterpart in the request. */
  response: struct({
    errorCode: int16(),
    /** Every metadata image from this index on contains the write. */
    index: int64(),
    partitions: array(
      struct({
        errorCode: int16(),
        transactionErrorCodes: array(int16()),
        slotsGranted: int32().optional().sinceProtocol(LEASES),
      }),
    ),
    /** The granted permits expire after `remainingMs`, when the next interval can begin. */
    permits: array(permitGrant),
    owners: array(
      struct({ errorCode: int16(), isAlone: bool(), slotsGranted: int32(), permits: permitGrant }),
    )
      .optional()
      .sinceProtocol(FEATURE_LEVEL.queueLimiters),
  }),
});

export type WriteShareStateRequest = RequestOf<typeof WriteShareState>;
export type WriteShareStateResponse = ResponseOf<typeof WriteShareState>;
export type OwnerWrite = NonNullable<WriteShareStateRequest['owners']>[number];
export type OwnerResult = NonNullable<WriteShareStateResponse['owners']>[number];
export type PermitGrant = WriteShareStateResponse['permits'][number];
