/**
 * The leader's side of a follower's fetch session, modelled on KIP-227. The follower sends a partition's
 * position once, and the leader watches it until it has returned records or an error. The cost of a fetch
 * therefore depends on the number of active partitions, not idle ones.
 *
 * Sessions need no epochs: the follower waits for each response, and starts a new session if it abandons a
 * request. Only a position included in a request updates the follower's replication progress.
 */

import type { Clock, Timers } from '../../platform/ports.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { FetchLinger } from './fetch-linger.ts';
import type { Partition } from './partition.ts';
import type { FetchedPartition } from './partition-follower-core.ts';
import type { PartitionLeader } from './partition-leader.ts';
import type { FetchEntry } from './partition-reader.ts';
import type { FollowerFetch, ParkedFetch } from './waiters.ts';

/**
 * The session id that a follower sends to request a new fetch session. The leader assigns ids from -2
 * downwards, whereas consumers' session ids are positive. A leader on an older release has no follower
 * sessions and returns a full response without an id.
 */
export const NEW_SESSION = -1;
const SESSION_ID_MIN = -0x8000_0000;
/**
 * The high watermark assumed for a follower that did not send its own. The leader responds early when its
 * high watermark exceeds the follower's, which never happens with this value.
 */
const UNWATCHED = Number.MAX_SAFE_INTEGER;

export const sessionIdAfter = (id: number): number => (id === SESSION_ID_MIN ? NEW_SESSION : id) - 1;

/**
 * Returns the follower's high watermark if it wants immediate updates for its consumers (KIP-1166), otherwise
 * `UNWATCHED`.
 */
export const knownHighWatermark = ({ highWatermark = UNWATCHED }: FetchEntry): number => highWatermark;

/**
 * Returns whether a partition's response has records, an error or a diverging epoch. After such a response,
 * the leader sends nothing more for the partition until the follower sends a new fetch position.
 */
export function endsWatch({ errorCode, records, divergingEpoch }: FetchedPartition): boolean {
  return errorCode !== ERROR_CODE.NONE || records.length > 0 || divergingEpoch.epoch >= 0;
}

/**
 * A follower's latest fetch position for one partition. The object is updated in place for the whole leader
 * epoch to avoid allocations, because a busy partition is fetched hundreds of times per second.
 */
export class Watch implements FollowerFetch {
  readonly topicId: string;
  readonly partition: Partition;
  entry: FetchEntry;
  /**
   * The partition's state in the fetch session: waiting for records (`quiet`), to be included in the next
   * response (`due`), or waiting for the follower to send a new position (`spent`).
   */
  state: 'quiet' | 'due' | 'spent' = 'spent';
  /** The high watermark in the latest response for this partition. */
  sentHighWatermark = -1;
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

  /** True if a read would return records, an error or a high watermark that the follower is waiting for. */
  get hasUpdates(): boolean {
    const { log } = this.partition;
    if (this.isEpochOver || log === undefined) return true;
    return log.logEndOffset > this.entry.fetchOffset || log.highWatermark > knownHighWatermark(this.entry);
  }

  /** Returns true if neither side would learn anything from another fetch. The follower then stays caught up. */
  confirmIdle(brokerId: number, nowMs: number): boolean {
    const { log } = this.partition;
    return (
      !this.isEpochOver &&
      this.#led?.core.confirmIdle(brokerId, nowMs) === true &&
      log?.highWatermark === this.sentHighWatermark &&
      log.logStartOffset <= this.entry.logStartOffset &&
      // A follower with consumers relies on regular responses to notice that it has lost its leader.
      knownHighWatermark(this.entry) === UNWATCHED
    );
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
    this.#session.linger.committed();
  }

  end(): void {
    this.state = 'spent';
    this.partition.waiters.followerFetches.delete(this);
    this.partition.waiters.consumerFetches.delete(this);
  }
}

export class FollowerSession {
  readonly id: number;
  readonly linger: FetchLinger;
  /** The session's in-flight fetch. */
  fetch: ParkedFetch | undefined;
  readonly #watches = new Map<Partition, Watch>();
  #due: Watch[] = [];

  constructor(id: number, clock: Clock, timers: Timers) {
    this.id = id;
    this.linger = new FetchLinger(clock, timers, () => this.fetch?.wake());
  }

  get isEmpty(): boolean {
    return this.#watches.size === 0;
  }

  /**
   * The partitions to include in the next response: those that were requested or have changed since the last
   * response. Partitions that did not fit into the last response come first, so that none starves.
   */
  get due(): readonly Watch[] {
    return this.#due.filter(isDue);
  }

  /** False if a read of the due partitions would find no reason to respond. */
  get hasUpdates(): boolean {
    return this.#due.some((watch) => isDue(watch) && watch.hasUpdates);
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
    this.linger.appended(producedBatches);
    if (watch.state !== 'spent') {
      this.#makeDue(watch);
      if (!this.linger.isActive) this.fetch?.wake();
    } else if (watch.isEpochOver) this.forget(watch.partition);
  }

  /** Updates the state of each partition in the fetch session after a response was sent to the follower. */
  onResponseSent(read: readonly object[], responses: readonly FetchedPartition[]): void {
    let batches = 0;
    let bytes = 0;
    for (const { records } of responses) {
      batches += records.length;
      for (const run of records) bytes += run.length;
    }
    this.linger.sent(batches, bytes);
    responses.forEach((response, index) => {
      const watch = read[index];
      if (!(watch instanceof Watch)) return;
      watch.sentHighWatermark = response.highWatermark;
      if (!endsWatch(response)) watch.state = watch.hasUpdates ? 'due' : 'quiet';
      else if (watch.isEpochOver) this.forget(watch.partition);
      else watch.state = 'spent';
    });
    this.#due = this.#due.filter(isDue);
  }

  /** Returns true if all partitions are idle, so that the follower's fetch can keep waiting. */
  confirmIdle(brokerId: number, nowMs: number): boolean {
    for (const watch of this.#watches.values()) if (!watch.confirmIdle(brokerId, nowMs)) return false;
    return true;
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
