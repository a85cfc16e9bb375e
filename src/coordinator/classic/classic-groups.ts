import type { MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import type { GroupImage } from '../../metadata/sections/groups.ts';
import type { OffsetCommitRequest } from '../../protocol/messages/offset-commit.ts';
import type { Now } from '../decision.ts';
import type { GroupLimits } from '../limits.ts';
import type { Answer } from './answers.ts';
import { ClassicGroup } from './classic-group.ts';
import type { ClassicState } from './member.ts';
import { type ClassicMember, topicsOf } from './member.ts';

/** The records to store, and the answers that are due once they are. */
export interface Outcome {
  /** The reason for the records, for the log. */
  readonly reason?: string;
  readonly records: MetadataRecord[];
  readonly answers: readonly Answer[];
}

/** All groups that assign for themselves, as the active controller holds them. */
export class ClassicGroups {
  readonly #limits: GroupLimits;
  readonly #groups = new Map<string, ClassicGroup>();

  constructor(limits: GroupLimits) {
    this.#limits = limits;
  }

  /** Starts afresh as the active controller, with the generations that were completed. */
  reset(image: MetadataImage, now: Now): void {
    const before = new Map(this.#groups);
    this.#groups.clear();
    for (const [groupId, group] of image.groups)
      if (group.classic && group.members.size > 0) this.load(groupId, group, now, before.get(groupId));
  }

  /** Takes a group over as it is stored. This node may have known it as `earlier`. */
  load(groupId: string, group: GroupImage | undefined, now: Now, earlier?: ClassicGroup): ClassicGroup {
    const loaded = new ClassicGroup(this.#limits, stateOf(group, now.monotonicMs));
    if (earlier) loaded.keepOrder(earlier);
    this.#groups.set(groupId, loaded);
    if (group && group.members.size > 0 && group.groupEpoch !== group.assignmentEpoch)
      loaded.restart(now.monotonicMs);
    return loaded;
  }

  get(groupId: string): ClassicGroup | undefined {
    return this.#groups.get(groupId);
  }

  /** Refuses a commit that was overtaken by a later one of the same member. */
  checkOrder({ groupId, memberId }: OffsetCommitRequest, connectionId: number): void {
    this.#groups.get(groupId)?.checkOrder(memberId, connectionId);
  }

  drop(groupId: string): void {
    this.#groups.delete(groupId);
  }

  /** Lets a group act, which is made if it does not exist yet. What `act` throws is passed on. */
  act(image: MetadataImage, groupId: string, now: Now, act: (group: ClassicGroup) => void): Outcome {
    const stored = image.groups.get(groupId);
    const group = this.#groups.get(groupId) ?? this.load(groupId, stored, now);
    try {
      act(group);
      const { answers, mustStore } = group.takeEffects();
      if (!mustStore) return { answers, records: [] };
      return { answers, records: recordsOf(groupId, group.state, stored, now), reason: group.reason };
    } finally {
      if (group.isIdle) this.drop(groupId);
    }
  }

  /** The ids of the groups in which something is due by this time. */
  due(byMs: number): string[] {
    const groupIds: string[] = [];
    for (const [groupId, { dueMs }] of this.#groups) if (dueMs <= byMs) groupIds.push(groupId);
    return groupIds;
  }
}

/** The state of a group as the image has it. One that was assigned by the coordinator is empty, if it is here. */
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

/** The records that turn a stored group into this one. */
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
