/**
 * The definitions of group configs (config resource type 32). Those that Kafka has keep Kafka's names and,
 * unless their description says otherwise, its defaults. The bounds are wider than Kafka's default bounds.
 */

import { didYouMean } from '../../platform/text/nearest.ts';
import { topicNameProblem } from '../../protocol/topics/topic-name.ts';
import { canonicalValue } from './config-text.ts';
import { valueProblem } from './topic-config.ts';
import { BOOLEANS, INT_MAX, LONG_MAX, type TopicConfigRow } from './topic-config-definition.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** The lowest value of `share.partition.max.record.locks`. */
export const RECORD_LOCKS_MIN = 100;

/** The config that makes brokers write to a topic on behalf of a group. */
export const DEAD_LETTER_TOPIC_CONFIG = 'errors.deadletterqueue.topic.name';

/** The configs that nodes below the feature level `jobLeases` would ignore. */
export const QUEUE_CONTROL_CONFIGS: readonly string[] = ['share.paused', 'share.concurrency.limit'];

/** True if nodes below the feature level `keyFairness` would ignore this config. */
export const isFairnessConfig = (name: string): boolean =>
  name === 'share.fairness' || name.startsWith('share.key.');

const TIMING_CONFIGS: readonly string[] = [
  'consumer.assignment.interval.ms',
  'streams.assignment.interval.ms',
  'streams.task.offset.interval.ms',
  'streams.session.timeout.ms',
  'streams.heartbeat.interval.ms',
  'streams.initial.rebalance.delay.ms',
];

/** True if nodes below the feature level `clusterDefaults` would ignore this config, or fail to send its value. */
export const needsClusterDefaults = (name: string, value: string | null): boolean =>
  TIMING_CONFIGS.includes(name) || (name === 'streams.acceptable.recovery.lag' && Number(value) > INT_MAX);

/** The group configs that apply to a streams group while it does not set their `streams.*` counterparts. */
export const STREAMS_FALLBACKS: ReadonlyMap<string, string> = new Map([
  ['streams.session.timeout.ms', 'consumer.session.timeout.ms'],
  ['streams.heartbeat.interval.ms', 'consumer.heartbeat.interval.ms'],
]);

/** A config whose value is text with its own syntax. */
interface TextRow {
  readonly type: 'string';
  readonly default: string;
  readonly doc: string;
  /** Describes the valid values in error messages and docs. */
  readonly form: string;
  accepts(value: string): boolean;
}

/** The configs that were set on a group, by name. */
export interface Overrides {
  get(name: string): string | undefined;
}

const TABLE = {
  'share.auto.offset.reset': {
    type: 'string',
    default: 'latest',
    form: '`latest`, `earliest`, or `by_duration:` and an ISO 8601 duration such as `PT12H`',
    accepts: (value) => parseOffsetReset(value) !== undefined,
    doc: 'Where the group starts in a topic that it has not read before. Partitions that are added later are read from their beginning.',
  },
  'share.isolation.level': {
    type: 'enum',
    default: 'read_uncommitted',
    values: ['read_uncommitted', 'read_committed'],
    doc: 'With `read_committed`, the records of a transaction are delivered only after it commits.',
  },
  'share.record.lock.duration.ms': {
    type: 'int',
    default: '30000',
    min: 1_000,
    max: HOUR_MS,
    doc: 'How long a member may hold a record without acknowledging it or renewing its lock.',
  },
  'share.renew.acknowledge.enable': {
    type: 'boolean',
    default: 'true',
    values: BOOLEANS,
    doc: 'Whether members may renew their locks (KIP-1222).',
  },
  'share.delivery.count.limit': {
    type: 'int',
    default: '5',
    min: 1,
    max: 10_000,
    doc: 'The number of delivery attempts after which a record is archived or becomes a dead letter.',
  },
  'share.partition.max.record.locks': {
    type: 'int',
    default: '2000',
    min: RECORD_LOCKS_MIN,
    max: 10_000,
    doc: 'The maximum number of delivered but unfinished records per partition, regardless of the distance between them.',
  },
  'share.session.timeout.ms': {
    type: 'int',
    default: '45000',
    min: 1_000,
    max: HOUR_MS,
    doc: 'A member is removed after this long without a heartbeat, or sooner if its connection closes.',
  },
  'share.heartbeat.interval.ms': {
    type: 'int',
    default: '5000',
    min: 100,
    max: HOUR_MS,
    doc: 'The longest interval between the heartbeats of a member. It must be below the session timeout.',
  },
  'share.assignment.interval.ms': {
    type: 'int',
    default: '1000',
    min: 0,
    max: INT_MAX,
    doc: 'Has no effect, because every member is assigned all partitions at once.',
  },
  'share.retry.backoff.type': {
    type: 'enum',
    default: 'exponential',
    values: ['exponential', 'fixed'],
    doc: 'Whether the backoff doubles with each failed attempt. Odradek only.',
  },
  'share.retry.backoff.ms': {
    type: 'long',
    default: '1000',
    min: 0,
    max: 365 * DAY_MS,
    doc: 'The delay after the first failed attempt. With 0, records are redelivered at once, as in Kafka. Odradek only.',
  },
  'share.retry.backoff.max.ms': {
    type: 'long',
    default: String(HOUR_MS),
    min: 0,
    max: 365 * DAY_MS,
    doc: 'The delay at which an exponential backoff stops growing. It never shortens `share.retry.backoff.ms`. Odradek only.',
  },
  'share.retry.backoff.jitter': {
    type: 'double',
    default: '0.2',
    min: 0,
    max: 1,
    doc: 'The fraction by which each backoff varies at random. Odradek only.',
  },
  'share.order.by': {
    type: 'enum',
    default: 'none',
    values: ['none', 'key'],
    doc: 'With `key`, a record is delivered only after all earlier records with its key in the partition are finished. Odradek only.',
  },
  'share.rate.limit.records': {
    type: 'int',
    default: '0',
    min: 0,
    max: INT_MAX,
    doc: 'The maximum number of deliveries per interval to all members together, or 0 for no limit. Odradek only.',
  },
  'share.rate.limit.interval.ms': {
    type: 'int',
    default: '1000',
    min: 100,
    max: 7 * DAY_MS,
    doc: 'The interval of `share.rate.limit.records`. Odradek only.',
  },
  'share.concurrency.limit': {
    type: 'int',
    default: '0',
    min: 0,
    max: INT_MAX,
    doc: 'The maximum number of records that all members together hold at a time, or 0 for no limit. Odradek only.',
  },
  'share.fairness': {
    type: 'enum',
    default: 'none',
    values: ['none', 'key'],
    doc: 'With `key`, the keys of a partition take turns, so the backlog of one does not delay the others. A limit per key implies `key`. Odradek only.',
  },
  'share.key.concurrency.limit': {
    type: 'int',
    default: '0',
    min: 0,
    max: INT_MAX,
    doc: 'The maximum number of records with one key that all members together hold at a time, or 0 for no limit. Odradek only.',
  },
  'share.key.rate.limit.records': {
    type: 'int',
    default: '0',
    min: 0,
    max: INT_MAX,
    doc: 'The maximum number of deliveries per key and interval, or 0 for no limit. Odradek only.',
  },
  'share.key.rate.limit.interval.ms': {
    type: 'int',
    default: '1000',
    min: 100,
    max: 7 * DAY_MS,
    doc: 'The interval of `share.key.rate.limit.records`. Odradek only.',
  },
  'share.paused': {
    type: 'boolean',
    default: 'false',
    values: BOOLEANS,
    doc: 'While `true`, no records are delivered. Members can finish those that they hold. Odradek only.',
  },
  [DEAD_LETTER_TOPIC_CONFIG]: {
    type: 'string',
    default: '',
    form: 'empty, or a topic name that starts with `dlq.`',
    accepts: (value) => value === '' || (value.startsWith('dlq.') && topicNameProblem(value) === undefined),
    doc: 'The topic that receives rejected records and those without attempts left (KIP-1191). Setting it requires permission to write to that topic.',
  },
  'errors.deadletterqueue.copy.record.enable': {
    type: 'boolean',
    default: 'true',
    values: BOOLEANS,
    doc: "Whether a dead letter keeps the original record's key, value and headers. Kafka's default is `false`.",
  },
  'consumer.session.timeout.ms': {
    type: 'int',
    default: '45000',
    min: 1_000,
    max: HOUR_MS,
    doc: 'The session timeout of Kafka clients with `group.protocol=consumer`.',
  },
  'consumer.heartbeat.interval.ms': {
    type: 'int',
    default: '3000',
    min: 100,
    max: HOUR_MS,
    doc: "The heartbeat interval of Kafka clients with `group.protocol=consumer`. Kafka's default is 5000.",
  },
  'consumer.assignment.interval.ms': {
    type: 'int',
    default: '1000',
    min: 0,
    max: INT_MAX,
    doc: 'Has no effect, because the partitions are assigned again as soon as the group changes.',
  },
  'streams.session.timeout.ms': {
    type: 'int',
    default: '45000',
    min: 1_000,
    max: HOUR_MS,
    doc: 'The session timeout of Kafka Streams with `group.protocol=streams`. If the group sets only `consumer.session.timeout.ms`, that applies.',
  },
  'streams.heartbeat.interval.ms': {
    type: 'int',
    default: '3000',
    min: 100,
    max: HOUR_MS,
    doc: "The heartbeat interval of Kafka Streams with `group.protocol=streams`. If the group sets only `consumer.heartbeat.interval.ms`, that applies. Kafka's default is 5000.",
  },
  'streams.initial.rebalance.delay.ms': {
    type: 'int',
    default: '0',
    min: 0,
    max: INT_MAX,
    doc: "How long the first member of an empty streams group waits for others before tasks are assigned. Kafka's default is 3000.",
  },
  'streams.assignment.interval.ms': {
    type: 'int',
    default: '1000',
    min: 0,
    max: INT_MAX,
    doc: 'Has no effect, because the tasks are assigned again as soon as the group changes.',
  },
  'streams.task.offset.interval.ms': {
    type: 'int',
    default: '1000',
    min: 100,
    max: INT_MAX,
    doc: "How often members report the changelog offsets of their tasks. Reports cost no write to the metadata log. Kafka's default is 60000.",
  },
  'streams.num.standby.replicas': {
    type: 'int',
    default: '0',
    min: 0,
    max: 8,
    doc: 'The number of standby copies of each stateful task. If set, it overrides the `standbyReplicas` option of `odradek/streams`.',
  },
  'streams.num.warmup.replicas': {
    type: 'int',
    default: '2',
    min: 0,
    max: 1_000,
    doc: 'The maximum number of tasks that warm up on another member at a time. With 0, tasks move without a warm-up.',
  },
  'streams.acceptable.recovery.lag': {
    type: 'long',
    default: '10000',
    min: 0,
    max: LONG_MAX,
    doc: 'The number of changelog offsets that a member may lack when a running task moves to it.',
  },
} as const satisfies Record<string, TopicConfigRow | TextRow>;

/** The configs for which Kafka has a broker config, named `group.` and the config's name, that sets the default. */
const WITH_BROKER_CONFIG: ReadonlySet<string> = new Set<keyof typeof TABLE>([
  'share.record.lock.duration.ms',
  'share.delivery.count.limit',
  'share.partition.max.record.locks',
  'share.session.timeout.ms',
  'share.heartbeat.interval.ms',
  'share.assignment.interval.ms',
  'consumer.session.timeout.ms',
  'consumer.heartbeat.interval.ms',
  'streams.session.timeout.ms',
  'streams.heartbeat.interval.ms',
  'streams.initial.rebalance.delay.ms',
  'consumer.assignment.interval.ms',
  'streams.assignment.interval.ms',
  'streams.num.standby.replicas',
  'streams.num.warmup.replicas',
  'streams.acceptable.recovery.lag',
]);

/** The definition of a group config: its name, default, description, type and valid values. */
export type GroupConfigDefinition = (TopicConfigRow | TextRow) & {
  readonly name: string;
  /** The dynamic broker config that sets the cluster-wide default. */
  readonly brokerConfig?: string;
};

/** All group config definitions by name. */
export const GROUP_CONFIGS: ReadonlyMap<string, GroupConfigDefinition> = new Map(
  Object.entries<TopicConfigRow | TextRow>(TABLE).map(([name, row]) => [
    name,
    { name, ...row, ...(WITH_BROKER_CONFIG.has(name) && { brokerConfig: `group.${name}` }) },
  ]),
);

/** The group configs that have a cluster-wide default, keyed by the name of the broker config. */
export const GROUP_DEFAULTS: ReadonlyMap<string, GroupConfigDefinition> = new Map(
  [...GROUP_CONFIGS.values()].flatMap((each) => (each.brokerConfig ? [[each.brokerConfig, each]] : [])),
);

/** Returns the form in which a value of a group config is stored. */
export const canonicalGroupConfig = (name: string, value: string): string =>
  canonicalValue(GROUP_CONFIGS.get(name)?.type ?? 'string', value);

/** Returns an error message if the group config `name` cannot be set to `value`. */
export function groupConfigProblem(name: string, value: string | null): string | undefined {
  const definition = GROUP_CONFIGS.get(name);
  if (!definition)
    return `unknown group config ${JSON.stringify(name)}${didYouMean(name, GROUP_CONFIGS.keys())}`;
  if (value === null) return `the group config ${name} needs a value`;
  const problem = 'accepts' in definition ? textProblem(definition, value) : valueProblem(definition, value);
  return problem && `the group config ${name} must be ${problem}`;
}

function textProblem({ accepts, form }: TextRow, value: string): string | undefined {
  return accepts(canonicalValue('string', value))
    ? undefined
    : `${form.replaceAll('`', '')}, not ${JSON.stringify(value)}`;
}

/**
 * Returns an error message if one of the `changed` configs contradicts another config. `prefix` precedes each name,
 * for the broker configs that set the defaults.
 */
export function groupConfigsConflict(
  configs: Overrides,
  changed: readonly string[],
  prefix: '' | 'group.' = '',
): string | undefined {
  const number = (name: keyof typeof TABLE) => Number(configs.get(prefix + name) ?? TABLE[name].default);
  for (const kind of ['share', 'consumer', 'streams'] as const) {
    const [interval, timeout] = [`${kind}.heartbeat.interval.ms`, `${kind}.session.timeout.ms`] as const;
    const isChanged = changed.includes(prefix + interval) || changed.includes(prefix + timeout);
    if (isChanged && number(interval) >= number(timeout))
      return `${prefix}${interval} (${number(interval)}) must be below ${prefix}${timeout} (${number(timeout)})`;
  }
  return undefined;
}

/**
 * Returns a heartbeat interval that keeps a session alive. A changed cluster-wide default can contradict a config
 * that a group set earlier.
 */
export function intervalWithin(sessionTimeoutMs: number, intervalMs: number): number {
  return intervalMs < sessionTimeoutMs ? intervalMs : Math.floor(sessionTimeoutMs / 3);
}

/**
 * Parses the effective configs of a streams group. The standby replicas that its members request take precedence
 * over the cluster-wide default, but not over the group's `own` config.
 */
export function parseStreamsConfig(
  settings: Overrides,
  own?: Overrides,
  requestedStandbys = 0,
): Readonly<
  Record<'standbyReplicas' | 'warmupReplicas' | 'acceptableRecoveryLag' | 'taskOffsetIntervalMs', number>
> {
  const number = (name: keyof typeof TABLE) => Number(settings.get(name) ?? TABLE[name].default);
  const standbys = 'streams.num.standby.replicas';
  const isRequested = requestedStandbys > 0 && own?.get(standbys) === undefined;
  return {
    standbyReplicas: isRequested ? Math.min(requestedStandbys, TABLE[standbys].max) : number(standbys),
    warmupReplicas: number('streams.num.warmup.replicas'),
    acceptableRecoveryLag: Math.min(number('streams.acceptable.recovery.lag'), Number.MAX_SAFE_INTEGER),
    taskOffsetIntervalMs: number('streams.task.offset.interval.ms'),
  };
}

/** The limits of each key in a group whose keys take turns. */
export interface Fairness {
  /** 0 if there is no limit. */
  readonly concurrencyLimit: number;
  readonly rateLimit: ShareGroupConfig['rateLimit'];
}

/** The effective configs of a share group as parsed values. The definitions above describe each of them. */
export interface ShareGroupConfig {
  readonly offsetReset: 'earliest' | 'latest' | { readonly durationMs: number };
  readonly isReadCommitted: boolean;
  readonly lockDurationMs: number;
  readonly isRenewEnabled: boolean;
  readonly deliveryCountLimit: number;
  readonly recordLocksMax: number;
  readonly sessionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly backoff: {
    readonly type: 'exponential' | 'fixed';
    readonly delayMs: number;
    /** Never less than `delayMs`. */
    readonly maxDelayMs: number;
    readonly jitter: number;
  };
  readonly orderBy: 'none' | 'key';
  readonly fairness: Fairness | undefined;
  readonly rateLimit: { readonly records: number; readonly intervalMs: number } | undefined;
  /** 0 if there is no limit. */
  readonly concurrencyLimit: number;
  readonly isPaused: boolean;
  readonly deadLetters: { readonly topic: string; readonly copiesRecord: boolean } | undefined;
}

/** Parses the effective configs of a share group from its validated overrides. */
export function parseShareConfig(overrides: Overrides): ShareGroupConfig {
  const text = (name: keyof typeof TABLE) => overrides.get(name) ?? TABLE[name].default;
  const number = (name: keyof typeof TABLE) => Number(text(name));
  const delayMs = number('share.retry.backoff.ms');
  const records = number('share.rate.limit.records');
  const keyRecords = number('share.key.rate.limit.records');
  const fairness: Fairness = {
    concurrencyLimit: number('share.key.concurrency.limit'),
    rateLimit:
      keyRecords > 0
        ? { records: keyRecords, intervalMs: number('share.key.rate.limit.interval.ms') }
        : undefined,
  };
  const isFair = text('share.fairness') === 'key' || fairness.concurrencyLimit + keyRecords > 0;
  const topic = text(DEAD_LETTER_TOPIC_CONFIG);
  const copiesRecord = text('errors.deadletterqueue.copy.record.enable') === 'true';
  return {
    offsetReset: parseOffsetReset(text('share.auto.offset.reset')) ?? 'latest',
    isReadCommitted: text('share.isolation.level') === 'read_committed',
    lockDurationMs: number('share.record.lock.duration.ms'),
    isRenewEnabled: text('share.renew.acknowledge.enable') === 'true',
    deliveryCountLimit: number('share.delivery.count.limit'),
    recordLocksMax: number('share.partition.max.record.locks'),
    sessionTimeoutMs: number('share.session.timeout.ms'),
    heartbeatIntervalMs: intervalWithin(
      number('share.session.timeout.ms'),
      number('share.heartbeat.interval.ms'),
    ),
    backoff: {
      type: text('share.retry.backoff.type') === 'fixed' ? 'fixed' : 'exponential',
      delayMs,
      maxDelayMs: Math.max(delayMs, number('share.retry.backoff.max.ms')),
      jitter: number('share.retry.backoff.jitter'),
    },
    orderBy: text('share.order.by') === 'key' ? 'key' : 'none',
    fairness: isFair ? fairness : undefined,
    rateLimit: records > 0 ? { records, intervalMs: number('share.rate.limit.interval.ms') } : undefined,
    concurrencyLimit: number('share.concurrency.limit'),
    isPaused: text('share.paused') === 'true',
    deadLetters: topic === '' ? undefined : { topic, copiesRecord },
  };
}

/** The unsigned durations that Java's `Duration.parse` accepts: days, hours, minutes and seconds (KIP-1106). */
const BY_DURATION =
  /^by_duration:P(?=.)(?:(\d{1,7})D)?(?:T(?=.)(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,12}(?:\.\d{0,9})?)S)?)?$/i;

function parseOffsetReset(value: string): ShareGroupConfig['offsetReset'] | undefined {
  if (value === 'earliest' || value === 'latest') return value;
  const match = BY_DURATION.exec(value);
  if (!match) return undefined;
  const parts = [DAY_MS, HOUR_MS, 60_000, 1_000].map((unitMs, i) => unitMs * Number(match[i + 1] ?? 0));
  return { durationMs: Math.round(parts.reduce((sum, part) => sum + part)) };
}
