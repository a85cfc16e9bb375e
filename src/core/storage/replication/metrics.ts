import { counter, gauge, histogram } from '../../platform/metrics/declare.ts';

export const REPLICATION_METRICS = {
  replicas: gauge('odradek_replicas', {
    labels: ['state'],
    help: 'Replicas on this node by state: leader, follower, opening, idle (the partition has no leader), corrupt',
    worry: 'any replica is idle or corrupt',
  }),
  underReplicated: gauge('odradek_partitions_under_replicated', {
    help: 'Partitions led by this node with fewer in-sync replicas than their replication factor',
    worry: 'it is above 0 while all nodes are running',
  }),
  underMinIsr: gauge('odradek_partitions_under_min_isr', {
    help: 'Partitions led by this node with fewer in-sync replicas than min.insync.replicas; writes with acks=all are rejected',
    worry: 'it is above 0',
  }),
  sizeBytes: gauge('odradek_partition_size_bytes', {
    labels: ['topic', 'partition'],
    help: 'Size of the log of each replica on this node',
  }),
  startOffset: gauge('odradek_partition_log_start_offset', {
    labels: ['topic', 'partition'],
    help: 'Log start offset of each partition led by this node',
  }),
  endOffset: gauge('odradek_partition_log_end_offset', {
    labels: ['topic', 'partition'],
    help: 'Log end offset of each partition led by this node; its rate is the rate of produced records',
  }),
  highWatermark: gauge('odradek_partition_high_watermark', {
    labels: ['topic', 'partition'],
    help: 'High watermark of each partition led by this node: the offset up to which records are committed and readable',
    worry: 'it is stuck below the log end offset',
  }),
  lastStableOffset: gauge('odradek_partition_last_stable_offset', {
    labels: ['topic', 'partition'],
    help: 'Last stable offset of each partition led by this node: the limit for read_committed consumers',
    worry: 'it is stuck below the high watermark: a transaction has been open for a long time',
  }),
  followerLag: gauge('odradek_follower_lag_records', {
    labels: ['follower'],
    help: 'Maximum lag of each follower, in records, across the partitions led by this node',
    worry: 'it keeps growing',
  }),
  purgatory: gauge('odradek_purgatory_requests', {
    labels: ['kind'],
    help: 'Waiting requests by kind: produce (waiting for replication), fetch (consumers waiting for records), replica_fetch (followers)',
    worry: 'produce keeps growing: followers are too slow',
  }),
  purgatorySeconds: histogram('odradek_purgatory_wait_seconds', {
    labels: ['kind'],
    help: 'Time that requests waited in the purgatory; included in the handle stage of odradek_request_seconds',
  }),
  remoteFetchBytes: gauge('odradek_remote_fetch_reserved_bytes', {
    help: 'Memory reserved for tiered records that are being read for consumers or wait for their next fetch',
    worry: 'it stays at tieredStorage.cacheBytesMax: further reads of tiered records are waiting',
  }),
  copying: gauge('odradek_partitions_copying', {
    help: 'Reassigned partitions that this node is currently copying, excluding queued ones',
  }),
  fetchFailures: counter('odradek_replica_fetch_failures_total', {
    help: 'Follower fetches by this node that failed and were retried after a backoff',
    worry: 'it grows while all nodes are running',
  }),
  rebuilds: counter('odradek_replica_rebuilds_total', {
    help: 'Corrupt replicas that were discarded and fetched again from their leader',
  }),
  rejectedTruncations: counter('odradek_replica_rejected_truncations_total', {
    help: 'Times that a follower kept committed records which its leader lacked',
    worry: 'it rises: a node has returned with an older disk',
  }),
  forked: gauge('odradek_forked_replicas', {
    help: 'Followers that stay out of sync, because they and their leader have committed different records at the same offsets',
    worry: 'it is above 0: only this node has those records',
  }),
  rewinds: counter('odradek_replica_rewinds_total', {
    help: 'Replicas that discarded the records beyond a cut, for `odradek mirror promote --force` or `mirror reverse`',
  }),
  keyIndexBytes: gauge('odradek_key_index_size_bytes', {
    labels: ['topic', 'partition'],
    help: "Size of a replica's key index, which the size of its log and retention.bytes do not include",
  }),
  keyIndexLag: gauge('odradek_key_index_lag_bytes', {
    labels: ['topic', 'partition'],
    help: "Bytes of a replica's log that its key index does not cover yet. Tiered records that the replica never indexed count until a lookup needs them.",
    worry: 'it does not fall on a leader: the log line "Could not extend a key index" has the reason',
  }),
  keyLookups: counter('odradek_key_lookups_total', {
    help: 'Lookup requests that this node served as a leader, for clients and for subscriptions',
  }),
  keyScannedBytes: counter('odradek_key_lookup_scanned_bytes_total', {
    help: 'Bytes that lookups read and decompressed without the help of a key index',
    worry:
      'it keeps growing: set key.index.enable=true on the topic that the log names, or check odradek_key_index_lag_bytes',
  }),
} as const;
