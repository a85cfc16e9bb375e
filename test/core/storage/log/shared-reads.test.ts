import { expect, test, vi } from 'vitest';
import { Slabs } from '../../../../src/core/platform/slabs.ts';
import { SharedReads } from '../../../../src/core/storage/log/reading/shared-reads.ts';
import { Segment } from '../../../../src/core/storage/log/segments/segment.ts';
import { batch, PARTITION_DIR, TestNode, TOPIC, valuesIn } from './support.ts';

const SEGMENT = `${PARTITION_DIR}/00000000000000000000.log`;
const BATCHES = 40;
const batchAt = (index: number, text = 'old') => batch([`${text} ${100 + index}`, 'x']);
const BATCH_BYTES = batchAt(0).length;

/** Creates a log whose batches of two records must be read from the disk. */
async function coldLog() {
  const node = new TestNode(1, { indexIntervalBytes: 1 }, { tailCacheBytesMax: 0, coldReadBytes: 64 });
  const directory = await node.open();
  const log = await node.settle(directory.create(TOPIC, 0, node.config));
  const appendFrom = async (first: number, text?: string) => {
    for (let index = first; index <= BATCHES; index++) {
      log.appendAsLeader(batchAt(index, text), 1, 0);
      await node.sync(log);
    }
  };
  await appendFrom(0);
  // Each read from the disk takes one buffer.
  const diskReads = vi.spyOn(directory.slabs, 'acquire').mock.calls;
  const read = (offset: number, batches = 10, endOffset?: number) =>
    node.read(log, offset, batches * BATCH_BYTES, endOffset);
  return { node, log, slabs: directory.slabs, diskReads, read, appendFrom };
}

test('readers that follow each other share reads, once two have overlapped', async () => {
  const { read, diskReads, slabs } = await coldLog();
  for (const offset of [0, 20, 40, 60]) {
    const results = [];
    for (let reader = 0; reader < 4; reader++) {
      const { records } = await read(offset);
      results.push(valuesIn(records));
      for (const each of records) slabs.release(each);
    }
    expect(results[0]).toHaveLength(20);
    expect(results).toEqual(Array(4).fill(results[0]));
  }
  expect(diskReads).toHaveLength(5);
});

test('a shared read has the batches of a read from the disk, and is not much shorter', async () => {
  const { read, diskReads } = await coldLog();
  const all = valuesIn((await read(0, BATCHES)).records);
  await read(0);
  let misses = 0;
  for (let offset = 0; offset < 20; offset++)
    for (const batches of [0.5, 3, 10, 20])
      for (const endOffset of [offset + 1, offset + 5, 2 * BATCHES]) {
        const before = diskReads.length;
        const { records, nextOffset } = await read(offset, batches, endOffset);
        const first = offset >> 1;
        const most = Math.min(Math.ceil(batches), (endOffset >> 1) - first);
        expect(records.length).toBeLessThanOrEqual(most);
        expect(records.length).toBeGreaterThanOrEqual(Math.min(most, batches / 2));
        expect(nextOffset).toBe(most === 0 ? offset : 2 * (first + records.length));
        expect(valuesIn(records)).toEqual(all.slice(2 * first, 2 * (first + records.length)));
        if (most > 0 && diskReads.length > before) misses++;
      }
  expect(misses).toBeLessThan(5);
});

test('a truncation discards the shared batches', async () => {
  const { node, log, read, appendFrom } = await coldLog();
  await read(0);
  await read(0);
  await node.settle(log.truncateTo(4));
  await appendFrom(2, 'new');
  expect(valuesIn((await read(4)).records)[0]).toEqual([4, 'new 102']);
});

test('corruption on the disk cannot reach shared batches, and is found when they are read again', async () => {
  const { node, read } = await coldLog();
  await read(0);
  const valid = valuesIn((await read(0)).records);
  node.node.disk.rot(SEGMENT, BATCH_BYTES - 5);
  expect(valuesIn((await read(0)).records)).toEqual(valid);
  await node.world.run(node.world.nowMs + 11_000);
  await expect(read(0)).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
});

test('the kept batches are bounded, and their buffers return to the pool', () => {
  const slabs = new Slabs();
  const shared = new SharedReads(slabs, 32 * 2 ** 20);
  const source = { segment: Object.create(Segment.prototype), generation: 0 };
  const buffers = new Set();
  for (let read = 0; read < 200; read++) {
    const slab = slabs.acquire(2 ** 20);
    buffers.add(slab.buffer);
    shared.add(source, 0, { records: [slab], nextOffset: 1 });
    slabs.release(slab);
  }
  expect(buffers.size).toBe(32 + 1);
});
