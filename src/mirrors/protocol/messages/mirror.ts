/** The APIs with which `odradek mirror` writes to its target cluster. See docs/internals/mirroring.md. */

import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { topicOrigins } from '../../../core/protocol/messages/topic-origins.ts';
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

/** A standby takes over once the active process has sent no heartbeat for this long. */
const MIRROR_LEASE_MS = 10_000;
/** The epoch in the requests of an operator's command, which holds no lease and cannot append records. */
export const NO_LEASE = -1;
/** The most topics in one MirrorTopics request. */
export const MIRROR_TOPICS_MAX = 20;
/** The states of a mirrored topic. A topic only moves to higher numbers, and is writable once it is promoted. */
export const MIRROR_STATE = { mirroring: 0, stopped: 1, promoting: 2, promoted: 3 } as const;
/** The most characters in a message of a status, and the most messages in a list. */
export const MIRROR_TEXT_MAX = 600;
export const MIRROR_NOTES_MAX = 100;

const common = {
  since: FEATURE_LEVEL.mirrors,
  access: [{ operation: 'alter', on: 'cluster' }],
} as const;

const text = () => string(3 * MIRROR_TEXT_MAX);
export const patterns = () =>
  struct({ include: array(string(255), 1000), exclude: array(string(255), 1000) });
/** The source's response to DescribeTopicOrigins. */
export const lineage = () => struct({ restoredMs: int64(), origins: topicOrigins() });
const writer = { mirror: string(255), epoch: int32() };
const outcomes = array(struct({ name: string(), errorCode: int16(), errorMessage: string().nullable() }));

/** What the active process reports about its mirror. */
const mirrorReport = {
  source: text(),
  sourceClusterId: string(255),
  topicPatterns: patterns(),
  groupPatterns: patterns(),
  replicationFactor: int16(),
  /** The failures that are being retried, and the topics, configs and groups that are not copied. */
  notes: array(text(), MIRROR_NOTES_MAX),
};

/** The stored state of a mirror. */
export const mirrorFields = {
  name: string(255),
  /** Grows whenever another process obtains the lease. */
  epoch: int32(),
  /** The process that holds the lease, or the empty string. */
  holder: string(255),
  renewedMs: int64(),
  ...mirrorReport,
};

/** What the active process reports about a topic. */
const topicReport = {
  topicId: uuid(),
  /** The copy has everything that the source had at this time, by the target's clock. -1 during the first copy. */
  syncedMs: int64(),
  lagRecords: int64(),
  /** The reason why the topic has stopped, or the failure that is being retried. */
  problem: text(),
  /** Permanent differences from the source. */
  warnings: array(text(), MIRROR_NOTES_MAX),
};

/** The stored state of a mirrored topic. */
export const mirrorTopicFields = {
  ...topicReport,
  mirror: string(255),
  sourceTopicId: uuid(),
  lineage: lineage(),
  state: int8(),
  createdMs: int64(),
  /** The end of the copied records in each partition, once a promotion has rewound or opened the topic. */
  endOffsets: array(int64()),
};

/** The source's leader epoch of the copied records from `startOffset` on, and that of the record before. */
export const sourceEpochFields = {
  partition: int32(),
  startOffset: int64(),
  leaderEpoch: int32(),
  previousEpoch: int32(),
};

const description = struct({
  nowMs: int64(),
  mirrors: array(struct(mirrorFields)),
  topics: array(
    struct({
      name: string(),
      partitions: int32(),
      ...mirrorTopicFields,
      sourceEpochs: array(struct(sourceEpochFields)),
    }),
  ),
  /** The mirrors that keep a standby, and the cut that each holds (`standby.ts`). */
  standbys: array(
    struct({
      mirror: string(),
      isSealed: bool(),
      isWhole: bool(),
      timeMs: int64(),
      syncedMs: int64(),
      createdMs: int64(),
      /** Some of the users that the source does not have. */
      localUsers: array(string()),
    }),
  )
    .optional()
    .sinceProtocol(FEATURE_LEVEL.standbys, { ignorable: true }),
  /** The hidden copies of topics that a source has deleted. */
  deletedTopics: array(struct({ name: string(), mirror: string(), deleteAtMs: int64() }))
    .optional()
    .sinceProtocol(FEATURE_LEVEL.standbys, { ignorable: true }),
});

/** Obtains, renews or releases the lease of a mirror, and stores its status. The response names the holder. */
export const MirrorHeartbeat = api({
  ...common,
  key: 10110,
  name: 'MirrorHeartbeat',
  action: { action: 'copy', role: 'standby-target', isStep: true },
  request: struct({
    ...writer,
    holder: string(255),
    release: bool(),
    ...mirrorReport,
    topics: array(struct({ ...topicReport, isStopped: bool() })),
    standby: struct({ deleteDelayMs: int64() }).nullable().optional().sinceProtocol(FEATURE_LEVEL.standbys),
  }),
  response: description,
});

/** Creates mirrored topics, or updates their partition count and configs. A null value removes a config. */
export const MirrorTopics = api({
  ...common,
  key: 10111,
  name: 'MirrorTopics',
  action: { action: 'copy', role: 'standby-target' },
  request: struct({
    ...writer,
    topics: array(
      struct({
        name: string(),
        sourceTopicId: uuid(),
        lineage: lineage(),
        numPartitions: int32(),
        configs: array(struct({ name: string(), value: string().nullable() }), 200),
      }),
      MIRROR_TOPICS_MAX,
    ),
  }),
  response: struct({ topics: outcomes }),
});

/** Appends batches at their original offsets, waits for all in-sync replicas, and describes the log. */
export const MirrorRecords = api({
  ...common,
  key: 10112,
  name: 'MirrorRecords',
  action: { action: 'copy', role: 'standby-target', isStep: true },
  request: struct({
    epoch: int32(),
    topicId: uuid(),
    partition: int32(),
    timeoutMs: int32(),
    /** The leader waits until it knows of this state or a later one. With `promoting`, it aborts the open transactions. */
    state: int8(),
    /** If positive, the log start advances to this offset after the append. */
    startOffset: int64(),
    records: records(),
  }),
  /** The log before any abort. */
  response: struct({
    endOffset: int64(),
    openTransactions: array(struct({ producerId: int64(), producerEpoch: int16(), firstOffset: int64() })),
  }),
});

/** Stores the source's leader epochs, and the offsets of its groups. The response lists the groups that differ. */
export const MirrorPositions = api({
  ...common,
  key: 10113,
  name: 'MirrorPositions',
  action: { action: 'copy', role: 'standby-target', isStep: true },
  request: struct({
    ...writer,
    sourceEpochs: array(struct({ topicId: uuid(), ...sourceEpochFields })),
    offsets: array(
      struct({
        groupId: string(),
        isShare: bool(),
        topicId: uuid(),
        /** An empty list removes the copied offsets, and the response then lists the group if it had any. */
        partitions: array(struct({ partition: int32(), offset: int64(), metadata: string() })),
      }),
      1000,
    ),
  }),
  response: struct({ groups: outcomes }),
});

/** Begins the promotion of topics, which fences the mirror. With their `endOffsets`, makes them writable. */
export const PromoteMirror = api({
  ...common,
  key: 10114,
  name: 'PromoteMirror',
  action: 'manage',
  request: struct({
    topics: array(
      struct({
        name: string(),
        topicId: uuid(),
        endOffsets: array(int64()).nullable(),
        /** The log ends after SkipOffsets, if the topic was rewound. */
        resumeOffsets: array(int64()).sinceProtocol(FEATURE_LEVEL.standbys).optional(),
      }),
    ),
    /** The commits that the source has accepted last, and that their producers may repeat here. */
    lastCommits: array(
      struct({ transactionalId: string(), producerId: int64(), producerEpoch: int16() }),
      1000,
    )
      .sinceProtocol(FEATURE_LEVEL.copiedCommits)
      .optional(),
  }),
  response: struct({ throttleTimeMs: int32() }),
});

/** Lists the mirrors and their topics. */
export const DescribeMirrors = api({
  ...common,
  key: 10115,
  name: 'DescribeMirrors',
  action: 'view',
  access: [
    { operation: 'describe', on: 'cluster' },
    { operation: 'describe', on: 'topic', shown: 'topics' },
    { operation: 'describe', on: 'topic', shown: 'deletedTopics' },
  ],
  request: struct({ mirror: string().nullable() }),
  response: description,
});

export type MirrorsDescription = ResponseOf<typeof DescribeMirrors>;
export type MirrorDescription = MirrorsDescription['mirrors'][number];
export type MirroredTopic = MirrorsDescription['topics'][number];
export type LastCommit = NonNullable<RequestOf<typeof PromoteMirror>['lastCommits']>[number];
export type CopiedLog = ResponseOf<typeof MirrorRecords>;
export type MirroredOffsets = RequestOf<typeof MirrorPositions>['offsets'][number];

/** True if a note of a mirror is about a whole topic, or its partitions, rather than a config or a group. */
export const isTopicNote = (note: string): boolean => note.startsWith('topic ');

/** Begins the note that explains why a standby gets no newer cut. */
export const CUT_NOTE = 'no newer cut: ';

/** Begins the note with the error that ended the last process. The next active process removes it. */
export const FAILURE_NOTE = 'the process failed: ';

/** True if a process holds the lease. A renewal far in the future comes from a controller with a wrong clock. */
export const isLeased = (
  { holder, renewedMs }: Pick<MirrorDescription, 'holder' | 'renewedMs'>,
  nowMs: number,
): boolean => holder !== '' && Math.abs(nowMs - renewedMs) < MIRROR_LEASE_MS;

/** The time since a copy was last known to be complete, or since its first copy began. */
export const lagSecondsOf = (
  { syncedMs, createdMs }: Pick<MirroredTopic, 'syncedMs' | 'createdMs'>,
  nowMs: number,
): number => Math.max(0, Math.round(nowMs - (syncedMs < 0 ? createdMs : syncedMs))) / 1000;
