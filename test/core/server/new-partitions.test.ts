import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { CreatePartitions } from '../../../src/core/protocol/messages/create-partitions.ts';
import { CreateTopics } from '../../../src/core/protocol/messages/create-topics.ts';
import { DescribeQuorum } from '../../../src/core/protocol/messages/describe-quorum.ts';
import { Fetch } from '../../../src/core/protocol/messages/fetch.ts';
import { ListOffsets } from '../../../src/core/protocol/messages/list-offsets.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { batch, errorName, fetchOf } from './support/kafka-listener.ts';

/** Node 4 leads the new partitions. It receives metadata 40 ms late, and takes 20 ms to sync. */
async function started() {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 4);
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 10_000)).toBe(true);
  const { network: dialer, clock, timers } = new ClientMachine(world, 'client', []).machine.platform;
  const connect = async (id: number): Promise<RpcClient> => {
    const client = new RpcClient({ dialer, clock, timers, url: `ws://n${id}:7001`, clientId: 'test' });
    await world.settle(client.call(DescribeQuorum, {}));
    return client;
  };
  const controllerId = cluster.controller?.id ?? 0;
  const [controller, leader] = [await connect(controllerId), await connect(4)];
  world.network.links.delay(`n${controllerId}`, 'n4', 40);
  cluster.member(4).machine.disk.disturb({ syncMs: 20 });
  const create = () => {
    const assignments = [{ partitionIndex: 0, brokerIds: [4] }];
    const topics = [{ name: 't', numPartitions: -1, replicationFactor: -1, assignments, configs: [] }];
    return world.settle(controller.call(CreateTopics, { topics, timeoutMs: 5000, validateOnly: false }));
  };
  const grow = () => {
    const topics = [{ name: 't', count: 2, assignments: [{ brokerIds: [4] }] }];
    return world.settle(controller.call(CreatePartitions, { topics, timeoutMs: 5000, validateOnly: false }));
  };
  const produce = async (...indexes: number[]) => {
    const partitionData = indexes.map((index) => ({ index, records: [batch(['x'])] }));
    const topicData = [{ name: 't', topicId: ZERO_UUID, partitionData }];
    const { responses } = await leader.call(Produce, {
      transactionalId: null,
      acks: -1,
      timeoutMs: 5000,
      topicData,
    });
    return responses[0]?.partitionResponses ?? [];
  };
  const fetch = async (partition: number) => {
    const request = fetchOf('t', 0, { maxWaitMs: 0 });
    const topics = request.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((each) => ({ ...each, partition })),
    }));
    return (await leader.call(Fetch, { ...request, topics })).responses[0]?.partitions ?? [];
  };
  const listOffsets = async (partitionIndex: number) => {
    const topics = [{ name: 't', partitions: [{ partitionIndex, currentLeaderEpoch: -1, timestamp: -1 }] }];
    return (
      (await leader.call(ListOffsets, { replicaId: -1, isolationLevel: 0, topics })).topics[0]?.partitions ??
      []
    );
  };
  const errorsAt = async (partition: number): Promise<string[]> => {
    const responses = await world.settle(
      Promise.all([fetch(partition), listOffsets(partition), produce(partition)]),
    );
    return responses.map(([response]) => errorName(response?.errorCode));
  };
  const partitionsAtLeader = () =>
    cluster.member(4).node?.store.image.topicByName('t')?.partitions.length ?? 0;
  return { world, cluster, create, grow, produce, errorsAt, partitionsAtLeader };
}

test('the first requests to a new partition succeed, although its leader has not heard of it yet', async () => {
  const { create, grow, errorsAt, partitionsAtLeader } = await started();
  await create();
  expect(partitionsAtLeader()).toBe(0);
  expect(await errorsAt(0)).toEqual(['NONE', 'NONE', 'NONE']);
  await grow();
  expect(partitionsAtLeader()).toBe(1);
  expect(await errorsAt(1)).toEqual(['NONE', 'NONE', 'NONE']);
});

test('batches keep their order while one of their partitions is unknown', async () => {
  const { world, create, grow, produce, errorsAt } = await started();
  await create();
  await errorsAt(0);
  await grow();
  const responses = await world.settle(Promise.all([produce(0, 1), produce(0), produce(1)]));
  expect(responses.map((each) => each.map(({ baseOffset }) => baseOffset))).toEqual([[1, 0], [2], [1]]);
});

test('a topic that does not exist is reported soon, with or without a controller', async () => {
  const { world, cluster, errorsAt } = await started();
  const unknown = Array(3).fill('UNKNOWN_TOPIC_OR_PARTITION');
  const startMs = world.nowMs;
  expect(await errorsAt(0)).toEqual(unknown);
  for (const id of [1, 2, 3]) cluster.kill(cluster.member(id), 'power');
  expect(await errorsAt(0)).toEqual(unknown);
  expect(world.nowMs - startMs).toBeLessThan(1000);
});
