import { describe, expect, test } from 'vitest';
import { batch, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const code = (name: string) => expect.objectContaining({ code: name });

describe('the log start', () => {
  test('retention by size and time removes whole old segments, never above the high watermark', async () => {
    for (const changes of [{ retentionBytes: 500 }, { retentionMs: 1000 }]) {
      const node = new TestNode(2, { segmentBytes: 300, ...changes });
      const directory = await node.open();
      const log = await node.settle(directory.create(TOPIC, 0, node.config));
      for (let i = 0; i < 12; i++)
        log.appendAsLeader(batch(['x'.repeat(60)], { timestamp: 1000 + i }), 1 + (i >> 2), 0);
      await node.sync(log);
      const segments = log.segmentCount;
      await node.settle(directory.applyRetention(1_000_000));
      expect(log.segmentCount).toBe(segments);
      log.setHighWatermark(5);
      await node.settle(directory.applyRetention(1_000_000));
      expect(log.logStartOffset).toBe(4);
      const reading = log.read(4, 100, 12);
      log.setHighWatermark(12);
      await node.settle(directory.applyRetention(1_000_000));
      expect(log.logStartOffset).toBe('retentionMs' in changes ? 12 : 8);
      expect((await node.settle(Promise.resolve(reading))).records).toHaveLength(1);
      expect(log.epochAt(log.logStartOffset - 1)).toBe(log.logStartOffset >> 2);
      expect(() => log.read(3, 1, 12)).toThrow(code('OFFSET_OUT_OF_RANGE'));
      log.appendAsLeader(batch(['next'], { timestamp: 2_000_000 }), 4, 0);
      await node.sync(log);
      const names = [...node.node.disk.files().keys()].filter(
        (path) => path.startsWith(PARTITION_DIR) && path.endsWith('.log'),
      );
      expect(names.length).toBe(log.segmentCount);
      const expected = await node.readAll(log);
      const again = await node.reopenLog('power');
      expect(again.failed).toBeUndefined();
      expect(again.logStartOffset).toBe(log.logStartOffset);
      expect(await node.readAll(again)).toEqual(expected);
    }
  });

  test('segment.ms counts from the first batch after a restart, so that a slow log expires', async () => {
    const node = new TestNode(1, { segmentMs: 5000, retentionMs: 10_000 });
    const startMs = node.node.platform.clock.wallMs();
    const append = async (log: Awaited<ReturnType<TestNode['openLog']>>, timestamp: number) => {
      log.appendAsLeader(batch(['a'], { timestamp }), 1, timestamp);
      await node.sync(log);
      log.setHighWatermark(log.logEndOffset);
    };
    await append(await node.openLog(), startMs);
    await node.world.run(node.world.nowMs + 4000);
    const log = await node.reopenLog('process');
    await node.settle(log.retention.apply(startMs + 5000));
    await append(log, startMs + 6000);
    await node.settle(log.retention.apply(startMs + 11_000));
    expect(log.logStartOffset).toBe(1);
  });

  test('a log emptied by retention keeps its leader epoch and producer states', async () => {
    const node = new TestNode(5, { retentionMs: 1000 });
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    const producer = { producerId: 3, producerEpoch: 1, baseSequence: 0 };
    log.appendAsLeader(batch(['a', 'b'], producer), 4, 0);
    await node.sync(log);
    log.setHighWatermark(2);
    await node.settle(directory.applyRetention(1_000_000));
    await node.world.run(node.world.nowMs + 1000);
    expect([log.logStartOffset, log.logEndOffset, log.latestEpoch]).toEqual([2, 2, 4]);
    const again = await node.reopenLog('process');
    expect([again.logStartOffset, again.logEndOffset, again.latestEpoch]).toEqual([2, 2, 4]);
    expect(again.appendAsLeader(batch(['a', 'b'], producer), 5, 0)).toMatchObject({ duplicate: true });
  });

  test('an emptied log does not restart at offset 0 if the checkpoint is corrupt', async () => {
    for (const stop of ['clean', 'killed']) {
      const node = new TestNode(5, { retentionMs: 1000 });
      const directory = await node.open();
      const log = await node.settle(directory.create(TOPIC, 0, node.config));
      log.appendAsLeader(batch(['a', 'b']), 4, 0);
      await node.sync(log);
      log.setHighWatermark(2);
      await node.settle(directory.applyRetention(1_000_000));
      await node.world.run(node.world.nowMs + 1000);
      if (stop === 'clean') await node.settle(directory.close());
      node.crash('process');
      node.node.disk.rot('/data/log/offsets-checkpoint', 10);
      const again = (await node.open()).get(TOPIC, 0) ?? expect.fail('gone');
      expect([again.logStartOffset, again.logEndOffset, again.latestEpoch]).toEqual([2, 2, 4]);
    }
  });

  test('an emptied log keeps its state if a power loss restores parts of its segments', async () => {
    for (let seed = 0; seed < 20; seed++) {
      const flush = seed % 2 > 0 ? 'os' : 'sync';
      const node = new TestNode(seed, { segmentBytes: 70, retentionMs: 1000, flush });
      const directory = await node.open();
      const log = await node.settle(directory.create(TOPIC, 0, node.config));
      const sent = (baseSequence: number) => batch(['a'], { producerId: 3, producerEpoch: 1, baseSequence });
      for (let i = 0; i < 3; i++) log.appendAsLeader(sent(i), 4, 0);
      await node.sync(log);
      log.setHighWatermark(3);
      await node.settle(directory.applyRetention(1_000_000));
      const again = await node.reopenLog('power');
      expect(again.failed).toBeUndefined();
      expect([again.logStartOffset, again.logEndOffset, again.latestEpoch]).toEqual([3, 3, 4]);
      expect(again.appendAsLeader(sent(2), 5, 0)).toMatchObject({ duplicate: true });
    }
  });

  test('a truncation keeps the state of producers whose batches are below the log start', async () => {
    const node = new TestNode(8);
    const log = await node.openLog();
    const producer = { producerId: 3, producerEpoch: 1, baseSequence: 0 };
    log.appendAsLeader(batch(['a'], producer), 4, 0);
    log.appendAsLeader(batch(['b']), 4, 0);
    log.appendAsLeader(batch(['c']), 4, 0);
    await node.sync(log);
    log.setHighWatermark(1);
    await node.settle(log.advanceLogStartOffset(1));
    await node.settle(log.truncateTo(2));
    expect(log.appendAsLeader(batch(['a'], producer), 5, 0)).toMatchObject({ duplicate: true });
  });

  test.each(['the disk is full when its segment is closed', 'the checkpoint is lost'])(
    'an unclean shutdown keeps the state of producers whose records were deleted, even if %s',
    async (trouble) => {
      const node = new TestNode(5, { segmentBytes: 100 });
      const log = await node.openLog();
      const { disk, platform } = node.node;
      const producer = { producerId: 3, producerEpoch: 1, baseSequence: 0 };
      const isFull = trouble.includes('full');
      if (isFull) disk.inject({ operation: 'write', code: 'ENOSPC', path: '.snapshot' });
      log.appendAsLeader(batch(['a'], producer), 4, 0);
      log.appendAsLeader(batch(['b']), 4, 0);
      await node.sync(log);
      await node.world.run(node.world.nowMs + 1000);
      log.setHighWatermark(2);
      await node.settle(log.advanceLogStartOffset(1));
      if (!isFull) await node.settle(platform.disk.remove('/data/log/offsets-checkpoint'));
      const again = await node.reopenLog('process');
      expect(again.logStartOffset).toBe(1);
      expect(again.appendAsLeader(batch(['a'], producer), 5, 0)).toMatchObject({ duplicate: true });
    },
  );

  test('a log that was reset keeps the epoch given for the record before its start', async () => {
    const node = new TestNode(6);
    const log = await node.openLog();
    log.appendAsLeader(batch(['a']), 1, 0);
    await node.settle(log.resetTo(9, 4));
    expect([log.latestEpoch, log.epochAt(8)]).toEqual([4, 4]);
    const again = await node.reopenLog('power');
    expect([again.logStartOffset, again.latestEpoch, again.epochAt(8)]).toEqual([9, 4, 4]);
  });

  test('a log that lost all records above its start keeps both the preceding epoch and producer states, or neither', async () => {
    const producer = { producerId: 3, producerEpoch: 1, baseSequence: 0 };
    const epochs = new Set<number>();
    // The seed determines how much of the two records survives the power loss.
    for (let seed = 1; seed <= 10; seed++) {
      const node = new TestNode(seed, { flush: 'os' });
      const log = await node.openLog();
      log.appendAsLeader(batch(['a']), 1, 0);
      log.appendAsLeader(batch(['b'], producer), 2, 0);
      await node.sync(log);
      log.setHighWatermark(2);
      await node.settle(log.advanceLogStartOffset(2));
      const again = await node.reopenLog('power');
      expect([again.logStartOffset, again.logEndOffset]).toEqual([2, 2]);
      const { latestEpoch } = again;
      epochs.add(latestEpoch);
      const { duplicate } = again.appendAsLeader(batch(['b'], producer), 5, 0);
      expect([latestEpoch, duplicate]).toEqual(latestEpoch === 2 ? [2, true] : [-1, false]);
    }
    expect(epochs).toEqual(new Set([2, -1]));
  });

  test('the log start never passes the high watermark', async () => {
    const node = new TestNode(3);
    const log = await node.openLog();
    for (let i = 0; i < 4; i++) log.appendAsLeader(batch(['a']), 1, 0);
    log.setHighWatermark(2);
    await expect(log.advanceLogStartOffset(3)).rejects.toThrow(code('OFFSET_OUT_OF_RANGE'));
    await node.settle(log.advanceLogStartOffset(2));
    expect(log.logStartOffset).toBe(2);
  });
});
