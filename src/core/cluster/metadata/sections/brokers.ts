/** The part of the cluster metadata that holds the registered brokers, including fenced ones. */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { array, bool, int32, int64, string, struct, uuid } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, recordConflict, section } from '../section.ts';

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
      /**
       * The broker epoch, which is the index of the log entry that registered the broker. In the log this
       * field is -1, meaning "the index of this entry". A snapshot does not preserve entry indexes, so it
       * stores the actual epoch.
       */
      brokerEpoch: int64().default(-1),
    }),
  },
  BrokerChange: {
    id: 2,
    fields: struct({
      brokerId: int32(),
      brokerEpoch: int64(),
      /** A fenced broker leads no partition, and stays in an ISR only if no live member remains. */
      fenced: bool(),
      inControlledShutdown: bool(),
    }),
  },
  /**
   * The full list of a broker's corrupt replicas. They serve neither consumers nor followers until they are
   * rebuilt.
   */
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
      /**
       * The name of the physical machine that the broker shares with other brokers, or null if it shares
       * none. Names are compared only within a rack.
       */
      machine: string().nullable(),
    }),
  },
  /** Marks a broker as degraded or, without a cause, as recovered. A new registration also ends the mark. */
  BrokerDegradation: {
    id: 135,
    since: FEATURE_LEVEL.degradedBrokers,
    fields: struct({ brokerId: int32(), brokerEpoch: int64(), cause: string().nullable(), reason: string() }),
  },
  /** The last run in which the broker served. A log directory that has not recorded it is outdated. */
  BrokerRun: {
    id: 209,
    since: FEATURE_LEVEL.outdatedReplicas,
    fields: struct({ brokerId: int32(), brokerEpoch: int64(), runId: uuid() }),
  },
  UnregisterBroker: {
    id: 51,
    since: FEATURE_LEVEL.unregisterBroker,
    fields: struct({ brokerId: int32(), brokerEpoch: int64() }),
  },
};

/** Why the controller keeps work away from a live broker. */
export interface Degradation {
  readonly cause: 'network' | 'slow-disk' | 'full-disk' | 'lagging' | 'unstable';
  /** A sentence for operators. */
  readonly reason: string;
}

/** True if the broker cannot be relied on to read from other nodes or to write to them for its clients. */
export const isOutOfTouch = (degradation: Degradation | undefined): boolean =>
  degradation?.cause === 'network' || degradation?.cause === 'lagging';

type Key = 'brokerId' | 'brokerEpoch';

export interface BrokerImage
  extends Omit<FieldsOf<typeof records, 'RegisterBroker'>, Key>,
    Omit<FieldsOf<typeof records, 'BrokerChange'>, Key> {
  readonly id: number;
  /** The broker epoch: the index of the metadata log entry that registered the broker's current process. */
  readonly epoch: number;
  /** The replicas that this broker reports as corrupt (compare KIP-858). Usually empty. */
  readonly offlineReplicas: FieldsOf<typeof records, 'OfflineReplicas'>['replicas'];
  readonly machine: string | null;
  readonly runId?: string;
  readonly degradation?: Degradation;
}

type Brokers = PersistentMap<number, BrokerImage>;

export const brokers = section({
  empty: { brokers: persistentMap() as Brokers },
  records,

  apply: {
    RegisterBroker({ brokers }, { type, brokerId: id, brokerEpoch, ...registered }, { index }) {
      const epoch = brokerEpoch === -1 ? index : brokerEpoch;
      const initialState = { fenced: true, inControlledShutdown: false, offlineReplicas: [] };
      const machine = brokers.get(id)?.machine ?? null;
      const runId = brokers.get(id)?.runId;
      const broker = { id, epoch, ...registered, ...initialState, machine, ...(runId && { runId }) };
      return { brokers: brokers.set(id, broker) };
    },
    BrokerChange({ brokers }, record) {
      const { type, brokerId, brokerEpoch, ...changed } = record;
      return { brokers: brokers.set(brokerId, { ...registeredIn(brokers, record), ...changed }) };
    },
    OfflineReplicas({ brokers }, record) {
      const broker = { ...registeredIn(brokers, record), offlineReplicas: record.replicas };
      return { brokers: brokers.set(broker.id, broker) };
    },
    BrokerDegradation({ brokers }, record) {
      const { degradation: _, ...broker } = registeredIn(brokers, record);
      const { cause, reason } = record;
      const degradation = { cause, reason } as Degradation;
      return { brokers: brokers.set(broker.id, cause === null ? broker : { ...broker, degradation }) };
    },
    UnregisterBroker: ({ brokers }, record) => ({
      brokers: brokers.delete(registeredIn(brokers, record).id),
    }),
    BrokerRun({ brokers }, record) {
      const broker = { ...registeredIn(brokers, record), runId: record.runId };
      return { brokers: brokers.set(broker.id, broker) };
    },
    BrokerMachine({ brokers }, record) {
      const broker = { ...registeredIn(brokers, record), machine: record.machine };
      return { brokers: brokers.set(broker.id, broker) };
    },
  },

  *recordsOf({ brokers }) {
    for (const [brokerId, { epoch: brokerEpoch, degradation, runId, ...broker }] of inOrder(brokers)) {
      yield { type: 'RegisterBroker', brokerId, brokerEpoch, ...broker };
      yield { type: 'BrokerChange', brokerId, brokerEpoch, ...broker };
      const { offlineReplicas: replicas, machine } = broker;
      if (replicas.length > 0) yield { type: 'OfflineReplicas', brokerId, brokerEpoch, replicas };
      if (machine !== null) yield { type: 'BrokerMachine', brokerId, brokerEpoch, machine };
      if (runId) yield { type: 'BrokerRun', brokerId, brokerEpoch, runId };
      if (degradation) yield { type: 'BrokerDegradation', brokerId, brokerEpoch, ...degradation };
    }
  },
});

/** Returns the broker that a record refers to. Throws if the broker epoch does not match. */
function registeredIn(
  brokers: Brokers,
  record: { readonly brokerId: number; readonly brokerEpoch: number },
): BrokerImage {
  const broker = brokers.get(record.brokerId);
  if (broker?.epoch !== record.brokerEpoch) throw recordConflict(record, broker);
  return broker;
}

const namesOfLists = new WeakMap<BrokerImage['offlineReplicas'], ReadonlySet<string>>();

/**
 * Converts a broker's list of corrupt replicas to a cached set of `<topicId>-<partition>` strings. The list
 * holds all of the broker's replicas if it lost its data directory, and searching it once per partition would
 * then take quadratic time.
 */
export function namesOf(replicas: BrokerImage['offlineReplicas']): ReadonlySet<string> {
  const known = namesOfLists.get(replicas);
  if (known) return known;
  const names = new Set(replicas.map(({ topicId, partition }) => `${topicId}-${partition}`));
  namesOfLists.set(replicas, names);
  return names;
}
