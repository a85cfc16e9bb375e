import { expect, test } from 'vitest';
import { moveRows, type Sample, totalOf, withSample } from '../../src/console/moves/move-rows.ts';
import { ReplicaLogs } from '../../src/core/client/admin/health/partition-health.ts';

const MOVE = { topic: 'a', partition: 0, replicas: [1, 2, 3], addingReplicas: [3], removingReplicas: [1] };

/** Returns a sample with these sizes on nodes 1, 2 and 3. */
function sample(seconds: number, sizes: number[], moves = [MOVE]): Sample {
  const dirs = sizes.map((sizeBytes, at) => {
    const replicas = [{ topic: 'a', partition: 0, sizeBytes, startOffset: 0, endOffset: 0 }];
    const dir = { path: '/', totalBytes: 1, usableBytes: 1, isFull: false, isCordoned: false, replicas };
    return [at + 1, [dir]] as const;
  });
  return { atMs: 1000 * seconds, logs: new ReplicaLogs(new Map(dirs)), moves };
}

function rowOf(samples: Sample[], isr = [1, 2], faults: Record<number, object> = {}) {
  const partition = { partition: 0, leader: 1, leaderEpoch: 0, replicas: [1, 2, 3], isr };
  const partitions = [{ ...partition, offlineReplicas: [], eligibleLeaderReplicas: [] }];
  const nodes = [1, 2, 3].map((id) => ({
    id,
    isDown: false,
    isDiskFull: false,
    isDegraded: false,
    ...faults[id],
  }));
  return moveRows([MOVE], samples, [{ name: 'a', topicId: 'a', isInternal: false, partitions }], nodes)[0];
}

test('a move has no progress until the sizes are known, and no rate until there are two samples', () => {
  expect(rowOf([])).toMatchObject({ progress: undefined, bytesPerSecond: undefined });
  expect(rowOf([sample(0, [100, 100, 20])])).toMatchObject({
    progress: { copiedBytes: 20, totalBytes: 100 },
    bytesPerSecond: undefined,
  });
});

test('the remaining time allows for the records that producers add', () => {
  const first = sample(0, [100, 100]);
  expect(rowOf([first, sample(2, [100, 100, 20])])).toMatchObject({ bytesPerSecond: 10, remainingMs: 8_000 });
  expect(rowOf([first, sample(2, [110, 110, 20])])).toMatchObject({
    bytesPerSecond: 10,
    remainingMs: 18_000,
  });
  expect(rowOf([first, sample(2, [130, 130, 20])])).toMatchObject({
    bytesPerSecond: 10,
    remainingMs: undefined,
  });
});

test('a move that cannot finish names its obstacle', () => {
  const samples = [sample(0, [100, 100, 0]), sample(2, [100, 100, 100])];
  const full = { 2: { isDiskFull: true } };
  expect(rowOf(samples, [1, 3], full)).toMatchObject({
    obstacle: 'The disk of node 2 is full',
    remainingMs: undefined,
  });
  expect(rowOf(samples, [1, 3]).obstacle).toBe('Node 2 is out of sync');
  expect(rowOf(samples, [1, 2], { 3: { isDown: true } }).obstacle).toBe('Node 3 is down');
  expect(rowOf(samples, [1], full).obstacle).toBeUndefined();
});

test('the total rate covers the recent time with moves, including those that have finished', () => {
  const all = [sample(0, [100, 100], []), sample(8, [100, 100]), sample(10, [0, 100, 100], [])];
  const samples = all.reduce(withSample, []);
  expect(totalOf([], samples).bytesPerSecond).toBe(50);
  expect(withSample(samples, sample(60, []))).toHaveLength(1);
});
