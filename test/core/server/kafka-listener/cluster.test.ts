import { describe, expect, test } from 'vitest';
import { ZERO_UUID } from '../../../../src/core/protocol/bytes/uuid.ts';
import { CreateTopics } from '../../../../src/core/protocol/messages/create-topics.ts';
import { DeleteTopics } from '../../../../src/core/protocol/messages/delete-topics.ts';
import { DescribeCluster } from '../../../../src/core/protocol/messages/describe-cluster.ts';
import { DescribeConfigs } from '../../../../src/core/protocol/messages/describe-configs.ts';
import { FindCoordinator } from '../../../../src/core/protocol/messages/find-coordinator.ts';
import { InitProducerId } from '../../../../src/core/protocol/messages/init-producer-id.ts';
import { Metadata } from '../../../../src/core/protocol/messages/metadata.ts';
import { errorName, kafkaListener, metadataOf } from '../support/kafka-listener.ts';

const { node, peer, overWebSocket, describeTopic, newTopic } = kafkaListener();

describe('Metadata, DescribeCluster and FindCoordinator', () => {
  test('return the addresses of the listener that received the request', async () => {
    const [host, port] = node().kafkaAddress.split(':');
    const here = { host, port: Number(port) };
    for (let version = 0; version <= 13; version++) {
      const { brokers } = await peer().call(Metadata, version, metadataOf('t'));
      expect(brokers).toMatchObject([{ nodeId: 1, ...here }]);
    }
    const described = await peer().call(DescribeCluster, 2, { includeFencedBrokers: true });
    expect(described).toMatchObject({ errorCode: 0, controllerId: 1, brokers: [{ brokerId: 1, ...here }] });
    const group = { key: 'g', keyType: 0, coordinatorKeys: ['g'] };
    for (let version = 0; version <= 6; version++) {
      const found = await peer().call(FindCoordinator, version, group);
      expect(version < 4 ? found : found.coordinators[0]).toMatchObject({ errorCode: 0, nodeId: 1, ...here });
    }
    const webSocket = overWebSocket();
    const { brokers } = await webSocket.call(Metadata, metadataOf('t'));
    webSocket.close();
    expect(`ws://${brokers[0]?.host}:${brokers[0]?.port}`).toBe(node().url);
  });

  test('an auto-created topic is in the first response, unless the client opts out or the name is invalid', async () => {
    const ask = async (name: string, allowAutoTopicCreation: boolean, version = 9) => {
      const request = { topics: [{ topicId: ZERO_UUID, name }], allowAutoTopicCreation };
      const { topics } = await peer().call(Metadata, version, request);
      return { error: errorName(topics[0]?.errorCode), leader: topics[0]?.partitions[0]?.leaderId };
    };
    expect(await ask('made', false)).toMatchObject({ error: 'UNKNOWN_TOPIC_OR_PARTITION' });
    expect(await ask('made', true)).toEqual({ error: 'NONE', leader: 1 });
    // Versions before 4 cannot opt out of auto-creation.
    expect(await ask('made-0', false, 0)).toEqual({ error: 'NONE', leader: 1 });
    expect(await ask('bad/name', true)).toMatchObject({ error: 'INVALID_TOPIC_EXCEPTION' });
    const all = await peer().call(Metadata, 0, { topics: null, allowAutoTopicCreation: true });
    expect(all.topics.map(({ name }) => name)).toContain('made-0');
  });

  test('unsupported requests fail with a specific error', async () => {
    const share = { key: 'x', keyType: 2, coordinatorKeys: ['x'] };
    const found = await peer().call(FindCoordinator, 3, share);
    expect(errorName(found.errorCode)).toBe('INVALID_REQUEST');
    const described = await peer().call(DescribeCluster, 1, { includeFencedBrokers: false, endpointType: 2 });
    expect(errorName(described.errorCode)).toBe('MISMATCHED_ENDPOINT_TYPE');
  });

  test('a producer gets an id, and reusing a transactional id bumps the epoch', async () => {
    const found = await peer().call(FindCoordinator, 3, { key: 'x', keyType: 1, coordinatorKeys: ['x'] });
    expect(found).toMatchObject({ errorCode: 0, nodeId: 1 });
    const init = { transactionTimeoutMs: 1000, producerId: -1, producerEpoch: -1 };
    const epochOf = async (transactionalId: string | null) => {
      const { errorCode, producerEpoch } = await peer().call(InitProducerId, 4, { ...init, transactionalId });
      return [errorCode, producerEpoch];
    };
    expect([await epochOf('x'), await epochOf('x'), await epochOf(null)]).toEqual([
      [0, 0],
      [0, 1],
      [0, 0],
    ]);
  });
});

describe('topics and configs', () => {
  const topic = (name: string) => ({
    name,
    numPartitions: 2,
    replicationFactor: 1,
    assignments: [],
    configs: [{ name: 'retention.ms', value: '60000' }],
  });

  test('a creator sees every config with its source; validateOnly creates nothing', async () => {
    for (let version = 2; version <= 7; version++) {
      const request = { topics: [topic(`created-${version}`)], timeoutMs: 5000, validateOnly: version === 6 };
      const [created] = (await peer().call(CreateTopics, version, request)).topics;
      expect(created).toMatchObject({ errorCode: 0, name: `created-${version}` });
      if (version >= 5) {
        expect(created).toMatchObject({ numPartitions: 2, replicationFactor: 1 });
        expect(created?.configs?.find(({ name }) => name === 'retention.ms')).toMatchObject({
          value: '60000',
          configSource: 1,
        });
        expect(created?.configs?.find(({ name }) => name === 'segment.bytes')).toMatchObject({
          configSource: 5,
        });
      }
    }
    expect(errorName((await describeTopic('created-6')).errorCode)).toBe('UNKNOWN_TOPIC_OR_PARTITION');
    const again = { topics: [topic('created-2')], timeoutMs: 5000, validateOnly: false };
    const [rejected] = (await peer().call(CreateTopics, 2, again)).topics;
    expect(errorName(rejected?.errorCode)).toBe('TOPIC_ALREADY_EXISTS');
  });

  test('topics are deleted by name and by id', async () => {
    await newTopic('by-name');
    await newTopic('by-id');
    const { topicId: id } = await describeTopic('by-id');
    const byName = { topics: [], topicNames: ['by-name', 'never-was'], timeoutMs: 5000 };
    const named = await peer().call(DeleteTopics, 5, byName);
    expect(named.responses.map(({ name, errorCode }) => [name, errorName(errorCode)])).toEqual([
      ['by-name', 'NONE'],
      ['never-was', 'UNKNOWN_TOPIC_OR_PARTITION'],
    ]);
    const byId = { topics: [{ name: null, topicId: id }], timeoutMs: 5000 };
    expect((await peer().call(DeleteTopics, 6, byId)).responses).toMatchObject([
      { name: 'by-id', errorCode: 0 },
    ]);
  });

  test('brokers show their configs under the names that Kafka knows', async () => {
    const resource = (resourceType: number, resourceName: string, configurationKeys: string[] | null) => ({
      resources: [{ resourceType, resourceName, configurationKeys }],
      includeSynonyms: true,
      includeDocumentation: true,
    });
    for (let version = 1; version <= 4; version++) {
      const keys = ['num.partitions', 'default.replication.factor', 'auto.create.topics.enable'];
      const { results } = await peer().call(DescribeConfigs, version, resource(4, '1', keys));
      const values = results[0]?.configs.map(({ name, value }) => [name, value]);
      expect(values).toEqual([
        ['num.partitions', '1'],
        ['auto.create.topics.enable', 'true'],
        ['default.replication.factor', '1'],
      ]);
      const ofTopic = await peer().call(DescribeConfigs, version, resource(2, 't', null));
      expect(ofTopic.results[0]?.configs.length).toBeGreaterThan(8);
    }
    const elsewhere = await peer().call(DescribeConfigs, 4, resource(4, '2', null));
    expect(errorName(elsewhere.results[0]?.errorCode)).toBe('INVALID_REQUEST');
  });
});
