/** Deployments of an application with `views`, on real nodes. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { count, lmdb, type StreamsApp, type StreamsOptions } from '../../../src/streams/index.ts';
import { each, KEYS, setUp } from './support.ts';

type Build = (app: StreamsApp) => void;

const before =
  (end: string, options?: { exclusive: boolean }): Build =>
  (app) =>
    app
      .table('in')
      .filter((_, key) => key < end)
      .to('out', options);
const counted =
  (group: (key: string) => string): Build =>
  (app) =>
    app
      .table('in')
      .groupBy((_, key) => group(key))
      .aggregate('counts', count())
      .to('out');

async function history(config?: Parameters<typeof setUp>[2]) {
  const t = await setUp({ in: 2, out: 3, copy: 1 }, 1, config);
  await t.send();
  const start = async (build: Build, options?: Partial<StreamsOptions>) => {
    const instance = t.launch(build, { views: true, ...options });
    await instance.reaches(() => {
      const { state, tasks } = instance.app.metrics();
      return (
        state === 'running' && tasks.length > 0 && tasks.every((task) => task.lag === 0 && !task.isRefreshing)
      );
    });
    await t.wait(1_000);
    return instance;
  };
  const deploy = async (build: Build, options?: Partial<StreamsOptions>) => {
    const instance = await start(build, options);
    await instance.stop();
    return instance;
  };
  const rows = async () =>
    Object.fromEntries(Object.entries(await t.table()).filter(([, value]) => value !== null));
  return { ...t, start, deploy, rows, reset: () => t.run(t.admin.resetStreamsGroup('app')) };
}

test('a rolling restart applies a narrower filter, and writes nothing else', async () => {
  const t = await history();
  const old = await t.start(before('z'));
  const next = await t.start(before('c'));
  await old.stop();
  await next.runs(2);
  await t.wait(1_000);
  expect(await t.rows()).toEqual({ a: 1, b: 1 });
  expect(await t.read()).toHaveLength(8 + 6);
  expect([...old.warnings, ...next.warnings]).toEqual([]);
});

test('after a reset, only the rows that the query no longer yields are deleted', async () => {
  const t = await history();
  await t.deploy(counted((key) => key));
  await t.send(['other'], 7, 'out');
  await t.reset();
  const { app } = await t.deploy(counted((key) => (key < 'g' ? key : 'rest')));
  expect(await t.rows()).toEqual({ a: 1, b: 1, c: 1, d: 1, e: 1, f: 1, rest: 2, other: 7 });
  const deleted = (await t.read()).filter(({ value }) => value === null).map(({ key }) => key);
  expect(deleted.sort()).toEqual(['g', 'h']);
  expect(app.metrics()).toMatchObject({ rowsSwept: 2, rowsForeign: 1 });
});

test('a row in the partition of another key is not swept', async () => {
  const t = await history();
  const keys = KEYS.map((key) => `${key}${key}`);
  await t.run(t.producer.sendMany(keys.map((key) => ({ topic: 'in', partition: 0, key, value: '1' }))));
  await t.deploy(before('z', { exclusive: true }));
  expect(Object.keys(await t.rows())).toHaveLength(16);
});

test('a new view is filled from its table, and takes the output over once the old version has stopped', async () => {
  const t = await history();
  const old = await t.start(before('z'));
  const all = counted(() => 'all');
  expect(await t.launch(all, { views: true, version: 1 }).failure()).toMatchObject({
    code: 'INCOMPATIBLE_CHANGE',
    message: expect.stringMatching(/from other tables. Stop all instances/),
  });
  await old.stop();
  await t.deploy(all);
  expect(await t.rows()).toEqual({ all: 8 });
  await t.send(['a'], 2);
  await t.deploy(before('c'));
  expect(await t.rows()).toEqual({ a: 2, b: 1 });
  await t.send(['i']);
  await t.deploy(all);
  expect(await t.rows()).toEqual({ all: 9 });
  await t.reset();
  await t.deploy(before('c'));
  expect(await t.rows()).toEqual({ a: 2, b: 1 });
});

test('a new view is rolled out with a higher version', async () => {
  const t = await history();
  const old = await t.start(before('z'));
  const next = t.launch(
    (app) => {
      const table = app.table('in');
      table.to('out');
      table.keyBy('upper', (_, key) => key.toUpperCase()).to('copy');
    },
    { views: true, version: 1 },
  );
  await t.wait(3_000);
  await old.stop();
  await next.runs(4);
  await t.wait(2_000);
  expect((await t.read('copy')).map(({ key }) => key).sort()).toEqual([...'ABCDEFGH']);
  expect(await t.read()).toHaveLength(8);
});

test('an application turns views on, and aggregates its table again', async () => {
  const t = await history();
  const query = counted((key) => key);
  await t.deploy(query, { views: false });
  await t.run(t.producer.send({ topic: 'in', key: 'h', value: null }));
  await t.deploy(query, { views: false });
  expect(await t.rows()).toEqual({ ...each(1), h: 0 });
  const { warnings } = await t.deploy(query);
  expect(await t.rows()).toEqual({ ...each(1), h: 0 });
  expect(warnings).toMatchObject([{ fields: { reason: 'foreign-row' } }]);
  await t.deploy((app) =>
    app
      .table('in')
      .groupBy((_, key) => key)
      .aggregate('counts', count())
      .to('out', { exclusive: true }),
  );
  expect(await t.rows()).toEqual({ ...each(1), h: undefined });
});

test('an application that may not read its output warns, and sweeps once it may', async () => {
  const t = await history({ security: { acls: true, allowEveryoneIfNoAclFound: true } });
  const acl = { permission: 'allow', principal: 'User:*', resource: 'topic', name: 'out' } as const;
  await t.deploy(before('z'));
  await t.reset();
  await t.run(t.admin.createAcls([{ ...acl, operation: 'write' }]));
  const { warnings } = await t.deploy(before('c'));
  expect(warnings.at(-1)?.message).toMatch(/may not read its output/);
  await t.run(t.admin.createAcls([{ ...acl, operation: 'read' }]));
  expect(await t.rows()).toEqual(each(1));
  await t.deploy(before('c'));
  expect(await t.rows()).toEqual({ a: 1, b: 1 });
});

test('a table on disk is re-evaluated over several turns', async () => {
  const t = await history();
  const directory = mkdtempSync(join(tmpdir(), 'odradek-views-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  await t.send(Array.from({ length: 2_400 }, (_, i) => `k${i}`));
  await t.deploy(before('z'));
  const opened = await lmdb({ directory }).open('app', 0);
  await t.deploy(before('c'), { storage: { open: async () => opened } });
  expect(await t.rows()).toEqual({ a: 1, b: 1 });
});

test('a duplicate key is reported, but a swap is not', async () => {
  const t = await history();
  await t.run(t.producer.sendMany(KEYS.map((key) => ({ topic: 'in', key, value: `"${key}"` }))));
  const build: Build = (app) =>
    app
      .table<string | number>('in')
      .keyBy('swapped', (value, key) => (value === 1 ? key : value))
      .to('out');
  const { app } = await t.start(build);
  await t.run(t.producer.sendMany(KEYS.map((key, i) => ({ topic: 'in', key, value: `"${KEYS[7 - i]}"` }))));
  await t.wait(3_000);
  expect(app.metrics().keysDuplicated).toBe(0);
  await t.send(['a'], 'a');
  await t.wait(3_000);
  expect(app.metrics().keysDuplicated).toBe(1);
});
