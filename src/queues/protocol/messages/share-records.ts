/** The APIs that look at and discard single records of a share partition. Only its leader knows their states. */

import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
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
} from '../../../core/protocol/schema.ts';
import { offsetRange } from './write-share-state.ts';

/** The states of an unfinished record, as `DescribeSharePartition` counts them. */
export const SHARE_RECORD_STATES = ['waiting', 'running', 'retrying'] as const;

/** The number of ranges that one request may list or discard. */
export const SHARE_RANGES_PER_REQUEST_MAX = 1_000;

const common = { since: FEATURE_LEVEL.jobLeases, minVersion: 0, maxVersion: 0 } as const;
const sharePartition = { groupId: string(), topic: string(), partition: int32() };

/** Lists a group's unfinished records. The ranges may include transaction markers and aborted records. */
export const ListShareRecords = api({
  ...common,
  key: 10090,
  name: 'ListShareRecords',
  access: [
    { operation: 'describe', on: 'group', named: 'groupId' },
    { operation: 'describe', on: 'topic', named: 'topic' },
  ],
  request: struct({
    ...sharePartition,
    fromOffset: int64(),
    /** An index of `SHARE_RECORD_STATES`, or -1 for all states. */
    state: int8(),
    rangesMax: int32(),
  }),
  response: struct({
    ranges: array(
      struct({
        ...offsetRange,
        state: int8(),
        /** The attempts that have begun at this offset. */
        deliveryCount: int16(),
        /** The member that holds the records. */
        memberId: string().nullable(),
        /** The time for which this leader has known the lock, or -1. */
        runningMs: int64(),
        /** The end of the backoff, or -1. */
        retryAtMs: int64(),
      }),
    ),
  }),
});

/** The ticket of a tracked job that has failed. */
const failedTicket = struct({
  offset: int64(),
  token: string(256),
  turn: int32(),
  error: string(),
  attempts: int16(),
});
export type FailedTicket = Infer<typeof failedTicket>;

/** Finishes records that wait for a member or a backoff, without delivering them. The response is sent once that is durable. */
export const DiscardShareRecords = api({
  ...common,
  key: 10091,
  name: 'DiscardShareRecords',
  access: [
    { operation: 'read', on: 'group', named: 'groupId' },
    { operation: 'read', on: 'topic', named: 'topic' },
  ],
  /** The ranges must be ascending and disjoint. */
  request: struct({
    ...sharePartition,
    ranges: array(struct(offsetRange)),
    /** Discards only the backoff of the records, which keep their place. */
    onlyBackoff: bool().optional().sinceProtocol(FEATURE_LEVEL.jobRecords),
    /** Rejects this record instead of discarding `ranges`, so that it becomes a dead letter. */
    failed: failedTicket.nullable().optional().sinceProtocol(FEATURE_LEVEL.ticketRejection),
    /** Spares the records that a member has had. */
    onlyUndelivered: bool().optional().sinceProtocol(FEATURE_LEVEL.ticketCopies),
  }),
  /** The offsets that this request finished, which may include transaction markers and aborted records. */
  response: struct({ discarded: array(struct(offsetRange)) }),
});

export type DiscardOptions = Pick<
  RequestOf<typeof DiscardShareRecords>,
  'onlyBackoff' | 'onlyUndelivered' | 'failed'
>;
export type ListShareRecordsRequest = RequestOf<typeof ListShareRecords>;
export type ListedShareRange = ResponseOf<typeof ListShareRecords>['ranges'][number];
