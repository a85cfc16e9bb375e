/** Finds out what each partition will contain, before anything is written. */

import { readUtf8 } from '../../../core/protocol/bytes/utf8.ts';
import { ATTRIBUTE, readBatchHeader, splitBatches } from '../../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../../core/protocol/records/record-cursor.ts';
import { readFooter } from '../../../core/storage/log/segment-object/reader.ts';
import {
  isStoreError,
  ObjectStoreError,
  type ReadableObjectStore,
} from '../../../core/storage/object-store/object-store.ts';
import { abortedIn, type OffsetRange, type PartitionBackup, type SegmentBackup } from '../manifest.ts';
import type { Selection } from './batch-rewriter.ts';
import { type BackupRange, readBackupRange, segmentsIn } from './partition-reader.ts';
import { PointInTime } from './point-in-time.ts';
import type { Target } from './target.ts';

/** Every dead letter of a sink has this header. */
const DEAD_LETTER_HEADER = '__connect.errors.topic';

/** Offsets whose records are lost to corruption. */
export interface Gap extends OffsetRange {
  readonly reason: string;
}

/** What one partition will contain. */
export interface PartitionPlan {
  readonly partition: number;
  /** In ascending order. The offsets between two ranges are `missing`. */
  readonly ranges: readonly BackupRange[];
  readonly selection: Selection;
  /** The segments that the copy reads. */
  readonly segments: readonly SegmentBackup[];
  readonly records: number;
  /** The records that retention may delete right after the restore. */
  readonly oldRecords: number;
  readonly gaps: readonly Gap[];
  /** The lowest timestamp of the records that the point in time leaves out, or Infinity if it leaves out none. */
  readonly earliestOmittedMs: number;
  /** The omitted records from before the point in time that follow one with a much later timestamp. */
  readonly hiddenRecords: number;
  /** Offsets that no backup has, because they were deleted, possibly after the point in time. */
  readonly missing: OffsetRange | undefined;
  /** True if no record after `missing` is restored, so that the point in time may lie among the missing ones. */
  readonly endsInMissing: boolean;
  /** True if compaction may have replaced records from before the point in time by later ones. */
  readonly isCompactedSince: boolean;
  /** True if the erasure deadline may have removed single records that existed at the point in time. */
  readonly isErasedSince: boolean;
}

/** What the surveys of all partitions share. */
export interface SurveyContext {
  readonly target: Target;
  readonly store: ReadableObjectStore;
  /** The commits whose markers the backup may lack, by producer id. */
  readonly commitTimes: ReadonlyMap<number, number>;
  readonly allowGaps: boolean;
  /** Reads all records, even those that the manifest has counted. */
  readonly isThorough: boolean;
  /** Sinks are not rewound, so their dead letters from after the point in time must stay. */
  readonly keepsDeadLetters: boolean;
}

interface SurveyRequest {
  readonly topic: string;
  readonly backup: PartitionBackup;
  readonly untilMs: number | undefined;
  /** The same partition in the last backup before `untilMs`. */
  readonly earlier: PartitionBackup | undefined;
  readonly expiresBeforeMs: number;
  /** The offset at which the topic began. */
  readonly firstOffset: number;
}

/** Returns the plan of a partition that has never had a record. */
export const emptyPartition = (partition: number): PartitionPlan => ({
  partition,
  ranges: [],
  selection: { startOffset: 0, endOffset: 0, plainEndOffset: 0, omitted: [] },
  segments: [],
  records: 0,
  oldRecords: 0,
  gaps: [],
  earliestOmittedMs: Number.POSITIVE_INFINITY,
  hiddenRecords: 0,
  missing: undefined,
  endsInMissing: false,
  isCompactedSince: false,
  isErasedSince: false,
});

/** Reads as much of a partition's backup as its plan requires. @throws ObjectStoreError */
export async function surveyPartition(
  context: SurveyContext,
  request: SurveyRequest,
): Promise<PartitionPlan> {
  const { target, store, allowGaps } = context;
  const { topic, backup, untilMs, earlier, expiresBeforeMs } = request;
  const ranges = rangesOf(backup, earlier);
  const startOffset = ranges[0]?.baseOffset ?? 0;
  const scan = new PointInTime({
    untilMs: untilMs ?? Number.POSITIVE_INFINITY,
    startOffset,
    settled: earlier,
    expiresBeforeMs,
  });
  const gaps = new Map(ranges.flatMap(recordedGaps).map((gap) => [gap.baseOffset, gap]));
  const onGap = (gap: OffsetRange, error: ObjectStoreError) => {
    const message = `${error.message} (${topic}-${backup.partition}); restore another backup, or add --allow-gaps to restore all other records`;
    if (!allowGaps) throw new ObjectStoreError(error.kind, error.objectName, message);
    gaps.set(gap.baseOffset, { ...gap, reason: error.message });
  };
  let hasDeadLetters: boolean | undefined;
  for (const range of ranges)
    for (const segment of segmentsIn(range))
      await target.retry(async (_, progressed) => {
        const signal = target.newSignal();
        const baseOffset = Math.max(range.baseOffset, segment.baseOffset, scan.nextOffset);
        const endOffset = Math.min(range.endOffset, segment.endOffset);
        const mayCount = untilMs === undefined && !context.isThorough && !scan.isOld;
        if (
          mayCount &&
          baseOffset === segment.baseOffset &&
          (await isCounted(store, backup, segment, signal))
        )
          return scan.addCounted(endOffset, segment.recordCount ?? 0);
        const rest = { backup: range.backup, baseOffset, endOffset };
        for await (const { batches, aborted } of readBackupRange(rest, { store, signal, onGap })) {
          target.checkRunning();
          if (untilMs !== undefined && context.keepsDeadLetters)
            hasDeadLetters ??= startsWithDeadLetter(batches);
          scan.add(batches, aborted);
          progressed();
        }
      });
  if (hasDeadLetters) return surveyPartition(context, { ...request, untilMs: undefined, earlier: undefined });
  const cut = scan.end(context.commitTimes);
  const { records, oldRecords, earliestOmittedMs, hiddenRecords, lastSelectedOffset, isSparse } = scan.tally;
  const isCut = earliestOmittedMs < Number.POSITIVE_INFINITY;
  const { endOffset } = backup;
  const selection = isCut ? cut : { startOffset, endOffset, plainEndOffset: endOffset, omitted: [] };
  const knownEnd = earlier?.stableOffset ?? request.firstOffset;
  const isMissing = untilMs !== undefined && backup.startOffset > knownEnd;
  return {
    partition: backup.partition,
    ranges,
    selection,
    segments: ranges.flatMap(segmentsIn).filter(({ baseOffset }) => baseOffset < selection.endOffset),
    records,
    oldRecords,
    gaps: [...gaps.values()]
      .filter(({ baseOffset }) => baseOffset < selection.endOffset)
      .sort((a, b) => a.baseOffset - b.baseOffset),
    earliestOmittedMs,
    hiddenRecords,
    missing: isMissing ? { baseOffset: knownEnd, endOffset: backup.startOffset } : undefined,
    endsInMissing: isMissing && lastSelectedOffset < backup.startOffset,
    isCompactedSince: isCut && isSparse && backup.isCompacted,
    isErasedSince: untilMs !== undefined && scan.tally.hasErased,
  };
}

/**
 * The earlier backup supplies what it can, because records may have been deleted or compacted since. Its footers
 * know the outcome of every transaction only up to its last stable offset.
 */
function rangesOf(backup: PartitionBackup, earlier: PartitionBackup | undefined): BackupRange[] {
  const baseOffset = Math.max(backup.startOffset, earlier?.stableOffset ?? 0);
  const later = { backup, baseOffset, endOffset: backup.endOffset };
  if (!earlier) return [later];
  const { startOffset, stableOffset } = earlier;
  return [
    { backup: earlier, baseOffset: startOffset, endOffset: Math.max(startOffset, stableOffset) },
    later,
  ];
}

function recordedGaps({ backup, baseOffset, endOffset }: BackupRange): Gap[] {
  return (backup.gaps ?? [])
    .filter((gap) => gap.endOffset > baseOffset && gap.baseOffset < endOffset)
    .map((gap) => ({ ...gap, reason: 'they were corrupt in the cluster when the backup was created' }));
}

/** True if the manifest's count of a segment is the number of its committed records. */
async function isCounted(
  store: ReadableObjectStore,
  backup: PartitionBackup,
  segment: SegmentBackup,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  if (segment.recordCount === undefined) return false;
  try {
    const { aborted } = await readFooter(store, segment, { signal });
    return abortedIn(backup, aborted).every(({ firstOffset }) => firstOffset >= segment.endOffset);
  } catch (error) {
    // Reading the records reports the damage.
    if (isStoreError(error, 'corrupt') || isStoreError(error, 'not-found')) return false;
    throw error;
  }
}

/** Returns undefined if the batches have no record. */
function startsWithDeadLetter(batches: Uint8Array): boolean | undefined {
  for (const batch of splitBatches(batches)) {
    const header = readBatchHeader(batch);
    const cursor = new RecordCursor(batch, header);
    if ((header.attributes & ATTRIBUTE.control) !== 0 || !cursor.next()) continue;
    const names: string[] = [];
    cursor.readHeaders((start, end) => names.push(readUtf8(cursor.bytes, start, end)));
    return names.includes(DEAD_LETTER_HEADER);
  }
  return undefined;
}
