import { counter, gauge, histogram } from '../../../platform/metrics/declare.ts';

export const REMOTE_READ_METRICS = {
  seconds: histogram('odradek_remote_read_seconds', {
    help: 'Duration of one download of a range or a footer from the object store',
  }),
  bytes: counter('odradek_remote_read_bytes_total', {
    help: 'Record batches downloaded from the object store',
    worry: 'it grows much faster than consumers read: raise tieredStorage.cacheBytesMax',
  }),
  errors: counter('odradek_remote_read_errors_total', {
    help: 'Failed reads of tiered segments, by kind: unavailable, not-found, denied or corrupt',
    worry: 'it keeps growing: consumers cannot read tiered records, and the log names the object',
    labels: ['kind'],
  }),
  waiting: gauge('odradek_remote_reads_waiting', {
    help: 'Downloads that wait for their turn (tieredStorage.readsMax)',
    worry: 'it stays above 0',
  }),
  cache: gauge('odradek_remote_cache_bytes', {
    help: 'Tiered data in memory, including downloads in progress (tieredStorage.cacheBytesMax)',
  }),
} as const;
