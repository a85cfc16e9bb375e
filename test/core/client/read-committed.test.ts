/** Tests `read_committed` consumers against a transactional producer from another client. */

import { Kafka, logLevel, type Transaction } from 'kafkajs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { string } from '../../../src/client/index.ts';
import { startCluster } from '../../../src/testing/index.ts';

let cluster: Awaited<ReturnType<typeof startCluster>>;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, topics: ['t'] });
});
afterAll(() => cluster.stop());

test('see a transaction once it is committed, and never an aborted one, whichever replica leads', async () => {
  const kafka = new Kafka({ brokers: cluster.kafkaBootstrap.split(','), logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ transactionalId: 'writer', maxInFlightRequests: 1, idempotent: true });
  await producer.connect();
  const send = (transaction: Transaction, value: string) =>
    transaction.send({ topic: 't', messages: [{ value }] });
  const readerOf = (isolationLevel: 'read_committed' | 'read_uncommitted') => {
    const consumer = cluster
      .client()
      .consumer({ value: string, isolationLevel, autoOffsetReset: 'earliest' });
    consumer.assign([{ topic: 't', partition: 0 }]);
    return async (count: number): Promise<(string | null)[]> => {
      const values: (string | null)[] = [];
      while (values.length < count) for (const { value } of await consumer.poll(1000)) values.push(value);
      return values;
    };
  };
  const [committed, all] = [readerOf('read_committed'), readerOf('read_uncommitted')];
  const aborted = await producer.transaction();
  await send(aborted, 'aborted');
  await send(aborted, 'aborted too');
  expect(await all(2)).toEqual(['aborted', 'aborted too']);
  await aborted.abort();
  const first = await producer.transaction();
  await send(first, 'committed');
  await first.commit();
  expect(await committed(1)).toEqual(['committed']);

  await cluster.leaderOf('t').kill();
  const second = await producer.transaction();
  await send(second, 'after a fail-over');
  await second.commit();
  expect(await readerOf('read_committed')(2)).toEqual(['committed', 'after a fail-over']);
  expect(await committed(1)).toEqual(['after a fail-over']);
  await producer.disconnect();
});
