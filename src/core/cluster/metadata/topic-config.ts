/**
 * Defines the topic configs under Kafka's names, with their types, defaults, valid values and descriptions.
 * The reference documentation is generated from this table.
 */
import { didYouMean } from '../../platform/text/nearest.ts';
import { COMPRESSION, type CompressionId } from '../../protocol/codecs/compression.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';

import { canonicalValue, parseDouble } from './config-text.ts';
import { COMPRESSION_IGNORED } from './ignored-compression.ts';
import { NO_EFFECT_CONFIGS } from './no-effect-configs.ts';
import {
  BOOLEANS,
  INT_MAX,
  itemsOf,
  LONG_MAX,
  type TopicConfigDefinition,
  type TopicConfigRow,
} from './topic-config-definition.ts';

/** The strategy for deriving the schema registry subject of a topic's keys or values. */
export type SubjectStrategy = 'topic' | 'record' | 'topicRecord';

/** The subject name strategies used to validate record keys and values. Undefined disables that validation. */
export type SchemaValidation = Readonly<Record<'key' | 'value', SubjectStrategy | undefined>>;

/**
 * Topic configs that Kafka 4 removed, each with a hint for the error message. The hint replaces the usual
 * "did you mean" suggestion, which would name an unrelated config.
 */
const REMOVED_CONFIGS: ReadonlyMap<string, string> = new Map([
  ['message.downconversion.enable', 'consumers get batches as they are stored'],
  ['message.format.version', 'records are stored in message format 2'],
  ['message.timestamp.difference.max.ms', 'set message.timestamp.after.max.ms'],
]);

const STRATEGY_PACKAGE = 'io.confluent.kafka.serializers.subject';
const STRATEGIES: ReadonlyMap<string, SubjectStrategy> = new Map([
  [`${STRATEGY_PACKAGE}.TopicNameStrategy`, 'topic'],
  [`${STRATEGY_PACKAGE}.RecordNameStrategy`, 'record'],
  [`${STRATEGY_PACKAGE}.TopicRecordNameStrategy`, 'topicRecord'],
]);

const validationOf = (part: string): TopicConfigRow => ({
  type: 'boolean',
  default: 'false',
  values: BOOLEANS,
  doc: `Whether a record is rejected if its ${part} has no schema id that is registered under the topic's subject. A null ${part} passes. Requires feature level ${FEATURE_LEVEL.schemaValidation}.`,
});

const strategyOf = (part: string): TopicConfigRow => ({
  type: 'enum',
  default: `${STRATEGY_PACKAGE}.TopicNameStrategy`,
  values: [...STRATEGIES.keys()],
  doc: `The subject that confluent.${part}.schema.validation checks: the topic with the suffix -${part}, the schema's record name, or the topic and the record name.`,
});

const TABLE = {
  'retention.ms': {
    type: 'long',
    default: '604800000',
    min: -1,
    max: LONG_MAX,
    doc: 'Whole segments are deleted once their newest record is older than this; -1 keeps them forever.',
    brokerConfig: 'log.retention.ms',
  },
  'retention.bytes': {
    type: 'long',
    default: '-1',
    min: -1,
    max: LONG_MAX,
    doc: 'The oldest records of a partition are deleted while it is larger than this, even if it is smaller than segment.bytes. At least this many bytes are kept; -1 means no limit.',
    brokerConfig: 'log.retention.bytes',
  },
  'segment.bytes': {
    type: 'int',
    default: '1073741824',
    min: 1024,
    max: INT_MAX,
    doc: 'The maximum size of a segment. A new segment is rolled before this size is exceeded. Without tiered storage, segments also roll at a quarter of retention.bytes or at 16 MiB, whichever is more.',
    brokerConfig: 'log.segment.bytes',
  },
  'segment.ms': {
    type: 'long',
    default: '604800000',
    min: 1,
    max: LONG_MAX,
    doc: 'The maximum time before a segment is rolled, so that retention can delete it.',
    brokerConfig: 'log.roll.ms',
  },
  'max.message.bytes': {
    type: 'int',
    default: '1048588',
    min: 0,
    max: INT_MAX,
    doc: 'The maximum size of a record batch, after compression.',
    brokerConfig: 'message.max.bytes',
  },
  'compression.type': {
    type: 'enum',
    default: 'producer',
    values: ['producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'],
    doc: `The codec with which new batches are stored. With producer, they are stored as they were sent. A value that was set below feature level ${FEATURE_LEVEL.topicCompression} has no effect until it is set again.`,
    brokerConfig: 'compression.type',
  },
  'compression.gzip.level': {
    type: 'int',
    default: '-1',
    values: ['-1', '1', '2', '3', '4', '5', '6', '7', '8', '9'],
    doc: 'The level at which the broker compresses if compression.type is gzip; -1 means 6.',
    brokerConfig: 'compression.gzip.level',
  },
  'compression.zstd.level': {
    type: 'int',
    default: '3',
    min: -131_072,
    max: 22,
    doc: 'The level at which the broker compresses if compression.type is zstd.',
    brokerConfig: 'compression.zstd.level',
  },
  'min.insync.replicas': {
    type: 'int',
    default: '1',
    min: 1,
    max: INT_MAX,
    doc: 'The minimum number of in-sync replicas that must have a record before a write with acks=all is acknowledged. The default is the cluster-wide one, or else `topicDefaults.minInsyncReplicas`, or else 2 for a topic that is created with three or more replicas.',
    brokerConfig: 'min.insync.replicas',
  },
  flush: {
    type: 'enum',
    default: 'sync',
    values: ['sync', 'os'],
    doc: 'With sync, a replica acknowledges records after fdatasync. With os, it acknowledges them once they are in the page cache, as Kafka does.',
  },
  'index.interval.bytes': {
    type: 'int',
    default: '4096',
    min: 0,
    max: INT_MAX,
    doc: 'The approximate number of log bytes between two offset index entries.',
    brokerConfig: 'log.index.interval.bytes',
  },
  'message.timestamp.type': {
    type: 'enum',
    default: 'CreateTime',
    values: ['CreateTime', 'LogAppendTime'],
    doc: 'Whether record timestamps are set by the producer or by the broker at append time.',
    brokerConfig: 'log.message.timestamp.type',
  },
  'message.timestamp.before.max.ms': {
    type: 'long',
    default: String(LONG_MAX),
    min: 0,
    max: LONG_MAX,
    doc: "A record is rejected if its timestamp is more than this far behind the broker's clock.",
    brokerConfig: 'log.message.timestamp.before.max.ms',
  },
  'message.timestamp.after.max.ms': {
    type: 'long',
    default: '3600000',
    min: 0,
    max: LONG_MAX,
    doc: "A record is rejected if its timestamp is more than this far ahead of the broker's clock. Future timestamps would block retention.",
    brokerConfig: 'log.message.timestamp.after.max.ms',
  },
  'unclean.leader.election.enable': {
    type: 'boolean',
    default: 'false',
    values: BOOLEANS,
    doc: 'Whether an out-of-sync replica may become leader as a last resort. This can lose acknowledged records.',
    brokerConfig: 'unclean.leader.election.enable',
  },
  'cleanup.policy': {
    type: 'list',
    default: 'delete',
    item: /^(compact|delete)$/,
    form: '`delete`, `compact`',
    doc:
      'With delete, retention.ms and retention.bytes apply. With compact, the latest record of each key is kept, every record ' +
      'needs a key, and a null value (tombstone) deletes its key. Both can be set. With neither, all records are kept.',
    brokerConfig: 'log.cleanup.policy',
  },
  'delete.retention.ms': {
    type: 'long',
    default: '86400000',
    min: 0,
    max: LONG_MAX,
    doc: 'The time for which a tombstone is kept after compaction first sees it. A consumer that takes longer to read the whole log may miss the deletion.',
    brokerConfig: 'log.cleaner.delete.retention.ms',
  },
  'min.cleanable.dirty.ratio': {
    type: 'double',
    default: '0.5',
    min: 0,
    max: 1,
    doc: 'A log is compacted when the uncompacted fraction of its closed segments exceeds this ratio.',
    brokerConfig: 'log.cleaner.min.cleanable.ratio',
  },
  'min.compaction.lag.ms': {
    type: 'long',
    default: '0',
    min: 0,
    max: LONG_MAX,
    doc: 'The minimum age of a record before it can be compacted.',
    brokerConfig: 'log.cleaner.min.compaction.lag.ms',
  },
  'max.compaction.lag.ms': {
    type: 'long',
    default: String(LONG_MAX),
    min: 1,
    max: LONG_MAX,
    doc: 'A log is compacted regardless of its dirty ratio once a record has been uncompacted for this long. Segments are also rolled after at most this time.',
    brokerConfig: 'log.cleaner.max.compaction.lag.ms',
  },
  'remote.storage.enable': {
    type: 'boolean',
    default: 'false',
    values: BOOLEANS,
    featureLevel: FEATURE_LEVEL.tieredStorage,
    doc: `Whether records are uploaded to the object store. retention.ms and retention.bytes then apply to both tiers together. Not available for compacted topics. Requires feature level ${FEATURE_LEVEL.tieredStorage}.`,
  },
  'local.retention.ms': {
    type: 'long',
    default: '-2',
    min: -2,
    max: LONG_MAX,
    doc: 'With tiered storage, uploaded segments are deleted from the local disk once they are older than this; -2 means retention.ms.',
    brokerConfig: 'log.local.retention.ms',
  },
  'local.retention.bytes': {
    type: 'long',
    default: '-2',
    min: -2,
    max: LONG_MAX,
    doc: 'With tiered storage, uploaded segments are deleted from the local disk while the local log is larger than this; -2 means retention.bytes.',
    brokerConfig: 'log.local.retention.bytes',
  },
  'remote.log.copy.disable': {
    type: 'boolean',
    default: 'false',
    values: BOOLEANS,
    doc: 'Stops uploads. Remote data stays readable until it expires. Local retention must be -2 or equal to the total retention.',
  },
  'remote.log.delete.on.disable': {
    type: 'boolean',
    default: 'false',
    values: BOOLEANS,
    doc: 'Must be true to set remote.storage.enable back to false, which deletes the remote data.',
  },
  'confluent.key.schema.validation': validationOf('key'),
  'confluent.key.subject.name.strategy': strategyOf('key'),
  'confluent.value.schema.validation': validationOf('value'),
  'confluent.value.subject.name.strategy': strategyOf('value'),
  'key.index.enable': {
    type: 'boolean',
    default: 'false',
    values: BOOLEANS,
    featureLevel: FEATURE_LEVEL.keyLookups,
    doc: `Whether each replica keeps an index from keys to offsets, so that lookups, tables and subscriptions by key do not scan the log. Existing records are indexed in the background. Requires feature level ${FEATURE_LEVEL.keyLookups}.`,
  },
  'key.partitioner': {
    type: 'enum',
    default: 'any',
    values: ['any', 'murmur2'],
    featureLevel: FEATURE_LEVEL.keyPartitioner,
    doc: `With murmur2, a record is rejected unless it is in the partition that the default partitioner chooses for its key. Lookups then read only that partition, so they work while others are offline. Only a new topic can get murmur2, and it cannot gain partitions until the value is any. Requires feature level ${FEATURE_LEVEL.keyPartitioner}.`,
  },
  'keep.tombstones': {
    type: 'boolean',
    default: 'false',
    values: BOOLEANS,
    featureLevel: FEATURE_LEVEL.keyLookups,
    doc: `Whether compaction keeps the last tombstone of every key, regardless of \`delete.retention.ms\`. The tombstone then continues to hide an older value of its key in another partition from lookups and global tables. Adding partitions to a compacted topic, or to one with \`key.index.enable\`, sets it. Requires feature level ${FEATURE_LEVEL.keyLookups}.`,
  },
  'queue.group': {
    type: 'string',
    default: '',
    lengthMax: 255,
    featureLevel: FEATURE_LEVEL.shareGroups,
    doc: `Makes the topic a job queue of this share group. Records are deleted once this group and every other share group that reads the topic have finished them. Requires feature level ${FEATURE_LEVEL.shareGroups}.`,
  },
  'queue.finished.retention.ms': {
    type: 'long',
    default: '-1',
    min: -1,
    max: LONG_MAX,
    featureLevel: FEATURE_LEVEL.restorableQueues,
    doc: `A finished job of a queue is deleted only once it is older than this. With -1, it is kept until the next backup, if the last one is less than 48 hours old and the partition is smaller than 1 GiB. The queue can then be restored to a point in time. The topics of priorities follow the main topic unless they set a value, and the compaction of its delay and status topics waits as long, for up to 64 MiB. To meet erasureDeadlineMs, set at most a sixth of it; with -1, jobs are kept for at most a quarter of it. Requires feature level ${FEATURE_LEVEL.restorableQueues}.`,
  },
  'queue.name': {
    type: 'string',
    default: '',
    lengthMax: 255,
    featureLevel: FEATURE_LEVEL.queueOperations,
    doc: `Marks the topic as an auxiliary topic of this queue, such as the one for its replies. A queue does not use unmarked topics. Requires feature level ${FEATURE_LEVEL.queueOperations}.`,
  },
  'errors.deadletterqueue.group.enable': {
    type: 'boolean',
    default: 'false',
    values: BOOLEANS,
    featureLevel: FEATURE_LEVEL.shareGroups,
    doc: `Whether share groups may write their dead letters to this topic. Requires feature level ${FEATURE_LEVEL.shareGroups}.`,
  },
  'delay.targets': {
    type: 'list',
    default: '',
    item: /^[\w.-]{1,249}$/,
    form: 'topic names',
    featureLevel: FEATURE_LEVEL.shareGroups,
    doc: `Makes a new topic a delay topic, whose records are moved to one of these topics when they are due. The first is the default. Setting it requires the WRITE permission on each, and feature level ${FEATURE_LEVEL.shareGroups}.`,
  },
  'delay.schedules.paused': {
    type: 'boolean',
    default: 'false',
    values: BOOLEANS,
    featureLevel: FEATURE_LEVEL.restorableQueues,
    doc: `Whether the schedules of a delay topic are paused. Delayed records are still delivered. Requires feature level ${FEATURE_LEVEL.restorableQueues}.`,
  },
  'delay.records.max': {
    type: 'int',
    default: '5000000',
    min: 0,
    max: INT_MAX,
    featureLevel: FEATURE_LEVEL.shareGroups,
    doc: `The maximum number of delayed records, schedules and ids within their deduplication window in a delay topic. Requires feature level ${FEATURE_LEVEL.shareGroups}.`,
  },
  'job.targets': {
    type: 'list',
    default: '',
    item: /^[\w.-]{1,249}$/,
    form: 'topic names',
    featureLevel: FEATURE_LEVEL.trackedJobs,
    doc: `Makes the topic the status topic of a queue, whose tracked jobs are written to these topics. Setting it requires the WRITE permission on each, and feature level ${FEATURE_LEVEL.trackedJobs}.`,
  },
  'job.status.retention.ms': {
    type: 'long',
    default: '86400000',
    min: 1000,
    max: Number.MAX_SAFE_INTEGER,
    featureLevel: FEATURE_LEVEL.trackedJobs,
    doc: `The time for which a status topic keeps the status of a finished job. Requires feature level ${FEATURE_LEVEL.trackedJobs}.`,
  },
} as const satisfies Record<string, TopicConfigRow>;

type TopicConfigName = keyof typeof TABLE;

/** All topic config definitions by name, with the configs that have no effect last. */
export const TOPIC_CONFIGS: ReadonlyMap<string, TopicConfigDefinition> = new Map(
  Object.entries<TopicConfigRow>({ ...TABLE, ...NO_EFFECT_CONFIGS }).map(([name, row]) => [
    name,
    { name, ...row },
  ]),
);

export const MIN_INSYNC_REPLICAS = 'min.insync.replicas';

/**
 * Returns the `min.insync.replicas` of a new topic if nothing configures it. From three replicas on, a write
 * can require two disks and still succeed while a node is down.
 */
export const minIsrForReplicas = (replicationFactor: number): number => (replicationFactor >= 3 ? 2 : 1);

/** Topic configs that have a dynamic cluster-wide default, keyed by the Kafka broker config that sets it. */
export const TOPIC_DEFAULTS: ReadonlyMap<string, TopicConfigDefinition> = new Map(
  [...TOPIC_CONFIGS.values()].flatMap((each) => (each.brokerConfig ? [[each.brokerConfig, each]] : [])),
);

/** True if nodes below the feature level `clusterDefaults` would ignore a cluster-wide default of this topic config. */
export const isRecentDefault = (name: string): boolean =>
  name in NO_EFFECT_CONFIGS || /^(min\.insync\.|unclean\.|cleanup\.|compression\.)/.test(name);

/**
 * A topic's effective configs as parsed values, with defaults for the configs that the topic does not
 * override.
 */
export interface TopicConfig {
  readonly retentionMs: number;
  readonly retentionBytes: number;
  readonly segmentBytes: number;
  readonly segmentMs: number;
  readonly maxMessageBytes: number;
  readonly minInsyncReplicas: number;
  readonly flush: 'sync' | 'os';
  readonly indexIntervalBytes: number;
  readonly timestampType: 'CreateTime' | 'LogAppendTime';
  readonly timestampBeforeMaxMs: number;
  readonly timestampAfterMaxMs: number;
  readonly uncleanLeaderElection: boolean;
  readonly isCompacted: boolean;
  /** True if `cleanup.policy` has `compact` without `delete`. The field is absent otherwise. */
  readonly isOnlyCompacted?: boolean;
  readonly deleteRetentionMs: number;
  readonly minCleanableDirtyRatio: number;
  readonly minCompactionLagMs: number;
  readonly maxCompactionLagMs: number;
  /** The codec with which batches are stored. The field is absent if `compression.type` is `producer`. */
  readonly compression?: TopicCompression;
  /** The settings of tiered storage, with -2 resolved. The field is absent unless tiered storage is enabled. */
  readonly tiering?: {
    readonly localRetentionMs: number;
    readonly localRetentionBytes: number;
    readonly isCopyDisabled: boolean;
  };
  /** The topic's schema validation settings. The field is absent if neither keys nor values are validated. */
  readonly schemaValidation?: SchemaValidation;
  /** True if `key.index.enable` is set. The field is absent otherwise. */
  readonly hasKeyIndex?: boolean;
  /** True if `key.partitioner` is murmur2. The field is absent otherwise. */
  readonly placesKeys?: boolean;
  /** True if `keep.tombstones` is set. The field is absent otherwise. */
  readonly keepsTombstones?: boolean;
  /** The share group whose job queue this topic is. The field is absent for other topics. */
  readonly queueGroup?: string;
  /** True for a dead-letter topic. The field is absent otherwise. */
  readonly holdsDeadLetters?: boolean;
  /** True for a delay or status topic. The field is absent otherwise. */
  readonly holdsJobCopies?: boolean;
  /** The value of `queue.finished.retention.ms`. The field is absent if that is -1. */
  readonly finishedRetentionMs?: number;
  /** True if `delay.schedules.paused` is set. The field is absent otherwise. */
  readonly pausesSchedules?: boolean;
  /** The settings of a delay topic. The field is absent for other topics. */
  readonly delay?: { readonly targets: readonly string[]; readonly recordsMax: number };
  /** The settings of a queue's status topic. The field is absent for other topics. */
  readonly jobs?: { readonly targets: readonly string[]; readonly retentionMs: number };
}

export interface TopicCompression {
  readonly codec: CompressionId;
  /** If absent, the codec's default applies. */
  readonly level?: number;
}

/** The source of a config's value, numbered as in Kafka's ConfigSource. */
export const CONFIG_SOURCE = {
  topic: 1,
  dynamicBroker: 2,
  dynamicDefault: 3,
  staticBroker: 4,
  default: 5,
  group: 8,
} as const;

/** A topic config with its effective value. */
export interface EffectiveTopicConfig {
  readonly definition: TopicConfigDefinition;
  readonly value: string;
  /** The origin of the value: a topic override, a dynamic cluster-wide default, the cluster's choice, or the built-in default. */
  readonly source: (typeof CONFIG_SOURCE)['topic' | 'dynamicDefault' | 'staticBroker' | 'default'];
}

/** A read-only lookup of config values by config name. */
interface Configs {
  get(name: string): string | undefined;
}

/**
 * Returns the effective value and source of every topic config, given a topic's overrides (`configs`) and the
 * cluster-wide `defaults`.
 */
export function effectiveTopicConfigs(configs: Configs, defaults: Configs): EffectiveTopicConfig[] {
  return Array.from(TOPIC_CONFIGS.values(), (definition) => {
    const own = configs.get(definition.name);
    // Older releases stored lists and numbers as they were written.
    if (own !== undefined)
      return { definition, value: canonicalTopicConfig(definition.name, own), source: CONFIG_SOURCE.topic };
    const common = defaults.get(definition.name);
    if (common !== undefined) return { definition, value: common, source: CONFIG_SOURCE.dynamicDefault };
    return { definition, value: definition.default, source: CONFIG_SOURCE.default };
  });
}

/** Returns the form in which a value of a topic config is stored. Free text, such as a group id, stays as it is. */
export function canonicalTopicConfig(name: string, value: string): string {
  const definition = TOPIC_CONFIGS.get(name);
  return !definition || 'lengthMax' in definition ? value : canonicalValue(definition.type, value);
}

/** Returns an error message if the topic config `name` cannot be set to `value`. */
export function topicConfigProblem(name: string, value: string | null): string | undefined {
  const definition = TOPIC_CONFIGS.get(name);
  const instead = REMOVED_CONFIGS.get(name);
  if (instead !== undefined) return `the topic config ${name} is not available: ${instead}`;
  if (!definition)
    return `unknown topic config ${JSON.stringify(name)}${didYouMean(name, TOPIC_CONFIGS.keys())}`;
  if (value === null) return `the topic config ${name} needs a value`;
  const problem = valueProblem(definition, value);
  return problem && `the topic config ${name} must be ${problem}`;
}

/**
 * Validates a config value. If it is invalid, returns the end of an error message, such as `true or false,
 * not "yes"`.
 */
export function valueProblem(definition: TopicConfigDefinition, text: string): string | undefined {
  const given = JSON.stringify(text);
  const value = 'lengthMax' in definition ? text : canonicalValue(definition.type, text);
  if ('values' in definition) {
    if (definition.values.includes(value)) return undefined;
    const suggestion = definition.type === 'enum' ? didYouMean(value, definition.values) : '';
    return `${definition.values.join(' or ')}, not ${given}${suggestion}`;
  }
  if ('item' in definition) {
    const wrong = itemsOf(value).find((item) => !definition.item.test(item));
    return wrong === undefined ? undefined : `a list of ${definition.form.replaceAll('`', '')}, not ${given}`;
  }
  if ('lengthMax' in definition)
    return value.length <= definition.lengthMax
      ? undefined
      : `at most ${definition.lengthMax} characters long, not ${value.length}`;
  const { type, min, max } = definition;
  const isInteger = type !== 'double';
  const integer = /^-?\d{1,19}$/.test(value) ? BigInt(value) : Number.NaN;
  const number = isInteger ? integer : parseDouble(value);
  if (number >= min && number <= max) return undefined;
  const suggestion = Number.isNaN(number) ? '' : `; did you mean ${number < min ? min : max}?`;
  const range = max === LONG_MAX ? `from ${min}` : `from ${min} to ${max}`;
  return `a ${isInteger ? 'whole ' : ''}number ${range}, not ${given}${suggestion}`;
}

/** Parses a topic's effective configs from its overrides (`configs`) and the cluster-wide `defaults`. */
export function topicConfigOf(configs: Configs, defaults?: Configs): TopicConfig {
  const text = (name: TopicConfigName) => configs.get(name) ?? defaults?.get(name) ?? TABLE[name].default;
  const number = (name: TopicConfigName) => Number(text(name));
  const policies = new Set(itemsOf(text('cleanup.policy')));
  const targets = itemsOf(text('delay.targets'));
  const isCompacted = policies.has('compact');
  const expires = policies.has('delete');
  const maxCompactionLagMs = number('max.compaction.lag.ms');
  const [key, value] = (['key', 'value'] as const).map((part) =>
    text(`confluent.${part}.schema.validation`) === 'true'
      ? (STRATEGIES.get(text(`confluent.${part}.subject.name.strategy`)) ?? 'topic')
      : undefined,
  );
  const compression = configs.get(COMPRESSION_IGNORED) ? undefined : topicCompressionOf(text);
  const total = (unit: 'ms' | 'bytes') => (expires ? number(`retention.${unit}`) : -1);
  const local = (unit: 'ms' | 'bytes') =>
    number(`local.retention.${unit}`) === -2 ? total(unit) : number(`local.retention.${unit}`);
  return {
    retentionMs: total('ms'),
    retentionBytes: total('bytes'),
    segmentBytes: number('segment.bytes'),
    segmentMs: Math.min(number('segment.ms'), isCompacted ? maxCompactionLagMs : Number.POSITIVE_INFINITY),
    maxMessageBytes: number('max.message.bytes'),
    minInsyncReplicas: number('min.insync.replicas'),
    flush: text('flush') === 'os' ? 'os' : 'sync',
    // Both 0 and 1 index every batch, but the first batch of a segment needs no entry.
    indexIntervalBytes: Math.max(1, number('index.interval.bytes')),
    timestampType: text('message.timestamp.type') === 'LogAppendTime' ? 'LogAppendTime' : 'CreateTime',
    timestampBeforeMaxMs: number('message.timestamp.before.max.ms'),
    timestampAfterMaxMs: number('message.timestamp.after.max.ms'),
    uncleanLeaderElection: text('unclean.leader.election.enable') === 'true',
    isCompacted,
    ...(isCompacted && !expires && { isOnlyCompacted: true }),
    deleteRetentionMs: number('delete.retention.ms'),
    minCleanableDirtyRatio: number('min.cleanable.dirty.ratio'),
    minCompactionLagMs: number('min.compaction.lag.ms'),
    maxCompactionLagMs,
    ...(compression && { compression }),
    ...(text('remote.storage.enable') === 'true' && {
      tiering: {
        localRetentionMs: local('ms'),
        localRetentionBytes: local('bytes'),
        isCopyDisabled: text('remote.log.copy.disable') === 'true',
      },
    }),
    ...((key ?? value) && { schemaValidation: { key, value } }),
    ...(text('key.index.enable') === 'true' && { hasKeyIndex: true }),
    ...(text('key.partitioner') === 'murmur2' && { placesKeys: true }),
    ...(text('keep.tombstones') === 'true' && { keepsTombstones: true }),
    ...(text('queue.group') !== '' && { queueGroup: text('queue.group') }),
    ...(text('errors.deadletterqueue.group.enable') === 'true' && { holdsDeadLetters: true }),
    ...(number('queue.finished.retention.ms') >= 0 && {
      finishedRetentionMs: number('queue.finished.retention.ms'),
    }),
    ...((targets.length > 0 || text('job.targets') !== '') && { holdsJobCopies: true }),
    ...(text('delay.schedules.paused') === 'true' && { pausesSchedules: true }),
    ...(targets.length > 0 && { delay: { targets, recordsMax: number('delay.records.max') } }),
    ...(text('job.targets') !== '' && {
      jobs: { targets: itemsOf(text('job.targets')), retentionMs: number('job.status.retention.ms') },
    }),
  };
}

function topicCompressionOf(text: (name: TopicConfigName) => string): TopicCompression | undefined {
  const type = text('compression.type');
  switch (type) {
    case 'uncompressed':
      return { codec: COMPRESSION.none };
    case 'snappy':
    case 'lz4':
      return { codec: COMPRESSION[type] };
    case 'gzip': {
      const level = Number(text('compression.gzip.level'));
      return { codec: COMPRESSION.gzip, ...(level > 0 && { level }) };
    }
    case 'zstd':
      return { codec: COMPRESSION.zstd, level: Number(text('compression.zstd.level')) };
    default:
      return undefined;
  }
}

/** These configs describe a cluster's replicas, disks and own checks, so the target of a mirror has its own. */
export const CLUSTER_SPECIFIC_CONFIGS =
  /^(min\.insync\.replicas|key\.partitioner|unclean\.leader\..*|flush(\..*)?|remote\..*|local\.retention\..*|.*\.throttled\.replicas)$/;
