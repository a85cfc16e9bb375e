/** Compaction on a worker thread, and the fallback when that thread fails. */

import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { nodeRandom as random } from '../../../../src/core/platform/crypto/random.ts';
import { nodeDisk as disk } from '../../../../src/core/platform/disk/node-disk.ts';
import type { BackgroundThread, Disk, Logger } from '../../../../src/core/platform/ports.ts';
import { startBackgroundThread } from '../../../../src/core/platform/process/background-thread.ts';
import { nodeClock as clock } from '../../../../src/core/platform/time/clock.ts';
import { nodeTimers as timers } from '../../../../src/core/platform/time/timers.ts';
import { createWorkHandler } from '../../../../src/core/storage/log/compaction/work-thread.ts';
import { DEFAULT_LOG_CONFIG } from '../../../../src/core/storage/log/log-config.ts';
import { LogDirectory } from '../../../../src/core/storage/log/log-directory.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { batch, PERMIT_ALL, TestNode, TOPIC, valuesIn } from './support.ts';

const KEYS = 7;
const RECORDS = 40;
const CONFIG = { isCompacted: true, segmentBytes: 400, minCleanableDirtyRatio: 0 };
const LIMITS = { tailCacheBytesMax: 0, compactionBytesPerSecondMax: 1e9, compactionIntervalMs: 1e9 };

function fill(log: PartitionLog): void {
  for (let i = 0; i < RECORDS; i++)
    log.appendAsLeader(batch([`value ${i}`], { key: `key ${i % KEYS}` }), 1, 1000);
}

/** Asserts that the newest record of each key is retained and that most others were removed. */
function expectCompacted(values: readonly [number, string][]): void {
  const newest = Array.from({ length: KEYS }, (_, i) => RECORDS - KEYS + i);
  expect(values).toEqual(expect.arrayContaining(newest.map((offset) => [offset, `value ${offset}`])));
  expect(values.length).toBeLessThan(RECORDS / 2);
}

test('a worker thread compacts logs on a real disk', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'odradek-compaction-'));
  const program = `${dir}/thread.mjs`;
  await build({
    entryPoints: ['src/core/storage/log/compaction/thread.ts'],
    outfile: program,
    bundle: true,
    platform: 'node',
    format: 'esm',
    logLevel: 'error',
    external: ['@hpcc-js/wasm-zstd', '@node-rs/crc32', 'lz4-napi', 'snappy'],
  });
  const warnings: string[] = [];
  const logger: Logger = {
    debug: () => {},
    info: () => {},
    warn: (_, message) => warnings.push(message),
    error: (_, message) => warnings.push(message),
    child: () => logger,
  };
  const requests: unknown[] = [];
  const startCompactionThread = (): BackgroundThread => {
    const thread = startBackgroundThread(program);
    const ask = (request: unknown) => {
      requests.push(request);
      return thread.ask(request);
    };
    return { ...thread, ask };
  };
  const directory = await LogDirectory.open({
    policy: PERMIT_ALL,
    disk,
    clock,
    timers,
    random,
    logger,
    startCompactionThread,
    limits: LIMITS,
    dir: `${dir}/log`,
    crash: (error) => warnings.push(String(error)),
  });
  const log = await directory.create(TOPIC, 0, { ...DEFAULT_LOG_CONFIG, retentionMs: -1, ...CONFIG });
  fill(log);
  await expect.poll(() => log.syncedOffset).toBe(RECORDS);
  log.setHighWatermark(RECORDS);
  const { sizeBytes } = log;
  // Retry, because a segment is compacted only after its data, index and producer snapshot are on disk.
  await expect
    .poll(async () => {
      await directory.compact(1000);
      return log.sizeBytes;
    })
    .toBeLessThan(sizeBytes / 2);
  const values: [number, string][] = [];
  for (let offset = 0; offset < RECORDS;) {
    const { records, nextOffset } = await log.read(offset, 2 ** 20, RECORDS);
    values.push(...valuesIn(records));
    offset = nextOffset;
  }
  expectCompacted(values);
  expect(requests.length).toBeGreaterThan(10);
  await directory.close();
  const left = await readdir(`${dir}/log/${TOPIC}-0`);
  expect(left.filter((name) => /tmp|swap/.test(name))).toEqual([]);
  expect(warnings).toEqual([]);
  await rm(dir, { recursive: true });
});

/** A fake worker that runs the steps on the same disk and fails at one of them. */
function threadThatFails(on: Disk, atStep: number): BackgroundThread {
  const handle = createWorkHandler(on);
  let steps = 0;
  return {
    ask: async (request) => {
      if (steps++ >= atStep) throw new Error('the thread is gone');
      return structuredClone(await handle(structuredClone(request)));
    },
    end: () => {},
  };
}

test('one thread serves all runs, and ends when the directory closes', async () => {
  const node = new TestNode(1, CONFIG, LIMITS);
  const { platform } = node.node;
  const events: string[] = [];
  const startCompactionThread = () => {
    events.push('start');
    return {
      ...threadThatFails(platform.disk, Number.POSITIVE_INFINITY),
      end: () => void events.push('end'),
    };
  };
  const options = { ...platform, dir: '/data/log', limits: LIMITS, startCompactionThread };
  const directory = await node.settle(
    LogDirectory.open({ ...options, config: node.config, policy: node.policy }),
  );
  for (const partition of [0, 1]) {
    const log = await node.settle(directory.create(TOPIC, partition, node.config));
    fill(log);
    await node.sync(log);
    log.setHighWatermark(RECORDS);
    await node.world.run(node.world.nowMs + 100);
    await node.settle(directory.compact(1000));
    expectCompacted(await node.readAll(log));
  }
  expect(events).toEqual(['start']);
  await node.settle(directory.close());
  expect(events).toEqual(['start', 'end']);
});

test('if the worker thread fails at any step, compaction logs it and runs on the main thread', async () => {
  let failures = 0;
  for (let atStep = 0; failures === atStep; atStep++) {
    const node = new TestNode(1, CONFIG, LIMITS);
    const { platform } = node.node;
    const startCompactionThread = () => threadThatFails(platform.disk, atStep);
    const options = { ...platform, dir: '/data/log', limits: LIMITS, startCompactionThread };
    const directory = await node.settle(
      LogDirectory.open({ ...options, config: node.config, policy: node.policy }),
    );
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    fill(log);
    await node.sync(log);
    log.setHighWatermark(RECORDS);
    await node.world.run(node.world.nowMs + 100);
    await node.settle(directory.compact(1000));
    expectCompacted(await node.readAll(log));
    const lines = node.world.log.filter(({ message }) => message.startsWith('Compacting on the main thread'));
    failures += lines.length;
  }
  expect(failures).toBeGreaterThan(10);
});
