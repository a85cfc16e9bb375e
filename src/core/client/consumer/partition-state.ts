/**
 * A consumer's state for one partition. Only `fetch-positions.ts` changes the position and the buffered
 * batches. Other fields, such as `busy` and `paused`, are also set elsewhere.
 */

import type { RecordData } from '../../protocol/records/record-decoder.ts';
import { countOffsets, type OffsetGaps } from '../../protocol/recovery/offset-gaps.ts';
import type { DeserializationError } from '../errors.ts';
import { partitionName, type TopicPartition } from '../topic-partition.ts';
import { Ledger, type OffsetAndEpoch, UNKNOWN } from './ledger.ts';

/** A position that is resolved with ListOffsets. `duration` is the first record within a look-back time. */
export type ResetStrategy = 'earliest' | 'latest' | 'duration';

/**
 * The next action for a partition:
 * - `committed`: look up the group's committed offset.
 * - `earliest`, `latest`, `duration`: look up the offset with ListOffsets.
 * - `validating`: check for log truncation after a leader change (KIP-320).
 * - `restored`: check the position against the log of a restored cluster.
 * - `fetching`: fetch records.
 * - `failed`: wait for the application to handle the error with `seek`.
 */
type Phase = 'committed' | ResetStrategy | 'validating' | 'restored' | 'fetching' | 'failed';

/** The maximum number of leader epochs to keep per partition. */
const EPOCHS_MAX = 100;

/**
 * The leader epochs of consumed records. The consumer uses them to find where the log has diverged, as a
 * follower does (KIP-101).
 */
export class ConsumedEpochs {
  /**
   * The start offset of each leader epoch, in ascending order. It is -1 (unknown) if the consumer started
   * reading in the middle of that epoch.
   */
  readonly #starts: OffsetAndEpoch[] = [];

  /** `leaderEpoch` is the epoch of the record before the initial position, or -1 if unknown. */
  constructor(leaderEpoch = -1) {
    if (leaderEpoch >= 0) this.#starts.push({ offset: -1, leaderEpoch });
  }

  /** Records that a new leader epoch starts at `offset`. */
  begin(offset: number, leaderEpoch: number): void {
    this.#starts.push({ offset, leaderEpoch });
    if (this.#starts.length <= EPOCHS_MAX) return;
    this.#starts.shift();
    this.#starts[0] = { offset: -1, leaderEpoch: this.#starts[0]?.leaderEpoch ?? -1 };
  }

  /**
   * Returns the first diverging offset and the epoch of the record before it, or undefined if it cannot be
   * determined. `end` is the epoch and end offset that the leader reported.
   */
  divergence(end: OffsetAndEpoch): OffsetAndEpoch | undefined {
    const lost = this.#starts.find(({ leaderEpoch }) => leaderEpoch > end.leaderEpoch);
    if (lost && lost.offset < 0) return undefined;
    const offset = Math.min(end.offset, lost?.offset ?? end.offset);
    return { offset, leaderEpoch: this.#starts.findLast((each) => each.offset < offset)?.leaderEpoch ?? -1 };
  }
}

/** The work of `consumer.run` on a partition. */
export interface RecordsInProgress {
  /** True while so many records wait for a handler that no more should be taken. */
  readonly isFull: boolean;
  /** Finishes the records up to the last one that was started. Resolves in time to commit within `timeoutMs`. */
  drain(timeoutMs: number): Promise<void>;
  /** Starts no more handlers, and fires the signal of the running ones. */
  abandon(): void;
  /**
   * Discards the records that have not started, except overtaken ones below the new position, which may be -1. Returns
   * false if the position must stay.
   */
  onSeek(offset: number): boolean;
  onPauseChanged(): void;
}

export class PartitionState implements TopicPartition {
  readonly topic: string;
  readonly partition: number;
  readonly name: string;
  topicId: string;
  phase: Phase;
  /** Incremented on every seek and reset, so that responses to earlier requests are ignored. */
  generation = 0;
  fetch: OffsetAndEpoch = UNKNOWN;
  next: OffsetAndEpoch = UNKNOWN;
  readonly ledger = new Ledger();
  /** Set during `consumer.run`. */
  inProgress: RecordsInProgress | undefined;
  /** The leader epochs of the consumed records, with the start offset of each epoch. */
  epochs = new ConsumedEpochs();
  /** The latest leader epoch against which the position was validated. */
  validatedEpoch = -1;
  /**
   * True if the topic was recreated during consumption. The consumer then reads the new topic from the
   * beginning, so that it misses no records.
   */
  isRecreated = false;
  /** After a change of the topic id, the topic in which `fetch` was the position. The new one may continue it. */
  formerTopicId = '';
  /**
   * The start position to use in place of `latest`, when `latest` would skip records written after the
   * consumer subscribed. It is `earliest` for a partition created since then. After a cluster restore, it is
   * the time of the subscription, in milliseconds since the epoch.
   */
  insteadOfLatest: 'earliest' | number | undefined;
  /** The time to look up in the phase `duration`, if the application has chosen one. */
  seekTimestamp: number | undefined;
  /** The first position in this assignment. It stands in for a committed offset until there is one. */
  start: OffsetAndEpoch = UNKNOWN;
  /** The largest timestamp of the records that were read since the last seek; -1 if there are none. */
  newestTimestamp = -1;
  /** The time (wall clock) of the last successful fetch; -1 before the first. */
  fetchedWallMs = -1;
  /**
   * True if the application set the position with `seek`. An out-of-range offset then does not imply
   * truncation.
   */
  isManualSeek = false;
  paused = false;
  /** True until `onAssigned` has returned for this partition. None of its records are returned before that. */
  isUnannounced = false;
  /** True while the partition is being revoked. No more of its records are returned. */
  suspended = false;
  /** The offset (exclusive) at which `untilEnd` stops returning records. */
  untilOffset = Number.POSITIVE_INFINITY;
  /** True while a fetch or offset lookup for the partition is in flight, or a push subscription is open. */
  busy = false;
  /** The `generation` in which the last fetch reached the end of the log, or -1 if it did not. */
  caughtUpGeneration = -1;
  /** The time (monotonic) until which the partition is fetched, because its leader rejected a subscription. */
  pushRetryAtMs = 0;
  /** The position after the last Push. `next` moves there once the buffered records have been returned. */
  pushed: OffsetAndEpoch = UNKNOWN;
  /** The leader epoch when the in-flight request was sent. The request is abandoned if the epoch increases. */
  requestEpoch = -1;
  /** The preferred read replica (KIP-392), valid for this leader epoch until `untilMs`. */
  follower: { readonly id: number; readonly leaderEpoch: number; readonly untilMs: number } | undefined;
  retryAtMs = 0;
  failures = 0;
  /**
   * The high watermark (last stable offset with `read_committed`) from the last fetch, or -1 before the first
   * fetch.
   */
  endOffset = -1;
  /** The skipped offsets. The leader reports them only to a fetch that has not passed them. */
  gaps: OffsetGaps;
  bufferedBytes = 0;
  fetchedAt = 0;
  error: Error | undefined;
  /**
   * The group's committed offset, or -1 if unknown. Automatic commits skip a partition whose offset is
   * unchanged.
   */
  committed = -1;
  readonly batches: Uint8Array[] = [];
  /** The entries of `batches` that belong to aborted transactions. Used only with `read_committed`. */
  readonly aborted = new Set<Uint8Array>();
  /**
   * The error for a batch that cannot be decoded. It blocks the remaining `batches` until the bad batch is
   * skipped.
   */
  unreadable: DeserializationError | undefined;
  records: RecordData[] = [];
  recordsAt = 0;
  recordsEpoch = -1;

  constructor(topic: string, partition: number, topicId: string, phase: Phase) {
    this.topic = topic;
    this.partition = partition;
    this.name = partitionName(this);
    this.topicId = topicId;
    this.phase = phase;
  }

  /** The number of records from the first unfinished one, as of the last fetch. Undefined before the first fetch. */
  get lag(): number | undefined {
    return this.lagFrom();
  }

  lagFrom(offset = this.ledger.finishedUpTo(this.next).offset): number | undefined {
    return this.endOffset < 0 || offset < 0 ? undefined : countOffsets(this.gaps, offset, this.endOffset);
  }

  get hasRecords(): boolean {
    return this.recordsAt < this.records.length || this.batches.length > 0;
  }
}
