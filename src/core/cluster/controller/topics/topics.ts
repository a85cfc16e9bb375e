/** Handles CreateTopics, DeleteTopics and CreatePartitions. */

import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import type {
  CreatePartitionsRequest,
  CreatePartitionsResponse,
} from '../../../protocol/messages/create-partitions.ts';
import type { CreateTopicsRequest, CreateTopicsResponse } from '../../../protocol/messages/create-topics.ts';
import type { DeleteTopicsRequest, DeleteTopicsResponse } from '../../../protocol/messages/delete-topics.ts';
import { topicNameProblem } from '../../../protocol/topics/topic-name.ts';
import { ALL_BROKERS, brokerConfigIn, DEFAULT_FACTOR } from '../../metadata/broker-configs.ts';
import { type MetadataImage, type TopicImage, targetReplicasOf } from '../../metadata/image.ts';
import { OFFSETS_TOPIC_ID, OFFSETS_TOPIC_NAME } from '../../metadata/offsets-topic.ts';
import type { MetadataRecord, RecordOf } from '../../metadata/records.ts';
import { describedConfigsOf, mirroredTopicMessage } from '../../metadata/sections/topics.ts';
import {
  type EffectiveTopicConfig,
  MIN_INSYNC_REPLICAS,
  minIsrForReplicas,
} from '../../metadata/topic-config.ts';
import type { ControllerConfig } from '../config.ts';
import { type Decision, Draft } from '../draft.ts';
import { checkManualReplicas, newPartitionRecord, placeReplicas } from '../partitions/new-partitions.ts';
import { applyTopicConfig } from '../partitions/partitions.ts';
import { addLoad, ClusterLoad, type Load } from '../partitions/placement.ts';
import { checkTieringConfigs } from '../partitions/remote-logs.ts';
import { attempt, countBy, unknownTopic } from '../responses.ts';
import { warnIfNoSpare } from './spare-replica.ts';
import { configRecord, initialMinIsrOf, minIsrConfigs } from './topic-configs.ts';
import { configsAfter, markImplied, markInitialMinIsr, protectiveConfigs } from './topic-defaults.ts';
import {
  checkPartitionCount,
  checkReplicationFactor,
  checkTopicConfigs,
  minIsrFloorOf,
} from './topic-policy.ts';

/** A topic to create. With a `restoreId`, it is staged for a restore. */
type NewTopic = CreateTopicsRequest['topics'][number] & {
  readonly restoreId?: string;
  /** The `configs` that no client had set on the original of a restored topic. */
  readonly impliedConfigs?: readonly string[] | undefined;
  readonly isMirrored?: boolean;
  /** The id of an empty topic of this name, which gets the configs and the missing partitions. */
  readonly adoptedId?: string;
};

/**
 * The random values and the time for one request. The caller supplies them so that `ControllerCore` stays
 * deterministic.
 */
export interface Entropy {
  readonly topicIds: readonly string[];
  /** A random number in [0, 1) that breaks ties in replica placement. */
  readonly start: number;
  readonly wallMs: number;
  /** A random UUID, while the cluster still needs the secret for its producer ids. */
  readonly secret?: string | undefined;
}

/** The configs of a new topic, and the records that set them. */
interface NewConfigs {
  readonly configs: readonly RecordOf<'Config'>[];
  readonly records: readonly MetadataRecord[];
}

interface Budget {
  /** The number of partitions that one request may still create. */
  left: number;
  /**
   * The number of preferred leaders and replicas on each broker. It is updated as each topic in the request
   * is created, because recounting all partitions for every topic would take quadratic time.
   */
  readonly clusterLoad: Map<number, Load>;
}

export class Topics {
  readonly #load = new ClusterLoad();
  readonly #config: ControllerConfig;

  constructor(config: ControllerConfig) {
    this.#config = config;
  }

  create(
    image: MetadataImage,
    request: CreateTopicsRequest,
    entropy: Entropy,
  ): Decision<CreateTopicsResponse> {
    const draft = new Draft(image);
    const budget = this.#budgetOf(image);
    const counts = countBy(request.topics.map((topic) => topic.name));
    const topics = request.topics.map((topic, i) => {
      const topicId = entropy.topicIds[i] ?? ZERO_UUID;
      const outcome = attempt(() => {
        checkNamedOnce(counts, topic.name);
        this.#createOne(draft, topic, topicId, budget, entropy.start);
      });
      return {
        name: topic.name,
        ...outcome,
        // Include the topic's id and settings even if the result is TOPIC_ALREADY_EXISTS, so that a client
        // that retries after a lost response still gets the id.
        ...created(
          draft.image,
          counts.get(topic.name) === 1 ? draft.image.topicByName(topic.name) : undefined,
          request.validateOnly,
        ),
      };
    });
    const response = { throttleTimeMs: 0, topics };
    return { draft: request.validateOnly ? new Draft(image) : draft, reply: () => response };
  }

  /** Returns a function that stages a topic of a BeginRestore request, or replaces its configs if it is `staged`. */
  stager(
    draft: Draft,
    entropy: Entropy,
  ): (topic: NewTopic, index: number, staged: TopicImage | undefined) => void {
    const budget = this.#budgetOf(draft.image);
    return (topic, index, staged) => {
      if (!staged)
        return this.#createOne(draft, topic, entropy.topicIds[index] ?? ZERO_UUID, budget, entropy.start);
      const { configs } = this.#configsOf(draft, topic, staged.id);
      draft.image.rules.checkPartitions(configs, staged.partitions.length);
      // Replication and uploads have been relying on these configs, so a resumed restore keeps them.
      const isFixed = (name: string) => name === MIN_INSYNC_REPLICAS || name === 'remote.storage.enable';
      const wanted = new Map(configs.map(({ name, value }) => [name, value]));
      const present = new Map(staged.configs);
      if (staged.initialMinIsr) present.set(MIN_INSYNC_REPLICAS, String(staged.initialMinIsr));
      const records: RecordOf<'Config'>[] = [];
      for (const name of new Set([...[...present.keys()].sort(), ...wanted.keys()])) {
        const value = wanted.get(name) ?? null;
        if (value === (present.get(name) ?? null)) continue;
        if (isFixed(name))
          throw new KafkaError('INVALID_CONFIG', `${name} cannot change when a restore is resumed`);
        records.push({ type: 'Config', topicId: staged.id, name, value });
      }
      checkTopicConfigs(this.#config.topicPolicy, draft.image, staged.id, records);
      draft.pushAll(records);
    };
  }

  #configsOf(draft: Draft, topic: NewTopic, topicId: string): NewConfigs {
    const { name, restoreId } = topic;
    // A restored topic is not new: if its backup has no min.insync.replicas, it ran with 1.
    const fallback = Math.max(
      restoreId === undefined ? minIsrForReplicas(this.#replicationFactorOf(draft.image, topic)) : 1,
      minIsrFloorOf(this.#config.topicPolicy, name),
    );
    const initialMinIsr = initialMinIsrOf(topic.configs, this.#config, fallback);
    const defaults = draft.image.rules.impliedConfigs(topic.configs);
    const implied = new Set([...defaults.map((each) => each.name), ...(topic.impliedConfigs ?? [])]);
    const own = [...topic.configs, ...defaults, ...minIsrConfigs(initialMinIsr)].map((config) =>
      configRecord(draft.image, topicId, config),
    );
    const protective = protectiveConfigs(draft.image, {
      id: topicId,
      name,
      restoreId,
      configs: configsAfter(own),
      initialMinIsr,
    });
    const configs = [...own, ...protective];
    draft.image.rules.checkConfigs(configs);
    checkTieringConfigs(draft.image, this.#config, configs);
    return {
      configs,
      records: [
        ...own,
        ...markInitialMinIsr(draft.image, topicId, initialMinIsr),
        ...protective,
        ...markImplied(draft.image, [...own.filter((each) => implied.has(each.name)), ...protective]),
      ],
    };
  }

  #createOne(draft: Draft, topic: NewTopic, topicId: string, budget: Budget, start: number): void {
    const { name, restoreId } = topic;
    const problem = topicNameProblem(name);
    if (problem) throw new KafkaError('INVALID_TOPIC_EXCEPTION', problem);
    if (draft.image.stagedTopicIds.has(name) && !draft.image.topicIds.has(name))
      throw new KafkaError(
        'POLICY_VIOLATION',
        `the topic ${name} is being restored; see "odradek restore --status"`,
      );
    const existing = draft.image.topicByName(name);
    if (existing && existing.id === topic.adoptedId) {
      this.#adopt(draft, topic, existing, budget, start);
      return;
    }
    if (restoreId === undefined && existing)
      throw new KafkaError('TOPIC_ALREADY_EXISTS', `the topic ${name} exists already`);
    if (!topic.isMirrored) draft.image.rules.checkNewName(draft.image, name);
    const { configs, records } = this.#configsOf(draft, topic, topicId);
    const first: MetadataRecord =
      restoreId === undefined
        ? { type: 'Topic', name, topicId }
        : { type: 'StagedTopic', name, topicId, restoreId };
    checkTopicConfigs(this.#config.topicPolicy, draft.image, topicId, [first, ...records]);
    const assignments = this.#assignmentsOf(draft.image, topic, budget, start);
    draft.image.rules.checkPartitions(configs, assignments.length);
    addLoad(budget.clusterLoad, assignments);
    draft.push(first, ...records);
    // A restore and a mirror bring their own offsets.
    if (restoreId === undefined && !topic.isMirrored)
      draft.pushAll(draft.image.rules.afterNewTopic(draft.image, topicId));
    draft.pushAll(assignments.map((replicas, p) => newPartitionRecord(draft.image, topicId, p, replicas)));
    draft.note(
      { topic: name, topicId, partitions: assignments.length },
      restoreId === undefined ? 'Created a topic' : 'Began to restore a topic',
    );
    warnIfNoSpare(draft, topicId);
  }

  #adopt(draft: Draft, wanted: NewTopic, existing: TopicImage, budget: Budget, start: number): void {
    const { id, name, partitions } = existing;
    const topic = { ...wanted, replicationFactor: partitions[0]?.replicas.length ?? -1 };
    const { configs, records } = this.#configsOf(draft, topic, id);
    checkTopicConfigs(this.#config.topicPolicy, draft.image, id, records);
    const added = this.#assignmentsOf(draft.image, topic, budget, start).slice(partitions.length);
    draft.image.rules.checkPartitions(configs, partitions.length + added.length);
    draft.pushAll(records);
    applyTopicConfig(draft, existing);
    if (added.length > 0) draft.pushAll(draft.image.rules.beforeNewPartitions(draft.image, existing));
    draft.pushAll(
      added.map((replicas, p) => newPartitionRecord(draft.image, id, partitions.length + p, replicas)),
    );
    draft.note({ topic: name, topicId: id }, 'A queue adopted an empty topic');
  }

  #replicationFactorOf(image: MetadataImage, { assignments: [manual], replicationFactor }: NewTopic): number {
    if (manual) return manual.brokerIds.length;
    if (replicationFactor !== -1) return replicationFactor;
    return Number(
      brokerConfigIn(image, ALL_BROKERS, DEFAULT_FACTOR) ?? this.#config.defaultReplicationFactor,
    );
  }

  #assignmentsOf(image: MetadataImage, topic: NewTopic, budget: Budget, start: number): number[][] {
    if (topic.assignments.length > 0) return this.#manualAssignments(image, topic, budget);
    const defaultPartitions = image.rules.defaultPartitions(topic.configs) ?? this.#config.defaultPartitions;
    const count = topic.numPartitions === -1 ? defaultPartitions : topic.numPartitions;
    const replicationFactor = this.#replicationFactorOf(image, topic);
    if (count < 1)
      throw new KafkaError('INVALID_PARTITIONS', `the partition count must be at least 1, not ${count}`);
    if (replicationFactor < 1)
      throw new KafkaError(
        'INVALID_REPLICATION_FACTOR',
        `the replication factor must be at least 1, not ${replicationFactor}`,
      );
    this.#checkLayout(topic.name, count, replicationFactor);
    this.#checkBudget(budget, count);
    const replicas = placeReplicas(image, {
      count,
      replicationFactor,
      existingReplicas: [],
      start,
      clusterLoad: budget.clusterLoad,
      // Applications and mirrors create these topics when no operator is there to wait for a broker.
      allowsOffline:
        topic.allowsOffline ||
        topic.isMirrored ||
        topic.configs.some(({ name, value }) => name === 'queue.group' && Boolean(value)),
    });
    budget.left -= count;
    return replicas;
  }

  #manualAssignments(image: MetadataImage, topic: NewTopic, budget: Budget): number[][] {
    if (topic.numPartitions !== -1 || topic.replicationFactor !== -1)
      throw new KafkaError('INVALID_REQUEST', 'with a manual assignment, partitions and replicas must be -1');
    this.#checkBudget(budget, topic.assignments.length);
    const sorted = [...topic.assignments].sort((a, b) => a.partitionIndex - b.partitionIndex);
    if (sorted.some((assignment, i) => assignment.partitionIndex !== i))
      throw new KafkaError(
        'INVALID_REPLICA_ASSIGNMENT',
        'the manual assignment must list each partition exactly once, starting at 0',
      );
    const replicationFactor = sorted[0]?.brokerIds.length ?? 0;
    for (const { brokerIds } of sorted) checkManualReplicas(image, brokerIds, replicationFactor);
    this.#checkLayout(topic.name, sorted.length, replicationFactor);
    budget.left -= sorted.length;
    return sorted.map((assignment) => assignment.brokerIds);
  }

  #checkLayout(name: string, partitions: number, replicationFactor: number): void {
    checkPartitionCount(this.#config.topicPolicy, name, partitions);
    checkReplicationFactor(this.#config.topicPolicy, name, replicationFactor);
  }

  /** @throws KafkaError */
  checkDeletionAllowed(): void {
    if (!this.#config.allowTopicDeletion)
      throw new KafkaError(
        'TOPIC_DELETION_DISABLED',
        'topic deletion is disabled by the node config allowTopicDeletion=false (delete.topic.enable)',
      );
  }

  delete(image: MetadataImage, request: DeleteTopicsRequest): Decision<DeleteTopicsResponse> {
    const draft = new Draft(image);
    const responses = request.topics.map((requested) => {
      const topic =
        requested.name === null ? image.topics.get(requested.topicId) : image.topicByName(requested.name);
      const outcome = attempt(() => {
        this.checkDeletionAllowed();
        deleteOne(draft, requested, topic);
      });
      return { name: topic?.name ?? requested.name, topicId: topic?.id ?? requested.topicId, ...outcome };
    });
    return { draft, reply: () => ({ throttleTimeMs: 0, responses }) };
  }

  addPartitions(
    image: MetadataImage,
    request: CreatePartitionsRequest,
    start: number,
  ): Decision<CreatePartitionsResponse> {
    const draft = new Draft(image);
    const budget = this.#budgetOf(image);
    const counts = countBy(request.topics.map(({ name }) => name));
    const results = request.topics.map((requested) => {
      const outcome = attempt(() => {
        checkNamedOnce(counts, requested.name);
        const topic = image.topicByName(requested.name);
        if (topic?.isMirrored) throw new KafkaError('POLICY_VIOLATION', mirroredTopicMessage(topic));
        this.#addToOne(draft, requested, budget, start);
      });
      return { name: requested.name, ...outcome };
    });
    const response = { throttleTimeMs: 0, results };
    return { draft: request.validateOnly ? new Draft(image) : draft, reply: () => response };
  }

  /** Creates a topic as a part of a larger change. @throws KafkaError */
  add(draft: Draft, topic: NewTopic, topicId: string, start: number): void {
    this.#createOne(draft, topic, topicId, this.#budgetOf(draft.image), start);
  }

  /** Raises a topic's partition count as a part of a larger change. @throws KafkaError */
  grow(draft: Draft, name: string, count: number, start: number): void {
    this.#addToOne(draft, { name, count, assignments: null }, this.#budgetOf(draft.image), start);
  }

  #addToOne(
    draft: Draft,
    requested: CreatePartitionsRequest['topics'][number],
    budget: Budget,
    start: number,
  ): void {
    const topic = draft.image.topicByName(requested.name);
    if (!topic) throw unknownTopic(requested.name);
    // A mirror suspends the effect of the configs that restrict the count.
    const configs = topic.isMirrored ? [] : Array.from(topic.configs, ([name, value]) => ({ name, value }));
    draft.image.rules.checkPartitions(configs, requested.count);
    const before = topic.partitions.length;
    const count = requested.count - before;
    if (count < 1)
      throw new KafkaError(
        'INVALID_PARTITIONS',
        `the topic ${topic.name} has ${before} partitions; the new count must be higher, not ${requested.count}`,
      );
    if (topic.config.placesKeys && !topic.isMirrored)
      throw new KafkaError(
        'INVALID_PARTITIONS',
        `added partitions would move the keys of ${topic.name}; set key.partitioner=any first, which cannot be undone`,
      );
    checkPartitionCount(this.#config.topicPolicy, topic.name, requested.count);
    this.#checkBudget(budget, count);
    const existingReplicas = topic.partitions.map(targetReplicasOf);
    const replicationFactor = existingReplicas[0]?.length ?? 1;
    const chosen = requested.assignments?.map((assignment) => assignment.brokerIds);
    if (chosen && chosen.length !== count)
      throw new KafkaError(
        'INVALID_REPLICA_ASSIGNMENT',
        `the manual assignment has ${chosen.length} partitions, but ${count} are new`,
      );
    for (const replicas of chosen ?? []) checkManualReplicas(draft.image, replicas, replicationFactor);
    const added =
      chosen ??
      placeReplicas(draft.image, {
        count,
        replicationFactor,
        existingReplicas,
        start,
        clusterLoad: budget.clusterLoad,
        allowsOffline: topic.isMirrored ?? false,
      });
    addLoad(budget.clusterLoad, added);
    draft.pushAll(draft.image.rules.beforeNewPartitions(draft.image, topic));
    draft.pushAll(
      added.map((replicas, i) => newPartitionRecord(draft.image, topic.id, before + i, replicas)),
    );
    draft.note({ topic: topic.name, topicId: topic.id, partitions: requested.count }, 'Added partitions');
    protectDeletions(draft, topic);
    budget.left -= count;
  }

  #budgetOf(image: MetadataImage): Budget {
    const clusterLoad = this.#load.of(image);
    const partitions = [...clusterLoad.values()].reduce((sum, { leaders }) => sum + leaders, 0);
    const { partitionsPerRequestMax, partitionsMax } = this.#config;
    return {
      left: Math.min(partitionsPerRequestMax, Math.max(0, partitionsMax - partitions)),
      clusterLoad,
    };
  }

  #checkBudget(budget: Budget, count: number): void {
    if (count <= budget.left) return;
    const { partitionsPerRequestMax, partitionsMax } = this.#config;
    throw new KafkaError(
      'INVALID_PARTITIONS',
      `${count} more partitions are too many: a request creates at most ${partitionsPerRequestMax}, ` +
        `the cluster holds at most ${partitionsMax}`,
    );
  }
}

function deleteOne(
  draft: Draft,
  requested: DeleteTopicsRequest['topics'][number],
  topic: TopicImage | undefined,
): void {
  if (requested.name !== null && requested.topicId !== ZERO_UUID)
    throw new KafkaError('INVALID_REQUEST', 'name a topic by its name or by its id, not by both');
  if (requested.name === OFFSETS_TOPIC_NAME || requested.topicId === OFFSETS_TOPIC_ID)
    throw new KafkaError('INVALID_TOPIC_EXCEPTION', `${OFFSETS_TOPIC_NAME} cannot be deleted; delete groups`);
  if (!topic && requested.name === null)
    throw new KafkaError('UNKNOWN_TOPIC_ID', `no topic has the id ${requested.topicId}`);
  if (!topic || !draft.image.topics.has(topic.id)) throw unknownTopic(requested.name ?? topic?.name ?? '');
  draft.push(...draft.image.rules.beforeTopicRemoval(draft.image, topic), {
    type: 'RemoveTopic',
    topicId: topic.id,
  });
  draft.note({ topic: topic.name, topicId: topic.id }, 'Deleted a topic');
}

function checkNamedOnce(counts: ReadonlyMap<string, number>, name: string): void {
  if ((counts.get(name) ?? 0) > 1)
    throw new KafkaError('INVALID_REQUEST', `the request names the topic ${name} twice`);
}

function created({ topicDefaults }: MetadataImage, topic: TopicImage | undefined, validateOnly: boolean) {
  return {
    topicId: topic && !validateOnly ? topic.id : ZERO_UUID,
    numPartitions: topic?.partitions.length ?? -1,
    replicationFactor: topic?.partitions[0]?.replicas.length ?? -1,
    configs: topic ? describedConfigsOf(topic, topicDefaults).map(describeConfig) : null,
  };
}

/** Formats a config for the CreateTopics response, which includes the topic's effective configs (KIP-525). */
function describeConfig({ definition: { name }, value, source }: EffectiveTopicConfig) {
  return { name, value, readOnly: false, configSource: source, isSensitive: false };
}

/**
 * Added partitions move keys, whose older values stay behind. Once the tombstone of such a key expires, lookups,
 * tables and sinks would return its older value again. A cluster that has not finished its upgrade can only warn.
 */
function protectDeletions(draft: Draft, { id, name, config }: TopicImage): void {
  if (config.keepsTombstones) return;
  if (config.hasKeyIndex || (config.isCompacted && draft.image.featureLevel >= FEATURE_LEVEL.keyLookups)) {
    const record = { type: 'Config', topicId: id, name: 'keep.tombstones', value: 'true' } as const;
    draft.push(record, ...markImplied(draft.image, [record]));
    // An erasure deadline then reports the topic as overdue, until an operator has deleted the keys everywhere.
    draft.note({ topic: name }, 'Set keep.tombstones, because added partitions move keys', 'warn');
  } else if (config.isCompacted)
    draft.note(
      { topic: name, configKey: 'keep.tombstones' },
      'Added partitions to a compacted topic: a deleted key can reappear with its value from before',
      'warn',
    );
}
