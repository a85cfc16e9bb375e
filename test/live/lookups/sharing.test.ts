/** What the keys, the partitions and the concurrent requests of lookups share. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { Controller } from '../../../src/core/cluster/controller/controller.ts';
import { bytesOf, simulated, TOPIC } from './support.ts';

const topicConfig = { 'key.index.enable': 'true' };
const KEYS = Array.from({ length: 40 }, (_, index) => `key ${index}`);

test.each([
  [1, 0],
  [3, 4],
])('40 concurrent lookups on %i nodes need at most %i read indexes', (nodes, readsMax) =>
  simulated({ nodes }, async ({ cluster, send, get }) => {
    await send('a', 'value');
    const nodeId = cluster.controller?.id;
    await get(['a'], nodeId);
    const reads = vi.spyOn(Controller.prototype, 'read');
    onTestFinished(() => reads.mockRestore());
    expect(await Promise.all(KEYS.map(() => get(['a'], nodeId)))).toEqual(KEYS.map(() => ['value']));
    const count = reads.mock.calls.filter(([isUrgent]) => isUrgent).length;
    expect(count).toBeLessThanOrEqual(readsMax);
    expect(count > 0).toBe(nodes > 1);
  })(),
);

test(
  'the partitions of a request wait for the disk together, within one limit on the response',
  simulated({ topicConfig, partitions: 8 }, async ({ world, cluster, producer, get, call, sleep }) => {
    const value = 'x'.repeat(40_000);
    await producer.sendMany(KEYS.map((key, at) => ({ topic: TOPIC, partition: at % 8, key, value })));
    await sleep(5000);
    const { disk } = cluster.member(1).machine;
    await get(['key 0']);
    disk.disturb({ readMs: 100 });
    const startMs = world.nowMs;
    expect(await get(KEYS.slice(0, 16))).toEqual(Array(16).fill(value));
    // One read after the other would take 1,600 ms.
    expect(world.nowMs - startMs).toBeLessThan(700);
    const newest = { keys: bytesOf(...KEYS), isBackward: true, newestOnly: true, maxBytes: 100_000 };
    const { partitions } = await call(newest);
    expect(partitions.flatMap(({ records }) => records)).toHaveLength(3);
    expect(await get(KEYS)).toEqual(KEYS.map(() => value));
  }),
);

test(
  'the response to `get` omits the partitions that have none of its keys',
  simulated({ topicConfig, partitions: 8 }, async ({ send, call }) => {
    await send('a', 'value', 5);
    const partitionsOf = async (skipsOpenTransactions: boolean) =>
      (await call({ keys: bytesOf('a'), isBackward: true, skipsOpenTransactions })).partitions;
    expect(await partitionsOf(true)).toMatchObject([{ partition: 5 }]);
    expect(await partitionsOf(false)).toHaveLength(8);
  }),
);
