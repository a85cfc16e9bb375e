/** Alters dynamic broker configs. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import type { AlterConfigsRequest } from '../../../protocol/messages/alter-configs.ts';
import type { IncrementalAlterConfigsRequest } from '../../../protocol/messages/incremental-alter-configs.ts';
import { NO_SPARE_REPLICA } from '../../../protocol/recovery/spare-replica.ts';
import {
  ALL_BROKERS,
  brokerConfigProblem,
  canonicalBrokerConfig,
  DEFAULT_FACTOR,
  REPLACEMENT_DELAY,
} from '../../metadata/broker-configs.ts';
import type { TopicImage } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { isRecentDefault, MIN_INSYNC_REPLICAS, TOPIC_DEFAULTS } from '../../metadata/topic-config.ts';
import { Draft } from '../draft.ts';
import { checkGroupDefaults } from '../group-configs.ts';
import { applyTopicConfig } from '../partitions/partitions.ts';
import { factorWithoutSpare } from '../topics/spare-replica.ts';
import { clientNameOf, markImplied, protectiveConfigs } from '../topics/topic-defaults.ts';
import { checkDefaults, checkReplicationFactor, type TopicPolicy } from '../topics/topic-policy.ts';

type ConfigChange = IncrementalAlterConfigsRequest['resources'][number]['configs'][number];
type NewConfig = AlterConfigsRequest['resources'][number]['configs'][number];

/** Kafka's AlterConfigOp.OpType. */
const SET = 0;
const DELETE = 1;

const TOPICS_LOGGED_MAX = 20;

/**
 * Sets or deletes individual dynamic configs of a broker. Deleting a config that is not set, or naming a
 * broker that is not registered, is not an error, because Kafka's admin tools send such requests.
 */
export function alterBroker(
  draft: Draft,
  brokerName: string,
  changes: readonly ConfigChange[],
  policy: TopicPolicy,
): void {
  const brokerId = idOf(brokerName);
  const before = draft.image.brokerConfigs.get(brokerId);
  const records = changes.map(({ name, configOperation, value }) => {
    if (configOperation !== SET && configOperation !== DELETE)
      throw new KafkaError(
        'INVALID_REQUEST',
        `the broker config ${name} is not a list: set (0) or delete (1) it`,
      );
    const after = configOperation === SET ? canonicalBrokerConfig(name, value ?? '') : null;
    const problem = brokerConfigProblem(brokerId, name, after);
    if (problem) throw new KafkaError('INVALID_CONFIG', problem);
    // An older node would ignore the default, so its metadata would differ from that of the others.
    const isTiering = after !== null && name.startsWith('log.local.retention.');
    if (isTiering) requireLevel(draft.image, FEATURE_LEVEL.tieredStorage, `${name} requires`);
    if (after !== null && isRecentDefault(TOPIC_DEFAULTS.get(name)?.name ?? ''))
      requireLevel(draft.image, FEATURE_LEVEL.clusterDefaults, `${name} requires`);
    if (after !== null && (name === DEFAULT_FACTOR || name === REPLACEMENT_DELAY))
      requireLevel(draft.image, FEATURE_LEVEL.scaling, `${name} requires`);
    if (after !== null && name === DEFAULT_FACTOR)
      checkReplicationFactor(policy, 'a new topic', Number(after));
    return { type: 'BrokerConfig' as const, brokerId, name, value: after };
  });
  const changed = records.filter(({ name, value }) => (before?.get(name) ?? null) !== value);
  if (changed.length === 0) return;
  if (brokerId === ALL_BROKERS) checkGroupDefaults(draft, changed);
  if (changed.some(({ name }) => TOPIC_DEFAULTS.has(name))) changeDefaults(draft, changed, policy);
  else draft.pushAll(changed);
  const configs = changed.map(({ name }) => name);
  if (brokerId === ALL_BROKERS) draft.note({ configs }, 'Altered the configs of all brokers');
  else draft.note({ brokerId, configs }, 'Altered the configs of a broker');
}

/** Changes defaults of topic configs, together with the topics that must not follow and the partitions that do. */
function changeDefaults(
  draft: Draft,
  changed: readonly RecordOf<'BrokerConfig'>[],
  policy: TopicPolicy,
): void {
  const topics = draft.image.sortedTopics();
  const trial = new Draft(draft.image);
  trial.pushAll(changed);
  const protective = topics.flatMap((topic) =>
    protectiveConfigs(trial.image, { ...topic, name: clientNameOf(topic) }, topic),
  );
  trial.pushAll([...protective, ...markImplied(trial.image, protective)]);
  checkDefaults(policy, draft.image, trial.image);
  draft.pushAll(trial.records);
  for (const before of topics) {
    const { minInsyncReplicas, uncleanLeaderElection } =
      draft.image.topics.get(before.id)?.config ?? before.config;
    if (
      minInsyncReplicas !== before.config.minInsyncReplicas ||
      uncleanLeaderElection !== before.config.uncleanLeaderElection
    )
      applyTopicConfig(draft, before);
  }
  const noteTopics = (names: readonly (string | undefined)[], message: string, level?: 'warn') => {
    if (names.length > 0)
      draft.note({ count: names.length, topics: names.slice(0, TOPICS_LOGGED_MAX) }, message, level);
  };
  noteTopics(
    [...new Set(protective.map(({ topicId }) => draft.image.topics.get(topicId)?.name))],
    'Set topic configs that protect topics from a cluster-wide default',
  );
  const losesSpare = (before: TopicImage) =>
    factorWithoutSpare(draft.image.topics.get(before.id)) && !factorWithoutSpare(before);
  if (changed.some(({ name }) => name === MIN_INSYNC_REPLICAS))
    noteTopics(
      topics.filter(losesSpare).map(({ name }) => name),
      NO_SPARE_REPLICA,
      'warn',
    );
  const minIsr = changed.find(({ name }) => name === MIN_INSYNC_REPLICAS)?.value;
  if (!minIsr) return;
  // Older releases did not record whether the cluster or the user chose a topic's value.
  const isLower = ({ configs, initialMinIsr }: TopicImage) =>
    initialMinIsr === undefined && Number(configs.get(MIN_INSYNC_REPLICAS)) < Number(minIsr);
  noteTopics(
    topics.filter(isLower).map(({ name }) => name),
    'Topics keep a min.insync.replicas below the cluster-wide default; delete their topic config to apply the default',
    'warn',
  );
}

/** Sets the given dynamic configs of a broker and deletes all of its other dynamic configs. */
export function replaceBroker(
  draft: Draft,
  brokerName: string,
  configs: readonly NewConfig[],
  policy: TopicPolicy,
): void {
  const before = draft.image.brokerConfigs.get(idOf(brokerName));
  const removed = [...(before?.keys() ?? [])].filter((own) => !configs.some(({ name }) => name === own));
  alterBroker(
    draft,
    brokerName,
    [
      ...removed.sort().map((name) => ({ name, configOperation: DELETE, value: null })),
      ...configs.map((config) => ({ ...config, configOperation: SET })),
    ],
    policy,
  );
}

/** Parses a resource name into a broker id. An empty name selects the cluster-wide default. */
function idOf(brokerName: string): number {
  if (brokerName === '') return ALL_BROKERS;
  if (/^\d{1,9}$/.test(brokerName)) return Number(brokerName);
  throw new KafkaError(
    'INVALID_REQUEST',
    `the broker name must be a broker id, or empty for all brokers, not ${JSON.stringify(brokerName)}`,
  );
}
