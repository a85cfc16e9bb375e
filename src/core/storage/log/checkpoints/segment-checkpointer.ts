/**
 * Writes segment checkpoints, so that crash recovery scans only the most recent writes.
 *
 * The producer states in memory describe the log end, which is ahead of the disk. A checkpoint is therefore
 * captured in one cycle and written in a later one, once its records are written and committed. Waiting for the
 * commit means that an ordinary truncation never reaches below a checkpoint, and that every transaction marker
 * before a checkpoint is final.
 */

import type { LogFiles } from '../files/log-files.ts';
import type { LogState } from '../log-state.ts';
import type { ProducerStates } from '../producers/producer-states.ts';
import { noTransactions, type SegmentTransactions } from '../producers/transactions.ts';
import { CorruptSegment } from '../reading/log-reader.ts';
import type { Segment } from '../segments/segment.ts';
import { scanSegment } from '../segments/segment-scan.ts';
import { encodeEpochs } from './checkpoint-format.ts';
import { type CheckpointSections, encodeSegmentCheckpoint } from './segment-checkpoint.ts';

/** The pause between two checkpoint cycles. */
export const CHECKPOINT_CYCLE_MS = 500;
/** Bounds the cost of a cycle, however many partitions receive writes. */
export const CHECKPOINTS_PER_CYCLE_MAX = 64;
/** Scanning fewer bytes than this is faster than reading a checkpoint. */
const SAVED_BYTES_MIN = 64 * 2 ** 10;
/** Bounds the index in a checkpoint to 160 KiB. The full index of a 1 GiB segment can have 5 MiB. */
const INDEX_ENTRIES_MAX = 8192;
/** A checkpoint is replaced only after this many times its size was appended, to limit write amplification. */
const APPENDED_RATIO_MIN = 16;

/**
 * Runs one cycle. It writes the checkpoints that are ready, and then captures those of the logs with the longest
 * scans, until at most `scanBytes` remain to be scanned in the others. It looks only at the logs named in
 * `changed`, and removes the names of those that need nothing.
 */
export async function checkpointSegments(
  changed: Set<string>,
  find: (name: string) => SegmentCheckpointer | undefined,
  scanBytes: number,
  isStopping: () => boolean,
): Promise<void> {
  const due: { readonly log: SegmentCheckpointer; readonly bytes: number }[] = [];
  let totalBytes = 0;
  for (const name of [...changed]) {
    const log = find(name);
    if (isStopping()) return;
    if (log?.mustWrite) await log.write();
    const bytes = log?.savedBytes ?? 0;
    if (!log || bytes <= Math.min(scanBytes, Math.max(SAVED_BYTES_MIN, log.fileBytes * APPENDED_RATIO_MIN))) {
      if (!log?.mustWrite) changed.delete(name);
      continue;
    }
    due.push({ log, bytes });
    totalBytes += bytes;
  }
  for (const { log, bytes } of due.sort((a, b) => b.bytes - a.bytes).slice(0, CHECKPOINTS_PER_CYCLE_MAX)) {
    if (totalBytes <= scanBytes) return;
    log.capture();
    totalBytes -= bytes;
  }
}

interface Captured {
  readonly segment: Segment;
  readonly endOffset: number;
  readonly sizeBytes: number;
  /** The log's generation. A truncation changes it, which invalidates the captured state. */
  readonly generation: number;
  readonly sections: CheckpointSections;
}

/** Maintains the segment checkpoint of one log. */
export class SegmentCheckpointer {
  /** The size of the last checkpoint that this process wrote. */
  fileBytes = 0;
  readonly #state: LogState;
  readonly #files: LogFiles;
  readonly #exclusively: (act: () => Promise<void>) => Promise<void>;
  #captured: Captured | undefined;

  /** `exclusively` serializes a job with the log's truncations and segment swaps. */
  constructor(state: LogState, files: LogFiles, exclusively: (act: () => Promise<void>) => Promise<void>) {
    this.#state = state;
    this.#files = files;
    this.#exclusively = exclusively;
  }

  /** The number of bytes that a new checkpoint would save recovery from scanning. It is 0 if none can be captured. */
  get savedBytes(): number {
    const { active, failed, truncation } = this.#state;
    return this.#captured || failed || truncation ? 0 : active.sizeBytes - active.checkpointedBytes;
  }

  /** True if `write` may have something to do. */
  get mustWrite(): boolean {
    return this.#state.failed ? this.#state.hasCheckpoint : this.#captured !== undefined;
  }

  /** Captures the state at the log end. */
  capture(): void {
    const state = this.#state;
    const { active: segment, generation } = state;
    const { index, endOffset, sizeBytes } = segment;
    if (index === undefined || this.savedBytes === 0) return;
    const sections = {
      ...index.thinned(INDEX_ENTRIES_MAX).encode(),
      epochs: encodeEpochs(state.epochs.entries.filter(({ startOffset }) => startOffset < endOffset)),
      producers: state.encodedProducers(),
    };
    this.#captured = { segment, endOffset, sizeBytes, generation, sections };
  }

  /**
   * Writes the captured checkpoint if it is ready. A corrupt log loses its checkpoint instead, so that the next
   * recovery does not skip the corruption.
   */
  write(): Promise<void> {
    return this.#exclusively(() => (this.#state.failed ? this.#remove() : this.#writeCaptured()));
  }

  /** Durably removes the checkpoint if it covers records from `offset` on. Call it before truncating them. */
  async beforeTruncation(offset: number): Promise<void> {
    if (!this.#state.hasCheckpoint) return;
    const checkpoint = await this.#files.readCheckpoint(this.#state.config.indexIntervalBytes);
    if (checkpoint === undefined || checkpoint.index.endOffset > offset) await this.#remove();
  }

  /** Durably removes the checkpoint unless it is in the active segment. Call it before rewriting closed segments. */
  async beforeCompaction(): Promise<void> {
    if (this.#state.hasCheckpoint && this.#state.active.checkpointedBytes === 0) await this.#remove();
  }

  /**
   * Rebuilds the producer states at the end of a truncated segment from the checkpoint and the batches after it.
   * Returns `undefined` if the segment has no checkpoint.
   * @throws CorruptSegment
   */
  async statesAfter(
    segment: Segment,
    nowWallMs: number,
  ): Promise<{ readonly producers: ProducerStates; readonly transactions: SegmentTransactions } | undefined> {
    if (!this.#state.hasCheckpoint) return undefined;
    const { baseOffset, endOffset, sizeBytes: endPosition } = segment;
    const checkpoint = await this.#files.readCheckpoint(this.#state.config.indexIntervalBytes);
    if (checkpoint?.index.baseOffset !== baseOffset || checkpoint.index.endOffset > endOffset)
      return undefined;
    const producers = this.#state.producers.replacedBy(checkpoint.producers);
    const transactions = { ...noTransactions(), aborted: [...checkpoint.aborted] };
    const from = { position: checkpoint.index.sizeBytes, offset: checkpoint.index.endOffset, endPosition };
    const { nextOffset } = await scanSegment(this.#files, baseOffset, from, (header, _, bytes) => {
      const aborted = producers.update(header, bytes, nowWallMs);
      if (aborted !== undefined) transactions.aborted.push(aborted);
    });
    if (nextOffset < endOffset) throw new CorruptSegment(segment, nextOffset);
    return { producers, transactions };
  }

  async #writeCaptured(): Promise<void> {
    const state = this.#state;
    if (this.#captured?.generation !== state.generation || this.#captured.segment.removed) {
      this.#captured = undefined;
      return;
    }
    const { segment, endOffset, sizeBytes, sections } = this.#captured;
    if (endOffset > Math.min(state.syncedOffset, state.highWatermark)) return;
    // Recovery skips the earlier segments too, so their producer snapshots must be on disk.
    if (state.rolled.some((rolled) => rolled.segment.baseOffset < segment.baseOffset)) return;
    this.#captured = undefined;
    const bytes = encodeSegmentCheckpoint(segment.baseOffset, sections, endOffset <= state.durableOffset);
    state.hasCheckpoint = true;
    await this.#files.writeCheckpoint(bytes);
    this.fileBytes = bytes.length;
    segment.checkpointedBytes = sizeBytes;
  }

  async #remove(): Promise<void> {
    await this.#files.removeCheckpoint();
    this.#state.hasCheckpoint = false;
    for (const segment of this.#state.segments) segment.checkpointedBytes = 0;
  }
}
