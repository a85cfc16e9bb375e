import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, test } from 'vitest';
import type { Odradek } from '../../src/client/node.ts';
import { streams } from '../../src/streams/index.ts';
import { startCluster } from '../../src/testing/index.ts';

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

/** Each starts to call `enter` for every record of the topic `events`. */
const readers: Record<string, (client: Odradek, enter: () => void, signal: AbortSignal) => unknown> = {
  'consumer.run'(client, enter) {
    const consumer = client.consumer({ group: 'readers', from: 'earliest' });
    consumer.subscribe('events');
    void consumer.run(enter);
  },
  'the listener of a table': (client, enter) => client.table('events').on('change', enter),
  mapAsync(client, enter, signal) {
    const app = streams(client, { applicationId: 'app' });
    app
      .stream('events')
      .mapAsync(async () => enter(), { concurrency: 1 })
      .forEach(() => {});
    return app.run({ signal });
  },
};

test.each(Object.entries(readers))('%s starts each call in the context of its start', async (_, read) => {
  await using cluster = await startCluster({ topics: ['events'] });
  const client = cluster.client();
  const storage = new AsyncLocalStorage<string>();
  const seen: (string | undefined)[] = [];
  const stop = new AbortController();
  const enter = () => {
    seen.push(storage.getStore());
    storage.enterWith('record');
  };
  await client.producer().sendMany(['1', '2', '3'].map((key) => ({ topic: 'events', key, value: key })));
  const reading = storage.run('reader', () => read(client, enter, stop.signal));
  await expect.poll(() => seen.length).toBe(3);
  stop.abort();
  await reading;
  expect(seen).toEqual(['reader', 'reader', 'reader']);
});
