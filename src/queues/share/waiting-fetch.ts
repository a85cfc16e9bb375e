/** Acquires records for one ShareFetch, and waits up to `maxWaitMs` for them. */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { isolateQuietly } from '../../core/platform/isolation.ts';
import type { Timers } from '../../core/platform/ports.ts';
import { jobTimeMs } from '../../core/platform/time/job-time.ts';
import { Pause } from '../../core/platform/time/pause.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { RecordBatchError } from '../../core/protocol/records/record-batch.ts';
import type { ReserveResponse } from '../../core/storage/replication/fetch-purgatory.ts';
import { DEFAULT_REPLICATION_LIMITS } from '../../core/storage/replication/types.ts';
import {
  SHARE_ACQUIRE_MODE,
  type ShareFetchRequest,
  type ShareFetchResponse,
} from '../protocol/messages/share-fetch.ts';
import { hasPrecedingRetry } from './last-attempts.ts';
import type { LedPartitions } from './led-partitions.ts';
import { SHARE_METRICS } from './metrics.ts';
import type { ShareHost } from './partition/context.ts';
import type { Offer, Room } from './partition/dispatcher.ts';
import type { ShareSession } from './sessions.ts';
import type { SharePartition } from './share-partition.ts';
import type { Permits } from './state-writer.ts';
import { isIsolated } from './window.ts';

const { servedFetchBytesMax, servedFetchWaitMsMax } = DEFAULT_REPLICATION_LIMITS;
/** The retry interval while a fetch waits for something that does not wake it, such as a new log. */
const POLL_MS = 50;
/** A fetch may exceed `maxWaitMs` by this much for records that exist but wait for the disk or for permits. */
const BUSY_WAIT_MS_MAX = 500;
/** A member that excludes suspects learns of one after this delay, which keeps it from polling in a tight loop. */
const SUSPECT_NOTICE_MS = 50;

/** At the concurrency limit, a member with several leaders tries them again by priority after this long. */
const SLOT_RETRY_MS = 50;

/** A partition of the fetch, and its entry in the response. */
export interface FetchTarget {
  readonly topicId: string;
  readonly priority: number;
  readonly response: ShareFetchResponse['responses'][number]['partitions'][number];
}

/** A fetch whose session has been updated and whose partitions are authorized. */
export interface SessionFetch {
  readonly session: ShareSession;
  /** The session's `fetchNumber` when the request arrived. */
  readonly fetchNumber: number;
  readonly request: ShareFetchRequest;
  readonly reserve: ReserveResponse;
  /** The monotonic time before any wait for a quota, for metadata or for a partition. */
  readonly arrivedAtMs: number;
  /** True if the caller has lost a permission meanwhile. The fetch then ends without acquiring records. */
  isRevoked(): boolean;
}

/** The result of one pass over the partitions. */
interface Pass {
  readonly offers: (readonly [FetchTarget, SharePartition, Offer])[];
  count: number;
  bytes: number;
  /** True if waiting cannot improve the response. */
  isFinal: boolean;
  /** True if records are expected in a moment. */
  isBusy: boolean;
  /** The number of records for which slots of the concurrency limit were requested. */
  awaitingSlots: number;
  isAtConcurrencyLimit: boolean;
  retryInMs: number;
}

export class WaitingFetch {
  /** True if a suspect was left for another fetch. */
  hasSuspects = false;
  /** If the rate or concurrency limit held records back, the time until it may allow more. */
  rateLimitedMs = 0;
  /** The time before the records were locked. */
  waitedMs = 0;
  readonly #host: ShareHost;
  readonly #partitions: LedPartitions;
  readonly #fetch: SessionFetch;
  readonly #targets: readonly FetchTarget[];
  readonly #pause: Pause;
  /** The metadata when the fetch arrived, if its member may join the responses of several leaders in one poll. */
  readonly #firstImage: MetadataImage | undefined;
  readonly #watched = new Set<SharePartition>();
  readonly #wake = () => this.#pause.end();

  constructor(
    host: ShareHost,
    timers: Timers,
    partitions: LedPartitions,
    fetch: SessionFetch,
    targets: readonly FetchTarget[],
  ) {
    this.#host = host;
    this.#partitions = partitions;
    this.#fetch = fetch;
    this.#pause = new Pause({ clock: host.clock, timers });
    const mayJoin =
      fetch.session.caller.isKafka && fetch.request.shareAcquireMode !== SHARE_ACQUIRE_MODE.recordLimit;
    this.#firstImage = mayJoin ? host.image() : undefined;
    // Partitions of the same priority take turns at being first, so that none of them starves.
    const first = fetch.fetchNumber % targets.length;
    this.#targets = [...targets.slice(first), ...targets.slice(0, first)].sort(
      (a, b) => a.priority - b.priority,
    );
  }

  /** Fills in the responses of the targets. Nothing is acquired while `hasLease` returns false. */
  async run(hasLease: () => boolean): Promise<void> {
    const { clock } = this.#host;
    const { session, fetchNumber, request, reserve, arrivedAtMs } = this.#fetch;
    const startMs = clock.monotonicMs();
    let deadlineMs = startMs + Math.min(request.maxWaitMs, servedFetchWaitMsMax);
    try {
      while (session.fetchNumber === fetchNumber && !this.#fetch.isRevoked()) {
        session.wakeFetch = this.#wake;
        const nowMs = clock.monotonicMs();
        const permits = this.#partitions.permitsOf(session.groupId);
        const permitted = permits?.available(nowMs);
        // Without permits, the pass only determines how many to request.
        const pass = this.#pass(hasLease() ? permitted || Number.POSITIVE_INFINITY : 0, permitted === 0);
        const isAtRateLimit = permitted !== undefined && pass.count >= Math.max(1, permitted);
        if (permits && permitted === 0 && pass.count > 0) this.#requestPermits(permits, pass, nowMs);
        if (this.hasSuspects && request.excludesSuspects)
          deadlineMs = Math.min(deadlineMs, startMs + SUSPECT_NOTICE_MS);
        if (session.leaseId && (session.isMetadataStale || session.confirmations.hasNews))
          deadlineMs = Math.min(deadlineMs, nowMs);
        const endMs = deadlineMs + (pass.isBusy && pass.count === 0 ? BUSY_WAIT_MS_MAX : 0);
        if (pass.isFinal || nowMs >= endMs || this.#isEnough(pass, permitted)) {
          permits?.use(pass.count);
          if (permits && isAtRateLimit)
            this.rateLimitedMs = Math.max(0, Math.ceil(permits.exhaustedUntilMs - nowMs));
          if (pass.isAtConcurrencyLimit) this.rateLimitedMs ||= SLOT_RETRY_MS;
          // A member times its locks from its request. From an empty response, it learns how long the queue was idle.
          this.waitedMs = Math.floor(nowMs - (pass.count > 0 ? arrivedAtMs : startMs));
          this.#acquire(pass);
          return;
        }
        reserve(0);
        this.#pause.extend(Math.ceil(Math.min(endMs - nowMs, pass.retryInMs)));
        await this.#pause.over;
      }
    } finally {
      for (const partition of this.#watched) partition.waiters.delete(this.#wake);
      if (session.wakeFetch === this.#wake) session.wakeFetch = undefined;
    }
  }

  #pass(permitted: number, isCounting: boolean): Pass {
    const { session, request, reserve } = this.#fetch;
    const bytesMax = reserve(Math.max(0, Math.min(request.maxBytes, servedFetchBytesMax)));
    const recordsWanted = bytesMax > 0 ? Math.min(request.maxRecords, permitted) : 0;
    const pass: Pass = {
      offers: [],
      count: 0,
      bytes: 0,
      // The client is over its quota or has too many unread responses.
      isFinal: bytesMax <= 0 && request.maxBytes > 0,
      isBusy: false,
      awaitingSlots: 0,
      isAtConcurrencyLimit: false,
      retryInMs: permitted > 0 ? Number.POSITIVE_INFINITY : POLL_MS,
    };
    let priorityMax = Number.POSITIVE_INFINITY;
    this.hasSuspects = false;
    for (const target of this.#targets) {
      const partition = this.#find(target, pass);
      const taken = pass.count + pass.awaitingSlots;
      if (!partition || taken >= recordsWanted || target.priority > priorityMax) continue;
      if (isIsolated(session)) continue;
      // Jobs take time, and librdkafka cannot ask for a strict limit, so a whole batch would outlast its locks.
      const isStrict = partition.isQueue || request.shareAcquireMode === SHARE_ACQUIRE_MODE.recordLimit;
      const isLimited = partition.window.config.concurrencyLimit > 0;
      const slots = isLimited
        ? partition.limiter.spareSlots || partition.limiter.freeSlots
        : Number.POSITIVE_INFINITY;
      const offer = this.#offer(target, partition, pass, {
        recordsWanted: recordsWanted - taken,
        // Without slots, one record shows whether the limit holds anything back.
        recordsMax: Math.min((isStrict ? recordsWanted : permitted) - taken, Math.max(1, slots)),
        bytesMax: bytesMax - pass.bytes,
        isEmpty: pass.count === 0,
        offered: pass.offers.map(([, , { selection }]) => selection),
        acceptsSuspect: pass.count === 0 && !request.excludesSuspects && session.suspicion === 0,
        // Only queue workers have leases, and they decide on each job separately.
        mayFailTogether: session.leaseId === undefined,
        isPreceded: (nodeId) => this.#isPreceded(nodeId),
      });
      if (!partition.isReady || offer?.batches.stoppedBy) {
        // Records of a lower priority must not overtake those that are still being read.
        priorityMax = target.priority;
        pass.isBusy = true;
      }
      if (!offer) continue;
      const { selection, batches } = offer;
      this.hasSuspects ||= selection.hasSkippedSuspect;
      if (selection.count === 0) continue;
      if (isLimited && (slots === 0 || (partition.limiter.spareSlots === 0 && !isCounting))) {
        priorityMax = target.priority;
        this.#requestSlots(partition, pass, Math.min(slots, selection.count));
        continue;
      }
      pass.isAtConcurrencyLimit ||= selection.count >= slots && partition.limiter.freeSlots === 0;
      pass.offers.push([target, partition, offer]);
      pass.count += selection.count;
      pass.bytes += batches.bytes;
      if (selection.isSuspect || selection.isShrunk) break;
    }
    return pass;
  }

  /**
   * A fetch that arrived before the turn began gets no last attempt. Its consumer may be closing because of the
   * preceding record, and would drop the response.
   */
  #isPreceded(nodeId: number): boolean {
    if (!this.#firstImage) return false;
    const images = [...new Set([this.#firstImage, this.#host.image()])];
    return images.some((image) =>
      hasPrecedingRetry(image, this.#fetch.session, nodeId, jobTimeMs(this.#host.clock)),
    );
  }

  #find({ topicId, response }: FetchTarget, pass: Pass): SharePartition | undefined {
    const replica = this.#partitions.replica(topicId, response.partitionIndex);
    if (typeof replica === 'string') {
      response.errorCode = ERROR_CODE[replica];
      pass.isFinal = true;
      return undefined;
    }
    const { groupId } = this.#fetch.session;
    const partition = this.#partitions.open(groupId, replica);
    if (!partition) {
      void this.#partitions.start(groupId, replica);
      pass.retryInMs = POLL_MS;
      return undefined;
    }
    if (partition.awaits(this.#fetch.session)) pass.isFinal = true;
    this.#watched.add(partition);
    partition.waiters.add(this.#wake);
    return partition;
  }

  #offer({ response }: FetchTarget, partition: SharePartition, pass: Pass, room: Room): Offer | undefined {
    try {
      return isolateQuietly(partition.isolation, () => partition.dispatcher.offer(room));
    } catch (error) {
      if (!(error instanceof KafkaError || error instanceof RecordBatchError)) throw error;
      response.errorCode = error instanceof KafkaError ? error.errorCode : ERROR_CODE.CORRUPT_MESSAGE;
      response.errorMessage = error.message;
      pass.isFinal = true;
      return undefined;
    }
  }

  #isEnough({ count, bytes, offers }: Pass, permitted = Number.POSITIVE_INFINITY): boolean {
    const { minBytes, maxRecords } = this.#fetch.request;
    if (count === 0) return false;
    if (bytes >= minBytes || count >= Math.min(maxRecords, permitted)) return true;
    return offers.some(
      ([, , { selection, batches }]) => selection.isSuspect || selection.isShrunk || batches.stoppedBy,
    );
  }

  #requestSlots(partition: SharePartition, pass: Pass, count: number): void {
    if (count === 0) {
      pass.isAtConcurrencyLimit = true;
      this.#host.meter.counter(SHARE_METRICS.limited, 'concurrency').add();
      return;
    }
    partition.limiter.requestSlots(count);
    pass.awaitingSlots += count;
    pass.isBusy = true;
  }

  #requestPermits(permits: Permits, pass: Pass, nowMs: number): void {
    pass.isBusy = nowMs >= permits.exhaustedUntilMs;
    if (pass.isBusy) this.#host.writer.request(permits, pass.count);
    else {
      pass.retryInMs = Math.min(pass.retryInMs, permits.exhaustedUntilMs - nowMs);
      this.#host.meter.counter(SHARE_METRICS.limited, 'rate').add();
    }
    pass.offers.length = 0;
    pass.count = 0;
    pass.bytes = 0;
  }

  #acquire({ offers, bytes }: Pass): void {
    this.#fetch.reserve(bytes);
    for (const [{ response }, partition, offer] of offers) {
      const records = offer.batches.records();
      const acquired = isolateQuietly(partition.isolation, () =>
        partition.dispatcher.acquire(offer, this.#fetch.session),
      );
      if (!acquired) continue;
      response.records = records;
      response.acquiredRecords = acquired;
      if (partition.fair) response.isFair = true;
    }
  }
}
