/**
 * Counts groups or transactional ids, in total and for each principal that created them, so that the limits
 * on their number can be enforced.
 */

import { type PersistentMap, persistentMap } from './persistent-map.ts';

interface Share {
  /**
   * The principal's name. Its groups or transactional ids all reference this string instead of holding
   * copies.
   */
  readonly owner: string;
  readonly count: number;
}

export interface Shares {
  readonly total: number;
  readonly byOwner: PersistentMap<string, Share>;
}

export const NO_SHARES: Shares = { total: 0, byOwner: persistentMap() };

/**
 * Adds `delta`, which may be negative, to the total usage count and to the count of the principal `owner`, if
 * any.
 */
export function addShare({ total, byOwner }: Shares, owner: string | null, delta: number): Shares {
  if (owner === null) return { total: total + delta, byOwner };
  const share = byOwner.get(owner) ?? { owner, count: 0 };
  const count = share.count + delta;
  return {
    total: total + delta,
    byOwner: count === 0 ? byOwner.delete(owner) : byOwner.set(owner, { owner: share.owner, count }),
  };
}

export const shareOf = ({ byOwner }: Shares, owner: string): number => byOwner.get(owner)?.count ?? 0;

/** Returns the interned copy of a principal's name, so that equal names share one string in memory. */
export const internedOwner = ({ byOwner }: Shares, owner: string | null): string | null =>
  owner === null ? null : (byOwner.get(owner)?.owner ?? owner);
