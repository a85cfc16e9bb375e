/** Finds the offsets to which a group moves. */

import type { FileOffset } from '../../cli/groups/offsets-file.ts';
import type { Admin, CommittedOffset, ListedOffset, TopicPartition } from '../node.ts';

export type ResetTarget =
  | { readonly to: 'earliest' | 'latest' }
  | { readonly to: 'offset'; readonly offset: number }
  | { readonly to: 'timestamp'; readonly timestamp: number }
  | { readonly to: 'shift'; readonly by: number }
  | { readonly to: 'file'; readonly offsets: readonly FileOffset[] };

export interface OffsetMove extends TopicPartition {
  readonly oldOffset: number | null;
  readonly newOffset: number;
}

/**
 * Plans the moves. New offsets stay within what each partition holds. A partition without a committed offset
 * cannot be shifted and is left out.
 */
export async function planMoves(
  admin: Pick<Admin, 'listOffsets'>,
  partitions: readonly TopicPartition[],
  committed: readonly CommittedOffset[],
  target: ResetTarget,
): Promise<OffsetMove[]> {
  const [starts, ends] = await Promise.all([
    admin.listOffsets(partitions, 'earliest'),
    admin.listOffsets(partitions, 'latest'),
  ]);
  const atTime = target.to === 'timestamp' ? await admin.listOffsets(partitions, target) : [];
  return partitions.flatMap(({ topic, partition }, i) => {
    const [start, end] = [starts[i]?.offset ?? 0, ends[i]?.offset ?? 0];
    const oldOffset = committed.find(isOf({ topic, partition }))?.offset ?? null;
    const inFile = target.to === 'file' ? target.offsets.find(isOf({ topic, partition }))?.offset : undefined;
    const wanted = wantedOffset(target, { start, end, oldOffset, atTime: atTime[i], inFile });
    if (wanted === undefined) return [];
    return [{ topic, partition, oldOffset, newOffset: Math.min(Math.max(wanted, start), end) }];
  });
}

const isOf = (place: TopicPartition) => (each: TopicPartition) =>
  each.topic === place.topic && each.partition === place.partition;

function wantedOffset(
  target: ResetTarget,
  of: {
    readonly start: number;
    readonly end: number;
    readonly oldOffset: number | null;
    readonly atTime: ListedOffset | undefined;
    readonly inFile: number | undefined;
  },
): number | undefined {
  if (target.to === 'file') return of.inFile;
  if (target.to === 'earliest') return of.start;
  if (target.to === 'latest') return of.end;
  if (target.to === 'offset') return target.offset;
  if (target.to === 'shift') return of.oldOffset === null ? undefined : of.oldOffset + target.by;
  // Without a record at or after the time, the offset moves to the end.
  return of.atTime === undefined || of.atTime.offset < 0 ? of.end : of.atTime.offset;
}
