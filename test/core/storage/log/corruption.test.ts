import { describe, expect, test } from 'vitest';
import { SegmentIndex } from '../../../../src/core/storage/log/segments/segment-index.ts';
import { batch, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const SEGMENT = `${PARTITION_DIR}/00000000000000000000.log`;

/** Creates a log in which all batches but the last must be read from disk. */
async function coldLog(count: number, epochOf = (_: number) => 1) {
  const node = new TestNode(4, {}, { tailCacheBytesMax: 0 });
  const log = await node.openLog();
  for (let i = 0; i < count; i++) log.appendAsLeader(batch([`value ${i}`]), epochOf(i), 0);
  await node.sync(log);
  log.appendAsLeader(batch(['one more, so that the cache is trimmed']), epochOf(count), 0);
  await node.sync(log);
  return { node, log };
}

describe('corruption on the disk', () => {
  test('takes the log offline when a read finds it', async () => {
    for (const fault of ['bit', 'EIO'] as const) {
      const { node, log } = await coldLog(5);
      let failures = 0;
      log.onFailed = () => {
        failures += 1;
      };
      if (fault === 'bit') node.node.disk.rot(SEGMENT, 180);
      else node.node.disk.inject({ operation: 'read', code: 'EIO', path: '.log' });
      await expect(node.read(log, 2)).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
      expect(log.failed).toBe('corrupt');
      expect(failures).toBe(1);
      expect(log.validOffset).toBeLessThanOrEqual(2);
      await node.settle(log.truncateTo(log.logEndOffset));
      expect(log.failed).toBeUndefined();
      expect(log.logEndOffset).toBeLessThanOrEqual(2);
    }
  });

  test('in a leader epoch field, which no checksum covers, is detected with the leader epoch cache', async () => {
    const { node, log } = await coldLog(6, (i) => 1 + (i >> 1));
    expect((await node.readAll(log)).length).toBe(7);
    const third = 2 * batch(['value 0']).length;
    node.node.disk.rot(SEGMENT, third + 12, 0x40);
    await expect(node.read(log, 2)).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
    expect([log.failed, log.validOffset]).toEqual(['corrupt', 2]);
  });

  test('is detected when the log contains an epoch newer than that of the leader', async () => {
    const node = new TestNode(4);
    const log = await node.openLog();
    for (let i = 0; i < 3; i++) log.appendAsLeader(batch([`value ${i}`]), 1, 0);
    await node.sync(log);
    node.node.disk.rot(SEGMENT, batch(['value 0']).length + 12, 0x40);
    const again = await node.reopenLog('process');
    const rejected = expect.objectContaining({ code: 'KAFKA_STORAGE_ERROR' });
    expect(() => again.appendAsLeader(batch(['next']), 2, 0)).toThrow(rejected);
    expect([again.failed, again.validOffset]).toEqual(['corrupt', 1]);
  });

  test('below the truncation offset is reported instead of shortening the log', async () => {
    const { node, log } = await coldLog(9);
    node.node.disk.rot(SEGMENT, 180);
    await expect(node.settle(log.truncateTo(7))).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
    expect([log.failed, log.validOffset]).toEqual(['corrupt', 2]);
    const again = await node.reopenLog('process');
    expect(again.failed).toBe('corrupt');
    await node.settle(again.truncateTo(7));
    expect([again.failed, again.logEndOffset]).toEqual([undefined, 2]);
  });

  test('takes only the log offline when a truncation hits an unreadable sector', async () => {
    const { node, log } = await coldLog(9);
    node.node.disk.inject({ operation: 'read', code: 'EIO', path: '.log', times: 100 });
    await expect(node.settle(log.truncateTo(7))).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
    expect([log.failed, node.node.crashes]).toEqual(['corrupt', []]);
  });

  test('is still reported when a read finds it during a truncation', async () => {
    const { node, log } = await coldLog(9);
    node.node.disk.rot(SEGMENT, 180);
    const rejected = { code: 'KAFKA_STORAGE_ERROR' };
    const read = expect(Promise.resolve(log.read(2, 1, 3))).rejects.toMatchObject(rejected);
    const cut = expect(node.settle(log.truncateTo(7))).rejects.toMatchObject(rejected);
    await Promise.all([read, cut]);
    expect([log.failed, log.validOffset, log.logEndOffset]).toEqual(['corrupt', 2, 7]);
  });

  test('is reported when a truncation to a cached offset cannot rebuild the producer states', async () => {
    const node = new TestNode(4);
    const log = await node.openLog();
    const sent = batch(['value 4'], { producerId: 3, producerEpoch: 1, baseSequence: 0 });
    for (let i = 0; i < 9; i++) log.appendAsLeader(i === 4 ? sent.slice() : batch([`value ${i}`]), 1, 0);
    await node.sync(log);
    node.node.disk.rot(SEGMENT, 180);
    await expect(node.settle(log.truncateTo(7))).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
    expect([log.failed, log.validOffset]).toEqual(['corrupt', 2]);
    expect(() => log.appendAsLeader(sent, 2, 0)).toThrow(/is corrupt/);
  });

  test('a wrong index slows reads down but does not change their results', async () => {
    const node = new TestNode(6, { segmentBytes: 900, indexIntervalBytes: 1 });
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    for (let i = 0; i < 20; i++) log.appendAsLeader(batch([`value ${i} ${'x'.repeat(i * 3)}`]), 1, 0);
    await node.sync(log);
    const expected = await node.readAll(log);
    await node.settle(directory.close());
    const { disk } = node.node.platform;
    for (const path of [...node.node.disk.files().keys()].filter((name) => name.endsWith('.index'))) {
      const bytes = node.node.disk.peek(path) ?? new Uint8Array(0);
      const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
      const at = bytes.length - 28;
      const baseOffset = Number(path.slice(-26, -6));
      const [endOffset, sizeBytes] = [Number(view.getBigInt64(at)), Number(view.getBigInt64(at + 8))];
      // Build an index with the same number of entries, each slightly wrong, and a valid trailer and
      // checksum.
      const wrong = new SegmentIndex(baseOffset, 1);
      const count = at / 8;
      for (let i = 0; i <= count; i++) {
        const isLast = i === count;
        const size = isLast ? sizeBytes - wrong.sizeBytes : 70;
        const lastOffset = isLast ? endOffset - 1 : baseOffset + i;
        wrong.add({ baseOffset: baseOffset + i, lastOffset, sizeBytes: size, maxTimestamp: 1000 });
      }
      const file = await node.settle(disk.open(path));
      await node.settle(file.write(0, [wrong.encodeOffsets()]));
    }
    const again = await node.reopenLog('process');
    for (let round = 0; round < 2; round++) {
      for (let offset = 0; offset < 20; offset++) {
        const { nextOffset } = await node.read(again, offset, 1);
        expect(nextOffset).toBe(offset + 1);
      }
    }
    expect(await node.readAll(again, 1)).toEqual(expected);
    expect(again.failed).toBeUndefined();
  });
});
