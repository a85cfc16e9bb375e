import { expect, test } from 'vitest';
import { stampBatch, verifyBatch } from '../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { decodeRecords } from '../../../src/core/protocol/records/record-decoder.ts';
import type { FetchedPartition } from '../../../src/core/storage/replication/partition-follower-core.ts';
import { FeedChunk } from '../../../src/live/subscriptions/chunk.ts';
import { FilterIndex } from '../../../src/live/subscriptions/filter-index.ts';

const USERS = Array.from({ length: 100 }, (_, user) => `${user}`);

/** Returns each user's delivery of a batch with one large public record and small records of `keys`. */
function deliveriesOf(keys: readonly string[]) {
  const index = new FilterIndex();
  const groups = USERS.map((user) => index.groupOf({ keys: [user], prefixes: ['public'] }));
  const builder = new RecordBatchBuilder({ sizeBytesMax: 2 ** 21, transactional: true });
  for (const key of ['public', ...keys])
    builder.tryAppend({
      timestamp: 0,
      key: Buffer.from(key),
      value: new Uint8Array(key === 'public' ? 2 ** 20 : 1),
    });
  const fetched: Partial<FetchedPartition> = {
    records: [builder.build({ producerId: 7, producerEpoch: 1, baseSequence: 0 })],
  };
  const chunk = new FeedChunk(fetched as FetchedPartition, { offset: 0, leaderEpoch: -1 }, 0, index);
  return groups.flatMap((group) => chunk.deliveryFor(group, 0) ?? []);
}

test('filters that select the same records share one copy, which hides the producer', () => {
  const deliveries = deliveriesOf([]);
  expect([deliveries.length, new Set(deliveries).size]).toEqual([100, 1]);
  expect(deliveries[0]?.partitions[0]?.records.map((batch) => verifyBatch(batch))).toMatchObject([
    { producerId: -1, attributes: 0 },
  ]);
});

test('the copies of one chunk are bounded', () => {
  expect(deliveriesOf(USERS).length).toBe(16);
});

test('a filter gets each of its records once and in order, whichever keys and prefixes select them', () => {
  const keys = [['a', 'b', 'ab'], ['c'], ['ab', 'a', 'b', 'a']];
  const records = keys.map((ofBatch, index) => {
    const builder = new RecordBatchBuilder({ sizeBytesMax: 1000 });
    for (const key of ofBatch) builder.tryAppend({ timestamp: 0, key: Buffer.from(key), value: null });
    const batch = builder.build();
    stampBatch(batch, 0, keys.slice(0, index).flat().length, 0);
    return batch;
  });
  const index = new FilterIndex();
  const one = index.groupOf({ keys: ['a'], prefixes: [] });
  const several = index.groupOf({ keys: ['b', 'ab'], prefixes: ['a'] });
  const fetched: Partial<FetchedPartition> = { records };
  const chunk = new FeedChunk(fetched as FetchedPartition, { offset: 0, leaderEpoch: -1 }, 8, index);
  const offsetsOf = (...args: Parameters<typeof chunk.deliveryFor>) =>
    chunk
      .deliveryFor(...args)
      ?.partitions[0]?.records.map((batch) => decodeRecords(batch).map(({ offset }) => offset));
  expect(offsetsOf(one, 0)).toEqual([[0], [5, 7]]);
  expect(offsetsOf(one, 3)).toEqual([[5, 7]]);
  expect(offsetsOf(several, 0)).toEqual([
    [0, 1, 2],
    [4, 5, 6, 7],
  ]);
  expect(chunk.deliveryFor(one, 0, 9)?.partitions[0]?.endOffset).toBe(9);
});
