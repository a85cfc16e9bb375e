/** The postponements and rate limit intervals of the keys of share groups, so that they survive a failover. */

import { inStableOrder } from '../../../core/cluster/metadata/in-order.ts';
import { type PersistentMap, persistentMap } from '../../../core/cluster/metadata/persistent-map.ts';
import { section } from '../../../core/cluster/metadata/section.ts';
import { groups } from '../../../core/cluster/metadata/sections/groups.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { string, struct } from '../../../core/protocol/schema.ts';
import { keyUsageChanges, type WriteShareStateRequest } from '../../protocol/messages/write-share-state.ts';

const records = {
  ShareKeyUsage: {
    id: 200,
    since: FEATURE_LEVEL.keyFairness,
    fields: struct({ groupId: string(), ...keyUsageChanges }),
  },
};

/** What one write of a partition leader changes. */
export type KeyUsageChanges = NonNullable<WriteShareStateRequest['partitions'][number]['keyUsage']>;
/** The postponement and the latest rate limit interval of one key. */
export type KeyUsage = Readonly<KeyUsageChanges['keys'][number]>;

/** The part of the metadata image that this section maintains. */
export interface KeyUsageState {
  /** Keyed by group id and by the key's hash in decimal. */
  readonly keyUsages: PersistentMap<string, PersistentMap<string, KeyUsage>>;
}

/** A start far in the future comes from a wrong clock, and must not block the key until then. */
export const isInInterval = ({ startedMs }: KeyUsage, nowMs: number, intervalMs: number): boolean =>
  Math.abs(nowMs - startedMs) < intervalMs;

/** True while a usage limits its key. */
export const isInEffect = (usage: KeyUsage, nowMs: number, intervalMs: number): boolean =>
  usage.postponedUntilMs > nowMs || isInInterval(usage, nowMs, intervalMs);

export const keyUsage = section({
  empty: { keyUsages: persistentMap() } as KeyUsageState,
  records,
  otherRecords: { RemoveGroup: groups.records.RemoveGroup },

  apply: {
    ShareKeyUsage({ keyUsages }, { groupId, keys, expiry }) {
      const before = keyUsages.get(groupId) ?? persistentMap<string, KeyUsage>();
      const after = before.withMutations((next) => {
        if (expiry)
          for (const [key, usage] of before)
            if (!isInEffect(usage, expiry.nowMs, expiry.intervalMs)) next.delete(key);
        for (const usage of keys) {
          const key = String(usage.key);
          // The leader of another priority may not have seen a postponement yet.
          const postponedUntilMs = Math.max(usage.postponedUntilMs, next.get(key)?.postponedUntilMs ?? 0);
          next.set(key, { ...usage, postponedUntilMs });
        }
      });
      return { keyUsages: after.size > 0 ? keyUsages.set(groupId, after) : keyUsages.delete(groupId) };
    },
    RemoveGroup: ({ keyUsages }, { groupId }) => ({ keyUsages: keyUsages.delete(groupId) }),
  },

  *recordsOf({ keyUsages }) {
    for (const [groupId, usages] of inStableOrder(keyUsages))
      for (const [, usage] of inStableOrder(usages))
        yield { type: 'ShareKeyUsage', groupId, keys: [usage], expiry: null };
  },
});
