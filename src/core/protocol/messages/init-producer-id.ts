import { api, type ResponseOf } from '../api.ts';
import { bool, int16, int32, int64, string, struct } from '../schema.ts';

/** Allocates a producer id, or bumps the epoch of an existing producer id (KIP-360). */
export const InitProducerId = api({
  key: 22,
  name: 'InitProducerId',
  kafka: { versions: [0, 6], flexible: 2, served: [0, 5] },
  access: [
    { operation: 'write', on: 'transactionalId', named: 'transactionalId' },
    {
      operation: 'idempotentWrite',
      on: 'cluster',
      orOnAnyTopic: 'write',
      when: ({ transactionalId }) => transactionalId === null,
    },
  ],
  request: struct({
    transactionalId: string().nullable(),
    transactionTimeoutMs: int32(),
    producerId: int64().since(3).default(-1),
    producerEpoch: int16().since(3).default(-1),
    /** Two-phase commit (KIP-939), which no Kafka release supports yet. */
    enable2Pc: bool().since(6).optional(),
    keepPreparedTxn: bool().since(6).optional(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    producerId: int64().default(-1),
    producerEpoch: int16(),
    ongoingTxnProducerId: int64().since(6).default(-1).optional(),
    ongoingTxnProducerEpoch: int16().since(6).default(-1).optional(),
  }),
  errorResponse: (_, { code }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    producerId: -1,
    producerEpoch: -1,
  }),
});

export type InitProducerIdResponse = ResponseOf<typeof InitProducerId>;
