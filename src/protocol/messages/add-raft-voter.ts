import type { ResponseOf } from '../api.ts';
import { api } from '../api.ts';
import { array, int16, int32, string, struct, uuid } from '../schema.ts';

/** Promotes an observer of the metadata quorum to a voter once it has caught up (KIP-853). */
export const AddRaftVoter = api({
  key: 80,
  name: 'AddRaftVoter',
  since: 3,
  minVersion: 0,
  maxVersion: 0,
  access: [{ operation: 'alter', on: 'cluster' }],
  request: struct({
    clusterId: string().nullable(),
    /** The time to wait for the observer to catch up and for the change to commit. */
    timeoutMs: int32(),
    voterId: int32(),
    voterDirectoryId: uuid(),
    /** The address at which other voters reach the node. If empty, its registered address is used. */
    listeners: array(struct({ name: string(), host: string(), port: int32() })),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
  }),
});

export type VoterChangeResponse = ResponseOf<typeof AddRaftVoter>;
