/** Builds the Fetch and ListOffsets requests of readers that are not replicas. */

import type { FetchRequest } from '../messages/fetch.ts';
import type { ListOffsetsRequest } from '../messages/list-offsets.ts';

export interface PartitionRead {
  readonly topicId: string;
  readonly partition: number;
  readonly offset: number;
  /** The leader epoch of the record before `offset`, or -1 to skip the check for truncation (KIP-320). */
  readonly lastFetchedEpoch: number;
}

/** As the `logStartOffset` of a consumer's fetch, asks for wholly erased batches too. Kafka ignores the field. */
export const WITH_ERASED = -3;

export interface FetchOptions {
  readonly isolationLevel: number;
  readonly maxWaitMs: number;
  readonly maxBytes: number;
  readonly partitionMaxBytes: number;
  /** The default is 1. */
  readonly minBytes?: number;
  /** Lets the leader select a follower in this rack (KIP-392). */
  readonly rackId?: string;
}

/** Builds a Fetch without a session. `leaderEpochOf` returns the epoch that the caller knows, or -1. */
export function fetchRequest<Read extends PartitionRead>(
  reads: readonly Read[],
  leaderEpochOf: (read: Read) => number,
  { isolationLevel, maxWaitMs, maxBytes, partitionMaxBytes, minBytes = 1, rackId = '' }: FetchOptions,
): FetchRequest {
  const byTopic = new Map<string, FetchRequest['topics'][number]['partitions'][number][]>();
  for (const read of reads) {
    const partitions = byTopic.get(read.topicId) ?? [];
    byTopic.set(read.topicId, partitions);
    partitions.push({
      partition: read.partition,
      currentLeaderEpoch: leaderEpochOf(read),
      fetchOffset: read.offset,
      lastFetchedEpoch: read.lastFetchedEpoch,
      logStartOffset: -1,
      partitionMaxBytes,
    });
  }
  // A node's request to itself is not encoded, so nothing would fill in the fields that have defaults.
  return {
    replicaId: -1,
    replicaState: { replicaId: -1, replicaEpoch: -1 },
    maxWaitMs,
    minBytes,
    maxBytes,
    isolationLevel,
    sessionId: 0,
    sessionEpoch: -1,
    topics: Array.from(byTopic, ([topicId, partitions]) => ({ topic: '', topicId, partitions })),
    forgottenTopicsData: [],
    rackId,
  };
}

/** Builds a ListOffsets for one timestamp, or a special value such as -1 (latest), in partitions of one topic. */
export function listOffsetsRequest(
  name: string,
  of: readonly { readonly partition: number; readonly leaderEpoch: number }[],
  timestamp: number,
  isolationLevel: number,
): ListOffsetsRequest {
  const partitions = of.map(({ partition, leaderEpoch }) => ({
    partitionIndex: partition,
    currentLeaderEpoch: leaderEpoch,
    timestamp,
  }));
  return { replicaId: -1, isolationLevel, topics: [{ name, partitions }] };
}
