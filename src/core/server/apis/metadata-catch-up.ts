/**
 * The metadata barrier: lets a request wait until this node has applied all metadata that was committed before the
 * request arrived. It uses a read index from the controller (Raft thesis 6.4). A request needs it in two cases:
 *
 * - Before a final response, such as a 404, a 410 or an empty result. This node may lag behind what the client has
 *   learned from another node, and clients do not retry such responses.
 * - Before a linearizable read of a partition. A deposed leader serves its own log until it learns of its successor.
 *   After the barrier, this node knows every earlier election, so it names a leader epoch with all acknowledged records.
 *
 * A waiter goes through these states:
 *
 * 1. `queued`: it waits for the next request to the controller. A request that is already in flight cannot serve it,
 *    because the controller may have read its commit index before the waiter arrived.
 * 2. `requested`: a request that was sent after its arrival is in flight. If that fails, the waiter is queued again.
 * 3. `applying`: it has a read index, and is released once this node has applied the metadata log up to that index.
 */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { OFFSETS_TOPIC_ID, OFFSETS_TOPIC_NAME } from '../../cluster/metadata/offsets-topic.ts';
import { resolveTopic } from '../../cluster/metadata/resolve-topic.ts';
import type { Clock, Timers } from '../../platform/ports.ts';
import { atMost, sleep } from '../../platform/time/retry.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';

/** The default timeout, counted from a waiter's first request. It is long enough for the election of a controller. */
const TIMEOUT_MS = 2000;
/**
 * The next shared request is sent after this time at the latest, because a request can get lost and later callers need
 * a new one. The earlier request stays valid, since a busy controller responds late and a read index does not expire.
 */
const ATTEMPT_MS = 250;
const RETRY_DELAY_MS = 50;
/** Bounds the requests in flight of a caller that confirms periodically with a long timeout. */
const REQUEST_MS_MAX = 10_000;
const UNKNOWN = Number.POSITIVE_INFINITY;

export interface MetadataCatchUpOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  image(): MetadataImage;
  /** True if `readIndex` runs on this node, where no request can get lost. */
  isController(): boolean;
  /** Asks the controller for a commit index that it has confirmed with the voters. */
  readIndex(timeoutMs: number): Promise<number>;
  /** The commit index if this node is the only voter and has committed an entry as leader, so that it needs no check. */
  localReadIndex(): number | undefined;
}

export interface ConfirmOptions {
  /**
   * Releases the caller early, as soon as the image has what it needs. Such a caller gets a single attempt, so that an
   * unreachable controller does not delay a Produce or Fetch for long.
   */
  readonly until?: (image: MetadataImage) => boolean;
  /**
   * A longer timeout, for a caller that must succeed under a slow controller. Shared requests time out too early for
   * it, so it sends its own request immediately. If that request fails, it continues like any other caller.
   */
  readonly timeoutMs?: number;
}

class Waiter {
  state: 'queued' | 'requested' | 'applying' = 'queued';
  /** The lowest read index among the responses to its requests. */
  readIndex = UNKNOWN;
  /** The monotonic time at which it fails. Set by its first request. */
  deadlineMs = UNKNOWN;
  hasOwnRequest = false;
  readonly until: ConfirmOptions['until'];
  resolve!: () => void;
  reject!: (error: KafkaError) => void;
  readonly done = new Promise<void>((resolve, reject) => {
    this.resolve = resolve;
    this.reject = reject;
  });

  constructor(until: ConfirmOptions['until']) {
    this.until = until;
  }
}

export class MetadataCatchUp {
  readonly #options: MetadataCatchUpOptions;
  /** In arrival order. Those that an image satisfies resume in that order, so that a partition's batches do too. */
  readonly #waiters = new Set<Waiter>();
  /** The waiter that all callers without options share until the next request. Every lookup by key is such a caller. */
  #nextGroup: Waiter | undefined;
  #isRunning = false;

  constructor(options: MetadataCatchUpOptions) {
    this.#options = options;
  }

  /**
   * Resolves once this node has applied all metadata that was committed before the call, or `until` is true. Only a
   * caller whose own response is a retriable error may ignore the rejection, because the image may then be stale.
   * @throws KafkaError BROKER_NOT_AVAILABLE
   */
  confirm({ until, timeoutMs }: ConfirmOptions = {}): Promise<void> {
    if (this.isCurrent() || until?.(this.#options.image())) return Promise.resolve();
    const isGrouped = !until && timeoutMs === undefined;
    if (isGrouped && this.#nextGroup) return this.#nextGroup.done;
    const waiter = new Waiter(until);
    this.#waiters.add(waiter);
    if (isGrouped) this.#nextGroup = waiter;
    if (timeoutMs === undefined) void this.#run();
    else {
      // A long timeout has no timer, which would keep the process of a stopped node alive. Later calls enforce it.
      this.#rejectOverdue();
      waiter.hasOwnRequest = true;
      void this.#request([waiter], timeoutMs);
    }
    return waiter.done;
  }

  /** True if this node is known to have applied all committed metadata, so that `confirm` is unnecessary. */
  isCurrent(): boolean {
    const index = this.#options.localReadIndex();
    return index !== undefined && this.#options.image().index >= index;
  }

  /** Releases the waiters that this image satisfies. Call it after each change, once replicas have their assignments. */
  onApplied(image: MetadataImage): void {
    for (const waiter of this.#waiters) {
      if (image.index < waiter.readIndex && !waiter.until?.(image)) continue;
      this.#waiters.delete(waiter);
      waiter.resolve();
    }
  }

  /** Sends the shared requests, one for each attempt however many callers wait, and enforces the deadlines. */
  async #run(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    const { timers } = this.#options;
    for (;;) {
      const waiters = [...this.#waiters].filter(({ hasOwnRequest }) => !hasOwnRequest);
      if (waiters.length === 0) break;
      this.#nextGroup = undefined;
      await atMost(timers, ATTEMPT_MS, this.#attempt(waiters));
      if (!waiters.some((waiter) => this.#waiters.has(waiter))) continue;
      // After a stall of this process, timers fire before pending I/O, so the response may arrive in this delay.
      await sleep(timers, RETRY_DELAY_MS);
      this.#rejectOverdue();
    }
    this.#isRunning = false;
  }

  /** Sends a request if a waiter needs one. Resolves when that request fails, or when all the waiters are done. */
  async #attempt(waiters: readonly Waiter[]): Promise<void> {
    const canGetLost = !this.#options.isController();
    const needsRequest = waiters.some(
      ({ state }) => state === 'queued' || (state === 'requested' && canGetLost),
    );
    if (needsRequest && !(await this.#request(waiters, TIMEOUT_MS))) return;
    await Promise.allSettled(waiters.map(({ done }) => done));
  }

  /** Requests a read index for waiters that have already arrived. Returns false if the request fails. */
  async #request(waiters: readonly Waiter[], timeoutMs: number): Promise<boolean> {
    const { clock, image, readIndex } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const waiter of waiters) {
      if (waiter.state === 'queued') waiter.state = 'requested';
      if (waiter.deadlineMs === UNKNOWN) waiter.deadlineMs = nowMs + (waiter.until ? ATTEMPT_MS : timeoutMs);
    }
    const index = await readIndex(Math.min(timeoutMs, REQUEST_MS_MAX)).catch(() => undefined);
    if (index === undefined) {
      this.#onRequestFailed(waiters.filter(({ state }) => state === 'requested'));
      return false;
    }
    // A response that arrives just before the deadline still leaves time to apply the metadata.
    const appliedByMs = clock.monotonicMs() + ATTEMPT_MS;
    for (const waiter of waiters) {
      if (waiter.state !== 'applying') waiter.deadlineMs = Math.max(waiter.deadlineMs, appliedByMs);
      waiter.state = 'applying';
      waiter.readIndex = Math.min(waiter.readIndex, index);
    }
    this.onApplied(image());
    return true;
  }

  #onRequestFailed(waiters: readonly Waiter[]): void {
    this.#reject(waiters.filter(({ until }) => until));
    for (const waiter of waiters) {
      waiter.state = 'queued';
      if (waiter.hasOwnRequest) waiter.deadlineMs = UNKNOWN;
      waiter.hasOwnRequest = false;
    }
    void this.#run();
  }

  #rejectOverdue(): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#reject([...this.#waiters].filter(({ deadlineMs }) => deadlineMs <= nowMs));
  }

  #reject(waiters: readonly Waiter[]): void {
    if (waiters.length === 0) return;
    const error = new KafkaError(
      'BROKER_NOT_AVAILABLE',
      'this node cannot confirm its metadata with the controller; use another node',
    );
    for (const waiter of waiters) if (this.#waiters.delete(waiter)) waiter.reject(error);
  }
}

/** True when the image has this partition of the topic that a request names by id or by name. */
export function hasPartition(
  image: MetadataImage,
  topicId: string,
  name: string,
  partition: number,
): boolean {
  // `__consumer_offsets` never gains partitions, so newer metadata cannot change the result. Skip the lookup,
  // which would generate the metadata of all its partitions.
  if (topicId === OFFSETS_TOPIC_ID || name === OFFSETS_TOPIC_NAME) return true;
  return partition < (resolveTopic(image, topicId, name)?.partitions.length ?? 0);
}
