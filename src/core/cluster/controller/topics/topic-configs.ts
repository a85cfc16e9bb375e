/** Sets the configs of new topics, and handles AlterConfigs and IncrementalAlterConfigs. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import type { AlterConfigsRequest, AlterConfigsResponse } from '../../../protocol/messages/alter-configs.ts';
import type {
  IncrementalAlterConfigsRequest,
  IncrementalAlterConfigsResponse,
} from '../../../protocol/messages/incremental-alter-configs.ts';
import { COMPRESSION_IGNORED, COMPRESSION_TYPE } from '../../metadata/ignored-compression.ts';
import { type MetadataImage, replicationFactorOf, type TopicImage } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { isOverride, mirroredTopicMessage } from '../../metadata/sections/topics.ts';
import {
  CLUSTER_SPECIFIC_CONFIGS,
  canonicalTopicConfig,
  MIN_INSYNC_REPLICAS,
  minIsrForReplicas,
  TOPIC_CONFIGS,
  topicConfigProblem,
} from '../../metadata/topic-config.ts';
import { itemsOf } from '../../metadata/topic-config-definition.ts';
import { alterBroker, replaceBroker } from '../brokers/broker-configs.ts';
import type { ControllerConfig } from '../config.ts';
import { type Decision, Draft } from '../draft.ts';
import { alterGroup, replaceGroup } from '../group-configs.ts';
import { applyTopicConfig } from '../partitions/partitions.ts';
import { checkTieringConfigs, dropRemoteLogsIfDisabled } from '../partitions/remote-logs.ts';
import { attempt, countBy, unknownTopic } from '../responses.ts';
import { warnIfNoSpare } from './spare-replica.ts';
import { configsAfter, markImplied, markInitialMinIsr, protectiveConfigs } from './topic-defaults.ts';
import { checkTopicConfigs, minIsrFloorOf, type TopicPolicy } from './topic-policy.ts';

type ConfigChange = IncrementalAlterConfigsRequest['resources'][number]['configs'][number];
type NewConfig = AlterConfigsRequest['resources'][number]['configs'][number];

interface TopicChanges {
  readonly changes: readonly ConfigChange[];
  /** Set if the cluster chose the `min.insync.replicas` among the changes. */
  readonly initialMinIsr?: number | undefined;
  /** The other configs among the changes that the cluster chose. */
  readonly implied?: readonly NewConfig[];
}

const TOPIC_RESOURCE = 2;
const BROKER_RESOURCE = 4;
const GROUP_RESOURCE = 32;
/** Kafka's AlterConfigOp.OpType. */
const OPERATION = { set: 0, delete: 1, append: 2, subtract: 3 } as const;

/**
 * Returns the `min.insync.replicas` to store for a topic whose configs lack it, or undefined if there is none. It is
 * stored so that a later change of the node config does not affect the topic.
 * @param fallback the value to use if the node config has no default
 */
export function initialMinIsrOf(
  configs: readonly NewConfig[],
  { defaultMinInsyncReplicas }: Pick<ControllerConfig, 'defaultMinInsyncReplicas'>,
  fallback: number,
): number | undefined {
  const minIsr = defaultMinInsyncReplicas ?? fallback;
  return minIsr === 1 || configs.some(({ name }) => name === MIN_INSYNC_REPLICAS) ? undefined : minIsr;
}

export const minIsrConfigs = (value: number | undefined): NewConfig[] =>
  value === undefined ? [] : [{ name: MIN_INSYNC_REPLICAS, value: `${value}` }];

const canonical = (name: string, value: string | null | undefined): string | null =>
  typeof value === 'string' ? canonicalTopicConfig(name, value) : null;

/**
 * Builds the record that sets a topic config.
 * @throws KafkaError if the value is invalid or requires a higher feature level
 */
export function configRecord(
  image: MetadataImage,
  topicId: string,
  { name, value: text }: NewConfig,
): RecordOf<'Config'> {
  const problem = topicConfigProblem(name, text);
  if (problem) throw new KafkaError('INVALID_CONFIG', problem);
  const value = canonical(name, text);
  if (name === 'index.interval.bytes' && value === '0')
    requireLevel(image, FEATURE_LEVEL.clusterDefaults, `${name}=0 requires`);
  const isKept = name === 'cleanup.policy' && value !== 'delete';
  if (isKept)
    requireLevel(image, FEATURE_LEVEL.cleanupPolicy, `cleanup.policy=${value} requires`, {
      reason: 'older ones would delete records',
    });
  if (name.endsWith('.schema.validation') && value === 'true')
    requireLevel(image, FEATURE_LEVEL.schemaValidation, `${name} requires`, {
      reason: 'older ones would not validate records',
    });
  const { featureLevel: required = 0, default: fallback } = TOPIC_CONFIGS.get(name) ?? {};
  if (value !== fallback) requireLevel(image, required, `${name} requires`);
  return { type: 'Config', topicId, name, value };
}

/** Handles IncrementalAlterConfigs, which changes only the configs in the request. */
export function alterConfigs(
  image: MetadataImage,
  request: IncrementalAlterConfigsRequest,
  config: ControllerConfig,
): Decision<IncrementalAlterConfigsResponse> {
  return alterTopics(
    image,
    config,
    request,
    (topic, changes: readonly ConfigChange[]) => {
      const deleted = changes.filter(
        ({ name, configOperation }) => configOperation === OPERATION.delete && topic.configs.has(name),
      );
      const isDeleted = (name: string) => deleted.some((each) => each.name === name);
      return withDefaults(image, topic, changes, isDeleted, config);
    },
    alterBroker,
    (draft, groupId, changes) => alterGroup(draft, groupId, changes, config),
  );
}

/**
 * Handles AlterConfigs, which replaces all configs of a resource. Topics get the same defaults as at
 * creation.
 */
export function replaceConfigs(
  image: MetadataImage,
  request: AlterConfigsRequest,
  config: ControllerConfig,
): Decision<AlterConfigsResponse> {
  const changesOf = (topic: TopicImage, configs: readonly NewConfig[]) => {
    // The client sees an implied config as a default, so its request does not mean to remove that protection.
    const isReset = (name: string) =>
      !configs.some((each) => each.name === name) && !topic.impliedConfigs?.includes(name);
    const removed = [...topic.configs.keys()].filter(isReset);
    const changes = [
      ...removed.sort().map((name) => ({ name, configOperation: OPERATION.delete, value: null })),
      ...configs.map((each) => ({ ...each, configOperation: OPERATION.set })),
    ];
    return withDefaults(image, topic, changes, isReset, config);
  };
  return alterTopics(image, config, request, changesOf, replaceBroker, (draft, groupId, configs) =>
    replaceGroup(draft, groupId, configs, config),
  );
}

/** Gives each config that a request resets the value that a new topic would get. */
function withDefaults(
  image: MetadataImage,
  topic: TopicImage,
  changes: readonly ConfigChange[],
  isReset: (name: string) => boolean,
  config: ControllerConfig,
): TopicChanges {
  const targets = { name: 'delay.targets', value: topic.configs.get('delay.targets') ?? null };
  const implied = image.rules.impliedConfigs([targets]).filter(({ name }) => isReset(name));
  const initialMinIsr = isReset(MIN_INSYNC_REPLICAS)
    ? initialMinIsrOf([], config, unconfiguredMinIsrOf(topic, config))
    : undefined;
  const defaults = [...implied, ...minIsrConfigs(initialMinIsr)];
  return {
    changes: [
      ...changes.filter(({ name }) => !defaults.some((each) => each.name === name)),
      ...defaults.map((each) => ({ ...each, configOperation: OPERATION.set })),
    ],
    initialMinIsr,
    implied,
  };
}

/**
 * Returns the `min.insync.replicas` of a topic after a reset, if the node config has none. Without the edition it
 * is never higher than before, so that the topic keeps accepting the same writes.
 */
function unconfiguredMinIsrOf(topic: TopicImage, { topicPolicy, raisesMinIsr }: ControllerConfig): number {
  const current = topic.initialMinIsr ?? Number(topic.configs.get(MIN_INSYNC_REPLICAS) ?? 1);
  if (!isOverride(topic, MIN_INSYNC_REPLICAS)) return current;
  const [first] = topic.partitions;
  const usual = minIsrForReplicas(first ? replicationFactorOf(first) : 1);
  const initial = Math.max(usual, minIsrFloorOf(topicPolicy, topic.name));
  return raisesMinIsr ? initial : Math.min(current, initial);
}

interface Resource<Config> {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly configs: readonly Config[];
}

function alterTopics<Config extends { readonly name: string }>(
  image: MetadataImage,
  config: ControllerConfig,
  {
    resources,
    validateOnly,
  }: { readonly resources: readonly Resource<Config>[]; readonly validateOnly: boolean },
  changesOf: (topic: TopicImage, configs: readonly Config[]) => TopicChanges,
  alterBrokers: (draft: Draft, brokerName: string, configs: readonly Config[], policy: TopicPolicy) => void,
  alterGroups: (draft: Draft, groupId: string, configs: readonly Config[]) => void,
): Decision<AlterConfigsResponse> {
  const draft = new Draft(image);
  const named = countBy(resources.map(keyOf));
  const responses = resources.map((resource) => {
    const { resourceType, resourceName, configs } = resource;
    const outcome = attempt(() => {
      if ((named.get(keyOf(resource)) ?? 0) > 1)
        throw new KafkaError('INVALID_REQUEST', `the request names ${JSON.stringify(resourceName)} twice`);
      if (countBy(configs.map(({ name }) => name)).size < configs.length)
        throw new KafkaError('INVALID_REQUEST', 'the request names a config twice');
      if (resourceType === BROKER_RESOURCE) {
        alterBrokers(draft, resourceName, configs, config.topicPolicy);
        return;
      }
      if (resourceType === GROUP_RESOURCE) {
        alterGroups(draft, resourceName, configs);
        return;
      }
      const topic = topicOf(draft.image, resource);
      const wanted = changesOf(topic, configs);
      if (topic.isMirrored) checkMirrored(image, topic, wanted.changes);
      alterOne(draft, topic, wanted, config);
    });
    return { ...outcome, resourceType, resourceName };
  });
  const response = { throttleTimeMs: 0, responses };
  return { draft: validateOnly ? new Draft(image) : draft, reply: () => response };
}

/** The source decides these configs. A change could compact the copy, and the mirror would later undo it. */
function checkMirrored(image: MetadataImage, topic: TopicImage, changes: readonly ConfigChange[]): void {
  for (const { name, value } of changes.flatMap((change) => recordOf(image, topic, change) ?? [])) {
    const fallback = TOPIC_CONFIGS.get(name)?.default;
    const isOwn = CLUSTER_SPECIFIC_CONFIGS.test(name) || name === 'key.index.enable';
    if (!isOwn && (value ?? fallback) !== (canonical(name, topic.configs.get(name)) ?? fallback))
      throw new KafkaError(
        'POLICY_VIOLATION',
        `${mirroredTopicMessage(topic)}. Until then, change ${name} on the source`,
      );
  }
}

const keyOf = ({ resourceType, resourceName }: Resource<unknown>) => `${resourceType} ${resourceName}`;

function topicOf(image: MetadataImage, { resourceType, resourceName }: Resource<unknown>): TopicImage {
  if (resourceType !== TOPIC_RESOURCE)
    throw new KafkaError(
      'INVALID_REQUEST',
      'only the configs of topics (2), brokers (4) and groups (32) can be altered',
    );
  const topic = image.topicByName(resourceName);
  if (!topic) throw unknownTopic(resourceName);
  return topic;
}

/** Sets those configs of a topic that differ, and removes those whose value is null. @throws KafkaError */
export function setConfigs(
  draft: Draft,
  resourceName: string,
  configs: readonly NewConfig[],
  config: ControllerConfig,
): void {
  const topic = topicOf(draft.image, { resourceType: TOPIC_RESOURCE, resourceName, configs });
  const changes = configs
    .filter(({ name, value }) => canonical(name, value) !== canonical(name, topic.configs.get(name)))
    .map((each) => ({ ...each, configOperation: each.value === null ? OPERATION.delete : OPERATION.set }));
  if (changes.length > 0) alterOne(draft, topic, { changes }, config);
}

function alterOne(
  draft: Draft,
  topic: TopicImage,
  { changes, initialMinIsr, implied = [] }: TopicChanges,
  config: ControllerConfig,
): void {
  const { id, name } = topic;
  const records = changes.flatMap((change) => recordOf(draft.image, topic, change) ?? []);
  const changed = { id, name, configs: configsAfter(records, topic.configs), initialMinIsr };
  const protective = protectiveConfigs(draft.image, changed, topic);
  const marks = markImplied(draft.image, [
    ...implied.map((each) => ({ ...each, topicId: id })),
    ...protective,
  ]);
  const all = [...records, ...markInitialMinIsr(draft.image, id, initialMinIsr), ...protective, ...marks];
  if (topic.configs.has(COMPRESSION_IGNORED) && records.some((each) => each.name === COMPRESSION_TYPE))
    all.push({ type: 'Config', topicId: id, name: COMPRESSION_IGNORED, value: null });
  checkFlush(draft.image, topic, records);
  checkKeyPartitioner(topic, records);
  draft.image.rules.checkConfigs(records, topic);
  checkTieringConfigs(draft.image, config, [...records, ...protective], topic);
  checkTopicConfigs(config.topicPolicy, draft.image, id, all);
  draft.pushAll(all);
  dropRemoteLogsIfDisabled(draft, topic);
  // Update the eligible leader replicas (ELR) in the same log entry as the config. If min.insync.replicas is
  // lowered, the leader may start committing records that these replicas lack, so they must stop being
  // eligible at once.
  applyTopicConfig(draft, topic);
  const configs = changes.map(({ name }) => name);
  draft.note({ topic: topic.name, topicId: topic.id, configs }, 'Altered the configs of a topic');
  if (configs.includes(MIN_INSYNC_REPLICAS)) warnIfNoSpare(draft, id);
}

/** Lookups rely on the config for all records of the topic, and the existing ones were not checked. */
function checkKeyPartitioner(topic: TopicImage, records: readonly RecordOf<'Config'>[]): void {
  if (
    !topic.config.placesKeys &&
    records.some(({ name, value }) => name === 'key.partitioner' && value === 'murmur2')
  )
    throw new KafkaError(
      'INVALID_CONFIG',
      `key.partitioner=murmur2 can be set only when a topic is created, because ${topic.name} may have keys in other partitions`,
    );
}

/**
 * Rejects a change of the topic config `flush`, which controls fsync, while an ISR or ELR member is offline.
 * When that broker restarts, the controller reads `flush` to decide whether it may have lost acknowledged
 * records. If the value had changed meanwhile, the controller could trust an incomplete replica or distrust a
 * complete one.
 */
function checkFlush(image: MetadataImage, topic: TopicImage, records: readonly RecordOf<'Config'>[]): void {
  const change = records.find(({ name }) => name === 'flush');
  if (!change || (change.value === 'os') === (topic.config.flush === 'os')) return;
  const trusted = topic.partitions.flatMap(({ replicas, isr, elr }) =>
    replicas.length > 1 ? [...isr, ...elr] : [],
  );
  const offline = trusted.find((id) => image.brokers.get(id)?.fenced !== false);
  if (offline === undefined) return;
  throw new KafkaError(
    'INVALID_CONFIG',
    `broker ${offline} is offline, and flush=${topic.config.flush} determines whether it lost records of ${topic.name}; start it first`,
  );
}

/**
 * Builds the record for a config change, or returns undefined if nothing changes.
 * @throws KafkaError if the value is invalid
 */
function recordOf(
  image: MetadataImage,
  topic: TopicImage,
  { name, configOperation, value }: ConfigChange,
): RecordOf<'Config'> | undefined {
  if (configOperation === OPERATION.delete) {
    // Deleting a config succeeds even if its name is unknown. Mirroring tools send a delete for every config
    // that the source topic does not override, and the source may run a Kafka version with other configs.
    if (!topic.configs.has(name)) return undefined;
    return { type: 'Config', topicId: topic.id, name, value: null };
  }
  if (value === null) throw new KafkaError('INVALID_REQUEST', `the topic config ${name} needs a value`);
  const before = topic.configs.get(name) ?? image.topicDefaults.get(name);
  return configRecord(image, topic.id, { name, value: valueAfter(before, name, configOperation, value) });
}

/** Returns the value of a config after a set, append or subtract operation. */
function valueAfter(current: string | undefined, name: string, operation: number, value: string): string {
  if (operation === OPERATION.set) return value;
  if (operation !== OPERATION.append && operation !== OPERATION.subtract)
    throw new KafkaError(
      'INVALID_REQUEST',
      `the config operation must be set (0), delete (1), append (2) or subtract (3), not ${operation}`,
    );
  const definition = TOPIC_CONFIGS.get(name);
  if (definition && definition.type !== 'list')
    throw new KafkaError('INVALID_CONFIG', `the topic config ${name} is not a list: set it as a whole`);
  const before = itemsOf(current ?? definition?.default ?? '');
  const named = itemsOf(value);
  const after =
    operation === OPERATION.append
      ? new Set([...before, ...named])
      : before.filter((item) => !named.includes(item));
  return [...after].join(',');
}
