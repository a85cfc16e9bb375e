/**
 * Incremental fetch sessions (KIP-227). A client lists its partitions once, and later requests and responses
 * contain only changes. This module does no I/O: the Fetch handler reads the partitions that `begin` returns
 * and passes the result through `toResponse`.
 */

import { assert } from '../../../platform/assert.ts';
import type { Random, Sample } from '../../../platform/ports.ts';
import { ERROR_CODE, type ErrorName } from '../../../protocol/errors/errors.ts';
import type { FetchRequest, FetchResponse } from '../../../protocol/messages/fetch.ts';
import type { Complete } from '../../../protocol/schema.ts';
import { ANONYMOUS, principalText } from '../../../security/principal.ts';
import { BROKER_METRICS } from '../metrics.ts';
import { FetchSession } from './session.ts';

/** The epoch of a full fetch that asks for a new session. */
const INITIAL_EPOCH = 0;
/** The epoch of a full fetch that does not use a session. */
const FINAL_EPOCH = -1;
const NO_SESSION = 0;
const SESSION_ID_MAX = 0x7fff_ffff;

export interface FetchSessionLimits {
  /** The maximum number of sessions, like Kafka's `max.incremental.fetch.session.cache.slots`. */
  readonly sessionsMax: number;
  /** The maximum total number of partitions in all sessions. */
  readonly sessionPartitionsMax: number;
  /**
   * A session can be evicted once it has been idle for this long, or by a larger session once it is this old.
   */
  readonly sessionKeptMsMin: number;
}

const DEFAULT_LIMITS: FetchSessionLimits = {
  sessionsMax: 1_000,
  sessionPartitionsMax: 100_000,
  sessionKeptMsMin: 120_000,
};

export interface FetchPlan {
  /** All partitions that the fetch must read, in reading order. */
  readonly topics: Complete<FetchRequest>['topics'];
  /** Converts the result of reading `topics` into the response for the client. */
  readonly toResponse: (fetched: FetchResponse) => FetchResponse;
}

export class FetchSessionCache {
  readonly #random: Random;
  readonly #limits: FetchSessionLimits;
  /** Sessions by id, least recently used first. */
  readonly #sessions = new Map<number, FetchSession>();
  #partitionCount = 0;
  #evictions = 0;
  #lastId: number | undefined;

  constructor(random: Random, limits: Partial<FetchSessionLimits> = {}) {
    this.#random = random;
    this.#limits = { ...DEFAULT_LIMITS, ...limits };
  }

  /**
   * Determines the partitions that a fetch reads. Returns an error if the request does not match its session.
   */
  begin(
    request: Complete<FetchRequest>,
    usesTopicIds: boolean,
    nowMs: number,
    principal = principalText(ANONYMOUS),
  ): FetchPlan | ErrorName {
    const { sessionId, sessionEpoch, topics } = request;
    const found = this.#sessions.get(sessionId);
    const session = found?.owner === principal ? found : undefined;
    if (sessionEpoch === INITIAL_EPOCH || sessionEpoch === FINAL_EPOCH) {
      if (session) this.#remove(session);
      if (sessionEpoch === FINAL_EPOCH) return { topics, toResponse: (fetched) => fetched };
      return {
        topics,
        toResponse: (fetched) => this.#create(request, fetched, usesTopicIds, nowMs, principal),
      };
    }
    if (!session) return 'FETCH_SESSION_ID_NOT_FOUND';
    if (sessionEpoch !== session.epoch) return 'INVALID_FETCH_SESSION_EPOCH';
    if (usesTopicIds !== session.usesTopicIds) return 'FETCH_SESSION_TOPIC_ID_ERROR';
    this.#remove(session);
    session.update(request);
    session.advance();
    session.usedAtMs = nowMs;
    const isKept = session.size > 0 && this.#add(session, nowMs);
    return incrementalFetch(session, isKept);
  }

  /** Drops all sessions. Their clients open new ones. */
  readonly clear = (): void => {
    this.#sessions.clear();
    this.#partitionCount = 0;
  };

  sample(sample: Sample): void {
    sample(BROKER_METRICS.fetchSessions, this.#sessions.size);
    sample(BROKER_METRICS.fetchSessionPartitions, this.#partitionCount);
    sample(BROKER_METRICS.fetchSessionEvictions, this.#evictions);
  }

  #create(
    request: Complete<FetchRequest>,
    fetched: FetchResponse,
    usesTopicIds: boolean,
    nowMs: number,
    principal: string,
  ): FetchResponse {
    const session = new FetchSession(this.#newId(), usesTopicIds, nowMs, principal);
    session.update(request);
    session.changedIn(fetched.responses);
    return { ...fetched, sessionId: this.#add(session, nowMs) ? session.id : NO_SESSION };
  }

  /**
   * Returns an unused session id. Ids count up from a random start, so that an id from before a broker
   * restart is unlikely to match another client's session.
   */
  #newId(): number {
    let id = this.#lastId ?? Math.floor(this.#random.float() * SESSION_ID_MAX);
    do id = (id % SESSION_ID_MAX) + 1;
    while (this.#sessions.has(id));
    this.#lastId = id;
    return id;
  }

  #remove(session: FetchSession): void {
    const wasCached = this.#sessions.delete(session.id);
    this.#partitionCount -= session.size;
    assert(wasCached && this.#partitionCount >= 0, 'a cached session is counted with its current size');
  }

  /** Adds a session if there is room, or if others can be evicted for it. */
  #add(session: FetchSession, nowMs: number): boolean {
    const { sessionsMax, sessionPartitionsMax } = this.#limits;
    if (session.size > sessionPartitionsMax) return false;
    while (this.#sessions.size >= sessionsMax || this.#partitionCount + session.size > sessionPartitionsMax) {
      const evicted = this.#evictable(session, nowMs);
      if (!evicted) return false;
      this.#remove(evicted);
      this.#evictions++;
    }
    this.#sessions.set(session.id, session);
    this.#partitionCount += session.size;
    return true;
  }

  /**
   * Picks the session to evict: an idle one, or else the smallest that is old enough and smaller than
   * `added`.
   */
  #evictable(added: FetchSession, nowMs: number): FetchSession | undefined {
    const { sessionKeptMsMin } = this.#limits;
    const [idlest] = this.#sessions.values();
    if (idlest && nowMs - idlest.usedAtMs > sessionKeptMsMin) return idlest;
    let smallest = added;
    for (const session of this.#sessions.values())
      if (session.size < smallest.size && nowMs - session.createdAtMs > sessionKeptMsMin) smallest = session;
    return smallest === added ? undefined : smallest;
  }
}

/**
 * Begins an incremental fetch. If the session was dropped, the response has no session id and the client
 * starts over.
 */
function incrementalFetch(session: FetchSession, isKept: boolean): FetchPlan {
  const { id, epoch } = session;
  const toResponse = (fetched: FetchResponse): FetchResponse => {
    // If the session epoch changed while this fetch waited, the client has abandoned it and sent the next
    // fetch on another connection. The abandoned fetch must not mark any partition as reported.
    if (session.epoch !== epoch)
      return {
        throttleTimeMs: 0,
        errorCode: ERROR_CODE.INVALID_FETCH_SESSION_EPOCH,
        sessionId: id,
        responses: [],
      };
    return {
      ...fetched,
      sessionId: isKept ? id : NO_SESSION,
      responses: session.changedIn(fetched.responses),
    };
  };
  return { topics: session.topics(), toResponse };
}
