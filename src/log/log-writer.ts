/**
 * Carries a log from memory over to its files, as its part of a group-commit round. One call runs at a time.
 * Durability depends on the order: a cut is durable before anything appended after it is written, an older
 * segment is durable before a newer one is written, and only what is as safe as `flush` asks is published.
 */

import { KafkaError } from '../protocol/errors.ts';
import { FailedSync, isDiskFull } from './file-helpers.ts';
import { agreeBelow, type EpochStart } from './leader-epochs.ts';
import type { LogContext } from './log-context.ts';
import type { LogFiles } from './log-files.ts';
import type { LogReader } from './log-reader.ts';
import type { LogState, PendingWrite, RolledSegment } from './log-state.ts';
import type { Segment } from './segment.ts';
import { scanSegment } from './segment-scan.ts';
import { WriteModeSelector } from './write-mode.ts';

/** A log with no more than this in its last segment is scanned at the next start, even after a clean stop. */
const SCANNED_BYTES_MAX = 64 * 2 ** 10;

export class LogWriter {
  readonly ways: WriteModeSelector;
  readonly #state: LogState;
  readonly #files: LogFiles;
  readonly #reader: LogReader;
  readonly #context: LogContext;
  readonly #onError: (error: unknown) => void;
  /** Where the padding of a direct write begins. Only the last file of a log may have any. */
  #padding: { readonly segment: Segment; readonly position: number } | undefined;
  /** Set after a reset: only the checkpoint can tell where an empty log starts. */
  #mustTellStart = false;
  /**
   * The last of the housekeeping jobs and cuts. They run one after the other, because they create and remove
   * files of the same names.
   */
  #lastExclusive: Promise<unknown> = Promise.resolve();

  constructor(
    state: LogState,
    files: LogFiles,
    reader: LogReader,
    context: LogContext,
    onError: (error: unknown) => void,
  ) {
    this.ways = new WriteModeSelector(context);
    this.#state = state;
    this.#files = files;
    this.#reader = reader;
    this.#context = context;
    this.#onError = onError;
  }

  get isDirty(): boolean {
    const state = this.#state;
    return (
      state.cut !== undefined ||
      state.writtenOffset < state.logEndOffset ||
      (state.config.flush === 'sync' && state.durableOffset < state.logEndOffset)
    );
  }

  /**
   * Brings the files up to date with the present state in memory. Returns whether `syncedOffset` moved.
   * Whatever is cut meanwhile is left to the next call.
   */
  async flush(): Promise<boolean> {
    const state = this.#state;
    if (state.flush !== state.config.flush) await this.#changeFlush();
    const { generation, cut } = state;
    if (cut !== undefined) await this.exclusively(() => this.#carryOutCut(generation));
    if (generation !== state.generation) return false;
    const endOffset = state.logEndOffset;
    const durableOffset = await this.#writePending();
    if (cut !== undefined && generation === state.generation) await this.exclusively(() => this.#reload());
    // A cut came in between, so these offsets may belong to other records now: publish nothing.
    if (generation !== state.generation) return false;
    if (cut !== undefined) state.cutDone();
    const moved = state.published(generation, endOffset, Math.min(durableOffset, endOffset));
    this.#mustTellStart ||= cut?.kind === 'reset';
    if (this.#mustTellStart) await this.#context.persistOffsets();
    this.#mustTellStart = false;
    // In the background: no caller waits for the index and the snapshot of a closed segment.
    if (state.rolled.length > 0)
      this.exclusively(() => this.#finishRolled()).catch((error) => {
        if (!isDiskFull(error)) this.#onError(error);
      });
    return moved;
  }

  /** Makes everything durable, and spares the next start the scan of a large segment. No appends may follow. */
  async close(): Promise<void> {
    const state = this.#state;
    await this.exclusively(() => this.#finishRolled());
    await this.exclusively(() => this.#cutPadding());
    const { active } = state;
    if (state.logEndOffset === state.cleanEndOffset && state.generation === 0) return;
    if (state.failed !== undefined || (!active.created && state.segments.length === 1)) return;
    if (active.created && state.durableOffset < state.logEndOffset) {
      await this.#sync(active);
      state.published(state.generation, state.logEndOffset, state.logEndOffset);
    }
    // To scan so little takes less time than the three files that would spare it.
    if (active.sizeBytes > 0 && active.sizeBytes <= SCANNED_BYTES_MAX) return;
    const { entries } = state.epochs;
    if (!agreeBelow(state.logEndOffset, entries, state.epochsOnDisk)) await this.writeEpochs([...entries]);
    if (active.created && active.index)
      await this.#files.writeIndex(active.baseOffset, active.index.encode());
    // Keep the snapshot where an empty segment begins: perhaps no other file knows the earlier producers.
    if (active.sizeBytes > 0) await this.#files.writeSnapshot(state.logEndOffset, state.encodedProducers());
  }

  async writeEpochs(entries: readonly EpochStart[]): Promise<void> {
    await this.#files.writeEpochs(entries);
    this.#state.epochsOnDisk = entries;
  }

  /** Makes the log start durable and removes the dropped segments. After a failure, the next call goes on. */
  async deleteDropped(): Promise<void> {
    const state = this.#state;
    const remove = async () => {
      const { dropped, logStartOffset } = state;
      for (const segment of dropped) {
        this.#context.indexCache.forget(segment);
        // Remove the indexes first. Nobody needs them, and on a full disk the next steps need their room.
        await this.#files.removeIndex(segment.baseOffset);
      }
      // Write the producer snapshots, so that the producers of these segments stay known.
      await this.#finishRolled();
      // The new start must be durable first, or the gap at the front would look like lost data.
      await this.#context.persistOffsets();
      state.startPersisted(logStartOffset);
      for (const segment of dropped) {
        // A reset came in between and dropped the producer snapshots that were still to be written. Keep the
        // files, since a crash may bring back the log that it replaces.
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

  async removeIndexes(): Promise<void> {
    for (const { baseOffset } of this.#state.segments) await this.#files.removeIndex(baseOffset);
  }

  /** Resolves once no job touches the files any more. By then, the log must take no more calls. */
  async idle(): Promise<void> {
    await this.#lastExclusive;
  }

  /** Runs a job that creates or removes files, after those before it. */
  exclusively<T>(act: () => Promise<T>): Promise<T> {
    const run = this.#lastExclusive.then(act);
    this.#lastExclusive = run.catch(() => {}); // the caller sees it
    return run;
  }

  /**
   * Switches to the flush mode of the config. What counts without a sync may come back with holes after a
   * power loss, and would look like corruption unless the checkpoint says `os` by then.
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

  /** Writes what is in memory only. Resolves to the offset below which everything is durable. */
  async #writePending(): Promise<number> {
    const state = this.#state;
    const { generation, writtenOffset } = state;
    let { durableOffset } = state;
    const writes = state.pendingWrites();
    // After a change from `os` to `sync`, earlier writes must be durable before anything that follows.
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
      // Count this write now: if the next one finds no room, only that one may be cut back and tried again. A
      // segment that is cut back while another follows it would look damaged.
      if (generation === state.generation) state.tail.writtenOffset = write.endOffset;
    }
    return durableOffset;
  }

  /** Makes a segment durable, including whatever an earlier sync on a full disk lost of it. */
  async #sync(segment: Segment): Promise<void> {
    try {
      if (segment.removed) return;
      if (segment.mustRewrite) await this.#rewrite(segment);
      await this.#orDoubt(segment, this.#files.sync(segment.baseOffset));
      segment.mustRewrite = false;
    } catch (error) {
      // Retention may have taken the file away meanwhile.
      if (!segment.removed) throw error;
    }
  }

  /** Waits for an operation that ends with a sync. */
  #orDoubt(segment: Segment, synced: Promise<void>): Promise<void> {
    return synced.catch(async (error) => {
      throw await this.#noted(segment, error);
    });
  }

  /** If a sync found no room, notes what may be lost, and returns the error of a full disk, as of any other write. */
  async #noted(segment: Segment, error: unknown): Promise<unknown> {
    const cause = error instanceof FailedSync ? error.cause : undefined;
    if (!isDiskFull(cause)) return error;
    await this.#doubt(segment);
    return cause;
  }

  /**
   * Notes that a sync of this segment failed. Another sync counts only after everything that is not durable
   * yet was written again. The mark on disk tells the next start the same, should this process die first.
   */
  async #doubt(segment: Segment): Promise<void> {
    segment.mustRewrite = true;
    await this.#context.doubtPageCache();
  }

  /**
   * Writes the unsynced part of a segment again, from the page cache, which alone has it by now. If the page
   * cache dropped it as well, the process ends, and the next start judges what is left.
   */
  async #rewrite(segment: Segment): Promise<void> {
    const { baseOffset } = segment;
    const { durableOffset: rewriteFrom, writtenOffset } = this.#state;
    const endOffset = Math.min(segment.endOffset, writtenOffset);
    const endPosition = await this.#files.sizeOf(baseOffset);
    const from = { position: 0, offset: baseOffset, endPosition, rewriteFrom };
    const { nextOffset } = await scanSegment(this.#files, baseOffset, from, () => {});
    if (nextOffset < endOffset)
      throw new Error(`a full disk lost what segment ${baseOffset} had from offset ${nextOffset} on`);
  }

  async #cutPadding(): Promise<void> {
    if (this.#padding === undefined) return;
    const { segment, position } = this.#padding;
    await this.#orDoubt(segment, this.#files.truncate(segment.baseOffset, position));
    this.#padding = undefined;
  }

  /** Writes batches to their segment. Returns whether they are durable, too. */
  async #write({ segment, position, parts }: PendingWrite): Promise<boolean> {
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    const way = this.ways.next(this.#state.flush, bytes, this.#padding?.segment === segment);
    const sync = way !== 'unsynced';
    // Any other write may end amid the padding when the process is killed, and would then look whole, but wrong.
    if (this.#padding && (way !== 'direct' || this.#padding.segment !== segment))
      await this.exclusively(() => this.#cutPadding());
    segment.mayExist = true;
    if (way === 'direct') this.#padding = { segment, position };
    try {
      await this.#files.write(segment.baseOffset, position, parts, way);
      if (way === 'direct') this.#padding = { segment, position: position + bytes };
      if (!sync && segment !== this.#state.active) await this.#sync(segment);
    } catch (thrown) {
      const error = await this.#noted(segment, thrown);
      if (isDiskFull(error)) {
        // NFS reports a failed write with a later one, so the loss may concern records that already count.
        if (!sync) await this.#doubt(segment);
        // The part that did fit is of no use, and others need its room, above all the metadata log.
        await this.#orDoubt(segment, this.#files.truncate(segment.baseOffset, position));
      }
      throw error;
    }
    if (!segment.created) {
      await this.#files.syncFolder();
      segment.created = true;
    }
    return sync;
  }

  /** Makes closed segments durable (`flush` = `os`) and writes their indexes and producer snapshots. */
  async #finishRolled(): Promise<void> {
    const state = this.#state;
    for (;;) {
      const { generation } = state;
      const [next] = state.rolled;
      if (next === undefined || next.segment.endOffset > state.writtenOffset) return;
      await this.#finish(next);
      // The segment was cut meanwhile, so look again at what is left.
      if (generation !== state.generation) continue;
      state.published(generation, 0, next.segment.endOffset);
      state.rolled = state.rolled.filter((entry) => entry !== next);
      if (!next.segment.removed) this.#context.indexCache.touch(next.segment);
    }
  }

  async #finish({ segment, index, producers }: RolledSegment): Promise<void> {
    const { baseOffset, endOffset } = segment;
    if (this.#padding?.segment === segment) await this.#cutPadding();
    if (endOffset > this.#state.durableOffset) await this.#sync(segment);
    try {
      if (index !== undefined && !segment.removed) await this.#files.writeIndex(baseOffset, index.encode());
    } catch (error) {
      // A scan can rebuild the index, so a full disk must not stop more important work.
      if (!isDiskFull(error)) throw error;
      this.#context.logger.debug({ folder: this.#files.folder, baseOffset }, 'Disk full, index not written');
    }
    // If there is no room for the snapshot, the segment is finished later: once it is deleted, no scan can
    // tell its producers.
    await this.#files.writeSnapshot(endOffset, producers);
  }

  /** Carries out `state.cut` on disk. This may begin again after a failure or a further cut. */
  async #carryOutCut(generation: number): Promise<void> {
    const state = this.#state;
    await this.#cutPadding();
    if (state.cut?.kind === 'truncate' && state.cut.at === undefined) await this.#locateCut(generation);
    // Write the snapshots first: the producer states before the cut will be read from them.
    await this.#finishRolled();
    // First lower the recovery point in the checkpoint, or the records removed now would count as lost.
    if (generation === state.generation) await this.#context.persistOffsets();
    const { cut } = state;
    if (generation !== state.generation || cut === undefined) return;
    for (const segment of [...cut.doomed, state.active]) this.#context.indexCache.forget(segment);
    if (cut.kind === 'reset') await this.#replaceFolder();
    else await this.#truncateFiles(cut);
  }

  async #locateCut(generation: number): Promise<void> {
    const { segment, baseOffset, position } = await this.#reader.find(this.#state.logEndOffset);
    if (generation === this.#state.generation) this.#state.cutSegments(segment, baseOffset, position);
  }

  async #truncateFiles(cut: NonNullable<LogState['cut']>): Promise<void> {
    // Take the active segment now: by the time its file is cut, a further cut may have made another active.
    const { active } = this.#state;
    // Remove the newest first, each durably before the next, so that a crash leaves a prefix, never a gap.
    for (const segment of cut.doomed.toReversed()) {
      if (!segment.mayExist) continue;
      await this.#files.removeSegment(segment.baseOffset);
      await this.#files.syncFolder();
    }
    const { snapshots } = await this.#files.list();
    for (const offset of snapshots) if (offset > cut.offset) await this.#files.removeSnapshot(offset);
    await this.#files.removeIndex(active.baseOffset);
    await this.#files.syncFolder();
    if (active.mayExist)
      await this.#orDoubt(active, this.#files.truncate(active.baseOffset, cut.at?.position ?? 0));
  }

  async #replaceFolder(): Promise<void> {
    const { disk } = this.#context;
    await this.#context.moveToTrash(this.#files.folder);
    await disk.mkdir(this.#files.folder);
    await this.#files.syncParent();
    await this.#files.writeSnapshot(this.#state.logEndOffset, this.#state.encodedProducers());
    this.#state.epochsOnDisk = [];
    for (const segment of this.#state.segments) segment.mayExist = false;
  }

  /** Loads what appends need after a truncation: the index of the active segment and the producer states. */
  async #reload(): Promise<void> {
    const state = this.#state;
    const { generation, active } = state;
    if (active.sizeBytes > 0) await this.#reader.index(active);
    const { producers, transactions } = await this.#reader.statesAfter(active);
    if (generation !== state.generation) return;
    producers.settle(state.highWatermark);
    state.producers = producers;
    active.transactions = transactions;
  }
}
