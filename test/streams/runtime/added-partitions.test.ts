/** An application whose state lies behind a repartition topic continues when its input gets more partitions. */

import { expect, test } from 'vitest';
import { count, json, type StreamsApp, tumbling } from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

const grouped = (app: StreamsApp) => app.stream('in').groupBy(() => 'all');
const total = (app: StreamsApp) => grouped(app).aggregate('total', count()).to('out');
const inEach = (partitions: number[], timestamp?: number) =>
  partitions.map((partition) => ({ topic: 'in', partition, value: '1', ...(timestamp && { timestamp }) }));

test.each([
  ['the defaults', {}, undefined],
  ['views', { views: true }, undefined],
  ['the edition', {}, 2027],
  ['from: latest', { from: 'latest' }, undefined],
] as const)('with %s, a count stays exact, running and stopped', async (_, options, edition) => {
  const t = await setUp({ in: 1, out: 1 });
  const first = t.launch(total, options, edition);
  await first.runs(2);
  await t.send();
  await first.processed(16);
  await t.run(t.admin.deleteRecords([{ topic: 'in', partition: 0, offset: 8 }]));
  await t.run(t.admin.createPartitions('in', 3));
  await t.run(t.producer.sendMany(inEach([0, 1, 2])));
  await first.processed(22);
  await first.stop();
  expect(await t.table()).toEqual({ all: 11 });

  await t.run(t.admin.createPartitions('in', 4));
  await t.run(t.producer.sendMany(inEach([0, 1, 2, 3])));
  const second = t.launch(total, options, edition);
  await second.processed(8);
  expect(await t.table()).toEqual({ all: 15 });
  expect(await t.run(second.app.store('total').get('all'))).toBe(15);
});

test.each([false, true])('a window waits for a partition that has no task yet (views: %s)', async (views) => {
  const t = await setUp({ in: 1, out: 1 });
  const instance = t.launch(
    (app) =>
      grouped(app)
        .window(tumbling({ ms: 100 }))
        .aggregate('windows', count())
        .final()
        .map(({ value }) => value)
        .to('out'),
    { views, commitIntervalMs: 10 },
  );
  await t.run(t.producer.sendMany(inEach([0], 10)));
  await instance.processed(2);
  await t.run(t.admin.createPartitions('in', 3));
  await t.run(t.producer.sendMany(inEach([1], 20)));
  await t.run(t.producer.sendMany(inEach([0], 150)));
  await instance.processed(6);
  await t.wait(30_000);
  expect(await t.table()).toEqual({ 'all@0/100': 2 });
  expect(instance.app.metrics().recordsLate).toBe(0);
});

test.each([{}, { key: json() }])('a table stops, because its rows lose their order (%#)', async (options) => {
  const t = await setUp({ in: 1, out: 1 });
  const build = (app: StreamsApp) => app.table<number>('in', options).to('out');
  const first = t.launch(build);
  await t.send(['1']);
  await first.processed(1);
  await t.run(t.admin.createPartitions('in', 2));
  expect(await first.failure()).toMatchObject({ code: 'INCORRECT_PARTITIONS' });
  expect(await t.launch(build).failure()).toMatchObject({ code: 'INCORRECT_PARTITIONS' });
});

test('the remedy for a captured table that has grown gives the right count', async () => {
  const t = await setUp({ in: 1, out: 1 });
  const build = (app: StreamsApp) =>
    app
      .captured<{ id: number }>('in', { primaryKey: 'id' })
      .groupBy(() => 'all')
      .aggregate('rows', count())
      .to('out');
  const start = async (ids: number[]) => {
    for (const id of ids) await t.send([`${id}`], { id });
    const instance = t.launch(build, { views: true });
    await t.wait(4_000);
    expect(await t.table()).toEqual({ all: ids.length });
    return instance;
  };
  const first = await start([1, 2, 3, 4]);
  await t.run(t.admin.createPartitions('in', 2));
  expect(await first.failure()).toMatchObject({ message: expect.stringContaining('new or recreated topic') });
  await t.run(t.admin.deleteTopics(['in']));
  await t.run(t.admin.createTopic({ name: 'in', partitions: 2 }));
  await t.run(t.admin.resetStreamsGroup('app'));
  await start([1, 2, 3]);
});

/** Deletes all keys of a topic that has two partitions by then. */
async function deleted(firstPartitions: 1 | 2) {
  const t = await setUp({ ids: 1, out: 1 });
  const configs = { 'cleanup.policy': 'compact' };
  await t.run(t.admin.createTopic({ name: 'in', partitions: firstPartitions, configs }));
  const keys = [...'12345678'];
  for (const key of keys) await t.send([key], { id: Number(key) });
  if (firstPartitions === 1) await t.run(t.admin.createPartitions('in', 2));
  await t.run(t.client.internalCluster().topicWithPartition('in', 1, Number.POSITIVE_INFINITY));
  await t.run(t.producer.sendMany(keys.map((key) => ({ topic: 'in', key, value: null }))));
  return { ...t, keys };
}

test.each<[string, (app: StreamsApp) => void]>([
  ['text keys', (app) => app.table('in').to('out')],
  ['a key serde', (app) => app.table('in', { key: json() }).to('out')],
  ['captured rows', (app) => app.captured<{ id: number }>('in', { primaryKey: 'id' }).to('out')],
])('a new table with %s warns of deleted keys if its topic has grown', async (_, build) => {
  for (const firstPartitions of [1, 2] as const) {
    const t = await deleted(firstPartitions);
    const instance = t.launch(build);
    await instance.processed(16);
    await t.wait(1_000);
    const hasWarned = instance.warnings.some(({ message }) => message.includes('deleted keys'));
    expect(hasWarned).toBe(firstPartitions === 1);
  }
});

test('a global table keeps a moved key deleted', async () => {
  const t = await deleted(1);
  await t.send(t.keys, 1, 'ids');
  const instance = t.launch((app) =>
    app
      .stream('ids')
      .leftJoin('rows', app.globalTable('in'), (_, row) => row ?? 'none')
      .to('out'),
  );
  await instance.processed(8);
  expect(Object.values(await t.table())).toEqual(t.keys.map(() => 'none'));
});
