import { deltaOf } from '../../src/core/cluster/metadata/delta.ts';
import type { GroupImage, MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { SyncGroupRequest } from '../../src/core/protocol/messages/sync-group.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/** Checks that each generation of a classic group gets the assignment that its leader computed for it. */
export class ClassicAssignments implements Invariant {
  /** The assignments from SyncGroup requests, by group and generation. */
  readonly #made = new Map<string, SyncGroupRequest['assignments'][]>();

  attach(_: ClusterNode, node: OdradekNode): void {
    const coordinator: { sync: OdradekNode['coordinator']['sync'] } = node.coordinator;
    const { sync } = coordinator;
    coordinator.sync = (request) => {
      const { groupId, generationId, assignments } = request;
      const key = `${groupId} ${generationId}`;
      if (assignments.length > 0) this.#made.set(key, [...(this.#made.get(key) ?? []), assignments]);
      return sync(request);
    };
  }

  onCommitted(before: MetadataImage, after: MetadataImage): void {
    for (const group of deltaOf(before.groups, after.groups).changed) {
      const { id, assignmentEpoch: generation, members, classic } = group;
      const known = before.groups.get(id);
      // A group that is downgraded to the classic protocol keeps the assignment that the coordinator
      // computed.
      const isHandedOver = known?.classic === null && known.members.size > 0;
      if (!classic || members.size === 0 || isHandedOver || known?.assignmentEpoch === generation) continue;
      const made = this.#made.get(`${id} ${generation}`) ?? [];
      if (!made.some((assignments) => isOf(group, assignments)))
        throw new InvariantViolation('assignment of another generation', `${id}, generation ${generation}`);
    }
  }
}

/** True if each member got what the leader assigned to it, or nothing if it was left out. */
function isOf({ members }: GroupImage, assignments: SyncGroupRequest['assignments']): boolean {
  return members.every(({ memberId, classic }) => {
    const made = assignments.find((each) => each.memberId === memberId)?.assignment ?? [];
    return String(classic?.assignment) === String(made);
  });
}
