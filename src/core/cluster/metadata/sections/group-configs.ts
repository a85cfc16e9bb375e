/** Group configs. As in Kafka, they can be set before their group exists, and they outlive it. */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { string, struct } from '../../../protocol/schema.ts';
import { parseShareConfig, type ShareGroupConfig } from '../group-config.ts';
import { inOrder, inStableOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { section } from '../section.ts';

/** The configs of one group. */
export interface GroupConfigImage {
  /** The values that were set, keyed by config name. */
  readonly overrides: PersistentMap<string, string>;
  /** The parsed overrides, without the cluster-wide defaults that `shareConfigOf` adds. */
  readonly share: ShareGroupConfig;
}

const NONE = persistentMap<string, string>();

export const groupConfigs = section({
  /** The configs of the groups that override any default, keyed by group id. */
  empty: { groupConfigs: persistentMap<string, GroupConfigImage>() },

  records: {
    /** Sets one group config. A null value resets the config to its default. */
    GroupConfig: {
      id: 61,
      since: FEATURE_LEVEL.shareGroups,
      fields: struct({ groupId: string(), name: string(), value: string().nullable() }),
    },
  },

  apply: {
    GroupConfig({ groupConfigs }, { groupId, name, value }) {
      const before = groupConfigs.get(groupId)?.overrides ?? NONE;
      const overrides = value === null ? before.delete(name) : before.set(name, value);
      if (overrides.size === 0) return { groupConfigs: groupConfigs.delete(groupId) };
      return { groupConfigs: groupConfigs.set(groupId, { overrides, share: parseShareConfig(overrides) }) };
    },
  },

  *recordsOf({ groupConfigs }) {
    for (const [groupId, { overrides }] of inStableOrder(groupConfigs))
      for (const [name, value] of inOrder(overrides)) yield { type: 'GroupConfig', groupId, name, value };
  },
});
