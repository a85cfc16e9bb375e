import { describe, expect, test } from 'vitest';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { FilePool } from '../../../../src/core/storage/log/files/file-pool.ts';
import { LogFiles } from '../../../../src/core/storage/log/files/log-files.ts';
import { batch, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const SEGMENT = `${PARTITION_DIR}/00000000000000000000.log`;

describe('writes never use a stale descriptor opened by an earlier read', () => {
  test('if the segment was removed or did not exist yet', async () => {
    for (let seed = 0; seed < 30; seed++) {
      const world = new SimWorld({ seed });
      const { disk, platform } = world.node('broker');
      await world.settle(platform.disk.mkdir(PARTITION_DIR));
      const pool = new FilePool(platform.disk, 10, (error) => expect.fail(String(error)));
      const files = new LogFiles(platform.disk, pool, PARTITION_DIR);
      await world.settle(files.write(0, 0, [Uint8Array.of(1)], 'synced'));
      const read = () => files.read(0, 0, 1).catch(() => {});
      const removed = files.removeSegment(0);
      const reads = [read(), removed.then(read)];
      await world.settle(removed);
      await world.settle(files.write(0, 0, [Uint8Array.of(2)], 'synced'));
      await world.settle(Promise.all(reads));
      expect(disk.peek(SEGMENT)).toEqual(Uint8Array.of(2));
    }
  });

  test('if the log was removed during a timestamp search', async () => {
    for (let seed = 0; seed < 5; seed++) {
      const node = new TestNode(
        seed,
        { indexIntervalBytes: 2 ** 20 },
        { tailCacheBytesMax: 0, coldReadBytes: 1 },
      );
      const directory = await node.open();
      const log = await node.settle(directory.create(TOPIC, 0, node.config));
      for (let i = 0; i <= 200; i++) {
        if (i === 200) await node.sync(log);
        log.appendAsLeader(batch([`old ${i}`], { timestamp: i }), 1, 0);
      }
      await node.sync(log);
      const search = log.offsetForTimestamp(200).catch(() => {});
      await node.settle(directory.remove(TOPIC, 0));
      const next = await node.settle(directory.create(TOPIC, 0, node.config));
      next.appendAsLeader(batch(['new']), 2, 0);
      await node.sync(next);
      await node.settle(search);
      const again = await node.reopenLog('process');
      expect(await node.readAll(again)).toEqual([[0, 'new']]);
    }
  });
});

test('shutdown is clean even if an in-flight read cannot open its file', async () => {
  const node = new TestNode(3, {}, { tailCacheBytesMax: 0, openFilesMax: 0 });
  const directory = await node.open();
  const log = await node.settle(directory.create(TOPIC, 0, node.config));
  for (let i = 0; i < 3; i++) log.appendAsLeader(batch([`${i}`]), 1, 0);
  await node.sync(log);
  await node.settle(directory.close());
  node.crash('process');
  const again = await node.open();
  const reopened = again.get(TOPIC, 0) ?? expect.fail('gone');
  const { disk } = node.node;
  const closed = again.close();
  // Make the open outlast the whole shutdown.
  disk.latency.writeMs = 1000;
  disk.inject({ operation: 'open', code: 'EMFILE', path: '.log' });
  const read = Promise.resolve(reopened.read(0, 1, 3)).catch(() => {});
  disk.latency.writeMs = 0.05;
  await node.settle(closed);
  await node.settle(read);
  expect(disk.files().has('/data/log/.clean')).toBe(true);
});
