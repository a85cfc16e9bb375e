/**
 * Enforces the node config `topicPolicy`. A change is rejected only if it takes a topic beyond a limit, or further
 * beyond it, so that topics from before the policy stay usable.
 */

import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import { HTTP_STATE_TOPICS, SCHEMAS_TOPIC } from '../../../protocol/topics/internal-topics.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import { matches } from '../../metadata/name-patterns.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import { MIN_INSYNC_REPLICAS, type TopicConfig, topicConfigOf } from '../../metadata/topic-config.ts';
import { Draft } from '../draft.ts';
import { clientNameOf } from './topic-defaults.ts';

/** The limits for topics. The node config describes each of them. */
export interface TopicPolicy {
  readonly replicationFactorMin?: number | undefined;
  readonly minInsyncReplicasMin?: number | undefined;
  readonly partitionsMax?: number | undefined;
  readonly retentionMsMax?: number | undefined;
  readonly retentionBytesMax?: number | undefined;
  readonly retentionExemptTopics?: readonly string[];
  readonly exemptTopics?: readonly string[];
}

type Limit = Exclude<keyof TopicPolicy, `${string}Topics`>;

/** The nodes choose the layout of these topics, and cannot work without them. */
const NODE_TOPICS: readonly string[] = [SCHEMAS_TOPIC, ...HTTP_STATE_TOPICS];
/** Matches the name of any topic of a queue, and captures the name of the queue. */
const QUEUE_TOPIC = /^(?:dlq\.)?(.+?)(?:\.(?:high|low|delayed|replies|status|removed))?$/;

const RETENTIONS = [
  ['retention.ms', 'retentionMs', 'retentionMsMax'],
  ['retention.bytes', 'retentionBytes', 'retentionBytesMax'],
] as const;

/**
 * Distinguishes the errors of this policy from the other causes of POLICY_VIOLATION, such as a restore, which pass.
 * A response has no field for the cause, so nodes of other releases rely on this text too. It must not change.
 */
const MARKER = ' violates topicPolicy.';

interface Outcome {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

export const violatesTopicPolicy = ({ errorCode, errorMessage }: Outcome): boolean =>
  errorCode === ERROR_CODE.POLICY_VIOLATION && errorMessage?.includes(MARKER) === true;

const violation = (policy: TopicPolicy, limit: Limit, subject: string, remedy: string) =>
  new KafkaError('POLICY_VIOLATION', `${subject}, which${MARKER}${limit}=${policy[limit]}; ${remedy}`);

const queueNameOf = (name: string): string => QUEUE_TOPIC.exec(name)?.[1] ?? name;

const isListed = (patterns: readonly string[] = [], name: string): boolean =>
  patterns.some((pattern) => matches(pattern, name) || matches(pattern, queueNameOf(name)));

const isExempt = (policy: TopicPolicy, name: string): boolean =>
  NODE_TOPICS.includes(name) || isListed(policy.exemptTopics, name);

/** True if the policy forbids a topic to keep its records without a limit. */
export const limitsRetention = (policy: TopicPolicy, name: string): boolean =>
  (policy.retentionMsMax ?? policy.retentionBytesMax) !== undefined &&
  !isExempt(policy, name) &&
  !isListed(policy.retentionExemptTopics, name);

const exemption = (name: string, list: keyof TopicPolicy = 'exemptTopics'): string =>
  `or have an operator add ${queueNameOf(name)} to topicPolicy.${list}`;

/** Returns the lowest `min.insync.replicas` that the policy allows for a topic. */
export const minIsrFloorOf = (policy: TopicPolicy, name: string): number =>
  isExempt(policy, name) ? 1 : (policy.minInsyncReplicasMin ?? 1);

/** @throws KafkaError */
export function checkPartitionCount(policy: TopicPolicy, name: string, count: number): void {
  if (count <= (policy.partitionsMax ?? count) || isExempt(policy, name)) return;
  throw violation(
    policy,
    'partitionsMax',
    `${name} would have ${count} partitions`,
    `use fewer, ${exemption(name)}`,
  );
}

/** `min.insync.replicas` is capped at the replication factor, so its minimum bounds the factor too. @throws KafkaError */
export function checkReplicationFactor(
  policy: TopicPolicy,
  name: string,
  factor: number,
  before = Number.POSITIVE_INFINITY,
): void {
  if (factor >= before || isExempt(policy, name)) return;
  for (const limit of ['replicationFactorMin', 'minInsyncReplicasMin'] as const)
    if (factor < (policy[limit] ?? 0))
      throw violation(
        policy,
        limit,
        `${name} would have the replication factor ${factor}`,
        `use more replicas, ${exemption(name)}`,
      );
}

/** Checks the configs that a topic would have after `records`, which may also create it. @throws KafkaError */
export function checkTopicConfigs(
  policy: TopicPolicy,
  image: MetadataImage,
  topicId: string,
  records: readonly MetadataRecord[],
): void {
  if (!limitsConfigs(policy)) return;
  const trial = new Draft(image);
  trial.pushAll(records);
  checkTopic(policy, image, trial.image, topicId);
}

/** Checks a change of the cluster-wide defaults, and its effect on every topic. @throws KafkaError */
export function checkDefaults(policy: TopicPolicy, before: MetadataImage, after: MetadataImage): void {
  if (!limitsConfigs(policy)) return;
  const minIsr = after.topicDefaults.get(MIN_INSYNC_REPLICAS);
  const isChanged = minIsr !== before.topicDefaults.get(MIN_INSYNC_REPLICAS);
  if (isChanged && Number(minIsr) < (policy.minInsyncReplicasMin ?? 0))
    throw violation(
      policy,
      'minInsyncReplicasMin',
      `the default would be ${MIN_INSYNC_REPLICAS}=${minIsr}`,
      'use a higher value',
    );
  const [old, next] = [topicConfigOf(before.topicDefaults), topicConfigOf(after.topicDefaults)];
  for (const [key, field, limit] of RETENTIONS)
    if (exceeds(policy[limit], field, next, old))
      throw violation(policy, limit, `the default would be ${key}=${next[field]}`, 'use a lower value');
  for (const topicId of after.topics.keys()) checkTopic(policy, before, after, topicId);
}

const limitsConfigs = (policy: TopicPolicy): boolean =>
  (policy.minInsyncReplicasMin ?? policy.retentionMsMax ?? policy.retentionBytesMax) !== undefined;

function checkTopic(policy: TopicPolicy, before: MetadataImage, after: MetadataImage, topicId: string): void {
  const [existing, topic] = [before.topics.get(topicId), after.topics.get(topicId)];
  const name = topic && clientNameOf(topic);
  if (!topic || !name || isExempt(policy, name)) return;
  // The effective config of a staged or mirrored topic suspends retention, so it is not the one to check.
  const old = existing && topicConfigOf(existing.configs, before.topicDefaults);
  const next = topicConfigOf(topic.configs, after.topicDefaults);
  const minIsr = next.minInsyncReplicas;
  if (minIsr < Math.min(policy.minInsyncReplicasMin ?? 0, old?.minInsyncReplicas ?? Number.POSITIVE_INFINITY))
    throw violation(
      policy,
      'minInsyncReplicasMin',
      `${name} would have ${MIN_INSYNC_REPLICAS}=${minIsr}`,
      `set a higher value, ${exemption(name)}`,
    );
  if (isListed(policy.retentionExemptTopics, name)) return;
  for (const [key, field, limit] of RETENTIONS) {
    if (!exceeds(policy[limit], field, next, old)) continue;
    const lower = topic.configs.has(key)
      ? 'set a lower value'
      : `set ${key} or the cluster-wide default log.${key}`;
    const subject = `${name} would have ${key}=${next[field]}${next[field] < 0 ? ' (unlimited)' : ''}`;
    throw violation(policy, limit, subject, `${lower}, ${exemption(name, 'retentionExemptTopics')}`);
  }
}

function exceeds(
  max: number | undefined,
  field: 'retentionMs' | 'retentionBytes',
  next: TopicConfig,
  old: TopicConfig | undefined,
): boolean {
  const amountOf = (config: TopicConfig) => {
    // Retention does not apply to a topic that is only compacted.
    if (config.isOnlyCompacted) return 0;
    return config[field] < 0 ? Number.POSITIVE_INFINITY : config[field];
  };
  return max !== undefined && amountOf(next) > Math.max(max, old ? amountOf(old) : 0);
}
