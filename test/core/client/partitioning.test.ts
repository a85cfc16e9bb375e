import { describe, expect, test } from 'vitest';
import { roundRobin } from '../../../src/core/client/producer/partitioning.ts';
import { Producer } from '../../../src/core/client/producer/producer.ts';
import { FakeCluster } from './support/fake-cluster.ts';

const setUp = (partitions = 3) => {
  const fake = new FakeCluster(7);
  const topic = fake.addTopic('t', partitions);
  return { fake, topic, cluster: fake.connect() };
};
const counts = (written: readonly { readonly partition: number }[], partitions: number): number[] =>
  Array.from({ length: partitions }, (_, i) => written.filter(({ partition }) => partition === i).length);

describe('partitioning', () => {
  test('records without a key stick to one partition per batch and spread evenly over time', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer(cluster, { batchBytes: 1_000 });
    const records = Array.from({ length: 3_000 }, () => ({ topic: 't', value: new Uint8Array(36) }));
    const written = await fake.world.settle(producer.sendMany(records));
    // Including the per-record overhead, ten records fill a batch.
    const runs = written.filter(({ partition }, i) => partition !== written[i - 1]?.partition).length;
    expect(runs).toBeLessThan(310);
    expect(runs).toBeGreaterThan(100);
    for (const count of counts(written, 3)) expect(count).toBeGreaterThan(700);
    await fake.world.settle(producer.close());
  });

  test('records without a key avoid leaderless and slow partitions', async () => {
    const { fake, topic, cluster } = setUp();
    topic.partitions.forEach((log, i) => {
      log.leader = i === 1 ? -1 : log.leader;
    });
    const producer = new Producer(cluster, { batchBytes: 1_000 });
    const sent = producer.sendMany(
      Array.from({ length: 100 }, () => ({ topic: 't', value: new Uint8Array(36) })),
    );
    expect(counts(await fake.world.settle(sent), 3)[1]).toBe(0);

    // Node 3, which leads partition 2, responds slowly.
    fake.fault = (api, nodeId) => ({ kind: 'ok', delayMs: api === 'Produce' && nodeId === 3 ? 400 : 1 });
    const written: { partition: number }[] = [];
    for (let i = 0; i < 100; i++) {
      const batch = Array.from({ length: 10 }, () => ({ topic: 't', value: new Uint8Array(36) }));
      void producer.sendMany(batch).then((more) => written.push(...more));
      await fake.world.settle(new Promise<void>((resolve) => fake.world.schedule(20, 'pause', resolve)));
    }
    await fake.world.settle(producer.flush());
    const [fast = 0, , slow = 0] = counts(written, 3);
    expect(slow).toBeLessThan(fast / 2);
    await fake.world.settle(producer.close());
  });

  test('supports round-robin and custom partitioners, with a fallback to the default', async () => {
    const { fake, cluster } = setUp();
    const inTurn = new Producer(cluster, { partitioner: roundRobin() });
    const records = Array.from({ length: 7 }, () => ({ topic: 't', key: 'k', value: 'v' }));
    const written = await fake.world.settle(inTurn.sendMany(records));
    expect(written.map(({ partition }) => partition)).toEqual([0, 1, 2, 0, 1, 2, 0]);

    const own = new Producer<string, string>(cluster, {
      partitioner: ({ record, partitionCount }) =>
        record.key === 'last' ? partitionCount - 1 : record.key === 'bad' ? 1.5 : undefined,
    });
    expect((await fake.world.settle(own.send({ topic: 't', key: 'last', value: '' }))).partition).toBe(2);
    // The fallback uses the default, Java-compatible key hash.
    expect((await fake.world.settle(own.send({ topic: 't', key: 'foobar', value: '' }))).partition).toBe(
      (await fake.world.settle(new Producer(cluster, {}).send({ topic: 't', key: 'foobar', value: '' })))
        .partition,
    );
    await expect(fake.world.settle(own.send({ topic: 't', key: 'bad', value: '' }))).rejects.toMatchObject({
      code: 'INVALID_RECORD',
    });
  });

  test('records for a newly added partition wait in order without blocking other partitions', async () => {
    const { fake, topic, cluster } = setUp(1);
    const producer = new Producer<string, string>(cluster, {});
    await fake.world.settle(producer.send({ topic: 't', value: 'first' }));
    const late = [0, 1, 2].map((i) => producer.send({ topic: 't', partition: 1, value: `late ${i}` }));
    expect((await fake.world.settle(producer.send({ topic: 't', partition: 0, value: 'now' }))).offset).toBe(
      1,
    );
    fake.addTopic('other', 1);
    topic.partitions.push(...fake.addTopic('spare', 1).partitions);
    expect((await fake.world.settle(Promise.all(late))).map(({ offset }) => offset)).toEqual([0, 1, 2]);
    expect(topic.partitions[1]?.values()).toEqual(['late 0', 'late 1', 'late 2']);
    await fake.world.settle(producer.close());
  });
});
