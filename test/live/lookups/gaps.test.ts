/** A lookup fails if a gap of corrupt records may hold its result, and otherwise succeeds. */

// Virtual time would run out during the client's dynamic import.
import '../../../src/queues/client/engine.ts';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { start } from '../../backups/backed-up-cluster.ts';
import { acceptLoss, consume, corruptValue, evictTail, UNCACHED } from '../../backups/corrupt-cluster.ts';
import { http, originOf } from '../../http/support.ts';

type Cluster = Awaited<ReturnType<typeof start>>;

const INDEXED = { 'key.index.enable': 'true' };
const GAP = {
  code: 'CORRUPT_MESSAGE',
  retriable: false,
  message: expect.stringMatching(/t-0 .*the offsets 2 to 2 are corrupt/),
};
const RECORDS = [
  ['before', 'value 0'],
  ['lost', 'value 1'],
  ['lost', 'value 2'],
  ['after', 'value 3'],
  ['after', 'value 4'],
] as const;

const outcome = (t: Cluster, call: Promise<unknown>) => t.settle(call.catch((error: unknown) => error));

async function writeRecords(t: Cluster) {
  for (const [key, value] of RECORDS) await t.write([value], key);
  await evictTail(t);
}

async function withGap(configs: Record<string, string>) {
  const t = await start(1, configs, UNCACHED);
  await writeRecords(t);
  await t.wait(2000);
  corruptValue(t, 'value 2');
  expect((await consume(t)).error).toMatchObject({ code: 'CORRUPT_MESSAGE' });
  return t;
}

describe.each([
  ['with a key index', INDEXED],
  ['without a key index', {}],
])('%s', (_, configs) => {
  test('the lookup that finds the corruption fails', async () => {
    const t = await start(1, configs, UNCACHED);
    await writeRecords(t);
    await t.wait(2000);
    corruptValue(t, 'value 2');
    expect(await outcome(t, t.client.get('t', 'lost'))).toMatchObject(GAP);
  });

  test('only keys with a record after the gap have a value, until the loss is accepted', async () => {
    const t = await withGap(configs);
    const getAll = () =>
      t.settle(
        Promise.all(
          ['before', 'lost', 'after', 'unknown'].map((key) => t.client.get('t', key).catch((error) => error)),
        ),
      );
    expect(await getAll()).toMatchObject([GAP, GAP, { value: 'value 4' }, GAP]);
    await t.write([null], 'before');
    expect(await getAll()).toMatchObject([undefined, GAP, { value: 'value 4' }, GAP]);
    await acceptLoss(t);
    expect(await getAll()).toMatchObject([undefined, { value: 'value 1' }, { value: 'value 4' }, undefined]);
  });

  test('a history fails if it reaches the gap', async () => {
    const t = await withGap(configs);
    expect(await outcome(t, t.client.getLast('t', 'after', 2))).toMatchObject([{ offset: 3 }, { offset: 4 }]);
    expect(await outcome(t, t.client.getLast('t', 'after', 3))).toMatchObject(GAP);
  });

  test('a table and a subscription by prefix fail at the gap', async () => {
    const t = await withGap(configs);
    expect(await outcome(t, t.client.table('t').ready)).toMatchObject({ code: 'CORRUPT_MESSAGE' });
    const offsets: number[] = [];
    const read = async () => {
      for await (const { offset } of t.client.subscribe('t', { from: 'earliest', keyPrefix: 'lo' }))
        offsets.push(offset);
    };
    expect(await outcome(t, read())).toMatchObject({ code: 'CORRUPT_MESSAGE' });
    expect(offsets).toEqual([1]);
  });

  test('a subscription to the last records fails if they reach the gap', async () => {
    const t = await withGap(configs);
    const first = async (last: number) => {
      for await (const record of t.client.subscribe('t', { from: { last }, keyPrefix: 'af' })) return record;
      return undefined;
    };
    expect(await outcome(t, first(2))).toMatchObject({ offset: 3 });
    expect(await outcome(t, first(3))).toMatchObject({ code: 'CORRUPT_MESSAGE' });
  });
});

test('with key.partitioner, a gap does not affect the keys of other partitions', async () => {
  const t = await start(1, {}, UNCACHED);
  const configs = { ...INDEXED, 'key.partitioner': 'murmur2' };
  await t.settle(t.admin.deleteTopics(['t']));
  await t.settle(t.admin.createTopic({ name: 't', partitions: 2, configs }));
  const keys = [...'abcdefgh'];
  const isHit = (key: string) => partitionOfKey(Buffer.from(key), 2) === 0;
  const producer = t.client.producer();
  await t.settle(producer.sendMany(keys.map((key) => ({ topic: 't', key, value: `${isHit(key)} value` }))));
  await evictTail(t);
  corruptValue(t, 'true value');
  await consume(t);
  const found = keys.map((key) => t.client.get('t', key).catch((error) => error));
  expect(await t.settle(Promise.all(found))).toMatchObject(
    keys.map((key) => (isHit(key) ? { code: 'CORRUPT_MESSAGE' } : { value: 'false value' })),
  );
});

test('a gap whose records are in tiered storage hides none of them', async () => {
  const t = await start(
    1,
    { ...INDEXED, 'remote.storage.enable': 'true', 'segment.bytes': '1024' },
    {
      tieredStorage: { url: 's3://tier' },
      limits: { ...UNCACHED.limits, retentionCheckMs: 200, tieredUploadIntervalMs: 1000 },
    },
  );
  await writeRecords(t);
  await t.write(['x'.repeat(800), 'x'.repeat(800)], 'filler');
  await t.wait(4000);
  corruptValue(t, 'value 2');
  expect((await consume(t)).error).toBeUndefined();
  await t.wait(2000);
  expect(await outcome(t, t.client.get('t', 'lost'))).toMatchObject({ value: 'value 2' });
  await t.settle(t.admin.alterConfigs({ topic: 't' }, { 'local.retention.bytes': '0' }));
  await t.wait(4000);
  expect(t.log()?.localLogStartOffset).toBeGreaterThan(4);
  expect(await outcome(t, t.client.get('t', 'lost'))).toMatchObject({ value: 'value 2' });
});

test('the status of a job that may lie in a gap is an error', async () => {
  const t = await start(1, {}, UNCACHED);
  const queue = t.client.queue<string>('q');
  for (const id of ['lost-job', 'later-job']) await t.settle(queue.add(id, { jobId: id }));
  await t.wait(2000);
  await evictTail(t);
  const topic = [...t.image().topics.values()].find(({ config }) => config.jobs) ?? expect.fail('no topic');
  const { disk } = t.leader().machine;
  for (const path of disk.files().keys()) {
    if (!path.includes(topic.id) || !path.endsWith('.log')) continue;
    const bytes = Buffer.from(disk.peek(path) ?? []);
    for (let at = bytes.indexOf('lost-job'); at >= 0; at = bytes.indexOf('lost-job', at + 1))
      disk.rot(path, at);
  }
  expect(await outcome(t, queue.getJob('lost-job'))).toMatchObject({
    ...GAP,
    message: expect.stringMatching(/q.status-0 .*the offsets 0 to 1 are corrupt/),
  });
});

test('an HTTP lookup that reaches the gap names it', async () => {
  const cluster = await startCluster({ nodes: 1, storage: 'folder', config: UNCACHED });
  onTestFinished(() => cluster.stop());
  const client = cluster.client();
  await client.admin().createTopic({ name: 't', partitions: 1, configs: INDEXED });
  const producer = client.producer({ compression: 'none' });
  for (const [key, value] of RECORDS) await producer.send({ topic: 't', key, value });
  const dataDir = cluster.node(1).dataDir ?? '';
  for (const name of await readdir(dataDir, { recursive: true })) {
    const bytes = name.endsWith('.log') ? await readFile(join(dataDir, name)) : undefined;
    const at = bytes?.indexOf('value 2') ?? -1;
    if (bytes && at >= 0) await writeFile(join(dataDir, name), bytes.fill(0, at, at + 1), { flag: 'r+' });
  }
  const get = (path: string) => http(`${originOf(cluster)}/v1/topics/t/${path}`);
  for (const path of ['latest?key=lost', 'history?key=lost', 'latest?key=unknown'])
    expect(await get(path)).toMatchObject({ status: 500, body: { error: GAP } });
  expect(await get('latest?key=after')).toMatchObject({ status: 200, body: { offset: 4 } });
});
