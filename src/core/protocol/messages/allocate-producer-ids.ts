import { NODES_ONLY } from '../access/access.ts';
import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { int8, int16, int32, int64, struct } from '../schema.ts';

/** The counters from which blocks are allocated. The last two hold the serial numbers of owned ids. */
export const ID_POOL = {
  /** The same counter as `unowned`, for a broker that does not know yet that ids have owners. */
  beforeOwnership: 0,
  unowned: 1,
  services: 2,
  endUsers: 3,
} as const;

/** Requests a block of producer ids from the controller, which the broker then assigns to producers. */
export const AllocateProducerIds = api({
  key: 67,
  name: 'AllocateProducerIds',
  access: NODES_ONLY,
  request: struct({
    brokerId: int32(),
    brokerEpoch: int64(),
    pool: int8().sinceProtocol(14).optional(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    producerIdStart: int64(),
    producerIdLen: int32(),
  }),
});

export type AllocateProducerIdsRequest = RequestOf<typeof AllocateProducerIds>;
export type AllocateProducerIdsResponse = ResponseOf<typeof AllocateProducerIds>;
