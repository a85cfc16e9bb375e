/** Runs `odradek mirror promote` on standbys, while clients that know only the source keep working. */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { expect, onTestFailed, onTestFinished, test } from 'vitest';
import { withConnection } from '../../src/cli/connection.ts';
import { entriesOf } from '../../src/client/admin/roles.ts';
import { string } from '../../src/client/index.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { hasJava, kafkaClassPath } from '../compat/kafka-jars.ts';
import { hasKcat, run } from '../compat/support.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { QUICK_JVM } from '../counterparts/java.ts';

const PASSWORD = 'a-test-password';
const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 40_000, interval: 200 });
const upTo = (length: number) => Array.from({ length }, (_, i) => i);

/** Starts a process, and returns it with a function that lists the numbers after a word in its output. */
function started(command: string, args: string[]) {
  const child: ChildProcessWithoutNullStreams = spawn(command, args);
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk) => {
      output += chunk;
    });
  const numbers = (word: string) =>
    Array.from(output.matchAll(new RegExp(`^${word} (\\d+)`, 'gm')), ([, n]) => Number(n)).sort(
      (a, b) => a - b,
    );
  return { child, numbers, output: () => output };
}

const commandOf =
  (source: TestCluster, target: TestCluster, env: string[] = []) =>
  (...args: string[]) => [
    ...env,
    'bin/odradek',
    'mirror',
    ...args,
    `--from=${source.bootstrap}`,
    `--bootstrap=${target.bootstrap}`,
  ];

test.runIf(hasJava && hasKcat)('Java and librdkafka follow a switch', { timeout: 240_000 }, async () => {
  // The first call runs Maven, and blocks this process, in which the clusters run.
  const classPath = kafkaClassPath();
  const topics = ['java', 'kcat'].map((name) => ({ name, partitions: 2 }));
  await using source = await startCluster({ nodes: 1, topics });
  await using target = await startCluster({ nodes: 1 });
  const command = commandOf(source, target);
  const mirror = started('env', command('run', '--standby'));
  onTestFailed(() => console.info(mirror.output()));
  await eventually(mirror.output).toContain('Mirroring');
  const java = started('java', [
    ...QUICK_JVM,
    '-cp',
    classPath,
    'test/mirrors/Relay.java',
    source.kafkaBootstrap,
  ]);
  onTestFailed(() => console.info(java.output().replaceAll(/^read .*\n/gm, '')));
  const kcat = ['-b', source.kafkaBootstrap, '-E'];
  const reader = started('kcat', [
    ...kcat,
    '-G',
    'kcat',
    '-X',
    'auto.offset.reset=earliest',
    '-u',
    '-f',
    'read %s\n',
    'kcat',
  ]);
  const writer = started('kcat', [...kcat, '-P', '-t', 'kcat', '-X', 'enable.idempotence=true']);
  onTestFailed(() =>
    console.info(writer.output(), reader.output().replaceAll(/^(read|% Reached) .*\n/gm, '')),
  );
  let written = 0;
  // kcat reads its input in blocks of 1 KiB.
  const timer = setInterval(() => writer.child.stdin.write(`${`${written++}`.padEnd(1023)}\n`), 50);
  onTestFinished(() => clearInterval(timer));
  await eventually(() =>
    Math.min(java.numbers('read').length, reader.numbers('read').length),
  ).toBeGreaterThan(20);

  const promoted = await run('env', command('promote'));

  expect(promoted).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('The source redirects its clients'),
  });
  const writtenBefore = written;
  await eventually(() => reader.numbers('read').at(-1)).toBeGreaterThan(writtenBefore + 20);
  clearInterval(timer);
  writer.child.stdin.end();
  java.child.stdin.write('\n');
  await eventually(() => java.numbers('sent')).toHaveLength(1);
  const [, sent, longestMs] = /^sent (\d+) (\d+)/m.exec(java.output()) ?? [];
  console.info(`${promoted.stderr}${promoted.stdout}Java's longest send took ${longestMs} ms`);
  expect(Number(longestMs)).toBeLessThan(10_000);
  await eventually(() => new Set(java.numbers('read')).size).toBe(Number(sent));
  await eventually(() => new Set(reader.numbers('read')).size).toBe(written);
  // A consumer repeats records once it has rejoined its group, and commits only after that.
  const admin = target.client().admin();
  for (const [group, count] of [
    ['java', Number(sent)],
    ['kcat', written],
  ] as const)
    await eventually(async () =>
      (await admin.fetchOffsets(group)).reduce((sum, { offset }) => sum + offset, 0),
    ).toBe(count);
  expect({ java: java.numbers('read'), kcat: reader.numbers('read') }).toEqual({
    java: upTo(Number(sent)),
    kcat: upTo(written),
  });
  for (const [topic, count] of [
    ['java', Number(sent)],
    ['kcat', written],
  ] as const) {
    const ends = await admin.listOffsets(
      upTo(2).map((partition) => ({ topic, partition })),
      'latest',
    );
    expect(ends.reduce((sum, { offset }) => sum + offset, 0)).toBe(count);
  }
});

test.runIf(hasKcat).each([1, 3] as const)(
  'librdkafka clients with a single connection follow a switch to %i nodes',
  { timeout: 240_000 },
  async (nodes) => {
    const names = ['plain', 'idempotent'];
    await using source = await startCluster({
      nodes: 1,
      topics: names.map((name) => ({ name, partitions: 1 })),
    });
    await using target = await startCluster({ nodes });
    const command = commandOf(source, target);
    await eventually(started('env', command('run', '--standby')).output).toContain('Mirroring');
    const clients = names.map((name) => {
      const kcat = ['-b', source.kafkaBootstrap, '-E', '-t', name];
      return {
        writer: started('kcat', [...kcat, '-P', '-X', `enable.idempotence=${name === 'idempotent'}`]),
        reader: started('kcat', [...kcat, '-C', '-o', 'beginning', '-u', '-q', '-f', 'read %s\n']),
      };
    });
    let written = 0;
    const timer = setInterval(() => {
      const line = `${`${written++}`.padEnd(1023)}\n`;
      for (const { writer } of clients) writer.child.stdin.write(line);
    }, 200);
    onTestFinished(() => clearInterval(timer));
    for (const { reader } of clients)
      await eventually(() => reader.numbers('read').length).toBeGreaterThan(2);

    expect(await run('env', command('promote'))).toMatchObject({ status: 0 });

    clearInterval(timer);
    for (const { writer } of clients) writer.child.stdin.end();
    const ends = names.map((topic) => ({ topic, partition: 0 }));
    const admin = target.client().admin();
    await eventually(() => admin.listOffsets(ends, 'latest')).toMatchObject(
      names.map(() => ({ offset: written })),
    );
    for (const { reader } of clients) await eventually(() => reader.numbers('read')).toEqual(upTo(written));
  },
);

test.for([1, 3] as const)('kafkajs follows a switch to %i nodes', { timeout: 240_000 }, async (nodes) => {
  const names = ['plain', 'idempotent'];
  await using source = await startCluster({
    nodes: 1,
    topics: names.map((name) => ({ name, partitions: 2 })),
  });
  await using target = await startCluster({ nodes });
  const command = commandOf(source, target);
  await eventually(started('env', command('run', '--standby')).output).toContain('Mirroring');
  const kafka = new Kafka({ brokers: source.kafkaBootstrap.split(','), logLevel: logLevel.NOTHING });
  const connected = async <Client extends Record<'connect' | 'disconnect', () => Promise<void>>>(
    client: Client,
  ) => {
    await client.connect();
    return Object.assign(client, { [Symbol.asyncDispose]: () => client.disconnect() });
  };
  const producerOf = (options = {}) =>
    connected(kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, ...options }));
  await using plain = await producerOf();
  await using idempotent = await producerOf({ idempotent: true, retry: { retries: 10 } });
  await using admin = await connected(kafka.admin());
  // A fetch that waits delays the heartbeats, and the shutdown.
  await using consumer = await connected(kafka.consumer({ groupId: 'g', maxWaitTimeInMs: 200 }));
  const read: string[] = [];
  await consumer.subscribe({ topics: names, fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ topic, message }) => void read.push(`${topic} ${message.value}`),
  });
  const sent: string[] = [];
  const send = async (producer: typeof plain, topic: string, value: string) => {
    await producer.send({ topic, messages: [{ value }] });
    sent.push(`${topic} ${value}`);
  };
  const sendBoth = (value: string) =>
    Promise.all([send(plain, 'plain', value), send(idempotent, 'idempotent', value)]);
  await sendBoth('before');
  await admin.listTopics();
  await eventually(() => read).toHaveLength(2);

  expect(await run('env', command('promote', '--drain=1'))).toMatchObject({ status: 0 });

  await sendBoth('after');
  expect(await admin.listTopics()).toEqual(expect.arrayContaining(names));
  expect(await admin.createTopics({ topics: [{ topic: 'later' }] })).toBe(true);
  await using late = await producerOf();
  await send(late, 'plain', 'new client');
  await using lateAdmin = await connected(kafka.admin());
  expect(await lateAdmin.fetchTopicOffsets('plain')).toHaveLength(2);
  expect(await lateAdmin.listTopics()).toContain('later');
  await eventually(() => read.toSorted()).toEqual(sent.toSorted());
});

test('a connector has the client id of all commands, and follows a switch', {
  timeout: 240_000,
}, async () => {
  await using source = await startCluster({ nodes: 1, topics: [{ name: 't', partitions: 1 }] });
  await using target = await startCluster({ nodes: 1 });
  const command = commandOf(source, target);
  await eventually(started('env', command('run', '--standby')).output).toContain('Mirroring');
  await withConnection(
    String(source.bootstrap),
    async ({ client, admin }) => {
      const consumer = client.consumer({ group: 'g' });
      consumer.subscribe('t');
      await consumer.poll(1_000);
      await eventually(async () => (await admin.describeGroups(['g']))[0]?.members).toMatchObject([
        { clientId: 'odradek-cli' },
      ]);
      await consumer.close();
      expect(await run('env', command('promote'))).toMatchObject({ status: 0 });
      await client.producer({ value: string }).send({ topic: 't', value: 'after' });
    },
    { isConnector: true },
  );
  expect(
    await target
      .client()
      .admin()
      .listOffsets([{ topic: 't', partition: 0 }], 'latest'),
  ).toMatchObject([{ offset: 1 }]);
});

test('the standby role is enough for a switch, and a subscription follows it', {
  timeout: 240_000,
}, async () => {
  await using source = await startCluster({ nodes: 1, config: { security } });
  await using target = await startCluster({ nodes: 1, config: { security } });
  for (const cluster of [source, target]) {
    await cluster.client(owner).admin().setPassword('mirror', PASSWORD);
    await cluster
      .client(owner)
      .admin()
      .createAcls(entriesOf('User:mirror', { role: 'standby', name: '*' }));
  }
  const admin = source.client(owner).admin();
  await admin.createTopic({ name: 'orders', partitions: 1 });
  await admin.setPassword('app', PASSWORD);
  await admin.createAcls([
    { permission: 'allow', principal: 'User:app', operation: 'all', resource: 'topic', name: 'orders' },
  ]);
  const env = ['ODRADEK_SOURCE', 'ODRADEK'].flatMap((prefix) => [
    `${prefix}_USER=mirror`,
    `${prefix}_PASSWORD=${PASSWORD}`,
  ]);
  const command = commandOf(source, target, env);
  const describeSource = () =>
    run('env', [...env, 'bin/odradek', 'cluster', 'describe', `--bootstrap=${source.bootstrap}`]);
  await eventually(started('env', command('run', '--standby')).output).toContain('Mirroring');
  const client = source.client({ sasl: { username: 'app', password: PASSWORD } });
  const producer = client.producer({ value: string });
  const subscription = client.subscribe('orders');
  await subscription.ready;
  const seen: unknown[] = [];
  void (async () => {
    for await (const { value } of subscription) seen.push(value);
  })().catch((error: unknown) => seen.push(error));
  await producer.send({ topic: 'orders', value: 'before' });

  // The member makes the drain last, so that the command is killed in the middle.
  const consumer = source.client(owner).consumer({ group: 'g' });
  consumer.subscribe('orders');
  await consumer.poll(1_000);
  const killed = started('env', command('promote', '--drain=600'));
  await eventually(killed.output).toContain('deliveries have stopped');
  killed.child.kill('SIGKILL');
  await consumer.close();
  expect((await describeSource()).stdout).toContain('has stopped deliveries');
  const lost = await startCluster({ nodes: 1 });
  await lost.stop();
  expect((await run('env', commandOf(source, lost, env)('promote', '--cancel'))).stdout).toContain(
    'Cancelled the switch',
  );
  expect((await run('env', command('promote', '--cancel'))).stdout).toContain('no switch to cancel');

  expect(await run('env', command('promote'))).toMatchObject({ status: 0 });
  await producer.send({ topic: 'orders', value: 'after' });
  await eventually(() => seen).toEqual(['before', 'after']);
  expect((await describeSource()).stdout).toContain('Applications are redirected');
});
