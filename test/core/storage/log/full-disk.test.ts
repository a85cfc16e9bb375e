import { describe, expect, test } from 'vitest';
import { batch, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const segmentsOf = ({ node }: TestNode) =>
  [...node.disk.files().keys()].filter((path) => path.endsWith('.log')).length;

describe('a full disk', () => {
  test('in the middle of a batch rejects appends until space is freed and loses no acknowledged records', async () => {
    for (let room = 0; room < 700; room += 90) {
      const node = new TestNode(room);
      const log = await node.openLog();
      log.appendAsLeader(batch(['first']), 1, 0);
      await node.sync(log);
      node.node.disk.capacityBytes = node.node.disk.usedBytes + room;
      for (let i = 0; i < 3; i++) log.appendAsLeader(batch([`value ${i} ${'x'.repeat(200)}`]), 1, 0);
      await node.world.runUntil(() => log.isDiskFull, 1000);
      expect(log.isDiskFull).toBe(true);
      expect(log.syncedOffset).toBe(1);
      expect(() => log.appendAsLeader(batch(['no']), 1, 0)).toThrow(
        expect.objectContaining({ code: 'KAFKA_STORAGE_ERROR' }),
      );
      expect((await node.readAll(log)).length).toBe(4);
      if (room % 180 === 0) {
        node.crash(room === 0 ? 'process' : 'power');
        if (room > 0) node.node.disk.clearFaults();
        const again = (await node.open()).get(TOPIC, 0);
        expect(again?.failed).toBeUndefined();
        expect(again?.logEndOffset).toBeGreaterThanOrEqual(1);
        continue;
      }
      node.node.disk.clearFaults();
      await node.sync(log);
      expect(log.isDiskFull).toBe(false);
      log.appendAsLeader(batch(['after']), 1, 0);
      await node.sync(log);
      const expected = await node.readAll(log);
      const again = await node.reopenLog('power');
      expect(await node.readAll(again)).toEqual(expected);
    }
  });

  test('a partial write is rolled back to leave space for the metadata log', async () => {
    const node = new TestNode(3);
    const log = await node.openLog();
    log.appendAsLeader(batch(['first']), 1, 0);
    await node.sync(log);
    const { disk } = node.node;
    const { usedBytes } = disk;
    disk.capacityBytes = usedBytes + 500;
    log.appendAsLeader(batch(['x'.repeat(1000)]), 1, 0);
    await node.world.runUntil(() => log.isDiskFull, 1000);
    expect([log.isDiskFull, disk.usedBytes]).toEqual([true, usedBytes]);
  });

  test('does not look like corruption when it occurs between two segments and the retry fails too', async () => {
    const node = new TestNode(4, { segmentBytes: 200 });
    const log = await node.openLog();
    for (let i = 0; i < 4; i++) log.appendAsLeader(batch([`value ${i}`]), 1, 0);
    const before = await node.readAll(log);
    node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: '2.log' });
    await node.world.runUntil(() => log.isDiskFull, 1000);
    node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: '.log' });
    await node.world.run(node.world.nowMs + 1500);
    node.crash('process');
    node.node.disk.clearFaults();
    const again = (await node.open()).get(TOPIC, 0) ?? expect.fail('gone');
    expect(again.failed).toBeUndefined();
    expect(await node.readAll(again)).toEqual(before.slice(0, again.logEndOffset));
  });

  test('a graceful shutdown completes without the clean marker, so the next startup scans the log', async () => {
    const node = new TestNode(6, { segmentBytes: 200 });
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    for (let i = 0; i < 5; i++) log.appendAsLeader(batch([`value ${i} ${'x'.repeat(90)}`]), 1, 0);
    await node.sync(log);
    const expected = await node.readAll(log);
    node.node.disk.capacityBytes = node.node.disk.usedBytes;
    log.setConfig({ ...log.config, segmentBytes: 10_000 });
    await node.settle(directory.close());
    expect(node.node.disk.files().has('/data/log/.clean')).toBe(false);
    node.crash('process');
    node.node.disk.clearFaults();
    const again = (await node.open()).get(TOPIC, 0) ?? expect.fail('gone');
    expect(await node.readAll(again)).toEqual(expected);
  });

  test('shutdown is clean even if a concurrent log creation fails', async () => {
    const node = new TestNode(6);
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    log.appendAsLeader(batch(['first']), 1, 0);
    await node.sync(log);
    node.node.disk.inject({ operation: 'mkdir', code: 'ENOSPC' });
    const creation = directory.create(TOPIC, 1, node.config);
    await node.world.run(node.world.nowMs);
    const closed = directory.close();
    await expect(node.settle(creation)).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
    await node.settle(closed);
    expect(node.node.disk.files().has('/data/log/.clean')).toBe(true);
  });

  test('a log removal completes once there is space to update the checkpoint', async () => {
    const node = new TestNode(8);
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    log.appendAsLeader(batch(['first']), 1, 0);
    await node.sync(log);
    // Wait until the checkpoint includes the log.
    await node.world.run(node.world.nowMs + 30_000);
    node.node.disk.capacityBytes = node.node.disk.usedBytes - 1;
    let isRemoved = false;
    void directory.remove(TOPIC, 0).then(() => {
      isRemoved = true;
    });
    await node.world.run(node.world.nowMs + 10_000);
    expect(isRemoved).toBe(false);
    expect(directory.get(TOPIC, 0)).toBeUndefined();
    node.node.disk.clearFaults();
    await node.world.run(node.world.nowMs + 5000);
    expect(isRemoved).toBe(true);
    expect([...node.node.disk.files().keys()].some((path) => path.startsWith(`${PARTITION_DIR}/`))).toBe(
      false,
    );
    node.node.disk.inject({ operation: 'remove', code: 'ENOSPC', path: '.trash' });
    await node.world.run(node.world.nowMs + 125_000);
    expect([...node.node.disk.files().keys()].some((path) => path.includes('.trash/'))).toBe(false);
    expect(node.node.crashes).toEqual([]);
  });

  test('startup empties the trash immediately', async () => {
    const node = new TestNode(8);
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    log.appendAsLeader(batch(['first']), 1, 0);
    await node.sync(log);
    await node.settle(directory.remove(TOPIC, 0));
    const isInTrash = () => [...node.node.disk.files().keys()].some((path) => path.includes('.trash/'));
    expect(isInTrash()).toBe(true);
    // After a power loss, startup must also write the new boot id.
    node.crash('power');
    node.node.disk.capacityBytes = node.node.disk.usedBytes;
    await node.open();
    await node.world.run(node.world.nowMs + 100);
    expect(isInTrash()).toBe(false);
  });

  test('removing a log frees the space needed to update the checkpoint', async () => {
    const node = new TestNode(8, { segmentBytes: 10_000, indexIntervalBytes: 100 });
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    for (let i = 0; i < 100; i++) log.appendAsLeader(batch(['x'.repeat(1000)]), 1, 0);
    await node.sync(log);
    await node.world.run(node.world.nowMs + 30_000);
    node.node.disk.capacityBytes = node.node.disk.usedBytes;
    await node.world.settle(directory.remove(TOPIC, 0), 10_000);
    await node.world.run(node.world.nowMs + 600_000);
    expect([...node.node.disk.files().keys()].some((path) => path.endsWith('.log'))).toBe(false);
  });

  test('retention still frees space', async () => {
    const node = new TestNode(7, { segmentBytes: 10_000, retentionBytes: 30_000 });
    const log = await node.openLog();
    for (let i = 0; i < 100; i++) log.appendAsLeader(batch(['x'.repeat(1000)]), 1, 0);
    await node.sync(log);
    await node.world.run(node.world.nowMs + 10_000);
    log.setHighWatermark(100);
    node.node.disk.capacityBytes = node.node.disk.usedBytes;
    log.appendAsLeader(batch(['x'.repeat(1000)]), 1, 0);
    await node.world.run(node.world.nowMs + 100_000);
    expect(log.isDiskFull).toBe(false);
    expect(segmentsOf(node)).toBe(log.segmentCount);
  });

  test('failed segment deletions are retried in the next pass and do not block other logs', async () => {
    const node = new TestNode(7, { segmentBytes: 300, retentionBytes: 500 });
    const directory = await node.open();
    const logs = [0, 1].map((partition) => directory.create(TOPIC, partition, node.config));
    for (const log of await node.settle(Promise.all(logs))) {
      for (let i = 0; i < 6; i++) log.appendAsLeader(batch(['x'.repeat(200)]), 1, 0);
      await node.sync(log);
      log.setHighWatermark(6);
    }
    node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: 'offsets-checkpoint' });
    await expect(node.settle(directory.applyRetention(0))).rejects.toThrow(/full/);
    expect(segmentsOf(node)).toBe(6 + 2);
    await node.settle(directory.applyRetention(0));
    expect(segmentsOf(node)).toBe(2 + 2);
  });

  test('a reset is durable when its promise resolves', async () => {
    const node = new TestNode(5);
    const log = await node.openLog();
    log.appendAsLeader(batch(['first']), 1, 0);
    const reset = log.resetTo(9, 4);
    const isReplaced = () => node.node.disk.files().has(`${PARTITION_DIR}/00000000000000000009.snapshot`);
    expect(await node.world.runUntil(isReplaced, 1000)).toBe(true);
    node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: 'offsets-checkpoint' });
    await node.settle(reset);
    const again = await node.reopenLog('process');
    expect([again.logStartOffset, again.latestEpoch]).toEqual([9, 4]);
  });

  test('a checkpoint whose write failed is not assumed to have its old contents', async () => {
    const node = new TestNode(5);
    const log = await node.openLog();
    log.appendAsLeader(batch(['first']), 1, 0);
    await node.sync(log);
    await node.world.run(node.world.nowMs + 6000);
    log.appendAsLeader(batch(['second']), 1, 0);
    await node.sync(log);
    node.node.disk.inject({ operation: 'syncDir', code: 'EMFILE' });
    await node.world.run(node.world.nowMs + 4500);
    await node.settle(log.truncateTo(1));
    const again = await node.reopenLog('process');
    expect([again.failed, again.logEndOffset]).toEqual([undefined, 1]);
  });

  test('a checkpoint that does not fit is postponed', async () => {
    const node = new TestNode(5);
    const log = await node.openLog();
    log.appendAsLeader(batch(['first']), 1, 0);
    await node.sync(log);
    node.node.disk.capacityBytes = node.node.disk.usedBytes;
    await node.world.run(node.world.nowMs + 30_000);
    expect(node.node.running).toBe(true);
    node.node.disk.clearFaults();
    await node.world.run(node.world.nowMs + 30_000);
    expect(node.node.disk.peek('/data/log/offsets-checkpoint')?.length).toBeGreaterThan(0);
  });
});
