/** A table whose tombstones expired before it read them repairs itself, or stops. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import {
  count,
  json,
  lmdb,
  type StreamsApp,
  type StreamsOptions,
  type Table,
} from '../../../src/streams/index.ts';
import { Input } from '../../../src/streams/runtime/input.ts';
import { setUp } from './support.ts';

const IDS = Array.from({ length: 100 }, (_, id) => id);
const COMPACTED = {
  'cleanup.policy': 'compact',
  'delete.retention.ms': 1_000,
  'segment.ms': 1_000,
  'max.compaction.lag.ms': 1_000,
};

type Read = (app: StreamsApp) => Table<unknown, unknown>;
const plain: Read = (app) => app.table('in');
const captured: Read = (app) => app.captured<{ id: number }>('in', { primaryKey: 'id' });
const encoded: Read = (app) => app.table('in', { key: json() });

/** Counts 100 rows, and stops the application. */
async function counted(read: Read, views = true, keyOf = (id: number) => `${id}`, configs = {}) {
  const t = await setUp({ out: 1 }, 1, { security: { acls: true, allowEveryoneIfNoAclFound: true } });
  await t.run(t.admin.createTopic({ name: 'in', partitions: 2, configs: { ...COMPACTED, ...configs } }));
  const write = (ids: number[], isDeleted = false) =>
    t.run(
      t.producer.sendMany(
        ids.map((id) => ({ topic: 'in', key: keyOf(id), value: isDeleted ? null : `{"id":${id}}` })),
      ),
    );
  const build = (app: StreamsApp) =>
    read(app)
      .groupBy(() => 'all')
      .aggregate('rows', count())
      .to('out');
  const start = (options: Partial<StreamsOptions> = {}) => t.launch(build, { views, ...options });
  const runOnce = async (options?: Partial<StreamsOptions>) => {
    const instance = start(options);
    await t.wait(4_000);
    await instance.stop();
    return instance;
  };
  const compact = async () => {
    await t.wait(60_000);
    // Compaction keeps the last record of each partition.
    expect((await t.read('in')).filter(({ value }) => value === null).length).toBeLessThanOrEqual(2);
  };
  await write(IDS);
  await runOnce();
  expect(await t.table()).toEqual({ all: 100 });
  return { ...t, write, start, runOnce, compact };
}

test.each([
  ['a table', plain, false, undefined],
  ['a view', plain, true, undefined],
  ['a captured table', captured, true, undefined],
  ['a captured table with a key template', captured, true, (id: number) => `owner/${id}`],
  ['a captured table with JSON keys', captured, false, (id: number) => `{"id":${id}}`],
])('%s deletes the rows whose tombstones have expired', async (_, read, views, keyOf) => {
  const t = await counted(read, views, keyOf);
  await t.write(IDS.slice(0, 41), true);
  await t.write([0]);
  await t.compact();
  await t.runOnce();
  expect(await t.table()).toEqual({ all: 60 });
});

test('an instance that was frozen repairs the state that it still holds', async () => {
  const t = await counted(plain);
  const instance = t.start();
  await instance.runs(4);
  instance.machine.pause();
  await t.write(IDS.slice(0, 40), true);
  await t.compact();
  instance.machine.resume();
  await t.wait(10_000);
  expect(await t.table()).toEqual({ all: 60 });
});

test('state that is reused from disk is repaired without a restore', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-deletions-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  // Virtual time does not wait for real files, so they are opened outside the simulation.
  const opened = await lmdb({ directory }).open('app', 0);
  if (!opened) throw new Error('LMDB is unavailable');
  onTestFinished(() => opened.close());
  const storage = { open: async () => ({ ...opened, close: async () => {} }) };
  const t = await counted(captured);
  await t.runOnce({ storage });
  await t.write(IDS.slice(0, 40), true);
  await t.compact();
  expect((await t.runOnce({ storage })).app.metrics().recordsRestored).toBe(0);
  expect(await t.table()).toEqual({ all: 60 });
});

test('a task that falls behind continues if compaction has not passed it', async () => {
  const t = await counted(plain);
  const instance = t.start();
  await instance.runs(4);
  const { clock } = instance.machine.platform;
  const wallMs = clock.wallMs.bind(clock);
  clock.wallMs = () => wallMs() + 120_000;
  await t.write([0], true);
  await t.wait(4_000);
  expect(instance.warnings).toEqual([]);
  expect(await t.table()).toEqual({ all: 99 });
});

test('rows that either retention or a deletion has removed stop a view', async () => {
  const t = await counted(plain, true, undefined, { 'cleanup.policy': 'compact,delete' });
  await t.run(t.admin.deleteRecords([0, 1].map((partition) => ({ topic: 'in', partition, offset: 5 }))));
  await t.write(IDS.slice(60), true);
  await t.compact();
  expect(await t.start().failure()).toMatchObject({ code: 'STATE_LOST' });
});

test.each([plain, captured, encoded])('compaction without deletions causes no alarm (%#)', async (read) => {
  const t = await counted(read);
  for (const _ of [1, 2]) await t.write(IDS);
  await t.compact();
  const instance = t.start();
  await t.wait(read === plain ? 200_000 : 4_000);
  await instance.stop();
  expect(instance.warnings).toEqual([]);
  expect(await t.table()).toEqual({ all: 100 });
});

test('a table with a key serde stops, until the loss is accepted', async () => {
  const t = await counted(encoded);
  await t.write(IDS.slice(0, 40), true);
  await t.compact();
  expect(await t.start().failure()).toMatchObject({
    code: 'STATE_LOST',
    message: expect.stringMatching(/38 rows.*acceptChanges: \["in"\]/),
  });
  await t.runOnce({ acceptChanges: ['in'] });
});

test('retention of processed rows deletes nothing, and that of unprocessed changes stops a view', async () => {
  const t = await counted(plain, true, undefined, { 'cleanup.policy': 'delete' });
  const expire = async () => {
    const partitions = [0, 1].map((partition) => ({ topic: 'in', partition }));
    await t.run(t.admin.deleteRecords(await t.run(t.admin.listOffsets(partitions, 'latest'))));
  };
  await expire();
  await t.write([100]);
  await t.wait(5_000);
  await t.runOnce();
  expect(await t.table()).toEqual({ all: 101 });
  await t.write([0], true);
  await expire();
  expect(await t.start().failure()).toMatchObject({ code: 'STATE_LOST' });
});

test.each(['time', 'retention'])(
  'aged-out rows cause only a warning if the %s is unknown',
  async (unknown) => {
    const t = await counted(plain, true, undefined, { 'cleanup.policy': 'compact,delete' });
    await t.run(t.admin.deleteRecords([0, 1].map((partition) => ({ topic: 'in', partition, offset: 5 }))));
    await t.write(IDS.slice(60));
    await t.compact();
    const offsets = await t.run(t.admin.fetchOffsets('app'));
    const released = offsets.map((each) => ({
      ...each,
      metadata: `${each.metadata}`.replace(/ \+(table|retention)\d+/g, ''),
    }));
    if (unknown === 'time') await t.run(t.admin.alterOffsets('app', released));
    else
      await t.run(
        t.admin.createAcls([
          { principal: 'User:*', resource: 'topic', name: 'in', permission: 'allow', operation: 'read' },
        ]),
      );
    expect(JSON.stringify((await t.runOnce()).warnings)).toContain('may keep rows');
  },
);

test('raising the retention after an outage hides no deletion', async () => {
  const t = await counted(plain);
  await t.write(IDS.slice(0, 40), true);
  await t.compact();
  await t.run(t.admin.alterConfigs('in', { 'delete.retention.ms': 86_400_000 }));
  await t.runOnce();
  expect(await t.table()).toEqual({ all: 60 });
});

test('tombstones that survive are read in order, and not repaired', async () => {
  const t = await counted(plain);
  await t.run(t.admin.alterConfigs('in', { 'delete.retention.ms': 86_400_000 }));
  await t.write(IDS.slice(0, 40), true);
  await t.wait(60_000);
  expect((await t.runOnce()).warnings).toEqual([]);
  expect(await t.table()).toEqual({ all: 60 });
});

test.each([plain, encoded])('a tombstone that expires after the comparison is noticed (%#)', async (read) => {
  const t = await counted(read);
  await t.run(t.admin.alterConfigs('in', { 'delete.retention.ms': 60_000 }));
  await t.write(IDS.slice(0, 40), true);
  await t.wait(45_000);
  // Holds the tasks back between their comparison and their first fetch.
  const isFull = vi.spyOn(Input.prototype, 'isFull', 'get').mockReturnValue(true);
  onTestFinished(() => isFull.mockRestore());
  const instance = t.start();
  await t.wait(30_000);
  expect(instance.warnings).toEqual([]);
  await t.compact();
  isFull.mockRestore();
  await t.wait(5_000);
  if (read === plain) expect(await t.table()).toEqual({ all: 60 });
  else expect(await instance.failure()).toMatchObject({ code: 'STATE_LOST' });
});

test('deletions that exceed the memory of one scan are repaired in several', async () => {
  const t = await counted(plain, true, (id) => `${id}`.padEnd(id < 100 ? 0 : 100_000, '.'));
  const large = Array.from({ length: 400 }, (_, i) => 100 + i)
    .filter((id) => partitionOfKey(Buffer.from(`${id}`.padEnd(100_000, '.')), 2) === 0)
    .slice(0, 85);
  await t.write(large);
  await t.runOnce();
  await t.write(large, true);
  await t.write(IDS);
  await t.compact();
  expect((await t.runOnce()).warnings).toHaveLength(2);
  expect(await t.table()).toEqual({ all: 100 });
});

test('a commit that fits the limit of the nodes only without its optional fields omits them', async () => {
  const t = await setUp(undefined, 1, { limits: { offsetMetadataBytesMax: 90 } });
  const instance = t.launch((app) => plain(app).to('out'));
  await t.send();
  await instance.processed(8);
  expect(JSON.stringify(instance.warnings)).toContain('omits its optional fields');
});
