/**
 * Keeps a consumer's position in each of its partitions, and the batches that it has fetched ahead. It does
 * no I/O; `fetcher.ts` and `offset-resolver.ts` send the requests.
 *
 * Each partition has three offsets, `done` <= `next` <= `fetch`. The application is done with the records
 * before `done` (it has asked for more), those before `next` were handed out, and those before `fetch` were
 * fetched. Automatic commits use `done`; a commit by the application uses `next`.
 */

import { COMPRESSION, codecOf } from '../../protocol/compression.ts';
import { KafkaError } from '../../protocol/errors.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  type RecordBatchHeader,
  readBatchHeader,
  splitBatches,
  verifyBatch,
} from '../../protocol/record-batch.ts';
import {
  DEFAULT_DECODE_LIMITS,
  type DecodeLimits,
  decodeRecords,
  type RecordData,
} from '../../protocol/record-decoder.ts';
import {
  DeserializationError,
  LogTruncationError,
  OffsetResetError,
  type UnreadableData,
} from '../errors.ts';
import { keyOf, type TopicPartition } from '../topic-partition.ts';
import { AbortedBatches } from './aborted-batches.ts';
import { EpochsRead, type OffsetAndEpoch, PartitionState, type Place, UNKNOWN } from './partition-state.ts';

export class FetchPositions {
  readonly #reset: Place | 'none';
  readonly #onTruncation: (error: LogTruncationError) => void;
  readonly #decodeLimits: DecodeLimits;
  readonly #partitions = new Map<string, PartitionState>();
  /** Partitions whose `next` has moved since the last `markDone`. */
  readonly #touched = new Set<PartitionState>();
  /** Partitions with an error that the application has not been told of. */
  readonly #failed = new Set<PartitionState>();
  #reported: Error | undefined;
  /** The index in `#rotation` of the partition that hands out next. */
  #turn = 0;
  #rotation: PartitionState[] = [];
  #bufferedBytes = 0;
  #clock = 0;

  /**
   * `reset` is the place to go on from without a valid offset; with `none`, the application is told.
   * `onTruncation` is called for every log that has lost records which were read.
   */
  constructor(
    reset: Place | 'none',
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

  all(): IterableIterator<PartitionState> {
    return this.#partitions.values();
  }

  get({ topic, partition }: TopicPartition): PartitionState | undefined {
    return this.#partitions.get(keyOf(topic, partition));
  }

  /** See `PartitionState` for `isMadeAgain` and `insteadOfLatest`. */
  add(
    topic: string,
    partition: number,
    topicId: string,
    start: 'committed' | 'earliest' | 'latest',
    isMadeAgain = false,
    insteadOfLatest?: PartitionState['insteadOfLatest'],
  ): void {
    const place = start === 'latest' && insteadOfLatest === 'earliest' ? insteadOfLatest : start;
    const state = new PartitionState(topic, partition, topicId, isMadeAgain ? 'committed' : place);
    state.isMadeAgain = isMadeAgain;
    state.insteadOfLatest = insteadOfLatest;
    this.#partitions.set(keyOf(topic, partition), state);
    this.#restartRotation();
  }

  remove(state: PartitionState): void {
    // The state may have been removed before, and the partition assigned anew since.
    if (this.get(state) !== state) return;
    this.#restart(state);
    this.#touched.delete(state);
    this.#partitions.delete(keyOf(state.topic, state.partition));
    this.#restartRotation();
  }

  /** Marks all records handed out so far as done, because the application came back for more or leaves. */
  markDone(): void {
    for (const state of this.#touched) state.done = state.next;
    this.#touched.clear();
  }

  seek(state: PartitionState, offset: number, leaderEpoch = -1): void {
    this.#restart(state);
    this.#place(state, { offset, leaderEpoch });
    state.soughtByHand = true;
  }

  seekTo(state: PartitionState, place: Place): void {
    this.#restart(state);
    state.phase = place;
  }

  /** Stops handing out and fetching; the position stays, to be committed. */
  suspend(state: PartitionState): void {
    state.suspended = true;
    this.#dropBuffer(state);
  }

  /** Makes room by dropping the records of paused partitions; they are fetched again after `resume`. */
  dropPaused(): void {
    for (const state of this.all()) if (state.paused && state.bufferedBytes > 0) this.#fetchAgain(state);
  }

  /** The group's committed offset arrived (-1: there is none). */
  onCommitted(state: PartitionState, committed: OffsetAndEpoch): void {
    if (committed.offset >= 0) {
      this.#place(state, committed);
      state.committed = committed.offset;
    } else if (this.#reset === 'none') {
      const why = state.isMadeAgain ? 'was deleted and made again' : 'has no committed offset';
      const message = `${name(state)} ${why}, and autoOffsetReset is 'none'`;
      this.fail(state, new OffsetResetError('NO_OFFSET', state.topic, state.partition, message));
    } else if (state.isMadeAgain) this.#place(state, { offset: 0, leaderEpoch: -1 });
    else if (this.#reset !== 'latest' || state.insteadOfLatest === undefined) state.phase = this.#reset;
    else state.phase = state.insteadOfLatest === 'earliest' ? 'earliest' : 'duration';
  }

  /** Offsets and epochs mean something else in a restored cluster, so every position is looked up again. */
  onClusterReset(): void {
    for (const state of this.all()) {
      const { next, phase } = state;
      state.committed = -1;
      if (phase === 'failed') continue;
      this.#restart(state);
      if (next.offset < 0) continue;
      state.fetch = { offset: next.offset, leaderEpoch: -1 };
      state.phase = 'restored';
    }
  }

  /** Applies the offset up to which the restored log holds what this consumer may have read. */
  onRestoredEnd(state: PartitionState, endOffset: number): void {
    const { fetch } = state;
    if (endOffset < fetch.offset)
      this.#onTruncated(state, { offset: endOffset, leaderEpoch: -1 }, fetch.offset);
    else this.#place(state, fetch);
  }

  /** Applies the offset of the place that `phase` asked for; -1 if there is no record since that time. */
  onListed(state: PartitionState, offset: number): void {
    if (offset < 0) state.phase = 'latest';
    else this.#place(state, { offset, leaderEpoch: -1 });
  }

  /** The position is not within the leader's log, which begins at `logStartOffset`. */
  onOutOfRange(state: PartitionState, logStartOffset: number): void {
    const { fetch, next, soughtByHand } = state;
    if (fetch.offset > next.offset) this.#fetchAgain(state);
    else if (next.offset < logStartOffset) this.#onExpired(state);
    else if (soughtByHand) this.#onBeyondEnd(state);
    else this.#onTruncated(state, undefined);
  }

  /**
   * A partition has a (newer) leader. Positions whose epoch is known are compared with its log before going
   * on.
   */
  onLeaderEpoch(state: PartitionState, leaderEpoch: number): void {
    if (leaderEpoch <= state.validatedEpoch) return;
    // The pause was meant to spare the previous leader.
    state.retryAtMs = 0;
    state.failures = 0;
    if (state.phase === 'fetching' && state.fetch.leaderEpoch >= 0 && state.validatedEpoch >= 0) {
      state.phase = 'validating';
      // A fetch under way may bring records from the old leader that the new one lacks: ignore its answer.
      state.generation++;
      state.busy = false;
    } else state.validatedEpoch = leaderEpoch;
  }

  /**
   * Goes on with the topics that have the names now. One that was deleted and created again has a new log.
   */
  followNames(idOf: (topic: string) => string | undefined): void {
    for (const state of this.all()) {
      const topicId = idOf(state.topic) ?? state.topicId;
      if (topicId === state.topicId) continue;
      this.#restart(state);
      state.topicId = topicId;
      state.committed = -1;
      state.isMadeAgain = true;
      state.phase = 'committed';
    }
  }

  /**
   * Applies the end of `fetch.leaderEpoch` in the leader's log: -1 if it does not know that epoch (any more).
   */
  onEpochEnd(state: PartitionState, end: OffsetAndEpoch, leaderEpoch: number): void {
    state.validatedEpoch = leaderEpoch;
    state.phase = 'fetching';
    if (end.offset >= 0 && end.offset < state.fetch.offset) this.onDiverged(state, end);
  }

  /**
   * The leader's log differs from what was fetched. `end` has the leader's newest epoch up to the fetched
   * one, and the offset at which that epoch ends.
   */
  onDiverged(state: PartitionState, end: OffsetAndEpoch): void {
    const divergence = state.epochs.divergence(end);
    if (divergence && divergence.offset >= state.next.offset) this.#fetchAgain(state);
    else this.#onTruncated(state, divergence);
  }

  /** Batches arrived for the fetch position. */
  onFetched(state: PartitionState, runs: readonly Uint8Array[], aborted = new AbortedBatches([])): void {
    state.failures = 0;
    // A partition that got nothing, because others had filled the answer, keeps its place in line.
    if (runs.length > 0) state.fetchedAt = ++this.#clock;
    for (const run of runs) {
      for (const batch of splitBatches(run)) {
        const header = readBatchHeader(batch);
        const last = lastOffsetOf(header);
        const isAborted = aborted.has(header);
        if (last < state.fetch.offset) continue;
        if (isAborted) state.aborted.add(batch);
        state.batches.push(batch);
        state.bufferedBytes += batch.length;
        this.#bufferedBytes += batch.length;
        state.fetch = { offset: last + 1, leaderEpoch: header.partitionLeaderEpoch };
      }
    }
  }

  fail(state: PartitionState, error: Error): void {
    this.#dropBuffer(state);
    state.error = error;
    this.#failed.add(state);
    state.phase = 'failed';
    state.busy = false;
    state.generation++;
  }

  /** Tells the application of an error that stops no partition. */
  report(error: Error): void {
    this.#reported = error;
  }

  get hasError(): boolean {
    return this.#failed.size > 0 || this.#reported !== undefined;
  }

  /** The next failure that the application has not been told of. */
  takeError(): Error | undefined {
    for (const state of this.#failed) {
      this.#failed.delete(state);
      return state.error;
    }
    const reported = this.#reported;
    this.#reported = undefined;
    return reported;
  }

  /** The partition that hands out next, if any: it keeps its turn until its current batch is used up. */
  nextWithRecords(): PartitionState | undefined {
    for (let i = 0; i < this.#rotation.length; i++) {
      const state = this.#rotation[this.#turn] as PartitionState;
      const hasRecord = !state.paused && !state.suspended && this.#open(state);
      if (hasRecord && state.next.offset < state.untilOffset) return state;
      this.#nextTurn();
    }
    return undefined;
  }

  /** True once everything before each `untilOffset` was handed out, but for partitions that are paused. */
  get isAtEnd(): boolean {
    return [...this.all()].every(({ paused, next, untilOffset }) => paused || next.offset >= untilOffset);
  }

  /** The record that `handOut` would hand out. */
  peek(state: PartitionState): RecordData {
    return state.records[state.recordsAt] as RecordData;
  }

  /** Moves past the record. */
  handOut(state: PartitionState): void {
    const record = this.peek(state);
    state.recordsAt++;
    this.#advance(state, record.offset + 1, state.recordsEpoch);
    if (state.recordsAt >= state.records.length) {
      state.records = [];
      state.recordsAt = 0;
      // Partitions take turns, one batch each.
      this.#nextTurn();
    }
  }

  /** Moves past the record or batch of an error. Returns false if the position has moved since. */
  skip(error: DeserializationError): boolean {
    const state = this.get(error);
    if (state?.unreadable === error) {
      state.unreadable = undefined;
      this.#advance(state, error.nextOffset, state.recordsEpoch);
    } else if (state?.records[state.recordsAt]?.offset === error.offset) this.handOut(state);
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

  /** Opens the next batch that has anything to hand out. */
  #open(state: PartitionState): boolean {
    while (state.recordsAt >= state.records.length) {
      if (state.unreadable !== undefined) {
        if (state.unreadable.offset < state.untilOffset) throw state.unreadable;
        return false;
      }
      const batch = state.batches.shift();
      if (batch === undefined) return false;
      state.bufferedBytes -= batch.length;
      this.#bufferedBytes -= batch.length;
      const header = this.#verify(state, batch);
      const records = this.#decode(state, batch, header);
      state.recordsEpoch = header.partitionLeaderEpoch;
      state.newestTimestamp = Math.max(state.newestTimestamp, header.maxTimestamp);
      // A fetch from the middle of a batch returns the whole batch.
      const first = records.findIndex(({ offset }) => offset >= state.next.offset);
      state.records = first < 0 ? [] : records;
      state.recordsAt = Math.max(first, 0);
      if (first < 0 && state.unreadable === undefined) {
        // The batch has nothing to hand out (control records, aborted, or compacted away), but the position moves on.
        this.#advance(state, lastOffsetOf(header) + 1, header.partitionLeaderEpoch);
      }
    }
    return true;
  }

  #verify(state: PartitionState, batch: Uint8Array): RecordBatchHeader {
    try {
      const header = verifyBatch(batch);
      const compression = header.attributes & ATTRIBUTE.compressionMask;
      // A codec that failed to load is no fault of the batch, and the next fetch loads it again.
      if (compression !== COMPRESSION.none && compression <= COMPRESSION.zstd) codecOf(compression);
      return header;
    } catch (cause) {
      // The next `poll` fetches from here again. Damage from the network is gone then; damage on a disk is
      // reported each time.
      this.#fetchAgain(state);
      if (cause instanceof KafkaError) throw cause;
      throw new KafkaError('CORRUPT_MESSAGE', `${name(state)} from offset ${state.next.offset}`, { cause });
    }
  }

  /** The checksum is valid, so a batch that cannot be decoded was written that way. */
  #decode(state: PartitionState, batch: Uint8Array, header: RecordBatchHeader): RecordData[] {
    if (state.aborted.delete(batch) || (header.attributes & ATTRIBUTE.control) !== 0) return [];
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

  /** Drops what was fetched ahead, which the application has not seen, and fetches it again. */
  #fetchAgain(state: PartitionState): void {
    this.#dropBuffer(state);
    state.fetch = state.next;
    state.generation++;
    state.busy = false;
  }

  #onExpired(state: PartitionState): void {
    if (this.#reset === 'none') this.#onBeyondEnd(state);
    else this.seekTo(state, this.#reset);
  }

  #onBeyondEnd(state: PartitionState): void {
    const { offset } = state.fetch;
    if (this.#reset !== 'none') {
      this.seekTo(state, this.#reset);
      return;
    }
    const message = `${name(state)} has no offset ${offset}, and autoOffsetReset is 'none'`;
    this.fail(state, new OffsetResetError('OFFSET_OUT_OF_RANGE', state.topic, state.partition, message));
  }

  /** The log lost records that were handed out. `divergence` is where it and those records part, if known. */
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
      this.#place(state, divergence);
    } else {
      this.seekTo(state, this.#reset);
    }
  }

  #place(state: PartitionState, at: OffsetAndEpoch): void {
    state.fetch = at;
    state.next = at;
    state.done = at;
    state.epochs = new EpochsRead(at.leaderEpoch);
    state.newestTimestamp = -1;
    state.insteadOfLatest = undefined;
    state.failures = 0;
    state.retryAtMs = 0;
    state.phase = 'fetching';
    // If the epoch is known and the leader has a newer one, the position is compared with its log first.
    state.validatedEpoch = at.leaderEpoch;
  }

  #restart(state: PartitionState): void {
    this.#dropBuffer(state);
    this.#touched.delete(state);
    state.generation++;
    state.busy = false;
    state.error = undefined;
    this.#failed.delete(state);
    state.soughtByHand = false;
    state.retryAtMs = 0;
    state.next = UNKNOWN;
    state.done = UNKNOWN;
  }

  #dropBuffer(state: PartitionState): void {
    this.#bufferedBytes -= state.bufferedBytes;
    state.bufferedBytes = 0;
    state.batches.length = 0;
    state.aborted.clear();
    state.unreadable = undefined;
    state.records = [];
    state.recordsAt = 0;
  }
}

const name = ({ topic, partition }: TopicPartition): string => `${topic}-${partition}`;
