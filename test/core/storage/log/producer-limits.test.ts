import { describe, expect, test, vi } from 'vitest';
import { nodeDigests } from '../../../../src/core/platform/crypto/digests.ts';
import { stampBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import { storedProducerId } from '../../../../src/core/security/producer-ids.ts';
import { DEFAULT_LOG_LIMITS, type LogLimits } from '../../../../src/core/storage/log/log-config.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { DroppedProducers } from '../../../../src/core/storage/log/producers/dropped-producers.ts';
import type { CheckOptions } from '../../../../src/core/storage/log/producers/producer-states.ts';
import { batch, TestNode, TOPIC } from './support.ts';

const NOW = 1_800_000_000_000;
const DAY_MS = 86_400_000;
const RETRY_WINDOW_MS = DEFAULT_LOG_LIMITS.producerRetryWindowMs;

async function start(limits: Partial<LogLimits>, count = 1) {
  const node = new TestNode(1, {}, limits);
  const directory = await node.open();
  const created = Array.from({ length: count }, (_, index) => directory.create(TOPIC, index, node.config));
  const logs = await node.settle(Promise.all(created));
  return { node, directory, logs, log: logs[0] as PartitionLog };
}

/** Advances the monotonic clock, without the cost of the timers that would fire meanwhile. */
function pass({ node }: TestNode, ms: number): void {
  const { clock } = node.platform;
  const nowMs = clock.monotonicMs() + ms;
  vi.spyOn(clock, 'monotonicMs').mockReturnValue(nowMs);
}

interface Write extends CheckOptions {
  readonly baseSequence?: number;
  readonly transactional?: boolean;
  readonly timestamp?: number;
  readonly wallMs?: number;
}

const batchOf = (producerId: number, { baseSequence = 0, transactional = false, timestamp = NOW }: Write) =>
  batch(['a'], { producerId, producerEpoch: 0, baseSequence, transactional, timestamp });

/** Returns `stored`, `duplicate` or the error. */
function write(log: PartitionLog, producerId: number, options: Write = {}): string {
  const checks = { ...options, verification: { entry: log.producer(producerId) } };
  try {
    const { duplicate } = log.appendAsLeader(batchOf(producerId, options), 0, options.wallMs ?? NOW, checks);
    return duplicate ? 'duplicate' : 'stored';
  } catch (error) {
    return `${(error as { code: string }).code}: ${(error as Error).message}`;
  }
}

function replicate(log: PartitionLog, producerId: number, options: Write = {}): void {
  const bytes = batchOf(producerId, options);
  stampBatch(bytes, 0, log.logEndOffset, 0);
  log.appendAsFollower(bytes);
}

const range = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at);
const countStored = (results: readonly string[]) => results.filter((result) => result === 'stored').length;
const idsIn = (log: PartitionLog) => log.producers().map(({ producerId }) => producerId);
const storedId = (name: string, id: number) => storedProducerId(nodeDigests, 'secret', name, id);
const FULL = /^NOT_ENOUGH_REPLICAS: .*limits\.producerStatesMax/;

describe('a leader at its limit', () => {
  test('rejects new producers, and still serves and deduplicates the others', async () => {
    const { node, logs } = await start({ producerStatesMax: 12 }, 4);
    const results = range(0, 20).flatMap((id) => logs.map((log) => write(log, id)));
    expect(countStored(results)).toBe(12);
    expect(results.at(-1)).toMatch(FULL);
    for (const log of logs) {
      expect([write(log, 0), write(log, 0, { baseSequence: 1 })]).toEqual(['duplicate', 'stored']);
      expect(write(log, -1, { baseSequence: -1 })).toBe('stored');
    }
    await node.world.runUntil(() => false, 6000);
    expect(JSON.stringify(node.world.log)).toMatch(/Rejected new producers at limits.producerStatesMax/);
  });

  test('gives the later batches of a rejected producer the same error', async () => {
    const { log } = await start({ producerStatesMax: 1 });
    write(log, 0);
    for (const baseSequence of [0, 1]) expect(write(log, 1, { baseSequence })).toMatch(FULL);
  });

  test('evicts only after the retry window, and never an open transaction', async () => {
    const { node, log } = await start({ producerStatesMax: 3 });
    for (const id of [0, 1, 2]) write(log, id, { transactional: id === 0 });
    pass(node, RETRY_WINDOW_MS - 1000);
    expect(write(log, 3)).toMatch(FULL);
    write(log, 1, { baseSequence: 1 });
    pass(node, 2000);
    expect(write(log, 3)).toBe('stored');
    expect(write(log, 4)).toMatch(FULL);
    expect(idsIn(log)).toEqual([0, 1, 3]);
  });

  test('finds the idle states in any partition', async () => {
    const { node, logs, log } = await start({ producerStatesMax: 10 }, 2);
    write(logs[1] as PartitionLog, 0);
    pass(node, RETRY_WINDOW_MS + 1000);
    expect(countStored(range(0, 20).map((id) => write(log, id)))).toBe(10);
  });

  test.each([
    ['the wall clock is ahead', { wallMs: NOW + 8 * DAY_MS }],
    ['the timestamps are old', { timestamp: 1000 }],
  ])('forgets nobody if %s', async (_, options) => {
    const { log } = await start({ producerStatesMax: 3 });
    write(log, 0);
    expect(countStored(range(1, 10).map((id) => write(log, id, options)))).toBe(2);
    expect(write(log, 0)).toBe('duplicate');
  });

  test('accepts a steady stream of short-lived producers', async () => {
    const { node, log } = await start({ producerStatesMax: 100 });
    for (const id of range(0, 500)) {
      expect(write(log, id)).toBe('stored');
      pass(node, RETRY_WINDOW_MS / 90);
    }
    expect(idsIn(log).length).toBeLessThanOrEqual(100);
  });
});

test('a partition with many producers evicts only those that have been idle for an hour', async () => {
  const { node, log } = await start({ producersMax: 2, producerStatesMax: 20 });
  for (const id of range(0, 5)) write(log, id);
  pass(node, 3_599_000);
  write(log, 5);
  expect(write(log, 0)).toBe('duplicate');
  pass(node, 2000);
  write(log, 6);
  expect(idsIn(log)).toEqual([5, 6]);
});

describe('with a retry window of a day', () => {
  const producerRetryWindowMs = DAY_MS;

  test('a full node recognizes a retry until the window ends, and names it in its rejections and evictions', async () => {
    const { node, log } = await start({ producerStatesMax: 2, producerRetryWindowMs });
    for (const id of [0, 1]) write(log, id);
    pass(node, DAY_MS - 1000);
    expect(write(log, 2)).toMatch(/^NOT_ENOUGH_REPLICAS: .*limits\.producerRetryWindowMs \(86400000\)/);
    expect(write(log, 0)).toBe('duplicate');
    pass(node, 2000);
    expect(write(log, 2)).toBe('stored');
    await node.world.runUntil(() => false, 6000);
    expect(JSON.stringify(node.world.log)).toMatch(
      /Evicted producer states[^"]*limits.producerRetryWindowMs/,
    );
  });

  test('a partition with many producers keeps them for longer than an hour', async () => {
    const { node, log } = await start({ producersMax: 2, producerStatesMax: 20, producerRetryWindowMs });
    for (const id of range(0, 5)) write(log, id);
    pass(node, DAY_MS - 1000);
    write(log, 5);
    expect(write(log, 0)).toBe('duplicate');
  });

  test('a former follower rejects a producer that it has dropped for as long', async () => {
    const { node, log } = await start({ producerStatesMax: 10, producerRetryWindowMs });
    for (const id of range(0, 30)) replicate(log, id, { timestamp: 1000 });
    pass(node, DAY_MS - 1000);
    expect(write(log, 0)).toMatch(/may have dropped/);
  });
});

describe('a follower with a lower limit than its leader', () => {
  test('keeps the states, and deduplicates as the next leader', async () => {
    const { log } = await start({ producerStatesMax: 10 });
    for (const id of range(0, 20)) replicate(log, id);
    expect(new Set(range(0, 20).map((id) => write(log, id)))).toEqual(new Set(['duplicate']));
    expect(write(log, 20)).toMatch(FULL);
  });

  test('stays bounded, and rejects the producers that it has dropped while they may retry', async () => {
    const { node, log } = await start({ producerStatesMax: 10 });
    for (const id of range(0, 50)) replicate(log, id, { timestamp: 1000 });
    expect(idsIn(log)).toEqual(range(30, 50));
    // A backlog does not keep new producers out.
    expect(write(log, 50)).toBe('stored');
    pass(node, RETRY_WINDOW_MS - 1000);
    expect(countStored(range(0, 51).map((id) => write(log, id)))).toBe(0);
    pass(node, 2000);
    expect(write(log, 0, { baseSequence: 1, allowAnySequence: true })).toBe('stored');
  });
});

describe.each(['crash', 'shutdown'])('after a %s', (after) => {
  async function restarted(producerStatesMax: number) {
    const limits = { producerStatesMax: 100 };
    const { node, directory, logs } = await start(limits, 5);
    for (const log of logs) {
      for (const id of range(0, 20)) write(log, id, { timestamp: 1000 });
      await node.sync(log);
    }
    if (after === 'shutdown') await node.settle(directory.close());
    node.crash('process');
    limits.producerStatesMax = producerStatesMax;
    return { node, logs: [...(await node.open()).all()] };
  }

  test('a full node keeps all states, and accepts new producers', async () => {
    const { logs } = await restarted(100);
    expect(countStored(range(20, 50).flatMap((id) => logs.map((log) => write(log, id))))).toBe(100);
    for (const log of logs) expect(write(log, 0)).toBe('duplicate');
  });

  test('a node with a far lower limit stays bounded, and stores no retry', async () => {
    const { node, logs } = await restarted(10);
    expect(logs.flatMap(idsIn)).toHaveLength(20);
    expect(countStored(range(0, 20).flatMap((id) => logs.map((log) => write(log, id))))).toBe(0);
    pass(node, RETRY_WINDOW_MS + 1000);
    expect(write(logs[0] as PartitionLog, 20)).toBe('stored');
  });
});

describe('end users', () => {
  test('with a key pattern have their own limit over all logs', async () => {
    const { logs, log } = await start({ endUsersProducersMax: 10, producerStatesMax: 10 }, 2);
    const results = range(0, 20).flatMap((user) => logs.map((each) => write(each, storedId(`${user}`, 1))));
    expect(countStored(results)).toBe(10);
    expect(results.at(-1)).toMatch(/^NOT_ENOUGH_REPLICAS: .*limits\.endUsersProducersMax/);
    expect([write(log, storedId('0', 1)), write(log, 1)]).toEqual(['duplicate', 'stored']);
  });

  test('with a key pattern leave room for each other, and keep all their states', async () => {
    const { log } = await start({ endUsersProducersMax: 200 });
    expect(countStored(range(0, 300).map((id) => write(log, storedId('eve', id))))).toBe(100);
    expect([write(log, storedId('eve', 0)), write(log, storedId('ada', 0))]).toEqual(['duplicate', 'stored']);
  });

  test('without a key pattern leave room for each other, and half of it to services', async () => {
    const { log } = await start({ producerStatesMax: 200 });
    expect(countStored(range(0, 300).map((id) => write(log, id, { endUser: 'eve' })))).toBe(50);
    expect(countStored(range(300, 600).map((id) => write(log, id, { endUser: `${id}` })))).toBe(50);
    expect(countStored(range(600, 900).map((id) => write(log, id)))).toBe(100);
  });
});

test('the filter of dropped producers misses no id, and rarely has a false one', () => {
  const dropped = new DroppedProducers(() => 600, 1000);
  const ids = range(0, 20_000).map((serial) => 2 ** 52 + serial * 2 ** 19);
  dropped.add(ids.slice(0, 10_000), 0);
  const found = (some: number[], nowS: number) => some.filter((id) => dropped.mayHave(id, nowS)).length;
  expect(found(ids.slice(0, 10_000), 600)).toBe(10_000);
  expect(found(ids.slice(10_000), 600)).toBeLessThan(100);
  expect(found(ids, 601)).toBe(0);
});

test('the backlog of one partition does not keep new producers out of the others', async () => {
  const { logs } = await start({ producerStatesMax: 10 }, 2);
  const [copied, other] = logs as [PartitionLog, PartitionLog];
  for (const id of range(0, 3000)) replicate(copied, id, { timestamp: 1000 });
  expect(countStored(range(5000, 5005).map((id) => write(other, id)))).toBe(5);
});
