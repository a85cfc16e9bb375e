/** The brokers and partitions of the cluster as one caller sees them, which depends on its listener. */

import type { BrokerImage, MetadataImage, PartitionImage } from '../../cluster/metadata/image.ts';
import { ERROR_CODE, type ErrorName } from '../../protocol/errors/errors.ts';
import type { MetadataResponse } from '../../protocol/messages/metadata.ts';
import { type BrokerContext, listenerOf } from './context.ts';
import type { RequestContext } from './request-context.ts';

type PartitionResponse = MetadataResponse['topics'][number]['partitions'][number];

export interface ClusterView {
  readonly image: MetadataImage;
  /** The brokers to list. Each has a listener with the same name as the one that the caller connected to. */
  readonly brokers: MetadataResponse['brokers'];
  /** The ids of the listed brokers that are not fenced. */
  readonly reachable: ReadonlySet<number>;
}

/** kafkajs does not name its software. librdkafka skips this version, and Java has used later ones since Kafka 2.1. */
const KAFKAJS_METADATA_VERSION = 6;

/** True if a Metadata request has the version that kafkajs sends. */
export const isKafkajsMetadata = ({ caller, apiVersion }: RequestContext): boolean =>
  caller.encoding === 'kafka' && apiVersion === KAFKAJS_METADATA_VERSION;

/**
 * Builds the caller's view of the cluster. Fenced brokers are omitted, and for Kafka clients sidelined ones too.
 * Kafka clients still see a broker that was recently the coordinator. librdkafka and `@platformatic/kafka` look for
 * a new coordinator when they fail to connect to the old one, but wait forever if it is missing from the metadata.
 * kafkajs does not see it once it is fenced: it looks up the coordinator for each step of a transaction, at a random
 * listed broker, and doubles its backoff whenever that one is down.
 */
export function viewOf(
  context: BrokerContext,
  from: Pick<RequestContext, 'caller'>,
  isKafkajs = false,
): ClusterView {
  const image = context.image();
  const isListed = ({ id, fenced }: BrokerImage) =>
    from.caller.encoding === 'kafka'
      ? !(fenced || isSidelined(image, id)) ||
        (isKafkajs && fenced
          ? id === context.controller.controllerId()
          : context.controller.isRecentCoordinator(id))
      : !fenced;
  const brokers = image.sortedBrokers().flatMap((broker) => {
    const listener = listenerOf(broker, from);
    if (!isListed(broker) || !listener) return [];
    return [{ nodeId: broker.id, host: listener.host, port: listener.port, rack: broker.rack }];
  });
  const live = brokers.map(({ nodeId }) => nodeId).filter((id) => !image.broker(id)?.fenced);
  return { image, brokers, reachable: new Set(live) };
}

/**
 * True if the broker has a network fault and leads no partition. kafkajs sends each metadata request to a random
 * connected broker, and keeps a connection whose requests time out until its broker is no longer listed.
 *
 * The broker must not close these connections instead. If its seed broker does that during a metadata request,
 * kafkajs 2.2.4 gives another broker the seed's node id, and then silently drops the records for that broker.
 */
function isSidelined(image: MetadataImage, brokerId: number): boolean {
  return image.broker(brokerId)?.degradation?.cause === 'network' && !leadersIn(image).has(brokerId);
}

/** The brokers that lead a partition. Without this cache, every Metadata request would scan all partitions. */
const leadersByTopics = new WeakMap<MetadataImage['topics'], ReadonlySet<number>>();

function leadersIn({ topics }: MetadataImage): ReadonlySet<number> {
  const cached = leadersByTopics.get(topics);
  if (cached) return cached;
  const leaders = new Set<number>();
  for (const { partitions } of topics.values()) for (const { leader } of partitions) leaders.add(leader);
  leadersByTopics.set(topics, leaders);
  return leaders;
}

/**
 * Describes a partition. Clients know only live brokers that they can reach, so any other leader is reported as
 * missing (-1). `unreachable` is the error of a partition that has a leader which the caller cannot reach.
 */
export function describePartition(
  { image, reachable }: ClusterView,
  partition: PartitionImage,
  unreachable: ErrorName,
): PartitionResponse {
  const { leader, replicas } = partition;
  const isOffline = (id: number) => !image.serves(id, partition);
  const isLed = leader >= 0 && !isOffline(leader);
  const isReachable = isLed && reachable.has(leader);
  return {
    errorCode: ERROR_CODE[isReachable ? 'NONE' : isLed ? unreachable : 'LEADER_NOT_AVAILABLE'],
    partitionIndex: partition.partition,
    leaderId: isReachable ? leader : -1,
    leaderEpoch: partition.leaderEpoch,
    replicaNodes: replicas.slice(),
    isrNodes: partition.isr.slice(),
    offlineReplicas: replicas.filter(isOffline),
    eligibleLeaderReplicas: partition.elr.slice(),
  };
}

/**
 * Returns the broker that clients should send controller requests to. If they cannot reach the controller,
 * this broker reports itself, because any broker can forward those requests.
 */
export function controllerFor(context: BrokerContext, { reachable }: ClusterView): number {
  if (context.controller.isOutdated?.()) return -1;
  const controllerId = context.controller.controllerId();
  if (controllerId === undefined || reachable.has(controllerId)) return controllerId ?? -1;
  return reachable.has(context.nodeId) ? context.nodeId : -1;
}
