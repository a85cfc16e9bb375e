import { beforeEach, describe, expect, test } from 'vitest';
import { ERROR_CODE } from '../../../src/protocol/errors.ts';
import { GroupUnderTest, LIMITS } from './support.ts';

let it: GroupUnderTest;
beforeEach(() => {
  it = new GroupUnderTest();
});

/** Two members, `a-1` leading, in generation 1 with their assignments. */
function settle(): void {
  const a = it.enter('a');
  const b = it.enter('b');
  it.pass(LIMITS.groupInitialRebalanceDelayMs * 2);
  expect([a.answer?.generationId, b.answer?.generationId]).toEqual([1, 1]);
  it.sync('b-2', 1);
  it.sync('a-1', 1, { 'a-1': 'left', 'b-2': 'right' });
}

describe('the first generation', () => {
  test('waits for others, then the leader learns of all and gives each its part', () => {
    const a = it.enter('a');
    it.pass(2_900);
    const b = it.enter('b');
    it.pass(2_000);
    expect(a.answer, 'somebody came, so it waits once more').toBeUndefined();
    it.pass(1_100);
    expect(a.answer).toMatchObject({
      generationId: 1,
      leader: 'a-1',
      memberId: 'a-1',
      protocolName: 'range',
    });
    expect(a.answer?.members.map(({ memberId }) => memberId)).toEqual(['a-1', 'b-2']);
    expect(b.answer).toMatchObject({ generationId: 1, leader: 'a-1', memberId: 'b-2', members: [] });

    const right = it.sync('b-2', 1);
    expect(right.assignment, 'the leader has not assigned yet').toBeUndefined();
    const left = it.sync('a-1', 1, { 'a-1': 'left', 'b-2': 'right' });
    expect([left.assignment, right.assignment]).toEqual(['left', 'right']);
    expect(it.stored).toBe(1);
    expect(it.sync('b-2', 1).assignment, 'asked again, since the answer may be lost').toBe('right');
  });

  test('a client that knows how first gets its id, and the others wait for it', () => {
    const asked = it.enter('a', { requiresKnownMemberId: true });
    expect(asked.answer).toMatchObject({ errorCode: ERROR_CODE.MEMBER_ID_REQUIRED, memberId: 'a-1' });
    const joined = it.join('a', { memberId: 'a-1' });
    it.pass(3_000);
    expect(joined.answer).toMatchObject({ generationId: 1, leader: 'a-1' });
    it.sync('a-1', 1);

    it.enter('late', { requiresKnownMemberId: true });
    const again = it.join('a', { memberId: 'a-1' });
    it.pass(9_000);
    expect(again.answer, 'late-2 was promised a place').toBeUndefined();
    it.pass(1_100);
    expect(again.answer, 'it never came').toMatchObject({ generationId: 2 });
  });

  test('agrees on the protocol that all support and most prefer', () => {
    const a = it.enter('a', { protocols: ['sticky', 'range', 'own'] });
    it.enter('b', { protocols: ['range', 'sticky'] });
    it.enter('c', { protocols: ['range', 'sticky'] });
    const d = it.enter('d', { protocols: ['roundrobin'] });
    expect(d.answer?.errorCode).toBe(ERROR_CODE.INCONSISTENT_GROUP_PROTOCOL);
    it.pass(9_000);
    expect(a.answer?.protocolName).toBe('range');
  });
});

describe('a settled group', () => {
  beforeEach(settle);

  test('rebalances when a member joins, and keeps the members that rejoin', () => {
    const c = it.enter('c');
    expect(it.heartbeat('a-1', 1)).toBe('REBALANCE_IN_PROGRESS');
    const a = it.join('a', { memberId: 'a-1' });
    expect(a.answer, 'b has not joined').toBeUndefined();
    const b = it.join('b', { memberId: 'b-2' });
    for (const { answer } of [a, b, c]) expect(answer?.generationId).toBe(2);
    expect(it.heartbeat('a-1', 1)).toBe('ILLEGAL_GENERATION');
    expect(it.heartbeat('a-1', 2)).toBe('NONE');
  });

  test('removes members that miss the rebalance timeout or the session timeout', () => {
    const c = it.enter('c');
    for (let i = 0; i < 12; i++) {
      it.heartbeat('a-1', 1);
      it.heartbeat('b-2', 1);
      if (i === 6) it.join('a', { memberId: 'a-1' });
      it.pass(5_000);
    }
    expect(c.answer).toMatchObject({ generationId: 2, leader: 'a-1' });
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
    expect(b.answer).toMatchObject({ generationId: 2, leader: 'b-2' });
    it.sync('b-2', 2);
    it.leave('b-2');
    expect(it.group.phase).toBe('Empty');
    expect(it.stored, 'two assignments and the end').toBe(3);
  });

  test('assigns again when the leader joins again, but not when another member repeats itself', () => {
    const repeated = it.join('b', { memberId: 'b-2' });
    expect(repeated.answer).toMatchObject({ generationId: 1, errorCode: ERROR_CODE.NONE });
    const changed = it.join('b', { memberId: 'b-2', protocols: ['range', 'sticky'] });
    expect(changed.answer).toBeUndefined();
    expect(it.join('a', { memberId: 'a-1' }).answer).toMatchObject({ generationId: 2 });
    expect(changed.answer).toMatchObject({ generationId: 2 });
    it.sync('a-1', 2);
    it.join('a', { memberId: 'a-1' });
    expect(it.heartbeat('b-2', 2)).toBe('REBALANCE_IN_PROGRESS');
  });

  test('an assignment is not applied to the next generation', () => {
    it.enter('c');
    expect(it.refusal(() => it.sync('a-1', 1, { 'a-1': 'old' }))).toBe('REBALANCE_IN_PROGRESS');
    it.join('a', { memberId: 'a-1' });
    it.join('b', { memberId: 'b-2' });
    expect(it.refusal(() => it.sync('a-1', 1, { 'a-1': 'old' }))).toBe('ILLEGAL_GENERATION');
  });

  test('members commit until all have joined the next generation', () => {
    const commit = (memberId: string, generation: number) =>
      it.refusal(() =>
        it.group.checkCommit({ memberId, groupInstanceId: null, generationIdOrMemberEpoch: generation }),
      );
    expect(commit('', -1), 'from outside').toBe('UNKNOWN_MEMBER_ID');
    it.enter('c');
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

  test('takes no more members than its limit', () => {
    for (const name of ['c', 'd', 'e']) it.enter(name);
    it.join('a', { memberId: 'a-1' });
    it.join('b', { memberId: 'b-2' });
    expect(it.enter('f').answer?.errorCode).toBe(ERROR_CODE.GROUP_MAX_SIZE_REACHED);
  });
});

describe('static members', () => {
  test('that come back in time move nothing, and fence their predecessor', () => {
    const a = it.enter('a', { instanceId: 'one' });
    const b = it.enter('b', { instanceId: 'two' });
    it.pass(9_000);
    it.sync('a-1', 1, { 'a-1': 'left', 'b-2': 'right' });
    expect([a.answer?.generationId, b.answer?.generationId]).toEqual([1, 1]);

    const back = it.enter('a', { instanceId: 'one' });
    expect(back.answer).toMatchObject({
      generationId: 1,
      memberId: 'a-3',
      leader: 'a-3',
      skipAssignment: true,
    });
    expect(it.sync('a-3', 1).assignment).toBe('left');
    expect(it.heartbeat('b-2', 1, 'two')).toBe('NONE');
    expect(it.heartbeat('a-1', 1, 'one')).toBe('FENCED_INSTANCE_ID');

    const older = it.enter('a', { instanceId: 'one', canSkipAssignment: false });
    expect(older.answer, 'it would assign anew if it knew that it leads').toMatchObject({
      memberId: 'a-4',
      leader: 'a-3',
      members: [],
    });
  });

  test('can be removed by name', () => {
    it.enter('a', { instanceId: 'one' });
    it.pass(9_000);
    expect(it.leave('', 'two')).toBe('UNKNOWN_MEMBER_ID');
    expect(it.leave('', 'one')).toBe('NONE');
    expect(it.group.phase).toBe('Empty');
  });
});

test('a connection that ends while its member waits frees the others', () => {
  it.enter('a');
  it.pass(9_000);
  it.sync('a-1', 1);
  const b = it.enter('b');
  it.enter('c');
  it.group.abandoned(b.request, it.nowMs);
  it.join('a', { memberId: 'a-1' });
  expect([...it.group.state.members].map(({ memberId }) => memberId)).toEqual(['a-1', 'c-3']);
  expect(it.group.phase).toBe('CompletingRebalance');
});
