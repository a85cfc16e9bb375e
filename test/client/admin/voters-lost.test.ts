import { expect, test } from 'vitest';
import { votersLost } from '../../../src/client/admin/health/cluster-health.ts';

const replica = (replicaId: number, directoryId: string) => ({
  replicaId,
  directoryId,
  logEndOffset: 7,
  lastResponseMsAgo: 100,
});

test('detects a voter that restarted with a different disk', () => {
  const currentVoters = [replica(1, 'a'), replica(2, 'b'), replica(3, 'c')];
  expect(votersLost({ currentVoters, observers: [replica(4, 'd')] })).toEqual([]);
  expect(votersLost({ currentVoters, observers: [replica(4, 'd'), replica(3, 'e')] })).toEqual([3]);
});
