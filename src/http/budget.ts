/**
 * Limits the memory and the time that requests use. End users have their own pools, so that any number of them leaves
 * those of services untouched. What waits for a slow client is counted by the transport instead.
 */

import type { Meter } from '../core/platform/ports.ts';
import { sleep } from '../core/platform/time/retry.ts';
import type { Cost, Delay } from '../core/security/end-user-limiter.ts';
import { principalText } from '../core/security/principal.ts';
import type { BrokerContext } from '../core/server/apis/context.ts';
import type { RequestContext } from '../core/server/apis/request-context.ts';
import { type HttpError, throttled, unavailable } from './errors.ts';
import { FairShare } from './fair-share.ts';
import { MemoryPool } from './memory-pool.ts';
import { HTTP_API_METRICS } from './metrics.ts';

/** The minimum charge for a body. It limits the concurrent writes, each of which needs a producer id. */
const COUNTED_BYTES_MIN = 2 ** 16;
/** The time that a request waits for memory, or for the other end users, before it is rejected. */
const WAIT_MS_MAX = 10_000;
/** This many requests of an end user may wait for processing time. A pause of the node can inflate its own. */
const WAITING_PER_USER_MAX = 6;
/** A heavy user's many requests would otherwise all wake up each time that there is room for one. */
const HEAVY_WAIT_MS_MIN = 50;
/** A request over a limit is rejected only after this long, or a client that ignores Retry-After would be as costly as before. */
const REJECTION_DELAY_MS = 500;
/** Receiving a body and estimating its cost, which happens in too many pieces to measure. */
const RECEIVED_BYTES_PER_MS = 100_000;
/** The work that every request causes outside of the measured parts, such as parsing its headers. */
const REQUEST_WORK_MS = 0.2;
/** Even a slow machine decodes this much per millisecond. A longer measurement includes a pause of the process. */
const DECODED_BYTES_PER_MS_MIN = 10_000;

/** For each limit on one request, the config key for all callers and the one for end users. */
const LIMITS = {
  body: ['httpBodyBytesMax', 'endUserRequestBytesMax'],
  records: ['requestEntriesMax', 'endUserRequestEntriesMax'],
  decoded: ['httpDecodedBytesMax', 'endUserHttpDecodedBytesMax'],
  expanded: ['decompressedBytesMax', 'endUserHttpDecodedBytesMax'],
} as const;

export interface BudgetHost {
  readonly context: Pick<BrokerContext, 'access' | 'endUsers' | 'timers'>;
  readonly meter: Meter;
  readonly limits: {
    readonly requestBytesMax: number;
    readonly requestEntriesMax: number;
    readonly decompressedBytesMax: number;
    readonly httpBodyBytesMax: number;
    readonly httpDecodedBytesMax: number;
    readonly httpInFlightBytesMax: number;
  };
}

export interface Limit {
  readonly max: number;
  /** Counts that the limit was exceeded, and returns its name and value for the error message. */
  exceeded(): string;
}

interface Pools {
  readonly bodies: FairShare;
  readonly writes: MemoryPool;
  /** A slow reader keeps its memory for long, so writes do not wait for it. */
  readonly reads: MemoryPool;
  /** The number of requests of each end user that wait for processing time. */
  readonly waiting: Map<string, number>;
}

/** The pools of a node. */
export class Budgets {
  readonly #host: BudgetHost;
  readonly #ofServices: Pools;
  readonly #ofEndUsers: Pools;

  constructor(host: BudgetHost) {
    const { limits, meter } = host;
    const { timers, endUsers } = host.context;
    const poolsOf = (bodyBytesMax: number, decodedBytesMax: number): Pools => ({
      bodies: new FairShare(bodyBytesMax),
      writes: new MemoryPool(timers, decodedBytesMax),
      reads: new MemoryPool(timers, decodedBytesMax),
      waiting: new Map(),
    });
    const { endUsersBufferBytesMax } = endUsers.limits;
    this.#host = host;
    this.#ofServices = poolsOf(limits.httpInFlightBytesMax, limits.httpDecodedBytesMax);
    this.#ofEndUsers = poolsOf(endUsersBufferBytesMax, endUsersBufferBytesMax);
    meter.onScrape((sample) => {
      const usedBy = ({ writes, reads }: Pools) => writes.usedBytes + reads.usedBytes;
      sample(HTTP_API_METRICS.decodedBytes, usedBy(this.#ofServices), 'services');
      sample(HTTP_API_METRICS.decodedBytes, usedBy(this.#ofEndUsers), 'end_users');
    });
  }

  open(from: RequestContext, isWrite: boolean): Budget {
    const endUser = this.#host.context.access.endUserOf(from);
    const pools = endUser === undefined ? this.#ofServices : this.#ofEndUsers;
    return new Budget(this.#host, from, endUser, pools, isWrite);
  }
}

/**
 * One request's use of three resources:
 * - Buffered bytes: the body or response page, counted by `setBufferedBytes`.
 * - Memory for decoding: `reserveMemory` waits for it, and `resizeMemory` and `growMemoryTo` change it without waiting.
 * - The rates of an end user, which the `charge` methods consume.
 *
 * `release` returns the first two.
 */
export class Budget {
  /** The caller's name in the limits for end users, or undefined for a service. */
  readonly endUser: string | undefined;
  /** The time spent on parsing and encoding that has yet to be charged to the `request_percentage` quota. */
  busyMs = 0;
  readonly #host: BudgetHost;
  readonly #caller: RequestContext['caller'];
  readonly #owner: string;
  readonly #bodies: FairShare;
  readonly #pool: MemoryPool;
  readonly #waiting: Pools['waiting'];
  #bufferedBytes = 0;
  #reservedBytes = 0;
  /** The memory that the request needs for decoding, even if that is too little to reserve. */
  #decodedBytes = 0;

  constructor(
    host: BudgetHost,
    { caller }: RequestContext,
    endUser: string | undefined,
    { bodies, writes, reads, waiting }: Pools,
    isWrite: boolean,
  ) {
    this.endUser = endUser;
    this.#host = host;
    this.#caller = caller;
    this.#owner = endUser ?? principalText(caller.principal);
    this.#bodies = bodies;
    this.#pool = isWrite ? writes : reads;
    this.#waiting = waiting;
  }

  limit(kind: keyof typeof LIMITS): Limit {
    const { limits, context } = this.#host;
    const { endUser } = this;
    const [usual, ofEndUsers] = LIMITS[kind];
    const isRequestSmaller = kind === 'body' && limits.requestBytesMax < limits[usual];
    const isBodyLarger = kind === 'expanded' && limits.httpBodyBytesMax > limits[usual];
    const key = isRequestSmaller ? 'requestBytesMax' : usual;
    const max = isBodyLarger ? limits.httpBodyBytesMax : limits[key];
    const smaller = context.endUsers.limits[ofEndUsers];
    return endUser !== undefined && smaller < max
      ? { max: smaller, exceeded: () => context.endUsers.report(endUser, ofEndUsers) }
      : { max, exceeded: () => `limits.${key} (${max})` };
  }

  /** Counts a request against the rates of an end user. @throws HttpError if the user has exceeded one */
  async begin(): Promise<void> {
    if (this.endUser === undefined) return;
    try {
      await this.#admit(this.endUser, true);
    } catch (error) {
      await sleep(this.#host.context.timers, REJECTION_DELAY_MS);
      throw error;
    }
    this.charge({ requests: 1, workMs: REQUEST_WORK_MS });
  }

  /** Charges bytes of the body. */
  chargeReceivedBytes(bytes: number): void {
    this.charge({ bytes, workMs: bytes / RECEIVED_BYTES_PER_MS });
  }

  charge(cost: Cost): void {
    if (this.endUser !== undefined) this.#host.context.endUsers.charge(this.endUser, cost);
  }

  /** Charges the time that the request has spent on its body. */
  chargeWork(workMs: number): void {
    this.busyMs += workMs;
    this.charge({ workMs: Math.min(workMs, 1 + this.#decodedBytes / DECODED_BYTES_PER_MS_MIN) });
  }

  /** Slows a stream down to the rates of its end user. Returns undefined if it need not wait. */
  pace(): Promise<void> | undefined {
    const delay = this.#delay();
    // The live readers of a busy node would only fall behind, and then cost more.
    if (!delay || delay.isLightUser || this.#caller.closed) return undefined;
    const { endUsers, timers } = this.#host.context;
    endUsers.report(this.#owner, delay.limit);
    return sleep(timers, waitMsOf(delay)).then(() => this.pace());
  }

  /** Counts the bytes of a body or a page, in place of the earlier count. @throws HttpError */
  setBufferedBytes(bytes: number): void {
    this.#bodies.add(this.#owner, -this.#bufferedBytes);
    this.#bufferedBytes = 0;
    if (!this.#bodies.hasRoomFor(this.#owner)) throw this.#exhausted('httpInFlightBytesMax');
    this.#bufferedBytes = Math.max(bytes, COUNTED_BYTES_MIN);
    this.#bodies.add(this.#owner, this.#bufferedBytes);
  }

  /** Waits for the memory that decoding needs, in place of the earlier reservation. @throws HttpError */
  async reserveMemory(bytes: number): Promise<void> {
    this.resizeMemory(0);
    this.#decodedBytes = bytes;
    if (bytes <= COUNTED_BYTES_MIN) return;
    if (!(await this.#pool.acquire(this.#owner, bytes, WAIT_MS_MAX)))
      throw this.#exhausted('httpDecodedBytesMax');
    this.#reservedBytes = bytes;
  }

  /**
   * Reserves memory for parsing a body. All the requests of an end user may have begun before the first was
   * charged, so its rates are checked again.
   */
  async reserveMemoryForBody(bytes: number): Promise<void> {
    await this.reserveMemory(bytes);
    while (this.endUser !== undefined && bytes > COUNTED_BYTES_MIN && this.#delay()) {
      // Other users must not wait for memory that a throttled request holds.
      this.resizeMemory(0);
      await this.#admit(this.endUser, false);
      await this.reserveMemory(bytes);
    }
  }

  /** Changes the reservation without waiting. @throws HttpError if it cannot grow */
  resizeMemory(bytes: number): void {
    const added = bytes - this.#reservedBytes;
    if (added < 0) this.#pool.release(this.#owner, -added);
    if (added > 0 && !this.#pool.grow(this.#owner, this.#reservedBytes, added))
      throw this.#exhausted('httpDecodedBytesMax');
    this.#reservedBytes = bytes;
  }

  /** Raises the reservation to at least this size. @throws HttpError */
  growMemoryTo(bytes: number): void {
    this.#decodedBytes = Math.max(this.#decodedBytes, bytes);
    if (bytes > Math.max(this.#reservedBytes, COUNTED_BYTES_MIN)) this.resizeMemory(bytes);
  }

  release(): void {
    this.#bodies.add(this.#owner, -this.#bufferedBytes);
    this.#bufferedBytes = 0;
    this.resizeMemory(0);
  }

  #delay(): Delay | undefined {
    return this.endUser === undefined ? undefined : this.#host.context.endUsers.delayOf(this.endUser);
  }

  /** A user waits if the others have used the node's time, and is rejected if it has exceeded a rate itself. */
  async #admit(user: string, waitsForOwnWork: boolean): Promise<void> {
    const { endUsers, timers } = this.#host.context;
    const waiting = this.#waiting;
    let waitedMs = 0;
    for (let delay = this.#delay(); delay; delay = this.#delay()) {
      const limit = endUsers.report(user, delay.limit);
      const others = waiting.get(user) ?? 0;
      const isForWork =
        delay.limit === 'endUsersWorkMsPerSecMax' ||
        (waitsForOwnWork && delay.limit === 'endUserWorkMsPerSecMax');
      const mayWait = delay.isLightUser || (isForWork && others < WAITING_PER_USER_MAX);
      waitedMs += waitMsOf(delay);
      if (!mayWait || waitedMs > WAIT_MS_MAX)
        throw throttled(`${limit} is exhausted for the next ${delay.waitMs} ms`, delay.waitMs);
      waiting.set(user, others + 1);
      await sleep(timers, waitMsOf(delay));
      const left = (waiting.get(user) ?? 1) - 1;
      if (left === 0) waiting.delete(user);
      else waiting.set(user, left);
      if (this.#caller.closed) throw unavailable('the caller disconnected while it was throttled');
    }
  }

  #exhausted(key: 'httpInFlightBytesMax' | 'httpDecodedBytesMax'): HttpError {
    const { limits, context } = this.#host;
    const limit =
      this.endUser === undefined
        ? `limits.${key} (${limits[key]})`
        : context.endUsers.report(this.endUser, 'endUsersBufferBytesMax');
    return throttled(`the caller has used its share of ${limit}; send fewer requests at once`);
  }
}

const waitMsOf = ({ waitMs, isLightUser }: Delay): number =>
  isLightUser ? waitMs : Math.max(waitMs, HEAVY_WAIT_MS_MIN);
