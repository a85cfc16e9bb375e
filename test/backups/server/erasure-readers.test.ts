/** The erasure deadline keeps tombstones and history for readers as long as it can, and reports those that it harms. */

import { expect, test, vi } from 'vitest';
import { EndBackup } from '../../../src/backups/protocol/messages/backups.ts';
import { compactionScheduleOf, erasureScheduleOf } from '../../../src/core/platform/erasure.ts';
import { AT, started } from '../../core/server/erasure-support.ts';

/** The tests count in hours of a deadline of seven days. */
const HOUR = 200;
const DAY = 24 * HOUR;
const COMPACTED = { 'cleanup.policy': 'compact' };
/** Makes a topic large in comparison to its changes. */
const LARGE = { large: 'x'.repeat(400_000) };

/** Returns a topic that has been compacted once, and a group that has read all of it. */
async function table(configs = {}, nodes = 1, node = {}) {
  const t = await started({ ...COMPACTED, ...configs }, { erasureDeadlineMs: 7 * DAY, ...node }, nodes);
  await t.send({ '<ada>': '<street>', bob: 'old', ...LARGE });
  const commit = (offset: number, group = 'g') =>
    t.world.settle(t.admin.alterOffsets(group, [{ ...AT, offset }]));
  await commit(3);
  await t.pass(2 * DAY);
  const missed = async (group = 'g') =>
    (await t.world.settle(t.admin.describeGroupLag(group))).missedDeletions;
  return { ...t, commit, missed };
}

test('seven days leave 84 hours between rewrites, and 140 for a group', () => {
  const hours = (deleteRetentionMs: number) =>
    Object.values(
      compactionScheduleOf(erasureScheduleOf(168 * 3_600_000), {
        deleteRetentionMs: deleteRetentionMs * 3_600_000,
        minCompactionLagMs: 0,
      }),
    ).map((ms) => ms / 3_600_000);
  expect(hours(24)).toEqual([84, 95, 140]);
  expect(hours(96)).toEqual([21, 28, 140]);
});

test('a tombstone waits for a lagging group, and goes once the group has read it', async () => {
  const t = await table({ 'min.cleanable.dirty.ratio': 0 }, 3);
  await t.send({ '<ada>': null });
  await t.pass(70 * HOUR);
  await t.restart('stop');
  await t.pass(10 * HOUR);
  expect([t.filesWith('<street>'), t.filesWith('<ada>').length]).toEqual([[], 3]);
  await t.commit(4);
  await t.pass(18 * HOUR);
  expect([t.filesWith('<ada>'), await t.missed()]).toEqual([[], undefined]);
});

test.each([0, 0.5])('no group delays a tombstone beyond the deadline (dirty ratio %d)', async (ratio) => {
  const t = await table({ 'min.cleanable.dirty.ratio': ratio }, 3);
  await t.commit(0, 'unstarted');
  await t.send({ '<ada>': null });
  await t.pass(125 * HOUR);
  expect([t.filesWith('<ada>').length, await t.missed()]).toEqual([3, undefined]);
  await t.pass(22 * HOUR);
  expect([t.filesWith('<ada>'), t.overdue()]).toEqual([[], []]);
  expect(JSON.stringify(t.world.log)).toContain('tombstones that a group has not read');

  // The report outlasts the lag and the controller.
  await t.commit(4);
  await t.restart('power');
  expect(await t.missed()).toEqual([{ ...AT, offset: 4, timeMs: expect.any(Number) }]);
  expect(await t.missed('unstarted')).toBeUndefined();
  await t.world.settle(t.admin.clearMissedDeletions('g'));
  await t.pass(HOUR);
  expect(await t.missed()).toBeUndefined();
});

test('a group is not reported for tombstones whose values had gone before it began', async () => {
  const t = await table();
  await t.send({ '<ada>': null });
  await t.pass(120 * HOUR);
  await t.commit(2, 'new');
  await t.pass(27 * HOUR);
  expect([t.filesWith('<ada>'), await t.missed('new')]).toEqual([[], undefined]);
});

test('a group is not reported for transaction markers', async () => {
  const t = await table({ 'min.cleanable.dirty.ratio': 0 });
  const producer = t.client.producer({ transactionalId: 'x' });
  for (let day = 0; day < 7; day++) {
    await t.world.settle(producer.begin());
    await t.send({ bob: `day ${day}` }, {}, producer);
    await t.world.settle(producer.commit());
    await t.pass(DAY);
  }
  expect(await t.missed()).toBeUndefined();
});

test.each([
  ['a short delete.retention.ms', { 'delete.retention.ms': HOUR, 'min.cleanable.dirty.ratio': 0 }, {}],
  [
    'a node without a deadline',
    { 'delete.retention.ms': HOUR, 'max.compaction.lag.ms': HOUR },
    { erasureDeadlineMs: 0, limits: { compactionCheckMs: 1000 } },
  ],
])('%s waits for no group, and reports it', async (_, configs, node) => {
  const t = await table(configs, 1, node);
  await t.send({ '<ada>': null, bob: 'new' });
  await t.pass(2 * DAY);
  expect([t.filesWith('<ada>'), await t.missed()]).toMatchObject([[], [{ offset: 4 }]]);
  await t.world.settle(t.admin.deleteTopics(['t']));
  expect(t.cluster.nodes[0]?.node?.store.image.missedDeletions.size).toBe(0);
});

test('a replica that catches up keeps the age of what it copies', async () => {
  const t = await table({}, 3);
  await t.world.settle(t.admin.deleteGroups(['g']));
  // A restart reopens the last segment, which must be too small to cause a compaction by the dirty ratio.
  await t.send({ bob: 'new' });
  await t.pass(90 * HOUR);
  const member = t.cluster.nodes[2];
  if (!member) throw new Error('there is no third node');
  t.cluster.stop(member);
  await t.world.runUntil(() => member.node === undefined, 40_000);
  await t.send({ '<ada>': null });
  await t.pass(80 * HOUR);
  t.cluster.start(member);
  await t.pass(67 * HOUR);
  expect(['<ada>', '<street>'].flatMap(t.filesWith)).toEqual([]);
});

/** Completes a backup, as far as the cluster is concerned. */
function backUp({ world, client, cluster }: Awaited<ReturnType<typeof started>>) {
  const timeMs = Math.floor(cluster.nodes[0]?.node?.platform.clock.wallMs() ?? 0);
  // Cancels the margin for the clocks of producers, which is five minutes at any deadline.
  const completed = { timeMs: timeMs + 300_000, sizeBytes: 0 };
  return world.settle(client.internalCluster().sendAny(EndBackup, { backupId: `b${timeMs}`, completed }, 0));
}

test.each([0, 0.5])('a replaced value stays until the next backup (dirty ratio %d)', async (ratio) => {
  const t = await table({ 'min.cleanable.dirty.ratio': ratio });
  for (let day = 0; day < 8; day++) {
    await backUp(t);
    await t.pass(HOUR);
    for (const value of [`<day ${day}>`, 'later']) await t.send({ bob: value });
    // One backup is almost a day late.
    await t.pass((day === 3 ? 46 : 23) * HOUR);
    expect(t.filesWith(`<day ${day}>`)).toHaveLength(1);
    if (day >= 5) expect(t.filesWith(`<day ${day - 5}>`)).toEqual([]);
  }
});

test('a topic whose segment.ms is shorter than a backup interval does not wait for the backup', async () => {
  const t = await table({ 'min.cleanable.dirty.ratio': 0, 'segment.ms': HOUR });
  await backUp(t);
  for (const value of ['<old>', 'new']) await t.send({ bob: value });
  await t.pass(12 * HOUR);
  expect(t.filesWith('<old>')).toEqual([]);
});

test('a backup that does not come delays no erasure beyond the deadline', async () => {
  const t = await table();
  await backUp(t);
  await t.pass(HOUR);
  await t.send({ '<ada>': null });
  await t.pass(154 * HOUR);
  expect([t.filesWith('<ada>'), t.overdue()]).toEqual([[], []]);
});

test.each([
  ['nothing else', false, false],
  ['daily backups', true, false],
  ['a stopped group', false, true],
])('a barely changing topic with %s is rewritten twice per deadline', async (_, hasBackups, hasGroup) => {
  const t = await started(COMPACTED, { erasureDeadlineMs: 7 * DAY }, 1);
  const days = Array.from({ length: 28 }, (_, day) => day);
  const rows = days.flatMap((day) =>
    [`<deleted ${day}>`, `updated ${day}`].map((key) => [key, `<old ${key}>`]),
  );
  await t.send({ ...Object.fromEntries(rows), ...LARGE });
  if (hasGroup) await t.world.settle(t.admin.alterOffsets('g', [{ ...AT, offset: 1 }]));
  await t.pass(2 * DAY);
  const disk = t.cluster.nodes[0]?.node?.platform.disk;
  if (!disk) throw new Error('the node is down');
  const open = vi.spyOn(disk, 'open');
  for (const day of days) {
    if (hasBackups) await backUp(t);
    await t.send({ [`<deleted ${day}>`]: null, [`updated ${day}`]: 'new' });
    await t.pass(DAY);
    const erased = day - 6;
    expect([`<deleted ${erased}>`, `<old updated ${erased}>`].flatMap(t.filesWith)).toEqual([]);
    expect(t.overdue()).toEqual([]);
  }
  const rewrites = open.mock.calls.filter(([path, mode]) => mode?.create && /\/0+-\d+\.swap/.test(path));
  expect(rewrites.length).toBeGreaterThan(4);
  expect(rewrites.length).toBeLessThanOrEqual(8);
  // The other passes, of which the first preceded the changes, do not even read the large segment.
  const passes = t.world.log.map((line) => Number(/bytesRead\W+(\d+)/.exec(JSON.stringify(line))?.[1]));
  expect(passes.filter((bytesRead) => bytesRead > LARGE.large.length)).toHaveLength(rewrites.length + 1);
});

test('below feature level 26, tombstones wait too, and only the log names the group', async () => {
  const t = await table({}, 1, { catalogueVersion: 25 });
  await t.send({ '<ada>': null });
  await t.pass(125 * HOUR);
  expect(t.filesWith('<ada>')).toHaveLength(1);
  await t.pass(22 * HOUR);
  expect([t.filesWith('<ada>'), await t.missed()]).toEqual([[], undefined]);
  expect(JSON.stringify(t.world.log)).toContain('tombstones that a group has not read');
});
