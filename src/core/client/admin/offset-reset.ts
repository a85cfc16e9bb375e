/** Computes and commits the new offsets of an offset reset. */

import { type OffsetGaps, shifted } from '../../protocol/recovery/offset-gaps.ts';
import type { TopicPartition } from '../consumer/options.ts';
import { ClientError } from '../errors.ts';
import type { OffsetChange, OffsetResetTarget } from './operation-types.ts';
import type { AdminRequests, OtherGroups } from './requests.ts';
import type { ListedOffset } from './types.ts';

export async function resetOffsets(
  admin: AdminRequests,
  groupId: string,
  target: OffsetResetTarget,
  selected: readonly TopicPartition[] | undefined,
  others: OtherGroups | undefined,
): Promise<OffsetChange[]> {
  const changes = await admin.planOffsetReset(groupId, target, selected);
  const offsets = changes.map(({ topic, partition, newOffset }) => ({ topic, partition, offset: newOffset }));
  if (offsets.length > 0) await (others ?? admin).alterOffsets(groupId, offsets);
  return changes;
}

export async function planOffsetReset(
  admin: AdminRequests,
  groupId: string,
  target: OffsetResetTarget,
  selected: readonly TopicPartition[] | undefined,
  others: OtherGroups | undefined,
): Promise<OffsetChange[]> {
  if (!isValid(target))
    throw new ClientError(
      'INVALID_CONFIG',
      "admin: the reset target must be { to: 'earliest' }, { to: 'latest' }, { to: 'offset', offset }, " +
        "{ to: 'timestamp', timestamp }, { to: 'shift', by } or { to: 'offsets', offsets }, with integer values",
    );
  const committed = await (others ?? admin).fetchOffsets(groupId);
  const partitions = selected ?? (target.to === 'offsets' ? target.offsets : committed);
  const [starts, ends] = await Promise.all([
    admin.listOffsets(partitions, 'earliest'),
    admin.listOffsets(partitions, 'latest'),
  ]);
  const atTime = target.to === 'timestamp' ? await admin.listOffsets(partitions, target) : [];
  return partitions.flatMap(({ topic, partition }, i) => {
    const [start, end] = [starts[i]?.offset ?? 0, ends[i]?.offset ?? 0];
    const oldOffset = committed.find(isOf({ topic, partition }))?.offset ?? null;
    const explicit =
      target.to === 'offsets' ? target.offsets.find(isOf({ topic, partition }))?.offset : undefined;
    const wanted = wantedOffset(target, {
      start,
      end,
      gaps: ends[i]?.gaps,
      oldOffset,
      atTime: atTime[i],
      explicit,
    });
    if (wanted === undefined) return [];
    return [{ topic, partition, oldOffset, newOffset: Math.min(Math.max(wanted, start), end) }];
  });
}

/** Validates a target from untyped code, where a typo would otherwise reset the group to the end. */
function isValid(target: OffsetResetTarget | undefined): boolean {
  switch (target?.to) {
    case 'earliest':
    case 'latest':
      return true;
    case 'offset':
      return Number.isInteger(target.offset);
    case 'timestamp':
      return Number.isInteger(target.timestamp) && target.timestamp >= 0;
    case 'shift':
      return Number.isInteger(target.by);
    case 'offsets':
      return Array.isArray(target.offsets) && target.offsets.every(({ offset }) => Number.isInteger(offset));
    default:
      return false;
  }
}

const isOf = (position: TopicPartition) => (each: TopicPartition) =>
  each.topic === position.topic && each.partition === position.partition;

function wantedOffset(
  target: OffsetResetTarget,
  of: {
    readonly start: number;
    readonly end: number;
    readonly gaps: OffsetGaps;
    readonly oldOffset: number | null;
    readonly atTime: ListedOffset | undefined;
    readonly explicit: number | undefined;
  },
): number | undefined {
  if (target.to === 'offsets') return of.explicit;
  if (target.to === 'earliest') return of.start;
  if (target.to === 'latest') return of.end;
  if (target.to === 'offset') return target.offset;
  if (target.to === 'shift')
    return of.oldOffset === null ? undefined : shifted(of.gaps, of.oldOffset, target.by);
  // If no record is at or after the target timestamp, reset to the end offset.
  return of.atTime === undefined || of.atTime.offset < 0 ? of.end : of.atTime.offset;
}
