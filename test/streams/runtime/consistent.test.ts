import { expect, test } from 'vitest';
import { SourceProgress } from '../../../src/connectors/sources/progress.ts';
import { progressTopicOf } from '../../../src/core/protocol/reading/progress.ts';
import { type StreamsApp, type StreamsOptions, sum } from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

const TOPICS = ['db.a', 'db.b'];

/** The sum of two tables, in three stages. */
function summing(app: StreamsApp): void {
  const [a, b] = TOPICS.map((topic, i) =>
    app
      .table<number>(topic)
      .groupBy(() => 'all')
      .aggregate(
        `sum${i}`,
        sum((value) => value),
      ),
  );
  a.outerJoin('both', b, (x, y) => (x ?? 0) + (y ?? 0))
    .groupBy(() => 'total')
    .aggregate(
      'total',
      sum((value) => value),
    )
    .to('out');
}

async function withSource(options: Partial<StreamsOptions>) {
  const sim = await setUp({ 'db.a': 1, 'db.b': 1, [progressTopicOf('db.a')]: 1, out: 1 });
  const progress = new SourceProgress('db');
  for (const topic of TOPICS) progress.track(topic, [0]);
  const write = async (rows: (readonly [topic: string, key: string, value: number | string])[]) => {
    const records = rows.map(([topic, key, value]) => {
      progress.begin(0);
      const headers = [progress.headerOf(topic, false)];
      progress.end();
      return { topic, key, value: `${value}`, headers };
    });
    for (const { topic, partition, offset } of await sim.run(sim.producer.sendMany(records)))
      progress.onDelivered(topic, partition, offset);
  };
  const publish = (topics = TOPICS) =>
    sim.run(sim.producer.sendMany(progress.take(topics.map((topic) => ({ topic, isInSnapshot: false })))));
  const instance = sim.launch(summing, options);
  await instance.runs(4);
  const views = () => instance.app.metrics().tasks.flatMap(({ view }) => view ?? []);
  return { ...sim, ...instance, write, publish, views };
}

test('an input without watermarks stalls the view, which shows in a warning and the metrics', async () => {
  const { write, publish, wait, read, views, warnings, reaches } = await withSource({ consistent: true });
  await write([['db.a', 'x', 1]]);
  await publish(['db.a']);
  await wait(31_000);
  expect(await read()).toEqual([]);
  expect(warnings).toContainEqual({
    message: expect.stringContaining('an input that has no watermarks'),
    fields: expect.objectContaining({ topic: 'db.b', progressTopic: 'db.stream-progress' }),
  });
  expect(views()).toContainEqual({
    time: undefined,
    stalledMs: expect.closeTo(31_000, -4),
    slowestInput: 'db.b',
    buffered: 0,
  });
  await publish();
  await reaches(() => views().every(({ time }) => time === 0.001));
  expect((await read()).map(({ value }) => value)).toEqual(['1']);
});

test('a source pauses ahead of a stalled task, so the buffers stay bounded', {
  timeout: 30_000,
}, async () => {
  const { write, publish, wait, table, views, reaches, app } = await withSource({ consistent: true });
  // Each of these rows counts as a whole step of the lead.
  const ROWS = 60;
  await write(Array.from({ length: ROWS }, (_, i) => ['db.a', `k${i}`, `1${' '.repeat(524_288)}`]));
  await publish(['db.a']);
  await wait(5_000);
  expect(Math.max(...views().map(({ buffered }) => buffered))).toBe(48);
  await publish();
  await reaches(() => app.metrics().tasks.every(({ view }) => view?.time === ROWS / 1000));
  expect(await table()).toEqual({ total: ROWS });
});

test.each([{ views: true }, { consistent: true }])(
  'with %o, a change does not wait for commit intervals',
  async (mode) => {
    const { write, publish, wait, world, app, reaches, table } = await withSource(mode);
    await publish();
    for (let value = 1; value <= 5; value++) {
      await wait(1_013);
      const { recordsProcessed } = app.metrics();
      await write([['db.a', 'x', value]]);
      const startMs = world.nowMs;
      await publish();
      await reaches(() => app.metrics().recordsProcessed === recordsProcessed + 3);
      expect(world.nowMs - startMs).toBeLessThan(100);
      expect(await table()).toEqual({ total: value });
    }
  },
);

test('a steady trickle of records does not cause a transaction each', async () => {
  const { write, wait, world, app } = await withSource({ views: true });
  const [startMs, before] = [world.nowMs, app.metrics().commits];
  for (let value = 1; value <= 200; value++) {
    await write([['db.a', 'x', value]]);
    await wait(10);
  }
  expect(app.metrics().commits - before).toBeLessThan(16 + (2 * (world.nowMs - startMs)) / 100);
});
