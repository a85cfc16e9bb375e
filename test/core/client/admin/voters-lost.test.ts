import { expect, test } from 'vitest';
import { votersDuplicated, votersLost } from '../../../../src/core/protocol/recovery/voter-states.ts';

const replica = (replicaId: number, directoryId: string) => ({
  replicaId,
  directoryId,
  logEndOffset: 7,
  lastResponseMsAgo: 100,
});

test('detects a voter that restarted with a different disk', () => {
  const currentVoters = [replica(1, 'a'), replica(2, 'b'), { ...replica(3, 'c'), lastResponseMsAgo: 5_000 }];
  expect(votersLost({ currentVoters, observers: [replica(4, 'd')] })).toEqual([]);
  expect(votersLost({ currentVoters, observers: [replica(4, 'd'), replica(3, 'e')] })).toEqual([3]);
});

test('a second process with the id of a responding voter does not make that voter lost', () => {
  const quorum = { currentVoters: [replica(1, 'a'), replica(2, 'b')], observers: [replica(2, 'c')] };
  expect([votersLost(quorum), votersDuplicated(quorum)]).toEqual([[], [2]]);
});
