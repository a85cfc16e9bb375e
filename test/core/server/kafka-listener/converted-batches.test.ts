/** The batches that the broker rewrites before it appends them: for `compression.type`, and for wide timestamps. */
import { expect, test } from 'vitest';
import { COMPRESSION, codecOf, loadCompressor } from '../../../../src/core/protocol/codecs/compression.ts';
import { decodeKafkaResponse } from '../../../../src/core/protocol/encoding/kafka-codec.ts';
import { InitProducerId } from '../../../../src/core/protocol/messages/init-producer-id.ts';
import { Produce } from '../../../../src/core/protocol/messages/produce.ts';
import {
  compressionOf,
  FIELD,
  splitBatches,
  stampProducer,
  verifyBatch,
} from '../../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import { withRecords } from '../../../../src/core/server/apis/compression/batch-rewrite.ts';
import { batch, errorName, kafkaListener, produceOf } from '../support/kafka-listener.ts';

const { bugs, peer, overWebSocket, newTopic, describeTopic, produce, fetch } = kafkaListener();
const valuesIn = (bytes: Uint8Array) =>
  splitBatches(bytes).flatMap((each) =>
    decodeRecords(each).map(({ value }) =>
      Buffer.from(value ?? [])
        .toString()
        .trim(),
    ),
  );
const padded = (n: number) => String(n).padEnd(300);

test('pipelined idempotent batches keep their order, whether or not they are converted, and a retry is a duplicate', async () => {
  await newTopic('pipelined', { 'compression.type': 'gzip' });
  await Promise.all([COMPRESSION.gzip, COMPRESSION.lz4].map(loadCompressor));
  const connection = peer();
  const init = { transactionalId: null, transactionTimeoutMs: 1000, producerId: -1, producerEpoch: -1 };
  const { producerId, producerEpoch } = await connection.call(InitProducerId, 4, init);
  const codecs = [COMPRESSION.none, COMPRESSION.gzip, COMPRESSION.lz4];
  const send = async (n: number) => {
    const bytes = batch([padded(n)], 1000, codecs[n % 3]);
    stampProducer(bytes, 0, { producerId, producerEpoch, baseSequence: n });
    const correlationId = connection.send(Produce, 9, produceOf('pipelined', [bytes]));
    const { body, ...header } = decodeKafkaResponse(Produce, 9, await connection.frame());
    expect(header.correlationId).toBe(correlationId);
    return body.responses[0]?.partitionResponses[0]?.baseOffset;
  };
  const numbers = Array.from({ length: 30 }, (_, n) => n);
  expect(await Promise.all([...numbers, 27].map(send))).toEqual([...numbers, 27]);
  const { bytes } = await fetch('pipelined', 0);
  expect(valuesIn(bytes)).toEqual(numbers.map(String));
  expect(new Set(splitBatches(bytes).map(compressionOf))).toEqual(new Set([COMPRESSION.gzip]));
});

test('of two conditional appends that wait for their compression, only the first succeeds', async () => {
  await newTopic('conditional', { 'compression.type': 'snappy' });
  const { topicId } = await describeTopic('conditional');
  const client = overWebSocket();
  const append = async (value: string) => {
    const partitionData = [{ index: 0, records: [batch([value])], expectedEndOffset: 0 }];
    const request = { ...produceOf('', []), topicData: [{ name: '', topicId, partitionData }] };
    return errorName(
      (await client.call(Produce, request, { timeoutMs: 10_000 })).responses[0]?.partitionResponses[0]
        ?.errorCode,
    );
  };
  expect(await Promise.all(['a', 'b'].map(append))).toEqual(['NONE', 'END_OFFSET_CHANGED']);
  client.close();
});

test('the conversion hides neither corruption nor invalid records', async () => {
  await newTopic('checked', { 'compression.type': 'lz4', 'cleanup.policy': 'compact' });
  expect((await produce('checked', [batch([padded(1)]).fill(1, 100, 101)])).error).toBe('CORRUPT_MESSAGE');
  expect(await produce('checked', [batch(['no key'])])).toMatchObject({
    error: 'INVALID_RECORD',
    recordErrors: [{ batchIndex: 0 }],
  });
  expect(bugs).toEqual([]);
});

test('an old producer can write to a zstd topic, but an old consumer cannot read it', async () => {
  await newTopic('zstd', { 'compression.type': 'zstd' });
  expect((await produce('zstd', [batch(['a'])], 3)).error).toBe('NONE');
  expect((await fetch('zstd', 0, { version: 9 })).error).toBe('UNSUPPORTED_COMPRESSION_TYPE');
  expect(valuesIn((await fetch('zstd', 0, { version: 10 })).bytes)).toEqual(['a']);
});

function varlong(value: bigint): number[] {
  const bytes: number[] = [];
  let rest = value < 0n ? -2n * value - 1n : 2n * value;
  for (; rest > 0x7fn; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return [...bytes, Number(rest)];
}

/** Builds a batch with the values `0`, `1`, ..., which the builder cannot do for such timestamps. */
function batchAt(timestamps: readonly bigint[], codec: number): Uint8Array {
  const [base = 0n] = timestamps;
  const records = timestamps.flatMap((timestamp, n) => {
    const fields = [0, ...varlong(timestamp - base), 2 * n, 1, 2, 0x30 + n, 0];
    return [2 * fields.length, ...fields];
  });
  const header = Buffer.from(batch(timestamps.map(String)));
  header.writeBigInt64BE(base, FIELD.baseTimestamp);
  header.writeBigInt64BE(timestamps.toSorted((a, b) => Number(b - a))[0] ?? base, FIELD.maxTimestamp);
  const body = Uint8Array.from(records);
  return withRecords(header, codec, codec === COMPRESSION.none ? body : codecOf(codec).compress(body));
}

const MS = BigInt(Date.now());
const NS = MS * 1_000_000n;

test.each([
  ['nanoseconds', [NS, NS + 5_000_000n]],
  ['milliseconds-first', [MS, NS]],
  ['nanoseconds-first', [NS, MS]],
  ['negative', [-NS, -NS]],
])(
  'timestamps beyond 53 bits are replaced with LogAppendTime, and rejected with CreateTime: %s',
  async (name, timestamps) => {
    await loadCompressor(COMPRESSION.gzip);
    await newTopic(name, { 'message.timestamp.type': 'LogAppendTime' });
    await newTopic(`${name}.created`, { 'message.timestamp.after.max.ms': '9223372036854775807' });
    for (const codec of [COMPRESSION.none, COMPRESSION.gzip]) {
      const { error, baseOffset = -1, logAppendTimeMs } = await produce(name, [batchAt(timestamps, codec)]);
      expect(error).toBe('NONE');
      const { bytes } = await fetch(name, baseOffset);
      verifyBatch(bytes);
      expect(valuesIn(bytes)).toEqual(['0', '1']);
      expect(decodeRecords(bytes).map(({ timestamp }) => timestamp)).toEqual([
        logAppendTimeMs,
        logAppendTimeMs,
      ]);
      expect(await produce(`${name}.created`, [batchAt(timestamps, codec)])).toMatchObject({
        error: 'INVALID_TIMESTAMP',
        errorMessage: expect.stringMatching(/does not fit into 53 bits.*timestamps are milliseconds/),
      });
    }
    const corrupt = batchAt(timestamps, COMPRESSION.none);
    expect((await produce(name, [corrupt.fill(9, corrupt.length - 2, corrupt.length - 1)])).error).toBe(
      'CORRUPT_MESSAGE',
    );
  },
);
