import type { Sample } from '../platform/ports.ts';
import { REPLICATION_METRICS as M } from './metrics.ts';
import type { Partition } from './partition.ts';

/** Samples the metrics of all replicas in one pass over them. */
export function sampleReplicas(partitions: readonly Partition[], sample: Sample): void {
  const states = { leader: 0, follower: 0, opening: 0, idle: 0, corrupt: 0, closed: 0 };
  const lags = new Map<number, number>();
  let underReplicated = 0;
  let underMinIsr = 0;
  let produces = 0;
  for (const partition of partitions) {
    const { led, log, state, assignment } = partition;
    states[state]++;
    const { topicName, replicationFactor } = assignment;
    const index = String(partition.partition);
    if (log) sample(M.sizeBytes, log.sizeBytes, topicName, index);
    if (!led || !log) continue;
    produces += partition.waiters.produceCount;
    if (led.core.isr.size < replicationFactor) underReplicated++;
    if (!led.core.hasEnoughReplicas) underMinIsr++;
    sample(M.startOffset, log.logStartOffset, topicName, index);
    sample(M.endOffset, log.logEndOffset, topicName, index);
    sample(M.highWatermark, log.highWatermark, topicName, index);
    sample(M.lastStableOffset, log.lastStableOffset, topicName, index);
    for (const { brokerId, fetchOffset } of led.core.describeFollowers()) {
      const lag = log.logEndOffset - Math.max(fetchOffset, log.logStartOffset);
      lags.set(brokerId, Math.max(lag, lags.get(brokerId) ?? 0));
    }
  }
  const { closed: _, ...shown } = states;
  for (const [state, count] of Object.entries(shown)) sample(M.replicas, count, state);
  for (const [follower, lag] of lags) sample(M.followerLag, lag, String(follower));
  sample(M.underReplicated, underReplicated);
  sample(M.underMinIsr, underMinIsr);
  sample(M.purgatory, produces, 'produce');
}
