/** The part of the cluster metadata that holds the topics, with their partitions and configs. */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { array, bool, int32, int64, string, struct, uuid } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, recordConflict, section } from '../section.ts';
import {
  CONFIG_SOURCE,
  type EffectiveTopicConfig,
  effectiveTopicConfigs,
  MIN_INSYNC_REPLICAS,
  TOPIC_DEFAULTS,
  type TopicConfig,
  topicConfigOf,
} from '../topic-config.ts';
import { ALL_BROKERS, brokerConfigs } from './broker-configs.ts';

/** The value of a partition's `leader` field while the partition has no leader. */
export const NO_LEADER = -1;

/** Begins the name of a staged topic in logs and metrics. No valid topic name contains a tilde. */
const STAGED_PREFIX = '~restoring.';

/** Begins the name of a hidden topic in logs and metrics. */
const HIDDEN_PREFIX = '~deleted.';

/** The configs in effect while a topic is staged, so that nothing deletes or delivers its records. */
const WHILE_STAGED: ReadonlyMap<string, string> = new Map([
  ['cleanup.policy', 'delete'],
  ['retention.ms', '-1'],
  ['retention.bytes', '-1'],
  ['unclean.leader.election.enable', 'false'],
  ['queue.group', ''],
  ['delay.targets', ''],
  ['job.targets', ''],
]);

/** A mirrored topic is compacted, but otherwise only its source decides what is deleted or delivered. */
const WHILE_MIRRORED = new Map([...WHILE_STAGED].filter(([name]) => name !== 'cleanup.policy'));

const records = {
  Topic: { id: 3, fields: struct({ name: string(), topicId: uuid() }) },
  /** Creates a staged topic: one that a restore is filling, and that cannot be found by name. */
  StagedTopic: {
    id: 95,
    since: FEATURE_LEVEL.backups,
    fields: struct({ name: string(), topicId: uuid(), restoreId: string() }),
  },
  /** Turns a staged topic into an ordinary one. */
  PublishTopic: { id: 96, since: FEATURE_LEVEL.backups, fields: struct({ topicId: uuid() }) },
  /** Makes a topic a read-only copy of another cluster's topic, or writable again. */
  TopicMirrored: {
    id: 130,
    since: FEATURE_LEVEL.mirrors,
    fields: struct({ topicId: uuid(), isMirrored: bool() }),
  },
  /** Takes the name from a standby's copy of a topic that its source has deleted. The copy is kept until `deleteAtMs`. */
  HideTopic: {
    id: 147,
    since: FEATURE_LEVEL.standbys,
    fields: struct({ topicId: uuid(), deleteAtMs: int64() }),
  },
  ShowTopic: { id: 148, since: FEATURE_LEVEL.standbys, fields: struct({ topicId: uuid(), name: string() }) },
  /** Makes the logs of a new topic start at an offset. It is in the entry that creates the topic. */
  TopicFirstOffset: {
    id: 181,
    since: FEATURE_LEVEL.standbys,
    fields: struct({ topicId: uuid(), offset: int64() }),
  },
  /** The same for the partitions from `fromPartition` on. It is in the entry that adds them. */
  AddedFirstOffset: {
    id: 183,
    since: FEATURE_LEVEL.standbys,
    fields: struct({ topicId: uuid(), fromPartition: int32(), offset: int64() }),
  },
  RemoveTopic: { id: 4, fields: struct({ topicId: uuid() }) },
  Partition: {
    id: 5,
    fields: struct({
      topicId: uuid(),
      partition: int32(),
      /** The first replica is the preferred leader. */
      replicas: array(int32()),
      isr: array(int32()),
      /**
       * Eligible leader replicas: replicas outside the ISR that still have every acknowledged record
       * (KIP-966).
       */
      elr: array(int32()),
      /** The leader's broker id, or `NO_LEADER`. */
      leader: int32(),
      leaderEpoch: int32(),
      partitionEpoch: int32(),
      /**
       * The reassignment in progress (KIP-455). Cancelling it restores `original`. Until it completes,
       * `replicas` is the union of both lists, with the original replicas first.
       */
      reassignment: struct({ original: array(int32()), target: array(int32()) })
        .nullable()
        .sinceProtocol(FEATURE_LEVEL.reassignment),
      /** The leader epoch of the last unclean election or rewind, which may have discarded committed records of earlier epochs. */
      uncleanEpoch: int32().default(-1).sinceProtocol(FEATURE_LEVEL.outdatedReplicas).optional(),
    }),
  },
  /** Sets one topic config. A null value resets the config to its default. */
  Config: { id: 6, fields: struct({ topicId: uuid(), name: string(), value: string().nullable() }) },
  /** Sets the `min.insync.replicas` that the cluster chose for a topic. A `Config` record of that name replaces it. */
  InitialMinIsr: {
    id: 190,
    since: FEATURE_LEVEL.clusterDefaults,
    fields: struct({ topicId: uuid(), value: int32() }),
  },
  /** Marks a stored config as one that no client has set. A `Config` record of that name removes the mark. */
  ImpliedConfig: {
    id: 245,
    since: FEATURE_LEVEL.impliedConfigs,
    fields: struct({ topicId: uuid(), name: string() }),
  },
};

export type PartitionImage = FieldsOf<typeof records, 'Partition'>;

export interface TopicImage extends Omit<FieldsOf<typeof records, 'Topic'>, 'topicId'> {
  readonly id: string;
  /** The topic's partitions, indexed by partition number. The array has no gaps. */
  readonly partitions: readonly PartitionImage[];
  /** The topic's config overrides. */
  readonly configs: PersistentMap<string, string>;
  /** The topic's effective configs as parsed values: its overrides applied on top of the cluster's defaults. */
  readonly config: TopicConfig;
  /** The `min.insync.replicas` that the cluster chose. It is among `configs` unless there is a cluster-wide default. */
  readonly initialMinIsr?: number;
  /** The other `configs` that no client has set. Unlike `initialMinIsr`, they do not yield to a cluster-wide default. */
  readonly impliedConfigs?: readonly string[];
  /** Identifies the restore that is filling this topic. It is set only while the topic is staged. */
  readonly restoreId?: string;
  /** Set while only a mirror may write to this topic. */
  readonly isMirrored?: true;
  /** Set while the topic is hidden, so that it cannot be found by name. */
  readonly deleteAtMs?: number;
  /** The offset at which the logs of the topic start, if that is not 0. */
  readonly firstOffset?: number;
  /** Overrides `firstOffset` for added partitions, in ascending order. */
  readonly addedFirstOffsets?: readonly { readonly fromPartition: number; readonly offset: number }[];
}

type Topics = PersistentMap<string, TopicImage>;

export const topics = section({
  empty: {
    /** The topics, keyed by topic id. */
    topics: persistentMap() as Topics,
    /** The id of each topic, keyed by topic name. */
    topicIds: persistentMap<string, string>(),
    /** The id of each staged topic, keyed by the name under which it will be published. */
    stagedTopicIds: persistentMap<string, string>(),
    /** Cluster-wide defaults for topic configs, keyed by topic config name. */
    topicDefaults: persistentMap<string, string>(),
  },
  records,
  otherRecords: { BrokerConfig: brokerConfigs.records.BrokerConfig },

  apply: {
    Topic({ topics, topicIds, topicDefaults }, record) {
      const { type, topicId: id, ...fields } = record;
      if (topicIds.has(fields.name) || topics.has(id)) throw recordConflict(record, undefined);
      const configs = persistentMap<string, string>();
      const topic = { id, ...fields, partitions: [], configs, config: topicConfigOf(configs, topicDefaults) };
      return { topics: topics.set(id, topic), topicIds: topicIds.set(topic.name, id) };
    },
    StagedTopic({ topics, stagedTopicIds, topicDefaults }, record) {
      const { topicId: id, name, restoreId } = record;
      if (stagedTopicIds.has(name) || topics.has(id)) throw recordConflict(record, undefined);
      const topic = {
        id,
        name: STAGED_PREFIX + name,
        restoreId,
        partitions: [],
        configs: persistentMap<string, string>(),
      };
      return {
        topics: topics.set(id, configured(topic, topicDefaults)),
        stagedTopicIds: stagedTopicIds.set(name, id),
      };
    },
    PublishTopic({ topics, topicIds, stagedTopicIds, topicDefaults }, record) {
      const { restoreId, ...topic } = topicIn(topics, record);
      const name = publishedNameOf(topic);
      if (restoreId === undefined || topicIds.has(name)) throw recordConflict(record, topic.name);
      return {
        topics: topics.set(topic.id, configured({ ...topic, name }, topicDefaults)),
        topicIds: topicIds.set(name, topic.id),
        stagedTopicIds: stagedTopicIds.delete(name),
      };
    },
    TopicMirrored({ topics, topicDefaults }, record) {
      const { isMirrored, ...topic } = topicIn(topics, record);
      const changed = configured(record.isMirrored ? { ...topic, isMirrored: true } : topic, topicDefaults);
      return { topics: topics.set(topic.id, changed) };
    },
    HideTopic({ topics, topicIds }, record) {
      const topic = topicIn(topics, record);
      if (topicIds.get(topic.name) !== topic.id) throw recordConflict(record, topic.name);
      const hidden = { ...topic, name: HIDDEN_PREFIX + formerNameOf(topic), deleteAtMs: record.deleteAtMs };
      return { topics: topics.set(topic.id, hidden), topicIds: topicIds.delete(topic.name) };
    },
    ShowTopic({ topics, topicIds }, record) {
      const { deleteAtMs, ...topic } = topicIn(topics, record);
      const { name } = record;
      if (deleteAtMs === undefined || topicIds.has(name)) throw recordConflict(record, topic.name);
      return { topics: topics.set(topic.id, { ...topic, name }), topicIds: topicIds.set(name, topic.id) };
    },
    TopicFirstOffset({ topics }, record) {
      const topic = topicIn(topics, record);
      return { topics: topics.set(topic.id, { ...topic, firstOffset: record.offset }) };
    },
    AddedFirstOffset({ topics }, record) {
      const topic = topicIn(topics, record);
      const { fromPartition, offset } = record;
      const addedFirstOffsets = [...(topic.addedFirstOffsets ?? []), { fromPartition, offset }];
      return { topics: topics.set(topic.id, { ...topic, addedFirstOffsets }) };
    },
    RemoveTopic({ topics, topicIds, stagedTopicIds }, record) {
      const { id, name, restoreId } = topicIn(topics, record);
      if (restoreId !== undefined)
        return {
          topics: topics.delete(id),
          stagedTopicIds: stagedTopicIds.delete(publishedNameOf({ name })),
        };
      return { topics: topics.delete(id), topicIds: topicIds.delete(name) };
    },
    Partition({ topics }, partition, entry) {
      const topic = topicIn(topics, partition);
      if (partition.partition > topic.partitions.length) throw recordConflict(partition, topic);
      const partitions = entry.own(topic.partitions);
      partitions[partition.partition] = partition;
      return partitions === topic.partitions
        ? {}
        : { topics: topics.set(topic.id, { ...topic, partitions }) };
    },
    Config({ topics, topicDefaults }, record) {
      const { name, value } = record;
      const before = withoutMark(topicIn(topics, record), name);
      const { initialMinIsr, ...unmarked } = before;
      const topic = name === MIN_INSYNC_REPLICAS ? unmarked : before;
      const configs = value === null ? topic.configs.delete(name) : topic.configs.set(name, value);
      return { topics: topics.set(topic.id, configured({ ...topic, configs }, topicDefaults)) };
    },
    InitialMinIsr({ topics, topicDefaults }, record) {
      const topic = { ...topicIn(topics, record), initialMinIsr: record.value };
      return { topics: topics.set(topic.id, configured(topic, topicDefaults)) };
    },
    ImpliedConfig({ topics }, record) {
      const topic = withoutMark(topicIn(topics, record), record.name);
      const impliedConfigs = [...(topic.impliedConfigs ?? []), record.name];
      return { topics: topics.set(topic.id, { ...topic, impliedConfigs }) };
    },
    BrokerConfig({ topics, topicDefaults }, { brokerId, name, value }) {
      const changed = brokerId === ALL_BROKERS ? TOPIC_DEFAULTS.get(name)?.name : undefined;
      if (changed === undefined) return {};
      const defaults = value === null ? topicDefaults.delete(changed) : topicDefaults.set(changed, value);
      return { topicDefaults: defaults, topics: topics.map((topic) => configured(topic, defaults)) };
    },
  },

  *recordsOf({ topics }) {
    for (const topic of byName(topics)) {
      const { id: topicId, partitions, configs, restoreId } = topic;
      if (restoreId === undefined) yield { type: 'Topic', topicId, ...topic };
      else yield { type: 'StagedTopic', topicId, name: publishedNameOf(topic), restoreId };
      if (topic.isMirrored) yield { type: 'TopicMirrored', topicId, isMirrored: true };
      if (topic.deleteAtMs !== undefined) yield { type: 'HideTopic', topicId, deleteAtMs: topic.deleteAtMs };
      if (topic.firstOffset) yield { type: 'TopicFirstOffset', topicId, offset: topic.firstOffset };
      for (const added of topic.addedFirstOffsets ?? [])
        yield { type: 'AddedFirstOffset', topicId, ...added };
      for (const partition of partitions) yield { type: 'Partition', ...partition };
      for (const [name, value] of inOrder(configs)) yield { type: 'Config', topicId, name, value };
      if (topic.initialMinIsr !== undefined)
        yield { type: 'InitialMinIsr', topicId, value: topic.initialMinIsr };
      for (const name of topic.impliedConfigs ?? []) yield { type: 'ImpliedConfig', topicId, name };
    }
  },
});

/** Returns the topic with the effective configs that follow from its overrides. */
function configured(topic: Omit<TopicImage, 'config'>, defaults: TopicImage['configs']): TopicImage {
  const imposed = topic.restoreId === undefined ? topic.isMirrored && WHILE_MIRRORED : WHILE_STAGED;
  const configs = overridesOf(topic, defaults);
  const effective = imposed ? { get: (name: string) => imposed.get(name) ?? configs.get(name) } : configs;
  return { ...topic, configs, config: topicConfigOf(effective, defaults) };
}

function overridesOf(
  { configs, initialMinIsr }: Omit<TopicImage, 'config'>,
  defaults: TopicImage['configs'],
): TopicImage['configs'] {
  if (initialMinIsr === undefined) return configs;
  return defaults.has(MIN_INSYNC_REPLICAS)
    ? configs.delete(MIN_INSYNC_REPLICAS)
    : configs.set(MIN_INSYNC_REPLICAS, String(initialMinIsr));
}

function withoutMark({ impliedConfigs = [], ...topic }: TopicImage, name: string): TopicImage {
  const others = impliedConfigs.filter((each) => each !== name);
  return others.length > 0 ? { ...topic, impliedConfigs: others } : topic;
}

/** True if a client has set this config on the topic, or may have, because it was stored without a mark. */
export const isOverride = ({ configs, initialMinIsr, impliedConfigs }: TopicImage, name: string): boolean =>
  configs.has(name) &&
  !impliedConfigs?.includes(name) &&
  (name !== MIN_INSYNC_REPLICAS || initialMinIsr === undefined);

/**
 * Returns a topic's configs as clients see them. A value that the cluster chose looks like one from Kafka's
 * `server.properties`, because declarative tools try to delete every topic config that they did not declare.
 */
export const describedConfigsOf = (
  topic: TopicImage,
  defaults: TopicImage['configs'],
): EffectiveTopicConfig[] =>
  effectiveTopicConfigs(topic.configs, defaults).map((config) =>
    config.source === CONFIG_SOURCE.topic && !isOverride(topic, config.definition.name)
      ? { ...config, source: CONFIG_SOURCE.staticBroker }
      : config,
  );

/** Returns the offset at which the log of a partition starts, if that is not 0. */
export const firstOffsetOf = (topic: TopicImage, partition: number): number | undefined =>
  topic.addedFirstOffsets?.findLast(({ fromPartition }) => fromPartition <= partition)?.offset ??
  topic.firstOffset;

/** Returns the name under which a staged topic will be published. */
export function publishedNameOf({ name }: Pick<TopicImage, 'name'>): string {
  return name.slice(STAGED_PREFIX.length);
}

/** Returns the name that a topic had before it was hidden, or else its name. */
export const formerNameOf = ({ name }: Pick<TopicImage, 'name'>): string =>
  name.startsWith(HIDDEN_PREFIX) ? name.slice(HIDDEN_PREFIX.length) : name;

/** False for a staged topic and for a hidden one, which clients must not see. */
export const isNamed = ({ restoreId, deleteAtMs }: TopicImage): boolean =>
  restoreId === undefined && deleteAtMs === undefined;

/** Explains why a change to a mirrored topic is rejected. */
export const mirroredTopicMessage = ({ name }: TopicImage): string =>
  `${name} is a read-only mirror of another cluster's topic; "odradek mirror promote" makes it writable`;

function topicIn(topics: Topics, record: { readonly topicId: string }): TopicImage {
  const topic = topics.get(record.topicId);
  if (!topic) throw recordConflict(record, undefined);
  return topic;
}

export function byName(topics: Topics): TopicImage[] {
  return [...topics.values()].sort((a, b) => ((a.name === b.name ? a.id < b.id : a.name < b.name) ? -1 : 1));
}

/** Returns the target replicas of a partition's reassignment, or its current replicas if there is none. */
export function targetReplicasOf({ replicas, reassignment }: PartitionImage): readonly number[] {
  return reassignment?.target ?? replicas;
}

/** Returns the replication factor of a partition. It changes only once a reassignment is complete. */
export function replicationFactorOf({ replicas, reassignment }: PartitionImage): number {
  return (reassignment?.original ?? replicas).length;
}

/** Returns the effective `min.insync.replicas`, which cannot exceed the partition's replication factor. */
export function minIsrOf(topic: TopicImage, partition: PartitionImage): number {
  return Math.min(topic.config.minInsyncReplicas, replicationFactorOf(partition));
}

/**
 * True when no replica is known to hold all acknowledged records: the last in-sync replica lost its disk, or its unsynced
 * writes. Only an unclean election gives the partition a leader again.
 */
export function isLost({ isr }: Pick<PartitionImage, 'isr'>): boolean {
  return isr.length === 0;
}
