/** Concurrent file operations within one log and across logs. */
import { expect, test } from 'vitest';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { batch, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

function append(log: PartitionLog, count: number, epoch: number): void {
  for (let i = 0; i < count; i++) log.appendAsLeader(batch([`value ${log.logEndOffset}`]), epoch, 0);
}

test.each([false, true])(
  'many logs truncate concurrently, as after a leader failure (disk full: %s)',
  async (isFull) => {
    for (let seed = 1; seed <= 5; seed++) {
      const node = new TestNode(seed);
      const directory = await node.open();
      const create = (_: unknown, i: number) => directory.create(TOPIC, i, node.config);
      const logs = await node.settle(Promise.all(Array.from({ length: 10 }, create)));
      for (const log of logs) append(log, 3, 1);
      for (const log of logs) await node.sync(log);
      if (isFull) node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: 'epoch', times: 3 });
      for (const log of logs) log.truncateTo(1).catch(() => {});
      await node.world.run(node.world.nowMs + 5000);
      expect(node.node.crashes).toEqual([]);
      expect(logs.map((log) => [log.logEndOffset, log.isTruncating])).toEqual(logs.map(() => [1, false]));
    }
  },
);

test('a truncation during another truncation removes only the requested records', async () => {
  for (let steps = 0; steps < 40; steps++) {
    const node = new TestNode(steps, { segmentBytes: 400 });
    const log = await node.openLog();
    append(log, 10, 1);
    await node.sync(log);
    await node.world.run(node.world.nowMs + 100);
    const before = await node.readAll(log);
    const first = log.truncateTo(6);
    for (let i = 0; i < steps; i++) await node.world.step();
    await node.settle(Promise.all([first, log.truncateTo(4)]));
    const again = await node.reopenLog('process');
    expect([steps, again.failed]).toEqual([steps, undefined]);
    expect(await node.readAll(again)).toEqual(before.slice(0, 4));
  }
});

test('a shutdown during a checkpoint is clean', async () => {
  for (let seed = 0; seed < 5; seed++) {
    const node = new TestNode(seed);
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    append(log, 1, 1);
    const isWriting = () => node.node.disk.files().has(`${PARTITION_DIR}/leader-epoch-checkpoint.tmp`);
    await node.world.runUntil(isWriting, 10_000);
    log.beginEpoch(2);
    await node.settle(directory.close());
    expect(node.node.disk.files().has('/data/log/.clean')).toBe(true);
  }
});

test('shutdown completes after an idle log requested a flush', async () => {
  const node = new TestNode(1, { segmentBytes: 100 });
  const directory = await node.open();
  const truncation = await node.settle(directory.create(TOPIC, 0, node.config));
  const other = await node.settle(directory.create(TOPIC, 1, node.config));
  for (const log of [truncation, other]) append(log, 3, 1);
  for (const log of [truncation, other]) await node.sync(log);
  other.setHighWatermark(3);
  other.setConfig({ ...node.config, retentionBytes: 100 });
  const stopped = truncation.truncateTo(1).then(() => {
    other.retention.apply(0).catch(() => {});
    return directory.close();
  });
  await node.settle(stopped);
});

test('a shutdown during retention is clean', async () => {
  for (let steps = 0; steps < 300; steps += 20) {
    const node = new TestNode(steps, { segmentBytes: 100, retentionBytes: 100 });
    const directory = await node.open();
    const create = (_: unknown, i: number) => directory.create(TOPIC, i, node.config);
    const logs = await node.settle(Promise.all(Array.from({ length: 4 }, create)));
    for (const log of logs) append(log, 30, 1);
    for (const log of logs) await node.sync(log);
    for (const log of logs) log.setHighWatermark(30);
    directory.applyRetention(0).catch(() => {});
    for (let i = 0; i < steps; i++) await node.world.step();
    await node.settle(directory.close());
    await node.world.run(node.world.nowMs + 1000);
    expect(node.node.crashes).toEqual([]);
    node.crash('process');
    const again = await node.open();
    for (const { partition, logStartOffset } of logs) {
      const log = again.get(TOPIC, partition);
      expect([steps, log?.highWatermark, log?.logStartOffset]).toEqual([steps, 30, logStartOffset]);
    }
  }
});

test('a shutdown on a full disk keeps a log whose start offset is advancing', async () => {
  for (let steps = 0; steps < 30; steps++) {
    const node = new TestNode(steps, { segmentBytes: 100 });
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    append(log, 4, 1);
    await node.sync(log);
    log.setHighWatermark(3);
    node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: '.log', times: 9 });
    append(log, 1, 1);
    await node.world.runUntil(() => log.isDiskFull, 1000);
    const advanced = log.advanceLogStartOffset(2);
    for (let i = 0; i < steps; i++) await node.world.step();
    await node.settle(Promise.all([advanced, directory.close()]));
    node.crash('process');
    const again = (await node.open()).get(TOPIC, 0);
    expect([steps, again?.highWatermark, again?.logStartOffset]).toEqual([steps, 3, 2]);
  }
});
