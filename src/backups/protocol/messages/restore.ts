/**
 * The APIs with which a client restores a backup. BeginRestore stages topics, which clients cannot see.
 * RestoreRecords and RestoreState fill them, and EndRestore publishes them atomically. Every request can be retried.
 */

import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { topicOrigins } from '../../../core/protocol/messages/topic-origins.ts';
import {
  array,
  bool,
  bytes,
  int8,
  int16,
  int32,
  int64,
  records,
  string,
  struct,
  uuid,
} from '../../../core/protocol/schema.ts';
import { shareRange } from '../../../queues/protocol/messages/write-share-state.ts';

const common = {
  since: FEATURE_LEVEL.backups,
  // A principal with this permission can already change every user and ACL.
  access: [{ operation: 'alter', on: 'cluster' }],
} as const;

const stagedTopics = struct({
  topics: array(
    struct({
      /** The name under which the topic will be published. */
      name: string(),
      topicId: uuid(),
      restoreId: string(),
      /** The leader of each partition, or -1. */
      leaders: array(int32()),
    }),
  ),
});

/** Stages topics, all or none. A topic that is already staged with the same `restoreId` only gets the configs. */
export const BeginRestore = api({
  ...common,
  key: 10070,
  name: 'BeginRestore',
  action: 'manage',
  request: struct({
    topics: array(
      struct({
        name: string(),
        /** Identifies the records, so that a restore is never resumed from another source. */
        restoreId: string(),
        numPartitions: int32(),
        replicationFactor: int16(),
        configs: array(struct({ name: string(), value: string() })),
        /** The `configs` that no client had set on the original topic. */
        impliedConfigs: array(string()).sinceProtocol(24, { ignorable: true }).optional(),
      }),
    ),
    /** Whether topics of the same names may exist. They stay available until EndRestore replaces them. */
    overwrite: bool(),
    validateOnly: bool(),
  }),
  response: stagedTopics,
});

/** Appends batches at their original offsets to a staged topic, and waits for all in-sync replicas. */
export const RestoreRecords = api({
  ...common,
  key: 10071,
  name: 'RestoreRecords',
  action: { action: 'manage', isStep: true },
  request: struct({
    topicId: uuid(),
    partition: int32(),
    timeoutMs: int32(),
    /** If positive, the log start advances to this offset after the append. */
    startOffset: int64(),
    /** Consecutive batches without producer ids, the first at the log end. Send none to learn the log end. */
    records: records(),
  }),
  response: struct({ endOffset: int64() }),
});

const groupTopic = { groupId: string(), owner: string().nullable(), topicId: uuid() };

/** Restores the metadata that no other API can write. It never changes a credential or a published topic. */
export const RestoreState = api({
  ...common,
  key: 10072,
  name: 'RestoreState',
  action: 'manage',
  request: struct({
    credentials: array(
      struct({
        user: string(),
        mechanism: int8(),
        salt: bytes(),
        iterations: int32(),
        storedKey: bytes(),
        serverKey: bytes(),
        /** The old password of a rotation. */
        previous: struct({ storedKey: bytes(), serverKey: bytes() })
          .nullable()
          .sinceProtocol(FEATURE_LEVEL.sessions, { ignorable: true })
          .optional(),
      }),
    ),
    offsets: array(
      struct({
        ...groupTopic,
        partitions: array(struct({ partition: int32(), offset: int64(), metadata: string() })),
      }),
    ),
    /** The partitions of a group and topic must be restored in ascending order. */
    sharePartitions: array(
      struct({ ...groupTopic, partition: int32(), startOffset: int64(), ranges: array(shareRange) }),
    ),
    lineages: array(struct({ topicId: uuid(), origins: topicOrigins() }))
      .sinceProtocol(FEATURE_LEVEL.topicOrigins)
      .optional(),
    sessionEnds: array(struct({ key: string(64), atMs: int64() }), 1000)
      .sinceProtocol(FEATURE_LEVEL.sessions)
      .optional(),
  }),
  response: struct({ throttleTimeMs: int32() }),
});

/** Publishes staged topics in one step, which deletes the topics that they replace, or discards them. */
export const EndRestore = api({
  ...common,
  key: 10073,
  name: 'EndRestore',
  action: 'manage',
  request: struct({ topics: array(struct({ name: string(), topicId: uuid(), publish: bool() })) }),
  response: struct({
    throttleTimeMs: int32(),
    /** `ended` is empty if the restore of the topic had already ended, so that the audit log reports no change. */
    topics: array(struct({ name: string(), ended: array(struct({ topicId: uuid() })) })).sinceProtocol(14, {
      ignorable: true,
    }),
  }),
});

/** Lists the staged topics, or only the one with the given name. */
export const DescribeRestores = api({
  ...common,
  key: 10074,
  name: 'DescribeRestores',
  action: 'view',
  access: [
    { operation: 'describe', on: 'cluster' },
    { operation: 'describe', on: 'topic', shown: 'topics' },
  ],
  request: struct({ name: string().nullable() }),
  response: stagedTopics,
});

export type BeginRestoreRequest = RequestOf<typeof BeginRestore>;
export type RestoreStateRequest = RequestOf<typeof RestoreState>;
export type EndRestoreRequest = RequestOf<typeof EndRestore>;
export type EndRestoreResponse = ResponseOf<typeof EndRestore>;
export type StagedTopics = ResponseOf<typeof DescribeRestores>;
export type StagedTopic = StagedTopics['topics'][number];
