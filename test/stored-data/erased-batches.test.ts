import { expect, test } from 'vitest';
import { decodeRecords } from '../../src/core/protocol/records/record-decoder.ts';
import { countRecords } from '../../src/core/storage/log/reading/record-count.ts';

/** Two batches of three records, of which feature level 24 has erased all but offset 1. */
const FIXTURE = [
  'AAAAAAAAAAAAAAA5AAAAAALSTJswQAAAAAACAAAAAAAAAAEAAAAAAAAAAf//////////////////AAAAAQ4AAAIBAmIA',
  'AAAAAAAAAAMAAAAxAAAAAAIipJViQAAAAAACAAAAAAAAAAAAAAAAAAAAAP//////////////////AAAAAA==',
];

test('the erased records of feature level 24 are not read, but are counted', async () => {
  const records = FIXTURE.map((text) => Buffer.from(text, 'base64'));
  expect(records.flatMap((batch) => decodeRecords(batch))).toMatchObject([{ offset: 1 }]);
  const log = {
    config: { isCompacted: false },
    logStartOffset: 0,
    lastStableOffset: 6,
    latestEpoch: 0,
    abortedBetween: async () => [],
    read: () => ({ records, nextOffset: 6 }),
  };
  expect(await countRecords(log, 0, 6)).toEqual({ count: 6, isExact: true });
});
