/**
 * Server-side assignors (KIP-848) compute a group's target assignment. They are pure functions of the
 * members, the topics and the previous target assignment.
 */

import { type PartitionKey, partitionKey } from '../partitions.ts';

export interface AssignorMember {
  readonly memberId: string;
  /** The `group.instance.id` of a static member. Unlike the member id, it survives restarts. */
  readonly instanceId: string | null;
  /** The ids of the member's subscribed topics that exist. */
  readonly topicIds: ReadonlySet<string>;
  /** The member's partitions in the previous target assignment. */
  readonly previous: ReadonlySet<PartitionKey>;
}

type StaticMember = AssignorMember & { readonly instanceId: string };

/** The number of partitions of each topic, keyed by topic id. */
export type PartitionCounts = ReadonlyMap<string, number>;
export type Assignor = (
  members: readonly AssignorMember[],
  counts: PartitionCounts,
) => Map<string, Set<PartitionKey>>;

/** The assignors that members can request by name. The first is the default. */
export const ASSIGNORS: ReadonlyMap<string, Assignor> = new Map([
  ['uniform', assignUniform],
  ['range', assignRange],
]);
export const DEFAULT_ASSIGNOR = 'uniform';

/**
 * Gives each member a contiguous range of every topic, so co-partitioned topics with the same subscribers are
 * assigned alike. Static members come first, sorted by instance id, so that a restart does not move
 * partitions.
 */
export function assignRange(
  members: readonly AssignorMember[],
  counts: PartitionCounts,
): Map<string, Set<PartitionKey>> {
  const target = emptyTarget(members);
  const ranked = [
    ...byName(members.filter(isStatic)),
    ...byId(members.filter((member) => !isStatic(member))),
  ];
  for (const [topicId, count] of inOrder(counts)) {
    const subscribers = ranked.filter((member) => member.topicIds.has(topicId));
    let partition = 0;
    for (const [rank, { memberId }] of subscribers.entries()) {
      const share = Math.floor(count / subscribers.length) + (rank < count % subscribers.length ? 1 : 0);
      for (const end = partition + share; partition < end; partition++) {
        target.get(memberId)?.add(partitionKey(topicId, partition));
      }
    }
  }
  return target;
}

/** A sticky, balanced assignor. With equal subscriptions, members' partition counts differ by at most one. */
export function assignUniform(
  members: readonly AssignorMember[],
  counts: PartitionCounts,
): Map<string, Set<PartitionKey>> {
  if (members.length === 0) return new Map();
  const first = members[0];
  const homogeneous = members.every(
    (member) =>
      first && member.topicIds.size === first.topicIds.size && isSameSet(member.topicIds, first.topicIds),
  );
  return homogeneous ? assignEqual(members, counts) : assignMixed(members, counts);
}

/**
 * Handles equal subscriptions: each member keeps its partitions up to its quota, and the rest are assigned
 * round-robin.
 */
function assignEqual(
  members: readonly AssignorMember[],
  counts: PartitionCounts,
): Map<string, Set<PartitionKey>> {
  const target = emptyTarget(members);
  const free = new Set(subscribedPartitions(members, counts).keys());
  const quota = Math.floor(free.size / members.length);
  let extras = free.size % members.length;
  const held = retained(members, free);
  // Give the larger quotas to the members that already own the most partitions, to minimize movement.
  const ranked = byId(members).sort((a, b) => sizeOf(held, b) - sizeOf(held, a));
  const quotas = new Map(ranked.map(({ memberId }) => [memberId, quota + (extras-- > 0 ? 1 : 0)]));
  for (const { memberId } of ranked) {
    for (const key of held.get(memberId) ?? []) {
      if (sizeOf(target, { memberId }) >= (quotas.get(memberId) ?? 0)) break;
      target.get(memberId)?.add(key);
      free.delete(key);
    }
  }
  let open = ranked.filter((member) => sizeOf(target, member) < (quotas.get(member.memberId) ?? 0)).reverse();
  let turn = 0;
  for (const key of free) {
    const member = open[turn % open.length];
    if (!member) break;
    target.get(member.memberId)?.add(key);
    if (sizeOf(target, member) < (quotas.get(member.memberId) ?? 0)) turn++;
    else open = open.filter((other) => other !== member);
  }
  return target;
}

/**
 * Assigns partitions when the members' subscriptions differ. Each unassigned partition goes to its least
 * loaded subscriber, and partitions then move between members until no move improves the balance.
 */
function assignMixed(
  members: readonly AssignorMember[],
  counts: PartitionCounts,
): Map<string, Set<PartitionKey>> {
  const sorted = byId(members);
  const subscribers = new Map<string, AssignorMember[]>();
  for (const member of sorted) {
    for (const topicId of member.topicIds) {
      const known = subscribers.get(topicId);
      if (known) known.push(member);
      else subscribers.set(topicId, [member]);
    }
  }
  const partitions = subscribedPartitions(members, counts);
  const target = retained(members, partitions);
  const owners = new Map<PartitionKey, string>();
  for (const [memberId, keys] of target) for (const key of keys) owners.set(key, memberId);

  const leastLoaded = (topicId: string) =>
    (subscribers.get(topicId) ?? []).reduce<AssignorMember | undefined>(
      (least, member) => (least && sizeOf(target, least) <= sizeOf(target, member) ? least : member),
      undefined,
    );
  for (const [key, topicId] of partitions) {
    const member = owners.has(key) ? undefined : leastLoaded(topicId);
    if (!member) continue;
    target.get(member.memberId)?.add(key);
    owners.set(key, member.memberId);
  }
  // Move partitions to subscribers that have at least two fewer than the current owner. Each move lowers the
  // sum of the squares of the members' partition counts, so the loop terminates.
  for (let moved = true; moved;) {
    moved = false;
    for (const [key, topicId] of partitions) {
      const from = owners.get(key);
      const to = leastLoaded(topicId);
      if (from === undefined || !to) continue;
      if (sizeOf(target, { memberId: from }) < sizeOf(target, to) + 2) continue;
      target.get(from)?.delete(key);
      target.get(to.memberId)?.add(key);
      owners.set(key, to.memberId);
      moved = true;
    }
  }
  return target;
}

/**
 * Returns the partitions that each member may keep from the previous target assignment. No partition is kept
 * by two members.
 */
function retained(
  members: readonly AssignorMember[],
  existing: { has(key: PartitionKey): boolean },
): Map<string, Set<PartitionKey>> {
  const taken = new Set<PartitionKey>();
  const kept = emptyTarget(members);
  for (const member of byId(members)) {
    for (const key of member.previous) {
      const topicId = key.slice(0, key.lastIndexOf(':'));
      if (!existing.has(key) || !member.topicIds.has(topicId) || taken.has(key)) continue;
      taken.add(key);
      kept.get(member.memberId)?.add(key);
    }
  }
  return kept;
}

/** Maps every partition of the subscribed topics to its topic id, sorted by topic id and partition. */
function subscribedPartitions(
  members: readonly AssignorMember[],
  counts: PartitionCounts,
): Map<PartitionKey, string> {
  const wanted = new Set<string>();
  for (const member of members) for (const topicId of member.topicIds) wanted.add(topicId);
  const partitions = new Map<PartitionKey, string>();
  for (const [topicId, count] of inOrder(counts)) {
    if (!wanted.has(topicId)) continue;
    for (let partition = 0; partition < count; partition++) {
      partitions.set(partitionKey(topicId, partition), topicId);
    }
  }
  return partitions;
}

const emptyTarget = (members: readonly AssignorMember[]) =>
  new Map(members.map(({ memberId }) => [memberId, new Set<PartitionKey>()]));

const inOrder = (counts: PartitionCounts) => [...counts].sort(([a], [b]) => (a < b ? -1 : 1));

const isStatic = (member: AssignorMember): member is StaticMember => member.instanceId !== null;

const byName = (members: readonly StaticMember[]) =>
  [...members].sort((a, b) => (a.instanceId < b.instanceId ? -1 : 1));

const byId = (members: readonly AssignorMember[]) =>
  [...members].sort((a, b) => (a.memberId < b.memberId ? -1 : 1));

const sizeOf = (target: ReadonlyMap<string, ReadonlySet<PartitionKey>>, { memberId }: { memberId: string }) =>
  target.get(memberId)?.size ?? 0;

const isSameSet = (a: ReadonlySet<string>, b: ReadonlySet<string>) =>
  a.size === b.size && [...a].every((item) => b.has(item));
