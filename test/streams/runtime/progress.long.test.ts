/** An application keeps committing, in bounded memory, however much work is due at once. */

import { expect, test, vi } from 'vitest';
import { count, json, type StreamsApp, tumbling } from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

/** The number of records by which one input is ahead. */
const LEAD = Number(process.env.STREAM_LEAD ?? 100_000);

const keys = (length: number): string[] => Array.from({ length }, (_, i) => `${i}`);
const times = (app: StreamsApp, topic = 'in') =>
  app.stream(topic, { value: json<number>(), timestamp: (ms) => ms });

test('2,000 windows close at once, and each result makes a call of 100 ms', async () => {
  const t = await setUp({ in: 1, out: 1 });
  const { clock, timers } = t.world.node('test').platform;
  const now = Math.floor(clock.wallMs());
  await t.send(keys(2000), now - 1000);
  await t.send(['end'], now);
  let calls = 0;
  const { app, reaches, stop } = t.launch((app) =>
    times(app)
      .groupByKey()
      .window(tumbling({ seconds: 1 }))
      .aggregate('counts', count())
      .final()
      .mapAsync(() => new Promise<number>((resolve) => timers.set(100, () => resolve(++calls))))
      .to('out'),
  );
  await reaches(() => calls === 2000);
  await stop();
  expect(await t.read()).toHaveLength(2000);
  expect(app.metrics().recoveries).toBe(0);
});

test('the calls for one record may take longer than a transaction', async () => {
  const t = await setUp({ in: 1, out: 1 });
  const { timers } = t.world.node('test').platform;
  await t.send(['a']);
  const { processed } = t.launch(
    (app) =>
      app
        .stream('in')
        .flatMap(() => keys(16))
        .mapAsync((key) => new Promise((resolve) => timers.set(600, () => resolve(key))), { concurrency: 1 })
        .to('out'),
    { transactionTimeoutMs: 3_000 },
  );
  await processed(1, 60_000);
  expect((await t.read()).map(({ value }) => JSON.parse(value ?? ''))).toEqual(keys(16));
});

test('one fast record and 15 that block for 0.6 s are committed one by one', async () => {
  const t = await setUp({ in: 1, out: 1 });
  await t.send(keys(16));
  let blockedMs = 0;
  const { app, machine, processed } = t.launch((app) =>
    app
      .stream('in')
      .peek((_, key) => {
        if (key !== '0') blockedMs += 600;
      })
      .to('out'),
  );
  // Virtual time stands still during a call, so the instance's clock is set forward instead.
  const { clock } = machine.platform;
  const monotonicMs = clock.monotonicMs.bind(clock);
  vi.spyOn(clock, 'monotonicMs').mockImplementation(() => monotonicMs() + blockedMs);
  const commits: number[] = [];
  app.on('commit', ({ records }) => commits.push(records));
  await processed(16);
  expect(Math.max(...commits)).toBeLessThanOrEqual(2);
  expect(app.metrics().recoveries).toBe(0);
});

test('the state of a join stays bounded while one input is far ahead of the other', async () => {
  const t = await setUp({ in: 1, slow: 1, out: 1 });
  const start = Math.floor(t.world.node('test').platform.clock.wallMs()) - LEAD;
  for (let first = 0; first < LEAD; first += 10_000) {
    const batch = keys(10_000).map((key, i) => ({ topic: 'in', key, value: `${start + first + i}` }));
    await t.run(t.producer.sendMany(batch));
  }
  const { app, processed, warnings } = t.launch((app) =>
    times(app)
      .join('pairs', times(app, 'slow'), () => 1, { within: 10 })
      .to('out'),
  );
  let bytesMax = 0;
  app.on('commit', () => {
    bytesMax = Math.max(bytesMax, app.metrics().stateBytes);
  });
  for (const key of keys(8)) {
    await t.send([key], start + Number(key), 'slow');
    await t.wait(4_500);
  }
  expect(app.metrics().recordsProcessed).toBeLessThan(51_000);
  expect(warnings).toMatchObject([
    { message: expect.stringContaining('is paused'), fields: { topic: 'in', partition: 0 } },
  ]);
  // The slow input now becomes idle, which releases the other.
  await processed(LEAD + 8);
  expect(await t.read()).toHaveLength(8);
  expect(app.metrics().recordsLate).toBe(0);
  expect(bytesMax).toBeLessThan(20_000_000);
});

test('the history of an as-of join stays bounded while its table has a long backlog', async () => {
  const t = await setUp({ in: 1, rows: 1, out: 1 });
  const start = Math.floor(t.world.node('test').platform.clock.wallMs()) - LEAD;
  for (let first = start; first < start + LEAD; first += 10_000) {
    const batch = keys(10_000).map((_, i) => ({ topic: 'rows', key: `${i % 100}`, value: `${first + i}` }));
    await t.run(t.producer.sendMany(batch));
    await t.send(['0'], first + 50);
  }
  const { app, processed } = t.launch((app) =>
    times(app)
      .join(
        'ages',
        app.table('rows', { value: json<number>(), timestamp: (ms) => ms }),
        (ms, row) => ms - row,
      )
      .to('out'),
  );
  let bytesMax = 0;
  app.on('commit', () => {
    bytesMax = Math.max(bytesMax, app.metrics().stateBytes);
  });
  await processed(LEAD + LEAD / 10_000);
  expect((await t.read()).map(({ value }) => value)).toEqual(keys(LEAD / 10_000).map(() => '50'));
  expect(bytesMax).toBeLessThan(20_000_000);
});
