/** A plan is validated as a whole, counts what it deletes, and permits a rollback. */

import { expect, test } from 'vitest';
import { type ApplyOptions, applyApp, planApp } from '../../../src/app/apply/apply.ts';
import { planLines } from '../../../src/app/apply/plan-text.ts';
import { type AnyApp, type AppModel, defineApp, typed } from '../../../src/app/index.ts';
import { UnrecoverableError } from '../../../src/client/node.ts';
import { startApp } from '../../../src/testing/index.ts';
import { securedCluster } from '../support.ts';
import { appOf, NIGHTLY, queue, topic } from './models.ts';

const DAY_MS = 86_400_000;

async function setUp() {
  const { root: client } = await securedCluster();
  return {
    client,
    admin: client.admin(),
    /** Also checks that a second run would change nothing. */
    async apply(model: AppModel, options: ApplyOptions = {}) {
      const plan = await applyApp(client, model, { issuer: 'customers', ...options });
      expect(await planApp(client, model)).toMatchObject({ steps: [], problems: [] });
      return planLines(plan).join('\n');
    },
    shown: async (model: AppModel, options: ApplyOptions = {}) =>
      planLines(await planApp(client, model, options)).join('\n'),
  };
}

test('the plan names every step that the cluster would reject, and nothing changes', async () => {
  const { client, admin, apply } = await setUp();
  await apply(appOf('a', { topics: [topic('altered'), topic('grown', { partitions: 1 })] }));
  const before = await admin.listTopics();
  const model = appOf('a', {
    topics: [
      topic('valid'),
      topic('wide', { replicationFactor: 3 }),
      topic('altered', { configs: { 'remote.storage.enable': 'true' } }),
      topic('grown', { partitions: 2_000_000 }),
    ],
    queues: [queue('invoices', { settings: { attempts: 0 } })],
    schedules: [
      { ...NIGHTLY, name: 'often', options: { everyMs: 1 } },
      { ...NIGHTLY, name: 'zoned', options: { everyMs: 60_000, timeZone: 'UTC' } },
    ],
  });
  const { problems } = await planApp(client, model, { moveKeys: true });
  expect(problems.map((problem) => problem.split(' ')[2]).sort()).toEqual([
    'altered',
    'grown',
    'invoices',
    'often',
    'wide',
    'zoned',
  ]);
  await expect(apply(model, { moveKeys: true })).rejects.toMatchObject({ code: 'BLOCKED' });
  expect(await admin.listTopics()).toEqual(before);
});

test('the plan rejects a connector that could not start, but not one whose variables are unset here', async () => {
  const { client } = await setUp();
  const value = typed<{ id: number }>();
  const valid = defineApp({
    name: 'shop',
    edition: 2027,
    database: { url: '', passwordFile: '/only/in/production' },
  })
    .table('people', { value })
    .topic('dead', { value })
    .outbox({ topics: ['dead'] })
    .sink('copy', { from: 'people', postgres: {}, deadLetterTopic: 'dead' })
    .sink('search', { from: 'people', opensearch: { url: '' } })
    .sink('files', { from: 'people', s3: { bucket: '' } });
  const problemsOf = async (app: AnyApp) =>
    (await planApp(client, await app.describe(), { connectors: app })).problems;
  expect(await problemsOf(valid)).toEqual([]);
  const invalid = valid
    .table('lines', { value, onTruncate: 'never' as never })
    .sink('report', { from: 'people', postgres: { tabel: 'a' } as never });
  expect(await problemsOf(invalid)).toEqual([
    expect.stringMatching(/^The source shop could not start: .*onTruncate/),
    expect.stringMatching(/^The sink report could not start: .*tabel/),
  ]);
});

test('a test runs a declaration that is sized for three nodes on one', async () => {
  const value = typed<number>();
  const app = defineApp({ name: 'shop', edition: 2027 })
    .topic('orders', { value, replicationFactor: 3, configs: { 'min.insync.replicas': 2 } })
    .queue('mails', { value, replicationFactor: 3 })
    .worker('mails', async (job, { app }) => (await app.topics.orders.send({ value: job.value })).offset);
  await using shop = await startApp(app);
  expect(await shop.queues.mails.request(1, { priority: 'high' })).toBe(0);
});

test('the plan counts the records and jobs that it would delete or copy', async () => {
  const { client, apply, shown } = await setUp();
  const sink = { name: 'copy', kind: 'postgres', from: 'orders', group: 'a.copy.1.sink' } as const;
  const model = (days: number, group: string = sink.group) =>
    appOf('a', {
      topics: [topic('orders', { partitions: 2, configs: { 'retention.ms': `${days * DAY_MS}` } })],
      queues: [queue('mails')],
      sinks: [{ ...sink, group }],
    });
  await apply(model(30));
  const producer = client.producer();
  for (const [partition, days] of [
    [0, 9],
    [0, 8],
    [0, 1],
    [1, 9],
  ])
    await producer.send({ topic: 'orders', partition, value: '1', timestamp: Date.now() - days * DAY_MS });
  await client.queue('mails').addMany([{ value: 1 }, { value: 2 }, { value: 3, delayMs: DAY_MS }]);

  expect(await shown(model(5))).toContain('deletes up to 3 records of orders');
  expect(await shown(model(30, 'a.copy.2.sink'))).toContain('copies up to 4 records of orders');
  const deletion = await shown(appOf('a'), { prune: true, deleteData: true });
  expect(deletion).toContain('deletes up to 4 records of orders');
  expect(deletion).toContain('deletes 3 unfinished jobs');
});

test('the plan says what remains of a sink that gets another destination', async () => {
  const { apply } = await setUp();
  const model = (...groups: string[]) =>
    appOf('a', {
      topics: [topic('orders')],
      sinks: groups.map((group) => ({ name: 'copy', kind: 'postgres', from: 'orders', group })),
    });
  await apply(model('a.1.sink'));
  const moved = await apply(model('a.2.sink'));
  expect(moved).toMatch(
    /fill the new destination.*former destination.*group a\.1\.sink stays until --prune/s,
  );
  expect(moved).not.toContain('no longer declared');
  expect(await apply(model('a.1.sink'))).toContain('group a.2.sink stays');
  const pruned = await apply(model('a.1.sink'), { prune: true, deleteData: true });
  expect(pruned).toContain('- delete the former group of sink copy');
  expect(pruned).toContain('The former destination of the sink copy keeps its data.');
  expect(await apply(model())).toContain('The sink copy is no longer declared');
});

test('deleted keys stay deleted if a topic is compacted after it has gained partitions', async () => {
  const { admin, apply } = await setUp();
  const model = (partitions: number, configs = {}) =>
    appOf('a', { topics: [topic('keys', { partitions, configs })] });
  const compact = { 'cleanup.policy': 'compact' };
  const kept = async () =>
    (await admin.describeConfigs({ topic: 'keys' })).find(({ name }) => name === 'keep.tombstones')?.value;
  const again = () => apply(appOf('a'), { prune: true, deleteData: true });

  await apply(model(1));
  expect(await apply(model(4), { moveKeys: true })).toContain('keep.tombstones: false -> true');
  expect(await apply(model(4, compact), { deleteData: true })).toMatch(/Warning: .*two rows/);
  expect(await kept()).toBe('true');

  // The controller sets it.
  await again();
  await apply(model(1, compact));
  await apply(model(4, compact), { moveKeys: true });
  expect(await apply(model(4, compact))).toBe('');
  expect(await kept()).toBe('true');

  await again();
  await apply(model(1));
  await admin.createPartitions('keys', 4);
  expect(await apply(model(4, compact), { deleteData: true })).toMatch(/Warning: .*'keep.tombstones': true/);

  await again();
  await apply(model(1));
  expect(await apply(model(1, compact), { deleteData: true })).not.toContain('Warning');

  await again();
  await apply(model(1));
  await apply(model(4, { 'keep.tombstones': 'false' }), { moveKeys: true });
  expect(await kept()).toBe('false');
});

test('a rollback keeps a retention that the later version has raised, until --delete-data', async () => {
  const { admin, apply } = await setUp();
  const model = (days?: number) =>
    appOf('a', {
      topics: [topic('t', { configs: days ? { 'retention.ms': `${days * DAY_MS}` } : {} })],
      queues: [
        queue('q', {
          settings: {
            deadLetterRetentionMs: (days ?? 1) * DAY_MS,
            ...(days && { statusRetentionMs: days * DAY_MS }),
          },
        }),
      ],
    });
  const retention = async () =>
    (await admin.describeConfigs({ topic: 'q.status' })).find(
      ({ name }) => name === 'job.status.retention.ms',
    )?.value;
  await apply(model());
  await apply(model(30));
  await apply(model(60));
  for (const days of [30, undefined])
    expect((await apply(model(days))).match(/keeps \S+ at 5184000000/g)).toHaveLength(3);
  expect(await retention()).toBe(`${60 * DAY_MS}`);
  await expect(apply(model(20))).rejects.toThrow('would lose data');
  await apply(model(30), { deleteData: true });
  expect(await retention()).toBe(`${30 * DAY_MS}`);
});

test('a table may lose or rename a column or its source, unless more users could then read the old records', async () => {
  const { client, apply } = await setUp();
  const users = (columns: string[], endUsers: 'own' | 'all' | string[] = 'own', table = 'users') =>
    appOf('a', { source: 'a', tables: [{ ...topic('users', { endUsers }), table, columns }] });
  await apply(users(['id']));
  await client.producer().send({ topic: 'users', key: '1', value: '{}' });
  expect(await apply(users(['id', 'mail']))).toMatch(/new columns .* mail\. A rollback/);
  expect(await apply(users(['id']))).toMatch(/can still read .* mail/);
  await apply(users(['id', 'email']));
  await apply(users(['id', 'email'], 'own', 'people'), { adopt: true, deleteData: true });
  for (const wider of ['all', ['{team}/*']] as const)
    await expect(apply(users(['id'], wider as 'all', 'people'))).rejects.toThrow('undeclared columns');
  await expect(apply(users(['id'], 'own', 'people'), { issuer: 'staff' })).rejects.toThrow(
    'undeclared columns',
  );
  await apply(users(['id', 'mail', 'email'], 'all', 'people'));
  await apply(users(['id'], 'own', 'people'));
});

test('the principal can retry, redrive and clean the jobs of a queue that declares operator', async () => {
  const { deploy } = await securedCluster();
  const app = defineApp({ name: 'shop', edition: 2027 })
    .queue('mails', { value: typed<number>(), operator: true })
    .worker('mails', () => Promise.reject(new UnrecoverableError('no such address')));
  const { mails } = (await deploy(app)).queues;
  const untilDead = () => expect.poll(async () => (await mails.deadLetters.list()).letters).toHaveLength(1);
  const { id } = await mails.add(1);
  await untilDead();
  expect(await mails.retry(id)).toBe(true);
  await untilDead();
  expect(await mails.deadLetters.redrive('all')).toMatchObject({ count: 1 });
  await untilDead();
  await mails.clean({ state: 'failed' });
  expect((await mails.deadLetters.list()).letters).toEqual([]);
});
