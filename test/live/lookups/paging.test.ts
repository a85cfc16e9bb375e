import { expect, test } from 'vitest';
import { findNewest } from '../../../src/core/protocol/keys/key-lookup.ts';
import { newestFirst, newestOf } from '../../../src/core/protocol/keys/newest-record.ts';
import type { LookupPage } from '../../../src/core/protocol/messages/lookup-keys.ts';
import { failedPage } from '../../../src/core/storage/replication/key-reader.ts';
import { batch } from '../../core/storage/log/support.ts';

const valid = { ...failedPage(0, 'NONE'), endOffset: 10, nextOffset: 5, compactedOffset: 0 };
const found = { ...valid, endOffset: 20, isComplete: true, records: [batch(['value'], { key: 'a' })] };

test.each([
  ['a compaction past its end', { ...valid, isComplete: true, compactedOffset: 11 }],
  ['a truncation', failedPage(0, 'OFFSET_OUT_OF_RANGE')],
])('a search begins again after %s', async (_, second) => {
  const pages: LookupPage[] = [valid, failedPage(0, 'NOT_LEADER_OR_FOLLOWER'), second, found];
  const offsets: (number | undefined)[] = [];
  const [record] = await findNewest(
    {
      topic: 'rows',
      isolationLevel: 1,
      async send({ partitions }) {
        offsets.push(partitions[0]?.offset);
        return { topicId: 'id', costBytes: 0, partitions: pages.splice(0, 1) };
      },
      onFailure: async () => {},
    },
    [Buffer.from('a')],
  );
  expect([offsets, Buffer.from(record?.value ?? []).toString()]).toEqual([[undefined, 5, 5, -1], 'value']);
});

test('the newest record does not depend on the order of the records, even if timestamps go backward', () => {
  const replaced = { partition: 0, offset: 1, timestamp: 30 };
  const replacing = { partition: 0, offset: 2, timestamp: 10 };
  const other = { partition: 1, offset: 0, timestamp: 20 };
  for (const records of [
    [replaced, replacing, other],
    [other, replaced, replacing],
    [replacing, other, replaced],
  ]) {
    expect(newestOf(records)).toBe(other);
    expect(newestFirst(records, 5)).toEqual([other, replacing, replaced]);
  }
});
