/** Asks the cluster whether it would accept a change of a topic, without making it. */

import type { OdradekClient } from '../../client/index.ts';
import { AdminCalls } from '../../core/client/admin/calls.ts';
import { alterConfigs } from '../../core/client/admin/configs.ts';
import { createPartitions } from '../../core/client/admin/topic-changes.ts';
import type { TopicChange } from './survey.ts';

/** @throws KafkaError with which the change would fail */
export async function validateChange(
  client: OdradekClient,
  { topic, partitions, configs }: TopicChange,
): Promise<void> {
  const calls = new AdminCalls(client.attach({ closed: true, close: async () => {} }), {});
  if (Object.keys(configs).length > 0)
    await calls.change(undefined, (attempt) => alterConfigs(calls.cluster, topic, configs, attempt, true));
  if (partitions !== undefined) await createPartitions(calls, topic, partitions, true);
}
