/** Late records make results incomplete, so the log and the metrics must show all of them. */

import { expect, test } from 'vitest';
import {
  collect,
  count,
  hopping,
  json,
  type StreamsApp,
  type Table,
  type TableJoinOptions,
  tumbling,
} from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

const times = (app: StreamsApp, topic = 'in') =>
  app.stream(topic, { value: json<number>(), timestamp: (ms) => ms });

test('disorder beyond the grace period causes warnings, with the remedy and the number of late records', async () => {
  const t = await setUp({ in: 1 });
  const backlog = [0, 0].flatMap((partition) =>
    Array.from({ length: 20 }, (_, second) => ({
      topic: 'in',
      partition,
      key: 'a',
      value: `${second * 1000}`,
    })),
  );
  // The warning about this tombstone must not use up the rate limit.
  await t.run(t.producer.sendMany([{ topic: 'in', partition: 0, key: 'a', value: null }, ...backlog]));
  const { app, processed, warnings, stop } = t.launch((app) => {
    times(app)
      .groupByKey()
      .window(tumbling({ seconds: 1 }))
      .aggregate('seconds', count());
  });
  const late = () =>
    warnings.filter(({ message }) => /late.*grace/.test(message)).map(({ fields }) => fields);
  await processed(41);
  expect(app.metrics().recordsLate).toBe(19);
  expect(late()).toMatchObject([{ operator: 'seconds', recordsLate: 1 }]);
  await t.wait(11_000);
  expect(late().slice(1)).toMatchObject([{ recordsLate: 19, suppressed: 17 }]);
  await t.send(['a'], 0);
  await processed(42);
  await stop();
  expect(late().slice(2)).toMatchObject([{ recordsLate: 20 }]);
});

test('a record that misses only some windows, or expired join partners, counts as late', async () => {
  const t = await setUp({ in: 1, other: 1 });
  const { app, processed } = t.launch((app) => {
    const input = times(app);
    input
      .groupByKey()
      .window(hopping({ ms: 100, every: { ms: 10 } }))
      .aggregate('hops', count());
    input.join('pairs', times(app, 'other'), () => 1, { within: { ms: 100 } });
  });
  const steps = [
    ['in', 1009, 0],
    ['in', 1000, 0],
    ['in', 999, 1],
    ['other', 1009, 1],
    ['other', 909, 2],
    ['other', 910, 2],
  ] as const;
  for (const [i, [topic, ms, recordsLate]] of steps.entries()) {
    await t.send(['a'], ms, topic);
    await processed(i + 1);
    expect(app.metrics(), `${topic} at ${ms}`).toMatchObject({ recordsLate });
  }
});

test('a join warns if the versions of its table depend on timing, unless the application has chosen the mode', async () => {
  const t = await setUp({ in: 1, other: 1 });
  const rekeyed = (app: StreamsApp) => times(app, 'other').keyBy(String);
  const counts = (app: StreamsApp) => rekeyed(app).groupByKey().aggregate('t', count());
  const rows = (app: StreamsApp) => app.table('other');
  const windows = (app: StreamsApp) =>
    times(app, 'other')
      .groupByKey()
      .window(tumbling({ seconds: 1 }))
      .aggregate('w', count());
  const cases: [(app: StreamsApp) => Table<unknown>, TableJoinOptions, boolean][] = [
    [rows, {}, false],
    [(app) => rekeyed(app).toTable('t'), {}, false],
    [(app) => times(app, 'other').groupByKey().aggregate('t', count()), {}, false],
    [(app) => rekeyed(app).ordered('o').groupByKey().aggregate('t', count()), {}, false],
    [counts, { table: 'as-of' }, false],
    [counts, { table: 'loaded' }, false],
    [(app) => counts(app).filter(Boolean), {}, true],
    [(app) => rows(app).groupBy(String).aggregate('t', count()), {}, true],
    [(app) => rows(app).join('t', app.table('other', { name: 'u' }), String, { on: String }), {}, true],
    [(app) => windows(app).final().toTable('t'), {}, true],
  ];
  await t.send(['a']);
  for (const [i, [tableOf, options, warns]] of cases.entries()) {
    const { processed, warnings, stop } = t.launch(
      (app) => void times(app).leftJoin('joined', tableOf(app), String, options),
      { applicationId: `app${i}` },
    );
    await processed(1);
    await stop();
    const operators = warnings.filter(({ message }) => /timing/.test(message)).map(({ fields }) => fields);
    expect(operators, `case ${i}`).toMatchObject(warns ? [{ operator: 'joined' }] : []);
  }
});

test('the log names the operators that depend on the order of arrival, and the remedy', async () => {
  const t = await setUp({ in: 1 });
  const { processed, warnings } = t.launch((app) => {
    const rekeyed = times(app).keyBy(() => 'all');
    rekeyed.groupByKey().aggregate('lists', collect());
    rekeyed.toTable('rows');
  });
  await t.send(['a', 'b', 'c']);
  await processed(9);
  expect(warnings.filter(({ message }) => message.includes('ordered()'))).toMatchObject([
    { fields: { operators: ['lists'] } },
    { fields: { operator: 'rows' } },
  ]);
});
