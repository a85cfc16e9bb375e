import { NODES_ONLY } from '../access/access.ts';
import { api } from '../api.ts';
import { int16, int32, string, struct, uuid } from '../schema.ts';

/** Sent by a resigning quorum leader to make the most up-to-date voter start an election immediately. */
export const EndQuorumEpoch = api({
  key: 54,
  name: 'EndQuorumEpoch',
  access: NODES_ONLY,
  request: struct({
    clusterId: string(),
    voterId: int32(),
    voterDirectoryId: uuid(),
    leaderId: int32(),
    leaderEpoch: int32(),
  }),
  response: struct({
    errorCode: int16(),
    epoch: int32(),
  }),
});
