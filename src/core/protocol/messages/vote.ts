import { NODES_ONLY } from '../access/access.ts';
import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { bool, int16, int32, int64, string, struct, uuid } from '../schema.ts';
import { EPOCH_HISTORY } from './append-entries.ts';

/** Requests a vote or a pre-vote (Raft 5.2, 9.6; KIP-996). */
export const Vote = api({
  key: 52,
  name: 'Vote',
  access: NODES_ONLY,
  request: struct({
    clusterId: string(),
    /**
     * The node id and directory id of the intended voter. A node whose disk was wiped has forgotten its
     * earlier votes and must not vote. It detects this case because its new directory id does not match.
     */
    voterId: int32(),
    voterDirectoryId: uuid(),
    candidateId: int32(),
    candidateDirectoryId: uuid(),
    candidateEpoch: int32(),
    lastEpoch: int32(),
    lastIndex: int64(),
    preVote: bool(),
    /**
     * Set during a leadership transfer, so that voters grant the vote even though the old leader's lease is
     * still valid (KAFKA-20895).
     */
    transfer: bool(),
    epochs: EPOCH_HISTORY,
    /** Identifies the candidate's process, as in `QuorumHello`. */
    incarnationId: string().sinceProtocol(25, { ignorable: true }).optional(),
  }),
  response: struct({
    errorCode: int16(),
    epoch: int32(),
    leaderId: int32().default(-1),
    voteGranted: bool(),
    /** True if the voter has not caught up with a leader since its start, so its disk may be an older copy. */
    isUnconfirmed: bool().sinceProtocol(25, { ignorable: true }).optional(),
  }),
});

export type VoteRequest = RequestOf<typeof Vote>;
export type VoteResponse = ResponseOf<typeof Vote>;
