import { describe, expect, test } from 'vitest';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { batch, NO_JOURNAL, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const SEGMENT = `${PARTITION_DIR}/00000000000000000000.log`;
const IDS = { topicId: TOPIC, partition: 0 };

const TORN = 'Truncating the torn tail of a log';
const RECOVERED = 'Recovered a log by scanning its tail';
const CORRUPT = 'The log is corrupt; taking it offline';
const FULL = 'The disk is full; rejecting appends';
const ROOM = 'The disk has free space again; accepting appends';

/** Returns the level, message and ids of the relevant log lines, across all restarts. */
function lines(node: TestNode, ...messages: string[]): [string, string, object][] {
  return node.world.log
    .filter(({ message }) => messages.includes(message))
    .map(({ level, message, fields }) => [level, message, fields]);
}

/** Creates a node whose log has four batches, each written and synced separately. */
async function withRecords(seed: number): Promise<{ readonly node: TestNode; readonly log: PartitionLog }> {
  const node = new TestNode(seed, {}, { ...NO_JOURNAL, tailCacheBytesMax: 0 });
  const log = await node.openLog();
  for (let n = 0; n < 4; n++) {
    log.appendAsLeader(batch([`value ${n}`]), 1, 0);
    await node.sync(log);
  }
  return { node, log };
}

describe('exactly one message, with its identifiers, is logged for', () => {
  test('a truncated torn tail, and for the scan that found it', async () => {
    const { node } = await withRecords(1);
    node.crash('process');
    const { disk } = node.node.platform;
    const file = await node.settle(disk.open(SEGMENT));
    await node.settle(file.truncate((await node.settle(file.size())) - 1));
    await node.open();
    expect(lines(node, TORN, RECOVERED, CORRUPT)).toEqual([
      ['info', TORN, { ...IDS, endOffset: 3, reason: expect.any(String) }],
      ['info', RECOVERED, { ...IDS, from: 0, endOffset: 3 }],
    ]);
  });

  test('a scan of an intact log, and none for a clean startup', async () => {
    const { node } = await withRecords(2);
    node.crash('process');
    const directory = await node.open();
    await node.settle(directory.close());
    node.crash('process');
    await node.open();
    expect(lines(node, TORN, RECOVERED, CORRUPT)).toEqual([
      ['info', RECOVERED, { ...IDS, from: 0, endOffset: 4 }],
    ]);
  });

  test('corruption found at startup', async () => {
    const { node } = await withRecords(3);
    node.crash('process');
    node.node.disk.rot(SEGMENT, 65);
    const log = (await node.open()).get(TOPIC, 0) ?? expect.fail('the log is gone');
    await node.read(log, 0).catch(() => undefined);
    expect(lines(node, TORN, RECOVERED, CORRUPT)).toEqual([
      ['error', CORRUPT, { ...IDS, logEndOffset: 0, reason: expect.any(String) }],
    ]);
  });

  test('corruption found by any number of reads', async () => {
    const { node, log } = await withRecords(4);
    node.node.disk.rot(SEGMENT, 65);
    for (let n = 0; n < 3; n++) {
      await expect(node.read(log, 0)).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
    }
    expect(lines(node, TORN, RECOVERED, CORRUPT)).toEqual([
      ['error', CORRUPT, { ...IDS, soundOffset: 0, reason: expect.any(String) }],
    ]);
  });

  test('a full disk, regardless of the number of logs and retries, and for its recovery', async () => {
    const node = new TestNode(5);
    const directory = await node.open();
    const logs = [0, 1].map((partition) => node.settle(directory.create(TOPIC, partition, node.config)));
    const [first, second] = await Promise.all(logs);
    if (!first || !second) throw new Error('no logs');
    node.node.disk.capacityBytes = node.node.disk.usedBytes;
    for (const log of [first, second]) log.appendAsLeader(batch(['no room']), 1, 0);
    await node.world.run(node.world.nowMs + 10_000);
    expect(second.isDiskFull).toBe(true);
    node.node.disk.clearFaults();
    await node.world.run(node.world.nowMs + 60_000);
    expect([first.syncedOffset, second.syncedOffset]).toEqual([1, 1]);
    const name = expect.any(String);
    expect(lines(node, FULL, ROOM)).toEqual([
      ['error', FULL, { name, reason: expect.stringContaining('is full') }],
      ['info', ROOM, { name }],
    ]);
  });
});
