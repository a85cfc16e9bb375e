import { expect, test } from 'vitest';
import { floorOf } from '../../../../src/core/storage/log/files/free-space.ts';
import { batch, TestNode, TOPIC } from './support.ts';

const GIB = 2 ** 30;
const OTHER = 'BBBBBBBBBBBBBBBBBBBBBB';

test('the free space threshold follows the config, is capped on small volumes, and rises while appends are rejected', () => {
  const floor = (totalGib: number, isLow = false) =>
    floorOf({ totalBytes: totalGib * GIB, usableBytes: 0 }, GIB, isLow) / GIB;
  expect([floor(100), floor(10), floor(100, true)]).toEqual([1, 0.5, 1.25]);
});

test('low free space rejects appends but not reads, and removing a log frees space immediately', async () => {
  const node = new TestNode(1, {}, { diskFreeBytesMin: 10_000, trashDelayMs: 3_600_000 });
  const directory = await node.open();
  const log = await node.settle(directory.create(TOPIC, 0, node.config));
  const other = await node.settle(directory.create(OTHER, 0, node.config));
  log.appendAsLeader(batch(['first']), 1, 0);
  other.appendAsLeader(batch(['x'.repeat(50_000)]), 1, 0);
  await node.sync(other);

  const { disk } = node.node;
  disk.capacityBytes = disk.usedBytes + 1_000;
  expect(await node.world.runUntil(() => !log.hasRoom, 2_000)).toBe(true);
  const rejected = expect.objectContaining({ code: 'KAFKA_STORAGE_ERROR' });
  expect(() => log.appendAsLeader(batch(['no']), 1, 0)).toThrow(rejected);
  expect(await node.readAll(log)).toEqual([[0, 'first']]);

  await node.settle(directory.remove(OTHER, 0));
  expect(await node.world.runUntil(() => log.hasRoom, 5_000)).toBe(true);
  log.appendAsLeader(batch(['second']), 1, 0);
  await node.sync(log);
  const lines = node.world.log.filter(({ fields }) => 'name' in fields && fields.name === 'free space');
  expect(lines.map(({ message }) => message)).toEqual([
    'The disk is full; rejecting appends',
    'The disk has free space again; accepting appends',
  ]);
});

test('compaction pauses until there is enough free space to rewrite a segment', async () => {
  const compacted = { isCompacted: true, segmentBytes: 5_000, minCleanableDirtyRatio: 0 };
  const node = new TestNode(1, compacted, { diskFreeBytesMin: 10_000, compactionIntervalMs: 1_000 });
  const log = await node.settle((await node.open()).create(TOPIC, 0, node.config));
  for (let i = 0; i < 60; i++) {
    log.appendAsLeader(batch(['x'.repeat(200)], { key: 'k' }), 1, 0);
    await node.sync(log);
  }
  const { disk } = node.node;
  disk.capacityBytes = disk.usedBytes + 4_000;
  await node.world.run(node.world.nowMs + 1_500);
  log.setHighWatermark(log.logEndOffset);
  const before = log.sizeBytes;
  await node.world.run(node.world.nowMs + 5_000);
  expect([log.hasRoom, log.sizeBytes]).toEqual([true, before]);
  disk.capacityBytes = disk.usedBytes + 100_000;
  const logged = () => node.world.log.map(({ message }) => message).filter((each) => /^Compact/.test(each));
  expect(await node.world.runUntil(() => logged().length >= 3, 10_000)).toBe(true);
  expect(log.sizeBytes).toBeLessThan(before / 2);
  expect(logged()).toEqual([
    'Compaction paused: not enough disk space to rewrite a segment',
    'Compaction resumed',
    'Compacted a log',
  ]);
});

test.each([4000, 9000])(
  'fast writes of %i bytes stop at the reserve, between two periodic checks',
  async (bytes) => {
    const node = new TestNode(1);
    const { disk } = node.node;
    disk.capacityBytes = 2_000_000;
    disk.latency.syncMs = 0.1;
    const log = await node.openLog();
    let usedMax = 0;
    while (log.hasRoom) {
      log.appendAsLeader(batch(['x'.repeat(bytes)]), 1, 0);
      await node.world.runUntil(() => log.syncedOffset === log.logEndOffset, 100);
      usedMax = Math.max(usedMax, disk.usedBytes);
    }
    expect(usedMax).toBeLessThan(1_950_000);
    expect(log.sizeBytes).toBeGreaterThan(1_800_000);
  },
);
