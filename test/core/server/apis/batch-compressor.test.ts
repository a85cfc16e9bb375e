import { expect, test } from 'vitest';
import type { TopicImage } from '../../../../src/core/cluster/metadata/image.ts';
import { topicConfigOf } from '../../../../src/core/cluster/metadata/topic-config.ts';
import { PrometheusMeter } from '../../../../src/core/platform/metrics/prometheus.ts';
import type { BackgroundThread } from '../../../../src/core/platform/ports.ts';
import { nodeClock as clock } from '../../../../src/core/platform/time/clock.ts';
import {
  COMPRESSION,
  loadCompressor,
  setCodecLoader,
} from '../../../../src/core/protocol/codecs/compression.ts';
import { decompress } from '../../../../src/core/protocol/codecs/decompression.ts';
import { javascriptCodecs } from '../../../../src/core/protocol/codecs/javascript.ts';
import { FEATURE_LEVEL } from '../../../../src/core/protocol/feature-levels.ts';
import {
  compressionOf,
  stampProducer,
  verifyBatch,
} from '../../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import {
  BatchCompressor,
  type BatchCompressorOptions,
  type Conversion,
} from '../../../../src/core/server/apis/compression/batch-compressor.ts';
import { type CompressionJob, compressAll } from '../../../../src/core/server/apis/compression/work.ts';
import { recordingLogger } from '../../transport/support/recording-logger.ts';
import { batch } from '../support/kafka-listener.ts';

setCodecLoader(javascriptCodecs);
await loadCompressor(COMPRESSION.lz4);

const VALUES = Array.from({ length: 200 }, (_, n) => `${(n * 7919) % 1013} is the value of record ${n}`);
const plain = () => batch(VALUES);
const lz4 = () => batch(VALUES, 1000, COMPRESSION.lz4);

const topicOf = (type: string, configs: Record<string, string> = {}, name = 't') =>
  ({
    id: name,
    name,
    config: topicConfigOf(new Map(Object.entries({ 'compression.type': type, ...configs }))),
  }) as TopicImage;

function setUp(options: Partial<BatchCompressorOptions> = {}) {
  const { logger, lines } = recordingLogger();
  const meter = new PrometheusMeter(clock);
  const compressor = new BatchCompressor({
    clock,
    logger,
    meter,
    featureLevel: () => FEATURE_LEVEL.topicCompression,
    ...options,
  });
  const convert = (topic: TopicImage, bytes: Uint8Array) =>
    compressor.admit<Conversion>({ topic, bytes, decompressor: decompress }, (conversion) => conversion);
  return { compressor, convert, lines, metrics: async () => (await meter.scrape()).body };
}

/** A thread that works only after `release`. */
function heldThread() {
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const thread: BackgroundThread = {
    ask: (jobs) => released.then(() => compressAll(jobs as CompressionJob[])),
    end: () => {},
  };
  return { startThread: () => thread, release };
}

test.each(['gzip', 'snappy', 'zstd', 'uncompressed'] as const)(
  '%s changes only the encoding of a batch',
  async (type) => {
    const sent = lz4();
    stampProducer(sent, 0, { producerId: 7, producerEpoch: 2, baseSequence: 40 });
    const { bytes = sent } = await setUp().convert(topicOf(type), sent);
    const attributes = COMPRESSION[type === 'uncompressed' ? 'none' : type];
    expect(verifyBatch(bytes)).toEqual({
      ...verifyBatch(sent),
      attributes,
      sizeBytes: bytes.length,
      crc: expect.any(Number),
    });
    expect(decodeRecords(bytes)).toEqual(decodeRecords(sent));
  },
);

test.each([
  ['gzip', '1', '9'],
  ['zstd', '-50', '19'],
])('the level of %s takes effect', async (type, fast, small) => {
  const sizeAt = async (level: string) =>
    (await setUp().convert(topicOf(type, { [`compression.${type}.level`]: level }), plain())).bytes?.length ??
    Number.NaN;
  expect(await sizeAt(small)).toBeLessThan(await sizeAt(fast));
});

test('a batch that needs no conversion, or that the log will reject, passes at once and unchanged', () => {
  const { compressor, convert } = setUp();
  const unchanged = { decompressor: expect.any(Function) };
  const corrupt = plain().fill(1, 100, 101);
  expect(compressor.concerns(topicOf('producer'))).toBe(false);
  expect(convert(topicOf('lz4'), lz4())).toEqual(unchanged);
  expect(convert(topicOf('gzip'), corrupt)).toEqual(unchanged);
  expect(convert(topicOf('gzip'), Buffer.concat([plain(), plain()]))).toEqual(unchanged);
  expect(convert(topicOf('gzip', { 'max.message.bytes': '5000' }), plain())).toEqual(unchanged);
  expect(convert(topicOf('gzip', {}, '__event_cursors'), plain())).toEqual(unchanged);
  expect(convert(topicOf('gzip', { 'delay.targets': 'jobs' }), plain())).toEqual(unchanged);
  const upgrading = setUp({ featureLevel: () => FEATURE_LEVEL.topicCompression - 1 });
  expect(upgrading.convert(topicOf('gzip'), plain())).toEqual(unchanged);
});

test('a batch that the conversion would make too large is stored as it was sent', async () => {
  const { convert, lines, metrics } = setUp();
  const topic = topicOf('uncompressed', { 'max.message.bytes': String(plain().length - 1) });
  expect(await convert(topic, lz4())).toEqual({ decompressor: expect.any(Function) });
  expect(lines).toMatchObject([{ level: 'warn', fields: { topic: 't' } }]);
  expect(await metrics()).toContain('odradek_topic_compression_batches_total{outcome="too_large"} 1');
});

test("a topic's batches keep their order when its config changes, and other topics do not wait", async () => {
  const { startThread, release } = heldThread();
  const { compressor } = setUp({ startThread });
  const order: string[] = [];
  const send = (name: string, topic: TopicImage, bytes: Uint8Array) =>
    compressor.admit({ topic, bytes, decompressor: decompress }, () => void order.push(name));
  const first = [send('converted', topicOf('lz4'), plain()), send('matching', topicOf('lz4'), lz4())];
  expect(compressor.concerns(topicOf('producer'))).toBe(true);
  const then = [send('reset', topicOf('producer'), plain()), send('other', topicOf('lz4', {}, 'u'), lz4())];
  expect(order).toEqual(['other']);
  release();
  await Promise.all([...first, ...then]);
  expect(order).toEqual(['other', 'converted', 'matching', 'reset']);
  expect(compressor.concerns(topicOf('producer'))).toBe(false);
});

test('a full queue rejects batches with a retriable error until it has drained', async () => {
  const { startThread, release } = heldThread();
  const { convert, metrics } = setUp({ startThread, queueBytesMax: 1.5 * plain().length });
  const pending = [1, 2, 3, 4].map(() => convert(topicOf('gzip'), lz4()));
  release();
  const codes = (await Promise.all(pending)).map(({ rejection }) => rejection?.code);
  expect(codes).toEqual([undefined, undefined, 'REQUEST_TIMED_OUT', 'REQUEST_TIMED_OUT']);
  expect((await convert(topicOf('gzip'), lz4())).bytes).toBeDefined();
  expect(await metrics()).toMatch(/outcome="rejected"\} 2$/m);
  expect(await metrics()).toMatch(/^odradek_topic_compression_queue_bytes 0$/m);
});

test('the main thread takes over if the worker thread fails', async () => {
  const { convert, lines } = setUp({
    startThread: () => ({ ask: () => Promise.reject(new Error('exited')), end: () => {} }),
  });
  for (const sent of [plain(), plain()])
    expect(compressionOf((await convert(topicOf('gzip'), sent)).bytes ?? sent)).toBe(COMPRESSION.gzip);
  expect(lines.map(({ message }) => message)).toEqual([expect.stringContaining('thread failed')]);
});

test('topics take turns by the time that they have used, and each keeps its order', async () => {
  let nowMs = 0;
  const ask = async (jobs: unknown) => {
    for (const { codec } of jobs as CompressionJob[]) nowMs += codec === COMPRESSION.gzip ? 100 : 1;
    return compressAll(jobs as CompressionJob[]);
  };
  const { compressor } = setUp({
    clock: { ...clock, monotonicMs: () => nowMs },
    startThread: () => ({ ask, end: () => {} }),
  });
  const order: string[] = [];
  const send = (type: string, n: number) =>
    compressor.admit(
      { topic: topicOf(type, {}, type), bytes: batch(['x'.repeat(200_000)]), decompressor: decompress },
      () => void order.push(`${type} ${n}`),
    );
  await Promise.all(['gzip', 'lz4'].flatMap((type) => [1, 2, 3].map((n) => send(type, n))));
  expect(order).toEqual(['gzip 1', 'lz4 1', 'lz4 2', 'lz4 3', 'gzip 2', 'gzip 3']);
});

test.each([
  ['zstd', '19'],
  ['gzip', '9'],
])('a topic with %s at level %s delays no other, even if it fills the queue', async (type, level) => {
  const { startThread, release } = heldThread();
  const held = startThread();
  const ask = (jobs: unknown) =>
    (jobs as CompressionJob[])[0]?.codec === COMPRESSION.lz4
      ? compressAll(jobs as CompressionJob[])
      : held.ask(jobs);
  const { convert } = setUp({ startThread: () => ({ ...held, ask }), queueBytesMax: 3.5 * plain().length });
  const slow = topicOf(type, { [`compression.${type}.level`]: level }, 'slow');
  const pending = [1, 2, 3, 4, 5].map(() => convert(slow, plain()));
  expect((await convert(topicOf('lz4'), plain())).bytes).toBeDefined();
  release();
  const rejected = (await Promise.all(pending)).map(({ rejection }) => rejection !== undefined);
  expect(rejected).toEqual([false, false, false, false, true]);
});
