import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { int32, string, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { section } from '../section.ts';

const NONE = persistentMap<string, string>();

/** The pseudo broker id under which cluster-wide defaults are stored. */
export const ALL_BROKERS = -1;

/** Dynamic broker configs. They are kept when a broker registers again. */
export const brokerConfigs = section({
  /** The dynamic config values, keyed by broker id (or `ALL_BROKERS`) and then by config name. */
  empty: { brokerConfigs: persistentMap() as PersistentMap<number, PersistentMap<string, string>> },

  records: {
    /** Sets one dynamic broker config. A null value resets the config to its default. */
    BrokerConfig: {
      id: 24,
      since: FEATURE_LEVEL.brokerConfigs,
      fields: struct({ brokerId: int32(), name: string(), value: string().nullable() }),
    },
  },

  apply: {
    BrokerConfig({ brokerConfigs }, { brokerId, name, value }) {
      const before = brokerConfigs.get(brokerId) ?? NONE;
      const after = value === null ? before.delete(name) : before.set(name, value);
      const isEmpty = after.size === 0;
      return { brokerConfigs: isEmpty ? brokerConfigs.delete(brokerId) : brokerConfigs.set(brokerId, after) };
    },
  },

  *recordsOf({ brokerConfigs }) {
    for (const [brokerId, configs] of inOrder(brokerConfigs))
      for (const [name, value] of inOrder(configs)) yield { type: 'BrokerConfig', brokerId, name, value };
  },
});
