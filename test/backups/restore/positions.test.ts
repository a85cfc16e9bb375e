/** Positions, cursors and ids from before a restore continue if they are valid, and never name something else. */
import { type AddressInfo, connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { expect, onTestFinished, test } from 'vitest';
import { createBackup } from '../../../src/backups/runner/create.ts';
import { planRestore, runRestore } from '../../../src/backups/runner/restore/restore.ts';
import { Odradek, string } from '../../../src/client/node.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { MemoryObjectStore } from '../../core/storage/object-store/memory-store.ts';
import { follow, http, originOf } from '../../http/support.ts';
import { inCluster } from './support.ts';

const write = (cluster: TestCluster, topic: string, value: string) =>
  cluster.client().producer({ value: string }).send({ topic, key: value, value });

async function setUp() {
  const topics = ['kept', 'lost'].map((name) => ({ name, partitions: 1 }));
  const [old, replacement] = [await startCluster({ topics }), await startCluster()];
  let current = old;
  const address = createServer((socket) => {
    const upstream = connect(Number(new URL(current.bootstrap).port), '127.0.0.1');
    pipeline(socket, upstream, socket, () => {});
  });
  await new Promise<void>((resolve) => address.listen(0, '127.0.0.1', resolve));
  const bootstrap = `ws://127.0.0.1:${(address.address() as AddressInfo).port}`;
  const client = new Odradek({ bootstrap, oneAddress: true });
  onTestFinished(async () => {
    await client.close();
    await Promise.all([old.stop(), replacement.stop()]);
    address.close();
  });
  const store = new MemoryObjectStore();
  return {
    old,
    replacement,
    client,
    backUp: () => createBackup({ cluster: old.client().internalCluster(), store }),
    /** Restores the backup, lets `meanwhile` write, and then moves the address. */
    async replace(meanwhile?: () => Promise<unknown>) {
      const link = replacement.client().internalCluster();
      await runRestore(link, await planRestore(link, store));
      await meanwhile?.();
      current = replacement;
      await old.stop();
    },
  };
}

test('open subscriptions, tables and consumers continue, or learn where their topic was truncated', async () => {
  const { old, replacement, client, backUp, replace } = await setUp();
  const seen: Record<string, unknown[]> = {};
  const note = (reader: string, value: unknown) => {
    seen[reader] = [...(seen[reader] ?? []), value];
  };
  client.on('clusterReset', () => {});
  for (const topic of ['kept', 'lost']) {
    await write(old, topic, 'a');
    void (async () => {
      for await (const { value } of client.subscribe(topic, { from: 'earliest' }))
        note(`page ${topic}`, value);
    })().catch(({ code }) => note(`page ${topic}`, code));
    const consumer = client.consumer({ value: string, from: 'earliest' });
    await consumer.assign(topic);
    void consumer.run(({ value }) => note(`consumer ${topic}`, value));
  }
  const table = client.table('lost');
  await backUp();
  await write(old, 'lost', 'b');
  await expect.poll(() => [Object.values(seen).flat().length, table.size]).toEqual([6, 2]);
  await replace(async () => {
    for (const topic of ['kept', 'lost'])
      for (const value of ['x', 'y']) await write(replacement, topic, value);
  });
  await expect
    .poll(() => seen)
    .toEqual({
      'page kept': ['a', 'x', 'y'],
      'page lost': ['a', 'b', 'LOG_TRUNCATED'],
      'consumer kept': ['a', 'x', 'y'],
      'consumer lost': ['a', 'b', 'x', 'y'],
    });
  await expect.poll(() => [...table].map(([key]) => key)).toEqual(['a', 'x', 'y']);
});

test('cursors and event ids continue, unless their position was lost', async () => {
  const { old, replacement, backUp, replace } = await setUp();
  await old.client().admin().createTopic({ name: 'wide', partitions: 20 });
  const url = (cluster: TestCluster, path: string) => `${originOf(cluster)}/v1/topics/${path}`;
  for (const topic of ['kept', 'lost', 'wide']) await write(old, topic, '"a"');
  const { id } = await (await follow(url(old, 'wide/events?from=earliest')))();
  expect(id).toContain('~_');
  await backUp();
  await write(old, 'lost', '"b"');
  const cursorOf = async (path: string) => `${path}&cursor=${(await http(url(old, path))).body.cursor}`;
  const paths = ['kept/records?limit=9', 'kept/records?partition=0', 'lost/records?limit=9'];
  const resumed = await Promise.all(paths.map(cursorOf));
  await replace();
  for (const topic of ['kept', 'lost', 'lost', 'wide']) await write(replacement, topic, '"x"');
  const pages = await Promise.all(resumed.map(async (path) => (await http(url(replacement, path))).body));
  const continued = { records: [{ value: 'x' }] };
  const error = { code: 'LOG_TRUNCATED', message: expect.stringContaining('partition 0 from offset 1') };
  expect(pages).toMatchObject([continued, continued, { error }]);
  const next = await follow(url(replacement, 'wide/events'), { 'last-event-id': id });
  expect(await next()).toMatchObject({ value: 'x' });
});

test('a retry with an Idempotency-Key writes only the records that the restore has lost', async () => {
  await using cluster = await startCluster({ topics: [{ name: 't', partitions: 2 }] });
  const url = `${originOf(cluster)}/v1/topics/t/records`;
  const post = async (key: string) =>
    (await http(url, { key, value: key }, { 'idempotency-key': key })).status;
  const [link, store] = [cluster.client().internalCluster(), new MemoryObjectStore()];
  await post('kept');
  // The second restore loses what the first retry has written.
  for (let restores = 0; restores < 2; restores++) {
    await createBackup({ cluster: link, store });
    await post('lost');
    await runRestore(link, await planRestore(link, store, { topics: ['t'], overwrite: true }));
  }
  for (const key of ['kept', 'lost', 'lost']) expect(await post(key)).toBe(200);
  const values = (await http(url)).body.records.map(({ value }: { value: string }) => value);
  expect(values.sort()).toEqual(['kept', 'lost']);
});

test.each([1, 3])('a queue that is deleted and created again has new job ids (%i nodes)', (nodes) =>
  inCluster({ nodes }, async ({ client, admin, machine, cluster, image }) => {
    const emails = client.queue('emails');
    const [added, ran]: string[][] = [[], []];
    for (let round = 0; round < 3; round++) {
      added.push((await emails.add('hello', { key: 'ada' })).id);
      for (const node of cluster.nodes) cluster.kill(node, 'process');
      cluster.startAll();
      const worker = emails.work(({ id }) => void ran.push(id));
      while (ran.length <= round) await machine.sleep(500);
      await worker.close();
      await admin.deleteQueue('emails');
      await machine.sleep(1_000);
    }
    expect(ran).toEqual(added);
    expect(added[0]).toMatch(/^emails-\d+-0$/);
    expect(new Set(added).size).toBe(3);
    // Only a queue continues the offsets.
    await admin.createTopic({ name: 'emails', partitions: 1 });
    expect(image().topicByName('emails')?.firstOffset).toBeUndefined();
  }),
);

test('with uniqueJobIds, restored jobs keep their ids, and new jobs get none of a lost one', () =>
  inCluster({}, async ({ client, admin, machine, backup, restore }) => {
    const add = async () => (await client.queue('emails').add('hello', { key: 'ada' })).id;
    const ids = [await add()];
    await backup();
    ids.push(await add());
    const topics = (await admin.listTopics()).map(({ name }) => name).filter((name) => /emails/.test(name));
    for (let restores = 0; restores < 2; restores++) {
      await restore({ topics, overwrite: true, uniqueJobIds: true });
      ids.push(await add());
    }
    expect(new Set(ids).size).toBe(4);
    expect(await admin.describeQueue('emails')).toMatchObject({ waiting: 2 });
    const ran: string[] = [];
    const worker = client.queue('emails').work(({ id }) => void ran.push(id));
    await machine.sleep(5_000);
    await worker.close();
    expect(ran).toEqual([ids[0], ids[3]]);
    expect(await admin.describeQueue('emails')).toMatchObject({ waiting: 0 });
  }));
