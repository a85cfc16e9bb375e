/** The values that each registered node has for the settings that must agree. They stay while the node is down. */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { type ReportedSettings, reportedSettings } from '../../../protocol/messages/node-settings.ts';
import { int32, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { section } from '../section.ts';
import { brokers } from './brokers.ts';

export const nodeSettings = section({
  empty: { nodeSettings: persistentMap() as PersistentMap<number, ReportedSettings> },
  records: {
    /** Replaces all values of a node. */
    NodeSettings: {
      id: 201,
      since: FEATURE_LEVEL.comparedSettings,
      fields: struct({ brokerId: int32(), settings: reportedSettings() }),
    },
  },
  otherRecords: { UnregisterBroker: brokers.records.UnregisterBroker },
  apply: {
    NodeSettings: ({ nodeSettings }, { brokerId, settings }) => ({
      nodeSettings: nodeSettings.set(brokerId, settings),
    }),
    UnregisterBroker: ({ nodeSettings }, { brokerId }) => ({ nodeSettings: nodeSettings.delete(brokerId) }),
  },
  *recordsOf({ nodeSettings }) {
    for (const [brokerId, settings] of inOrder(nodeSettings))
      yield { type: 'NodeSettings', brokerId, settings };
  },
});
