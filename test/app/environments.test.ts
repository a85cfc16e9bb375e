/** Several environments of one declaration on one cluster. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { applyApp } from '../../src/app/apply/apply.ts';
import { defineApp, typed } from '../../src/app/index.ts';
import { grantRole } from '../../src/client/admin/role-changes.ts';
import type { OutboxTransaction } from '../../src/connectors/outbox/index.ts';
import { startCluster } from '../../src/testing/index.ts';
import { rowOf, securedCluster, statesOf } from './support.ts';

const value = typed<{ n: number }>();

const shopOf = (name: string, prefix?: string) =>
  defineApp({ name, prefix, edition: 2027 })
    .topic('orders', { value })
    .queue('invoices', { value })
    .schedule('yearly', { queue: 'invoices', cron: '0 0 1 1 *', value: { n: 0 } })
    .view('totals', ({ orders }, { sum }) =>
      orders.groupBy(() => 'all').aggregate('totals', { n: sum((order) => order.n) }),
    )
    .worker('invoices', async (job, { app }) => {
      await app.topics.orders.send({ value: job.value });
      return prefix ?? name;
    });

async function setUp() {
  const cluster = await startCluster({ edition: 2027 });
  onTestFinished(() => cluster.stop());
  const root = cluster.client();
  const client = { bootstrap: cluster.bootstrap };
  const connect = (app: ReturnType<typeof shopOf>) => {
    const handles = app.connect(client);
    onTestFinished(() => handles.close());
    return handles;
  };
  return { root, client, connect };
}

test('environments with prefixes share a cluster, and one can be deleted', async () => {
  const { root, client, connect } = await setUp();
  const names = async () => (await root.admin().listTopics()).map(({ name }) => name);
  const run = async (prefix: string, n: number) => {
    const app = shopOf('shop', prefix);
    await applyApp(root, await app.describe());
    const running = await app.run({ client, only: ['invoices', 'totals'] });
    onTestFinished(() => running.close());
    expect(statesOf(running)).toEqual([`${prefix}totals running`, `${prefix}invoices running`]);
    const { queues, views, topics } = connect(app);
    expect(await queues.invoices.request({ n })).toBe(prefix);
    await expect.poll(rowOf(views.totals, 'all')).toEqual({ n });
    const consumer = topics.orders.consumer({ group: 'shop.audit' });
    await consumer.poll();
    await consumer.commitSync();
    await consumer.close();
    return running;
  };
  await run('', 1);
  const before = await names();
  await (await run('preview_', 20)).close();
  expect(await root.admin().fetchOffsets('preview_shop.audit')).toMatchObject([{ topic: 'preview_orders' }]);

  const empty = await defineApp({ name: 'shop', prefix: 'preview_', edition: 2027 }).describe();
  await applyApp(root, empty, { prune: true, deleteData: true });
  expect(await names()).toEqual(before);
});

test('a prefix names everything in the cluster, but no table of the user', async () => {
  const base = defineApp({ name: 'shop', prefix: 'pr_', edition: 2027, database: { sourceName: 'main' } });
  const app = base
    .topic('dead', { value })
    .queue('mails', { value })
    .table('people', { value })
    .include(base.topic('clicks', { value, external: true }))
    .outbox({ topics: ['dead'], queues: ['mails'] })
    .sink('copy', { from: 'people', postgres: {}, deadLetterTopic: 'dead' });
  expect(app.name).toBe('pr_shop');
  expect(await app.describe()).toMatchObject({
    externalTopics: ['pr_clicks'],
    tables: [{ name: 'pr_people', table: 'people' }],
    outbox: { table: 'odradek.pr_shop_outbox', topics: ['pr_dead'], queues: ['pr_mails'] },
    source: 'pr_main',
  });
  expect(app.sinkConfigs()).toMatchObject([
    {
      table: 'copy',
      topics: ['pr_people'],
      deadLetterTopic: 'pr_dead',
      group: expect.stringMatching(/^pr_/),
    },
  ]);
  const sent: unknown[] = [];
  const outbox = app.outboxOf({
    query: async (_: string, [message]: string[]) => void sent.push(atob(message)),
  } as unknown as OutboxTransaction);
  await outbox.send({ topic: 'dead', value: { n: 1 } });
  await outbox.add('mails', { n: 1 });
  expect(JSON.stringify(sent)).toMatch(/pr_dead.*pr_mails/);
  expect(() => defineApp({ name: 'shop', prefix: 'PR-1', edition: 2027 })).toThrow('prefix');
  expect(() => defineApp({ name: 's'.repeat(40), prefix: 'pr_', edition: 2027 })).toThrow('up to 40');
});

test('handles change nothing that another application owns', async () => {
  const { root, connect } = await setUp();
  await applyApp(root, await shopOf('staging').describe());
  await expect(applyApp(root, await shopOf('preview').describe())).rejects.toThrow('prefix');
  const { queues, topics } = connect(shopOf('preview'));
  const job = { n: 1 };
  for (const call of [
    () => queues.invoices.add(job),
    () => queues.invoices.add(job, { jobId: 'a' }),
    () => queues.invoices.addFlow({ value: job }),
    () => queues.invoices.request(job),
    () => queues.invoices.pause(),
    () => queues.invoices.unschedule('yearly'),
    () => queues.invoices.deadLetters.purge('all'),
    () => queues.invoices.work(() => {}).ready(),
    () => topics.orders.send({ value: job }),
  ])
    await expect(call()).rejects.toMatchObject({
      code: 'NOT_APPLIED',
      message: expect.stringContaining('belongs to the application staging'),
    });
  expect(await root.admin().describeQueue('invoices')).toMatchObject({ waiting: 0, paused: false });
});

test('a flow adds no child to a queue that another application owns', async () => {
  const { root, client } = await setUp();
  await applyApp(root, await shopOf('staging').describe());
  const app = defineApp({ name: 'preview', edition: 2027 })
    .queue('batches', { value })
    .queue('invoices', { value });
  await using handles = app.connect(client);
  const { batches } = handles.queues;
  const children = [{ queue: 'invoices', value: { n: 1 } }];
  const rejection = { code: 'NOT_APPLIED' };
  await expect(batches.addFlow({ value: { n: 0 }, children })).rejects.toMatchObject(rejection);
  const { id } = await batches.addFlow({ value: { n: 0 }, open: true });
  await expect(batches.addChildren(id, children)).rejects.toMatchObject(rejection);
  expect(await root.admin().describeQueue('invoices')).toMatchObject({ waiting: 0 });
});

test('handles read a queue that another application owns', async () => {
  const { root, connect } = await setUp();
  await applyApp(root, await shopOf('staging').describe());
  await connect(shopOf('staging')).queues.invoices.add({ n: 1 }, { jobId: 'a' });
  const { invoices } = connect(shopOf('dashboard')).queues;
  expect(await invoices.getJob('a')).toMatchObject({ value: { n: 1 } });
  expect(await invoices.getJobLogs('a')).toEqual([]);
  expect((await invoices.listJobs({ state: 'waiting' })).jobs).toMatchObject([{ id: 'a' }]);
  expect(await invoices.countJobs()).toMatchObject({ waiting: 1 });
  const events = invoices.events({ timeoutMs: 200 })[Symbol.asyncIterator]();
  await expect(events.next()).rejects.toMatchObject({ code: 'TIMED_OUT' });
  await expect(invoices.cancel('a')).rejects.toMatchObject({ code: 'NOT_APPLIED' });
});

test.each(['shop', 'other_'])(
  'writes that wait for the check keep their order, and close flushes them (%s)',
  async (applied) => {
    const { root, connect } = await setUp();
    await applyApp(root, await shopOf('shop', applied === 'shop' ? '' : applied).describe());
    await root.admin().createTopic({ name: 'orders', ifNotExists: true });
    const { topics, queues, close, client } = connect(shopOf('shop'));
    const table = client.table.bind(client);
    let onReading = (): void => {};
    const reading = new Promise<void>((resolve) => (onReading = resolve));
    vi.spyOn(client, 'table').mockImplementation((...args) => {
      onReading();
      return table(...args);
    });
    const sent = [0, 1, 2].map((n) => topics.orders.send({ partition: 0, value: { n } }));
    const added = [0, 1, 2].map((n) => queues.invoices.add({ n }));
    if (applied !== 'shop') await reading;
    await close();
    expect((await Promise.all(sent)).map(({ offset }) => offset)).toEqual([0, 1, 2]);
    expect((await Promise.all(added)).map(({ id }) => id.at(-1))).toEqual(['0', '1', '2']);
  },
);

test('with ACLs, a principal that cannot read the marks still writes what it may', async () => {
  const { root, client, apply, warnings } = await securedCluster();
  await apply(shopOf('shop'));
  await root.admin().createTopic({ name: 'extra' });
  await grantRole(root.internalCluster(), 'User:shop', { role: 'producer', name: 'extra' });
  for (const name of ['shop', 'stranger']) {
    await using handles = defineApp({ name, edition: 2027 }).topic('extra', { value }).connect(client);
    await handles.topics.extra.send({ value: { n: 1 } });
  }
  expect(warnings).toEqual([]);
});

test('apply takes over a queue that a handle has just created, but not one that has had a worker', async () => {
  const { root, connect } = await setUp();
  const app = shopOf('shop');
  const { queues } = connect(app);
  await queues.invoices.add({ n: 1 });
  await queues.invoices.add({ n: 2 }, { jobId: 'a', delayMs: 60_000 });
  await applyApp(root, await app.describe());
  expect(await root.admin().describeQueue('invoices')).toMatchObject({ waiting: 1, delayed: 1 });

  const worker = root.queue('theirs').work(() => {});
  await worker.ready();
  await worker.close();
  await expect(applyApp(root, await app.queue('theirs', { value }).describe())).rejects.toThrow('--adopt');
});
