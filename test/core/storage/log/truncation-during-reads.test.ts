import { expect, test } from 'vitest';
import type { LogDirectory } from '../../../../src/core/storage/log/log-directory.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { runs } from '../../../runs.ts';
import { batch, TestNode, TOPIC, valuesIn } from './support.ts';

const AT = 25;
const END = 60;

/** Operations that rebuild a segment's index if it is neither in memory nor on disk. */
const readers: Record<string, (log: PartitionLog, directory: LogDirectory) => unknown> = {
  'a read': (log) => log.read(AT - 5, 1, AT),
  'a search': (log) => log.offsetForTimestamp(AT + 5),
  'a pass of retention': (_, directory) => directory.applyRetention(1e6),
};

test.each(Object.keys(readers))(
  'an index loaded by %s is not reused if its segment was truncated concurrently',
  async (kind) => {
    for (let seed = 0; seed < runs(40); seed++) {
      const node = new TestNode(
        seed,
        { segmentBytes: 3000, indexIntervalBytes: 200, retentionMs: 1000 },
        { tailCacheBytesMax: 0 },
      );
      const first = await node.open();
      const written = await node.settle(first.create(TOPIC, 0, node.config));
      const append = (log: PartitionLog, from: number, to: number, padding: string) => {
        for (let i = from; i < to; i++)
          log.appendAsLeader(batch([`${i} ${padding}`], { timestamp: i }), 1, 0);
        return node.sync(log);
      };
      await append(written, 0, 40, 'x'.repeat(100));
      await node.settle(first.close());
      node.crash('process');
      const { disk, platform } = node.node;
      const indexes = [...disk.files().keys()].filter((path) => path.endsWith('17.index'));
      for (const path of indexes) await node.settle(platform.disk.remove(path));
      const directory = await node.open();
      const log = directory.get(TOPIC, 0) ?? expect.fail('gone');
      disk.latency.readMs = 1 + (seed % 8);
      const reading = Promise.resolve(readers[kind]?.(log, directory)).catch(() => {});
      for (let i = 0; i < seed % 8; i++) await node.world.step();
      await node.settle(log.truncateTo(AT));
      await append(log, AT, END - 1, 'y'.repeat(130));
      await append(log, END - 1, END, '');
      await node.settle(reading);
      for (let offset = 0; offset < END; offset++) {
        expect(valuesIn((await node.read(log, offset, 1)).records)[0]?.[0]).toBe(offset);
        expect(await node.settle(log.offsetForTimestamp(offset))).toMatchObject({ offset });
      }
      expect(log.failed).toBeUndefined();
    }
  },
);

test('a timestamp search skips segments that retention deletes concurrently', async () => {
  for (let seed = 0; seed < 60; seed++) {
    const changes = { segmentBytes: 300, retentionBytes: 1000 };
    const node = new TestNode(seed, changes, { tailCacheBytesMax: 0, openFilesMax: 0 });
    const first = await node.open();
    const written = await node.settle(first.create(TOPIC, 0, node.config));
    for (let i = 0; i < 30; i++) written.appendAsLeader(batch(['x'.repeat(50)], { timestamp: i }), 1, 0);
    await node.sync(written);
    written.setHighWatermark(30);
    await node.settle(first.close());
    node.crash('process');
    const directory = await node.open();
    const log = directory.get(TOPIC, 0) ?? expect.fail('gone');
    node.node.disk.latency.readMs = 5;
    const searches = [log.offsetForTimestamp(25), log.offsetOfLargestTimestamp(26)];
    for (let i = 0; i < seed; i++) await node.world.step();
    const removed = directory.applyRetention(0);
    for (const found of await node.settle(Promise.all(searches))) expect(found).toMatchObject({ offset: 25 });
    await node.settle(removed);
  }
});
