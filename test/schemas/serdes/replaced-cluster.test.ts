/** Clients with Avro values that outlive their cluster. In the next one, another schema has their id. */

import { expect, onTestFinished, test } from 'vitest';
import { Odradek } from '../../../src/client/node.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { avro, SchemaRegistry } from '../../../src/schemas/serdes/index.ts';
import { startCluster } from '../../../src/testing/index.ts';

const recordWith = (name: string) => ({ type: 'record', name: 'R', fields: [{ name, type: 'long' }] });
const value = { cents: 4000 };

async function setUp() {
  let cluster = await startCluster({ topics: ['bills'] });
  const { bootstrap } = cluster;
  const registry = `${bootstrap.replace('ws', 'http')}/registry`;
  const client = new Odradek({ bootstrap, logger: silentLogger, retryBackoffMaxMs: 50 });
  onTestFinished(() => client.close({ timeoutMs: 0 }).finally(() => cluster.stop()));
  return {
    client,
    registry,
    serde: avro({ registry, schema: recordWith('cents') }),
    fresh: () => cluster.client(),
    stop: () => cluster.stop(),
    async replace() {
      await cluster.stop();
      cluster = await startCluster({ port: Number(new URL(bootstrap).port), topics: ['bills', 'users'] });
      const producer = cluster.client().producer({ value: avro({ registry, schema: recordWith('userId') }) });
      await producer.send({ topic: 'users', key: 'k', value: { userId: 7 } });
    },
    async stored(topic: string) {
      const consumer = cluster.client().consumer({ value: avro({ registry }), from: 'earliest' });
      await consumer.assign(topic);
      const values: unknown[] = [];
      for await (const record of consumer.untilEnd()) values.push(record.value);
      return values;
    },
  };
}

test('writes with an old id are rejected, and later ones register the schema again', async () => {
  const { client, serde, stop, replace, stored } = await setUp();
  const [producer, queue] = [client.producer({ value: serde }), client.queue('jobs', { value: serde })];
  const write = () => [
    producer.send({ topic: 'bills', value }),
    queue.add(value),
    queue.add(value, { jobId: 'tracked' }),
    queue.add(value, { deduplication: { id: 'once' } }),
    queue.addFlow({ value }),
  ];
  await Promise.all(write());
  await stop();
  // The topic of this priority does not exist yet, so the job waits before it reaches a producer.
  const pending = Promise.allSettled([...write(), queue.add(value, { priority: 'high' })]);
  await replace();
  expect(await pending).toMatchObject(Array(6).fill({ reason: { retriable: true } }));
  await Promise.all(write());
  expect([...(await stored('bills')), ...(await stored('jobs'))]).toEqual(Array(5).fill(value));
});

test('a serde that was prepared without a client does not use the id of the former cluster', async () => {
  const { client, serde, replace, stored } = await setUp();
  await serde.prepare?.('bills');
  await replace();
  await client.ping({ timeoutMs: 30_000 });
  await client.producer({ value: serde }).send({ topic: 'bills', value });
  expect(await stored('bills')).toEqual([value]);
});

test('an idle client and a later one use the ids of the new cluster', async () => {
  const { client, registry, serde, fresh, replace, stored } = await setUp();
  const read = { value: avro({ registry }) };
  await client.producer({ value: serde }).send({ topic: 'bills', key: 'k', value });
  expect((await client.get('bills', 'k', read))?.value).toEqual(value);
  await replace();
  await fresh().producer({ value: serde }).send({ topic: 'bills', value });
  await client.producer({ value: avro({ registry }) }).send({ topic: 'bills', value });
  expect(await stored('bills')).toEqual([value, value]);
  expect((await client.get('users', 'k', read))?.value).toEqual({ userId: 7 });
});

test.each([
  [401, true],
  [409, false],
])('after HTTP %i, the error of send has retriable: %s', async (status, retriable) => {
  const { client, registry: url } = await setUp();
  let requests = 0;
  const registry = new SchemaRegistry({
    url,
    fetch: async (...args) => (requests++ ? fetch(...args) : Response.json({}, { status })),
  });
  const producer = client.producer({ value: avro({ registry, schema: recordWith('cents') }) });
  const send = () => producer.send({ topic: 'bills', value });
  const failure = { reason: { code: 'SERIALIZATION_FAILED', retriable } };
  expect(await Promise.allSettled([send(), send()])).toMatchObject([failure, failure]);
  await send();
});
