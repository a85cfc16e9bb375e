/** The APIs that set read-only topics back to a cut. See "Rewinding" in docs/internals/mirroring.md. */

import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { topicOrigins } from '../../../core/protocol/messages/topic-origins.ts';
import { array, int32, int64, string, struct, uuid } from '../../../core/protocol/schema.ts';

/** The `problem` of a topic between ReverseMirror and RewindMirror. Its state is `stopped`. */
export const REVERSING = 'its reversal is unfinished; run "odradek mirror reverse" again';

/** Begins the names of the topics that keep removed records. Its two underscores keep mirrors from selecting them. */
export const DIVERGED_PREFIX = '__diverged.';

const common = {
  since: FEATURE_LEVEL.standbys,
  access: [{ operation: 'alter', on: 'cluster' }],
} as const;

const done = struct({ throttleTimeMs: int32() });

/** Asks a leader how far its logs can be rewound. The leader first applies all committed metadata. */
export const DescribeRewind = api({
  ...common,
  key: 10150,
  name: 'DescribeRewind',
  action: 'view',
  access: [{ operation: 'describe', on: 'topic', named: 'partitions.topic', isWhole: true }],
  request: struct({
    partitions: array(struct({ topic: string(), topicId: uuid(), partition: int32(), offset: int64() })),
  }),
  response: struct({
    /** In the order of the request. */
    logs: array(
      struct({
        startOffset: int64(),
        /** The log end offset, which the high watermark may not have reached yet. */
        endOffset: int64(),
        /** Compaction may have removed the records that a record below this offset replaces. */
        compactedOffset: int64(),
        /** `delete.retention.ms`, or -1 if the log is not compacted. */
        deleteRetentionMs: int64(),
        /** The records below this offset may be deleted by retention at any time. */
        retainedOffset: int64(),
        /** `offset`, or the start of the tiered object that contains it. */
        rewindOffset: int64(),
      }),
    ),
  }),
});

/**
 * Removes the records from `offsets` on, in topics whose promotion or reversal has begun. It completes a reversal. A
 * topic that has already been rewound is skipped, so a repeated request removes nothing.
 */
export const RewindMirror = api({
  ...common,
  key: 10151,
  name: 'RewindMirror',
  action: 'manage',
  request: struct({
    topics: array(struct({ name: string(), topicId: uuid(), offsets: array(int64()) })),
  }),
  response: done,
});

/** Ends the open transactions of a partition that a promotion has rewound, and skips its offsets up to `resumeOffset`. */
export const SkipOffsets = api({
  ...common,
  key: 10152,
  name: 'SkipOffsets',
  action: { action: 'manage', isStep: true },
  request: struct({
    topicId: uuid(),
    partition: int32(),
    timeoutMs: int32(),
    /** The producers whose transactions are committed. All others are aborted. */
    committedProducerIds: array(int64()),
    resumeOffset: int64(),
  }),
  response: struct({ endOffset: int64() }),
});

/** Turns topics into stopped, read-only copies of the topics that a promotion has made of their own copies. */
export const ReverseMirror = api({
  ...common,
  key: 10153,
  name: 'ReverseMirror',
  action: 'manage',
  request: struct({
    mirror: string(255),
    source: string(1800),
    sourceClusterId: string(255),
    topics: array(
      struct({
        name: string(),
        topicId: uuid(),
        /** The time of the topic's last promotion or restore, so that a delayed request cannot undo a later one. */
        restoredMs: int64(),
        /** Zero if the source has no such topic. */
        sourceTopicId: uuid(),
        lineage: struct({ restoredMs: int64(), origins: topicOrigins() }),
      }),
    ),
  }),
  response: done,
});

export type RewindableLog = ResponseOf<typeof DescribeRewind>['logs'][number];
export type ReversedTopic = RequestOf<typeof ReverseMirror>['topics'][number];
