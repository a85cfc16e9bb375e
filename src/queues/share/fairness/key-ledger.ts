/**
 * The postponements and rate limits of a group's keys on one node, as a pure core. Deliveries do not wait for their
 * write. The stored usage adds what former leaders and other nodes have counted.
 */

import type { Fairness } from '../../../core/cluster/metadata/group-config.ts';
import type { PersistentMap } from '../../../core/cluster/metadata/persistent-map.ts';
import {
  isInEffect,
  isInInterval,
  type KeyUsage,
  type KeyUsageChanges,
} from '../../metadata/sections/key-usage.ts';
import type { Allowance } from './key-turns.ts';

export const UNLIMITED: Allowance = { records: Number.POSITIVE_INFINITY, untilMs: 0 };
/** An expiry visits all keys on all nodes, so it waits this long for each of them, and at least a second. */
const EXPIRY_MS_PER_KEY = 0.1;
const EXPIRY_MS_MIN = 1_000;

type RateLimit = Fairness['rateLimit'];

export class KeyLedger {
  readonly #own = new Map<number, KeyUsage>();
  readonly #stored: () => PersistentMap<string, KeyUsage> | undefined;
  readonly #keysMax: number;
  #expiredAtMs = Number.NEGATIVE_INFINITY;

  constructor(stored: () => PersistentMap<string, KeyUsage> | undefined, keysMax: number) {
    this.#stored = stored;
    this.#keysMax = keysMax;
  }

  /** True if no further key can be counted. */
  get isFull(): boolean {
    return this.#size >= this.#keysMax;
  }

  usageOf(key: number): KeyUsage | undefined {
    const own = this.#own.get(key);
    const stored = this.#stored()?.get(String(key));
    if (!own || !stored) return own ?? stored;
    const postponedUntilMs = Math.max(own.postponedUntilMs, stored.postponedUntilMs);
    return postponedUntilMs === own.postponedUntilMs ? own : { ...own, postponedUntilMs };
  }

  /** Adopts what another node has counted while it led a partition that now returns to this one. */
  catchUp(): void {
    const all = this.#stored();
    for (const [key, own] of this.#own) {
      const stored = all?.get(String(key));
      if (stored && (stored.startedMs - own.startedMs || stored.deliveries - own.deliveries) > 0)
        this.#own.set(key, { ...stored, postponedUntilMs: own.postponedUntilMs });
    }
  }

  allowanceOf(key: number, limit: RateLimit, nowMs: number): Allowance {
    const usage = this.usageOf(key);
    if (usage && usage.postponedUntilMs > nowMs) return { records: 0, untilMs: usage.postponedUntilMs };
    if (!limit) return UNLIMITED;
    if (!usage && this.isFull) return { records: 0, untilMs: nowMs + EXPIRY_MS_MIN };
    if (!usage || !isInInterval(usage, nowMs, limit.intervalMs))
      return { records: limit.records, untilMs: 0 };
    const records = Math.max(0, limit.records - usage.deliveries);
    return { records, untilMs: records > 0 ? 0 : usage.startedMs + limit.intervalMs };
  }

  /** Counts deliveries. An interval starts with the first one after the previous interval has ended. */
  count(key: number, deliveries: number, intervalMs: number, nowMs: number): void {
    const usage = this.usageOf(key) ?? unused(key);
    this.#own.set(
      key,
      usage.deliveries > 0 && isInInterval(usage, nowMs, intervalMs)
        ? { ...usage, deliveries: usage.deliveries + deliveries }
        : { ...usage, startedMs: Math.floor(nowMs), deliveries },
    );
  }

  /** Takes back the deliveries of records that were returned unprocessed, if they count in the present interval. */
  refund(key: number, deliveries: number, deliveredAtMs: number): void {
    const usage = this.#own.get(key);
    // The two times are rounded separately.
    if (usage && deliveredAtMs + 2 >= usage.startedMs)
      this.#own.set(key, { ...usage, deliveries: Math.max(0, usage.deliveries - deliveries) });
  }

  /** Never shortens a postponement. It has no effect on a new key while the ledger is full. */
  postpone(key: number, untilMs: number): void {
    const usage = this.usageOf(key) ?? (this.isFull ? undefined : unused(key));
    if (usage && untilMs > usage.postponedUntilMs)
      this.#own.set(key, { ...usage, postponedUntilMs: untilMs });
  }

  /** Forgets the keys that are no longer limited, if that is due. The caller must store the result. */
  expire(limit: RateLimit, nowMs: number): KeyUsageChanges['expiry'] {
    const waitMs = Math.max(EXPIRY_MS_MIN, this.#size * EXPIRY_MS_PER_KEY);
    if (this.#size === 0 || Math.abs(nowMs - this.#expiredAtMs) < waitMs) return null;
    this.#expiredAtMs = nowMs;
    const intervalMs = limit?.intervalMs ?? 0;
    for (const [key, usage] of this.#own) if (!isInEffect(usage, nowMs, intervalMs)) this.#own.delete(key);
    const isAnyOver = this.#stored()?.find((usage) => !isInEffect(usage, nowMs, intervalMs));
    return isAnyOver ? { nowMs: Math.floor(nowMs), intervalMs } : null;
  }

  get #size(): number {
    return Math.max(this.#own.size, this.#stored()?.size ?? 0);
  }
}

const unused = (key: number): KeyUsage => ({ key, postponedUntilMs: 0, startedMs: 0, deliveries: 0 });
