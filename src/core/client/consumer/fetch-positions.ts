/**
 * Tracks a consumer's position and prefetched batches for each assigned partition. It does no I/O;
 * `fetcher.ts` and `offset-resolver.ts` send the requests.
 *
 * Records before a partition's `fetch` have been fetched, and records before its `next` have been returned to the
 * application. Its `ledger` knows which of those are finished.
 */

import { assert } from '../../platform/assert.ts';
import { COMPRESSION, codecOf } from '../../protocol/codecs/compression.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { AbortedBatches } from '../../protocol/reading/aborted-batches.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  type RecordBatchHeader,
  readBatchHeader,
  splitBatches,
  verifyBatch,
} from '../../protocol/records/record-batch.ts';
import {
  DEFAULT_DECODE_LIMITS,
  type DecodeLimits,
  decodeRecords,
  type RecordData,
} from '../../protocol/records/record-decoder.ts';
import {
  DeserializationError,
  LogTruncationError,
  OffsetResetError,
  type UnreadableData,
} from '../errors.ts';
import { keyOf, type TopicPartition } from '../topic-partition.ts';
import { type OffsetAndEpoch, UNKNOWN } from './ledger.ts';
import { ConsumedEpochs, PartitionState, type ResetStrategy } from './partition-state.ts';
import { Pauses } from './pauses.ts';

/** A position that must be looked up. A number is a timestamp. */
export type SeekTarget = ResetStrategy | 'committed' | number;

export const SEEK_WITHOUT_PARTITIONS =
  'consumer: a seek has no effect while no partition is assigned; seek in onAssigned';

/** A seek that was made before any partition was assigned. It applies to the first assignment. */
interface DeferredSeek {
  readonly target: SeekTarget;
  /** The names of the partitions that it has moved. */
  readonly applied: Set<string>;
  /** The time (monotonic) at which the first assignment of a group member counts as complete. */
  untilMs: number | undefined;
}

export class FetchPositions {
  /** Called for each batch of a transaction that is returned to the application. */
  onTransactional: ((state: PartitionState) => void) | undefined;
  /** Called before a position is reset because its records have been deleted. */
  onExpired: ((state: PartitionState) => void) | undefined;
  deferredSeek: DeferredSeek | undefined;
  /** True once a partition has been assigned. */
  wasAssigned = false;
  readonly pauses = new Pauses();
  readonly #reset: ResetStrategy | 'none';
  readonly #onTruncation: (error: LogTruncationError) => void;
  readonly #decodeLimits: DecodeLimits;
  readonly #partitions = new Map<string, PartitionState>();
  /** The partitions whose position (`next`) has advanced since the last call to `markProcessed`. */
  readonly #touched = new Set<PartitionState>();
  /** Partitions with an error that has not yet been thrown to the application. */
  readonly #failed = new Set<PartitionState>();
  #reported: Error | undefined;
  /** The index in `#rotation` of the partition whose records are returned next. */
  #turn = 0;
  #rotation: PartitionState[] = [];
  #bufferedBytes = 0;
  #clock = 0;

  /**
   * `reset` is the `autoOffsetReset` strategy. `onTruncation` is called whenever a log has lost records that
   * were already consumed.
   */
  constructor(
    reset: ResetStrategy | 'none',
    onTruncation: (error: LogTruncationError) => void,
    decodeLimits = DEFAULT_DECODE_LIMITS,
  ) {
    this.#decodeLimits = decodeLimits;
    this.#reset = reset;
    this.#onTruncation = onTruncation;
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  get size(): number {
    return this.#partitions.size;
  }

  all(): IterableIterator<PartitionState> {
    return this.#partitions.values();
  }

  get({ topic, partition }: TopicPartition): PartitionState | undefined {
    return this.#partitions.get(keyOf(topic, partition));
  }

  /** Adds a newly assigned partition. See `PartitionState` for `isRecreated` and `insteadOfLatest`. */
  add(
    topic: string,
    partition: number,
    topicId: string,
    start: 'committed' | 'earliest' | 'latest',
    isRecreated = false,
    insteadOfLatest?: PartitionState['insteadOfLatest'],
  ): PartitionState {
    const strategy = start === 'latest' && insteadOfLatest === 'earliest' ? insteadOfLatest : start;
    const state = new PartitionState(topic, partition, topicId, isRecreated ? 'committed' : strategy);
    state.isRecreated = isRecreated;
    state.insteadOfLatest = insteadOfLatest;
    state.paused = this.pauses.isPaused(topic);
    if (this.deferredSeek?.applied.has(state.name) === false) this.seekTo(state, this.deferredSeek.target);
    this.deferredSeek?.applied.add(state.name);
    this.wasAssigned = true;
    this.#partitions.set(keyOf(topic, partition), state);
    this.#restartRotation();
    return state;
  }

  remove(state: PartitionState): void {
    // Do nothing if this state object was already removed. The partition may have been assigned again since
    // then, and its new state must stay.
    if (this.get(state) !== state) return;
    state.inProgress?.abandon();
    this.#restart(state);
    this.#touched.delete(state);
    this.#partitions.delete(keyOf(state.topic, state.partition));
    this.#restartRotation();
  }

  /** Marks all records returned so far as processed, which makes them eligible for automatic commits. */
  markProcessed(): void {
    // Clearing allocates, even if the set is empty.
    if (this.#touched.size === 0) return;
    for (const state of this.#touched) state.ledger.done = state.next;
    this.#touched.clear();
  }

  /** True if the application has records after which it has neither requested more nor committed. */
  get hasUnprocessed(): boolean {
    return [...this.#touched].some(({ ledger }) => ledger.handedEnd > ledger.done.offset);
  }

  seek(state: PartitionState, offset: number, leaderEpoch = -1): void {
    this.#restart(state);
    this.#setPosition(state, { offset, leaderEpoch });
    state.isManualSeek = true;
  }

  seekTo(state: PartitionState, target: SeekTarget): void {
    this.#restart(state);
    state.ledger.onPosition(UNKNOWN);
    state.phase = typeof target === 'number' ? 'duration' : target;
    if (typeof target === 'number') state.seekTimestamp = target;
  }

  /** Stops fetching and returning a partition's records, but keeps its position for the final commit. */
  suspend(state: PartitionState): void {
    state.suspended = true;
    this.#dropBuffer(state);
  }

  /**
   * Frees buffer space by dropping the prefetched records of paused partitions. They are refetched after
   * `resume`.
   */
  dropPaused(): void {
    for (const state of this.all()) if (state.paused && state.bufferedBytes > 0) this.#fetchAgain(state);
  }

  /** Applies the group's committed offset, or the reset strategy if there is none (offset -1). */
  onCommitted(state: PartitionState, committed: OffsetAndEpoch): void {
    if (committed.offset >= 0) {
      this.#setPosition(state, committed);
      state.committed = committed.offset;
    } else if (this.#reset === 'none') {
      const why = state.isRecreated ? 'was deleted and recreated' : 'has no committed offset';
      const message = `${state.name} ${why}, and autoOffsetReset is 'none'`;
      this.fail(state, new OffsetResetError('NO_OFFSET', state.topic, state.partition, message));
    } else if (state.isRecreated) state.phase = 'earliest';
    // The end has moved since the first lookup, so a second one would skip the records in between.
    else if (this.#reset !== 'earliest' && state.start !== UNKNOWN) this.#setPosition(state, state.start);
    else if (this.#reset !== 'latest' || state.insteadOfLatest === undefined) state.phase = this.#reset;
    else state.phase = state.insteadOfLatest === 'earliest' ? 'earliest' : 'duration';
  }

  /**
   * Revalidates every position after the cluster was restored from a backup or replaced. The same offset and
   * leader epoch may now refer to a different record.
   */
  onClusterReset(): void {
    for (const state of this.all()) {
      const { next, phase } = state;
      state.committed = -1;
      state.start = UNKNOWN;
      if (phase === 'failed') continue;
      this.#restart(state);
      if (next.offset < 0) continue;
      state.fetch = { offset: next.offset, leaderEpoch: -1 };
      state.phase = 'restored';
    }
  }

  /**
   * Checks a position after the cluster was restored from a backup. A position beyond `endOffset`, where the
   * restored records end, is handled as log truncation.
   */
  onRestoredEnd(state: PartitionState, endOffset: number): void {
    const { fetch } = state;
    if (endOffset < fetch.offset)
      this.#onTruncated(state, { offset: endOffset, leaderEpoch: -1 }, fetch.offset);
    else this.#setPosition(state, fetch);
  }

  /**
   * Applies a ListOffsets result. An offset of -1 means that no record exists at or after the requested
   * timestamp.
   */
  onListed(state: PartitionState, offset: number): void {
    if (offset < 0) state.phase = 'latest';
    else this.#setPosition(state, { offset, leaderEpoch: -1 });
  }

  /** Handles OFFSET_OUT_OF_RANGE. `logStartOffset` is the start of the leader's log. */
  onOutOfRange(state: PartitionState, logStartOffset: number): void {
    const { fetch, next, isManualSeek } = state;
    if (fetch.offset > next.offset) this.#fetchAgain(state);
    else if (next.offset < logStartOffset) this.#onExpired(state);
    else if (isManualSeek) this.#onBeyondEnd(state);
    else this.#onTruncated(state, undefined);
  }

  /**
   * Handles a new leader epoch. A position with a known epoch is validated against the new leader's log
   * before fetching resumes (KIP-320).
   */
  onLeaderEpoch(state: PartitionState, leaderEpoch: number): void {
    if (leaderEpoch <= state.validatedEpoch) return;
    // Clear the retry backoff. It was caused by failures of the previous leader, so the new leader can be
    // tried immediately.
    state.retryAtMs = 0;
    state.failures = 0;
    if (state.phase === 'fetching' && state.fetch.leaderEpoch >= 0 && state.validatedEpoch >= 0) {
      state.phase = 'validating';
      // Ignore any in-flight fetch: the old leader may return records that the new leader does not have.
      state.generation++;
      state.busy = false;
    } else state.validatedEpoch = leaderEpoch;
  }

  /** Switches partitions of recreated topics to the new topic id and resets their positions. */
  followRecreatedTopics(idOf: (topic: string) => string | undefined): void {
    for (const state of this.all()) {
      const topicId = idOf(state.topic) ?? state.topicId;
      if (topicId === state.topicId) continue;
      const { offset } = state.phase === 'restored' ? state.fetch : state.next;
      state.fetch = { offset, leaderEpoch: -1 };
      state.formerTopicId = offset < 0 ? '' : state.topicId;
      this.seekTo(state, 'committed');
      state.topicId = topicId;
      state.committed = -1;
      state.isRecreated = true;
    }
  }

  /**
   * Applies an OffsetForLeaderEpoch result: the end offset of `fetch.leaderEpoch`, or -1 if the leader does
   * not know that epoch.
   */
  onEpochEnd(state: PartitionState, end: OffsetAndEpoch, leaderEpoch: number): void {
    state.validatedEpoch = leaderEpoch;
    state.phase = 'fetching';
    if (end.offset >= 0 && end.offset < state.fetch.offset) this.onDiverged(state, end);
  }

  /**
   * Handles divergence between the fetched records and the leader's log. `end` holds the leader's largest
   * epoch that is not above the last fetched epoch, and that epoch's end offset.
   */
  onDiverged(state: PartitionState, end: OffsetAndEpoch): void {
    const divergence = state.epochs.divergence(end);
    if (divergence && divergence.offset >= state.next.offset) this.#fetchAgain(state);
    else this.#onTruncated(state, divergence);
  }

  /** Buffers fetched batches and advances the fetch position. */
  onFetched(state: PartitionState, runs: readonly Uint8Array[], aborted?: AbortedBatches): void {
    state.failures = 0;
    // Fetch requests list the least recently served partitions first. Count this partition as served only if
    // it received records, so that it stays at the front if the response had no room for it.
    if (runs.length > 0) state.fetchedAt = ++this.#clock;
    for (const run of runs) {
      for (const batch of splitBatches(run)) {
        const header = readBatchHeader(batch);
        const last = lastOffsetOf(header);
        const isAborted = aborted?.has(header);
        if (last < state.fetch.offset) continue;
        if (isAborted) state.aborted.add(batch);
        state.batches.push(batch);
        state.bufferedBytes += batch.length;
        this.#bufferedBytes += batch.length;
        state.fetch = { offset: last + 1, leaderEpoch: header.partitionLeaderEpoch };
      }
    }
  }

  /** Buffers pushed batches. `position` also covers the markers and records that the node has removed. */
  onPushed(state: PartitionState, runs: readonly Uint8Array[], position: OffsetAndEpoch): void {
    this.onFetched(state, runs);
    if (position.offset > state.fetch.offset) state.fetch = position;
    state.pushed = state.fetch;
  }

  fail(state: PartitionState, error: Error): void {
    this.#dropBuffer(state);
    state.error = error;
    this.#failed.add(state);
    state.phase = 'failed';
    state.busy = false;
    state.generation++;
  }

  /** Queues an error for the next `poll` without stopping any partition. */
  report(error: Error): void {
    this.#reported = error;
  }

  get hasError(): boolean {
    return this.#failed.size > 0 || this.#reported !== undefined;
  }

  /** Removes and returns the next error to throw to the application. */
  takeError(): Error | undefined {
    for (const state of this.#failed) {
      this.#failed.delete(state);
      return state.error;
    }
    const reported = this.#reported;
    this.#reported = undefined;
    return reported;
  }

  /**
   * Returns the next partition with a record available. Partitions are served round-robin, one batch at a
   * time.
   */
  nextWithRecords(): PartitionState | undefined {
    for (let i = 0; i < this.#rotation.length; i++) {
      const state = this.#rotation[this.#turn] as PartitionState;
      const isHeld = state.paused || state.suspended || state.isUnannounced || state.inProgress?.isFull;
      const hasRecord = !isHeld && this.#open(state);
      if (hasRecord && state.next.offset < state.untilOffset) {
        const { offset } = this.peek(state);
        if (offset < state.untilOffset) return state;
        // The end lies in a gap before this record.
        this.#advance(state, offset, state.recordsEpoch);
      }
      this.#nextTurn();
    }
    return undefined;
  }

  /** True once every unpaused partition has reached the offset at which `untilEnd` stops reading. */
  get isAtEnd(): boolean {
    return [...this.all()].every(({ paused, next, untilOffset }) => paused || next.offset >= untilOffset);
  }

  /** Returns the partition's next record without advancing the position. */
  peek(state: PartitionState): RecordData {
    return state.records[state.recordsAt] as RecordData;
  }

  /** Advances the position past the partition's next record. */
  consume(state: PartitionState): void {
    const record = this.peek(state);
    state.recordsAt++;
    state.ledger.handedEnd = record.offset + 1;
    this.#advance(state, record.offset + 1, state.recordsEpoch);
    if (state.recordsAt >= state.records.length) {
      state.records = [];
      state.recordsAt = 0;
      // The batch is exhausted, so move to the next partition in round-robin order.
      this.#nextTurn();
    }
  }

  /**
   * Skips the record or batch that caused `error`. Returns false if the position has changed in the meantime.
   */
  skip(error: DeserializationError): boolean {
    const state = this.get(error);
    if (state?.unreadable === error) {
      state.unreadable = undefined;
      this.#advance(state, error.nextOffset, state.recordsEpoch);
    } else if (state?.records[state.recordsAt]?.offset === error.offset) this.consume(state);
    else return false;
    return true;
  }

  #advance(state: PartitionState, offset: number, leaderEpoch: number): void {
    if (leaderEpoch !== state.next.leaderEpoch) state.epochs.begin(state.next.offset, leaderEpoch);
    state.next = { offset, leaderEpoch };
    this.#touched.add(state);
  }

  #nextTurn(): void {
    this.#turn = (this.#turn + 1) % this.#rotation.length;
  }

  #restartRotation(): void {
    this.#rotation = [...this.#partitions.values()];
    this.#turn = 0;
  }

  /** Decodes buffered batches until a record is available. Returns false if there is none. */
  #open(state: PartitionState): boolean {
    while (state.recordsAt >= state.records.length) {
      if (state.unreadable !== undefined) {
        if (state.unreadable.offset < state.untilOffset) throw state.unreadable;
        return false;
      }
      const batch = state.batches.shift();
      if (batch === undefined) {
        const { offset, leaderEpoch } = state.pushed;
        if (offset > state.next.offset) this.#advance(state, offset, leaderEpoch);
        return false;
      }
      state.bufferedBytes -= batch.length;
      this.#bufferedBytes -= batch.length;
      const header = this.#verify(state, batch);
      const records = this.#decode(state, batch, header);
      state.recordsEpoch = header.partitionLeaderEpoch;
      state.newestTimestamp = Math.max(state.newestTimestamp, header.maxTimestamp);
      // Skip the records before the consumer's position. The broker returns whole batches, even if the fetch
      // offset is in the middle of one.
      const first = records.findIndex(({ offset }) => offset >= state.next.offset);
      state.records = first < 0 ? [] : records;
      state.recordsAt = Math.max(first, 0);
      if (first < 0 && state.unreadable === undefined) {
        // Advance past a batch without visible records (control, aborted or fully compacted).
        this.#advance(state, lastOffsetOf(header) + 1, header.partitionLeaderEpoch);
      }
    }
    return true;
  }

  #verify(state: PartitionState, batch: Uint8Array): RecordBatchHeader {
    try {
      const header = verifyBatch(batch);
      const compression = header.attributes & ATTRIBUTE.compressionMask;
      // `codecOf` throws if the batch's compression codec failed to load. Check that here, so that the
      // `catch` below refetches the batch, which also retries loading the codec.
      if (compression !== COMPRESSION.none && compression <= COMPRESSION.zstd) codecOf(compression);
      return header;
    } catch (cause) {
      // Refetch the batch. This recovers from corruption in transit, while corruption on disk is reported on
      // every `poll`.
      this.#fetchAgain(state);
      if (cause instanceof KafkaError) throw cause;
      throw new KafkaError('CORRUPT_MESSAGE', `${state.name} from offset ${state.next.offset}`, { cause });
    }
  }

  /**
   * Decodes a batch whose checksum is valid. Refetching cannot fix a failure here, so the batch is marked
   * unreadable.
   */
  #decode(state: PartitionState, batch: Uint8Array, header: RecordBatchHeader): RecordData[] {
    if (state.aborted.delete(batch) || (header.attributes & ATTRIBUTE.control) !== 0) return [];
    if ((header.attributes & ATTRIBUTE.transactional) !== 0) this.onTransactional?.(state);
    try {
      return decodeRecords(batch, this.#decodeLimits);
    } catch (cause) {
      const data: UnreadableData = {
        topic: state.topic,
        partition: state.partition,
        offset: Math.max(header.baseOffset, state.next.offset),
        nextOffset: lastOffsetOf(header) + 1,
        part: 'batch',
        timestamp: header.maxTimestamp,
        key: null,
        value: null,
        headers: [],
        batch,
      };
      state.unreadable = new DeserializationError(data, cause);
      return [];
    }
  }

  /** Discards a partition's prefetched records, so that they are fetched again. */
  #fetchAgain(state: PartitionState): void {
    this.#dropBuffer(state);
    state.fetch = state.next;
    state.generation++;
    state.busy = false;
  }

  #onExpired(state: PartitionState): void {
    if (this.#reset !== 'none') this.onExpired?.(state);
    this.#onBeyondEnd(state);
  }

  #onBeyondEnd(state: PartitionState): void {
    const { offset } = state.fetch;
    if (this.#reset !== 'none') {
      this.seekTo(state, this.#reset);
      return;
    }
    const message = `${state.name} has no offset ${offset}, and autoOffsetReset is 'none'`;
    this.fail(state, new OffsetResetError('OFFSET_OUT_OF_RANGE', state.topic, state.partition, message));
  }

  /**
   * Handles the truncation of records that were already consumed. `divergence` is the first diverging offset,
   * if known.
   */
  #onTruncated(
    state: PartitionState,
    divergence: OffsetAndEpoch | undefined,
    offset = state.next.offset,
  ): void {
    const error = new LogTruncationError(state.topic, state.partition, offset, divergence?.offset);
    this.#onTruncation(error);
    if (this.#reset === 'none') {
      this.fail(state, error);
    } else if (divergence) {
      this.#restart(state);
      this.#setPosition(state, divergence);
    } else {
      this.seekTo(state, this.#reset);
    }
  }

  #setPosition(state: PartitionState, at: OffsetAndEpoch): void {
    state.fetch = at;
    state.next = at;
    state.ledger.onPosition(at);
    if (state.start === UNKNOWN) state.start = at;
    state.epochs = new ConsumedEpochs(at.leaderEpoch);
    state.newestTimestamp = -1;
    state.formerTopicId = '';
    state.insteadOfLatest = undefined;
    state.failures = 0;
    state.retryAtMs = 0;
    state.phase = 'fetching';
    // The position is known to be valid only in its own leader epoch. If the partition has a newer epoch, the
    // consumer checks for log truncation before the first fetch (KIP-320).
    state.validatedEpoch = at.leaderEpoch;
  }

  #restart(state: PartitionState): void {
    this.#dropBuffer(state);
    this.#touched.delete(state);
    state.generation++;
    state.busy = false;
    state.error = undefined;
    this.#failed.delete(state);
    state.isManualSeek = false;
    state.retryAtMs = 0;
    state.next = UNKNOWN;
    state.ledger.done = UNKNOWN;
    state.seekTimestamp = undefined;
  }

  #dropBuffer(state: PartitionState): void {
    this.#bufferedBytes -= state.bufferedBytes;
    assert(this.#bufferedBytes >= 0, 'the buffered bytes are the sum of those of the partitions');
    state.bufferedBytes = 0;
    state.batches.length = 0;
    state.pushed = UNKNOWN;
    state.aborted.clear();
    state.unreadable = undefined;
    state.records = [];
    state.recordsAt = 0;
  }
}
