/** A member's share session on one leader (KIP-932). It has at most one fetch in flight. */

import { retryDelayMs } from '../../../core/client/cluster/backoff.ts';
import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { isRetriable, isTokenUnavailable } from '../../../core/client/errors.ts';
import { addTo, topicsOf } from '../../../core/client/grouping.ts';
import { asError } from '../../../core/platform/as-error.ts';
import type { Api } from '../../../core/protocol/api.ts';
import { COMPRESSION, hasCodec, loadCodec } from '../../../core/protocol/codecs/compression.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../../core/protocol/errors/errors.ts';
import { compressionsIn } from '../../../core/protocol/records/record-batch.ts';
import {
  SHARE_SESSION_EPOCH,
  ShareAcknowledge,
  type ShareAcknowledgeResponse,
} from '../../protocol/messages/share-acknowledge.ts';
import {
  SHARE_ACQUIRE_MODE,
  ShareFetch,
  type ShareFetchRequest,
  type ShareFetchResponse,
} from '../../protocol/messages/share-fetch.ts';
import { workerLimitIn } from '../../protocol/messages/worker-limits.ts';
import { acquire, type FetchedPartition } from './acquired-records.ts';
import { type Delivery, isSamePartition, type SharePartition } from './delivery.ts';
import { batchesOf } from './lock-requests.ts';
import { type Carried, Locks, SESSION_ERRORS } from './locks.ts';

export interface SessionHost {
  readonly cluster: Cluster;
  readonly groupId: string;
  readonly memberId: string;
  /** Names the connection. All requests of a session use the same one, so that they arrive in order. */
  readonly channel: string;
  readonly renewsLocks: boolean;
  /** True once the coordinator has confirmed that the member's locks are leases. */
  hasLeases: boolean;
  /** Shortens the pause before a periodic request, so that it ends together with those of the client's other members. */
  align(pauseMs: number): number;
  /** Multiplies the backoff and the long polls. It is 1 while the member holds locks, which a late retry could lose. */
  backoffFactor(): number;
  /** Returns the limit with which a leader rejects the member, if one does. */
  exceededLimit?(): string | undefined;
  /** See `ShareAcknowledge`. */
  hasOtherWork(): boolean;
  /** Called when a leader reports that the member's topics or their leaders may have changed. */
  onMetadataStale(): void;
  /** Gets the field `mayClaim` of each heartbeat. */
  onMayClaim?(mayClaim: boolean): void;
  wake(): void;
  onError(error: Error): void;
}

export interface FetchPlan {
  readonly recordsMax: number;
  /** Leaves out the partitions whose priority number is larger. */
  readonly priorityMax: number;
  /** True for a long poll. */
  readonly waits: boolean;
  readonly includesSuspects: boolean;
}

interface FetchResult {
  deliveries: Delivery[];
  /** True if the response reached a limit, so that the leader probably has more records. */
  isFull: boolean;
  suspect: Delivery | undefined;
  isIsolated: boolean;
  /** If the group's rate limit held records back, the time until it is worth fetching again. */
  rateLimitedMs: number;
}

const FETCH_BYTES_MAX = 4 * 2 ** 20;
/** Without leases, locks are timed from the start of the fetch, so a long poll must be short compared to a lock. */
const WAIT_MS_MAX = 500;
/** With leases, empty long polls grow to this length. An idle queue then costs little, but notices a hung leader later. */
const IDLE_WAIT_MS_MAX = 20_000;
const IDLE_WAIT_GROWTH = 4;
/** Among many members, some poll always ends soon and reveals a hung leader, so each may wait as long as nodes allow. */
const CROWDED_WAIT_MS_MAX = 60_000;
/** Over WebSocket, the broker does not count session epochs. */
const CONTINUE_EPOCH = 1;

export class ShareSession {
  readonly locks: Locks;
  /** The assigned partitions that this node leads. */
  partitions: SharePartition[] = [];
  /** The fetch in flight. */
  fetching: FetchPlan | undefined;
  fetchedAtMs = Number.NEGATIVE_INFINITY;
  /** The time of the latest request of any kind. */
  sentAtMs = 0;
  /** The end of a backoff or of a quota's throttle time. */
  pausedUntilMs = Number.NEGATIVE_INFINITY;
  hasSuspects = false;
  /** The group's attempt limit as of the last fetch, or 0 if the leader does not report it. */
  deliveryCountLimit = 0;
  /** With leases, the time at which the locks must be reported to the leader. */
  reportAtMs = Number.POSITIVE_INFINITY;
  /** True once a request has succeeded or failed. */
  hasOutcome = false;
  /** The limit that has rejected a request since the last successful one. */
  exceededLimit: string | undefined;
  readonly #host: SessionHost;
  readonly #nodeId: number;
  /** The partitions in the broker's session, or undefined if the next fetch has to open the session. */
  #registered: readonly SharePartition[] | undefined;
  /** Counts ended sessions, so that a late response does not affect the next one. */
  #generation = 0;
  #failures = 0;
  #waitMs = 0;
  #isReported = false;
  #reportFailures = 0;
  #isClosed = false;

  constructor(host: SessionHost, nodeId: number) {
    this.#host = host;
    this.#nodeId = nodeId;
    const { groupId, memberId, renewsLocks, wake } = host;
    this.locks = new Locks({
      realTime: host.cluster.runtime.realTime,
      renewsLocks,
      wake,
      hasLeases: () => host.hasLeases && !this.#isClosed,
      isOpen: () => this.isOpen,
      isFetching: () => this.fetching !== undefined,
      assigned: () => this.partitions,
      onInterrupted: (error) => {
        host.cluster.requestUpdate();
        this.#reportLater(error);
      },
      send: (request) =>
        this.#send(ShareAcknowledge, {
          groupId,
          memberId,
          shareSessionEpoch: CONTINUE_EPOCH,
          hasOtherWork: host.hasLeases && host.hasOtherWork(),
          ...request,
        }),
    });
  }

  /** False while the member's leases must be reported before any other request. */
  get isOpen(): boolean {
    return this.#isReported || !this.#host.hasLeases;
  }

  /** Abandons the requests in flight, and tells the leader which locks the member holds. Never rejects. */
  async report(): Promise<void> {
    this.reportAtMs = Number.POSITIVE_INFINITY;
    this.#isReported = false;
    this.fetching = undefined;
    const generation = ++this.#generation;
    if (this.partitions.length === 0 && this.locks.isEmpty) return;
    // Fetches from other leaders wait briefly, since this one may have a higher priority.
    if (this.#reportFailures === 0) this.fetchedAtMs = this.#nowMs();
    await this.locks.report();
    // A failed request has started another generation.
    if (generation !== this.#generation) return;
    this.#isReported = true;
    this.#registered = [];
    this.#waitMs = WAIT_MS_MAX;
    if (this.reportAtMs === Number.POSITIVE_INFINITY) this.#reportFailures = 0;
    this.#host.wake();
  }

  /** Acquires records. Never rejects: after an error, the session pauses. */
  async fetch(plan: FetchPlan): Promise<FetchResult> {
    const result: FetchResult = {
      deliveries: [],
      isFull: false,
      suspect: undefined,
      isIsolated: false,
      rateLimitedMs: 0,
    };
    const generation = this.#generation;
    const partitions = this.partitions.filter(({ priority }) => priority <= plan.priorityMax);
    this.fetching = plan;
    this.fetchedAtMs = this.#nowMs();
    try {
      const factor = this.#host.hasLeases && plan.waits ? this.#host.backoffFactor() : 1;
      const waitMs = Math.min(CROWDED_WAIT_MS_MAX, Math.ceil(factor * this.#waitMs));
      const carried = this.locks.carry(partitions);
      const request = this.#request(plan, partitions, carried, waitMs);
      const response = await this.#send(ShareFetch, request, factor > 1 ? request.maxWaitMs : waitMs);
      const runs = response.responses.flatMap((topic) => topic.partitions.flatMap(({ records }) => records));
      // If a codec cannot be loaded, decoding reports the error.
      for (const id of new Set(runs.flatMap((run) => [...compressionsIn(run)])))
        if (id !== COMPRESSION.none && !hasCodec(id)) await loadCodec(id).catch(() => {});
      if (generation !== this.#generation) return result;
      this.#registered = partitions;
      this.locks.onFetched(response, carried);
      this.#receive(response, partitions, result);
      if (this.#host.hasLeases && plan.waits && result.deliveries.length === 0) {
        const { waitedMs = 0 } = response;
        // A poll that was shortened for alignment counts in full.
        const idleMs = waitedMs >= request.maxWaitMs ? Math.max(waitMs, waitedMs) : waitedMs;
        this.#waitMs = Math.min(IDLE_WAIT_MS_MAX, Math.max(WAIT_MS_MAX, IDLE_WAIT_GROWTH * idleMs));
      }
      const bytes = runs.reduce((sum, run) => sum + run.length, 0);
      result.isFull = result.deliveries.length >= plan.recordsMax || bytes >= FETCH_BYTES_MAX / 2;
    } catch (error) {
      if (!this.#host.hasLeases) {
        this.#registered = undefined;
        this.#backOff(asError(error));
      }
    } finally {
      if (this.fetching === plan) this.fetching = undefined;
    }
    return result;
  }

  /** Gives up the session and its locks. The next fetch or report opens a new session. */
  end(cause: Error): void {
    this.#generation++;
    this.#isReported = false;
    this.reportAtMs = 0;
    this.#registered = undefined;
    this.locks.loseAll(cause);
  }

  /** A standby has the leases that its primary had stored. Any other cluster rejects them at the next report. */
  onClusterReset(): void {
    if (!this.#host.hasLeases) {
      this.end(new Error('the cluster was restored or replaced'));
      return;
    }
    this.#generation++;
    this.#isReported = false;
    this.reportAtMs = 0;
    for (const held of this.locks.partitions()) {
      held.isUnbound = true;
      for (const delivery of held.deliveries.values()) delivery.leaderEpoch = -1;
    }
  }

  /** Closes the session, which releases its records without counting an attempt. */
  async close(cause: Error): Promise<void> {
    this.#isClosed = true;
    this.end(cause);
    const { groupId, memberId } = this.#host;
    const request = { groupId, memberId, shareSessionEpoch: SHARE_SESSION_EPOCH.close, topics: [] };
    // If the request fails, the locks end with the connection or expire.
    await this.#send(ShareAcknowledge, request).catch(() => {});
  }

  #request(
    plan: FetchPlan,
    partitions: readonly SharePartition[],
    carried: Carried | undefined,
    waitMsMax: number,
  ): ShareFetchRequest {
    const wanted = new Map<string, SharePartition[]>();
    for (const each of partitions) addTo(wanted, each.topicId, each);
    const forgotten = new Map<string, number[]>();
    for (const { topicId, partition } of this.#registered ?? [])
      if (!wanted.get(topicId)?.some((each) => each.partition === partition))
        addTo(forgotten, topicId, partition);
    const waitMs = this.#waitMs === IDLE_WAIT_MS_MAX ? this.#host.align(waitMsMax) : waitMsMax;
    return {
      groupId: this.#host.groupId,
      memberId: this.#host.memberId,
      shareSessionEpoch: this.#registered === undefined ? SHARE_SESSION_EPOCH.open : CONTINUE_EPOCH,
      maxWaitMs: plan.waits ? waitMs : 0,
      minBytes: 1,
      maxBytes: FETCH_BYTES_MAX,
      maxRecords: plan.recordsMax,
      batchSize: plan.recordsMax,
      shareAcquireMode: SHARE_ACQUIRE_MODE.recordLimit,
      excludesSuspects: !plan.includesSuspects,
      acknowledgementNumber: carried?.number ?? 0,
      topics: [...wanted].map(([topicId, ofTopic]) => ({
        topicId,
        priority: ofTopic[0]?.priority ?? 0,
        partitions: ofTopic.map((each) => ({
          partitionIndex: each.partition,
          acknowledgementBatches: carried
            ? batchesOf(
                carried.deliveries.filter(({ source }) => isSamePartition(source, each)),
                false,
                true,
              )
            : [],
        })),
      })),
      forgottenTopicsData: topicsOf(forgotten),
    };
  }

  #receive(response: ShareFetchResponse, requested: readonly SharePartition[], result: FetchResult): void {
    const lockMs = response.acquisitionLockTimeoutMs;
    this.#waitMs = Math.min(WAIT_MS_MAX, Math.ceil(lockMs / 4)) || WAIT_MS_MAX;
    this.hasSuspects = response.hasSuspects === true;
    this.deliveryCountLimit = response.deliveryCountLimit ?? 0;
    this.pausedUntilMs = this.#nowMs() + response.throttleTimeMs;
    // The limit may be raised before its interval ends.
    result.rateLimitedMs = Math.min(response.rateLimitedMs ?? 0, WAIT_MS_MAX);
    const times = { nowMs: this.#nowMs(), expiresAtMs: this.fetchedAtMs + (response.waitedMs ?? 0) + lockMs };
    let error: Error | undefined;
    for (const { topicId, partitions } of response.responses) {
      for (const fetched of partitions) {
        const assigned = requested.find(
          (each) => each.topicId === topicId && each.partition === fetched.partitionIndex,
        );
        if (assigned === undefined) continue;
        if (fetched.errorCode !== ERROR_CODE.NONE) error = this.#partitionError(assigned, fetched);
        if (fetched.acquiredRecords.length === 0) continue;
        // The leases of this partition have moved to a newer leader.
        if (this.#host.hasLeases && !this.partitions.some((each) => isSamePartition(each, assigned)))
          continue;
        const source = this.locks.partition(assigned);
        this.locks.watch(lockMs);
        result.deliveries = result.deliveries.concat(acquire(source, fetched, times, this.#host.onError));
        const suspect = fetched.acquiredRecords.find(({ isSuspect }) => isSuspect);
        if (suspect === undefined) continue;
        result.suspect = source.deliveries.get(suspect.firstOffset);
        result.isIsolated = suspect.isIsolated === true;
      }
    }
    // A failing partition must not slow down the others while they have records.
    if (response.wantsReport) this.pausedUntilMs = Math.max(this.pausedUntilMs, this.reportAtMs);
    else if (error !== undefined && result.deliveries.length === 0) this.#backOff(error);
    else this.#failures = 0;
  }

  #partitionError({ topic, topicId, partition }: SharePartition, fetched: FetchedPartition): Error {
    const { leaderId, leaderEpoch } = fetched.currentLeader;
    this.#host.cluster.leaderHint(topicId, partition, leaderId, leaderEpoch);
    const { message } = errorFor(fetched.errorCode, fetched.errorMessage);
    return errorFor(fetched.errorCode, `${topic}-${partition}: ${message}`);
  }

  #backOff(error: Error): void {
    const { cluster } = this.#host;
    this.pausedUntilMs =
      this.#nowMs() + retryDelayMs(cluster.limits, ++this.#failures, cluster.runtime.random);
    if (cluster.closed || this.#isClosed) return;
    cluster.noteRetry('fetch', error, this.#failures);
    if (isWorthReporting(error, this.#failures)) this.#host.onError(error);
  }

  #reportLater(error: Error): void {
    if (this.reportAtMs < Number.POSITIVE_INFINITY) return;
    const { cluster } = this.#host;
    const factor = this.#host.backoffFactor();
    this.reportAtMs =
      this.#nowMs() + factor * retryDelayMs(cluster.limits, ++this.#reportFailures, cluster.runtime.random);
    this.#host.wake();
    if (cluster.closed || this.#isClosed) return;
    cluster.noteRetry('fetch', error, this.#reportFailures);
    if (isWorthReporting(error, this.#reportFailures, factor)) this.#host.onError(error);
  }

  async #send<Request, Response extends ShareFetchResponse | ShareAcknowledgeResponse>(
    api: Api<Request, Response>,
    request: Request,
    waitMs = 0,
  ): Promise<Response> {
    const { cluster, channel } = this.#host;
    const generation = this.#generation;
    this.sentAtMs = this.#nowMs();
    try {
      const slowMs = cluster.limits.slowRequestMs + waitMs;
      const timeoutMs = cluster.limits.requestTimeoutMs + waitMs;
      const response = await cluster.send(this.#nodeId, api, request, { channel, slowMs, timeoutMs });
      if (response.errorCode !== ERROR_CODE.NONE) throw errorFor(response.errorCode, response.errorMessage);
      this.exceededLimit = undefined;
      if (response.isMetadataStale) this.#host.onMetadataStale();
      if (response.wantsReport && generation === this.#generation)
        this.#reportLater(
          new KafkaError('FENCED_LEADER_EPOCH', 'the leader does not know the locks of this member'),
        );
      return response;
    } catch (error) {
      this.exceededLimit = workerLimitIn(asError(error).message) ?? this.exceededLimit;
      if (generation === this.#generation) this.#onFailure(asError(error));
      throw error;
    } finally {
      this.hasOutcome = true;
    }
  }

  #onFailure(error: Error): void {
    if (this.#host.hasLeases) {
      // The request may have acquired or released records, so only a report brings both sides into agreement.
      this.#generation++;
      this.#isReported = false;
      this.#reportLater(error);
    } else if (
      isTokenUnavailable(error) ||
      (error instanceof KafkaError && SESSION_ERRORS.includes(error.code))
    )
      this.end(error);
  }

  #nowMs(): number {
    return this.#host.cluster.runtime.realTime.clock.monotonicMs();
  }
}

/** With the default backoff, this many consecutive failures take about 10 s, which is longer than a failover. */
const QUIET_FAILURES = { whileBackoffGrows: 4, atFullBackoff: 10 };

/** Returns true if the application should learn of a request's error, because retrying does not seem to help. */
export const isWorthReporting = (error: Error, failures: number, backoffFactor = 1): boolean =>
  !isRetriable(error) ||
  failures > QUIET_FAILURES.whileBackoffGrows + QUIET_FAILURES.atFullBackoff / backoffFactor ||
  workerLimitIn(error.message) !== undefined;
