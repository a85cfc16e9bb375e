/** Apache Kafka's tools for administrators against three node processes. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { hasJava, kafkaClassPath } from './kafka-jars.ts';
import { KafkaTools } from './kafka-tools.ts';
import { type CompatCluster, startCluster } from './support.ts';

/** The first run fetches the jars. */
const START_TIMEOUT_MS = 300_000;
const NOT_YET = { timeout: 20_000, interval: 100 };

describe.skipIf(!hasJava)("Apache Kafka's tools for administrators (need java and maven)", () => {
  let cluster: CompatCluster;
  let tools: KafkaTools;

  beforeAll(async () => {
    kafkaClassPath();
    cluster = await startCluster();
    tools = new KafkaTools(cluster.kafka);
  }, START_TIMEOUT_MS);

  afterAll(async () => {
    tools?.close();
    await cluster?.stop();
  });

  const topics = (...args: string[]) => tools.run('org.apache.kafka.tools.TopicCommand', ...args);
  const configs = (...args: string[]) => tools.run('org.apache.kafka.tools.ConfigCommand', ...args);
  const elections = (...args: string[]) => tools.run('org.apache.kafka.tools.LeaderElectionCommand', ...args);
  const quorum = (what: string) =>
    tools.run('org.apache.kafka.tools.MetadataQuorumCommand', 'describe', what);

  test('kafka-topics creates, describes, enlarges and deletes', async () => {
    const shape = ['--partitions', '2', '--replication-factor', '3'];
    expect(
      await topics('--create', '--topic', 'a', ...shape, '--config', 'cleanup.policy=compact'),
    ).toContain('Created topic a');
    const described = await topics('--describe', '--topic', 'a');
    expect(described).toMatch(/PartitionCount: 2\tReplicationFactor: 3\tConfigs: .*cleanup.policy=compact/);
    // Only DescribeTopicPartitions reports eligible leader replicas.
    expect(described.match(/Leader: [123]\tReplicas: [123],[123],[123]\tIsr: \S+\tElr: \t/g)).toHaveLength(2);
    await topics('--alter', '--topic', 'a', '--partitions', '5');
    expect(await topics('--describe', '--topic', 'a')).toContain('PartitionCount: 5');
    await expect(topics('--alter', '--topic', 'a', '--partitions', '4')).rejects.toThrow('5 partitions');
    await topics('--delete', '--topic', 'a');
    expect(await topics('--list')).not.toMatch(/^a$/m);
  });

  test('kafka-configs alters topics, describes topics and brokers, and cannot alter static broker configs', async () => {
    await cluster.client.admin().createTopic({ name: 'b' });
    const topic = ['--entity-type', 'topics', '--entity-name', 'b'];
    await configs(
      '--alter',
      ...topic,
      '--add-config',
      'retention.ms=9223372036854775807,segment.jitter.ms=5',
    );
    await configs('--alter', ...topic, '--delete-config', 'segment.jitter.ms');
    const own = await configs('--describe', ...topic);
    expect(own).toContain('retention.ms=9223372036854775807 sensitive=false');
    expect(own).toContain('DEFAULT_CONFIG:log.retention.ms=604800000');
    expect(own).not.toContain('segment.jitter.ms');
    expect(await configs('--describe', ...topic, '--all')).toContain('min.cleanable.dirty.ratio=0.5');
    await expect(configs('--alter', ...topic, '--add-config', 'segment.ms=0')).rejects.toThrow('from 1');
    const all = ['--entity-type', 'brokers', '--entity-default'];
    await configs('--alter', ...all, '--add-config', 'log.segment.bytes=1048576,max.connections=500');
    expect(await configs('--describe', ...all)).toMatch(
      /log.segment.bytes=1048576 .*\n.*max.connections=500 /,
    );
    expect(await configs('--describe', ...topic, '--all')).toMatch(
      /segment.bytes=1048576 .*DYNAMIC_DEFAULT_BROKER_CONFIG:log.segment.bytes=1048576, DEFAULT_CONFIG:log.segment.bytes=1073741824/,
    );
    await configs('--alter', ...all, '--delete-config', 'log.segment.bytes,max.connections');
    const broker = ['--entity-type', 'brokers', '--entity-name', '2'];
    await configs('--alter', ...broker, '--add-config', 'max.connections=400');
    expect(await configs('--describe', ...broker)).toContain('DYNAMIC_BROKER_CONFIG:max.connections=400');
    expect(await configs('--describe', ...broker, '--all')).toContain('default.replication.factor=3');
    await expect(configs('--alter', ...broker, '--add-config', 'num.partitions=2')).rejects.toThrow(
      'it is not a dynamic config',
    );
  });

  test('kafka-configs sets, shows and removes the quotas of clients', async () => {
    const greedy = ['--entity-type', 'clients', '--entity-name', 'greedy'];
    const others = [
      '--entity-type',
      'users',
      '--entity-default',
      '--entity-type',
      'clients',
      '--entity-default',
    ];
    await configs('--alter', ...greedy, '--add-config', 'producer_byte_rate=1024,request_percentage=12.5');
    await configs('--alter', ...others, '--add-config', 'consumer_byte_rate=2048');
    expect(await configs('--describe', '--entity-type', 'clients')).toMatch(
      /client-id 'greedy' are .*(producer_byte_rate=1024.0.*request_percentage=12.5|request_percentage=12.5.*producer_byte_rate=1024.0)/,
    );
    expect(await configs('--describe', ...others)).toContain('consumer_byte_rate=2048.0');
    await configs('--alter', ...greedy, '--delete-config', 'producer_byte_rate,request_percentage');
    await configs('--alter', ...others, '--delete-config', 'consumer_byte_rate');
    expect(await cluster.client.admin().describeQuotas()).toEqual([]);
    await expect(configs('--alter', ...greedy, '--add-config', 'producer_byte_rate=0')).rejects.toThrow(
      'above 0',
    );
    const address = ['--entity-type', 'ips', '--entity-name', '192.0.2.1'];
    await configs('--alter', ...address, '--add-config', 'connection_creation_rate=50');
    expect(await configs('--describe', ...address)).toContain('connection_creation_rate=50.0');
    await configs('--alter', ...address, '--delete-config', 'connection_creation_rate');
  });

  test('topic creation is rejected when the mutation quota is exceeded', async () => {
    const all = ['--entity-type', 'users', '--entity-default'];
    await configs('--alter', ...all, '--add-config', 'controller_mutation_rate=4');
    const create = (topic: string) =>
      topics('--create', '--topic', topic, '--partitions', '50', '--replication-factor', '1');
    await create('hasty-1');
    await expect(create('hasty-2')).rejects.toThrow('the quota controller_mutation_rate=4 is exhausted');
    await configs('--alter', ...all, '--delete-config', 'controller_mutation_rate');
    await create('hasty-2');
  });

  test('kafka-delete-records deletes up to an offset, and kafka-dump-log reads our segments', async () => {
    await topics('--create', '--topic', 'f', '--partitions', '1', '--replication-factor', '3');
    const producer = cluster.client.producer();
    for (const value of ['one', 'two', 'three']) await producer.send({ topic: 'f', key: 'k', value });
    const dir = mkdtempSync(join(tmpdir(), 'odradek-delete-'));
    try {
      const offsets = join(dir, 'offsets');
      const partitions = [{ topic: 'f', partition: 0, offset: 2 }];
      writeFileSync(offsets, JSON.stringify({ version: 1, partitions }));
      expect(
        await tools.run('org.apache.kafka.tools.DeleteRecordsCommand', '--offset-json-file', offsets),
      ).toMatch(/partition: f-0\s+low_watermark: 2/);
    } finally {
      rmSync(dir, { recursive: true });
    }
    const [topic] = await cluster.client.admin().describeTopics(['f']);
    const directory = join(cluster.local.node(1).dataDir, 'log', `${topic?.topicId}-0`);
    const segment = join(directory, '00000000000000000000.log');
    // Small records reach their segment when the journal is trimmed.
    await expect.poll(() => readFileSync(segment, 'latin1'), { timeout: 30_000 }).toContain('three');
    const dumped = await tools.read(
      'org.apache.kafka.tools.DumpLogSegments',
      ...['--files', segment, '--print-data-log'],
    );
    expect(dumped).toMatch(/baseOffset: 2 lastOffset: 2 count: 1 .*compresscodec: none .*isvalid: true/);
    expect(dumped).toMatch(/offset: 2 .*key: k payload: three/);
  });

  test('kafka-log-dirs, kafka-metadata-quorum and kafka-features describe the cluster', async () => {
    const admin = cluster.client.admin();
    await admin.createTopic({ name: 'c', replicationFactor: 3 });
    const dirs = await tools.run('org.apache.kafka.tools.LogDirsCommand', '--describe', '--topic-list', 'c');
    expect(dirs.match(/"partition":"c-0"/g)).toHaveLength(3);

    const { clusterId } = await admin.describeCluster();
    const status = await quorum('--status');
    expect(status).toMatch(new RegExp(`ClusterId: +${clusterId}`));
    expect(status).toMatch(/LeaderId: +[123]\n/);
    expect(status).toMatch(/CurrentVoters: .*"id": 1.*"id": 2.*"id": 3/);
    expect((await quorum('--replication')).match(/Leader|Follower/g)?.sort()).toEqual([
      ...['Follower', 'Follower', 'Leader'],
    ]);

    const features = await tools.run('org.apache.kafka.tools.FeatureCommand', 'describe');
    expect(features).toMatch(/Feature: metadata\.version.*FinalizedVersionLevel: 4\.0/);
  });

  test('kafka-reassign-partitions plans, moves, throttles, verifies, lists and cancels', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-reassign-'));
    const file = (name: string, content: object) => {
      writeFileSync(join(dir, name), JSON.stringify(content));
      return join(dir, name);
    };
    const reassign = (...args: string[]) =>
      tools.run('org.apache.kafka.tools.reassign.ReassignPartitionsCommand', ...args);
    const to = (replicas: number[]) =>
      file('plan', { version: 1, partitions: [{ topic: 'e', partition: 0, replicas }] });
    try {
      await topics('--create', '--topic', 'e', '--replica-assignment', '1:2');
      await cluster.client.producer().send({ topic: 'e', value: 'moved' });
      const move = file('topics', { version: 1, topics: [{ topic: 'e' }] });
      const generated = await reassign(
        '--generate',
        '--topics-to-move-json-file',
        move,
        '--broker-list',
        '2,3',
      );
      expect(generated).toMatch(/Current partition replica assignment\n.*"replicas":\[1,2\]/);

      const plan = ['--reassignment-json-file', to([3, 2])];
      expect(await reassign('--execute', ...plan, '--throttle', '50000000')).toMatch(
        /throttle limit was set to 50000000.*Successfully started partition reassignment for e-0/s,
      );
      await expect
        .poll(() => reassign('--verify', ...plan), NOT_YET)
        .toMatch(/Reassignment of partition e-0 is completed.*Clearing broker-level throttles/s);
      expect(await topics('--describe', '--topic', 'e')).toMatch(/Leader: 3\tReplicas: 3,2\t/);

      // Write more than fits in a follower's first fetch response. The throttle blocks the second.
      const value = 'x'.repeat(900_000);
      for (let i = 0; i < 4; i++) await cluster.client.producer().send({ topic: 'e', value });
      const back = ['--reassignment-json-file', to([1])];
      await reassign('--execute', ...back, '--throttle', '1');
      expect(await reassign('--list')).toMatch(/e-0: replicas: 3,2,1. adding: 1. removing: 3,2./);
      expect(await reassign('--cancel', ...back)).toContain('Successfully cancelled');
      expect(await reassign('--list')).toContain('No partition reassignments found');
      expect(await topics('--describe', '--topic', 'e')).toMatch(/Leader: 3\tReplicas: 3,2\t/);
    } finally {
      rmSync(dir, { recursive: true });
    }
  });

  test('kafka-topics finds under-replicated partitions, and kafka-leader-election restores the preferred leader', async () => {
    await topics('--create', '--topic', 'd', '--replica-assignment', '3:1:2');
    await cluster.local.node(3).end('kill');
    const under = () => topics('--describe', '--under-replicated-partitions', '--topic', 'd');
    await expect.poll(under, NOT_YET).toMatch(/Partition: 0\tLeader: 1/);
    await cluster.local.start(3);
    await expect.poll(under, NOT_YET).toBe('');
    // The controller may have elected the preferred leader already.
    await elections('--election-type', 'preferred', '--all-topic-partitions');
    expect(await topics('--describe', '--topic', 'd')).toContain('Leader: 3');
    const again = ['--election-type', 'preferred', '--topic', 'd', '--partition', '0'];
    expect(await elections(...again)).toContain('Valid replica already elected');
  });

  test('kafka-metadata-quorum changes the voters, and kafka-cluster unregisters a retired broker', async () => {
    const admin = cluster.client.admin();
    const voters = async () => (await admin.describeQuorum()).currentVoters;
    const directoryId = String((await voters()).find(({ replicaId }) => replicaId === 3)?.directoryId);
    const change = (...args: string[]) => tools.run('org.apache.kafka.tools.MetadataQuorumCommand', ...args);
    const remove = () => change('remove-controller', '-i', '3', `--controller-directory-id=${directoryId}`);
    await remove();
    expect(await voters()).toHaveLength(2);

    // The tool reads the new voter's identity from the files of a Kafka controller.
    const dir = mkdtempSync(join(tmpdir(), 'odradek-voter-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    const listener = `controller.listener.names=WS\nlisteners=WS://127.0.0.1:${cluster.local.node(3).port}`;
    writeFileSync(
      join(dir, 'meta.properties'),
      `version=1\ncluster.id=c\nnode.id=3\ndirectory.id=${directoryId}`,
    );
    writeFileSync(
      join(dir, 'config'),
      `node.id=3\nprocess.roles=controller\nmetadata.log.dir=${dir}\n${listener}`,
    );
    await change('--command-config', join(dir, 'config'), 'add-controller');
    expect(await voters()).toHaveLength(3);

    await remove();
    await admin.deleteTopics((await admin.listTopics()).map(({ name }) => name));
    await cluster.local.node(3).end('stop');
    const unregister = ['unregister', '--bootstrap-server', cluster.kafka, '--id', '3'];
    expect(await tools.read('org.apache.kafka.tools.ClusterTool', ...unregister)).toContain(
      'no longer registered',
    );
    await expect(admin.unregisterBroker(3)).rejects.toMatchObject({ code: 'BROKER_ID_NOT_REGISTERED' });
  });
});
