/**
 * The follower's side of its fetch session with one leader (see `follower-session.ts`). It tracks the
 * positions that the leader is watching and the partitions that the next fetch must include.
 */

import type { FetchRequest } from '../../protocol/messages/fetch.ts';
import type { PartitionFollower } from './partition-follower.ts';
import type { FetchPosition } from './partition-follower-core.ts';

/** A partition's fetch position as last sent to the leader. */
export interface SentPosition {
  readonly followed: PartitionFollower;
  readonly position: FetchPosition;
  readonly atMs: number;
}

type Topic = FetchRequest['topics'][number];

/**
 * Sets the minimum retry delay: 1 ms for every 100 partitions that are waiting to be fetched again. A leader
 * that rejects many partitions is busy, so the follower retries less often.
 */
const PARTITIONS_PER_RETRY_MS = 100;
/**
 * A follower periodically resends the fetch offsets of idle partitions to show that it is still in sync. One
 * fetch includes at most this many of them, because thousands at once would delay the active partitions.
 */
const RENEWED_MAX = 250;
/**
 * How late a follower may be in resending an idle partition's fetch offset, as a fraction of the resend
 * interval. After that, the offset is sent even if the fetch exceeds `RENEWED_MAX` idle partitions, so that
 * the leader does not consider the replica to be lagging.
 */
const RENEWAL_DELAY_MAX = 1 / 3;

export class FollowedPartitions {
  readonly #partitionBytesMax: number;
  readonly #byId = new Map<string, Map<number, PartitionFollower>>();
  /** The partitions to include in the next request, in order. */
  readonly #due = new Set<PartitionFollower>();
  /** The fetch positions that were sent to the leader and remain in its fetch session, oldest first. */
  readonly #sent = new Map<PartitionFollower, SentPosition>();
  /** Partitions omitted from requests while their log is being truncated, which can be slow. */
  readonly busy = new Set<PartitionFollower>();
  #size = 0;

  constructor(partitionBytesMax: number) {
    this.#partitionBytesMax = partitionBytesMax;
  }

  get size(): number {
    return this.#size;
  }

  get hasSentPositions(): boolean {
    return this.#sent.size > 0;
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
    this.#sent.delete(followed);
  }

  /** Returns the position last sent for a partition, or undefined if no response is expected for it. */
  sentPosition(topicId: string, partition: number): SentPosition | undefined {
    const followed = this.#byId.get(topicId)?.get(partition);
    return followed && this.#sent.get(followed);
  }

  /**
   * Includes a partition in the next request. Until then, a response for its last position is still accepted.
   */
  fetchAgain(followed: PartitionFollower): void {
    if (this.#sent.has(followed)) this.#due.add(followed);
  }

  /** Includes a partition in the next request and ignores further responses for its last position. */
  settle(followed: PartitionFollower): void {
    if (this.#sent.delete(followed)) this.#due.add(followed);
  }

  /**
   * Includes all partitions in the next request, for a new session. Partitions that received no records come
   * first, so that the response size limit does not starve them.
   */
  settleAll(): void {
    const settled = [...this.#due];
    this.#due.clear();
    for (const followed of this.#sent.keys()) this.#due.add(followed);
    this.#sent.clear();
    for (const followed of settled) this.#due.add(followed);
  }

  /**
   * Returns the partitions for the next fetch request: those whose fetch position changed, and idle ones
   * whose position was last sent at least `renewalMs` ago. No more are added once the fetch session has
   * `partitionsMax` partitions.
   */
  nextTopics(nowMs: number, renewalMs: number, partitionsMax: number): Topic[] {
    let renewed = 0;
    for (const { followed, atMs } of this.#sent.values()) {
      const dueMs = renewed++ < RENEWED_MAX ? renewalMs : renewalMs * (1 + RENEWAL_DELAY_MAX);
      if (nowMs - atMs < dueMs) break;
      this.#due.add(followed);
    }
    const topics = new Map<string, Topic>();
    for (const followed of this.#due) {
      if (this.#sent.size >= partitionsMax) break;
      this.#sent.delete(followed);
      if (followed.retryAtMs > nowMs || this.busy.has(followed)) continue;
      this.#due.delete(followed);
      const position = followed.position();
      this.#sent.set(followed, { followed, position, atMs: nowMs });
      const { topicId } = followed;
      const topic = topics.get(topicId) ?? { topicId, partitions: [] };
      if (topic.partitions.push(this.#entry(followed, position, nowMs)) === 1) topics.set(topicId, topic);
    }
    return [...topics.values()];
  }

  /**
   * Returns how many milliseconds a fetch may wait at the leader before the follower must resend the fetch
   * offsets of idle partitions. There is no limit if they all fit in one request. The wait runs slightly past
   * the oldest offset's due time, so that more offsets are due and share the next request.
   */
  untilRenewalMs(nowMs: number, renewalMs: number): number {
    const [oldest] = this.#sent.values();
    if (!oldest || this.#sent.size <= RENEWED_MAX) return Number.POSITIVE_INFINITY;
    const ageMs = nowMs - oldest.atMs;
    return ageMs >= renewalMs ? 0 : renewalMs * (1 + RENEWAL_DELAY_MAX / 2) - ageMs;
  }

  /** Returns the earliest retry time after `afterMs` among the partitions in backoff, or Infinity. */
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
