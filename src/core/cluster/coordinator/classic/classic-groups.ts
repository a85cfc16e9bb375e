import type { OffsetCommitRequest } from '../../../protocol/messages/offset-commit.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import type { GroupImage } from '../../metadata/sections/groups.ts';
import { after, type Connection, type Now } from '../decision.ts';
import type { GroupLimits } from '../limits.ts';
import { ClassicGroup, isRebalancing } from './classic-group.ts';
import { type ClassicMember, type ClassicState, topicsOf } from './member.ts';
import type { DelayedResponse } from './responses.ts';

/** The records to append, and the responses to send once they are committed. */
export interface Outcome {
  /** The reason for the change, for logging. */
  readonly reason?: string;
  readonly records: MetadataRecord[];
  readonly responses: readonly DelayedResponse[];
}

/** The in-memory state of all classic groups on the active controller. */
export class ClassicGroups {
  readonly #limits: GroupLimits;
  readonly #groups = new Map<string, ClassicGroup>();

  constructor(limits: GroupLimits) {
    this.#limits = limits;
  }

  /** Loads the last completed generation of each group when this node becomes the active controller. */
  reset(image: MetadataImage, now: Now): void {
    const before = new Map(this.#groups);
    this.#groups.clear();
    for (const [groupId, group] of image.groups)
      if (group.kind === 'classic' && group.members.size > 0)
        this.load(groupId, group, now, before.get(groupId));
  }

  /** Loads a group from its stored state. `earlier` is this node's previous in-memory copy, if any. */
  load(groupId: string, group: GroupImage | undefined, now: Now, earlier?: ClassicGroup): ClassicGroup {
    const loaded = new ClassicGroup(this.#limits, stateOf(group, now.monotonicMs));
    if (earlier) loaded.inheritCommitOrder(earlier);
    this.#groups.set(groupId, loaded);
    if (group && group.members.size > 0 && group.groupEpoch !== group.assignmentEpoch)
      loaded.restart(now.monotonicMs);
    return loaded;
  }

  get(groupId: string): ClassicGroup | undefined {
    return this.#groups.get(groupId);
  }

  /** Returns a group with its present members. During a rebalance, the image has those of the last generation. */
  present(image: MetadataImage, groupId: string, now: Now): GroupImage | undefined {
    const stored = image.groups.get(groupId);
    const group = this.#groups.get(groupId);
    if (!group || !isRebalancing(group.phase) || stored?.kind === 'share') return stored;
    return after(image, recordsOf(groupId, group.state, stored, now)).groups.get(groupId);
  }

  /** Rejects a delayed commit that arrives after a newer commit from the same member. */
  checkOrder({ groupId, memberId }: OffsetCommitRequest, { connectionId, isPooled }: Connection): void {
    if (!isPooled) this.#groups.get(groupId)?.checkOrder(memberId, connectionId);
  }

  drop(groupId: string): void {
    this.#groups.delete(groupId);
  }

  /** Runs `act` on a group, creating the group if necessary, and returns the resulting records and responses. */
  act(image: MetadataImage, groupId: string, now: Now, act: (group: ClassicGroup) => void): Outcome {
    const stored = image.groups.get(groupId);
    const group = this.#groups.get(groupId) ?? this.load(groupId, stored, now);
    try {
      act(group);
      const { responses, mustStore } = group.takeEffects();
      if (!mustStore) return { responses, records: [] };
      return { responses, records: recordsOf(groupId, group.state, stored, now), reason: group.reason };
    } finally {
      if (group.isIdle) this.drop(groupId);
    }
  }

  /** Returns the ids of the groups with a deadline at or before `byMs`. */
  due(byMs: number): string[] {
    const groupIds: string[] = [];
    for (const [groupId, { dueMs }] of this.#groups) if (dueMs <= byMs) groupIds.push(groupId);
    return groupIds;
  }
}

/** Converts a stored group to `ClassicState`. Callers pass a non-classic group only if it has no members. */
function stateOf(group: GroupImage | undefined, nowMs: number): ClassicState | undefined {
  if (!group) return undefined;
  const { classic, groupEpoch: epoch, assignmentEpoch: generation, members } = group;
  const blank = { joining: undefined, syncing: undefined, hasSynced: true, isNew: false };
  return {
    generation,
    epoch,
    protocolType: classic?.protocolType ?? '',
    protocolName: classic?.protocolName ?? null,
    leaderId: classic?.leaderId ?? null,
    members: [...members.values()]
      .sort((a, b) => (a.memberId < b.memberId ? -1 : 1))
      .flatMap((member): ClassicMember[] => {
        const { sessionTimeoutMs } = member;
        if (!member.classic) return [];
        return [{ ...member, ...member.classic, ...blank, expiresAtMs: nowMs + sessionTimeoutMs }];
      }),
  };
}

/** Returns the records that update the stored group to `state`. */
export function recordsOf(
  groupId: string,
  state: ClassicState,
  stored: GroupImage | undefined,
  now: Now,
): MetadataRecord[] {
  const { generation, epoch: groupEpoch, protocolType, protocolName, leaderId } = state;
  const members = [...state.members];
  const ids = new Set(members.map(({ memberId }) => memberId));
  const gone = [...(stored?.members.keys() ?? [])].filter((memberId) => !ids.has(memberId));
  return [
    {
      type: 'Group',
      groupId,
      groupEpoch,
      assignmentEpoch: generation,
      assignorName: protocolName ?? '',
      emptySinceMs: members.length > 0 ? -1 : now.wallMs,
      classic: { protocolType, protocolName, leaderId },
    },
    ...gone.map((memberId): MetadataRecord => ({ type: 'RemoveGroupMember', groupId, memberId })),
    ...members.map(
      (member): MetadataRecord => ({
        type: 'GroupMember',
        groupId,
        memberId: member.memberId,
        memberEpoch: generation,
        previousMemberEpoch: -1,
        instanceId: member.instanceId,
        rackId: null,
        clientId: member.clientId,
        clientHost: member.clientHost,
        subscribedTopicNames: topicsOf(member.protocols),
        rebalanceTimeoutMs: member.rebalanceTimeoutMs,
        assignedPartitions: [],
        partitionsPendingRevocation: [],
        serverAssignor: null,
        sessionTimeoutMs: member.sessionTimeoutMs,
        classic: { protocols: [...member.protocols], assignment: member.assignment },
        subscribedTopicRegex: null,
      }),
    ),
  ];
}
