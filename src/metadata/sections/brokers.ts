/** The registered brokers, alive or fenced. */

import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { array, bool, int32, int64, string, struct, uuid } from '../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section, unfit } from '../section.ts';

const records = {
  RegisterBroker: {
    id: 1,
    fields: struct({
      brokerId: int32(),
      incarnationId: uuid(),
      directoryId: uuid(),
      listeners: array(struct({ name: string(), host: string(), port: int32() })),
      rack: string().nullable(),
      cleanShutdown: bool(),
      /** -1 in a proposed record, which stands for the index of its entry. Snapshots carry the number. */
      brokerEpoch: int64().default(-1),
    }),
  },
  BrokerChange: {
    id: 2,
    fields: struct({
      brokerId: int32(),
      brokerEpoch: int64(),
      /** A fenced broker leads nothing, and is in no ISR except as its last member. */
      fenced: bool(),
      inControlledShutdown: bool(),
    }),
  },
  /** All damaged replicas of a broker. They can be neither read nor followed until they are rebuilt. */
  OfflineReplicas: {
    id: 17,
    since: FEATURE_LEVEL.offlineReplicas,
    fields: struct({
      brokerId: int32(),
      brokerEpoch: int64(),
      replicas: array(struct({ topicId: uuid(), partition: int32() })),
    }),
  },
  BrokerMachine: {
    id: 50,
    since: FEATURE_LEVEL.machines,
    fields: struct({
      brokerId: int32(),
      brokerEpoch: int64(),
      /** Within its rack. Null when the broker has a machine of its own. */
      machine: string().nullable(),
    }),
  },
};

type Key = 'brokerId' | 'brokerEpoch';

export interface BrokerImage
  extends Omit<FieldsOf<typeof records, 'RegisterBroker'>, Key>,
    Omit<FieldsOf<typeof records, 'BrokerChange'>, Key> {
  readonly id: number;
  /** The index of the entry that registered this incarnation. */
  readonly epoch: number;
  /** The replicas whose copy on this broker is damaged, as it reports (compare KIP-858). Mostly empty. */
  readonly offlineReplicas: FieldsOf<typeof records, 'OfflineReplicas'>['replicas'];
  readonly machine: string | null;
}

type Brokers = PersistentMap<number, BrokerImage>;

export const brokers = section({
  empty: { brokers: persistentMap() as Brokers },
  records,

  apply: {
    RegisterBroker({ brokers }, { type, brokerId: id, brokerEpoch, ...registered }, { index }) {
      const epoch = brokerEpoch === -1 ? index : brokerEpoch;
      const unproven = { fenced: true, inControlledShutdown: false, offlineReplicas: [] };
      const machine = brokers.get(id)?.machine ?? null;
      return { brokers: brokers.set(id, { id, epoch, ...registered, ...unproven, machine }) };
    },
    BrokerChange({ brokers }, record) {
      const { type, brokerId, brokerEpoch, ...changed } = record;
      return { brokers: brokers.set(brokerId, { ...registeredIn(brokers, record), ...changed }) };
    },
    OfflineReplicas({ brokers }, record) {
      const broker = { ...registeredIn(brokers, record), offlineReplicas: record.replicas };
      return { brokers: brokers.set(broker.id, broker) };
    },
    BrokerMachine({ brokers }, record) {
      const broker = { ...registeredIn(brokers, record), machine: record.machine };
      return { brokers: brokers.set(broker.id, broker) };
    },
  },

  *recordsOf({ brokers }) {
    for (const [brokerId, { epoch: brokerEpoch, ...broker }] of inOrder(brokers)) {
      yield { type: 'RegisterBroker', brokerId, brokerEpoch, ...broker };
      yield { type: 'BrokerChange', brokerId, brokerEpoch, ...broker };
      const { offlineReplicas: replicas, machine } = broker;
      if (replicas.length > 0) yield { type: 'OfflineReplicas', brokerId, brokerEpoch, replicas };
      if (machine !== null) yield { type: 'BrokerMachine', brokerId, brokerEpoch, machine };
    }
  },
});

/** Returns the broker that a record is about, which is still the same incarnation. */
function registeredIn(
  brokers: Brokers,
  record: { readonly brokerId: number; readonly brokerEpoch: number },
): BrokerImage {
  const broker = brokers.get(record.brokerId);
  if (broker?.epoch !== record.brokerEpoch) throw unfit(record, broker);
  return broker;
}

const namesOfLists = new WeakMap<BrokerImage['offlineReplicas'], ReadonlySet<string>>();

/**
 * Returns the replicas as a set of `<topicId>-<partition>`. The set is kept for each list, because a lost
 * folder damages all copies of a broker, and each partition looks for its own.
 */
export function namesOf(replicas: BrokerImage['offlineReplicas']): ReadonlySet<string> {
  const known = namesOfLists.get(replicas);
  if (known) return known;
  const names = new Set(replicas.map(({ topicId, partition }) => `${topicId}-${partition}`));
  namesOfLists.set(replicas, names);
  return names;
}
