/** Warns the caller of a change after which a topic rejects writes as soon as one node fails. */

import { lacksSpareReplica, NO_SPARE_REPLICA } from '../../protocol/recovery/spare-replica.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { AdminCalls } from './calls.ts';
import { describeConfigs } from './configs.ts';
import { describeTopics } from './topics.ts';

export const MIN_ISR = 'min.insync.replicas';

/** Returns true if it has warned. */
export function warnIfNoSpare(
  { runtime }: Cluster,
  topic: string,
  replicationFactor: number,
  configs: readonly { readonly name: string; readonly value: string | null }[],
): boolean {
  const minIsr = Number(configs.find(({ name }) => name === MIN_ISR)?.value);
  const isLacking = lacksSpareReplica(replicationFactor, minIsr);
  if (isLacking) runtime.warnings.warn({ topic, replicationFactor }, NO_SPARE_REPLICA);
  return isLacking;
}

/**
 * Checks a topic, or without one all topics, after `min.insync.replicas` was set to at most `minIsr`. It names only the
 * first affected topic, because each costs a request.
 */
export async function checkSpare(
  calls: AdminCalls,
  topic: string | undefined,
  minIsr: number,
): Promise<void> {
  for (const { name, partitions } of await describeTopics(calls, topic === undefined ? null : [topic])) {
    const factor = Math.min(...new Set(partitions.map(({ replicas }) => replicas.length)));
    if (!lacksSpareReplica(factor, minIsr)) continue;
    const configs = await calls.retry(() => describeConfigs(calls.cluster, { topic: name }, false));
    if (warnIfNoSpare(calls.cluster, name, factor, configs)) return;
  }
}
