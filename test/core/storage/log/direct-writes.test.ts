import { describe, expect, test } from 'vitest';
import { BLOCK_BYTES, pad } from '../../../../src/core/platform/disk/blocks.ts';
import { stampBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { runs } from '../../../runs.ts';
import { batch, NO_JOURNAL, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const LIMITS = { ...NO_JOURNAL, directBytesPerSecondMin: 1000 };
const FIRST = `${PARTITION_DIR}/${'0'.repeat(20)}.log`;

/** Appends, as a follower, a batch with one value of the given size. */
function follow(log: PartitionLog, valueBytes: number): void {
  const bytes = batch(['x'.repeat(valueBytes)]);
  stampBatch(bytes, 0, log.logEndOffset, 1);
  log.appendAsFollower(bytes);
}

const sizes = ({ node }: TestNode) =>
  [...node.disk.files()].flatMap(([path, size]) => (path.endsWith('.log') ? [size] : []));
const paddingBytes = (node: TestNode, log: PartitionLog) =>
  sizes(node).reduce((sum, size) => sum + size, 0) - log.sizeBytes;
const hasLogged = ({ world }: TestNode, text: string) =>
  world.log.some(({ message }) => message.includes(text));

async function padded(seed = 1, config = {}) {
  const node = new TestNode(seed, config, LIMITS);
  const directory = await node.open();
  const log = await node.settle(directory.create(TOPIC, 0, node.config));
  follow(log, 1500);
  await node.sync(log);
  return { node, directory, log };
}

describe('a follower uses direct I/O', () => {
  test('once its write rate reaches the threshold, and keeps using it', async () => {
    const node = new TestNode(1, {}, LIMITS);
    const log = await node.openLog();
    const isPaddedAfter = async (pauseMs: number) => {
      await node.world.run(node.world.nowMs + pauseMs);
      follow(log, 500);
      await node.sync(log);
      return sizes(node)[0] === BLOCK_BYTES;
    };
    const found = [];
    for (const pauseMs of [0, 1100, 1100, 100, 5000]) found.push(await isPaddedAfter(pauseMs));
    expect(found).toEqual([false, false, false, true, true]);
  });

  test.each([
    ['with flush=os', { flush: 'os' as const }, LIMITS, true],
    ['where it is turned off', {}, { directBytesPerSecondMin: 0 }, true],
    ['while an older release may still read its files', {}, LIMITS, false],
  ])('but not %s', async (_, config, limits, mayPad) => {
    const node = new TestNode(1, config, { ...NO_JOURNAL, ...limits });
    const directory = await node.open();
    node.policy.mayPad = () => mayPad;
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    follow(log, 1500);
    await node.sync(log);
    expect(paddingBytes(node, log)).toBe(0);
  });
});

describe('padding is removed', () => {
  test('when the replica becomes leader', async () => {
    const { node, log } = await padded();
    log.appendAsLeader(batch(['x'.repeat(1500)]), 2, 0);
    await node.sync(log);
    expect(paddingBytes(node, log)).toBe(0);
  });

  test('when a segment is rolled by age and no append follows', async () => {
    const { node, directory, log } = await padded(1, { segmentMs: 1000, isCompacted: true });
    await node.world.run(node.world.nowMs + 2000);
    await node.settle(directory.compact(node.node.platform.clock.wallMs()));
    await node.world.run(node.world.nowMs + 100);
    expect([log.segmentCount, paddingBytes(node, log)]).toEqual([2, 0]);
  });

  test('at a clean shutdown', async () => {
    const { node, directory, log } = await padded();
    await node.settle(directory.close());
    expect(paddingBytes(node, log)).toBe(0);
  });

  test('at startup after a kill, without being reported as corruption', async () => {
    const { node } = await padded();
    const log = await node.reopenLog('process');
    expect([log.failed, log.logEndOffset, paddingBytes(node, log)]).toEqual([undefined, 1, 0]);
    expect(hasLogged(node, 'torn tail')).toBe(false);
  });
});

test('a zeroed last batch is treated as lost data, not as padding', async () => {
  const { node, log } = await padded();
  const position = log.sizeBytes;
  follow(log, 100);
  await node.sync(log);
  node.node.disk.misdirect(FIRST, position, BLOCK_BYTES, BLOCK_BYTES - position);
  expect((await node.reopenLog('process')).failed).toBe('corrupt');
});

test('a write whose first sector was lost in a power failure is torn, even if later batches exist', async () => {
  const { node, log } = await padded();
  const position = log.sizeBytes;
  for (let i = 0; i < 10; i++) follow(log, 100);
  await node.sync(log);
  const file = await node.settle(node.node.platform.disk.open(FIRST));
  await node.settle(file.writeDurably(position, [pad(new Uint8Array(512 - (position % 512)))]));
  const again = await node.reopenLog('power');
  expect([again.failed, again.logEndOffset]).toEqual([undefined, 1]);
});

describe.each(['process', 'power'] as const)('after a %s failure at any step', (kind) => {
  /** The workload: small and large writes, two segment rolls, a truncation and a role change. */
  const acts: ((log: PartitionLog) => unknown)[] = [
    (log) => follow(log, 200),
    (log) => [100, 100, 2500, 100, 100].map((valueBytes) => follow(log, valueBytes)),
    (log) => follow(log, 3000),
    (log) => [1500, 4000].map((valueBytes) => follow(log, valueBytes)),
    (log) => log.truncateTo(log.logEndOffset - 1),
    (log) => follow(log, 1100),
    (log) => log.appendAsLeader(batch(['x'.repeat(300)]), 2, 0),
  ];

  test('the log is valid and contains all synced records', async () => {
    for (let seed = 0, stepsMax = 0; seed < runs(6);) {
      const { node, log } = await padded(1000 * seed + stepsMax, { segmentBytes: 6000 });
      const synced = () => new Promise((resolve) => (log.onSynced = resolve));
      let isOver = false;
      const play = async () => {
        for (const act of acts) {
          await act(log);
          while (log.syncedOffset < log.logEndOffset) await synced();
        }
        isOver = true;
      };
      void play();
      for (let steps = 0; steps < stepsMax && !isOver; steps++) await node.world.step();
      const { syncedOffset } = log;
      const again = await node.reopenLog(kind);
      expect([seed, stepsMax, again.failed]).toEqual([seed, stepsMax, undefined]);
      expect((await node.readAll(again)).length).toBeGreaterThanOrEqual(syncedOffset);
      expect(paddingBytes(node, again)).toBe(0);
      [seed, stepsMax] = isOver ? [seed + 1, 0] : [seed, stepsMax + 1];
    }
  });
});

test('a full disk loses nothing that was synced, and the follower continues once there is free space', async () => {
  for (let room = 0; room < 3 * BLOCK_BYTES; room += 1500) {
    const { node, log } = await padded(room);
    node.node.disk.capacityBytes = node.node.disk.usedBytes + room;
    follow(log, 4 * BLOCK_BYTES);
    expect(await node.world.runUntil(() => log.isDiskFull, 1000)).toBe(true);
    node.node.disk.clearFaults();
    await node.sync(log);
    expect(await node.readAll(await node.reopenLog('power'))).toHaveLength(2);
  }
});
