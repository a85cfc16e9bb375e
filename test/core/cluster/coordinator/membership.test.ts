/** Tests partition ownership and movement as members join, leave and restart. */

import { beforeEach, describe, expect, it } from 'vitest';
import { GROUP_LIMITS } from '../../../../src/core/cluster/coordinator/limits.ts';
import { GroupWorld, type WorldMember } from './group-world.ts';

const { groupSessionTimeoutMs, groupDisconnectGraceMs } = GROUP_LIMITS;
const SOON_MS = 2_000;

let world: GroupWorld;
beforeEach(() => {
  world = new GroupWorld();
  world.setTopic('t', 8);
  world.commit(1);
});

const start = (count: number, names = ['t']) => Array.from({ length: count }, () => world.addMember(names));
const loads = (members: readonly WorldMember[]) => members.map(({ owned }) => owned.size).sort();
const ownedBy = (members: readonly WorldMember[]) => members.map(({ owned }) => [...owned].sort());
const epoch = () => world.committed.groups.get('g')?.groupEpoch;

/** Returns the partitions that changed owner. */
function moved(before: readonly string[][], after: readonly string[][]): string[] {
  return after.flatMap((keys, i) => keys.filter((key) => !before[i]?.includes(key)));
}

describe('the assignment stays balanced with minimal partition movement', () => {
  it('when a fifth member joins, and when a member crashes', () => {
    const four = start(4);
    world.settle(SOON_MS);
    expect(loads(four)).toEqual([2, 2, 2, 2]);
    const before = ownedBy(four);

    const all = [...four, ...start(1)];
    world.settle(SOON_MS);
    expect(loads(all)).toEqual([1, 1, 2, 2, 2]);
    expect(moved(before, ownedBy(four))).toEqual([]);

    const [failed, ...rest] = all as [WorldMember, ...WorldMember[]];
    const kept = ownedBy(rest);
    const orphans = [...failed.owned];
    world.crash(failed);
    world.settle(groupSessionTimeoutMs - 500);
    expect(ownedBy(rest)).toEqual(kept);
    world.settle(SOON_MS);
    expect(loads(rest)).toEqual([2, 2, 2, 2]);
    expect(moved(kept, ownedBy(rest)).sort()).toEqual(orphans.sort());
  });

  it('when a member leaves, without waiting for its session to expire', () => {
    const [leaving, ...rest] = start(3) as [WorldMember, ...WorldMember[]];
    world.settle(SOON_MS);
    world.leave(leaving);
    world.settle(SOON_MS);
    expect(loads(rest)).toEqual([4, 4]);
  });

  it('when partitions are added', () => {
    const members = start(3);
    world.settle(SOON_MS);
    const before = ownedBy(members);
    world.setTopic('t', 10);
    world.settle(SOON_MS);
    expect(loads(members)).toEqual([3, 3, 4]);
    expect(moved(before, ownedBy(members))).toHaveLength(2);
  });

  it('when a topic is created or deleted', () => {
    const members = start(2, ['t', 'u']);
    world.settle(SOON_MS);
    expect(loads(members)).toEqual([4, 4]);
    world.setTopic('u', 4);
    world.settle(SOON_MS);
    expect(loads(members)).toEqual([6, 6]);
    world.deleteTopic('t');
    world.settle(SOON_MS);
    expect(loads(members)).toEqual([2, 2]);
  });

  it('when a member changes its subscription', () => {
    world.setTopic('u', 4);
    const [changing, other] = start(2) as [WorldMember, WorldMember];
    world.settle(SOON_MS);
    world.subscribe(changing, ['u']);
    world.settle(SOON_MS);
    expect([changing.owned.size, other.owned.size]).toEqual([4, 8]);
  });
});

describe('a static member', () => {
  let first: WorldMember;
  let others: WorldMember[];
  let before: string[];

  beforeEach(() => {
    others = start(2);
    first = world.addMember(['t'], 'one');
    world.settle(SOON_MS);
    before = [...first.owned].sort();
    expect(before.length).toBeGreaterThan(1);
  });

  const startInstance = () => world.addMember(['t'], 'one');

  it('keeps its partitions and the group epoch if it restarts within its session timeout', () => {
    const [was, kept] = [epoch(), ownedBy(others)];
    world.leave(first);
    world.settle(SOON_MS);
    const again = startInstance();
    world.settle(SOON_MS);
    expect([...again.owned].sort()).toEqual(before);
    expect([epoch(), ownedBy(others)]).toEqual([was, kept]);
  });

  it('loses its partitions if it is absent for longer than its session timeout', () => {
    world.leave(first);
    world.settle(world.limits.groupConsumerSessionTimeoutMs + SOON_MS);
    expect(loads(others)).toEqual([4, 4]);
    expect(startInstance().owned.size).toBe(0);
  });

  it('does not block a rebalance while it is absent', () => {
    world.leave(first);
    world.settle(SOON_MS);
    const all = [...others, ...start(1)];
    world.settle(SOON_MS);
    expect(loads(all)).toEqual([2, 2, 2]);
    all.push(startInstance());
    world.settle(SOON_MS);
    expect(loads(all)).toEqual([2, 2, 2, 2]);
  });

  it('gets its partitions back after a crash, once the disconnect grace period has passed', () => {
    const was = epoch();
    world.crash(first);
    world.disconnect(first);
    const again = startInstance();
    world.settle(groupDisconnectGraceMs - 300);
    expect(again.owned.size).toBe(0);
    world.settle(600);
    expect([...again.owned].sort()).toEqual(before);
    expect(epoch()).toBe(was);
  });

  it('keeps its instance id while it is alive, so a second process with that id is rejected', () => {
    const duplicate = startInstance();
    world.settle(10_000);
    expect([...first.owned].sort()).toEqual(before);
    expect([first.alive, duplicate.alive]).toEqual([true, false]);
  });

  it('is fenced and cannot commit after it disconnects and another process replaces it', () => {
    world.disconnect(first);
    world.advance(groupDisconnectGraceMs);
    const again = startInstance();
    exchange(again);
    expect([...again.owned].sort()).toEqual(before);
    world.sendCommit(first);
    world.deliverCommit(0);
    exchange(first);
    expect(first.alive).toBe(false);
    world.settle(SOON_MS);
    expect(world.committed.groups.get('g')?.offsets.size).toBe(0);
  });
});

/** Completes one heartbeat round trip. */
function exchange(member: WorldMember): void {
  world.heartbeat(member);
  world.deliverRequest(0);
  world.commit(Number.POSITIVE_INFINITY);
  world.deliverResponse(0);
}
