import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { follow, http, oauthBearer, originOf, tokenOf, valuesAt } from './support.ts';

let cluster: TestCluster;
let client: ReturnType<TestCluster['client']>;
let url: string;
let root: Record<string, string>;

const get = (path: string, headers = root) => http(url + path, undefined, headers);
const send = (records: object) => http(`${url}/records`, records, root);

beforeAll(async () => {
  const security = {
    acls: true,
    clusterSecret: 'known to the nodes alone',
    superUsers: ['User:root'],
    oauthBearer,
  };
  cluster = await startCluster({ config: { security, limits: { endUserHttpDecodedBytesMax: 2 ** 20 } } });
  client = cluster.client({ sasl: { token: () => tokenOf('root') } });
  await client.admin().createTopic({ name: 'rows', partitions: 3, configs: { 'key.index.enable': true } });
  await client.admin().createAcls([
    {
      permission: 'allow',
      principal: 'User:*',
      resource: 'topic',
      name: 'rows',
      operation: 'read',
      keys: '{sub}/*',
    },
  ]);
  url = `${originOf(cluster)}/v1/topics/rows`;
  root = { authorization: `Bearer ${await tokenOf('root')}` };
});
afterAll(() => cluster?.stop());

test('the latest record is found in any partition, and a tombstone gives 404', async () => {
  const key = 'a/../b c';
  const latest = () => get(`/latest?key=${encodeURIComponent(key)}`);
  expect(await latest()).toMatchObject({ status: 404, body: { error: { code: 'KEY_NOT_FOUND' } } });
  await send([2, 0, 1].map((partition, value) => ({ key, value, partition, timestamp: 1000 + value })));
  expect((await latest()).body).toMatchObject({ key, value: 2, partition: 1, timestamp: 1002 });
  await send({ key, value: null });
  expect((await latest()).status).toBe(404);
  expect(await valuesAt(`${url}/history?key=a/../b+c`, root)).toEqual([0, 1, 2, null]);
  expect(await valuesAt(`${url}/history?key=a/../b+c&last=2`, root)).toEqual([2, null]);
});

test('a key can be binary or empty', async () => {
  await send([
    { keyBase64: '+/8=', value: 1 },
    { key: '', value: 2 },
  ]);
  for (const text of ['%2B%2F8%3D', '+/8=', '-_8'])
    expect((await get(`/latest?keyBase64=${text}`)).body).toMatchObject({ keyBase64: '+/8=', value: 1 });
  expect(await valuesAt(`${url}/records?keyBase64=-_8`, root)).toEqual([1]);
  expect((await get('/latest?key=&format=text')).body.valueText).toBe('2');
});

test.each([
  ['/latest', 400],
  ['/latest?key=a&key=b', 400],
  ['/latest?keyBase64=*', 400],
  ['/history?key=a&last=0', 400],
  ['/records?last=1&from=earliest', 400],
  ['-missing/latest?key=a', 404],
])('%s gives %i', async (path, status) => {
  expect(await get(path)).toMatchObject({ status, text: expect.not.stringContaining('KEY_NOT_FOUND') });
});

test('an open transaction is visible only with read_uncommitted', async () => {
  await send({ key: 'tx', value: 1 });
  const producer = client.producer({ transactionalId: 'tx' });
  const seen: unknown[] = [];
  const aborted = producer.transaction(async (transaction) => {
    await transaction.send({ topic: 'rows', key: 'tx', value: '2' });
    for (const query of ['', '&isolation=read_uncommitted'])
      seen.push((await get(`/latest?key=tx${query}`)).body.value);
    throw new Error('abort');
  });
  await expect(aborted).rejects.toThrow('abort');
  expect([...seen, (await get('/latest?key=tx')).body.value]).toEqual([1, 2, 1]);
});

test('an end user finds only its own keys, within its memory limit', async () => {
  const ann = { authorization: `Bearer ${await tokenOf('ann')}` };
  await send(['ann/1', 'anna/1'].map((key) => ({ key, value: key })));
  expect((await get('/latest?key=ann/1', ann)).body.value).toBe('ann/1');
  for (const path of [
    '/latest?key=anna/1',
    '/latest?key=anna/2',
    '/history?key=anna/1',
    '-missing/latest?key=ann/1',
  ])
    expect((await get(path, ann)).status, path).toBe(403);
  await send(Array.from({ length: 6 }, () => ({ key: 'ann/big', value: 'x'.repeat(100_000) })));
  expect((await get('/history?key=ann/big&last=2', ann)).status).toBe(200);
  expect(await get('/history?key=ann/big', ann)).toMatchObject({
    status: 413,
    text: expect.stringContaining('limits.endUserHttpDecodedBytesMax'),
  });
});

test('reads and event streams start with the last records, and resume without them', async () => {
  await send([1, 2, 3, 4].flatMap((value) => ['chat', 'other'].map((key) => ({ key, value }))));
  const { body } = await get('/records?key=chat&last=3&limit=2');
  expect(body.records).toMatchObject([{ value: 2 }, { value: 3 }]);
  expect(await valuesAt(`${url}/records?key=chat&last=3&cursor=${body.cursor}`, root)).toEqual([4]);
  const next = await follow(`${url}/events?key=chat&last=2`, root);
  const [first, second] = [await next(), await next()];
  await send({ key: 'chat', value: 5 });
  expect([first, second, await next()]).toMatchObject([{ value: 3 }, { value: 4 }, { value: 5 }]);
  const resumed = await follow(`${url}/events?key=chat&last=2`, { ...root, 'last-event-id': second.id });
  expect((await resumed()).value).toBe(5);
});
