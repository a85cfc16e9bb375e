import { NODES_ONLY } from '../access.ts';
import type { RequestOf, ResponseOf } from '../api.ts';
import { api } from '../api.ts';
import { int16, int32, int64, struct } from '../schema.ts';

/** Requests a block of producer ids from the controller, which the broker then assigns to producers. */
export const AllocateProducerIds = api({
  key: 67,
  name: 'AllocateProducerIds',
  minVersion: 0,
  maxVersion: 0,
  access: NODES_ONLY,
  request: struct({
    brokerId: int32(),
    brokerEpoch: int64(),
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
