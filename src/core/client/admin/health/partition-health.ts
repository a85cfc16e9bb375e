/** Pure functions that derive partition health from the metadata and from each broker's log directories. */

import { partitionName } from '../../topic-partition.ts';
import type { PartitionHealth, PartitionState } from '../operation-types.ts';
import type {
  LogDirDescription,
  OngoingReassignment,
  PartitionDescription,
  TopicDescription,
} from '../types.ts';

/** The partition states, from worst to best. */
export const PARTITION_STATES = ['offline', 'under-min-isr', 'under-replicated', 'moving', 'ok'] as const;

/** The log directories of each broker that responded, by broker id. */
export type BrokerLogs = ReadonlyMap<number, readonly LogDirDescription[]>;
type ReplicaLog = LogDirDescription['replicas'][number];

/** Finds replicas' logs by topic, partition and broker. */
export class ReplicaLogs {
  readonly #logs = new Map<string, ReplicaLog>();

  constructor(brokers: BrokerLogs) {
    for (const [broker, dirs] of brokers) {
      for (const log of dirs.flatMap(({ replicas }) => replicas))
        this.#logs.set(`${log.topic}\n${log.partition}\n${broker}`, log);
    }
  }

  find(topic: string, partition: number, broker: number | undefined): ReplicaLog | undefined {
    return this.#logs.get(`${topic}\n${partition}\n${broker}`);
  }
}

/** The reassignments in progress, by partition name. */
export type ReassignmentsByPartition = ReadonlyMap<string, OngoingReassignment>;

const NOTHING_MOVES: ReassignmentsByPartition = new Map();

/** Returns the health of each partition of a topic, worst first. */
export function topicHealth(
  topic: TopicDescription,
  logs: ReplicaLogs,
  minInSyncReplicas = 1,
  moving: ReassignmentsByPartition = NOTHING_MOVES,
): PartitionHealth[] {
  return topic.partitions
    .map((partition) => partitionHealth(topic.name, partition, logs, minInSyncReplicas, moving))
    .sort(worstFirst);
}

export function worstFirst(a: PartitionHealth, b: PartitionHealth): number {
  const rank = ({ state }: PartitionHealth) => PARTITION_STATES.indexOf(state);
  if (rank(a) !== rank(b)) return rank(a) - rank(b);
  return a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1;
}

/** Adds up the remote sizes and upload lags of partitions. Returns undefined if none of them is tiered. */
export function tierTotals(
  partitions: readonly Pick<PartitionHealth, 'tiers'>[],
): { readonly remoteBytes: number; readonly uploadLagBytes: number } | undefined {
  const tiered = partitions.flatMap(({ tiers }) => tiers ?? []);
  if (tiered.length === 0) return undefined;
  return {
    remoteBytes: tiered.reduce((sum, { remoteBytes }) => sum + remoteBytes, 0),
    uploadLagBytes: tiered.reduce((sum, { uploadLagBytes }) => sum + uploadLagBytes, 0),
  };
}

function partitionHealth(
  topic: string,
  described: PartitionDescription,
  logs: ReplicaLogs,
  minInSyncReplicas: number,
  moving: ReassignmentsByPartition,
): PartitionHealth {
  const { partition, leader, leaderEpoch, replicas, isr } = described;
  const led = logs.find(topic, partition, leader);
  return {
    topic,
    partition,
    state: partitionState(topic, described, minInSyncReplicas, moving),
    leader: leader ?? null,
    leaderEpoch,
    isr,
    replicas: replicas.map((broker) => {
      const log = logs.find(topic, partition, broker);
      return {
        broker,
        inSync: isr.includes(broker),
        sizeBytes: log?.sizeBytes ?? null,
        endOffset: log?.endOffset ?? null,
        // Clamp the lag to 0. Each broker reports its end offset at a different moment, so a follower may
        // appear to be ahead of its leader.
        lag: led && log ? Math.max(0, led.endOffset - log.endOffset) : null,
      };
    }),
    sizeBytes: led?.sizeBytes ?? null,
    ...(led?.tiers && { tiers: led.tiers }),
    startOffset: led?.startOffset ?? null,
    endOffset: led?.endOffset ?? null,
  };
}

/** The replicas that a move adds do not count as missing. */
export function partitionState(
  topic: string,
  { partition, leader, replicas, isr }: PartitionDescription,
  minInSyncReplicas = 1,
  moving: ReassignmentsByPartition = NOTHING_MOVES,
): PartitionState {
  if (leader === undefined) return 'offline';
  const added = moving.get(partitionName({ topic, partition }))?.addingReplicas;
  const own = added ? replicas.filter((id) => !added.includes(id)) : replicas;
  if (isr.length < Math.min(minInSyncReplicas, own.length)) return 'under-min-isr';
  if (!own.every((id) => isr.includes(id))) return 'under-replicated';
  return added ? 'moving' : 'ok';
}

/** Counts the partitions in each state. */
export function countStates(partitions: readonly PartitionHealth[]): Record<PartitionState, number> {
  const counts = { offline: 0, 'under-min-isr': 0, 'under-replicated': 0, moving: 0, ok: 0 };
  for (const { state } of partitions) counts[state] += 1;
  return counts;
}

/**
 * The internal topic of committed offsets. Its records are derived from the metadata log, so it has no data
 * of its own to lose, and `isLost` excludes it.
 */
const OFFSETS_TOPIC = '__consumer_offsets';

interface Described {
  readonly topic: string;
  readonly partition: number;
  readonly isr: readonly number[];
}

/** True if the last in-sync replica lost its data, so that only an unclean election can provide a leader. */
export const isLost = ({ topic, isr }: Described): boolean => isr.length === 0 && topic !== OFFSETS_TOPIC;

/** The command that brings a lost partition back online with whatever its replicas still hold. */
export const acceptLossCommand = ({ topic, partition }: Omit<Described, 'isr'>): string =>
  `odradek topics elect-leaders ${topic} --partition ${partition} --unclean`;
