import { api } from '../api.ts';
import { int16, int32, int64, string, struct } from '../schema.ts';

/** Declares that a transaction will commit a group's offsets. Clients that use KIP-890 skip this request. */
export const AddOffsetsToTxn = api({
  key: 25,
  name: 'AddOffsetsToTxn',
  since: 5,
  kafka: { versions: [0, 4], flexible: 3 },
  access: [
    { operation: 'write', on: 'transactionalId', named: 'transactionalId' },
    { operation: 'read', on: 'group', named: 'groupId' },
  ],
  request: struct({
    transactionalId: string(),
    producerId: int64(),
    producerEpoch: int16(),
    groupId: string(),
  }),
  response: struct({ throttleTimeMs: int32(), errorCode: int16() }),
  errorResponse: (_, { code }) => ({ throttleTimeMs: 0, errorCode: code }),
});
