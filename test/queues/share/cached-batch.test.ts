import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { readBatchHeader, verifyBatch } from '../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { decodeRecords } from '../../../src/core/protocol/records/record-decoder.ts';
import { CachedBatch } from '../../../src/queues/share/cached-batch.ts';

const bytesOf = (text: string) => new TextEncoder().encode(text);

function batchOf(offsets: readonly number[], attempts?: readonly string[]) {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 2 ** 20, transactional: attempts !== undefined });
  for (const offset of offsets) {
    const headers = [{ key: 'odradek.attempts', value: bytesOf(attempts?.[offset] ?? '') }];
    builder.tryAppend(
      { timestamp: offset, key: null, value: bytesOf(`${offset}`.repeat(100)), headers },
      offset,
    );
  }
  const bytes = builder.build();
  const parsed: number[] = [];
  const rules = { isFair: false, isReadCommitted: true, isOrdered: false, isQueue: true };
  const batch = new CachedBatch(bytes, readBatchHeader(bytes), false, rules, (size) => parsed.push(size));
  return { bytes, parsed, batch };
}

test('an ordinary batch is delivered without being parsed or copied', () => {
  const { batch, bytes, parsed } = batchOf([0, 1, 2, 3, 4, 5, 6]);
  expect(batch.runAt(0)).toMatchObject({ lastOffset: 6, hasRecords: true });
  expect(batch.containing([batch])).toBe(bytes);
  expect(parsed).toEqual([]);
});

test('runs skip compacted offsets, and a trimmed batch is valid and has exactly the wanted records', async () => {
  const kept = fc.subarray([...new Array(60).keys()], { minLength: 10 });
  const cases = kept.chain((all) =>
    fc.tuple(fc.constant(all), fc.subarray(all, { minLength: 1, maxLength: 5 })),
  );
  await fc.assert(
    fc.property(cases, ([offsets, wanted]) => {
      const { batch, bytes } = batchOf(offsets);
      const found: number[] = [];
      for (let offset = 0; offset <= batch.lastOffset;)
        for (const run = batch.runAt(offset); offset <= run.lastOffset; offset++)
          if (run.hasRecords) found.push(offset);
      expect(found).toEqual(offsets);
      const trimmed = batch.containing(wanted.map((offset) => ({ firstOffset: offset, lastOffset: offset })));
      verifyBatch(trimmed);
      expect(decodeRecords(trimmed)).toEqual(
        decodeRecords(bytes).filter(({ offset }) => wanted.includes(offset)),
      );
    }),
    { numRuns: 40 },
  );
});

test('earlier attempts are read from the header, and malformed values count as none', () => {
  const offsets = [0, 1, 2, 3, 4];
  const { batch } = batchOf(offsets, ['3', '-1', '99999', 'x', '12']);
  expect(offsets.map((offset) => batch.runAt(offset).attempts)).toEqual([3, 0, 0, 0, 12]);
});
