/** Warns the caller of a change after which a topic rejects writes as soon as one node fails. */

import { lacksSpareReplica, NO_SPARE_REPLICA } from '../../protocol/recovery/spare-replica.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { CallOptions } from '../waiting.ts';
import { type AdminCalls, BEST_EFFORT_TIMEOUT_MS } from './calls.ts';
import { alterConfigs, type ConfigResource, describeConfigs } from './configs.ts';
import { describeTopics } from './topics.ts';

const MIN_ISR = 'min.insync.replicas';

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

export async function alterConfigsAndCheckSpare(
  unbounded: AdminCalls,
  of: string | ConfigResource,
  configs: Readonly<Record<string, string | number | boolean | null>>,
  options: CallOptions | undefined,
): Promise<void> {
  const { cluster } = unbounded;
  const { clock } = cluster.runtime;
  const endMs = clock.monotonicMs() + (options?.timeoutMs ?? unbounded.timeoutMs);
  await unbounded.run(options, async (calls) => {
    await calls.change(undefined, (attempt) => alterConfigs(cluster, of, configs, attempt));
  });
  const { topic, broker } = Object(typeof of === 'string' ? { topic: of } : of);
  // After a reset, any value may apply.
  const minIsr = configs[MIN_ISR] === null ? Number.POSITIVE_INFINITY : Number(configs[MIN_ISR]);
  if (!(minIsr > 1) || (topic === undefined && broker !== 'all')) return;
  // The change has succeeded, so the check must not fail the call, or make it late.
  const timeoutMs = Math.floor(Math.min(BEST_EFFORT_TIMEOUT_MS, endMs - clock.monotonicMs()));
  await unbounded
    .run({ timeoutMs, signal: options?.signal }, (calls) => checkSpare(calls, topic, minIsr))
    .catch(() => {});
}

/**
 * Checks a topic, or without one all topics, after `min.insync.replicas` was set to at most `minIsr`. It names only the
 * first affected topic, because each costs a request.
 */
async function checkSpare(calls: AdminCalls, topic: string | undefined, minIsr: number): Promise<void> {
  for (const { name, partitions } of await describeTopics(calls, topic === undefined ? null : [topic])) {
    const factor = Math.min(...new Set(partitions.map(({ replicas }) => replicas.length)));
    if (!lacksSpareReplica(factor, minIsr)) continue;
    const configs = await calls.retry(() => describeConfigs(calls.cluster, { topic: name }, false));
    if (warnIfNoSpare(calls.cluster, name, factor, configs)) return;
  }
}
