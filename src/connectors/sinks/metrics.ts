import { counter, gauge, histogram } from '../../core/platform/metrics/declare.ts';

/** The metrics of a sink process, listed in docs/reference/sinks.md. */
export const SINK_METRICS = {
  records: counter('odradek_sink_records_total', {
    labels: ['topic'],
    help: 'Records that the store has accepted',
    worry: 'it stops increasing while the lag grows',
  }),
  rejected: counter('odradek_sink_rejected_records_total', {
    labels: ['topic'],
    help: 'Rejected records that were sent to the dead-letter topic',
    worry: 'it grows',
  }),
  omitted: counter('odradek_sink_omitted_dead_letters_total', {
    labels: ['topic'],
    help: 'Dead letters that only name their record, because the dead-letter topic rejected its content',
    worry: 'it grows: raise `max.message.bytes` of the dead-letter topic',
  }),
  tombstones: counter('odradek_sink_tombstones_total', {
    labels: ['topic'],
    help: 'Tombstones among the records that the store has accepted',
    worry: 'it grows in `mode: insert`, which skips them',
  }),
  unmatched: counter('odradek_sink_unmatched_deletes_total', {
    labels: ['topic'],
    help: 'Deletes in `mode: upsert` that found no row or document',
    worry: 'it grows other than while a compacted topic is read from its start',
  }),
  outdated: counter('odradek_sink_outdated_records_total', {
    labels: ['topic'],
    help: 'Values that were skipped because their key has a newer tombstone in another partition',
  }),
  conflicts: counter('odradek_sink_version_conflicts_total', {
    labels: ['topic'],
    help: 'Upserts and tombstones that OpenSearch skipped because the document has the same or a higher version',
    worry: 'it grows other than after a restart',
  }),
  retries: counter('odradek_sink_retries_total', {
    help: 'Retries after a failed operation, such as a batch write',
    worry: 'it keeps growing',
  }),
  overtaken: counter('odradek_sink_overtaken_total', {
    help: 'Batches that another process of the group had written already',
  }),
  writeSeconds: histogram('odradek_sink_write_seconds', {
    help: 'Latency of writing a batch to the store, including retries',
    worry: 'its 0.99 quantile nears retryMs',
  }),
  deferred: gauge('odradek_sink_deferred_records', {
    labels: ['topic', 'partition'],
    help: 'Records of a PostgreSQL source that wait in `odradek_deferred` until they fit their table',
    worry: 'it stays above 0 although the lag is 0 and no snapshot is running',
  }),
  paused: gauge('odradek_sink_paused_partitions', {
    labels: ['topic', 'partition'],
    help: '1 while a partition is paused after a failure, and otherwise 0',
    worry: 'it stays 1: the log has the reason',
  }),
  lag: gauge('odradek_sink_lag_records', {
    labels: ['topic', 'partition'],
    help: 'Records not yet written to the store, for each partition assigned to this process',
    worry: 'it keeps growing',
  }),
} as const;
