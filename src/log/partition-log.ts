/**
 * One partition's log, as the layers above see it. Appends take effect in memory at once and become safe with
 * the next group-commit round; reads come from memory when they can.
 */

import { asError } from '../platform/as-error.ts';
import { KafkaError } from '../protocol/errors.ts';
import { decodeProducers, encodeProducers, type OffsetsCheckpoint } from './checkpoint-format.ts';
import { LogCleaner } from './compaction/log-cleaner.ts';
import { isDiskFull } from './file-helpers.ts';
import type { EpochEnd, EpochStart } from './leader-epochs.ts';
import { appendFollowerRecords, appendLeaderBatch, appendMarker, type LeaderAppend } from './log-append.ts';
import { checkpointOf, epochsDue } from './log-checkpoint.ts';
import type { LogConfig } from './log-config.ts';
import type { LogContext } from './log-context.ts';
import type { LogFiles } from './log-files.ts';
import { LogFlusher } from './log-flusher.ts';
import { LogReader } from './log-reader.ts';
import { LogScrub } from './log-scrub.ts';
import type { FetchedRecords, LogState } from './log-state.ts';
import { LogWriter } from './log-writer.ts';
import type { CheckOptions, ProducerEntry, SentMarker } from './producer-states.ts';
import type { Rounds } from './rounds.ts';
import { type TimestampedOffset, TimestampSearch } from './timestamp-search.ts';
import type { AbortedTransaction } from './transactions.ts';

export class PartitionLog {
  readonly topicId: string;
  readonly partition: number;
  /** `<topicId>-<partition>`, the name of its folder. */
  readonly name: string;
  /** @internal Carries this log to its files. Only the directory may use it. */
  readonly writer: LogWriter;
  /** @internal Does this log's part of the group commit. Only the directory may use it. */
  readonly flusher: LogFlusher;
  /** @internal Compacts this log. Only the directory may use it. */
  readonly cleaner: LogCleaner;
  /** @internal Looks for damage in this log. Only the directory may use it. */
  readonly scrub: LogScrub;
  /** Called after a round that moved `syncedOffset`. Set by the layer above. */
  onSynced: (log: PartitionLog) => void = () => {};
  /** Called when damage was found in a log in use; see `failed`. */
  onFailed: (log: PartitionLog) => void = () => {};
  readonly #state: LogState;
  readonly #context: LogContext;
  readonly #reader: LogReader;
  readonly #search: TimestampSearch;
  #isClosed = false;

  constructor(o: {
    topicId: string;
    partition: number;
    state: LogState;
    files: LogFiles;
    context: LogContext;
    rounds: Rounds;
  }) {
    this.topicId = o.topicId;
    this.partition = o.partition;
    this.name = `${o.topicId}-${o.partition}`;
    this.#state = o.state;
    this.#context = o.context;
    const onDamage = (cause: unknown, soundOffset: number) => this.#fail(cause, soundOffset);
    this.#reader = new LogReader(o.state, o.files, o.context, onDamage);
    this.#search = new TimestampSearch(o.state, this.#reader, o.context.limits.coldReadBytes);
    this.writer = new LogWriter(o.state, o.files, this.#reader, o.context, (error) => o.rounds.fail(error));
    const onSynced = () => this.onSynced(this);
    const flushed = { name: this.name, onSynced, onDamage };
    this.flusher = new LogFlusher(flushed, o.state, this.writer, o.context, o.rounds);
    const isClosed = () => this.#isClosed;
    this.cleaner = new LogCleaner(o.state, o.files, this.#reader, this.writer, o.context, isClosed);
    this.scrub = new LogScrub(this.#ids, o.state, o.files, o.context, isClosed, onDamage);
  }

  get config(): LogConfig {
    return this.#state.config;
  }

  get logStartOffset(): number {
    return this.#state.logStartOffset;
  }

  /** The offset that the next record gets. */
  get logEndOffset(): number {
    return this.#state.logEndOffset;
  }

  /** Everything below is durable (`flush` = `sync`) or in the page cache (`os`). Only a cut moves it back. */
  get syncedOffset(): number {
    return this.#state.syncedOffset;
  }

  get highWatermark(): number {
    return this.#state.highWatermark;
  }

  /** Everything below is decided: consumers with `read_committed` read up to here. */
  get lastStableOffset(): number {
    return this.#state.lastStableOffset;
  }

  /** The newest leader epoch in the log; -1 if it has none. */
  get latestEpoch(): number {
    return this.#state.epochs.latest;
  }

  /** For diagnostics and tests. */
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
   * `corrupt`: records that were promised to be here cannot be read. The log takes no appends. Its owner
   * stands down, then resets the log or truncates it to `soundOffset` or lower, and fetches the records
   * again.
   */
  get failed(): 'corrupt' | undefined {
    return this.#state.failed;
  }

  /** Everything below can be read. Differs from `logEndOffset` only in a log that `failed` while in use. */
  get soundOffset(): number {
    const { failed, soundOffset, logEndOffset } = this.#state;
    return failed === undefined ? logEndOffset : Math.min(soundOffset, logEndOffset);
  }

  /** The last write met a full disk. Appends are refused until a retry (every `diskFullRetryMs`) succeeds. */
  get isDiskFull(): boolean {
    return this.flusher.noRoom !== undefined;
  }

  /** False while the disk is full, or almost: then nobody should append. */
  get hasRoom(): boolean {
    return !this.isDiskFull && !this.#context.freeSpace.isLow;
  }

  /** More than half of `unwrittenBytesMax` is waiting for the disk, over the whole directory. */
  get isBehind(): boolean {
    const { budget, limits } = this.#context;
    return budget.excessBytes() > limits.unwrittenBytesMax / 2;
  }

  /**
   * Appends one batch from a client and stamps its offset and epoch into it in place. The log keeps `batch`,
   * so do not change it afterwards. If an idempotent producer repeats a batch, nothing is appended, and the
   * offsets that it got first come back. Throws `KafkaError`, and then nothing was appended.
   */
  appendAsLeader(
    batch: Uint8Array,
    leaderEpoch: number,
    nowWallMs: number,
    options: CheckOptions = {},
    round: 'next' | 'deferred' = 'next',
  ): LeaderAppend {
    this.#checkLeader(leaderEpoch);
    const { budget, freeSpace, limits } = this.#context;
    if (freeSpace.isLow) throw new KafkaError('KAFKA_STORAGE_ERROR', 'the disk is almost full');
    // A producer with `acks=0` never waits, so it would fill the memory without this limit.
    if (budget.excessBytes() > limits.unwrittenBytesMax)
      throw new KafkaError(
        'REQUEST_TIMED_OUT',
        `the disk does not keep up: more than ${limits.unwrittenBytesMax} bytes wait for it; try again later`,
      );
    const result = appendLeaderBatch(this.#state, batch, leaderEpoch, nowWallMs, options);
    if (!result.duplicate) this.flusher.defer();
    // This includes a repeated batch whose first copy is still deferred.
    if (round === 'next') this.writeDeferred();
    return result;
  }

  /** Begins to write the batches that were appended as `deferred`. Until then they only join rounds that others ask for. */
  writeDeferred(): void {
    this.flusher.requestDeferred();
  }

  /**
   * Appends the end of a transaction, unless it was written before. Returns the offset below which it is then.
   * Throws `KafkaError` if the producer or the coordinator has a successor.
   */
  appendMarker(marker: SentMarker, leaderEpoch: number, nowWallMs: number): number {
    this.#checkLeader(leaderEpoch);
    if (appendMarker(this.#state, marker, leaderEpoch, nowWallMs)) this.flusher.request();
    return this.logEndOffset;
  }

  /** Returns the log's entry of an idempotent producer. */
  producer(producerId: number): ProducerEntry | undefined {
    return this.#state.producers.get(producerId);
  }

  /** All producers that the log knows, the longest silent first. */
  producers(): readonly ProducerEntry[] {
    return this.#state.producers.entries();
  }

  /**
   * Appends batches fetched from the leader, as they are; a partial batch at the end is ignored. Throws
   * `CORRUPT_MESSAGE` (and has appended what came before it) when a batch is damaged or does not follow the
   * log's end.
   */
  appendAsFollower(records: Uint8Array): { lastOffset: number } {
    this.#checkWritable();
    this.writer.ways.isFollowing = true;
    try {
      return { lastOffset: appendFollowerRecords(this.#state, records, this.#context.clock.wallMs()) };
    } finally {
      this.flusher.request();
    }
  }

  /** Notes that a leader's epoch begins at the log's end, before its first record (KIP-101). */
  beginEpoch(epoch: number): void {
    this.#state.epochs.assign(epoch, this.#state.logEndOffset);
  }

  /**
   * Reads whole batches, from the one that holds `offset` on, below `endOffset` and within `bytesMax` (but at
   * least one, if it ends by `endOffset`). Returns a plain result if they are in memory, else a promise.
   * Throws `OFFSET_OUT_OF_RANGE`.
   */
  read(offset: number, bytesMax: number, endOffset: number): FetchedRecords | Promise<FetchedRecords> {
    const { logStartOffset, logEndOffset } = this.#state;
    if (offset < logStartOffset || offset > logEndOffset) {
      const range = `[${logStartOffset}, ${logEndOffset}]`;
      throw new KafkaError('OFFSET_OUT_OF_RANGE', `offset ${offset} is outside the log ${range}`);
    }
    this.#checkOpen();
    const end = Math.min(endOffset, logEndOffset);
    if (offset >= end) return { records: [], nextOffset: offset };
    return this.#state.readTail(offset, bytesMax, end) ?? this.#reader.read(offset, bytesMax, end);
  }

  /**
   * Returns the aborted transactions with records from `fromOffset` on and below `toOffset`, in the order of
   * their first offsets.
   */
  abortedBetween(
    fromOffset: number,
    toOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    return this.#reader.abortedBetween(fromOffset, toOffset);
  }

  /**
   * Returns the largest known epoch <= `epoch` and the offset where it ended, at the start of the next one;
   * -1 and -1 if unknown.
   */
  endOffsetForEpoch(epoch: number): EpochEnd {
    return this.#state.epochs.endOffsetFor(epoch, this.#state.logEndOffset);
  }

  /** The epoch that wrote `offset`; -1 if unknown. */
  epochAt(offset: number): number {
    return this.#state.epochs.epochAt(offset);
  }

  /** Finds the first record at or after `timestamp`. The caller compares it with the high watermark. */
  offsetForTimestamp(timestamp: number): Promise<TimestampedOffset | undefined> {
    this.#checkOpen();
    return this.#search.firstSince(timestamp);
  }

  /** Returns the first record with the largest timestamp below `endOffset`; undefined if there is none. */
  offsetOfLargestTimestamp(endOffset: number): Promise<TimestampedOffset | undefined> {
    this.#checkOpen();
    return this.#search.largestBelow(endOffset);
  }

  /**
   * Removes the batch that holds `offset` and everything after it. This is durable when the promise resolves,
   * and no append may be tried before. An `offset` below the log's start resets the log. A damaged log loses
   * at least its damaged part.
   */
  truncateTo(offset: number): Promise<void> {
    this.#checkOpen();
    const state = this.#state;
    if (offset < state.logStartOffset) return this.resetTo(offset);
    // Compaction relies on what was committed: it may have dropped a record here or elsewhere because of a
    // newer one, or of a deletion, that is lost now.
    if (state.config.isCompacted && offset < state.highWatermark) return this.resetTo(state.logStartOffset);
    if (offset >= state.logEndOffset && state.failed === undefined) {
      // An epoch that this replica began as leader without writing a record must go, too (KIP-279).
      state.epochs.truncateFromEnd(state.logEndOffset);
      return state.cut === undefined ? Promise.resolve() : this.flusher.cut();
    }
    const from = { name: this.name, offset, logEndOffset: state.logEndOffset };
    this.#context.logger.debug(from, 'Truncating the log');
    this.#context.events.truncations.add();
    state.truncate(Math.min(offset, this.soundOffset));
    return this.flusher.cut();
  }

  /** Encodes the producers of the records below the log's start, for another replica that starts there. */
  producerSnapshot(): Uint8Array {
    const producers = this.#state.producers.entriesBefore(this.#state.logStartOffset);
    return encodeProducers({ producers, aborted: [] });
  }

  /**
   * Empties the log, so that it starts at `offset`. `epochBefore` is the epoch of the record before that (-1:
   * unknown), and `producerSnapshot` is what another replica knows of the producers up to there. This is the
   * way back from `failed`.
   */
  resetTo(offset: number, epochBefore = -1, producerSnapshot?: Uint8Array): Promise<void> {
    this.#checkOpen();
    const { logStartOffset, logEndOffset } = this.#state;
    this.#context.logger.debug(
      { name: this.name, offset, logStartOffset, logEndOffset },
      'Resetting the log',
    );
    this.#context.events.truncations.add();
    const { producers = [] } = (producerSnapshot && decodeProducers(producerSnapshot)) ?? {};
    this.#state.reset(offset, epochBefore, producers, this.#context.clock.wallMs());
    return this.flusher.cut();
  }

  /** Moves the high watermark forward, at most to the log's end; a lower one is ignored. */
  setHighWatermark(offset: number): void {
    this.#state.advanceHighWatermark(offset);
  }

  /** Notes whether every replica is in sync, and whether any other one is. */
  setOnAllReplicas(isOnAllReplicas: boolean, isOnAnotherReplica = false): void {
    this.#state.isOnAllReplicas = isOnAllReplicas;
    this.#state.isOnAnotherReplica = isOnAnotherReplica;
  }

  setConfig(config: LogConfig): void {
    this.#state.config = config;
    if (this.writer.isDirty) this.flusher.request();
  }

  /** Hides everything below `offset`, durably, and deletes segments there. Throws past the high watermark. */
  async advanceLogStartOffset(offset: number): Promise<void> {
    this.#checkOpen();
    if (offset > this.#state.highWatermark) {
      throw new KafkaError(
        'OFFSET_OUT_OF_RANGE',
        `the log start cannot pass the high watermark ${this.#state.highWatermark} to ${offset}`,
      );
    }
    if (offset <= this.#state.logStartOffset) return;
    this.#state.advanceStart(offset);
    this.#state.dropHidden();
    await this.writer.deleteDropped();
  }

  /** One pass of retention by time and size. */
  async applyRetention(nowWallMs: number): Promise<void> {
    const state = this.#state;
    state.producers.expire(nowWallMs - this.#context.limits.producerExpirationMs);
    if (state.failed !== undefined || this.isCut || this.#isClosed) return;
    if (state.config.retentionMs >= 0) await this.#reader.loadTimestamps(nowWallMs);
    if (this.isCut || this.#isClosed) return;
    if (state.rollsIdle(nowWallMs)) this.flusher.request();
    const segments = state.expire(nowWallMs);
    if (segments > 0) {
      const { logStartOffset: offset } = state;
      this.#context.logger.info({ name: this.name, offset, segments }, 'Retention removes segments');
      this.#context.events.deletedSegments.add(segments);
      this.flusher.request();
    }
    state.dropHidden();
    if (state.dropped.length > 0) await this.writer.deleteDropped();
  }

  /** @internal Returns the leader epochs if they have to be written before the next checkpoint. */
  epochsDue(): readonly EpochStart[] | undefined {
    return epochsDue(this.#state);
  }

  /** Returns this log's entry for the directory's checkpoint; `undefined` while the log is being replaced. */
  checkpoint(): OffsetsCheckpoint | undefined {
    return checkpointOf(this.name, this.#state);
  }

  /** @internal A truncation or reset is not on disk yet. */
  get isCut(): boolean {
    return this.#state.cut !== undefined;
  }

  /** @internal Resolves once nobody works on the files of a closed log, and frees its memory. */
  async idle(): Promise<void> {
    await this.cleaner.idle();
    await this.writer.idle();
    // Unwritten batches would never be evicted, and would keep others behind them from being evicted.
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

  #fail(cause: unknown, soundOffset: number): void {
    if (this.#state.failed !== undefined || this.#isClosed || isDiskFull(cause)) return;
    this.#state.fail(soundOffset, []);
    const reason = asError(cause).message;
    this.#context.logger.error({ ...this.#ids, reason, soundOffset }, 'The log is corrupt and stands down');
    this.#context.events.corruptions.add();
    this.onFailed(this);
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new KafkaError('NOT_LEADER_OR_FOLLOWER', `the log ${this.name} is closed`);
  }

  #checkLeader(leaderEpoch: number): void {
    const last = this.#state.epochs.entries.at(-1);
    // No leader can be later than this broker is now, so the batch with the later epoch is damaged, in a
    // field that no checksum covers.
    if (last !== undefined && last.epoch > leaderEpoch)
      this.#fail(new Error(`epoch ${last.epoch} in the log of epoch ${leaderEpoch}`), last.startOffset);
    this.#checkWritable();
    this.writer.ways.isFollowing = false;
  }

  #checkWritable(): void {
    this.#checkOpen();
    if (this.#state.failed !== undefined) {
      throw new KafkaError('KAFKA_STORAGE_ERROR', `the log ${this.name} is damaged and takes no appends`);
    }
    const { noRoom } = this.flusher;
    if (noRoom !== undefined) throw new KafkaError('KAFKA_STORAGE_ERROR', `the disk is full (${noRoom})`);
    if (this.isCut) throw new Error(`append to ${this.name} before its truncation was durable`);
  }
}
