/** Transactions of our own client, with the coordinator of a real cluster. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { string } from '../../../src/client/index.ts';
import { startCluster } from '../../../src/testing/index.ts';

let cluster: Awaited<ReturnType<typeof startCluster>>;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3 });
});
afterAll(() => cluster.stop());

/** Reads what is committed in a topic, up to the first record with the value `end`. */
async function committed(topic: string): Promise<string[]> {
  const consumer = cluster.client().consumer({
    value: string,
    from: 'earliest' as const,
    isolationLevel: 'read_committed' as const,
  });
  await consumer.assign([0, 1].map((partition) => ({ topic, partition })));
  const values: string[] = [];
  let ends = 0;
  for await (const { value } of consumer) {
    if (value !== 'end') values.push(value ?? '');
    else if (++ends === 2) break;
  }
  await consumer.close();
  return values.sort();
}

const IN_TRANSACTIONS = { autoCommit: false, autoOffsetReset: 'earliest' } as const;

const ends = (topic: string) => [0, 1].map((partition) => ({ topic, partition, value: 'end' }));

test('a transaction is atomic across partitions', async () => {
  const client = cluster.client();
  await client.admin().createTopic({ name: 'payments', partitions: 2 });
  const producer = client.producer({ transactionalId: 'payer' });
  const pay = (value: string) => [0, 1].map((partition) => ({ topic: 'payments', partition, value }));
  expect(await producer.transaction((tx) => tx.sendMany(pay('first')))).toHaveLength(2);
  const changedMind = new Error('changed my mind');
  const aborted = producer.transaction(async (tx) => {
    await tx.sendMany(pay('second'));
    throw changedMind;
  });
  await expect(aborted).rejects.toBe(changedMind);
  await producer.transaction((tx) => tx.sendMany(pay('third')));
  await producer.transaction((tx) => tx.sendMany(ends('payments')));
  expect(await committed('payments')).toEqual(['first', 'first', 'third', 'third']);
});

test('consumer offsets commit atomically with the records, while the coordinator moves between steps', async () => {
  const client = cluster.client();
  await client.admin().createTopics(['in', 'out'].map((name) => ({ name, partitions: 2 })));
  const values = Array.from({ length: 20 }, (_, i) => `${i}`.padStart(2, '0'));
  await client.producer().sendMany(values.map((value) => ({ topic: 'in', key: value, value })));
  const consumer = client.consumer({ ...IN_TRANSACTIONS, group: 'copiers', value: string });
  const inputs = [0, 1].map((partition) => ({ topic: 'in', partition }));
  const moveCoordinator = async () => {
    const node = cluster.controller;
    await node.kill();
    await node.start();
    await cluster.untilHealthy();
  };
  const producer = client.producer({ transactionalId: 'copier' });
  const copy = async (end: 'commit' | 'abort') => {
    await consumer.assign(inputs);
    let count = 0;
    await producer.begin();
    await moveCoordinator();
    while (count < 20) {
      const records = await consumer.poll();
      count += records.length;
      await producer.sendMany(records.map(({ value }) => ({ topic: 'out', value })));
    }
    await moveCoordinator();
    await producer.sendOffsets(consumer);
    await moveCoordinator();
    await producer[end]();
    const positions = await consumer.committed(inputs);
    // The next subscription starts at the committed offsets.
    await consumer.unsubscribe();
    return positions.reduce((sum, position) => sum + (position?.offset ?? 0), 0);
  };
  expect(await copy('abort')).toBe(0);
  expect(await copy('commit')).toBe(20);
  await producer.transaction((tx) => tx.sendMany(ends('out')));
  expect(await committed('out')).toEqual(values);
});

test('a transaction fails if it commits offsets from before a rebalance', async () => {
  const client = cluster.client();
  await client.admin().createTopic({ name: 'shared', partitions: 2 });
  await client.producer().sendMany(ends('shared'));
  const first = client.consumer({ ...IN_TRANSACTIONS, group: 'sharers' });
  const second = client.consumer({ ...IN_TRANSACTIONS, group: 'sharers' });
  const untilItHas = (consumer: typeof first, partitions: number) =>
    expect.poll(() => consumer.poll(20).then(() => consumer.assignment().length)).toBe(partitions);
  first.subscribe('shared');
  await untilItHas(first, 2);
  await expect.poll(() => first.poll(20).then(() => first.consumed().commits.length)).toBe(2);
  const before = first.consumed();
  second.subscribe('shared');
  await Promise.all([untilItHas(first, 1), untilItHas(second, 1)]);

  const producer = client.producer({ transactionalId: 'sharer' });
  await producer.begin();
  await expect(producer.sendOffsets({ consumed: () => before })).rejects.toMatchObject({
    code: 'ILLEGAL_GENERATION',
  });
  await expect(producer.commit()).rejects.toMatchObject({
    code: 'TRANSACTION_FAILED',
    cause: { code: 'ILLEGAL_GENERATION' },
    advice: expect.stringContaining('Abort'),
  });
  await producer.abort();
  const sendPresent = async () => {
    await first.poll(20);
    await producer.transaction((tx) => tx.sendOffsets(first));
    return (await first.committed(first.assignment())).length;
  };
  await expect.poll(sendPresent).toBe(1);
});

test('a consumer that has not joined its group yet adds nothing to a transaction', async () => {
  const client = cluster.client();
  const admin = client.admin();
  await admin.createTopic({ name: 'early' });
  const producer = client.producer({ transactionalId: 'early' });
  await producer.begin();
  const empty = await admin.describeTransaction('early');
  expect(empty).toMatchObject({ state: 'Empty', partitions: [] });
  const consumer = client.consumer({ ...IN_TRANSACTIONS, group: 'early' });
  consumer.subscribe('early');
  expect(consumer.groupMetadata()).toBeUndefined();
  await producer.sendOffsets(consumer);
  expect(await admin.describeTransaction('early')).toEqual(empty);
  await producer.commit();
  // An EndTxn request would have changed the state and the producer epoch.
  expect(await admin.describeTransaction('early')).toEqual(empty);
  expect(await consumer.committed([{ topic: 'early', partition: 0 }])).toEqual([undefined]);
});

test('a new producer with the same transactional id fences the previous one', async () => {
  const client = cluster.client();
  await client.admin().createTopic({ name: 'zombies', partitions: 2 });
  const old = client.producer({ transactionalId: 'zombie' });
  const young = client.producer({ transactionalId: 'zombie' });
  await old.begin();
  await old.sendMany(ends('zombies').map((record) => ({ ...record, value: 'late' })));
  await young.transaction((tx) => tx.sendMany(ends('zombies')));
  const fenced = { code: 'TRANSACTION_FENCED', cause: { code: 'PRODUCER_FENCED' } };
  await expect(old.commit()).rejects.toMatchObject(fenced);
  await expect(old.begin()).rejects.toMatchObject(fenced);
  expect(await committed('zombies')).toEqual([]);
});

test('closing a producer aborts its transaction, so that consumers are not blocked', async () => {
  const client = cluster.client();
  await client.admin().createTopic({ name: 'closed', partitions: 2 });
  const producer = client.producer({ transactionalId: 'closer' });
  await producer.begin();
  await producer.sendMany(ends('closed').map((record) => ({ ...record, value: 'open' })));
  await producer.close();
  await expect(producer.begin()).rejects.toMatchObject({ code: 'CLOSED' });
  await client.producer().sendMany(ends('closed'));
  expect(await committed('closed')).toEqual([]);
});

test('closing a producer again does not wait for an unreachable cluster again', async () => {
  await using own = await startCluster({ nodes: 1, topics: ['t'] });
  const producer = own.client().producer({ transactionalId: 'closer' });
  await producer.begin();
  await producer.send({ topic: 't', value: 'open' });
  await own.leaderOf('t').kill();
  const closed = producer.close({ timeoutMs: 10 });
  expect(producer.close()).toBe(closed);
  await closed;
});

test('after an unconfirmed commit, only another commit is allowed', async () => {
  const client = cluster.client();
  await client.admin().createTopic({ name: 'patience', partitions: 2 });
  const producer = client.producer({ transactionalId: 'patient', maxBlockMs: 1_000 });
  await producer.begin();
  await producer.sendMany(ends('patience'));
  const majority = cluster.nodes.slice(1);
  await Promise.all(majority.map((node) => node.kill()));
  await expect(producer.commit()).rejects.toMatchObject({ code: 'TRANSACTION_UNFINISHED', retriable: true });
  for (const call of [() => producer.abort(), () => producer.begin()])
    await expect(call()).rejects.toMatchObject({
      code: 'INVALID_STATE',
      message: expect.stringContaining('call commit() first'),
    });
  await Promise.all(majority.map((node) => node.start()));
  const commit = () =>
    producer.commit().then(
      () => 'committed',
      ({ code }) => code,
    );
  await expect.poll(commit).toBe('committed');
  expect(await committed('patience')).toEqual([]);
});

test('an unawaited failed send fails the transaction, and send requires an open transaction', async () => {
  const client = cluster.client();
  const producer = client.producer({ transactionalId: 'careless' });
  const wrong = { topic: 'payments', value: undefined as never };
  const careless = producer.transaction((tx) => {
    void tx.send(wrong);
  });
  await expect(careless).rejects.toMatchObject({
    code: 'TRANSACTION_FAILED',
    cause: { code: 'INVALID_RECORD' },
  });
  await expect(producer.send({ topic: 'payments', value: 'x' })).rejects.toMatchObject({
    code: 'INVALID_STATE',
    message: expect.stringContaining('begin()'),
  });
  await expect(producer.commit()).rejects.toMatchObject({ code: 'INVALID_STATE' });
  await producer.transaction(() => {});
});

test('a read_committed timestamp lookup ignores records of open transactions', async () => {
  const client = cluster.client();
  await client.admin().createTopic({ name: 'times', partitions: 1 });
  const offsetsAt = (timestamp: number) =>
    Promise.all(
      (['read_committed', 'read_uncommitted'] as const).map(async (isolationLevel) => {
        const requested = [{ topic: 'times', partition: 0, timestamp }];
        const [found] = await client.consumer({ isolationLevel }).offsetsForTimes(requested);
        return found?.offset;
      }),
    );
  const producer = client.producer({ transactionalId: 'clock' });
  await producer.begin();
  await producer.send({ topic: 'times', value: 'open', timestamp: 1_000 });
  expect(await offsetsAt(1_000)).toEqual([undefined, 0]);
  await producer.commit();
  await expect.poll(() => offsetsAt(1_000)).toEqual([0, 0]);
});

test('a transaction commits part of a poll, and seekToCommitted returns there after an abort', async () => {
  const client = cluster.client();
  await client.admin().createTopic({ name: 'parts', partitions: 1 });
  await client.producer().sendMany(['a', 'b', 'c'].map((value) => ({ topic: 'parts', value })));
  const consumer = client.consumer({ group: 'parts', value: string, ...IN_TRANSACTIONS });
  const producer = client.producer({ transactionalId: 'parts' });
  const poll = async () => (await consumer.poll(10_000)).map(({ value }) => value);
  const at = { topic: 'parts', partition: 0, offset: 1, metadata: 'after a' };
  consumer.subscribe('parts');
  expect(await poll()).toEqual(['a', 'b', 'c']);
  consumer.seekToCommitted();
  expect(await poll()).toEqual(['a', 'b', 'c']);

  await producer.transaction((tx) => tx.sendOffsets(consumer, [at]));
  await producer.begin();
  await producer.sendOffsets(consumer);
  await producer.abort();
  for (const wrong of [
    { ...at, partition: 1 },
    { ...at, offset: -1 },
    { ...at, offset: 1.5 },
  ]) {
    const sent = producer.transaction((tx) => tx.sendOffsets(consumer, [wrong]));
    await expect(sent).rejects.toMatchObject({ code: 'INVALID_STATE' });
  }
  consumer.seekToCommitted();
  expect(await poll()).toEqual(['b', 'c']);
  expect(await consumer.committed([at])).toMatchObject([at]);
  await consumer.close();
});
