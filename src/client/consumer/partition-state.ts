/**
 * A consumer's position in one partition, and the batches that it holds of it. Only `fetch-positions.ts`
 * changes those; other fields, such as `busy` and `paused`, are also set elsewhere.
 */

import type { RecordData } from '../../protocol/record-decoder.ts';
import type { DeserializationError } from '../errors.ts';
import type { TopicPartition } from '../topic-partition.ts';

/** An offset, and the epoch of the leader that wrote the record before it (-1: unknown). */
export interface OffsetAndEpoch {
  readonly offset: number;
  readonly leaderEpoch: number;
}

/** A place in the log that its leader is asked for; `duration` is the first record since some time ago. */
export type Place = 'earliest' | 'latest' | 'duration';

/**
 * Says what has to be done next. `committed`: look up the group's offset. `earliest`, `latest`, `duration`: look
 * up that place in the log. `validating`: compare the logs, because the leader changed (KIP-320). `fetching`: only
 * fetch. `restored`: compare the position with the log of a restored cluster. `failed`: wait for a `seek` by the application, which was told of the error.
 */
type Phase = 'committed' | Place | 'validating' | 'restored' | 'fetching' | 'failed';

export const UNKNOWN: OffsetAndEpoch = { offset: -1, leaderEpoch: -1 };

/** The most leader epochs that a position remembers. */
const EPOCHS_MAX = 100;

/**
 * The leader epochs of the records that were read, by which a consumer finds the place where its records and the
 * log part, as a follower does (KIP-101).
 */
export class EpochsRead {
  /** Ascending. An offset of -1 is unknown: reading began somewhere within that epoch. */
  readonly #starts: OffsetAndEpoch[] = [];

  /** Begins at a position behind a record of `leaderEpoch` (-1: unknown). */
  constructor(leaderEpoch = -1) {
    if (leaderEpoch >= 0) this.#starts.push({ offset: -1, leaderEpoch });
  }

  /** Notes that records from `offset` on are of another epoch. */
  begin(offset: number, leaderEpoch: number): void {
    this.#starts.push({ offset, leaderEpoch });
    if (this.#starts.length <= EPOCHS_MAX) return;
    this.#starts.shift();
    this.#starts[0] = { offset: -1, leaderEpoch: this.#starts[0]?.leaderEpoch ?? -1 };
  }

  /**
   * Returns the first offset at which the logs differ, and the epoch of the record before it; undefined when
   * that is unknown. `end` has the leader's newest epoch up to the one it was asked for, and the end of it.
   */
  divergence(end: OffsetAndEpoch): OffsetAndEpoch | undefined {
    const lost = this.#starts.find(({ leaderEpoch }) => leaderEpoch > end.leaderEpoch);
    if (lost && lost.offset < 0) return undefined;
    const offset = Math.min(end.offset, lost?.offset ?? end.offset);
    return { offset, leaderEpoch: this.#starts.findLast((each) => each.offset < offset)?.leaderEpoch ?? -1 };
  }
}

export class PartitionState implements TopicPartition {
  readonly topic: string;
  readonly partition: number;
  topicId: string;
  phase: Phase;
  /** Raised by each seek and reset, so that answers to older requests are ignored. */
  generation = 0;
  fetch: OffsetAndEpoch = UNKNOWN;
  next: OffsetAndEpoch = UNKNOWN;
  done: OffsetAndEpoch = UNKNOWN;
  /** The leader epochs of the records before `next`, and where each began. */
  epochs = new EpochsRead();
  /** The newest leader epoch that the position was compared with. */
  validatedEpoch = -1;
  /**
   * The topic was deleted and created again while this consumer read it. The consumer was to read everything
   * that came, so it reads the new topic from its start.
   */
  isMadeAgain = false;
  /**
   * Without a committed offset, `latest` would skip records that were written while the consumer was subscribed. It
   * then starts at the beginning of a new partition, or at the first record since a time (wall clock).
   */
  insteadOfLatest: 'earliest' | number | undefined;
  /** The largest timestamp of the records that were read since the last seek; -1 if there are none. */
  newestTimestamp = -1;
  /** The time (wall clock) of the last successful fetch; -1 before the first. */
  fetchedWallMs = -1;
  /** The application chose this position itself: being out of range is then no sign of a truncated log. */
  soughtByHand = false;
  paused = false;
  /** The partition is being given up, so nothing more of it is handed out. */
  suspended = false;
  /** Nothing from this offset on is handed out: `untilEnd` stops there. */
  untilOffset = Number.POSITIVE_INFINITY;
  /** A request about the partition is under way. */
  busy = false;
  /**
   * The leader epoch at the time of that request. Once there is a newer one, the new leader is asked instead.
   */
  askedEpoch = -1;
  /** A follower in the consumer's rack to which the leader of this epoch sent it (KIP-392), until that time. */
  follower: { readonly id: number; readonly leaderEpoch: number; readonly untilMs: number } | undefined;
  retryAtMs = 0;
  failures = 0;
  /** The end of what this consumer may read, as of the last fetch; -1 before the first. */
  endOffset = -1;
  bufferedBytes = 0;
  fetchedAt = 0;
  error: Error | undefined;
  /**
   * The group's committed offset, as far as it is known (else -1). The same offset is not committed again.
   */
  committed = -1;
  readonly batches: Uint8Array[] = [];
  /** Those of `batches` whose transaction was aborted, if only committed records are read. */
  readonly aborted = new Set<Uint8Array>();
  /** A batch that cannot be decoded. It comes before `batches`, and stays until it is skipped. */
  unreadable: DeserializationError | undefined;
  records: RecordData[] = [];
  recordsAt = 0;
  recordsEpoch = -1;

  constructor(topic: string, partition: number, topicId: string, phase: Phase) {
    this.topic = topic;
    this.partition = partition;
    this.topicId = topicId;
    this.phase = phase;
  }

  /** The number of records beyond the position, as of the last fetch; undefined before the first. */
  get lag(): number | undefined {
    const { endOffset, next } = this;
    return endOffset < 0 || next.offset < 0 ? undefined : Math.max(0, endOffset - next.offset);
  }

  get hasRecords(): boolean {
    return this.recordsAt < this.records.length || this.batches.length > 0;
  }
}
