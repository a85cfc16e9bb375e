import { describe, expect, test } from 'vitest';
import { type Disk, DiskError } from '../../../../src/core/platform/ports.ts';
import { splitBatches } from '../../../../src/core/protocol/records/record-batch.ts';
import { LogDirectory } from '../../../../src/core/storage/log/log-directory.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { batch, NO_JOURNAL, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const SEGMENT = `${PARTITION_DIR}/00000000000000000000.log`;

async function writeFile(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  const file = await disk.open(path, { create: true });
  await file.truncate(0);
  await file.write(0, [bytes]);
  await file.sync();
}

/** Returns a node that was killed after syncing `count` batches, before any checkpoint covered them. */
async function killedNode(count: number, changes = {}): Promise<{ node: TestNode; bytes: Uint8Array }> {
  const node = new TestNode(count, changes);
  const log = await node.openLog();
  for (let i = 0; i < count; i++)
    log.appendAsLeader(batch([`value ${i}`, 'x'.repeat(i * 7)]), 1 + (i >> 2), 0);
  await node.sync(log);
  node.crash('process');
  return { node, bytes: node.node.disk.peek(SEGMENT) ?? new Uint8Array(0) };
}

async function reopen(node: TestNode): Promise<{ directory: LogDirectory; log: PartitionLog }> {
  const directory = await node.open();
  return { directory, log: directory.get(TOPIC, 0) ?? expect.fail('the log is gone') };
}

describe('recovery after an unclean shutdown', () => {
  test('a log truncated at any byte is recovered to its longest valid prefix', async () => {
    const { node, bytes } = await killedNode(6);
    const ends = splitBatches(bytes).map((part) => part.byteOffset + part.length - bytes.byteOffset);
    for (let length = 0; length <= bytes.length; length++) {
      await node.settle(writeFile(node.node.platform.disk, SEGMENT, bytes.slice(0, length)));
      // Delete the checkpoint written by the previous recovery.
      await node.settle(node.node.platform.disk.remove('/data/log/offsets-checkpoint'));
      const { log } = await reopen(node);
      const whole = ends.filter((end) => end <= length).length;
      expect([length, log.logEndOffset, log.failed]).toEqual([length, whole * 2, undefined]);
      expect(log.syncedOffset).toBe(whole * 2);
      expect(node.node.disk.files().get(SEGMENT)).toBe(whole === 0 ? 0 : ends[whole - 1]);
      expect((await node.readAll(log)).length).toBe(whole * 2);
      expect(log.latestEpoch).toBe(whole === 0 ? -1 : 1 + ((whole - 1) >> 2));
      node.crash('process');
    }
  });

  test('a changed byte is corruption even in the last batch, which may have been acknowledged', async () => {
    const { node, bytes } = await killedNode(4);
    const parts = splitBatches(bytes);
    for (let position = 0; position < bytes.length; position += 5) {
      const inLeaderEpoch = parts.some((part) => {
        const at = position - (part.byteOffset - bytes.byteOffset);
        return at >= 12 && at < 16;
      });
      if (inLeaderEpoch) continue; // Neither the checksum nor the offset check covers the leader epoch.
      const corrupt = bytes.slice();
      corrupt[position] = (corrupt[position] ?? 0) ^ 0x5a;
      await node.settle(writeFile(node.node.platform.disk, SEGMENT, corrupt));
      await node.settle(node.node.platform.disk.remove('/data/log/offsets-checkpoint'));
      const { log } = await reopen(node);
      expect([position, log.failed]).toEqual([position, 'corrupt']);
      expect(node.node.disk.peek(SEGMENT)).toEqual(corrupt);
      node.crash('process');
    }
  });

  test('an invalid batch below the recovery point is never treated as a torn tail, even if it is the last', async () => {
    const { node, bytes } = await killedNode(4);
    await reopen(node); // Recovery checkpoints the log end offset.
    node.crash('process');
    // Zero the last batch, as if it had never been written.
    const lastAt = bytes.length - (splitBatches(bytes).at(-1)?.length ?? 0);
    for (let at = lastAt; at < bytes.length; at++) node.node.disk.rot(SEGMENT, at, bytes[at]);
    for (let i = 0; i < 2; i++) {
      const { log } = await reopen(node);
      expect(log.failed).toBe('corrupt');
      expect(log.logEndOffset).toBe(6);
      expect(() => log.appendAsLeader(batch(['no']), 9, 0)).toThrow(/is corrupt/);
      expect((await node.readAll(log)).length).toBe(6);
      node.crash('power');
    }
  });

  test.each(['since the log was made', 'since a moment ago', 'until a moment ago'])(
    'unsynced writes torn by a power loss are not corruption (flush=os %s)',
    async (since) => {
      for (let seed = 0; seed < 30; seed++) {
        const node = new TestNode(seed, { segmentBytes: 3000 });
        const directory = await node.open();
        const os = { ...node.config, flush: 'os' } as const;
        const isLater = since === 'since a moment ago';
        const log = await node.settle(directory.create(TOPIC, 0, isLater ? node.config : os));
        if (isLater) {
          // Wait until the checkpoint includes the log.
          await node.world.run(node.world.nowMs + 6000);
          log.setConfig(os);
        }
        for (let i = 0; i < 12; i++) {
          log.appendAsLeader(batch(['x'.repeat(300)]), 1, 0);
          await node.sync(log);
        }
        if (since === 'until a moment ago') {
          // Fail the segment writes, so that the next checkpoint is written before the log is synced.
          node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: '.log', times: 100 });
          log.appendAsLeader(batch(['one more']), 1, 0);
          log.setConfig(node.config);
          await node.world.run(node.world.nowMs + 6000);
          node.node.disk.clearFaults();
        }
        node.crash('power');
        expect((await reopen(node)).log.failed).toBeUndefined();
      }
    },
  );

  test('retention deletes nothing until the topic config is known', async () => {
    const node = new TestNode(2, { retentionMs: -1 });
    const first = await node.openLog();
    first.appendAsLeader(batch(['a'], { timestamp: 1000 }), 1, 0);
    await node.sync(first);
    first.setHighWatermark(1);
    await node.world.run(node.world.nowMs + 6000);
    node.crash('process');
    // Open the directory without topic configs, like a node that is waiting for its quorum.
    const directory = await node.settle(
      LogDirectory.open({ ...node.node.platform, policy: node.policy, dir: '/data/log' }),
    );
    await node.world.run(node.world.nowMs + 300_000);
    const log = directory.get(TOPIC, 0) ?? expect.fail('gone');
    expect(log.logStartOffset).toBe(0);
    log.setConfig({ ...node.config, retentionMs: 1000 });
    await node.world.run(node.world.nowMs + 300_000);
    expect(log.logStartOffset).toBe(1);
  });

  test('a log that lost its files is corrupt, not empty', async () => {
    for (const lost of [SEGMENT, PARTITION_DIR]) {
      const { node } = await killedNode(4);
      await reopen(node);
      node.crash('process');
      await node.settle(node.node.platform.disk.remove(lost));
      const { log } = await reopen(node);
      expect(log.failed).toBe('corrupt');
    }
  });

  test('an unreadable file marks its log as corrupt, and other logs still open', async () => {
    for (const unreadable of ['.log', '.snapshot', 'leader-epoch-checkpoint', 'offsets-checkpoint']) {
      const { node } = await killedNode(4, { segmentBytes: 200 });
      const { directory } = await reopen(node);
      const other = await node.settle(directory.create(TOPIC, 1, node.config));
      other.appendAsLeader(batch(['other']), 1, 0);
      await node.sync(other);
      node.crash('process');
      const { disk } = node.node.platform;
      const badDisk: Disk = {
        ...disk,
        open: async (path, options) => {
          const file = await disk.open(path, options);
          const isBad = path.endsWith(unreadable) && !path.includes(`${TOPIC}-1`);
          const read = () => Promise.reject(new DiskError('EIO', path, 'a bad sector'));
          return isBad ? { ...file, read } : file;
        },
      };
      const again = await node.settle(
        LogDirectory.open({
          ...node.node.platform,
          policy: node.policy,
          disk: badDisk,
          dir: '/data/log',
          config: node.config,
        }),
      );
      expect(again.get(TOPIC, 1)?.logEndOffset).toBe(1);
      const log = again.get(TOPIC, 0) ?? expect.fail('gone');
      expect([unreadable, log.failed]).toEqual([unreadable, unreadable === '.log' ? 'corrupt' : undefined]);
      expect(log.logEndOffset).toBe(unreadable === '.log' ? log.validOffset : 8);
    }
  });

  test('a corrupt log is usable again after a reset or a truncation', async () => {
    for (const repair of ['reset', 'truncate'] as const) {
      const node = new TestNode(7, { segmentBytes: 300 });
      const first = await node.openLog();
      for (let i = 0; i < 12; i++) first.appendAsLeader(batch([`value ${i}`, 'x'.repeat(90)]), 1, 0);
      await node.sync(first);
      expect(first.segmentCount).toBeGreaterThan(4);
      node.crash('process');
      const paths = [...node.node.disk.files().keys()].filter((path) => path.endsWith('.log'));
      node.node.disk.rot(paths[1] ?? '', 100);
      const { log } = await reopen(node);
      expect(log.failed).toBe('corrupt');
      const { validOffset } = log;
      expect(validOffset).toBeGreaterThan(0);
      await node.settle(repair === 'reset' ? log.resetTo(4) : log.truncateTo(log.logEndOffset));
      expect(log.failed).toBeUndefined();
      expect(log.logEndOffset).toBe(repair === 'reset' ? 4 : validOffset);
      log.appendAsLeader(batch(['again']), 2, 0);
      await node.sync(log);
      const expected = await node.readAll(log);
      node.crash('power');
      const again = await reopen(node);
      expect(again.log.failed).toBeUndefined();
      expect(await node.readAll(again.log)).toEqual(expected);
    }
  });

  test('a clean shutdown marker from before a crash is not trusted', async () => {
    const node = new TestNode(3);
    const log = await node.openLog();
    log.appendAsLeader(batch(['a']), 1, 0);
    const directory = await node.settle(node.openDirectory()).catch(() => undefined);
    expect(directory).toBeDefined();
    await node.sync(log);
    node.crash('power');
    const { directory: second } = await reopen(node);
    expect(second.cleanShutdown).toBe(false);
    await node.settle(second.markLossReported());
    await node.settle(second.close());
    node.crash('power');
    const { directory: third, log: thirdLog } = await reopen(node);
    expect(third.cleanShutdown).toBe(true);
    thirdLog.appendAsLeader(batch(['b']), 1, 0);
    node.crash('power');
    const { directory: fourth } = await reopen(node);
    expect(fourth.cleanShutdown).toBe(false);
  });

  test('an unreported loss is reported by the next process', async () => {
    for (const stop of ['killed', 'clean', 'power'] as const) {
      const node = new TestNode(5);
      const log = await node.openLog();
      log.appendAsLeader(batch(['a']), 1, 0);
      node.crash('power');
      const { directory: second } = await reopen(node);
      expect(second.cleanShutdown).toBe(false);
      if (stop === 'clean') await node.settle(second.close());
      node.crash(stop === 'power' ? 'power' : 'process');
      const { directory: third } = await reopen(node);
      expect(third.cleanShutdown).toBe(false);
      await node.settle(third.markLossReported());
      node.crash('process');
      const { directory: fourth } = await reopen(node);
      expect(fourth.cleanShutdown).toBe(true);
    }
  });

  test('corrupt auxiliary files slow recovery down but do not change its result', async () => {
    const names = ['.index', '.timeindex', '.snapshot', 'leader-epoch-checkpoint', 'offsets-checkpoint'];
    for (const name of names) {
      const node = new TestNode(11, { segmentBytes: 600, indexIntervalBytes: 100 });
      const directory = await node.open();
      const first = await node.settle(directory.create(TOPIC, 0, node.config));
      for (let i = 0; i < 20; i++) {
        const producer = { producerId: 5, producerEpoch: 0, baseSequence: i };
        first.appendAsLeader(
          batch([`value ${i} ${'x'.repeat(40)}`], { ...producer, timestamp: i }),
          1 + (i >> 3),
          0,
        );
      }
      await node.sync(first);
      const expected = await node.readAll(first);
      const { epochs } = first;
      await node.settle(directory.close());
      for (const [path, size] of node.node.disk.files()) {
        if (path.endsWith(name) && size > 0) node.node.disk.rot(path, size >> 1, 0x10);
      }
      node.crash('process');
      const { log } = await reopen(node);
      expect([name, log.failed]).toEqual([name, undefined]);
      expect(await node.readAll(log, 1)).toEqual(expected);
      expect(log.epochs).toEqual(epochs);
      for (let timestamp = 0; timestamp < 20; timestamp++) {
        expect(await node.settle(log.offsetForTimestamp(timestamp))).toMatchObject({
          offset: timestamp,
          timestamp,
        });
      }
      const retry = batch([`value 19 ${'x'.repeat(40)}`], {
        producerId: 5,
        producerEpoch: 0,
        baseSequence: 19,
      });
      expect(log.appendAsLeader(retry, 9, 0)).toEqual({ baseOffset: 19, lastOffset: 19, duplicate: true });
    }
  });
});

test('a segment created just before a crash has a durable directory entry before its records are acknowledged', async () => {
  const node = new TestNode(1);
  await node.openLog();
  node.crash('process');
  await node.settle(node.node.platform.disk.open(SEGMENT, { create: true }));
  const log = (await node.open()).get(TOPIC, 0) ?? expect.fail('no log');
  log.appendAsLeader(batch(['counts']), 1, 0);
  await node.sync(log);
  node.node.disk.survival = { kept: 0, torn: 0 };
  node.crash('power');
  const again = (await node.open()).get(TOPIC, 0) ?? expect.fail('no log');
  expect([again.failed, again.logEndOffset]).toEqual([undefined, 1]);
});

test('the first acknowledged records of a new segment survive a power loss', async () => {
  const node = new TestNode(1, { segmentBytes: 100 }, NO_JOURNAL);
  node.node.disk.survival = { kept: 0, torn: 0 };
  let log = await node.openLog();
  for (let count = 1; count <= 3; count++) {
    log.appendAsLeader(batch(['x'.repeat(100)]), 1, 0);
    await node.sync(log);
    log = await node.reopenLog('power');
    expect([log.failed, log.logEndOffset]).toEqual([undefined, count]);
  }
});

test('a power loss after recovery keeps the producer snapshot for which recovery deleted a segment', async () => {
  const snapshot = `${PARTITION_DIR}/00000000000000000001.snapshot`;
  const record = () => batch(['x'.repeat(100)], { producerId: 5, producerEpoch: 0, baseSequence: 0 });
  for (let seed = 0; seed < 20; seed++) {
    const node = new TestNode(seed, { segmentBytes: 100 }, NO_JOURNAL);
    const log = await node.openLog();
    log.appendAsLeader(record(), 1, 0);
    log.appendAsLeader(batch(['y'.repeat(100)]), 1, 0);
    await node.sync(log);
    const segment = node.node.disk.peek(SEGMENT) ?? expect.fail('no segment');
    await node.world.run(node.world.nowMs + 6_000);
    log.setHighWatermark(2);
    await node.settle(log.advanceLogStartOffset(1));
    await node.world.run(node.world.nowMs + 6_000);
    // Recreate a crash between the snapshot's rename and the fsync of its directory.
    node.crash('process');
    const { disk } = node.node.platform;
    await node.settle(writeFile(disk, SEGMENT, segment));
    await node.settle(disk.rename(snapshot, `${snapshot}.tmp`));
    await node.settle(disk.syncDir(PARTITION_DIR));
    await node.settle(disk.rename(`${snapshot}.tmp`, snapshot));

    node.openDirectory().catch(() => {});
    expect(await node.world.runUntil(() => !node.node.disk.files().has(SEGMENT), 60_000)).toBe(true);
    const again = await node.reopenLog('power');
    expect([seed, again.appendAsLeader(record(), 2, 0)]).toEqual([
      seed,
      { baseOffset: 0, lastOffset: 0, duplicate: true },
    ]);
  }
});

test('a start after a crash does not fsync an idle log with one segment', async () => {
  const node = new TestNode(1, {}, NO_JOURNAL);
  const log = await node.openLog();
  log.appendAsLeader(batch(['idle']), 1, 0);
  await node.sync(log);
  await node.world.run(node.world.nowMs + 6_000);
  node.crash('process');
  for (const operation of ['sync', 'syncDir'] as const)
    node.node.disk.inject({ operation, code: 'EIO', path: PARTITION_DIR });
  const again = (await reopen(node)).log;
  expect([again.failed, again.logEndOffset]).toEqual([undefined, 1]);
});

test('a deleted segment that a power loss brings back is deleted again before the newest snapshot is written', async () => {
  const node = new TestNode(1, { segmentBytes: 100 }, NO_JOURNAL);
  const log = await node.openLog();
  for (let count = 0; count < 4; count++) log.appendAsLeader(batch(['x'.repeat(100)]), 1, 0);
  await node.sync(log);
  await node.world.run(node.world.nowMs + 6_000);
  const paths = [
    SEGMENT,
    `${PARTITION_DIR}/00000000000000000002.log`,
    `${PARTITION_DIR}/00000000000000000002.snapshot`,
  ];
  const contents = paths.map((path) => node.node.disk.peek(path) ?? expect.fail(`no ${path}`));
  log.setHighWatermark(4);
  await node.settle(log.advanceLogStartOffset(3));
  await node.world.run(node.world.nowMs + 6_000);
  // Segment 1 stays deleted, so there is a gap. Segment 2 is needed for its producers, because snapshot 3 is missing.
  node.crash('power');
  const { disk } = node.node.platform;
  for (const [at, path] of paths.entries()) await node.settle(writeFile(disk, path, contents[at]));
  await node.settle(disk.remove(`${PARTITION_DIR}/00000000000000000003.snapshot`));

  const { directory, log: again } = await reopen(node);
  again.setConfig({ ...node.config, retentionMs: 0 });
  await node.settle(directory.applyRetention(1_000_000));
  expect([again.failed, again.logEndOffset, node.node.disk.files().has(SEGMENT)]).toEqual([
    undefined,
    4,
    false,
  ]);
});

test('recovery keeps the segments below the log start that only a corrupt snapshot would replace', async () => {
  const node = new TestNode(1, { segmentBytes: 100 }, NO_JOURNAL);
  const log = await node.openLog();
  const record = (producerId: number) =>
    batch(['x'.repeat(100)], { producerId, producerEpoch: 0, baseSequence: 0 });
  for (let producerId = 0; producerId < 4; producerId++) log.appendAsLeader(record(producerId), 1, 0);
  await node.sync(log);
  await node.world.run(node.world.nowMs + 6_000);
  const paths = [...node.node.disk.files().keys()].filter((path) => /[012]\.(log|snapshot)$/.test(path));
  const contents = paths.map((path) => node.node.disk.peek(path) ?? expect.fail(`no ${path}`));
  log.setHighWatermark(4);
  await node.settle(log.advanceLogStartOffset(3));
  await node.world.run(node.world.nowMs + 6_000);
  node.crash('power');
  const { disk } = node.node.platform;
  for (const [at, path] of paths.entries()) await node.settle(writeFile(disk, path, contents[at]));
  await node.settle(disk.remove(`${PARTITION_DIR}/00000000000000000003.snapshot`));
  node.node.disk.rot(`${PARTITION_DIR}/00000000000000000002.snapshot`, 20);

  const again = (await reopen(node)).log;
  expect(again.appendAsLeader(record(0), 2, 0)).toEqual({ baseOffset: 0, lastOffset: 0, duplicate: true });
});
