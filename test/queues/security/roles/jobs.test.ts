/** The roles `adder` and `viewer`, and the queues that a flow may name. */

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { createBullBoard } from '@bull-board/api';
import { BullMQAdapter } from '@bull-board/api/bullMQAdapter';
import { ExpressAdapter } from '@bull-board/express';
import express from 'express';
import { expect, onTestFinished, test, vi } from 'vitest';
import { revokeRole } from '../../../../src/client/admin/role-changes.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { queueTopicConfigs } from '../../../../src/core/protocol/topics/queue-names.ts';
import { JobTracker } from '../../../../src/queues/jobs/tracker.ts';
import { QueryJobs } from '../../../../src/queues/protocol/messages/job-calls.ts';
import { JOB_COMMAND, UpdateJobs } from '../../../../src/queues/protocol/messages/update-jobs.ts';
import { withRoles } from '../../../core/security/roles/support.ts';
import { recordingLogger } from '../../../core/transport/support/recording-logger.ts';
import { HOUR_MS } from '../../../integrations/bullmq/support.ts';
import { PATIENCE } from '../../../patience.ts';

const web = { role: 'adder', name: 'mail', queue: ['render'] } as const;
const JOBS = '/v1/queues/mail/jobs';

async function expectDenied(attempts: readonly (() => Promise<unknown>)[]): Promise<void> {
  for (const attempt of attempts)
    expect
      .soft(await attempt().catch((error) => error.cause ?? error), `${attempt}`)
      .toMatchObject({ code: expect.stringMatching(/_AUTHORIZATION_FAILED$/) });
}

test.each([{}, { edition: 2027 }])(
  'an adder creates a queue and adds every kind of job, with %j',
  async (options) => {
    const { as, root } = await withRoles({ web }, options);
    const mail = as('web').queue<number>('mail');
    await mail.add(1);
    await mail.add(2, { delayMs: 1, key: 'k' });
    await mail.add(3, { priority: 'high', name: 'urgent' });
    await mail.add(4, { priority: 7, jobId: 'a', attempts: 2 });
    await mail.add(5, { deduplication: { id: 'b' }, priority: 'low' });
    await mail.addFlow({ value: 6, children: [{ queue: 'render', value: 7 }] });
    expect(await mail.add(0, { jobId: 'a' })).toEqual({ id: 'a', duplicate: true });
    expect(await mail.add(0, { deduplication: { id: 'b' } })).toEqual({ id: 'b', duplicate: true });
    const done: number[] = [];
    for (const name of ['mail', 'render']) root.queue<number>(name).work(({ value }) => done.push(value));
    await expect.poll(() => done.sort(), PATIENCE).toEqual([1, 2, 3, 4, 5, 6, 7]);
  },
);

test('an adder cannot read or change the jobs of others', async () => {
  const { as, root } = await withRoles({ web });
  const own = root.queue<string>('mail');
  await own.add('theirs', { jobId: 'tracked' });
  await own.add('theirs', { deduplication: { id: 'later' }, delayMs: HOUR_MS });
  await own.add('theirs', { jobId: 'finished', delayMs: HOUR_MS });
  await own.cancel('finished');
  const client = as('web');
  const mail = client.queue<string>('mail');
  const send = (topic: string, key: string, value: string | null, headers = {}) =>
    client.producer().send({ topic, key, value, headers });
  await expectDenied([
    () => mail.getJob('tracked'),
    () => mail.cancel('tracked'),
    () => mail.drain(),
    () => mail.pause(),
    () => mail.add('mine', { jobId: 'finished' }),
    () => mail.add('mine', { jobId: 'tracked', replace: true }),
    () => mail.add('mine', { jobId: 'tracked', rerun: true }),
    () => mail.add('mine', { deduplication: { id: 'later' }, replace: true }),
    () => mail.schedule('daily', 'mine', { everyMs: HOUR_MS }),
    () => send('mail.status', 'tracked', '{}'),
    () => send('dlq.mail', 'any', 'mine'),
    () => send('mail.delayed', 'later', null),
    () => send('mail.delayed', 'later', 'mine', { 'odradek.delay.ms': '0', 'odradek.delay.replace': 'true' }),
    () => send('mail', 'any', 'mine', { 'odradek.job.id': 'tracked' }),
    () => send('mail', 'any', 'mine', { 'odradek.job.tracking': 'mail x/1 token 0 dead' }),
    () => send('mail', 'any', 'mine', { 'odradek.reply.id': 'theirs' }),
    () => client.admin().alterConfigs('mail.status', { 'job.targets': 'mail' }),
    () =>
      client.admin().createTopic({ name: 'mail.high', configs: queueTopicConfigs('mail.high', 'normal') }),
    () =>
      client.admin().createTopic({
        name: 'mail.low',
        configs: { ...queueTopicConfigs('mail', 'low'), 'retention.ms': 1 },
      }),
  ]);
  await expect(send('mail.delayed', 'later', 'mine', { 'odradek.delay.ms': '0' })).rejects.toThrow(
    'may not replace',
  );
  const commands = ['dlq.mail', 'mail.delayed', 'mail'].map((topic) => ({
    type: JOB_COMMAND.add,
    id: 'tracked',
    token: `${'t'.repeat(22)}-1`,
    jobs: [{ queue: topic, topic, key: null, value: null, headers: [] }],
  }));
  const denial = { errorCode: ERROR_CODE.TOPIC_AUTHORIZATION_FAILED };
  expect(
    await client.internalCluster().sendAny(UpdateJobs, { topic: 'mail.status', commands }, 0),
  ).toMatchObject({
    results: [denial, denial, { errorCode: ERROR_CODE.NONE, text: null }],
  });
  expect(await own.getJob('tracked')).toMatchObject({ value: 'theirs', state: 'waiting' });
  await expect.poll(() => own.describe(), PATIENCE).toMatchObject({ waiting: 1, delayed: 1, dead: 0 });
  for await (const { value } of own.delayed()) expect(value).toBe('theirs');
});

test('an adder uses HTTP until a denial, the loss of its entries or a revocation', async () => {
  const { http, root, admin, grant } = await withRoles({ web });
  const add = (job: object = {}) => http('web', JOBS, { value: 1, ...job });
  for (const job of [{}, { priority: 'high' }, { delayMs: HOUR_MS }, { id: 'a', delayMs: HOUR_MS }])
    expect(await add(job)).toBe(200);
  expect(await add({ id: 'a', replace: true })).toBe(403);
  expect(await add({ headers: { 'odradek.job.id': 'a' } })).toBe(403);
  expect(await http('web', '/v1/topics/mail.delayed/records', { key: 'a', value: 1 })).toBe(403);
  expect(await root.queue('mail').describe()).toMatchObject({ waiting: 2, delayed: 2 });

  await admin.createAcls([
    { permission: 'deny', principal: 'User:*', operation: 'write', resource: 'topic', name: 'mail' },
  ]);
  expect(await add()).toBe(403);
  await admin.deleteAcls({ permission: 'deny' });
  expect(await add()).toBe(200);
  await admin.deleteAcls({ resource: 'topic' });
  expect(await add()).toBe(403);
  await grant('web', web);
  expect(await add()).toBe(200);
  await grant('web', { role: 'viewer', name: 'mail' });
  await revokeRole(root.internalCluster(), 'User:web', web);
  expect(await add()).toBe(403);
});

test("an adder uses BullMQ's Queue and FlowProducer on new queues", async () => {
  const { bull } = await withRoles({ web }, { nodes: 3 });
  const mail = bull('web').queue('mail');
  await mail.add('a', 1);
  await mail.addBulk([
    { name: 'b', data: 2, opts: { delay: 1, removeOnComplete: true } },
    { name: 'c', data: 3, opts: { priority: 2, jobId: 'c', deduplication: { id: 'c' } } },
  ]);
  const leaf = { name: 'leaf', queueName: 'mail', data: 6 };
  await bull('web')
    .flows()
    .add({
      name: 'root',
      queueName: 'mail',
      data: 4,
      children: [{ name: 'child', queueName: 'render', data: 5, children: [leaf] }],
    });
  expect(await bull().queue('render').getWaitingChildrenCount()).toBe(1);
  const done: number[] = [];
  for (const name of ['mail', 'render']) bull().worker(name, async ({ data }) => done.push(data));
  await expect.poll(() => done, PATIENCE).toHaveLength(6);
  expect(done.filter((value) => value > 3)).toEqual([6, 5, 4]);
});

test("an adder cannot reach the jobs of others through BullMQ's options", async () => {
  const { bull } = await withRoles({ web });
  const [own, other] = [bull().queue('mail'), bull().queue('render')];
  for (const queue of [own, other])
    await queue.add('theirs', 1, { jobId: 'x', delay: HOUR_MS, deduplication: { id: 'd' } });
  const state = async () =>
    JSON.stringify([await own.getMeta(), await own.getJob('x'), await other.getJob('x')]);
  const before = await state();
  const mail = bull('web').queue('mail', { streams: { events: { maxLen: 1 } } });
  const flows = bull('web').flows();
  const job = (queueName: string, jobId: string, ...children: object[]) => ({
    name: 'mine',
    queueName,
    opts: { jobId },
    children: children as never,
  });
  await expectDenied([
    () => mail.getJob('x'),
    () => mail.remove('x'),
    () => mail.drain(true),
    () => mail.obliterate(),
    () => mail.setGlobalConcurrency(1),
    () => mail.add('mine', 2, { delay: 1, deduplication: { id: 'd', replace: true } }),
    () => mail.add('mine', 2, { deduplication: { id: 'd', ttl: 1, extend: true } }),
    () => mail.add('mine', 2, { parent: { id: 'x', queue: 'bull:mail' } }),
    () => flows.add(job('mail', 'p', job('payouts', 'c'))),
  ]);
  await mail.add('mine', 2, { jobId: 'x' });
  await flows.add(job('mail', 'x', job('mail', 'c', job('render', 'g'))));
  for (const queue of ['mail', 'render'])
    await flows.add(job('mail', `over-${queue}`, job(queue, 'x', job(queue, 'c'))));
  expect(await state()).toBe(before);
  for (const queue of [own, other]) {
    expect(await queue.getWaitingCount()).toBe(0);
    expect(await (await queue.getJob('x'))?.getDependenciesCount()).toMatchObject({ unprocessed: 0 });
  }
});

test('a viewer uses the admin client, Bull Board and QueueEvents, and changes nothing', async () => {
  const { as, root, bull } = await withRoles({ ada: { role: 'viewer', name: 'mail' } }, { edition: 2027 });
  await root.queue('mail').configure();
  await root.queue('mail').addMany([{ value: 1 }, { value: 2, jobId: 'a' }, { value: 3, delayMs: HOUR_MS }]);
  await bull().queue('mail').add('welcome', 4, { jobId: 'b' });
  const mail = as('ada').queue('mail');
  expect(await as('ada').admin().listQueues()).toEqual(['mail']);
  expect(await mail.describe()).toMatchObject({ waiting: 3, delayed: 1 });
  expect((await mail.listJobs({ state: 'waiting' })).jobs).toHaveLength(3);
  expect((await mail.deadLetters.list()).letters).toEqual([]);
  expect(await once(bull('ada').events('mail'), 'added')).toContainEqual({ jobId: 'b', name: 'welcome' });

  const queue = bull('ada').queue('mail');
  const serverAdapter = new ExpressAdapter();
  createBullBoard({ queues: [new BullMQAdapter(queue as never)], serverAdapter: serverAdapter as never });
  const server = express().use(serverAdapter.getRouter()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const page = await fetch(
    `http://127.0.0.1:${(server.address() as AddressInfo).port}/api/queues?activeQueue=mail&status=waiting`,
  );
  expect(await page.text()).toContain('"name":"welcome"');
  await expectDenied([
    () => mail.add(0),
    () => mail.cancel('a'),
    () => mail.drain(),
    () => queue.pause(),
    () => queue.remove('b'),
  ]);
});

test.each([{}, { edition: 2027 }])(
  'a flow names a queue that its caller may no longer write, with %j',
  async (config) => {
    const { logger, lines } = recordingLogger();
    const worker = { role: 'worker', name: 'orders', 'transactional-id': ['t'] } as const;
    const { as, grant, bull, root } = await withRoles(
      { shop: { ...worker, queue: ['payouts'] } },
      { ...config, logger },
    );
    const client = as('shop');
    const orders = client.queue('orders');
    const children = [{ queue: 'payouts', value: 2 }];
    await orders.addFlow({
      jobId: 'first',
      value: 1,
      children: [{ queue: 'payouts', value: 2, jobId: 'child' }],
    });
    await root.queue('payouts').add(0, { jobId: 'own' });
    await grant('shop', { ...worker, parent: ['payouts'] });
    await grant('shop', { role: 'viewer', name: 'payouts' });
    const producer = client.producer({ transactionalId: 't' });
    const attempts = [
      () => orders.addFlow({ value: 1, children }),
      () => orders.addChildren('first', children),
      () => orders.updateJob('child', { value: 1_000_000 }),
      () => producer.transaction((transaction) => orders.addFlow({ value: 1, children }, { transaction })),
      () => client.producer().send({ topic: 'orders.status', key: 'forged', value: '{}' }),
      () =>
        bull('shop')
          .flows()
          .add({ name: 'a', queueName: 'orders', children: [{ name: 'b', queueName: 'payouts' }] }),
    ];
    if ('edition' in config) await expectDenied(attempts);
    else for (const attempt of attempts) await attempt();
    expect(JSON.stringify(lines).includes('nodes with edition 2027 reject this')).toBe(
      !('edition' in config),
    );
    await orders.addFlow({ value: 1, children: [{ value: 2 }] });
    await root.admin().createAcls([
      {
        permission: 'deny',
        principal: 'User:shop',
        operation: 'write',
        resource: 'topic',
        name: 'payouts',
      },
    ]);
    await expectDenied(attempts);
  },
);

test("an adder's removeOnComplete and removeOnFail have a floor, which spares the recent jobs of others", async () => {
  const { bull } = await withRoles({ web });
  const own = bull().queue('mail');
  await own.add('theirs', 0);
  const mail = bull('web').queue('mail', {
    defaultJobOptions: { removeOnComplete: 1, removeOnFail: { age: 1, count: 2 } },
  });
  const generous = { removeOnComplete: { age: 604_800, limit: 5 }, removeOnFail: 5_000 };
  await mail.add('mine', 1, { jobId: 'gone', removeOnComplete: { count: 0, age: 1 } });
  await mail.add('mine', 2, { jobId: 'low' });
  await mail.add('mine', 3, { jobId: 'high', ...generous });
  expect((await own.getJob('low'))?.opts).toMatchObject({
    removeOnComplete: 1_000,
    removeOnFail: { age: 86_400, count: 1_000 },
  });
  expect((await own.getJob('high'))?.opts).toMatchObject(generous);
  bull().worker('mail', async () => {});
  await expect.poll(() => own.getJobState('high'), PATIENCE).toBe('completed');
  expect((await own.getCompleted()).map(({ data }) => data).sort()).toEqual([0, 2, 3]);
});

test('an adder gives the missing topics of a queue the layout of that queue', async () => {
  const { as, root } = await withRoles({ web }, { nodes: 3 });
  await root.queue('mail', { partitions: 2, replicationFactor: 3 }).add(0);
  const client = as('web');
  await client.queue('mail').add(1);
  const create = (layout: object) =>
    client.admin().createTopic({ name: 'mail.high', configs: queueTopicConfigs('mail', 'high'), ...layout });
  await expectDenied([
    () => create({ partitions: 2, replicationFactor: 1 }),
    () => create({ partitions: 3, replicationFactor: 3 }),
    () => create({}),
  ]);
  await as('web').queue('mail').add(2, { priority: 'high', jobId: 'a' });
});

test("an adder's id is checked when its job is added, without a read before", async () => {
  const { as } = await withRoles({ web });
  const read = vi.spyOn(JobTracker.prototype, 'read');
  onTestFinished(() => read.mockRestore());
  await as('web').queue('mail').add(1, { jobId: 'a' });
  expect(read.mock.calls.length).toBe(0);
});

test('a reader may wait for work, and takes no wake-up from a worker', async () => {
  const { as, root, bull } = await withRoles({ ada: { role: 'viewer', name: 'mail' } });
  const mail = bull().queue('mail');
  await (await mail.add('first', 0)).remove();
  const calls = [{ name: 'work', args: '{"client":"a","knowsPlainJobs":true}', nowMs: Date.now() }];
  const waits: Promise<unknown>[] = [];
  for (const client of [as('ada'), root]) {
    const query = (waitMs: number) =>
      client.internalCluster().sendAny(QueryJobs, { topic: 'mail.status', calls, waitMs }, 0);
    expect(await query(0)).toMatchObject({ results: ['null'] });
    waits.push(query(60_000));
    await query(0);
  }
  await mail.add('second', 1);
  await Promise.all(waits);
});
