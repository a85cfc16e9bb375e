import { expect, test, vi } from 'vitest';
import { defineApp, typed } from '../../src/app/index.ts';
import { findReplacedRows } from '../../src/app/run/replaced-rows.ts';
import { string } from '../../src/core/client/serde.ts';
import { rowOf, securedCluster } from './support.ts';

const { signal } = new AbortController();
const ROWS = { topic: 'rows', partition: 0 };

test('only a committed record replaces a row', async () => {
  const { root } = await securedCluster();
  await root.admin().createTopic({ name: 'rows', partitions: 1 });
  const plain = root.producer();
  for (const key of ['deleted', 'aborted', 'open']) await plain.send({ ...ROWS, key, value: '1' });
  await plain.send({ ...ROWS, key: 'deleted', value: null });
  const producer = root.producer({ transactionalId: 'writer' });
  await producer.begin();
  await producer.send({ ...ROWS, key: 'aborted', value: '2' });
  await producer.abort();
  await producer.begin();
  await producer.send({ ...ROWS, key: 'open', value: '2' });
  const isReplaced = await findReplacedRows(root, ['rows'], [], signal);
  expect([0, 1, 2, 3].filter((offset) => isReplaced({ ...ROWS, offset }))).toEqual([0]);
  await producer.abort();
});

test('the views of an instance hold the keys of one large partition at a time', async () => {
  const { root } = await securedCluster();
  await root.admin().createTopic({ name: 'rows', partitions: 1 });
  const producer = root.producer();
  await Promise.all(Array.from({ length: 10_001 }, () => producer.send({ ...ROWS, key: 'k', value: '' })));
  const consumers = vi.spyOn(root, 'consumer');
  const scans = [1, 2, 3].map(() => findReplacedRows(root, ['rows'], [], signal));
  await Promise.race(scans);
  expect(consumers.mock.calls.length).toBeLessThan(3);
  for (const isReplaced of await Promise.all(scans)) expect(isReplaced({ ...ROWS, offset: 0 })).toBe(true);
});

test('a view deletes a row whose tombstone has expired, although it resumes at a replaced row', async () => {
  const { root, deploy, run } = await securedCluster();
  await root.admin().alterConfigs({ broker: 'all' }, { 'log.cleaner.backoff.ms': 100 });
  const configs = { 'segment.ms': 100, 'min.cleanable.dirty.ratio': 0, 'delete.retention.ms': 1 };
  const app = defineApp({ name: 'shop', edition: 2027 })
    .topic('rows', { value: typed<number>(), compact: true, partitions: 1, configs })
    .view('copy', ({ rows }) => rows.map((n) => n));
  const producer = root.producer();
  const send = (key: string, value: string | null) => producer.send({ ...ROWS, key, value });
  const first = await deploy(app);
  await send('gone', '1');
  await expect.poll(rowOf(first.views.copy, 'gone')).toBe(1);
  await first.close();

  await send('hot', '1');
  await send('gone', null);
  async function keysAfterCleaning() {
    await send('filler', '0');
    await using consumer = root.consumer({ key: string, autoOffsetReset: 'earliest' });
    await consumer.assign([ROWS]);
    const keys: unknown[] = [];
    while (!keys.includes('filler')) keys.push(...(await consumer.poll(100)).map(({ key }) => key));
    return keys;
  }
  await expect.poll(keysAfterCleaning).not.toContain('gone');
  await root.admin().alterConfigs({ topic: 'rows' }, { 'min.compaction.lag.ms': 3_600_000 });
  await send('hot', '2');

  const { views } = await run(app);
  await expect.poll(rowOf(views.copy, 'hot')).toBe(2);
  expect(await views.copy.get('gone')).toBeUndefined();
});
