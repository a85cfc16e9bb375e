/** Error responses for partitions that this broker does not serve. */

import { ERROR_CODE, type ErrorName } from '../../protocol/errors/errors.ts';
import type { FetchedPartition } from './partition-follower-core.ts';
import type { PartitionOwner, ProducedPartition } from './partition-leader.ts';
import type { FetchEntry } from './partition-reader.ts';

type Leadership = Pick<PartitionOwner, 'currentLeader'>;

/**
 * Builds a fetch error response for a partition that this broker cannot serve. This layer knows only local
 * replicas, so reporting an unknown topic is left to the broker layer.
 */
export function fetchRejection(
  partition: Leadership | undefined,
  entry: FetchEntry,
  code: ErrorName = 'NOT_LEADER_OR_FOLLOWER',
): FetchedPartition {
  return {
    partitionIndex: entry.partition,
    errorCode: ERROR_CODE[code],
    highWatermark: -1,
    lastStableOffset: -1,
    logStartOffset: -1,
    divergingEpoch: { epoch: -1, endOffset: -1 },
    currentLeader: partition?.currentLeader() ?? { leaderId: -1, leaderEpoch: -1 },
    preferredReadReplica: -1,
    records: [],
  };
}

/** Builds a produce error response. */
export function produceRejection(
  partition: Leadership | undefined,
  index: number,
  code: ErrorName = 'NOT_LEADER_OR_FOLLOWER',
  errorMessage: string | null = null,
): ProducedPartition {
  return {
    index,
    errorCode: ERROR_CODE[code],
    baseOffset: -1,
    logAppendTimeMs: -1,
    logStartOffset: -1,
    errorMessage,
    currentLeader: partition?.currentLeader() ?? { leaderId: -1, leaderEpoch: -1 },
  };
}
