import { beforeEach, describe, expect, it } from 'vitest';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { DescribeDelegationToken } from '../../../../src/core/protocol/messages/delegation-tokens.ts';
import { DescribeClientQuotas } from '../../../../src/core/protocol/messages/describe-client-quotas.ts';
import { DescribeQuorum } from '../../../../src/core/protocol/messages/describe-quorum.ts';
import { DescribeTopicPartitions } from '../../../../src/core/protocol/messages/describe-topic-partitions.ts';
import { ListConfigResources } from '../../../../src/core/protocol/messages/list-config-resources.ts';
import { UpdateFeatures } from '../../../../src/core/protocol/messages/update-features.ts';
import { FEATURES } from '../../../../src/core/server/apis/features.ts';
import { RpcError } from '../../../../src/core/transport/rpc/rpc-error.ts';
import { topicRecords } from '../../cluster/coordinator/support/fakes.ts';
import {
  ask,
  CLIENT,
  failure,
  NOBODY,
  OTHER,
  QUORUM,
  resetWorld,
  TOPIC,
  world,
} from './support/fake-broker.ts';

const KAFKA = { ...CLIENT, caller: { ...CLIENT.caller, encoding: 'kafka' as const } };

beforeEach(resetWorld);

describe('DescribeTopicPartitions', () => {
  type Cursor = { topicName: string; partitionIndex: number } | null;
  const page = async (names: string[], responsePartitionLimit = 2000, cursor: Cursor = null) => {
    const topics = names.map((name) => ({ name }));
    const response = await ask(DescribeTopicPartitions, { topics, responsePartitionLimit, cursor });
    return {
      partitions: response.topics.map(({ name, partitions }) => [
        name,
        ...partitions.map(({ partitionIndex }) => partitionIndex),
      ]),
      errors: response.topics.map(({ errorCode }) => errorCode),
      next: response.nextCursor,
    };
  };

  it('describes a partition with its eligible leaders', async () => {
    const topics = [{ name: 't' }];
    const response = await ask(DescribeTopicPartitions, { topics, responsePartitionLimit: 1, cursor: null });
    expect(response.topics).toMatchObject([{ errorCode: 0, name: 't', topicId: TOPIC, isInternal: false }]);
    expect(response.topics[0]?.partitions).toEqual([
      {
        errorCode: 0,
        partitionIndex: 0,
        leaderId: 1,
        leaderEpoch: 4,
        replicaNodes: [1, 2, 3],
        isrNodes: [1, 2],
        eligibleLeaderReplicas: [3],
        lastKnownElr: [],
        offlineReplicas: [3],
      },
    ]);
  });

  it('pages through all topics in name order', async () => {
    world.image = world.image.apply(topicRecords('a', NOBODY, 3, { replicas: [1] }), 2);
    expect(await page([])).toMatchObject({
      partitions: [
        ['a', 0, 1, 2],
        ['led-elsewhere', 0],
        ['t', 0, 1],
      ],
    });
    const seen: unknown[] = [];
    let cursor: Cursor = null;
    do {
      const { partitions, next }: Awaited<ReturnType<typeof page>> = await page([], 2, cursor);
      seen.push(partitions);
      cursor = next;
    } while (cursor);
    expect(seen).toEqual([
      [['a', 0, 1]],
      [
        ['a', 2],
        ['led-elsewhere', 0],
      ],
      [['t', 0, 1]],
    ]);
  });

  it('sets the cursor to the next topic if a page ends at a topic boundary', async () => {
    expect(await page(['t', 'led-elsewhere', 't'], 1)).toMatchObject({
      partitions: [['led-elsewhere', 0]],
      next: { topicName: 't', partitionIndex: 0 },
    });
    expect((await page(['t'], 2)).next).toBeNull();
    expect((await page(['t'], 0)).partitions).toEqual([['t', 0]]);
  });

  it('reports unknown topics only if the request names them', async () => {
    expect((await page(['none', 'a/b', 't'])).errors).toEqual([
      ERROR_CODE.INVALID_TOPIC_EXCEPTION,
      ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION,
      ERROR_CODE.NONE,
    ]);
    expect(await page([], 9, { topicName: 'm', partitionIndex: 5 })).toMatchObject({
      partitions: [['t', 0, 1]],
    });
  });

  it('rejects an invalid cursor', async () => {
    const rejected = failure('INVALID_REQUEST');
    await expect(page(['t'], 9, { topicName: 'u', partitionIndex: 0 })).rejects.toEqual(rejected);
    await expect(page(['t'], 9, { topicName: 't', partitionIndex: -1 })).rejects.toEqual(rejected);
  });
});

describe('DescribeQuorum for a Kafka client', () => {
  const replica = (replicaId: number, logEndOffset: number, lastResponseMsAgo: number) => ({
    replicaId,
    logEndOffset,
    lastResponseMsAgo,
    directoryId: OTHER,
  });
  const asked = (topicName: string) => ({ topics: [{ topicName, partitions: [{ partitionIndex: 0 }] }] });

  it('describes the metadata partition, its replicas and their addresses', async () => {
    world.controllerId = 2;
    const currentVoters = [replica(1, 40, 0), replica(2, 40, 5), replica(3, 39, -1)];
    world.onController = async () => ({ ...QUORUM, currentVoters, observers: [replica(4, 30, 7)] });
    const nowMs = world.time.wallMs();
    const { topics, nodes } = await ask(DescribeQuorum, asked('__cluster_metadata'), KAFKA);
    const [partition] = topics?.[0]?.partitions ?? [];
    expect(partition).toMatchObject({ errorCode: 0, leaderId: 1, leaderEpoch: 7, highWatermark: 40 });
    expect(partition?.currentVoters).toMatchObject([
      { replicaId: 1, replicaDirectoryId: OTHER, lastFetchTimestamp: nowMs, lastCaughtUpTimestamp: nowMs },
      { replicaId: 2, lastFetchTimestamp: nowMs - 5, lastCaughtUpTimestamp: nowMs - 5 },
      { replicaId: 3, lastFetchTimestamp: -1, lastCaughtUpTimestamp: -1 },
    ]);
    expect(partition?.observers).toMatchObject([
      { replicaId: 4, logEndOffset: 30, lastCaughtUpTimestamp: -1 },
    ]);
    expect(nodes?.map(({ nodeId }) => nodeId)).toEqual([1, 2, 3]);
    expect(nodes?.[0]?.listeners).toEqual([{ name: 'WS', host: 'host-1', port: 7001 }]);
  });

  it('fails with a retriable error if the controller cannot be reached', async () => {
    world.controllerId = 2;
    world.onController = () => Promise.reject(new RpcError('disconnected', 'no connection'));
    await expect(ask(DescribeQuorum, asked('t'), KAFKA)).rejects.toEqual(failure('REQUEST_TIMED_OUT'));
  });

  it('reports any other partition as unknown', async () => {
    const { topics } = await ask(DescribeQuorum, asked('t'), KAFKA);
    expect(topics?.[0]?.partitions[0]?.errorCode).toBe(ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION);
  });
});

describe('ListConfigResources', () => {
  const listed = async (resourceTypes: number[], apiVersion = 1) => {
    const response = await ask(ListConfigResources, { resourceTypes }, { ...KAFKA, apiVersion });
    return response.configResources.map(
      ({ resourceType, resourceName }) => `${resourceType} ${resourceName}`,
    );
  };

  it('lists topics and brokers, optionally filtered by type', async () => {
    expect(await listed([])).toEqual(['2 led-elsewhere', '2 t', '4 1', '4 2', '4 3', '8 1', '8 2', '8 3']);
    expect(await listed([4, 4, 16])).toEqual(['4 1', '4 2', '4 3']);
    await expect(listed([3])).rejects.toEqual(failure('UNSUPPORTED_VERSION'));
  });

  it('returns nothing in version 0, which lists only client metrics subscriptions', async () => {
    expect(await listed([], 0)).toEqual([]);
  });
});

describe('UpdateFeatures', () => {
  const update = (feature: string, maxVersionLevel: number) =>
    ask(UpdateFeatures, {
      timeoutMs: 1000,
      featureUpdates: [{ feature, maxVersionLevel, allowDowngrade: false, upgradeType: 1 }],
      validateOnly: false,
    });

  it('accepts only the current feature levels', async () => {
    for (const { name, maxVersionLevel } of FEATURES.finalizedFeatures ?? [])
      expect(await update(name, maxVersionLevel)).toMatchObject({
        errorCode: 0,
        results: [{ feature: name }],
      });
    expect(await update('unheard.of', 0)).toMatchObject({ errorCode: 0 });
    const rejected = failure('INVALID_UPDATE_VERSION');
    await expect(update('group.version', 0)).rejects.toEqual(rejected);
    await expect(update('unheard.of', 1)).rejects.toEqual(rejected);
  });
});

it("logs a Kafka client's invalid request as a warning", async () => {
  const request = { components: [{ entityType: 'user', matchType: 9, match: null }], strict: false };
  await expect(ask(DescribeClientQuotas, request, KAFKA)).rejects.toEqual(failure('INVALID_REQUEST'));
  expect(world.logger.lines.at(-1)).toMatchObject({ level: 'warn', message: 'Rejected a request' });
});

it('reports to an authenticated client that delegation tokens are disabled', async () => {
  const from = { ...KAFKA, caller: { ...KAFKA.caller, principal: { type: 'User', name: 'ada' } } };
  await expect(ask(DescribeDelegationToken, { owners: null }, from)).rejects.toEqual(
    failure('DELEGATION_TOKEN_AUTH_DISABLED'),
  );
});
