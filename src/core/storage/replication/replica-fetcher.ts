/**
 * Replicates all partitions led by one other broker, with one Fetch request in flight. Each response is
 * appended and synced before the next request, so the fetch offsets show the leader which records are
 * durable. Records accumulate at the leader in the meantime, which batches them. A request lists only the
 * partitions whose position has changed (`followed-partitions.ts`).
 */

import { asError } from '../../platform/as-error.ts';
import type { Clock, Logger, Timer, Timers } from '../../platform/ports.ts';
import type { Slabs } from '../../platform/slabs.ts';
import { backoffMs } from '../../platform/time/retry.ts';
import { errorDefinition } from '../../protocol/errors/errors.ts';
import type { FetchRequest, FetchResponse } from '../../protocol/messages/fetch.ts';
import { FollowedPartitions } from './followed-partitions.ts';
import { endsWatch, NEW_SESSION } from './follower-session.ts';
import type { PartitionFollower } from './partition-follower.ts';
import type { ReplicationLimits, ReplicationPeers } from './types.ts';

export interface ReplicaFetcherOptions {
  readonly leaderId: number;
  readonly nodeId: number;
  readonly brokerEpoch: () => number;
  readonly fetchFrom: ReplicationPeers['fetchFrom'];
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly limits: ReplicationLimits;
  readonly slabs?: Slabs | undefined;
  readonly crash: (error: Error) => never;
  /** Returns false while a leader may run a release that would treat a long wait as lag. */
  readonly hasIdleFetches: () => boolean;
  /** Called each time a fetch fails and the fetcher backs off. */
  readonly onFailure: () => void;
}

/** The fetcher halves its response size limit after each failed fetch, but not below this many bytes. */
const BYTES_MIN = 64 * 1024;
/** The minimum request timeout. It must exceed the time that a fetch may wait at the leader. */
const TIMEOUT_MS_MIN = 5_000;
const TIMEOUT_MS_MAX = 60_000;
/**
 * A follower periodically resends the fetch offsets of idle partitions to stay in sync. To bound that work,
 * the resend interval grows by one `fetchWaitMsMax` for each group of this many partitions, up to
 * `RENEWAL_MS_MAX`.
 */
const PARTITIONS_PER_WAIT = 500;
const RENEWAL_MS_MAX = 4_000;
/**
 * After a failed fetch, requests list at most this many partitions until the leader responds again. The
 * leader is probably down, so building full requests would waste time that this broker needs for the
 * failover.
 */
const PARTITIONS_AFTER_FAILURE_MAX = 100;
/** After this many empty responses in a row, fetches may wait for `idleFetchWaitMsMax`. */
const IDLE_RESPONSES = 3;

export class ReplicaFetcher {
  readonly #options: ReplicaFetcherOptions;
  readonly #followed: FollowedPartitions;
  #sessionId = NEW_SESSION;
  /**
   * The fetcher's state. It is `fetching` while a request is in flight, and `applying` while the response is
   * being appended and synced.
   */
  #state: 'idle' | 'fetching' | 'applying' | 'stopped' = 'idle';
  /**
   * A counter that identifies the latest fetch request. A response is ignored if the counter has changed
   * since its request was sent.
   */
  #cycle = 0;
  #failures = 0;
  #emptyResponses = 0;
  /**
   * The current size limit for a fetch response, in bytes. It is halved after each failure, because on a slow
   * link a full-size response might time out on every attempt.
   */
  #bytesMax: number;
  /**
   * The fetch timeout: twice the duration of the last request, within fixed bounds. On a slow link, reducing
   * the fetch size may not be enough to avoid timeouts, because a response always contains at least one whole
   * batch.
   */
  #timeoutMs = TIMEOUT_MS_MIN;
  /** True if the leader may have more records than fit in one response. The next fetch then has no wait time. */
  #isBehind = true;
  #timer: Timer | undefined;
  #isFetchScheduled = false;

  constructor(options: ReplicaFetcherOptions) {
    this.#options = options;
    this.#followed = new FollowedPartitions(options.limits.fetchPartitionBytesMax);
    this.#bytesMax = options.limits.fetchBytesMax;
  }

  get partitionCount(): number {
    return this.#followed.size;
  }

  /**
   * Adds a partition to the fetcher. If the in-flight fetch is only waiting for new records, it is replaced
   * by one that includes the partition. A fetch that is catching up is left to finish, because abandoning it
   * for every new partition would keep a lagging follower from making progress.
   */
  add(followed: PartitionFollower): void {
    this.#followed.add(followed);
    this.#fetchSoon();
  }

  remove(followed: PartitionFollower): void {
    this.#followed.remove(followed);
  }

  stop(): void {
    this.#state = 'stopped';
    this.#cycle++;
    this.#clearTimer();
  }

  /** Sends a partition's position again at the end of this event loop iteration. */
  fetchAgain(followed: PartitionFollower): void {
    this.#followed.fetchAgain(followed);
    this.#fetchSoon();
  }

  /** Sends a fetch at the end of this event loop iteration, replacing one that is waiting at the leader. */
  #fetchSoon(): void {
    this.#emptyResponses = 0;
    if (this.#isFetchScheduled) return;
    this.#isFetchScheduled = true;
    this.#options.timers.soon(() => {
      this.#isFetchScheduled = false;
      if (this.#state === 'idle' || (this.#state === 'fetching' && !this.#isBehind)) this.#sendFetch();
    });
  }

  #sendFetch(): void {
    this.#clearTimer();
    const { clock, crash } = this.#options;
    const cycle = ++this.#cycle;
    const nowMs = clock.monotonicMs();
    if (this.#sessionId === NEW_SESSION) this.#followed.settleAll();
    const partitionsMax = this.#failures > 0 ? PARTITIONS_AFTER_FAILURE_MAX : Number.POSITIVE_INFINITY;
    const topics = this.#followed.nextTopics(nowMs, this.#renewalMs, partitionsMax);
    if (!this.#followed.hasSentPositions) {
      this.#state = 'idle';
      // No partition can be fetched now, so sleep until the earliest backoff ends. `NEGATIVE_INFINITY` also
      // counts backoffs that have just ended, because nothing else would trigger a fetch for those
      // partitions.
      this.#fetchLater(this.#followed.earliestRetryMs(nowMs, Number.NEGATIVE_INFINITY) - nowMs);
      return;
    }
    this.#state = 'fetching';
    const request = this.#request(topics, nowMs);
    // Clear the session id until the response restores it. If the response is lost or abandoned, the follower
    // cannot know what the leader has sent, so the next fetch must start a new session.
    this.#sessionId = NEW_SESSION;
    this.#exchange(cycle, request, nowMs).catch((error: unknown) => crash(asError(error)));
  }

  async #exchange(cycle: number, request: FetchRequest, startMs: number): Promise<void> {
    const { leaderId, fetchFrom, clock, limits } = this.#options;
    const idleMs = Math.max(0, request.maxWaitMs - limits.fetchWaitMsMax);
    let response: FetchResponse;
    try {
      response = await fetchFrom(leaderId, request, this.#timeoutMs + idleMs);
    } catch (error) {
      if (cycle === this.#cycle) this.#backOff(error);
      return;
    } finally {
      const tookMs = clock.monotonicMs() - startMs - idleMs;
      this.#timeoutMs = Math.min(Math.max(TIMEOUT_MS_MIN, 2 * tookMs), TIMEOUT_MS_MAX);
    }
    if (cycle !== this.#cycle) return;
    if (response.errorCode !== 0) {
      this.#backOff(errorDefinition(response.errorCode).name);
      return;
    }
    this.#failures = 0;
    this.#bytesMax = Math.min(limits.fetchBytesMax, Math.ceil(this.#bytesMax * 1.25));
    this.#state = 'applying';
    this.#isBehind = isFull(response, request.maxBytes, limits.fetchPartitionBytesMax);
    const touched: PartitionFollower[] = [];
    const progressed = this.#apply(response, startMs, touched);
    // Most partitions share the first one's write to the journal, and have nothing left to wait for.
    for (const followed of touched) {
      const synced = followed.synced();
      if (synced) await synced;
    }
    if (cycle !== this.#cycle) return;
    this.#state = 'idle';
    this.#sessionId = Math.min(response.sessionId ?? 0, NEW_SESSION);
    this.#emptyResponses = progressed ? 0 : this.#emptyResponses + 1;
    // If the leader returned an empty response without waiting, delay the next fetch to avoid a busy loop.
    const isTooEarly = !progressed && clock.monotonicMs() - startMs < (request.maxWaitMs - idleMs) / 2;
    if (isTooEarly) this.#fetchLater(limits.fetchBackoffMsMin);
    else this.#sendFetch();
  }

  /** Returns whether any partition has progressed, and adds those that must be synced to `touched`. */
  #apply({ responses }: FetchResponse, startMs: number, touched: PartitionFollower[]): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    let progressed = false;
    let isInUse = false;
    let batch: Uint8Array | undefined;
    for (const { topicId, partitions } of responses) {
      for (const result of partitions) {
        batch ??= result.records[0];
        const isLast = endsWatch(result);
        // Records or an error count as progress even if they are discarded below. They explain why the leader
        // responded early, so the next fetch does not need the delay that prevents busy loops.
        progressed ||= isLast;
        const sentPosition = this.#followed.sentPosition(topicId, result.partitionIndex);
        if (!sentPosition) continue;
        const { followed, position, atMs } = sentPosition;
        // The fetch session can return records for a position that an earlier request sent. Discard them if
        // the partition has been paused since then, because the disk filled up or the reassignment throttle
        // was exceeded.
        const isHeldBack = atMs < startMs && followed.retryAtMs > nowMs;
        const applied = isHeldBack ? undefined : followed.apply(position, result);
        if (isLast || applied?.progressed || applied?.done) this.#followed.settle(followed);
        progressed ||= applied?.progressed === true;
        isInUse ||= applied?.done !== undefined;
        if (applied?.done) void this.#leaveOut(followed, applied.done);
        else if (applied?.progressed) touched.push(followed);
      }
    }
    // The logs hold the batches that they have appended.
    if (batch && !isInUse) this.#options.slabs?.releaseMessage(batch);
    return progressed;
  }

  async #leaveOut(followed: PartitionFollower, done: Promise<void>): Promise<void> {
    this.#followed.busy.add(followed);
    try {
      await done;
      await followed.synced();
    } catch (error) {
      this.#options.crash(asError(error));
    }
    this.#followed.busy.delete(followed);
    this.#fetchSoon();
  }

  #request(topics: FetchRequest['topics'], nowMs: number): FetchRequest {
    const { nodeId, brokerEpoch, limits, hasIdleFetches } = this.#options;
    const isIdle = this.#emptyResponses >= IDLE_RESPONSES && hasIdleFetches();
    const waitMsMax = isIdle ? limits.idleFetchWaitMsMax : limits.fetchWaitMsMax;
    // Limit the fetch's wait at the leader to the earliest end of a partition's backoff, so that the
    // partition is retried on time.
    const untilRetryMs = this.#followed.earliestRetryMs(nowMs) - nowMs;
    const untilDueMs = Math.ceil(
      Math.min(untilRetryMs, this.#followed.untilRenewalMs(nowMs, this.#renewalMs)),
    );
    return {
      replicaState: { replicaId: nodeId, replicaEpoch: brokerEpoch() },
      maxWaitMs: this.#isBehind ? 0 : Math.max(0, Math.min(waitMsMax, untilDueMs)),
      minBytes: 1,
      maxBytes: this.#bytesMax,
      isolationLevel: 0,
      sessionId: this.#sessionId,
      topics,
      rackId: '',
    };
  }

  /**
   * The interval at which the follower resends an idle partition's fetch offset, which shows that it is
   * caught up and refreshes its high watermark and log start offset. It is at most half of
   * `replica.lag.time.max.ms`, so that the follower does not appear to be lagging when new records arrive.
   */
  get #renewalMs(): number {
    const { fetchWaitMsMax, replicaLagTimeMaxMs } = this.#options.limits;
    const inProportion = (fetchWaitMsMax * this.#followed.size) / PARTITIONS_PER_WAIT;
    const intervalMs = Math.min(inProportion, RENEWAL_MS_MAX, replicaLagTimeMaxMs / 2);
    // An offset that becomes due can be resent only after the current fetch returns, which may take
    // `fetchWaitMsMax`. Subtract that time to stay within the interval.
    return Math.max(intervalMs - fetchWaitMsMax, Math.min(fetchWaitMsMax, replicaLagTimeMaxMs / 2) / 2);
  }

  #backOff(error: unknown): void {
    const { leaderId, limits, logger } = this.#options;
    const delayMs = backoffMs(++this.#failures, limits.fetchBackoffMsMin, limits.fetchBackoffMsMax);
    this.#emptyResponses = 0;
    this.#bytesMax = Math.min(limits.fetchBytesMax, Math.max(BYTES_MIN, Math.ceil(this.#bytesMax / 2)));
    this.#isBehind = true;
    this.#options.onFailure();
    this.#state = 'idle';
    logger.info(
      { leaderId, error, delayMs, partitions: this.#followed.size },
      'Could not fetch from a leader',
    );
    this.#fetchLater(delayMs);
  }

  #fetchLater(delayMs: number): void {
    this.#clearTimer();
    if (!Number.isFinite(delayMs)) return;
    this.#timer = this.#options.timers.set(Math.max(0, delayMs), () => {
      this.#timer = undefined;
      this.#sendFetch();
    });
  }

  #clearTimer(): void {
    if (this.#timer) this.#options.timers.clear(this.#timer);
    this.#timer = undefined;
  }
}

/**
 * Returns whether a size limit may have cut a fetch response short, so that the leader may have more records.
 * Batches are never split, so such a response can be well below the limit, and half the limit counts as full.
 */
function isFull({ responses }: FetchResponse, bytesMax: number, partitionBytesMax: number): boolean {
  let totalBytes = 0;
  let largestBytes = 0;
  for (const { partitions } of responses) {
    for (const { records } of partitions) {
      const bytes = records.reduce((sum, run) => sum + run.byteLength, 0);
      totalBytes += bytes;
      largestBytes = Math.max(largestBytes, bytes);
    }
  }
  return totalBytes * 2 >= bytesMax || largestBytes * 2 >= partitionBytesMax;
}
