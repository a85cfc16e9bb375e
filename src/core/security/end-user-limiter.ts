/**
 * Rate limits for end users, the principals that have only key-scoped permissions. Each has small limits, and
 * all share one limit on the node's time. A node has one limiter for all its listeners and for HTTP.
 */

import { counter } from '../platform/metrics/declare.ts';
import { silentMeter } from '../platform/metrics/silent-meter.ts';
import type { Clock, Logger, Meter, ThreadLoad, Timers } from '../platform/ports.ts';
import { registerTwin } from '../platform/process/twin-classes.ts';
import { TokenBucket } from '../platform/time/token-bucket.ts';
import { errorDefinition, KafkaError } from '../protocol/errors/errors.ts';
import { PrincipalLogLimiter } from './principal-log-limiter.ts';

/** The defaults of the config keys under `limits`. `endUser…` limits each end user, and `endUsers…` all together. */
export const END_USER_LIMITS = {
  endUserRecordBytesMax: 128 * 2 ** 10,
  endUserRequestBytesMax: 2 * 2 ** 20,
  endUserRequestEntriesMax: 10_000,
  endUserHttpDecodedBytesMax: 16 * 2 ** 20,
  endUserRequestTimeoutMs: 30_000,
  endUserRequestRateMax: 200,
  endUserBytesPerSecMax: 2 ** 20,
  endUserWorkMsPerSecMax: 100,
  endUserConnectionsMax: 100,
  endUserSubscriptionsMax: 1000,
  endUserSubscriptionBytesMax: 8 * 2 ** 20,
  endUsersSubscriptionBytesMax: 256 * 2 ** 20,
  endUsersWorkMsPerSecMax: 500,
  endUsersConnectionsPercentMax: 80,
  endUsersBufferBytesMax: 128 * 2 ** 20,
};

export type EndUserLimits = Readonly<typeof END_USER_LIMITS>;

export const END_USER_METRICS = {
  limited: counter('odradek_end_user_limits_total', {
    labels: ['limit'],
    help: 'Times that a limit for end users delayed or rejected a request, or closed a connection',
    worry: 'it grows for a limit that all end users share (endUsers…), or ordinary users reach a limit',
  }),
} as const;

export interface Cost {
  readonly requests?: number;
  /** The bytes received, or produced by decompression. */
  readonly bytes?: number;
  /** The time spent on the event loop. */
  readonly workMs?: number;
  /** The exchanges with other nodes or with disks, whose time cannot be measured. A replicated write counts as one. */
  readonly roundTrips?: number;
  /** The requests that were rejected through the user's own fault. */
  readonly violations?: number;
}

/** True for an error that a correct client with the right permissions does not get, even during a failover. */
export function isViolation(errorCode: number): boolean {
  const { retriable, name } = errorDefinition(errorCode);
  return !retriable && !/^(NONE|UNKNOWN_SERVER_ERROR|BROKER_NOT_AVAILABLE)$/.test(name);
}

/** An error that is no violation despite its code, because the node chose that code only for the client's reaction. */
export class BlamelessError extends KafkaError {}
registerTwin('BlamelessError', BlamelessError);

/** Replicating, indexing and delivering 16 KiB, or 100 records, takes about as long as another round trip. */
export const roundTripsOfWrite = (bytes: number, records: number): number =>
  1 + bytes / 2 ** 14 + records / 100;

export interface Delay {
  readonly limit: keyof EndUserLimits;
  readonly waitMs: number;
  /** True if the user has done little itself, and waits only because end users together have done too much. */
  readonly isLightUser: boolean;
}

export interface EndUserLimiterOptions {
  readonly limits?: Partial<EndUserLimits> | undefined;
  readonly clock: Clock;
  readonly timers?: Timers | undefined;
  /** If omitted, the thread counts as fully loaded, with a CPU to itself. */
  readonly threadLoad?: (() => ThreadLoad) | undefined;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
}

/** A user may spend the allowance of this long at once, as a browser does that restores all its tabs. */
const USER_BURST_MS = 5000;
/** Longer, because a node that has just started, or shares its CPU, needs several times as long for the same requests. */
const WORK_BURST_MS = 20_000;
/**
 * A user's rank is the number of these that its work of the last `USER_BURST_MS` or so exceeds. Each rank leaves
 * another `RESERVE_PER_RANK` of the shared burst to those below it. When the shared limit is reached, the users who do
 * the most therefore wait, and the others are served at once.
 */
const RANKS_MS = [2, 6, 18, 54];
const RESERVE_PER_RANK = 0.16;
/** A user whose work of the last `BUSY_SPAN_MS` or so exceeds `BUSY_FROM_MS` is busy, which is the next rank. */
const BUSY_SPAN_MS = 30_000;
const BUSY_FROM_MS = 150;
const BUSY_RANK = RANKS_MS.length + 1;
/** A user with more than `from` violations in the last `spanMs` or so is penalized, however little work it causes. */
const VIOLATIONS = { from: 20, spanMs: 60_000 };
const PENALIZED_RANK = BUSY_RANK + 1;
/** Reaching any other limit for a single user is a violation. A correct client may reach these, and then waits. */
const RATES: readonly (keyof EndUserLimits)[] = [
  'endUserRequestRateMax',
  'endUserBytesPerSecMax',
  'endUserWorkMsPerSecMax',
];
/**
 * The three highest ranks are each capped at a part of the shared rate, because a node that is half occupied by them responds
 * more slowly to everybody. A cap follows the event loop's utilization, which includes the work that no
 * measurement attributes to a user: it shrinks above `loadedFrom`, down to `shareMin`. It grows back slowly, or users
 * who pause for a few seconds would get a full burst each time.
 */
const WORK_CAPS = [
  { rank: BUSY_RANK - 1, shareMin: 0.3, loadedFrom: 0.4 },
  { rank: BUSY_RANK, shareMin: 0.1, loadedFrom: 0.4 },
  { rank: PENALIZED_RANK, shareMin: 0.02, loadedFrom: 0.2 },
] as const;
const CAP_STEP = { intervalMs: 250, down: 0.5, up: 1.04 };
const FULL_LOAD: ThreadLoad = { utilization: 1, cpuShare: 1 };
/**
 * The work of a round trip on all nodes together. Concurrent ones share much of it, so it counts only for ranks and
 * caps, and only beyond a rate that an interactive page stays below.
 */
const ROUND_TRIP = { workMs: 0.5, freePerSec: 20, freeMax: 200 };
const SHARED_BURST_MS = 200;
/** A longer measurement is probably a pause of the process, which must not lock the user out for long. */
const WORK_MS_MAX = 250;
/** One long request has already delayed everybody, and must not delay them again by emptying the shared burst. */
const SHARED_WORK_MS_MAX = 50;
/**
 * A balance of about 400 bytes is kept until this many other users have come. A forgotten user starts with a full
 * burst, which gains an attacker nothing: it needs this many other accounts, each with its own burst.
 */
const USERS_KEPT = 20_000;

class Balance {
  readonly requests = new TokenBucket(USER_BURST_MS);
  readonly bytes = new TokenBucket(USER_BURST_MS);
  readonly work = new TokenBucket(WORK_BURST_MS);
  /** The user's work, decaying exponentially at two speeds. */
  #recentMs = 0;
  #sustainedMs = 0;
  #violations = 0;
  #atMs = 0;
  #freeRoundTrips = ROUND_TRIP.freeMax;

  /** Returns how many of the round trips are not free. */
  takeRoundTrips(count: number, nowMs: number): number {
    this.addRecent(0, nowMs);
    const free = this.#violations > VIOLATIONS.from ? 0 : Math.min(count, this.#freeRoundTrips);
    this.#freeRoundTrips -= free;
    return count - free;
  }

  /** The count is capped, so that a penalty ends within `spanMs` of the last violation. */
  addViolations(count: number, nowMs: number): void {
    this.addRecent(0, nowMs);
    this.#violations = Math.min(this.#violations + count, VIOLATIONS.from * Math.E);
  }

  addRecent(workMs: number, nowMs: number): void {
    const passedMs = Math.max(0, nowMs - this.#atMs);
    this.#recentMs = this.#recentMs * Math.exp(-passedMs / USER_BURST_MS) + workMs;
    this.#sustainedMs = this.#sustainedMs * Math.exp(-passedMs / BUSY_SPAN_MS) + workMs;
    this.#violations *= Math.exp(-passedMs / VIOLATIONS.spanMs);
    const earned = (passedMs * ROUND_TRIP.freePerSec) / 1000;
    this.#freeRoundTrips = Math.min(ROUND_TRIP.freeMax, this.#freeRoundTrips + earned);
    this.#atMs = nowMs;
  }

  rank(nowMs: number): number {
    this.addRecent(0, nowMs);
    if (this.#violations > VIOLATIONS.from) return PENALIZED_RANK;
    if (this.#sustainedMs > BUSY_FROM_MS) return BUSY_RANK;
    return RANKS_MS.findLastIndex((fromMs) => this.#recentMs > fromMs) + 1;
  }
}

/** Users are named by `AccessControl.endUserOf`. */
export class EndUserLimiter {
  readonly limits: EndUserLimits;
  /** Ask it before logging a line that an end user has caused. */
  readonly lines: PrincipalLogLimiter;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #meter: Meter;
  readonly #threadLoad: () => ThreadLoad;
  /** Two generations, because an `LruMap` that evicts at every insertion is slow at this size. */
  #balances = new Map<string, Balance>();
  #olderBalances = new Map<string, Balance>();
  readonly #sharedWork = new TokenBucket(SHARED_BURST_MS);
  /** `share` is the part of the shared rate that the load allows. At 1, the rank is not capped. */
  readonly #caps = WORK_CAPS.map((cap) => ({
    ...cap,
    share: 1,
    work: new TokenBucket(SHARED_BURST_MS),
  }));
  #adjustedAtMs = 0;

  constructor({ limits, clock, timers, threadLoad, logger, meter = silentMeter }: EndUserLimiterOptions) {
    this.limits = { ...END_USER_LIMITS, ...limits };
    this.#clock = clock;
    this.#logger = logger;
    this.lines = new PrincipalLogLimiter({ clock, timers, logger });
    this.#meter = meter;
    this.#threadLoad = threadLoad ?? (() => FULL_LOAD);
  }

  /** Returns how long the user must wait before the node does more for it, or undefined if it need not wait. */
  delayOf(user: string): Delay | undefined {
    const { limits } = this;
    const nowMs = this.#clock.monotonicMs();
    const balance = this.#balanceOf(user);
    const { requests, bytes, work } = balance;
    let limit: keyof EndUserLimits = 'endUserRequestRateMax';
    let waitMs = requests.take(0, limits.endUserRequestRateMax, nowMs);
    const consider = (other: keyof EndUserLimits, otherMs: number) => {
      if (otherMs > waitMs) [limit, waitMs] = [other, otherMs];
    };
    consider('endUserBytesPerSecMax', bytes.take(0, limits.endUserBytesPerSecMax, nowMs));
    consider('endUserWorkMsPerSecMax', work.take(0, limits.endUserWorkMsPerSecMax, nowMs));
    if (waitMs > 0) return { limit, waitMs: Math.ceil(waitMs), isLightUser: false };
    this.#adjustCaps(nowMs);
    const rank = balance.rank(nowMs);
    const rate = limits.endUsersWorkMsPerSecMax;
    waitMs = Math.max(
      this.#sharedWork.msUntilFilled(rank * RESERVE_PER_RANK, rate, nowMs),
      this.#takeFromCap(rank, 0, nowMs),
    );
    if (waitMs === 0) return undefined;
    return {
      limit: 'endUsersWorkMsPerSecMax',
      waitMs: Math.ceil(waitMs),
      isLightUser: rank < RANKS_MS.length,
    };
  }

  /** Records what a user has caused. It may go into debt, since most costs are known only afterwards. */
  charge(user: string, cost: Cost): void {
    const { requests = 0, bytes = 0, workMs: measuredMs = 0, roundTrips = 0, violations = 0 } = cost;
    // Time in which other processes had the CPU is not the user's doing.
    const workMs = measuredMs * this.#threadLoad().cpuShare;
    const { limits } = this;
    const nowMs = this.#clock.monotonicMs();
    const balance = this.#balanceOf(user);
    balance.requests.take(requests, limits.endUserRequestRateMax, nowMs);
    balance.bytes.take(bytes, limits.endUserBytesPerSecMax, nowMs);
    balance.work.take(Math.min(workMs, WORK_MS_MAX), limits.endUserWorkMsPerSecMax, nowMs);
    if (violations > 0) balance.addViolations(violations, nowMs);
    const sharedMs = Math.min(workMs, SHARED_WORK_MS_MAX);
    const causedMs = sharedMs + (roundTrips && balance.takeRoundTrips(roundTrips, nowMs) * ROUND_TRIP.workMs);
    balance.addRecent(causedMs, nowMs);
    this.#sharedWork.take(sharedMs, limits.endUsersWorkMsPerSecMax, nowMs);
    this.#adjustCaps(nowMs);
    this.#takeFromCap(balance.rank(nowMs), Math.min(causedMs, SHARED_WORK_MS_MAX), nowMs);
  }

  /** Counts and logs that a limit has affected a user. Returns the limit's name and value, for an error message. */
  report(user: string, limit: keyof EndUserLimits): string {
    const value = this.limits[limit];
    this.#meter.counter(END_USER_METRICS.limited, limit).add();
    if (!limit.startsWith('endUsers') && !RATES.includes(limit)) this.charge(user, { violations: 1 });
    if (limit === 'endUsersWorkMsPerSecMax' && this.rankOf(user) < RANKS_MS.length) {
      // This user is not the cause, and must not be named as one.
      const line = `End users together have reached limits.${limit}`;
      if (this.lines.admit('User:*', line)) this.#logger.info({ [limit]: value }, line);
      return `limits.${limit} (${value})`;
    }
    const message = `An end user has reached limits.${limit}`;
    if (this.lines.admit(user, message)) this.#logger.info({ principal: user, [limit]: value }, message);
    return `limits.${limit} (${value})`;
  }

  /** Returns 0 for a user who has caused hardly any work lately, up to 5 for one who has caused much, and 6 for a penalized user. */
  rankOf(user: string): number {
    return this.#balanceOf(user).rank(this.#clock.monotonicMs());
  }

  /** Returns how long users of the rank must wait because of their cap. */
  #takeFromCap(rank: number, workMs: number, nowMs: number): number {
    const cap = this.#caps[rank - WORK_CAPS[0].rank];
    if (cap === undefined || cap.share === 1) return 0;
    return cap.work.take(workMs, cap.share * this.limits.endUsersWorkMsPerSecMax, nowMs);
  }

  #adjustCaps(nowMs: number): void {
    const steps = (nowMs - this.#adjustedAtMs) / CAP_STEP.intervalMs;
    if (steps < 1) return;
    this.#adjustedAtMs = nowMs;
    const { utilization } = this.#threadLoad();
    for (const cap of this.#caps) {
      const factor = utilization > cap.loadedFrom ? CAP_STEP.down : CAP_STEP.up;
      cap.share = Math.min(1, Math.max(cap.shareMin, cap.share * factor ** steps));
    }
  }

  #balanceOf(user: string): Balance {
    const known = this.#balances.get(user);
    if (known) return known;
    const balance = this.#olderBalances.get(user) ?? new Balance();
    if (this.#balances.size >= USERS_KEPT)
      [this.#olderBalances, this.#balances] = [this.#balances, new Map()];
    this.#balances.set(user, balance);
    return balance;
  }
}
