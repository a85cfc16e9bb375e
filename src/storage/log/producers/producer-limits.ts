/**
 * Bounds the producer states of a node. Key-scoped writers are many and can create states at will, so their states
 * are kept apart from those of services, have their own limit, and are also bounded per user.
 */

import type { Logger, Meter } from '../../../platform/ports.ts';
import { endUserGroupOf } from '../../../protocol/records/producer-id-ranges.ts';
import type { LogLimits } from '../log-config.ts';
import { LOG_METRICS } from '../metrics.ts';

const KINDS = {
  services: { limit: 'producerStatesMax', metric: LOG_METRICS.evictedProducers },
  endUsers: { limit: 'endUsersProducersMax', metric: LOG_METRICS.evictedEndUserProducers },
} as const;

export type ProducerKind = keyof typeof KINDS;

/** The states of one kind in one log, least recently active first. */
export interface ProducerTable {
  readonly size: number;
  values(): Iterable<{ readonly producerId: number; readonly txnStartOffset: number }>;
  delete(producerId: number): void;
}

/** A trim visits every log, so it waits for new states: this fraction of the limit, up to a maximum. */
const UNTRIMMED_FRACTION = 0.05;
const UNTRIMMED_MAX = 10_000;

/** A user who starts more producers than this evicts only the states of its own group. */
const PRODUCERS_PER_GROUP_MAX = 32;

/** The states of key-scoped writers in one log by producer id, least recently set first. */
export class EndUserProducers<Entry> {
  readonly #entries = new Map<number, Entry>();
  /** The producer ids of each group, in the same order. */
  readonly #groups = new Map<number, number[]>();

  get size(): number {
    return this.#entries.size;
  }

  get(producerId: number): Entry | undefined {
    return this.#entries.get(producerId);
  }

  values(): IterableIterator<Entry> {
    return this.#entries.values();
  }

  set(producerId: number, entry: Entry): void {
    this.delete(producerId);
    this.#entries.set(producerId, entry);
    const ids = this.#groups.get(endUserGroupOf(producerId)) ?? [];
    this.#groups.set(endUserGroupOf(producerId), ids);
    if (ids.push(producerId) > PRODUCERS_PER_GROUP_MAX) this.delete(ids[0] as number);
  }

  delete(producerId: number): void {
    if (!this.#entries.delete(producerId)) return;
    const ids = this.#groups.get(endUserGroupOf(producerId)) ?? [];
    ids.splice(ids.indexOf(producerId), 1);
    if (ids.length === 0) this.#groups.delete(endUserGroupOf(producerId));
  }
}

/**
 * Evicts the least recently active states until `size` remain. States with an open transaction stay, because they
 * define the last stable offset. So does the newest, whose batch is the most likely to be retried.
 */
export function trimProducers(table: ProducerTable, size: number): void {
  let unvisited = table.size;
  for (const { producerId, txnStartOffset } of table.values()) {
    if (table.size <= size || --unvisited === 0) return;
    if (txnStartOffset < 0) table.delete(producerId);
  }
}

/**
 * Trims the largest tables to a common size, so that together they have `totalMax` states. Returns the evictions.
 * Ages are not compared across logs, because recovery dates the states that it replays by when their log was loaded.
 */
function trimTogether(tables: readonly ProducerTable[], totalMax: number): number {
  if (tables.reduce((sum, { size }) => sum + size, 0) <= totalMax) return 0;
  const ascending = tables.filter(({ size }) => size > 0).sort((left, right) => left.size - right.size);
  let [left, evicted] = [totalMax, 0];
  for (const [at, table] of ascending.entries()) {
    const { size } = table;
    trimProducers(table, Math.floor(left / (ascending.length - at)));
    evicted += size - table.size;
    left -= table.size;
  }
  return evicted;
}

interface ProducerLimiterOptions {
  readonly limits: LogLimits;
  readonly logger: Logger;
  readonly meter: Meter;
  tables(kind: ProducerKind): readonly ProducerTable[];
}

/** Enforces the limits over all logs. It trims as states are added, because a burst or a recovery outruns a timer. */
export class ProducerLimiter {
  readonly #options: ProducerLimiterOptions;
  readonly #untrimmed = { services: 0, endUsers: 0 };
  readonly #unreported = { services: 0, endUsers: 0 };

  constructor(options: ProducerLimiterOptions) {
    this.#options = options;
  }

  readonly onAdded = (kind: ProducerKind, count: number): void => {
    const statesMax = this.#options.limits[KINDS[kind].limit];
    this.#untrimmed[kind] += count;
    if (this.#untrimmed[kind] >= Math.min(statesMax * UNTRIMMED_FRACTION, UNTRIMMED_MAX)) this.#trim(kind);
  };

  /** Trims to the limits, and reports all evictions since the last call. */
  trimAndReport(): void {
    const { limits, logger, meter } = this.#options;
    for (const kind of ['services', 'endUsers'] as const) {
      this.#trim(kind);
      const { limit, metric } = KINDS[kind];
      const evicted = this.#unreported[kind];
      if (evicted === 0) continue;
      this.#unreported[kind] = 0;
      meter.counter(metric).add(evicted);
      logger.info({ evicted, [limit]: limits[limit] }, `Evicted producer states at limits.${limit}`);
    }
  }

  #trim(kind: ProducerKind): void {
    const { limits, tables } = this.#options;
    this.#untrimmed[kind] = 0;
    this.#unreported[kind] += trimTogether(tables(kind), limits[KINDS[kind].limit]);
  }
}
