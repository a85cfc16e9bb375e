import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { crc32c } from '../../../../src/core/protocol/bytes/crc32c.ts';
import { stampBatch, stampMaxTimestamp } from '../../../../src/core/protocol/records/record-batch.ts';
import {
  readFooter,
  readSegmentObject,
  verifySegmentObject,
} from '../../../../src/core/storage/log/segment-object/reader.ts';
import { writeSegmentObject } from '../../../../src/core/storage/log/segment-object/writer.ts';
import { MemoryObjectStore } from '../object-store/memory-store.ts';
import { batchesAt, storeSegment } from '../object-store/segments.ts';
import { batch } from './support.ts';

const STATE = {
  aborted: [{ producerId: 7, firstOffset: 2, lastOffset: 99 }],
  epochs: [{ epoch: 3, startOffset: 0 }],
  producers: [
    { producerId: 7, epoch: 1, lastAppendMs: 5, coordinatorEpoch: 2, txnStartOffset: 2, batches: [] },
  ],
};
const CORRUPT = { kind: 'corrupt', objectName: 's' };

async function joined(runs: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const run of runs) all.push(run);
  return Buffer.concat(all);
}

/** Builds an object from the documented format, without the writer. */
function assemble(data: Uint8Array, footer: unknown, version = 1): Uint8Array {
  const json = Buffer.from(JSON.stringify(footer));
  const tail = Buffer.concat([json, Buffer.alloc(12), Buffer.from('ODSG')]);
  tail.writeUInt32BE(json.length, json.length);
  tail.writeUInt32BE(version, json.length + 4);
  tail.writeUInt32BE(crc32c(tail, 0, json.length + 8), json.length + 8);
  return new Uint8Array(Buffer.concat([data, tail]));
}

const DATA = Buffer.concat(batchesAt(10, [5, 4]));
const FOOTER = {
  baseOffset: 10,
  recordCount: 4,
  blocks: [[4, DATA.length, 5, crc32c(DATA)]],
  aborted: [[7, 2, 99]],
  epochs: [[3, 0]],
};

async function verify(bytes: Uint8Array) {
  const store = new MemoryObjectStore();
  await store.put('s', bytes);
  return verifySegmentObject(store, { name: 's', sizeBytes: bytes.length, baseOffset: 10, endOffset: 14 });
}

test('the writer produces the documented format', async () => {
  const store = new MemoryObjectStore();
  await storeSegment(store, 's', [DATA], { ...STATE, producers: undefined });
  expect(await store.get('s')).toEqual(assemble(DATA, FOOTER));
  await expect(verify(assemble(DATA, FOOTER, 2))).rejects.toThrow('upgrade Odradek');
});

test('batches and state survive a round trip, from any offset', () =>
  fc.assert(
    fc.property(
      fc.constantFrom(0, 2 ** 40),
      fc.array(fc.nat(), { minLength: 1 }),
      fc.nat(22),
      async (base, times, skip) => {
        const [store, batches] = [new MemoryObjectStore(), batchesAt(base, times)];
        const ref = await storeSegment(store, 's', batches, STATE);
        expect(await verifySegmentObject(store, ref)).toMatchObject({
          ...STATE,
          endOffset: base + 2 * times.length,
          maxTimestamp: Math.max(...times),
        });
        const read = await joined(readSegmentObject(store, ref, { fromOffset: base + skip }));
        expect(read.equals(Buffer.concat(batches.slice(skip >> 1)))).toBe(true);
      },
    ),
    { numRuns: 40 },
  ));

test('a large object is streamed with at most three ranges in flight', async () => {
  const [store, large] = [new MemoryObjectStore(), batch(['x'.repeat(1_000_000)])];
  const batches = Array.from({ length: 26 }, () => Uint8Array.from(large));
  for (const [offset, bytes] of batches.entries()) stampBatch(bytes, 0, offset, 0);
  const ref = await writeSegmentObject(store, 's', batches, () => STATE);
  const runs = readSegmentObject(store, ref, { footer: await readFooter(store, ref) });
  store.requests.length = 0;
  await runs.next();
  expect(store.requests).toHaveLength(3);
  expect((await joined(runs)).equals(Buffer.concat(batches.slice(1)))).toBe(true);
  expect(store.requests).toHaveLength(4);
});

test('a footer larger than its estimate is read completely', async () => {
  const [store, aborted] = [new MemoryObjectStore(), Array(3000).fill(STATE.aborted[0])];
  const ref = await storeSegment(store, 's', [DATA], { aborted });
  expect((await readFooter(store, ref)).aborted).toHaveLength(3000);
});

test('a batch without a max timestamp is indexed by its records', async () => {
  const bytes = batch(['a'], { timestamp: 77 });
  stampMaxTimestamp(bytes, 0, -1);
  expect((await storeSegment(new MemoryObjectStore(), 's', [bytes])).maxTimestamp).toBe(77);
});

test.each([
  ['at least one batch', []],
  ['expected offset 14', [DATA, ...batchesAt(15, [1])]],
  ['expected offset 14', [DATA, DATA]],
  ['truncated', [DATA.subarray(0, -1)]],
  ['checksum', [DATA.with(70, 99)]],
])('the writer stores nothing for invalid input: %s', async (message, runs) => {
  const store = new MemoryObjectStore();
  await expect(storeSegment(store, 's', runs)).rejects.toThrow(message);
  expect(store.objects.size).toBe(0);
});

test('every changed byte, every truncation, an appended byte and a replaced object are reported by name', async () => {
  const store = new MemoryObjectStore();
  const ref = await storeSegment(store, 's', [DATA], STATE);
  const valid = await store.get('s');
  await expect(readFooter(store, { ...ref, checksum: ref.checksum ^ 1 })).rejects.toMatchObject(CORRUPT);
  await expect(readFooter(store, { ...ref, endOffset: 15 })).rejects.toMatchObject(CORRUPT);
  const variants = [...valid].flatMap((byte, at) => [
    valid.with(at, byte ^ (1 << (at % 8))),
    valid.slice(0, at),
  ]);
  for (const bytes of [...variants, Uint8Array.of(...valid, 0)]) {
    await store.put('s', bytes);
    expect(
      await joined(readSegmentObject(store, ref)).catch((error) => `${error.kind} ${error.objectName}`),
    ).toBe('corrupt s');
  }
});

test('a fuzzed footer with a valid checksum is rejected, or still describes the batches', () => {
  const cell = fc.constantFrom<unknown>(-2, 0, 1.5, 4, 5, DATA.length, crc32c(DATA), 2 ** 53, null, '4');
  const value = fc.oneof(
    fc.jsonValue({ maxDepth: 2 }),
    cell,
    fc.array(fc.array(cell, { maxLength: 4 }), { maxLength: 2 }),
  );
  return fc.assert(
    fc.property(fc.constantFrom(...Object.keys(FOOTER), 'producers'), value, (key, changed) =>
      verify(assemble(DATA, { ...FOOTER, [key]: changed })).then(
        (footer) => void expect(footer).toMatchObject({ baseOffset: 10, endOffset: 14, recordCount: 4 }),
        (error) => void expect(error).toMatchObject(CORRUPT),
      ),
    ),
    { numRuns: 300 },
  );
});
