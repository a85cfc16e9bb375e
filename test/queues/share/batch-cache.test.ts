import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { javascriptCodecs } from '../../../src/protocol/codecs/javascript.ts';
import { COMPRESSION, hasCodec, setCodecLoader } from '../../../src/protocol/compression.ts';
import { RECORD_BATCH_HEADER_BYTES } from '../../../src/protocol/record-batch.ts';
import { readBatches } from '../../../src/queues/share/batch-cache.ts';
import { withRecords } from '../../../src/server/apis/compression/batch-rewrite.ts';
import type { ReplicaLog } from '../../../src/storage/replication/types.ts';
import { batch } from '../../server/support/kafka-listener.ts';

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
