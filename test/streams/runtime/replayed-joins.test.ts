/** A stream that feeds the table which it joins gives the same rows live and in a replay. */

import { expect, test } from 'vitest';
import { count, type Stream, type StreamsApp } from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

/** Each user is referred by the one before, and the first by itself. */
const USERS = Array.from({ length: 12 }, (_, id) => ({ id, by: Math.max(0, id - 1) }));
type User = (typeof USERS)[number];

const users = (app: StreamsApp, topic = 'in') => app.stream<User>(topic);
const byId = (stream: Stream<User>, name = 'users') => stream.keyBy(({ id }) => id).toTable(name);
const found = (_: unknown, row: unknown) => row !== null;

const JOINS = {
  'its own rows by another key': (app) => users(app).leftJoin('j', byId(users(app)), found),
  'its own rows after mapAsync': (app) =>
    users(app).leftJoin(
      'j',
      users(app)
        .mapAsync(async (user) => user)
        .toTable('users'),
      found,
    ),
  'a join of its own rows and others': (app) =>
    users(app).leftJoin('j', app.table('in').join('both', byId(users(app, 'other')), found), found, {
      table: 'loaded',
    }),
  'a table whose stream waits for it': (app) => {
    users(app, 'other').leftJoin('k', byId(users(app)), found);
    return users(app).leftJoin('j', byId(users(app, 'other'), 'others'), found);
  },
  'another branch of one repartition topic': (app) => {
    const both = users(app)
      .flatMap(({ id, by }) => [`?${by}`, `!${id}`])
      .keyBy((text) => text.slice(1))
      .repartition('both');
    const rows = both.filter((text) => text[0] === '!').toTable('users');
    return both.filter((text) => text[0] === '?').leftJoin('j', rows, found);
  },
} satisfies Record<string, (app: StreamsApp) => Stream<boolean>>;

const recordsOf = (user: User) =>
  ['other', 'in'].map((topic) => ({
    topic,
    key: `${user.by}`,
    value: JSON.stringify(user),
    timestamp: 1_000 + user.id,
  }));

test.each(Object.entries(JOINS))('a stream joins %s', async (_, join) => {
  const t = await setUp({ in: 3, other: 3, live: 1, replay: 1 });
  const launch = (name: string) => t.launch((app) => join(app).to(name), { applicationId: name }, 2027);
  launch('live');
  for (const user of USERS) {
    await t.wait(400);
    await t.run(t.producer.sendMany(recordsOf(user)));
  }
  launch('replay');
  await t.wait(5_000);
  for (const topic of ['live', 'replay'])
    expect((await t.read(topic)).map(({ value }) => value)).toEqual(USERS.map(() => 'true'));
});

test('existing state keeps its topology and the warning, until a reset with the edition', async () => {
  const t = await setUp({ in: 3, out: 1 });
  const build = (app: StreamsApp) =>
    JOINS['its own rows by another key'](app).groupByKey().aggregate('n', count()).to('out');
  const start = async (edition: number | undefined, waits: boolean, total: number) => {
    const instance = t.launch(build, { views: true }, edition);
    await t.run(t.producer.send(recordsOf(USERS[0])[1]));
    await t.wait(5_000);
    expect(JSON.stringify(instance.warnings).includes('cannot wait')).toBe(!waits);
    expect(JSON.stringify(await t.run(t.admin.listTopics())).includes('j-waiting')).toBe(waits);
    expect(await t.table()).toEqual({ 0: total });
    return instance;
  };
  // The two run together, so the coordinator finds their topologies equal.
  const both = [await start(undefined, false, 1), await start(2027, false, 2)];
  expect((await t.run(t.admin.describeStreamsGroup('app'))).instances).toHaveLength(2);
  for (const instance of both) await instance.stop();
  await (await start(2027, false, 3)).stop();
  await t.run(t.admin.resetStreamsGroup('app'));
  for (const total of [4, 5]) await (await start(2027, true, total)).stop();
});
