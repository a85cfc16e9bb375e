import { describe, expect, test } from 'vitest';
import type { PartitionLog } from '../../src/log/partition-log.ts';
import { batch, PARTITION_DIR, TestNode } from './support.ts';

const ROTTEN = `${PARTITION_DIR}/00000000000000000001.log`;
const HOUR_MS = 3_600_000;

async function append(node: TestNode, log: PartitionLog, count: number): Promise<void> {
  const nowWallMs = node.node.platform.clock.wallMs();
  for (let i = 0; i < count; i++) log.appendAsLeader(batch([`value ${i} ${'x'.repeat(90)}`]), 1, nowWallMs);
  await node.sync(log);
}

/** A log of five segments with a batch each. The second one loses a bit, and nobody reads it. */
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

describe('the scrub finds rot in a closed segment', () => {
  test('once it is due, and the log goes offline to be rebuilt', async () => {
    const { node, log } = await withRot(true);
    await node.world.run(node.world.nowMs + HOUR_MS / 2);
    expect(log.failed).toBeUndefined();
    await node.world.run(node.world.nowMs + HOUR_MS);
    expect([log.failed, log.validOffset]).toEqual(['corrupt', 1]);
    expect(errors(node)).toEqual(['The log is corrupt; taking it offline']);
  });

  test('of the last copy, which says so and continues with the rest', async () => {
    const { node, log } = await withRot(false);
    await node.world.run(node.world.nowMs + 1.5 * HOUR_MS);
    expect(errors(node)).toEqual(['Part of the log is corrupt, and no other replica is in sync']);
    await append(node, log, 1);
    expect((await node.read(log, 5)).nextOffset).toBe(6);
  });

  test('of an earlier run soon after the start', async () => {
    const { node } = await withRot(true);
    node.crash('process');
    const log = (await node.open()).get('AAAAAAAAAAAAAAAAAAAAAA', 0) ?? expect.fail('the log is gone');
    log.setOnAllReplicas(true, true);
    await node.world.run(node.world.nowMs + HOUR_MS / 10);
    expect(log.failed).toBe('corrupt');
  });
});

test('records below the log start may be of epochs that the log has forgotten', async () => {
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

test('a valid log is read whole, no faster than allowed, and a stop does not wait for it', async () => {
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
