import { expect, test } from 'vitest';
import { checkUnused, GroupProgress } from '../../../src/cli/consume/group-progress.ts';
import type { Admin } from '../../../src/client/node.ts';

function setUp(group: { state: string; members: readonly string[] }) {
  const notes: string[] = [];
  const admin = {
    fetchOffsets: async () => [
      { topic: 't', partition: 1, offset: 4 },
      { topic: 'other', partition: 0, offset: 9 },
    ],
    listGroups: async () => [{ groupId: 'g' }],
    describeGroups: async () => [
      { state: group.state, members: group.members.map((memberId) => ({ memberId })) },
    ],
  } as unknown as Admin;
  return { admin, notes, progress: new GroupProgress(admin, 'g', 't', (text) => notes.push(text)) };
}

test('a long wait for other members is reported once', async () => {
  const { notes, progress } = setUp({ state: 'Stable', members: [] });
  for (let i = 0; i < 9; i++) expect(await progress.committed()).toEqual(new Map([[1, 4]]));
  expect(notes).toEqual([]);
  for (let i = 0; i < 9; i++) await progress.committed();
  expect(notes).toEqual(['the other members of group "g" have not committed all of t yet']);
});

test.each([
  ['Reconciling', ['me', 'other'], 0],
  ['Stable', ['other'], 0],
  ['Stable', ['me', 'other'], 1],
])(
  'a member with --from uses committed offsets only once the group is stable: %s %j',
  async (state, members, size) => {
    const { progress } = setUp({ state, members });
    expect((await progress.committedOnceStable({ groupMetadata: () => ({ memberId: 'me' }) })).size).toBe(
      size,
    );
  },
);

test('--partition with --group requires an empty group', async () => {
  await checkUnused(setUp({ state: 'Empty', members: [] }).admin, 'g');
  const { admin } = setUp({ state: 'Stable', members: ['other'] });
  await checkUnused(admin, 'new');
  await expect(checkUnused(admin, 'g')).rejects.toThrow('group "g" has members');
});
