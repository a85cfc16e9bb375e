/** How a lookup of exact keys reads the index and the log. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { crc32c } from '../../../../../src/core/protocol/bytes/crc32c.ts';
import { COMPRESSION } from '../../../../../src/core/protocol/codecs/compression.ts';
import { partitionOfKey } from '../../../../../src/core/protocol/keys/murmur2.ts';
import { Block, ROOT_ENTRY } from '../../../../../src/core/storage/log/keys/block.ts';
import { decodeFooter, encodeFooter, FOOTER_BYTES } from '../../../../../src/core/storage/log/keys/run.ts';
import { TestNode, TOPIC } from '../support.ts';
import { endTransaction, find, keyFiles, put, type Row, settleIndex } from './support.ts';

const KEYS = Array.from({ length: 12_000 }, (_, index) => `key ${(index * 7919) % 12_000}`);
const NEWEST = { isBackward: true, newestOnly: true };
const rowsOf = (keys: readonly string[]) => keys.map((key): Row => [key, `value of ${key}`]);
const keysIn = (partition: number, count: number) =>
  KEYS.filter((key) => partitionOfKey(Buffer.from(key), count) === partition);

async function start() {
  const node = new TestNode(1, { hasKeyIndex: true });
  return { node, log: await node.settle((await node.open()).create(TOPIC, 0, node.config)) };
}

function countProbes() {
  const probes = vi.spyOn(Block.prototype, 'childFor');
  onTestFinished(() => probes.mockRestore());
  return probes.mock.calls;
}

test('reads overlap if they miss the page cache, take no time if they hit it, and give the same result', async () => {
  const { node, log } = await start();
  put(log, rowsOf(KEYS));
  await settleIndex(node, log);
  const keys = KEYS.filter((_, index) => index % 200 === 0);
  const timed = async (cachedShare: number) => {
    node.node.disk.cachedShare = cachedShare;
    const startMs = node.world.nowMs;
    const { records } = await node.settle(find(log, { keys, ...NEWEST }));
    expect(records.map(({ key, value }) => [key, value])).toEqual(rowsOf(keys).reverse());
    return node.world.nowMs - startMs;
  };
  // Two reads per key, one after the other, would take 12 ms.
  expect(await timed(0)).toBeLessThan(4);
  await timed(0.5);
  expect(await timed(1)).toBe(0);
});

test('overlapping reads keep to the page size, with compressed and transactional records', async () => {
  const { node, log } = await start();
  const keys = KEYS.slice(0, 300);
  for (const [index, key] of keys.entries()) {
    put(log, [[key, 'x'.repeat(2000)]], { compression: index % 3 ? COMPRESSION.none : COMPRESSION.gzip });
    if (index % 5 > 0) continue;
    put(log, [[key, 'aborted']], { producerId: 7 });
    endTransaction(log, 7, false);
  }
  await settleIndex(node, log);
  for (const cachedShare of [0, 0.5, 1]) {
    node.node.disk.cachedShare = cachedShare;
    const { records, pages } = await node.settle(find(log, { keys, ...NEWEST, responseBytes: 100_000 }));
    expect(records.map(({ key, value }) => [key, value?.length])).toEqual(
      keys.map((key) => [key, 2000]).reverse(),
    );
    expect(pages).toBe(7);
  }
});

test('the keys of other partitions cost no probe, and a misplaced key is still found', async () => {
  const { node, log } = await start();
  const [own, foreign] = [keysIn(2, 6), keysIn(3, 6)];
  put(log, rowsOf(own));
  await settleIndex(node, log);
  const found = async (keys: string[]) => (await node.settle(find(log, { keys, ...NEWEST }))).records.length;
  expect(await found(own)).toBe(own.length);
  const probes = countProbes();
  expect([await found(foreign), probes.length]).toEqual([0, 0]);
  // The topic grows to 7 partitions, and a producer chooses the partition itself.
  const later = [...keysIn(2, 7), ...foreign.slice(0, 1)];
  for (const keys of [later.slice(-1), later]) {
    put(log, rowsOf(keys));
    await settleIndex(node, log);
    expect([await found(keys), await found(own)]).toEqual([new Set(keys).size, own.length]);
  }
});

test('a run of a release that stored no residue is used as it is', async () => {
  const { node, log: written } = await start();
  const own = keysIn(2, 6);
  put(written, rowsOf(own));
  await settleIndex(node, written);
  const [path = ''] = keyFiles(node);
  const bytes = new Uint8Array(node.node.disk.peek(path) ?? []);
  const footer = decodeFooter(bytes.subarray(-FOOTER_BYTES)) ?? expect.fail();
  const root = new Block(bytes.subarray(footer.rootPosition, -FOOTER_BYTES));
  // The positions are part of the file format.
  expect([root.float64(0, 20), root.float64(0, 28)]).toEqual([2, 6]);
  root.view.setFloat64(root.entryAt(0) + ROOT_ENTRY.remainder, 0, true);
  root.view.setFloat64(root.entryAt(0) + ROOT_ENTRY.divisor, -1, true);
  bytes.set(encodeFooter({ ...footer, rootCrc: crc32c(root.bytes) }), bytes.length - FOOTER_BYTES);
  await node.settle((await node.settle(node.node.platform.disk.open(path))).write(0, [bytes]));
  const log = await node.reopenLog('process');
  log.setHighWatermark(own.length);
  expect((await node.settle(find(log, { keys: KEYS, ...NEWEST }))).records).toHaveLength(own.length);
  expect(keyFiles(node)).toEqual([path]);
});
