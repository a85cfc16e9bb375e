import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, bytes, int8, int16, int32, int64, records, string, struct, uuid } from '../schema.ts';

/** The most records that one partition returns in one response. */
export const LOOKUP_RECORDS_MAX = 10_000;
/** Each distinct prefix length costs one comparison per scanned record, so the lengths must be bounded. */
export const KEY_PREFIX_BYTES_MAX = 256;

/**
 * Reads one page of the records that match keys or key prefixes, through the key index where there is one. Any node
 * serves it, with one request to each leader. See docs/internals/key-index.md.
 */
export const LookupKeys = api({
  key: 10040,
  name: 'LookupKeys',
  since: 14,
  access: [{ operation: 'read', on: 'topic', named: 'topic', orByKey: true }],
  request: struct({
    topic: string(),
    /** If set, a topic with another id is rejected, so that a lookup does not continue in a recreated topic. */
    topicId: uuid().optional(),
    /** Empty for all partitions, each from its start (its end if `isBackward`). */
    partitions: array(
      struct({
        partition: int32(),
        /** The leader epoch that the sender expects, or -1. Only nodes need to set it. */
        currentLeaderEpoch: int32(),
        /** The first offset to read, or the one after it if `isBackward`. -1 is the log's start or end. */
        offset: int64(),
        /** The leader epoch of the record before `offset`, or -1 to skip the check for truncation (KIP-320). */
        leaderEpoch: int32(),
      }),
    ),
    /** A record matches if it has one of the keys or prefixes. With neither, all permitted records match. */
    keys: array(bytes()),
    keyPrefixes: array(bytes()),
    /** Whether to read from newer records to older ones. */
    isBackward: bool(),
    /**
     * Whether a record may be omitted if a later one has the same key. A backward lookup returns a key only once per
     * page, and is complete once it has found all of `keys`, unless there are prefixes.
     */
    newestOnly: bool(),
    isolationLevel: int8(),
    /**
     * With `read_committed`: read up to the high watermark and omit the records of open transactions, instead of
     * stopping before the first of them. No live read may continue from such a page.
     */
    skipsOpenTransactions: bool(),
    /** The most records per partition, from 1 to `LOOKUP_RECORDS_MAX`. */
    maxRecords: int32(),
    /** The bytes of records after which the response ends. The last record of each leader may exceed it. */
    maxBytes: int32(),
  }),
  response: struct({
    topicId: uuid(),
    /** The bytes that the leaders read and decompressed for this response. */
    costBytes: int64(),
    partitions: array(
      struct({
        partition: int32(),
        errorCode: int16(),
        errorMessage: string().nullable(),
        /** With OFFSET_OUT_OF_RANGE: where the leader's log diverges from the position, if it does. */
        divergingEpoch: struct({ epoch: int32(), endOffset: int64() }).nullable(),
        /** One uncompressed batch per record, in the direction of the lookup. Tombstones are included. */
        records: records(),
        /** False if another page follows. A page can be empty without being the last. */
        isComplete: bool(),
        /** The position for the next page. Going forward, a live read continues here without a gap. */
        nextOffset: int64(),
        leaderEpoch: int32(),
        /** The offset at which the visible records ended, and the leader epoch of the record before it. */
        endOffset: int64(),
        endLeaderEpoch: int32(),
        logStartOffset: int64(),
        /** Compaction may have removed the records that a record below this offset replaces. */
        compactedOffset: int64(),
        /** Compaction has removed tombstones or transaction markers below this offset. */
        purgedOffset: int64().sinceProtocol(26, { ignorable: true }).optional(),
      }),
    ),
  }),
});

export type LookupKeysRequest = RequestOf<typeof LookupKeys>;
export type LookupKeysResponse = ResponseOf<typeof LookupKeys>;
export type LookupPosition = LookupKeysRequest['partitions'][number];
export type LookupPage = LookupKeysResponse['partitions'][number];
