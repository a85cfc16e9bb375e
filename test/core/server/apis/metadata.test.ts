import { beforeEach, describe, expect, it } from 'vitest';
import { BROKER_CONFIGS } from '../../../../src/core/cluster/metadata/broker-configs.ts';
import { TOPIC_CONFIGS } from '../../../../src/core/cluster/metadata/topic-config.ts';
import { ZERO_UUID } from '../../../../src/core/protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { DescribeCluster } from '../../../../src/core/protocol/messages/describe-cluster.ts';
import { DescribeConfigs } from '../../../../src/core/protocol/messages/describe-configs.ts';
import { DescribeLogDirs } from '../../../../src/core/protocol/messages/describe-log-dirs.ts';
import { DescribeQuorum } from '../../../../src/core/protocol/messages/describe-quorum.ts';
import { FindCoordinator } from '../../../../src/core/protocol/messages/find-coordinator.ts';
import { ListGroups } from '../../../../src/core/protocol/messages/list-groups.ts';
import { Metadata } from '../../../../src/core/protocol/messages/metadata.ts';
import { topicRecords } from '../../cluster/coordinator/support/fakes.ts';
import {
  ask,
  broker,
  CLIENT,
  CLUSTER,
  failure,
  NOBODY,
  OTHER,
  PEER,
  QUORUM,
  resetWorld,
  TOPIC,
  world,
} from './support/fake-broker.ts';

beforeEach(resetWorld);

describe('Metadata', () => {
  const ofNames = (...names: string[]) => names.map((name) => ({ topicId: ZERO_UUID, name }));

  it('of all topics, of none, by name and by id', async () => {
    const all = await ask(Metadata, { topics: null, allowAutoTopicCreation: true });
    expect(all.topics.map(({ name }) => name)).toEqual(['led-elsewhere', 't']);
    expect((await ask(Metadata, { topics: [], allowAutoTopicCreation: true })).topics).toEqual([]);
    const topics = [
      ...ofNames('t', 'none', 'a/b', '__proto__'),
      { topicId: OTHER, name: null },
      { topicId: NOBODY, name: null },
    ];
    const some = await ask(Metadata, { topics, allowAutoTopicCreation: true });
    expect(some.topics.map(({ errorCode }) => errorCode)).toEqual([
      ERROR_CODE.NONE,
      ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION,
      ERROR_CODE.INVALID_TOPIC_EXCEPTION,
      ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION,
      ERROR_CODE.NONE,
      ERROR_CODE.UNKNOWN_TOPIC_ID,
    ]);
    expect(world.calls).toEqual([]);
  });

  it('names live brokers with their listeners, the controller, and offline and eligible replicas', async () => {
    const response = await ask(Metadata, { topics: ofNames('t'), allowAutoTopicCreation: false });
    expect(response).toMatchObject({ clusterId: CLUSTER, controllerId: 1 });
    expect(response.brokers).toEqual([
      { nodeId: 1, host: 'host-1', port: 7001, rack: 'rack-1' },
      { nodeId: 2, host: 'host-2', port: 7002, rack: 'rack-2' },
    ]);
    expect(response.topics[0]?.partitions[0]).toEqual({
      errorCode: 0,
      partitionIndex: 0,
      leaderId: 1,
      leaderEpoch: 4,
      replicaNodes: [1, 2, 3],
      isrNodes: [1, 2],
      offlineReplicas: [3],
      eligibleLeaderReplicas: [3],
    });
  });

  it('hides a broker with a network fault from Kafka clients, unless they need it', async () => {
    const kafka = { ...CLIENT, caller: { ...CLIENT.caller, encoding: 'kafka' as const } };
    const listed = async (from = kafka as typeof CLIENT) => {
      const { brokers } = await ask(Metadata, { topics: [], allowAutoTopicCreation: false }, from);
      return brokers.map(({ nodeId }) => nodeId);
    };
    const degrade = (brokerId: number, cause: string | null) => {
      const fields = { brokerId, brokerEpoch: 100 + brokerId, cause, reason: '' };
      world.image = world.image.apply([{ type: 'BrokerDegradation', ...fields }], world.image.index + 1);
    };
    world.image = world.image.apply(broker(4, false), 2);
    // Broker 2 leads a partition.
    for (const id of [2, 4]) degrade(id, 'network');
    expect(await listed()).toEqual([1, 2]);
    expect(await listed(CLIENT)).toEqual([1, 2, 4]);
    expect((await ask(DescribeCluster, { includeFencedBrokers: false }, kafka)).brokers).toHaveLength(3);
    world.controllerId = 4;
    expect(await listed()).toEqual([1, 2, 4]);
    world.controllerId = 1;
    for (const cause of ['slow-disk', 'lagging', null]) {
      degrade(4, cause);
      expect(await listed()).toEqual([1, 2, 4]);
    }
  });

  it('lists a fenced former coordinator for Kafka clients, except for kafkajs', async () => {
    world.context.controller.isRecentCoordinator = () => true;
    const listed = async (apiVersion: number) => {
      const from = { ...CLIENT, apiVersion, caller: { ...CLIENT.caller, encoding: 'kafka' as const } };
      const { brokers } = await ask(Metadata, { topics: [], allowAutoTopicCreation: false }, from);
      return brokers.map(({ nodeId }) => nodeId);
    };
    expect(await listed(12)).toEqual([1, 2, 3]);
    expect(await listed(6)).toEqual([1, 2]);
    world.controllerId = 3;
    expect(await listed(6)).toEqual([1, 2, 3]);
  });

  it('reports no leader if the leader is offline', async () => {
    world.image = world.image.apply(broker(1, true).slice(1), 2);
    const response = await ask(Metadata, { topics: ofNames('t'), allowAutoTopicCreation: false });
    expect(response.topics[0]?.partitions[0]).toMatchObject({
      errorCode: ERROR_CODE.LEADER_NOT_AVAILABLE,
      leaderId: -1,
    });
  });

  it("omits brokers that lack the caller's listener, and reports an error for their partitions", async () => {
    const [record] = broker(2, false);
    if (record?.type !== 'RegisterBroker') throw new Error('no registration');
    const external = { name: 'external', host: 'outside', port: 19094 };
    const listeners = [...record.listeners, external];
    world.image = world.image.apply([{ ...record, listeners }, ...broker(2, false).slice(1)], 2);
    const from = (apiVersion: number) => ({
      ...CLIENT,
      apiVersion,
      caller: { ...CLIENT.caller, listener: 'external', encoding: 'kafka' as const },
    });
    world.context.brokerEpoch = () => 101;
    const request = { topics: ofNames('t', 'led-elsewhere'), allowAutoTopicCreation: false };
    for (const [version, error] of [
      [5, ERROR_CODE.LEADER_NOT_AVAILABLE],
      [6, ERROR_CODE.LISTENER_NOT_FOUND],
    ] as const) {
      const { brokers, controllerId, topics } = await ask(Metadata, request, from(version));
      expect(brokers).toEqual([{ nodeId: 2, host: 'outside', port: 19094, rack: 'rack-2' }]);
      expect(controllerId).toBe(-1);
      expect(topics.map(({ partitions }) => partitions[0])).toMatchObject([
        { errorCode: error, leaderId: -1 },
        { errorCode: ERROR_CODE.NONE, leaderId: 2 },
      ]);
    }
    const found = await ask(FindCoordinator, { keyType: 0, coordinatorKeys: ['g'] }, from(4));
    expect(found.coordinators[0]).toMatchObject({
      errorCode: ERROR_CODE.COORDINATOR_NOT_AVAILABLE,
      errorMessage: 'the active controller, node 1, has no listener external',
    });
  });

  it('creates missing topics only when both sides allow it', async () => {
    world.autoCreateTopics = true;
    world.onController = async () => {
      world.image = world.image.apply(topicRecords('new', NOBODY, 1), 2);
      return {};
    };
    await ask(Metadata, { topics: ofNames('new'), allowAutoTopicCreation: false });
    expect(world.calls).toEqual([]);
    const response = await ask(Metadata, {
      topics: ofNames('new', 't', 'a/b'),
      allowAutoTopicCreation: true,
    });
    expect(world.calls).toMatchObject([{ api: 'CreateTopics' }]);
    expect(response.topics[0]).toMatchObject({ errorCode: 0, topicId: NOBODY });
  });
});

describe('FindCoordinator and groups', () => {
  it('names the active controller', async () => {
    world.controllerId = 2;
    const request = { keyType: 0, coordinatorKeys: ['g', 'h'] };
    const found = await ask(FindCoordinator, request);
    expect(found.coordinators[1]).toMatchObject({
      key: 'h',
      nodeId: 2,
      host: 'host-2',
      port: 7002,
      errorCode: 0,
    });
    world.controllerId = undefined;
    expect((await ask(FindCoordinator, request)).coordinators[0]?.errorCode).toBe(
      ERROR_CODE.COORDINATOR_NOT_AVAILABLE,
    );
    const codeFor = async (keyType: number) =>
      (await ask(FindCoordinator, { ...request, keyType })).coordinators[0]?.errorCode;
    expect(await codeFor(1)).toBe(ERROR_CODE.COORDINATOR_NOT_AVAILABLE);
    expect(await codeFor(2)).toBe(ERROR_CODE.INVALID_REQUEST);
  });

  it('makes kafkajs refresh its metadata once after a broker was fenced', async () => {
    const connection = (namesSoftware: boolean) => ({
      ...CLIENT,
      apiVersion: 2,
      caller: { ...CLIENT.caller, encoding: 'kafka' as const, namesSoftware },
    });
    const [kafkajs, librdkafka] = [connection(false), connection(true)];
    const find = async (from: typeof kafkajs) =>
      (await ask(FindCoordinator, { keyType: 1, coordinatorKeys: ['t'] }, from)).coordinators[0];
    const real = await find(librdkafka);
    expect(await find(kafkajs)).toEqual(real);
    world.image = world.image.apply(broker(2, true).slice(1), 2);
    expect(await find(kafkajs)).toEqual({ ...real, nodeId: 2 ** 30 });
    for (const from of [kafkajs, librdkafka, connection(false)]) expect(await find(from)).toEqual(real);
  });

  it('names a controller for kafkajs even during an election', async () => {
    world.controllerId = undefined;
    const from = { ...CLIENT, apiVersion: 6, caller: { ...CLIENT.caller, encoding: 'kafka' as const } };
    const request = { topics: [], allowAutoTopicCreation: false };
    expect((await ask(Metadata, request, from)).controllerId).toBe(1);
    expect((await ask(Metadata, request, { ...from, apiVersion: 12 })).controllerId).toBe(-1);
  });

  it('rejects group APIs on a node that is not the controller', async () => {
    const listed = await ask(ListGroups, { statesFilter: [], typesFilter: [] });
    expect(listed.errorCode).toBe(ERROR_CODE.NOT_COORDINATOR);
  });
});

describe('descriptions', () => {
  it('of the cluster show fenced brokers on demand', async () => {
    const alive = await ask(DescribeCluster, { includeFencedBrokers: false });
    expect(alive).toMatchObject({ clusterId: CLUSTER, controllerId: 1 });
    expect(alive.brokers.map(({ brokerId }) => brokerId)).toEqual([1, 2]);
    const every = await ask(DescribeCluster, { includeFencedBrokers: true });
    expect(every.brokers.map(({ isFenced }) => isFenced)).toEqual([false, false, true]);
  });

  it('include authorized operations on request', async () => {
    const topics = [{ topicId: ZERO_UUID, name: 't' }];
    const wishes = { includeTopicAuthorizedOperations: true, includeClusterAuthorizedOperations: true };
    const asked = await ask(Metadata, { topics, allowAutoTopicCreation: false, ...wishes });
    // Apache Kafka returns these values when it has no authorizer.
    expect(asked.topics[0]?.topicAuthorizedOperations).toBe(3576);
    expect(asked.clusterAuthorizedOperations).toBe(8096);
    const cluster = { includeFencedBrokers: false, includeClusterAuthorizedOperations: true };
    expect((await ask(DescribeCluster, cluster)).clusterAuthorizedOperations).toBe(8096);
    const silent = await ask(Metadata, { topics, allowAutoTopicCreation: false });
    expect(silent.topics[0]).not.toHaveProperty('topicAuthorizedOperations');
  });

  it('of log directories list all local replicas, or the requested ones', async () => {
    const row = (partitionIndex: number, offsetLag: number) => ({
      partitionIndex,
      offsetLag,
      partitionSize: 4096,
      isFutureKey: false,
      logStartOffset: 3,
      logEndOffset: 20,
    });
    const every = await ask(DescribeLogDirs, { topics: null });
    const dir = { errorCode: 0, logDir: '/data/log' };
    expect(every.results).toMatchObject([{ ...dir, totalBytes: 9000, usableBytes: 800 }]);
    expect(every.results[0]?.topics).toEqual([
      { name: 't', partitions: [row(0, 5), row(1, 0)] },
      { name: 'led-elsewhere', partitions: [row(0, 5)] },
    ]);
    const topics = [
      { topic: 't', partitions: [1, 7] },
      { topic: 'nowhere', partitions: [0] },
    ];
    const some = await ask(DescribeLogDirs, { topics });
    expect(some.results[0]?.topics).toEqual([{ name: 't', partitions: [row(1, 0)] }]);
    world.space = undefined;
    const { results } = await ask(DescribeLogDirs, { topics });
    expect(results).toMatchObject([{ ...dir, totalBytes: -1, usableBytes: -1 }]);
  });

  it('of the quorum come from its leader', async () => {
    expect(await ask(DescribeQuorum, {})).toBe(QUORUM);
    world.controllerId = 2;
    world.onController = async () => ({ ...QUORUM, leaderId: 2 });
    expect(await ask(DescribeQuorum, {})).toMatchObject({ leaderId: 2 });
    await expect(ask(DescribeQuorum, {}, PEER)).rejects.toEqual(failure('NOT_CONTROLLER'));
    world.controllerId = undefined;
    await expect(ask(DescribeQuorum, {})).rejects.toEqual(failure('NOT_CONTROLLER'));
  });

  it('of configs show every key with its source', async () => {
    world.image = world.image.apply(
      [{ type: 'Config', topicId: TOPIC, name: 'retention.ms', value: '5' }],
      2,
    );
    const resource = (
      resourceType: number,
      resourceName: string,
      configurationKeys: string[] | null = null,
    ) => ({
      resourceType,
      resourceName,
      configurationKeys,
    });
    const response = await ask(DescribeConfigs, {
      resources: [
        resource(2, 't'),
        resource(2, 'none'),
        resource(4, '1'),
        resource(4, '2'),
        resource(8, 'x'),
      ],
      includeSynonyms: true,
      includeDocumentation: true,
    });
    const [all, none, own, other, unknown] = response.results;
    const some = {
      resources: [resource(2, 't', ['retention.ms'])],
      includeSynonyms: true,
      includeDocumentation: true,
    };
    const [one] = (await ask(DescribeConfigs, some)).results;
    expect(all?.configs.map(({ name }) => name)).toEqual([...TOPIC_CONFIGS.keys()]);
    expect(all?.configs.every(({ documentation }) => documentation)).toBe(true);
    expect(all?.configs.find(({ name }) => name === 'flush')).toMatchObject({
      value: 'sync',
      configSource: 5,
    });
    expect(one?.configs).toMatchObject([
      {
        name: 'retention.ms',
        value: '5',
        configSource: 1,
        configType: 5,
        synonyms: [{ value: '5' }, { source: 5 }],
      },
    ]);
    expect(none?.errorCode).toBe(ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION);
    expect(own?.configs.find(({ name }) => name === 'node.id')).toMatchObject({
      value: '1',
      configSource: 4,
      readOnly: true,
    });
    expect(own?.configs.filter(({ readOnly }) => !readOnly).map(({ name }) => name)).toEqual([
      ...BROKER_CONFIGS.keys(),
    ]);
    expect(other?.errorCode).toBe(ERROR_CODE.INVALID_REQUEST);
    expect(unknown?.errorCode).toBe(ERROR_CODE.INVALID_REQUEST);
  });
});

it.each([
  ['websocket', 23, 1],
  ['websocket', 24, 4],
  ['kafka', 0, 4],
] as const)(
  'describes an implied config to a %s client of version %i with source %i',
  async (encoding, catalogueVersion, configSource) => {
    const config = { topicId: TOPIC, name: 'cleanup.policy' };
    world.image = world.image.apply(
      [
        { type: 'Config', ...config, value: 'delete' },
        { type: 'ImpliedConfig', ...config },
      ],
      2,
    );
    const resources = [{ resourceType: 2, resourceName: 't', configurationKeys: [config.name] }];
    const request = { resources, includeSynonyms: false, includeDocumentation: false };
    const from = { ...CLIENT, caller: { ...CLIENT.caller, encoding, catalogueVersion } };
    expect((await ask(DescribeConfigs, request, from)).results[0]?.configs).toMatchObject([{ configSource }]);
  },
);
