import type { ShownConfig } from '../broker/context.ts';
import { METADATA_VERSION } from '../broker/features.ts';
import { TOPIC_CONFIGS } from '../metadata/topic-config.ts';

/** Maps Kafka's broker config names to the equivalent Odradek keys. */
const OF_NODES: Readonly<Record<string, string>> = {
  'node.id': 'nodeId',
  'broker.id': 'nodeId',
  'broker.rack': 'rack',
  'num.partitions': 'topicDefaults.partitions',
  'default.replication.factor': 'topicDefaults.replicationFactor',
  'min.insync.replicas': 'topicDefaults.minInsyncReplicas',
  'auto.create.topics.enable': 'autoCreateTopics',
  'socket.request.max.bytes': 'limits.requestBytesMax',
  'max.connections': 'limits.connectionsMax',
  'max.connections.per.ip': 'limits.connectionsPerAddressMax',
  'max.connection.creation.rate': 'limits.connectionRateMax',
  'replica.lag.time.max.ms': 'limits.replicaLagTimeMaxMs',
  'broker.session.timeout.ms': 'limits.brokerSessionTimeoutMs',
  'broker.heartbeat.interval.ms': 'limits.brokerHeartbeatMs',
  'group.max.size': 'limits.groupMembersMax',
  'group.consumer.max.size': 'limits.groupMembersMax',
  'group.min.session.timeout.ms': 'limits.groupMinSessionTimeoutMs',
  'group.max.session.timeout.ms': 'limits.groupMaxSessionTimeoutMs',
  'offset.metadata.max.bytes': 'limits.offsetMetadataBytesMax',
  'transaction.max.timeout.ms': 'limits.transactionMaxTimeoutMs',
  'transactional.id.expiration.ms': 'limits.transactionalIdExpirationMs',
  'log.retention.check.interval.ms': 'limits.retentionCheckMs',
  'log.cleaner.backoff.ms': 'limits.compactionCheckMs',
};

/** Kafka configs without an Odradek key, each with the value that describes Odradek's behavior. */
const AS_IF: readonly Pick<ShownConfig, 'name' | 'type' | 'value' | 'documentation'>[] = [
  {
    name: 'inter.broker.protocol.version',
    type: 'string',
    value: METADATA_VERSION.name,
    documentation:
      'The Kafka release whose admin APIs are implemented. Tools use it to choose their requests.',
  },
  { name: 'process.roles', type: 'list', value: 'broker,controller', documentation: null },
  { name: 'delete.topic.enable', type: 'boolean', value: 'true', documentation: null },
  { name: 'log.cleaner.enable', type: 'boolean', value: 'true', documentation: null },
];

/**
 * Returns the configs that Kafka tools expect, under their Kafka names. `shown` lists them under Odradek's
 * names.
 */
export function kafkaNamed(shown: readonly ShownConfig[], logDir: string): ShownConfig[] {
  const byName = new Map(shown.map((config) => [config.name, config]));
  const ofNodes = Object.entries(OF_NODES).flatMap(([name, key]): ShownConfig[] => {
    const config = byName.get(key);
    return config ? [{ ...config, name }] : [];
  });
  const ofTopics = Array.from(TOPIC_CONFIGS.values()).flatMap((definition): ShownConfig[] => {
    const { brokerConfig: name, type, default: value, doc: documentation } = definition;
    return name === undefined || name in OF_NODES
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
  return [...ofNodes, ...ofTopics, logDirs, ...AS_IF.map((config) => ({ ...config, isDefault: true }))];
}
