/**
 * Refreshes the client's metadata when a topic or leader is unknown, when a leader may have moved, and at
 * least every `metadataMaxAgeMs`.
 */

import type { Api } from '../../protocol/api.ts';
import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { Metadata, type MetadataRequest } from '../../protocol/messages/metadata.ts';
import type { ClientEvents } from '../client-events.ts';
import type { Emitter } from '../emitter.ts';
import { Alarm } from '../waiting.ts';
import { type BackoffLimits, retryDelayMs } from './backoff.ts';
import type { MetadataCache } from './metadata-cache.ts';
import type { ClientRuntime } from './rpc.ts';
import type { ClientStats } from './stats.ts';

/** The part of `Cluster` that `MetadataRefresh` uses. */
interface RefreshedCluster {
  readonly runtime: ClientRuntime;
  readonly limits: BackoffLimits & { readonly metadataMaxAgeMs: number };
  readonly metadata: MetadataCache;
  readonly events: Emitter<ClientEvents>;
  readonly stats: ClientStats;
  readonly closed: boolean;
  sendHedged<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    isHurried: boolean,
  ): Promise<Response>;
  noteRetry(what: 'metadata', error: unknown, attempts: number): void;
  announceReset(): void;
}

/**
 * The number of consecutive metadata refreshes that use the minimum backoff, about 5 s in total, which is
 * enough for a failover. The backoff grows after that, because a topic or leader that is still missing may
 * never appear.
 */
const QUICK_REFRESHES = 100;
/**
 * The pause between metadata refreshes grows by 1 ms per 100 cached partitions. Describing thousands of
 * partitions is expensive for a node, so frequent refreshes during a failover would delay the leader
 * election.
 */
const PARTITIONS_PER_PAUSE_MS = 100;
/**
 * The shortest stall of the client's event loop, in milliseconds, that can make a node close the connection.
 * After such a stall, a failed metadata refresh is not logged as a node failure.
 */
const BLOCKED_MS_MIN = 1_000;

/** With more topics, a refresh for some of them omits the others. Otherwise each new topic would cost as much as all. */
const TOPICS_ALWAYS_REFRESHED_MAX = 32;
/** A topic costs more than a partition, because it may have its own producer and worker, which check their routes. */
const TOPICS_PER_PAUSE_MS = 10;
/** The pause per topic between the full refreshes that slow requests cause. */
const SLOW_PAUSE_MS_PER_TOPIC = 5;

/** `updated` has the topics of a partial refresh. Without it, anything may have changed. */
export type UpdateListener = (updated?: ReadonlySet<string>) => void;

export class MetadataRefresh {
  readonly #cluster: RefreshedCluster;
  readonly #interest = new Set<string>();
  readonly #interestIds = new Set<string>();
  /** The topics that the application writes or reads, until the cluster first reports them. */
  readonly #toUse = new Set<string>();
  readonly #listeners = new Set<UpdateListener>();
  /** The topics that the next refresh must cover, or undefined if none was requested. */
  #wanted: Set<string> | 'all' | undefined;
  #fullRefreshDueMs = 0;
  readonly #alarm: Alarm;
  #state: 'idle' | 'pausing' | 'refreshing' = 'idle';
  #lastRefreshMs = Number.NEGATIVE_INFINITY;
  #failures = 0;
  /** The total time for which the event loop had been blocked when the last refresh failed. */
  #blockedMsAtFailure = 0;
  /** The number of back-to-back refreshes. An idle period, a new node failure or a leader change resets it. */
  #consecutiveRefreshes = 0;
  #hasHints = false;

  constructor(cluster: RefreshedCluster) {
    this.#cluster = cluster;
    this.#alarm = new Alarm(cluster.runtime, () =>
      this.#state === 'pausing' ? void this.#refresh() : this.request(),
    );
  }

  onUpdate(listener: UpdateListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  addInterest(topic: string): void {
    if (this.#interest.has(topic)) return;
    this.#interest.add(topic);
    // Using many topics one after another is not a reason to back off.
    this.resetBackoff();
    this.request([topic]);
  }

  useTopic(topic: string): void {
    if (!this.#cluster.metadata.topic(topic)) this.#toUse.add(topic);
    this.addInterest(topic);
  }

  addInterestById(topicId: string): void {
    this.#interestIds.add(topicId);
    this.request([]);
  }

  request(topics?: readonly string[]): void {
    if (!topics || this.#interest.size <= TOPICS_ALWAYS_REFRESHED_MAX) this.#wanted = 'all';
    else if (this.#wanted !== 'all') {
      this.#wanted ??= new Set();
      for (const topic of topics) if (this.#interest.has(topic)) this.#wanted.add(topic);
    }
    if (this.#cluster.closed || this.#state !== 'idle') return;
    const { runtime, limits } = this.#cluster;
    const sinceMs = runtime.clock.monotonicMs() - this.#lastRefreshMs;
    this.#consecutiveRefreshes = sinceMs > limits.retryBackoffMaxMs * 2 ? 0 : this.#consecutiveRefreshes + 1;
    this.#refreshAfterPause();
  }

  /**
   * Checks whether a leader has moved. The node may merely be overloaded, and describing thousands of topics again and
   * again would keep it so. A request that stays slow repeats this call.
   */
  onSlowRequest(): void {
    const { runtime, limits } = this.#cluster;
    const ageMs = runtime.clock.monotonicMs() - (this.#fullRefreshDueMs - limits.metadataMaxAgeMs);
    const manyTopics = this.#interest.size - TOPICS_ALWAYS_REFRESHED_MAX;
    if (!runtime.edition || manyTopics <= 0 || ageMs >= manyTopics * SLOW_PAUSE_MS_PER_TOPIC) this.request();
  }

  /**
   * Returns to the minimum pause between metadata refreshes. The pause grows while a topic or leader stays
   * missing, and would otherwise delay finding the new leader after an unrelated failover.
   */
  resetBackoff(): void {
    const wasSlow = this.#consecutiveRefreshes > QUICK_REFRESHES;
    this.#consecutiveRefreshes = 0;
    if (wasSlow && this.#state === 'pausing' && !this.#cluster.closed) this.#refreshAfterPause();
  }

  /**
   * Schedules one notification of the metadata listeners after leader hints (KIP-951) were applied. A
   * response may contain thousands of hints, so all calls before the next microtask share that notification.
   */
  announceSoon(): void {
    if (this.#hasHints) return;
    this.#hasHints = true;
    void Promise.resolve().then(() => {
      this.#hasHints = false;
      if (!this.#cluster.closed) this.#notify();
    });
  }

  /** Stops refreshing and calls the listeners one last time, so that they notice that the client is closed. */
  close(): void {
    this.#alarm.clear();
    this.#notify();
    this.#listeners.clear();
  }

  #refreshAfterPause(): void {
    const { runtime, limits, metadata } = this.#cluster;
    const attempt = Math.max(this.#failures, this.#consecutiveRefreshes - QUICK_REFRESHES);
    const manyTopics = Math.max(0, this.#interest.size - TOPICS_ALWAYS_REFRESHED_MAX);
    const sizeMs =
      this.#wanted === 'all'
        ? metadata.partitionCount / PARTITIONS_PER_PAUSE_MS + manyTopics / TOPICS_PER_PAUSE_MS
        : 0;
    const pauseMs = retryDelayMs(limits, attempt, runtime.random) + sizeMs;
    const dueMs = this.#lastRefreshMs + pauseMs;
    this.#state = 'pausing';
    if (dueMs > runtime.clock.monotonicMs()) this.#alarm.set(dueMs);
    else void this.#refresh();
  }

  async #refresh(): Promise<void> {
    const { runtime, limits, metadata, stats } = this.#cluster;
    const { clock, random, logger } = runtime;
    this.#state = 'refreshing';
    // The first request covers all topics that the first call needs.
    if (stats.connects === 0) await Promise.resolve();
    this.#lastRefreshMs = clock.monotonicMs();
    let isFresh = false;
    let hasNewTopics = false;
    let isOvertaken = false;
    const requested = this.#toUse.size;
    const some =
      this.#wanted === 'all' || this.#lastRefreshMs >= this.#fullRefreshDueMs ? undefined : this.#wanted;
    this.#wanted = undefined;
    let updated: Set<string> | undefined;
    try {
      const known = metadata.history;
      const response = await this.#cluster.sendHedged(Metadata, this.#metadataRequest(some), true);
      // A reset has overtaken the response, so the cache ignores it.
      isOvertaken = known.resets !== metadata.history.resets;
      metadata.apply(response, known);
      const names = some && response.topics.map(({ name }) => name ?? '');
      // An id that is still unknown has no name, and whoever waits for it must ask again.
      if (names && names.length >= some.size && !names.includes('')) updated = new Set(names);
      hasNewTopics = this.#toUse.size > requested;
      for (const topic of this.#toUse) if (metadata.topic(topic)) this.#toUse.delete(topic);
      this.#failures = 0;
      stats.metadataRefreshes++;
      isFresh = true;
    } catch (error) {
      this.#failures++;
      if (!this.#cluster.closed) this.#cluster.noteRetry('metadata', error, this.#failures);
      // The failure may be the client's own fault, because nodes disconnect a client whose event loop is
      // blocked. Warn about the nodes only after two consecutive failures between which the event loop was
      // not blocked.
      const blockedMs = runtime.realTime.clock.monotonicMs() - clock.monotonicMs();
      const isNodesFault = this.#failures > 1 && blockedMs - this.#blockedMsAtFailure < BLOCKED_MS_MIN;
      this.#blockedMsAtFailure = blockedMs;
      if (!this.#cluster.closed && isNodesFault)
        logger.warn({ err: error }, 'No node responded to the metadata request');
    }
    if (this.#cluster.closed) return;
    if (!isFresh) this.#fullRefreshDueMs = 0;
    else if (!some) this.#fullRefreshDueMs = clock.monotonicMs() + limits.metadataMaxAgeMs;
    this.#alarm.set(
      isFresh ? this.#fullRefreshDueMs : clock.monotonicMs() + retryDelayMs(limits, this.#failures, random),
    );
    // A full refresh notifies every listener, which repeats its request if that came too late.
    if (!some && this.#wanted === 'all') this.#wanted = undefined;
    // Reset the state before the listeners run, because a listener may request another refresh.
    this.#state = 'idle';
    // Listeners run outside the `try`, so that their exceptions are not counted as failed refreshes.
    if (!isFresh) return;
    this.#cluster.announceReset();
    this.#notify(updated);
    if (isOvertaken) this.request();
    else if (hasNewTopics || (this.#wanted && this.#state === 'idle')) this.request([]);
  }

  #notify(updated?: ReadonlySet<string>): void {
    for (const move of this.#cluster.metadata.takeMoves()) {
      this.resetBackoff();
      this.#cluster.stats.leadersMoved++;
      this.#cluster.events.emit('leaderMoved', move);
    }
    for (const listener of [...this.#listeners]) listener(updated);
  }

  #metadataRequest(some: ReadonlySet<string> | undefined): MetadataRequest {
    const byName = [...(some ? new Set([...some, ...this.#toUse]) : this.#interest)].map((name) => ({
      topicId: ZERO_UUID,
      name,
    }));
    const unknownIds = [...this.#interestIds].filter((topicId) => !this.#cluster.metadata.topicById(topicId));
    const byId = unknownIds.map((topicId) => ({ topicId, name: null }));
    return { topics: [...byName, ...byId], allowAutoTopicCreation: false, topicsToUse: [...this.#toUse] };
  }
}
