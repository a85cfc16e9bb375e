import { expect, test } from 'vitest';
import {
  BatchLimitError,
  decodeRecords,
  iterateRecords,
} from '../../../src/core/protocol/records/record-decoder.ts';
import { rawBatch, recordWithHeaders } from './support/raw-batches.ts';

const threeRecords = rawBatch(Buffer.concat([0, 1, 2].map((delta) => recordWithHeaders(2, delta))), 3);

test('a batch at both limits is decoded', () => {
  expect(decodeRecords(threeRecords, { batchRecordsMax: 3, batchHeadersMax: 6 })).toHaveLength(3);
});

test.each([
  ['batchRecordsMax', { batchRecordsMax: 2, batchHeadersMax: 6 }],
  ['batchHeadersMax', { batchRecordsMax: 3, batchHeadersMax: 5 }],
])('a batch beyond %s fails with an error that names the limit and the offsets', (limit, limits) => {
  expect(() => decodeRecords(threeRecords, limits)).toThrow(
    expect.objectContaining({ limit, baseOffset: 0, lastOffset: 2, retriable: false }),
  );
});

test('by default, a record with 30 million headers is rejected', () => {
  const batch = rawBatch(recordWithHeaders(30_000_000));
  expect(() => decodeRecords(batch)).toThrow(BatchLimitError);
  expect(() => [...iterateRecords(batch)]).toThrow(BatchLimitError);
});
