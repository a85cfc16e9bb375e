import type { Metric } from '../../../platform/ports.ts';

export const REMOTE_READ_METRICS = {
  seconds: {
    name: 'odradek_remote_read_seconds',
    type: 'histogram',
    help: 'Duration of one download of a range or a footer from the object store',
  },
  bytes: {
    name: 'odradek_remote_read_bytes_total',
    type: 'counter',
    help: 'Record batches downloaded from the object store',
    worry: 'it grows much faster than consumers read: raise tieredStorage.cacheBytesMax',
  },
  errors: {
    name: 'odradek_remote_read_errors_total',
    type: 'counter',
    help: 'Failed reads of tiered segments, by kind: unavailable, not-found, denied or corrupt',
    worry: 'it keeps growing: consumers cannot read tiered records, and the log names the object',
    labels: ['kind'],
  },
  waiting: {
    name: 'odradek_remote_reads_waiting',
    type: 'gauge',
    help: 'Downloads that wait for their turn (tieredStorage.readsMax)',
    worry: 'it stays above 0',
  },
  cache: {
    name: 'odradek_remote_cache_bytes',
    type: 'gauge',
    help: 'Tiered data in memory, including downloads in progress (tieredStorage.cacheBytesMax)',
  },
} as const satisfies Record<string, Metric>;
