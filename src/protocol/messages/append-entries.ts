import { NODES_ONLY } from '../access.ts';
import { api } from '../api.ts';
import { array, bool, bytes, int16, int32, int64, string, struct, uuid } from '../schema.ts';

/** The quorum leader sends entries and its commit index (Raft 5.3). Without entries, this is a heartbeat. */
export const AppendEntries = api({
  key: 10000,
  name: 'AppendEntries',
  minVersion: 0,
  maxVersion: 0,
  access: NODES_ONLY,
  request: struct({
    clusterId: string(),
    /** The replica that is meant: a node whose disk was wiped has another directory id, and refuses. */
    voterId: int32(),
    voterDirectoryId: uuid(),
    leaderId: int32(),
    leaderEpoch: int32(),
    prevIndex: int64(),
    prevEpoch: int32(),
    commitIndex: int64(),
    /** `voterSet` has the voters from this entry on, as JSON. It is empty if they stay the same. */
    entries: array(struct({ epoch: int32(), payload: bytes(), voterSet: bytes().sinceProtocol(3) })),
  }),
  response: struct({
    errorCode: int16(),
    epoch: int32(),
    success: bool(),
    /** The last index that the receiver has synced and that matches this request. */
    matchIndex: int64(),
    /**
     * On a mismatch: the receiver's last entry that may still match, where the leader goes on (Raft 5.3, the
     * fast back-up).
     */
    conflictIndex: int64(),
    conflictEpoch: int32(),
  }),
});
