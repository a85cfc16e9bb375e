/** The config keys under `topicPolicy`. */
import * as z from 'zod';
import { count, ms } from './limits-config.ts';
import { text } from './listener-config.ts';

const patterns = z.array(text).max(1000).default([]);

export const topicPolicy = z.strictObject({
  replicationFactorMin: count(1, 100)
    .optional()
    .describe('The minimum replication factor of new topics and of reassignments.'),
  minInsyncReplicasMin: count(1, 100)
    .optional()
    .describe(
      'The minimum `min.insync.replicas` of a topic, and therefore also its minimum replication factor. A new topic that does not set the config gets at least this value.',
    ),
  partitionsMax: count(1, 10_000).optional().describe('The maximum number of partitions of a topic.'),
  retentionMsMax: ms(1, 36_500 * 24 * 3600 * 1000)
    .optional()
    .describe(
      'The maximum `retention.ms` of a topic. Unlimited retention exceeds it. It does not apply to topics with `cleanup.policy=compact`.',
    ),
  retentionBytesMax: count(1, 2 ** 50)
    .optional()
    .describe(
      'The maximum `retention.bytes` of a topic. Unlimited retention exceeds it, so also set the cluster-wide default `log.retention.bytes`. It does not apply to topics with `cleanup.policy=compact`.',
    ),
  retentionExemptTopics: patterns.describe(
    'The topics to which the limits on retention do not apply, as names in which `*` stands for any text. The name of a queue covers all of its topics.',
  ),
  exemptTopics: patterns.describe(
    'The topics to which no limit of `topicPolicy` applies, written as for `topicPolicy.retentionExemptTopics`.',
  ),
});

interface PolicyKeys {
  readonly topicPolicy: z.output<typeof topicPolicy>;
  readonly topicDefaults: {
    readonly partitions: number;
    readonly replicationFactor: number;
    readonly minInsyncReplicas?: number | undefined;
  };
}

/** Rejects defaults with which the policy would reject every topic that relies on them. */
export function checkTopicPolicy(
  { topicPolicy: policy, topicDefaults: defaults }: PolicyKeys,
  reject: (key: string, message: string) => void,
): void {
  for (const [key, limit] of [
    ['replicationFactor', 'replicationFactorMin'],
    ['replicationFactor', 'minInsyncReplicasMin'],
    ['minInsyncReplicas', 'minInsyncReplicasMin'],
  ] as const)
    if ((defaults[key] ?? Number.POSITIVE_INFINITY) < (policy[limit] ?? 0))
      reject(key, `must be at least topicPolicy.${limit}, ${policy[limit]}`);
  if (defaults.partitions > (policy.partitionsMax ?? Number.POSITIVE_INFINITY))
    reject('partitions', `must be at most topicPolicy.partitionsMax, ${policy.partitionsMax}`);
}
