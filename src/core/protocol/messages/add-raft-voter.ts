import { api, type ResponseOf } from '../api.ts';
import { array, bool, int16, int32, string, struct, uint16, uuid } from '../schema.ts';

/** Promotes an observer of the metadata quorum to a voter once it has caught up (KIP-853). */
export const AddRaftVoter = api({
  key: 80,
  name: 'AddRaftVoter',
  since: 3,
  kafka: { versions: [0, 1], flexible: 0 },
  access: [{ operation: 'alter', on: 'cluster' }],
  request: struct({
    clusterId: string().nullable(),
    /** The time to wait for the observer to catch up and for the change to commit. */
    timeoutMs: int32(),
    voterId: int32(),
    voterDirectoryId: uuid(),
    /** The address at which other voters reach the node. If empty, its registered address is used. */
    listeners: array(struct({ name: string(), host: string(), port: uint16() })),
    /** The response always waits for the commit. Only Kafka's own controllers send false. */
    ackWhenCommitted: bool().since(1).default(true).sinceProtocol(13, { ignorable: true }).optional(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
  }),
  errorResponse: (_, { code, message }) => ({ throttleTimeMs: 0, errorCode: code, errorMessage: message }),
});

export type VoterChangeResponse = ResponseOf<typeof AddRaftVoter>;
