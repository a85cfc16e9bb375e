/** The configs of brokers that an administrator sets while they run, under Kafka's keys. */

import type { MetadataImage } from './image.ts';
import { ALL_BROKERS } from './sections/broker-configs.ts';
import { TOPIC_DEFAULTS, topicConfigProblem } from './topic-config.ts';
import { LONG_MAX, type TopicConfigDefinition } from './topic-config-definition.ts';

export { ALL_BROKERS } from './sections/broker-configs.ts';

/** The bytes a second at which a broker copies the partitions that a reassignment brings it. */
export const COPY_RATE = 'follower.replication.throttled.rate';
export const CLEANER_BACKOFF = 'log.cleaner.backoff.ms';
export const CLEANER_RATE = 'log.cleaner.io.max.bytes.per.second';
/** `*` on a broker that gets no new replicas (KIP-1066). */
const CORDONED = 'cordoned.log.dirs';

interface BrokerConfigDefinition {
  readonly type: TopicConfigDefinition['type'];
  /** Set if it is set for one broker alone, or for all of them alone. */
  readonly only?: 'one' | 'all';
  readonly default: string;
  readonly doc: string;
  /** The values that it takes. */
  readonly expects: string;
  isValid(value: string): boolean;
}

/** A number of bytes a second; without one there is no limit. */
const rate = (doc: string): BrokerConfigDefinition => ({
  type: 'long',
  default: String(LONG_MAX),
  doc,
  expects: 'bytes a second, 1 or more',
  isValid: (value) => /^\d{1,19}$/.test(value) && BigInt(value) > 0n && BigInt(value) <= LONG_MAX,
});

/** A limit whose default is in the broker's own file. */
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

/** Kafka's sizes of thread pools and buffers are accepted, so that scripts that tune a Kafka broker keep working. */
const NO_POOL = 'Has no effect: a node has no such thread pool.';
const NO_BUFFER = 'Has no effect: the cleaner sizes its buffers itself.';

/** The default of a topic config. All replicas of a partition have the same, so it cannot be one broker's own. */
const topicDefault = ({ name, type, default: fallback }: TopicConfigDefinition): BrokerConfigDefinition => ({
  type,
  default: fallback,
  only: 'all',
  expects: `what the topic config ${name} takes`,
  doc: `The \`${name}\` of all topics that do not set it themselves.`,
  isValid: (value) => topicConfigProblem(name, value) === undefined,
});

/** The limits of a broker's connections, under the names of its own config. */
export const CONNECTION_LIMITS = {
  'max.connections': 'connectionsMax',
  'max.connections.per.ip': 'connectionsPerAddressMax',
  'max.connection.creation.rate': 'connectionRateMax',
} as const;

export const BROKER_CONFIGS: ReadonlyMap<string, BrokerConfigDefinition> = new Map([
  [
    COPY_RATE,
    rate(
      'Bytes a second at which the broker copies partitions that are moving to it. Replicas in sync are never throttled.',
    ),
  ],
  [
    'leader.replication.throttled.rate',
    rate('Has no effect: what moves is throttled by the broker that it moves to.'),
  ],
  ['replica.alter.log.dirs.io.max.bytes.per.second', rate('Has no effect: a broker has one log directory.')],
  [
    CORDONED,
    {
      type: 'list',
      default: '',
      only: 'one',
      expects: '* or nothing, as a broker has one log directory',
      doc: 'With *, the broker gets no new replicas; it keeps those that it has.',
      isValid: (value) => value === '*' || value === '',
    },
  ],
  ['max.connections', limit('Open connections of each listener; further ones are refused.')],
  ['max.connections.per.ip', limit('Open connections from one IP address; further ones are refused.')],
  ['max.connection.creation.rate', limit('New connections a second; further ones are refused.')],
  [
    CLEANER_BACKOFF,
    wholeNumber(
      'long',
      0,
      '15000',
      'The pause between two searches for logs to compact; overrides `limits.compactionCheckMs`. Values below 100 count as 100.',
    ),
  ],
  [
    CLEANER_RATE,
    decimal(
      1,
      Number.MAX_VALUE,
      '33554432',
      'The most bytes per second that compaction reads and writes. It uses less while it keeps up with the producers. Values below 1 MiB count as 1 MiB.',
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
  ...Array.from(TOPIC_DEFAULTS, ([name, definition]) => [name, topicDefault(definition)] as const),
]);

/**
 * Returns the problem with setting a config of a broker, or of `ALL_BROKERS`, to `value` (null: its default), if there is
 * one.
 */
export function brokerConfigProblem(
  brokerId: number,
  name: string,
  value: string | null,
): string | undefined {
  const definition = BROKER_CONFIGS.get(name);
  if (definition === undefined)
    return `the broker config ${name} cannot be altered: brokers read theirs at start`;
  if (value === null) return undefined;
  if (definition.only === (brokerId === ALL_BROKERS ? 'one' : 'all'))
    return `the broker config ${name} is set for ${definition.only === 'one' ? 'single brokers' : 'all brokers together'}`;
  if (definition.isValid(value)) return undefined;
  return `the broker config ${name} takes ${definition.expects}, not ${value}`;
}

/** Returns the value of a config that was set for a broker, or else for all of them. */
export function brokerConfigIn(
  { brokerConfigs }: Pick<MetadataImage, 'brokerConfigs'>,
  brokerId: number,
  name: string,
): string | undefined {
  return brokerConfigs.get(brokerId)?.get(name) ?? brokerConfigs.get(ALL_BROKERS)?.get(name);
}

/** True for a broker that gets no new replicas, since it is or was drained. */
export function isCordoned(
  { brokerConfigs }: Pick<MetadataImage, 'brokerConfigs'>,
  brokerId: number,
): boolean {
  return brokerConfigs.get(brokerId)?.get(CORDONED) === '*';
}
