/** Changelogs, repartition topics and outputs keep what `captured`, the foreign-key join of views and `to` write. */

import { expect, test } from 'vitest';
import { text } from '../../src/core/client/serde.ts';
import { count, session } from '../../src/streams/index.ts';
import { tasksOf } from '../streams/dsl/tasks.ts';

const linesOf = ({ written }: ReturnType<typeof tasksOf>, topics: RegExp): string[] =>
  written
    .filter(({ topic }) => topics.test(topic))
    .map(({ topic, key, value }) => `${topic} ${text(key)} ${text(value)}`);

test('the state and the messages of a captured table and a foreign-key join keep their form', () => {
  const t = tasksOf((app) => {
    const orders = app.captured<{ id: number; owner: string }>('orders', { primaryKey: 'id' });
    orders.join('named', app.table('owners'), (_, owner) => owner, { on: ({ owner }) => owner });
  }, true);
  t.input('owners', 'bob', 'Bob', 1);
  t.input('orders', 'ada/7', { id: 7, owner: 'ada' }, 2);
  t.input('orders', 'bob/7', { id: 7, owner: 'bob' }, 3);
  t.settle();
  t.commit();
  expect(linesOf(t, /orders|named/)).toMatchInlineSnapshot(`
    [
      "app-orders-repartition 7 ["ada/7",{"id":7,"owner":"ada"}]",
      "app-orders-repartition 7 ["bob/7",{"id":7,"owner":"bob"}]",
      "app-named-left-rows-repartition ada ["7",{"id":7,"owner":"ada"},0,true]",
      "app-named-left-rows-repartition ada ["7",null,1,true]",
      "app-named-left-rows-repartition bob ["7",{"id":7,"owner":"bob"},-1,true]",
      "app-named-results-repartition 7 ["ada",null,0]",
      "app-named-results-repartition 7 ["ada",null,1]",
      "app-named-results-repartition 7 ["bob","Bob",-1]",
      "app-named-left-rows-view-changelog n+bob [0,1]",
      "app-named-left-rows-view-changelog p4/+bob7 [0,[0,"Kr9rmMPRLSHJL8MUpJ2r"]]",
      "app-named-left-rows-view-changelog m0/+bob [3,["7",["7",{"id":7,"owner":"bob"}]]]",
      "app-named-view-changelog 7 [3,"Bob",[["bob"],[],0]]",
      "app-orders-changelog 7 [3,{"id":7,"owner":"bob"},[["bob/7"],[["ada/7",2,{"id":7,"owner":"ada"}]],0]]",
      "app-named-foreign-keys-changelog 7 [3,["bob","a6QKOixY7rl+As8z0vOe"]]",
      "app-orders-keys-changelog ada/7 [0,"7"]",
      "app-orders-keys-changelog bob/7 [0,"7"]",
    ]
  `);
});

test('the headers of tombstones keep their form', () => {
  const t = tasksOf((app) => {
    app.table('orders').to('out');
    app
      .stream('clicks')
      .groupByKey()
      .window(session({ ms: 10 }))
      .aggregate('n', count())
      .updates()
      .to('out');
  }, false);
  t.input('orders', 'a%2Fb/7', { id: 7, owner: 'a/b', secret: 'x' });
  t.input('orders', 'a%2Fb/7', null);
  t.input('clicks', 'ada', 1, 1);
  t.input('clicks', 'ada', 1, 2);
  expect(
    t.written.flatMap(({ headers }) => headers.map(({ key, value }) => `${key}=${text(value)}`)),
  ).toEqual([
    'odradek.key.fields={"id":7,"owner":"a/b"}',
    'odradek.key.window={"key":"ada","start":1,"end":1}',
  ]);
});

test('the headers of null groups keep their form', () => {
  const t = tasksOf((app) => {
    const orders = app.table('orders');
    orders
      .groupBy(() => null)
      .aggregate('all', count())
      .toStream()
      .to('out');
    orders
      .groupBy(() => ({ a: null }))
      .aggregate('part', count())
      .map((n) => ({ a: null, n }))
      .toStream()
      .to('other');
  }, true);
  t.input('orders', '7', 1);
  t.settle();
  t.input('orders', '7', null);
  t.settle();
  const headersOf = (name: string) =>
    t.written
      .filter(({ topic }) => topic === name)
      .flatMap(({ headers }) => headers.map(({ key, value }) => `${key}=${text(value)}`))
      .filter((line) => line.startsWith('odradek.key'));
  expect(headersOf('out')).toEqual(['odradek.key.null=all', 'odradek.key.null=all']);
  expect(headersOf('other')).toEqual([
    'odradek.key.null=part',
    'odradek.key.null=part',
    'odradek.key.fields={"a":null}',
  ]);
});
