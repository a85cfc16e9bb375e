/** Copies one partition up to the cut, and shares the segments of an earlier backup where that is safe. */

import { assert } from '../../core/platform/assert.ts';
import type { Gap } from '../../core/protocol/errors/corrupt-records.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  type RecordBatchHeader,
  readBatchHeader,
} from '../../core/protocol/records/record-batch.ts';
import { emptyBatch } from '../../core/storage/log/corruption/gaps.ts';
import type { EpochStart } from '../../core/storage/log/leader-epochs.ts';
import type { AbortedTransaction } from '../../core/storage/log/producers/transactions.ts';
import { writeSegmentObject } from '../../core/storage/log/segment-object/writer.ts';
import type { ObjectStore } from '../../core/storage/object-store/object-store.ts';
import { BackupError } from './errors.ts';
import { bytesOf, type PartitionBackup, type SegmentBackup } from './manifest.ts';
import type { BackupChunk, CutPartition, CutTopic } from './source.ts';

/** A last segment below this share of the full size is copied again, so that small objects do not accumulate. */
const SMALL_SHARE = 1 / 128;
/** A compacted partition is copied again once its backup is this many times as large as its log. */
const GROWTH_MAX = 2;
const RESTARTS_MAX = 5;

/** What the copies of all partitions share. */
export interface CopyContext {
  readonly store: ObjectStore;
  readonly signal: AbortSignal;
  readonly segmentBytes: number;
  readonly chunkBytes: number;
  readonly allowGaps: boolean;
  read(topic: CutTopic, cut: CutPartition, offset: number, bytesMax: number): Promise<BackupChunk>;
  /** Returns an object name that has never been used. */
  nameFor(cut: CutPartition, offset: number): string;
  /** Repeats `upload` while the store is unavailable. */
  retrying<T>(upload: () => Promise<T>): Promise<T>;
}

/** The batches that the leader returns do not continue those that are copied. */
class Discontinuity extends Error {}

/** What a copy has learned from the batches of one segment, or of all so far. */
interface Scanned {
  readonly aborted: Map<number, AbortedTransaction>;
  readonly epochs: EpochStart[];
  /** The first offset of each transaction without a marker so far, keyed by producer id. */
  readonly open: Map<number, number>;
  readonly gaps: Gap[];
  /** The records outside control batches. */
  recordCount: number;
}

export class PartitionUploader {
  readonly topic: CutTopic;
  readonly cut: CutPartition;
  /** Invariant: once this is true, the segments end at `cut.endOffset`. */
  isDone = false;
  readonly #context: CopyContext;
  readonly #mayBeCompacted: boolean;
  /** The partition in the earlier backup, until its segments are adopted or discarded. */
  #base: PartitionBackup | undefined;
  /**
   * Invariant: contiguous, from `cut.startOffset` or below to at most `cut.endOffset`, and empty while `#base`
   * is set.
   */
  #segments: SegmentBackup[] = [];
  /** Invariant: within `#segments`. */
  #gaps: Gap[] = [];
  /** True while some of the segments belong to an earlier backup. */
  #isSharing = false;
  #open = new Map<number, number>();
  /** The leader epoch in which all copied batches were read, or `several`. */
  #readIn: number | 'several' | undefined;
  #readOffset = 0;

  constructor(context: CopyContext, topic: CutTopic, cut: CutPartition, base: PartitionBackup | undefined) {
    this.#context = context;
    this.topic = topic;
    this.cut = cut;
    this.#mayBeCompacted = topic.isCompacted || base?.isCompacted === true;
    this.#base = base && { ...base, segments: this.#sharedWith(base) };
  }

  /** The partition's entry for a checkpoint, or for the manifest once the copy is done. */
  get entry(): PartitionBackup {
    if (this.#base) return this.#base;
    const { partition, startOffset, stableOffset, endOffset, lastEpoch, committingProducerIds } = this.cut;
    return {
      partition,
      startOffset,
      stableOffset,
      endOffset,
      lastEpoch,
      isCompacted: this.topic.isCompacted || (this.#mayBeCompacted && !this.isDone),
      segments: [...this.#segments],
      openTransactions: Array.from(this.#open, ([producerId, firstOffset]) => ({
        producerId,
        firstOffset,
        isCommitted: committingProducerIds.includes(producerId),
      })),
      ...(this.#gaps.length > 0 && { gaps: [...this.#gaps] }),
      ...(this.cut.compactedOffset > 0 && { compactedOffset: this.cut.compactedOffset }),
    };
  }

  /** An estimate of the bytes that are still to be read. */
  get remainingBytes(): number {
    const { startOffset, endOffset, sizeBytes } = this.cut;
    const offset = Math.max(this.#offset, this.#readOffset, this.#base?.segments.at(-1)?.endOffset ?? 0);
    return offset >= endOffset
      ? 0
      : Math.ceil((sizeBytes * (endOffset - offset)) / (endOffset - startOffset));
  }

  /** Stops sharing the earlier backup's segments from the first one that is not available. */
  shareOnly(isAvailable: (segment: SegmentBackup) => boolean): void {
    const missing = this.#base?.segments.findIndex((segment) => !isAvailable(segment)) ?? -1;
    if (missing >= 0) this.#base?.segments.splice(missing);
  }

  /** Copies the partition. */
  async run(): Promise<void> {
    assert(!this.isDone && this.#segments.length === 0, 'a partition is copied once');
    if (this.#base && (await this.#continues(this.#base))) {
      await this.#adopt(this.#base);
      this.#readIn = 'several';
    }
    this.#base = undefined;
    for (let restarts = 0; this.#offset < this.cut.endOffset;) {
      try {
        await this.#context.retrying(() => this.#copySegment());
      } catch (error) {
        if (!(error instanceof Discontinuity)) throw error;
        if (++restarts > RESTARTS_MAX) throw this.#invalidated('kept changing while it was copied');
        this.#segments = [];
        this.#gaps = [];
        this.#isSharing = false;
        this.#open.clear();
        this.#readIn = undefined;
      }
    }
    this.isDone = true;
  }

  get #offset(): number {
    return this.#segments.at(-1)?.endOffset ?? this.cut.startOffset;
  }

  #sharedWith(base: PartitionBackup): SegmentBackup[] {
    const { startOffset, stableOffset, endOffset, sizeBytes } = this.cut;
    const smallBytes = this.#context.segmentBytes * SMALL_SHARE;
    // The footer of a segment beyond the last stable offset lacks the transactions that aborted later.
    const settled = Math.min(base.stableOffset, stableOffset);
    const segments = base.segments.filter(
      (each) => each.endOffset > startOffset && each.endOffset <= settled,
    );
    const [first, last] = [segments[0], segments.at(-1)];
    if (!first || !last || first.baseOffset > startOffset || base.endOffset > endOffset) return [];
    // A topic that is no longer compacted would keep the values that compaction has since removed permanently.
    const wasCompacted = base.isCompacted || (base.compactedOffset ?? 0) !== this.cut.compactedOffset;
    if (wasCompacted && !this.topic.isCompacted) return [];
    if (this.#mayBeCompacted && bytesOf(segments) > GROWTH_MAX * sizeBytes + smallBytes) return [];
    return last.endOffset < endOffset && last.sizeBytes < smallBytes ? segments.slice(0, -1) : segments;
  }

  /** Checks that no unclean election has replaced records or markers that the earlier backup saw. */
  async #continues({ segments, endOffset, lastEpoch }: PartitionBackup): Promise<boolean> {
    if (segments.length === 0) return false;
    if (lastEpoch === this.cut.lastEpoch) return true;
    return (await this.#context.read(this.topic, this.cut, endOffset, 0)).previousEpoch === lastEpoch;
  }

  /** Adopts the earlier backup's segments, up to the first one with a gap that the cluster can now fill. */
  async #adopt({ segments, gaps = [] }: PartitionBackup): Promise<void> {
    const { startOffset } = this.cut;
    let sharedOffset = segments.at(-1)?.endOffset ?? 0;
    const current = gaps
      .filter(({ endOffset }) => endOffset > startOffset)
      .map(({ baseOffset, endOffset }) => ({ baseOffset: Math.max(baseOffset, startOffset), endOffset }));
    for (const { baseOffset, endOffset } of current) {
      if (baseOffset >= sharedOffset) break;
      for (let offset = baseOffset; offset < endOffset && baseOffset < sharedOffset;) {
        const { gapEndOffset = 0 } = await this.#read(offset, 1);
        if (gapEndOffset === 0) sharedOffset = baseOffset;
        offset = gapEndOffset;
      }
    }
    this.#segments = segments.filter(({ endOffset }) => endOffset <= sharedOffset);
    this.#gaps = current.filter(({ endOffset }) => endOffset <= this.#offset);
    this.#isSharing = this.#segments.length > 0;
  }

  /** Reads a chunk. A batch without records stands in for a corrupt range, so that offsets stay contiguous. */
  async #read(offset: number, bytesMax: number): Promise<BackupChunk> {
    const chunk = await this.#context.read(this.topic, this.cut, offset, bytesMax);
    const { gapEndOffset: endOffset = 0, previousEpoch } = chunk;
    if (endOffset === 0) return chunk;
    if (!this.#context.allowGaps)
      throw new BackupError(
        'CORRUPT',
        `the offsets ${offset} to ${endOffset - 1} of ${this.topic.name}-${this.cut.partition} are corrupt in the ` +
          'cluster; use --allow-gaps to back up everything else',
      );
    return {
      ...chunk,
      records: [emptyBatch({ baseOffset: offset, endOffset }, previousEpoch)],
      nextOffset: endOffset,
    };
  }

  async #copySegment(): Promise<void> {
    const { store, signal } = this.#context;
    const scanned: Scanned = {
      aborted: new Map(),
      epochs: [],
      open: new Map(this.#open),
      gaps: [],
      recordCount: 0,
    };
    const { name, sizeBytes, checksum, baseOffset, endOffset, maxTimestamp } = await writeSegmentObject(
      store,
      this.#context.nameFor(this.cut, this.#offset),
      this.#runs(scanned),
      () => ({
        aborted: [...scanned.aborted.values()].sort((a, b) => a.firstOffset - b.firstOffset),
        epochs: scanned.epochs,
      }),
      { signal },
    );
    const fromOffset = this.#offset;
    const continues = this.#segments.length === 0 ? baseOffset <= fromOffset : baseOffset === fromOffset;
    assert(continues, 'a segment continues the previous one', { name, baseOffset, fromOffset });
    assert(endOffset <= this.cut.endOffset, 'a segment ends within the cut', { name, endOffset });
    const { recordCount } = scanned;
    this.#segments.push({ name, sizeBytes, checksum, baseOffset, endOffset, maxTimestamp, recordCount });
    for (const gap of scanned.gaps) {
      const adjacent = this.#gaps.at(-1)?.endOffset === gap.baseOffset ? this.#gaps.pop() : undefined;
      this.#gaps.push({ baseOffset: (adjacent ?? gap).baseOffset, endOffset: gap.endOffset });
    }
    this.#open = scanned.open;
  }

  /** Yields the batches of the next segment, and reads one chunk ahead. */
  async *#runs(scanned: Scanned): AsyncGenerator<Uint8Array> {
    const { segmentBytes, chunkBytes } = this.#context;
    const { stableOffset, endOffset } = this.cut;
    const read = (offset: number) => this.#read(offset, chunkBytes);
    this.#readOffset = this.#offset;
    let next: Promise<BackupChunk> | undefined = read(this.#offset);
    for (let bytes = 0; next;) {
      const chunk: BackupChunk = await next;
      const { records, nextOffset, leaderEpoch } = chunk;
      const isFull = records.reduce((sum, { length }) => sum + length, bytes) >= segmentBytes;
      next = isFull || nextOffset >= endOffset ? undefined : read(nextOffset);
      // A failure is reported when the chunk is needed.
      next?.catch(() => {});
      this.#readIn = (this.#readIn ?? leaderEpoch) === leaderEpoch ? leaderEpoch : 'several';
      for (const each of chunk.aborted) scanned.aborted.set(each.lastOffset, each);
      if (records.length === 0) throw this.#invalidated('was compacted beyond the end of the backup');
      if (chunk.gapEndOffset) scanned.gaps.push({ baseOffset: this.#readOffset, endOffset: nextOffset });
      for (const run of records) {
        for (let position = 0; position < run.length;) {
          const header = readBatchHeader(run, position);
          this.#scan(header, scanned);
          position += header.sizeBytes;
          bytes += header.sizeBytes;
          // Ending the segment at the last stable offset lets the next backup share it.
          if (this.#readOffset !== stableOffset || bytes < segmentBytes * SMALL_SHARE) continue;
          yield run.subarray(0, position);
          return;
        }
        yield run;
      }
    }
  }

  #scan(header: RecordBatchHeader, scanned: Scanned): void {
    const { epochs, open, gaps } = scanned;
    const { baseOffset, attributes, producerId, partitionLeaderEpoch: epoch } = header;
    const { startOffset, stableOffset, endOffset } = this.cut;
    const nextOffset = lastOffsetOf(header) + 1;
    if (nextOffset > endOffset) throw this.#invalidated('was compacted beyond the end of the backup');
    const isFirst = this.#readOffset === startOffset;
    if (isFirst ? baseOffset > startOffset : baseOffset !== this.#readOffset) throw new Discontinuity();
    // A removed record may be a tombstone whose key still has a value in batches from another replica or time.
    // The topic may also have been compacted only between two backups.
    const hasRemoved = header.recordCount < nextOffset - baseOffset && gaps.at(-1)?.endOffset !== nextOffset;
    if (hasRemoved && (this.#isSharing || (this.#mayBeCompacted && this.#readIn === 'several')))
      throw new Discontinuity();
    if ((attributes & ATTRIBUTE.control) === 0) scanned.recordCount += header.recordCount;
    this.#readOffset = nextOffset;
    if (epoch > (epochs.at(-1)?.epoch ?? -1)) epochs.push({ epoch, startOffset: baseOffset });
    if (nextOffset <= stableOffset || (attributes & ATTRIBUTE.transactional) === 0) return;
    if ((attributes & ATTRIBUTE.control) !== 0) open.delete(producerId);
    else if (!open.has(producerId)) open.set(producerId, baseOffset);
  }

  #invalidated(problem: string): BackupError {
    return new BackupError('INVALIDATED', `${this.topic.name}-${this.cut.partition} ${problem}`);
  }
}
