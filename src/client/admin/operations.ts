/**
 * The admin operations that few web pages use. `Admin` loads this module on demand, so the browser bundle keeps it
 * in a separate chunk.
 */

import type { AdminCalls } from '../../core/client/admin/calls.ts';
import type { ShareGroupOffset } from '../../core/client/admin/operation-types.ts';
import type { AdminRequests, OtherGroups } from '../../core/client/admin/requests.ts';
import type { PartitionOffset } from '../../core/client/consumer/options.ts';
import { findShareGroup } from '../../queues/client/admin/share-groups.ts';
import { metadataOfMovedOffset } from '../../streams/admin/streams-semantics.ts';

export { describeBackups } from '../../backups/client/backups.ts';
export * from '../../core/client/admin/core-operations.ts';
export { describeMirrors } from '../../mirrors/client/mirrors.ts';
export {
  alterShareOffsets,
  deleteShareOffsets,
  fetchShareOffsets,
  findShareGroup,
} from '../../queues/client/admin/share-groups.ts';
export { describeStreamsGroup, resetStreamsGroup } from '../../streams/admin/streams-groups.ts';

interface ShareRequests {
  isShareGroup(groupId: string): Promise<boolean>;
  fetchShareOffsets(groupId: string): Promise<ShareGroupOffset[]>;
  alterShareOffsets(groupId: string, offsets: readonly PartitionOffset[]): Promise<void>;
}

/** Extends the core's calls for consumer groups to share groups and streams groups. */
export const groupsOfAllTypes = (admin: AdminRequests & ShareRequests, calls: AdminCalls): OtherGroups => ({
  find: (groupId, options) => findShareGroup(calls, groupId, options),
  async fetchOffsets(groupId, isShareGroup) {
    return (isShareGroup ?? (await admin.isShareGroup(groupId)))
      ? admin.fetchShareOffsets(groupId)
      : admin.fetchOffsets(groupId);
  },
  async alterOffsets(groupId, offsets) {
    if (await admin.isShareGroup(groupId)) return admin.alterShareOffsets(groupId, offsets);
    const commits = await admin.fetchOffsets(groupId);
    const metadata = metadataOfMovedOffset(commits.map((commit) => commit.metadata));
    await admin.alterOffsets(groupId, metadata ? offsets.map((each) => ({ ...each, metadata })) : offsets);
  },
});
