/** With `views`, watermarks cross the topic between two applications. */

import { expect, test } from 'vitest';
import { count, type StreamsApp, tumbling } from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

const MINUTE = 60_000;
const UP = { applicationId: 'up', views: true };
const DOWN = { applicationId: 'down', views: true };

const rekey = (app: StreamsApp) =>
  app
    .stream<number>('in', { timestamp: (ms) => ms })
    .keyBy((ms) => ms % 7)
    .to('mid');

const countMinutes = (app: StreamsApp, options = {}) =>
  app
    .stream<number>('mid', options)
    .groupBy(() => 'all')
    .window(tumbling({ minutes: 1 }))
    .aggregate('minutes', count())
    .final()
    .map(({ value }) => value)
    .to('out');

async function start(topics: Record<string, number> = { in: 3, mid: 2, out: 1 }) {
  const t = await setUp(topics);
  /** Writes six records for each minute to each partition. */
  const load = (partitions: number[], from: number, to: number) =>
    t.run(
      t.producer.sendMany(
        partitions.flatMap((partition) =>
          Array.from({ length: 6 * (to - from) }, (_, i) => ({
            topic: 'in',
            partition,
            value: `${from * MINUTE + 10_000 * i}`,
          })),
        ),
      ),
    );
  const counts = async () => (await t.read()).map(({ value }) => Number(value));
  /** One task of the first application is minutes ahead of the others, but for less than the idle timeout. */
  const loadUnevenly = async () => {
    await t.wait(8000);
    await load([0], 0, 1);
    await load([1, 2], 0, 1);
    await load([0], 1, 5);
    await t.wait(2000);
    await load([1, 2], 1, 5);
  };
  return { ...t, load, loadUnevenly, counts };
}

test.each([
  ['their timestamps', {}],
  ['a time in their values', { timestamp: (ms: number) => ms }],
])('a second application counts all records of a rekeyed backlog by %s', async (_, options) => {
  const t = await start();
  const down = t.launch((app) => countMinutes(app, options), DOWN);
  t.launch(rekey, UP);
  t.launch(rekey, UP);
  await t.loadUnevenly();
  await down.processed(180);
  await t.wait(8000);
  expect(await t.counts()).toEqual([18, 18, 18, 18]);
  expect(down.app.metrics().recordsLate).toBe(0);
});

test('without views, the same backlog makes records late, and the topics stay as they were', async () => {
  const t = await start();
  t.launch(rekey, { applicationId: 'up' });
  const down = t.launch(countMinutes, { applicationId: 'down' });
  await t.loadUnevenly();
  await down.processed(180);
  expect(down.app.metrics().recordsLate).toBeGreaterThan(0);
  expect((await t.read('mid')).flatMap(({ headers }) => headers)).toEqual([]);
  expect((await t.run(t.admin.listTopics())).filter(({ name }) => /progress/.test(name))).toEqual([]);
});

test('a stopped writer holds back a merged topic, and continues with more partitions under another id', async () => {
  const t = await start({ in: 2, mid: 1, out: 1, other: 1 });
  const merging = (app: StreamsApp) =>
    app
      .stream<number>('mid')
      .merge(app.stream<number>('other', { timestamp: (ms) => ms }).filter(() => false))
      .groupBy(() => 'all')
      .window(tumbling({ minutes: 1 }))
      .aggregate('minutes', count())
      .final()
      .map(({ value }) => value)
      .to('out');
  await t.load([0, 1], 0, 2);
  const up = t.launch(rekey, UP);
  await up.processed(24);
  await up.stop();
  const down = t.launch(merging, DOWN);
  await t.send(['a'], 60 * MINUTE, 'other');
  await t.wait(15_000);
  expect(await t.counts()).toEqual([12]);
  await down.stop();
  await t.run(Promise.all([t.admin.createPartitions('in', 3), t.admin.createPartitions('mid', 2)]));
  await t.wait(1000);
  const next = t.launch(rekey, { applicationId: 'up-2', views: true, from: 'latest' });
  await next.runs(3);
  await t.load([0, 1, 2], 2, 4);
  // An application with internal topics starts over when its input gets more partitions.
  const again = t.launch(merging, { ...DOWN, applicationId: 'down-2' });
  await t.wait(15_000);
  expect(await t.counts()).toEqual([12, 12, 12, 18]);
  expect(again.app.metrics().recordsLate).toBe(0);
});

test('a reader warns of a missing progress topic, and goes by the records of a writer that has left views', async () => {
  const t = await start({ in: 1, mid: 1, out: 1 });
  await t.load([0], 0, 2);
  const up = t.launch(rekey, UP);
  await up.processed(12);
  await up.stop();
  await t.run(t.admin.deleteTopics(['mid.stream-progress']));
  const down = t.launch(countMinutes, DOWN);
  await down.reaches(
    () => down.warnings.some(({ message }) => /progress topic that is missing/.test(message)),
    40_000,
  );
  expect(await t.counts()).toEqual([]);
  t.launch(rekey, { applicationId: 'up' });
  await t.load([0], 2, 3);
  await t.wait(5000);
  expect(await t.counts()).toEqual([6, 6]);
});

test('a quiet partition follows a busy one on another instance after groupByKey', async () => {
  const t = await start({ in: 2, mid: 1, out: 1 });
  const perKey = (app: StreamsApp) =>
    app
      .stream<number>('in', { timestamp: (ms) => ms })
      .groupByKey()
      .window(tumbling({ minutes: 1 }))
      .aggregate('minutes', count())
      .final()
      .map(({ value }) => value)
      .to('out');
  const instances = [t.launch(perKey, UP), t.launch(perKey, UP)];
  for (const { runs } of instances) await runs(1);
  await t.run(
    t.producer.sendMany(
      [0, 1].map((partition) => ({ topic: 'in', partition, key: 'a', value: `${partition * 60 * MINUTE}` })),
    ),
  );
  await t.wait(8000);
  expect(await t.counts()).toEqual([1]);
});

test('a topic that feeds itself gets no watermark, for which it would wait permanently', async () => {
  const t = await start({ in: 1, mid: 1, out: 1 });
  t.launch((app) => {
    const again = app.stream<number>('mid').filter((ms) => ms < 0);
    app
      .stream<number>('in', { timestamp: (ms) => ms })
      .merge(again)
      .to('mid');
    countMinutes(app);
  }, UP);
  await t.load([0], 0, 2);
  await t.wait(5000);
  expect(await t.counts()).toEqual([6]);
});
