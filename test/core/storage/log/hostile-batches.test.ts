/**
 * Malformed batches and decompression bombs, which an earlier release may have stored, must not crash a node.
 */
import { gzipSync } from 'node:zlib';
import { beforeAll, expect, test } from 'vitest';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { writeInt64 } from '../../../../src/core/protocol/bytes/bytes.ts';
import { COMPRESSION, loadCodec, setCodecLoader } from '../../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../../src/core/protocol/codecs/native.ts';
import { FIELD, stampBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import {
  rawBatch,
  rawRecord,
  recordWithHeaders,
  varints,
  withCrc,
} from '../../protocol/support/raw-batches.ts';
import { batch, TestNode } from './support.ts';

let headerBomb: Uint8Array;
beforeAll(async () => {
  setCodecLoader(nodeCodecs(silentLogger));
  await loadCodec(COMPRESSION.gzip);
  const record = rawRecord(varints(0, 0, 0, 0, -1, 30_000_000), Buffer.alloc(60_000_000));
  headerBomb = rawBatch(gzipSync(record), 1, COMPRESSION.gzip);
});

test('a record with 30 million headers is validated without objects on the heap', async () => {
  const log = await new TestNode(1, { isCompacted: true }).openLog();
  const before = process.memoryUsage().heapUsed;
  expect(log.appendAsLeader(headerBomb.slice(), 1, 0).baseOffset).toBe(0);
  expect(process.memoryUsage().heapUsed - before).toBeLessThan(30e6);
});

test('followers, recovery and timestamp lookups tolerate malformed batches and decompression bombs', async () => {
  const node = new TestNode(1);
  const log = await node.openLog();
  const malformed = rawBatch(Buffer.concat([recordWithHeaders(0), Buffer.alloc(20, 0xff)]), 1);
  const stored = [headerBomb.slice(), malformed, batch(['last'])];
  for (const [offset, bytes] of stored.entries()) {
    // Without a timestamp in the header, indexing has to read the records.
    writeInt64(bytes, FIELD.maxTimestamp, -1);
    stampBatch(withCrc(bytes), 0, offset, 1);
    log.appendAsFollower(bytes);
  }
  await node.sync(log);
  const recovered = await node.reopenLog('power');
  expect(recovered.logEndOffset).toBe(3);
  expect(await node.settle(recovered.offsetForTimestamp(500))).toMatchObject({ offset: 0 });
});
