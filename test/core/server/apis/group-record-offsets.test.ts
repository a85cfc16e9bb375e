import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { groupRecordOffsets } from '../../../../src/core/server/apis/offsets-topic/group-record-offsets.ts';
import type { Commit } from '../../../../src/core/server/apis/offsets-topic/records.ts';

/** Commits of some groups, where the first one of each group takes two offsets. */
const history = fc.array(fc.record({ group: fc.nat(4), partition: fc.nat(2) }), { maxLength: 40 });

function commitsOf(steps: readonly { readonly group: number; readonly partition: number }[]): Commit[] {
  const newest = new Map<string, Commit>();
  const known = new Set<number>();
  let logOffset = 0;
  for (const { group, partition } of steps) {
    if (!known.has(group)) logOffset++;
    known.add(group);
    const committed = {
      offset: 0,
      leaderEpoch: -1,
      metadata: '',
      commitTimestampMs: 0,
      logOffset: logOffset++,
    };
    const groupId = `g${group}`;
    newest.set(`${group} ${partition}`, { groupId, topicId: '', topic: '', partition, committed });
  }
  return [...newest.values()].sort((a, b) => a.committed.logOffset - b.committed.logOffset);
}

it('each group gets one unused offset, regardless of where a fetch starts', async () => {
  await fc.assert(
    fc.property(history, fc.nat(60), (steps, from) => {
      const commits = commitsOf(steps);
      const places = groupRecordOffsets(commits, 0, () => true);
      expect(places.map(({ newest }) => newest.groupId).sort()).toEqual(
        [...new Set(commits.map(({ groupId }) => groupId))].sort(),
      );
      const taken = [...commits.map(({ committed }) => committed), ...places].map(
        ({ logOffset }) => logOffset,
      );
      expect(new Set(taken).size).toBe(taken.length);
      const later = commits.filter(({ committed }) => committed.logOffset >= from);
      const expected = places.filter(({ logOffset }) => logOffset >= from);
      expect(groupRecordOffsets(later, from, () => true)).toEqual(expected);
    }),
  );
});
