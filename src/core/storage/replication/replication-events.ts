import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Counter, Histogram, Meter } from '../../platform/ports.ts';
import { REPLICATION_METRICS as M } from './metrics.ts';

/** The replication counters and histograms of one broker. */
export class ReplicationEvents {
  readonly meter: Meter;
  readonly produceWait: Histogram;
  readonly fetchWait: Histogram;
  readonly replicaFetchWait: Histogram;
  readonly fetchFailures: Counter;
  readonly rebuilds: Counter;
  readonly rewinds: Counter;
  readonly rejectedTruncations: Counter;

  constructor(meter: Meter = silentMeter) {
    this.meter = meter;
    this.produceWait = meter.histogram(M.purgatorySeconds, 'produce');
    this.fetchWait = meter.histogram(M.purgatorySeconds, 'fetch');
    this.replicaFetchWait = meter.histogram(M.purgatorySeconds, 'replica_fetch');
    this.fetchFailures = meter.counter(M.fetchFailures);
    this.rebuilds = meter.counter(M.rebuilds);
    this.rejectedTruncations = meter.counter(M.rejectedTruncations);
    this.rewinds = meter.counter(M.rewinds);
  }
}
