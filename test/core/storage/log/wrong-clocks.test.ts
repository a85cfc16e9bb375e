/** A log deletes by age only while the time is agreed, and outlives the dates that a wrong clock has left. */

import { expect, test, vi } from 'vitest';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import type { LogConfig } from '../../../../src/core/storage/log/log-config.ts';
import { LogDirectory } from '../../../../src/core/storage/log/log-directory.ts';
import { AgedOffsets } from '../../../../src/core/storage/log/retention/aged-offsets.ts';
import { AgreedClock, DAY_MS, START_MS, YEAR_MS } from '../../platform/support/agreed-clock.ts';
import { type BatchOptions, batch, TestNode, TOPIC } from './support.ts';

const PERIOD_MS = 10_000;
const LIMITS = { producerExpirationMs: PERIOD_MS, retentionIntervalMs: 1e9, compactionIntervalMs: 1e9 };
const COMPACTED = { isCompacted: true, segmentBytes: 100, minCleanableDirtyRatio: 0 };
const PRODUCER = { producerId: 7, producerEpoch: 0, baseSequence: 0 };

async function start(config: Partial<LogConfig>) {
  const node = new TestNode(1, { timestampAfterMaxMs: 3_600_000, ...config }, LIMITS);
  const clock = new AgreedClock({ monotonicMs: () => node.world.nowMs });
  const open = async () => {
    const options = { ...node.node.platform, clock, dir: '/data/log', limits: LIMITS, policy: node.policy };
    const directory = await node.settle(LogDirectory.open(options));
    return { directory, log: await node.settle(directory.create(TOPIC, 0, node.config)) };
  };
  const t = {
    node,
    clock,
    ...(await open()),
    async append(bytes: Uint8Array) {
      t.log.appendAsLeader(bytes, 1, clock.wallMs());
      await node.sync(t.log);
      t.log.setHighWatermark(t.log.logEndOffset);
    },
    write: (options: BatchOptions = {}) =>
      t.append(batch(['x'.repeat(60)], { timestamp: clock.wallMs(), ...options })),
    /** Lets time pass, and then runs retention and compaction. */
    async check(afterMs = 100) {
      await node.world.run(node.world.nowMs + afterMs);
      await node.settle(t.directory.applyRetention(clock.wallMs()));
      await node.settle(t.directory.compact(clock.wallMs()));
    },
    async restart() {
      node.crash('process');
      Object.assign(t, await open());
      t.log.setHighWatermark(t.log.logEndOffset);
    },
    offsets: async () => (await node.readAll(t.log)).map(([offset]) => offset),
  };
  return t;
}

test('only size deletes while the time is not agreed', async () => {
  const t = await start({ segmentBytes: 100, retentionMs: PERIOD_MS, retentionBytes: 200 });
  await t.write(PRODUCER);
  for (let i = 0; i < 3; i++) await t.write();
  t.clock.guess(8 * DAY_MS);
  await t.check();
  expect([await t.offsets(), t.log.producers().length]).toEqual([[2, 3], 1]);
  t.clock.agree(8 * DAY_MS);
  await t.check();
  expect([await t.offsets(), t.log.producers().length]).toEqual([[], 0]);
});

test('a pass that read the clock before the agreement deletes nothing by age', async () => {
  const t = await start({ retentionMs: PERIOD_MS });
  await t.write();
  t.clock.guess(8 * DAY_MS);
  const pass = t.directory.applyRetention(t.clock.wallMs());
  t.clock.agree();
  await t.node.settle(pass);
  expect(await t.offsets()).toEqual([0]);
});

test.each([-START_MS, -8 * DAY_MS, YEAR_MS])(
  'what recovery dated %i ms off lasts for one more period',
  async (errorMs) => {
    const t = await start({ retentionMs: PERIOD_MS });
    await t.write({ ...PRODUCER, timestamp: -1 });
    t.clock.guess(errorMs);
    await t.restart();
    t.clock.agree();
    await t.check();
    await t.check(PERIOD_MS / 2);
    expect([await t.offsets(), t.log.producers().length]).toEqual([[0], 1]);
    await t.check(PERIOD_MS);
    expect([await t.offsets(), t.log.producers().length]).toEqual([[], 0]);
  },
);

test('compaction waits for the agreement, and for its lag, but not for timestamps in the future', async () => {
  const t = await start({ ...COMPACTED, minCompactionLagMs: PERIOD_MS, segmentMs: 1_000 });
  t.clock.agree(YEAR_MS);
  for (let i = 0; i < 3; i++) await t.write({ key: 'k' });
  t.clock.guess(2 * YEAR_MS);
  await t.check();
  t.clock.agree();
  await t.check();
  expect(await t.offsets()).toEqual([0, 1, 2]);
  await t.check(PERIOD_MS);
  expect(await t.offsets()).toEqual([2]);
});

test('a delete horizon in the future counts from now', async () => {
  const t = await start({ ...COMPACTED, deleteRetentionMs: PERIOD_MS });
  const builder = new RecordBatchBuilder({ sizeBytesMax: 100 });
  builder.tryAppend({ timestamp: t.clock.wallMs(), key: Uint8Array.of(1), value: null });
  await t.append(builder.build());
  for (const key of 'ab') await t.write({ key });
  t.clock.agree(YEAR_MS);
  await t.check();
  t.clock.agree();
  await t.check();
  expect(await t.offsets()).toEqual([0, 1, 2]);
  await t.check(PERIOD_MS);
  expect(await t.offsets()).toEqual([1, 2]);
});

test('a timestamp is rejected permanently only by an agreed time', async () => {
  const t = await start({});
  const write = () => t.write({ timestamp: START_MS + DAY_MS });
  t.clock.guess(0);
  await expect(write()).rejects.toMatchObject({ code: 'NOT_ENOUGH_REPLICAS' });
  t.clock.agree();
  await expect(write()).rejects.toMatchObject({ code: 'INVALID_TIMESTAMP' });
});

test('a guess dates no record', async () => {
  const t = await start({ timestampType: 'LogAppendTime' });
  t.clock.guess(-8 * DAY_MS);
  await expect(t.write()).rejects.toMatchObject({ code: 'NOT_ENOUGH_REPLICAS' });
});

test('a full disk overrides the hold of a backup only if the other replicas cannot accept writes', async () => {
  const t = await start({ retentionMs: PERIOD_MS });
  t.node.policy.isHeld = () => true;
  await t.write();
  t.log.isDispensable = () => true;
  vi.spyOn(t.log, 'hasRoom', 'get').mockReturnValue(false);
  await t.check(2 * PERIOD_MS);
  expect(t.log.logStartOffset).toBe(0);
  t.log.isDispensable = () => false;
  await t.check();
  expect(t.log.logStartOffset).toBe(1);
});

test('a record from the future holds back a search by age for one period, and later records stay', async () => {
  const t = await start({});
  const aged = new AgedOffsets(t.clock);
  const first = { offset: 0, timestamp: START_MS + YEAR_MS };
  const endOfOlder = () => aged.endOfOlder(t.log, t.clock.wallMs() - PERIOD_MS, first);
  await t.write();
  expect(endOfOlder()).toBe(0);
  await t.check(PERIOD_MS + 1);
  await t.write();
  expect(endOfOlder()).toBe(1);
});
