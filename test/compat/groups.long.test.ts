/**
 * Groups of Kafka's clients share a topic while a leader of partitions is killed, then the group coordinator.
 * All groups read at the same time. The clients' own logs stay in node_modules/.cache/odradek/group-trial/.
 */
import { createWriteStream } from 'node:fs';
import { Kafka } from 'kafkajs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { npmPackage, pythonWith } from './client-packages.ts';
import { FLAWLESS, GroupTrial, memberProcess, type StartMember } from './group-trial.ts';
import { type CompatCluster, hasKcat, leaderOf, startCluster } from './support.ts';

const TRIAL_TIMEOUT_MS = 600_000;
const members = 'test/compat/members';

const kafkajs: StartMember = async ({ kafka, groupId, topic, logFile, onRecord }) => {
  const log = createWriteStream(logFile, { flags: 'a' });
  const logCreator = () => (entry: object) => void log.write(`${JSON.stringify(entry)}\n`);
  const consumer = new Kafka({ brokers: kafka.split(','), logCreator }).consumer({
    groupId,
    maxWaitTimeInMs: 500,
    retry: { initialRetryTime: 100, retries: 20 },
  });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  await consumer.run({
    autoCommitInterval: 200,
    eachMessage: async ({ partition, message }) => onRecord(partition, Number(message.offset)),
  });
  return () => consumer.disconnect();
};

const platformaticFolder = npmPackage('@platformatic/kafka', '2.15.0');
const platformatic = (config: object) =>
  platformaticFolder
    ? memberProcess(({ kafka, groupId, topic }) => [
        ...[process.execPath, `${members}/platformatic.mjs`, platformaticFolder, kafka, groupId, topic],
        JSON.stringify(config),
      ])
    : undefined;

const pythonMember = (script: string, python: string | undefined, config: object, isStatic = false) =>
  python
    ? memberProcess(({ kafka, groupId, topic, index }) => [
        ...[python, `${members}/${script}.py`, kafka, groupId, topic],
        JSON.stringify({ ...config, ...(isStatic && { 'group.instance.id': `static-${index}` }) }),
      ])
    : undefined;

const withConfluent = pythonWith('confluent-kafka', '2.16.2', 'confluent_kafka');
const confluent = (config: object, isStatic = false) =>
  pythonMember('confluent_kafka_member', withConfluent, config, isStatic);
const kafkaPython = (version: string) =>
  pythonMember('kafka_python_member', pythonWith('kafka-python', version, 'kafka'), {});

const kcat = memberProcess(({ kafka, groupId, topic }) => [
  ...['kcat', '-u', '-b', kafka, '-f', '%p %o\n', '-X', 'auto.offset.reset=earliest'],
  ...['-X', 'auto.commit.interval.ms=200', '-G', groupId, topic],
]);

const clients: Record<string, StartMember | undefined> = {
  kafkajs,
  'platformatic-classic': platformatic({ sessionTimeout: 15_000 }),
  'platformatic-consumer': platformatic({ groupProtocol: 'consumer' }),
  'confluent-range': confluent({}),
  'confluent-cooperative-sticky': confluent({ 'partition.assignment.strategy': 'cooperative-sticky' }),
  'confluent-consumer': confluent({ 'group.protocol': 'consumer' }),
  'confluent-consumer-static': confluent({ 'group.protocol': 'consumer' }, true),
  'kafka-python-3': kafkaPython('3.0.13'),
  'kafka-python-2': kafkaPython('2.0.6'),
  kcat: hasKcat ? kcat : undefined,
};
const had = Object.entries(clients).flatMap(([name, start]) => (start ? [[name, start] as const] : []));

let cluster: CompatCluster;
let verdicts: Awaited<ReturnType<GroupTrial['finish']>>;

/** Returns a partition leader that is not the active controller, and therefore not the group coordinator. */
async function leaderAlone(): Promise<number> {
  const { controllerId } = await cluster.client.admin().describeCluster();
  for (let partition = 0; ; partition++) {
    const { id } = await leaderOf(cluster, 'shared', partition);
    if (id !== controllerId) return id;
  }
}

beforeAll(async () => {
  cluster = await startCluster();
  const trial = new GroupTrial(cluster, Object.fromEntries(had));
  await trial.start();
  const leader = await leaderAlone();
  await trial.after('a leader was killed', () => cluster.local.node(leader).end('kill'));
  await trial.after('it came back', () => cluster.local.start(leader));
  const { controllerId } = await cluster.client.admin().describeCluster();
  await trial.after('the coordinator was killed', () => cluster.local.node(controllerId ?? -1).end('kill'));
  // kcat drops a record that arrives during its shutdown, but commits the offset.
  const restarting = had.map(([name]) => name).filter((name) => name !== 'kcat');
  await trial.after('a member restarted', () => trial.restartOne(restarting));
  verdicts = await trial.finish();
}, TRIAL_TIMEOUT_MS);
afterAll(() => cluster?.stop());

for (const [name, start] of Object.entries(clients))
  test.skipIf(!start)(`${name} misses no record, and reads none again after its commit`, () => {
    expect(verdicts.get(name)).toEqual(FLAWLESS);
  });
