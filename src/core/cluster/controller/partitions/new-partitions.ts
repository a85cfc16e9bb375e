/** Assigns replicas to new partitions, either automatically or by validating a manual assignment. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import { isCordoned } from '../../metadata/broker-configs.ts';
import { type MetadataImage, NO_LEADER } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { minIsrForReplicas } from '../../metadata/topic-config.ts';
import { assignReplicas, type Load } from './placement.ts';

export interface NewPartitions {
  readonly count: number;
  readonly replicationFactor: number;
  /** The replicas of the topic's existing partitions. */
  readonly existingReplicas: readonly (readonly number[])[];
  /** A random number in [0, 1) that breaks ties between equally loaded brokers. */
  readonly start: number;
  readonly clusterLoad: ReadonlyMap<number, Load>;
  /** Whether offline brokers get replicas if too few are online. They catch up when they return. */
  readonly allowsOffline?: boolean;
}

/** Chooses replicas among the brokers that are not cordoned and, by default, not fenced or shutting down. */
export function placeReplicas(image: MetadataImage, requested: NewPartitions): number[][] {
  const { replicationFactor, count: partitions } = requested;
  const usable = image.sortedBrokers().filter(({ id }) => !isCordoned(image, id));
  const brokers = usable.filter(({ id }) => image.isActive(id));
  const missing = replicationFactor - brokers.length;
  const offline = usable.filter(({ id }) => !image.isActive(id)).map(({ id }) => id);
  const isWritable = brokers.length >= minIsrForReplicas(replicationFactor);
  if (requested.allowsOffline && missing > 0 && missing <= offline.length && isWritable)
    return assignReplicas({ ...requested, brokers, partitions, replicationFactor: brokers.length }).map(
      (online, at) => [...online, ...[...offline, ...offline].slice(at % offline.length).slice(0, missing)],
    );
  if (missing > 0)
    throw new KafkaError(
      'INVALID_REPLICATION_FACTOR',
      `replication factor ${replicationFactor} is larger than the number of available brokers, ` +
        `${brokers.length} (${image.brokers.size} registered): start more, or choose a smaller factor`,
    );
  return assignReplicas({ ...requested, brokers, partitions });
}

/**
 * Validates a manual replica assignment for one partition. A cordoned broker accepts no new replicas, so it
 * may be named only if it already hosts the partition (is listed in `present`).
 */
export function checkManualReplicas(
  image: MetadataImage,
  replicas: readonly number[],
  replicationFactor: number,
  present: readonly number[] = [],
): void {
  const reject = (problem: string) => new KafkaError('INVALID_REPLICA_ASSIGNMENT', problem);
  const named = `the manual assignment [${replicas.join(', ')}]`;
  if (replicas.length === 0) throw reject('a manual assignment names no broker');
  if (new Set(replicas).size !== replicas.length) throw reject(`${named} names a broker twice`);
  if (replicas.length !== replicationFactor)
    throw reject(`${named} has ${replicas.length} replicas where other partitions have ${replicationFactor}`);
  const unknown = replicas.find((id) => !image.brokers.has(id));
  if (unknown !== undefined) throw reject(`${named} names broker ${unknown}, which is not registered`);
  const drained = replicas.find((id) => !present.includes(id) && isCordoned(image, id));
  if (drained !== undefined)
    throw reject(`${named} names broker ${drained}, which accepts no new replicas (cordoned.log.dirs)`);
  if (!replicas.some((id) => image.isActive(id)))
    throw reject(`all brokers of ${named} are fenced or stopping`);
}

/**
 * Returns the initial state of a partition. Its log is empty, so every live replica starts in the ISR. A degraded one
 * joins later if `min.insync.replicas` requires it. If too few are left to commit anything, the others are eligible
 * leader replicas (KIP-966), so that the partition does not depend on one disk.
 */
export function newPartitionRecord(
  image: MetadataImage,
  topicId: string,
  partition: number,
  replicas: readonly number[],
): RecordOf<'Partition'> {
  const live = replicas.filter((id) => image.isActive(id));
  const healthy = live.filter((id) => !image.isDegraded(id));
  const isr = healthy.length > 0 ? healthy : live;
  const leader = isr[0] ?? NO_LEADER;
  const minIsr = Math.min(image.topics.get(topicId)?.config.minInsyncReplicas ?? 1, replicas.length);
  const elr = isr.length < minIsr ? replicas.filter((id) => !isr.includes(id)).sort((a, b) => a - b) : [];
  return {
    type: 'Partition',
    topicId,
    partition,
    replicas,
    isr,
    elr,
    leader,
    leaderEpoch: 0,
    partitionEpoch: 0,
    reassignment: null,
    uncleanEpoch: -1,
  };
}
