/**
 * Computes throttle times for client quotas (KIP-13, KIP-124). This module does no I/O: `throttle.ts`
 * measures each request's usage and applies the delays.
 */

import { type ClientQuotaKey, quotaScopes } from '../../../cluster/metadata/client-quotas.ts';
import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import { nodeDigests } from '../../../platform/crypto/digests.ts';
import { TokenBucket } from '../../../platform/time/token-bucket.ts';
import { bytesOf, toBase64 } from '../../../protocol/access/scram.ts';
import { formerQuotaUserOf } from '../../../security/principal.ts';

type Quotas = MetadataImage['clientQuotas'];

/** The amount that one request has used of each quota. */
export type Usage = Readonly<Partial<Record<ClientQuotaKey, number>>>;

export interface Throttle {
  readonly key: ClientQuotaKey;
  readonly quota: number;
  readonly waitMs: number;
  /** True if this quota has not throttled the client within the last `QUIET_MS`. */
  readonly isFirst: boolean;
}

interface Limit {
  readonly key: ClientQuotaKey;
  readonly quota: number;
  readonly bucket: Bucket;
}

interface Bucket {
  readonly tokens: TokenBucket;
  throttledAtMs: number;
  /**
   * The time at which the client's throttling ends. If the client is not throttled, this is the time at
   * which its usage was last recorded.
   */
  paidAtMs: number;
}

export interface Client {
  readonly user: string;
  readonly clientId: string;
}

/**
 * Charges `amount` to a token bucket. Returns the milliseconds until the client is back within its quota, or
 * 0 if it has not exceeded it.
 */
function take(bucket: Bucket, amount: number, quota: number, nowMs: number): number {
  const waitMs = bucket.tokens.take(amount, quota, nowMs);
  bucket.paidAtMs = nowMs + waitMs;
  return waitMs;
}

/** Records a throttle, and returns whether it is the bucket's first within `QUIET_MS`. */
function noteThrottle(bucket: Bucket, nowMs: number): boolean {
  const isFirst = nowMs - bucket.throttledAtMs > QUIET_MS;
  bucket.throttledAtMs = nowMs;
  return isFirst;
}

/**
 * The maximum number of clients whose quotas are cached. At this size the cache is cleared, and idle token
 * buckets are evicted.
 */
const CLIENTS_MAX = 10_000;
/**
 * Throttling is logged only if the same token bucket has not caused any for this long. A bucket that is
 * unused for this long has also refilled completely, so it can be evicted.
 */
const QUIET_MS = 60_000;

/**
 * The maximum length of a cache key. Longer names are hashed, because clients choose their own ids and could
 * otherwise exhaust memory.
 */
const NAME_LENGTH_MAX = 500;

const shortened = (name: string): string =>
  name.length <= NAME_LENGTH_MAX ? name : toBase64(nodeDigests.hash('sha256', bytesOf(name)));

function limitOf(limits: readonly Limit[], key: ClientQuotaKey): Limit | undefined {
  for (const limit of limits) if (limit.key === key) return limit;
  return undefined;
}

export class ClientQuotaLimiter {
  #quotas: Quotas | undefined;
  /** Caches the limits by user and client id until the quotas change. Nested maps need no key per request. */
  readonly #clients = new Map<string, Map<string, readonly Limit[]>>();
  /**
   * The number of cache misses since the last eviction. Names that are too long to cache count toward `CLIENTS_MAX`
   * too, because each may still have created a token bucket that must eventually be evicted.
   */
  #misses = 0;
  /** Token buckets by quota key and by the entity that shares the quota. They survive quota changes. */
  readonly #buckets = new Map<string, Bucket>();

  /** True if the client has the quota `key` or, without a key, any quota. */
  applies(quotas: Quotas, { user, clientId }: Client, nowMs: number, key?: ClientQuotaKey): boolean {
    const limits = this.#limitsOf(quotas, user, clientId, nowMs);
    return key === undefined ? limits.length > 0 : limitOf(limits, key) !== undefined;
  }

  /** Charges a request's usage, and returns the longest resulting throttle, if any. */
  charge(quotas: Quotas, user: string, clientId: string, usage: Usage, nowMs: number): Throttle | undefined {
    let longest: Throttle | undefined;
    for (const { key, quota, bucket } of this.#limitsOf(quotas, user, clientId, nowMs)) {
      const used = usage[key];
      if (used === undefined) continue;
      const waitMs = take(bucket, used, quota, nowMs);
      if (waitMs === 0) continue;
      const isFirst = noteThrottle(bucket, nowMs);
      if (waitMs > (longest?.waitMs ?? 0)) longest = { key, quota, waitMs, isFirst };
    }
    return longest;
  }

  /**
   * Charges `amount` to one quota before a request runs. If the client is still in debt, nothing is charged
   * and a throttle is returned; the caller must then reject the request.
   */
  admit(
    quotas: Quotas,
    { user, clientId }: Client,
    key: ClientQuotaKey,
    amount: number,
    nowMs: number,
  ): Throttle | undefined {
    const limit = limitOf(this.#limitsOf(quotas, user, clientId, nowMs), key);
    if (limit === undefined || amount === 0) return undefined;
    const { quota, bucket } = limit;
    const waitMs = take(bucket, 0, quota, nowMs);
    if (waitMs > 0) return { key, quota, waitMs, isFirst: noteThrottle(bucket, nowMs) };
    take(bucket, amount, quota, nowMs);
    return undefined;
  }

  /**
   * Returns a client's quota and the milliseconds until its usage is back within that quota. Returns
   * undefined if the client has no such quota.
   */
  balance(
    quotas: Quotas,
    { user, clientId }: Client,
    key: ClientQuotaKey,
    nowMs: number,
  ): { readonly quota: number; readonly debtMs: number } | undefined {
    const limit = limitOf(this.#limitsOf(quotas, user, clientId, nowMs), key);
    return limit && { quota: limit.quota, debtMs: take(limit.bucket, 0, limit.quota, nowMs) };
  }

  #limitsOf(quotas: Quotas, user: string, clientId: string, nowMs: number): readonly Limit[] {
    if (quotas !== this.#quotas) {
      this.#quotas = quotas;
      this.#clients.clear();
    }
    const known = this.#clients.get(user)?.get(clientId);
    if (known) return known;
    if (this.#misses >= CLIENTS_MAX) this.#forget(nowMs);
    this.#misses++;
    const limits = this.#find(quotas, user, clientId);
    if (user.length + clientId.length <= NAME_LENGTH_MAX)
      this.#clients.set(user, (this.#clients.get(user) ?? new Map()).set(clientId, limits));
    return limits;
  }

  #find(quotas: Quotas, user: string, clientId: string): Limit[] {
    const found = new Map<ClientQuotaKey, Limit>();
    for (const { entityKey, sharedBy } of quotaScopes(user, clientId, formerQuotaUserOf(user))) {
      for (const [name, quota] of quotas.get(entityKey)?.values ?? []) {
        const key = name as ClientQuotaKey;
        if (!found.has(key))
          found.set(key, { key, quota, bucket: this.#bucket(`${key} ${shortened(sharedBy)}`) });
      }
    }
    return [...found.values()];
  }

  #bucket(id: string): Bucket {
    const known = this.#buckets.get(id);
    if (known) return known;
    const created = { tokens: new TokenBucket(), throttledAtMs: Number.NEGATIVE_INFINITY, paidAtMs: 0 };
    this.#buckets.set(id, created);
    return created;
  }

  #forget(nowMs: number): void {
    this.#clients.clear();
    this.#misses = 0;
    for (const [id, { paidAtMs }] of this.#buckets) if (nowMs - paidAtMs > QUIET_MS) this.#buckets.delete(id);
  }
}
