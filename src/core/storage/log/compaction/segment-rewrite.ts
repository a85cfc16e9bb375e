/** Writes the retained records of several segments into one new segment. */

import type { Disk, DiskFile } from '../../../platform/ports.ts';
import { type EncodedIndex, SegmentIndex } from '../segments/segment-index.ts';
import type { ReadBatch } from '../segments/segment-scan.ts';
import { BatchPacker } from './batch-packer.ts';
import { type CompactionRules, Compactor } from './compactor.ts';

/** Describes the segment that will replace the segments between the offsets `from` and `to`. */
export interface NewSegment {
  /** Without a path, nothing is written. That finds out whether anything would change. */
  readonly path: string | undefined;
  readonly from: number;
  readonly to: number;
  readonly batchBytesMax: number;
  readonly indexIntervalBytes: number;
}

export interface WrittenSegment {
  readonly sizeBytes: number;
  readonly maxTimestamp: number;
  readonly index: EncodedIndex;
  /** The number of changes to batch contents, from `Compactor.changes`. */
  readonly changes: number;
  readonly removedMarkers: ReadonlySet<number>;
  readonly recordsRead: number;
  readonly recordsKept: number;
  readonly keylessRecords: number;
  /** From `Compactor.deleteHorizonMs`. */
  readonly deleteHorizonMs: number;
  readonly firstHorizonMs: number;
  /** From `Compactor.purgedOffset`. */
  readonly purgedOffset: number;
  readonly purgedTombstonesOffset: number;
  readonly firstTombstoneOffset: number;
}

export class SegmentRewrite {
  readonly #file: DiskFile | undefined;
  readonly #endOffset: number;
  readonly #compactor: Compactor;
  readonly #packer: BatchPacker;
  readonly #index: SegmentIndex;
  /** The batches to write next. */
  #parts: Uint8Array[] = [];
  #position = 0;

  static async begin(disk: Disk, segment: NewSegment, rules: CompactionRules): Promise<SegmentRewrite> {
    const file = segment.path === undefined ? undefined : await disk.open(segment.path, { create: true });
    await file?.truncate(0);
    return new SegmentRewrite(file, segment, rules);
  }

  private constructor(
    file: DiskFile | undefined,
    { from, to, batchBytesMax, indexIntervalBytes }: NewSegment,
    rules: CompactionRules,
  ) {
    this.#file = file;
    this.#endOffset = to;
    this.#compactor = new Compactor(rules);
    this.#index = new SegmentIndex(from, indexIntervalBytes);
    this.#packer = new BatchPacker(from, batchBytesMax, (batch, indexed) => {
      this.#parts.push(batch);
      this.#index.add(indexed);
    });
  }

  /** Returns the number of changes so far. */
  async add(batches: readonly ReadBatch[]): Promise<number> {
    for (const { header, batch } of batches) this.#compactor.add(header, batch, this.#packer);
    await this.#write();
    return this.#compactor.changes;
  }

  /** Writes the remaining batches and returns the segment's index and statistics. */
  async finish(): Promise<WrittenSegment> {
    this.#packer.coverTo(this.#endOffset);
    await this.#write();
    const { sizeBytes, maxTimestamp } = this.#index;
    const { changes, removedMarkers, recordsRead, recordsKept, keylessRecords, deleteHorizonMs } =
      this.#compactor;
    const counts = { changes, removedMarkers, recordsRead, recordsKept, keylessRecords, deleteHorizonMs };
    const { firstHorizonMs, firstTombstoneOffset, purgedOffset, purgedTombstonesOffset } = this.#compactor;
    const tombstones = { firstHorizonMs, firstTombstoneOffset, purgedOffset, purgedTombstonesOffset };
    return { sizeBytes, maxTimestamp, index: this.#index.encode(), ...counts, ...tombstones };
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }

  /**
   * Writes and fsyncs the pending batches. The new segment is fsynced in small pieces, because one fsync of
   * many megabytes at the end would occupy the disk and delay produce requests.
   */
  async #write(): Promise<void> {
    const parts = this.#parts;
    this.#parts = [];
    if (parts.length > 0) await this.#file?.writeDurably(this.#position, parts);
    for (const { length } of parts) this.#position += length;
  }
}
