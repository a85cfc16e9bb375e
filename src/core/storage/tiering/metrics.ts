import { counter, gauge } from '../../platform/metrics/declare.ts';

export const TIERING_METRICS = {
  remoteBytes: gauge('odradek_tiering_remote_bytes', {
    labels: ['topic'],
    help: 'Size of the records in the object store, for the partitions that this node leads',
  }),
  lagBytes: gauge('odradek_tiering_upload_lag_bytes', {
    labels: ['topic'],
    help: 'Size of the records that are not uploaded yet, for the partitions that this node leads',
    worry: 'it keeps growing: these records cannot be deleted from the local disk',
  }),
  lagSeconds: gauge('odradek_tiering_upload_lag_seconds', {
    labels: ['topic'],
    help: 'The longest time that committed records have been waiting for this node to upload them',
    worry: 'it is far above limits.tieredUploadIntervalMs: the store is down or slow, or a transaction hangs',
  }),
  failing: gauge('odradek_tiering_failing_partitions', {
    help: 'Partitions whose last upload failed',
    worry: 'it stays above 0: the log gives the reason',
  }),
  uploadedBytes: counter('odradek_tiering_uploaded_bytes_total', {
    help: 'Bytes of segments uploaded to the object store',
  }),
  uploadedSegments: counter('odradek_tiering_uploaded_segments_total', {
    help: 'Segments uploaded to the object store',
  }),
  deletedObjects: counter('odradek_tiering_deleted_objects_total', {
    help: 'Expired and orphaned objects deleted from the object store',
  }),
  suspended: gauge('odradek_tiering_deletion_suspended', {
    labels: ['reason'],
    help: '1 if this node would delete no objects: a copy of the cluster uses the store (copy), or tieredStorage.ownershipDelayMs has not passed (delay)',
    worry: 'it stays 1 for the reason copy: expired objects accumulate',
  }),
  errors: counter('odradek_tiering_errors_total', {
    labels: ['operation'],
    help: 'Failed operations of tiered storage: upload, retention, sweep, claim or lookup (of a segment to read)',
    worry: 'it keeps growing',
  }),
} as const;
