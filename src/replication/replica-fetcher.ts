/**
 * Follows one leader broker, with one Fetch request in flight for all partitions followed from it. The
 * records of an answer are appended and synced before the next request, so that the offset of that request
 * proves to the leader which records are durable here. Meanwhile more records gather at the leader, and the
 * next answer is larger. A request names only the partitions whose position has changed (`followed-partitions.ts`).
 */

import { asError } from '../platform/as-error.ts';
import type { Clock, Logger, Timer, Timers } from '../platform/ports.ts';
import { errorDefinition } from '../protocol/errors.ts';
import type { FetchRequest, FetchResponse } from '../protocol/messages/fetch.ts';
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
  readonly crash: (error: Error) => never;
  /** Called each time a fetch fails and the fetcher backs off. */
  readonly onFailure: () => void;
}

/** The least number of bytes that a fetch asks for, however often it failed. */
const BYTES_MIN = 64 * 1024;
/** Longer than a fetch may wait at the leader. */
const TIMEOUT_MS_MIN = 5_000;
const TIMEOUT_MS_MAX = 60_000;
/** With more partitions than this, quiet ones are named less often, in proportion, but every `RENEWAL_MS_MAX` at least. */
const PARTITIONS_PER_WAIT = 500;
const RENEWAL_MS_MAX = 4_000;
/** A leader that did not answer is probably dead, and this broker busy taking over. The others follow once it has answered. */
const PARTITIONS_AFTER_FAILURE_MAX = 100;

export class ReplicaFetcher {
  readonly #options: ReplicaFetcherOptions;
  readonly #followed: FollowedPartitions;
  #sessionId = NEW_SESSION;
  /** `asking`: a request is at the leader. `applying`: its answer is being appended and synced. */
  #state: 'idle' | 'asking' | 'applying' | 'stopped' = 'idle';
  /** Raised to give up the request in flight: its answer is then ignored. */
  #round = 0;
  #failures = 0;
  /** Lower than the limit after failures, since a full answer may never arrive in time over a slow link. */
  #bytesMax: number;
  /**
   * Twice the time that the last answer took, or that it failed to arrive in. It must grow, because a batch
   * always comes whole, however few bytes are asked for.
   */
  #timeoutMs = TIMEOUT_MS_MIN;
  /** True when the leader may have more than an answer holds. The next request then does not wait there. */
  #isBehind = true;
  #timer: Timer | undefined;
  #kicked = false;

  constructor(options: ReplicaFetcherOptions) {
    this.#options = options;
    this.#followed = new FollowedPartitions(options.limits.fetchPartitionBytesMax);
    this.#bytesMax = options.limits.fetchBytesMax;
  }

  get partitionCount(): number {
    return this.#followed.size;
  }

  /**
   * Follows one more partition at once: a request that merely waits at the leader is given up for a new one.
   * A request that brings records is not given up, or a follower that is behind would stay behind for as long
   * as partitions are created.
   */
  add(followed: PartitionFollower): void {
    this.#followed.add(followed);
    this.#askSoon();
  }

  remove(followed: PartitionFollower): void {
    this.#followed.remove(followed);
  }

  stop(): void {
    this.#state = 'stopped';
    this.#round++;
    this.#clearTimer();
  }

  /** Names a partition anew at the end of this turn. */
  askAgain(followed: PartitionFollower): void {
    this.#followed.askAgain(followed);
    this.#askSoon();
  }

  /** Asks at the end of this turn, also if the last request still waits at the leader. */
  #askSoon(): void {
    if (this.#kicked) return;
    this.#kicked = true;
    this.#options.timers.soon(() => {
      this.#kicked = false;
      if (this.#state === 'idle' || (this.#state === 'asking' && !this.#isBehind)) this.#ask();
    });
  }

  #ask(): void {
    this.#clearTimer();
    const { clock, crash } = this.#options;
    const round = ++this.#round;
    const nowMs = clock.monotonicMs();
    if (this.#sessionId === NEW_SESSION) this.#followed.settleAll();
    const askedMax = this.#failures > 0 ? PARTITIONS_AFTER_FAILURE_MAX : Number.POSITIVE_INFINITY;
    const topics = this.#followed.ask(nowMs, this.#renewalMs, askedMax);
    if (!this.#followed.isAnyAsked) {
      this.#state = 'idle';
      // Partitions that became due meanwhile count as well: nothing else would ask for them.
      this.#askLater(this.#followed.earliestRetryMs(nowMs, Number.NEGATIVE_INFINITY) - nowMs);
      return;
    }
    this.#state = 'asking';
    const request = this.#request(topics, nowMs);
    // Only the answer lets the session go on. If that is lost or given up, nobody knows what the leader still watches.
    this.#sessionId = NEW_SESSION;
    this.#exchange(round, request, nowMs).catch((error: unknown) => crash(asError(error)));
  }

  async #exchange(round: number, request: FetchRequest, startMs: number): Promise<void> {
    const { leaderId, fetchFrom, clock, limits } = this.#options;
    let response: FetchResponse;
    try {
      response = await fetchFrom(leaderId, request, this.#timeoutMs);
    } catch (error) {
      if (round === this.#round) this.#backOff(error);
      return;
    } finally {
      const tookMs = clock.monotonicMs() - startMs;
      this.#timeoutMs = Math.min(Math.max(TIMEOUT_MS_MIN, 2 * tookMs), TIMEOUT_MS_MAX);
    }
    if (round !== this.#round) return;
    if (response.errorCode !== 0) {
      this.#backOff(errorDefinition(response.errorCode).name);
      return;
    }
    this.#failures = 0;
    this.#bytesMax = Math.min(limits.fetchBytesMax, Math.ceil(this.#bytesMax * 1.25));
    this.#state = 'applying';
    this.#isBehind = isFull(response, request.maxBytes, limits.fetchPartitionBytesMax);
    const progressed = await this.#apply(response, startMs);
    if (round !== this.#round) return;
    this.#state = 'idle';
    this.#sessionId = Math.min(response.sessionId ?? 0, NEW_SESSION);
    // An empty answer normally comes after a wait. When the leader did not wait, the next fetch is delayed,
    // so that it does not keep both brokers busy.
    const isTooEarly = !progressed && clock.monotonicMs() - startMs < request.maxWaitMs / 2;
    if (isTooEarly) this.#askLater(limits.fetchBackoffMsMin);
    else this.#ask();
  }

  async #apply({ responses }: FetchResponse, startMs: number): Promise<boolean> {
    const nowMs = this.#options.clock.monotonicMs();
    let progressed = false;
    const touched: PartitionFollower[] = [];
    for (const { topicId, partitions } of responses) {
      for (const answer of partitions) {
        const isLast = endsWatch(answer);
        // The leader had reason to answer at once, whatever becomes of it here.
        progressed ||= isLast;
        const asked = this.#followed.asked(topicId, answer.partitionIndex);
        if (!asked) continue;
        const { followed, position, atMs } = asked;
        // Since an earlier request named it, the disk may have filled up, or copies have used up their rate.
        const isHeldBack = atMs < startMs && followed.retryAtMs > nowMs;
        const applied = isHeldBack ? undefined : followed.apply(position, answer);
        if (isLast || applied?.progressed || applied?.done) this.#followed.settle(followed);
        progressed ||= applied?.progressed === true;
        if (applied?.done) void this.#leaveOut(followed, applied.done);
        else if (applied?.progressed) touched.push(followed);
      }
    }
    for (const followed of touched) await followed.synced();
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
    this.#askSoon();
  }

  #request(topics: FetchRequest['topics'], nowMs: number): FetchRequest {
    const { nodeId, brokerEpoch, limits } = this.#options;
    // The wait ends when the first partition that backs off is due again, even if the others have no new records.
    const untilRetryMs = this.#followed.earliestRetryMs(nowMs) - nowMs;
    const untilDueMs = Math.ceil(
      Math.min(untilRetryMs, this.#followed.untilRenewalMs(nowMs, this.#renewalMs)),
    );
    return {
      replicaState: { replicaId: nodeId, replicaEpoch: brokerEpoch() },
      maxWaitMs: this.#isBehind ? 0 : Math.max(0, Math.min(limits.fetchWaitMsMax, untilDueMs)),
      minBytes: 1,
      maxBytes: this.#bytesMax,
      isolationLevel: 0,
      sessionId: this.#sessionId,
      topics,
      rackId: '',
    };
  }

  /**
   * The time after which a quiet partition is named again. That tells the leader that the follower is still in sync, and
   * the follower the high watermark and the log start. One that is named within half of the lag time is not taken for one
   * that lags once records come.
   */
  get #renewalMs(): number {
    const { fetchWaitMsMax, replicaLagTimeMaxMs } = this.#options.limits;
    const inProportion = (fetchWaitMsMax * this.#followed.size) / PARTITIONS_PER_WAIT;
    const intervalMs = Math.min(inProportion, RENEWAL_MS_MAX, replicaLagTimeMaxMs / 2);
    // The fetch that names it follows one that may wait.
    return Math.max(intervalMs - fetchWaitMsMax, Math.min(fetchWaitMsMax, replicaLagTimeMaxMs / 2) / 2);
  }

  #backOff(error: unknown): void {
    const { leaderId, limits, logger } = this.#options;
    const delayMs = Math.min(
      limits.fetchBackoffMsMax,
      limits.fetchBackoffMsMin * 2 ** Math.min(this.#failures, 10),
    );
    this.#failures++;
    this.#bytesMax = Math.min(limits.fetchBytesMax, Math.max(BYTES_MIN, Math.ceil(this.#bytesMax / 2)));
    this.#isBehind = true;
    this.#options.onFailure();
    this.#state = 'idle';
    logger.info(
      { leaderId, error, delayMs, partitions: this.#followed.size },
      'Could not fetch from a leader',
    );
    this.#askLater(delayMs);
  }

  #askLater(delayMs: number): void {
    this.#clearTimer();
    if (!Number.isFinite(delayMs)) return;
    this.#timer = this.#options.timers.set(Math.max(0, delayMs), () => {
      this.#timer = undefined;
      this.#ask();
    });
  }

  #clearTimer(): void {
    if (this.#timer) this.#options.timers.clear(this.#timer);
    this.#timer = undefined;
  }
}

/** True when an answer came near a limit. Batches are never split, so half of a limit counts as full. */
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
