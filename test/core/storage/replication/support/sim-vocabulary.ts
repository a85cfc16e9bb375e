/** The event and message types of the replication simulation. */

import { ERROR_CODE } from '../../../../../src/core/protocol/errors/errors.ts';
import type { AlterOutcome } from '../../../../../src/core/storage/replication/isr-state.ts';
import type {
  FetchedPartition,
  FetchPosition,
} from '../../../../../src/core/storage/replication/partition-follower-core.ts';
import type {
  LeaderProposal,
  PartitionLeaderCore,
} from '../../../../../src/core/storage/replication/partition-leader-core.ts';
import type { ModelRecord } from './model-log.ts';

/** One simulation event: its kind and the node that it affects. */
export interface SimEvent {
  readonly what:
    | 'produce'
    | 'sync'
    | 'fetch'
    | 'exchange'
    | 'deliver'
    | 'deliverFirst'
    | 'repeat'
    | 'drop'
    | 'metadata'
    | 'propose'
    | 'time'
    | 'crash'
    | 'restart'
    | 'fence'
    | 'unfence'
    | 'moveLeader'
    | 'retention'
    | 'settle';
  readonly pick: number;
}

export interface FetchMessage {
  readonly kind: 'fetch';
  readonly from: number;
  readonly to: number;
  readonly brokerEpoch: number;
  readonly position: FetchPosition;
}

export interface FetchReply {
  readonly kind: 'fetchReply';
  readonly to: number;
  readonly brokerEpoch: number;
  readonly position: FetchPosition;
  readonly response: FetchedPartition;
  readonly records: readonly ModelRecord[];
}

export interface AlterMessage {
  readonly kind: 'alter';
  readonly from: number;
  readonly brokerEpoch: number;
  readonly leader: PartitionLeaderCore;
  readonly proposal: LeaderProposal;
  /** True if the request has timed out at the sender, although it may still arrive. */
  readonly isLate: boolean;
}

export interface AlterReply {
  readonly kind: 'alterReply';
  readonly to: number;
  readonly brokerEpoch: number;
  readonly leader: PartitionLeaderCore;
  readonly proposalId: number;
  readonly outcome: AlterOutcome;
}

export type Message = FetchMessage | FetchReply | AlterMessage | AlterReply;

export function emptyResponse(logStartOffset: number): FetchedPartition {
  return {
    partitionIndex: 0,
    errorCode: ERROR_CODE.NONE,
    highWatermark: -1,
    lastStableOffset: -1,
    logStartOffset,
    divergingEpoch: { epoch: -1, endOffset: -1 },
    currentLeader: { leaderId: -1, leaderEpoch: -1 },
    preferredReadReplica: -1,
    records: [],
  };
}
