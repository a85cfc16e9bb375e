import { expect, test } from 'vitest';
import { logEnds, ratesBetween } from '../../src/console/cluster/throughput.ts';

const log = (topic: string, partition: number, endOffset: number, sizeBytes: number) => ({
  topic,
  partition,
  endOffset,
  sizeBytes,
  startOffset: 0,
});
const look = (atMs: number, ...brokers: readonly (readonly ReturnType<typeof log>[])[]) =>
  logEnds({
    atMs,
    brokers: new Map(
      brokers.map((replicas, id) => [
        id + 1,
        [{ path: '/', totalBytes: 1, usableBytes: 1, isFull: false, isCordoned: false, replicas }],
      ]),
    ),
  });

test('counts each record once, for its topic and for the node that leads', () => {
  const before = look(0, [log('a', 0, 10, 100), log('a', 1, 0, 0)], [log('a', 0, 9, 90)]);
  const after = look(2000, [log('a', 0, 29, 290), log('a', 1, 4, 40)], [log('a', 0, 30, 300)]);
  const { byTopic, byNode } = ratesBetween(before, after, (_, partition) => partition + 1);
  expect([...byTopic]).toEqual([['a', { records: 12, bytes: 120 }]]);
  expect([...byNode]).toEqual([
    [1, { records: 10, bytes: 100 }],
    [2, { records: 2, bytes: 20 }],
  ]);
});

test('new partitions and deletion by retention do not affect the write rate', () => {
  const before = look(0, [log('a', 0, 10, 1000)]);
  const after = look(1000, [log('a', 0, 11, 500), log('b', 0, 99, 9900)]);
  expect([...ratesBetween(before, after, () => undefined).byTopic]).toEqual([
    ['a', { records: 1, bytes: 0 }],
  ]);
});
