/** Records that cannot be deserialized, and batches that cannot be decoded. */

import { gzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import {
  BatchLimitError,
  DeserializationError,
  type Deserializer,
  json,
  text,
} from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { Consumer } from '../../../src/core/client/consumer/consumer.ts';
import type { ConsumerOptions } from '../../../src/core/client/consumer/options.ts';
import { crc32c } from '../../../src/core/protocol/bytes/crc32c.ts';
import { COMPRESSION, setCodecLoader } from '../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../src/core/protocol/codecs/native.ts';
import { RECORD_BATCH_HEADER_BYTES } from '../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { append, P0, setUp } from './support/consuming.ts';

setCodecLoader(nodeCodecs(silentLogger));

async function reading(
  options: Omit<ConsumerOptions, 'key' | 'value'> = {},
  value: Deserializer<number> = json(),
) {
  const { fake, log, cluster, run, committed } = setUp();
  const consumer = new Consumer<Uint8Array, number>(cluster, {
    group: 'g',
    from: 'earliest',
    value,
    ...options,
  });
  await run(consumer.assign([P0]));
  const poll = async () => (await run(consumer.poll(1_000))).map((record) => record.value);
  const failure = () =>
    run(consumer.poll(1_000)).then(
      () => undefined,
      (error: DeserializationError) => error,
    );
  return { fake, log, run, committed, consumer, poll, failure };
}

function varint(value: number): number[] {
  const bytes: number[] = [];
  let rest = value * 2;
  for (; rest > 0x7f; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80);
  return [...bytes, rest];
}

/** A batch of one record with a valid checksum and any bytes as its records. */
function batchWith(body: Uint8Array, compression: number): Uint8Array {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 1_000 });
  builder.tryAppend({ timestamp: 1, key: null, value: null });
  const batch = Buffer.concat([builder.build().subarray(0, RECORD_BATCH_HEADER_BYTES), body]);
  batch.writeInt32BE(batch.length - 12, 8);
  batch.writeInt16BE(compression, 21);
  batch.writeUInt32BE(crc32c(batch.subarray(21)) >>> 0, 17);
  return batch;
}

function emptyHeaders(count: number): Uint8Array {
  const start = [0, 0, 0, 1, 1, ...varint(count)];
  const head = Uint8Array.from([...varint(start.length + 2 * count), ...start]);
  return batchWith(gzipSync(Buffer.concat([head, Buffer.alloc(2 * count)]), { level: 1 }), COMPRESSION.gzip);
}

test('the error has the offset, bytes and cause, and seeking to nextOffset skips the record', async () => {
  const { log, consumer, poll, failure } = await reading();
  append(log, '1', 'no json', '3');
  expect(await poll()).toEqual([1]);
  const error = await failure();
  expect(error).toBeInstanceOf(DeserializationError);
  expect(error).toMatchObject({
    ...P0,
    code: 'SERIALIZATION_FAILED',
    offset: 1,
    part: 'value',
    key: null,
    headers: [],
  });
  expect(text(error?.value ?? null)).toBe('no json');
  expect(error?.cause).toBeInstanceOf(SyntaxError);
  expect(await failure()).toMatchObject({ offset: 1 });
  consumer.seek({ ...P0, offset: error?.nextOffset ?? 0 });
  expect(await poll()).toEqual([3]);
});

test('skip continues, counts records, warns once and commits past the last unreadable record', async () => {
  const { fake, log, run, committed, consumer, poll } = await reading({ onDeserializationError: 'skip' });
  append(log, 'x', '1', 'x', 'x', '2', 'x');
  expect([...(await poll()), ...(await poll()), ...(await poll())]).toEqual([1, 2]);
  expect(consumer.metrics()).toMatchObject({ recordsConsumed: 2, recordsSkipped: 4 });
  expect(fake.warned).toHaveLength(1);
  await run(consumer.close());
  expect(committed()).toBe(6);
});

test('a handler is awaited in the order of the records; if it fails, the record is not skipped', async () => {
  const handled: (number | string | null)[] = [];
  let isDown = true;
  const onDeserializationError = async ({ value }: DeserializationError) => {
    await Promise.resolve();
    if (isDown) throw new Error('the dead-letter topic is down');
    handled.push(text(value));
  };
  const { log, run, consumer } = await reading({ onDeserializationError });
  append(log, '1', 'x', '2', 'y', '3');
  const read = async () => {
    for await (const { value } of consumer) if (handled.push(value) === 5) return;
  };
  await expect(run(read())).rejects.toThrow('the dead-letter topic is down');
  isDown = false;
  await run(read());
  expect(handled).toEqual([1, 'x', 2, 'y', 3]);
});

test('a record whose schema cannot be loaded is skipped only if that error is final', async () => {
  let error: Error | undefined = new Error('the registry is down');
  const value: Deserializer<number> = {
    ...json<number>(),
    prepareFor: (bytes) => (text(bytes) === '1' ? Promise.reject(error) : undefined),
  };
  const { log, poll, failure } = await reading({ onDeserializationError: 'skip' }, value);
  append(log, '1', '2');
  expect(await failure()).toMatchObject({ offset: 0, retriable: true, cause: error });
  error = Object.assign(new Error('no such schema'), { retriable: false });
  expect(await poll()).toEqual([2]);
});

describe.each([
  ['30 million empty headers', emptyHeaders(30_000_000), BatchLimitError, /batchHeadersMax/],
  [
    'malformed records',
    batchWith(Uint8Array.of(100, 0, 0, 0, 1, 1, 0), COMPRESSION.none),
    Error,
    /cannot be decoded/,
  ],
  ['bytes that are not gzip', batchWith(new Uint8Array(20), COMPRESSION.gzip), Error, /decompressed/],
])('a stored batch with %s', (_, batch, cause, message) => {
  test('causes an error with its offsets, and can be skipped', async () => {
    const errors: DeserializationError[] = [];
    const { log, poll } = await reading({ onDeserializationError: (error) => errors.push(error) });
    append(log, '1');
    log.append(batch);
    append(log, '2');
    expect([...(await poll()), ...(await poll())]).toEqual([1, 2]);
    expect(errors).toMatchObject([
      { ...P0, part: 'batch', offset: 1, nextOffset: 2, cause: expect.any(cause) },
    ]);
    expect(errors[0]?.message).toMatch(message);
    expect(errors[0]?.batch).toHaveLength(batch.length);
  });
});

test('by default a batch beyond a limit fails every poll until a seek', async () => {
  const { log, consumer, poll, failure } = await reading({ batchRecordsMax: 2 });
  append(log, '1', '2', '3');
  append(log, '4');
  for (let n = 0; n < 2; n++) expect(await failure()).toMatchObject({ offset: 0, nextOffset: 3 });
  consumer.seek({ ...P0, offset: 3 });
  expect(await poll()).toEqual([4]);
});
