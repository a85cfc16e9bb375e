/** The topic policy. Kafka has no built-in one, so these tests run only against Odradek. */
import { type Admin, type ITopicConfig, Kafka, logLevel, Partitioners } from 'kafkajs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Logger } from '../../../src/core/platform/ports.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { KafkaTools } from '../kafka-tools.ts';
import { IS_KAFKA, START_TIMEOUT_MS } from './brokers.ts';

describe.skipIf(IS_KAFKA)('a topic policy', () => {
  const WITHIN = { 'retention.ms': '1000', 'retention.bytes': '1000' };
  const lines: object[] = [];
  const note = (fields: object) => void lines.push(fields);
  const logger: Logger = { debug: () => {}, info: note, warn: note, error: note, child: () => logger };
  let cluster: Awaited<ReturnType<typeof startCluster>>;
  let kafka: Kafka;
  let admin: Admin;
  let tools: KafkaTools;

  const entriesOf = (configs: object) => Object.entries(configs).map(([name, value]) => ({ name, value }));
  const create = (layout: Partial<ITopicConfig>, configs: object = {}, validateOnly = false) =>
    admin.createTopics({
      topics: [{ topic: 'new', ...layout, configEntries: entriesOf({ ...WITHIN, ...configs }) }],
      validateOnly,
      waitForLeaders: false,
    });
  const configure = (args: string) =>
    tools.run('org.apache.kafka.tools.ConfigCommand', '--alter', ...args.split(' '));
  const http = (path: string, init?: RequestInit) =>
    fetch(cluster.node(1).url.replace(/^ws/, 'http') + path, init);
  /** kafkajs reports the errors of a batch in `errors`, and drops the broker's message. */
  const violates = async (result: Promise<unknown>) => {
    const error = await result.then(
      () => undefined,
      (thrown) => thrown.errors?.[0] ?? thrown.cause ?? thrown,
    );
    expect(error).toMatchObject({ code: 44 });
  };

  beforeAll(async () => {
    const topicPolicy = {
      replicationFactorMin: 3,
      minInsyncReplicasMin: 2,
      partitionsMax: 2,
      retentionMsMax: 60_000,
      retentionBytesMax: 60_000,
    };
    cluster = await startCluster({ nodes: 3, logger, config: { topicPolicy } });
    tools = new KafkaTools(cluster.kafkaBootstrap);
    kafka = new Kafka({ brokers: cluster.kafkaBootstrap.split(','), logLevel: logLevel.NOTHING });
    admin = kafka.admin();
    await admin.connect();
    await create({ topic: 't' });
    await cluster.untilHealthy();
  }, START_TIMEOUT_MS);

  afterAll(async () => {
    tools?.close();
    await admin?.disconnect();
    await cluster?.stop();
  });

  test.each([false, true])('applies to CreateTopics with validateOnly=%s', async (validateOnly) => {
    const assigned = (count: number, replicas: number[]) => ({
      replicaAssignment: Array.from({ length: count }, (_, partition) => ({ partition, replicas })),
    });
    for (const layout of [
      { replicationFactor: 2 },
      { numPartitions: 3 },
      assigned(1, [1, 2]),
      assigned(3, [1, 2, 3]),
    ])
      await violates(create(layout, {}, validateOnly));
    for (const configs of [
      { 'min.insync.replicas': '1' },
      { 'retention.ms': '60001' },
      { 'retention.bytes': '-1' },
      { 'cleanup.policy': '' },
    ])
      await violates(create({}, configs, validateOnly));
    expect(await admin.listTopics()).not.toContain('new');
  });

  test('applies to CreatePartitions, AlterConfigs and reassignments', async () => {
    await violates(admin.createPartitions({ topicPartitions: [{ topic: 't', count: 3 }] }));
    await admin.createPartitions({ topicPartitions: [{ topic: 't', count: 2 }] });
    const replace = (configs: object) =>
      admin.alterConfigs({
        resources: [{ type: 2, name: 't', configEntries: entriesOf(configs) }],
        validateOnly: false,
      });
    await violates(replace({ 'retention.ms': '1000' }));
    await replace(WITHIN);
    const partitionAssignment = [{ partition: 0, replicas: [1, 2] }];
    await violates(admin.alterPartitionReassignments({ topics: [{ topic: 't', partitionAssignment }] }));
  });

  test.each([
    ['--topic t --add-config retention.ms=-1', 'retentionMsMax=60000'],
    ['--topic t --delete-config retention.bytes', 'retentionBytesMax=60000'],
    ['--topic t --add-config min.insync.replicas=1', 'minInsyncReplicasMin=2'],
    ['--broker-defaults --add-config min.insync.replicas=1', 'minInsyncReplicasMin=2'],
    ['--broker-defaults --add-config log.retention.ms=-1', 'retentionMsMax=60000'],
  ])('applies to kafka-configs %s', async (args, key) => {
    await expect(configure(args)).rejects.toThrow(new RegExp(`PolicyViolationException.*topicPolicy.${key}`));
  });

  test('applies to auto-creation, until the defaults comply', async () => {
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    await violates(producer.send({ topic: 'auto', messages: [{ value: 'a' }] }));
    await producer.disconnect();
    const post = () =>
      http('/v1/topics/posted/values', {
        method: 'POST',
        body: '1',
        headers: { 'content-type': 'application/json' },
      });
    const rejected = await post();
    expect([rejected.status, await rejected.text()]).toEqual([
      422,
      expect.stringContaining('topicPolicy.retentionMsMax'),
    ]);
    await configure('--broker-defaults --add-config log.retention.ms=60000,log.retention.bytes=60000');
    expect((await post()).ok).toBe(true);
    await expect(configure('--broker-defaults --delete-config log.retention.ms')).rejects.toThrow(
      'retentionMsMax',
    );
  });

  test('shows in the log and in a metric', async () => {
    expect(lines).toContainEqual(
      expect.objectContaining({
        error: 'POLICY_VIOLATION',
        errorMessage: expect.stringContaining('topicPolicy.'),
      }),
    );
    expect(await (await http('/metrics')).text()).toMatch(
      /odradek_refusals_total\{api="CreateTopics",error="POLICY_VIOLATION"/,
    );
  });
});
