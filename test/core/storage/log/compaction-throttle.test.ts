/** Compaction is throttled unless it falls behind. */

import { expect, test } from 'vitest';
import { batch, TestNode, TOPIC } from './support.ts';

const CONFIG = { isCompacted: true, segmentBytes: 2 ** 20, minCleanableDirtyRatio: 0 };
const LIMITS = { tailCacheBytesMax: 0, compactionBytesPerSecondMax: 2e6, compactionIntervalMs: 1e9 };
const VALUE = 'x'.repeat(2 ** 16);
const RECORDS = 50;

/** Returns the duration of a compaction during which the given number of records is appended. */
async function compactionMs(recordsMeanwhile: number): Promise<number> {
  const node = new TestNode(1, CONFIG, LIMITS);
  const directory = await node.open();
  const log = await node.settle(directory.create(TOPIC, 0, node.config));
  const append = (records: number) => {
    for (let i = 0; i < records; i++) log.appendAsLeader(batch([VALUE], { key: `${i}` }), 1, 1000);
  };
  append(RECORDS);
  await node.sync(log);
  log.setHighWatermark(log.logEndOffset);
  await node.world.run(node.world.nowMs + 100);
  const startedMs = node.world.nowMs;
  const compacted = directory.compact(1000);
  await node.world.run(startedMs + 1);
  append(recordsMeanwhile);
  await node.settle(compacted);
  expect(node.world.log.map(({ message }) => message)).toContain('Compacted a log');
  return node.world.nowMs - startedMs;
}

test('compaction runs slowly unless logs grow faster than it cleans them', async () => {
  const throttledMs = await compactionMs(0);
  expect(throttledMs).toBeGreaterThan(3 * (await compactionMs(RECORDS)));
  // A few new records do not raise the compaction rate.
  expect(await compactionMs(1)).toBeGreaterThan(throttledMs / 2);
});
