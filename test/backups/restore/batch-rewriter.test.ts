import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { BatchRewriter, TransactionRanges } from '../../../src/backups/runner/restore/batch-rewriter.ts';
import { PointInTime } from '../../../src/backups/runner/restore/point-in-time.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  stampBatch,
  verifyBatch,
} from '../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { RecordCursor } from '../../../src/core/protocol/records/record-cursor.ts';
import { encodeMarker } from '../../../src/core/protocol/records/transaction-marker.ts';
import type { AbortedTransaction } from '../../../src/core/storage/log/producers/transactions.ts';

const time = fc.integer({ min: 1, max: 20 });
/** Producer 0 uses no transactions. The others may end theirs after a batch. */
const step = fc.record({
  producerId: fc.nat(2),
  timestamps: fc.array(time, { minLength: 1, maxLength: 3 }),
  end: fc.option(fc.record({ isCommit: fc.boolean(), timeMs: time }), { freq: 2 }),
});
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

function logOf(steps: readonly Step[], baseOffset: number) {
  const batches: Uint8Array[] = [];
  const records: { offset: number; timestamp: number; producerId: number; committedMs?: number }[] = [];
  const aborted: AbortedTransaction[] = [];
  let offset = baseOffset;
  const append = (batch: Uint8Array) => {
    stampBatch(batch, 0, offset, 0);
    batches.push(batch);
  };
  for (const { producerId, timestamps, end } of steps) {
    const builder = new RecordBatchBuilder({ sizeBytesMax: 1024, transactional: producerId > 0 });
    for (const timestamp of timestamps) builder.tryAppend({ timestamp, key: null, value: null });
    append(builder.build({ producerId, producerEpoch: 0, baseSequence: 0 }));
    for (const timestamp of timestamps) records.push({ offset: offset++, timestamp, producerId });
    if (producerId === 0 || !end) continue;
    const open = records.filter((each) => each.producerId === producerId && each.committedMs === undefined);
    for (const each of open) each.committedMs = end.isCommit ? end.timeMs : Number.POSITIVE_INFINITY;
    if (!end.isCommit) aborted.push({ producerId, firstOffset: open[0]?.offset ?? 0, lastOffset: offset });
    append(
      encodeMarker({ producerId, producerEpoch: 0, coordinatorEpoch: 0, isCommit: end.isCommit }, end.timeMs),
    );
    offset++;
  }
  return { bytes: Buffer.concat(batches), records, aborted, endOffset: offset };
}

test('the restored log is contiguous and has exactly the selected records, wherever it is resumed', async () => {
  await fc.assert(
    fc.property(
      fc.array(step),
      fc.constantFrom(0, 5e9),
      fc.nat(4),
      time,
      fc.nat(6),
      (steps, base, deleted, untilMs, keptBatches) => {
        const { bytes, records, aborted, endOffset } = logOf(steps, base);
        const startOffset = Math.min(base + deleted, endOffset);
        const commitTimes = new Map([[1, 10]]);
        const scan = new PointInTime({ untilMs, startOffset });
        scan.add(bytes, new TransactionRanges(aborted));
        const selection = scan.end(commitTimes);
        const rewrite = (fromOffset: number) => {
          const batches: { batch: Uint8Array; end: number }[] = [];
          const rewriter = new BatchRewriter(selection, fromOffset, (batch, end) =>
            batches.push({ batch, end }),
          );
          rewriter.add(new Uint8Array(bytes), new TransactionRanges(aborted));
          rewriter.end();
          return batches;
        };
        const head = rewrite(0).slice(0, keptBatches);
        const restored: number[][] = [];
        let offset = 0;
        for (const { batch } of [...head, ...rewrite(head.at(-1)?.end ?? 0)]) {
          const header = verifyBatch(batch);
          expect(header).toMatchObject({ baseOffset: offset, producerId: -1 });
          offset = lastOffsetOf(header) + 1;
          if (offset === selection.endOffset) expect(header.recordCount).toBeGreaterThan(0);
          if ((header.attributes & ATTRIBUTE.control) !== 0) continue;
          expect(header.attributes).toBe(0);
          for (const cursor = new RecordCursor(batch, header); cursor.next();)
            restored.push([cursor.offset, cursor.timestamp]);
        }
        const present = records.filter((each) => each.offset >= startOffset);
        const late =
          present.find((each) => each.producerId === 0 && each.timestamp > untilMs)?.offset ?? endOffset;
        const expected = present.filter(
          ({ producerId, offset, committedMs = commitTimes.get(producerId) ?? 99 }) =>
            producerId === 0 ? offset < late : committedMs <= untilMs,
        );
        expect(restored).toEqual(expected.map((each) => [each.offset, each.timestamp]));
        expect(scan.tally.records).toBe(expected.length);
        expect(offset).toBe(selection.endOffset);
      },
    ),
    { numRuns: 500 },
  );
});
