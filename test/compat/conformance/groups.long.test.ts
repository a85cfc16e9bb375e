/** The group coordinator as Kafka's clients and tools see it. */

import { AssignerProtocol, type Cluster, Kafka, logLevel, type Broker as TypedBroker } from 'kafkajs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { StreamsGroupHeartbeat } from '../../../src/core/protocol/messages/streams-group-heartbeat.ts';
import { ShareGroupHeartbeat } from '../../../src/queues/protocol/messages/share-group-heartbeat.ts';
import { KafkaPeer } from '../../core/server/support/kafka-peer.ts';
import { hasJava } from '../kafka-jars.ts';
import { type Brokers, IS_KAFKA, START_TIMEOUT_MS, startBrokers } from './brokers.ts';

const TOPIC = 'orders';
const TOOLS = 'org.apache.kafka.tools';
const INITIAL_DELAY_MS = 1_300;
const LONG_MAX = '9223372036854775807';

/** The types of kafkajs omit these requests. */
interface Broker extends TypedBroker {
  joinGroup(request: object): Promise<{ memberId: string; generationId: number }>;
  syncGroup(request: object): Promise<unknown>;
  leaveGroup(request: object): Promise<unknown>;
  deleteGroups(groupIds: string[]): Promise<unknown>;
}

describe.skipIf(!hasJava)('groups', { timeout: 60_000 }, () => {
  let brokers: Brokers;
  let kafka: Kafka;
  let admin: ReturnType<Kafka['admin']>;

  beforeAll(async () => {
    brokers = await startBrokers({
      odradek: { limits: { groupInitialRebalanceDelayMs: INITIAL_DELAY_MS } },
      kafka: {
        'group.initial.rebalance.delay.ms': String(INITIAL_DELAY_MS),
        'group.streams.min.heartbeat.interval.ms': '100',
        'group.streams.min.session.timeout.ms': '1000',
      },
    });
    kafka = new Kafka({ brokers: brokers.bootstrap.split(','), logLevel: logLevel.NOTHING });
    admin = kafka.admin();
    await admin.createTopics({ topics: [{ topic: TOPIC, numPartitions: 1 }] });
    const producer = kafka.producer();
    await producer.connect();
    await producer.send({ topic: TOPIC, messages: [{ value: 'one' }] });
    await producer.disconnect();
  }, START_TIMEOUT_MS);

  afterAll(async () => {
    await admin?.disconnect();
    await brokers?.stop();
  });

  /** Opens a new connection to the coordinator, with the request layer of kafkajs. */
  async function connect(groupId: string): Promise<Broker> {
    const factory = Object.getOwnPropertySymbols(kafka).find(({ description }) =>
      description?.endsWith('createCluster'),
    );
    const cluster: Cluster = Reflect.get(kafka, factory ?? '')({});
    onTestFinished(() => cluster.disconnect());
    await cluster.connect();
    return (await cluster.findGroupCoordinator({ groupId })) as Broker;
  }

  const join = (broker: Broker, groupId: string, memberId = '') =>
    broker.joinGroup({
      groupId,
      memberId,
      sessionTimeout: 30_000,
      rebalanceTimeout: 30_000,
      protocolType: 'consumer',
      groupProtocols: [
        {
          name: 'range',
          metadata: AssignerProtocol.MemberMetadata.encode({
            version: 0,
            topics: [TOPIC],
            userData: Buffer.alloc(0),
          }),
        },
      ],
    });

  /** Completes a rebalance, and returns the ids of the member. */
  async function joinAndSync(broker: Broker, groupId: string, known?: string) {
    const { memberId, generationId } = await join(broker, groupId, known);
    await broker.syncGroup({ groupId, generationId, memberId, groupAssignment: [] });
    return { groupId, memberId, groupGenerationId: generationId };
  }

  const outsider = (groupId: string) => ({ groupId, memberId: '', groupGenerationId: -1 });

  const commit = (broker: Broker, ids: ReturnType<typeof outsider>, offset: string) =>
    broker.offsetCommit({ ...ids, topics: [{ topic: TOPIC, partitions: [{ partition: 0, offset }] }] });

  async function committed(broker: Broker, groupId: string): Promise<string | undefined> {
    const topics = [{ topic: TOPIC, partitions: [{ partition: 0 }] }];
    const { responses } = await broker.offsetFetch({ groupId, topics } as never);
    return responses[0]?.partitions[0]?.offset;
  }

  const described = async (groupId: string) => (await admin.describeGroups([groupId])).groups[0];

  const configs = (...args: string[]) => brokers.tools.run(`${TOOLS}.ConfigCommand`, ...args);
  const ALL_BROKERS = ['--entity-type', 'brokers', '--entity-default'];
  const ofGroup = (groupId: string) => ['--entity-type', 'groups', '--entity-name', groupId];

  function peer(): KafkaPeer {
    const connection = new KafkaPeer(brokers.bootstrap);
    onTestFinished(() => connection.close());
    return connection;
  }

  test('an administrator removes a static member of the consumer protocol, and deletes its group', async () => {
    await brokers.tools.run(
      `${TOOLS}.consumer.ConsoleConsumer`,
      ...['--topic', TOPIC, '--group', 'static', '--from-beginning', '--max-messages', '1'],
      ...['--command-property', 'group.protocol=consumer', '--command-property', 'group.instance.id=one'],
    );
    const members = ['--describe', '--members', '--group', 'static'];
    expect(await brokers.tools.run(`${TOOLS}.consumer.group.ConsumerGroupCommand`, ...members)).toMatch(
      / one +\/127\.0\.0\.1 /,
    );
    // With --force, this tool calls removeMembersFromConsumerGroup.
    await brokers.tools.run(`${TOOLS}.StreamsResetter`, '--application-id', 'static', '--force');
    expect(await admin.deleteGroups(['static'])).toMatchObject([{ errorCode: ERROR_CODE.NONE }]);
  });

  test('a group that is rebalancing is described with its present members', async () => {
    const groupId = 'rebalancing';
    const [first, second, third] = [await connect(groupId), await connect(groupId), await connect(groupId)];
    const memberIds = async () => (await described(groupId))?.members.map(({ memberId }) => memberId) ?? [];
    const stays = await joinAndSync(first, groupId);
    const joining = join(second, groupId);
    await expect.poll(memberIds, { timeout: 5_000 }).toHaveLength(2);
    expect(await described(groupId)).toMatchObject({
      state: 'PreparingRebalance',
      members: [{ clientHost: '/127.0.0.1' }, { clientHost: '/127.0.0.1' }],
    });
    await joinAndSync(first, groupId, stays.memberId);
    await third.leaveGroup({ groupId, memberId: (await joining).memberId });
    expect(await described(groupId)).toMatchObject({ state: 'PreparingRebalance' });
    expect(await memberIds()).toEqual([stays.memberId]);
  });

  test('a member commits in turn on two connections, forward and back', async () => {
    const [older, newer] = [await connect('pooled'), await connect('pooled')];
    const member = await joinAndSync(older, 'pooled');
    for (const [i, offset] of ['5', '9', '7', '8', '10', '2'].entries()) {
      await commit(i % 2 === 0 ? older : newer, member, offset);
      expect(await committed(newer, 'pooled')).toBe(offset);
    }
  });

  test('offsets can be committed, fetched and deleted with an empty group id', async () => {
    const broker = await connect('');
    await commit(broker, outsider(''), '3');
    expect(await committed(broker, '')).toBe('3');
    expect(await broker.deleteGroups([''])).toMatchObject({ results: [{ errorCode: ERROR_CODE.NONE }] });
    await expect(join(broker, '')).rejects.toMatchObject({ type: 'INVALID_GROUP_ID' });
  });

  test('a large offset is stored exactly, or rejected', async () => {
    const broker = await connect('large');
    await commit(broker, outsider('large'), '9007199254740991');
    const outcome = await commit(broker, outsider('large'), LONG_MAX).then(
      () => 'stored',
      ({ type }) => type,
    );
    expect([outcome, await committed(broker, 'large')]).toEqual(
      IS_KAFKA ? ['stored', LONG_MAX] : ['OFFSET_OUT_OF_RANGE', '9007199254740991'],
    );
  });

  test('a streams group has its own heartbeat interval, session timeout and initial delay', async () => {
    const groupId = 'streaming';
    const settings = [
      'streams.heartbeat.interval.ms=700',
      'streams.session.timeout.ms=2000',
      'streams.initial.rebalance.delay.ms=1000',
    ];
    await configs('--alter', ...ofGroup(groupId), '--add-config', settings.join());
    const connection = peer();
    const subtopology = {
      subtopologyId: '0',
      sourceTopics: [TOPIC],
      sourceTopicRegex: [],
      repartitionSinkTopics: [],
      stateChangelogTopics: [],
      repartitionSourceTopics: [],
      copartitionGroups: [],
    };
    const beat = (memberEpoch: number) =>
      connection.call(StreamsGroupHeartbeat, 0, {
        groupId,
        memberId: 'member',
        memberEpoch,
        endpointInformationEpoch: 0,
        instanceId: null,
        rackId: null,
        rebalanceTimeoutMs: 60_000,
        topology: memberEpoch === 0 ? { epoch: 0, subtopologies: [subtopology] } : null,
        activeTasks: [],
        standbyTasks: [],
        warmupTasks: [],
        processId: 'process',
        userEndpoint: null,
        clientTags: null,
        taskOffsets: null,
        taskEndOffsets: null,
        shutdownApplication: false,
      });
    const startMs = performance.now();
    let response = await beat(0);
    expect(response).toMatchObject({
      heartbeatIntervalMs: 700,
      activeTasks: [],
      status: [{ statusCode: 5 }],
    });
    const tasks = async () => {
      response = await beat(response.memberEpoch);
      return response.activeTasks;
    };
    await expect.poll(tasks, { timeout: 5_000 }).toEqual([{ subtopologyId: '0', partitions: [0] }]);
    expect(performance.now() - startMs).toBeGreaterThan(990);
    const state = () => brokers.tools.run(`${TOOLS}.streams.StreamsGroupCommand`, '--list', '--state');
    await expect.poll(state, { timeout: 10_000, interval: 700 }).toMatch(/streaming +Empty/);
  });

  // Kafka reads these broker configs only at startup.
  test.skipIf(IS_KAFKA)(
    'a cluster-wide default applies to a running group that does not override it',
    async () => {
      const connection = peer();
      const member = { groupId: 'sharing', memberId: 'member', rackId: null, subscribedTopicNames: [TOPIC] };
      const { memberEpoch } = await connection.call(ShareGroupHeartbeat, 1, { ...member, memberEpoch: 0 });
      const intervalMs = async () =>
        (await connection.call(ShareGroupHeartbeat, 1, { ...member, memberEpoch })).heartbeatIntervalMs;
      expect(await intervalMs()).toBe(5_000);
      const [own, common] = ['share.heartbeat.interval.ms', 'group.share.heartbeat.interval.ms'];
      await configs('--alter', ...ALL_BROKERS, '--add-config', `${common}=2000`);
      expect(await intervalMs()).toBe(2_000);
      await configs('--alter', ...ofGroup('sharing'), '--add-config', `${own}=3000`);
      expect(await intervalMs()).toBe(3_000);
      expect(await configs('--describe', ...ofGroup('sharing'))).toContain(
        `{DYNAMIC_GROUP_CONFIG:${own}=3000, DYNAMIC_DEFAULT_BROKER_CONFIG:${common}=2000, DEFAULT_CONFIG:${common}=5000}`,
      );
      await expect(
        configs('--alter', ...ALL_BROKERS, '--add-config', 'group.share.session.timeout.ms=2000'),
      ).rejects.toThrow(`${common} (2000) must be below`);
    },
  );

  test('group.initial.rebalance.delay.ms delays the first rebalance of a classic group', async () => {
    const all = await configs('--describe', '--all', '--entity-type', 'brokers', '--entity-name', '1');
    expect(all).toContain(`group.initial.rebalance.delay.ms=${INITIAL_DELAY_MS} `);
    const broker = await connect('patient');
    const startMs = performance.now();
    await join(broker, 'patient');
    expect(performance.now() - startMs).toBeGreaterThan(INITIAL_DELAY_MS - 10);
  });
});
