/**
 * Remembers the data directories of unregistered brokers, so that a supervisor which restarts such a node does not
 * bring it back. A node with the same id and a new directory is a new node, and may join.
 */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { int32, struct, uuid } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { persistentMap } from '../persistent-map.ts';
import { section } from '../section.ts';

const records = {
  /** Keeps a broker's directory out of the cluster or, without a directory, admits the broker again. */
  RemovedBroker: {
    id: 208,
    since: FEATURE_LEVEL.removedBrokers,
    fields: struct({ brokerId: int32(), directoryId: uuid().nullable() }),
  },
};

export const removedBrokers = section({
  empty: {
    /** The directory id of each removed broker, keyed by broker id. */
    removedBrokers: persistentMap<number, string>(),
  },
  records,

  apply: {
    RemovedBroker: ({ removedBrokers }, { brokerId, directoryId }) => ({
      removedBrokers:
        directoryId === null ? removedBrokers.delete(brokerId) : removedBrokers.set(brokerId, directoryId),
    }),
  },

  *recordsOf({ removedBrokers }) {
    for (const [brokerId, directoryId] of inOrder(removedBrokers))
      yield { type: 'RemovedBroker', brokerId, directoryId };
  },
});
