/** The messages of push subscriptions, which only the WebSocket protocol has. See docs/internals/subscriptions.md. */

import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, bytes, int8, int16, int32, int64, records, string, struct, uuid } from '../schema.ts';

/** The special values of `Subscribe.from`. `latest` and `earliest` have the values of ListOffsets. */
export const FROM = { latest: -1, earliest: -2, listedOnly: -3 } as const;

/** The correlation id of Push messages. Clients do not use it for requests. */
export const PUSH_CORRELATION_ID = 2 ** 31 - 1;

/** A quiet subscription gets an empty Push at this interval, because a page cannot observe WebSocket pings. */
export const PUSH_KEEPALIVE_MS = 25_000;

/** Opens a subscription to one topic on any node. The first Push may arrive before the response. */
export const Subscribe = api({
  key: 10030,
  name: 'Subscribe',
  since: 12,
  access: [{ operation: 'read', on: 'topic', named: 'topic', orByKey: true }],
  request: struct({
    /** Unique on the connection. Clients count from 1, because equal ids let them share encoded messages. */
    subscriptionId: int32(),
    topic: string(),
    /** If set, a topic that neither has nor continues this id is rejected, such as a recreated one. */
    topicId: uuid().optional(),
    /** Explicit start positions. `leaderEpoch` is that of the record before `offset`, or -1 (KIP-320). */
    partitions: array(struct({ partition: int32(), offset: int64(), leaderEpoch: int32() })),
    /**
     * Where all other partitions start: a timestamp or a value of `FROM`. Unless it is `listedOnly`, partitions
     * that are created later are added from their beginning.
     */
    from: int64(),
    isolationLevel: int8(),
    /** A record matches if it has one of the keys or prefixes. With neither, all permitted records match. */
    keys: array(bytes()),
    keyPrefixes: array(bytes()),
    /** The bytes of record batches that the node may send. The last batch may exceed the credit. */
    creditBytes: int32(),
    /** The reader keeps only the newest record of each key, so the node may omit all others. */
    isTable: bool().sinceProtocol(14, { ignorable: true }).optional(),
    /** If positive, the partitions start before this many of the topic's last matching records. */
    last: int32().sinceProtocol(14).optional(),
  }),
  response: struct({ topicId: uuid(), partitionCount: int32() }),
});

/** Adds to the credit of a subscription. It has no response, and an unknown id is ignored. */
export const GrantCredit = api({
  key: 10031,
  name: 'GrantCredit',
  since: 12,
  access: 'everybody',
  request: struct({ subscriptionId: int32(), creditBytes: int32() }),
  response: struct({}),
});

/** Closes a subscription. It has no response, and an unknown id is ignored. */
export const Unsubscribe = api({
  key: 10032,
  name: 'Unsubscribe',
  since: 12,
  access: 'everybody',
  request: struct({ subscriptionId: int32() }),
  response: struct({}),
});

/** The message that a node sends without a request. It is encoded as a response to `PUSH_CORRELATION_ID`. */
export const Push = api({
  key: 10033,
  name: 'Push',
  since: 12,
  access: 'everybody',
  request: struct({}),
  response: struct({
    subscriptionId: int32(),
    /** An error here has closed the whole subscription. */
    errorCode: int16(),
    errorMessage: string().nullable(),
    partitions: array(
      struct({
        partition: int32(),
        /** An error here has removed the partition from the subscription. */
        errorCode: int16(),
        /** With OFFSET_OUT_OF_RANGE: where the leader's log diverges from what the reader has seen, if it does. */
        divergingEpoch: struct({ epoch: int32(), endOffset: int64() }).nullable(),
        /** The position after this message, which includes skipped records. A reader resumes with both fields. */
        nextOffset: int64(),
        leaderEpoch: int32(),
        /** The high watermark, or the last stable offset for `read_committed`. */
        endOffset: int64(),
        /** The log start offset, or -1 if the message results neither from a read nor from its advance. */
        logStartOffset: int64(),
        /** Batches without markers and, for `read_committed`, aborted ones. The first may start before the position. */
        records: records(),
      }),
    ),
  }),
});

export type SubscribeRequest = RequestOf<typeof Subscribe>;
export type PushMessage = ResponseOf<typeof Push>;
export type PushedPartition = PushMessage['partitions'][number];
