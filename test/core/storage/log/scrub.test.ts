import { describe, expect, test } from 'vitest';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { batch, PARTITION_DIR, TestNode } from './support.ts';

const ROTTEN = `${PARTITION_DIR}/00000000000000000001.log`;
const HOUR_MS = 3_600_000;

async function append(node: TestNode, log: PartitionLog, count: number): Promise<void> {
  const nowWallMs = node.node.platform.clock.wallMs();
  for (let i = 0; i < count; i++) log.appendAsLeader(batch([`value ${i} ${'x'.repeat(90)}`]), 1, nowWallMs);
  await node.sync(log);
}

/** Creates a log with five single-batch segments and flips a bit in the second, which no consumer reads. */
async function withRot(isOnAnotherReplica: boolean): Promise<{ node: TestNode; log: PartitionLog }> {
  const limits = { scrubIntervalMs: HOUR_MS, tailCacheBytesMax: 0 };
  const node = new TestNode(1, { segmentBytes: 100 }, limits);
  const log = await node.openLog();
  log.setOnAllReplicas(true, isOnAnotherReplica);
  await append(node, log, 5);
  node.node.disk.rot(ROTTEN, 100);
  return { node, log };
}

const errors = ({ world }: TestNode) =>
  world.log.filter(({ level }) => level === 'error').map(({ message }) => message);

describe('the scrubber finds bit rot in a closed segment', () => {
  test('when the segment is due, and takes the log offline', async () => {
    const { node, log } = await withRot(true);
    await node.world.run(node.world.nowMs + HOUR_MS / 2);
    expect(log.failed).toBeUndefined();
    await node.world.run(node.world.nowMs + HOUR_MS);
    expect([log.failed, log.validOffset]).toEqual(['corrupt', 1]);
    expect(errors(node)).toEqual(['The log is corrupt; taking it offline']);
  });

  test('of the last in-sync replica, which logs an error and stays online', async () => {
    const { node, log } = await withRot(false);
    await node.world.run(node.world.nowMs + 1.5 * HOUR_MS);
    expect(errors(node)).toEqual(['Part of the log is corrupt, and no other replica is in sync']);
    await append(node, log, 1);
    expect((await node.read(log, 5)).nextOffset).toBe(6);
  });

  test('from before a restart, soon after startup', async () => {
    const { node } = await withRot(true);
    node.crash('process');
    const log = (await node.open()).get('AAAAAAAAAAAAAAAAAAAAAA', 0) ?? expect.fail('the log is gone');
    log.setOnAllReplicas(true, true);
    await node.world.run(node.world.nowMs + HOUR_MS / 10);
    expect(log.failed).toBe('corrupt');
  });
});

test('records below the log start pass the scrub even if their epochs are no longer cached', async () => {
  const node = new TestNode(3, { segmentBytes: 600 }, { scrubIntervalMs: HOUR_MS });
  const log = await node.openLog();
  log.setOnAllReplicas(true, true);
  for (const epoch of [1, 2, 3, 4, 5]) log.appendAsLeader(batch(['x'.repeat(90)]), epoch, 0);
  await node.sync(log);
  log.setHighWatermark(5);
  await node.settle(log.advanceLogStartOffset(2));
  expect(log.epochs.map(({ epoch }) => epoch)).toEqual([2, 3, 4, 5]);
  await node.world.run(node.world.nowMs + 1.5 * HOUR_MS);
  expect(log.failed).toBeUndefined();
});

test('the scrubber reads all of a valid log within its rate limit and does not delay shutdown', async () => {
  const limits = { scrubIntervalMs: HOUR_MS, scrubBytesPerSecondMax: 10 };
  const node = new TestNode(2, { segmentBytes: 100 }, limits);
  const directory = await node.open();
  const log = await node.settle(directory.create('AAAAAAAAAAAAAAAAAAAAAA', 0, node.config));
  await append(node, log, 9);
  const isDone = () => node.world.log.some(({ message }) => message === 'Scrubbed the logs');
  const dueMs = node.world.nowMs + HOUR_MS;
  expect(await node.world.runUntil(isDone, 2 * HOUR_MS)).toBe(true);
  expect(node.world.nowMs - dueMs).toBeGreaterThan(((log.sizeBytes * 8) / 9 / 10) * 1000);
  await node.world.run(node.world.nowMs + HOUR_MS);
  await node.settle(directory.close());
});
