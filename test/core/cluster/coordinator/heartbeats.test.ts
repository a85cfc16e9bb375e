import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { describeGroup, encodeMember } from '../../../../src/core/cluster/coordinator/describe.ts';
import { GROUP_LIMITS } from '../../../../src/core/cluster/coordinator/limits.ts';
import { readAssignment } from '../../../../src/core/protocol/reading/consumer-protocol.ts';
import { assigned, CLIENT, code, coreWorld, EMPTY, owning, TOPIC } from './support/core-world.ts';
import { settled } from './support/fakes.ts';

const world = coreWorld();
const { apply, beat, growTo, join, now, tickFor } = world;

describe('a heartbeat', () => {
  it('assigns all partitions to the first member, and writes nothing after that', () => {
    const joined = join('a');
    expect(joined).toMatchObject({
      memberEpoch: 1,
      heartbeatIntervalMs: GROUP_LIMITS.groupHeartbeatIntervalMs,
    });
    expect(assigned(joined)).toEqual([0, 1, 2, 3]);
    expect(beat('a', 1, owning(0, 1, 2, 3))).toMatchObject({ assignment: null, written: 0 });
    expect(beat('a', 1)).toMatchObject({ assignment: null, written: 0 });
  });

  it('withdraws an assignment that the member has not applied yet', () => {
    join('a');
    expect(assigned(beat('a', 1))).toEqual([0, 1, 2, 3]);
    join('b');
    expect(assigned(beat('a', 1, owning(0, 1)))).toEqual([0, 1]);
    expect(assigned(beat('a', 1, owning(0, 1)))).toBeNull();
  });

  it('repeats an assignment until the member reports owning exactly those partitions', () => {
    join('a');
    expect(assigned(beat('a', 1))).toEqual([0, 1, 2, 3]);
    expect(assigned(beat('a', 1, owning(0, 1)))).toEqual([0, 1, 2, 3]);
    expect(assigned(beat('a', 1))).toEqual([0, 1, 2, 3]);
    expect(assigned(beat('a', 1, owning(0, 1, 2, 3)))).toBeNull();
  });

  it('reassigns partitions only after the previous owner has acknowledged their revocation', () => {
    join('a');
    beat('a', 1, owning(0, 1, 2, 3));
    const b = join('b');
    expect(assigned(b)).toEqual([]);
    expect(b).toMatchObject({
      memberEpoch: 2,
      heartbeatIntervalMs: GROUP_LIMITS.groupRebalanceHeartbeatIntervalMs,
    });
    const revocation = beat('a', 1, owning(0, 1, 2, 3));
    expect(revocation.memberEpoch).toBe(1);
    const kept = assigned(revocation) ?? [];
    expect(kept).toHaveLength(2);
    // Neither an unchanged report nor a partial release completes the revocation.
    expect(beat('a', 1).memberEpoch).toBe(1);
    expect(beat('a', 1, owning(0, 1, 2)).memberEpoch).toBe(1);
    expect(assigned(beat('b', 2, owning()))).toBeNull();
    expect(beat('a', 1, owning(...kept)).memberEpoch).toBe(2);
    const granted = assigned(beat('b', 2, owning())) ?? [];
    expect([...kept, ...granted].sort()).toEqual([0, 1, 2, 3]);
  });

  it('acknowledges a revocation only if it arrives after the revocation was requested', () => {
    join('a');
    join('b');
    // Member a may have sent this report before it applied its assignment of partitions 0 to 3.
    expect(beat('a', 1, owning()).memberEpoch).toBe(1);
    expect(assigned(beat('b', 2, owning()))).toBeNull();
  });

  it('does not treat an omitted report as a release of newly assigned partitions', () => {
    // Member a last reported owning nothing, but may be applying its assignment right now.
    join('a');
    apply([{ type: 'RemoveTopic', topicId: TOPIC }]);
    expect(assigned(beat('a', 1))).toEqual([]);
    beat('a', 1);
    expect(world.image.groups.get('g')?.members.get('a')?.partitionsPendingRevocation).toHaveLength(1);
    beat('a', 1, owning());
    expect(world.image.groups.get('g')?.members.get('a')?.partitionsPendingRevocation).toHaveLength(0);
  });

  it('bumps the epoch with each revocation, so in-flight commits for revoked partitions are rejected', () => {
    join('a');
    beat('a', 1, owning(0, 1, 2, 3));
    join('b');
    const kept = assigned(beat('a', 1, owning(0, 1, 2, 3))) ?? [];
    join('c');
    join('d');
    // Member a acknowledges the first revocation but must revoke more, so it does not reach the target epoch
    // yet.
    const again = beat('a', 1, owning(...kept));
    expect(again.memberEpoch).toBe(2);
    expect(assigned(again)).toHaveLength(1);
    const late = (partitionIndex: number) => {
      const committed = { committedOffset: 5, committedLeaderEpoch: -1, committedMetadata: null };
      const partitions = [{ partitionIndex, ...committed }];
      const ids = { groupId: 'g', memberId: 'a', generationIdOrMemberEpoch: 1, groupInstanceId: null };
      const request = { ...ids, topics: [{ topicId: TOPIC, partitions }] };
      return world.core.commit(world.image, request, CLIENT, now()).commits;
    };
    const released = [0, 1, 2, 3].filter((partition) => !kept.includes(partition));
    for (const partition of released) expect(() => late(partition)).toThrow(code('STALE_MEMBER_EPOCH'));
    // Commits are accepted for partitions that member a kept or is still revoking, since no other member can
    // have consumed them.
    for (const partition of kept) expect(late(partition)).toHaveLength(1);
  });

  it('accepts the previous epoch if the member owns only assigned partitions, and fences other epochs', () => {
    join('a');
    join('b');
    beat('a', 1, owning(0, 1, 2, 3));
    const kept = assigned(beat('a', 1, owning(0, 1, 2, 3))) ?? [];
    expect(beat('a', 1, owning(...kept)).memberEpoch).toBe(2);
    expect(beat('a', 1, owning(...kept)).memberEpoch).toBe(2);
    expect(() => beat('a', 1, owning(0, 1, 2, 3))).toThrow(code('FENCED_MEMBER_EPOCH'));
    expect(() => beat('a', 1)).toThrow(code('FENCED_MEMBER_EPOCH'));
    expect(() => beat('a', 3)).toThrow(code('FENCED_MEMBER_EPOCH'));
    expect(() => beat('x', 1)).toThrow(code('UNKNOWN_MEMBER_ID'));
  });

  it('that rejoins fences the old epoch and releases no partition that the member may still own', () => {
    join('a');
    beat('a', 1, owning(0, 1, 2, 3));
    join('b');
    const kept = assigned(beat('a', 1, owning(0, 1, 2, 3))) ?? [];
    // A delayed copy of the first join arrives while member a is still in epoch 1.
    const rejoined = join('a');
    expect(assigned(rejoined)).toEqual(kept);
    expect(() => beat('a', 1)).toThrow(code('FENCED_MEMBER_EPOCH'));
    expect(assigned(beat('b', 2, owning()))).toBeNull();
    beat('a', rejoined.memberEpoch, owning(...kept));
    expect(
      assigned(beat('b', world.image.groups.get('g')?.members.get('b')?.memberEpoch ?? 0, owning())),
    ).toHaveLength(2);
  });

  it('updates the assignment when topics grow, are deleted or are created', () => {
    join('a');
    growTo(6);
    expect(assigned(beat('a', 1))).toEqual([0, 1, 2, 3, 4, 5]);
    apply([{ type: 'RemoveTopic', topicId: TOPIC }]);
    expect(assigned(beat('a', 2, owning(0, 1, 2, 3, 4, 5)))).toEqual([]);
    expect(beat('a', 2, owning()).memberEpoch).toBe(3);
    const other = 'AgICAgICAgICAgICAgICAg';
    const epochs = { leader: 1, leaderEpoch: 0, partitionEpoch: 0, reassignment: null };
    apply([{ type: 'Topic', name: 't', topicId: other }]);
    apply([{ type: 'Partition', topicId: other, partition: 0, replicas: [1], isr: [1], elr: [], ...epochs }]);
    expect(beat('a', 3).assignment?.topicPartitions).toEqual([{ topicId: other, partitions: [0] }]);
  });

  it("that leaves the group releases the member's partitions immediately", () => {
    join('a');
    join('b');
    expect(beat('a', -1)).toMatchObject({ memberEpoch: -1 });
    expect(assigned(beat('b', 2))).toEqual([0, 1, 2, 3]);
    beat('b', -1);
    expect(world.image.groups.get('g')).toMatchObject({ emptySinceMs: world.nowMs });
    expect(() => beat('b', -1)).toThrow(code('UNKNOWN_MEMBER_ID'));
  });

  it('uses the assignor that most members request', () => {
    beat('a', 0, { subscribedTopicNames: ['t'], serverAssignor: 'range' });
    expect(world.image.groups.get('g')?.assignorName).toBe('range');
    join('b');
    expect(world.image.groups.get('g')?.assignorName).toBe('range');
    join('c');
    expect(world.image.groups.get('g')?.assignorName).toBe('uniform');
  });

  it.each([
    ['INVALID_GROUP_ID', { groupId: '' }],
    ['INVALID_REQUEST', { memberId: '' }],
    ['INVALID_REQUEST', { memberEpoch: -2 }],
    ['INVALID_REQUEST', { subscribedTopicNames: null }],
    ['INVALID_REQUEST', { instanceId: '' }],
    ['INVALID_REQUEST', { topicPartitions: [{ topicId: TOPIC, partitions: [0] }] }],
    ['UNSUPPORTED_ASSIGNOR', { serverAssignor: 'sticky' }],
  ] as const)('is rejected with %s: %j', (name, more) => {
    const request = { ...EMPTY, memberId: 'a', subscribedTopicNames: ['t'], ...more } as typeof EMPTY;
    expect(() => world.core.heartbeat(world.image, request, CLIENT, now())).toThrow(code(name));
  });
});

it('a deleted group does not keep old metadata from being garbage-collected', async () => {
  setFlagsFromString('--expose-gc');
  join('a');
  beat('a', 1);
  const seen = new WeakRef(world.image.topics);
  beat('a', -1);
  apply([{ type: 'RemoveGroup', groupId: 'g' }]);
  growTo(5);
  tickFor(GROUP_LIMITS.groupSessionTimeoutMs);
  await settled();
  runInNewContext('gc')();
  expect(seen.deref()).toBeUndefined();
});

describe('static members', () => {
  const named = (instanceId: string) => ({
    instanceId,
    subscribedTopicNames: ['t'],
    topicPartitions: [],
    serverAssignor: 'range',
  });

  it('get their partitions back after a restart without a rebalance', () => {
    const { memberEpoch } = beat('b', 0, named('1'));
    expect(assigned(beat('b', memberEpoch, { instanceId: '1', ...owning(0, 1, 2, 3) }))).toBeNull();
    beat('b', -2, { instanceId: '1' });
    const back = beat('a', 0, named('1'));
    expect(assigned(back)).toEqual([0, 1, 2, 3]);
    expect(back.memberEpoch).toBe(memberEpoch);
  });

  it('are described with their reserved partitions while they are away', () => {
    beat('b', 0, named('1'));
    beat('b', -2, { instanceId: '1' });
    const { image } = world;
    const group = image.groups.get('g');
    const member = group?.members.get('b');
    if (!group || !member) throw new Error('the member was removed');
    const partitions = [0, 1, 2, 3];
    const live = { phaseOf: () => undefined, groupOf: () => group };
    expect(describeGroup(image, 'g', live, false).members).toMatchObject([
      { memberEpoch: -2, assignment: { topicPartitions: [{ partitions }] } },
    ]);
    expect(readAssignment(encodeMember(member, group, image).memberAssignment)).toMatchObject({
      assignedPartitions: [{ partitions }],
    });
  });

  it('are assigned ranges in instance id order, before dynamic members', () => {
    beat('c', 0, named('1'));
    beat('b', 0, named('2'));
    beat('a', 0, { ...named(''), instanceId: null });
    const target = (memberId: string) => world.image.groups.get('g')?.targets.get(memberId)?.[0]?.partitions;
    expect(['c', 'b', 'a'].map(target)).toEqual([[0, 1], [2], [3]]);
  });
});
