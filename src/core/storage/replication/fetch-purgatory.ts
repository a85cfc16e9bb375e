/**
 * Serves fetches from consumers and followers. A fetch with less than `minBytes` available is parked for up
 * to `maxWaitMs`. It is retried when the high watermark (for consumers) or log end offset (for followers) of
 * one of its partitions advances, at most once per event loop iteration.
 */

import type { Clock, Sample, Timer, Timers } from '../../platform/ports.ts';
import type { Slabs } from '../../platform/slabs.ts';
import { SharedTimers } from '../../platform/time/shared-timers.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import type { FetchRequest, FetchResponse } from '../../protocol/messages/fetch.ts';
import { lastOffsetOf, readBatchHeader } from '../../protocol/records/record-batch.ts';
import { FollowerSession, knownHighWatermark, NEW_SESSION, sessionIdAfter } from './follower-session.ts';
import { REPLICATION_METRICS } from './metrics.ts';
import type { Partition } from './partition.ts';
import type { FetchedPartition } from './partition-follower-core.ts';
import type { Fetcher, PartitionLeader } from './partition-leader.ts';
import { consumerWith, type FetchEntry, type Reader } from './partition-reader.ts';
import { fetchRejection } from './rejections.ts';
import { isRemote, RemoteFetches } from './remote-fetches.ts';
import type { ReplicationEvents } from './replication-events.ts';
import type { ReplicationLimits } from './types.ts';
import type { ParkedFetch } from './waiters.ts';

export interface FetchPurgatoryOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly limits: ReplicationLimits;
  readonly events: ReplicationEvents;
  readonly slabs: Slabs | undefined;
  readonly find: (topicId: string, partition: number) => Partition | undefined;
}

/**
 * Reserves memory for a response and returns the number of bytes granted. It is called first with the maximum
 * size and later with the actual size. This applies backpressure to clients that do not read their responses.
 */
export type ReserveResponse = (bytesMax: number) => number;

/**
 * One partition of a fetch. `result` is set if the result is already known, such as an error or a diverging
 * epoch.
 */
interface RequestedPartition {
  readonly topicId: string;
  readonly entry: FetchEntry;
  readonly partition: Partition | undefined;
  readonly result?: ReturnType<PartitionLeader['admitFetch']>;
}

/** The result of one pass over the partitions of a fetch. */
interface Pass {
  readonly wanted: readonly RequestedPartition[];
  readonly responses: FetchedPartition[];
  /** The offset up to which each partition was readable when the pass began. Empty unless `minBytes` is above 1. */
  readonly endOffsets: readonly number[];
  /** The response size granted by `ReserveResponse`. */
  readonly bytesMax: number;
  bytes: number;
  isFinal: boolean;
  /**
   * True if reading the partitions had to wait for the disk. Records may have arrived unnoticed in that time,
   * so the fetch is retried right after it is parked.
   */
  waited: boolean;
}

class Fetch implements ParkedFetch {
  readonly fetcher: Fetcher;
  readonly reader: Reader;
  minBytes: number;
  readonly bytesMax: number;
  /**
   * The requested partitions that no fetch session tracks. For a consumer these are all of its partitions.
   * For a follower they are the ones whose result is already known, such as an error.
   */
  readonly named: RequestedPartition[] = [];
  /** The fetch session of a follower. Undefined for consumers. */
  readonly session: FollowerSession | undefined;
  /** False if the follower runs a release without follower fetch sessions. */
  readonly knowsSessions: boolean;
  readonly reserve: ReserveResponse;
  readonly respond: (response: FetchResponse) => void;
  readonly #onWoken: (fetch: Fetch) => void;
  timer: Timer | undefined;
  /**
   * The stage of the fetch. Only a `parked` fetch, which is waiting in the purgatory for records, can be
   * woken.
   */
  state: 'new' | 'reading' | 'parked' | 'done' = 'new';
  /** True if the fetch was woken and has not been retried yet. */
  isWoken = false;
  /** The number of passes that are waiting for the disk. Only an expiry starts a second one. */
  readingPasses = 0;
  /** The time at which the fetch started waiting in the purgatory, on the clock used for metrics. */
  parkedAt = 0;
  /** For the long fetch of an idle follower, the next time at which to check that it may keep waiting. */
  idleCheckAtMs = Number.POSITIVE_INFINITY;
  /** True once the wait has expired. The fetch then returns whatever records are available. */
  isExpired: boolean;

  constructor(
    request: FetchRequest,
    bytesMax: number,
    session: FollowerSession | undefined,
    reserve: ReserveResponse,
    respond: (response: FetchResponse) => void,
    onWoken: (fetch: Fetch) => void,
  ) {
    const { replicaId, replicaEpoch } = request.replicaState;
    this.fetcher = { replicaId, replicaEpoch, rackId: request.rackId };
    this.reader = session ? 'follower' : consumerWith(request.isolationLevel);
    this.minBytes = request.minBytes;
    this.bytesMax = Math.min(request.maxBytes, bytesMax);
    this.session = session;
    this.knowsSessions = (request.sessionId ?? 0) <= NEW_SESSION;
    this.reserve = reserve;
    this.respond = respond;
    this.#onWoken = onWoken;
    this.isExpired = request.maxWaitMs <= 0;
  }

  wake(): void {
    if (this.isWoken || this.state !== 'parked') return;
    this.isWoken = true;
    this.#onWoken(this);
  }
}

export class FetchPurgatory {
  readonly #options: FetchPurgatoryOptions;
  readonly #parked = new Set<Fetch>();
  /** Fetch sessions by follower id. */
  readonly #sessions = new Map<number, FollowerSession>();
  readonly #remote: RemoteFetches;
  readonly #waits: SharedTimers;
  #lastSessionId = NEW_SESSION;
  #woken: Fetch[] = [];
  #isClosed = false;

  constructor(options: FetchPurgatoryOptions) {
    this.#options = options;
    this.#remote = new RemoteFetches(options);
    this.#waits = new SharedTimers(options.clock, options.timers);
  }

  fetch(request: FetchRequest, reserve: ReserveResponse = (bytesMax) => bytesMax): Promise<FetchResponse> {
    return new Promise((respond) => {
      const { limits } = this.#options;
      const isFollower = request.replicaState.replicaId >= 0;
      const session = isFollower ? this.#sessionOf(request) : undefined;
      if (isFollower && !session) {
        respond({ throttleTimeMs: 0, errorCode: ERROR_CODE.FETCH_SESSION_ID_NOT_FOUND, responses: [] });
        return;
      }
      const fetch = new Fetch(request, limits.servedFetchBytesMax, session, reserve, respond, this.#onWoken);
      if (session) session.fetch = fetch;
      this.#admit(fetch, request);
      let waitMs = Math.min(request.maxWaitMs, limits.servedFetchWaitMsMax);
      if (!session && fetch.named.some(({ partition, entry }) => partition && isRemote(partition, entry))) {
        // Tiered records exist already, so even a fetch that does not wait for new records waits for them.
        if (waitMs < limits.remoteFetchWaitMs || fetch.minBytes < 1) fetch.minBytes = 1;
        waitMs = Math.max(waitMs, limits.remoteFetchWaitMs);
        fetch.isExpired = false;
      }
      if (this.#isClosed || this.#parked.size >= limits.parkedFetchesMax) fetch.isExpired = true;
      if (session && waitMs > limits.fetchWaitMsMax)
        fetch.idleCheckAtMs = this.#options.clock.monotonicMs() + limits.fetchWaitMsMax;
      const mayWait = session && !fetch.isExpired && fetch.named.length === 0;
      // A follower has usually caught up, and a pass over its partitions would build responses in vain.
      if (mayWait && (session.linger.begin() || (fetch.minBytes > 0 && !session.hasUpdates)))
        this.#park(fetch, false, waitMs);
      else this.#read(fetch, waitMs);
    });
  }

  /**
   * Checks the long fetches of idle followers whenever an ordinary fetch would have expired. A follower thus
   * learns of a new high watermark or log start, and can rejoin the ISR, as soon as if it were polling.
   */
  tick(nowMs: number): void {
    this.#remote.tick(nowMs);
    for (const [brokerId, session] of this.#sessions) {
      const { fetch } = session;
      if (!(fetch instanceof Fetch) || fetch.isExpired || nowMs < fetch.idleCheckAtMs) continue;
      fetch.idleCheckAtMs = nowMs + this.#options.limits.fetchWaitMsMax;
      if (!session.confirmIdle(brokerId, nowMs)) this.#expire(fetch);
    }
  }

  sample(sample: Sample): void {
    this.#remote.sample(sample);
    let followers = 0;
    for (const { session } of this.#parked) if (session) followers++;
    sample(REPLICATION_METRICS.purgatory, this.#parked.size - followers, 'fetch');
    sample(REPLICATION_METRICS.purgatory, followers, 'replica_fetch');
  }

  /** Completes every parked fetch with the available records. Later fetches do not wait. */
  close(): void {
    this.#isClosed = true;
    this.#waits.close();
    for (const fetch of [...this.#parked]) this.#expire(fetch);
  }

  /** Validates each partition of a new request and records a follower's fetch offsets. */
  #admit({ fetcher, named, session }: Fetch, { topics }: FetchRequest): void {
    for (const { topicId, partitions } of topics) {
      for (const entry of partitions) {
        const partition = this.#options.find(topicId, entry.partition);
        const served = partition?.servedTo(entry.currentLeaderEpoch, fetcher);
        const result =
          typeof served === 'object'
            ? served.admitFetch(entry, fetcher)
            : fetchRejection(partition, entry, served);
        if (partition && result) session?.forget(partition);
        if (partition && !result && session) session.watch(partition, entry);
        else named.push({ topicId, entry, partition, result });
      }
    }
  }

  /**
   * Returns the session that a follower's fetch starts or continues, or undefined if its session id is
   * unknown.
   */
  #sessionOf({ replicaState, sessionId = 0 }: FetchRequest): FollowerSession | undefined {
    const known = this.#sessions.get(replicaState.replicaId);
    const continuesSession = sessionId < NEW_SESSION;
    if (continuesSession && known?.id !== sessionId) return undefined;
    if (known) this.#supersede(known);
    if (continuesSession) return known;
    known?.close();
    this.#lastSessionId = sessionIdAfter(this.#lastSessionId);
    const session = new FollowerSession(this.#lastSessionId, this.#options.clock, this.#options.timers);
    this.#sessions.set(replicaState.replicaId, session);
    return session;
  }

  /**
   * Ends a follower's previous fetch when a new one arrives. The follower will ignore the old response, so
   * that response must not change the fetch session.
   */
  #supersede(session: FollowerSession): void {
    const older = session.fetch;
    session.fetch = undefined;
    session.linger.cancel();
    if (!(older instanceof Fetch)) return;
    if (older.state === 'parked') this.#respond(older, [], []);
    else older.isExpired = true;
  }

  readonly #onWoken = (fetch: Fetch): void => {
    if (this.#woken.push(fetch) === 1) this.#options.timers.soon(() => this.#readWoken());
  };

  #readWoken(): void {
    const woken = this.#woken;
    this.#woken = [];
    for (const fetch of woken) {
      // Both `wake` and `#park` queue a fetch, so its wake-up may have been handled already.
      if (!fetch.isWoken) continue;
      // Another pass would read the same batches from the disk again. The running one retries the fetch when it ends.
      if (fetch.readingPasses > 0) continue;
      fetch.isWoken = false;
      if (fetch.state === 'parked') this.#read(fetch);
    }
  }

  #expire(fetch: Fetch): void {
    fetch.isExpired = true;
    if (fetch.state === 'parked') this.#read(fetch);
  }

  #read(fetch: Fetch, waitMs = 0): void {
    const bytesMax = fetch.reserve(fetch.bytesMax);
    // If no memory could be reserved for the response, the client has too many unread responses, so respond
    // without waiting for records.
    const isFinal = bytesMax <= 0 && fetch.bytesMax > 0;
    const wanted = fetch.session ? [...fetch.named, ...fetch.session.due] : fetch.named;
    const end = fetch.reader === 'read_committed' ? 'lastStableOffset' : 'highWatermark';
    const endOffsets = fetch.minBytes > 1 ? wanted.map(({ partition }) => partition?.log?.[end] ?? 0) : [];
    const pass = { wanted, responses: [], endOffsets, bytesMax, bytes: 0, isFinal, waited: false };
    this.#continue(fetch, pass, waitMs);
  }

  /**
   * Reads the partitions of a fetch that `pass` has not read yet, synchronously unless records come from the
   * disk.
   */
  #continue(fetch: Fetch, pass: Pass, waitMs: number): void {
    const wasParked = fetch.state === 'parked';
    for (
      let wanted = pass.wanted[pass.responses.length];
      wanted;
      wanted = pass.wanted[pass.responses.length]
    ) {
      const result = this.#readOne(fetch, wanted, pass);
      if (result instanceof Promise) {
        pass.waited = true;
        if (!wasParked) fetch.state = 'reading';
        fetch.readingPasses++;
        void result.then((late) => {
          fetch.readingPasses--;
          addResponse(pass, wanted, late);
          if (fetch.state === 'done') this.#discard(pass);
          else this.#continue(fetch, pass, waitMs);
        });
        return;
      }
      addResponse(pass, wanted, result);
    }
    const isDone = fetch.isExpired || pass.isFinal || pass.bytes >= fetch.minBytes || isFull(fetch, pass);
    fetch.reserve(isDone ? pass.bytes : 0);
    if (isDone) this.#respond(fetch, pass.wanted, pass.responses);
    else {
      // The next pass reads these batches again.
      this.#discard(pass);
      this.#park(fetch, pass.waited, waitMs);
    }
  }

  #discard({ responses }: Pass): void {
    for (const { records } of responses) this.#options.slabs?.releaseAll(records);
  }

  #readOne(
    { reader, fetcher, bytesMax: bytesWanted }: Fetch,
    { entry, partition, result }: RequestedPartition,
    pass: Pass,
  ): FetchedPartition | Promise<FetchedPartition> {
    if (result) pass.isFinal = true;
    if (typeof result === 'object') return result;
    // Check again that this broker serves the partition, because leadership may have changed since the fetch
    // arrived.
    const served = partition?.servedTo(entry.currentLeaderEpoch, fetcher);
    if (typeof served !== 'object') {
      pass.isFinal = true;
      return fetchRejection(partition, entry, served);
    }
    // Here `result` builds a response with a producer snapshot, for a follower that must restart its log. A
    // follower with a new disk may need one for every partition, so once the response is full, return a
    // retriable error for the rest.
    if (result && pass.bytes >= pass.bytesMax) return served.reader.reject('THROTTLING_QUOTA_EXCEEDED');
    // The first batch is sent even beyond the limits, or a fetcher with low limits would never make progress.
    const isBackpressured = pass.bytesMax <= 0 && bytesWanted > 0;
    const bytesMin = pass.bytes === 0 && !isBackpressured ? 1 : 0;
    const bytesLeft = Math.min(entry.partitionMaxBytes, pass.bytesMax - pass.bytes);
    const bytesMax = Math.max(bytesMin, bytesLeft);
    if (reader !== 'follower' && partition && isRemote(partition, entry)) {
      const taken = this.#remote.take({ partition, source: served.reader, entry, reader }, bytesMax);
      if (taken) pass.isFinal = true;
      return taken ?? served.reader.read(entry, reader, 0);
    }
    const read = result?.() ?? served.reader.read(entry, reader, bytesMax);
    if (!(read instanceof Promise)) return read;
    return read.then((late) => {
      const now = partition?.servedTo(entry.currentLeaderEpoch, fetcher);
      // Discard the records if the replica's role changed during the read, because the log may have been
      // truncated.
      return now === served
        ? late
        : fetchRejection(partition, entry, typeof now === 'object' ? undefined : now);
    });
  }

  #park(fetch: Fetch, waited: boolean, waitMs: number): void {
    // A fetch that is already parked stayed registered with its partitions while it was being retried, so it has
    // noted any new records.
    if (fetch.state === 'parked') {
      if (fetch.isWoken && waited) this.#onWoken(fetch);
      return;
    }
    fetch.state = 'parked';
    fetch.timer = this.#waits.set(waitMs, () => this.#expire(fetch));
    fetch.parkedAt = this.#options.events.meter.now();
    this.#parked.add(fetch);
    for (const { partition } of fetch.named) partition?.waiters.consumerFetches.add(fetch);
    if (waited) fetch.wake();
  }

  #respond(
    fetch: Fetch,
    wanted: readonly RequestedPartition[],
    responses: readonly FetchedPartition[],
  ): void {
    const { session } = fetch;
    if (fetch.state === 'parked') {
      this.#parked.delete(fetch);
      for (const { partition } of fetch.named) partition?.waiters.consumerFetches.delete(fetch);
      if (fetch.timer) this.#waits.clear(fetch.timer);
      const { meter, fetchWait, replicaFetchWait } = this.#options.events;
      (session ? replicaFetchWait : fetchWait).observe(meter.now() - fetch.parkedAt);
    }
    fetch.state = 'done';
    const sessionId = session?.fetch === fetch ? this.#settle(fetch, session, wanted, responses) : 0;
    fetch.respond({ throttleTimeMs: 0, errorCode: 0, sessionId, responses: groupByTopic(wanted, responses) });
  }

  /**
   * Updates a session with the response. Returns the session id for the next fetch, or 0 if the session is
   * closed.
   */
  #settle(
    { fetcher, knowsSessions }: Fetch,
    session: FollowerSession,
    wanted: readonly RequestedPartition[],
    responses: readonly FetchedPartition[],
  ): number {
    session.fetch = undefined;
    session.onResponseSent(wanted, responses);
    if (knowsSessions && !session.isEmpty) return session.id;
    session.close();
    this.#sessions.delete(fetcher.replicaId);
    return 0;
  }
}

function addResponse(pass: Pass, { entry }: RequestedPartition, result: FetchedPartition): void {
  pass.responses.push(result);
  if (result.errorCode !== 0 || result.highWatermark > knownHighWatermark(entry)) pass.isFinal = true;
  pass.bytes += result.producerSnapshot?.byteLength ?? 0;
  for (const run of result.records) pass.bytes += run.byteLength;
}

/**
 * True if the limits have left out so many readable records that waiting for `minBytes` cannot help. As in Kafka's
 * `DelayedFetch`, a partition with more records counts with its whole limit, which its batches rarely fill exactly.
 * That includes a partition whose read has stopped at the end of a segment, or is waiting for tiered storage.
 */
function isFull({ minBytes }: Fetch, { wanted, responses, endOffsets, bytes, bytesMax }: Pass): boolean {
  if (bytes === 0) return false;
  let leftBytes = bytesMax;
  let availableBytes = 0;
  for (const [index, { records }] of responses.entries()) {
    const { fetchOffset, partitionMaxBytes } = (wanted[index] as RequestedPartition).entry;
    const last = records.at(-1);
    const nextOffset = last ? lastOffsetOf(readBatchHeader(last)) + 1 : fetchOffset;
    const hasMore = nextOffset < (endOffsets[index] ?? 0);
    if (hasMore && leftBytes < partitionMaxBytes) return true;
    const readBytes = records.reduce((sum, { length }) => sum + length, 0);
    leftBytes -= readBytes;
    availableBytes += hasMore ? Math.max(readBytes, partitionMaxBytes) : readBytes;
  }
  return availableBytes >= minBytes;
}

/** Groups partition responses by topic, preserving the order of a consumer's request. */
function groupByTopic(
  wanted: readonly RequestedPartition[],
  responses: readonly FetchedPartition[],
): FetchResponse['responses'] {
  const topics: FetchResponse['responses'] = [];
  responses.forEach((result, index) => {
    const topicId = wanted[index]?.topicId ?? '';
    const last = topics.at(-1);
    if (last?.topicId === topicId) last.partitions.push(result);
    else topics.push({ topicId, partitions: [result] });
  });
  return topics;
}
