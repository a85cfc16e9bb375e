/**
 * The follower's side of its fetch session with one leader (`follower-session.ts`): the partitions whose positions the leader
 * watches, and those that the next fetch has to name.
 */

import type { FetchRequest } from '../protocol/messages/fetch.ts';
import type { PartitionFollower } from './partition-follower.ts';
import type { FetchPosition } from './partition-follower-core.ts';

/** The position that was sent for one partition, and the role that it was sent for. */
export interface Asked {
  readonly followed: PartitionFollower;
  readonly position: FetchPosition;
  readonly atMs: number;
}

type Topic = FetchRequest['topics'][number];

/** A fetch for partitions that were refused waits for a millisecond per so many of them, since their leader is busy. */
const PARTITIONS_PER_RETRY_MS = 100;
/** One fetch names no more quiet partitions again. Thousands at once would hold up the records of the others for as long. */
const RENEWED_MAX = 250;
/** But when fetches take long, a partition is late by no more than this share, or it would be taken for one that lags. */
const RENEWAL_DELAY_MAX = 1 / 3;

export class FollowedPartitions {
  readonly #partitionBytesMax: number;
  readonly #byId = new Map<string, Map<number, PartitionFollower>>();
  /** In the order in which the next request names them. */
  readonly #due = new Set<PartitionFollower>();
  /** The positions that the leader watches, the oldest first. */
  readonly #asked = new Map<PartitionFollower, Asked>();
  /** Partitions that requests leave out while their log is truncated, which may take long. */
  readonly busy = new Set<PartitionFollower>();
  #size = 0;

  constructor(partitionBytesMax: number) {
    this.#partitionBytesMax = partitionBytesMax;
  }

  get size(): number {
    return this.#size;
  }

  get isAnyAsked(): boolean {
    return this.#asked.size > 0;
  }

  add(followed: PartitionFollower): void {
    const ofTopic = this.#byId.get(followed.topicId) ?? new Map<number, PartitionFollower>();
    this.#byId.set(followed.topicId, ofTopic.set(followed.partition, followed));
    this.#size += 1;
    this.#due.add(followed);
  }

  remove(followed: PartitionFollower): void {
    const ofTopic = this.#byId.get(followed.topicId);
    if (ofTopic?.get(followed.partition) !== followed) return;
    ofTopic.delete(followed.partition);
    if (ofTopic.size === 0) this.#byId.delete(followed.topicId);
    this.#size -= 1;
    this.#due.delete(followed);
    this.#asked.delete(followed);
  }

  /** Returns the position that an answer for this partition is for; undefined if none is awaited. */
  asked(topicId: string, partition: number): Asked | undefined {
    const followed = this.#byId.get(topicId)?.get(partition);
    return followed && this.#asked.get(followed);
  }

  /** Lets the next request name a partition. Until then, an answer for its last position counts. */
  askAgain(followed: PartitionFollower): void {
    if (this.#asked.has(followed)) this.#due.add(followed);
  }

  /** Awaits no more answers for the last position of a partition, and lets the next request name it. */
  settle(followed: PartitionFollower): void {
    if (this.#asked.delete(followed)) this.#due.add(followed);
  }

  /**
   * Call this when the leader watches nothing. Partitions that had no records come first in the next request, so that the
   * size limit of an answer starves none.
   */
  settleAll(): void {
    const settled = [...this.#due];
    this.#due.clear();
    for (const followed of this.#asked.keys()) this.#due.add(followed);
    this.#asked.clear();
    for (const followed of settled) this.#due.add(followed);
  }

  /**
   * Returns what the next request names: the partitions that are due, and those that were named `renewalMs` ago. It
   * stops once the leader watches `askedMax`.
   */
  ask(nowMs: number, renewalMs: number, askedMax: number): Topic[] {
    let renewed = 0;
    for (const { followed, atMs } of this.#asked.values()) {
      const dueMs = renewed++ < RENEWED_MAX ? renewalMs : renewalMs * (1 + RENEWAL_DELAY_MAX);
      if (nowMs - atMs < dueMs) break;
      this.#due.add(followed);
    }
    const topics = new Map<string, Topic>();
    for (const followed of this.#due) {
      if (this.#asked.size >= askedMax) break;
      this.#asked.delete(followed);
      if (followed.retryAtMs > nowMs || this.busy.has(followed)) continue;
      this.#due.delete(followed);
      const position = followed.position();
      this.#asked.set(followed, { followed, position, atMs: nowMs });
      const { topicId } = followed;
      const topic = topics.get(topicId) ?? { topicId, partitions: [] };
      if (topic.partitions.push(this.#entry(followed, position, nowMs)) === 1) topics.set(topicId, topic);
    }
    return [...topics.values()];
  }

  /**
   * The longest that a fetch may wait if the next ones are to name quiet partitions a few at a time. It ends halfway to the
   * longest delay, so that those which become due meanwhile share them.
   */
  untilRenewalMs(nowMs: number, renewalMs: number): number {
    const [oldest] = this.#asked.values();
    if (!oldest || this.#asked.size <= RENEWED_MAX) return Number.POSITIVE_INFINITY;
    const ageMs = nowMs - oldest.atMs;
    return ageMs >= renewalMs ? 0 : renewalMs * (1 + RENEWAL_DELAY_MAX / 2) - ageMs;
  }

  /** The time at which to ask for the first partition that ends its backoff after `afterMs`; infinity if none does. */
  earliestRetryMs(nowMs: number, afterMs = nowMs): number {
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const followed of this.#due) {
      const { retryAtMs } = followed;
      if (retryAtMs > afterMs && retryAtMs < earliestMs && !this.busy.has(followed)) earliestMs = retryAtMs;
    }
    return Math.max(earliestMs, nowMs + this.#due.size / PARTITIONS_PER_RETRY_MS);
  }

  #entry(followed: PartitionFollower, position: FetchPosition, nowMs: number): Topic['partitions'][number] {
    const entry = {
      partition: followed.partition,
      currentLeaderEpoch: position.currentLeaderEpoch,
      fetchOffset: position.fetchOffset,
      lastFetchedEpoch: position.lastFetchedEpoch,
      logStartOffset: followed.logStartOffset,
      partitionMaxBytes: this.#partitionBytesMax,
    };
    const highWatermark = followed.readers.knownHighWatermark(nowMs);
    return highWatermark === undefined ? entry : { ...entry, highWatermark };
  }
}
