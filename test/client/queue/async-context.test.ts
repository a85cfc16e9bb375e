import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';

test.each([false, true])(
  'handlers and listeners start in the context of work() (track: %s)',
  async (track) => {
    await using cluster = await startCluster();
    const storage = new AsyncLocalStorage<string>();
    const queue = cluster.client().queue<number>('jobs', { track });
    await storage.run('adder', () => queue.addMany([0, 1, 2, 3, 4, 5].map((value) => ({ value }))));
    const seen: (string | undefined)[] = [];
    const enter = (store: string) => {
      seen.push(storage.getStore());
      storage.enterWith(store);
    };
    const worker = storage.run('worker', () =>
      queue.work(
        async ({ value }) => {
          enter(`job ${value}`);
          await Promise.resolve();
          return storage.getStore();
        },
        { concurrency: 2 },
      ),
    );
    const results: unknown[] = [];
    worker.on('completed', () => enter('first listener'));
    worker.on('completed', () => enter('second listener'));
    worker.on('completed', ({ result }) => results.push(result));
    await expect.poll(() => results.length).toBe(6);
    expect(seen).toEqual(Array(18).fill('worker'));
    expect(results.sort()).toEqual([0, 1, 2, 3, 4, 5].map((value) => `job ${value}`));
  },
);
