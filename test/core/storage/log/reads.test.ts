import { describe, expect, test } from 'vitest';
import { batch, TestNode, TOPIC, valuesIn } from './support.ts';

describe('reads', () => {
  test('return at least one complete batch, without copying, and stop before the end offset', async () => {
    const node = new TestNode(1);
    const log = await node.openLog();
    const bytes = batch(['a', 'b', 'c']);
    log.appendAsLeader(bytes, 1, 0);
    log.appendAsLeader(batch(['d', 'e']), 1, 0);
    log.appendAsLeader(batch(['f']), 1, 0);
    const { records } = await log.read(0, 1, 6);
    expect(records[0]?.buffer).toBe(bytes.buffer);
    expect(await log.read(0, 10_000, 5)).toMatchObject({ nextOffset: 5 });
    expect(await log.read(0, 10_000, 4)).toMatchObject({ nextOffset: 3 });
    expect(await log.read(0, 10_000, 2)).toEqual({ records: [], nextOffset: 0 });
    expect(await log.read(6, 10_000, 6)).toEqual({ records: [], nextOffset: 6 });
    expect(() => log.read(7, 1, 7)).toThrow(expect.objectContaining({ code: 'OFFSET_OUT_OF_RANGE' }));
    expect(valuesIn((await log.read(4, 1, 6)).records)).toEqual([
      [3, 'd'],
      [4, 'e'],
    ]);
  });

  test('return the same records from disk as from memory, for any size limit and offset', async () => {
    const node = new TestNode(2, { segmentBytes: 2000, indexIntervalBytes: 200 });
    const cold = new TestNode(
      2,
      { segmentBytes: 2000, indexIntervalBytes: 200 },
      { tailCacheBytesMax: 0, coldReadBytes: 64 },
    );
    const logs = [await node.openLog(), await cold.openLog()];
    for (const [i, log] of logs.entries()) {
      for (let n = 0; n < 40; n++) {
        log.appendAsLeader(batch([`${n}`, 'y'.repeat((n * 37) % 300)]), 1, 0);
        await (i === 0 ? node : cold).sync(log);
      }
    }
    const [warmLog, coldLog] = logs;
    if (warmLog === undefined || coldLog === undefined) return expect.fail('two logs');
    for (let offset = 0; offset < 80; offset++) {
      for (const bytesMax of [1, 500, 5000]) {
        const fromMemory = await node.read(warmLog, offset, bytesMax);
        const fromDisk = await cold.read(coldLog, offset, bytesMax);
        // A cold read may end at the end of a segment, where a read from memory continues.
        expect(valuesIn(fromDisk.records)).toEqual(
          valuesIn(fromMemory.records).slice(0, fromDisk.nextOffset - (offset & ~1)),
        );
        expect(fromDisk.records.length).toBeGreaterThan(0);
      }
    }
  });

  test('the tail cache stays within its limit, counting whole buffers', async () => {
    const node = new TestNode(3, {}, { tailCacheBytesMax: 10_000 });
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    for (let i = 0; i < 50; i++) {
      const large = new Uint8Array(2000);
      const bytes = batch([`${i}`]);
      large.set(bytes, 500);
      log.appendAsLeader(large.subarray(500, 500 + bytes.length), 1, 0);
      await node.sync(log);
    }
    expect(directory.tailCacheBytes).toBeLessThanOrEqual(12_000);
    expect(log.read(49, 1, 50)).not.toBeInstanceOf(Promise);
    expect((await node.readAll(log)).length).toBe(50);
  });

  test('find the first record at or after a timestamp', async () => {
    const node = new TestNode(4, { segmentBytes: 900, indexIntervalBytes: 150 }, { tailCacheBytesMax: 500 });
    const log = await node.openLog();
    const timestamps = Array.from({ length: 60 }, (_, i) => 1000 + i * 10 - (i % 7) * 15);
    for (const timestamp of timestamps) log.appendAsLeader(batch(['v'.repeat(30)], { timestamp }), 1, 0);
    await node.sync(log);
    for (let wanted = 900; wanted < 1600; wanted += 7) {
      const offset = timestamps.findIndex((timestamp) => timestamp >= wanted);
      const found = await node.settle(log.offsetForTimestamp(wanted));
      if (offset < 0) expect(found).toBeUndefined();
      else expect(found).toEqual({ offset, timestamp: timestamps[offset], leaderEpoch: 1 });
    }
  });

  test('find the first record with the largest timestamp below any offset, even after a truncation', async () => {
    const node = new TestNode(5, { segmentBytes: 900, indexIntervalBytes: 150 }, { tailCacheBytesMax: 500 });
    const log = await node.openLog();
    // The timestamps rise, fall and repeat, and the largest is early in the log.
    const timestamps = Array.from({ length: 60 }, (_, i) => 1000 + (i % 11) * 10 + (i === 17 ? 500 : 0));
    for (const timestamp of timestamps) log.appendAsLeader(batch(['v'.repeat(30)], { timestamp }), 1, 0);
    await node.sync(log);
    const expectAll = async () => {
      for (let end = 0; end <= log.logEndOffset; end++) {
        const largest = Math.max(...timestamps.slice(0, end));
        const found = await node.settle(log.offsetOfLargestTimestamp(end));
        if (end === 0) expect(found).toBeUndefined();
        else
          expect(found).toEqual({ offset: timestamps.indexOf(largest), timestamp: largest, leaderEpoch: 1 });
      }
    };
    await expectAll();
    await node.settle(log.truncateTo(15));
    await expectAll();
  });
});
