import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import type { Timers } from '../../../src/core/platform/ports.ts';
import { COMPRESSION, hasCodec, setCodecLoader } from '../../../src/core/protocol/codecs/compression.ts';
import { javascriptCodecs } from '../../../src/core/protocol/codecs/javascript.ts';
import { RECORD_BATCH_HEADER_BYTES } from '../../../src/core/protocol/records/record-batch.ts';
import { withRecords } from '../../../src/core/server/apis/compression/batch-rewrite.ts';
import type { ReplicaLog } from '../../../src/core/storage/replication/types.ts';
import { BatchCache, readBatches } from '../../../src/queues/share/batch-cache.ts';
import { batch } from '../../core/server/support/kafka-listener.ts';

test('a new leader loads the codec of the batches that it reads', async () => {
  setCodecLoader(javascriptCodecs);
  const plain = batch(['a', 'b']);
  const records = [withRecords(plain, COMPRESSION.gzip, gzipSync(plain.subarray(RECORD_BATCH_HEADER_BYTES)))];
  const log = { highWatermark: 2, read: () => ({ records, nextOffset: 2 }) } as unknown as ReplicaLog;
  expect(hasCodec(COMPRESSION.gzip)).toBe(false);
  const [read] = await readBatches(log, 0, 1000, {
    isReadCommitted: false,
    isFair: false,
    isOrdered: true,
    isQueue: true,
  });
  expect(read?.runAt(0)).toMatchObject({ lastOffset: 1, hasRecords: true });
});

test.each([100, 20_000, 270_000])(
  'the cache of a fair queue is charged for all that a job of %i bytes retains',
  (size) => {
    const bytes = batch(['x'.repeat(size)]);
    const slab = Buffer.alloc(2 ** 19);
    slab.set(bytes);
    const records = [slab.subarray(0, bytes.length)];
    const log = { highWatermark: 1, read: () => ({ records, nextOffset: 1 }) } as unknown as ReplicaLog;
    const rules = { isReadCommitted: false, isFair: true, isOrdered: false, isQueue: true };
    const budget = { bytesMax: 2 ** 23, bytes: 0, caches: new Set<BatchCache>() };
    const cache = new BatchCache(log, rules, budget, {} as Timers, () => {});
    const kept = cache.batchAt(0)?.containing([{ firstOffset: 0, lastOffset: 0 }]) as Uint8Array;
    expect(Buffer.compare(kept, bytes)).toBe(0);
    expect(kept.buffer.byteLength).toBeLessThanOrEqual(budget.bytes);
  },
);
