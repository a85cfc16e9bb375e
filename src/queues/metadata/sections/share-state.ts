/**
 * The durable state of share partitions (KIP-932), which Kafka keeps in the topic `__share_group_state`. The
 * group coordinator creates and resets the state, and partition leaders change it with WriteShareState.
 */

import { RECORD_LOCKS_MIN, type ShareGroupConfig } from '../../../core/cluster/metadata/group-config.ts';
import { inOrder, inStableOrder } from '../../../core/cluster/metadata/in-order.ts';
import { type PersistentMap, persistentMap } from '../../../core/cluster/metadata/persistent-map.ts';
import { type FieldsOf, recordConflict, section } from '../../../core/cluster/metadata/section.ts';
import { groups } from '../../../core/cluster/metadata/sections/groups.ts';
import { topics } from '../../../core/cluster/metadata/sections/topics.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { array, bool, int32, int64, string, struct, uuid } from '../../../core/protocol/schema.ts';
import { offsetRange, shareRange } from '../../protocol/messages/write-share-state.ts';
import { advance, finishedRange, type OffsetRange, within } from '../share-ranges.ts';

const since = FEATURE_LEVEL.shareGroups;

/** A text counts as one more range for this many characters, so that the count reflects memory use. */
const CHARACTERS_PER_RANGE = 128;

const key = { groupId: string(), topicId: uuid(), partition: int32() };

const progress = {
  /** The leader epoch and the sequence number of the last write. */
  leaderEpoch: int32(),
  sequence: int64(),
  /** The oldest unfinished offset, or -1 until the leader has applied `share.auto.offset.reset`. */
  startOffset: int64(),
  ranges: array(shareRange),
  /** The records that open transactions have acknowledged. */
  transactions: array(struct({ transactionalId: string(), ranges: array(struct(offsetRange)) })),
};

/** The part of the group's concurrency limit that the partition has. */
const slots = int32().optional().sinceProtocol(FEATURE_LEVEL.jobLeases);

const records = {
  /** Creates or replaces the whole state of a share partition. */
  SharePartition: {
    id: 62,
    since,
    fields: struct({
      ...key,
      /** Grows when the state is reset or created again, which fences the leader's writes to the old state. */
      stateEpoch: int64(),
      ...progress,
      slots,
    }),
  },
  /** One write of a leader. It holds only the changed ranges and the newly pending ones. */
  SharePartitionChange: {
    id: 63,
    since,
    fields: struct({
      ...key,
      ...progress,
      truncateAt: int64(),
      slots,
      /** True if scattered finished records are to be stored as bitmaps. */
      packs: bool().optional().sinceProtocol(FEATURE_LEVEL.keyFairness),
    }),
  },
  RemoveSharePartitions: { id: 64, since, fields: struct({ groupId: string(), topicId: uuid() }) },
  /** The number of deliveries that were granted in the current interval of a group's rate limit. */
  ShareRateInterval: {
    id: 65,
    since,
    fields: struct({ groupId: string(), startedMs: int64(), granted: int32() }),
  },
};

type Key = Pick<FieldsOf<typeof records, 'SharePartition'>, keyof typeof key>;

/** The durable state of one partition for one share group. */
export interface SharePartitionImage
  extends Omit<FieldsOf<typeof records, 'SharePartition'>, keyof Key | 'transactions'> {
  /**
   * The records that open transactions have acknowledged, sorted by offset. They must not be delivered. A
   * commit finishes them, and after an abort their state in `ranges` applies again.
   */
  readonly pending: readonly (OffsetRange & { readonly transactionalId: string })[];
}

type Pending = SharePartitionImage['pending'];
type Transactions = FieldsOf<typeof records, 'SharePartition'>['transactions'];

type Partitions = PersistentMap<number, SharePartitionImage>;

interface SharePartitions {
  /** The share partitions, keyed by group id, topic id and partition number. */
  readonly shareStates: PersistentMap<string, PersistentMap<string, Partitions>>;
  readonly sharePartitionCount: number;
  /** The number of ranges in all share partitions. */
  readonly shareRangeCount: number;
}

/** The part of the metadata image that this section maintains. */
export interface ShareState extends SharePartitions {
  /** The latest interval of each group that has a rate limit, keyed by group id. */
  readonly shareRateIntervals: PersistentMap<
    string,
    { readonly startedMs: number; readonly granted: number }
  >;
}

export const shareState = section({
  empty: {
    shareStates: persistentMap(),
    sharePartitionCount: 0,
    shareRangeCount: 0,
    shareRateIntervals: persistentMap(),
  } as ShareState,
  records,
  otherRecords: {
    RemoveTopic: topics.records.RemoveTopic,
    RemoveGroup: groups.records.RemoveGroup,
    EndPendingOffsets: groups.records.EndPendingOffsets,
  },

  apply: {
    SharePartition: (state, { type, groupId, topicId, partition, transactions, ...fields }) =>
      withPartition(
        state,
        { groupId, topicId, partition },
        { ...fields, slots: fields.slots ?? 0, pending: withPending([], transactions) },
      ),
    SharePartitionChange(state, change) {
      const stored = sharePartitionOf(state, change.groupId, change.topicId, change.partition);
      if (!stored) throw recordConflict(change, undefined);
      const before = truncated(stored, change.truncateAt);
      const { startOffset, ranges } = advance(before, change, change.packs);
      const pending = withPending(before.pending, change.transactions);
      return withPartition(state, change, {
        stateEpoch: before.stateEpoch,
        leaderEpoch: change.leaderEpoch,
        sequence: change.sequence,
        startOffset,
        ranges,
        slots: change.slots ?? 0,
        pending: within(pending, startOffset),
      });
    },
    /** Decides a transaction's acknowledgements in the log entry that decides the transaction. */
    EndPendingOffsets(before, { groupId, transactionalId, isCommitted }) {
      let state: SharePartitions = before;
      for (const [topicId, partitions] of before.shareStates.get(groupId) ?? []) {
        for (const [partition, stored] of partitions) {
          const ended = withoutTransaction(stored, transactionalId, isCommitted);
          if (ended !== stored) state = withPartition(state, { groupId, topicId, partition }, ended);
        }
      }
      return state;
    },
    ShareRateInterval: ({ shareRateIntervals }, { groupId, startedMs, granted }) => ({
      shareRateIntervals: shareRateIntervals.set(groupId, { startedMs, granted }),
    }),
    RemoveSharePartitions: (state, { groupId, topicId }) => withoutTopic(state, groupId, topicId),
    RemoveGroup(before, { groupId }) {
      let state: SharePartitions = before;
      for (const topicId of before.shareStates.get(groupId)?.keys() ?? [])
        state = withoutTopic(state, groupId, topicId);
      return { ...state, shareRateIntervals: before.shareRateIntervals.delete(groupId) };
    },
    RemoveTopic(before, { topicId }) {
      let state: SharePartitions = before;
      for (const [groupId, ofGroup] of before.shareStates)
        if (ofGroup.has(topicId)) state = withoutTopic(state, groupId, topicId);
      return state;
    },
  },

  *recordsOf({ shareStates, shareRateIntervals }) {
    for (const [groupId, ofGroup] of inStableOrder(shareStates))
      for (const [topicId, partitions] of inOrder(ofGroup))
        for (const [partition, stored] of inOrder(partitions))
          yield {
            type: 'SharePartition',
            groupId,
            topicId,
            partition,
            ...stored,
            transactions: byTransaction(stored.pending),
          };
    for (const [groupId, interval] of inStableOrder(shareRateIntervals))
      yield { type: 'ShareRateInterval', groupId, ...interval };
  },
});

/** Returns a share partition's state, or undefined if it was never assigned to a member or has been deleted. */
export function sharePartitionOf(
  { shareStates }: Pick<ShareState, 'shareStates'>,
  groupId: string,
  topicId: string,
  partition: number,
): SharePartitionImage | undefined {
  return shareStates.get(groupId)?.get(topicId)?.get(partition);
}

/**
 * Returns how many delivered but unfinished records a share partition may have. While the cluster stores more
 * than `shareRangesMax` ranges, every partition gets the minimum. Rejecting writes instead would also block the
 * acknowledgements that shrink the state.
 */
export function recordLocksOf(
  { shareRangeCount }: Pick<ShareState, 'shareRangeCount'>,
  { recordLocksMax }: Pick<ShareGroupConfig, 'recordLocksMax'>,
  shareRangesMax: number,
): number {
  return shareRangeCount > shareRangesMax ? RECORD_LOCKS_MIN : recordLocksMax;
}

/**
 * True if the locks of a share group member are leases. Share groups do not rebalance, so the rebalance timeout
 * stores the time that a new leader waits for the member, or -1.
 */
export const hasLeases = (member: { readonly rebalanceTimeoutMs: number }): boolean =>
  member.rebalanceTimeoutMs >= 0;

/** Returns the part of a group's concurrency limit that its partitions have. */
export function slotsOf({ shareStates }: Pick<ShareState, 'shareStates'>, groupId: string): number {
  let count = 0;
  for (const partitions of shareStates.get(groupId)?.values() ?? [])
    for (const { slots = 0 } of partitions.values()) count += slots;
  return count;
}

/** Discards the state from `endOffset` on, unless that offset is -1. */
export function truncated(stored: SharePartitionImage, endOffset: number): SharePartitionImage {
  if (endOffset < 0) return stored;
  return {
    ...stored,
    startOffset: Math.min(stored.startOffset, endOffset),
    ranges: within(stored.ranges, 0, endOffset),
    pending: within(stored.pending, 0, endOffset),
  };
}

/** Adds the acknowledgements of transactions to the sorted pending ranges. */
export function withPending(pending: Pending, transactions: Transactions): Pending {
  const added = transactions.flatMap(({ transactionalId, ranges }) =>
    ranges.map((range) => ({ ...range, transactionalId })),
  );
  return [...pending, ...added].sort((a, b) => a.firstOffset - b.firstOffset);
}

function byTransaction(pending: Pending): Transactions {
  const rangesById = new Map<string, OffsetRange[]>();
  for (const { transactionalId, ...range } of pending) {
    const ranges = rangesById.get(transactionalId) ?? [];
    rangesById.set(transactionalId, ranges);
    ranges.push(range);
  }
  return Array.from(rangesById, ([transactionalId, ranges]) => ({ transactionalId, ranges }));
}

function withoutTransaction(
  stored: SharePartitionImage,
  transactionalId: string,
  isCommitted: boolean,
): SharePartitionImage {
  const own = stored.pending.filter((range) => range.transactionalId === transactionalId);
  if (own.length === 0) return stored;
  const pending = stored.pending.filter((range) => range.transactionalId !== transactionalId);
  if (!isCommitted) return { ...stored, pending };
  const finished = { startOffset: stored.startOffset, ranges: own.map(finishedRange) };
  return { ...stored, ...advance(stored, finished), pending };
}

function rangeCountOf(stored: SharePartitionImage | undefined): number {
  if (!stored) return 0;
  let count = stored.ranges.length + stored.pending.length;
  for (const { error, holder, finishedBits } of stored.ranges)
    count += Math.floor((error ?? holder ?? finishedBits ?? '').length / CHARACTERS_PER_RANGE);
  return count;
}

function withPartition(
  state: SharePartitions,
  { groupId, topicId, partition }: Key,
  after: SharePartitionImage,
): SharePartitions {
  const ofGroup = state.shareStates.get(groupId) ?? persistentMap<string, Partitions>();
  const partitions = ofGroup.get(topicId) ?? persistentMap<number, SharePartitionImage>();
  const before = partitions.get(partition);
  return {
    shareStates: state.shareStates.set(groupId, ofGroup.set(topicId, partitions.set(partition, after))),
    sharePartitionCount: state.sharePartitionCount + (before ? 0 : 1),
    shareRangeCount: state.shareRangeCount + rangeCountOf(after) - rangeCountOf(before),
  };
}

function withoutTopic(state: SharePartitions, groupId: string, topicId: string): SharePartitions {
  const { shareStates } = state;
  const removed = [...(shareStates.get(groupId)?.get(topicId)?.values() ?? [])];
  const left = shareStates.get(groupId)?.delete(topicId);
  return {
    shareStates: left?.size ? shareStates.set(groupId, left) : shareStates.delete(groupId),
    sharePartitionCount: state.sharePartitionCount - removed.length,
    shareRangeCount: removed.reduce((count, each) => count - rangeCountOf(each), state.shareRangeCount),
  };
}
