import { beforeEach, describe, expect, test } from 'vitest';
import { ERROR_CODE } from '../../../../../src/core/protocol/errors/errors.ts';
import { GroupUnderTest, LIMITS } from './support.ts';

let it: GroupUnderTest;
beforeEach(() => {
  it = new GroupUnderTest();
});

/** Creates a stable group of two members in generation 1, led by `a-1`. */
function settle(): void {
  const a = it.joinAsNew('a');
  const b = it.joinAsNew('b');
  it.pass(LIMITS.groupInitialRebalanceDelayMs * 2);
  expect([a.response?.generationId, b.response?.generationId]).toEqual([1, 1]);
  it.sync('b-2', 1);
  it.sync('a-1', 1, { 'a-1': 'left', 'b-2': 'right' });
}

describe('the first generation', () => {
  test('waits for more members, sends the member list to the leader and distributes its assignment', () => {
    const a = it.joinAsNew('a');
    it.pass(2_900);
    const b = it.joinAsNew('b');
    it.pass(2_000);
    expect(a.response, 'a new member extends the initial delay').toBeUndefined();
    it.pass(1_100);
    expect(a.response).toMatchObject({
      generationId: 1,
      leader: 'a-1',
      memberId: 'a-1',
      protocolName: 'range',
    });
    expect(a.response?.members.map(({ memberId }) => memberId)).toEqual(['a-1', 'b-2']);
    expect(b.response).toMatchObject({ generationId: 1, leader: 'a-1', memberId: 'b-2', members: [] });

    const right = it.sync('b-2', 1);
    expect(right.assignment, 'the leader has not assigned yet').toBeUndefined();
    const left = it.sync('a-1', 1, { 'a-1': 'left', 'b-2': 'right' });
    expect([left.assignment, right.assignment]).toEqual(['left', 'right']);
    expect(it.stored).toBe(1);
    expect(it.sync('b-2', 1).assignment, 'a retry returns the same assignment').toBe('right');
  });

  test('issues an id with MEMBER_ID_REQUIRED, and a rebalance waits for the pending member', () => {
    const firstJoin = it.joinAsNew('a', { requiresKnownMemberId: true });
    expect(firstJoin.response).toMatchObject({ errorCode: ERROR_CODE.MEMBER_ID_REQUIRED, memberId: 'a-1' });
    const joined = it.join('a', { memberId: 'a-1' });
    it.pass(3_000);
    expect(joined.response).toMatchObject({ generationId: 1, leader: 'a-1' });
    it.sync('a-1', 1);

    it.joinAsNew('late', { requiresKnownMemberId: true });
    const again = it.join('a', { memberId: 'a-1' });
    it.pass(9_000);
    expect(again.response, 'late-2 is a pending member').toBeUndefined();
    it.pass(1_100);
    expect(again.response, 'the pending member id expired').toMatchObject({ generationId: 2 });
  });

  test('selects the most preferred protocol that all members support', () => {
    const a = it.joinAsNew('a', { protocols: ['sticky', 'range', 'own'] });
    it.joinAsNew('b', { protocols: ['range', 'sticky'] });
    it.joinAsNew('c', { protocols: ['range', 'sticky'] });
    const d = it.joinAsNew('d', { protocols: ['roundrobin'] });
    expect(d.response?.errorCode).toBe(ERROR_CODE.INCONSISTENT_GROUP_PROTOCOL);
    it.pass(9_000);
    expect(a.response?.protocolName).toBe('range');
  });
});

describe('a stable group', () => {
  beforeEach(settle);

  test('rebalances when a member joins, and keeps the members that rejoin', () => {
    const c = it.joinAsNew('c');
    expect(it.heartbeat('a-1', 1)).toBe('REBALANCE_IN_PROGRESS');
    const a = it.join('a', { memberId: 'a-1' });
    expect(a.response, 'b has not joined').toBeUndefined();
    const b = it.join('b', { memberId: 'b-2' });
    for (const { response } of [a, b, c]) expect(response?.generationId).toBe(2);
    expect(it.heartbeat('a-1', 1)).toBe('ILLEGAL_GENERATION');
    expect(it.heartbeat('a-1', 2)).toBe('NONE');
  });

  test('removes members that miss the rebalance timeout or the session timeout', () => {
    const c = it.joinAsNew('c');
    for (let i = 0; i < 12; i++) {
      it.heartbeat('a-1', 1);
      it.heartbeat('b-2', 1);
      if (i === 6) it.join('a', { memberId: 'a-1' });
      it.pass(5_000);
    }
    expect(c.response).toMatchObject({ generationId: 2, leader: 'a-1' });
    expect(it.heartbeat('b-2', 1)).toBe('UNKNOWN_MEMBER_ID');

    it.sync('a-1', 2);
    it.heartbeat('c-3', 2);
    it.pass(9_000);
    it.heartbeat('a-1', 2);
    expect(it.pass(2_000)).toEqual(['c-3']);
    expect(it.heartbeat('a-1', 2)).toBe('REBALANCE_IN_PROGRESS');
  });

  test('continues after members leave, until it is empty', () => {
    expect(it.leave('nobody')).toBe('UNKNOWN_MEMBER_ID');
    expect(it.leave('a-1')).toBe('NONE');
    const b = it.join('b', { memberId: 'b-2' });
    expect(b.response).toMatchObject({ generationId: 2, leader: 'b-2' });
    it.sync('b-2', 2);
    it.leave('b-2');
    expect(it.group.phase).toBe('Empty');
    expect(it.stored, 'two assignments and the empty group').toBe(3);
  });

  test('rebalances when the leader rejoins, but not when another member retries an unchanged join', () => {
    const repeated = it.join('b', { memberId: 'b-2' });
    expect(repeated.response).toMatchObject({ generationId: 1, errorCode: ERROR_CODE.NONE });
    const changed = it.join('b', { memberId: 'b-2', protocols: ['range', 'sticky'] });
    expect(changed.response).toBeUndefined();
    expect(it.join('a', { memberId: 'a-1' }).response).toMatchObject({ generationId: 2 });
    expect(changed.response).toMatchObject({ generationId: 2 });
    it.sync('a-1', 2);
    it.join('a', { memberId: 'a-1' });
    expect(it.heartbeat('b-2', 2)).toBe('REBALANCE_IN_PROGRESS');
  });

  test('an assignment is not applied to the next generation', () => {
    it.joinAsNew('c');
    expect(it.errorNameOf(() => it.sync('a-1', 1, { 'a-1': 'old' }))).toBe('REBALANCE_IN_PROGRESS');
    it.join('a', { memberId: 'a-1' });
    it.join('b', { memberId: 'b-2' });
    expect(it.errorNameOf(() => it.sync('a-1', 1, { 'a-1': 'old' }))).toBe('ILLEGAL_GENERATION');
  });

  test('members can commit in the old generation until all have rejoined', () => {
    const commit = (memberId: string, generation: number) =>
      it.errorNameOf(() =>
        it.group.checkCommit({ memberId, groupInstanceId: null, generationIdOrMemberEpoch: generation }),
      );
    expect(commit('', -1), 'a commit from a non-member').toBe('UNKNOWN_MEMBER_ID');
    it.joinAsNew('c');
    expect(commit('b-2', 1)).toBe('NONE');
    it.join('a', { memberId: 'a-1' });
    it.join('b', { memberId: 'b-2' });
    expect(commit('b-2', 1)).toBe('ILLEGAL_GENERATION');
    expect(commit('b-2', 2)).toBe('REBALANCE_IN_PROGRESS');
    it.sync('a-1', 2);
    expect(commit('b-2', 2)).toBe('NONE');
  });

  test('a member that does not fetch its assignment is removed', () => {
    it.join('a', { memberId: 'a-1' });
    it.join('b', { memberId: 'b-2' });
    it.sync('a-1', 2);
    for (let i = 0; i < 13; i++) {
      it.heartbeat('a-1', 2);
      it.heartbeat('b-2', 2);
      it.pass(5_000);
    }
    expect(it.heartbeat('b-2', 2)).toBe('UNKNOWN_MEMBER_ID');
  });

  test('rejects members beyond its size limit', () => {
    for (const name of ['c', 'd', 'e']) it.joinAsNew(name);
    it.join('a', { memberId: 'a-1' });
    it.join('b', { memberId: 'b-2' });
    expect(it.joinAsNew('f').response?.errorCode).toBe(ERROR_CODE.GROUP_MAX_SIZE_REACHED);
  });
});

describe('static members', () => {
  test('restart without a rebalance and fence their old member id', () => {
    const a = it.joinAsNew('a', { instanceId: 'one' });
    const b = it.joinAsNew('b', { instanceId: 'two' });
    it.pass(9_000);
    it.sync('a-1', 1, { 'a-1': 'left', 'b-2': 'right' });
    expect([a.response?.generationId, b.response?.generationId]).toEqual([1, 1]);

    const back = it.joinAsNew('a', { instanceId: 'one' });
    expect(back.response).toMatchObject({
      generationId: 1,
      memberId: 'a-3',
      leader: 'a-3',
      skipAssignment: true,
    });
    expect(it.sync('a-3', 1).assignment).toBe('left');
    expect(it.heartbeat('b-2', 1, 'two')).toBe('NONE');
    expect(it.heartbeat('a-1', 1, 'one')).toBe('FENCED_INSTANCE_ID');

    const older = it.joinAsNew('a', { instanceId: 'one', canSkipAssignment: false });
    expect(older.response, 'an older client would reassign if it knew that it is the leader').toMatchObject({
      memberId: 'a-4',
      leader: 'a-3',
      members: [],
    });
  });

  test('can be removed by instance id', () => {
    it.joinAsNew('a', { instanceId: 'one' });
    it.pass(9_000);
    expect(it.leave('', 'two')).toBe('UNKNOWN_MEMBER_ID');
    expect(it.leave('', 'one')).toBe('NONE');
    expect(it.group.phase).toBe('Empty');
  });
});

test('a new member that disconnects while joining does not block the rebalance', () => {
  it.joinAsNew('a');
  it.pass(9_000);
  it.sync('a-1', 1);
  const b = it.joinAsNew('b');
  it.joinAsNew('c');
  it.group.abandoned(b.request, it.nowMs);
  it.join('a', { memberId: 'a-1' });
  expect([...it.group.state.members].map(({ memberId }) => memberId)).toEqual(['a-1', 'c-3']);
  expect(it.group.phase).toBe('CompletingRebalance');
});
