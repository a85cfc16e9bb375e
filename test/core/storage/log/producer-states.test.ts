import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { silentMeter } from '../../../../src/core/platform/metrics/silent-meter.ts';
import { readBatchHeader, stampBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import {
  decodeProducers,
  encodeProducers,
} from '../../../../src/core/storage/log/checkpoints/checkpoint-format.ts';
import { DEFAULT_LOG_LIMITS } from '../../../../src/core/storage/log/log-config.ts';
import type { LogDirectory } from '../../../../src/core/storage/log/log-directory.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { ProducerLimiter } from '../../../../src/core/storage/log/producers/producer-limits.ts';
import { addSequence, ProducerStates } from '../../../../src/core/storage/log/producers/producer-states.ts';
import { batch, TestNode, TOPIC } from './support.ts';

const SEQUENCE_MAX = 0x7fffffff;
/** A placeholder for the batch bytes, which `update` reads only for control batches. */
const NO_MARKER = new Uint8Array(0);

function header(baseSequence: number, count = 1, producerEpoch = 0, producerId = 7, baseOffset = 0) {
  const bytes = batch(Array.from({ length: count }, String), { producerId, producerEpoch, baseSequence });
  stampBatch(bytes, 0, baseOffset, 0);
  return readBatchHeader(bytes);
}

const newStates = () =>
  new ProducerStates(
    new ProducerLimiter({
      limits: DEFAULT_LOG_LIMITS,
      clock: { monotonicMs: () => 0 },
      logger: silentLogger,
      meter: silentMeter,
      tables: () => [],
    }),
  );

describe('the producer state', () => {
  test('an unknown producer must start at sequence 0 and continue without gaps', () => {
    const states = newStates();
    expect(() => states.check(header(41))).toThrow(expect.objectContaining({ code: 'UNKNOWN_PRODUCER_ID' }));
    expect(states.check(header(0, 42))).toBeUndefined();
    states.update(header(0, 42), NO_MARKER, 0);
    expect(states.check(header(42))).toBeUndefined();
    expect(() => states.check(header(43))).toThrow(
      expect.objectContaining({ code: 'OUT_OF_ORDER_SEQUENCE_NUMBER' }),
    );
    expect(() => states.check(header(40))).toThrow(
      expect.objectContaining({ code: 'OUT_OF_ORDER_SEQUENCE_NUMBER' }),
    );
  });

  test('fences older epochs and requires a new epoch to start at sequence 0', () => {
    const states = newStates();
    states.update(header(0, 3, 2), NO_MARKER, 0);
    expect(() => states.check(header(3, 1, 1))).toThrow(
      expect.objectContaining({ code: 'INVALID_PRODUCER_EPOCH' }),
    );
    expect(() => states.check(header(3, 1, 3))).toThrow(
      expect.objectContaining({ code: 'OUT_OF_ORDER_SEQUENCE_NUMBER' }),
    );
    expect(states.check(header(0, 1, 3))).toBeUndefined();
  });

  test('sequences wrap around', () => {
    expect(addSequence(SEQUENCE_MAX, 1)).toBe(0);
    const states = newStates();
    states.update(header(SEQUENCE_MAX - 1, 4), NO_MARKER, 0);
    expect(states.check(header(2))).toBeUndefined();
    expect(states.check(header(SEQUENCE_MAX - 1, 4))).toMatchObject({ baseOffset: 0, lastOffset: 3 });
  });

  test('producers are listed by their last activity, and idle ones expire', () => {
    const states = newStates();
    for (const [producerId, at] of [1, 2, 1, 3].entries())
      states.update(header(0, 1, 0, at), NO_MARKER, producerId);
    expect(states.entries().map(({ producerId }) => producerId)).toEqual([2, 1, 3]);
    states.expire(3);
    expect(states.entries().map(({ producerId }) => producerId)).toEqual([3]);
  });

  test('an evicted producer may continue if allowed, and is then tracked on followers too', () => {
    for (const states of [newStates(), newStates()]) {
      states.update(header(0, 41), NO_MARKER, 0);
      states.expire(1);
      expect(states.check(header(41), { allowAnySequence: true })).toBeUndefined();
      states.update(header(41), NO_MARKER, 2);
      expect(states.check(header(41), { allowAnySequence: true })).toMatchObject({ firstSequence: 41 });
      expect(states.check(header(42))).toBeUndefined();
      expect(() => states.check(header(43), { allowAnySequence: true })).toThrow(/expected 42/);
    }
  });

  test('a snapshot preserves all state, and a corrupt snapshot is rejected', () => {
    const states = newStates();
    for (let i = 0; i < 8; i++) states.update(header(i * 2, 2, 1, 5 + (i % 2), i * 2), NO_MARKER, i);
    const snapshot = { producers: states.entries(), aborted: [] };
    const bytes = encodeProducers(snapshot);
    expect(decodeProducers(bytes)).toEqual(snapshot);
    for (let at = 0; at < bytes.length; at++) {
      const corrupt = bytes.slice();
      corrupt[at] = (corrupt[at] ?? 0) ^ 1;
      expect(decodeProducers(corrupt)).toBeUndefined();
      expect(decodeProducers(bytes.slice(0, at))).toBeUndefined();
    }
  });
});

describe('retries of an idempotent producer', () => {
  const often = ['send', 'send', 'send', 'retry', 'retry', 'retry'] as const;
  const seldom = ['other', 'sync', 'process', 'power', 'clean', 'truncate', 'follow', 'expire'] as const;
  const steps = fc.array(fc.tuple(fc.constantFrom(...often, ...seldom), fc.integer({ min: 0, max: 4 })), {
    minLength: 5,
    maxLength: 40,
  });

  test('are deduplicated after a crash, when only the log has the producer state', async () => {
    const node = new TestNode(1);
    const sent = () => batch(['once'], { producerId: 9, producerEpoch: 0, baseSequence: 0 });
    const log = await node.openLog();
    log.appendAsLeader(sent(), 1, 0);
    await node.sync(log);
    const recovered = await node.reopenLog('process');
    expect(recovered.appendAsLeader(sent(), 2, 0)).toEqual({ baseOffset: 0, lastOffset: 0, duplicate: true });
  });

  test('are deduplicated for the last five batches after restarts, truncations and retention, and on a follower', async () => {
    await fc.assert(
      fc.property(fc.integer(), steps, async (seed, list) => {
        const node = new TestNode(seed, { segmentBytes: 500 }, { tailCacheBytesMax: 300 });
        let directory = await node.open();
        let log: PartitionLog = await node.settle(directory.create(TOPIC, 0, node.config));
        let epoch = 1;
        /** The producer's batches that are still in the log, in order. */
        const sent: { baseSequence: number; count: number; baseOffset: number }[] = [];
        let nextSequence = 0;
        const bytesOf = (baseSequence: number, count: number) =>
          batch(
            Array.from({ length: count }, (_, i) => `${baseSequence}+${i}`),
            { producerId: 9, producerEpoch: 0, baseSequence },
          );
        for (const [step, n] of list) {
          switch (step) {
            case 'send': {
              const result = log.appendAsLeader(bytesOf(nextSequence, n + 1), epoch, 0);
              expect(result.duplicate).toBe(false);
              sent.push({ baseSequence: nextSequence, count: n + 1, baseOffset: result.baseOffset });
              nextSequence = addSequence(nextSequence, n + 1);
              break;
            }
            case 'retry': {
              const again = sent.slice(-5)[n];
              if (again === undefined) break;
              const end = log.logEndOffset;
              const result = log.appendAsLeader(bytesOf(again.baseSequence, again.count), epoch, 0);
              expect(result).toEqual({
                baseOffset: again.baseOffset,
                lastOffset: again.baseOffset + again.count - 1,
                duplicate: true,
              });
              expect(log.logEndOffset).toBe(end);
              break;
            }
            case 'other':
              log.appendAsLeader(batch(['other']), epoch, 0);
              break;
            case 'follow': {
              const bytes = bytesOf(nextSequence, n + 1);
              stampBatch(bytes, 0, log.logEndOffset, epoch);
              sent.push({ baseSequence: nextSequence, count: n + 1, baseOffset: log.logEndOffset });
              log.appendAsFollower(bytes);
              nextSequence = addSequence(nextSequence, n + 1);
              break;
            }
            case 'sync':
              await node.sync(log);
              break;
            case 'expire':
              await node.sync(log);
              log.setHighWatermark(log.logEndOffset);
              log.setConfig({ ...node.config, retentionMs: 0 });
              await node.settle(directory.applyRetention(1_000_000));
              log.setConfig(node.config);
              expect(log.logStartOffset).toBe(log.logEndOffset);
              // Reset the log as a new follower would.
              if (n > 2) await node.settle(log.resetTo(log.logStartOffset, -1, log.producerSnapshot()));
              break;
            case 'process':
            case 'power':
            case 'clean': {
              await node.sync(log);
              if (step === 'clean') await node.settle(directory.close());
              node.crash(step === 'power' ? 'power' : 'process');
              directory = await node.open();
              log = directory.get(TOPIC, 0) ?? expect.fail('the log is gone');
              break;
            }
            case 'truncate': {
              const cut = sent.at(-1 - n);
              if (cut === undefined || cut.baseOffset < log.logStartOffset) break;
              await node.settle(log.truncateTo(cut.baseOffset));
              sent.length = sent.indexOf(cut);
              nextSequence = cut.baseSequence;
              epoch += 1;
              break;
            }
          }
        }
      }),
      { numRuns: 150 },
    );
  });
});

describe('the producer states of deleted segments', () => {
  const sent = (producerId: number) => batch(['a'], { producerId, producerEpoch: 1, baseSequence: 0 });

  function expectKnown(log: PartitionLog): void {
    for (const producerId of [3, 4])
      expect(log.appendAsLeader(sent(producerId), 5, 0)).toMatchObject({ duplicate: true });
  }

  /** Creates two segments below the log start, each with its own producer, and two above it. */
  async function withDeleted(seed: number, isFull: boolean) {
    const node = new TestNode(seed, { segmentBytes: 100 });
    const log = await node.openLog();
    // A full disk prevents the producer snapshot from being written when a segment is rolled.
    if (isFull) node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: '.snapshot' });
    for (const producerId of [3, 4, 5, 6]) log.appendAsLeader(sent(producerId), 4, 0);
    await node.sync(log);
    if (isFull) await node.world.run(node.world.nowMs + 100);
    log.setHighWatermark(2);
    const deleted = log.advanceLogStartOffset(2);
    return { node, log, deleted };
  }

  test('survive a concurrent truncation', async () => {
    for (let steps = 0; steps < 20; steps++) {
      const { node, log, deleted } = await withDeleted(steps, steps % 2 > 0);
      for (let i = 0; i < steps; i++) await node.world.step();
      await node.settle(Promise.all([log.truncateTo(2), deleted]));
      expectKnown(log);
    }
  });

  test('survive a process kill during a concurrent truncation', async () => {
    for (let seed = 0; seed < 60; seed++) {
      const { node, log } = await withDeleted(seed, true);
      for (let i = 0; i < 6 + (seed % 5); i++) await node.world.step();
      log.truncateTo(2).catch(() => {});
      for (let i = 0; i < 14 + (seed % 6); i++) await node.world.step();
      node.crash('process');
      expectKnown((await node.open()).get(TOPIC, 0) ?? expect.fail('gone'));
    }
  });

  test('survive a crash during a concurrent reset', async () => {
    for (let seed = 0; seed < 60; seed++) {
      const { node, log } = await withDeleted(seed, true);
      for (let i = 0; i < seed % 10; i++) await node.world.step();
      log.resetTo(50).catch(() => {});
      for (let i = 0; i < seed / 4; i++) await node.world.step();
      node.crash('process');
      const again = (await node.open()).get(TOPIC, 0);
      if (again?.logEndOffset === 4) expectKnown(again);
    }
  });

  test('survive a crash just after the first retained segment is created', async () => {
    const node = new TestNode(1, { segmentBytes: 100 });
    const log = await node.openLog();
    for (const producerId of [3, 4]) log.appendAsLeader(sent(producerId), 4, 0);
    await node.sync(log);
    await node.world.run(node.world.nowMs + 100);
    // Act like a follower whose leader deleted all records, while the last local segment is still active.
    log.setHighWatermark(2);
    await node.settle(log.advanceLogStartOffset(2));
    log.appendAsLeader(sent(5), 4, 0);
    await node.sync(log);
    node.crash('process');
    expectKnown((await node.open()).get(TOPIC, 0) ?? expect.fail('gone'));
  });

  test('survive a power loss if their only snapshot was written by a clean shutdown', async () => {
    for (let seed = 0; seed < 20; seed++) {
      const node = new TestNode(seed);
      const directory = await node.open();
      const log = await node.settle(directory.create(TOPIC, 0, node.config));
      for (const producerId of [3, 4]) log.appendAsLeader(sent(producerId), 4, 0);
      await node.sync(log);
      log.setHighWatermark(2);
      await node.settle(log.advanceLogStartOffset(2));
      await node.settle(directory.close());
      for (const kind of ['process', 'process', 'power'] as const) {
        node.crash(kind);
        await node.open();
      }
      node.crash('process');
      expectKnown((await node.open()).get(TOPIC, 0) ?? expect.fail('gone'));
    }
  });

  /** Deletes all records by retention, simulates a power loss, and returns the recovered log. */
  async function expireAllAndLosePower(node: TestNode, directory: LogDirectory, log: PartitionLog) {
    log.setHighWatermark(log.logEndOffset);
    log.setConfig({ ...node.config, retentionMs: 0 });
    await node.settle(directory.applyRetention(1_000_000));
    node.crash('power');
    return (await node.open()).get(TOPIC, 0) ?? expect.fail('gone');
  }

  test('survive a power loss that restores the last deleted segment', async () => {
    for (let seed = 0; seed < 20; seed++) {
      const node = new TestNode(seed, { segmentBytes: 100 });
      const directory = await node.open();
      const log = await node.settle(directory.create(TOPIC, 0, node.config));
      for (const producerId of [3, 4]) log.appendAsLeader(sent(producerId), 4, 0);
      await node.sync(log);
      expectKnown(await expireAllAndLosePower(node, directory, log));
    }
  });

  test('survive a graceful shutdown that hits a full disk or is followed by a power loss', async () => {
    for (let seed = 0; seed < 20; seed++) {
      const node = new TestNode(seed, { segmentBytes: 100 });
      const directory = await node.open();
      const log = await node.settle(directory.create(TOPIC, 0, node.config));
      for (const producerId of [3, 4, 5]) log.appendAsLeader(sent(producerId), 4, 0);
      await node.sync(log);
      log.setHighWatermark(2);
      await node.settle(log.advanceLogStartOffset(2));
      await node.settle(log.truncateTo(2));
      if (seed === 0) node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: '.snapshot' });
      await node.settle(directory.close());
      node.crash(seed === 0 ? 'process' : 'power');
      expectKnown((await node.open()).get(TOPIC, 0) ?? expect.fail('gone'));
    }
  });

  test('survive a crash before their snapshot was written', async () => {
    const node = new TestNode(1, { segmentBytes: 100 });
    node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: '.snapshot' });
    const before = await node.openLog();
    for (const producerId of [3, 4, 5]) before.appendAsLeader(sent(producerId), 4, 0);
    await node.sync(before);
    node.crash('process');
    node.node.disk.clearFaults();
    const directory = await node.open();
    const log = directory.get(TOPIC, 0) ?? expect.fail('gone');
    // Empty the active segment, because retention would otherwise roll it.
    await node.settle(log.truncateTo(2));
    expectKnown(await expireAllAndLosePower(node, directory, log));
  });
});
