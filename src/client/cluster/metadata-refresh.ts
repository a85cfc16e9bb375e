/**
 * Keeps the client's metadata fresh. A refresh begins when something is missing or a leader may have moved, and at least every
 * `metadataMaxAgeMs`.
 */

import type { Api } from '../../protocol/api.ts';
import { Metadata, type MetadataRequest } from '../../protocol/messages/metadata.ts';
import { ZERO_UUID } from '../../protocol/uuid.ts';
import type { ClientEvents } from '../client-events.ts';
import type { Emitter } from '../emitter.ts';
import { Alarm } from '../waiting.ts';
import { type BackoffLimits, backoffMs } from './backoff.ts';
import type { MetadataCache } from './metadata-cache.ts';
import type { NodeLinks } from './node-links.ts';
import type { ClientRuntime } from './rpc.ts';
import type { ClientStats } from './stats.ts';

/** The part of `Cluster` that a refresh needs. */
interface RefreshedCluster {
  readonly runtime: ClientRuntime;
  readonly limits: BackoffLimits & { readonly metadataMaxAgeMs: number };
  readonly metadata: MetadataCache;
  readonly events: Emitter<ClientEvents>;
  readonly stats: ClientStats;
  readonly closed: boolean;
  askAny<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response>;
  noteRetry(what: 'metadata', error: unknown, attempts: number): void;
  announceReset(): void;
}

/**
 * The number of refreshes in a row that keep the shortest pause; they take some 5 s. A leader that is down
 * has a successor by then, and what is still missing may be gone for good.
 */
const QUICK_REFRESHES = 100;
/**
 * A refresh of thousands of partitions keeps a node busy for a good part of the shortest pause. So the pause is a millisecond
 * longer per so many partitions, or clients would hold up the election that they wait for.
 */
const PARTITIONS_PER_PAUSE_MS = 100;
/** No node closes a connection because of a shorter silence. */
const BLOCKED_MS_MIN = 1_000;

export class MetadataRefresh {
  readonly #cluster: RefreshedCluster;
  readonly #links: NodeLinks;
  readonly #interest = new Set<string>();
  readonly #interestIds = new Set<string>();
  readonly #listeners = new Set<() => void>();
  readonly #alarm: Alarm;
  #state: 'idle' | 'pausing' | 'asking' = 'idle';
  #lastRefreshMs = Number.NEGATIVE_INFINITY;
  #failures = 0;
  /** The total time for which the event loop had been blocked when the last refresh failed. */
  #blockedMsAtFailure = 0;
  /** Refreshes that followed one another without a quiet time, and without news of a failed node or a new leader. */
  #inARow = 0;
  #hasHints = false;

  constructor(cluster: RefreshedCluster, links: NodeLinks) {
    this.#cluster = cluster;
    this.#links = links;
    this.#alarm = new Alarm(cluster.runtime, () =>
      this.#state === 'pausing' ? void this.#refresh() : this.request(),
    );
  }

  onUpdate(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  addInterest(topic: string): void {
    if (this.#interest.has(topic)) return;
    this.#interest.add(topic);
    this.request();
  }

  addInterestById(topicId: string): void {
    this.#interestIds.add(topicId);
    this.request();
  }

  request(): void {
    if (this.#cluster.closed || this.#state !== 'idle') return;
    const { runtime, limits } = this.#cluster;
    const sinceMs = runtime.clock.monotonicMs() - this.#lastRefreshMs;
    this.#inARow = sinceMs > limits.retryBackoffMaxMs * 2 ? 0 : this.#inARow + 1;
    this.#refreshAfterPause();
  }

  /** Goes back to the shortest pause: a new fail-over must not wait because of what has been missing for long. */
  hurry(): void {
    const wasSlow = this.#inARow > QUICK_REFRESHES;
    this.#inARow = 0;
    if (wasSlow && this.#state === 'pausing' && !this.#cluster.closed) this.#refreshAfterPause();
  }

  /** Announces the leaders that brokers named at the end of this turn: one answer may name thousands. */
  announceSoon(): void {
    if (this.#hasHints) return;
    this.#hasHints = true;
    void Promise.resolve().then(() => {
      this.#hasHints = false;
      if (!this.#cluster.closed) this.#notify();
    });
  }

  /** Tells the listeners that the client is closed. */
  close(): void {
    this.#alarm.clear();
    this.#notify();
    this.#listeners.clear();
  }

  #refreshAfterPause(): void {
    const { runtime, limits, metadata } = this.#cluster;
    const attempt = Math.max(this.#failures, this.#inARow - QUICK_REFRESHES);
    const pauseMs =
      backoffMs(limits, attempt, runtime.random) + metadata.partitionCount / PARTITIONS_PER_PAUSE_MS;
    const dueMs = this.#lastRefreshMs + pauseMs;
    this.#state = 'pausing';
    if (dueMs > runtime.clock.monotonicMs()) this.#alarm.set(dueMs);
    else void this.#refresh();
  }

  async #refresh(): Promise<void> {
    const { runtime, limits, metadata, stats } = this.#cluster;
    const { clock, random, logger } = runtime;
    this.#state = 'asking';
    this.#lastRefreshMs = clock.monotonicMs();
    let isFresh = false;
    try {
      const known = metadata.history;
      metadata.apply(await this.#cluster.askAny(Metadata, this.#metadataRequest()), known);
      this.#links.learn(metadata.brokers);
      this.#failures = 0;
      stats.metadataRefreshes++;
      isFresh = true;
    } catch (error) {
      this.#failures++;
      if (!this.#cluster.closed) this.#cluster.noteRetry('metadata', error, this.#failures);
      // A node closes the connections of a program that is blocked. So it takes two failures without a block between them.
      const blockedMs = runtime.realTime.clock.monotonicMs() - clock.monotonicMs();
      const isNodesFault = this.#failures > 1 && blockedMs - this.#blockedMsAtFailure < BLOCKED_MS_MIN;
      this.#blockedMsAtFailure = blockedMs;
      if (!this.#cluster.closed && isNodesFault)
        logger.warn({ err: error }, 'No node answered the metadata request');
    }
    if (this.#cluster.closed) return;
    this.#alarm.set(
      clock.monotonicMs() + (isFresh ? limits.metadataMaxAgeMs : backoffMs(limits, this.#failures, random)),
    );
    // Cleared before the listeners run, because one that still misses something requests another refresh.
    this.#state = 'idle';
    // Outside the `try`, because an error of a listener is no failed refresh, and must not stop the next one.
    if (!isFresh) return;
    this.#cluster.announceReset();
    this.#notify();
  }

  #notify(): void {
    for (const move of this.#cluster.metadata.takeMoves()) {
      this.hurry();
      this.#cluster.stats.leadersMoved++;
      this.#cluster.events.emit('leaderMoved', move);
    }
    for (const listener of [...this.#listeners]) listener();
  }

  #metadataRequest(): MetadataRequest {
    const byName = [...this.#interest].map((name) => ({ topicId: ZERO_UUID, name }));
    const unknownIds = [...this.#interestIds].filter((topicId) => !this.#cluster.metadata.topicById(topicId));
    const byId = unknownIds.map((topicId) => ({ topicId, name: null }));
    return { topics: [...byName, ...byId], allowAutoTopicCreation: false };
  }
}
