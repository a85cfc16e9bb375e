import { expect, test } from 'vitest';
import { nodeTimers } from '../../src/core/platform/time/timers.ts';
import { batched } from '../../src/http/batched.ts';
import { MemoryPool } from '../../src/http/memory-pool.ts';

const LONG_MS = 60_000;

test('requests wait in turn, and an owner cannot keep the others waiting', async () => {
  const pool = new MemoryPool(nodeTimers, 200);
  const admitted: string[] = [];
  const acquire = (owner: string, bytes: number) =>
    pool.acquire(owner, bytes, LONG_MS).then(() => admitted.push(owner));
  await acquire('greedy', 60);
  const waiting = [acquire('greedy', 150)];
  await acquire('other', 50);
  waiting.push(acquire('third', 10));
  expect(await pool.acquire('late', 1, 0)).toBe(false);
  pool.release('other', 50);
  await waiting[1];
  expect([admitted, pool.usedBytes]).toEqual([['greedy', 'other', 'third'], 70]);
  pool.release('greedy', 60);
  await waiting[0];
  expect([pool.grow('third', 10, 41), pool.grow('third', 10, 40)]).toEqual([false, true]);
});

test('calls that arrive during a run share the next runs, and a failure rejects them', async () => {
  const runs: number[][] = [];
  const double = batched(
    (items: number[]) => {
      runs.push(items);
      return items.includes(0)
        ? Promise.reject(new Error('zero'))
        : Promise.resolve(items.map((item) => 2 * item));
    },
    (item) => item / 10,
  );
  expect(await Promise.all([1, 2, 3, 4, 20, 5].map(double))).toEqual([2, 4, 6, 8, 40, 10]);
  expect(runs).toEqual([[1], [2, 3, 4], [20], [5]]);
  await expect(double(0)).rejects.toThrow('zero');
  expect(await double(1)).toBe(2);
});
