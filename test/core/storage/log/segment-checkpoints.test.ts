import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { crc32c } from '../../../../src/core/protocol/bytes/crc32c.ts';
import { decodeSegmentCheckpoint } from '../../../../src/core/storage/log/checkpoints/segment-checkpoint.ts';
import {
  CHECKPOINT_CYCLE_MS,
  CHECKPOINTS_PER_CYCLE_MAX,
} from '../../../../src/core/storage/log/checkpoints/segment-checkpointer.ts';
import type { LogConfig, LogLimits } from '../../../../src/core/storage/log/log-config.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { SegmentIndex } from '../../../../src/core/storage/log/segments/segment-index.ts';
import { batch, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const SEGMENT = `${PARTITION_DIR}/${'0'.repeat(20)}.log`;
const CHECKPOINT = `${PARTITION_DIR}/segment-checkpoint`;
const VALUE = 'x'.repeat(600);

const wait = ({ world }: TestNode, ms = 3 * CHECKPOINT_CYCLE_MS) => world.run(world.nowMs + ms);

/** Appends a batch of producer 7 whose sequence number and timestamp follow its offset. */
function append(log: PartitionLog, epoch: number, value = VALUE, baseSequence = log.logEndOffset) {
  const options = { producerId: 7, producerEpoch: 0, baseSequence, timestamp: 1000 + baseSequence, key: 'k' };
  return log.appendAsLeader(batch([value], options), epoch, 1000);
}

/** Returns a log with ten committed batches in two epochs, after enough time for a checkpoint. */
async function checkpointed(config: Partial<LogConfig> = {}, limits: Partial<LogLimits> = {}, seed = 1) {
  const node = new TestNode(
    seed,
    { indexIntervalBytes: 1000, ...config },
    { recoveryScanBytes: 0, ...limits },
  );
  const log = await node.openLog();
  for (let i = 0; i < 10; i++) append(log, i < 5 ? 1 : 2);
  log.setHighWatermark(10);
  await wait(node);
  return { node, log, disk: node.node.disk };
}

test.each([
  ['sync', 'process'],
  ['sync', 'power'],
  ['os', 'process'],
] as const)(
  'recovery skips checkpointed bytes, and a read verifies them (flush=%s, %s)',
  async (flush, crash) => {
    const { node, log: before, disk } = await checkpointed({ flush });
    append(before, 3);
    await node.sync(before);
    disk.rot(SEGMENT, 100);
    const log = await node.reopenLog(crash);
    expect([log.failed, log.logEndOffset, log.epochs]).toEqual([undefined, 11, before.epochs]);
    expect(append(log, 3, VALUE, 8)).toMatchObject({ duplicate: true, baseOffset: 8 });
    expect(await node.settle(log.offsetForTimestamp(1007))).toMatchObject({ offset: 7 });
    await expect(node.read(log, 0)).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
    await wait(node, 6000);
    expect((await node.reopenLog('process')).failed).toBe('corrupt');
  },
);

test('the scrubber finds corruption in the skipped bytes of the active segment', async () => {
  const { node, disk } = await checkpointed();
  disk.rot(SEGMENT, 100);
  const log = await node.reopenLog('process');
  log.setOnAllReplicas(true, true);
  expect(log.failed).toBeUndefined();
  await wait(node, 61_000);
  expect(log.failed).toBe('corrupt');
});

test('open and aborted transactions survive in a checkpoint', async () => {
  const { node, log: before, disk } = await checkpointed();
  for (const producerId of [8, 9]) {
    const bytes = batch(['t'], { producerId, producerEpoch: 0, baseSequence: 0, transactional: true });
    before.appendAsLeader(bytes, 2, 1000, { verification: { entry: undefined } });
  }
  const marker = {
    producerId: 8,
    producerEpoch: 0,
    coordinatorEpoch: 1,
    isCommit: false,
    transactionVersion: 0,
  };
  before.appendMarker(marker, 2, 1000);
  const checkpointEnd = () =>
    decodeSegmentCheckpoint(disk.peek(CHECKPOINT) as Uint8Array, 1)?.index.endOffset;
  await wait(node);
  expect(checkpointEnd()).toBe(10);
  before.setHighWatermark(13);
  await wait(node, 6000);
  expect(checkpointEnd()).toBe(13);
  const log = await node.reopenLog('power');
  expect(log.lastStableOffset).toBe(11);
  expect(log.abortedBetween(0, 13)).toEqual([{ producerId: 8, firstOffset: 10, lastOffset: 12 }]);
});

test('a truncation above the checkpoint does not scan the segment', async () => {
  const { node, log, disk } = await checkpointed();
  append(log, 2);
  append(log, 2);
  await node.sync(log);
  disk.rot(SEGMENT, 100);
  await node.settle(log.truncateTo(11));
  expect(log.producer(7)?.batches.map(({ baseOffset }) => baseOffset)).toEqual([6, 7, 8, 9, 10]);
});

test('a power loss at any time during a truncation below the checkpoint and a refill leaves a valid log', async () => {
  for (let step = 0; step < 40; step++) {
    const { node, log: before } = await checkpointed({}, {}, step);
    void before.truncateTo(4).then(() => append(before, 3, VALUE.repeat(10)));
    await wait(node, step / 2);
    const log = await node.reopenLog('power');
    expect(step === 39 ? [5] : [4, 5, 10]).toContain(log.logEndOffset);
    expect(await node.readAll(log)).toHaveLength(log.logEndOffset);
    expect(log.producer(7)?.batches.at(-1)?.lastSequence).toBe(log.logEndOffset - 1);
  }
});

test('a power loss discards a checkpoint of records that were not fsynced', async () => {
  const { node, disk } = await checkpointed({ flush: 'os' });
  expect(disk.peek(CHECKPOINT)).toBeDefined();
  disk.survival = { kept: 1, torn: 0 };
  await node.reopenLog('power');
  expect(disk.peekDurable(CHECKPOINT)).toBeUndefined();
});

test('compaction discards the checkpoint of a segment that it rewrites', async () => {
  const { node, log, disk } = await checkpointed({ isCompacted: true, segmentMs: 1000 });
  expect(disk.peek(CHECKPOINT)).toBeDefined();
  await wait(node, 90_000);
  expect(await node.readAll(log)).toHaveLength(1);
  expect(disk.peekDurable(CHECKPOINT)).toBeUndefined();
});

test('a corrupt checkpoint costs only a full scan', async () => {
  const { node, disk } = await checkpointed();
  const valid = (disk.peek(CHECKPOINT) as Uint8Array).slice();
  const resealed = fc.property(fc.nat(valid.length - 1), fc.nat(255), (position, byte) => {
    const bytes = valid.with(position, byte);
    new DataView(bytes.buffer).setUint32(0, crc32c(bytes.subarray(4)));
    expect([undefined, 10]).toContain(decodeSegmentCheckpoint(bytes, 1)?.index.endOffset);
    expect(decodeSegmentCheckpoint(valid.subarray(0, position), 1)).toBeUndefined();
  });
  await fc.assert(resealed, { numRuns: 300 });
  disk.rot(CHECKPOINT, 13);
  expect(await node.readAll(await node.reopenLog('process'))).toHaveLength(10);
});

test('no checkpoint is written while a scan is cheap', async () => {
  const { disk } = await checkpointed({}, { recoveryScanBytes: 100_000 });
  expect(disk.peek(CHECKPOINT)).toBeUndefined();
});

test('checkpoints wait for the feature level, and a cycle writes only the most useful ones', async () => {
  const node = new TestNode(1, {}, { recoveryScanBytes: 0 });
  const directory = await node.open();
  node.policy.mayCheckpoint = () => false;
  for (let partition = 0; partition <= CHECKPOINTS_PER_CYCLE_MAX; partition++) {
    const log = await node.settle(directory.create(TOPIC, partition, node.config));
    append(log, 0, 'x'.repeat(partition));
    log.setHighWatermark(1);
  }
  const count = () =>
    [...node.node.disk.files().keys()].filter((path) => path.endsWith('segment-checkpoint')).length;
  await wait(node);
  expect(count()).toBe(0);
  node.policy.mayCheckpoint = () => true;
  await node.world.runUntil(() => count() > 0, 5000);
  await wait(node, CHECKPOINT_CYCLE_MS);
  expect([count(), node.node.disk.peek(CHECKPOINT)]).toEqual([CHECKPOINTS_PER_CYCLE_MAX, undefined]);
  await wait(node);
  expect(count()).toBe(CHECKPOINTS_PER_CYCLE_MAX + 1);
});

test('a thinned index is bounded and still points to batches', () => {
  const index = new SegmentIndex(0, 1);
  for (let i = 0; i < 1000; i++) index.add({ baseOffset: i, lastOffset: i, sizeBytes: 100, maxTimestamp: i });
  expect(index.thinned(10).count).toBe(9);
  expect(index.thinned(10).floorByTimestamp(555)).toEqual({ offset: 500, position: 50_000 });
});

test('a truncation that a killed process did not fsync is durable before the segment rolls', async () => {
  const { node, log: first, disk } = await checkpointed({ segmentBytes: 8000 }, { recoveryScanBytes: 1e9 });
  const { sizeBytes } = first;
  void first.truncateTo(4);
  await node.world.runUntil(() => (disk.peek(SEGMENT)?.length ?? 0) < sizeBytes, 1000);
  const second = await node.reopenLog('process');
  append(second, 3, VALUE.repeat(10));
  await wait(node, 6000);
  expect(second.segmentCount).toBe(2);
  disk.survival = { kept: 0, torn: 0 };
  const values = await node.readAll(await node.reopenLog('power'));
  expect(values.map(([, value]) => value.length)).toEqual([600, 600, 600, 600, 6000]);
});

test('a power loss after recovery does not undo a truncation that a killed process did not fsync', async () => {
  const { node, log, disk } = await checkpointed({}, { recoveryScanBytes: 1e9 });
  const { sizeBytes } = log;
  void log.truncateTo(4);
  await node.world.runUntil(() => (disk.peek(SEGMENT)?.length ?? 0) < sizeBytes, 1000);
  expect((await node.reopenLog('process')).logEndOffset).toBe(4);
  disk.survival = { kept: 0, torn: 0 };
  expect((await node.reopenLog('power')).logEndOffset).toBe(4);
});
