/** The settings of one partition log (Kafka's topic configs) and the limits of a whole log directory. */

export interface LogConfig {
  /** `segment.bytes`: a segment is rolled before it would grow beyond this. */
  readonly segmentBytes: number;
  /** `segment.ms`: a segment is rolled when its first batch was appended longer ago than this. */
  readonly segmentMs: number;
  /** `retention.ms`: -1 keeps records forever. */
  readonly retentionMs: number;
  /** `retention.bytes`: -1 does not limit the size. */
  readonly retentionBytes: number;
  /** `max.message.bytes`: the largest record batch that a leader accepts. */
  readonly maxMessageBytes: number;
  /** An append counts once it is fdatasynced (`sync`) or in the page cache (`os`, Kafka's trade-off). */
  readonly flush: 'sync' | 'os';
  /** `index.interval.bytes`: roughly one index entry for so many bytes of batches. */
  readonly indexIntervalBytes: number;
  /** `message.timestamp.type`. */
  readonly timestampType: 'CreateTime' | 'LogAppendTime';
  /** `message.timestamp.before.max.ms`: how far behind the clock a producer's timestamp may be. */
  readonly timestampBeforeMaxMs: number;
  /** `message.timestamp.after.max.ms`: how far ahead of the clock a producer's timestamp may be. */
  readonly timestampAfterMaxMs: number;
  /** `cleanup.policy` has `compact`: each record needs a key. */
  readonly isCompacted: boolean;
  /** `delete.retention.ms`: the time for which compaction keeps a deletion that it has found. */
  readonly deleteRetentionMs: number;
  /** `min.cleanable.dirty.ratio`: the part of a log that must be new before it is cleaned. */
  readonly minCleanableDirtyRatio: number;
  /** `min.compaction.lag.ms`: records that are younger stay. */
  readonly minCompactionLagMs: number;
  /** `max.compaction.lag.ms`: a log with an older record is cleaned however little is new. */
  readonly maxCompactionLagMs: number;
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
  /** The most that is kept in memory for tail reads, over the whole directory. Batches not yet on disk always stay. */
  readonly tailCacheBytesMax: number;
  /**
   * Bytes that may wait in memory for the disk on top of `tailCacheBytesMax`, over the whole directory.
   * Beyond that, leaders refuse to append.
   */
  readonly unwrittenBytesMax: number;
  /** A follower that syncs so much of a log in a second writes its segment past the page cache; 0: never. */
  readonly directBytesPerSecondMin: number;
  /** A cold read takes at least this many bytes from the disk at once. */
  readonly coldReadBytes: number;
  /** Files kept open between uses, over the whole directory. */
  readonly openFilesMax: number;
  /** Indexes of closed segments kept in memory, over the whole directory. */
  readonly indexCacheBytesMax: number;
  /** The interval between checkpoints of the offsets. It also bounds what an unclean start has to scan. */
  readonly checkpointIntervalMs: number;
  readonly retentionIntervalMs: number;
  /** The interval at which the cleaner looks for logs to compact. */
  readonly compactionIntervalMs: number;
  /** The cleaner reads and writes no more than this in a second. */
  readonly compactionBytesPerSecondMax: number;
  /** Each closed segment is read and checked once in this time. */
  readonly scrubIntervalMs: number;
  /** That reads no more than this in a second; 0: never. */
  readonly scrubBytesPerSecondMax: number;
  /** The time that a removed partition stays in the trash folder. */
  readonly trashDelayMs: number;
  /** `producer.id.expiration.ms`. */
  readonly producerExpirationMs: number;
  /** Idempotent producers remembered per partition; the longest silent one is forgotten first. */
  readonly producersMax: number;
  /** The logs take no more records while the volume has less room than this; 0: until it is full. */
  readonly diskFreeBytesMin: number;
  /** The delay before a write is tried again after the disk was full. */
  readonly diskFullRetryMs: number;
  /** Partition logs that are recovered at the same time at start, and closed at the same time at the end. */
  readonly recoveriesMax: number;
}

export const DEFAULT_LOG_LIMITS: LogLimits = {
  tailCacheBytesMax: 8 * 2 ** 20,
  unwrittenBytesMax: 256 * 2 ** 20,
  directBytesPerSecondMin: 32 * 2 ** 10,
  coldReadBytes: 256 * 2 ** 10,
  openFilesMax: 512,
  indexCacheBytesMax: 8 * 2 ** 20,
  checkpointIntervalMs: 5_000,
  retentionIntervalMs: 60_000,
  compactionIntervalMs: 15_000,
  compactionBytesPerSecondMax: 32 * 2 ** 20,
  scrubIntervalMs: 7 * 24 * 3_600_000,
  scrubBytesPerSecondMax: 4 * 2 ** 20,
  trashDelayMs: 60_000,
  producerExpirationMs: 24 * 3_600_000,
  producersMax: 10_000,
  diskFreeBytesMin: 2 ** 30,
  diskFullRetryMs: 1_000,
  recoveriesMax: 8,
};
