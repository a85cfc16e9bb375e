/** A new version of an application either continues correctly or is rejected at start. */

import { expect, test } from 'vitest';
import { count, type StreamsApp, type StreamsOptions, sum, tumbling } from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

type Build = (app: StreamsApp) => unknown;

const counted =
  (topic = 'in', name = 'counts') =>
  (app: StreamsApp) =>
    app
      .stream(topic)
      .groupBy(() => 'all')
      .aggregate(name, count())
      .to('out');
const windowed = (name: string) => (app: StreamsApp) =>
  app
    .stream('in')
    .groupBy(() => 'all')
    .window(tumbling({ days: 1 }))
    .aggregate(name, count())
    .final()
    .to('out');
const table = (app: StreamsApp) => app.table('in');
const rows = (app: StreamsApp) =>
  table(app)
    .groupBy(() => 'all')
    .aggregate('rows', count());
const copied = (app: StreamsApp) => app.stream('in').to('copy');

async function history() {
  const t = await setUp({ in: 2, copy: 2, out: 1 });
  const deploy = async (build: Build, options?: Partial<StreamsOptions>) => {
    const instance = t.launch(build, options);
    await t.send();
    await instance.processed(8);
    await t.wait(1_000);
    await instance.stop();
    return instance;
  };
  const rejects = async (build: Build, message: RegExp, options?: Partial<StreamsOptions>) =>
    expect(await t.launch(build, options).failure()).toMatchObject({
      code: 'INCOMPATIBLE_CHANGE',
      message: expect.stringMatching(message),
    });
  return { ...t, deploy, rejects };
}

test('changes that would give wrong results are rejected with the remedy, and leave the application intact', async () => {
  const t = await history();
  const parts = { counted: counted(), windowed: windowed('days'), rows, copied };
  const all = (changes: Record<string, Build>) => (app: StreamsApp) => {
    for (const build of Object.values({ ...parts, ...changes })) build(app);
  };
  await t.deploy(all({}));
  const subtracts = /subtract rows that it never added.*streams reset app"$/;
  await t.rejects(
    all({
      rows: (app) =>
        table(app)
          .groupBy(() => 'all')
          .aggregate('more', count()),
    }),
    subtracts,
    { acceptChanges: ['more'] },
  );
  await t.rejects(
    all({
      rows: (app) =>
        table(app)
          .filter(Boolean)
          .groupBy(() => 'all')
          .aggregate('rows', count()),
    }),
    subtracts,
  );
  await t.rejects(all({ counted: counted('copy') }), /"counts" has state.*no offsets for copy/);
  await t.rejects(
    all({ windowed: windowed('renamed') }),
    /"renamed" would lack the records of in.*acceptChanges: \["renamed"\]/,
  );
  await t.rejects(
    all({ counted: (app) => app.stream('in').groupByKey().aggregate('counts', count()) }),
    /"counts" was built from other inputs/,
  );
  await t.rejects(all({ more: (app) => app.table('in', { name: 'second' }) }), /"second" would lack/);
  await t.deploy(all({ more: (app) => app.stream('copy').groupBy(String).aggregate('new', count()) }));
  expect(await t.table()).toEqual({ all: 16 });
});

test('a store that was removed for a while is rejected, and acceptChanges is needed only once', async () => {
  const t = await history();
  await t.deploy(counted());
  await t.deploy(copied);
  await t.rejects(counted(), /"counts" would lack/);
  const { warnings } = await t.deploy(counted('in', 'fresh'), { acceptChanges: ['fresh'] });
  expect(warnings).toMatchObject([{ fields: { stores: ['fresh'] } }]);
  expect((await t.deploy(counted('in', 'fresh'))).warnings).toEqual([]);
  expect(await t.table()).toEqual({ all: 16 });
});

test('a table that is grouped by a new function fails instead of counting -1', async () => {
  const t = await history();
  await t.deploy(rows);
  const changed = t.launch((app) =>
    table(app)
      .groupBy(() => 'other')
      .aggregate('rows', count()),
  );
  await t.send();
  expect(await changed.failure()).toMatchObject({ message: expect.stringMatching(/never added to.*reset/) });
});

test('a repartition topic cannot be removed while it has unprocessed records', async () => {
  const t = await history();
  const through = (name: string) => (app: StreamsApp) => app.stream('in').repartition(name).to('out');
  const first = t.launch(through('old'));
  first.app.on('commit', ({ records }) => records > 0 && void first.app.close());
  await t.send();
  await first.failure();
  await t.rejects(through('new'), /app-old-repartition, which has records that are not processed/);
  await t.deploy(through('old'));
  await t.deploy(through('new'));
  expect(await t.read()).toHaveLength(24);
});

test('offsets that were moved by hand cause a warning that names the stores which keep their state', async () => {
  const t = await setUp({ in: 1, out: 1 });
  const moved = ({ warnings }: ReturnType<typeof t.launch>) =>
    warnings
      .filter(({ message }) => /counted twice.*streams reset/.test(message))
      .map(({ fields }) => fields);
  await t.send(['a']);
  const first = t.launch(counted());
  await first.processed(2);
  await first.stop();
  expect(moved(first)).toEqual([]);
  await t.run(t.admin.resetOffsets('app', { to: 'earliest' }, [{ topic: 'in', partition: 0 }]));
  const second = t.launch(counted());
  await second.processed(2);
  expect(moved(second)).toMatchObject([{ stores: ['counts'] }]);
});

test('a repartition topic cannot be renamed while the previous version still writes to it', async () => {
  const t = await history();
  const through = (name: string) => (app: StreamsApp) => app.stream('in').repartition(name).to('out');
  const old = t.launch(through('old'));
  await t.send();
  await old.processed(16);
  await t.rejects(through('new'), /running instance.*app-old-repartition.*Stop all/, { version: 1 });
  await t.send();
  await old.processed(32);
  // A killed instance is still named in its offsets, and stays in the group for a moment.
  old.machine.pause();
  const next = t.launch(through('new'), { version: 1 });
  await t.send();
  await next.processed(16);
  expect(await t.read()).toHaveLength(24);
});

test('an input without records does not admit a change that a running instance would undermine', async () => {
  const t = await history();
  const total = (app: StreamsApp) => app.stream('in').groupByKey().aggregate('total', count());
  const summed = (app: StreamsApp) => app.stream('in').groupByKey().aggregate('total', sum(Number));
  const extended = (app: StreamsApp) => [total(app), counted()(app)];
  const old = t.launch(total);
  await old.runs(2);
  await t.wait(1_000);
  await t.rejects(extended, /running instance.*without the store "counts"/, { version: 1 });
  await t.rejects(summed, /running instance.*"total" under another definition/);
  await old.stop();
  await t.deploy(extended);
  expect(await t.table()).toEqual({ all: 8 });
});

test.each([{}, { on: String }])(
  'a table join without results cannot become a left join: %o',
  async (options) => {
    const t = await history();
    const joined = (kind: 'join' | 'leftJoin') => (app: StreamsApp) =>
      (table(app)[kind] as (...args: unknown[]) => unknown)('pairs', app.table('copy'), () => 1, options);
    await t.deploy(joined('join'));
    await t.rejects(joined('leftJoin'), /"pairs" has a new definition.*would lack/);
    await t.deploy(joined('join'));
  },
);
