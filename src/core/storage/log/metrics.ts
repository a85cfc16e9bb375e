import { counter, gauge, histogram } from '../../platform/metrics/declare.ts';

export const LOG_METRICS = {
  flushSeconds: histogram('odradek_log_commit_round_seconds', {
    help: 'Duration of one group commit flush: the writes and the fsync of one partition log or of the journal',
    worry: 'it grows while odradek_fsync_seconds does not: too many logs share the disk',
  }),
  journalEntries: counter('odradek_log_journal_entries_total', {
    help: 'Small writes to partition logs that shared an fsync in the journal',
  }),
  journalBytes: gauge('odradek_log_journal_bytes', {
    help: 'Size of the journal files, which a start after a crash has to read',
    worry:
      'it stays near limits.journalBytesMax: the disk is full or slow, and each partition syncs its own writes',
  }),
  logs: gauge('odradek_logs', { help: 'Partition logs on this node' }),
  producers: gauge('odradek_log_producer_states', {
    help: 'Producer states that count towards limits.producerStatesMax',
  }),
  evictedProducers: counter('odradek_log_evicted_producers_total', {
    help: 'Producer states that were evicted at limits.producerStatesMax after they were idle for limits.producerRetryWindowMs',
  }),
  evictedEndUserProducers: counter('odradek_log_evicted_end_user_producers_total', {
    help: 'Producer states of writers with a key pattern that were evicted at limits.endUsersProducersMax after they were idle for limits.producerRetryWindowMs',
  }),
  rejectedProducers: counter('odradek_log_rejected_producers_total', {
    labels: ['limit'],
    help: 'Batches of new producers that were rejected with a retriable error, because the node had no room for their state',
    worry: 'it grows: reuse producers, or raise the limit in the label',
  }),
  droppedProducers: counter('odradek_log_dropped_producers_total', {
    labels: ['limit'],
    help: 'Recent producer states that the node dropped at twice a limit. As a leader, it rejects these producers for at least limits.producerRetryWindowMs',
    worry: 'it grows while the node is not catching up: give it the limit of the other nodes',
  }),
  tailCache: gauge('odradek_log_tail_cache_bytes', {
    help: 'Record batches kept in memory for tail reads and followers (limits.tailCacheBytesMax)',
  }),
  cleanStart: gauge('odradek_log_clean_start', {
    help: '1 if the last shutdown was clean or the machine did not restart; 0 if unsynced writes may have been lost, or on the first start',
    worry: 'it is 0 without a known power failure',
  }),
  recoveries: counter('odradek_log_recoveries_total', {
    help: 'Logs whose tail was scanned at startup after an unclean shutdown',
  }),
  truncations: counter('odradek_log_truncations_total', {
    help: 'Log truncations, either to match a new leader or to remove a torn write',
    worry: 'it grows without leader changes',
  }),
  corruptions: counter('odradek_log_corruptions_total', {
    help: 'Logs found to be corrupt; each is rebuilt from its leader, or salvaged if it is the only copy',
    worry: 'it is above 0: check the disk',
  }),
  corrupt: gauge('odradek_log_corrupt', {
    help: 'Logs that are currently offline because they are corrupt',
    worry: 'it stays above 0: no other replica can become leader, so the log cannot be rebuilt',
  }),
  gaps: gauge('odradek_log_corrupt_ranges', {
    help: 'Known ranges of corrupt records that no other replica can supply. Reads stop at them',
    worry: 'it is above 0: restore a backup, or run `odradek topics accept-loss`',
  }),
  diskFull: gauge('odradek_log_disk_full', {
    help: 'Logs and background jobs blocked because the disk is full or has less free space than limits.diskFreeBytesMin; appends are rejected',
    worry: 'it is above 0',
  }),
  deletedSegments: counter('odradek_log_deleted_segments_total', {
    help: 'Segments deleted by retention',
  }),
  trimmedBytes: counter('odradek_log_trimmed_bytes_total', {
    help: 'Bytes that retention by size has freed by rewriting an oversized segment without its oldest records',
  }),
  scrubbedBytes: counter('odradek_log_scrubbed_bytes_total', {
    help: 'Bytes of closed segments that the background scrubber has checked for corruption',
  }),
  dirtyRatio: gauge('odradek_log_compaction_dirty_ratio', {
    help: 'Highest dirty ratio of any compacted log: the fraction written since its last compaction (0 to 1)',
    worry: 'it stays above min.cleanable.dirty.ratio: compaction is falling behind or failing for a log',
  }),
  compactionReadBytes: counter('odradek_log_compaction_read_bytes_total', {
    help: 'Bytes of segments processed by compaction',
  }),
  compactionKeptBytes: counter('odradek_log_compaction_kept_bytes_total', {
    help: 'Bytes retained by compaction',
  }),
  compactionFailed: gauge('odradek_log_compaction_failed', {
    help: 'Logs whose last compaction failed; they retain all records and are retried after ten minutes',
    worry: 'it is above 0: the log line "Could not compact a log" has the reason',
  }),
  compactionPaused: gauge('odradek_log_compaction_paused', {
    help: '1 if compaction is paused because there is not enough free disk space to rewrite a segment',
    worry: 'it is 1: free up disk space',
  }),
  keyIndexMemory: gauge('odradek_key_index_memory_bytes', {
    help: 'Cached blocks and recent entries of all key indexes (limits.keyIndexMemoryBytesMax)',
    worry: 'it stays above three quarters of the limit while lookups are slow: raise the limit',
  }),
  keyIndexedBytes: counter('odradek_key_index_processed_bytes_total', {
    help: 'Bytes that were read and decompressed to extend key indexes',
  }),
  keyIndexRebuilds: counter('odradek_key_index_rebuilds_total', {
    help: 'Parts of key indexes that were found corrupt or missing during a read, and are built again',
    worry: 'it grows without a crash: check the disk',
  }),
} as const;
