import { brokerConfigIn, CONNECTION_LIMITS } from '../../cluster/metadata/broker-configs.ts';
import { connectionRateOf } from '../../cluster/metadata/client-quotas.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { minIsrForReplicas, TOPIC_CONFIGS } from '../../cluster/metadata/topic-config.ts';
import { packageVersion } from '../../platform/process/package.ts';
import { BROKER_VERSION, OPEN_LISTENERS } from '../../protocol/messages/describe-configs.ts';
import type { ConnectionLimits } from '../../transport/limits/connection-limiter.ts';
import { BROKER_DEFAULTS, type BrokerConfig, type ShownConfig } from '../apis/context.ts';
import { METADATA_VERSION } from '../apis/features.ts';
import type { AgreedSettings } from '../membership/agreed-settings.ts';
import { erasureOf } from '../partitions/erasure.ts';
import type { NodeConfig } from './config.ts';
import { type ConfigKey, configKey } from './config-keys.ts';
import { listenerConfigs } from './listener-config.ts';
import { openListeners } from './security-settings.ts';
import { writtenConfig } from './written-config.ts';

const MIN_ISR_KEY = 'topicDefaults.minInsyncReplicas';

const SHOWN_TYPE: Readonly<Record<ConfigKey['type'], ShownConfig['type']>> = {
  text: 'string',
  integer: 'long',
  flag: 'boolean',
  choice: 'enum',
  list: 'list',
};

/** The config as the broker's handlers use it, and as `DescribeConfigs` shows it. */
export function brokerConfig(
  config: NodeConfig,
  settings: AgreedSettings,
  erasure: BrokerConfig['erasure'],
): BrokerConfig {
  const logDir = `${config.dataDir}/log`;
  let shown: readonly ShownConfig[] | undefined;
  return {
    ...BROKER_DEFAULTS,
    createTopicsOnUse: config.createTopicsOnUse,
    get autoCreateTopics() {
      return settings.isKnown && settings.config.autoCreateTopics;
    },
    get allowTopicDeletion() {
      return settings.config.allowTopicDeletion;
    },
    get endsReplacedSessions() {
      return settings.userRules.endsReplacedSessions;
    },
    get removesGrants() {
      return settings.userRules.removesGrants;
    },
    get differences() {
      return settings.differences;
    },
    kafkaListeners: listenerConfigs(config).filter(({ encoding }) => encoding === 'kafka'),
    logDir,
    erasure,
    // The config list for DescribeConfigs is built on first use, because building it would noticeably slow
    // down startup.
    get shown() {
      shown ??= shownConfig(config, logDir);
      return shown;
    },
  };
}

function shownConfig(config: NodeConfig, logDir: string): ShownConfig[] {
  // Tools expect a min.insync.replicas. If it is unset, show that of a topic with the default replication factor.
  const { replicationFactor, minInsyncReplicas } = config.topicDefaults;
  const topicDefaults = {
    ...config.topicDefaults,
    minInsyncReplicas: minInsyncReplicas ?? minIsrForReplicas(replicationFactor),
  };
  const erasureDeadlineMs = erasureOf(config)?.deadlineMs ?? config.erasureDeadlineMs;
  const shown = writtenConfig({
    ...config,
    topicDefaults,
    ...(erasureDeadlineMs && { erasureDeadlineMs }),
  }).map(([name, value]) => {
    const key = configKey(name);
    return {
      name,
      value,
      type: SHOWN_TYPE[key?.type ?? 'text'],
      isDefault: name === MIN_ISR_KEY ? minInsyncReplicas === undefined : String(key?.default) === value,
      documentation: key?.description ?? null,
    };
  });
  return [
    ...shown,
    shownOpenListeners(config),
    shownVersion(),
    shownTiering(config),
    ...kafkaNamed(shown, logDir),
  ];
}

function shownTiering({ tieredStorage: { url } }: NodeConfig): ShownConfig {
  return {
    name: 'remote.log.storage.system.enable',
    value: String(url !== undefined),
    type: 'boolean',
    isDefault: url === undefined,
    documentation: 'Whether topics can use tiered storage. It is true if tieredStorage.url is set.',
  };
}

function shownVersion(): ShownConfig {
  const documentation = 'The version of Odradek that this node runs.';
  return { name: BROKER_VERSION, value: packageVersion(), type: 'string', isDefault: true, documentation };
}

function shownOpenListeners(config: NodeConfig): ShownConfig {
  const value = openListeners(config).join(',');
  const documentation =
    'The listeners that are reachable from other machines and do not require authentication.';
  return { name: OPEN_LISTENERS, value, type: 'list', isDefault: value === '', documentation };
}

/**
 * Returns the dynamic connection limits for an IP address: those set as broker configs, and the address's
 * connection rate quota. Limits that are not returned come from the node's static config.
 */
export function connectionLimitsIn(
  image: MetadataImage,
  brokerId: number,
  address: string,
): Partial<ConnectionLimits> {
  const set = Object.entries(CONNECTION_LIMITS).flatMap(([name, limit]) => {
    const value = brokerConfigIn(image, brokerId, name);
    return value === undefined ? [] : [[limit, Number(value)] as const];
  });
  const rate = connectionRateOf(image.clientQuotas, address);
  return { ...Object.fromEntries(set), ...(rate !== undefined && { connectionRatePerAddressMax: rate }) };
}

/** Maps Kafka's broker config names to the equivalent Odradek keys. */
const KEYS_BY_KAFKA_NAME: Readonly<Record<string, string>> = {
  'node.id': 'nodeId',
  'broker.id': 'nodeId',
  'broker.rack': 'rack',
  'num.partitions': 'topicDefaults.partitions',
  'default.replication.factor': 'topicDefaults.replicationFactor',
  'min.insync.replicas': MIN_ISR_KEY,
  'auto.create.topics.enable': 'autoCreateTopics',
  'delete.topic.enable': 'allowTopicDeletion',
  'auto.leader.rebalance.enable': 'autoLeaderRebalance',
  'producer.id.expiration.ms': 'limits.producerIdExpirationMs',
  'producer.id.expiration.check.interval.ms': 'limits.retentionCheckMs',
  'socket.request.max.bytes': 'limits.requestBytesMax',
  'max.connections': 'limits.connectionsMax',
  'max.connections.per.ip': 'limits.connectionsPerAddressMax',
  'max.connection.creation.rate': 'limits.connectionRateMax',
  'replica.lag.time.max.ms': 'limits.replicaLagTimeMaxMs',
  'broker.session.timeout.ms': 'limits.brokerSessionTimeoutMs',
  'broker.heartbeat.interval.ms': 'limits.brokerHeartbeatMs',
  'group.initial.rebalance.delay.ms': 'limits.groupInitialRebalanceDelayMs',
  'group.max.size': 'limits.groupMembersMax',
  'group.consumer.max.size': 'limits.groupMembersMax',
  'group.min.session.timeout.ms': 'limits.groupMinSessionTimeoutMs',
  'group.max.session.timeout.ms': 'limits.groupMaxSessionTimeoutMs',
  'offset.metadata.max.bytes': 'limits.offsetMetadataBytesMax',
  'transaction.max.timeout.ms': 'limits.transactionMaxTimeoutMs',
  'transactional.id.expiration.ms': 'limits.transactionalIdExpirationMs',
  'log.retention.check.interval.ms': 'limits.retentionCheckMs',
  'remote.log.manager.copier.thread.pool.size': 'limits.tieredUploadsMax',
  'remote.log.reader.threads': 'tieredStorage.readsMax',
  'log.cleaner.backoff.ms': 'limits.compactionCheckMs',
};

/** Kafka's configs whose unit is coarser than that of the Odradek key, with the milliseconds in that unit. */
const COARSE_KEYS = [
  ['leader.imbalance.check.interval.seconds', 'limits.leaderRebalanceIntervalMs', 1000],
  ['offsets.retention.minutes', 'limits.offsetsRetentionMs', 60_000],
] as const;

/** Kafka configs without an Odradek key, each with the value that describes Odradek's behavior. */
const EMULATED_CONFIGS: readonly Pick<ShownConfig, 'name' | 'type' | 'value' | 'documentation'>[] = [
  {
    name: 'inter.broker.protocol.version',
    type: 'string',
    value: METADATA_VERSION.name,
    documentation:
      'The Kafka release whose admin APIs are implemented. Tools use it to choose their requests.',
  },
  { name: 'process.roles', type: 'list', value: 'broker,controller', documentation: null },
  {
    name: 'log.retention.hours',
    type: 'int',
    value: '168',
    documentation: 'The retention that applies unless log.retention.ms is set.',
  },
  { name: 'log.cleaner.enable', type: 'boolean', value: 'true', documentation: null },
];

/**
 * Returns the configs that Kafka tools expect, under their Kafka names. `shown` lists them under Odradek's
 * names.
 */
function kafkaNamed(shown: readonly ShownConfig[], logDir: string): ShownConfig[] {
  const byName = new Map(shown.map((config) => [config.name, config]));
  const ofNodes = Object.entries(KEYS_BY_KAFKA_NAME).flatMap(([name, key]): ShownConfig[] => {
    const config = byName.get(key);
    return config ? [{ ...config, name }] : [];
  });
  const coarse = COARSE_KEYS.flatMap(([name, key, unitMs]): ShownConfig[] => {
    const config = byName.get(key);
    return config ? [{ ...config, name, value: String(Math.round(Number(config.value) / unitMs)) }] : [];
  });
  const ofTopics = Array.from(TOPIC_CONFIGS.values()).flatMap((definition): ShownConfig[] => {
    const { brokerConfig: name, type, default: value, doc: documentation } = definition;
    return name === undefined || name in KEYS_BY_KAFKA_NAME
      ? []
      : [{ name, type, value, isDefault: true, documentation }];
  });
  const logDirs = {
    name: 'log.dirs',
    type: 'list',
    value: logDir,
    isDefault: false,
    documentation: null,
  } as const;
  return [
    ...ofNodes,
    ...coarse,
    ...ofTopics,
    logDirs,
    ...EMULATED_CONFIGS.map((config) => ({ ...config, isDefault: true })),
  ];
}
