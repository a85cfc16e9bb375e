import { expect, onTestFinished, test } from 'vitest';
import { type ApplyOptions, applyApp, planApp } from '../../../src/app/apply/apply.ts';
import { MARKS_TOPIC } from '../../../src/app/apply/mark.ts';
import { MarkLock, readMarks } from '../../../src/app/apply/mark-store.ts';
import { planLines } from '../../../src/app/apply/plan-text.ts';
import type { AppModel } from '../../../src/app/model.ts';
import { grantRole, listAccess } from '../../../src/client/admin/role-changes.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { appOf, NIGHTLY, queue, SHOP, topic, view } from './models.ts';

const ALL = { prune: true, deleteData: true };
const DENIED = { code: 'TOPIC_AUTHORIZATION_FAILED' };

async function setUp(nodes: 1 | 3 = 1) {
  const cluster = await startCluster({
    edition: 2027,
    nodes,
    config: { security: { acls: true, superUsers: ['User:ANONYMOUS'] } },
  });
  onTestFinished(() => cluster.stop());
  const client = cluster.client();
  const admin = client.admin();
  return {
    cluster,
    client,
    admin,
    /** Also checks that a second run would change nothing. */
    async apply(model: AppModel, options: ApplyOptions = {}) {
      const plan = await applyApp(client, model, { issuer: 'customers', ...options });
      expect(await planApp(client, model)).toMatchObject({ steps: [], problems: [] });
      return planLines(plan).join('\n');
    },
    names: async () =>
      (await admin.listTopics()).map(({ name }) => name).filter((name) => name !== MARKS_TOPIC),
    acls: async () => (await listAccess(client.internalCluster())).entries,
  };
}

test('the principal can use its application, and nothing of another', async () => {
  const { cluster, admin, apply } = await setUp();
  await apply(SHOP);
  await apply(appOf('shop_eu', { topics: [topic('orders-eu'), topic('shop.eu')] }));
  await admin.setPassword('shop', 'a password');
  const shop = cluster.client({ sasl: { username: 'shop', password: 'a password' } });
  await shop.producer().send({ topic: 'orders', value: '1' });
  const invoices = shop.queue<number, number>('invoices');
  await invoices.add(1, { jobId: 'ada/1' });
  invoices.work(({ value }) => value + 1);
  expect(await invoices.waitForJob('ada/1')).toBe(2);
  expect(await shop.get(MARKS_TOPIC, 'shop')).toBeDefined();
  await expect(shop.get(MARKS_TOPIC, 'shop_eu')).rejects.toMatchObject(DENIED);
  for (const name of ['orders-eu', 'shop.eu', MARKS_TOPIC])
    await expect(
      shop
        .producer()
        .send({ topic: name, key: 'shop', value: '1' })
        .catch((error) => Promise.reject(error.cause ?? error)),
    ).rejects.toMatchObject(DENIED);
});

test('a removed setting goes, and changes by hand are undone, except for a pause', async () => {
  const { client, admin, apply } = await setUp();
  await apply(SHOP);
  const invoices = client.queue('invoices');
  await invoices.pause();
  await invoices.schedule('nightly', { all: false }, NIGHTLY.options);
  await invoices.schedule('manual', 1, { everyMs: 3_600_000 });
  await admin.alterConfigs('orders', { 'max.message.bytes': 100 });
  await admin.deleteAcls({ principal: 'User:shop', name: 'orders', operation: 'write' });
  const text = await apply({ ...SHOP, queues: [queue('invoices')] });
  for (const line of [
    'max.message.bytes: 100 -> 1048588 (default)',
    'set schedule nightly',
    'User:shop producer orders',
  ])
    expect(text).toContain(line);
  const set = (await admin.describeConfigs({ group: 'invoices' })).filter(({ source }) => source === 'group');
  expect(set.filter(({ name }) => /limit|backoff|fairness/.test(name))).toEqual([]);
  expect(await admin.describeQueue('invoices')).toMatchObject({ paused: true });

  const options = { everyMs: 60_000, key: 'k', priority: 'low', track: true } as const;
  await apply({ ...SHOP, schedules: [{ ...NIGHTLY, value: null, options }] });
  await apply({
    ...SHOP,
    schedules: [{ ...NIGHTLY, options: { cron: '@daily', timeZone: 'Europe/Prague' } }],
  });
  await apply({ ...SHOP, schedules: [] });
  const ids = [];
  for await (const { id } of invoices.schedules()) ids.push(id);
  expect(ids).toEqual(['manual']);
});

test('a change that loses data or moves keys requires its flag', async () => {
  const { admin, apply, names } = await setUp();
  const COMPACT = { 'cleanup.policy': 'compact' };
  const pairs: Record<string, string>[][] = [
    [{}, { 'retention.ms': '1000' }],
    [{}, { 'retention.bytes': '1000000' }],
    [{ 'retention.ms': '-1' }, {}],
    [{}, COMPACT],
    [COMPACT, {}],
    [COMPACT, { 'cleanup.policy': 'compact, delete' }],
    [COMPACT, { ...COMPACT, 'delete.retention.ms': '1' }],
  ];
  const topicsAt = (at: number) => pairs.map((pair, index) => topic(`t${index}`, { configs: pair[at] }));
  await apply(
    appOf('a', { topics: topicsAt(0), queues: [queue('q', { settings: { statusRetentionMs: 1e9 } })] }),
  );
  const next = appOf('a', {
    topics: [...topicsAt(1), topic('new')],
    queues: [queue('q', { partitions: 2, settings: { deadLetterRetentionMs: 1e6 } })],
  });
  expect((await apply(next).catch(String)).match(/would lose data/g)).toHaveLength(pairs.length + 2);
  await expect(apply(next, { deleteData: true })).rejects.toThrow('--move-keys');
  expect(await names()).not.toContain('new');
  await apply(next, { deleteData: true, moveKeys: true });
  await expect(apply({ ...next, queues: [queue('q', { partitions: 1 })] })).rejects.toThrow(
    'cannot be reduced',
  );

  const kept = (configs = {}) => appOf('b', { topics: [topic('kept', { configs })] });
  await apply(kept({ 'retention.ms': '5000', 'min.insync.replicas': '1' }));
  await admin.alterConfigs({ broker: 'all' }, { 'log.retention.ms': 2000 });
  await expect(apply(kept())).rejects.toThrow('falls from 5000 to 2000');
  await expect(apply(kept({ 'retention.mss': '1' }))).rejects.toThrow('unknown topic config');
  await apply(kept({ 'retention.ms': '6000' }));
});

test('removed parts and their grants stay for old instances, until they are pruned', async () => {
  const { client, admin, apply, names, acls } = await setUp();
  await apply({ ...SHOP, tables: [] });
  for (const name of [
    'shop.spending.view-sums-changelog',
    'spending.stream-progress',
    'shop.source-state',
    'shop.other',
  ])
    await admin.createTopic({ name });
  await admin.alterOffsets('shop.report.sink', [{ topic: 'spending', partition: 0, offset: 0 }]);
  const invoices = client.queue('invoices');
  const worker = invoices.work(() => {});
  await invoices.add(1, { jobId: 'a' });
  await invoices.waitForJob('a');
  const before = [await names(), await acls()];
  await apply(appOf('shop'), { deleteData: true });
  await expect(apply(appOf('shop'), ALL)).rejects.toThrow('The queue invoices is still running');
  expect([await names(), await acls()]).toEqual(before);

  await worker.close();
  await apply(appOf('shop'), { prune: true });
  expect([await names(), await acls()]).toEqual([before[0], []]);
  expect(await apply(appOf('shop'), ALL)).toContain('keeps the table odradek.shop_outbox');
  expect([await names(), await admin.listGroups(), await readMarks(client, undefined)]).toEqual([
    ['shop.other'],
    [],
    [],
  ]);
});

test('removing the last table warns of its slot, which cannot be forgotten without the database', async () => {
  const { apply } = await setUp();
  await apply(SHOP);
  expect(await apply({ ...SHOP, tables: [] })).toContain('slot odradek_shop retains WAL');
  await expect(apply({ ...SHOP, tables: [] }, ALL)).rejects.toThrow('Set DATABASE_URL');
});

test('end users lose access at once, and grants by hand stay', async () => {
  const { client, admin, apply, acls } = await setUp();
  await admin.createAcls([
    { permission: 'allow', principal: 'User:a', operation: 'write', resource: 'topic', name: 't' },
  ]);
  const open = appOf('a', { topics: [topic('t', { endUsers: 'all' })] });
  await expect(apply(open, { issuer: undefined })).rejects.toThrow('--issuer');
  await expect(apply(open, { principal: 'User:*' })).rejects.toThrow('Name one user');
  await apply(open);
  await grantRole(client.internalCluster(), 'User:a', { role: 'sink', name: 'g', read: ['t'] });
  await apply(appOf('a', { topics: [topic('t', { endUsers: ['{team}/*'] })] }));
  expect(await admin.listAcls({ principal: 'User@customers:*' })).toMatchObject([{ keys: '{team}/*' }]);
  await apply(appOf('a'), ALL);
  const left = (await acls()).filter(({ permission }) => permission === 'allow');
  expect(left.map(({ operation, name }) => `${operation} ${name}`).sort()).toEqual([
    'read g',
    'read t',
    'write t',
  ]);
});

test('an existing or recreated topic is adopted only when asked, and is otherwise never deleted', async () => {
  const { admin, apply, names } = await setUp();
  const model = appOf('a', { topics: [topic('t')] });
  await admin.createTopic({ name: 't' });
  await expect(apply(model)).rejects.toThrow('--adopt');
  await expect(apply(appOf('a', { queues: [queue('t')] }), { adopt: true })).rejects.toThrow(
    'not created for it',
  );
  expect(await apply(model, { adopt: true })).toContain('+ adopt topic t');
  await admin.deleteTopics(['t']);
  await admin.createTopic({ name: 't' });
  await expect(apply(model)).rejects.toThrow('deleted and created again');
  await apply(appOf('a'), ALL);
  expect(await names()).toEqual(['t']);
});

test("another application's names and prefixes are rejected, but its topic can be read", async () => {
  const { admin, apply } = await setUp();
  await apply({ ...SHOP, tables: [], topics: [...SHOP.topics, topic('eu.sums.view-x')] });
  for (const parts of [
    { topics: [topic('orders')] },
    { topics: [topic('invoices.high')] },
    { topics: [topic('shop.spending.view-eu')] },
    { queues: [queue('shop.mail')] },
    { externalTopics: ['orders'], views: [view('eu', 'spending.eu', 'orders')] },
    { queues: [queue('invoices.worker')] },
    { externalTopics: ['orders'], views: [view('eu', 'sums', 'orders')] },
  ])
    await expect(apply(appOf('eu', parts), { adopt: true })).rejects.toThrow('the application shop');
  await apply(appOf('eu', { externalTopics: ['orders'] }));
  expect(await admin.listAcls({ principal: 'User:eu', name: 'orders' })).toMatchObject([
    { operation: 'read' },
  ]);
  await expect(apply(appOf('shop'), ALL)).rejects.toThrow('the application eu reads it');
});

test('concurrent runs take turns, and one of two applications gets a name', async () => {
  const { cluster, client } = await setUp(3);
  const runs = ['a', 'b', 'a', 'b'].map((name) =>
    applyApp(cluster.client(), appOf(name, { queues: [queue('q')] })).then(
      () => name,
      ({ code, message }) => (code === 'BLOCKED' ? [] : message),
    ),
  );
  const winners = (await Promise.all(runs)).flat();
  const marks = await readMarks(client, undefined);
  expect(marks).toHaveLength(1);
  expect(winners).toEqual([marks[0].name, marks[0].name]);
});

test('the lock of a silent run expires, and that run can then neither write nor continue', async () => {
  const { client } = await setUp();
  const { clock, timers, random } = client.internalCluster().runtime;
  let skippedMs = 0;
  const skipping = { ...clock, monotonicMs: () => clock.monotonicMs() + skippedMs };
  const [stale, next] = [0, 1].map(() => new MarkLock(client, { clock: skipping, timers, random }));
  await stale.acquire();
  await next.acquire(() =>
    queueMicrotask(() => {
      skippedMs = 30_000;
    }),
  );
  expect(skippedMs).toBe(30_000);
  await expect(stale.check()).rejects.toMatchObject({ code: 'LOCK_LOST' });
  await expect(stale.write({ a: 'late' })).rejects.toMatchObject({ code: 'LOCK_LOST' });
  await stale.release();
  await next.write({});
  await next.release();
  expect(await readMarks(client, undefined)).toEqual([]);
});

test('an invalid schedule or key pattern changes nothing', async () => {
  const { apply, names } = await setUp();
  for (const parts of [
    { schedules: [{ ...NIGHTLY, options: { cron: 'often' } }] },
    { schedules: [{ ...NIGHTLY, options: { cron: '0 3 * * *', timeZone: 'Mars' } }] },
    { topics: [topic('orders', { endUsers: ['{user_metadata.team}'] })] },
  ])
    await expect(apply({ ...SHOP, ...parts })).rejects.toMatchObject({ code: 'BLOCKED' });
  expect(await names()).toEqual([]);
});

test('marks are not written to a topic whose retention would delete them', async () => {
  const { admin, apply } = await setUp();
  await admin.createTopic({ name: MARKS_TOPIC });
  await expect(apply(SHOP)).rejects.toThrow('cleanup.policy=compact');
});

test('a view takes over the rows of a topic only with deleteData', async () => {
  const { client, admin, apply, names } = await setUp();
  const [c, d] = ['eu.c', 'eu.d'].map((name) => view('a', name, 't'));
  await apply(appOf('a', { topics: [topic('t'), topic(c.name, { configs: c.configs })] }));
  await client.producer().send({ topic: c.name, key: 'k', value: '1' });
  const next = appOf('a', { topics: [topic('t')], views: [c, d] });
  await expect(apply(next, { adopt: true })).rejects.toThrow('would delete or overwrite');
  expect(await apply(next, { adopt: true, deleteData: true })).not.toContain('stays until');
  await admin.createTopic({ name: 'eu.stream-progress' });
  await apply(appOf('a'), ALL);
  expect(await names()).toEqual([]);
});

test('end users get neither columns that were once captured nor the values of jobs', async () => {
  const { admin, apply } = await setUp();
  const users = (columns: string[] | undefined, rest = {}) =>
    appOf('a', { source: 'a', tables: [{ ...topic('users', rest), table: 'users', columns }] });
  const OPEN = { endUsers: 'own' };
  await apply(users(['id']));
  expect(await apply(users(['id', 'mail'], OPEN))).toContain('can also read the earlier records');
  await expect(apply(users(['id'], { endUsers: 'all' }))).rejects.toThrow('undeclared columns');
  await apply(users(undefined));
  await apply(users(['id', 'mail']));
  await expect(apply(users(['id', 'mail'], OPEN))).rejects.toThrow('undeclared columns');
  await expect(apply(appOf('b', { queues: [queue('q', { endUsers: 'all' })] }))).rejects.toThrow(
    'values of the jobs',
  );

  await admin.createAcls([
    {
      permission: 'allow',
      principal: 'User@x:*',
      operation: 'read',
      resource: 'topic',
      name: 'us',
      pattern: 'prefixed',
    },
  ]);
  expect(await apply(users(['id']), { principal: 'User:new' })).toMatch(
    /--prune: User:a\..*User@x:\* to read all keys/s,
  );
});

test('no flag permits a change that gives wrong rows or silently lowers durability', async () => {
  const { admin, apply } = await setUp();
  await apply(SHOP);
  await admin.alterConfigs('orders', { 'min.insync.replicas': 3 });
  const changed = {
    ...SHOP,
    views: [{ ...SHOP.views[0], partitions: 9 }],
    sinks: [{ ...SHOP.sinks[0], from: 'orders', group: 'shop.other.sink' }],
  };
  await expect(apply(changed, { ...ALL, moveKeys: true })).rejects.toThrow(
    /less durable.*two rows.*Rename the sink/s,
  );
  const reader = appOf('b', { externalTopics: ['spending'] });
  await expect(apply(reader)).rejects.toThrow('compact: true');
  await apply({ ...reader, compactedExternals: ['spending'] });
});

test('the principal can run a flow across its queues', async () => {
  const { cluster, client, admin, apply } = await setUp();
  await apply(appOf('a', { queues: [queue('parent', { hasWorker: false }), queue('child')] }));
  await admin.setPassword('a', 'a password');
  const own = cluster.client({ sasl: { username: 'a', password: 'a password' } });
  await own.queue('parent').addFlow({ value: 1, jobId: 'p', children: [{ queue: 'child', value: 2 }] });
  own.queue('child').work(() => {});
  client.queue('parent').work(() => 'done');
  expect(await own.queue('parent').waitForJob('p')).toBe('done');
});

test('an unreadable mark stops every run', async () => {
  const { client, apply } = await setUp();
  await apply(appOf('a', { topics: [topic('t')] }));
  await client.producer().send({ topic: MARKS_TOPIC, key: 'b', value: '{"version":2}' });
  await expect(apply(appOf('a'))).rejects.toMatchObject({ code: 'INVALID_MARK' });
});

test.each([
  ['is removed', []],
  ['reads another topic', [view('a', 'totals', 'other')]],
])('a topic whose last view %s keeps its records until --prune --delete-data', async (_, views) => {
  const { admin, apply } = await setUp();
  const configs = { 'retention.ms': '-1' };
  const retention = async () =>
    (await admin.describeConfigs({ topic: 'orders' })).find(({ name }) => name in configs)?.value;
  await apply(appOf('a', { topics: [topic('orders', { configs })], views: [view('a', 'totals', 'orders')] }));
  const next = appOf('a', { topics: [topic('orders'), topic('other', { configs })], views });
  for (const flags of [{}, { prune: true }, { deleteData: true }])
    expect(await apply(next, flags)).toContain('orders keeps all records');
  expect(await retention()).toBe('-1');
  expect(await apply(next, ALL)).toContain('falls from unlimited');
  expect(await retention()).toBe('604800000');
});

test('another replication factor is reported with the command that changes it', async () => {
  const { apply } = await setUp();
  const model = (replicationFactor: number) => appOf('a', { topics: [topic('t', { replicationFactor })] });
  await apply(model(1));
  expect(await apply(model(3))).toMatch(/^Warning: .*"odradek topics move t --replication-factor 3"/);
});
