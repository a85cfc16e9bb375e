/** Tests partition ownership and movement as members join, leave and restart. */

import { beforeEach, describe, expect, it } from 'vitest';
import { GROUP_LIMITS } from '../../src/coordinator/limits.ts';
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

describe('partitions are even within one, and no more of them move than have to', () => {
  it('when the fifth of five members joins, and when one of them fails', () => {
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

  it('when a member leaves, at once', () => {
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

  it('when a topic comes, and when it is deleted', () => {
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

  const come = () => world.addMember(['t'], 'one');

  it('that closes and comes back in time moves nothing: not even the epoch changes', () => {
    const [was, kept] = [epoch(), ownedBy(others)];
    world.leave(first);
    world.settle(SOON_MS);
    const again = come();
    world.settle(SOON_MS);
    expect([...again.owned].sort()).toEqual(before);
    expect([epoch(), ownedBy(others)]).toEqual([was, kept]);
  });

  it('that stays away for longer than its session gives its partitions up', () => {
    world.leave(first);
    world.settle(world.limits.groupConsumerSessionTimeoutMs + SOON_MS);
    expect(loads(others)).toEqual([4, 4]);
    expect(come().owned.size).toBe(0);
  });

  it('that is away does not hold up what others are to have by now', () => {
    world.leave(first);
    world.settle(SOON_MS);
    const all = [...others, ...start(1)];
    world.settle(SOON_MS);
    expect(loads(all)).toEqual([2, 2, 2]);
    all.push(come());
    world.settle(SOON_MS);
    expect(loads(all)).toEqual([2, 2, 2, 2]);
  });

  it('that crashed takes its place again as soon as its old process has surely stopped', () => {
    const was = epoch();
    world.crash(first);
    world.hangUp(first);
    const again = come();
    world.settle(groupDisconnectGraceMs - 300);
    expect(again.owned.size).toBe(0);
    world.settle(600);
    expect([...again.owned].sort()).toEqual(before);
    expect(epoch()).toBe(was);
  });

  it('keeps its place while it lives: a second process of its name is rejected', () => {
    const double = come();
    world.settle(10_000);
    expect([...first.owned].sort()).toEqual(before);
    expect([first.alive, double.alive]).toEqual([true, false]);
  });

  it('that another process replaced after it lost its connection is fenced, and commits nothing', () => {
    world.hangUp(first);
    world.advance(groupDisconnectGraceMs);
    const again = come();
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
  world.deliverAnswer(0);
}
