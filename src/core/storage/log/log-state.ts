/**
 * The in-memory state of a partition log: its appends, how much of them is on disk, and any pending
 * truncation. All methods are synchronous and do no I/O. `writing/log-writer.ts` writes the state to disk and reports
 * its progress through `published`.
 */

import { assert } from '../../platform/assert.ts';
import { asStored } from '../../platform/time/stored-dates.ts';
import type { RecordBatchHeader } from '../../protocol/records/record-batch.ts';
import { encodeProducers } from './checkpoints/checkpoint-format.ts';
import type { GapFiles } from './corruption/gaps.ts';
import { type EpochStart, LeaderEpochs } from './leader-epochs.ts';
import type { LogConfig } from './log-config.ts';
import { openOffsetOf, type ProducerEntry, type ProducerStates } from './producers/producer-states.ts';
import type { Tail } from './reading/tail-cache.ts';
import { type LastPurge, NOTHING_PENDING, type PendingErasure } from './retention/erasure-backlog.ts';
import { expiredSegments, segmentBytesOf } from './retention/retention.ts';
import { Segment, segmentFor } from './segments/segment.ts';
import { indexedBatch, type SegmentIndex } from './segments/segment-index.ts';

/** The deleted records of a smaller segment are not worth a new file, except in a queue. */
const PURGED_ROLL_BYTES_MIN = 2 ** 20;

export interface FetchedRecords {
  /** Complete batches, as views that must not be modified. The first may start before the requested offset. */
  readonly records: Uint8Array[];
  /** The offset to read from next. */
  readonly nextOffset: number;
}

/** Adjacent batches of one segment, to be written at `position`. */
export interface PendingWrite {
  readonly segment: Segment;
  readonly position: number;
  readonly parts: Uint8Array[];
  /** The offset at which the log ends on disk after this write. */
  endOffset: number;
}

/** A truncation that is applied in memory but not yet on disk. No append is allowed until it is durable. */
export interface PendingTruncation {
  /**
   * A `truncate` discards the records from `offset` on. A `reset` discards all records and restarts the log
   * at `offset`.
   */
  readonly kind: 'truncate' | 'reset';
  readonly offset: number;
  /** The location of the batch that starts at `offset`, or `undefined` if it must be looked up on disk. */
  readonly at: { readonly segment: Segment; readonly position: number } | undefined;
  /** Segments to remove, ascending. */
  readonly toRemove: readonly Segment[];
  /**
   * The leader epochs as they were before the truncation. Checkpoints keep writing these until the truncation
   * is durable, because after a crash the truncated records may still be on disk.
   */
  readonly epochs: readonly EpochStart[];
}

/** A closed segment whose index and producer snapshot are not on disk yet. */
export interface RolledSegment {
  readonly segment: Segment;
  readonly index: SegmentIndex | undefined;
  readonly producers: Uint8Array;
}

const NO_GAPS: GapFiles = { gap: [], lost: [] };
/** A delay topic rolls every minute, which would leave thousands of segments while compaction waits for a backup. */
const POSTPONED_SEGMENT_MS_MIN = 3_600_000;
const AWAITED_SEGMENT_MS_MAX = 60_000;

export class LogState {
  config: LogConfig;
  /** True if the cleaner's last survey left the newest records for the next backup, or for a standby. */
  isCompactionPostponed = false;
  /** The flush mode in effect. After a config change, the writer updates it in its next flush. */
  flush: LogConfig['flush'] = 'sync';
  /** The segments in offset order. There is always at least one, and the last is the active segment. */
  segments: Segment[];
  readonly tail: Tail;
  epochs = new LeaderEpochs();
  producers: ProducerStates;
  /** The start of the local log. A remote tier may hold older records (see `LogTiers`). */
  logStartOffset = 0;
  logEndOffset = 0;
  /** Records below this offset are fsynced (`flush=sync`) or in the page cache (`flush=os`). */
  syncedOffset = 0;
  /** Records below this offset are fsynced, regardless of the flush mode. */
  durableOffset = 0;
  highWatermark = 0;
  failed: 'corrupt' | undefined;
  /** If the log has `failed`, the records below this offset are still valid. */
  validOffset = 0;
  /** If recovery found the corruption, the checkpoint that the log should have reached. */
  missed: { readonly recoveryPoint: number; readonly highWatermark: number } | undefined;
  /**
   * Compaction, here or on a leader, has removed tombstones or transaction markers below this offset. It does that only
   * once all replicas have them, so a replica that ends earlier has returned with an older disk and cannot catch up.
   */
  purgedOffset = 0;
  /** The gaps that were recorded when the log was opened. */
  gapFiles: GapFiles = NO_GAPS;
  /**
   * The segments that come after the point at which recovery found corruption. They are never read, and are
   * tracked so that the next truncation or reset deletes their files.
   */
  unreachable: Segment[] = [];
  /**
   * A counter that each truncation increments. Reads and writes compare it before and after waiting for the
   * disk. If it changed, their result is stale, because the same offsets may now hold other records.
   */
  generation = 0;
  truncation: PendingTruncation | undefined;
  /** The closed segments whose index and producer snapshot have not been written to disk yet. */
  rolled: RolledSegment[] = [];
  /** Segments below the log start whose files have not been deleted yet. */
  dropped: readonly Segment[] = [];
  /**
   * The log end offset at startup, if the log was opened without a recovery scan. If the log is unchanged at
   * shutdown, its index and snapshot files are still valid and are not written again.
   */
  cleanEndOffset: number | undefined;
  /** True if the file `segment-checkpoint` may exist. */
  hasCheckpoint = false;
  /** True if key index files were found at startup, and have not been read yet. */
  hasKeyFiles = false;
  /** The current contents of `leader-epoch-checkpoint`. */
  epochsOnDisk: readonly EpochStart[] = [];
  /** The offset at which the last compaction ended. */
  cleanedOffset = 0;
  /** The offset at which the latest compaction ends, even if it is still running or has failed. */
  cleaningOffset = 0;
  /** What waits for the erasure deadline, and since when. */
  erasure: PendingErasure = NOTHING_PENDING;
  lastPurge: LastPurge | undefined;
  /** The lowest offset that a group has committed, as of the cleaner's last survey. */
  unreadOffset = Number.POSITIVE_INFINITY;
  /** True if all replicas are in sync and so have every committed record. Set by the replication layer. */
  isOnAllReplicas = true;
  /**
   * True if another replica is in sync, so that this one can be rebuilt from it. Set by the replication
   * layer.
   */
  isOnAnotherReplica = false;
  /** True if corruption leads to a salvage, because no other replica has all records. Set by the replication layer. */
  isOnlyCopy = false;
  /** True if the latest append was made as a follower. Only followers write with direct I/O. */
  isFollowing = false;
  /** A promise that is pending while compaction or a trim replaces segment files. Reads from disk wait for it. */
  replacing: Promise<void> | undefined;
  /**
   * The number of times that compaction or a trim has replaced segments of this log. A read that fails while
   * this changes is not treated as corruption, because its files may have been swapped.
   */
  replacements = 0;

  constructor(o: {
    config: LogConfig;
    tail: Tail;
    producers: ProducerStates;
    startOffset: number;
    nowWallMs: number;
  }) {
    this.config = o.config;
    this.tail = o.tail;
    this.producers = o.producers;
    this.segments = [];
    this.startAt(o.startOffset, o.nowWallMs);
  }

  get active(): Segment {
    const active = this.segments.at(-1);
    assert(active, 'a log has a segment');
    return active;
  }

  get writtenOffset(): number {
    return this.tail.writtenOffset;
  }

  get sizeBytes(): number {
    return this.segments.reduce((sum, segment) => sum + segment.sizeBytes, 0);
  }

  /** Makes the log empty, starting at `offset`. */
  startAt(offset: number, nowWallMs: number): void {
    this.tail.truncate(-1);
    this.segments = [new Segment(offset, nowWallMs)];
    this.#setEnd(offset);
    this.logStartOffset = offset;
    this.highWatermark = offset;
    this.cleanedOffset = offset;
    this.cleaningOffset = offset;
    this.purgedOffset = 0;
    this.erasure = NOTHING_PENDING;
    this.lastPurge = undefined;
  }

  /** Installs the segments that recovery found on disk and treats them as durable. */
  restore(segments: Segment[], endOffset: number): void {
    this.segments = segments;
    this.active.isAgeUnknown = true;
    this.#setEnd(endOffset);
  }

  /** Appends one batch, whose base offset must equal the log end offset. */
  append(header: RecordBatchHeader, bytes: Uint8Array, nowWallMs: number): void {
    const { baseOffset, partitionLeaderEpoch } = header;
    const batch = indexedBatch(header, bytes, nowWallMs);
    const { lastOffset } = batch;
    if (this.active.mustRoll(batch, nowWallMs, segmentBytesOf(this.config), this.#segmentMs))
      this.roll(nowWallMs);
    const segment = this.active;
    const position = segment.add(batch, nowWallMs, this.config.indexIntervalBytes);
    this.epochs.assign(partitionLeaderEpoch, baseOffset);
    this.noteProducer(segment, header, bytes, nowWallMs);
    this.logEndOffset = lastOffset + 1;
    this.tail.push({ baseOffset, endOffset: lastOffset + 1, bytes, segment, position });
  }

  /** Updates the producer state for a batch. If the batch aborts a transaction, records that in `segment`. */
  noteProducer(segment: Segment, header: RecordBatchHeader, bytes: Uint8Array, nowWallMs: number): void {
    const aborted = this.producers.update(header, bytes, nowWallMs);
    if (aborted !== undefined) segment.transactions?.aborted.push(aborted);
  }

  get #segmentMs(): number {
    const { segmentMs, isCompacted } = this.config;
    return this.isCompactionPostponed && isCompacted
      ? Math.max(segmentMs, POSTPONED_SEGMENT_MS_MIN)
      : segmentMs;
  }

  /** Closes the active segment and begins the next at the log's end. */
  roll(nowWallMs: number): void {
    this.closed(this.active);
    this.segments.push(new Segment(this.logEndOffset, nowWallMs));
  }

  /**
   * Rolls the active segment of an idle compacted log after `segment.ms`, because only closed segments are
   * compacted. If the cleaner `isWaiting` for it, that takes at most a minute.
   */
  rollIfIdle(nowWallMs: number, isWaiting: boolean): boolean {
    const { config, active } = this;
    const segmentMs = isWaiting ? Math.min(this.#segmentMs, AWAITED_SEGMENT_MS_MAX) : this.#segmentMs;
    const isDue = active.sizeBytes > 0 && active.isOlderThan(segmentMs, nowWallMs);
    if (!config.isCompacted || !isDue) return false;
    this.roll(nowWallMs);
    return true;
  }

  /**
   * Rolls the active segment once it holds deleted records, because only closed segments are removed from the disk.
   * A busy queue or repartition topic never deletes its newest records, so this does not wait for the whole segment.
   */
  rollIfPartlyDeleted(nowWallMs: number): boolean {
    const { config, active, logStartOffset } = this;
    const isQueue = config.queueGroup !== undefined || config.holdsDeadLetters;
    if (!isQueue && (config.tiering || active.sizeBytes < PURGED_ROLL_BYTES_MIN)) return false;
    if (active.sizeBytes === 0 || logStartOffset <= active.baseOffset) return false;
    this.roll(nowWallMs);
    return true;
  }

  /** Queues the index and producer snapshot of a closed segment for the writer. */
  closed(segment: Segment): void {
    this.rolled.push({ segment, index: segment.index, producers: this.encodedProducers(segment) });
    if (segment.transactions !== undefined)
      segment.transactions.openOffset = openOffsetOf(this.producers.entries());
  }

  /** Encodes the current producer states as the snapshot for the end of `segment`. */
  encodedProducers(segment = this.active): Uint8Array {
    const aborted = segment.transactions?.aborted ?? [];
    return encodeProducers({ producers: this.producers.entries(), aborted });
  }

  /** Returns the batches that are in memory only, grouped by segment, in order. */
  pendingWrites(): PendingWrite[] {
    const writes: PendingWrite[] = [];
    if (this.writtenOffset >= this.logEndOffset) return writes;
    for (const { segment, position, bytes, endOffset } of this.tail.from(this.writtenOffset)) {
      let last = writes.at(-1);
      if (last?.segment !== segment) {
        last = { segment, position, parts: [], endOffset };
        writes.push(last);
      }
      last.parts.push(bytes);
      last.endOffset = endOffset;
    }
    return writes;
  }

  /** Records the progress of a flush. Returns whether `syncedOffset` advanced. */
  published(generation: number, endOffset: number, durableOffset: number): boolean {
    if (generation !== this.generation) return false;
    this.durableOffset = Math.max(this.durableOffset, durableOffset);
    const moved = endOffset > this.syncedOffset;
    if (moved) this.syncedOffset = endOffset;
    return moved;
  }

  /**
   * Reads batches from the in-memory cache. Returns `undefined` if the batch that contains `offset` is not
   * cached.
   */
  readTail(offset: number, bytesMax: number, endOffset: number): FetchedRecords | undefined {
    if (!this.tail.serves(offset)) return undefined;
    const records: Uint8Array[] = [];
    let nextOffset = offset;
    let sizeBytes = 0;
    for (const batch of this.tail.from(offset)) {
      sizeBytes += batch.bytes.length;
      if (batch.endOffset > endOffset || (records.length > 0 && sizeBytes > bytesMax)) break;
      records.push(this.tail.lend(batch));
      nextOffset = batch.endOffset;
    }
    return { records, nextOffset };
  }

  /**
   * Removes the batch that contains `offset` and all later batches from memory, and sets `truncation` for the
   * writer. If that batch is not cached, the exact end offset is known only after the writer has located it
   * on disk.
   */
  truncate(offset: number): void {
    this.generation += 1;
    const found = this.tail.find(offset);
    const end = found?.baseOffset ?? offset;
    const before = this.truncation;
    const epochs = before?.epochs ?? this.epochs.entries;
    this.#shrinkTo(end);
    this.purgedOffset = Math.min(this.purgedOffset, end);
    this.truncation = {
      kind: before?.kind ?? 'truncate',
      offset: end,
      at: found && { segment: found.segment, position: found.position },
      toRemove: before?.toRemove ?? this.unreachable,
      epochs,
    };
    if (found !== undefined) this.truncateSegments(found.segment, found.baseOffset, found.position);
  }

  /** Removes the batch at `position` and all later batches. Its segment becomes the active segment. */
  truncateSegments(segment: Segment, offset: number, position: number): void {
    const keep = this.segments.indexOf(segment) + 1;
    const toRemove = this.segments.splice(keep);
    for (const gone of toRemove) gone.removed = true;
    segment.truncate(offset, position);
    // Cancel the pending index and snapshot writes of the truncated segments only. A segment that retention
    // has removed must stay queued, because its snapshot will be the only copy of its producer states.
    this.rolled = this.rolled.filter(
      (entry) => entry.segment !== segment && !toRemove.includes(entry.segment),
    );
    this.#shrinkTo(offset);
    assert(this.truncation, 'segments are truncated only in a pending truncation');
    this.truncation = {
      ...this.truncation,
      offset,
      at: { segment, position },
      toRemove: [...toRemove, ...this.truncation.toRemove],
    };
  }

  /**
   * Discards all records in memory, restarts the log at `offset` and sets `truncation` for the writer.
   * `epochBefore` is the epoch of the record before `offset` (-1 if unknown), and `producers` are the
   * producer states at `offset`.
   */
  reset(offset: number, epochBefore: number, producers: readonly ProducerEntry[], nowWallMs: number): void {
    this.generation += 1;
    const toRemove = [...this.segments, ...(this.truncation?.toRemove ?? this.unreachable)];
    for (const segment of toRemove) segment.removed = true;
    this.startAt(offset, nowWallMs);
    this.epochs = new LeaderEpochs();
    this.epochs.assign(epochBefore, offset - 1);
    this.producers = this.producers.replacedBy(producers);
    this.rolled = [];
    this.dropped = [];
    this.truncation = { kind: 'reset', offset, at: undefined, toRemove, epochs: [] };
  }

  /** Queues the segments below the log start for deletion, except for the active segment. */
  dropBelowStart(): void {
    const offset = Math.min(this.logStartOffset, this.#settledOffset);
    const keep = this.segments.findIndex((segment) => segment.endOffset > offset);
    const dropped = this.segments.splice(0, keep < 0 ? this.segments.length - 1 : keep);
    for (const segment of dropped) segment.removed = true;
    this.dropped = [...this.dropped, ...dropped];
  }

  /** Replaces `segments` with their compacted version, whose file is in place once `done` resolves. */
  replace(segments: readonly Segment[], cleaned: Segment, done: Promise<void>): void {
    this.segments.splice(this.segments.indexOf(segments[0] as Segment), segments.length, cleaned);
    for (const segment of segments) segment.removed = true;
    this.replacements += 1;
    this.replacing = done;
    this.tail.forgetBefore(cleaned.endOffset);
  }

  /** Replaces the first segment with a copy of its last batches, and queues it for deletion. */
  trimFirst(tail: Segment): void {
    const [first] = this.segments;
    assert(first?.endOffset === tail.endOffset && first !== this.active, 'a closed segment is trimmed');
    assert(tail.baseOffset <= this.logStartOffset, 'a trim removes only records below the log start');
    this.segments[0] = tail;
    first.removed = true;
    this.dropped = [...this.dropped, first];
    this.replacements += 1;
    this.tail.forgetBefore(tail.endOffset);
  }

  /** The offset below which all records are committed and belong to no open transaction. */
  get lastStableOffset(): number {
    const { producers, highWatermark, logStartOffset } = this;
    // Never return less than the log start offset. An open transaction can begin below it if retention has
    // deleted the transaction's first records.
    return Math.max(Math.min(producers.unstableOffset, highWatermark), logStartOffset);
  }

  advanceHighWatermark(offset: number): void {
    const bounded = Math.min(offset, this.logEndOffset);
    if (bounded <= this.highWatermark) return;
    this.highWatermark = bounded;
    this.producers.settle(bounded);
  }

  advanceStart(offset: number): void {
    this.logStartOffset = Math.max(this.logStartOffset, offset);
  }

  /**
   * Removes the leader epochs below a new log start offset. Call it once that offset is durable, when a crash
   * can no longer restore the records below it. A tiered log keeps the epochs of its remote records.
   */
  startPersisted(offset: number): void {
    if (this.config.tiering) return;
    this.epochs.truncateFromStart(Math.min(offset, this.logStartOffset));
  }

  /** Moves the log start past the segments below `endOffset` that expire. Returns how many there are. */
  expire(nowWallMs: number, config: LogConfig, endOffset: number, dateOf = asStored): number {
    const expired = expiredSegments(
      this.segments,
      config,
      Math.min(this.#settledOffset, endOffset),
      nowWallMs,
      this.gapFiles.gap,
      dateOf,
    );
    const last = expired.at(-1);
    if (last === undefined) return 0;
    if (last === this.active) this.roll(nowWallMs);
    this.advanceStart(last.endOffset);
    return expired.length;
  }

  /** Marks the log as corrupt. Only the records below `validOffset` are known to be valid. */
  fail(validOffset: number, unreachable: Segment[]): void {
    this.failed = 'corrupt';
    this.validOffset = validOffset;
    this.unreachable = unreachable;
  }

  /**
   * Call once the pending truncation is durable. Clears `failed` if the truncation removed the corrupt
   * records, but not if a read has since found corruption at a lower offset.
   */
  truncationDone(): void {
    if (this.truncation?.kind === 'reset' || this.validOffset >= this.logEndOffset) this.failed = undefined;
    this.truncation = undefined;
    this.missed = undefined;
    this.unreachable = [];
  }

  segmentAt(offset: number): Segment | undefined {
    return segmentFor(this.segments, offset);
  }

  /** Records below this offset are replicated and written, so their segments may be deleted. */
  get #settledOffset(): number {
    return Math.min(this.highWatermark, this.syncedOffset);
  }

  #shrinkTo(end: number): void {
    this.tail.truncate(end);
    this.tail.writtenOffset = Math.min(this.writtenOffset, end);
    this.logEndOffset = Math.min(this.logEndOffset, end);
    this.syncedOffset = Math.min(this.syncedOffset, end);
    this.durableOffset = Math.min(this.durableOffset, end);
    this.highWatermark = Math.min(this.highWatermark, end);
    this.cleanedOffset = Math.min(this.cleanedOffset, end);
    this.cleaningOffset = Math.min(this.cleaningOffset, end);
    this.epochs.truncateFromEnd(end);
  }

  #setEnd(offset: number): void {
    this.logEndOffset = offset;
    this.syncedOffset = offset;
    this.durableOffset = offset;
    this.tail.writtenOffset = offset;
  }
}
