import { NODES_ONLY } from '../access/access.ts';
import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int8, int16, int32, int64, string, struct, uuid } from '../schema.ts';

/** A reference to one immutable object of tiered storage: a segment, or a manifest that lists further entries. */
export const remoteEntry = struct({
  /** 0 for a segment. A manifest of level n lists entries of level n - 1. */
  level: int8(),
  /** The unique part of the object's key. */
  id: string(),
  baseOffset: int64(),
  /** The offset after the last record. */
  endOffset: int64(),
  /** The size of the record batches. */
  sizeBytes: int64(),
  /** The size of the object itself. */
  objectBytes: int64(),
  maxTimestamp: int64(),
  /** The time from which retention counts: `maxTimestamp`, or the time of the upload if that is implausible. */
  writtenMs: int64(),
});

/** The fields that describe the remote tier of a partition. */
export const remoteContent = {
  /** The log start offset. It may lie inside the first entry. */
  startOffset: int64(),
  /** The first offset that is not uploaded. */
  endOffset: int64(),
  /** The leader epoch of the record before `endOffset`, or -1. */
  lastEpoch: int32(),
  /** Contiguous entries that cover the offsets from `startOffset` to `endOffset`. */
  entries: array(remoteEntry),
};

/**
 * A partition leader replaces the description of its remote tier by compare-and-set. This API takes the place
 * of Kafka's topic `__remote_log_metadata` (KIP-405).
 */
export const AlterRemoteLog = api({
  key: 10005,
  name: 'AlterRemoteLog',
  since: 13,
  access: NODES_ONLY,
  request: struct({
    topicId: uuid(),
    partition: int32(),
    leaderEpoch: int32(),
    /** The `version` of the state that the request replaces. */
    version: int64(),
    /** Set if the request adds objects: their store, and the metadata index at which their upload began. */
    upload: struct({ storeId: string(), beginIndex: int64() }).nullable(),
    ...remoteContent,
  }),
  response: struct({
    errorCode: int16(),
    /** Every metadata image from this index on contains the change, or the state that conflicted with it. */
    index: int64(),
  }),
});

export type AlterRemoteLogRequest = RequestOf<typeof AlterRemoteLog>;
export type AlterRemoteLogResponse = ResponseOf<typeof AlterRemoteLog>;
