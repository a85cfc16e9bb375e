import { describe, expect, it } from 'vitest';
import { GroupCoordinatorCore } from '../../../../src/core/cluster/coordinator/core.ts';
import { GROUP_LIMITS } from '../../../../src/core/cluster/coordinator/limits.ts';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import { assigned, CLIENT, code, coreWorld, EMPTY, owning } from './support/core-world.ts';

const world = coreWorld();
const { beat, join, now, tickFor } = world;

describe('a closed connection', () => {
  const connected = (connectionId: number) => {
    const request = { ...EMPTY, memberId: 'a', memberEpoch: 1 };
    world.core.heartbeat(world.image, request, { ...CLIENT, connectionId }, now());
  };
  const evictedAfter = (ms: number) => tickFor(ms).map(({ memberId }) => memberId);
  const { groupDisconnectGraceMs, groupSessionTimeoutMs } = GROUP_LIMITS;

  it("shortens the member's session to the disconnect grace period", () => {
    const [first, second] = [1, 2];
    join('a');
    connected(first);
    world.core.disconnected('g', 'a', first, now());
    expect(evictedAfter(groupDisconnectGraceMs - 1)).toEqual([]);
    connected(second);
    expect(evictedAfter(groupDisconnectGraceMs)).toEqual([]);
    world.core.disconnected('g', 'a', second, now());
    expect(evictedAfter(groupDisconnectGraceMs)).toEqual(['a']);
  });

  it("is ignored if the member has sent no heartbeat in the coordinator's current term", () => {
    const first = 1;
    join('a');
    connected(first);
    world.core.reset(world.image, now());
    world.core.disconnected('g', 'a', first, now());
    expect(evictedAfter(groupDisconnectGraceMs)).toEqual([]);
  });

  it('is ignored if the member has since sent a heartbeat on another connection', () => {
    const [first, second] = [1, 2];
    join('a');
    connected(first);
    connected(second);
    world.core.disconnected('g', 'a', first, now());
    expect(evictedAfter(groupSessionTimeoutMs - 1)).toEqual([]);
  });
});

it('after a failover, members get a full session, or a grace period if the old coordinator is dead', () => {
  const { groupTakeoverGraceMs, groupSessionTimeoutMs } = GROUP_LIMITS;
  join('a');
  const msUntilEviction = (predecessor: 'dead' | 'unknown') => {
    world.core.reset(world.image, now(), predecessor);
    let ms = 0;
    while (world.core.tick(world.image, { ...now(), monotonicMs: world.nowMs + ms }).length === 0) ms += 500;
    return ms;
  };
  expect(msUntilEviction('unknown')).toBe(groupSessionTimeoutMs);
  expect(msUntilEviction('dead')).toBe(groupTakeoverGraceMs);
});

describe('timeout handling', () => {
  it('removes a member whose session expires', () => {
    join('a');
    join('b');
    tickFor(5_000);
    beat('b', 2);
    expect(tickFor(1_000)).toEqual([{ groupId: 'g', memberId: 'a', reason: 'session expired' }]);
    expect(assigned(beat('b', 2))).toEqual([0, 1, 2, 3]);
  });

  it('spreads the removals from many groups over several ticks', () => {
    for (let n = 0; n < 300; n++) beat('a', 0, { groupId: `g${n}`, subscribedTopicNames: ['t'] });
    expect(tickFor(GROUP_LIMITS.groupSessionTimeoutMs)).toHaveLength(200);
    expect(tickFor(100)).toHaveLength(100);
  });

  it('fences a member that does not revoke in time, and removes it when its session expires', () => {
    beat('a', 0, { subscribedTopicNames: ['t'], rebalanceTimeoutMs: 10_000 });
    join('b');
    beat('a', 1, owning(0, 1, 2, 3));
    for (let i = 0; i < 9; i++) {
      expect(tickFor(1_000)).toEqual([]);
      beat('a', 1);
      beat('b', 2);
    }
    expect(tickFor(1_000)).toEqual([]);
    expect(() => beat('a', 1)).toThrow(code('FENCED_MEMBER_EPOCH'));
    beat('b', 2);
    expect(tickFor(4_900)).toEqual([]);
    expect(tickFor(100)).toEqual([{ groupId: 'g', memberId: 'a', reason: 'rebalance timeout' }]);
  });

  it('restarts the rebalance timeout when a fenced member rejoins', () => {
    beat('a', 0, { subscribedTopicNames: ['t'], rebalanceTimeoutMs: 10_000 });
    join('b');
    beat('a', 1, owning(0, 1, 2, 3));
    for (let i = 0; i < 10; i++) {
      tickFor(1_000);
      beat('b', 2);
      if (i < 9) beat('a', 1);
    }
    const { memberEpoch } = beat('a', 0, { subscribedTopicNames: ['t'] });
    expect(beat('a', memberEpoch, owning()).errorCode).toBe(0);
    expect(assigned(beat('b', 2, owning()))).toHaveLength(2);
  });

  it('restarts the rebalance timeout for each new revocation', () => {
    beat('a', 0, { subscribedTopicNames: ['t'], rebalanceTimeoutMs: 10_000 });
    join('b');
    expect(assigned(beat('a', 1, owning(0, 1, 2, 3)))).toEqual([0, 1]);
    for (const id of ['c', 'd']) join(id);
    const keepsFor = (seconds: number, epoch: number) => {
      for (let i = 0; i < seconds; i++) {
        expect(tickFor(1_000).filter(({ memberId }) => memberId === 'a')).toEqual([]);
        beat('a', epoch);
      }
    };
    keepsFor(4, 1);
    const { memberEpoch, assignment } = beat('a', 1, owning(0, 1));
    expect(assigned({ assignment })).toEqual([0]);
    keepsFor(9, memberEpoch);
    tickFor(1_000);
    expect(() => beat('a', memberEpoch)).toThrow(code('FENCED_MEMBER_EPOCH'));
  });

  it('extends sessions after a stall of this node', () => {
    join('a');
    tickFor(1_000);
    world.nowMs += 60_000;
    expect(world.core.tick(world.image, now())).toEqual([]);
    expect(tickFor(6_000)).toHaveLength(1);
  });

  it('also extends shortened sessions after a stall', () => {
    const { groupTakeoverGraceMs, groupDisconnectGraceMs } = GROUP_LIMITS;
    join('a');
    world.core.reset(world.image, now(), 'dead');
    world.nowMs += groupTakeoverGraceMs;
    expect(world.core.tick(world.image, now())).toEqual([]);
    beat('a', 1);
    world.core.disconnected('g', 'a', CLIENT.connectionId, now());
    world.nowMs += groupDisconnectGraceMs;
    expect(world.core.tick(world.image, now())).toEqual([]);
    expect(tickFor(groupDisconnectGraceMs)).toHaveLength(1);
  });

  it('gives members a whole session after a failover', () => {
    join('a');
    world.nowMs += 5_900;
    world.core = new GroupCoordinatorCore(GROUP_LIMITS);
    world.core.reset(world.image, now());
    expect(tickFor(5_900)).toEqual([]);
    expect(tickFor(100)).toHaveLength(1);
  });
});

it("removes a Kafka client's static member after the group's session timeout, even a short one", () => {
  world.apply([
    { type: 'CatalogueLevel', level: PROTOCOL_VERSION },
    { type: 'GroupConfig', groupId: 'g', name: 'consumer.session.timeout.ms', value: '8000' },
  ]);
  const request = { ...EMPTY, memberId: 'a', instanceId: 'static', subscribedTopicNames: ['t'] };
  const client = { ...CLIENT, usesServerTimeouts: false };
  for (const memberEpoch of [0, -2])
    world.apply(world.core.heartbeat(world.image, { ...request, memberEpoch }, client, world.now()).records);
  expect(world.tickFor(7_900)).toEqual([]);
  expect(world.tickFor(100)).toMatchObject([{ memberId: 'a' }]);
});
