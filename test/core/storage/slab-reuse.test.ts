import { expect, test } from 'vitest';
import { Slabs } from '../../../src/core/platform/slabs.ts';
import { Tail, TailBudget } from '../../../src/core/storage/log/reading/tail-cache.ts';
import { slabScene, VALUES } from './slab-scene.ts';

const MIB = 2 ** 20;

test('a fetch that waits for more bytes releases the batches that it has read', async () => {
  const { client, send, returnedShare, follow, wait } = await slabScene();
  const consumer = client.consumer({ autoOffsetReset: 'earliest', fetchBytesMin: 100_000 });
  consumer.assign([{ topic: 'a', partition: 0 }]);
  const received = follow(consumer);
  await wait(1_000);
  for (const value of VALUES) await send(value);
  await wait(2_000);
  expect(received.map((value) => Buffer.from(value as Uint8Array).toString())).toEqual(VALUES);
  expect(returnedShare()).toBeGreaterThan(0.5);
});

test('a slab that is larger than the pool displaces no other', () => {
  const slabs = new Slabs();
  const small = slabs.acquire(MIB);
  slabs.release(small);
  slabs.release(slabs.acquire(17 * MIB));
  expect(slabs.acquire(MIB).buffer).toBe(small.buffer);
});

test('the tail cache counts a slab again when another message reuses it', () => {
  const slabs = new Slabs();
  const budget = new TailBudget(4 * MIB, slabs);
  const [unwritten, busy] = [new Tail(budget), new Tail(budget)];
  const append = (tail: Tail, baseOffset: number, size: number) => {
    const bytes = slabs.lendToMessage(slabs.acquire(size));
    tail.push({ baseOffset, endOffset: baseOffset + 1, bytes, segment: undefined as never, position: 0 });
    slabs.releaseMessage(bytes);
  };
  append(unwritten, 0, 128);
  append(busy, 0, MIB);
  busy.writtenOffset = 1;
  budget.trim();
  expect(budget.bytes).toBe(128);
  append(busy, 1, MIB);
  expect(budget.bytes).toBe(128 + MIB);
});
