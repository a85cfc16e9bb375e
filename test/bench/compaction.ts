/**
 * `make bench ONLY=compaction`: measures the throughput and extra memory of compacting small records, with
 * ten versions of each key. Compaction runs on a worker thread, as it does in a node.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { installNativeCrc32c } from '../../src/core/platform/crypto/crc32c.ts';
import { nodeRandom as random } from '../../src/core/platform/crypto/random.ts';
import { nodeDisk as disk } from '../../src/core/platform/disk/node-disk.ts';
import type { Logger } from '../../src/core/platform/ports.ts';
import { startBackgroundThread } from '../../src/core/platform/process/background-thread.ts';
import { packageRoot } from '../../src/core/platform/process/package.ts';
import { nodeClock as clock } from '../../src/core/platform/time/clock.ts';
import { nodeTimers as timers } from '../../src/core/platform/time/timers.ts';
import { crc32cJs, setCrc32c } from '../../src/core/protocol/bytes/crc32c.ts';
import { RecordBatchBuilder } from '../../src/core/protocol/records/record-batch-builder.ts';
import { DEFAULT_LOG_CONFIG } from '../../src/core/storage/log/log-config.ts';
import { LogDirectory } from '../../src/core/storage/log/log-directory.ts';
import { PERMIT_ALL } from '../core/storage/log/support.ts';

const MB = 1e6;
const TOPIC = 'AAAAAAAAAAAAAAAAAAAAAA';
const KEYS = 300_000;
const WRITES_PER_KEY = 10;
const VALUE_BYTES = 100;
const BATCH_RECORDS = 100;

const logger: Logger = {
  debug: () => {},
  info: () => {},
  warn: console.warn,
  error: console.error,
  child: () => logger,
};
const config = {
  ...DEFAULT_LOG_CONFIG,
  isCompacted: true,
  retentionMs: -1,
  segmentBytes: 64 * MB,
  flush: 'os' as const,
};
const dir = mkdtempSync(join(tmpdir(), 'odradek-compaction-'));
try {
  await installNativeCrc32c({ js: crc32cJs, install: setCrc32c }, logger);
  const limits = { compactionBytesPerSecondMax: 1e12, compactionIntervalMs: 1e8, tailCacheBytesMax: 0 };
  const crash = (error: Error) => console.error(error);
  const startCompactionThread = () => startBackgroundThread(`${packageRoot}/dist/log/compaction/thread.js`);
  const options = { disk, clock, timers, random, crash, logger, dir, limits, startCompactionThread };
  const directory = await LogDirectory.open({ ...options, policy: PERMIT_ALL });
  const log = await directory.create(TOPIC, 0, config);
  const value = new Uint8Array(VALUE_BYTES).fill(1);
  for (let written = 0; written < KEYS * WRITES_PER_KEY; written += BATCH_RECORDS) {
    const builder = new RecordBatchBuilder({ sizeBytesMax: MB });
    for (let i = written; i < written + BATCH_RECORDS; i++)
      builder.tryAppend({
        timestamp: 1000,
        key: new TextEncoder().encode(`key ${(i * 7919) % KEYS}`),
        value,
      });
    log.appendAsLeader(builder.build(), 1, clock.wallMs());
    if (written % (100 * BATCH_RECORDS) === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  while (log.syncedOffset < log.logEndOffset) await new Promise((resolve) => setTimeout(resolve, 10));
  log.setHighWatermark(log.logEndOffset);
  await new Promise((resolve) => setTimeout(resolve, 1000));

  const before = log.sizeBytes;
  const memoryBefore = memoryBytes();
  let memoryMax = memoryBefore;
  const watch = setInterval(() => (memoryMax = Math.max(memoryMax, memoryBytes())), 5);
  const startedAt = process.cpuUsage();
  await directory.compact(clock.wallMs());
  const { user, system } = process.cpuUsage(startedAt);
  clearInterval(watch);
  const seconds = (user + system) / 1e6;
  console.log(`${Math.round(before / MB)} MB became ${Math.round(log.sizeBytes / MB)} MB`);
  console.log(`${Math.round(before / MB / seconds)} MB a second of one core`);
  console.log(`${Math.round((memoryMax - memoryBefore) / MB)} MB of memory at most`);
  await directory.close();
} finally {
  rmSync(dir, { recursive: true, force: true });
}

function memoryBytes(): number {
  return process.memoryUsage.rss();
}
