import { describe, expect, test } from 'vitest';
import { batch, NO_JOURNAL, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const SEGMENT = `${PARTITION_DIR}/00000000000000000000.log`;

describe('a failing disk', () => {
  test.each(['write', 'sync'] as const)(
    'a %s error exits the process without acknowledging the batch',
    async (operation) => {
      const node = new TestNode(9, {}, NO_JOURNAL);
      const log = await node.openLog();
      log.appendAsLeader(batch(['first']), 1, 0);
      await node.sync(log);
      node.node.disk.inject({ operation, code: 'EIO', path: '.log' });
      log.appendAsLeader(batch(['second']), 1, 0);
      await node.world.runUntil(() => !node.node.running, 5000);
      expect(node.node.crashes).toHaveLength(1);
      expect(log.syncedOffset).toBe(1);
    },
  );

  test('the process exits even if the disk no longer responds', async () => {
    const node = new TestNode(9);
    const log = await node.openLog();
    node.node.disk.inject({ operation: 'sync', code: 'EIO', path: '.log' });
    log.appendAsLeader(batch(['first']), 1, 0);
    await node.world.runUntil(() => (node.node.disk.files().get(SEGMENT) ?? 0) > 0, 1000);
    node.node.disk.latency.writeMs = 1e9;
    expect(await node.world.runUntil(() => !node.node.running, 10_000)).toBe(true);
    expect(node.node.crashes).toHaveLength(1);
  });

  test('data left in the page cache by a failed fsync is rewritten before it counts as synced', async () => {
    for (let seed = 0; seed < 20; seed++) {
      const node = new TestNode(seed, {}, NO_JOURNAL);
      node.node.disk.survival = { kept: 0, torn: 0.5 };
      const log = await node.openLog();
      log.appendAsLeader(batch(['first']), 1, 0);
      await node.sync(log);
      node.node.disk.inject({ operation: 'sync', code: 'EIO', path: '.log' });
      log.appendAsLeader(batch(['second']), 1, 0);
      await node.world.runUntil(() => !node.node.running, 5000);
      node.node.restart();
      const directory = await node.open();
      expect(directory.cleanShutdown).toBe(false);
      const again = directory.get(TOPIC, 0) ?? expect.fail('gone');
      const expected = await node.readAll(again);
      const third = await node.reopenLog('power');
      expect(third.failed).toBeUndefined();
      expect(await node.readAll(third)).toEqual(expected);
    }
  });

  test.each([
    ['a segment is closed', { segmentBytes: 200 }, undefined],
    ['the log is closed', {}, undefined],
    [
      'a segment is closed, and the process is killed before it can write again',
      { segmentBytes: 200 },
      'process',
    ],
  ] as const)(
    'with flush=os, data is rewritten if an fsync hits a full disk when %s',
    async (_, changes, crash) => {
      for (const code of ['ENOSPC', 'EDQUOT']) {
        const node = new TestNode(7, { flush: 'os', ...changes });
        node.node.disk.survival = { kept: 0, torn: 0 };
        const directory = await node.open();
        const log = await node.settle(directory.create(TOPIC, 0, node.config));
        await node.settle(directory.markLossReported());
        for (let i = 0; i < 4; i++) {
          if (i === (crash ? 3 : 0)) node.node.disk.inject({ operation: 'sync', code, path: '.log' });
          log.appendAsLeader(batch([`value ${i} ${'x'.repeat(100)}`]), 1, 0);
          await node.sync(log);
          await node.world.run(node.world.nowMs + 2000);
        }
        const expected = await node.readAll(log);
        await node.world.run(node.world.nowMs + 50);
        if (crash === undefined) await node.settle(directory.close());
        node.crash('process');
        const again = await node.open();
        expect(await node.readAll(again.get(TOPIC, 0) ?? expect.fail('gone'))).toEqual(expected);
        const last = await node.reopenLog('power');
        expect([last.failed, await node.readAll(last)]).toEqual([undefined, expected]);
      }
    },
  );

  test('an fsync that exceeds a quota counts as a full disk, and the data is rewritten before it is acknowledged', async () => {
    const node = new TestNode(7);
    node.node.disk.survival = { kept: 0, torn: 0 };
    const log = await node.openLog();
    node.node.disk.inject({ operation: 'sync', code: 'EDQUOT', path: '.log' });
    log.appendAsLeader(batch(['first']), 1, 0);
    await node.world.runUntil(() => log.isDiskFull, 1000);
    expect(log.syncedOffset).toBe(0);
    await node.sync(log);
    const expected = await node.readAll(log);
    const again = await node.reopenLog('power');
    expect([node.node.crashes, await node.readAll(again)]).toEqual([[], expected]);
  });

  test.each(['EIO', 'ENOSPC'])('a truncation is repeated after its fsync fails with %s', async (code) => {
    const node = new TestNode(7);
    node.node.disk.survival = { kept: 0, torn: 0 };
    const log = await node.openLog();
    for (const value of ['kept', 'truncated']) log.appendAsLeader(batch([value]), 1, 0);
    await node.sync(log);
    node.node.disk.inject({ operation: 'sync', code, path: '.log' });
    const truncated = log.truncateTo(1);
    if (code === 'ENOSPC') await node.settle(truncated);
    else {
      truncated.catch(() => {});
      await node.world.runUntil(() => !node.node.running, 5000);
      node.node.restart();
      expect((await node.open()).get(TOPIC, 0)?.logEndOffset).toBe(1);
    }
    const last = await node.reopenLog('power');
    expect([last.failed, last.logEndOffset]).toEqual([undefined, 1]);
  });

  test.each(['a kill', 'a clean shutdown'])(
    'data is also rewritten if its log was unreadable at the next start, which ended with %s',
    async (ending) => {
      const node = new TestNode(1, {}, NO_JOURNAL);
      node.node.disk.survival = { kept: 0, torn: 0 };
      const log = await node.openLog();
      for (const value of ['first', 'second']) {
        log.appendAsLeader(batch([value]), 1, 0);
        await node.sync(log);
      }
      node.node.disk.inject({ operation: 'sync', code: 'EIO', path: '.log' });
      log.appendAsLeader(batch(['third']), 1, 0);
      await node.world.runUntil(() => !node.node.running, 5000);

      const mend = node.node.disk.rot(SEGMENT, 65);
      node.node.restart();
      const directory = await node.open();
      expect(directory.get(TOPIC, 0)?.failed).toBeDefined();
      if (ending === 'a clean shutdown') await node.settle(directory.close());
      mend();

      expect((await node.reopenLog('process')).syncedOffset).toBe(3);
      expect(await node.readAll(await node.reopenLog('power'))).toHaveLength(3);
    },
  );

  test('data is also rewritten after an fsync fails during recovery', async () => {
    for (let seed = 0; seed < 20; seed++) {
      const node = new TestNode(seed, {}, NO_JOURNAL);
      node.node.disk.survival = { kept: 0, torn: 0.5 };
      const first = await node.open();
      const log = await node.settle(first.create(TOPIC, 0, node.config));
      await node.settle(first.markLossReported());
      log.appendAsLeader(batch(['first']), 1, 0);
      await node.sync(log);
      const sizeBytes = node.node.disk.files().get(SEGMENT) ?? 0;
      const endSlowSyncs = node.node.disk.disturb({ syncMs: 1e6 });
      log.appendAsLeader(batch(['second']), 1, 0);
      await node.world.runUntil(() => (node.node.disk.files().get(SEGMENT) ?? 0) > sizeBytes, 1000);
      endSlowSyncs();
      node.crash('process');
      const code = seed % 2 === 0 ? 'EIO' : 'ENOSPC';
      node.node.disk.inject({ operation: 'sync', code, path: '.log' });
      await expect(node.open()).rejects.toMatchObject({ code: 'EIO' });
      node.crash('process');
      const directory = await node.open();
      expect(directory.cleanShutdown).toBe(false);
      const again = directory.get(TOPIC, 0) ?? expect.fail('gone');
      const expected = await node.readAll(again);
      expect(expected).toHaveLength(2);
      const last = await node.reopenLog('power');
      expect(last.failed).toBeUndefined();
      expect(await node.readAll(last)).toEqual(expected);
    }
  });

  test('an error during shutdown exits the process, and the next startup does not trust the page cache', async () => {
    const node = new TestNode(3);
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    log.appendAsLeader(batch(['first']), 1, 0);
    await node.sync(log);
    node.node.disk.inject({ operation: 'sync', code: 'EIO', path: 'offsets-checkpoint' });
    directory.close().catch(() => {});
    await node.world.runUntil(() => !node.node.running, 5000);
    expect(node.node.crashes).toHaveLength(1);
    expect(node.node.disk.files().has('/data/log/.boot')).toBe(false);
  });

  test('running out of file descriptors is not corruption and does not crash the process', async () => {
    const node = new TestNode(4, { retentionMs: 1000 }, { tailCacheBytesMax: 0, openFilesMax: 0 });
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    for (let i = 0; i < 5; i++) log.appendAsLeader(batch([`value ${i}`]), 1, 0);
    await node.sync(log);
    await node.settle(directory.close());
    const again = await node.reopenLog('process');
    const exhausted = { operation: 'open', code: 'EMFILE', path: '.log' } as const;
    node.node.disk.inject(exhausted);
    await expect(node.read(again, 2)).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
    expect(again.failed).toBeUndefined();
    expect((await node.readAll(again)).length).toBe(5);
    node.node.disk.inject(exhausted);
    again.appendAsLeader(batch(['one more']), 1, 0);
    await node.sync(again);
    expect(node.node.crashes).toEqual([]);
  });
});
