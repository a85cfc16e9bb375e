import { expect, test } from 'vitest';
import { Slabs } from '../../../src/core/platform/slabs.ts';

const MIB = 2 ** 20;

test('a slab is reused only after it is released', () => {
  const slabs = new Slabs();
  const first = slabs.acquire(1000);
  expect(slabs.acquire(1000).buffer).not.toBe(first.buffer);
  slabs.release(first.subarray(10, 20));
  expect(slabs.acquire(2000).buffer).not.toBe(first.buffer);
  const again = slabs.acquire(900);
  expect(again.buffer).toBe(first.buffer);
  expect(again).toHaveLength(900);
});

test('a slab that is released twice is reused only once', () => {
  const slabs = new Slabs();
  const slab = slabs.acquire(64);
  slabs.release(slab);
  slabs.release(slab);
  expect(slabs.acquire(64).buffer).not.toBe(slabs.acquire(64).buffer);
});

test('foreign buffers are neither pooled nor overwritten', () => {
  const slabs = new Slabs({ poisonsReleased: true });
  const foreign = new Uint8Array(64);
  slabs.release(foreign);
  expect(foreign).toEqual(new Uint8Array(64));
  expect(slabs.acquire(64).buffer).not.toBe(foreign.buffer);
});

test('poisoning overwrites a released slab completely', () => {
  const slabs = new Slabs({ poisonsReleased: true });
  const slab = slabs.acquire(64).fill(1);
  slabs.release(slab.subarray(0, 1));
  expect(slab).not.toContain(1);
});

test.each([
  [MIB, 16],
  [1024, 256],
])('with slabs of %i bytes, the pool keeps %i', (bytes, kept) => {
  const slabs = new Slabs();
  const lendAll = () => Array.from({ length: 300 }, () => slabs.acquire(bytes));
  const first = lendAll();
  for (const slab of first) slabs.release(slab);
  const known = new Set(first.map(({ buffer }) => buffer));
  expect(lendAll().filter(({ buffer }) => known.has(buffer))).toHaveLength(kept);
});

test('a shared slab is reused only after each holder has released its own view', () => {
  const slabs = new Slabs({ poisonsReleased: true });
  const first = slabs.acquire(64).fill(1);
  const second = slabs.share(first);
  const third = slabs.share(second, first.subarray(8, 16));
  for (const view of [first, first, first.subarray(1), second, second]) slabs.release(view);
  expect([...third]).toEqual(Array(8).fill(1));
  slabs.release(third);
  expect(first).not.toContain(1);
  const again = slabs.acquire(64);
  slabs.release(again.subarray(1));
  expect(slabs.acquire(64).buffer).toBe(first.buffer);
});

test('a message is reused only after its handler and every holder of a part have released it', () => {
  const slabs = new Slabs({ poisonsReleased: true });
  const message = slabs.lendToMessage(slabs.acquire(64).fill(1));
  const part = message.subarray(8, 16);
  const held = slabs.hold(part) as Uint8Array;
  for (const view of [part, message]) slabs.release(view);
  for (const view of [part, part]) slabs.releaseMessage(view);
  expect([...held]).toEqual(Array(8).fill(1));
  slabs.release(held);
  expect(message).not.toContain(1);
  expect(slabs.hold(part)).toBeUndefined();
});

test.each([
  [2 ** 29, 16],
  [2 ** 34, 64],
])('with %i bytes of memory, a busy pool keeps %i MiB, and an idle one 16', (memoryBytes, busyMib) => {
  let allocated = 0;
  const allocate = (bytes: number) => {
    allocated++;
    return new ArrayBuffer(bytes);
  };
  const slabs = new Slabs({ memoryBytes, allocate });
  const reusedMib = () => {
    allocated = 0;
    for (const slab of Array.from({ length: 80 }, () => slabs.acquire(2 ** 20))) slabs.release(slab);
    return 80 - allocated;
  };
  reusedMib();
  slabs.shrinkIfIdle();
  expect(reusedMib()).toBe(busyMib);
  slabs.shrinkIfIdle();
  slabs.shrinkIfIdle();
  expect(reusedMib()).toBe(16);
});
