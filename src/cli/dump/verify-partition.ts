/** Checks a log's index files and its epoch checkpoint against its segments. */

import type { Disk } from '../../core/platform/ports.ts';
import { lastOffsetOf, type RecordBatchHeader } from '../../core/protocol/records/record-batch.ts';
import type { OffsetsCheckpoint } from '../../core/storage/log/checkpoints/checkpoint-format.ts';
import { readIfExists } from '../../core/storage/log/files/file-helpers.ts';
import { type EpochStart, LeaderEpochs } from '../../core/storage/log/leader-epochs.ts';
import { readIndexTrailer, SegmentIndex } from '../../core/storage/log/segments/segment-index.ts';
import { fileName } from './log-directory.ts';

/**
 * The result of checking a segment's index files. `absent` and `outdated` are not errors: index files only
 * speed up lookups, and they are not written until the segment is closed.
 */
export interface IndexVerdict {
  readonly status: 'matches' | 'absent' | 'outdated' | 'damaged' | 'wrong';
  readonly problem?: string;
}

/** Notes the position of each batch of a segment, and checks the segment's index files against them. */
export class SegmentVerifier {
  readonly #baseOffset: number;
  readonly #positionOf = new Map<number, number>();
  /**
   * The batches that raised the segment's maximum timestamp, in log order. The time index is checked against
   * them.
   */
  readonly #peaks: { readonly timestamp: number; readonly position: number }[] = [];
  #endOffset: number;
  #sizeBytes = 0;

  constructor(baseOffset: number) {
    this.#baseOffset = baseOffset;
    this.#endOffset = baseOffset;
  }

  add(header: RecordBatchHeader, position: number): void {
    this.#positionOf.set(header.baseOffset, position);
    this.#endOffset = lastOffsetOf(header) + 1;
    this.#sizeBytes = position + header.sizeBytes;
    const { maxTimestamp: timestamp } = header;
    if (timestamp > (this.#peaks.at(-1)?.timestamp ?? -1)) this.#peaks.push({ timestamp, position });
  }

  async verifyIndex(disk: Disk, directory: string): Promise<IndexVerdict> {
    const offsets = await readIfExists(disk, `${directory}/${fileName(this.#baseOffset, '.index')}`);
    const timestamps = await readIfExists(disk, `${directory}/${fileName(this.#baseOffset, '.timeindex')}`);
    if (offsets === undefined || timestamps === undefined) return { status: 'absent' };
    const trailers = [readIndexTrailer(offsets), readIndexTrailer(timestamps)];
    if (trailers.includes(undefined)) return { status: 'damaged', problem: 'its checksum does not match' };
    const isCurrent = trailers.every(
      (trailer) => trailer?.endOffset === this.#endOffset && trailer.sizeBytes === this.#sizeBytes,
    );
    if (!isCurrent) return { status: 'outdated' };
    const index = SegmentIndex.decode(offsets, timestamps, {
      baseOffset: this.#baseOffset,
      endOffset: this.#endOffset,
      sizeBytes: this.#sizeBytes,
      intervalBytes: 1,
    });
    const problem = index ? this.#problemOf(index) : 'the offset index and the time index do not match';
    return problem === undefined ? { status: 'matches' } : { status: 'wrong', problem };
  }

  #problemOf(index: SegmentIndex): string | undefined {
    for (const offset of this.#positionOf.keys()) {
      const entry = index.floor(offset);
      const actual = this.#positionOf.get(entry.offset);
      if (entry.offset > offset || actual !== entry.position)
        return `the index has offset ${entry.offset} at byte ${entry.position}, but its position in the segment is ${actual ?? 'none'}`;
    }
    for (const { timestamp, position } of this.#peaks) {
      if (index.floorByTimestamp(timestamp).position > position)
        return `a search for timestamp ${timestamp} would miss the batch at byte ${position}`;
    }
    return undefined;
  }
}

/** Collects the leader epochs of a log's batches, and checks `leader-epoch-checkpoint` against them. */
export class EpochVerifier {
  readonly #epochs = new LeaderEpochs();
  #startOffset: number | undefined;
  #endOffset = 0;

  add(header: RecordBatchHeader): void {
    this.#startOffset ??= header.baseOffset;
    this.#epochs.assign(header.partitionLeaderEpoch, header.baseOffset);
    this.#endOffset = lastOffsetOf(header) + 1;
  }

  /**
   * Describes a mismatch between the leader epoch checkpoint and the log's batches, or returns undefined. The
   * comparison stops before the segment that contains the recovery point. From there on, a mismatch is
   * harmless, because log recovery rebuilds the epochs from the batches.
   */
  problemOf(
    entries: readonly EpochStart[] | undefined,
    segments: readonly number[],
    checkpoint: OffsetsCheckpoint | undefined,
  ): string | undefined {
    if (entries === undefined) return 'its checksum does not match';
    if (this.#startOffset === undefined) return undefined;
    const { logStartOffset = 0, recoveryPoint = 0 } = checkpoint ?? {};
    const start = Math.max(logStartOffset, this.#startOffset);
    const end = Math.min(segments.findLast((base) => base < recoveryPoint) ?? 0, this.#endOffset);
    if (end <= start) return undefined;
    const inLog = clip(this.#epochs, start, end);
    const inFile = clip(new LeaderEpochs(entries), start, end);
    const missing = inLog.find((entry) => !has(inFile, entry));
    const extra = inFile.find((entry) => !has(inLog, entry));
    if (missing) return `it lacks epoch ${missing.epoch}, which begins at offset ${missing.startOffset}`;
    if (extra) return `it says that epoch ${extra.epoch} begins at offset ${extra.startOffset}`;
    return undefined;
  }
}

/**
 * Restricts leader epoch entries to the offsets from `start` to `end`, so that the checkpoint can be compared
 * with the log's batches. The checkpoint can also hold what the batches cannot show: an epoch that began
 * before the first record or after the last one.
 */
function clip(epochs: LeaderEpochs, start: number, end: number): readonly EpochStart[] {
  epochs.truncateFromStart(start + 1);
  return epochs.entries
    .filter(({ startOffset }) => startOffset < end)
    .map(({ epoch, startOffset }) => ({ epoch, startOffset: Math.max(start, startOffset) }));
}

function has(entries: readonly EpochStart[], { epoch, startOffset }: EpochStart): boolean {
  return entries.some((each) => each.epoch === epoch && each.startOffset === startOffset);
}
