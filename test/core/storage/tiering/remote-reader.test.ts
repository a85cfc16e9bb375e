import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { stampBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import { ObjectStoreError } from '../../../../src/core/storage/object-store/object-store.ts';
import { ReadCache } from '../../../../src/core/storage/tiering/read/read-cache.ts';
import { RemoteReader } from '../../../../src/core/storage/tiering/read/remote-reader.ts';
import { batch, valuesIn } from '../log/support.ts';
import { MemoryObjectStore } from '../object-store/memory-store.ts';
import { batchesAt, storeSegment } from '../object-store/segments.ts';

const idle = () => new Promise(setImmediate);
const forever = () => new Promise<never>(() => {});
const END = Number.POSITIVE_INFINITY;

/** A range of this reader has two blocks, which is eight records. */
async function setUp(times: readonly number[] = Array(40).fill(1), readsMax = 10) {
  const [store, errors] = [new MemoryObjectStore(), [] as object[]];
  const aborted = [
    { producerId: 1, firstOffset: 10, lastOffset: 500 },
    { producerId: 2, firstOffset: 0, lastOffset: 5 },
  ];
  const ref = await storeSegment(store, 's', batchesAt(0, times), { aborted });
  const next = await storeSegment(store, 'next', batchesAt(ref.endOffset, [1]));
  store.requests.length = 0;
  const logger = { ...silentLogger, error: (fields: object) => void errors.push(fields) };
  return {
    store,
    ref,
    next,
    errors,
    reader: new RemoteReader({ store, logger, cacheBytesMax: 32 * 400, readsMax }),
  };
}

describe('RemoteReader', () => {
  test('reads and searches by time like a scan of the batches', () =>
    fc.assert(
      fc.property(
        fc.array(fc.nat(20), { minLength: 12, maxLength: 12 }),
        fc.nat(23),
        fc.nat(13),
        fc.nat(400),
        fc.nat(21),
        async (times, from, batches, bytesMax, time) => {
          const { reader, ref } = await setUp(times);
          const end = 2 * batches;
          const expected = [...Array(24).keys()].slice(from, end);
          const offsets: number[] = [];
          for (let offset = from; offset < Math.min(end, 24);) {
            const { records, nextOffset } = await reader.read(ref, offset, bytesMax, end);
            expect(records.length === 1 || Buffer.concat(records).length <= bytesMax).toBe(true);
            expect(nextOffset).toBeGreaterThan(offset);
            offsets.push(...valuesIn(records).map(([each]) => each));
            offset = nextOffset;
          }
          expect(offsets.slice(from % 2)).toEqual(expected);
          expect((await reader.firstSince(ref, time, from, end))?.offset).toBe(
            expected.find((offset) => (times[offset >> 1] ?? 0) >= time),
          );
        },
      ),
    ));

  test('returns an aborted transaction whose marker is in a later segment', async () => {
    const { reader, ref } = await setUp();
    const between = async (from: number, to: number) =>
      (await reader.abortedBetween(ref, from, to)).map((each) => each.producerId);
    expect([await between(5, 10), await between(6, 11)]).toEqual([[2], [1]]);
  });

  test('concurrent sequential readers download each range once, and read ahead into the next segment', async () => {
    const { reader, ref, next, store } = await setUp();
    await reader.read(ref, 0, 1, END, next);
    expect(store.requests).toHaveLength(2);
    for (let offset = 2; offset < 80; offset += 2) {
      await Promise.all([1, 2].map(() => reader.read(ref, offset, 1, END, next)));
      await idle();
    }
    expect(store.requests).toHaveLength(1 + 10 + 1 + 1);
    store.before = forever;
    expect((await reader.read(next, 80, 1, END)).nextOffset).toBe(82);
  });

  test('many partitions that are read in turn do not evict each other', async () => {
    const store = new MemoryObjectStore();
    const batches = Array.from({ length: 16 }, () => batch(['x'.repeat(4000)]));
    for (const [offset, bytes] of batches.entries()) stampBatch(bytes, 0, offset, 0);
    const refs = await Promise.all(
      Array.from({ length: 50 }, (_, index) => storeSegment(store, `${index}/s`, batches)),
    );
    const reader = new RemoteReader({ store, logger: silentLogger, cacheBytesMax: 2 ** 21 });
    await Promise.all(refs.map((ref) => reader.footer(ref)));
    store.requests.length = 0;
    for (const offset of batches.keys())
      await Promise.all(refs.map((ref) => reader.read(ref, offset, 1, END)));
    const downloaded = store.requests.reduce((sum, { range }) => sum + (range?.length ?? 0), 0);
    expect(downloaded).toBe(50 * Buffer.concat(batches).length);
  });

  test('distinguishes unavailable from corrupt, serves the other blocks, and caches neither failure', async () => {
    const { reader, ref, store, errors } = await setUp();
    const valid = await store.get('s');
    await store.put('s', valid.with(200, 99));
    store.before = () => Promise.reject(new ObjectStoreError('unavailable', 's', 'down'));
    await expect(reader.read(ref, 0, 1, END)).rejects.toMatchObject({ kind: 'unavailable' });
    store.before = undefined;
    expect((await reader.read(ref, 0, 1000, END)).nextOffset).toBe(4);
    await expect(reader.read(ref, 4, 1, END)).rejects.toMatchObject({ kind: 'corrupt' });
    expect(errors[0]).toMatchObject({ object: 's' });
    await store.put('s', valid);
    expect((await reader.read(ref, 4, 1, END)).nextOffset).toBe(6);
  });

  test('while the store hangs, cached reads succeed and the queue is bounded', async () => {
    const { reader, ref, store } = await setUp(undefined, 1);
    await reader.read(ref, 0, 1, END);
    store.before = forever;
    for (let i = 0; i <= 100; i++) void reader.footer({ ...ref, name: `other${i}` });
    await expect(reader.read(ref, 70, 1, END)).rejects.toThrow('tieredStorage.readsMax');
    expect((await reader.read(ref, 2, 1, END)).nextOffset).toBe(4);
  });

  test('close cancels running and waiting downloads', async () => {
    const { reader, ref, next, store } = await setUp(undefined, 1);
    store.before = () => reader.close();
    await Promise.all([ref, next].map((each) => expect(reader.footer(each)).rejects.toThrow('cancelled')));
  });
});

describe('ReadCache', () => {
  const item = (key: string, bytes: number) => ({ key, bytes, load: async () => key });

  test('counts loads against its size and never evicts one (redpanda #11843, #7955)', () => {
    const step = fc.tuple(
      fc.constantFrom('get', 'prefetch', 'finish', 'fail'),
      fc.integer({ min: 1, max: 8 }),
    );
    return fc.assert(
      fc.property(fc.array(step, { minLength: 30 }), async (steps) => {
        const cache = new ReadCache(16, 3);
        const running: { size: number; end(isFailure: boolean): void }[] = [];
        const results: Promise<number>[] = [];
        for (const [action, size] of steps) {
          const load = () =>
            new Promise<number>((resolve, reject) =>
              running.push({ size, end: (isFailure) => (isFailure ? reject : resolve)(size) }),
            );
          if (action === 'get')
            results.push(cache.get({ key: `${size}`, bytes: size, load }).catch((thrown) => thrown));
          else if (action === 'prefetch') cache.prefetch({ key: `${size}`, bytes: size, load });
          else running.splice(size % running.length, 1)[0]?.end(action === 'fail');
          await idle();
          const sizes = running.map((each) => each.size);
          expect(sizes.length <= 3 && new Set(sizes).size === sizes.length).toBe(true);
          expect(sizes.reduce((sum, each) => sum + each, 0) <= cache.bytes && cache.bytes <= 16).toBe(true);
        }
        for (; running.length > 0; await idle()) running.pop()?.end(false);
        expect(await Promise.all(results)).toEqual(
          steps.filter(([action]) => action === 'get').map(([, size]) => size),
        );
      }),
      { numRuns: 40 },
    );
  });

  test('evicts the least recently used value', async () => {
    const cache = new ReadCache(10, 2);
    for (const key of 'abac') await cache.get(item(key, 5));
    expect([...'abc'].filter((key) => cache.has(key))).toEqual(['a', 'c']);
  });

  test('serves a value that is larger than the cache', async () => {
    const cache = new ReadCache(10, 2);
    expect(await Promise.all([cache.get(item('a', 5)), cache.get(item('b', 50))])).toEqual(['a', 'b']);
    expect(cache.bytes).toBe(0);
  });

  test('reading ahead leaves a download slot and most of the memory to waiting readers', async () => {
    const [fewSlots, small] = [new ReadCache(100, 3), new ReadCache(8, 10)];
    for (const cache of [fewSlots, small]) {
      for (const key of 'abcd') cache.prefetch({ key, bytes: 1, load: forever });
      expect(cache.bytes).toBe(2);
      expect(await cache.get(item('e', 1))).toBe('e');
    }
  });
});
