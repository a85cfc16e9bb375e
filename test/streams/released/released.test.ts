/** An application continues from the internal topics and offsets that an earlier release wrote. See record.mjs. */

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import * as library from '../../../src/streams/index.ts';
import { setUp } from '../runtime/support.ts';
import { define } from './topology.ts';

const { topics, offsets } = JSON.parse(readFileSync(new URL('topics.json', import.meta.url), 'utf8')) as {
  topics: Record<string, [partition: number, key: string, value: string, timestamp: number][]>;
  offsets: { topic: string; partition: number; offset: number; metadata: string }[];
};

test('state, open windows, subscriptions and unprocessed records of an earlier release are used', async () => {
  const t = await setUp(Object.fromEntries([...Object.keys(topics), 'copy'].map((name) => [name, 2])));
  const records = Object.entries(topics).flatMap(([topic, rows]) =>
    rows.map(([partition, key, value, timestamp]) => ({ topic, partition, key, value, timestamp })),
  );
  await t.run(t.producer.sendMany(records));
  await t.run(t.admin.alterOffsets('app', offsets));

  const totals = (topic: string, name: string) => (app: library.StreamsApp) =>
    app.stream(topic).groupBy(String).aggregate(name, library.sum(Number));
  for (const changed of [totals('copy', 'totals'), totals('orders', 'renamed')])
    expect(await t.launch(changed).failure()).toMatchObject({
      message: expect.stringMatching(/counted twice|would lack/),
    });

  const { app, processed, warnings } = t.launch((each) => define(each, library));
  await processed(5);
  expect(warnings).toContainEqual({
    message: expect.stringMatching(/keeps semantics 1/),
    fields: { applicationId: 'app', semantics: 1 },
  });
  expect(await t.run(app.store('kept').get('all'))).toStrictEqual({
    big: 100n << 64n,
    at: new Date(100),
    bytes: Uint8Array.of(100),
    tags: new Set([100]),
  });
  const value = JSON.stringify({ customer: 2, cents: 1 });
  await t.run(
    t.producer.sendMany([
      { topic: 'customers', key: '1', value: '"Eve"', timestamp: 300 },
      ...['o7', 'o1', 'o5'].map((key) => ({ topic: 'orders', key, value, timestamp: 2_000 })),
    ]),
  );
  await t.wait(2_000);
  const latest = async (topic: string) =>
    Object.fromEntries((await t.read(topic)).map((record) => [record.key, JSON.parse(record.value ?? '')]));
  expect(await latest('totals')).toEqual({ 1: 136, 2: 42 });
  expect(await latest('seconds')).toMatchObject({
    '1@0/1000': { key: '1', value: 4 },
    '2@0/1000': { key: '2', value: 3 },
  });
  expect(await latest('named')).toMatchObject({
    o0: 'Eve',
    o1: 'Bob',
    o2: 'Eve',
    o4: 'Eve',
    o6: 'Eve',
    o7: 'Bob',
  });
});

const stored = JSON.parse(readFileSync(new URL('semantics.json', import.meta.url), 'utf8'));

test.each(['commit', 'topic'])(
  'the %s that stands for semantics 1 is written and read as in the fixture',
  async (form) => {
    const t = await setUp({ in: 1, out: 1, ...(form === 'topic' && { [stored.topic]: 1 }) });
    if (form === 'commit')
      await t.run(
        t.admin.alterOffsets('app', [{ topic: 'in', partition: 0, offset: 0, metadata: stored.commit }]),
      );
    const instance = t.launch((app) => app.stream('in').to('out'));
    await instance.runs(1);
    await instance.stop();
    expect(await t.run(t.admin.fetchOffsets('app'))).toMatchObject([{ metadata: stored.commit }]);
    expect((await t.run(t.admin.listTopics())).map(({ name }) => name)).toContain(stored.topic);
  },
);
