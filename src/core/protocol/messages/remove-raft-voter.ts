import { api } from '../api.ts';
import { int16, int32, string, struct, uuid } from '../schema.ts';

/** Removes a voter from the metadata quorum. If the node is running, it continues as an observer (KIP-853). */
export const RemoveRaftVoter = api({
  key: 81,
  name: 'RemoveRaftVoter',
  since: 3,
  kafka: { versions: [0, 0], flexible: 0 },
  access: [{ operation: 'alter', on: 'cluster' }],
  request: struct({
    clusterId: string().nullable(),
    voterId: int32(),
    voterDirectoryId: uuid(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
  }),
  errorResponse: (_, { code, message }) => ({ throttleTimeMs: 0, errorCode: code, errorMessage: message }),
});
