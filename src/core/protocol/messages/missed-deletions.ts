/** The partitions in which compaction has removed tombstones before a group read them. */

import { api } from '../api.ts';
import { array, bool, int32, int64, string, struct } from '../schema.ts';

const VERSIONS = { since: 26, minVersion: 0, maxVersion: 0 };

const partition = {
  topic: string(),
  partition: int32(),
  /** The offset after the last tombstone that was removed. */
  offset: int64(),
};

/** Returns what has been reported for a group, as far as the responding node knows. */
export const DescribeMissedDeletions = api({
  key: 10260,
  name: 'DescribeMissedDeletions',
  ...VERSIONS,
  access: [
    { operation: 'describe', on: 'group', named: 'groupId' },
    { operation: 'describe', on: 'topic', isDeferred: true },
  ],
  request: struct({ groupId: string() }),
  response: struct({ partitions: array(struct({ ...partition, timeMs: int64() })) }),
});

/**
 * Reports partitions, except those in which the group has committed `offset`. Nodes send it before they remove
 * tombstones, and so does a sink whose group has expired. It is idempotent.
 */
export const AlterMissedDeletions = api({
  key: 10261,
  name: 'AlterMissedDeletions',
  ...VERSIONS,
  access: [
    { operation: 'read', on: 'group', named: 'groupId' },
    { operation: 'read', on: 'topic', named: 'partitions.topic', isWhole: true },
  ],
  request: struct({
    groupId: string(),
    /** Removes the earlier reports of the group. */
    clears: bool(),
    partitions: array(struct(partition)),
  }),
  response: struct({}),
});
