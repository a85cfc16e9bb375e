/**
 * The key index of one log. It follows the log's segments, and is derived from their committed records only, so any
 * part of it can be dropped and built again. Start reading here, then `segment-keys.ts` and `run.ts`. `lookup.ts` uses
 * it, and `key-indexer.ts` runs the background work of all logs. See docs/internals/key-index.md.
 */

import { asError } from '../../../platform/as-error.ts';
import type { MaybePromise } from '../../../platform/maybe-promise.ts';
import { pooledBytes } from '../../../platform/node-bytes.ts';
import { DiskError } from '../../../platform/ports.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { RECORD_BATCH_HEADER_BYTES, readBatchHeader } from '../../../protocol/records/record-batch.ts';
import type { LogFiles } from '../files/log-files.ts';
import type { LogContext } from '../log-context.ts';
import type { LogState } from '../log-state.ts';
import type { Segment } from '../segments/segment.ts';
import { Interrupted } from '../segments/segment-walk.ts';
import type { LogTiers } from '../tiers/log-tiers.ts';
import type { EntryBuffer } from './entry-buffer.ts';
import { type IndexedLog, LAG_BYTES_MAX } from './key-indexer.ts';
import { RemoteKeys } from './remote-keys.ts';
import type { KeyRun } from './run.ts';
import { MERGE_RATIO, UnreadableRun } from './run-merge.ts';
import { RunStore } from './run-store.ts';
import {
  type IndexSource,
  InvalidBatch,
  isMarkOf,
  SegmentKeys,
  type SegmentKeysHost,
} from './segment-keys.ts';

/** A merge up to this size follows its step at once, so that it does not wait for the large merge of another log. */
const SMALL_MERGE_BYTES = 2 ** 20;
/** Background indexing waits for the merges of a segment that has this many runs. */
const RUNS_MAX = 48;
const IDLE_AFTER_MS = 1000;
const RETRY_MS = 5000;
/** A backlog of this size is logged, with its progress. */
const LOGGED_LAG_BYTES = 512 * 2 ** 20;

interface Owner {
  readonly ids: { readonly topicId: string; readonly partition: number };
  readonly tiers: Pick<LogTiers, 'remote' | 'startOffset' | 'read'>;
  isClosed(): boolean;
  onCorruption(cause: unknown, validOffset: number): void;
}

export class KeyIndex implements IndexedLog {
  readonly #state: LogState;
  readonly #files: LogFiles;
  readonly #context: LogContext;
  readonly #owner: Owner;
  readonly #segments = new Map<Segment, SegmentKeys>();
  /** Created at the first use, since most logs have no key index. */
  #host: SegmentKeysHost | undefined;
  #remote: RemoteKeys | undefined;
  /** Like `#stepping` and `#retryAtMs`. They are separate, so that a slow object store delays no local lookup. */
  #downloading: Promise<number> | undefined;
  #downloadRetryAtMs = Number.NEGATIVE_INFINITY;
  #loading: Promise<void> | undefined;
  /** The step in progress. It never rejects. */
  #stepping: Promise<number> | undefined;
  readonly #running = new Set<Promise<unknown>>();
  /** The state of the log that `#segments` was last compared with. */
  #followed:
    | { readonly generation: number; readonly replacements: number; readonly first: Segment | undefined }
    | undefined;
  #steppedAtMs = Number.NEGATIVE_INFINITY;
  #retryAtMs = Number.NEGATIVE_INFINITY;
  #isBuilding = false;

  constructor(state: LogState, files: LogFiles, context: LogContext, owner: Owner) {
    this.#state = state;
    this.#files = files;
    this.#context = context;
    this.#owner = owner;
  }

  get isEnabled(): boolean {
    return this.#state.config.hasKeyIndex === true;
  }

  /** The bytes of local records that are not indexed. */
  get lagBytes(): number {
    if (!this.isEnabled) return 0;
    this.#follow();
    let bytes = this.#state.sizeBytes;
    for (const keys of this.#segments.values()) bytes -= keys.next.position;
    return Math.max(0, bytes);
  }

  /** An estimate of the bytes of records that only tiered storage holds, and that are not indexed. */
  get remoteLagBytes(): number {
    return this.#isUsable() && this.#owner.tiers.remote ? this.#remoteKeys().lagBytes : 0;
  }

  /** True if indexing on demand reaches an offset within seconds. */
  isNear(offset: number): boolean {
    return this.isRemote(offset) || this.lagBytes <= LAG_BYTES_MAX;
  }

  /** True if no local segment holds an offset. */
  isRemote(offset: number): boolean {
    return offset < (this.#state.segments[0]?.baseOffset ?? 0);
  }

  get sizeBytes(): number {
    let bytes = 0;
    for (const { runs } of this.#chains()) for (const run of runs) bytes += run.sizeBytes;
    return bytes;
  }

  /** Call it when records were committed or removed. */
  onChange(): void {
    if (this.isEnabled) this.#context.keyIndexer.wake(this);
  }

  /** Call it once the topic's config is known, and when it changes. Without an index, its files are deleted. */
  onConfig(): void {
    this.#follow();
    this.#remote?.trim();
    if (this.isEnabled || this.#state.hasKeyFiles) this.#context.keyIndexer.wake(this);
  }

  /** Returns the run that covers an offset. */
  runAt(offset: number): KeyRun | undefined {
    if (!this.#isUsable()) return undefined;
    const segment = this.#state.segmentAt(offset);
    return (segment ? this.#segments.get(segment) : this.#remote)?.runAt(offset);
  }

  /** Returns a range of offsets around one that no run covers, in which no other run begins. */
  gapAround(offset: number): readonly [from: number, to: number] {
    const segment = this.isEnabled ? this.#state.segmentAt(offset) : undefined;
    if (segment)
      return [
        Math.min(offset, this.#segments.get(segment)?.endOffset ?? segment.baseOffset),
        segment.endOffset,
      ];
    return this.isEnabled ? this.#remoteKeys().gapAround(offset) : [0, Number.POSITIVE_INFINITY];
  }

  /**
   * Indexes the next records on the way to an offset, for a lookup that is waiting. Returns the bytes
   * processed, or 0 if the index cannot advance now.
   */
  async catchUp(offset: number): Promise<number> {
    if (!this.#mayWork()) return 0;
    if (this.isRemote(offset)) {
      this.#context.keyIndexer.download(this);
      return this.#downloading ? Math.max(1, await this.#downloading) : this.#download(() => offset);
    }
    if (this.#stepping) return Math.max(1, await this.#stepping);
    const bytes = await this.#step(() => (this.runAt(offset) ? undefined : this.#state.segmentAt(offset)));
    this.onChange();
    return this.runAt(offset) ? Math.max(1, bytes) : bytes;
  }

  /** Call it when a lookup has to scan records that are not indexed yet. */
  hurry(offset: number): void {
    if (this.isEnabled && this.#state.segmentAt(offset)) this.#context.keyIndexer.hurry();
  }

  /** Reads bytes of the segment that a run indexes. The caller must verify them. */
  read(run: KeyRun, position: number, length: number): MaybePromise<Uint8Array> {
    // No read of a segment may start while compaction is replacing its file.
    const { replacing } = this.#state;
    if (replacing) return replacing.then(() => this.read(run, position, length));
    const { baseOffset } = run.footer;
    if (!this.#isCurrent(run) || this.isRemote(baseOffset)) throw new Interrupted();
    const into = pooledBytes(length);
    if (this.#files.tryRead(baseOffset, position, into)) return into;
    return this.#files.read(baseOffset, position, length, into, 'cached').catch((error: unknown) => {
      // If local retention has deleted the segment, its run is still valid.
      throw this.isRemote(baseOffset) ? new Interrupted() : error;
    });
  }

  /** False once the run has been merged, or its records have been removed. */
  #isCurrent(run: KeyRun): boolean {
    return this.#isUsable() && !run.isReleased;
  }

  /** Drops a run that a read has found corrupt. If the segment is at fault, indexing it again shows that. */
  discard(run: KeyRun, cause: unknown): void {
    if (!this.#isCurrent(run)) return;
    const { logger, keyIndexer } = this.#context;
    const { baseOffset, fromOffset } = run.footer;
    const reason = asError(cause).message;
    logger.warn({ ...this.#owner.ids, baseOffset, fromOffset, reason }, 'Rebuilding a corrupt key index');
    keyIndexer.rebuilds.add();
    for (const keys of this.#chains()) if (keys.runs.includes(run)) keys.dropFrom((each) => each === run);
    this.onChange();
  }

  get leafBuffers(): Uint8Array[] {
    return this.#context.keyIndexer.memory.leafBuffers;
  }

  yieldTurn(): Promise<void> {
    return this.#context.keyIndexer.yieldTurn();
  }

  async indexNext(): Promise<'more' | 'later' | 'done'> {
    if (this.#isStopped()) return 'done';
    if (!this.isEnabled) await this.#track(this.#load()).catch((error) => this.#onFailure(error));
    if (!this.isEnabled || this.#state.failed) return 'done';
    if (!this.#mayWork()) return 'later';
    while (this.#stepping) await this.#stepping;
    this.#logProgress();
    const isBehind = (segment: Segment) =>
      (this.#segments.get(segment)?.endOffset ?? segment.baseOffset) <
      Math.min(segment.endOffset, this.#state.highWatermark);
    const mayGrow = (segment: Segment) => {
      const keys = this.#segments.get(segment);
      return !keys || keys.runs.length < RUNS_MAX || !(keys.isMerging || keys.mergeDue(MERGE_RATIO.busy));
    };
    // The newest records come first, because most lookups end there.
    const bytes = await this.#step(() =>
      this.#state.segments.findLast((each) => isBehind(each) && mayGrow(each)),
    );
    if (!this.#state.segments.some(isBehind)) {
      this.#logProgress();
      return 'done';
    }
    return bytes > 0 ? 'more' : 'later';
  }

  async downloadNext(): Promise<'more' | 'later' | 'done'> {
    if (this.#isStopped() || !this.isEnabled || this.#state.failed || !this.#owner.tiers.remote)
      return 'done';
    while (this.#downloading) await this.#downloading;
    const remote = this.#remoteKeys();
    // After a failure, the next lookup starts the work again.
    if ((await this.#download(() => remote.lastMissing)) === 0) return 'done';
    this.#context.keyIndexer.logProgress(() => ({ ...this.#owner.ids, remoteLagBytes: remote.lagBytes }));
    return 'more';
  }

  async mergeNext(pause: () => Promise<void>): Promise<'more' | 'later' | 'done'> {
    if (this.#isStopped() || !this.isEnabled || this.#state.failed) return 'done';
    if (!this.#mayWork()) return 'later';
    const isIdle = this.#context.clock.monotonicMs() - this.#steppedAtMs >= IDLE_AFTER_MS;
    for (const [segment, keys] of this.#segments) {
      const isClosed = segment !== this.#state.active && keys.endOffset === segment.endOffset;
      const ratio = isClosed ? MERGE_RATIO.closed : isIdle ? MERGE_RATIO.idle : MERGE_RATIO.busy;
      const runs = keys.mergeDue(ratio) ?? (isClosed && keys.unwritten);
      if (!runs) continue;
      await this.#track(keys.merge(runs, !isClosed, pause)).catch((error) => this.#onFailure(error));
      return 'more';
    }
    const due = this.#remote?.mergeDue();
    if (!due) return isIdle ? 'done' : 'later';
    await this.#track(due.keys.merge(due.runs, false, pause)).catch((error) => this.#onFailure(error));
    return 'more';
  }

  /**
   * Indexes the file that compaction is about to put in the place of segments, so that lookups never have to scan it.
   * The caller passes the result to `adopt`. It is undefined if indexing is disabled or fails.
   */
  async prepare(
    path: string,
    range: { baseOffset: number; endOffset: number; sizeBytes: number },
  ): Promise<SegmentKeys | undefined> {
    if (!this.#mayWork()) return undefined;
    const { pool, keyIndexer } = this.#context;
    const keys = new SegmentKeys(range.baseOffset, this.#hostOf());
    const source: IndexSource = {
      ...range,
      mayStayInMemory: false,
      read: (position, length, into) => pool.use(path, {}, (file) => file.read(position, length, into)),
    };
    const pause = keyIndexer.pacer({ yieldsToBursts: false });
    try {
      await this.#load();
      while (keys.endOffset < range.endOffset) {
        if ((await keyIndexer.withBuffer((buffer) => keys.step(source, buffer))) === 0) break;
        const ratio = keys.endOffset < range.endOffset ? MERGE_RATIO.busy : MERGE_RATIO.closed;
        for (let runs = keys.mergeDue(ratio); runs; runs = keys.mergeDue(ratio))
          await keys.merge(runs, false, pause);
        await pause();
      }
      return keys;
    } catch (error) {
      keys.dropFrom(() => true);
      this.#onFailure(error);
      return undefined;
    } finally {
      pool.forget(path);
    }
  }

  /** Call it as soon as compaction has made `segment` part of the log. The runs of the replaced segments are deleted. */
  adopt(segment: Segment, prepared: SegmentKeys | undefined): void {
    if (prepared) this.#segments.set(segment, prepared);
    this.#follow();
    this.onChange();
  }

  /** Deletes the result of `prepare` after a compaction has failed. */
  abandon(prepared: SegmentKeys | undefined): void {
    if (prepared && ![...this.#segments.values()].includes(prepared)) prepared.dropFrom(() => true);
  }

  /** The first offset that the index of the remote tier covers. */
  get firstRemoteOffset(): number | undefined {
    return this.#remote?.chains[0]?.baseOffset;
  }

  /** Deletes the files of the runs whose records are gone, and of the remote ones that begin below `erasedOffset`. */
  async removeStale(erasedOffset = 0): Promise<void> {
    this.#follow();
    this.#remote?.trim(erasedOffset);
    await this.#host?.store.removed();
  }

  /** Waits for the work on a closed log, and frees the memory. The files stay. */
  async close(): Promise<void> {
    if (!this.#host) return;
    this.#follow();
    await Promise.allSettled(this.#running);
    await this.#host.store.close();
    for (const keys of this.#chains()) keys.dropFrom(() => true);
    this.#segments.clear();
  }

  #chains(): SegmentKeys[] {
    return [...(this.#remote?.chains ?? []), ...this.#segments.values()];
  }

  #isStopped(): boolean {
    return this.#owner.isClosed() || this.#context.keyIndexer.isStopped;
  }

  #isUsable(): boolean {
    if (!this.isEnabled) return false;
    this.#follow();
    return this.#state.truncation === undefined && this.#state.failed === undefined && !this.#isStopped();
  }

  #mayWork(): boolean {
    return this.#isUsable() && this.#context.clock.monotonicMs() >= this.#retryAtMs;
  }

  /** Drops the runs whose records the log no longer has. Every use of a run is preceded by this. */
  #follow(): void {
    const { generation, replacements, segments, truncation } = this.#state;
    const followed = this.#followed;
    const isSame = followed?.generation === generation && followed.replacements === replacements;
    if (isSame && followed.first === segments[0] && this.isEnabled) return;
    for (const [segment, keys] of this.#segments) {
      if (segment.removed && this.#state.config.tiering) {
        this.#segments.delete(segment);
        this.#remoteKeys().inherit(keys);
        this.onChange();
        continue;
      }
      const keptBytes = segment.removed || !this.isEnabled ? -1 : segment.truncatedToBytes;
      if (keptBytes === undefined) continue;
      keys.dropFrom(({ footer: { lastBatch } }) => lastBatch.position + lastBatch.sizeBytes > keptBytes);
      segment.truncatedToBytes = undefined;
      if (keptBytes < 0) this.#segments.delete(segment);
    }
    // A pending truncation may not have reached its segments yet.
    this.#followed = truncation ? undefined : { generation, replacements, first: segments[0] };
  }

  /** Indexes the next records of the segment that `choose` returns, and returns the bytes processed. */
  #step(choose: () => Segment | undefined): Promise<number> {
    const step = async () => {
      await this.#load();
      return this.#context.keyIndexer.withBuffer(async (buffer) => {
        while (this.#state.replacing) await this.#state.replacing;
        const segment = this.#isUsable() ? choose() : undefined;
        return segment ? this.#index(segment, buffer) : 0;
      });
    };
    const stepping = this.#track(step())
      .catch((error) => {
        this.#onFailure(error);
        return error instanceof Interrupted ? 1 : 0;
      })
      .finally(() => {
        this.#stepping = undefined;
      });
    this.#stepping = stepping;
    return stepping;
  }

  /** Indexes remote records on the way to the offset that `choose` returns, and returns the bytes processed. */
  #download(choose: () => number | undefined): Promise<number> {
    const { clock, keyIndexer } = this.#context;
    const step = async () => {
      await this.#track(this.#load());
      const offset = this.#mayWork() && clock.monotonicMs() >= this.#downloadRetryAtMs ? choose() : undefined;
      if (offset === undefined) return 0;
      return this.runAt(offset) ? 1 : this.#remoteKeys().step(offset);
    };
    const downloading = step()
      .catch((error) => {
        if (this.#mustWaitAfter(error)) this.#downloadRetryAtMs = clock.monotonicMs() + RETRY_MS;
        return error instanceof Interrupted ? 1 : 0;
      })
      .finally(() => {
        this.#downloading = undefined;
        keyIndexer.merge(this);
      });
    this.#downloading = downloading;
    return downloading;
  }

  async #index(segment: Segment, buffer: EntryBuffer): Promise<number> {
    const state = this.#state;
    const { baseOffset, sizeBytes, generation } = segment;
    const keys = this.#keysOf(segment);
    const endOffset = Math.min(segment.endOffset, state.highWatermark, state.writtenOffset);
    if (keys.endOffset >= endOffset) return 0;
    const isChanged = () => segment.removed || segment.generation !== generation;
    const mayStayInMemory = segment === state.active;
    const read: IndexSource['read'] = (position, length, into) => {
      if (isChanged()) throw new Interrupted();
      return this.#files.read(baseOffset, position, length, into, 'cached');
    };
    try {
      const bytes = await keys.step({ endOffset, sizeBytes, mayStayInMemory, read }, buffer);
      this.#steppedAtMs = this.#context.clock.monotonicMs();
      this.#context.keyIndexer.indexedBytes.add(bytes);
      for (let runs = smallMerge(keys); runs; runs = smallMerge(keys))
        await keys.merge(runs, mayStayInMemory, () => this.yieldTurn());
      return bytes;
    } catch (error) {
      if (isChanged()) throw new Interrupted();
      // Like the scrubber, leave the only replica online: its readers may never reach the corrupt batch.
      if (error instanceof InvalidBatch && state.isOnAnotherReplica)
        this.#owner.onCorruption(error, error.offset);
      throw error;
    }
  }

  /** Reads the runs that were on the disk at startup, once. A failure is tried again at the next call. */
  #load(): Promise<void> {
    this.#loading ??= this.#loadRuns().catch((error: unknown) => {
      this.#loading = undefined;
      throw error;
    });
    return this.#loading;
  }

  async #loadRuns(): Promise<void> {
    if (!this.#state.hasKeyFiles) return;
    const { runs, invalid } = await this.#hostOf().store.load();
    const unused = new Set(runs);
    // A crash during a merge leaves its inputs beside its result, which is longer.
    runs.sort((a, b) => a.footer.fromOffset - b.footer.fromOffset || b.footer.toOffset - a.footer.toOffset);
    for (const run of runs) {
      const segment = this.#state.segmentAt(run.footer.fromOffset);
      if (!segment && this.#remoteKeys().load(run)) unused.delete(run);
      const continues = () => {
        this.#follow();
        const endOffset = segment && (this.#segments.get(segment)?.endOffset ?? segment.baseOffset);
        return this.isEnabled && endOffset === run.footer.fromOffset;
      };
      if (!segment || !continues() || !(await this.#describes(run, segment)) || !continues()) continue;
      const keys = this.#keysOf(segment);
      keys.runs = [...keys.runs, run];
      unused.delete(run);
    }
    for (const run of unused) run.release();
    this.#remote?.trim();
    this.#state.hasKeyFiles = false;
    const files = invalid + unused.size;
    if (files > 0)
      this.#context.logger.info({ ...this.#owner.ids, files }, 'Deleted outdated key index files');
  }

  /** False if the segment has changed since the run was written, by a crash or by a release without key indexes. */
  async #describes({ footer }: KeyRun, segment: Segment): Promise<boolean> {
    const { baseOffset, lastBatch } = footer;
    while (this.#state.replacing) await this.#state.replacing;
    const { generation } = segment;
    if (segment.removed || baseOffset !== segment.baseOffset) return false;
    if (lastBatch.position + lastBatch.sizeBytes > segment.sizeBytes) return false;
    const header = await this.#files
      .read(baseOffset, lastBatch.position, RECORD_BATCH_HEADER_BYTES)
      .then((bytes) => readBatchHeader(bytes))
      .catch(() => undefined);
    return (
      header !== undefined &&
      isMarkOf(lastBatch, header) &&
      !segment.removed &&
      generation === segment.generation
    );
  }

  #keysOf(segment: Segment): SegmentKeys {
    const known = this.#segments.get(segment);
    if (known) return known;
    const keys = new SegmentKeys(segment.baseOffset, this.#hostOf());
    this.#segments.set(segment, keys);
    segment.truncatedToBytes = undefined;
    return keys;
  }

  #remoteKeys(): RemoteKeys {
    this.#remote ??= new RemoteKeys({
      state: this.#state,
      tiers: this.#owner.tiers,
      host: this.#hostOf(),
      indexer: this.#context.keyIndexer,
      track: (work) => this.#track(work),
    });
    return this.#remote;
  }

  #hostOf(): SegmentKeysHost {
    const context = this.#context;
    this.#host ??= {
      store: new RunStore(context, context.keyIndexer.memory, this.#files.directory),
      slabs: context.slabs,
      yieldTurn: () => this.yieldTurn(),
      isStopped: () => this.#isStopped(),
    };
    return this.#host;
  }

  #track<Result>(work: Promise<Result>): Promise<Result> {
    this.#running.add(work);
    return work.finally(() => this.#running.delete(work));
  }

  #onFailure(error: unknown): void {
    if (this.#mustWaitAfter(error)) this.#retryAtMs = this.#context.clock.monotonicMs() + RETRY_MS;
  }

  /** Handles a failure. Lookups stay correct without the index, so only a bug stops the node. */
  #mustWaitAfter(error: unknown): boolean {
    if (error instanceof Interrupted || this.#isStopped()) return false;
    const { keyIndexer } = this.#context;
    if (error instanceof UnreadableRun) {
      this.discard(error.run, error);
      return false;
    }
    const isExpected = [DiskError, KafkaError, InvalidBatch].some((type) => error instanceof type);
    if (!isExpected) keyIndexer.fail(error);
    keyIndexer.logger.warn(
      { ...this.#owner.ids, reason: asError(error).message, delayMs: RETRY_MS },
      'Could not extend a key index; lookups scan the rest of the log',
    );
    return true;
  }

  #logProgress(): void {
    const { lagBytes } = this;
    const { logger, keyIndexer } = this.#context;
    if (lagBytes >= LOGGED_LAG_BYTES) {
      this.#isBuilding = true;
      keyIndexer.logProgress(() => ({ ...this.#owner.ids, lagBytes, sizeBytes: this.#state.sizeBytes }));
    } else if (this.#isBuilding && lagBytes < SMALL_MERGE_BYTES) {
      this.#isBuilding = false;
      logger.info({ ...this.#owner.ids, indexBytes: this.sizeBytes }, 'Built a key index');
    }
  }
}

function smallMerge(keys: SegmentKeys): readonly KeyRun[] | undefined {
  return keys.mergeDue(MERGE_RATIO.busy, SMALL_MERGE_BYTES);
}
