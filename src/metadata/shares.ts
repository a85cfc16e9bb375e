/** Counts how much of a cluster-wide limit is in use, in total and by each principal. */

import { type PersistentMap, persistentMap } from './persistent-map.ts';

interface Share {
  /** The interned principal name, so that a million ids do not each hold a copy. */
  readonly owner: string;
  readonly count: number;
}

export interface Shares {
  readonly total: number;
  readonly byOwner: PersistentMap<string, Share>;
}

export const NO_SHARES: Shares = { total: 0, byOwner: persistentMap() };

/** Adds to the total, and to the share of the owner if there is one. `delta` may be negative. */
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

/** Returns the shared copy of an owner's name. */
export const internedOwner = ({ byOwner }: Shares, owner: string | null): string | null =>
  owner === null ? null : (byOwner.get(owner)?.owner ?? owner);
