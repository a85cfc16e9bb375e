/** Runs a failover and a reversal with the commands and only the role `standby`, and has Kafka's clients pass the gap. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { Kafka, logLevel } from 'kafkajs';
import { expect, test } from 'vitest';
import { entriesOf } from '../../src/client/admin/roles.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { hasJava } from '../compat/kafka-jars.ts';
import { KafkaTools } from '../compat/kafka-tools.ts';
import { hasKcat, run } from '../compat/support.ts';
import { owner, security } from '../core/server/support/owner.ts';

const PASSWORD = 'a-test-password';
const ENV = ['ODRADEK_SOURCE', 'ODRADEK'].flatMap((prefix) => [
  `${prefix}_USER=standby`,
  `${prefix}_PASSWORD=${PASSWORD}`,
]);
const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 60_000, interval: 300 });

const registryOf = ({ bootstrap }: TestCluster) => `${bootstrap.replace(/^ws/, 'http')}/registry`;

/** Runs `mirror run --standby` until the standby holds a cut of what the source has now. */
async function follow(source: TestCluster, target: TestCluster, isSecured: boolean): Promise<void> {
  const args = [
    'bin/odradek',
    'mirror',
    'run',
    '--standby',
    `--from=${source.bootstrap}`,
    `--bootstrap=${target.bootstrap}`,
  ];
  const child = spawn('env', [...(isSecured ? ENV : []), ...args], { stdio: 'ignore' });
  const exited = once(child, 'exit');
  const admin = target.client(isSecured ? owner : {}).admin();
  try {
    await eventually(
      async () => (await admin.describeMirrors())[0]?.standby?.recoveryPointSeconds,
    ).toBeTypeOf('number');
  } finally {
    child.kill('SIGTERM');
    await exited;
  }
}

test('promote --force, reverse, and the export of the tail', { timeout: 180_000 }, async () => {
  await using east = await startCluster({ nodes: 1, config: { security } });
  await using west = await startCluster({ nodes: 1, config: { security } });
  const odradek = async ({ bootstrap }: TestCluster, ...args: string[]) => {
    const { status, stdout, stderr } = await run('env', [
      ...ENV,
      'bin/odradek',
      ...args,
      `--bootstrap=${bootstrap}`,
    ]);
    return status === 0 ? stdout : `failed: ${stderr}`;
  };
  for (const cluster of [east, west]) {
    const admin = cluster.client(owner).admin();
    await admin.setPassword('standby', PASSWORD);
    await admin.createAcls(entriesOf('User:standby', { role: 'standby', name: '*' }));
  }
  const send = (cluster: TestCluster, topic: string, value: string) =>
    cluster.client(owner).producer().send({ topic, value });
  await east.client(owner).admin().createTopic({ name: 'orders', partitions: 1 });
  await send(east, 'orders', 'tea');
  await follow(east, west, true);
  await east.client(owner).admin().createTopic({ name: 'late', partitions: 1 });
  for (const topic of ['orders', 'late']) await send(east, topic, 'lost');

  expect(await odradek(west, 'mirror', 'promote', '--force', '--dry-run')).toContain(
    'Would promote orders at the offsets 1.',
  );
  expect(await odradek(west, 'mirror', 'promote', '--force')).toMatch(
    /Promoted orders at the offsets 1\. New records start at 2000000000\.\nThe cut is of 20/,
  );
  await send(west, 'orders', 'coffee');
  expect(await odradek(west, 'consume', 'orders', '--from=-2', '--to=latest')).toMatch(/tea[\s\S]*coffee/);
  expect(await odradek(west, 'mirror', 'reverse', `--from=${east.bootstrap}`)).toMatch(
    /^failed: .*has no mirror/,
  );
  const reversed = await odradek(east, 'mirror', 'reverse', `--from=${west.bootstrap}`);
  expect(reversed).toContain('late was deleted, because the new primary has no such topic.');
  expect(reversed).toContain('orders will continue at the offsets 1.');
  const [, command = ''] = /Export them with: odradek (.*)/.exec(reversed) ?? [];
  expect(await odradek(east, ...command.split(' '))).toMatch(
    /lost.*__diverged.topic.*late.*\n.*lost.*orders/,
  );
  await follow(west, east, true);
  expect(await odradek(east, 'consume', 'orders', '--to=latest')).toMatch(/^[^l]*tea[^l]*coffee[^l]*$/);
});

test.skipIf(!hasJava || !hasKcat)(
  'librdkafka, kafkajs and Java read across the gap',
  { timeout: 180_000 },
  async ({ onTestFinished }) => {
    await using east = await startCluster({ nodes: 1 });
    await using west = await startCluster({ nodes: 1 });
    await east.client().admin().createTopic({ name: 'orders', partitions: 1 });
    await east.client().producer().send({ topic: 'orders', value: 'tea' });
    await follow(east, west, false);
    await run('bin/odradek', ['mirror', 'promote', '--force', `--bootstrap=${west.bootstrap}`]);
    const kcat = async () =>
      (await run('kcat', ['-C', '-e', '-q', '-b', west.kafkaBootstrap, '-t', 'orders', '-f', '%o '])).stdout;
    expect(await kcat()).toBe('0 ');

    const consumer = new Kafka({ brokers: [west.kafkaBootstrap], logLevel: logLevel.NOTHING }).consumer({
      groupId: 'js',
      maxWaitTimeInMs: 100,
    });
    const offsets: string[] = [];
    await consumer.subscribe({ topic: 'orders', fromBeginning: true });
    await consumer.run({ eachMessage: async ({ message }) => void offsets.push(message.offset) });
    try {
      await eventually(() => offsets).toEqual(['0']);
      await west.client().producer().send({ topic: 'orders', value: 'coffee' });
      await eventually(() => offsets).toEqual(['0', '2000000000']);
    } finally {
      await consumer.disconnect();
    }
    expect(await kcat()).toBe('0 2000000000 ');

    const tools = new KafkaTools(west.kafkaBootstrap);
    onTestFinished(() => tools.close());
    const args = [
      '--topic',
      'orders',
      '--partition',
      '0',
      '--offset',
      'earliest',
      '--max-messages',
      '2',
      '--isolation-level',
      'read_committed',
    ];
    expect(await tools.run('org.apache.kafka.tools.consumer.ConsoleConsumer', ...args)).toMatch(
      /tea[\s\S]*coffee/,
    );
  },
);

test('the registry of the former primary forgets the schemas of its tail', { timeout: 180_000 }, async () => {
  await using east = await startCluster({ nodes: 1 });
  await using west = await startCluster({ nodes: 1 });
  const register = async (cluster: TestCluster, subject: string, type: string) => {
    const body = JSON.stringify({ schema: JSON.stringify(type) });
    const headers = { 'content-type': 'application/json' };
    expect(
      (await fetch(`${registryOf(cluster)}/subjects/${subject}/versions`, { method: 'POST', headers, body }))
        .ok,
    ).toBe(true);
  };
  const mirror = async ({ bootstrap }: TestCluster, ...args: string[]) =>
    expect(await run('bin/odradek', ['mirror', ...args, `--bootstrap=${bootstrap}`])).toMatchObject({
      status: 0,
    });
  await register(east, 'kept', 'string');
  await follow(east, west, false);
  await register(east, 'lost', 'int');
  await mirror(west, 'promote', '--force');
  await register(west, 'new', 'long');
  await mirror(east, 'reverse', `--from=${west.bootstrap}`);
  await follow(west, east, false);
  await eventually(async () => (await fetch(`${registryOf(east)}/subjects`)).json()).toEqual(['kept', 'new']);
});
