import { NODES_ONLY } from '../access/access.ts';
import { api } from '../api.ts';
import { bool, bytes, int16, int32, int64, string, struct, uuid } from '../schema.ts';

/** Sends one chunk of the quorum leader's metadata snapshot to a follower (Raft paper, section 7). */
export const InstallSnapshot = api({
  key: 10001,
  name: 'InstallSnapshot',
  access: NODES_ONLY,
  request: struct({
    clusterId: string(),
    voterId: int32(),
    voterDirectoryId: uuid(),
    leaderId: int32(),
    leaderEpoch: int32(),
    /** The index of the last log entry that the snapshot covers. */
    lastIndex: int64(),
    lastEpoch: int32(),
    position: int64(),
    totalBytes: int64(),
    /** CRC32C of the whole snapshot. */
    crc: int64(),
    chunk: bytes(),
    /** The JSON-encoded voter set as of `lastIndex`. Empty if the voter set has never changed. */
    voterSet: bytes().sinceProtocol(3),
  }),
  response: struct({
    errorCode: int16(),
    epoch: int32(),
    /** The number of snapshot bytes received so far. The leader resumes from this position. */
    nextPosition: int64(),
    installed: bool(),
  }),
});
