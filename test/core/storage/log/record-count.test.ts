import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  ATTRIBUTE,
  FIELD,
  RECORD_BATCH_HEADER_BYTES,
} from '../../../../src/core/protocol/records/record-batch.ts';
import type { AbortedTransaction } from '../../../../src/core/storage/log/producers/transactions.ts';
import { type CountedLog, countRecords } from '../../../../src/core/storage/log/reading/record-count.ts';

/** Builds a log of batch headers from one producer's transactions. Each read returns at most three batches. */
function logOf(transactions: readonly (readonly [records: number, isCommitted: boolean])[]) {
  const batches: { bytes: Buffer; end: number }[] = [];
  const aborted: AbortedTransaction[] = [];
  const isCounted: boolean[] = [];
  const append = (records: number, attributes: number, counts: boolean) => {
    const bytes = Buffer.alloc(RECORD_BATCH_HEADER_BYTES);
    bytes.writeBigInt64BE(BigInt(isCounted.length), FIELD.baseOffset);
    bytes.writeInt32BE(bytes.length - FIELD.partitionLeaderEpoch, FIELD.length);
    bytes.writeInt16BE(attributes | ATTRIBUTE.transactional, FIELD.attributes);
    bytes.writeInt32BE(records - 1, FIELD.lastOffsetDelta);
    bytes.writeInt32BE(records, FIELD.recordCount);
    batches.push({ bytes, end: isCounted.push(...Array(records).fill(counts)) });
  };
  for (const [records, isCommitted] of transactions) {
    const firstOffset = isCounted.length;
    if (!isCommitted) aborted.push({ producerId: 0, firstOffset, lastOffset: firstOffset + records });
    append(records, 0, isCommitted);
    append(1, ATTRIBUTE.control, false);
  }
  const log: CountedLog = {
    config: { isCompacted: false },
    latestEpoch: 0,
    logStartOffset: 0,
    lastStableOffset: isCounted.length,
    abortedBetween: (from, to) => aborted.filter((each) => each.lastOffset >= from && each.firstOffset < to),
    read(offset) {
      const read = batches.filter(({ end }) => end > offset).slice(0, 3);
      return { records: read.map(({ bytes }) => bytes), nextOffset: read.at(-1)?.end ?? offset };
    },
  };
  return { log, isCounted };
}

test('counts the committed records of any range, whatever was counted before or at the same time', async () => {
  const transactions = fc.array(fc.tuple(fc.integer({ min: 1, max: 5 }), fc.boolean()), { minLength: 8 });
  await fc.assert(
    fc.property(transactions, fc.array(fc.tuple(fc.nat(40), fc.nat(90))), async (written, ranges) => {
      const { log, isCounted } = logOf(written);
      const expected = ranges.map(([from, to]) => ({
        count: isCounted.slice(from, to).filter(Boolean).length,
        isExact: true,
      }));
      const countAll = () => Promise.all(ranges.map(([from, to]) => countRecords(log, from, to)));
      expect([await countAll(), await countAll()]).toEqual([expected, expected]);
    }),
  );
});

test('bounds the reads of one call, and continues in the next', async () => {
  const { log } = logOf(Array(150).fill([1, true]));
  expect(await countRecords(log, 0, 300)).toEqual({ count: 204, isExact: false });
  expect(await countRecords(log, 0, 300)).toEqual({ count: 150, isExact: true });
});
