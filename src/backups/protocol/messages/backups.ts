/** The APIs of online backups. docs/internals/backup-format.md explains holds and the cut. */

import { NODES_ONLY } from '../../../core/protocol/access/access.ts';
import { api, type ResponseOf } from '../../../core/protocol/api.ts';
import { ZERO_UUID } from '../../../core/protocol/bytes/uuid.ts';
import {
  array,
  bool,
  bytes,
  int32,
  int64,
  records,
  string,
  struct,
  uuid,
} from '../../../core/protocol/schema.ts';

const VERSIONS = { since: 13, minVersion: 0, maxVersion: 0 };

/** A backup contains ACLs and SCRAM credentials, so it requires the permission that can change them. */
const ADMINISTRATOR = { operation: 'alter', on: 'cluster' } as const;

const partitionOffsets = {
  topicId: uuid(),
  partition: int32(),
  startOffset: int64(),
  stableOffset: int64(),
  /** The high watermark. */
  endOffset: int64(),
  /** The leader epoch of the record before `endOffset`. */
  lastEpoch: int32(),
  /** The approximate size of the log in both tiers. */
  sizeBytes: int64(),
};

/** Compaction may have removed records below this offset, even if the topic is no longer compacted. */
const compactedOffset = int64().sinceProtocol(15, { ignorable: true });

/** Whether a topic matches one of the names, or one of the prefixes that end with `*`. */
export const isExcluded = (topic: string, patterns: readonly string[]): boolean =>
  patterns.some((each) => (each.endsWith('*') ? topic.startsWith(each.slice(0, -1)) : topic === each));

/** Suspends the deletion of records, and returns a consistent cut. A retry replaces the earlier hold and cut. */
export const BeginBackup = api({
  key: 10060,
  name: 'BeginBackup',
  action: { action: 'copy', role: 'backup' },
  ...VERSIONS,
  access: [ADMINISTRATOR],
  request: struct({
    backupId: string(),
    /** The cut lists no partitions for these topics, so they need no leader. See `isExcluded`. */
    excludedTopics: array(string()).sinceProtocol(15, { ignorable: true }).optional(),
  }),
  response: struct({
    holdId: int64(),
    /** The hold ends unless it is renewed within this time. */
    leaseMs: int32(),
    cut: struct({
      clusterId: string(),
      timeMs: int64(),
      featureLevel: int32(),
      metadataIndex: int64(),
      /** The latest backups in the history of this cluster. */
      knownBackupIds: array(string()),
      topics: array(
        struct({
          name: string(),
          topicId: uuid(),
          isCompacted: bool(),
          partitions: array(
            struct({
              ...partitionOffsets,
              leaderId: int32(),
              /** The producers whose transaction is committed, although its marker may follow `endOffset`. */
              committingProducerIds: array(int64()),
              compactedOffset,
            }),
          ),
        }),
      ),
      /** The latest stores in which a backup of this cluster was completed. */
      knownLocations: array(string()).sinceProtocol(15, { ignorable: true }),
    }),
  }),
});

/** Reads part of the metadata snapshot of a cut. Fails with RESOURCE_NOT_FOUND after a controller failover. */
export const ReadBackupMetadata = api({
  key: 10061,
  name: 'ReadBackupMetadata',
  action: { action: 'copy', role: 'backup', isStep: true },
  ...VERSIONS,
  access: [ADMINISTRATOR],
  request: struct({ holdId: int64(), position: int64() }),
  response: struct({ sizeBytes: int64(), data: bytes() }),
});

/** Reads batches below a cut from the leader. Fails with OFFSET_OUT_OF_RANGE if the log no longer has them. */
export const ReadBackupRecords = api({
  key: 10062,
  name: 'ReadBackupRecords',
  action: { action: 'copy', role: 'backup', isStep: true },
  ...VERSIONS,
  access: [ADMINISTRATOR, { operation: 'read', on: 'topic', named: 'topic' }],
  request: struct({
    topic: string(),
    topicId: uuid(),
    partition: int32(),
    offset: int64(),
    bytesMax: int32(),
    /** The remaining fields repeat the cut. */
    metadataIndex: int64(),
    endOffset: int64(),
    lastEpoch: int32(),
    /** Reports corrupt records with `gapEndOffset` instead of the error CORRUPT_MESSAGE. */
    reportsGaps: bool().sinceProtocol(15, { ignorable: true }).optional(),
  }),
  response: struct({
    leaderEpoch: int32(),
    /** The leader epoch of the record before `offset`. */
    previousEpoch: int32(),
    nextOffset: int64(),
    /** The aborted transactions that overlap the batches and whose marker is below the cut. */
    aborted: array(struct({ producerId: int64(), firstOffset: int64(), lastOffset: int64() })),
    records: records(),
    /** If it is not 0, the records from the requested offset up to this one are corrupt. */
    gapEndOffset: int64().sinceProtocol(15).optional(),
  }),
});

/** Extends a hold, except for the topics that are copied. Fails with RESOURCE_NOT_FOUND if it has ended. */
export const RenewBackup = api({
  key: 10063,
  name: 'RenewBackup',
  action: { action: 'copy', role: 'backup', isStep: true },
  ...VERSIONS,
  access: [ADMINISTRATOR],
  request: struct({ holdId: int64(), copiedTopicIds: array(uuid()) }),
  response: struct({}),
});

/** Ends the hold of a backup. `completed` is null if the backup failed. */
export const EndBackup = api({
  key: 10064,
  name: 'EndBackup',
  action: { action: 'copy', role: 'backup' },
  ...VERSIONS,
  access: [ADMINISTRATOR],
  request: struct({
    backupId: string(),
    completed: struct({ timeMs: int64(), sizeBytes: int64() }).nullable(),
    /** The store that holds the completed backup. */
    location: string().sinceProtocol(15, { ignorable: true }).optional(),
  }),
  response: struct({}),
});

/** Returns the running backups and the last complete one. The read is linearizable. */
export const DescribeBackups = api({
  key: 10065,
  name: 'DescribeBackups',
  action: 'view',
  ...VERSIONS,
  access: [{ operation: 'describe', on: 'cluster' }],
  /** With a topic id, the response omits the running backups that have released this topic. */
  request: struct({ topicId: uuid().default(ZERO_UUID).optional() }),
  response: struct({
    running: array(struct({ backupId: string(), startedMs: int64() })),
    last: struct({ backupId: string(), timeMs: int64(), sizeBytes: int64() }).nullable(),
  }),
});

/** The controller requests offsets from a leader, which must have applied the metadata up to `metadataIndex`. */
export const ListBackupOffsets = api({
  key: 10066,
  name: 'ListBackupOffsets',
  action: 'node',
  ...VERSIONS,
  access: NODES_ONLY,
  request: struct({
    metadataIndex: int64(),
    partitions: array(struct({ topicId: uuid(), partition: int32(), leaderEpoch: int32() })),
  }),
  response: struct({ partitions: array(struct({ ...partitionOffsets, compactedOffset })) }),
});

/** A state of the whole cluster in which every transaction is committed on all of its partitions or on none. */
export type Cut = ResponseOf<typeof BeginBackup>['cut'];
