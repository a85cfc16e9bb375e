/** Logs of state with default segments: how large they get, and how much compaction rewrites for that. */

import { expect, test, vi } from 'vitest';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import type { LogConfig } from '../../../../src/core/storage/log/log-config.ts';
import { batch, TestNode, TOPIC } from './support.ts';

const CHECK_MS = 15_000;
const SLACK_BYTES = 300_000;
const PRODUCER = { producerId: 7, producerEpoch: 0 };
const encoder = new TextEncoder();

const keys = (count: number, from = 0) => Array.from({ length: count }, (_, i) => `key ${from + i}`);

async function changelog(changes: Partial<LogConfig> = {}) {
  const limits = { compactionBytesPerSecondMax: 1e12, compactionIntervalMs: 1e9 };
  const node = new TestNode(1, { isCompacted: true, ...changes }, limits);
  node.policy.holdsState = () => true;
  const directory = await node.open();
  const log = await node.settle(directory.create(TOPIC, 0, node.config));
  let [nowMs, baseSequence, writtenBytes] = [1000, 0, 0];
  /** Writes values of a size, or tombstones, in one transaction. */
  const write = (names: readonly string[], valueBytes: number | null, isCommit = true) => {
    const before = log.sizeBytes;
    const builder = new RecordBatchBuilder({ sizeBytesMax: 2 ** 20, transactional: true });
    const value = valueBytes === null ? null : new Uint8Array(valueBytes);
    for (const name of names) builder.tryAppend({ timestamp: nowMs, key: encoder.encode(name), value });
    const verification = { entry: log.producer(PRODUCER.producerId), hasOwnEpoch: false };
    log.appendAsLeader(builder.build({ ...PRODUCER, baseSequence }), 1, nowMs, { verification });
    log.appendMarker({ ...PRODUCER, isCommit, coordinatorEpoch: 0, transactionVersion: 1 }, 1, nowMs);
    baseSequence += names.length;
    writtenBytes += log.sizeBytes - before;
  };
  const check = async () => {
    await node.sync(log);
    log.setHighWatermark(log.logEndOffset);
    nowMs += CHECK_MS;
    await node.settle(directory.compact(nowMs));
  };
  const passes = () => node.world.log.filter(({ message }) => message === 'Compacted a log');
  const amplification = () =>
    passes().reduce((sum, { fields }) => sum + (fields as { bytesKept: number }).bytesKept, 0) / writtenBytes;
  return { node, directory, log, write, check, passes, amplification };
}

test('updates leave at most twice the state, and rewrite at most twice what they wrote', async () => {
  const { log, write, check, amplification } = await changelog();
  for (let i = 0; i < 100; i++) {
    write(keys(50, (i % 10) * 50), 2000);
    await check();
    expect(log.sizeBytes).toBeLessThan(2 * 500 * 2000);
  }
  expect(amplification()).toBeLessThan(2);
});

test('a state that only grows is rewritten at most three times', async () => {
  const { write, check, amplification } = await changelog();
  for (let i = 0; i < 60; i++) {
    write(keys(50, i * 50), 2000);
    await check();
  }
  expect(amplification()).toBeLessThan(3);
});

test('the markers of small transactions do not pile up', async () => {
  const { log, write, check } = await changelog();
  for (let i = 0; i < 40; i++) {
    for (let commits = 0; commits < 150; commits++) write(['key'], 10);
    await check();
    expect(log.sizeBytes).toBeLessThan(SLACK_BYTES);
  }
});

test('short-lived keys leave only the tombstones of delete.retention.ms', async () => {
  const { log, write, check, amplification } = await changelog({ deleteRetentionMs: 4 * CHECK_MS });
  for (let i = 0; i < 60; i++) {
    write(keys(1000, i * 1000), 100);
    write(keys(1000, i * 1000), null);
    await check();
    expect(log.sizeBytes).toBeLessThan(8 * 1000 * 25 + SLACK_BYTES);
  }
  expect(amplification()).toBeLessThan(1);
});

test('small tombstones free large values', async () => {
  const { log, write, check } = await changelog();
  write(keys(100), 10_000);
  await check();
  write(keys(90), null);
  await check();
  expect(log.sizeBytes).toBeLessThan(11 * 10_000);
});

test('a small, busy key does not keep large values rewriting', async () => {
  const { write, check, passes } = await changelog();
  write(keys(2), 400_000);
  for (let i = 0; i < 200; i++) {
    write(['busy'], 1);
    await check();
  }
  expect(passes().length).toBeLessThan(10);
});

test('segments stay few while compaction waits, and keep the history for the next backup', async () => {
  const { node, log, write, check, passes } = await changelog();
  node.policy.uncompactedSinceMs = () => 0;
  for (let i = 0; i < 32; i++) {
    write(['key'], 300_000);
    await check();
  }
  expect(passes()).toEqual([]);
  expect(log.segmentCount).toBeLessThan(8);
});

test('other logs are compacted only by their segments', async () => {
  const { node, log, write, check } = await changelog();
  node.policy.holdsState = () => false;
  for (let i = 0; i < 4; i++) write(['key'], 300_000);
  await check();
  expect(log.segmentCount).toBe(1);
});

test('the cleaner surveys each log a few times, however many are due', async () => {
  const { node, directory, check, passes } = await changelog({ segmentMs: 1 });
  const surveys = vi.fn(() => undefined);
  for (let partition = 1; partition <= 20; partition++) {
    const log = await node.settle(directory.create(TOPIC, partition, node.config));
    for (const nowMs of [0, 10]) log.appendAsLeader(batch(['value'], { key: 'key' }), 1, nowMs);
    await node.sync(log);
    await node.settle(log.writer.finishRolled());
    log.setHighWatermark(2);
  }
  node.policy.uncompactedSinceMs = surveys;
  await check();
  expect(passes()).toHaveLength(20);
  expect(surveys.mock.calls.length).toBeLessThan(3 * 20);
});

test.each([0, 1, 2, 3, 4, 5])(
  'a replica that has copied the start of transaction %i learns its outcome after compaction',
  async (open) => {
    const outcomes = [true, true, false, true, true, true];
    const { node, directory, log, write, check, passes } = await changelog();
    for (const [i, isCommit] of outcomes.entries()) write([`key ${i}`], 50_000, isCommit);
    const copy = await node.settle(directory.create(TOPIC, 1, { ...node.config, isCompacted: false }));
    const copyTo = async (endOffset: number) => {
      while (copy.logEndOffset < endOffset)
        for (const batch of (await node.read(log, copy.logEndOffset, 1)).records)
          copy.appendAsFollower(batch);
    };
    await copyTo(2 * open + 1);
    await check();
    expect(passes()).toHaveLength(1);
    await copyTo(log.logEndOffset);
    copy.setHighWatermark(log.logEndOffset);
    expect(copy.lastStableOffset).toBe(log.logEndOffset);
    expect(copy.abortedBetween(2 * open, 2 * open + 1)).toHaveLength(outcomes[open] ? 0 : 1);
  },
);
