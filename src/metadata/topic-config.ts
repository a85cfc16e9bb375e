/**
 * The configs of topics, under Kafka's keys: their types, defaults, valid values and meanings. This table is
 * the only place that knows them, and the documentation is made from it.
 */
import { nearest } from '../platform/text/nearest.ts';
import { ABSENT_CONFIGS } from './absent-configs.ts';
import { IDLE_CONFIGS } from './idle-configs.ts';
import {
  BOOLEANS,
  INT_MAX,
  itemsOf,
  LONG_MAX,
  type TopicConfigDefinition,
  type TopicConfigRow,
} from './topic-config-definition.ts';

/** How the subject of a topic's keys or values is named. */
export type SubjectStrategy = 'topic' | 'record' | 'topicRecord';

/** The strategy of each part of a record that is validated. */
export type SchemaValidation = Readonly<Record<'key' | 'value', SubjectStrategy | undefined>>;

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
  doc: `Whether a record is rejected if its ${part} has no schema id that is registered under the topic's subject. A null ${part} passes. Requires feature level 11.`,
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
    doc: 'The oldest segments of a partition are deleted while it is larger than this; -1 means no limit.',
    brokerConfig: 'log.retention.bytes',
  },
  'segment.bytes': {
    type: 'int',
    default: '1073741824',
    min: 1024,
    max: INT_MAX,
    doc: 'A segment is closed, and a new one begun, before it grows beyond this.',
    brokerConfig: 'log.segment.bytes',
  },
  'segment.ms': {
    type: 'long',
    default: '604800000',
    min: 1,
    max: LONG_MAX,
    doc: 'A segment is closed at the latest after this time, so that retention can delete it.',
    brokerConfig: 'log.roll.ms',
  },
  'max.message.bytes': {
    type: 'int',
    default: '1048588',
    min: 0,
    max: INT_MAX,
    doc: 'The largest record batch, compressed, that is accepted.',
    brokerConfig: 'message.max.bytes',
  },
  'min.insync.replicas': {
    type: 'int',
    default: '1',
    min: 1,
    max: INT_MAX,
    doc: 'With acks=all, a record is acknowledged only while at least so many replicas are in sync and hold it.',
    brokerConfig: 'min.insync.replicas',
  },
  flush: {
    type: 'enum',
    default: 'sync',
    values: ['sync', 'os'],
    doc: "sync: a replica counts what it has fdatasynced. os: what the operating system took (Kafka's own way).",
  },
  'index.interval.bytes': {
    type: 'int',
    default: '4096',
    min: 1,
    max: INT_MAX,
    doc: 'An entry of the offset index is written about once in so many bytes.',
    brokerConfig: 'log.index.interval.bytes',
  },
  'message.timestamp.type': {
    type: 'enum',
    default: 'CreateTime',
    values: ['CreateTime', 'LogAppendTime'],
    doc: "Whether a record carries the producer's time or that of the append.",
    brokerConfig: 'log.message.timestamp.type',
  },
  'message.timestamp.before.max.ms': {
    type: 'long',
    default: String(LONG_MAX),
    min: 0,
    max: LONG_MAX,
    doc: "A record whose own time is further behind the broker's clock is refused.",
    brokerConfig: 'log.message.timestamp.before.max.ms',
  },
  'message.timestamp.after.max.ms': {
    type: 'long',
    default: '3600000',
    min: 0,
    max: LONG_MAX,
    doc: "A record whose own time is further ahead of the broker's clock is refused: retention would never come to it.",
    brokerConfig: 'log.message.timestamp.after.max.ms',
  },
  'unclean.leader.election.enable': {
    type: 'boolean',
    default: 'false',
    values: BOOLEANS,
    doc: 'Whether a replica that may miss acknowledged records can lead when no other is left. Loses records.',
    brokerConfig: 'unclean.leader.election.enable',
  },
  'cleanup.policy': {
    type: 'list',
    default: 'delete',
    item: /^(compact|delete)$/,
    form: '`delete`, `compact`',
    doc:
      'delete: retention.ms and retention.bytes apply. compact: of each key, the newest record stays, so every record ' +
      'needs a key; a record without a value deletes its key. Both may be set; with neither, all records stay.',
    brokerConfig: 'log.cleanup.policy',
  },
  'delete.retention.ms': {
    type: 'long',
    default: '86400000',
    min: 0,
    max: LONG_MAX,
    doc: 'Compaction keeps the deletion of a key for this long after it first found it. A reader that takes longer from start to end may miss it.',
    brokerConfig: 'log.cleaner.delete.retention.ms',
  },
  'min.cleanable.dirty.ratio': {
    type: 'double',
    default: '0.5',
    min: 0,
    max: 1,
    doc: 'A log is compacted once more than this part of its closed segments is new.',
    brokerConfig: 'log.cleaner.min.cleanable.ratio',
  },
  'min.compaction.lag.ms': {
    type: 'long',
    default: '0',
    min: 0,
    max: LONG_MAX,
    doc: 'Compaction leaves records alone that are younger than this.',
    brokerConfig: 'log.cleaner.min.compaction.lag.ms',
  },
  'max.compaction.lag.ms': {
    type: 'long',
    default: String(LONG_MAX),
    min: 1,
    max: LONG_MAX,
    doc: 'A log with a record that has waited for longer is compacted, however little is new. Its segments are closed after this time at the latest.',
    brokerConfig: 'log.cleaner.max.compaction.lag.ms',
  },
  'confluent.key.schema.validation': validationOf('key'),
  'confluent.key.subject.name.strategy': strategyOf('key'),
  'confluent.value.schema.validation': validationOf('value'),
  'confluent.value.subject.name.strategy': strategyOf('value'),
} as const satisfies Record<string, TopicConfigRow>;

type TopicConfigName = keyof typeof TABLE;

/** Every definition, by name: those that are in force, then those without effect. */
export const TOPIC_CONFIGS: ReadonlyMap<string, TopicConfigDefinition> = new Map(
  Object.entries<TopicConfigRow>({ ...TABLE, ...IDLE_CONFIGS }).map(([name, row]) => [
    name,
    { name, ...row },
  ]),
);

/**
 * Configs that decide which records are kept and safe. A topic has those that it was created with, whatever the cluster's
 * defaults become.
 */
const OF_EACH_TOPIC = new Set(['min.insync.replicas', 'unclean.leader.election.enable', 'cleanup.policy']);

/** The configs whose default is set for all topics at once, by Kafka's names of the broker configs that do it. */
export const TOPIC_DEFAULTS: ReadonlyMap<string, TopicConfigDefinition> = new Map(
  Object.entries<TopicConfigRow>(TABLE).flatMap(([name, row]) =>
    row.brokerConfig === undefined || OF_EACH_TOPIC.has(name) ? [] : [[row.brokerConfig, { name, ...row }]],
  ),
);

/** The typed configs of one topic, with defaults for those that it does not set. */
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
  readonly deleteRetentionMs: number;
  readonly minCleanableDirtyRatio: number;
  readonly minCompactionLagMs: number;
  readonly maxCompactionLagMs: number;
  /** Absent if neither keys nor values are validated. */
  readonly schemaValidation?: SchemaValidation;
}

/** The source of a config's value, numbered as in Kafka's ConfigSource. */
export const CONFIG_SOURCE = {
  topic: 1,
  dynamicBroker: 2,
  dynamicDefault: 3,
  staticBroker: 4,
  default: 5,
} as const;

/** One config of a topic, with the value that is in force. */
export interface TopicConfigInForce {
  readonly definition: TopicConfigDefinition;
  readonly value: string;
  /** `topic` when the topic sets the config itself, `dynamicDefault` when the cluster does. */
  readonly source: (typeof CONFIG_SOURCE)['topic' | 'dynamicDefault' | 'default'];
}

/** Configs by name. */
interface Configs {
  get(name: string): string | undefined;
}

/** Returns every config of a topic, including those that it does not set. `defaults` are those of the cluster. */
export function topicConfigsInForce(configs: Configs, defaults: Configs): TopicConfigInForce[] {
  return Array.from(TOPIC_CONFIGS.values(), (definition) => {
    const own = configs.get(definition.name);
    if (own !== undefined) return { definition, value: own, source: CONFIG_SOURCE.topic };
    const common = defaults.get(definition.name);
    if (common !== undefined) return { definition, value: common, source: CONFIG_SOURCE.dynamicDefault };
    return { definition, value: definition.default, source: CONFIG_SOURCE.default };
  });
}

/** Returns the problem with setting `name` to `value`, or `undefined` when there is none. */
export function topicConfigProblem(name: string, value: string | null): string | undefined {
  const definition = TOPIC_CONFIGS.get(name);
  const instead = ABSENT_CONFIGS.get(name);
  if (instead !== undefined) return `the topic config ${name} is not available: ${instead}`;
  if (!definition)
    return `unknown topic config ${JSON.stringify(name)}; did you mean ${nearest(name, TOPIC_CONFIGS.keys())}?`;
  if (value === null) return `the topic config ${name} needs a value`;
  const problem = valueProblem(definition, value);
  return problem && `the topic config ${name} is ${problem}`;
}

/** Returns the values that a definition allows and the one that it does not, or `undefined` if `value` is fine. */
function valueProblem(definition: TopicConfigDefinition, value: string): string | undefined {
  const given = JSON.stringify(value);
  if ('values' in definition) {
    if (definition.values.includes(value)) return undefined;
    const meant = definition.type === 'enum' ? `; did you mean ${nearest(value, definition.values)}?` : '';
    return `${definition.values.join(' or ')}, not ${given}${meant}`;
  }
  if ('item' in definition) {
    const wrong = itemsOf(value).find((item) => !definition.item.test(item));
    return wrong === undefined ? undefined : `a list of ${definition.form.replaceAll('`', '')}, not ${given}`;
  }
  const { type, min, max } = definition;
  const isWhole = type !== 'double';
  const number = (isWhole ? /^-?\d{1,19}$/ : /^\d{1,19}(\.\d{1,19})?$/).test(value)
    ? (isWhole ? BigInt : Number)(value)
    : Number.NaN;
  if (number >= min && number <= max) return undefined;
  const meant = Number.isNaN(number) ? '' : `; did you mean ${number < min ? min : max}?`;
  const range = max === LONG_MAX ? `from ${min}` : `from ${min} to ${max}`;
  return `a ${isWhole ? 'whole ' : ''}number ${range}, not ${given}${meant}`;
}

/** Returns the typed configs of a topic, from those that it sets and the defaults of the cluster. */
export function topicConfigOf(configs: Configs, defaults?: Configs): TopicConfig {
  const text = (name: TopicConfigName) => configs.get(name) ?? defaults?.get(name) ?? TABLE[name].default;
  const number = (name: TopicConfigName) => Number(text(name));
  const policies = new Set(itemsOf(text('cleanup.policy')));
  const isCompacted = policies.has('compact');
  const expires = policies.has('delete');
  const maxCompactionLagMs = number('max.compaction.lag.ms');
  const [key, value] = (['key', 'value'] as const).map((part) =>
    text(`confluent.${part}.schema.validation`) === 'true'
      ? (STRATEGIES.get(text(`confluent.${part}.subject.name.strategy`)) ?? 'topic')
      : undefined,
  );
  return {
    retentionMs: expires ? number('retention.ms') : -1,
    retentionBytes: expires ? number('retention.bytes') : -1,
    segmentBytes: number('segment.bytes'),
    segmentMs: Math.min(number('segment.ms'), isCompacted ? maxCompactionLagMs : Number.POSITIVE_INFINITY),
    maxMessageBytes: number('max.message.bytes'),
    minInsyncReplicas: number('min.insync.replicas'),
    flush: text('flush') === 'os' ? 'os' : 'sync',
    indexIntervalBytes: number('index.interval.bytes'),
    timestampType: text('message.timestamp.type') === 'LogAppendTime' ? 'LogAppendTime' : 'CreateTime',
    timestampBeforeMaxMs: number('message.timestamp.before.max.ms'),
    timestampAfterMaxMs: number('message.timestamp.after.max.ms'),
    uncleanLeaderElection: text('unclean.leader.election.enable') === 'true',
    isCompacted,
    deleteRetentionMs: number('delete.retention.ms'),
    minCleanableDirtyRatio: number('min.cleanable.dirty.ratio'),
    minCompactionLagMs: number('min.compaction.lag.ms'),
    maxCompactionLagMs,
    ...((key ?? value) && { schemaValidation: { key, value } }),
  };
}
