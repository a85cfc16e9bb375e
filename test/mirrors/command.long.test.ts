/** Runs the mirror commands between two secured clusters, with only the documented ACLs. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, test } from 'vitest';
import { entriesOf } from '../../src/client/admin/roles.ts';
import { string } from '../../src/client/index.ts';
import type { NewAclEntry } from '../../src/client/node.ts';
import { count, streams } from '../../src/streams/index.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { chromium, collectPageErrors, launch } from '../browser/support/chromium.ts';
import { run, startCluster as startProcesses } from '../compat/support.ts';
import { owner, security } from '../core/server/support/owner.ts';

const ODRADEK = 'bin/odradek';
const PASSWORD = 'a-test-password';
const ENV = ['ODRADEK_SOURCE', 'ODRADEK'].flatMap((prefix) => [
  `${prefix}_USER=mirror`,
  `${prefix}_PASSWORD=${PASSWORD}`,
]);
const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 60_000, interval: 300 });

const allow = (
  cluster: TestCluster,
  operation: NewAclEntry['operation'],
  resource: NewAclEntry['resource'],
  name = '*',
) =>
  cluster
    .client(owner)
    .admin()
    .createAcls([{ permission: 'allow', principal: 'User:mirror', operation, resource, name }]);

test('run, status, verify and a forced promotion', { timeout: 180_000 }, async ({ onTestFinished }) => {
  await using source = await startCluster({ nodes: 1, config: { security } });
  await using target = await startCluster({ nodes: 1, config: { security } });
  const args = (...rest: string[]) => [...ENV, ODRADEK, 'mirror', ...rest, `--bootstrap=${target.bootstrap}`];
  const mirror = (...rest: string[]) => run('env', args(...rest));
  const from = `--from=${source.bootstrap}`;
  for (const cluster of [source, target]) {
    await cluster.client(owner).admin().setPassword('mirror', PASSWORD);
    await allow(cluster, 'read', 'topic');
  }
  const client = source.client(owner);
  await client.admin().createTopic({ name: 'orders', partitions: 1 });
  await client.producer().send({ topic: 'orders', value: 'tea' });
  await client.admin().alterOffsets('billing', [{ topic: 'orders', partition: 0, offset: 1 }]);
  await allow(source, 'describe', 'group');
  await allow(target, 'describe', 'cluster', 'kafka-cluster');
  expect(await mirror('run', from)).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/alter|authoriz/i),
  });
  await allow(target, 'alter', 'cluster', 'kafka-cluster');

  const child = spawn('env', args('run', from), { stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  const exited = once(child, 'exit');
  await eventually(async () => (await mirror('status')).stdout).toContain(
    'Not copied: topic orders: cannot read its configs',
  );
  await allow(source, 'describeConfigs', 'topic');
  const admin = target.client(owner).admin();
  await eventually(() => admin.fetchOffsets('billing')).toMatchObject([{ offset: 1 }]);
  await eventually(async () => (await mirror('status')).stdout).toMatch(/orders +1 +mirroring +0/);
  expect((await mirror('verify', from)).stdout).toMatch(/orders +0 +1 +1 +0 +equal/);
  await source.stop();
  expect((await mirror('promote')).stderr).toContain('add --force');
  expect((await mirror('promote', '--force')).stdout).toMatch(
    /Promoted orders at the offsets 1\.\n {2}May be lost: what the source accepted after 20/,
  );
  expect(await exited).toEqual([0, null]);
});

test('the roles of a mirror are enough to copy a topic, a group and a queue', { timeout: 180_000 }, async ({
  onTestFinished,
}) => {
  await using source = await startCluster({ nodes: 1, config: { security } });
  await using target = await startCluster({ nodes: 1, config: { security } });
  for (const [cluster, role] of [
    [source, 'mirror-source'],
    [target, 'mirror-target'],
  ] as const) {
    const admin = cluster.client(owner).admin();
    await admin.setPassword('mirror', PASSWORD);
    await admin.createAcls(
      entriesOf('User:mirror', { role, name: 'orders', group: ['billing'], queue: ['mail'] }),
    );
  }
  const client = source.client(owner);
  await client.admin().createTopics([{ name: 'orders', partitions: 1 }, { name: 'orders2' }]);
  await client.producer().send({ topic: 'orders', value: 'tea' });
  await client.admin().alterOffsets('billing', [{ topic: 'orders', partition: 0, offset: 1 }]);
  await client.queue('mail').configure({ attempts: 7 });
  await client.queue('mail').add('job');
  const args = (command: string) => [
    ...ENV,
    ODRADEK,
    'mirror',
    command,
    `--bootstrap=${target.bootstrap}`,
    `--from=${source.bootstrap}`,
  ];
  const child = spawn('env', args('run'), { stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  const admin = target.client(owner).admin();
  await eventually(() => admin.fetchOffsets('billing')).toMatchObject([{ offset: 1 }]);
  expect(await run('env', args('promote'))).toMatchObject({ status: 0, stderr: '' });
  expect(await admin.describeQueue('mail')).toMatchObject({ waiting: 1 });
  expect(await admin.describeConfigs({ group: 'mail' })).toContainEqual(
    expect.objectContaining({ name: 'share.delivery.count.limit', value: '7' }),
  );
  expect((await admin.listTopics()).map(({ name }) => name)).not.toContain('orders2');
});

test.skipIf(!chromium)(
  'the console and the metrics show a mirrored topic (needs chromium)',
  { timeout: 180_000 },
  async ({ onTestFinished }) => {
    await using source = await startCluster({ nodes: 1, topics: ['orders'] });
    const target = await startProcesses(1);
    onTestFinished(() => target.stop());
    const child = spawn(
      ODRADEK,
      ['mirror', 'run', `--from=${source.bootstrap}`, `--bootstrap=${target.bootstrap}`],
      { stdio: 'ignore' },
    );
    onTestFinished(() => void child.kill('SIGKILL'));
    const url = target.bootstrap.replace('ws', 'http');
    await eventually(async () => (await fetch(`${url}/metrics`)).text()).toMatch(
      /^odradek_mirror_lag_seconds\{mirror="default",topic="orders"\} \d/m,
    );
    await using browser = await launch();
    const page = await browser.newPage();
    const errors = collectPageErrors(page);
    await page.goto(`${url}/#/topics`);
    await page.getByText('mirror', { exact: true }).waitFor();
    await page.goto(`${url}/#/topics/orders`);
    await page.getByText('Read-only mirror of').waitFor();
    expect(errors).toEqual([]);
  },
);

test('a streams application continues with its state after a promotion', { timeout: 180_000 }, async ({
  onTestFinished,
}) => {
  await using source = await startCluster({ nodes: 1, topics: ['words', 'counts'] });
  await using target = await startCluster({ nodes: 1 });
  const args = [`--from=${source.bootstrap}`, `--bootstrap=${target.bootstrap}`];
  const child = spawn(ODRADEK, ['mirror', 'run', ...args], { stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  const countOneMore = async (cluster: TestCluster, expected: readonly string[]) => {
    const client = cluster.client();
    await client.producer().send({ topic: 'words', value: '"tea"' });
    const app = streams(client, { applicationId: 'counter' });
    app.stream('words').groupBy(String).aggregate('by-word', { n: count() }).toStream().to('counts');
    const stop = new AbortController();
    const running = app.run({ signal: stop.signal });
    const consumer = client.consumer({
      value: string,
      autoOffsetReset: 'earliest',
      isolationLevel: 'read_committed',
      group: `reader${expected.length}`,
    });
    consumer.subscribe('counts');
    const seen: unknown[] = [];
    while (seen.length < expected.length) seen.push(...(await consumer.poll(200)).map(({ value }) => value));
    stop.abort();
    await running;
    await client.close();
    expect(seen).toEqual(expected);
  };
  await countOneMore(source, ['{"n":1}']);
  await eventually(() => target.client().admin().describeMirrors()).toHaveLength(1);
  expect(await run(ODRADEK, ['mirror', 'promote', ...args])).toMatchObject({ status: 0 });
  await countOneMore(target, ['{"n":1}', '{"n":2}']);
  // As after a promotion, the target now has the application's topics without its topology.
  await target.client().admin().deleteGroups(['counter']);
  const reset = await run(ODRADEK, ['streams', 'reset', 'counter', `--bootstrap=${target.bootstrap}`]);
  expect(reset.stderr).toMatch(/"odradek groups delete counter".*counter-by-word-changelog/s);
});
