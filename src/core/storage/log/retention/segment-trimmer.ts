/**
 * Frees the start of a segment that is too large for retention to wait for, or whose deleted records must be erased,
 * by copying its tail into a new segment.
 *
 * The log start offset and a producer snapshot at the tail's base offset are durable before the tail gets its name.
 * If a crash leaves both files, recovery therefore deletes the old one like any other segment below the log start.
 *
 * If the copy does not fit, the tail moves within its file instead (`segment-shift.ts`). Reads from disk wait for that.
 */

import { assert } from '../../../platform/assert.ts';
import { DiskError } from '../../../platform/ports.ts';
import { sleep } from '../../../platform/time/retry.ts';
import { lastOffsetOf, RecordBatchError, readBatchHeader } from '../../../protocol/records/record-batch.ts';
import { encodeProducers } from '../checkpoints/checkpoint-format.ts';
import { batchFrom } from '../compaction/rest-of-batch.ts';
import { isDiskFull, unlessFull } from '../files/file-helpers.ts';
import { type LogFiles, pathOf } from '../files/log-files.ts';
import type { LogConfig } from '../log-config.ts';
import type { LogContext } from '../log-context.ts';
import type { LogState } from '../log-state.ts';
import type { LogReader } from '../reading/log-reader.ts';
import { Segment } from '../segments/segment.ts';
import { type IndexEntry, indexedBatch, SegmentIndex } from '../segments/segment-index.ts';
import { type ReadBatch, scanSegment } from '../segments/segment-scan.ts';
import { Interrupted, type Throttle, Walk } from '../segments/segment-walk.ts';
import type { LogWriter } from '../writing/log-writer.ts';
import { excessBytesOf, isWorthTrimming } from './retention.ts';
import { SegmentShift } from './segment-shift.ts';

/** Recovery deletes `.tmp` files. */
const TAIL_FILE = 'tail.tmp';
/** The copy may use the disk's reserve, but leaves some of it for the metadata log. */
const FREE_SPACE_SHARE_MAX = 0.75;
/** Each pass of a shift moves as many bytes as the shift frees, and costs two fsyncs. */
const ERASING_PASSES_MAX = 1024;

/** The callbacks of the log that a `SegmentTrimmer` trims. */
interface TrimmedLog {
  readonly name: string;
  isClosed(): boolean;
  /** Returns the retention in effect, and the offset below which it may delete records. */
  retention(): { readonly config: LogConfig; readonly endOffset: number };
  requestFlush(): void;
}

/** Describes the batches that a trim keeps. */
interface KeptTail {
  readonly index: SegmentIndex;
  /** The producer snapshot at the tail's base offset. */
  readonly producers: Uint8Array;
}

/** The first offset that a trim keeps, and the position of its batch. */
interface TrimPoint extends IndexEntry {
  readonly mayShift: boolean;
  isStillWanted(): boolean;
}

/** What differs between a trim for retention and one for erasure. */
interface TrimCause {
  readonly throttle: Throttle;
  locate(segment: Segment): Promise<TrimPoint | undefined>;
  onFailure(error: Error): void;
}

class TailTooLarge extends Error {}

export class SegmentTrimmer {
  readonly #log: TrimmedLog;
  readonly #state: LogState;
  readonly #files: LogFiles;
  readonly #reader: LogReader;
  readonly #writer: LogWriter;
  readonly #context: LogContext;
  #running: Promise<unknown> | undefined;
  /** The limit at which a tail last did not fit, so that each limit causes one warning. */
  #warnedBytes: number | undefined;
  #erasureFailure: { readonly error: Error; readonly atWallMs: number } | undefined;

  constructor(
    log: TrimmedLog,
    state: LogState,
    files: LogFiles,
    reader: LogReader,
    writer: LogWriter,
    context: LogContext,
  ) {
    this.#log = log;
    this.#state = state;
    this.#files = files;
    this.#reader = reader;
    this.#writer = writer;
    this.#context = context;
  }

  /** Returns the first batch to keep, if the first of `segments` is due to be trimmed. */
  async plan(
    segments: readonly Segment[],
    config: LogConfig,
    endOffset: number,
  ): Promise<IndexEntry | undefined> {
    const [segment] = segments;
    if (segment === undefined) return undefined;
    const excessBytes = excessBytesOf(segments, config);
    const isWorth = (freedBytes: number) =>
      isWorthTrimming(segment, freedBytes, config, this.#context.freeSpace.isLow);
    if (!isWorth(excessBytes)) return undefined;
    const index = await this.#reader.within(segment, () => this.#reader.index(segment));
    if (index === undefined) return undefined;
    const { lastStableOffset, syncedOffset } = this.#state;
    const bySize = index.floorByPosition(excessBytes);
    const first = index.floor(Math.min(bySize.offset, endOffset, lastStableOffset, syncedOffset));
    return isWorth(first.position) ? first : undefined;
  }

  /** Trims the oldest segment if it is due. Returns true if it did, which leaves that segment in `state.dropped`. */
  async run(nowWallMs: number, isStopping: () => boolean): Promise<boolean> {
    const { config, endOffset } = this.#log.retention();
    if (config.retentionBytes < 0) return false;
    return this.#run(nowWallMs, isStopping, {
      throttle: { after: async () => {} },
      onFailure: (error) => this.#warn(error),
      locate: async () => {
        const first = await this.plan(this.#state.segments, config, endOffset);
        if (first === undefined) return undefined;
        // During the copy, the limit may have been raised or a backup may have begun.
        const isStillWanted = () => {
          const now = this.#log.retention();
          return now.config.retentionBytes === config.retentionBytes && now.endOffset >= first.offset;
        };
        return { ...first, mayShift: true, isStillWanted };
      },
    });
  }

  /** Like `run`, but trims exactly to the log start, even inside a batch, however little that frees. */
  async erase(nowWallMs: number, isStopping: () => boolean, throttle: Throttle): Promise<boolean> {
    const { config, logStartOffset: offset } = this.#state;
    // A failed attempt may have read the whole segment.
    const retryMs = (config.erasure?.batchMs ?? 0) / 8;
    if (this.#erasureFailure && Math.abs(nowWallMs - this.#erasureFailure.atWallMs) < retryMs) return false;
    const isTrimmed = await this.#run(nowWallMs, isStopping, {
      throttle,
      onFailure: (error) => {
        if (!this.#erasureFailure)
          this.#context.logger.warn(
            { name: this.#log.name, reason: error.message },
            'Could not erase deleted records; retrying',
          );
        this.#erasureFailure = { error, atWallMs: nowWallMs };
      },
      locate: async (segment) => {
        if (offset <= segment.baseOffset || offset >= Math.min(segment.endOffset, this.#state.syncedOffset))
          return undefined;
        const found = await this.#reader.within(segment, async () => {
          await this.#reader.index(segment);
          return this.#reader.find(offset);
        });
        if (found === undefined) return undefined;
        const { baseOffset, position } = found;
        const mayShift = baseOffset === offset && position * ERASING_PASSES_MAX >= segment.sizeBytes;
        return { offset, position, mayShift, isStillWanted: () => true };
      },
    });
    if (isTrimmed) this.#erasureFailure = undefined;
    return isTrimmed;
  }

  /** True if the last `erase` failed because its copy did not fit. */
  get lacksSpace(): boolean {
    return this.#erasureFailure !== undefined && !(this.#erasureFailure.error instanceof RecordBatchError);
  }

  async #run(nowWallMs: number, isStopping: () => boolean, cause: TrimCause): Promise<boolean> {
    if (this.#running) return false;
    const state = this.#state;
    const { generation } = state;
    const isCancelled = () =>
      isStopping() ||
      this.#log.isClosed() ||
      state.failed !== undefined ||
      state.truncation !== undefined ||
      state.generation !== generation;
    const trimming = this.#trim(
      nowWallMs,
      new Walk(this.#reader, cause.throttle, isCancelled),
      isStopping,
      cause,
    );
    this.#running = trimming.catch(() => {});
    try {
      return await trimming;
    } catch (error) {
      // A reset replaces the log's directory without waiting for the copy.
      const isReset = error instanceof DiskError && error.code === 'ENOENT' && isCancelled();
      if (error instanceof TailTooLarge || error instanceof RecordBatchError || isDiskFull(error))
        cause.onFailure(error);
      else if (!(error instanceof Interrupted) && !isReset) throw error;
      return false;
    } finally {
      this.#running = undefined;
    }
  }

  /** Resolves when the running trim, if any, has stopped. Call it after closing the log. */
  async idle(): Promise<void> {
    await this.#running;
  }

  get #tailPath(): string {
    return `${this.#files.directory}/${TAIL_FILE}`;
  }

  async #trim(nowWallMs: number, walk: Walk, isStopping: () => boolean, cause: TrimCause): Promise<boolean> {
    const state = this.#state;
    const [segment] = state.segments;
    if (segment === undefined || walk.isCancelled()) return false;
    const first = await cause.locate(segment);
    if (first === undefined) return false;
    walk.check([segment]);
    if (segment === state.active) {
      state.roll(nowWallMs);
      this.#log.requestFlush();
    }
    await this.#writer.finishRolled();
    // The segment still has unwritten batches, so the next check trims it.
    if (state.rolled.some((rolled) => rolled.segment === segment)) return false;
    walk.check([segment]);
    const shortage = await this.#shortageOf(segment.sizeBytes - first.position);
    if (shortage && !(first.mayShift && (await this.#mayShift()))) throw shortage;
    try {
      // A shift reads only the file, and no journal entry may refer to its old positions.
      if (shortage) await this.#writer.releaseJournal();
      const tail = await (shortage
        ? this.#scan(segment, first.offset, nowWallMs, walk)
        : this.#copy(segment, first.offset, nowWallMs, walk));
      await this.#writer.exclusively(async () => {
        if (!first.isStillWanted()) throw new Interrupted();
        await this.#advanceStart(segment, tail, walk);
        if (shortage) await this.#shift(segment, tail.index, isStopping);
        else await this.#replace(segment, tail.index, walk);
        await this.#files.writeIndex(tail.index.baseOffset, tail.index.encode()).catch(unlessFull);
      });
      return true;
    } catch (error) {
      await this.#context.disk.remove(this.#tailPath).catch(unlessFull);
      throw error;
    }
  }

  async #copy(segment: Segment, offset: number, nowWallMs: number, walk: Walk): Promise<KeptTail> {
    const file = await this.#context.disk.open(this.#tailPath, { create: true });
    try {
      await file.truncate(0);
      return await this.#scan(segment, offset, nowWallMs, walk, async (position, batches, leftBytes) => {
        // Appends to other logs use up space during the copy.
        const shortage = await this.#shortageOf(leftBytes);
        if (shortage) throw shortage;
        // An fsync of many megabytes at the end would occupy the disk and delay produce requests.
        await file.writeDurably(position, batches);
      });
    } finally {
      await file.close();
    }
  }

  /** Verifies and indexes the batches from `offset` on. The earlier batches are read too, for the state of their producers. */
  async #scan(
    segment: Segment,
    offset: number,
    nowWallMs: number,
    walk: Walk,
    onKept?: (position: number, batches: readonly Uint8Array[], leftBytes: number) => Promise<void>,
  ): Promise<KeptTail> {
    const { baseOffset } = segment;
    const snapshot = await this.#files.readSnapshot(baseOffset);
    const producers = this.#state.producers.replacedBy(snapshot?.producers ?? []);
    let index: SegmentIndex | undefined;
    let leftBytes = segment.sizeBytes;
    const read: ReadBatch[] = [];
    const steps = walk.steps(segment, (from) =>
      scanSegment(this.#files, baseOffset, from, (header, _, batch) => {
        read.push({ header, batch });
        return 'stop';
      }),
    );
    for await (const _ of steps) {
      const position = index?.sizeBytes ?? 0;
      const kept: Uint8Array[] = [];
      for (const { header, batch } of read.splice(0)) {
        leftBytes -= batch.length;
        if (lastOffsetOf(header) < offset) {
          producers.update(header, batch, nowWallMs);
          continue;
        }
        const rest = index ? batch : await batchFrom(batch, offset);
        const restHeader = rest === batch ? header : readBatchHeader(rest);
        index ??= new SegmentIndex(restHeader.baseOffset, this.#state.config.indexIntervalBytes);
        index.add(indexedBatch(restHeader, rest, nowWallMs));
        kept.push(rest);
      }
      if (index) await onKept?.(position, kept, index.sizeBytes - position + leftBytes);
    }
    assert(index?.endOffset === segment.endOffset, 'a tail ends where its segment ends');
    return { index, producers: encodeProducers({ producers: producers.entries(), aborted: [] }) };
  }

  async #advanceStart(
    segment: Segment,
    { index: { baseOffset }, producers }: KeptTail,
    walk: Walk,
  ): Promise<void> {
    walk.check([segment]);
    this.#state.advanceStart(baseOffset);
    await this.#context.persistOffsets();
    await this.#files.writeSnapshot(baseOffset, producers);
    walk.check([segment]);
  }

  async #replace(segment: Segment, index: SegmentIndex, walk: Walk): Promise<void> {
    const { baseOffset } = index;
    try {
      await this.#context.disk.rename(this.#tailPath, pathOf(this.#files.directory, baseOffset, '.log'));
      await this.#files.syncDirectory();
      walk.check([segment]);
    } catch (error) {
      await this.#removeUnused(baseOffset);
      throw error;
    }
    this.#adopt(segment, index);
    // Only the checkpointed log start resolves the overlap of the two files, and a reset withdraws that entry.
    // The old file therefore goes before any queued reset can run.
    await this.#files.removeSegment(segment.baseOffset);
    await this.#files.syncDirectory();
  }

  /** A shift cannot be undone, so the log adopts the tail first. A truncation or reset waits for the writer's lock. */
  async #shift(segment: Segment, index: SegmentIndex, isStopping: () => boolean): Promise<void> {
    const { disk, pool, timers, limits } = this.#context;
    const { directory } = this.#files;
    const { baseOffset, sizeBytes } = index;
    const path = pathOf(directory, segment.baseOffset, '.log');
    const shift = new SegmentShift(disk, directory, {
      baseOffset,
      sizeBytes,
      distanceBytes: segment.sizeBytes - sizeBytes,
    });
    let done = (): void => {};
    this.#state.replacing = new Promise((resolve) => (done = resolve));
    this.#adopt(segment, index);
    for (;;) {
      try {
        await this.#files.removeIndex(segment.baseOffset);
        await shift.begin(path);
        pool.forget(path);
        await shift.finish();
        break;
      } catch (cause) {
        // Deleting the topic must end the wait for space.
        if (this.#log.isClosed()) {
          done();
          throw new Interrupted();
        }
        // The log is unreadable until recovery has completed the shift, so this error stops the node.
        if (!isDiskFull(cause) || isStopping())
          throw new Error(`cannot move the retained records of ${this.#log.name}`, { cause });
        await sleep(timers, limits.diskFullRetryMs);
      }
    }
    this.#state.replacing = undefined;
    done();
  }

  #adopt(segment: Segment, { baseOffset, endOffset, sizeBytes, maxTimestamp }: SegmentIndex): void {
    const tail = Segment.ofFile(baseOffset, endOffset, sizeBytes, segment.appendedWallMs);
    tail.maxTimestamp = maxTimestamp;
    this.#state.trimFirst(tail);
    const freedBytes = segment.sizeBytes - sizeBytes;
    this.#context.logger.info(
      { name: this.#log.name, offset: baseOffset, freedBytes, keptBytes: sizeBytes },
      'Deleting the start of a segment past retention',
    );
    this.#context.events.trimmedBytes.add(Math.max(0, freedBytes));
    this.#warnedBytes = undefined;
  }

  /**
   * Removes a tail that the log has not adopted. Recovery would prefer it to the old segment, and so undo a truncation.
   * A failure therefore stops the node, even if its cause is a full disk.
   */
  async #removeUnused(baseOffset: number): Promise<void> {
    await this.#files.removeSegment(baseOffset).catch((cause: unknown) => {
      throw new Error(`cannot remove the unused segment ${baseOffset} of ${this.#log.name}`, { cause });
    });
  }

  /** A shift that runs out of space would leave the log unreadable. */
  async #mayShift(): Promise<boolean> {
    return this.#context.mayShift() && !(await this.#context.disk.space(this.#files.directory)).isCopyOnWrite;
  }

  async #shortageOf(bytes: number): Promise<TailTooLarge | undefined> {
    const space = await this.#context.disk.space(this.#files.directory).catch(() => undefined);
    // If the free space cannot be measured, a failed write reports the full disk.
    if (space === undefined) return undefined;
    const roomBytes = Math.floor(space.usableBytes * FREE_SPACE_SHARE_MAX);
    if (bytes <= roomBytes) return undefined;
    return new TailTooLarge(`${bytes} bytes must be copied, but only ${roomBytes} fit`);
  }

  #warn({ message: reason }: Error): void {
    const { retentionBytes } = this.#log.retention().config;
    if (this.#warnedBytes === retentionBytes) return;
    this.#warnedBytes = retentionBytes;
    this.#context.logger.warn(
      { name: this.#log.name, retentionBytes, reason },
      "Retention cannot free a segment, because the records to keep do not fit into the free space; lower the topic's retention.bytes (local.retention.bytes if it is tiered), or free other space",
    );
  }
}
