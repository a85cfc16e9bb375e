import { setImmediate } from 'node:timers/promises';
/** Compares trees with sorted arrays, through checkpoints, power losses and corruption. */

import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { Prng } from '../../../chaos/sim/prng.ts';
import { MemoryDisk } from '../../../src/core/platform/disk/memory-disk.ts';
import { DiskError } from '../../../src/core/platform/ports.ts';
import { PAGE_BYTES, Page } from '../../../src/queues/trees/page.ts';
import { PageCache } from '../../../src/queues/trees/page-cache.ts';
import { StoreClosedError } from '../../../src/queues/trees/page-file.ts';
import { newTrees } from './support.ts';

const SEEDS = Array.from({ length: Number(process.env.FUZZ_SEEDS ?? 4) }, (_, at) => at + 1);
const now = async () => {};
const accept = () => undefined;

async function filled(count: number, value = 'x'.repeat(500), isErasing = false) {
  const disk = new MemoryDisk();
  const store = newTrees({ disk, isErasing });
  const tree = store.tree('t');
  for (let at = 0; at < count; at++) tree.set([at], value);
  await store.checkpoint(1, now);
  const file = await disk.open('/test.pages');
  return { disk, store, tree, file, methods: Object.getPrototypeOf(file) };
}

test.each(SEEDS)(
  'seed %i: a tree equals its model, and a power loss returns to the last checkpoint',
  async (seed) => {
    const random = new Prng(`${seed}`);
    const options = { disk: new MemoryDisk(), cache: new PageCache((seed % 3) * 4 * PAGE_BYTES) };
    // Long keys make a deep tree.
    const keyOf = (n: number) => [n, ...Array(seed % 4).fill('€'.repeat((Math.abs(n) * 37) % 257))];
    let store = newTrees(options);
    let [model, durable] = [new Map<number, string>(), new Map<number, string>()];
    const change = (share: number) => {
      for (let step = 0; step < 150; step++) {
        const n = random.between(-300, 300);
        const value = `${step}é`.padEnd(random.between(0, random.pick([9, 9, 900, 9_000])), `${n}`);
        const isRight = random.chance(share)
          ? store.tree('t').set(keyOf(n), value) !== model.has(n) && model.set(n, value)
          : store.tree('t').delete(keyOf(n)) === model.delete(n);
        if (!isRight) expect.unreachable(`the existence of ${n}`);
      }
    };
    for (let round = 0; round < 30; round++) {
      const share = round % 15 < 7 ? 0.9 : 0.05;
      change(share);
      const [snapshot, isLost] = [new Map(model), random.chance(0.25)];
      const written = store.checkpoint(round, async () => void (isLost && store.close()));
      change(share);
      await written;
      if (isLost) {
        options.disk.powerLoss();
        store = newTrees(options);
        await store.open(accept);
        model = new Map(durable);
      } else durable = snapshot;
      const sorted = [...model].sort(([a], [b]) => a - b);
      const tree = store.tree('t');
      expect(Array.from(tree.walk(), ({ key, value }) => [key[0], value]).join() === sorted.join()).toBe(
        true,
      );
      expect(sorted.every(([n, value], at) => tree.rank([n]) === at && tree.get(keyOf(n)) === value)).toBe(
        true,
      );
    }
    for (const { key } of store.tree('t').walk()) store.tree('t').delete(key);
    await store.checkpoint(0, now);
    expect([store.tree('t').size, store.usedBytes, store.fileBytes, options.cache.unwrittenBytes]).toEqual([
      0, 0, 0, 0,
    ]);
  },
);

test('keys are read back exactly, with numbers before texts', async () => {
  const numbers = fc.uniqueArray(fc.double({ noNaN: true }).map((n) => n + 0));
  const texts = fc.uniqueArray(
    fc.string({ unit: fc.constantFrom('\0', 'a', 'ý', 'þ', 'Ā', '\ud800', '\uffff') }),
  );
  const property = fc.property(numbers, texts, (some, others) => {
    const tree = newTrees().tree('t');
    for (const part of [...others, ...some]) tree.set([part, 1], '');
    expect(Array.from(tree.walk(), ({ key }) => key[0])).toEqual([
      ...some.sort((a, b) => a - b),
      ...others.sort(),
    ]);
    for (const part of others) expect(tree.count([part])).toBe(1);
  });
  await fc.assert(property, { seed: 1, numRuns: 200 });
});

test('texts of any length are distinct keys', () => {
  const tree = newTrees().tree('t');
  for (const end of 'ab') tree.set(['€'.repeat(9_000) + end], end);
  expect(Array.from(tree.walk(), ({ key }) => tree.get(key)).sort()).toEqual(['a', 'b']);
});

test.each(['corrupt', 'misplaced', 'truncated', 'of a later checkpoint'])(
  'a page that is %s closes the store',
  async (kind) => {
    const { disk, file, store, tree } = await filled(10);
    if (kind === 'corrupt') await file.write(5_000, [Uint8Array.of(1)]);
    else if (kind === 'truncated') await file.truncate(100);
    else {
      const old = await (await disk.open('/test.checkpoint')).read(0, 9_999);
      for (let count = kind === 'misplaced' ? 1 : 2; count > 0; count--) {
        tree.set([0], 'later');
        await store.checkpoint(2, now);
      }
      if (kind === 'misplaced') await file.write(0, [await file.read(PAGE_BYTES, PAGE_BYTES)]);
      await disk.remove('/test.checkpoint');
      await (await disk.open('/test.checkpoint', { create: true })).write(0, [old]);
    }
    const onCorrupt = vi.fn();
    const next = newTrees({ disk, onCorrupt });
    expect(await next.open(accept)).toEqual({ position: 1 });
    for (const _ of [1, 2]) expect(() => next.tree('t').get([0])).toThrow(StoreClosedError);
    expect(onCorrupt).toHaveBeenCalledOnce();
  },
);

test('the checkpoint of another version is deleted', async () => {
  const { disk } = await filled(1);
  expect(await newTrees({ disk, version: 2 }).open(accept)).toEqual({
    problem: expect.stringContaining('release'),
  });
  expect(await disk.readDir('/')).toEqual([]);
});

test('the pages of a failed sync are written again', async () => {
  const { disk, store, tree, methods } = await filled(100);
  tree.set([0], 'first');
  using _sync = vi.spyOn(methods, 'sync').mockRejectedValueOnce(new DiskError('EIO', '', 'failed'));
  await expect(store.checkpoint(2, now)).rejects.toThrow('failed');
  disk.powerLoss();
  tree.set([99], 'second');
  await store.checkpoint(3, now);
  const next = newTrees({ disk });
  await next.open(accept);
  expect([0, 99].map((n) => next.tree('t').get([n]))).toEqual(['first', 'second']);
});

test('a file shrinks although its last entries stay', async () => {
  const { store, tree, file } = await filled(12, 'x'.repeat(2 ** 20));
  for (let at = 0; at < 11; at++) tree.delete([at]);
  await store.checkpoint(2, now);
  store.vacuum();
  await store.checkpoint(3, now);
  expect(await file.size()).toBeLessThan(2 ** 21);
  expect(tree.get([11])).toHaveLength(2 ** 20);
});

test.each([
  ['a scan', 1, 64, [0, 10, 20]],
  ['a scan', 0, 0, [0, 10, 20]],
  ['two scans in turn', 1, 64, [0, 1_000, 20]],
  ['scattered lookups', 1, 0, [0, 1_000, 500, 1_500]],
])('in %s with reads of %i ms, %i pages are read ahead', async (_, readMs, pages, indexes) => {
  const { disk, methods } = await filled(2_000);
  let reads = 0;
  const store = newTrees({ disk, clock: { monotonicMs: () => readMs * reads++ } });
  await store.open(accept);
  using read = vi.spyOn(methods, 'read');
  for (const index of indexes) store.tree('t').at(index);
  expect(read.mock.calls.reduce((sum, [, length]) => sum + Number(length), 0)).toBe(pages * PAGE_BYTES);
});

test.each([
  ['one slow read beside a cached page starts no read-ahead', [0], [20], false],
  ['a scan is recognized across cached pages', [20], [0, 20, 35], true],
])('%s', async (_, cached, slow, isReadAhead) => {
  const { disk, methods } = await filled(2_000);
  let [nowMs, readMs] = [0, 0];
  const clock = { monotonicMs: () => (nowMs += readMs) };
  const store = newTrees({ disk, clock, cache: new PageCache(2 ** 20) });
  await store.open(accept);
  using read = vi.spyOn(methods, 'read');
  for (const index of cached) store.tree('t').at(index);
  readMs = 1;
  for (const index of slow) store.tree('t').at(index);
  expect(read.mock.calls.length > 0).toBe(isReadAhead);
});

test('on a busy machine, where every read is slow, no page is read ahead twice', async () => {
  const { disk, methods } = await filled(2_000);
  let reads = 0;
  const store = newTrees({ disk, clock: { monotonicMs: () => reads++ } });
  await store.open(accept);
  using read = vi.spyOn(methods, 'read');
  for (let index = 0; index < 2_000; index++) {
    store.tree('t').at(index);
    await Promise.all(read.mock.results.map(({ value }) => value));
    await setImmediate();
  }
  const readBytes = read.mock.calls.reduce((sum, [, length]) => sum + Number(length), 0);
  expect(readBytes).toBeLessThanOrEqual(store.usedBytes);
  expect(readBytes).toBeGreaterThan(0.9 * store.usedBytes);
});

test.each(SEEDS)('seed %i: an erasure leaves no deleted key or replaced value in the file', async (seed) => {
  const random = new Prng(`${seed}`);
  const { disk, store, file } = await filled(0, '', true);
  const tree = store.tree('people');
  const keyOf = (n: number, name: string) => [n, name, ...Array(seed % 3).fill('€'.repeat((n * 37) % 257))];
  const textOf = (word: string) => word.repeat(random.pick([1, 20, 600]));
  const names = Array.from({ length: 900 }, () => random.pick(['GONE', 'GONE', 'kept']));
  for (const [n, name] of names.entries()) tree.set(keyOf(n, name), textOf('SECRET'));
  await store.checkpoint(2, now);
  const model = new Map<number, string>();
  const keep = (n: number) => tree.set(keyOf(n, 'kept'), model.set(n, textOf('new')).get(n) as string);
  for (const [n, name] of names.entries())
    if (name === 'kept') keep(n);
    else tree.delete(keyOf(n, name));
  {
    using _earlierRelease = vi.spyOn(Page.prototype, 'hasHoles', 'get').mockReturnValue(false);
    await store.checkpoint(3, now);
  }
  const traces = async () => {
    const bytes = Buffer.from(await file.read(0, await file.size()));
    // A key stores the successor of each character.
    return ['SECRET', 'HPOF'].filter((text) => bytes.includes(text));
  };
  expect(await traces()).toHaveLength(2);
  for (const _ of store.erase()) {
    const written = store.awaitsCheckpoint && store.checkpoint(4, now);
    for (let count = 0; count < 5; count++) keep(random.between(0, 900));
    await written;
  }
  expect(await traces()).toEqual([]);
  await store.checkpoint(5, now);
  const reopened = newTrees({ disk });
  await reopened.open(accept);
  const copy = reopened.tree('people');
  const sorted = [...model].sort(([a], [b]) => a - b);
  expect(
    sorted.filter(([n, text], at) => copy.get(keyOf(n, 'kept')) !== text || copy.rank([n]) !== at),
  ).toEqual([]);
});

test('without erasure, a checkpoint does not defragment pages', async () => {
  const { store, tree, file } = await filled(0);
  for (const [at, value] of ['a', 'HOLE', 'b'].entries()) tree.set([at], value);
  tree.delete([1]);
  await store.checkpoint(2, now);
  expect(Buffer.from(await file.read(0, await file.size())).includes('HOLE')).toBe(true);
});
