import { NODES_ONLY } from '../access.ts';
import type { RequestOf, ResponseOf } from '../api.ts';
import { api } from '../api.ts';
import { OLDEST_PROTOCOL_VERSION } from '../protocol-version.ts';
import { array, bool, int16, int32, int64, string, struct, uuid } from '../schema.ts';

/**
 * A broker says that it is alive. It is unfenced once its metadata has caught up. With `wantShutDown`, its
 * leaders are moved away first.
 */
export const BrokerHeartbeat = api({
  key: 63,
  name: 'BrokerHeartbeat',
  minVersion: 0,
  maxVersion: 0,
  access: NODES_ONLY,
  request: struct({
    brokerId: int32(),
    brokerEpoch: int64(),
    /** The last metadata index that the broker applied. */
    currentMetadataOffset: int64(),
    wantFence: bool(),
    wantShutDown: bool(),
    /** The same as in the broker's registration. A new controller learns it here. */
    catalogueVersion: int32().default(OLDEST_PROTOCOL_VERSION).sinceProtocol(3, { ignorable: true }),
    /** All replicas of the broker whose copy is damaged (compare the offline directories of KIP-858). */
    offlineReplicas: array(struct({ topicId: uuid(), partition: int32() })).sinceProtocol(3, {
      ignorable: true,
    }),
    /** The machine that the broker shares with others. Not in the registration, which may come before the level. */
    machine: string().nullable().sinceProtocol(6, { ignorable: true }).optional(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    isCaughtUp: bool(),
    isFenced: bool(),
    shouldShutDown: bool(),
  }),
});

export type BrokerHeartbeatRequest = RequestOf<typeof BrokerHeartbeat>;
export type BrokerHeartbeatResponse = ResponseOf<typeof BrokerHeartbeat>;
