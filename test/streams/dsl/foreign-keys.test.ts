/** The foreign-key join of views, the bounds of both forms, and the report of a join that matches nothing. */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { text } from '../../../src/core/client/serde.ts';
import { json, type StreamsBuilder, TestDriver } from '../../../src/streams/index.ts';
import type { RawRecord } from '../../../src/streams/topology/types.ts';
import { tasksOf } from './tasks.ts';

interface User {
  readonly team: string | null;
  readonly n?: number;
}
interface Team {
  readonly name: string;
  readonly unused?: number;
}

const members =
  (kind: 'join' | 'leftJoin' = 'join') =>
  (app: StreamsBuilder): void => {
    const [users, teams] = [app.table<User>('users'), app.table<Team>('teams')];
    const describe = ({ n = 0 }: User, team: Team | null) => `${n} ${team?.name}`;
    users[kind as 'join']('members', teams, describe, { on: (user) => user.team })
      .toStream()
      .to('out');
  };

const folded = (changes: [string | null, unknown][]) =>
  Object.fromEntries([...new Map(changes)].filter(([, value]) => value !== null));

test('the result equals the join of the tables, whichever upstream task is faster', async () => {
  const team = fc.constantFrom('a', 'b', 'c');
  const action = fc.oneof(
    fc.tuple(
      fc.constant('users'),
      fc.constantFrom('a', 'u'),
      fc.option(fc.record({ team: fc.option(team), n: fc.nat(1) })),
    ),
    fc.tuple(fc.constant('teams'), team, fc.option(fc.record({ name: fc.constantFrom('x', 'y') }))),
    fc.nat(),
  );
  await fc.assert(
    fc.property(
      fc.constantFrom('join', 'leftJoin'),
      fc.array(action, { maxLength: 40, size: 'max' }),
      fc.iterator(fc.nat(), { minLength: Number.POSITIVE_INFINITY }),
      (kind, actions, choices) => {
        const t = tasksOf(members(kind), true);
        const tables = { users: new Map<string, User>(), teams: new Map<string, Team>() };
        // References keep their order within a foreign key, and so do the results of that foreign key.
        const laneOf = ({ topic, key, value }: RawRecord) =>
          topic.includes('results') ? `${JSON.parse(text(value) ?? '')[0]}` : `>${text(key)}`;
        const deliverAny = (choice: number) => {
          const pending = t.pending();
          const chosen = pending[choice % pending.length];
          if (chosen) t.deliver(pending.find((each) => laneOf(each) === laneOf(chosen)) as RawRecord);
          if (choice % 7 === 0 && t.commit()) t.restart();
        };
        for (const [time, each] of actions.entries()) {
          if (typeof each === 'number') {
            deliverAny(each);
            continue;
          }
          const [topic, key, value] = each;
          t.input(topic, key, value, time % 5);
          if (value) tables[topic].set(key, value as User & Team);
          else tables[topic].delete(key);
        }
        while (t.pending().length > 0) deliverAny(choices.next().value as number);
        const rows = [...tables.users].flatMap(([key, { team, n }]) => {
          const right = tables.teams.get(team ?? '');
          return right || kind === 'leftJoin' ? [[key, `${n} ${right?.name}`]] : [];
        });
        expect(folded(t.changes('out'))).toEqual(Object.fromEntries(rows));
        for (const key of tables.users.keys()) t.input('users', key, null);
        t.settle();
        t.commit();
        for (const name of ['members', 'members-left-rows', 'members-foreign-keys'])
          expect([...(t.backends.get(name)?.keys() ?? [])]).toEqual([]);
      },
    ),
    { numRuns: 200 },
  );
});

test('a row that moves is not deleted in between, and an unchanged result does not travel', () => {
  const t = tasksOf(members(), true);
  t.input('teams', 'a', { name: 'A' });
  t.input('teams', 'b', { name: 'B' });
  for (const team of ['a', 'b']) {
    t.input('users', 'u', { team });
    t.settle();
  }
  expect(t.changes('out')).toEqual([
    ['u', '0 A'],
    ['u', '0 B'],
  ]);
  t.input('teams', 'b', { name: 'B', unused: 1 });
  expect(t.pending()).toEqual([]);
});

test('a deployment repairs changed functions, also if the new joiner needs a new field of the left rows', () => {
  const define = (driver: TestDriver, isNew: boolean) => {
    const users = driver.table<User>('users').filter((_, key) => !isNew || key !== 'gone');
    users
      .map((user) => (isNew ? { ...user, tags: ['t'] } : user) as User & { tags: string[] })
      .leftJoin(
        'members',
        driver.table<Team>('teams'),
        (user, team) => `${team?.name}${isNew ? user.tags[0] : ''}`,
        { on: (user) => user.team },
      )
      .to('out');
    return driver;
  };
  const old = define(new TestDriver({ views: true, partitions: 3 }), false);
  old.send('teams', { key: 'a', value: { name: 'A' } });
  old.send(
    'users',
    Object.entries({ u: 'a', gone: 'a', alone: null }).map(([key, team]) => ({ key, value: { team } })),
  );
  const next = define(new TestDriver({ views: true, partitions: 3, previous: old }), true);
  next.advance(0);
  expect(next.rows('members').map(({ key, value }) => [key, value])).toEqual([
    ['alone', 'undefinedt'],
    ['u', 'At'],
  ]);
});

describe('a right row with many left rows', () => {
  const ROWS = 1_200;
  function changed(views: boolean) {
    const t = tasksOf(members(), views);
    t.input('teams', 'a', { name: 'old' });
    for (let i = 0; i < ROWS; i++) t.input('users', `u${i}`, { team: 'a' });
    t.settle();
    t.commit();
    t.control.yields = true;
    t.input('teams', 'a', { name: 'new' });
    expect(t.taskOf('teams').advance()).toBe(false);
    expect(t.pending()).toHaveLength(1);
    return t;
  }
  const expectAllNew = (t: ReturnType<typeof changed>) => {
    t.settle();
    expect(Object.values(folded(t.changes('out')))).toEqual(Array(ROWS).fill('0 new'));
  };

  test('is joined in steps that survive a restart, without an index in memory', () => {
    const t = changed(true);
    expect(t.commit()).toBe(true);
    expect(t.budget.usedBytes).toBe(0);
    t.restart();
    expectAllNew(t);
  });

  test('is joined in steps before the next commit, without views', () => {
    const t = changed(false);
    expect(t.commit()).toBe(false);
    expectAllNew(t);
  });
});

describe.each([false, true])('with views: %s', (views) => {
  function joined(leftKey: unknown, rightKey: unknown) {
    const driver = new TestDriver({ views });
    const right = driver.table('right', { key: json() });
    driver
      .table('left')
      .join('pairs', right, () => 1, { on: () => leftKey as never })
      .to('out');
    driver.send('right', { key: rightKey as never, value: 1 }, { key: json() });
    driver.send('left', { key: 'a', value: 1 });
    driver.advance({ seconds: 10 });
    driver.advance({ seconds: 10 });
    return { rows: driver.rows('pairs').length, reports: driver.metrics().joinsUnmatched };
  }

  test.each([
    [7n, '7'],
    [{ id: 7n }, { id: 7 }],
    ['9007199254740993', 9007199254740993n],
    [{ id: 9007199254740993n }, { id: 9007199254740993n }],
  ])('the key %o matches %o', (left, right) => expect(joined(left, right)).toEqual({ rows: 1, reports: 0 }));

  test.each([
    [{ id: '7' }, { id: 7 }],
    [{ id: '9007199254740993' }, { id: 9007199254740993n }],
    [7, { id: 7 }],
    [7, 'ada/7'],
  ])('the key %o is reported against %o', (left, right) =>
    expect(joined(left, right)).toEqual({ rows: 0, reports: 1 }),
  );

  test('a single missing row is not reported', () => expect(joined(7, 8)).toEqual({ rows: 0, reports: 0 }));
});

test('the report of a join by key shows the forms of both keys, but not their data', () => {
  const t = tasksOf(
    (app) =>
      app
        .table('left')
        .join('pairs', app.table('right'), () => 1)
        .to('out'),
    false,
  );
  t.input('left', '7', 1);
  t.input('right', 'ada/0190c3f2-7a1b-7c3d-8e4f-123456789abc', 1);
  for (t.control.now of [0, 10_000]) {
    t.taskOf('left').tick();
    t.settle();
  }
  expect(t.control.warnings).toEqual([
    ['no-match', 'pairs', { partition: 0, misses: 1, leftKey: '9', rightKey: 'x/uuid' }],
  ]);
});
