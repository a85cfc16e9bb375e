import type { Metric } from '../../platform/ports.ts';

export const TIERING_METRICS = {
  remoteBytes: {
    name: 'odradek_tiering_remote_bytes',
    type: 'gauge',
    labels: ['topic'],
    help: 'Size of the records in the object store, for the partitions that this node leads',
  },
  lagBytes: {
    name: 'odradek_tiering_upload_lag_bytes',
    type: 'gauge',
    labels: ['topic'],
    help: 'Size of the records that are not uploaded yet, for the partitions that this node leads',
    worry: 'it keeps growing: these records cannot be deleted from the local disk',
  },
  lagSeconds: {
    name: 'odradek_tiering_upload_lag_seconds',
    type: 'gauge',
    labels: ['topic'],
    help: 'The longest time that committed records have been waiting for this node to upload them',
    worry: 'it is far above limits.tieredUploadIntervalMs: the store is down or slow, or a transaction hangs',
  },
  failing: {
    name: 'odradek_tiering_failing_partitions',
    type: 'gauge',
    help: 'Partitions whose last upload failed',
    worry: 'it stays above 0: the log gives the reason',
  },
  uploadedBytes: {
    name: 'odradek_tiering_uploaded_bytes_total',
    type: 'counter',
    help: 'Bytes of segments uploaded to the object store',
  },
  uploadedSegments: {
    name: 'odradek_tiering_uploaded_segments_total',
    type: 'counter',
    help: 'Segments uploaded to the object store',
  },
  deletedObjects: {
    name: 'odradek_tiering_deleted_objects_total',
    type: 'counter',
    help: 'Expired and orphaned objects deleted from the object store',
  },
  suspended: {
    name: 'odradek_tiering_deletion_suspended',
    type: 'gauge',
    labels: ['reason'],
    help: '1 if this node would delete no objects: a copy of the cluster uses the store (copy), or tieredStorage.ownershipDelayMs has not passed (delay)',
    worry: 'it stays 1 for the reason copy: expired objects accumulate',
  },
  errors: {
    name: 'odradek_tiering_errors_total',
    type: 'counter',
    labels: ['operation'],
    help: 'Failed operations of tiered storage: upload, retention, sweep, claim or lookup (of a segment to read)',
    worry: 'it keeps growing',
  },
} as const satisfies Record<string, Metric>;
