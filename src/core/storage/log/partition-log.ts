/**
 * The public interface of one partition's log. Appends take effect in memory immediately and reach the disk
 * with the next group commit. Reads are served from memory when possible.
 */

import { asError } from '../../platform/as-error.ts';
import { assert } from '../../platform/assert.ts';
import { isTimeAgreed, isTimeGuessed, TIME_NOT_AGREED } from '../../platform/time/agreed-time.ts';
import { CorruptRecords } from '../../protocol/errors/corrupt-records.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { InvalidRecords } from '../../protocol/errors/invalid-records.ts';
import { decodeProducers, encodeProducers, type OffsetsCheckpoint } from './checkpoints/checkpoint-format.ts';
import { checkpointOf, epochsDue } from './checkpoints/log-checkpoint.ts';
import { LogCleaner } from './compaction/log-cleaner.ts';
import { emptyBatch, LogGaps } from './corruption/gaps.ts';
import type { FailedLog } from './corruption/log-salvage.ts';
import { LogScrub } from './corruption/log-scrub.ts';
import { isDiskFull } from './files/file-helpers.ts';
import type { LogFiles } from './files/log-files.ts';
import { KeyIndex } from './keys/key-index.ts';
import { type EpochEnd, type EpochStart, LeaderEpochs } from './leader-epochs.ts';
import type { LogConfig } from './log-config.ts';
import type { LogContext } from './log-context.ts';
import type { FetchedRecords, LogState } from './log-state.ts';
import type { ProducerKind, ProducerTable } from './producers/producer-limits.ts';
import type { CheckOptions, ProducerEntry, SentMarker } from './producers/producer-states.ts';
import type { AbortedTransaction } from './producers/transactions.ts';
import { LogReader } from './reading/log-reader.ts';
import { type TimestampedOffset, TimestampSearch } from './reading/timestamp-search.ts';
import { NOTHING_PENDING } from './retention/erasure-backlog.ts';
import { LogRetention } from './retention/log-retention.ts';
import { LogTiers } from './tiers/log-tiers.ts';
import { type GroupCommit, LogFlusher } from './writing/group-commit.ts';
import {
  appendFollowerRecords,
  appendLeaderBatch,
  appendMarker,
  type LeaderAppend,
} from './writing/log-append.ts';
import { LogWriter } from './writing/log-writer.ts';

export class PartitionLog {
  readonly topicId: string;
  readonly partition: number;
  /** The name of the partition directory, `<topicId>-<partition>`. */
  readonly name: string;
  readonly directory: string;
  /** @internal Writes this log to disk. For use by `LogDirectory` only. */
  readonly writer: LogWriter;
  /** @internal Connects this log to the group commit. For use by `LogDirectory` only. */
  readonly flusher: LogFlusher;
  /** @internal Compacts this log. For use by `LogDirectory` only. */
  readonly cleaner: LogCleaner;
  /** @internal Checks this log for corruption. For use by `LogDirectory` only. */
  readonly scrub: LogScrub;
  /** Deletes the records that retention or the erasure deadline no longer allows. */
  readonly retention: LogRetention;
  /** The index from keys to offsets, if the topic has one. */
  readonly keys: KeyIndex;
  /** Joins this log with its remote tier, if it has one. */
  readonly tiers: LogTiers;
  /** The corrupt ranges that no replica can supply. */
  readonly gaps: LogGaps;
  /** Called after a flush that advanced `syncedOffset`. Set by the replication layer. */
  onSynced: (log: PartitionLog) => void = () => {};
  /** Called when corruption is found in an open log. See `failed`. */
  onFailed: (log: PartitionLog) => void = () => {};
  /**
   * Returns whether this replica decides what retention deletes, which only the leader does. A follower with a wrong
   * clock or outdated config would otherwise stay in sync without the records, and spread the loss once it leads.
   */
  decidesRetention: () => boolean = () => true;
  /** Returns whether enough other in-sync replicas have room to accept writes. Set by the replication layer. */
  isDispensable: () => boolean = () => false;
  readonly #state: LogState;
  readonly #files: LogFiles;
  readonly #context: LogContext;
  readonly #reader: LogReader;
  /** The local log start after recovery, until the topic's config shows whether older epochs are needed. */
  #recoveredStart: number | undefined;
  #isClosed = false;

  constructor(o: {
    topicId: string;
    partition: number;
    state: LogState;
    files: LogFiles;
    context: LogContext;
    groupCommit: GroupCommit;
  }) {
    this.topicId = o.topicId;
    this.partition = o.partition;
    this.directory = o.files.directory;
    this.name = `${o.topicId}-${o.partition}`;
    this.#state = o.state;
    this.#files = o.files;
    this.#context = o.context;
    this.#recoveredStart = o.state.logStartOffset;
    const onCorruption = (cause: unknown, validOffset: number) => this.#fail(cause, validOffset);
    this.#reader = new LogReader(o.state, o.files, o.context, onCorruption);
    const search = new TimestampSearch(o.state, this.#reader, o.context.limits.coldReadBytes);
    this.tiers = new LogTiers(o.state, this.#reader, search, () =>
      o.context.remoteOf(o.topicId, o.partition),
    );
    this.gaps = new LogGaps({
      disk: o.context.disk,
      directory: o.files.directory,
      files: o.state.gapFiles,
      bounds: () => ({
        startOffset: this.logStartOffset,
        localOnlyOffset: Math.max(this.localLogStartOffset, this.tiers.remote?.endOffset ?? 0),
      }),
    });
    this.writer = new LogWriter(this.name, o.state, o.files, this.#reader, o.context, (error) =>
      o.groupCommit.fail(error),
    );
    o.context.changedLogs.add(this.name);
    const onSynced = () => {
      o.context.changedLogs.add(this.name);
      this.onSynced(this);
    };
    const flushed = { name: this.name, onSynced, onCorruption };
    this.flusher = new LogFlusher(flushed, o.state, this.writer, o.context, o.groupCommit);
    const isClosed = () => this.#isClosed;
    this.keys = new KeyIndex(o.state, o.files, o.context, {
      ids: this.#ids,
      tiers: this.tiers,
      isClosed,
      onCorruption,
    });
    this.cleaner = new LogCleaner(
      o.state,
      o.files,
      this.#reader,
      this.writer,
      this.keys,
      o.context,
      // Compaction would merge the empty batches of a gap with their neighbors.
      () => this.#isClosed || this.gaps.local.length > 0,
      () => o.context.holdsState(o.topicId),
    );
    this.retention = new LogRetention(this, o.state, o.files, this.#reader, o.context, isClosed);
    this.scrub = new LogScrub(this.#ids, o.state, o.files, o.context, isClosed, onCorruption);
  }

  get config(): LogConfig {
    return this.#state.config;
  }

  /** Records below this offset are deleted from both tiers. */
  get logStartOffset(): number {
    return this.tiers.startOffset;
  }

  /** The first offset on this node's disk. */
  get localLogStartOffset(): number {
    return this.#state.logStartOffset;
  }

  /** The offset that the next record gets. */
  get logEndOffset(): number {
    return this.#state.logEndOffset;
  }

  /**
   * Records below this offset are fsynced (`flush=sync`) or in the page cache (`flush=os`). Only truncation
   * lowers it.
   */
  get syncedOffset(): number {
    return this.#state.syncedOffset;
  }

  get highWatermark(): number {
    return this.#state.highWatermark;
  }

  /** The offset up to which `read_committed` consumers may read. */
  get lastStableOffset(): number {
    return this.#state.lastStableOffset;
  }

  /** Compaction may have removed the records that a record below this offset replaces. */
  get compactedOffset(): number {
    const { cleanedOffset, cleaningOffset, highWatermark } = this.#state;
    return Math.min(Math.max(cleanedOffset, cleaningOffset), highWatermark);
  }

  /** Tombstones below this offset may be gone. See `LogState.purgedOffset`. */
  get purgedOffset(): number {
    return this.#state.purgedOffset;
  }

  /** The newest leader epoch in the log; -1 if it has none. */
  get latestEpoch(): number {
    return this.#state.epochs.latest;
  }

  /** The leader epoch history, including that of the remote tier. */
  get epochs(): readonly EpochStart[] {
    return this.#state.epochs.entries;
  }

  get sizeBytes(): number {
    return this.#state.sizeBytes;
  }

  get segmentCount(): number {
    return this.#state.segments.length;
  }

  /**
   * Set to `corrupt` if records that were written cannot be read. The log then rejects appends. The replica
   * must go offline, reset the log or truncate it to `validOffset` or lower, and fetch the records again.
   */
  get failed(): 'corrupt' | undefined {
    return this.#state.failed;
  }

  /** Records below this offset are readable. It equals `logEndOffset` unless the log `failed` while open. */
  get validOffset(): number {
    const { failed, validOffset, logEndOffset } = this.#state;
    return failed === undefined ? logEndOffset : Math.min(validOffset, logEndOffset);
  }

  /**
   * True if the last write hit a full disk. Appends are rejected until a retry (every `diskFullRetryMs`)
   * succeeds.
   */
  get isDiskFull(): boolean {
    return this.flusher.diskFullCode !== undefined;
  }

  /** False while the disk is full or below the free space threshold. Callers should not append then. */
  get hasRoom(): boolean {
    return !this.isDiskFull && !this.#context.freeSpace.isLow;
  }

  /**
   * True if freeing space matters more than a backup or a standby. While the other replicas can accept writes, this one
   * resigns instead, so one full disk deletes nothing that they need.
   */
  get overridesHolds(): boolean {
    return !this.hasRoom && !this.isDispensable();
  }

  /** True if more than half of `unwrittenBytesMax` is waiting to be written, across all logs. */
  get isBehind(): boolean {
    const { budget, limits } = this.#context;
    return budget.excessBytes() > limits.unwrittenBytesMax / 2;
  }

  /**
   * Appends one produced batch, writing its offset and leader epoch into it in place. The log keeps a
   * reference to `batch`, so do not modify it afterwards. A retry by an idempotent producer is not appended
   * and returns the original offsets.
   * @throws KafkaError if the batch is rejected, in which case nothing was appended
   */
  appendAsLeader(
    batch: Uint8Array,
    leaderEpoch: number,
    nowWallMs: number,
    options: CheckOptions = {},
    flush: 'next' | 'deferred' = 'next',
  ): LeaderAppend {
    this.#checkLeader(leaderEpoch);
    const { budget, freeSpace, limits } = this.#context;
    if (freeSpace.isLow) throw new KafkaError('KAFKA_STORAGE_ERROR', 'the disk is almost full');
    // Reject the append if too many bytes are waiting for the disk. A producer with `acks=0` does not wait
    // for its writes, so it could otherwise exhaust the broker's memory.
    if (budget.excessBytes() > limits.unwrittenBytesMax)
      throw new KafkaError(
        'REQUEST_TIMED_OUT',
        `the disk cannot keep up: more than ${limits.unwrittenBytesMax} bytes are waiting to be written; retry later`,
      );
    // Records that a guess has dated in the past would be deleted early.
    if (this.config.timestampType === 'LogAppendTime' && isTimeGuessed(this.#context.clock))
      throw new KafkaError('NOT_ENOUGH_REPLICAS', TIME_NOT_AGREED);
    let result: LeaderAppend;
    try {
      result = appendLeaderBatch(this.#state, batch, leaderEpoch, nowWallMs, options);
    } catch (error) {
      const isUntimely = error instanceof InvalidRecords && error.code === 'INVALID_TIMESTAMP';
      if (!isUntimely || isTimeAgreed(this.#context.clock)) throw error;
      // The wrong clock may be this node's, so the producer must not give up.
      throw new KafkaError('NOT_ENOUGH_REPLICAS', TIME_NOT_AGREED);
    }
    if (!result.duplicate) this.flusher.defer();
    // Request a flush even if the batch is a duplicate. The original may have been appended with its disk
    // write deferred, and the retry cannot be acknowledged until it is written.
    if (flush === 'next') this.writeDeferred();
    return result;
  }

  /**
   * Schedules a flush of the batches that `appendAsLeader` appended without requesting one (`flush =
   * 'deferred'`). Until then, they are written only if something else triggers a flush.
   */
  writeDeferred(): void {
    this.flusher.requestDeferred();
  }

  /**
   * Appends a transaction marker, unless it is a duplicate. Returns the log end offset, which is past the
   * marker.
   * @throws KafkaError if the producer or the coordinator has been fenced
   */
  appendMarker(marker: SentMarker, leaderEpoch: number, nowWallMs: number): number {
    this.#checkLeader(leaderEpoch);
    if (appendMarker(this.#state, marker, leaderEpoch, nowWallMs)) this.flusher.request();
    return this.logEndOffset;
  }

  /** Returns the state of an idempotent producer. */
  producer(producerId: number): ProducerEntry | undefined {
    return this.#state.producers.get(producerId);
  }

  /** @internal For the directory, which limits these states over all logs. */
  producerTable(kind: ProducerKind): ProducerTable {
    return this.#state.producers.table(kind);
  }

  /** Returns all producer states, least recently active first. */
  producers(): readonly ProducerEntry[] {
    return this.#state.producers.entries();
  }

  /**
   * Appends batches fetched from the leader unchanged, ignoring a partial batch at the end.
   * @throws KafkaError `CORRUPT_MESSAGE` if a batch is corrupt or does not start at the log end. Earlier
   * batches stay appended.
   */
  appendAsFollower(records: Uint8Array, isCatchingUp = false): { lastOffset: number } {
    this.#checkWritable();
    this.#state.isFollowing = true;
    try {
      const lastOffset = appendFollowerRecords(this.#state, records, this.#context.clock.wallMs());
      if (isCatchingUp) this.retention.dateCopiedRecords(records);
      return { lastOffset };
    } finally {
      this.flusher.request();
    }
  }

  /** Records that a leader epoch starts at the log end offset, before its first record is written (KIP-101). */
  beginEpoch(epoch: number): void {
    this.#state.epochs.assign(epoch, this.#state.logEndOffset);
  }

  /**
   * Reads complete batches below `endOffset`, starting with the one that contains `offset`. Only the first
   * batch may exceed `bytesMax`. Returns a promise only if the batches must be read from disk or the remote tier.
   * @throws KafkaError `OFFSET_OUT_OF_RANGE`, `CORRUPT_MESSAGE` in a gap, or `REPLICA_NOT_AVAILABLE` while the
   * object store is down
   */
  read(offset: number, bytesMax: number, endOffset: number): FetchedRecords | Promise<FetchedRecords> {
    const { logStartOffset, logEndOffset } = this;
    if (offset < logStartOffset || offset > logEndOffset) {
      const range = `[${logStartOffset}, ${logEndOffset}]`;
      throw new KafkaError('OFFSET_OUT_OF_RANGE', `offset ${offset} is outside the log ${range}`);
    }
    this.#checkOpen();
    const end = Math.min(endOffset, logEndOffset);
    if (offset >= end) return { records: [], nextOffset: offset };
    const gap = this.gaps.affectsReads ? this.gaps.next(offset) : undefined;
    if (!gap || offset < gap.baseOffset)
      return this.#readTiers(offset, bytesMax, Math.min(end, gap?.baseOffset ?? end));
    const nextOffset = Math.min(gap.endOffset, end);
    if (gap.isLost)
      return {
        records: [emptyBatch({ baseOffset: offset, endOffset: nextOffset }, this.epochAt(offset))],
        nextOffset,
      };
    const uploaded = this.tiers.readUploaded(offset, bytesMax, end);
    if (uploaded) return this.#noting(offset, uploaded);
    throw new CorruptRecords(gap, 'no other replica has them; see "odradek topics accept-loss"');
  }

  #readTiers(offset: number, bytesMax: number, endOffset: number): FetchedRecords | Promise<FetchedRecords> {
    const found = this.tiers.read(offset, bytesMax, endOffset);
    return offset < this.#state.logStartOffset ? this.#noting(offset, found) : found;
  }

  /** Notes whether a read from the remote tier finds corruption. */
  async #noting(offset: number, read: FetchedRecords | Promise<FetchedRecords>): Promise<FetchedRecords> {
    try {
      const found = await read;
      this.gaps.onRemoteRead(offset);
      return found;
    } catch (error) {
      if (error instanceof CorruptRecords) this.gaps.onRemoteRead(offset, error);
      throw error;
    }
  }

  /**
   * Returns the aborted transactions with records from `fromOffset` on and below `toOffset`, in the order of
   * their first offsets.
   */
  abortedBetween(
    fromOffset: number,
    toOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    const gap = this.gaps.affectsReads ? this.gaps.next(fromOffset) : undefined;
    if (!gap?.isLost || gap.baseOffset >= toOffset) return this.tiers.abortedBetween(fromOffset, toOffset);
    // A lost range has no records, and its object may be unreadable.
    const before = fromOffset < gap.baseOffset ? this.tiers.abortedBetween(fromOffset, gap.baseOffset) : [];
    const after = gap.endOffset < toOffset ? this.abortedBetween(gap.endOffset, toOffset) : [];
    return Promise.all([before, after]).then((parts) => [
      ...new Map(parts.flat().map((each) => [each.lastOffset, each])).values(),
    ]);
  }

  /**
   * Returns the largest known leader epoch <= `epoch` and the offset at which it ended. Both are -1 if the
   * epoch is unknown.
   */
  endOffsetForEpoch(epoch: number): EpochEnd {
    return this.#state.epochs.endOffsetFor(epoch, this.#state.logEndOffset);
  }

  /** The epoch that wrote `offset`; -1 if unknown. */
  epochAt(offset: number): number {
    return this.#state.epochs.epochAt(offset);
  }

  /**
   * Finds the first record whose timestamp is at or after `timestamp`. The record may be uncommitted, so the
   * caller must check its offset against the high watermark.
   */
  offsetForTimestamp(timestamp: number): Promise<TimestampedOffset | undefined> {
    this.#checkOpen();
    return this.tiers.firstSince(timestamp);
  }

  /** Returns the first record with the largest timestamp below `endOffset`; undefined if there is none. */
  offsetOfLargestTimestamp(endOffset: number): Promise<TimestampedOffset | undefined> {
    this.#checkOpen();
    return this.tiers.largestBelow(endOffset);
  }

  /**
   * Removes the batch that contains `offset` and all later batches. Do not append until the promise resolves,
   * when the truncation is durable. An `offset` below the log start resets the log. A corrupt log is
   * truncated at least to its last valid batch.
   */
  truncateTo(offset: number): Promise<void> {
    this.#checkOpen();
    const state = this.#state;
    if (offset < state.logStartOffset) return this.resetTo(offset);
    // Truncating below the high watermark discards committed records. Compaction on any replica may have
    // removed the older records that they superseded, so a compacted log must be fetched again in full.
    if (state.config.isCompacted && offset < state.highWatermark) return this.resetTo(state.logStartOffset);
    if (offset >= state.logEndOffset && state.failed === undefined) {
      // There are no records to remove. Only drop leader epochs that start at the log end, in which this
      // replica was leader but wrote nothing (KIP-279).
      state.epochs.truncateFromEnd(state.logEndOffset);
      return state.truncation === undefined ? Promise.resolve() : this.flusher.truncation();
    }
    return this.#truncate(offset);
  }

  /**
   * Like `truncateTo`, for committed records that the cluster has declared void. A compacted log keeps its earlier
   * records, unless compaction has passed `offset` and a mirror `isCopying` them again.
   */
  rewindTo(offset: number, isCopying: boolean): Promise<void> {
    this.#checkOpen();
    const { logStartOffset, config } = this.#state;
    if (offset < logStartOffset) {
      const remoteEpochs = config.tiering && this.epochs.filter(({ startOffset }) => startOffset < offset);
      return this.resetTo(offset, this.epochAt(offset - 1), undefined, remoteEpochs);
    }
    if (isCopying && config.isCompacted && this.compactedOffset > offset) return this.resetTo(logStartOffset);
    return this.#truncate(offset);
  }

  #truncate(offset: number): Promise<void> {
    const state = this.#state;
    const from = { name: this.name, offset, logEndOffset: state.logEndOffset };
    this.#context.logger.debug(from, 'Truncating the log');
    this.#context.events.truncations.add();
    state.truncate(Math.min(offset, this.validOffset));
    this.keys.onChange();
    return this.flusher.truncation();
  }

  /** Encodes the producer states at an offset, for a replica that restarts its log there. */
  producerSnapshot(offset = this.localLogStartOffset): Uint8Array {
    const producers = this.#state.producers.entriesBefore(offset);
    return encodeProducers({ producers, aborted: [] });
  }

  /**
   * Empties the log and restarts it at `offset`, which also clears `failed`. `epochBefore` is the epoch of
   * the record before `offset` (-1 if unknown), and `producerSnapshot` holds the leader's producer states at
   * `offset`. `remoteEpochs` are the leader epochs of the tiered records below it.
   */
  resetTo(
    offset: number,
    epochBefore = -1,
    producerSnapshot?: Uint8Array,
    remoteEpochs: readonly EpochStart[] = [],
  ): Promise<void> {
    this.#checkOpen();
    const { logStartOffset, logEndOffset } = this.#state;
    this.#context.logger.debug(
      { name: this.name, offset, logStartOffset, logEndOffset },
      'Resetting the log',
    );
    this.#context.events.truncations.add();
    const { producers = [] } = (producerSnapshot && decodeProducers(producerSnapshot)) ?? {};
    this.#state.reset(offset, epochBefore, producers, this.#context.clock.wallMs());
    this.keys.onChange();
    if (remoteEpochs.length > 0) this.#state.epochs = new LeaderEpochs(remoteEpochs);
    return this.flusher.truncation();
  }

  /**
   * Adopts the leader's `purgedOffset`, which this log needs if it leads later. If storing it fails, the next start
   * adopts it again.
   */
  async adoptPurgedOffset(offset: number): Promise<void> {
    this.#state.purgedOffset = offset;
    await this.writer.exclusively(async () => {
      if (this.#isClosed || this.#state.purgedOffset !== offset) return;
      await this.#files.writePurgedOffset(offset).catch((error: unknown) => {
        this.#context.logger.debug(
          { name: this.name, error },
          'Could not store the offset of removed tombstones',
        );
      });
    });
  }

  /** Moves the high watermark forward, at most to the log's end; a lower one is ignored. */
  setHighWatermark(offset: number): void {
    if (offset <= this.#state.highWatermark) return;
    this.#state.advanceHighWatermark(offset);
    this.keys.onChange();
  }

  /** Records whether all replicas are in sync, whether another one is, and whether corruption leads to a salvage. */
  setOnAllReplicas(isOnAllReplicas: boolean, isOnAnotherReplica = false, isOnlyCopy = false): void {
    this.#state.isOnAllReplicas = isOnAllReplicas;
    this.#state.isOnAnotherReplica = isOnAnotherReplica;
    this.#state.isOnlyCopy = isOnlyCopy;
    // No follower can fetch past a gap, so one that is in sync has had those records all along.
    const [gap] = isOnAnotherReplica ? this.gaps.local : [];
    if (gap) this.#fail(new Error('another replica has the records of a gap'), gap.baseOffset);
  }

  setConfig(config: LogConfig): void {
    this.#state.config = config;
    if (!config.erasure) this.#state.erasure = NOTHING_PENDING;
    if (this.#recoveredStart !== undefined) this.#state.startPersisted(this.#recoveredStart);
    this.#recoveredStart = undefined;
    this.keys.onConfig();
    if (this.writer.isDirty) this.flusher.request();
  }

  /**
   * Durably advances the log start offset and deletes the segments below it. Throws if `offset` is above the
   * high watermark. On a tiered log only the leader may call this, because it commits a metadata change.
   */
  async advanceLogStartOffset(offset: number): Promise<void> {
    this.#checkOpen();
    const { remote } = this.tiers;
    // A lost upload cannot be recovered once the remote tier ends inside it.
    if (offset < this.localLogStartOffset) this.tiers.checkNoGapBelow(offset);
    if (remote && offset > remote.startOffset && offset <= this.highWatermark)
      await remote.trim(offset, this.epochAt(offset - 1), offset >= this.lastStableOffset);
    return this.advanceLocalLogStartOffset(offset);
  }

  /** Advances the start of the local log only, as a follower does after its leader has deleted records. */
  async advanceLocalLogStartOffset(offset: number): Promise<void> {
    this.#checkOpen();
    if (offset > this.#state.highWatermark) {
      throw new KafkaError(
        'OFFSET_OUT_OF_RANGE',
        `cannot advance the log start to ${offset}, past the high watermark ${this.#state.highWatermark}`,
      );
    }
    if (offset <= this.#state.logStartOffset) return;
    this.#state.advanceStart(offset);
    this.#state.dropBelowStart();
    await this.retention.deleteDropped();
  }

  /** @internal Rolls a compacted log after `segment.ms`, or if much of it may be dead. For use by the cleaner only. */
  async rollIfIdle(nowWallMs: number): Promise<void> {
    const isUsable = () => this.#state.failed === undefined && !this.isTruncating && !this.#isClosed;
    if (isUsable()) await this.#reader.loadCreationTime();
    const isWaiting = this.cleaner.mayFreeJobs(this.logEndOffset, nowWallMs);
    if (!isUsable()) return;
    const isWanted = this.hasRoom && this.cleaner.wantsActiveSegment();
    if (isWanted) this.#state.roll(nowWallMs);
    else if (!this.#state.rollIfIdle(nowWallMs, isWaiting)) return;
    this.flusher.request();
    this.keys.onChange();
    // Only a finished segment is compacted, so any other waits for the cleaner's next run.
    if (isWanted) await this.writer.finishRolled();
  }

  /** @internal Returns the leader epochs if they have to be written before the next checkpoint. */
  epochsDue(): readonly EpochStart[] | undefined {
    return epochsDue(this.#state);
  }

  /** Returns this log's entry in the offsets checkpoint, or `undefined` while the log is being reset. */
  checkpoint(): OffsetsCheckpoint | undefined {
    return checkpointOf(this.name, this.#state);
  }

  /** @internal Describes a failed log for its salvage, and drops the epochs that only a corrupt batch can have begun. */
  prepareSalvage(leaderEpoch: number): FailedLog {
    const state = this.#state;
    const { logStartOffset, logEndOffset, validOffset, missed } = state;
    const epochs = state.epochs.entries;
    state.epochs = new LeaderEpochs(epochs.filter(({ epoch }) => epoch <= leaderEpoch));
    return {
      logStartOffset,
      logEndOffset,
      validOffset,
      requiredOffset: missed?.recoveryPoint,
      epochs,
      leaderEpoch,
    };
  }

  /** @internal True while a truncation or reset is applied in memory but not yet on disk. */
  get isTruncating(): boolean {
    return this.#state.truncation !== undefined;
  }

  /** @internal Waits for all file operations of a closed log, then frees its memory. */
  async idle(): Promise<void> {
    await this.cleaner.idle();
    await this.retention.idle();
    await this.keys.close();
    await this.writer.idle();
    // Drop the log's cached batches explicitly. Unwritten batches are never evicted and would block the
    // eviction of other logs' batches.
    this.#state.tail.truncate(-1);
  }

  /** @internal Closes the log: from now on, calls throw. */
  markClosed(): void {
    this.#isClosed = true;
    this.flusher.close(new KafkaError('NOT_LEADER_OR_FOLLOWER', `the log ${this.name} is closed`));
  }

  get #ids(): { readonly topicId: string; readonly partition: number } {
    return { topicId: this.topicId, partition: this.partition };
  }

  #fail(cause: unknown, validOffset: number): void {
    if (this.#state.failed !== undefined || this.#isClosed || isDiskFull(cause)) return;
    this.#state.fail(validOffset, []);
    this.#context.changedLogs.add(this.name);
    const reason = asError(cause).message;
    this.#context.logger.error(
      { ...this.#ids, reason, soundOffset: validOffset },
      'The log is corrupt; taking it offline',
    );
    this.#context.events.corruptions.add();
    this.onFailed(this);
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new KafkaError('NOT_LEADER_OR_FOLLOWER', `the log ${this.name} is closed`);
  }

  #checkLeader(leaderEpoch: number): void {
    const last = this.#state.epochs.entries.at(-1);
    // A valid log never contains an epoch newer than the current leader epoch. If this one does, a batch's
    // epoch field (which the checksum does not cover) is corrupt, so mark the log as failed.
    if (last !== undefined && last.epoch > leaderEpoch)
      this.#fail(
        new Error(
          `the log contains epoch ${last.epoch}, which is newer than the leader epoch ${leaderEpoch}`,
        ),
        last.startOffset,
      );
    this.#checkWritable();
    this.#state.isFollowing = false;
  }

  #checkWritable(): void {
    this.#checkOpen();
    if (this.#state.failed !== undefined) {
      throw new KafkaError(
        'KAFKA_STORAGE_ERROR',
        `cannot append to the log ${this.name} because it is corrupt`,
      );
    }
    const { diskFullCode } = this.flusher;
    if (diskFullCode !== undefined)
      throw new KafkaError('KAFKA_STORAGE_ERROR', `the disk is full (${diskFullCode})`);
    assert(!this.isTruncating, 'a log gets no append before its truncation is durable');
  }
}
