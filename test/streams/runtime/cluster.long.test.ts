/** Applications with several instances, and changes to the cluster underneath them. */

import { expect, onTestFinished, test } from 'vitest';
import { count, httpQueries, type StreamsApp, streams, tumbling } from '../../../src/streams/index.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { counting, each, KEYS, setUp } from './support.ts';

test('a standby takes over without reading the changelog again, and a query waits for it', async () => {
  const t = await setUp();
  const [first, second] = [0, 1].map(() => t.launch(counting, { standbyReplicas: 1 }));
  await second.reaches(
    () =>
      second.app
        .metrics()
        .tasks.map(({ role }) => role)
        .sort()
        .join() === 'active,standby',
  );
  await t.send();
  await t.wait(3_000);
  const { recordsRestored } = second.app.metrics();
  expect(recordsRestored).toBeGreaterThan(0);
  first.machine.processCrash();
  t.handlers[0] = { respond: () => expect.unreachable('the connection is refused'), onRejected: () => {} };
  expect(await t.world.settle(second.app.store('counts').range(), 4_000)).toHaveLength(8);
  await t.send();
  await t.wait(500);
  expect(await t.table()).toEqual(each(2));
  expect(second.app.metrics()).toMatchObject({ recordsRestored, recoveries: 0 });
});

test('a task with much state is warmed up before it moves', async () => {
  const t = await setUp();
  const first = t.launch();
  await t.send(Array.from({ length: 22_000 }, (_, i) => `${i}`));
  await first.processed(22_000);
  await t.wait(2_000);
  const second = t.launch();
  const roles = new Set<string>();
  second.app.on('assigned', ({ tasks }) => tasks.map(({ role }) => roles.add(role)));
  await second.runs(1);
  expect([...roles]).toEqual(['warmup', 'active']);
  expect(second.app.metrics().recordsRestored).toBeLessThan(12_000);
});

test('a new store is rolled out with a higher version, and rejected without one', async () => {
  const t = await setUp();
  const extended = (app: StreamsApp) => {
    const grouped = app.stream('in').groupByKey();
    grouped.aggregate('counts', count()).to('out');
    grouped.aggregate('more', count());
  };
  const acceptChanges = ['more'];
  const old = t.launch();
  await t.send();
  await old.processed(8);
  expect(await t.launch(extended, { acceptChanges }).failure()).toMatchObject({
    code: 'INCOMPATIBLE_CHANGE',
  });
  const upgraded = t.launch(extended, { version: 1, acceptChanges });
  await t.wait(3_000);
  await old.stop();
  await t.send();
  await upgraded.processed(8);
  expect(await t.table()).toEqual(each(2));
  expect(await t.run(upgraded.app.store('more').get('a'))).toBe(1);
  expect(upgraded.warnings).toMatchObject([{ fields: { stores: ['more'] } }]);
});

test('added partitions are read by a stateless application, and stop a stateful one', async () => {
  const t = await setUp({ in: 1, wide: 2, out: 1, copy: 1 });
  const stateful = t.launch();
  const stateless = t.launch((app) => app.stream('in').merge(app.stream('wide')).to('copy'), {
    applicationId: 'copy',
  });
  await stateful.runs(1);
  await stateless.runs(2);
  await t.run(t.admin.createPartitions('in', 3));
  await t.run(t.producer.sendMany([0, 1, 2].map((partition) => ({ topic: 'in', partition, value: '1' }))));
  expect(await stateful.failure()).toMatchObject({ code: 'INCORRECT_PARTITIONS' });
  await stateless.processed(3, 70_000);
  expect(await t.read('copy')).toHaveLength(3);
});

test('a window that closes on an idle input is committed once, without new offsets', async () => {
  const t = await setUp();
  const windowed = (app: StreamsApp) =>
    app
      .stream('in')
      .groupByKey()
      .window(tumbling({ seconds: 1, idle: 1_000 }))
      .aggregate('w', count())
      .final()
      .to('out');
  await t.send();
  for (let start = 0; start < 2; start++) {
    const instance = t.launch(windowed);
    await t.wait(6_000);
    instance.machine.processCrash();
    expect(await t.read()).toHaveLength(8);
  }
});

test('input that was deleted before it was processed is reported', async () => {
  const t = await setUp({ in: 1, out: 1 });
  const first = t.launch();
  await first.runs(1);
  await first.stop();
  await t.send();
  await t.run(t.admin.deleteRecords([{ topic: 'in', partition: 0, offset: 5 }]));
  const second = t.launch();
  await second.processed(3);
  expect(second.warnings).toMatchObject([{ fields: { fromOffset: 0, toOffset: 5 } }]);
});

test('with the documented ACLs, instances run and query each other over HTTP', async () => {
  const security = { acls: true, allowEveryoneIfNoAclFound: true };
  const cluster = await startCluster({ nodes: 1, config: { security } });
  onTestFinished(() => cluster.stop());
  const client = cluster.client();
  const admin = client.admin();
  await admin.createTopics(['in', 'out', 'dead'].map((name) => ({ name, partitions: 2 })));
  await client.producer().sendMany(KEYS.map((key) => ({ topic: 'in', key, value: '1' })));
  const allow = { permission: 'allow', principal: 'User:*' } as const;
  const prefix = { ...allow, name: 'app-', pattern: 'prefixed' } as const;
  await admin.createAcls([
    // An entry for another principal ends the default access to every resource.
    ...(['topic', 'group', 'transactionalId'] as const).map((resource) => ({
      ...allow,
      principal: 'User:other',
      operation: 'all' as const,
      resource,
      name: '*',
    })),
    { ...allow, resource: 'cluster', name: 'kafka-cluster', operation: 'alter' },
    { ...allow, resource: 'topic', name: 'in', operation: 'read' },
    { ...allow, resource: 'topic', name: 'out', operation: 'write' },
    { ...allow, resource: 'topic', name: 'dead', operation: 'write' },
    { ...allow, resource: 'group', name: 'app', operation: 'read' },
    ...(['create', 'read', 'write', 'delete', 'describeConfigs'] as const).map((operation) => ({
      ...prefix,
      resource: 'topic' as const,
      operation,
    })),
  ]);
  const create = () => {
    const queries = httpQueries({ host: '127.0.0.1', secret: 'sixteen letters!' });
    const app = streams(client, { applicationId: 'app', queries, onError: { deadLetterTopic: 'dead' } });
    counting(app);
    return app;
  };
  await expect(create().run()).rejects.toMatchObject({ code: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED' });
  await admin.createAcls([{ ...prefix, resource: 'transactionalId', operation: 'write' }]);

  const stop = new AbortController();
  const apps = [create(), create()];
  const running = Promise.all(apps.map((app) => app.run({ signal: stop.signal })));
  await expect
    .poll(() => apps.map((app) => app.metrics().tasks), { timeout: 20_000 })
    .toMatchObject([[{ lag: 0 }], [{ lag: 0 }]]);
  for (const app of apps) {
    const store = app.store('counts');
    await expect.poll(() => store.range(), { timeout: 20_000 }).toMatchObject(KEYS.map((key) => ({ key })));
    for (const key of KEYS) expect(await store.get(key)).toBe(1);
  }
  stop.abort();
  await running;
});
