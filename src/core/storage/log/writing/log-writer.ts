/**
 * Writes a log's in-memory state to its files, one flush at a time. Durability depends on three ordering
 * rules:
 *
 * - A truncation is durable before any later append is written.
 * - A segment is durable before the next segment is written.
 * - An offset is published only when its records are as durable as the `flush` config requires.
 */

import { assert } from '../../../platform/assert.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { SegmentCheckpointer } from '../checkpoints/segment-checkpointer.ts';
import { FailedSync, isDiskFull } from '../files/file-helpers.ts';
import type { LogFiles } from '../files/log-files.ts';
import type { JournalWrite } from '../journal/journal.ts';
import { agreeBelow, type EpochStart } from '../leader-epochs.ts';
import type { LogContext } from '../log-context.ts';
import type { LogState, PendingWrite, RolledSegment } from '../log-state.ts';
import type { LogReader } from '../reading/log-reader.ts';
import type { Segment } from '../segments/segment.ts';
import { scanSegment } from '../segments/segment-scan.ts';
import { WriteModeSelector } from './write-mode.ts';

/**
 * If the active segment has at most this many bytes, shutdown writes no index or producer snapshot for it.
 * The next startup scans the segment instead, which is faster at this size.
 */
export const SCANNED_BYTES_MAX = 64 * 2 ** 10;

export class LogWriter {
  /** Maintains the checkpoint from which crash recovery starts. */
  readonly checkpointer: SegmentCheckpointer;
  readonly #name: string;
  readonly #writeMode: WriteModeSelector;
  readonly #state: LogState;
  readonly #files: LogFiles;
  readonly #reader: LogReader;
  readonly #context: LogContext;
  readonly #onError: (error: unknown) => void;
  /**
   * The segment and position of the padding that the last direct (`O_DIRECT`) write added to fill its disk
   * block. Only the last segment may have padding.
   */
  #padding: { readonly segment: Segment; readonly position: number } | undefined;
  /**
   * True if the offsets checkpoint must be written because the log was reset. The checkpoint is the only
   * record of an empty log's start offset.
   */
  #mustCheckpointStart = false;
  /**
   * The tail of the queue of truncations and housekeeping jobs. They run serially, because they create and
   * delete files with the same names.
   */
  #lastExclusive: Promise<unknown> = Promise.resolve();
  /**
   * The segment that was active at startup, until the log has rolled. The previous process may have been killed
   * between truncating and fsyncing it. If a power loss undid that truncation after the next segment was created, the
   * two would overlap. The fsync waits for the roll, because one per log would slow down startup.
   */
  #inherited: Segment | undefined;
  /**
   * Where the journal can continue the log: the end of the last write, if that was durable and left no padding.
   * The first write to a segment, or after a start or a truncation, is therefore never journaled. Its fsync makes
   * the file and its size durable, on which a replay relies.
   */
  #journalAt: { readonly segment: Segment; readonly generation: number; position: number } | undefined;

  constructor(
    name: string,
    state: LogState,
    files: LogFiles,
    reader: LogReader,
    context: LogContext,
    onError: (error: unknown) => void,
  ) {
    this.#name = name;
    this.#writeMode = new WriteModeSelector(context);
    this.#state = state;
    this.#files = files;
    this.#reader = reader;
    this.#context = context;
    this.#onError = onError;
    this.#inherited = state.active.created ? state.active : undefined;
    this.checkpointer = new SegmentCheckpointer(state, files, (act) => this.exclusively(act));
  }

  get isDirty(): boolean {
    const state = this.#state;
    return (
      state.truncation !== undefined ||
      state.writtenOffset < state.logEndOffset ||
      (state.config.flush === 'sync' && state.durableOffset < state.logEndOffset)
    );
  }

  /**
   * Writes the current in-memory state to disk. Returns whether `syncedOffset` advanced. A truncation that
   * occurs during the call is handled by the next call.
   */
  async flush(): Promise<boolean> {
    const state = this.#state;
    if (state.flush !== state.config.flush) await this.#changeFlush();
    const { generation, truncation } = state;
    if (truncation !== undefined) await this.exclusively(() => this.#applyTruncation(generation));
    if (generation !== state.generation) return false;
    const endOffset = state.logEndOffset;
    const durableOffset = await this.#writePending();
    if (truncation !== undefined && generation === state.generation)
      await this.exclusively(() => this.#reload());
    // If the log was truncated during the write, the written offsets may now hold other records, so do not
    // mark them as synced.
    if (generation !== state.generation) return false;
    if (truncation !== undefined) state.truncationDone();
    const moved = state.published(generation, endOffset, Math.min(durableOffset, endOffset));
    this.#mustCheckpointStart ||= truncation?.kind === 'reset';
    if (this.#mustCheckpointStart) await this.#context.persistOffsets();
    this.#mustCheckpointStart = false;
    // Write the indexes and snapshots of closed segments in the background, since no acknowledgement depends
    // on them.
    if (state.rolled.length > 0)
      this.exclusively(() => this.#finishRolled()).catch((error) => {
        if (!isDiskFull(error)) this.#onError(error);
      });
    return moved;
  }

  /** The size of the unwritten batches if journaling them is all that a flush has to do, and otherwise 0. */
  get journalBytes(): number {
    const state = this.#state;
    const at = this.#journalAt;
    if (at?.segment !== state.active || at.generation !== state.generation) return 0;
    if (state.config.flush !== 'sync' || state.flush !== 'sync' || state.rolled.length > 0) return 0;
    const bytes = at.segment.sizeBytes - at.position;
    return this.#writeMode.prefersJournal(bytes) ? bytes : 0;
  }

  /** Returns the unwritten batches. `journalBytes` must not be 0. */
  journalWrite(): JournalWrite {
    const { active, tail, logEndOffset: endOffset } = this.#state;
    assert(this.#journalAt?.segment === active, 'the journal continues the last write');
    const { position } = this.#journalAt;
    const bytes = tail.lastBytes(active.sizeBytes - position);
    return { name: this.#name, baseOffset: active.baseOffset, position, endOffset, bytes };
  }

  /** Records that a `journalWrite` is durable. Returns whether `syncedOffset` advanced. */
  journaled({ bytes, endOffset }: JournalWrite): boolean {
    const state = this.#state;
    const at = this.#journalAt;
    if (at?.generation !== state.generation) return false;
    at.position += bytes.length;
    state.tail.writtenOffset = endOffset;
    return state.published(at.generation, endOffset, endOffset);
  }

  /** Makes the segment files independent of the journal. Call it before changing records that were written. */
  releaseJournal(): Promise<void> {
    return this.#context.journal.release(this.#name);
  }

  /** Fsyncs the log and writes the files that let the next startup skip a scan. No appends may follow. */
  async close(): Promise<void> {
    const state = this.#state;
    await this.exclusively(() => this.#finishRolled());
    await this.exclusively(() => this.#removePadding());
    const { active } = state;
    if (state.logEndOffset === state.cleanEndOffset && state.generation === 0) return;
    if (state.failed !== undefined || (!active.created && state.segments.length === 1)) return;
    if (active.created && state.durableOffset < state.logEndOffset) {
      await this.#sync(active);
      state.published(state.generation, state.logEndOffset, state.logEndOffset);
    }
    // Write no index files or producer snapshot for a small active segment. The next startup rebuilds them by
    // scanning the segment, which is faster than using the three files.
    if (active.sizeBytes > 0 && active.sizeBytes <= SCANNED_BYTES_MAX) return;
    const { entries } = state.epochs;
    if (!agreeBelow(state.logEndOffset, entries, state.epochsOnDisk)) await this.writeEpochs([...entries]);
    if (active.created && active.index)
      await this.#files.writeIndex(active.baseOffset, active.index.encode());
    // If the active segment is empty, the snapshot at the log end offset is the one written for the previous
    // segment. Do not overwrite it, because it may be the only copy of earlier producer states.
    if (active.sizeBytes > 0) await this.#files.writeSnapshot(state.logEndOffset, state.encodedProducers());
  }

  async writeEpochs(entries: readonly EpochStart[]): Promise<void> {
    await this.#files.writeEpochs(entries);
    this.#state.epochsOnDisk = entries;
  }

  /**
   * Checkpoints the log start offset and deletes the segments below it. After a failure, the next call
   * resumes.
   */
  async deleteDropped(): Promise<void> {
    const state = this.#state;
    const remove = async () => {
      const { dropped, logStartOffset } = state;
      for (const segment of dropped) {
        this.#context.indexCache.forget(segment);
        // Delete the indexes first, to free the space that the next steps need on a full disk.
        await this.#files.removeIndex(segment.baseOffset);
      }
      // Write pending producer snapshots, so that the producer states outlive these segments.
      await this.#finishRolled();
      // The new log start offset must be durable first, or recovery would treat the deleted segments as lost
      // data.
      await this.#context.persistOffsets();
      state.startPersisted(logStartOffset);
      for (const segment of dropped) {
        // Stop if the log was reset in the meantime. A reset discards unwritten producer snapshots, so if a
        // crash undoes the reset, recovery needs these segments to rebuild the producer states.
        if (!state.dropped.includes(segment)) return;
        const { baseOffset } = segment;
        await this.#files.removeSegment(baseOffset);
        await this.#files.removeSnapshot(baseOffset);
      }
      state.dropped = state.dropped.filter((segment) => !dropped.includes(segment));
    };
    try {
      await this.exclusively(remove);
    } catch (error) {
      if (isDiskFull(error))
        throw new KafkaError('KAFKA_STORAGE_ERROR', 'the disk is full', { cause: error });
      this.#onError(error);
      throw error;
    }
  }

  /** Makes the closed segments durable, with their producer snapshots, as far as they are written. */
  finishRolled(): Promise<void> {
    return this.exclusively(() => this.#finishRolled());
  }

  async removeIndexes(): Promise<void> {
    for (const { baseOffset } of this.#state.segments) await this.#files.removeIndex(baseOffset);
  }

  /** Resolves when all queued file jobs have finished. The log must already be closed. */
  async idle(): Promise<void> {
    await this.#lastExclusive;
  }

  /** Runs a job that creates or deletes files, after all previously queued jobs. */
  exclusively<T>(act: () => Promise<T>): Promise<T> {
    const run = this.#lastExclusive.then(act);
    this.#lastExclusive = run.catch(() => {}); // The caller receives the error.
    return run;
  }

  /**
   * Switches to the configured flush mode. The checkpoint must record `os` before the first unsynced write: a
   * power loss can leave holes in such writes, and recovery would otherwise treat them as corruption.
   */
  async #changeFlush(): Promise<void> {
    const state = this.#state;
    const before = state.flush;
    state.flush = state.config.flush;
    try {
      if (state.flush === 'os') await this.#context.persistOffsets();
    } catch (error) {
      state.flush = before;
      throw error;
    }
  }

  /** Writes the unwritten batches. Resolves to the offset below which all records are durable. */
  async #writePending(): Promise<number> {
    const state = this.#state;
    const { generation, writtenOffset } = state;
    let { durableOffset } = state;
    const writes = state.pendingWrites();
    // After the `flush` config changes from `os` to `sync`, earlier writes may still be only in the page
    // cache. Fsync them first, so that a power loss cannot leave a hole before records that were acknowledged
    // as durable.
    if (state.flush === 'sync' && durableOffset < writtenOffset) {
      for (const segment of [...state.segments]) {
        if (segment.endOffset > durableOffset && segment.created)
          await this.exclusively(() => this.#sync(segment));
      }
      durableOffset = writtenOffset;
    }
    for (const write of writes) {
      if (generation !== state.generation) return 0;
      if (await this.#write(write)) durableOffset = write.endOffset;
      // Advance `writtenOffset` after each segment's write, so that a retry after a full disk repeats only
      // the failed write. Repeating an earlier write could fail and truncate a segment that already has a
      // successor, and recovery would treat that gap as corruption.
      if (generation === state.generation) state.tail.writtenOffset = write.endOffset;
    }
    return durableOffset;
  }

  /** Fsyncs a segment, first rewriting any data that an earlier failed fsync may have dropped. */
  async #sync(segment: Segment): Promise<void> {
    try {
      if (segment.removed) return;
      if (segment.mustRewrite) await this.#rewrite(segment);
      await this.#awaitSync(segment, this.#files.sync(segment.baseOffset));
      segment.mustRewrite = false;
    } catch (error) {
      // Ignore the error if retention has deleted the segment in the meantime.
      if (!segment.removed) throw error;
    }
  }

  /** Waits for an operation that ends in an fsync, and handles a failure of that fsync. */
  #awaitSync(segment: Segment, synced: Promise<void>): Promise<void> {
    return synced.catch(async (error) => {
      throw await this.#classifySyncError(segment, error);
    });
  }

  /**
   * If an fsync failed on a full disk, marks the segment for rewriting and returns the disk-full error. Other
   * errors are returned unchanged.
   */
  async #classifySyncError(segment: Segment, error: unknown): Promise<unknown> {
    const cause = error instanceof FailedSync ? error.cause : undefined;
    if (!isDiskFull(cause)) return error;
    await this.#markSyncFailed(segment);
    return cause;
  }

  /**
   * Records a failed fsync. All unsynced data in the segment must be written again before another fsync can
   * be trusted. The failure is also recorded on disk, in case the process exits first.
   */
  async #markSyncFailed(segment: Segment): Promise<void> {
    segment.mustRewrite = true;
    await this.#context.recordFailedSync();
  }

  /**
   * Reads the unsynced part of a segment back from the page cache and writes it again, because after a failed
   * fsync the kernel no longer flushes those pages. If they were already evicted, the data is lost: this
   * method throws, the process exits, and recovery examines what remains.
   */
  async #rewrite(segment: Segment): Promise<void> {
    const { baseOffset } = segment;
    const { durableOffset: rewriteFrom, writtenOffset } = this.#state;
    const endOffset = Math.min(segment.endOffset, writtenOffset);
    const endPosition = await this.#files.sizeOf(baseOffset);
    const from = { position: 0, offset: baseOffset, endPosition, rewriteFrom };
    const { nextOffset } = await scanSegment(this.#files, baseOffset, from, () => {});
    if (nextOffset < endOffset)
      throw new Error(
        `segment ${baseOffset} lost its records from offset ${nextOffset} on because the disk was full`,
      );
  }

  async #syncInherited(): Promise<void> {
    if (this.#inherited) await this.#sync(this.#inherited);
    this.#inherited = undefined;
  }

  async #removePadding(): Promise<void> {
    if (this.#padding === undefined) return;
    const { segment, position } = this.#padding;
    await this.#awaitSync(segment, this.#files.truncate(segment.baseOffset, position));
    this.#padding = undefined;
  }

  /** Writes batches to their segment. Returns whether they are durable, too. */
  async #write({ segment, position, parts }: PendingWrite): Promise<boolean> {
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    const mode = this.#writeMode.next(this.#state, bytes, this.#padding?.segment === segment);
    const sync = mode !== 'unsynced';
    const { generation } = this.#state;
    this.#journalAt = undefined;
    await this.#context.journal.writeBack(this.#name);
    // A direct write pads the file to a whole disk block. A buffered write over that padding is unsafe: if the
    // process were killed midway, recovery would read the padding as the rest of the batch and report
    // corruption. So the padding is removed first, and also when the log moves on to another segment.
    if (this.#padding && (mode !== 'direct' || this.#padding.segment !== segment))
      await this.exclusively(() => this.#removePadding());
    if (this.#inherited && this.#inherited !== segment) await this.exclusively(() => this.#syncInherited());
    this.#context.freeSpace.spend(bytes);
    segment.mayExist = true;
    if (mode === 'direct') this.#padding = { segment, position };
    try {
      await this.#files.write(segment.baseOffset, position, parts, mode);
      if (mode === 'direct') this.#padding = { segment, position: position + bytes };
      if (!sync && segment !== this.#state.active) await this.#sync(segment);
    } catch (thrown) {
      const error = await this.#classifySyncError(segment, thrown);
      if (isDiskFull(error)) {
        // Without fsync, NFS may report a failed write only on a later write, so this error may concern
        // records that were already acknowledged. Treat it as a failed fsync, so that all unsynced data is
        // written again.
        if (!sync) await this.#markSyncFailed(segment);
        // Truncate the partial write to free its disk space. The metadata log in particular needs space to
        // keep the node running.
        await this.#awaitSync(segment, this.#files.truncate(segment.baseOffset, position));
      }
      throw error;
    }
    if (!segment.created) {
      await this.#files.syncDirectory();
      segment.created = true;
    }
    if (mode === 'synced') this.#journalAt = { segment, generation, position: position + bytes };
    return sync;
  }

  /**
   * Writes the index and producer snapshot of each newly closed segment. A segment that is not durable yet,
   * as with `flush=os`, is fsynced first.
   */
  async #finishRolled(): Promise<void> {
    const state = this.#state;
    for (;;) {
      const { generation } = state;
      const [next] = state.rolled;
      if (next === undefined || next.segment.endOffset > state.writtenOffset) return;
      await this.#finish(next);
      // The log was truncated in the meantime, so check the queue again.
      if (generation !== state.generation) continue;
      state.published(generation, 0, next.segment.endOffset);
      state.rolled = state.rolled.filter((entry) => entry !== next);
      if (!next.segment.removed) this.#context.indexCache.touch(next.segment);
    }
  }

  async #finish({ segment, index, producers }: RolledSegment): Promise<void> {
    const { baseOffset, endOffset } = segment;
    if (this.#padding?.segment === segment) await this.#removePadding();
    if (this.#inherited === segment) await this.#syncInherited();
    if (endOffset > this.#state.durableOffset) await this.#sync(segment);
    try {
      if (index !== undefined && !segment.removed) await this.#files.writeIndex(baseOffset, index.encode());
    } catch (error) {
      // Skip the index if the disk is full, because a scan of the segment can rebuild it later.
      if (!isDiskFull(error)) throw error;
      this.#context.logger.debug(
        { folder: this.#files.directory, baseOffset },
        'Disk full, index not written',
      );
    }
    // On a full disk, writing the producer snapshot throws and is retried later. Unlike an index, a snapshot
    // cannot be rebuilt once its segment is deleted.
    await this.#files.writeSnapshot(endOffset, producers);
  }

  /** Applies the pending truncation to the files. Safe to repeat after a failure or a further truncation. */
  async #applyTruncation(generation: number): Promise<void> {
    const state = this.#state;
    await this.#removePadding();
    if (state.truncation?.kind === 'truncate' && state.truncation.at === undefined)
      await this.#locateTruncation(generation);
    // Write pending snapshots first, because the producer states are rebuilt from them after the truncation.
    await this.#finishRolled();
    // Lower the checkpointed recovery point first, or recovery would treat the truncated records as lost.
    if (generation === state.generation) await this.#context.persistOffsets();
    const { truncation } = state;
    if (generation !== state.generation || truncation === undefined) return;
    for (const segment of [...truncation.toRemove, state.active]) this.#context.indexCache.forget(segment);
    if (truncation.kind === 'reset') await this.#replaceDirectory();
    else await this.#truncateFiles(truncation);
  }

  async #locateTruncation(generation: number): Promise<void> {
    const { segment, baseOffset, position } = await this.#reader.find(this.#state.logEndOffset);
    if (generation === this.#state.generation) this.#state.truncateSegments(segment, baseOffset, position);
  }

  async #truncateFiles(truncation: NonNullable<LogState['truncation']>): Promise<void> {
    // Capture the active segment now, because a further truncation may change it during the awaits below.
    const { active } = this.#state;
    await this.releaseJournal();
    await this.checkpointer.beforeTruncation(truncation.offset);
    // Delete segments newest first, making each deletion durable before the next, so that a crash never
    // leaves a gap in the log.
    for (const segment of truncation.toRemove.toReversed()) {
      if (!segment.mayExist) continue;
      await this.#files.removeSegment(segment.baseOffset);
      await this.#files.syncDirectory();
    }
    const { snapshots } = await this.#files.list();
    for (const offset of snapshots) if (offset > truncation.offset) await this.#files.removeSnapshot(offset);
    await this.#files.removeIndex(active.baseOffset);
    await this.#files.syncDirectory();
    if (active.mayExist)
      await this.#awaitSync(active, this.#files.truncate(active.baseOffset, truncation.at?.position ?? 0));
  }

  async #replaceDirectory(): Promise<void> {
    const { disk } = this.#context;
    await this.#context.moveToTrash(this.#name);
    await this.releaseJournal();
    await disk.mkdir(this.#files.directory);
    await this.#files.syncParent();
    await this.#files.writeSnapshot(this.#state.logEndOffset, this.#state.encodedProducers());
    this.#state.epochsOnDisk = [];
    for (const segment of this.#state.segments) segment.mayExist = false;
  }

  /** Reloads the active segment's index and the producer states, which appends need after a truncation. */
  async #reload(): Promise<void> {
    const state = this.#state;
    const { generation, active } = state;
    if (active.sizeBytes > 0) await this.#reader.index(active);
    const { producers, transactions } =
      (await this.checkpointer.statesAfter(active, this.#context.clock.wallMs())) ??
      (await this.#reader.statesAfter(active));
    if (generation !== state.generation) return;
    producers.settle(state.highWatermark);
    state.producers = producers;
    active.transactions = transactions;
  }
}
