/** `retention.bytes` on partitions that are smaller than `segment.bytes`. */
import { describe, expect, test, vi } from 'vitest';
import type { LogConfig } from '../../../../src/core/storage/log/log-config.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { MemoryTier } from './memory-tier.ts';
import { type BatchOptions, batch, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const MIB = 2 ** 20;
const RECORDS = 100;
const TRIMMED = 'Deleting the start of a segment past retention';
const NO_ROOM = /^Retention cannot free/;

const record = (offset: number, options: BatchOptions = {}) =>
  batch([`${offset}`.padEnd(5000)], { key: `${offset}`.padStart(3), timestamp: 1000 + offset, ...options });
const BATCH_BYTES = record(0).length;

/** Returns a log whose only segment has `RECORDS` batches. */
async function filled({
  changes = {} as Partial<LogConfig>,
  highWatermark = RECORDS,
  optionsAt = (_offset: number): BatchOptions => ({}),
  seed = 1,
} = {}) {
  const node = new TestNode(seed, changes, { retentionIntervalMs: 1e9 });
  const directory = await node.open();
  const log = await node.settle(directory.create(TOPIC, 0, node.config));
  for (let i = 0; i < RECORDS; i++)
    log.appendAsLeader(record(i, optionsAt(i)), 1, 0, {
      verification: { entry: undefined, hasOwnEpoch: true },
    });
  await node.sync(log);
  log.setHighWatermark(highWatermark);
  const limitTo = (batches: number) =>
    log.setConfig({ ...node.config, retentionBytes: batches * BATCH_BYTES });
  const retain = (batches: number) => {
    limitTo(batches);
    return node.settle(directory.applyRetention(0));
  };
  const { disk } = node.node;
  const fillDisk = async () => {
    disk.capacityBytes = Math.floor(disk.usedBytes * 1.05);
    expect(await node.world.runUntil(() => !log.hasRoom, 2000)).toBe(true);
  };
  const files = (suffix: string) =>
    [...disk.files().keys()].filter((path) => path.startsWith(PARTITION_DIR) && path.endsWith(suffix));
  const lines = (text: string | RegExp) => node.world.log.filter(({ message }) => message.match(text));
  return { node, directory, log, limitTo, retain, fillDisk, files, lines };
}

async function expectRecordsFrom(node: TestNode, log: PartitionLog, offset: number, end = RECORDS) {
  const values = (await node.readAll(log)).map(([at, value]) => [at, Number(value)]);
  expect(values).toEqual(Array.from({ length: end - offset }, (_, i) => [offset + i, offset + i]));
}

describe('an oversized segment', () => {
  test.each([RECORDS, 80])(
    'is trimmed on a full disk with the high watermark at %i, and appends resume',
    async (highWatermark) => {
      const { node, log, retain, fillDisk, files, lines } = await filled({ highWatermark });
      if (highWatermark < RECORDS) node.node.disk.capacityBytes = node.node.disk.usedBytes + 30 * BATCH_BYTES;
      else await fillDisk();
      await retain(3);
      const start = Math.min(highWatermark, RECORDS - 3);
      expect([log.logStartOffset, log.sizeBytes]).toEqual([start, (RECORDS - start) * BATCH_BYTES]);
      expect(files('.log')).toHaveLength(1);
      expect(lines(TRIMMED)).toMatchObject([{ fields: { offset: start, freedBytes: start * BATCH_BYTES } }]);
      expect(await node.world.runUntil(() => log.hasRoom, 2000)).toBe(true);
      log.appendAsLeader(record(RECORDS), 1, 0);
      await node.sync(log);
      await expectRecordsFrom(node, log, start, RECORDS + 1);
      await expectRecordsFrom(node, await node.reopenLog('power'), start, RECORDS + 1);
    },
  );

  test('stays complete if its tail does not fit and the feature level forbids a shift, with one warning', async () => {
    const { node, log, retain, fillDisk, files, lines } = await filled();
    node.policy.mayShift = () => false;
    await fillDisk();
    await retain(20);
    await retain(20);
    await expectRecordsFrom(node, log, 0);
    expect(files('.tmp')).toEqual([]);
    expect(lines(NO_ROOM)).toMatchObject([
      { level: 'warn', message: expect.stringContaining("lower the topic's retention.bytes") },
    ]);
    await retain(2);
    await expectRecordsFrom(node, log, RECORDS - 2);
  });

  test.each([
    ['write', 'tail.tmp'],
    ['write', '90.snapshot'],
    ['write', 'offsets-checkpoint'],
    ['rename', 'tail.tmp'],
  ] as const)('is trimmed at the next check if a %s of %s finds the disk full', async (operation, path) => {
    const { node, log, retain, files } = await filled();
    node.node.disk.inject({ operation, code: 'ENOSPC', path });
    await retain(10);
    expect([log.sizeBytes, files('tail.tmp'), files('.log').length]).toEqual([RECORDS * BATCH_BYTES, [], 1]);
    await retain(10);
    expect(log.sizeBytes).toBe(10 * BATCH_BYTES);
    await expectRecordsFrom(node, await node.reopenLog('power'), 90);
  });

  test('is rewritten only if that frees as much as it copies', async () => {
    const { log, retain } = await filled();
    await retain(51);
    expect([log.logStartOffset, log.segmentCount]).toEqual([0, 1]);
    await retain(50);
    expect(log.logStartOffset).toBe(50);
  });

  test('is kept for a backup, unless the disk is full', async () => {
    const { node, log, retain, fillDisk } = await filled();
    node.policy.isHeld = () => true;
    await retain(2);
    expect(log.logStartOffset).toBe(0);
    await fillDisk();
    await retain(2);
    expect(log.logStartOffset).toBe(98);
  });

  test.each(['a backup begins', 'the limit is raised', 'the node shuts down'])(
    'is kept if %s during the copy',
    async (event) => {
      const { node, directory, log, limitTo, files } = await filled();
      limitTo(10);
      const pending: Promise<unknown>[] = [directory.applyRetention(0)];
      expect(await node.world.runUntil(() => files('tail.tmp').length > 0, 1000)).toBe(true);
      if (event === 'a backup begins') node.policy.isHeld = () => true;
      else if (event === 'the limit is raised') limitTo(20);
      else pending.push(directory.close());
      await node.settle(Promise.all(pending));
      expect([log.logStartOffset, files('.tmp')]).toEqual([0, []]);
    },
  );

  test('keeps an open transaction, and its abort survives a crash', async () => {
    const producer = { producerId: 7, producerEpoch: 0, baseSequence: 0, transactional: true };
    const { node, log, retain } = await filled({ optionsAt: (offset) => (offset === 70 ? producer : {}) });
    await retain(2);
    expect([log.logStartOffset, log.lastStableOffset]).toEqual([70, 70]);
    log.appendMarker({ ...producer, isCommit: false, coordinatorEpoch: 0, transactionVersion: 1 }, 1, 0);
    await node.sync(log);
    log.setHighWatermark(RECORDS + 1);
    await retain(2);
    const again = await node.reopenLog('power');
    expect(again.logStartOffset).toBe(98);
    expect(await node.settle(Promise.resolve(again.abortedBetween(98, RECORDS + 1)))).toEqual([
      { producerId: 7, firstOffset: 70, lastOffset: RECORDS },
    ]);
  });

  test('keeps the state of deleted producers through a truncation of its tail', async () => {
    const optionsAt = (offset: number) => ({ producerId: offset, producerEpoch: 0, baseSequence: 0 });
    const { node, log, retain } = await filled({ optionsAt, highWatermark: 90 });
    await retain(20);
    await node.settle(log.truncateTo(95));
    await expectRecordsFrom(node, log, 80, 95);
    const isKnown = [0, 79, 94, 95].map((id) => log.producer(id) !== undefined);
    expect(isKnown).toEqual([true, true, true, false]);
  });

  test('does not bring back records that are truncated while its tail is being renamed', async () => {
    const { node, directory, log, limitTo, files } = await filled({ highWatermark: 90 });
    limitTo(20);
    const trimming = directory.applyRetention(0);
    expect(await node.world.runUntil(() => files('80.log').length > 0, 1000)).toBe(true);
    await node.settle(Promise.all([trimming, log.truncateTo(95)]));
    await expectRecordsFrom(node, await node.reopenLog('power'), 80, 95);
  });

  test.each(['copy', 'shift'])('serves reads and searches by time at every step of a %s', async (kind) => {
    const { node, directory, log, limitTo, fillDisk } = await filled();
    if (kind === 'shift') await fillDisk();
    limitTo(10);
    let isDone = false;
    const trimming = directory.applyRetention(0).finally(() => {
      isDone = true;
    });
    const results: Promise<number | undefined>[] = [];
    while (!isDone) {
      results.push(log.offsetForTimestamp(1095).then((found) => found?.offset));
      results.push(Promise.resolve(log.read(94, 1, RECORDS)).then(({ nextOffset }) => nextOffset));
      for (let i = 0; i < 4; i++) await node.world.step();
    }
    await trimming;
    expect(new Set(await node.settle(Promise.all(results)))).toEqual(new Set([95]));
    expect(log.logStartOffset).toBe(90);
  });

  test('of a tiered log is trimmed to local.retention.bytes, but not past the uploaded records', async () => {
    const tiering = { localRetentionMs: -1, localRetentionBytes: 10 * BATCH_BYTES, isCopyDisabled: false };
    const { node, log, retain } = await filled({ changes: { tiering } });
    const remote = new MemoryTier();
    node.policy.remoteOf = () => remote;
    await node.settle(remote.upload(log, 70));
    expect(await node.settle(log.tiers.bytesFrom(75))).toBe(25 * BATCH_BYTES);
    await retain(1000);
    expect([log.logStartOffset, log.localLogStartOffset]).toEqual([0, 70]);
    expect(await node.settle(log.tiers.bytesFrom(75))).toBe(25 * BATCH_BYTES);
    await node.settle(remote.upload(log));
    await retain(1000);
    expect([log.localLogStartOffset, log.sizeBytes]).toEqual([90, 10 * BATCH_BYTES]);
    await expectRecordsFrom(node, log, 0);
  });

  test('of a compacted log is trimmed while it is compacted, and its key index follows', async () => {
    const changes = { isCompacted: true, hasKeyIndex: true, minCleanableDirtyRatio: 0, segmentMs: 1 };
    for (let steps = 0; steps < 120; steps += 15) {
      const optionsAt = (offset: number) => (offset === 91 ? { key: ' 92' } : {});
      const { node, directory, log, limitTo } = await filled({ changes, optionsAt });
      await node.settle(log.rollIfIdle(10));
      await node.world.run(node.world.nowMs + 1000);
      const compacting = directory.compact(10);
      for (let i = 0; i < steps; i++) await node.world.step();
      limitTo(10);
      await node.settle(Promise.all([compacting, directory.applyRetention(10)]));
      await node.settle(directory.applyRetention(10));
      await node.settle(directory.compact(10));
      expect(log.sizeBytes).toBeLessThan(25 * BATCH_BYTES);
      expect(await node.world.runUntil(() => log.keys.lagBytes === 0, 10_000)).toBe(true);
      const offsets = (await node.readAll(await node.reopenLog('power'))).map(([offset]) => offset);
      expect(offsets.slice(-9)).toEqual([90, 92, 93, 94, 95, 96, 97, 98, 99]);
    }
  });

  test('counts for the warning to share groups before it is trimmed', async () => {
    const { node, log, retain } = await filled();
    await retain(80);
    expect([log.logStartOffset, await node.settle(log.retention.expiringOffset(0, 0.5))]).toEqual([0, 60]);
  });
});

describe('a tail that does not fit into the free space', () => {
  /** Runs a trim until its shift has begun. */
  async function shifting(batches: number, options: Parameters<typeof filled>[0] = {}) {
    const scene = await filled(options);
    await scene.fillDisk();
    scene.limitTo(batches);
    const trimming = scene.directory.applyRetention(0);
    expect(await scene.node.world.runUntil(() => scene.files('.shift').length > 0, 1000)).toBe(true);
    return { ...scene, trimming };
  }

  test('stays in place if overwriting needs space', async () => {
    const { node, log, retain, fillDisk, lines } = await filled();
    await fillDisk();
    vi.spyOn(node.node.platform.disk, 'space').mockResolvedValue({
      totalBytes: MIB,
      usableBytes: 0,
      isCopyOnWrite: true,
    });
    await retain(20);
    expect([log.sizeBytes, lines(NO_ROOM).length]).toEqual([RECORDS * BATCH_BYTES, 1]);
  });

  test.each([20, 75])('of %i batches moves without a free byte, and appends resume', async (batches) => {
    const { node, log, trimming, lines } = await shifting(batches);
    node.node.disk.capacityBytes = node.node.disk.usedBytes;
    await node.settle(trimming);
    expect([log.sizeBytes, lines(NO_ROOM)]).toEqual([batches * BATCH_BYTES, []]);
    expect(await node.world.runUntil(() => log.hasRoom, 2000)).toBe(true);
    log.appendAsLeader(record(RECORDS), 1, 0);
    await node.sync(log);
    await expectRecordsFrom(node, log, RECORDS - batches, RECORDS + 1);
    await expectRecordsFrom(node, await node.reopenLog('power'), RECORDS - batches, RECORDS + 1);
  });

  test.each(['process', 'power'] as const)(
    'survives a %s failure at every step, and another in recovery',
    async (kind) => {
      const optionsAt = (offset: number) => ({ producerId: offset, producerEpoch: 0, baseSequence: 0 });
      for (let steps = 0, isDone = false; !isDone; steps++) {
        const { node, files } = await shifting(70, { seed: steps + 1, optionsAt });
        for (let i = 0; i < steps; i++) await node.world.step();
        isDone = files('30.index').length > 0;
        node.crash(kind);
        const [found] = files('.shift');
        void node.openDirectory();
        await node.world.runUntil(() => files('.shift')[0] !== found, 100);
        const log = await node.reopenLog('power');
        await expectRecordsFrom(node, log, 30);
        expect([log.failed, log.producers().length, files('.shift')]).toEqual([undefined, RECORDS, []]);
      }
    },
  );

  test.each(['write', 'rename'] as const)(
    'continues after a %s has found the disk full',
    async (operation) => {
      const { node, log, trimming } = await shifting(70);
      node.node.disk.inject({ operation, code: 'ENOSPC', path: '.shift' });
      await node.settle(trimming);
      await expectRecordsFrom(node, log, 30);
    },
  );

  test.each(['truncateTo', 'resetTo'] as const)('moves before %s takes effect', async (method) => {
    const { node, log, trimming } = await shifting(70, { highWatermark: 90 });
    await node.settle(Promise.all([trimming, log[method](95)]));
    await expectRecordsFrom(node, await node.reopenLog('power'), method === 'resetTo' ? 95 : 30, 95);
  });
});

test('in steady state, a partition stays within a quarter above retention.bytes without rewrites', async () => {
  const retentionBytes = 64 * MIB;
  const node = new TestNode(1, { retentionBytes });
  const log = await node.openLog();
  const large = batch(['x'.repeat(1_000_000)]);
  for (let i = 0; i < 120; i++) {
    log.appendAsLeader(large.slice(), 1, 0);
    await node.sync(log);
    log.setHighWatermark(log.logEndOffset);
    await node.settle(log.retention.apply(0));
    expect(log.sizeBytes).toBeLessThanOrEqual(1.25 * retentionBytes);
    if (log.logStartOffset > 0) expect(log.sizeBytes).toBeGreaterThanOrEqual(retentionBytes);
    expect(log.segmentCount).toBeLessThanOrEqual(6);
  }
  expect(node.world.log.filter(({ message }) => message === TRIMMED)).toEqual([]);
});

test('a tiny retention.bytes does not create tiny segments', async () => {
  const { log } = await filled({ changes: { retentionBytes: 1 } });
  expect(log.segmentCount).toBe(1);
});
