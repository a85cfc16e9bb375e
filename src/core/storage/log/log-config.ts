/** The settings of one partition log (Kafka's topic configs) and the limits of a whole log directory. */

import type { CompactionSchedule, ErasureSchedule } from '../../platform/erasure.ts';

export interface LogConfig {
  /** `segment.bytes`: a segment is rolled before it would grow beyond this. */
  readonly segmentBytes: number;
  /** `segment.ms`: a segment is rolled when its first batch was appended longer ago than this. */
  readonly segmentMs: number;
  /** `retention.ms`: how long records are kept. -1 keeps them forever. */
  readonly retentionMs: number;
  /** `retention.bytes`: the log size above which the oldest records are deleted. -1 means no limit. */
  readonly retentionBytes: number;
  /** `max.message.bytes`: the largest record batch that a leader accepts. */
  readonly maxMessageBytes: number;
  /** An append is acknowledged after fdatasync (`sync`) or once it is in the page cache (`os`, as in Kafka). */
  readonly flush: 'sync' | 'os';
  /** `index.interval.bytes`: the approximate number of bytes between index entries. */
  readonly indexIntervalBytes: number;
  /** `message.timestamp.type`: whether records carry the producer's timestamp or the broker's. */
  readonly timestampType: 'CreateTime' | 'LogAppendTime';
  /** `message.timestamp.before.max.ms`: how far behind the clock a producer's timestamp may be. */
  readonly timestampBeforeMaxMs: number;
  /** `message.timestamp.after.max.ms`: how far ahead of the clock a producer's timestamp may be. */
  readonly timestampAfterMaxMs: number;
  /** True if `cleanup.policy` includes `compact`. Every record then needs a key. */
  readonly isCompacted: boolean;
  /** `delete.retention.ms`: how long a tombstone is retained after compaction first sees it. */
  readonly deleteRetentionMs: number;
  /** `min.cleanable.dirty.ratio`: the fraction of a log that must be uncompacted before compaction runs. */
  readonly minCleanableDirtyRatio: number;
  /** `min.compaction.lag.ms`: records younger than this are not compacted. */
  readonly minCompactionLagMs: number;
  /**
   * `max.compaction.lag.ms`: a log is compacted regardless of its dirty ratio once an uncompacted record
   * exceeds this age.
   */
  readonly maxCompactionLagMs: number;
  /** Set on a node with an erasure deadline. */
  readonly erasure?: ErasureSchedule & CompactionSchedule;
  /** `key.index.enable`. */
  readonly hasKeyIndex?: boolean;
  /** `keep.tombstones`: compaction removes a tombstone only if a later record has its key. */
  readonly keepsTombstones?: boolean;
  /** `queue.group`: set if the log is a job queue, whose start offset advances as jobs finish. */
  readonly queueGroup?: string;
  /** Set for a dead-letter topic, whose start offset advances as its records are redriven or purged. */
  readonly holdsDeadLetters?: boolean;
  /** Set for a delay or status topic, which is compacted soon after its jobs have finished. */
  readonly holdsJobCopies?: boolean;
  /** Set if `remote.storage.enable` is in effect. `retentionMs` and `retentionBytes` then cover both tiers. */
  readonly tiering?: {
    /** `local.retention.ms`: how long uploaded records stay on the disk. -1 means no limit. */
    readonly localRetentionMs: number;
    /** `local.retention.bytes`: the local size above which uploaded segments are deleted. -1 means no limit. */
    readonly localRetentionBytes: number;
    /** `remote.log.copy.disable`: the remote tier is readable, but nothing more is uploaded. */
    readonly isCopyDisabled: boolean;
  };
}

export const DEFAULT_LOG_CONFIG: LogConfig = {
  segmentBytes: 2 ** 30,
  segmentMs: 7 * 24 * 3_600_000,
  retentionMs: 7 * 24 * 3_600_000,
  retentionBytes: -1,
  maxMessageBytes: 1_048_588,
  flush: 'sync',
  indexIntervalBytes: 4096,
  timestampType: 'CreateTime',
  timestampBeforeMaxMs: Number.POSITIVE_INFINITY,
  timestampAfterMaxMs: 3_600_000,
  isCompacted: false,
  deleteRetentionMs: 24 * 3_600_000,
  minCleanableDirtyRatio: 0.5,
  minCompactionLagMs: 0,
  maxCompactionLagMs: Number.POSITIVE_INFINITY,
};

export interface LogLimits {
  /** Size limit of the cache of recent batches, shared by all logs. Unwritten batches are never evicted. */
  readonly tailCacheBytesMax: number;
  /**
   * Limit on unwritten bytes in memory beyond `tailCacheBytesMax`, across all logs. Above it, leaders reject
   * appends.
   */
  readonly unwrittenBytesMax: number;
  /**
   * A follower writes a segment with direct I/O, bypassing the page cache, once the log receives at least
   * this many bytes per second. 0 disables direct I/O.
   */
  readonly directBytesPerSecondMin: number;
  /** The size limit of the journal, which is trimmed at half of it. 0 disables the journal. */
  readonly journalBytesMax: number;
  /** The limit on the buffers of recent disk reads, across all logs. Readers that are further apart share nothing. */
  readonly readCacheBytesMax: number;
  /** The minimum size of a disk read for batches that are not cached. */
  readonly coldReadBytes: number;
  /** The maximum number of files kept open between uses, across all logs. */
  readonly openFilesMax: number;
  /** The memory limit for cached indexes of closed segments, across all logs. */
  readonly indexCacheBytesMax: number;
  /** The memory limit for the cached blocks and the small runs of key indexes, across all logs. */
  readonly keyIndexMemoryBytesMax: number;
  /** Segment checkpoints are written while crash recovery would scan more bytes than this, across all logs. */
  readonly recoveryScanBytes: number;
  /** The interval between offset checkpoints, and between trims of the journal. */
  readonly checkpointIntervalMs: number;
  readonly retentionIntervalMs: number;
  /** The interval at which the cleaner looks for logs to compact. */
  readonly compactionIntervalMs: number;
  /** The I/O rate limit of compaction, counting both reads and writes. */
  readonly compactionBytesPerSecondMax: number;
  /** The interval at which the background scrubber checks each segment for corruption. */
  readonly scrubIntervalMs: number;
  /** The read rate limit of the scrubber. 0 disables scrubbing. */
  readonly scrubBytesPerSecondMax: number;
  /** The time that a removed partition stays in `.trash` before it is deleted. */
  readonly trashDelayMs: number;
  /** `producer.id.expiration.ms`: how long the state of an idle producer is kept. */
  readonly producerExpirationMs: number;
  /** How long after a write its producer may still retry it. No limit evicts its state earlier. */
  readonly producerRetryWindowMs: number;
  /** Beyond this many producer states of one kind, a partition evicts those that have been idle for at least an hour. */
  readonly producersMax: number;
  /** The maximum number of producer states of services in all logs together. */
  readonly producerStatesMax: number;
  /** The maximum number of producer states of key-scoped writers in all logs together. */
  readonly endUsersProducersMax: number;
  /** Logs reject appends while the volume has less free space than this. 0 disables the check. */
  readonly diskFreeBytesMin: number;
  /** The delay before a write is tried again after the disk was full. */
  readonly diskFullRetryMs: number;
  /** The number of logs that are recovered concurrently at startup and closed concurrently at shutdown. */
  readonly recoveriesMax: number;
}

export const DEFAULT_LOG_LIMITS: LogLimits = {
  tailCacheBytesMax: 8 * 2 ** 20,
  unwrittenBytesMax: 256 * 2 ** 20,
  directBytesPerSecondMin: 32 * 2 ** 10,
  journalBytesMax: 32 * 2 ** 20,
  readCacheBytesMax: 32 * 2 ** 20,
  coldReadBytes: 256 * 2 ** 10,
  openFilesMax: 512,
  indexCacheBytesMax: 8 * 2 ** 20,
  keyIndexMemoryBytesMax: 32 * 2 ** 20,
  recoveryScanBytes: 16 * 2 ** 20,
  checkpointIntervalMs: 5_000,
  retentionIntervalMs: 60_000,
  compactionIntervalMs: 15_000,
  compactionBytesPerSecondMax: 32 * 2 ** 20,
  scrubIntervalMs: 7 * 24 * 3_600_000,
  scrubBytesPerSecondMax: 4 * 2 ** 20,
  trashDelayMs: 60_000,
  producerExpirationMs: 24 * 3_600_000,
  // Twice the longest default delivery timeout: 300 s in librdkafka, 120 s in Java and in our client, which retries an
  // expired batch while up to four later ones are pending.
  producerRetryWindowMs: 600_000,
  producersMax: 10_000,
  producerStatesMax: 1_000_000,
  endUsersProducersMax: 100_000,
  diskFreeBytesMin: 2 ** 30,
  diskFullRetryMs: 1_000,
  recoveriesMax: 8,
};
