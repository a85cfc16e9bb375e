/** Retention and timestamp lookups must work even if producers send wrong timestamps. */

import { beforeAll, describe, expect, test } from 'vitest';
import { writeInt64 } from '../../../../src/core/protocol/bytes/bytes.ts';
import {
  COMPRESSION,
  type CompressionId,
  loadCodec,
  setCodecLoader,
} from '../../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../../src/core/protocol/codecs/native.ts';
import { FIELD, stampProducer } from '../../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import type { LogConfig } from '../../../../src/core/storage/log/log-config.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { SegmentIndex } from '../../../../src/core/storage/log/segments/segment-index.ts';
import { batch, TestNode, TOPIC } from './support.ts';

const HOUR_MS = 3_600_000;
const NOW_MS = Date.UTC(2026, 0, 1);

/** Sarama before 1.45.1 sent batches without a max timestamp. */
function withoutMaxTimestamp(
  timestamps: readonly number[],
  compression: CompressionId = COMPRESSION.none,
): Uint8Array {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 2 ** 20, compression });
  for (const timestamp of timestamps) builder.tryAppend({ timestamp, key: null, value: new Uint8Array(100) });
  const bytes = builder.build({ producerId: -1, producerEpoch: -1, baseSequence: -1 });
  return withMaxTimestamp(bytes, -1);
}

function withMaxTimestamp(bytes: Uint8Array, timestamp: number): Uint8Array {
  writeInt64(bytes, FIELD.maxTimestamp, timestamp);
  // This call recomputes the checksum.
  stampProducer(bytes, 0, { producerId: -1, producerEpoch: -1, baseSequence: -1 });
  return bytes;
}

async function logWith(
  batches: readonly Uint8Array[],
  changes: Partial<LogConfig> = {},
): Promise<{ node: TestNode; log: PartitionLog }> {
  const node = new TestNode(1, { segmentBytes: 300, indexIntervalBytes: 1, ...changes });
  const log = await node.openLog();
  for (const each of batches) log.appendAsLeader(each, 1, NOW_MS);
  await node.sync(log);
  log.setHighWatermark(log.logEndOffset);
  return { node, log };
}

beforeAll(async () => {
  setCodecLoader(nodeCodecs({ debug() {}, info() {}, warn() {}, error() {}, child: () => expect.fail() }));
  await loadCodec(COMPRESSION.gzip);
});

describe('a batch without a max timestamp', () => {
  test.each([COMPRESSION.none, COMPRESSION.gzip])(
    'is found by its record timestamps (compression %s)',
    async (id) => {
      const times = [10, 20, 30, 40, 50, 60].map((ms) => NOW_MS - 1000 + ms);
      const batches = [0, 2, 4].map((i) => withoutMaxTimestamp(times.slice(i, i + 2), id));
      const { node, log } = await logWith(batches);
      const look = async (of: PartitionLog) => {
        for (const [offset, timestamp] of times.entries()) {
          expect(await node.settle(of.offsetForTimestamp(timestamp - 5))).toMatchObject({
            offset,
            timestamp,
          });
        }
        expect(await node.settle(of.offsetForTimestamp(NOW_MS))).toBeUndefined();
        expect(await node.settle(of.offsetOfLargestTimestamp(4))).toMatchObject({
          offset: 3,
          timestamp: times[3],
        });
      };
      await look(log);
      node.crash('process');
      await look((await node.open()).get(TOPIC, 0) ?? expect.fail('gone'));
    },
  );

  test('expires by its record timestamps', async () => {
    const batches = [1, 2, 3].map((hours) => withoutMaxTimestamp([NOW_MS + hours * 1000, 0]));
    const { node, log } = await logWith(batches, { retentionMs: HOUR_MS });
    await node.settle(log.retention.apply(NOW_MS + HOUR_MS + 1500));
    expect(log.logStartOffset).toBe(2);
    await node.settle(log.retention.apply(NOW_MS + HOUR_MS + 4000));
    expect(log.logStartOffset).toBe(6);
  });

  test('is found even if an older release built the index from the batch headers', () => {
    const index = new SegmentIndex(0, 4096);
    index.add({ baseOffset: 0, lastOffset: 1, sizeBytes: 100, maxTimestamp: -1 });
    const of = { baseOffset: 0, endOffset: 2, sizeBytes: 100, intervalBytes: 4096 };
    expect(SegmentIndex.decode(index.encodeOffsets(), index.encodeTimestamps(), of)).toBeUndefined();
  });
});

describe('a timestamp far in the future', () => {
  test('is rejected with a message that gives its value, the limit and the likely cause', async () => {
    const { log } = await logWith([]);
    const append = (timestamp: number) => () => log.appendAsLeader(batch(['a'], { timestamp }), 1, NOW_MS);
    append(NOW_MS + HOUR_MS)();
    expect(append(NOW_MS + HOUR_MS + 1)).toThrow(expect.objectContaining({ code: 'INVALID_TIMESTAMP' }));
    expect(append(NOW_MS * 1000)).toThrow(
      `the timestamp ${NOW_MS * 1000} is ${NOW_MS * 999} ms ahead of the broker's clock, and ` +
        'message.timestamp.after.max.ms is 3600000: it looks like microseconds; timestamps are milliseconds',
    );
    expect(() => log.appendAsLeader(withoutMaxTimestamp([NOW_MS, NOW_MS * 1000]), 1, NOW_MS)).toThrow(
      /microseconds/,
    );
    // A timestamp too large to decode must also fail permanently, not with the retriable CORRUPT_MESSAGE.
    expect(() => log.appendAsLeader(withMaxTimestamp(batch(['a']), NOW_MS * 1e6), 1, NOW_MS)).toThrow(
      expect.objectContaining({ code: 'INVALID_TIMESTAMP', message: expect.stringContaining('nanoseconds') }),
    );
    expect(log.logEndOffset).toBe(1);
  });

  test('is accepted if the topic config allows it or uses LogAppendTime', async () => {
    const far = () => batch(['a'], { timestamp: NOW_MS * 1000 });
    const { log } = await logWith([far()], { timestampAfterMaxMs: 2 ** 63 });
    expect(log.logEndOffset).toBe(1);
    expect((await logWith([far()], { timestampType: 'LogAppendTime' })).log.logEndOffset).toBe(1);
  });

  test('does not block retention if it is already stored', async () => {
    const values = ['x'.repeat(200)];
    const stored = [NOW_MS * 1000, NOW_MS, NOW_MS + HOUR_MS].map((timestamp) => batch(values, { timestamp }));
    const { node, log } = await logWith(stored, { timestampAfterMaxMs: 2 ** 63, retentionMs: HOUR_MS });
    await node.settle(log.retention.apply(NOW_MS + HOUR_MS + 1));
    expect(log.logStartOffset).toBe(0);
    log.setConfig({ ...log.config, timestampAfterMaxMs: HOUR_MS });
    await node.settle(log.retention.apply(NOW_MS + HOUR_MS + 1));
    expect(log.logStartOffset).toBe(2);
  });
});

describe('a timestamp far in the past', () => {
  const old = (...agoMs: number[]) =>
    withMaxTimestamp(withoutMaxTimestamp(agoMs.map((ms) => (ms < 0 ? ms : NOW_MS - ms))), NOW_MS);

  test('is rejected if the topic sets a limit, and the error lists each invalid record', async () => {
    const { log } = await logWith([old(HOUR_MS, 0, -1)], { timestampBeforeMaxMs: HOUR_MS });
    expect(log.logEndOffset).toBe(3);
    const rejected = { code: 'INVALID_TIMESTAMP', indexes: [0, 2] };
    expect(() => log.appendAsLeader(old(HOUR_MS + 1, 0, NOW_MS), 1, NOW_MS)).toThrow(
      expect.objectContaining(rejected),
    );
    expect(log.logEndOffset).toBe(3);
  });

  test('is accepted by default and with LogAppendTime', async () => {
    expect((await logWith([old(NOW_MS)])).log.logEndOffset).toBe(1);
    const changes = { timestampBeforeMaxMs: 0, timestampType: 'LogAppendTime' } as const;
    expect((await logWith([old(HOUR_MS)], changes)).log.logEndOffset).toBe(1);
  });
});
