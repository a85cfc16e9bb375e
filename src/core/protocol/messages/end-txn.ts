import { api, type RequestOf } from '../api.ts';
import { bool, int16, int32, int64, string, struct } from '../schema.ts';

/**
 * Commits or aborts a transaction. Since version 5, the producer continues with the id and epoch in the
 * response (KIP-890).
 */
export const EndTxn = api({
  key: 26,
  name: 'EndTxn',
  since: 5,
  kafka: { versions: [0, 5], flexible: 3 },
  access: [{ operation: 'write', on: 'transactionalId', named: 'transactionalId' }],
  request: struct({
    transactionalId: string(),
    producerId: int64(),
    producerEpoch: int16(),
    committed: bool(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    producerId: int64().since(5).default(-1),
    producerEpoch: int16().since(5).default(-1),
  }),
  errorResponse: (_, { code }) => ({ throttleTimeMs: 0, errorCode: code, producerId: -1, producerEpoch: -1 }),
});

export type EndTxnRequest = RequestOf<typeof EndTxn>;
