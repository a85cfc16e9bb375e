/** Migrates from three nodes of Apache Kafka under load, while the mirror and a node on each side are killed. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { type Certificate, makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { hasJava, kafkaClassPath } from '../compat/kafka-jars.ts';
import { KafkaTools, ToolsJvm } from '../compat/kafka-tools.ts';
import { type CompatCluster, hasKcat, leaderOf, run, startCluster } from '../compat/support.ts';
import { ApacheKafka } from '../counterparts/apache-kafka.ts';

const JAVA = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];
const PASSWORD = 'a-test-password';
const PRINTED_LINES = 50;
const COMPACTED = ['cleanup.policy=compact', 'segment.ms=500', 'min.cleanable.dirty.ratio=0'];
const TOPICS = {
  orders: [],
  payments: [],
  stamped: ['message.timestamp.type=LogAppendTime'],
  table: COMPACTED,
};
const MODULES = 'org.apache.kafka.common.security';
const SETTINGS = {
  'group.initial.rebalance.delay.ms': '0',
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
  'group.share.min.heartbeat.interval.ms': '500',
  'group.share.heartbeat.interval.ms': '500',
  'log.cleaner.backoff.ms': '1000',
  'log.retention.hours': '1000',
  'broker.heartbeat.interval.ms': '500',
  'broker.session.timeout.ms': '5000',
  'listener.security.protocol.map': 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SASL_SSL',
  'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
  'connections.max.reauth.ms': '10000',
  'listener.name.ssl.plain.sasl.jaas.config': `${MODULES}.plain.PlainLoginModule required user_mirror="${PASSWORD}";`,
  'listener.name.ssl.scram-sha-256.sasl.jaas.config': `${MODULES}.scram.ScramLoginModule required;`,
  'listener.name.ssl.scram-sha-512.sasl.jaas.config': `${MODULES}.scram.ScramLoginModule required;`,
};

const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 90_000, interval: 500 });

/** Returns the partition, offset, timestamp, key, headers and value of each record, as kcat reads them. */
async function kcat(bootstrap: string, topic: string, isolation = 'read_committed'): Promise<string[][]> {
  const { stdout, stderr, status } = await run('kcat', [
    '-b',
    bootstrap,
    '-t',
    topic,
    '-CeqZ',
    '-f',
    '%p|%o|%T|%k|%h|%s\\n',
    '-X',
    `isolation.level=${isolation}`,
    '-X',
    'check.crcs=true',
    '-X',
    'fetch.wait.max.ms=20',
  ]);
  expect(status, stderr).toBe(0);
  const records = stdout
    .split('\n')
    .filter(Boolean)
    .map((line) => line.split('|'));
  return records.sort(([a], [b]) => Number(a) - Number(b));
}

describe.skipIf(!hasJava || !hasKcat)('a mirror of Apache Kafka (needs java, maven and kcat)', () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-mirror-'));
  const children: ChildProcess[] = [];
  /** The output of the mirror processes and of the load, by file name. */
  const outputs = new Map<string, string>();
  let certificate: Certificate;
  let jvm: ToolsJvm;
  let kafka: ApacheKafka;
  let cluster: CompatCluster;

  beforeAll(async () => {
    certificate = makeCertificate(dir);
    jvm = new ToolsJvm({ java: JAVA });
    cluster = await startCluster();
    kafka = await ApacheKafka.start({
      parent: dir,
      jvm,
      nodes: 3,
      java: JAVA,
      settings: SETTINGS,
      certificate,
    });
    for (const bits of [256, 512])
      await kafka.tools.run(
        'org.apache.kafka.tools.ConfigCommand',
        '--alter',
        '--user',
        'mirror',
        '--add-config',
        `SCRAM-SHA-${bits}=[password=${PASSWORD}]`,
      );
    for (const [topic, configs] of Object.entries(TOPICS))
      await kafka.tools.run(
        'org.apache.kafka.tools.TopicCommand',
        '--create',
        '--topic',
        topic,
        '--partitions',
        '3',
        ...configs.flatMap((config) => ['--config', config]),
      );
  }, 400_000);

  afterAll(async () => {
    for (const child of children) child.kill('SIGKILL');
    jvm?.close();
    await kafka?.stop();
    await cluster?.stop();
    rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
  });

  beforeEach(({ onTestFailed }) =>
    onTestFailed(() => {
      const kept = mkdtempSync(join(tmpdir(), 'odradek-mirror-failure-'));
      for (const node of cluster.local.nodes)
        outputs.set(`node-${node.id}`, node.logTail(Number.POSITIVE_INFINITY));
      for (const [name, output] of outputs) {
        const file = join(kept, `${name}.log`);
        writeFileSync(file, output);
        console.error(`The end of ${file}:\n${output.split('\n').slice(-PRINTED_LINES).join('\n')}`);
      }
    }),
  );

  /** Records the output and the exit status of a process, and kills it after the tests. */
  function track(name: string, child: ChildProcess): void {
    const append = (chunk: unknown) => outputs.set(name, `${outputs.get(name) ?? ''}${chunk}`);
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', append);
    child.on('close', (status, signal) => append(`exited with ${signal ?? status}\n`));
    children.push(child);
  }

  /** Returns the arguments of `env` for a mirror command. */
  const command = (action: string, mechanism: string, password = PASSWORD) => [
    'ODRADEK_SOURCE_USER=mirror',
    `ODRADEK_SOURCE_PASSWORD=${password}`,
    'bin/odradek',
    'mirror',
    action,
    `--bootstrap=${cluster.bootstrap}`,
    `--from=${kafka.tlsBootstrap}`,
    `--source-mechanism=${mechanism}`,
    `--source-ca=${certificate.certFile}`,
  ];

  function startMirror(mechanism: string): ChildProcess {
    const child = spawn('env', command('run', mechanism));
    track(`mirror-${mechanism}`, child);
    return child;
  }

  /** Waits until the copy has grown in every partition of `payments`. */
  async function copiesMore(): Promise<void> {
    const partitions = [0, 1, 2].map((partition) => ({ topic: 'payments', partition }));
    const ends = () => cluster.client.admin().listOffsets(partitions, 'latest');
    const before = await ends();
    await eventually(async () =>
      (await ends()).every(({ offset }, i) => offset > (before[i]?.offset ?? 0) + 50),
    ).toBe(true);
  }

  /** Returns the share group's start offsets, and the finished records after them, according to Kafka's tools. */
  async function workersInKafka() {
    const described = await kafka.tools.run(
      'org.apache.kafka.tools.consumer.group.ShareGroupCommand',
      '--describe',
      '--group=workers',
    );
    const ends = await kafka.tools.run('org.apache.kafka.tools.GetOffsetShell', '--topic=orders');
    return [...described.matchAll(/^workers +orders +(\d) +(\d+) +(\d+)/gm)].map((row) => {
      const [partition, offset, lag] = row.slice(1).map(Number);
      const end = Number(ends.match(`orders:${partition}:(\\d+)`)?.[1]);
      return { partition, offset, finished: end - offset - lag };
    });
  }

  test('explains a wrong password and an unknown certificate', async () => {
    expect((await run('env', command('run', 'SCRAM-SHA-512', 'wrong'))).stderr).toMatch(
      /invalid credentials.*ODRADEK_SOURCE_PASSWORD/,
    );
    expect((await run('env', [...command('run', 'PLAIN').slice(0, -1), '--source-tls'])).stderr).toMatch(
      /self-signed certificate.*--source-ca/,
    );
  });

  test('kcat reads the same records, and a Java consumer continues at its offset', async () => {
    const admin = cluster.client.admin();
    const load = spawn('java', [...JAVA, '-cp', kafkaClassPath(), 'test/mirrors/Load.java', kafka.bootstrap]);
    track('load', load);
    const loadEnded = once(load, 'close');
    let loadErrors = '';
    load.stderr.on('data', (chunk) => {
      loadErrors += chunk;
    });
    const consumed: string[] = [];
    createInterface(load.stdout).on('line', (line) => consumed.push(line));
    const hasGaps = (records: string[][]) =>
      records.some(([partition, offset], i) => partition === '0' && Number(offset) > i + 50);
    await eventually(async () => hasGaps(await kcat(kafka.bootstrap, 'table'))).toBe(true);

    await kafka.tools.run(
      'org.apache.kafka.tools.consumer.ConsoleShareConsumer',
      '--topic=orders',
      '--group=workers',
      '--max-messages=50',
    );
    const first = startMirror('SCRAM-SHA-512');
    await eventually(async () =>
      (await admin.describeMirrors())[0]?.topics.map(({ state }) => state),
    ).toEqual(Array(4).fill('mirroring'));
    const standbyEnded = once(startMirror('PLAIN'), 'exit');
    // A mirror exits if a cluster does not respond within seconds of its start, and only later retries indefinitely.
    await eventually(() => outputs.get('mirror-PLAIN')).toMatch(
      /Waiting as a standby|This process is active/,
    );
    await kafka.kill(2);
    await (await leaderOf(cluster, 'payments')).end('kill');
    await copiesMore();
    first.kill('SIGKILL');
    await copiesMore();
    load.stdin.end();
    expect(await loadEnded, loadErrors).toEqual([0, null]);

    const promoted = await run('env', command('promote', 'SCRAM-SHA-256'));
    expect(promoted.status, promoted.stderr).toBe(0);
    expect(await standbyEnded).toEqual([0, null]);
    const workers = await workersInKafka();
    expect(workers.every(({ finished }) => finished >= 0)).toBe(true);
    expect(workers.some(({ offset }) => offset > 0)).toBe(true);
    expect(await admin.fetchShareOffsets('workers')).toMatchObject(
      workers.map(({ partition, offset }) => ({ partition, offset })),
    );
    // In about one run of ten, Kafka has not moved a start offset past the last finished records.
    expect(promoted.stdout.match(/^Not copied.*/gm) ?? []).toEqual(
      workers
        .filter(({ finished }) => finished > 0)
        .map(
          ({ partition, finished }) =>
            `Not copied: group workers: it runs up to ${finished} finished records of orders-${partition} again, because it was not drained`,
        ),
    );
    const verified = await run('env', command('verify', 'PLAIN'));
    expect(verified.stdout.match(/ equal$/gm), verified.stdout).toHaveLength(12);
    const both = (topic: string, isolation?: string) =>
      Promise.all([kcat(kafka.bootstrap, topic, isolation), kcat(cluster.kafka, topic, isolation)]);
    const reads = await Promise.all([
      both('payments'),
      both('payments', 'read_uncommitted'),
      both('orders'),
      both('stamped'),
    ]);
    for (const [original, copy] of reads) {
      expect(original.length).toBeGreaterThan(200);
      expect(copy).toEqual(original);
    }
    const [[committed], [uncommitted]] = reads;
    expect(uncommitted.length).toBeGreaterThan(committed.length);
    // Each side compacts at its own pace, so only the newest record of each key must be the same.
    const [original, copy] = (await both('table')).map((records) =>
      Object.fromEntries(records.map((record) => [record[3], record])),
    );
    expect(copy).toEqual(original);
    expect(await admin.describeConfigs({ topic: 'orders' })).toContainEqual(
      expect.objectContaining({ name: 'retention.ms', value: '3600000000' }),
    );

    await cluster.client.producer().send({ topic: 'payments', value: 'a0.new' });
    expect(consumed.length).toBeGreaterThan(0);
    // A repeat would shorten the read below, and look like a record that the mirror has lost.
    expect(consumed.length - new Set(consumed).size, 'records that the group read twice from Kafka').toBe(0);
    const left = committed.length + 1 - consumed.length;
    const output = await new KafkaTools(cluster.kafka, jvm).run(
      'org.apache.kafka.tools.consumer.ConsoleConsumer',
      '--topic=payments',
      '--group=billing',
      '--isolation-level=read_committed',
      '--timeout-ms=60000',
      `--max-messages=${left}`,
    );
    expect([...consumed, ...(output.match(/^[ab]\d+\.\w+$/gm) ?? [])].sort()).toEqual(
      [...committed.map((record) => record[5]), 'a0.new'].sort(),
    );
  }, 400_000);
});
