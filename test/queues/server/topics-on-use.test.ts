import { get } from 'node:http';
import { expect, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';

test('createTopicsOnUse creates the topics that are written or read, but not those that are inspected', async () => {
  await using cluster = await startCluster({ config: { createTopicsOnUse: true } });
  const client = cluster.client();
  const admin = client.admin();
  const names = async () => (await admin.listTopics()).map(({ name }) => name);
  client.consumer({ group: 'readers' }).subscribe(['consumed-1', 'consumed-2']);
  await expect.poll(names).toEqual(['consumed-1', 'consumed-2']);

  const producer = client.producer();
  await producer.send({ topic: 'deleted', value: 'a' });
  await admin.deleteTopics(['deleted']);
  await expect(admin.describeTopics(['inspected'])).rejects.toMatchObject({
    code: 'UNKNOWN_TOPIC_OR_PARTITION',
  });
  await producer.send({ topic: 'produced', value: 'a' });
  await client.table('table').ready;
  expect(await names()).toEqual(['consumed-1', 'consumed-2', 'produced', 'table']);
});

test('createTopicsOnUse also applies to lookups and to reads over HTTP', async () => {
  await using cluster = await startCluster({ config: { createTopicsOnUse: true } });
  const client = cluster.client();
  const statusOf = (path: string, headers = {}) =>
    new Promise((resolve) =>
      get(`${cluster.bootstrap.replace('ws', 'http')}/v1/topics/${path}`, { headers }, (response) => {
        resolve(response.statusCode);
        response.destroy();
      }),
    );
  expect(await client.get('a-get', 'key')).toBeUndefined();
  expect(await client.getLast('b-last', 'key', 3)).toEqual([]);
  for (const path of ['c-page/records', 'd-events/events', 'e-history/history?key=k'])
    expect(await statusOf(path), path).toBe(200);
  expect(await statusOf('image-of-a-website/records', { 'sec-fetch-mode': 'no-cors' })).toBe(404);
  expect(await client.queue('reports').getJob('id')).toBeUndefined();
  const names = (await client.admin().listTopics()).map(({ name }) => name);
  expect(names).toEqual(['a-get', 'b-last', 'c-page', 'd-events', 'e-history']);
});

test('a queue adopts the topics that early readers have created, and the readers continue', async () => {
  await using cluster = await startCluster({ config: { createTopicsOnUse: true } });
  const client = cluster.client();
  const admin = client.admin();
  const suffixes = ['', '.high', '.delayed', '.replies', '.status'];
  const topicsOf = (queue: string) => [...suffixes.map((suffix) => queue + suffix), `dlq.${queue}`];
  const use = async (name: string, isWorkerFirst: boolean) => {
    const queue = client.queue<number, number>(name, { partitions: 2 });
    const work = () => queue.work(({ value }) => value + 1).ready();
    if (isWorkerFirst) await work();
    await queue.add(1);
    await queue.add(2, { jobId: 'job', delayMs: 1, priority: 'high' });
    if (!isWorkerFirst) await work();
    expect(await queue.request(4)).toBe(5);
    await expect.poll(() => queue.getJob('job')).toMatchObject({ state: 'completed', result: 3 });
    const layoutOf = async (topic: string) => [
      (await admin.describeTopics([topic]))[0]?.partitions.length,
      (await admin.describeConfigs({ topic }))
        .filter(({ source }) => source !== 'default')
        .map((config) => `${config.name}=${config.value?.replaceAll(name, 'NAME')}`),
    ];
    return Promise.all(topicsOf(name).map(layoutOf));
  };
  const expected = await use('unread', true);
  for (const name of ['workerFirst', 'adderFirst']) {
    const statuses = client.subscribe(`${name}.status`);
    await statuses.ready;
    for (const topic of topicsOf(name)) await client.get(topic, 'key');
    // The consumer makes the client cache the topics as unrelated ones.
    await using consumer = client.consumer();
    await consumer.assign(topicsOf(name).map((topic) => ({ topic, partition: 0 })));
    expect(await use(name, name === 'workerFirst')).toEqual(expected);
    expect((await statuses[Symbol.asyncIterator]().next()).value).toMatchObject({ key: 'job' });
  }
});

test('a queue adopts no topic that has records or configs, and only a queue adopts', async () => {
  await using cluster = await startCluster({ config: { createTopicsOnUse: true } });
  const client = cluster.client();
  const admin = client.admin();
  await client.producer().send({ topic: 'written.status', value: 'a' });
  await admin.createTopic({ name: 'configured.status', configs: { 'retention.ms': 1000 } });
  for (const name of ['written', 'configured'])
    await expect(client.queue(name).add(1, { jobId: 'job' })).rejects.toThrow('needs the name');
  await client.get('plain', 'key');
  await expect(admin.createTopic({ name: 'plain', configs: { 'retention.ms': 1000 } })).rejects.toMatchObject(
    {
      code: 'TOPIC_ALREADY_EXISTS',
    },
  );
});

test("createTopicsOnUse leaves the registry's topic to the registry", async () => {
  await using cluster = await startCluster({ config: { createTopicsOnUse: true } });
  const client = cluster.client();
  await expect(client.get('_schemas', 'key')).rejects.toThrow('_schemas');
  await fetch(`${cluster.bootstrap.replace('ws', 'http')}/v1/topics/_schemas/records`);
  expect(await client.admin().listTopics()).toEqual([]);
});

test('by default, a misspelt topic is an error', async () => {
  await using cluster = await startCluster();
  const producer = cluster.client().producer({ maxBlockMs: 300 });
  await expect(producer.send({ topic: 'ordres', value: 'a' })).rejects.toThrow('ordres');
  await expect(cluster.client().get('ordres', 'key')).rejects.toThrow('ordres');
  expect((await fetch(`${cluster.bootstrap.replace('ws', 'http')}/v1/topics/ordres/records`)).status).toBe(
    404,
  );
  expect(await cluster.client().admin().listTopics()).toEqual([]);
});
