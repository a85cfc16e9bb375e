/**
 * A mutable working copy of one group, used while a request is handled. `records()` returns the changes from
 * the stored group as metadata records.
 */

import { assert } from '../../../platform/assert.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import type { GroupImage, GroupMemberImage, MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord, RecordOf } from '../../metadata/records.ts';
import { resolveTopic } from '../../metadata/resolve-topic.ts';
import { NO_PARTITIONS, type PartitionKey, parseKey, sameKeys, toKeys, toTopics } from '../partitions.ts';
import type { TaskPlanner } from '../streams/planner.ts';
import { ASSIGNORS, type AssignorMember, assignUniform, DEFAULT_ASSIGNOR } from './assignors.ts';
import type { Member } from './member.ts';
import type { CanDescribe, TopicPatterns } from './topic-patterns.ts';

type Targets = ReadonlyMap<string, ReadonlySet<PartitionKey>>;
type Members = ReadonlyMap<string, Member>;

export class Group {
  readonly groupId: string;
  /** Invariant: it is never below the stored group epoch. */
  epoch: number;
  assignorName: string;
  /** The wall-clock time at which the last member left; -1 while there are members. */
  emptySinceMs: number;
  /** The additional changes that a rebalance made to a streams group. */
  #streamsRecords: readonly MetadataRecord[] = [];
  #members: Members;
  /** Invariant: an assignor gives every member a target, and no partition to two members. */
  #targets: Targets;
  readonly #image: GroupImage | undefined;
  readonly #patterns: TopicPatterns;
  readonly #planner: TaskPlanner;
  readonly #canDescribeTopic: CanDescribe;
  readonly #before: { readonly members: Members; readonly targets: Targets };

  constructor(
    groupId: string,
    image: GroupImage | undefined,
    patterns: TopicPatterns,
    planner: TaskPlanner,
    canDescribeTopic: CanDescribe = () => true,
  ) {
    this.#canDescribeTopic = canDescribeTopic;
    this.groupId = groupId;
    this.#image = image;
    this.#patterns = patterns;
    this.#planner = planner;
    this.#before = { members: membersOf(image), targets: targetsOf(image) };
    this.epoch = image?.groupEpoch ?? 0;
    this.assignorName = image?.assignorName ?? '';
    this.emptySinceMs = image?.emptySinceMs ?? -1;
    this.#members = this.#before.members;
    this.#targets = this.#before.targets;
  }

  target(memberId: string): ReadonlySet<PartitionKey> {
    return this.#targets.get(memberId) ?? NO_PARTITIONS;
  }

  get members(): Members {
    return this.#members;
  }

  /** Adds or replaces a member. */
  put(member: Member): void {
    if (this.#members.get(member.memberId) === member) return;
    this.#members = new Map(this.#members).set(member.memberId, member);
  }

  /** Removes a static member and transfers its target assignment to the member that replaces it. */
  replace(predecessor: Member, memberId: string): void {
    const targets = new Map(this.#targets).set(memberId, this.target(predecessor.memberId));
    targets.delete(predecessor.memberId);
    this.#targets = targets;
    this.remove(predecessor.memberId);
  }

  /** Removes a member from the group. Returns false if the group had no such member. */
  remove(memberId: string): boolean {
    const members = new Map(this.#members);
    this.#members = members;
    return members.delete(memberId);
  }

  /** Returns the partitions owned by other members, including those pending revocation. */
  heldByOthers(memberId: string): Set<PartitionKey> {
    const held = new Set<PartitionKey>();
    for (const other of this.members.values()) {
      if (other.memberId === memberId) continue;
      for (const key of other.assigned) held.add(key);
      for (const key of other.pendingRevocation) held.add(key);
    }
    return held;
  }

  /** Begins a new group epoch and computes the target assignment for it. */
  rebalance(topics: MetadataImage, wallMs: number): void {
    this.epoch += 1;
    const plan = this.#image?.topology ? this.#planner.plan(topics, this.#image, this) : undefined;
    this.#streamsRecords = plan?.records ?? [];
    if (this.members.size === 0) {
      this.#targets = new Map();
      this.emptySinceMs = wallMs;
      return;
    }
    this.emptySinceMs = -1;
    this.assignorName = this.#electAssignor();
    if (plan) {
      this.#targets = plan.targets;
      return;
    }
    const counts = this.#partitionCounts(topics);
    const idOf = (name: string) => resolveTopic(topics, ZERO_UUID, name)?.id;
    const members = [...this.members.values()].map(
      (member): AssignorMember => ({
        memberId: member.memberId,
        instanceId: member.instanceId,
        topicIds: new Set(
          this.#subscribedTopics([member], topics)
            .map(idOf)
            .filter((id) => id !== undefined),
        ),
        previous: this.target(member.memberId),
      }),
    );
    this.#targets = (ASSIGNORS.get(this.assignorName) ?? assignUniform)(members, counts);
    assert(this.#targets.size === members.length, 'every member has a target assignment');
    assert(areDisjoint(this.#targets.values()), 'no partition is in two target assignments');
  }

  /**
   * True if the target assignment is out of date: it lacks a partition of a subscribed topic, or contains a
   * partition that no longer exists.
   */
  isTargetStale(topics: MetadataImage): boolean {
    const counts = this.#partitionCounts(topics);
    let missing = 0;
    for (const count of counts.values()) missing += count;
    for (const keys of this.#targets.values()) {
      for (const key of keys) {
        const { topicId, partition } = parseKey(key);
        if (partition >= (counts.get(topicId) ?? 0)) return true;
        missing -= 1;
      }
    }
    return missing !== 0;
  }

  /** Returns the records that update the stored group to this working copy. */
  records(): MetadataRecord[] {
    const { groupId } = this;
    const records: MetadataRecord[] = [];
    if (this.members === this.#before.members && this.#targets === this.#before.targets) return records;
    assert(this.epoch >= (this.#image?.groupEpoch ?? 0), 'the group epoch never decreases');
    if (
      !this.#image ||
      this.epoch !== this.#image.groupEpoch ||
      this.assignorName !== this.#image.assignorName
    ) {
      records.push({
        type: 'Group',
        groupId,
        groupEpoch: this.epoch,
        // The target assignment is computed whenever the group epoch is bumped, so the two epochs are equal.
        assignmentEpoch: this.epoch,
        assignorName: this.assignorName,
        emptySinceMs: this.emptySinceMs,
        classic: null,
      });
    }
    records.push(...this.#streamsRecords);
    for (const memberId of this.#before.members.keys()) {
      if (!this.members.has(memberId)) records.push({ type: 'RemoveGroupMember', groupId, memberId });
    }
    for (const [memberId, member] of this.members) {
      if (this.#before.members.get(memberId) !== member) records.push(memberRecord(groupId, member));
      const target = this.target(memberId);
      const before = this.#before.targets.get(memberId);
      if (before && sameKeys(before, target)) continue;
      records.push({ type: 'GroupTarget', groupId, memberId, partitions: toTopics(target) });
    }
    return records;
  }

  #partitionCounts(topics: MetadataImage): Map<string, number> {
    const counts = new Map<string, number>();
    for (const name of this.#subscribedTopics([...this.members.values()], topics)) {
      const topic = resolveTopic(topics, ZERO_UUID, name);
      if (topic) counts.set(topic.id, topic.partitions.length);
    }
    return counts;
  }

  /**
   * Returns the topics that these members subscribe to by name or by pattern. As in Kafka, a pattern matches
   * only topics that the member is authorized to describe.
   */
  #subscribedTopics(members: readonly Member[], { topicIds }: MetadataImage): string[] {
    const subscribers = new Map(
      members.map((member) => {
        const { subscribedTopicRegex: pattern, principal, clientHost } = member;
        return [`${pattern} ${principal && `${principal} ${clientHost}`}`, member];
      }),
    );
    const matches = [...subscribers.values()].flatMap((member) =>
      member.subscribedTopicRegex === null
        ? []
        : this.#patterns
            .matches(member.subscribedTopicRegex, topicIds)
            .filter((topic) => this.#canDescribeTopic(member, topic)),
    );
    return [...new Set([...members.flatMap(({ subscribedTopicNames }) => subscribedTopicNames), ...matches])];
  }

  /** Selects the assignor that most members request. Ties are broken alphabetically. */
  #electAssignor(): string {
    const votes = new Map<string, number>();
    for (const { serverAssignor } of this.members.values()) {
      const name = serverAssignor ?? DEFAULT_ASSIGNOR;
      votes.set(name, (votes.get(name) ?? 0) + 1);
    }
    const [winner] = [...votes].sort(([a, m], [b, n]) => n - m || (a < b ? -1 : 1));
    return winner?.[0] ?? DEFAULT_ASSIGNOR;
  }
}

function memberRecord(groupId: string, member: Member): RecordOf<'GroupMember'> {
  const { assigned, pendingRevocation, subscribedTopicNames, ...rest } = member;
  return {
    type: 'GroupMember',
    groupId,
    ...rest,
    subscribedTopicNames: [...subscribedTopicNames],
    assignedPartitions: toTopics(assigned),
    partitionsPendingRevocation: toTopics(pendingRevocation),
  };
}

// These caches hold the results of `membersOf` and `targetsOf`. Metadata images are immutable, so heartbeats
// to an unchanged group can reuse the converted maps.
const membersCache = new WeakMap<object, Members>();
const targetsCache = new WeakMap<object, Targets>();

export function membersOf(image: GroupImage | undefined): Members {
  if (!image) return new Map();
  let members = membersCache.get(image.members);
  if (!members) {
    members = new Map(
      [...image.members.values()]
        .sort((a, b) => (a.memberId < b.memberId ? -1 : 1))
        .map((member) => [member.memberId, memberOf(member)]),
    );
    membersCache.set(image.members, members);
  }
  return members;
}

function targetsOf(image: GroupImage | undefined): Targets {
  if (!image) return new Map();
  let targets = targetsCache.get(image.targets);
  if (!targets) {
    targets = new Map([...image.targets].map(([memberId, partitions]) => [memberId, toKeys(partitions)]));
    targetsCache.set(image.targets, targets);
  }
  return targets;
}

function memberOf(image: GroupMemberImage): Member {
  const { assignedPartitions, partitionsPendingRevocation, ...rest } = image;
  return {
    ...rest,
    assigned: toKeys(assignedPartitions),
    pendingRevocation: toKeys(partitionsPendingRevocation),
  };
}

function areDisjoint(sets: Iterable<ReadonlySet<PartitionKey>>): boolean {
  const seen = new Set<PartitionKey>();
  let count = 0;
  for (const keys of sets) {
    count += keys.size;
    for (const key of keys) seen.add(key);
  }
  return seen.size === count;
}
