import { NODES_ONLY } from '../access/access.ts';
import { api } from '../api.ts';
import { array, bool, bytes, int16, int32, int64, string, struct, uuid } from '../schema.ts';

/** The first entries of the latest epochs in the sender's metadata log. Empty if the sender omits them. */
export const EPOCH_HISTORY = array(struct({ epoch: int32(), index: int64(), nonce: int64() }))
  .sinceProtocol(25, { ignorable: true })
  .optional();

/** The quorum leader sends entries and its commit index (Raft 5.3). Without entries, this is a heartbeat. */
export const AppendEntries = api({
  key: 10000,
  name: 'AppendEntries',
  access: NODES_ONLY,
  request: struct({
    clusterId: string(),
    /**
     * The node id and directory id of the intended recipient. A node whose disk was wiped has a new directory
     * id, so it rejects requests that were addressed to the old one.
     */
    voterId: int32(),
    voterDirectoryId: uuid(),
    leaderId: int32(),
    leaderEpoch: int32(),
    prevIndex: int64(),
    prevEpoch: int32(),
    commitIndex: int64(),
    /** `voterSet` is the new voter set as JSON, or empty if the entry does not change it. */
    entries: array(struct({ epoch: int32(), payload: bytes(), voterSet: bytes().sinceProtocol(3) })),
    epochs: EPOCH_HISTORY,
  }),
  response: struct({
    errorCode: int16(),
    epoch: int32(),
    success: bool(),
    /**
     * The highest index up to which the follower's log is both synced to disk and known to match the
     * leader's.
     */
    matchIndex: int64(),
    /**
     * On a log mismatch, the receiver's last entry that may still match. The leader resumes from there (fast
     * backtracking, Raft 5.3).
     */
    conflictIndex: int64(),
    conflictEpoch: int32(),
  }),
});
