/**
 * Bounds the producer states of a node, without storing a retry twice within the retry window
 * (`limits.producerRetryWindowMs`).
 *
 * 1. At a limit, only states that have been idle for the retry window are evicted. Their age is measured on the
 *    monotonic clock, from when this node stored or loaded them, so no wall clock or timestamp can shorten it.
 * 2. If that frees no room, a leader rejects producers that its partition does not know, with a retriable error.
 *    Historic states (see `ProducerTable`) do not count, or every restart of a full node would reject for a window.
 * 3. A follower cannot reject, and its leader may be a larger node, so it keeps up to twice its limit.
 * 4. Beyond that, it drops the oldest states and remembers their ids. If it becomes the leader, it rejects these
 *    producers until they can no longer retry.
 *
 * Key-scoped writers are many and can create states at will, so they have a pool and a limit of their own. Other
 * end users write under the same ids as services, and leave half of that pool to them.
 */

import type { Clock, Logger, Meter } from '../../../platform/ports.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { endUserGroupOf } from '../../../protocol/records/producer-id-ranges.ts';
import type { LogLimits } from '../log-config.ts';
import { LOG_METRICS } from '../metrics.ts';
import { DroppedProducers } from './dropped-producers.ts';
import type { ProducerTable } from './producer-table.ts';

export type { ProducerTable };

const KINDS = {
  services: { limit: 'producerStatesMax', metric: LOG_METRICS.evictedProducers },
  endUsers: { limit: 'endUsersProducersMax', metric: LOG_METRICS.evictedEndUserProducers },
} as const;

export type ProducerKind = keyof typeof KINDS;

/** Below the limits that reject, a state also outlives an HTTP `Idempotency-Key`, whose retry relies on it. */
const IDEMPOTENCY_KEY_S = 3600;

/** Every snapshot of a log lists all its states, so a log has at most this many, or this share of the node's limit. */
const PER_LOG = { statesMax: 100_000, share: 0.1 };
/** Once end users have used half of their room, one user gets no more than this many states, or this share of the limit. */
const PER_USER = { statesMax: 32, share: 0.01 };
const CEILING_FACTOR = 2;
/** A node that loads this multiple of its limit may have dropped states just before it stopped. */
const NEAR_CEILING_FACTOR = 1.8;

/** A trim visits every log, so it frees room for this fraction of a limit, and waits for as many new states. */
const STEP_FRACTION = 0.05;
const STEP_MAX = 10_000;
const stepOf = (statesMax: number): number => Math.min(Math.ceil(statesMax * STEP_FRACTION), STEP_MAX);

/** A trim for an append evicts at most this many idle states, because it blocks the node. */
const EVICTIONS_MAX = 2 * STEP_MAX;
/**
 * End users need half of the pool of services to be free, which can require many trims. After a trim that ended at
 * `EVICTIONS_MAX`, this many of their producers are admitted instead of waiting for the other trims.
 */
const CREDITS_PER_TRIM = EVICTIONS_MAX / 100;
/** Unless a step of new states arrives first, the states of key-scoped writers are counted this often in a retry window. */
const COUNTS_PER_WINDOW = 10;

const STATES = 'states of producers that may still retry';

const sizeOf = (tables: readonly ProducerTable[]): number => tables.reduce((sum, { size }) => sum + size, 0);

/**
 * Evicts states that were last seen before `beforeS`, until the tables have `totalMax` together. The largest tables
 * are trimmed to a common size first. Returns the evicted ids.
 */
function trimTogether(tables: readonly ProducerTable[], totalMax: number, beforeS: number): number[] {
  if (sizeOf(tables) <= totalMax) return [];
  const ascending = tables.filter(({ size }) => size > 0).sort((left, right) => left.size - right.size);
  const evicted: number[][] = [];
  let room = totalMax;
  for (const [at, table] of ascending.entries()) {
    evicted.push(table.evict(Math.floor(room / (ascending.length - at)), beforeS));
    room -= table.size;
  }
  // A table whose states must stay has used the room of the others.
  for (const table of ascending.reverse()) {
    if (room >= 0) break;
    const ids = table.evict(table.size + room, beforeS);
    evicted.push(ids);
    room += ids.length;
  }
  return evicted.flat();
}

interface ProducerLimiterOptions {
  readonly limits: LogLimits;
  readonly clock: Pick<Clock, 'monotonicMs' | 'agreement'>;
  readonly logger: Logger;
  readonly meter: Meter;
  tables(kind: ProducerKind): readonly ProducerTable[];
}

/** The states of one kind in all logs. */
export class ProducerPool {
  readonly #kind: ProducerKind;
  readonly #options: ProducerLimiterOptions;
  readonly #statesMax: number;
  readonly #logStatesMax: number;
  readonly #dropped: DroppedProducers;
  /** The number of live states. Each trim corrects it. */
  #live = 0;
  /** The states that were added since the last trim. */
  #added = 0;
  /** The live states of key-scoped writers within the retry window, by the group of their user. They are counted only while the pool is half full. */
  #groups: Map<number, number> | undefined;
  /** The time of the last count of `#groups`, and the number of states that have become live since. */
  #lastCount = { atS: Number.NEGATIVE_INFINITY, added: 0 };
  /** See `CREDITS_PER_TRIM`. */
  #credits = 0;
  /** The states that end users have added to the pool of services through this leader, in the current window. */
  #admitted = { sinceS: 0, total: 0, byUser: new Map<string, number>() };
  /** The last trim that failed to make room. Within its second, only a trim to a lower size can free more. */
  #failedTrim = { atS: -1, totalMax: 0 };
  #isLoaded = false;
  #unreported = { evicted: 0, dropped: 0, rejected: 0, reason: '' };

  constructor(kind: ProducerKind, options: ProducerLimiterOptions) {
    this.#kind = kind;
    this.#options = options;
    this.#statesMax = options.limits[KINDS[kind].limit];
    this.#logStatesMax = Math.max(PER_LOG.statesMax, Math.floor(this.#statesMax * PER_LOG.share));
    this.#dropped = new DroppedProducers(() => this.#windowS, this.#statesMax);
  }

  get nowS(): number {
    return Math.floor(this.#options.clock.monotonicMs() / 1000);
  }

  /** The window changes with the settings of other nodes. */
  get #windowS(): number {
    return Math.ceil(this.#options.limits.producerRetryWindowMs / 1000);
  }

  /** Counts a state against the room for new producers. */
  onLive(producerId: number): void {
    this.#live++;
    this.#lastCount.added++;
    if (this.#groups) increment(this.#groups, endUserGroupOf(producerId));
  }

  /** Counts a new state, and may evict states of any log. It cannot wait for a timer, which a burst would outrun. */
  onAdded(table: ProducerTable): void {
    const step = stepOf(this.#statesMax);
    const ceiling = this.#statesMax * CEILING_FACTOR;
    if (++this.#added >= step) this.#trim(this.#statesMax, EVICTIONS_MAX);
    // A table that is being rebuilt from disk is not yet one of the node's.
    if (table.size > ceiling + step) this.#drop(table.evict(ceiling, Number.POSITIVE_INFINITY));
  }

  /** Returns the error for a producer that `table` does not have, or undefined if the leader may add it. */
  rejectionOf(table: ProducerTable, producerId: number, endUser: string | undefined): KafkaError | undefined {
    const { nowS } = this;
    const guest = this.#kind === 'services' ? endUser : undefined;
    const room = guest === undefined ? this.#statesMax : Math.floor(this.#statesMax / 2);
    if (nowS - this.#admitted.sinceS > this.#windowS)
      this.#admitted = { sinceS: nowS, total: 0, byUser: new Map() };
    let reason = this.#makeRoom(table, room);
    if (!reason && this.#isOverShare(producerId, room, guest))
      reason = `the user has used its share of the ${STATES}`;
    if (!reason && table.hasDropped && this.#dropped.mayHave(producerId, nowS))
      reason = 'the node may have dropped the state of this producer, so it cannot recognize a retry';
    if (!reason) {
      if (guest !== undefined && this.#admitted.total++ < room) increment(this.#admitted.byUser, guest);
      return undefined;
    }
    this.#unreported.rejected++;
    this.#unreported.reason = reason;
    const limit = `limits.${KINDS[this.#kind].limit} (${this.#statesMax})`;
    const window = `limits.producerRetryWindowMs (${this.#options.limits.producerRetryWindowMs})`;
    // Every client retries this error with the same sequence numbers, and knows that nothing was written.
    return new KafkaError(
      'NOT_ENOUGH_REPLICAS',
      `${reason}; retry later, reuse producers, or raise ${limit}; an idle producer is kept for ${window}`,
    );
  }

  /** Trims if `table` cannot take a state within `room`. Returns the reason if it still cannot. */
  #makeRoom(table: ProducerTable, room: number): string | undefined {
    if (!this.#shortageOf(table, room) || this.#useCredit(table)) return undefined;
    const { nowS } = this;
    const totalMax = room - stepOf(room);
    if (this.#failedTrim.atS === nowS && totalMax >= this.#failedTrim.totalMax)
      return this.#shortageOf(table, room);
    const isComplete = this.#trim(totalMax, EVICTIONS_MAX, table);
    const shortage = this.#shortageOf(table, room);
    if (!shortage) return undefined;
    if (isComplete) this.#failedTrim = { atS: nowS, totalMax };
    else if (room < this.#statesMax) this.#credits = CREDITS_PER_TRIM;
    return this.#useCredit(table) ? undefined : shortage;
  }

  #useCredit(table: ProducerTable): boolean {
    if (this.#credits === 0 || this.#shortageOf(table, this.#statesMax)) return false;
    this.#credits--;
    return true;
  }

  #shortageOf(table: ProducerTable, room: number): string | undefined {
    if (this.#live >= room) return `the node has no room for more ${STATES}`;
    if (table.liveSize >= this.#logStatesMax * (room / this.#statesMax))
      return `the partition has used its share of the ${STATES}`;
    return undefined;
  }

  /** `guest` names an end user who writes to the pool of services. */
  #isOverShare(producerId: number, room: number, guest: string | undefined): boolean {
    if (this.#kind === 'endUsers') this.#updateGroups();
    const { total, byUser } = this.#admitted;
    const used =
      guest !== undefined && total >= room / 2
        ? byUser.get(guest)
        : this.#groups?.get(endUserGroupOf(producerId));
    return (used ?? 0) >= Math.max(PER_USER.statesMax, this.#statesMax * PER_USER.share);
  }

  /** Trims to the limits, and reports what has happened since the last call. The first call follows the recovery. */
  trimAndReport(): void {
    const { logger, meter, tables, limits } = this.#options;
    if (!this.#isLoaded && sizeOf(tables(this.#kind)) >= this.#statesMax * NEAR_CEILING_FACTOR) {
      this.#dropped.addAll(this.nowS);
      for (const table of tables(this.#kind)) table.hasDropped = true;
    }
    this.#isLoaded = true;
    this.#trim(this.#statesMax, Number.POSITIVE_INFINITY);
    const { limit, metric } = KINDS[this.#kind];
    const { evicted, dropped, rejected, reason } = this.#unreported;
    this.#unreported = { evicted: 0, dropped: 0, rejected: 0, reason: '' };
    const fields = { [limit]: this.#statesMax, producerRetryWindowMs: limits.producerRetryWindowMs };
    if (evicted > 0) {
      meter.counter(metric).add(evicted);
      logger.info(
        { evicted, ...fields },
        `Evicted producer states at limits.${limit} that were idle for limits.producerRetryWindowMs`,
      );
    }
    if (dropped > 0) {
      meter.counter(LOG_METRICS.droppedProducers, limit).add(dropped);
      logger.warn({ dropped, ...fields }, `Dropped recent producer states at twice limits.${limit}`);
    }
    if (rejected > 0) {
      meter.counter(LOG_METRICS.rejectedProducers, limit).add(rejected);
      logger.warn({ rejected, reason, ...fields }, `Rejected new producers at limits.${limit}`);
    }
  }

  /** Evicts idle states, starting with those of `first`. Returns false if it has stopped at `evictionsMax`. */
  #trim(totalMax: number, evictionsMax: number, first?: ProducerTable): boolean {
    const { nowS } = this;
    const tables = this.#options.tables(this.#kind);
    const windowStartS = nowS - this.#windowS;
    const ceiling = this.#statesMax * CEILING_FACTOR;
    const size = sizeOf(tables);
    // Above the ceiling, every idle state that stayed would cost a recent one.
    let budget = Math.max(evictionsMax, size - ceiling);
    const evict = (table: ProducerTable, sizeMax: number, beforeS: number) => {
      budget -= table.evict(Math.max(sizeMax, table.size - budget), beforeS).length;
    };
    for (const table of first ? [first, ...tables] : tables) {
      evict(table, this.#options.limits.producersMax, Math.min(nowS - IDEMPOTENCY_KEY_S, windowStartS));
      evict(table, Math.floor(this.#logStatesMax * (totalMax / this.#statesMax)), windowStartS);
    }
    budget -= trimTogether(tables, Math.max(totalMax, sizeOf(tables) - budget), windowStartS).length;
    this.#unreported.evicted += size - sizeOf(tables);
    this.#dropped.expire(nowS);
    this.#drop(trimTogether(tables, ceiling, Number.POSITIVE_INFINITY));
    this.#live = tables.reduce((sum, { liveSize }) => sum + liveSize, 0);
    this.#added = 0;
    return budget > 0;
  }

  #drop(producerIds: readonly number[]): void {
    this.#dropped.add(producerIds, this.nowS);
    this.#unreported.dropped += producerIds.length;
  }

  #updateGroups(): void {
    if (this.#live < this.#statesMax / 2) {
      this.#groups = undefined;
      return;
    }
    const { nowS } = this;
    const { atS, added } = this.#lastCount;
    if (added < stepOf(this.#statesMax) && nowS - atS < this.#windowS / COUNTS_PER_WINDOW) return;
    this.#lastCount = { atS: nowS, added: 0 };
    const groups = new Map<number, number>();
    let total = 0;
    for (const table of this.#options.tables(this.#kind))
      for (const producerId of table.liveIdsSince(nowS - this.#windowS)) {
        increment(groups, endUserGroupOf(producerId));
        total++;
      }
    this.#groups = total < this.#statesMax / 2 ? undefined : groups;
  }
}

function increment<Key>(counts: Map<Key, number>, key: Key): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}

export class ProducerLimiter {
  readonly pools: Readonly<Record<ProducerKind, ProducerPool>>;
  readonly clock: ProducerLimiterOptions['clock'];

  constructor(options: ProducerLimiterOptions) {
    this.clock = options.clock;
    this.pools = {
      services: new ProducerPool('services', options),
      endUsers: new ProducerPool('endUsers', options),
    };
  }

  trimAndReport(): void {
    for (const pool of Object.values(this.pools)) pool.trimAndReport();
  }
}
