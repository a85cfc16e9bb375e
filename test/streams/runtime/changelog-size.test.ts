/** A restore from the cluster reads about the state, however many updates led to it. */

import { expect, test } from 'vitest';
import { last, type StreamsApp } from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

const KEYS = Array.from({ length: 200 }, (_, i) => `key ${i}`);
const VALUE = 'x'.repeat(2000);
const STATE_BYTES = KEYS.length * VALUE.length;

const newest = (app: StreamsApp): void => void app.stream('in').groupByKey().aggregate('newest', last());

test.each([2, 20])(
  'a changelog holds at most 3 times its state after %i updates of each key',
  async (updates) => {
    const { cluster, admin, run, launch, send, wait } = await setUp({ in: 1 });
    const lookalike = 'app-product-changelog';
    await run(
      admin.createTopic({ name: lookalike, partitions: 1, configs: { 'cleanup.policy': 'compact' } }),
    );
    const first = launch(newest);
    for (let i = 1; i <= updates; i++) {
      for (const topic of ['in', lookalike]) await send(KEYS, VALUE + i, topic);
      await first.processed(i * KEYS.length);
      await wait(200);
    }
    await first.stop();
    await wait(20_000);
    const bytesOf = async (topic: string) => {
      const [{ topicId }] = await run(admin.describeTopics([topic]));
      return cluster.controller?.node?.logs.get(topicId, 0)?.sizeBytes;
    };
    expect(await bytesOf('app-newest-changelog')).toBeLessThan(3 * STATE_BYTES);
    expect(await bytesOf(lookalike)).toBeGreaterThan(updates * STATE_BYTES);
    const second = launch(newest);
    await second.runs(1);
    expect(second.app.metrics().recordsRestored).toBeGreaterThanOrEqual(KEYS.length);
    expect(second.app.metrics().recordsRestored).toBeLessThan(2 * KEYS.length);
    await second.stop();
  },
);
