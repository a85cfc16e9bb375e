import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { int32, string, struct } from '../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { section } from '../section.ts';

const NONE = persistentMap<string, string>();

/** Stands for all brokers that do not have a config themselves. */
export const ALL_BROKERS = -1;

/** Configs of brokers, which outlast their registrations. */
export const brokerConfigs = section({
  /** By broker id (or `ALL_BROKERS`), then by name. */
  empty: { brokerConfigs: persistentMap() as PersistentMap<number, PersistentMap<string, string>> },

  records: {
    /** A null removes the config, so that its default is in force. */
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
