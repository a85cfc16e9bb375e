/** The partitions that records come from and go to, and the keys that are restored by another process. */

import { expect, test } from 'vitest';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import { count, json, type StreamsApp, string, tumbling } from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

const homeOf = (key: string) => partitionOfKey(string.serialize(key, ''), 4);

test('a foreign-key join finds left rows in any partition, and misplaced keys are counted', async () => {
  const t = await setUp({ users: 4, teams: 4, out: 1 });
  const users = Array.from({ length: 40 }, (_, i) => ({
    topic: 'users',
    key: `u${i}`,
    partition: i % 4,
    value: '"t"',
  }));
  const join = (app: StreamsApp) =>
    app
      .table<string>('users')
      .leftJoin('members', app.table('teams'), (_, team) => team ?? 'none', { on: (team) => team })
      .to('out');
  const first = t.launch(join);
  await t.run(t.producer.sendMany(users));
  await first.processed(120);
  await first.stop();
  expect(await t.table()).toEqual(Object.fromEntries(users.map(({ key }) => [key, 'none'])));
  expect(first.app.metrics().keysMisplaced).toBe(
    users.filter(({ key, partition }) => homeOf(key) !== partition).length,
  );
  await t.send(['t'], 'Team', 'teams');
  await t.launch(join).processed(41);
  expect(await t.table()).toEqual(Object.fromEntries(users.map(({ key }) => [key, 'Team'])));
});

test('the windows of a key go to its partition in order, and keep its type in another process', async () => {
  const t = await setUp({ in: 1, out: 4 });
  const build = (app: StreamsApp) =>
    app
      .stream('in', { key: json<number>() })
      .groupByKey()
      .window(tumbling({ ms: 10, grace: 100 }))
      .aggregate('s', count())
      .final()
      .map(({ key, start }) => [key, start])
      .to('out');
  const starts = [0, 10, 20, 30, 40, 50];
  const keys = [1, 2, 3];
  await t.run(
    t.producer.sendMany(
      starts.flatMap((timestamp) =>
        keys.map((key) => ({ topic: 'in', key: `${key}`, value: '1', timestamp })),
      ),
    ),
  );
  const first = t.launch(build);
  await first.processed(36);
  await first.stop();
  await t.run(t.producer.send({ topic: 'in', value: '1', timestamp: 1_000 }));
  await t.launch(build).processed(2);
  await t.wait(500);
  const results = await t.read();
  for (const key of keys)
    expect(
      results
        .filter((each) => each.key?.startsWith(`${key}@`))
        .map(({ partition, value }) => [partition, value]),
    ).toEqual(starts.map((start) => [homeOf(`${key}`), `[${key},${start}]`]));
});

test('bytes that fill an input record pass a repartition topic and a changelog', async () => {
  const t = await setUp({ in: 1 });
  const data = new Uint8Array(1_000_000).fill(255);
  const build = (app: StreamsApp) =>
    app
      .stream('in', { value: { deserialize: (bytes) => bytes } })
      .keyBy(() => 'k')
      .toTable('s');
  await t.run(t.producer.send({ topic: 'in', value: data }));
  const first = t.launch(build);
  await first.processed(2);
  await first.stop();
  const second = t.launch(build);
  await second.runs(2);
  expect(Buffer.compare((await t.run(second.app.store<Uint8Array>('s').get('k'))) as Uint8Array, data)).toBe(
    0,
  );
});
