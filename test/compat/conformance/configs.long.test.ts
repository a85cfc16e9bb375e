/** The syntax of config values, cluster-wide defaults and switches, with kafkajs and Kafka's tools. */
import { type Admin, Kafka, logLevel, Partitioners } from 'kafkajs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Brokers, IS_KAFKA, START_TIMEOUT_MS, startBrokers } from './brokers.ts';

const [TOPIC, BROKER] = [2, 4];

let brokers: Brokers;
let kafka: Kafka;
let admin: Admin;

beforeAll(async () => {
  brokers = await startBrokers({
    odradek: {
      allowTopicDeletion: false,
      autoLeaderRebalance: false,
      limits: {
        leaderRebalanceIntervalMs: 60_000,
        producerIdExpirationMs: 3000,
        retentionCheckMs: 200,
        compactionCheckMs: 100,
      },
    },
    kafka: {
      'auto.create.topics.enable': 'true',
      'delete.topic.enable': 'false',
      'auto.leader.rebalance.enable': 'false',
      'leader.imbalance.check.interval.seconds': '60',
      'producer.id.expiration.ms': '3000',
      'producer.id.expiration.check.interval.ms': '200',
      'log.cleaner.backoff.ms': '100',
    },
  });
  kafka = new Kafka({ brokers: brokers.bootstrap.split(','), logLevel: logLevel.NOTHING });
  admin = kafka.admin();
  await admin.connect();
}, START_TIMEOUT_MS);

afterAll(async () => {
  await admin?.disconnect();
  await brokers?.stop();
});

const tool = (name: string, args: string) =>
  brokers.tools.run(`org.apache.kafka.tools.${name}`, ...args.split(' '));

const create = (topic: string, configs: Record<string, string> = {}) => {
  const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }));
  return admin.createTopics({ topics: [{ topic, numPartitions: 1, configEntries }], waitForLeaders: false });
};

async function described(type: number, name: string): Promise<Record<string, string>> {
  const { resources } = await admin.describeConfigs({ resources: [{ type, name }], includeSynonyms: false });
  return Object.fromEntries(
    resources[0]?.configEntries.map((each) => [each.configName, each.configValue]) ?? [],
  );
}

async function brokerConfigs(): Promise<Record<string, string>> {
  return described(BROKER, `${(await admin.describeCluster()).brokers[0]?.nodeId}`);
}

test('topic configs are parsed as ConfigDef parses them', async () => {
  await create('parsed', {
    preallocate: 'False',
    'unclean.leader.election.enable': 'TRUE',
    'min.cleanable.dirty.ratio': '.5',
    'retention.ms': '+5000 ',
    'cleanup.policy': ' compact , delete',
    'message.timestamp.type': 'LogAppendTime ',
    'index.interval.bytes': '0',
  });
  await expect
    .poll(() => described(TOPIC, 'parsed'))
    .toMatchObject({
      preallocate: 'false',
      'unclean.leader.election.enable': 'true',
      'min.cleanable.dirty.ratio': '0.5',
      'retention.ms': '5000',
      'cleanup.policy': 'compact,delete',
      'message.timestamp.type': 'LogAppendTime',
      'index.interval.bytes': '0',
    });
  for (const ratio of ['1e-05', '1.0E-4']) {
    await tool('ConfigCommand', `--topic parsed --alter --add-config min.cleanable.dirty.ratio=${ratio}`);
    await expect
      .poll(async () => Number((await described(TOPIC, 'parsed'))['min.cleanable.dirty.ratio']))
      .toBe(Number(ratio));
  }
  for (const value of ['1e3', '1.0', '0x10'])
    await expect(create('bad', { 'retention.ms': value })).rejects.toThrow();
});

test('so are group configs', async () => {
  await tool('ConfigCommand', '--group g --alter --add-config share.record.lock.duration.ms=+20000');
  await expect
    .poll(() => tool('ConfigCommand', '--group g --describe'))
    .toContain('share.record.lock.duration.ms=20000 ');
});

test('a broker shows the switches and the configs that tools look for', async () => {
  expect(await brokerConfigs()).toMatchObject({
    'delete.topic.enable': 'false',
    'auto.leader.rebalance.enable': 'false',
    'leader.imbalance.check.interval.seconds': '60',
    'producer.id.expiration.ms': '3000',
    'log.retention.hours': '168',
    'offsets.retention.minutes': '10080',
    listeners: expect.stringContaining(`://${brokers.bootstrap}`),
    // Kafka has no value unless its config file sets one.
    'advertised.listeners': IS_KAFKA ? null : expect.stringContaining(`://${brokers.bootstrap}`),
  });
});

test('delete.topic.enable=false keeps a topic', async () => {
  await create('kept');
  await expect.poll(() => admin.listTopics()).toContain('kept');
  await expect(tool('TopicCommand', '--delete --topic kept')).rejects.toThrow(/deletion is disabled/i);
  expect(await admin.listTopics()).toContain('kept');
});

test('an idle producer expires after producer.id.expiration.ms', async () => {
  await create('idle');
  const producers = async () =>
    (await tool('TransactionsCommand', 'describe-producers --topic idle --partition 0')).match(/^\d+\s/gm) ??
    [];
  await expect.poll(producers).toHaveLength(0);
  const producer = kafka.producer({ idempotent: true, createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  await producer.send({ topic: 'idle', messages: [{ value: 'a' }] });
  await producer.disconnect();
  expect(await producers()).toHaveLength(1);
  await expect.poll(producers, { interval: 500 }).toHaveLength(0);
});

// Kafka creates `__share_group_state` as its internal topic, and treats the other names in different ways.
test.skipIf(IS_KAFKA)('Metadata does not create internal topics', async () => {
  const names = [
    '__cluster_metadata',
    '__share_group_state',
    '__transaction_state',
    '_schemas',
    '__event_cursors',
  ];
  const impatient = new Kafka({
    brokers: [brokers.bootstrap],
    logLevel: logLevel.NOTHING,
    retry: { retries: 0 },
  });
  for (const topic of [...names, '__mine']) {
    const producer = impatient.producer({ createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    const sent = producer.send({ topic, messages: [{ value: 'a' }] });
    await (names.includes(topic) ? expect(sent).rejects.toThrow() : sent);
    await producer.disconnect();
  }
  expect((await admin.listTopics()).filter((name) => [...names, '__mine'].includes(name))).toEqual([
    '__mine',
  ]);
});

test('cluster-wide defaults apply to a topic that exists', async () => {
  await create('plain', { 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0.01' });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  const send = (key: string | null, value: string) =>
    producer.send({ topic: 'plain', acks: 1, messages: [{ key, value }] });
  await send('k', 'old');
  await send('k', 'new');
  const defaults =
    'min.insync.replicas=1,log.cleanup.policy=compact,unclean.leader.election.enable=True,compression.type=gzip,log.flush.interval.ms=500';
  await tool('ConfigCommand', `--entity-type brokers --entity-default --alter --add-config ${defaults}`);
  await expect
    .poll(() => described(TOPIC, 'plain'))
    .toMatchObject({
      'cleanup.policy': 'compact',
      'unclean.leader.election.enable': 'true',
      'compression.type': 'gzip',
      'flush.ms': '500',
    });
  expect(await tool('ConfigCommand', '--topic plain --describe --all')).toContain(
    'DYNAMIC_DEFAULT_BROKER_CONFIG:min.insync.replicas=1',
  );
  await expect(send(null, 'a')).rejects.toThrow();
  const first = async () => {
    await send('other', 'rolls the segment');
    return tool('consumer.ConsoleConsumer', '--topic plain --partition 0 --offset earliest --max-messages 1');
  };
  await expect.poll(first, { interval: 300 }).toMatch(/^new$/m);
  await producer.disconnect();
});
