import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { mirroredProducerId } from '../../src/core/protocol/records/producer-id-ranges.ts';
import {
  FIELD,
  lastOffsetOf,
  RecordBatchError,
  stampBatch,
  stampProducer,
} from '../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../src/core/protocol/records/record-batch-builder.ts';
import { RecordCursor } from '../../src/core/protocol/records/record-cursor.ts';
import { readMarker } from '../../src/core/protocol/records/transaction-marker.ts';
import { RESTORE_OFFSETS_MAX } from '../../src/core/protocol/recovery/offset-gaps.ts';
import {
  batchesOf,
  chunkOf,
  Diverged,
  gapChunk,
  slicesOf,
  withMarker,
} from '../../src/mirrors/runner/batches.ts';

function batchAt(offset: number, count: number, transactional = false, epoch = 0): Uint8Array {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 1024, transactional });
  for (let i = 0; i < count; i++)
    builder.tryAppend({ timestamp: offset + i, key: null, value: Uint8Array.of(i) });
  const batch = builder.build({ producerId: 7, producerEpoch: 1, baseSequence: 0 });
  stampBatch(batch, 0, offset, epoch);
  return batch;
}

function recordsOf(runs: readonly Uint8Array[]) {
  return [...batchesOf(runs)].flatMap(({ batch, header }) => {
    const records = [];
    for (const cursor = new RecordCursor(batch, header); cursor.next();)
      records.push({
        offset: cursor.offset,
        timestamp: cursor.timestamp,
        value: cursor.bytes[cursor.valueStart],
        attributes: header.attributes,
        producerId: header.producerId,
      });
    return records;
  });
}

test('chunks are contiguous and keep every record, whatever the gaps and the first offset', async () => {
  const shape = fc.record({
    gap: fc.constantFrom(0, 0, 3, 2 ** 33),
    count: fc.integer({ min: 1, max: 4 }),
    transactional: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(shape, { minLength: 1 }), fc.nat(6), (shapes, from) => {
      let end = 0;
      const log = shapes.map(({ gap, count, transactional }) => {
        end += gap + count;
        return batchAt(end - count, count, transactional);
      });
      const copy: Uint8Array[] = [];
      for (let offset = from; offset < end;) {
        const { records, endOffset } = chunkOf(
          [Buffer.concat([...log, batchAt(end, 2).subarray(0, -1)])],
          offset,
        );
        expect(endOffset - offset).toBeLessThanOrEqual(RESTORE_OFFSETS_MAX);
        for (const { header } of batchesOf(records)) {
          expect(header.baseOffset).toBe(offset);
          offset = lastOffsetOf(header) + 1;
        }
        expect(offset).toBe(endOffset);
        copy.push(...records);
      }
      const expected = recordsOf(log).filter(({ offset }) => offset >= from);
      expect(recordsOf(copy)).toEqual(
        expected.map((each) => ({ ...each, producerId: each.attributes ? mirroredProducerId(7) : -1 })),
      );
    }),
  );
});

test('a chunk ends where the leader epoch changes', () => {
  expect(chunkOf([batchAt(0, 2, false, 4), batchAt(2, 2, false, 5)], 0)).toMatchObject({
    endOffset: 2,
    leaderEpoch: 4,
  });
});

test('a corrupt batch never gets a new checksum', () => {
  for (let at = FIELD.crc; at < batchAt(0, 3).length; at++) {
    const corrupt = batchAt(0, 3).map((byte, i) => (i === at ? byte ^ 1 : byte));
    expect(() => chunkOf([corrupt], 0)).toThrow(RecordBatchError);
  }
});

test.each([0, 1])(
  'the message format v%i stops the topic, even if it is shorter than a batch header',
  (magic) => {
    const message = new Uint8Array(34).fill(magic, FIELD.magic, FIELD.magic + 1);
    expect(() => chunkOf([message], 0)).toThrow(`message format v${magic}`);
  },
);

test('a gap that cannot end all open transactions stops the topic', () => {
  const openTransactions = [1, 2].map((producerId) => ({ producerId, producerEpoch: 0, firstOffset: 0 }));
  expect(() => gapChunk({ endOffset: 5, openTransactions }, 6)).toThrow(Diverged);
});

test('a removed marker is replaced before the next transaction of its producer, or the topic stops', () => {
  const ended = (producerId: number) => ({
    producerId: mirroredProducerId(producerId),
    producerEpoch: 1,
    firstOffset: 0,
    isCommit: producerId === 7,
  });
  const chunk = withMarker(chunkOf([batchAt(2, 2), batchAt(5, 1, true)], 2), 2, [ended(8), ended(7)]);
  const batches = [...batchesOf(chunk.records)];
  expect(batches.map(({ header }) => [header.baseOffset, header.producerId])).toEqual([
    [2, -1],
    [4, mirroredProducerId(7)],
  ]);
  expect([chunk.endOffset, readMarker(chunk.records[1] ?? expect.fail())?.isCommit]).toEqual([5, true]);
  const overtaking = chunkOf([batchAt(2, 1, true), batchAt(5, 1)], 2);
  expect(() => withMarker(overtaking, 2, [ended(7)])).toThrow('offset 0 is unknown');
});

test('a timestamp in nanoseconds stops the topic after the records before it', () => {
  const batch = batchAt(2, 1);
  new DataView(batch.buffer, batch.byteOffset).setBigInt64(FIELD.maxTimestamp, 2n ** 60n);
  stampProducer(batch, 0, { producerId: -1, producerEpoch: -1, baseSequence: -1 });
  expect(chunkOf([batchAt(0, 2), batch], 0).endOffset).toBe(2);
  expect(() => chunkOf([batch], 2)).toThrow('offset 2 has a timestamp');
});

test('slices keep every byte, end between batches, and stay within their size', async () => {
  const counts = fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 1 });
  await fc.assert(
    fc.property(fc.array(counts, { minLength: 1 }), fc.nat(400), fc.nat(60), (shapes, bytesMax, torn) => {
      let end = 0;
      const batchOf = (count: number) => {
        end += count;
        return batchAt(end - count, count);
      };
      const runs = [
        ...shapes.map((run) => Buffer.concat(run.map(batchOf))),
        batchAt(end, 1).subarray(0, torn),
      ];
      const slices = [...slicesOf(runs, bytesMax)];
      expect(Buffer.concat(slices.flatMap(({ records }) => records))).toEqual(Buffer.concat(runs));
      for (const slice of slices) {
        const headers = [...batchesOf(slice.records)].map(({ header }) => header);
        const bytes = headers.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
        expect(headers.length === 1 || bytes <= bytesMax).toBe(true);
        expect(slice.endOffset).toBe(
          slice === slices.at(-1) ? -1 : Math.max(...headers.map(lastOffsetOf)) + 1,
        );
      }
    }),
    { numRuns: 30 },
  );
});
