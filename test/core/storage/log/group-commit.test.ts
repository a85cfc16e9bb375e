import { describe, expect, test, vi } from 'vitest';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { RUNNING_MAX } from '../../../../src/core/storage/log/writing/group-commit.ts';
import { batch, TestNode, TOPIC } from './support.ts';

async function manyLogs(node: TestNode, count: number): Promise<PartitionLog[]> {
  const directory = await node.open();
  return node.settle(
    Promise.all(Array.from({ length: count }, (_, i) => directory.create(TOPIC, i, node.config))),
  );
}

describe('group commit', () => {
  test('a deferred append starts no flush until one is requested, even after an in-flight flush', async () => {
    const node = new TestNode(1);
    const [log] = (await manyLogs(node, 1)) as [PartitionLog];
    log.appendAsLeader(batch(['a']), 1, 0);
    await node.sync(log);
    log.appendAsLeader(batch(['b']), 1, 0);
    await node.world.run(node.world.nowMs + 0.01);
    log.appendAsLeader(batch(['c']), 1, 0, {}, 'deferred');
    await node.world.run(node.world.nowMs + 1_000);
    expect(log.syncedOffset).toBe(2);
    log.writeDeferred();
    await node.world.run(node.world.nowMs + 1_000);
    expect(log.syncedOffset).toBe(3);
  });

  test('a duplicate batch starts a flush only if the original is still deferred', async () => {
    const node = new TestNode(1);
    const [log] = (await manyLogs(node, 1)) as [PartitionLog];
    const flush = vi.spyOn(log.flusher, 'flush');
    const sent = () => batch(['a'], { producerId: 7, producerEpoch: 0, baseSequence: 0 });
    log.appendAsLeader(sent(), 1, 0, {}, 'deferred');
    for (let repeated = 0; repeated < 2; repeated++) {
      expect(log.appendAsLeader(sent(), 1, 0).duplicate).toBe(true);
      await node.world.run(node.world.nowMs + 1_000);
      expect(log.syncedOffset).toBe(1);
    }
    expect(flush).toHaveBeenCalledOnce();
  });

  test('a clean shutdown flushes deferred appends', async () => {
    const node = new TestNode(1);
    const directory = await node.open();
    await node.settle(directory.markLossReported());
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    log.appendAsLeader(batch(['a']), 1, 0, {}, 'deferred');
    await node.settle(directory.close());
    node.node.powerLoss();
    node.node.restart();
    const again = await node.open();
    expect(again.cleanShutdown).toBe(true);
    expect(again.get(TOPIC, 0)?.logEndOffset).toBe(1);
  });

  test('appends during a flush share the next one and are published after its fsync', async () => {
    const node = new TestNode(1);
    node.node.disk.latency.syncMs = 10;
    const logs = await manyLogs(node, 5);
    const published: string[] = [];
    for (const log of logs) log.onSynced = () => published.push(`${log.partition}:${log.syncedOffset}`);
    for (const log of logs) log.appendAsLeader(batch(['a']), 1, 0);
    await node.world.run(node.world.nowMs + 1);
    for (const log of logs) {
      log.appendAsLeader(batch(['b']), 1, 0);
      log.appendAsLeader(batch(['c']), 1, 0);
    }
    for (const log of logs) await node.sync(log);
    expect(published.sort()).toEqual(
      logs.flatMap(({ partition }) => [`${partition}:1`, `${partition}:3`]).sort(),
    );
  });

  test('logs above the concurrency limit are queued, and a removed log leaves the queue', async () => {
    const node = new TestNode(1);
    const directory = await node.open();
    const logs = await node.settle(
      Promise.all(
        Array.from({ length: RUNNING_MAX + 20 }, (_, i) => directory.create(TOPIC, i, node.config)),
      ),
    );
    node.node.disk.latency.syncMs = 10;
    for (const log of logs) log.appendAsLeader(batch(['a']), 1, 0);
    await node.world.run(node.world.nowMs + 0.01);
    for (const log of logs) log.appendAsLeader(batch(['b']), 1, 0);
    const removed = directory.remove(TOPIC, RUNNING_MAX);
    const published: [number, number][] = [];
    for (const log of logs) log.onSynced = () => published.push([log.partition, log.syncedOffset]);
    const kept = logs.filter(({ partition }) => partition !== RUNNING_MAX);
    for (const log of kept) await node.sync(log);
    await node.settle(removed);
    expect(kept.map(({ syncedOffset }) => syncedOffset)).toEqual(kept.map(() => 2));
    // The queued logs write both records in their first flush.
    expect(published.filter(([, offset]) => offset === 1)).toHaveLength(RUNNING_MAX);
    expect(published.filter(([partition]) => partition === RUNNING_MAX)).toEqual([]);
  });

  test('a slow truncation does not block other logs', async () => {
    for (const isWriting of [false, true]) {
      const node = new TestNode(3);
      const [cut, other] = await manyLogs(node, 2);
      if (cut === undefined || other === undefined) return expect.fail('two logs');
      for (let i = 0; i < 5; i++) cut.appendAsLeader(batch([`${i}`]), 1, 0);
      await node.sync(cut);
      node.node.disk.latency.readMs = 1e5;
      if (isWriting) cut.appendAsLeader(batch(['one more']), 1, 0);
      if (isWriting) await node.world.run(node.world.nowMs + 0.01);
      const truncated = cut.truncateTo(3);
      await node.world.run(node.world.nowMs + 100);
      const { nowMs } = node.world;
      other.appendAsLeader(batch(['a']), 1, 0);
      await node.sync(other);
      expect(node.world.nowMs - nowMs).toBeLessThan(100);
      node.node.disk.latency.readMs = 1;
      await node.world.runUntil(() => false, 1e7);
      await node.settle(truncated);
      cut.appendAsLeader(batch(['new']), 2, 0);
      await node.sync(cut);
      expect((await node.readAll(cut)).at(-1)).toEqual([3, 'new']);
    }
  });

  test('appends are rejected while too many bytes are waiting for a slow disk', async () => {
    const node = new TestNode(3, {}, { tailCacheBytesMax: 10_000, unwrittenBytesMax: 50_000 });
    const [log, other] = await manyLogs(node, 2);
    if (log === undefined || other === undefined) return expect.fail('two logs');
    node.node.disk.latency.writeMs = 100;
    let rejection: unknown;
    for (let i = 0; i < 100 && rejection === undefined; i++) {
      try {
        // Append without waiting for the flush, like a producer with `acks=0`.
        log.appendAsLeader(batch(['x'.repeat(1000)]), 1, 0);
      } catch (error) {
        rejection = error;
      }
    }
    // All clients retry this error.
    expect(rejection).toMatchObject({ code: 'REQUEST_TIMED_OUT' });
    expect(log.isBehind).toBe(true);
    expect(log.logEndOffset).toBeGreaterThan(20);
    expect(() => other.appendAsLeader(batch(['a']), 1, 0)).toThrow(/keep up/);
    await node.sync(log);
    expect(log.isBehind).toBe(false);
    other.appendAsLeader(batch(['a']), 1, 0);
    await node.sync(other);
  });

  test('thousands of logs are closed concurrently, within the shutdown timeout', async () => {
    const node = new TestNode(3);
    const directory = await node.open();
    const create = (_: unknown, i: number) => directory.create(TOPIC, i, node.config);
    const logs = await node.settle(Promise.all(Array.from({ length: 300 }, create)));
    for (const log of logs) log.appendAsLeader(batch(['a']), 1, 0);
    for (const log of logs) await node.sync(log);
    const { nowMs } = node.world;
    await node.settle(directory.close());
    expect((node.world.nowMs - nowMs) / logs.length).toBeLessThan(1);
    expect(node.node.disk.files().has('/data/log/.clean')).toBe(true);
  });

  test('with flush=os, appends do not wait for an fsync', async () => {
    const node = new TestNode(2, { flush: 'os' });
    node.node.disk.latency.syncMs = 1e6;
    node.node.disk.latency.writeMs = 0.01;
    const directory = node.openDirectory();
    node.node.disk.latency.syncMs = 1;
    const log = await node.settle((await node.settle(directory)).create(TOPIC, 0, node.config));
    log.appendAsLeader(batch(['first creates the file']), 1, 0);
    await node.sync(log);
    node.node.disk.latency.syncMs = 1e6;
    log.appendAsLeader(batch(['second']), 1, 0);
    const { nowMs } = node.world;
    await node.sync(log);
    expect(node.world.nowMs - nowMs).toBeLessThan(10);
  });

  test('after a change from flush=os to sync, an append is acknowledged only once earlier writes are durable', async () => {
    const node = new TestNode(2, { flush: 'os', segmentBytes: 100 });
    node.node.disk.survival = { kept: 0, torn: 0 };
    const log = await node.openLog();
    // Fail the snapshot writes, which keeps the writer from finishing and fsyncing the closed segments.
    node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: '.snapshot', times: 100 });
    for (let i = 0; i < 4; i++) {
      log.appendAsLeader(batch([`${i}`]), 1, 0);
      await node.sync(log);
    }
    log.setConfig({ ...node.config, flush: 'sync' });
    log.appendAsLeader(batch(['4']), 1, 0);
    await node.sync(log);
    const again = await node.reopenLog('power');
    expect([again.failed, again.logEndOffset]).toEqual([undefined, 5]);
  });

  test('a write from before a truncation acknowledges nothing that was appended after it (append ABA)', async () => {
    for (let seed = 0; seed < 60; seed++) {
      const node = new TestNode(seed);
      node.node.disk.latency.syncMs = 5;
      const log = await node.settle((await node.open()).create(TOPIC, 0, node.config));
      log.appendAsLeader(batch(['kept']), 1, 0);
      await node.sync(log);
      const seen: number[] = [];
      log.onSynced = () => seen.push(log.syncedOffset);
      for (let i = 0; i < 3; i++) log.appendAsLeader(batch([`old ${i}`]), 1, 0);
      await node.world.run(node.world.nowMs + (seed % 12) / 2);
      const truncated = log.truncateTo(1);
      expect(log.syncedOffset).toBeLessThanOrEqual(1);
      seen.length = 0;
      let again: Promise<void> | undefined;
      if (seed % 3 === 0) again = log.truncateTo(0);
      expect(() => log.appendAsLeader(batch(['too early']), 2, 0)).toThrow(/before its truncation/);
      await node.settle(Promise.all([truncated, again]));
      const base = log.logEndOffset;
      for (let i = 0; i < 3; i++) log.appendAsLeader(batch([`new ${i}`]), 2, 0);
      await node.world.run(node.world.nowMs + (seed % 7) / 3);
      const acknowledged = log.syncedOffset;
      const reopened = await node.reopenLog('power');
      expect(reopened.failed).toBeUndefined();
      expect(reopened.logEndOffset).toBeGreaterThanOrEqual(acknowledged);
      for (const [offset, value] of await node.readAll(reopened)) {
        expect(value).toBe(offset < base ? 'kept' : `new ${offset - base}`);
      }
    }
  });

  test('hundreds of logs share a few file descriptors', async () => {
    const node = new TestNode(3, {}, { openFilesMax: 10 });
    const logs = await manyLogs(node, 60);
    for (let i = 0; i < 3; i++) {
      for (const log of logs) log.appendAsLeader(batch([`${log.partition}-${i}`]), 1, 0);
      for (const log of logs) await node.sync(log);
    }
    node.crash('power');
    const directory = await node.open();
    expect([...directory.all()]).toHaveLength(60);
    for (const log of directory.all()) {
      expect(await node.readAll(log)).toEqual([0, 1, 2].map((i) => [i, `${log.partition}-${i}`]));
    }
  });
});
