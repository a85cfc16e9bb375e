/**
 * Serves the fetches of consumers and followers. A fetch that does not have `minBytes` yet waits here, for
 * `maxWaitMs` at most, and is read again when the high watermark (consumers) or the log end (followers) of
 * one of its partitions moves. Several moves in one turn of the event loop wake a fetch once.
 */

import type { Clock, Sample, Timer, Timers } from '../platform/ports.ts';
import { ERROR_CODE } from '../protocol/errors.ts';
import type { FetchRequest, FetchResponse } from '../protocol/messages/fetch.ts';
import { FollowerSession, knownHighWatermark, NEW_SESSION, sessionIdAfter } from './follower-session.ts';
import { REPLICATION_METRICS } from './metrics.ts';
import type { Partition } from './partition.ts';
import type { FetchedPartition } from './partition-follower-core.ts';
import type { Fetcher, PartitionLeader } from './partition-leader.ts';
import { consumerWith, type FetchEntry, type Reader } from './partition-reader.ts';
import { fetchRejection } from './refusals.ts';
import type { ReplicationEvents } from './replication-events.ts';
import type { ReplicationLimits } from './types.ts';
import type { ParkedFetch } from './waiters.ts';

export interface FetchPurgatoryOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly limits: ReplicationLimits;
  readonly events: ReplicationEvents;
  readonly find: (topicId: string, partition: number) => Partition | undefined;
}

/**
 * Reserves room for an answer. The fetch announces the size that its answer may have, and later the size that
 * it has; the result is how many of these bytes its caller may be sent. So no records are read for a caller
 * that does not read its answers.
 */
export type ReserveResponse = (bytesMax: number) => number;

/** One partition of a fetch. `answer` is set when no records are read for it: an error or a divergence. */
interface Wanted {
  readonly topicId: string;
  readonly entry: FetchEntry;
  readonly partition: Partition | undefined;
  readonly answer?: ReturnType<PartitionLeader['admitFetch']>;
}

/** The result of one pass over the partitions of a fetch. */
interface Pass {
  readonly wanted: readonly Wanted[];
  readonly answers: FetchedPartition[];
  /** The part of the fetch's own limit that was granted. */
  readonly bytesMax: number;
  bytes: number;
  isFinal: boolean;
  /** True when the pass waited for the disk, so that offsets may have moved unnoticed meanwhile. */
  waited: boolean;
}

class Fetch implements ParkedFetch {
  readonly fetcher: Fetcher;
  readonly reader: Reader;
  readonly minBytes: number;
  readonly bytesMax: number;
  /** The partitions that the request names, but for those that the session watches. */
  readonly named: Wanted[] = [];
  /** Followers have one, consumers do not. */
  readonly session: FollowerSession | undefined;
  /** False for followers of releases that know of no sessions. */
  readonly knowsSessions: boolean;
  readonly reserve: ReserveResponse;
  readonly respond: (response: FetchResponse) => void;
  readonly #onWoken: (fetch: Fetch) => void;
  timer: Timer | undefined;
  /** Only `parked` fetches can be woken. */
  state: 'new' | 'reading' | 'parked' | 'done' = 'new';
  /** True when it was woken and has not been read again since. */
  isWoken = false;
  /** The time on the meter's clock at which it was parked. */
  parkedAt = 0;
  /** True when its time is up: it is then answered with the records that exist. */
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
  /** By the id of the follower. */
  readonly #sessions = new Map<number, FollowerSession>();
  #lastSessionId = NEW_SESSION;
  #woken: Fetch[] = [];
  #isClosed = false;

  constructor(options: FetchPurgatoryOptions) {
    this.#options = options;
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
      if (this.#isClosed || this.#parked.size >= limits.parkedFetchesMax) fetch.isExpired = true;
      const waitMs = Math.min(request.maxWaitMs, limits.servedFetchWaitMsMax);
      const mayGather = !fetch.isExpired && fetch.named.length === 0;
      if (mayGather && session?.gathering.begin()) this.#park(fetch, false, waitMs);
      else this.#read(fetch, waitMs);
    });
  }

  sample(sample: Sample): void {
    let followers = 0;
    for (const { session } of this.#parked) if (session) followers++;
    sample(REPLICATION_METRICS.purgatory, this.#parked.size - followers, 'fetch');
    sample(REPLICATION_METRICS.purgatory, followers, 'replica_fetch');
  }

  /** Answers every parked fetch with the records that exist. Later fetches no longer wait. */
  close(): void {
    this.#isClosed = true;
    for (const fetch of [...this.#parked]) this.#expire(fetch);
  }

  /** Checks each partition of a new request. A follower's position counts from this moment on. */
  #admit({ fetcher, named, session }: Fetch, { topics }: FetchRequest): void {
    for (const { topicId, partitions } of topics) {
      for (const entry of partitions) {
        const partition = this.#options.find(topicId, entry.partition);
        const served = partition?.servedTo(entry.currentLeaderEpoch, fetcher);
        const answer =
          typeof served === 'object'
            ? served.admitFetch(entry, fetcher)
            : fetchRejection(partition, entry, served);
        if (partition && answer) session?.forget(partition);
        if (partition && !answer && session) session.watch(partition, entry);
        else named.push({ topicId, entry, partition, answer });
      }
    }
  }

  /** Returns the session that a follower's fetch begins or goes on with; undefined if that has ended. */
  #sessionOf({ replicaState, sessionId = 0 }: FetchRequest): FollowerSession | undefined {
    const known = this.#sessions.get(replicaState.replicaId);
    const goesOn = sessionId < NEW_SESSION;
    if (goesOn && known?.id !== sessionId) return undefined;
    if (known) this.#supersede(known);
    if (goesOn) return known;
    known?.close();
    this.#lastSessionId = sessionIdAfter(this.#lastSessionId);
    const session = new FollowerSession(this.#lastSessionId, this.#options.clock, this.#options.timers);
    this.#sessions.set(replicaState.replicaId, session);
    return session;
  }

  /** A replica that sends a new fetch has given up its previous one, so the answer to that settles nothing. */
  #supersede(session: FollowerSession): void {
    const older = session.fetch;
    session.fetch = undefined;
    session.gathering.cancel();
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
    // The caller has more than enough unread answers already, so its fetch does not wait for more records.
    const isFinal = bytesMax <= 0 && fetch.bytesMax > 0;
    const wanted = fetch.session ? [...fetch.named, ...fetch.session.due] : fetch.named;
    this.#continue(fetch, { wanted, answers: [], bytesMax, bytes: 0, isFinal, waited: false }, waitMs);
  }

  /** Reads the remaining partitions of the pass, synchronously unless records come from the disk. */
  #continue(fetch: Fetch, pass: Pass, waitMs: number): void {
    const wasParked = fetch.state === 'parked';
    for (let wanted = pass.wanted[pass.answers.length]; wanted; wanted = pass.wanted[pass.answers.length]) {
      const answer = this.#readOne(fetch, wanted, pass);
      if (answer instanceof Promise) {
        pass.waited = true;
        if (!wasParked) fetch.state = 'reading';
        void answer.then((late) => {
          if (fetch.state === 'done') return;
          addAnswer(pass, wanted, late);
          this.#continue(fetch, pass, waitMs);
        });
        return;
      }
      addAnswer(pass, wanted, answer);
    }
    const isDone = fetch.isExpired || pass.isFinal || pass.bytes >= fetch.minBytes;
    fetch.reserve(isDone ? pass.bytes : 0);
    if (isDone) this.#respond(fetch, pass.wanted, pass.answers);
    else this.#park(fetch, pass.waited, waitMs);
  }

  #readOne(
    { reader, fetcher, bytesMax: bytesWanted }: Fetch,
    { entry, partition, answer }: Wanted,
    pass: Pass,
  ): FetchedPartition | Promise<FetchedPartition> {
    if (answer) pass.isFinal = true;
    if (typeof answer === 'object') return answer;
    // The role may have ended since the fetch arrived.
    const served = partition?.servedTo(entry.currentLeaderEpoch, fetcher);
    if (typeof served !== 'object') {
      pass.isFinal = true;
      return fetchRejection(partition, entry, served);
    }
    // A broker with a new disk asks for all partitions at once. Answers that do not fit come with a later
    // fetch.
    if (answer && pass.bytes >= pass.bytesMax) return served.reader.refuse('THROTTLING_QUOTA_EXCEEDED');
    // The first batch is sent even beyond the limits, or a fetcher with low limits would never make progress.
    const isRefused = pass.bytesMax <= 0 && bytesWanted > 0;
    const bytesMin = pass.bytes === 0 && !isRefused ? 1 : 0;
    const bytesLeft = Math.min(entry.partitionMaxBytes, pass.bytesMax - pass.bytes);
    const read = answer?.() ?? served.reader.read(entry, reader, Math.max(bytesMin, bytesLeft));
    if (!(read instanceof Promise)) return read;
    return read.then((late) => {
      const now = partition?.servedTo(entry.currentLeaderEpoch, fetcher);
      // The log may have been truncated while it was read.
      return now === served
        ? late
        : fetchRejection(partition, entry, typeof now === 'object' ? undefined : now);
    });
  }

  #park(fetch: Fetch, waited: boolean, waitMs: number): void {
    // A fetch that is parked already was woken for every move since.
    if (fetch.state === 'parked') return;
    fetch.state = 'parked';
    fetch.timer = this.#options.timers.set(waitMs, () => this.#expire(fetch));
    fetch.parkedAt = this.#options.events.meter.now();
    this.#parked.add(fetch);
    for (const { partition } of fetch.named) partition?.waiters.consumerFetches.add(fetch);
    if (waited) fetch.wake();
  }

  #respond(fetch: Fetch, wanted: readonly Wanted[], answers: readonly FetchedPartition[]): void {
    const { session } = fetch;
    if (fetch.state === 'parked') {
      this.#parked.delete(fetch);
      for (const { partition } of fetch.named) partition?.waiters.consumerFetches.delete(fetch);
      if (fetch.timer) this.#options.timers.clear(fetch.timer);
      const { meter, fetchWait, replicaFetchWait } = this.#options.events;
      (session ? replicaFetchWait : fetchWait).observe(meter.now() - fetch.parkedAt);
    }
    fetch.state = 'done';
    const sessionId = session?.fetch === fetch ? this.#settle(fetch, session, wanted, answers) : 0;
    fetch.respond({ throttleTimeMs: 0, errorCode: 0, sessionId, responses: groupByTopic(wanted, answers) });
  }

  /** Tells a session what its follower is sent. Returns the id to go on with; 0 when the session ends here. */
  #settle(
    { fetcher, knowsSessions }: Fetch,
    session: FollowerSession,
    wanted: readonly Wanted[],
    answers: readonly FetchedPartition[],
  ): number {
    session.fetch = undefined;
    session.answered(wanted, answers);
    if (knowsSessions && !session.isEmpty) return session.id;
    session.close();
    this.#sessions.delete(fetcher.replicaId);
    return 0;
  }
}

function addAnswer(pass: Pass, { entry }: Wanted, answer: FetchedPartition): void {
  pass.answers.push(answer);
  if (answer.errorCode !== 0 || answer.highWatermark > knownHighWatermark(entry)) pass.isFinal = true;
  pass.bytes += answer.producerSnapshot?.byteLength ?? 0;
  for (const run of answer.records) pass.bytes += run.byteLength;
}

/** Answers are in the order of `wanted`: for a consumer, that of its request. */
function groupByTopic(
  wanted: readonly Wanted[],
  answers: readonly FetchedPartition[],
): FetchResponse['responses'] {
  const topics: FetchResponse['responses'] = [];
  answers.forEach((answer, index) => {
    const topicId = wanted[index]?.topicId ?? '';
    const last = topics.at(-1);
    if (last?.topicId === topicId) last.partitions.push(answer);
    else topics.push({ topicId, partitions: [answer] });
  });
  return topics;
}
