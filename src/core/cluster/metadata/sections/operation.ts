/** The running operation of the cluster, or else its last one. `protocol/scaling/operation.ts` explains the fields. */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { goalFields, moveFields, stateFields } from '../../../protocol/messages/cluster-operations.ts';
import type { Operation } from '../../../protocol/scaling/operation.ts';
import { array, int32, int64, struct } from '../../../protocol/schema.ts';
import { section } from '../section.ts';
import { brokers } from './brokers.ts';

const amount = () => struct({ partitions: int32(), bytes: int64() });

const records = {
  Operation: {
    id: 250,
    since: FEATURE_LEVEL.operations,
    fields: struct({
      ...stateFields,
      goal: struct(goalFields),
      cordoned: array(int32()),
      targetVoters: array(int32()),
      balancesLeft: int32(),
      /** Null keeps the list of the previous record, which can have an item for every partition. */
      moves: array(struct(moveFields)).nullable(),
      moved: amount(),
      waiting: amount(),
      dead: array(int32()),
      awaited: array(int32()),
    }),
  },
};

/** A broker that shows a sign of life must be down for the whole delay again before it is replaced. */
const revived = (operation: Operation | undefined, brokerId: number) =>
  operation?.dead.includes(brokerId)
    ? { operation: { ...operation, dead: operation.dead.filter((id) => id !== brokerId) } }
    : {};

export const operation = section({
  empty: { operation: undefined as Operation | undefined },
  records,
  otherRecords: {
    RegisterBroker: brokers.records.RegisterBroker,
    BrokerChange: brokers.records.BrokerChange,
  },

  apply: {
    Operation: ({ operation }, { type, moves, ...fields }) => ({
      operation: { ...fields, moves: moves ?? operation?.moves ?? [] } as Operation,
    }),
    RegisterBroker: ({ operation }, { brokerId }) => revived(operation, brokerId),
    BrokerChange: ({ operation }, { brokerId, fenced }) => (fenced ? {} : revived(operation, brokerId)),
  },

  *recordsOf({ operation }) {
    if (operation) yield { type: 'Operation', ...operation };
  },
});
