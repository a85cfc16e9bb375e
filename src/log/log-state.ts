/**
 * The state of a partition's log in memory, synchronous and without I/O: what was appended, what of it is on
 * disk, and what was cut off. The writer (`log-writer.ts`) carries it over to the files and reports back with
 * `published`.
 */

import type { RecordBatchHeader } from '../protocol/record-batch.ts';
import { encodeProducers } from './checkpoint-format.ts';
import { type EpochStart, LeaderEpochs } from './leader-epochs.ts';
import type { LogConfig } from './log-config.ts';
import { openOffsetOf, type ProducerEntry, type ProducerStates } from './producer-states.ts';
import { expiredSegments } from './retention.ts';
import { Segment, segmentFor } from './segment.ts';
import { indexedBatch, type SegmentIndex } from './segment-index.ts';
import type { Tail } from './tail-cache.ts';

export interface FetchedRecords {
  /** Whole batches, as views: never change them. The first may begin before the offset that was asked for. */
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

/** A cut that is decided but not yet on disk. No append is allowed until it is. */
export interface PendingCut {
  /** `reset`: nothing stays, and the log starts anew at `offset`. */
  readonly kind: 'truncate' | 'reset';
  readonly offset: number;
  /** The batch that begins at `offset`; `undefined` if it must be looked up on disk. */
  readonly at: { readonly segment: Segment; readonly position: number } | undefined;
  /** Segments to remove, ascending. */
  readonly doomed: readonly Segment[];
  /** The epochs before the cut. A crash may bring back the records that they belong to. */
  readonly epochs: readonly EpochStart[];
}

/** A closed segment whose index and producer snapshot are not on disk yet. */
export interface RolledSegment {
  readonly segment: Segment;
  readonly index: SegmentIndex | undefined;
  readonly producers: Uint8Array;
}

export class LogState {
  config: LogConfig;
  /** The flush mode in effect. After a change of the config, the writer switches in its next round. */
  flush: LogConfig['flush'] = 'sync';
  /** Never empty; the last one is active. */
  segments: Segment[];
  readonly tail: Tail;
  epochs = new LeaderEpochs();
  producers: ProducerStates;
  logStartOffset = 0;
  logEndOffset = 0;
  /** Everything below is as safe as the log's `flush` config asks. */
  syncedOffset = 0;
  /** Everything below is fdatasynced. */
  durableOffset = 0;
  highWatermark = 0;
  failed: 'corrupt' | undefined;
  /** In a log that `failed`, everything below is sound. */
  soundOffset = 0;
  /** Segments behind damage that was found at start. No read reaches them. */
  unreachable: Segment[] = [];
  /** Counts cuts. Work of an older generation is void: its offsets may hold other records now (ABA). */
  generation = 0;
  cut: PendingCut | undefined;
  /** Closed segments that the writer has not finished yet, with the producer states at their end. */
  rolled: RolledSegment[] = [];
  /** Segments that were dropped off the front of the log, but whose files still exist. */
  dropped: readonly Segment[] = [];
  /** The end of the log at a clean start. Until that changes, its files are as a clean stop leaves them. */
  cleanEndOffset: number | undefined;
  /** The contents of the file of leader epochs. */
  epochsOnDisk: readonly EpochStart[] = [];
  /** Where the last run of compaction ended. */
  cleanedOffset = 0;
  /** Every replica is in sync, so each has what is below the high watermark. Set by the layer above. */
  isOnAllReplicas = true;
  /** Another replica is in sync, from which this one can be rebuilt. Set by the layer above. */
  isOnAnotherReplica = false;
  /** Set while the files of cleaned segments take the place of others. Reads from files wait for it. */
  replacing: Promise<void> | undefined;
  /** Counts the segments that were replaced. */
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
    if (active === undefined) throw new Error('a log without a segment');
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
  }

  /** Takes over what recovery found on disk, all of it durable. */
  restore(segments: Segment[], endOffset: number): void {
    this.segments = segments;
    this.#setEnd(endOffset);
  }

  /** Appends one batch whose offsets go on from the log's end. */
  append(header: RecordBatchHeader, bytes: Uint8Array, nowWallMs: number): void {
    const { baseOffset, partitionLeaderEpoch } = header;
    const batch = indexedBatch(header, bytes, nowWallMs);
    const { lastOffset } = batch;
    if (this.active.mustRoll(batch, nowWallMs, this.config)) this.roll(nowWallMs);
    const segment = this.active;
    const position = segment.add(batch, nowWallMs, this.config.indexIntervalBytes);
    this.epochs.assign(partitionLeaderEpoch, baseOffset);
    this.noteProducer(segment, header, bytes, nowWallMs);
    this.logEndOffset = lastOffset + 1;
    this.tail.push({ baseOffset, endOffset: lastOffset + 1, bytes, segment, position });
  }

  /** Notes who wrote a batch of `segment`, and the transaction that it ends. */
  noteProducer(segment: Segment, header: RecordBatchHeader, bytes: Uint8Array, nowWallMs: number): void {
    const aborted = this.producers.update(header, bytes, nowWallMs);
    if (aborted !== undefined) segment.transactions?.aborted.push(aborted);
  }

  /** Closes the active segment and begins the next at the log's end. */
  roll(nowWallMs: number): void {
    this.closed(this.active);
    this.segments.push(new Segment(this.logEndOffset, nowWallMs));
  }

  /** Closes a segment of a compacted log that is due although nobody writes: only closed ones are compacted. */
  rollsIdle(nowWallMs: number): boolean {
    const { config, active } = this;
    const isDue = active.sizeBytes > 0 && nowWallMs - active.createdWallMs > config.segmentMs;
    if (!config.isCompacted || !isDue) return false;
    this.roll(nowWallMs);
    return true;
  }

  /** Lets the writer store the index of `segment` and the producer states at its end. */
  closed(segment: Segment): void {
    this.rolled.push({ segment, index: segment.index, producers: this.encodedProducers(segment) });
    if (segment.transactions !== undefined)
      segment.transactions.openOffset = openOffsetOf(this.producers.entries());
  }

  /** The present producer states, as the contents of a snapshot file at the end of `segment`. */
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

  /** Takes the writer's report of how far it got. Returns whether `syncedOffset` moved. */
  published(generation: number, endOffset: number, durableOffset: number): boolean {
    if (generation !== this.generation) return false;
    this.durableOffset = Math.max(this.durableOffset, durableOffset);
    const moved = endOffset > this.syncedOffset;
    if (moved) this.syncedOffset = endOffset;
    return moved;
  }

  /** Reads from memory; `undefined` if the batch that holds `offset` is not there. */
  readTail(offset: number, bytesMax: number, endOffset: number): FetchedRecords | undefined {
    if (!this.tail.serves(offset)) return undefined;
    const records: Uint8Array[] = [];
    let nextOffset = offset;
    let sizeBytes = 0;
    for (const batch of this.tail.from(offset)) {
      sizeBytes += batch.bytes.length;
      if (batch.endOffset > endOffset || (records.length > 0 && sizeBytes > bytesMax)) break;
      records.push(batch.bytes);
      nextOffset = batch.endOffset;
    }
    return { records, nextOffset };
  }

  /**
   * Cuts off everything from the batch that holds `offset` on, in memory at once; `cut` tells the writer. If
   * that batch is not in memory, the exact end is known only once the writer has found it on disk.
   */
  truncate(offset: number): void {
    this.generation += 1;
    const found = this.tail.find(offset);
    const end = found?.baseOffset ?? offset;
    const before = this.cut;
    const epochs = before?.epochs ?? this.epochs.entries;
    this.#shrinkTo(end);
    this.cut = {
      kind: before?.kind ?? 'truncate',
      offset: end,
      at: found && { segment: found.segment, position: found.position },
      doomed: before?.doomed ?? this.unreachable,
      epochs,
    };
    if (found !== undefined) this.cutSegments(found.segment, found.baseOffset, found.position);
  }

  /** Cuts off the batch at `position` and everything after it. Its segment becomes the active one. */
  cutSegments(segment: Segment, offset: number, position: number): void {
    const keep = this.segments.indexOf(segment) + 1;
    const doomed = this.segments.splice(keep);
    for (const gone of doomed) gone.removed = true;
    segment.truncate(offset, position);
    // Entries of segments dropped off the front stay: soon nothing else will know the producers there.
    this.rolled = this.rolled.filter((entry) => entry.segment !== segment && !doomed.includes(entry.segment));
    this.#shrinkTo(offset);
    if (this.cut === undefined) throw new Error('segments are cut without a cut');
    this.cut = { ...this.cut, offset, at: { segment, position }, doomed: [...doomed, ...this.cut.doomed] };
  }

  /**
   * Drops everything and starts anew at `offset`, in memory at once; `cut` tells the writer. `epochBefore` is
   * the epoch of the record before `offset` (-1: unknown), and `producers` are the states of those who wrote
   * the records up to there.
   */
  reset(offset: number, epochBefore: number, producers: readonly ProducerEntry[], nowWallMs: number): void {
    this.generation += 1;
    const doomed = [...this.segments, ...(this.cut?.doomed ?? this.unreachable)];
    for (const segment of doomed) segment.removed = true;
    this.startAt(offset, nowWallMs);
    this.epochs = new LeaderEpochs();
    this.epochs.assign(epochBefore, offset - 1);
    this.producers = this.producers.replacedBy(producers);
    this.rolled = [];
    this.dropped = [];
    this.cut = { kind: 'reset', offset, at: undefined, doomed, epochs: [] };
  }

  /** Drops segments below the log start from the front, for their files to be removed. The active one stays. */
  dropHidden(): void {
    const offset = Math.min(this.logStartOffset, this.#settledOffset);
    const keep = this.segments.findIndex((segment) => segment.endOffset > offset);
    const dropped = this.segments.splice(0, keep < 0 ? this.segments.length - 1 : keep);
    for (const segment of dropped) segment.removed = true;
    this.dropped = [...this.dropped, ...dropped];
  }

  /** Puts a cleaned segment in the place of those that it was made of; its file is there after `done`. */
  replace(segments: readonly Segment[], cleaned: Segment, done: Promise<void>): void {
    this.segments.splice(this.segments.indexOf(segments[0] as Segment), segments.length, cleaned);
    for (const segment of segments) segment.removed = true;
    this.replacements += 1;
    this.replacing = done;
    this.tail.forgetBefore(cleaned.endOffset);
  }

  /** Everything below is decided: no open transaction has a record there. */
  get lastStableOffset(): number {
    const { producers, highWatermark, logStartOffset } = this;
    // Retention may remove the first records of a transaction that is still open.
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
   * Takes note that a log start is on disk. No crash brings back the records below it, so nobody asks for
   * their epochs any more.
   */
  startPersisted(offset: number): void {
    this.epochs.truncateFromStart(Math.min(offset, this.logStartOffset));
  }

  /** Moves the log start past the segments that retention removes. Returns how many there are. */
  expire(nowWallMs: number): number {
    const expired = expiredSegments(this.segments, this.config, this.#settledOffset, nowWallMs);
    const last = expired.at(-1);
    if (last === undefined) return 0;
    if (last === this.active) this.roll(nowWallMs);
    this.advanceStart(last.endOffset);
    return expired.length;
  }

  /** Marks the log as damaged: promised records cannot be read, except for those below `soundOffset`. */
  fail(soundOffset: number, unreachable: Segment[]): void {
    this.failed = 'corrupt';
    this.soundOffset = soundOffset;
    this.unreachable = unreachable;
  }

  /**
   * Takes note that `cut` is durable. Damage within the cut is gone with it, but damage that a read found
   * further below meanwhile is not.
   */
  cutDone(): void {
    if (this.cut?.kind === 'reset' || this.soundOffset >= this.logEndOffset) this.failed = undefined;
    this.cut = undefined;
    this.unreachable = [];
  }

  segmentAt(offset: number): Segment | undefined {
    return segmentFor(this.segments, offset);
  }

  /** Everything below is replicated and written, so its files may be removed. */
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
    this.epochs.truncateFromEnd(end);
  }

  #setEnd(offset: number): void {
    this.logEndOffset = offset;
    this.syncedOffset = offset;
    this.durableOffset = offset;
    this.tail.writtenOffset = offset;
  }
}
