import { beforeAll, describe, expect, test } from 'vitest';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { Consumer } from '../../../src/core/client/consumer/consumer.ts';
import { CompressionRatio } from '../../../src/core/client/producer/accumulator.ts';
import { Producer } from '../../../src/core/client/producer/producer.ts';
import { string } from '../../../src/core/client/serde.ts';
import {
  COMPRESSION,
  DECOMPRESSED_BYTES_MAX,
  loadCompressor,
  setCodecLoader,
} from '../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../src/core/protocol/codecs/native.ts';
import { ATTRIBUTE, readBatchHeader } from '../../../src/core/protocol/records/record-batch.ts';
import { FakeCluster } from './support/fake-cluster.ts';

const setUp = (seed: string | number = 1, partitions = 3) => {
  const fake = new FakeCluster(seed);
  const topic = fake.addTopic('t', partitions);
  return { fake, topic, cluster: fake.connect() };
};

describe('compression', () => {
  // Preload the codecs, because loading takes real time and the fake cluster uses simulated time.
  beforeAll(async () => {
    setCodecLoader(nodeCodecs(silentLogger));
    await Promise.all([1, 2, 3, 4].map(loadCompressor));
  });

  const text = 'the same words again and again, '.repeat(10);

  test.each(['gzip', 'snappy', 'lz4', 'zstd'] as const)(
    '%s: batches are filled according to their estimated compressed size',
    async (name) => {
      const { fake, topic, cluster } = setUp(1, 1);
      const producer = new Producer(cluster, { compression: name, batchBytes: 4_096 });
      const consumer = new Consumer<Uint8Array, string>(cluster, { from: 'earliest', value: string });
      for (let round = 0; round < 30; round++) {
        await fake.world.settle(
          producer.sendMany(Array.from({ length: 100 }, (_, i) => ({ topic: 't', value: `${text}${i}` }))),
        );
      }
      const batches = topic.partitions[0]?.batches ?? [];
      for (const { bytes } of batches) {
        expect(readBatchHeader(bytes).attributes & ATTRIBUTE.compressionMask).toBe(COMPRESSION[name]);
        expect(bytes.length).toBeLessThan(4_096 * 1.2);
      }
      const counts = batches.map(({ bytes }) => readBatchHeader(bytes).recordCount);
      expect(Math.max(...counts.slice(-10))).toBeGreaterThan(2 * Math.max(...counts.slice(0, 5)));
      await fake.world.settle(consumer.assign([{ topic: 't', partition: 0 }]));
      const read: string[] = [];
      while (read.length < 3_000) {
        for (const { value } of await fake.world.settle(consumer.poll())) read.push(value ?? '');
      }
      expect(read).toEqual(Array.from({ length: 3_000 }, (_, i) => `${text}${i % 100}`));
      await fake.world.settle(Promise.all([producer.close(), consumer.close()]));
    },
  );

  test('data above the decompression limit of consumers is never compressed', async () => {
    const { fake, topic, cluster } = setUp(1, 1);
    const producer = new Producer(cluster, { compression: 'zstd' });
    const sent = fake.world.settle(
      producer.send({ topic: 't', value: new Uint8Array(DECOMPRESSED_BYTES_MAX) }),
    );
    await expect(sent).rejects.toMatchObject({ code: 'SERIALIZATION_FAILED' });
    expect(topic.partitions[0]?.batches).toEqual([]);
    await fake.world.settle(producer.close());
    const ratio = new CompressionRatio();
    for (let i = 0; i < 200; i++) ratio.observe('t', 0.01);
    expect(ratio.uncompressedBytes('t', 16_777_216)).toBe(DECOMPRESSED_BYTES_MAX);
  });

  test('an invalid codec or compression level is rejected immediately', () => {
    const { cluster } = setUp();
    for (const options of [
      { compression: 'lzma' as 'lz4' },
      { compression: 'lz4', compressionLevel: 1 } as const,
    ]) {
      expect(() => new Producer(cluster, options)).toThrow(
        expect.objectContaining({ code: 'INVALID_CONFIG' }),
      );
    }
    expect(() => new Producer(cluster, { compression: 'gzip', compressionLevel: 10 })).toThrow('from 1 to 9');
  });
});
