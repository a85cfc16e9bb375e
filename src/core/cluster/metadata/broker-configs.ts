/** Dynamic broker configs, which use Kafka's names and can be changed at run time. */

import { canonicalValue } from './config-text.ts';
import { GROUP_DEFAULTS, type GroupConfigDefinition, groupConfigProblem } from './group-config.ts';
import type { MetadataImage } from './image.ts';
import { NO_EFFECT_CONFIGS } from './no-effect-configs.ts';
import { ALL_BROKERS } from './sections/broker-configs.ts';
import { TOPIC_DEFAULTS, topicConfigProblem } from './topic-config.ts';
import { LONG_MAX, type TopicConfigDefinition } from './topic-config-definition.ts';

export { ALL_BROKERS } from './sections/broker-configs.ts';

/** The rate in bytes per second at which a broker copies partitions that are being reassigned to it. */
export const COPY_RATE = 'follower.replication.throttled.rate';
/** The rate in bytes per second at which a broker uploads to tiered storage (KIP-956). */
export const UPLOAD_RATE = 'remote.log.manager.copy.max.bytes.per.second';
/** The broker config that lets a cluster change its tiered storage after it has moved to new addresses. */
export const STORE_OWNER = 'remote.log.storage.owner';
/** The time at which an operator confirmed that no copy of the cluster uses its tiered storage. */
export const STORE_CONFIRMED = 'remote.log.storage.owner.confirmed.ms';
export const DEFAULT_FACTOR = 'default.replication.factor';
export const REPLACEMENT_DELAY = 'dead.broker.replacement.ms';
export const CLEANER_BACKOFF = 'log.cleaner.backoff.ms';
export const CLEANER_RATE = 'log.cleaner.io.max.bytes.per.second';
/** The broker config that keeps new replicas off a broker when it is set to `*` (KIP-1066). */
export const CORDONED = 'cordoned.log.dirs';

interface BrokerConfigDefinition {
  readonly type: TopicConfigDefinition['type'];
  /** Restricts the config to per-broker (`one`) or cluster-wide (`all`) use. */
  readonly only?: 'one' | 'all';
  readonly default: string;
  readonly doc: string;
  /** A description of the valid values. */
  readonly expects: string;
  /** Validates the canonical form of a value. */
  isValid(value: string): boolean;
}

/** Defines a rate in bytes per second that is unlimited by default. */
const rate = (doc: string): BrokerConfigDefinition => ({
  type: 'long',
  default: String(LONG_MAX),
  doc,
  expects: 'a number of bytes per second, 1 or more',
  isValid: (value) => /^\d{1,19}$/.test(value) && BigInt(value) > 0n && BigInt(value) <= LONG_MAX,
});

/**
 * Defines a dynamic broker config for a connection limit. Its default is empty here, because the value in the
 * broker's config file applies until the config is set.
 */
const limit = (doc: string): BrokerConfigDefinition => ({
  type: 'int',
  default: '',
  doc,
  expects: 'a whole number from 1 to 1000000',
  isValid: (value) => /^\d{1,7}$/.test(value) && Number(value) >= 1 && Number(value) <= 1_000_000,
});

const wholeNumber = (
  type: 'int' | 'long',
  min: number,
  fallback: string,
  doc: string,
): BrokerConfigDefinition => {
  const max = type === 'int' ? 2n ** 31n - 1n : LONG_MAX;
  return {
    type,
    default: fallback,
    doc,
    expects: `a whole number from ${min} to ${max}`,
    isValid: (value) => /^\d{1,19}$/.test(value) && BigInt(value) >= min && BigInt(value) <= max,
  };
};

const decimal = (min: number, max: number, fallback: string, doc: string): BrokerConfigDefinition => ({
  type: 'double',
  default: fallback,
  doc,
  expects: max === Number.MAX_VALUE ? `a number, ${min} or more` : `a number from ${min} to ${max}`,
  isValid: (value) =>
    /^\d{1,20}(\.\d{0,20})?(e[+-]?\d{1,3})?$/i.test(value) && Number(value) >= min && Number(value) <= max,
});

/**
 * The descriptions of Kafka's thread pool and buffer size configs. These configs have no effect, but are
 * accepted so that scripts that tune a Kafka broker keep working.
 */
const NO_POOL = 'Has no effect: a node has no such thread pool.';
const NO_BUFFER = 'Has no effect: the cleaner sizes its buffers itself.';

/**
 * Defines a dynamic broker config that sets the default of a topic config, as `log.retention.ms` does for
 * `retention.ms`. It can be set only cluster-wide, because all replicas of a partition must use the same
 * value.
 */
const topicDefault = ({ name, type, default: fallback }: TopicConfigDefinition): BrokerConfigDefinition => ({
  type,
  default: fallback,
  only: 'all',
  expects: `a valid value of the topic config ${name}`,
  doc: `The default \`${name}\` for topics that do not override it.${name in NO_EFFECT_CONFIGS ? ' Has no effect.' : ''}`,
  isValid: (value) => topicConfigProblem(name, value) === undefined,
});

/** Defines a dynamic broker config that sets the default of a group config. */
function groupDefault(definition: GroupConfigDefinition): BrokerConfigDefinition {
  const { name, type, default: fallback } = definition;
  return {
    type,
    default: fallback,
    only: 'all',
    expects:
      'min' in definition ? `a whole number from ${definition.min} to ${definition.max}` : `a valid ${name}`,
    doc: `The default \`${name}\` for groups that do not override it.${name.startsWith('share.') ? ' Queues ignore it.' : ''}`,
    isValid: (value) => groupConfigProblem(name, value) === undefined,
  };
}

/** Maps Kafka's connection limit configs to the corresponding keys of the node's config file. */
export const CONNECTION_LIMITS = {
  'max.connections': 'connectionsMax',
  'max.connections.per.ip': 'connectionsPerAddressMax',
  'max.connection.creation.rate': 'connectionRateMax',
} as const;

export const BROKER_CONFIGS: ReadonlyMap<string, BrokerConfigDefinition> = new Map([
  [
    COPY_RATE,
    rate(
      'The maximum bytes per second at which the broker copies partitions that are being reassigned to it. In-sync replicas are never throttled.',
    ),
  ],
  [
    'leader.replication.throttled.rate',
    rate('Has no effect: reassignments are throttled on the destination broker.'),
  ],
  [
    DEFAULT_FACTOR,
    {
      type: 'int',
      default: '',
      only: 'all',
      expects: 'a whole number from 1 to 100',
      doc: 'The default replication factor of new topics. Overrides `topicDefaults.replicationFactor`. `odradek cluster scale` sets it.',
      isValid: (value) => /^([1-9]\d?|100)$/.test(value),
    },
  ],
  [
    REPLACEMENT_DELAY,
    {
      ...wholeNumber(
        'long',
        0,
        '0',
        'The time for which a broker must be down before the controller copies its replicas to other brokers. With 0, it never does.',
      ),
      only: 'all',
    },
  ],
  [UPLOAD_RATE, rate('The maximum bytes per second that the broker uploads to tiered storage.')],
  [
    STORE_OWNER,
    {
      type: 'string',
      default: '',
      only: 'all',
      expects: 'the HOST:PORT of a voter',
      doc: 'A cluster whose voters all have new addresses may be a copy, so it only reads from tiered storage. Set this to one of the addresses in `voters` to confirm that the original no longer uses the store.',
      isValid: (value) => /^\S{1,255}:\d{1,5}$/.test(value),
    },
  ],
  [
    STORE_CONFIRMED,
    {
      ...wholeNumber(
        'long',
        0,
        '0',
        'Set this to the current time, in milliseconds since the epoch, to confirm that no copy or original of this cluster needs its tiered storage any more. The deletion of objects then resumes. Copies that start later suspend it again.',
      ),
      only: 'all',
    },
  ],
  ['replica.alter.log.dirs.io.max.bytes.per.second', rate('Has no effect: a broker has one log directory.')],
  [
    CORDONED,
    {
      type: 'list',
      default: '',
      only: 'one',
      expects: '* or empty (a broker has one log directory)',
      doc: 'Set to * to keep new replicas off the broker. Its existing replicas stay.',
      isValid: (value) => value === '*' || value === '',
    },
  ],
  [
    'max.connections',
    limit('The maximum number of open connections per listener. Further connections are refused.'),
  ],
  [
    'max.connections.per.ip',
    limit('The maximum number of open connections from one IP address. Further connections are refused.'),
  ],
  [
    'max.connection.creation.rate',
    limit('The maximum number of new connections per second. Further connections are refused.'),
  ],
  [
    CLEANER_BACKOFF,
    wholeNumber(
      'long',
      0,
      '15000',
      'The interval between checks for logs to compact. Overrides `limits.compactionCheckMs`. Values below 100 are treated as 100.',
    ),
  ],
  [
    CLEANER_RATE,
    decimal(
      1,
      Number.MAX_VALUE,
      '33554432',
      'The maximum bytes per second that compaction reads and writes. Compaction uses less while it keeps up with producers. Values below 1 MiB are treated as 1 MiB.',
    ),
  ],
  ['log.cleaner.threads', wholeNumber('int', 1, '1', NO_POOL)],
  ['log.cleaner.dedupe.buffer.size', wholeNumber('long', 1, '134217728', NO_BUFFER)],
  ['log.cleaner.io.buffer.size', wholeNumber('int', 0, '524288', NO_BUFFER)],
  ['log.cleaner.io.buffer.load.factor', decimal(0, 1, '0.9', NO_BUFFER)],
  ['background.threads', wholeNumber('int', 1, '10', NO_POOL)],
  ['num.io.threads', wholeNumber('int', 1, '8', NO_POOL)],
  ['num.network.threads', wholeNumber('int', 1, '3', NO_POOL)],
  ['num.recovery.threads.per.data.dir', wholeNumber('int', 1, '2', NO_POOL)],
  ['num.replica.fetchers', wholeNumber('int', 1, '1', NO_POOL)],
  ...Array.from(GROUP_DEFAULTS, ([name, definition]) => [name, groupDefault(definition)] as const),
  ...Array.from(TOPIC_DEFAULTS, ([name, definition]) => [name, topicDefault(definition)] as const),
]);

/** Returns the form in which a value of a dynamic broker config is stored. */
export const canonicalBrokerConfig = (name: string, value: string): string =>
  canonicalValue(BROKER_CONFIGS.get(name)?.type ?? 'string', value);

/**
 * Returns an error message if the config cannot be set to `value` for `brokerId`, which may be `ALL_BROKERS`.
 * A null value resets the config.
 */
export function brokerConfigProblem(
  brokerId: number,
  name: string,
  value: string | null,
): string | undefined {
  const definition = BROKER_CONFIGS.get(name);
  if (definition === undefined)
    return `the broker config ${name} cannot be altered: it is not a dynamic config`;
  if (value === null) return undefined;
  if (definition.only === (brokerId === ALL_BROKERS ? 'one' : 'all'))
    return `the broker config ${name} can only be set ${definition.only === 'one' ? 'per broker' : 'cluster-wide'}`;
  if (definition.isValid(canonicalBrokerConfig(name, value))) return undefined;
  return `the broker config ${name} must be ${definition.expects}, not ${value}`;
}

/** Returns a broker's value for a dynamic config, falling back to the cluster-wide value. */
export function brokerConfigIn(
  { brokerConfigs }: Pick<MetadataImage, 'brokerConfigs'>,
  brokerId: number,
  name: string,
): string | undefined {
  return brokerConfigs.get(brokerId)?.get(name) ?? brokerConfigs.get(ALL_BROKERS)?.get(name);
}

/** True if the broker accepts no new replicas, for example because it is being drained. */
export function isCordoned(
  { brokerConfigs }: Pick<MetadataImage, 'brokerConfigs'>,
  brokerId: number,
): boolean {
  return brokerConfigs.get(brokerId)?.get(CORDONED) === '*';
}
