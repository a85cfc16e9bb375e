/**
 * The leader's side of a follower's fetch session, after KIP-227. A follower names a partition once, and the leader watches
 * that position until it has sent records or an error for it. So a fetch costs both brokers as much as has happened since the
 * last one, however many partitions are quiet.
 *
 * A session needs no epochs: its follower sends the next fetch only once it has the last answer, and begins a new session
 * whenever it gives one up. Only a position that a request names proves what the follower has; a watched one is only read from.
 */

import type { Clock, Timers } from '../platform/ports.ts';
import { ERROR_CODE } from '../protocol/errors.ts';
import { FetchLinger } from './fetch-linger.ts';
import type { Partition } from './partition.ts';
import type { FetchedPartition } from './partition-follower-core.ts';
import type { PartitionLeader } from './partition-leader.ts';
import type { FetchEntry } from './partition-reader.ts';
import type { FollowerFetch, ParkedFetch } from './waiters.ts';

/**
 * The session id by which a follower asks for a session. Those that it gets lie below. Releases without these sessions know
 * positive ids alone, those of consumers: they answer such a fetch in full, and without an id.
 */
export const NEW_SESSION = -1;
const SESSION_ID_MIN = -0x8000_0000;
/** The high watermark in the fetch of a follower that can wait for news of it. */
const UNWATCHED = Number.MAX_SAFE_INTEGER;

export const sessionIdAfter = (id: number): number => (id === SESSION_ID_MIN ? NEW_SESSION : id) - 1;

/** The high watermark that a follower has, if consumers wait there for a higher one (KIP-1166). */
export const knownHighWatermark = ({ highWatermark = UNWATCHED }: FetchEntry): number => highWatermark;

/** True for an answer after which the follower has to name the partition again. */
export function endsWatch({ errorCode, records, divergingEpoch }: FetchedPartition): boolean {
  return errorCode !== ERROR_CODE.NONE || records.length > 0 || divergingEpoch.epoch >= 0;
}

/**
 * The position that a follower named last for one partition. It lives as long as the leader epoch, and is armed anew by each
 * fetch that names the partition, since a busy one is named hundreds of times a second.
 */
export class Watch implements FollowerFetch {
  readonly topicId: string;
  readonly partition: Partition;
  entry: FetchEntry;
  /** `due`: a part of the next answer. `spent`: the follower has to name the partition again. */
  state: 'quiet' | 'due' | 'spent' = 'spent';
  readonly #session: FollowerSession;
  #led: PartitionLeader | undefined;

  constructor(session: FollowerSession, partition: Partition, entry: FetchEntry) {
    this.topicId = partition.topicId;
    this.partition = partition;
    this.entry = entry;
    this.#session = session;
    partition.waiters.followerFetches.add(this);
  }

  get isEpochOver(): boolean {
    return this.partition.led !== this.#led;
  }

  /** True when a read would spend the watch, or bring a high watermark that the follower waits for. */
  get hasNews(): boolean {
    const { log } = this.partition;
    if (this.isEpochOver || log === undefined) return true;
    return log.logEndOffset > this.entry.fetchOffset || log.highWatermark > knownHighWatermark(this.entry);
  }

  moveTo(entry: FetchEntry): void {
    const { led, waiters } = this.partition;
    this.entry = entry;
    this.#led = led;
    if (knownHighWatermark(entry) < UNWATCHED) waiters.consumerFetches.add(this);
    else waiters.consumerFetches.delete(this);
  }

  wake(producedBatches = Number.POSITIVE_INFINITY): void {
    this.#session.wake(this, producedBatches);
  }

  committed(): void {
    this.#session.gathering.committed();
  }

  end(): void {
    this.state = 'spent';
    this.partition.waiters.followerFetches.delete(this);
    this.partition.waiters.consumerFetches.delete(this);
  }
}

export class FollowerSession {
  readonly id: number;
  readonly gathering: FetchLinger;
  /** The fetch under way. */
  fetch: ParkedFetch | undefined;
  readonly #watches = new Map<Partition, Watch>();
  #due: Watch[] = [];

  constructor(id: number, clock: Clock, timers: Timers) {
    this.id = id;
    this.gathering = new FetchLinger(clock, timers, () => this.fetch?.wake());
  }

  get isEmpty(): boolean {
    return this.#watches.size === 0;
  }

  /**
   * The partitions of the next answer: those that were named or woken since the last one. Those for which that had no room
   * come first, also if they are named again, so that none starves.
   */
  get due(): readonly Watch[] {
    return this.#due.filter(isDue);
  }

  watch(partition: Partition, entry: FetchEntry): void {
    const watch = this.#watches.get(partition) ?? new Watch(this, partition, entry);
    this.#watches.set(partition, watch);
    watch.moveTo(entry);
    this.#makeDue(watch);
  }

  forget(partition: Partition): void {
    this.#watches.get(partition)?.end();
    this.#watches.delete(partition);
  }

  wake(watch: Watch, producedBatches: number): void {
    this.gathering.appended(producedBatches);
    if (watch.state !== 'spent') {
      this.#makeDue(watch);
      if (!this.gathering.isUnderWay) this.fetch?.wake();
    } else if (watch.isEpochOver) this.forget(watch.partition);
  }

  /** Takes note of what the follower is sent for the partitions that were read. */
  answered(read: readonly object[], answers: readonly FetchedPartition[]): void {
    let batches = 0;
    let bytes = 0;
    for (const { records } of answers) {
      batches += records.length;
      for (const run of records) bytes += run.length;
    }
    this.gathering.sent(batches, bytes);
    answers.forEach((answer, index) => {
      const watch = read[index];
      if (!(watch instanceof Watch)) return;
      if (!endsWatch(answer)) watch.state = watch.hasNews ? 'due' : 'quiet';
      else if (watch.isEpochOver) this.forget(watch.partition);
      else watch.state = 'spent';
    });
    this.#due = this.#due.filter(isDue);
  }

  close(): void {
    for (const watch of this.#watches.values()) watch.end();
  }

  #makeDue(watch: Watch): void {
    if (watch.state !== 'due') this.#due.push(watch);
    watch.state = 'due';
  }
}

const isDue = ({ state }: Watch): boolean => state === 'due';
