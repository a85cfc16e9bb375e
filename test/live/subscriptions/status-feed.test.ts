/** What subscriptions, tables, lookups and HTTP show of a queue's status topic. */

import { expect, onTestFinished, test } from 'vitest';
import { OdradekLive } from '../../../src/client/live/node.ts';
import { type JobStatus, json, Odradek, string, UnrecoverableError } from '../../../src/client/node.ts';
import { type ClusterOptions, startCluster } from '../../../src/testing/index.ts';
import { follow, http, oauthBearer, originOf, tokenOf, valuesAt } from '../../http/support.ts';
import { simulatedQueue } from '../../queues/client/simulated-queue.ts';

const FEED = 'jobs.status';

/** Starts a cluster on which each user may read the keys of the feed that match a pattern. */
async function secured(keys: string, config: ClusterOptions['config'] = {}) {
  const security = { acls: true, superUsers: ['User:ANONYMOUS'], oauthBearer };
  const cluster = await startCluster({ config: { ...config, security } });
  onTestFinished(() => cluster.stop());
  const client = cluster.client();
  const grant = { permission: 'allow', principal: 'User:*', operation: 'read', resource: 'topic' } as const;
  await client.admin().createAcls([{ ...grant, name: FEED, keys }]);
  const userOf = async (name: string) => {
    const token = await tokenOf(name);
    const live = new OdradekLive({ bootstrap: cluster.bootstrap, sasl: { token: () => token } });
    onTestFinished(() => live.close());
    const full = new Odradek({ bootstrap: cluster.bootstrap, sasl: { token: () => token } });
    onTestFinished(() => full.close());
    return { live, jobs: full.queue('jobs'), headers: { authorization: `Bearer ${token}` } };
  };
  const url = `${originOf(cluster)}/v1/topics/${FEED}`;
  return { client, queue: client.queue('jobs'), userOf, url };
}

const first = async <T>(records: AsyncIterable<T>): Promise<T> =>
  (await records[Symbol.asyncIterator]().next()).value;

test('the feed has only statuses, through dead letters and while a transaction is open', async () => {
  const { client, queue, run, wait, work, follow, until } = await simulatedQueue(3);
  await run(queue.add('fails', { jobId: 'a', headers: { secret: '1' } }));
  const options = { value: json<JobStatus>(), from: 'earliest' } as const;
  const live = follow(client.subscribe(FEED, options));
  const producer = client.producer({ transactionalId: 't' });
  await run(producer.transaction((transaction) => queue.add('ok', { jobId: 'b', transaction })));
  const w = work(({ value }) => (value === 'fails' ? Promise.reject(new UnrecoverableError('no')) : 1));
  await until(() => w.failed.length + w.completed.length === 2);
  await wait(2_000);
  void producer
    .transaction(async (transaction) => {
      await queue.add('open', { jobId: 'c', transaction });
      await new Promise(() => {});
    })
    .catch(() => {});
  await wait(500);
  await run(queue.add('ok', { jobId: 'd' }));
  await wait(1_000);
  const internal = Array.from({ length: 300 }, (_, i) => ({
    topic: FEED,
    key: `odradek.x:${i}`,
    value: '{',
  }));
  await run(client.producer({ compression: 'none' }).sendMany(internal));

  const tables = [{}, { keyPrefix: 'odradek' }].map((filter) =>
    client.table(FEED, { value: json<JobStatus>(), ...filter }),
  );
  const replayed = follow(client.subscribe(FEED, options));
  const last = follow(client.subscribe(FEED, { ...options, from: { last: 1 } }));
  await wait(2_000);
  expect(
    tables.map((table) => [table.status, [...table].map(([id, { state }]) => `${id} ${state}`).sort()]),
  ).toEqual([
    ['live', ['a failed', 'b completed', 'd completed']],
    ['live', []],
  ]);
  expect(live.at(-1)).toMatchObject({ id: 'd', state: 'completed' });
  expect(replayed).toEqual(live);
  expect(last).toEqual(live.slice(-1));
});

test('a key pattern gives the status of a job, but neither its value nor counts or lists', async () => {
  const { client, queue, userOf } = await secured('{sub}/*');
  await queue.add('secret', { jobId: 'ada/1' });
  const grant = {
    permission: 'allow',
    principal: 'User:ada',
    operation: 'read',
    resource: 'topic',
    name: 'other',
  } as const;
  await client.admin().createAcls([grant]);
  const { jobs } = await userOf('ada');
  const job = await jobs.getJob('ada/1');
  expect([job?.state, job?.value]).toEqual(['waiting', undefined]);
  for (const call of [() => jobs.countJobs(), () => jobs.listJobs({ state: 'waiting' })])
    await expect(call()).rejects.toMatchObject({ code: 'TOPIC_AUTHORIZATION_FAILED' });
});

test('a key pattern reaches neither internal keys nor headers, and an unlimited reader has both', async () => {
  const { client, queue, userOf, url } = await secured('odr*');
  await queue.add(1, { jobId: 'other' });
  const headers = { 'odradek.value': 'secret' };
  const keys = ['odradek.job:token', 'odradek-1'];
  await client.producer().sendMany(keys.map((key) => ({ topic: FEED, key, value: `"${key}"`, headers })));

  const user = await userOf('odradek');
  const expected = { key: 'odradek-1', value: '"odradek-1"', headers: [] };
  for (const from of ['earliest', { last: 5 }] as const)
    expect(await first(user.live.subscribe(FEED, { from }))).toMatchObject(expected);
  expect(await user.live.get(FEED, 'odradek-1')).toMatchObject(expected);
  for (const path of ['records', 'latest?key=odradek-1', 'history?key=odradek-1']) {
    const { text } = await http(`${url}/${path}`, undefined, user.headers);
    expect(text).toContain('odradek-1');
    expect(text).not.toMatch(/secret|token/);
  }

  expect((await client.get(FEED, 'odradek.job:token'))?.headers).toHaveLength(1);
  await using consumer = client.consumer({ from: 'earliest', key: string });
  await consumer.assign(FEED);
  const fetched: unknown[] = [];
  for await (const { key, headers } of consumer.untilEnd()) fetched.push([key, headers.length]);
  expect(fetched).toEqual(expect.arrayContaining(keys.map((key) => [key, 1])));
});

test.each([
  ['{sub}', 'odradek.job:token'],
  ['{sub}:*', 'odradek.job'],
  ['{sub}.*', 'odradek'],
])('the pattern %s gives the user %s no internal key', async (pattern, name) => {
  const { client, queue, userOf, url } = await secured(pattern);
  const key = 'odradek.job:token';
  await queue.add(1, { jobId: 'other' });
  await client.producer().send({ topic: FEED, key, value: 'secret' });
  const { live, headers } = await userOf(name);
  expect(await live.get(FEED, key)).toBeUndefined();
  for (const path of [`history?key=${key}`, `records?key=${key}`, 'records', 'records?last=1'])
    expect(await valuesAt(`${url}/${path}`, headers)).toEqual([]);
  const table = live.table(FEED);
  await table.ready;
  expect(table.size).toBe(0);
});

test.each([false, true])(
  'an end user follows a queue that has tracked no job yet (createTopicsOnUse: %s)',
  async (createTopicsOnUse) => {
    const { client, queue, userOf, url } = await secured('{sub}/*', { createTopicsOnUse });
    await queue.configure();
    const { live, headers } = await userOf('ada');
    const value = json<JobStatus>();
    const table = live.table(FEED, { value });
    const subscriptions = (['latest', 'earliest', { last: 1 }] as const).map((from) =>
      live.subscribe(FEED, { value, from }),
    );
    const errors: unknown[] = [];
    for (const reader of subscriptions) reader.on('status', ({ error }) => error && errors.push(error));
    await Promise.all([table, ...subscriptions].map(({ ready }) => ready));
    expect([table.size, await live.get(FEED, 'ada/1')]).toEqual([0, undefined]);
    const events = await follow(`${url}/events`, headers);
    const pages = ['records?', 'records?partition=0&'].map((path) => `${url}/${path}`);
    const empty = await Promise.all(pages.map((page) => http(page, undefined, headers)));
    expect(await valuesAt(`${url}/records`)).toEqual([]);
    expect((await client.admin().listTopics()).map(({ name }) => name)).not.toContain(FEED);

    await queue.addMany(['bob/1', 'ada/1'].map((jobId) => ({ jobId, value: 1 })));
    const status = { id: 'ada/1', state: 'waiting' };
    for (const subscription of subscriptions) expect((await first(subscription)).value).toMatchObject(status);
    expect(await events()).toMatchObject({ event: undefined, key: 'ada/1' });
    for (const [at, { body }] of empty.entries()) {
      expect(body).toMatchObject({ records: [], atEnd: true });
      const next = await http(`${pages[at]}cursor=${body.cursor}`, undefined, headers);
      expect(next.body.records[0]).toMatchObject({ key: 'ada/1' });
    }
    await expect.poll(() => table.get('ada/1')).toMatchObject(status);
    expect(errors).toEqual([]);
  },
);

test('a waiting reader lasts through restarts, and fails with its queue', async () => {
  const { client, cluster, queue, run, wait, follow, start } = await simulatedQueue();
  await expect(run(client.subscribe(FEED).ready)).rejects.toMatchObject({
    code: 'UNKNOWN_TOPIC_OR_PARTITION',
  });
  const [doomed, owned] = [client.queue('doomed'), client.queue('owned')];
  for (const each of [queue, doomed, owned]) await run(each.configure());
  const subscription = client.subscribe(FEED, { value: json<JobStatus>() });
  const statuses = follow(subscription);
  const [ofDoomed, ofOwned] = ['doomed', 'owned'].map((name) => follow(client.subscribe(`${name}.status`)));
  await run(subscription.ready);
  const changes: unknown[] = [];
  subscription.on('status', ({ status }) => changes.push(status));
  await wait(120_000);
  expect(changes).toEqual([]);

  // A program may create a topic of its own with that name.
  await run(client.admin().createTopic({ name: 'owned.status', partitions: 2 }));
  await run(
    client.producer().send({ topic: 'owned.status', partition: 1, key: 'odradek.key', value: 'own' }),
  );
  await run(client.admin().deleteQueue('doomed'));
  await wait(10_000);
  expect([ofOwned, ofDoomed]).toMatchObject([['own'], [{ code: 'UNKNOWN_TOPIC_OR_PARTITION' }]]);

  for (const jobId of ['a', 'b']) {
    cluster.kill(cluster.member(1), 'process');
    await start();
    await run(queue.add(1, { jobId }));
    await wait(10_000);
  }
  expect([...new Set(statuses.map((status) => (status as JobStatus).id))]).toEqual(['a', 'b']);

  const from = subscription.positions();
  await run(client.admin().deleteQueue('jobs'));
  await run(queue.add(1, { jobId: 'new' }));
  await expect(run(client.subscribe(FEED, { from }).ready)).rejects.toMatchObject({
    code: 'UNKNOWN_TOPIC_ID',
  });
});

test('a queue object with track creates the status topic, and works without it', async () => {
  const { client, program, queue, run } = await simulatedQueue(1, { track: true });
  await run(queue.configure());
  await run(
    client
      .queue('worked', { track: true })
      .work(() => {})
      .ready(),
  );
  await run(client.admin().describeTopics([FEED, 'worked.status']));

  await run(client.admin().createTopic({ name: 'orders.status' }));
  const other = program('other');
  await run(
    other.client
      .queue('orders', { track: true })
      .work(() => {})
      .ready(),
  );
  expect(other.warnings).toMatchObject([
    { message: expect.stringContaining('needs the name orders.status') },
  ]);
});
