/** Batches with a valid CRC whose records are malformed, or expensive to read. */
import { gzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { writeInt64 } from '../../../../src/core/protocol/bytes/bytes.ts';
import { COMPRESSION, codecOf, loadCompressor } from '../../../../src/core/protocol/codecs/compression.ts';
import { DescribeConfigs } from '../../../../src/core/protocol/messages/describe-configs.ts';
import { Produce } from '../../../../src/core/protocol/messages/produce.ts';
import { FIELD, readBatchHeader } from '../../../../src/core/protocol/records/record-batch.ts';
import golden from '../../protocol/golden/compressed-batches.json' with { type: 'json' };
import {
  rawBatch,
  rawRecord,
  recordWithHeaders,
  varints,
  withCrc,
} from '../../protocol/support/raw-batches.ts';
import { batch, kafkaListener, produceOf } from '../support/kafka-listener.ts';

const { bugs, peer, newTopic, produce, fetch } = kafkaListener();

const fromBase64 = (text: string) => Uint8Array.from(Buffer.from(text, 'base64'));

// This test comes first: no codec is loaded yet.
test('requests keep their order while a codec is loaded', async () => {
  await newTopic('order');
  const client = peer();
  const compressed = rawBatch(gzipSync(recordWithHeaders(1)), 1, COMPRESSION.gzip);
  client.send(Produce, 9, produceOf('order', [compressed], 0));
  const { responses } = await client.call(Produce, 9, produceOf('order', [batch(['second'])]));
  expect(responses[0]?.partitionResponses).toMatchObject([{ errorCode: 0, baseOffset: 1 }]);
});

test('batches of Java and librdkafka are stored unchanged, in every codec', async () => {
  await newTopic('golden');
  for (const bytes of Object.values(golden.batches).flatMap((byCodec) => Object.values(byCodec))) {
    const { error, baseOffset = -1 } = await produce('golden', [fromBase64(bytes)]);
    expect(error).toBe('NONE');
    const stored = (await fetch('golden', baseOffset)).bytes;
    expect(stored.subarray(FIELD.magic).equals(fromBase64(bytes).subarray(FIELD.magic))).toBe(true);
  }
});

const valid = (offsetDelta: number) => recordWithHeaders(0, offsetDelta);
/** Attributes, timestamp delta and offset delta of the second record. */
const second = (...fields: number[]) => rawRecord(varints(0, 0, 1, ...fields));
const MALFORMED: Record<string, Uint8Array[]> = {
  'fewer records than the header counts': [recordWithHeaders(10)],
  'more records than the header counts': [valid(0), valid(1), valid(1)],
  'a record longer than the batch': [valid(0), varints(100, 0, 0, 1, -1, -1, 0)],
  'a negative record length': [valid(0), varints(-6, 0, 0, 1, -1, -1, 0)],
  'a key longer than its record': [valid(0), second(50, -1, 0)],
  'a value longer than its record': [valid(0), second(-1, 50, 0)],
  'a negative header count': [valid(0), second(-1, -1, -1)],
  'fewer headers than counted': [valid(0), second(-1, -1, 2, 0, 0)],
  'a header without a key': [valid(0), second(-1, -1, 1, -1, 0)],
  'a header value longer than its record': [valid(0), second(-1, -1, 1, 0, 50)],
  'bytes after the last header': [valid(0), second(-1, -1, 0, 0)],
  'an endless varint': [valid(0), Buffer.alloc(20, 0xff)],
  'a repeated offset': [valid(0), valid(0)],
};

describe.each(Object.entries(COMPRESSION))('compression %s', (name, id) => {
  const batchOf = async (records: Uint8Array[]) => {
    await loadCompressor(id);
    const body = Buffer.concat(records);
    return rawBatch(id === COMPRESSION.none ? body : codecOf(id).compress(body), 2, id);
  };

  test('malformed records are rejected with INVALID_RECORD, and nothing is stored', async () => {
    await newTopic(name);
    for (const [fault, records] of Object.entries(MALFORMED))
      expect((await produce(name, [await batchOf(records)])).error, fault).toBe('INVALID_RECORD');
    expect((await produce(name, [rawBatch(Buffer.alloc(40, 0xee), 2, id)])).error).toBe('INVALID_RECORD');
    expect(await produce(name, [await batchOf([valid(0), valid(1)])])).toMatchObject({ baseOffset: 0 });
    expect(bugs).toEqual([]);
  });
});

test('a header that understates the timestamps is corrected, and hides no record from the check', async () => {
  await newTopic('times');
  const understated = (timestamp: number) => {
    const bytes = batch(['a', 'b'], timestamp);
    writeInt64(bytes, FIELD.maxTimestamp, 1);
    return withCrc(bytes);
  };
  expect((await produce('times', [understated(2 ** 50)])).error).toBe('INVALID_TIMESTAMP');
  expect((await produce('times', [understated(5000)])).error).toBe('NONE');
  expect(readBatchHeader((await fetch('times', 0)).bytes).maxTimestamp).toBe(5001);
});

test('a response names only the first of many invalid records', async () => {
  await newTopic('keyed', { 'cleanup.policy': 'compact' });
  const { recordErrors, errorMessage } = await produce('keyed', [batch(new Array(5000).fill(''))]);
  expect(recordErrors).toHaveLength(100);
  expect(errorMessage).toContain('5000 in all');
});

test("a batch that decompresses beyond the consumers' limit is rejected permanently", async () => {
  const bomb = rawBatch(gzipSync(Buffer.alloc(65 * 2 ** 20), { level: 1 }), 1, COMPRESSION.gzip);
  // The corrupt batches above spent the node's budget. Until it has refilled, the error is retriable.
  await expect.poll(() => produce('t', [bomb])).toMatchObject({ error: 'MESSAGE_TOO_LARGE' });
});

test('an error message that quotes a long name still fits its response', async () => {
  const resources = [{ resourceType: 2, resourceName: '\u0001'.repeat(9_000), configurationKeys: null }];
  const request = { resources, includeSynonyms: false, includeDocumentation: false };
  const { results } = await peer().call(DescribeConfigs, 4, request);
  expect(results).toMatchObject([{ errorCode: 3 }]);
});
