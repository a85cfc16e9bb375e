import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { COPIES_MAX } from '../../../src/core/storage/replication/copy-throttle.ts';

async function cluster(seed: number, size = 3, fetchBytesMax = 8 * 2 ** 20) {
  const world = new SimWorld({ seed });
  const nodes = new SimCluster(world, size, { limits: { fetchBytesMax } });
  nodes.startAll();
  await world.runUntil(() => nodes.isReady, 10_000);
  const client = new ClientMachine(world, 'client', nodes.bootstrap).client();
  const admin = client.admin();
  const logsOf = (id: number) =>
    Array.from(nodes.member(id).node?.logs.all() ?? [], ({ partition, logEndOffset }) => ({
      partition,
      logEndOffset,
    }));
  return { world, nodes, client, admin, logsOf };
}

test('a partition moves with its records, and the old replica deletes its copy', async () => {
  const { world, client, admin, logsOf } = await cluster(1);
  await world.settle(admin.createTopic({ name: 't', replicationFactor: 1 }));
  const producer = client.producer();
  await world.settle(producer.send({ topic: 't', value: 'one' }));
  const [topic] = await world.settle(admin.describeTopics(['t']));
  const from = topic?.partitions[0]?.leader ?? 0;
  const to = (from % 3) + 1;

  const moved = admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas: [to] }]);
  expect(await world.settle(moved)).toEqual([{ topic: 't', partition: 0, error: undefined }]);
  await world.runUntil(() => logsOf(from).length === 0, 10_000);
  expect(logsOf(to)).toEqual([{ partition: 0, logEndOffset: 1 }]);
  await world.settle(producer.send({ topic: 't', value: 'two' }));
  expect(await world.settle(admin.listPartitionReassignments())).toEqual([]);
  expect((await world.settle(admin.describeTopics(['t'])))[0]?.partitions[0]).toMatchObject({
    leader: to,
    replicas: [to],
    isr: [to],
  });

  // Move the partition back to the node that has just deleted its copy.
  await world.settle(admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas: [from] }]));
  await world.runUntil(() => logsOf(to).length === 0, 10_000);
  expect(logsOf(from)).toEqual([{ partition: 0, logEndOffset: 2 }]);
});

test('a reassignment obeys its throttle', async () => {
  const { world, client, admin } = await cluster(3);
  await world.settle(admin.createTopic({ name: 't', replicationFactor: 1 }));
  const producer = client.producer();
  const value = 'x'.repeat(500_000);
  await world.settle(Promise.all(Array.from({ length: 12 }, () => producer.send({ topic: 't', value }))));
  const [topic] = await world.settle(admin.describeTopics(['t']));
  const to = ((topic?.partitions[0]?.leader ?? 0) % 3) + 1;
  const moveTo = async (replicas: number[]) => {
    const startMs = world.nowMs;
    await world.settle(admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas }]));
    while ((await world.settle(admin.listPartitionReassignments())).length > 0)
      await world.run(world.nowMs + 20);
    return world.nowMs - startMs;
  };
  await world.settle(
    admin.alterConfigs({ broker: to }, { 'follower.replication.throttled.rate': 2_000_000 }),
  );
  const throttledMs = await moveTo([to]);
  expect(throttledMs).toBeGreaterThan(2000);
  expect(throttledMs).toBeLessThan(4000);
  expect(await moveTo([(to % 3) + 1])).toBeLessThan(1500);
});

test('a node copies a few partitions at a time, so the first finish long before the last', async () => {
  const { world, nodes, client, admin, logsOf } = await cluster(5, 4, 64_000);
  const count = 3 * COPIES_MAX;
  await world.settle(admin.createTopic({ name: 't', partitions: count, replicationFactor: 1 }));
  const topic = () => nodes.controller?.node?.store.image.topicByName('t') ?? expect.fail('no topic');
  const moving = () => topic().partitions.filter(({ reassignment }) => reassignment !== null).length;
  const moveAllTo = (replicas: number[]) => {
    const moves = Array.from({ length: count }, (_, partition) => ({ topic: 't', partition, replicas }));
    return world.settle(admin.alterPartitionReassignments(moves));
  };
  await moveAllTo([1]);
  expect(await world.runUntil(() => moving() === 0, 10_000)).toBe(true);
  const producer = client.producer({ compression: 'none' });
  for (let partition = 0; partition < count; partition++)
    for (let i = 0; i < 3; i++)
      await world.settle(producer.send({ topic: 't', partition, value: new Uint8Array(50_000) }));
  await world.settle(admin.alterConfigs({ broker: 4 }, { 'follower.replication.throttled.rate': 1_000_000 }));
  await moveAllTo([4]);
  let halfWay = 0;
  while (moving() > 0) {
    const copies = logsOf(4).filter(({ logEndOffset }) => logEndOffset > 0 && logEndOffset < 3);
    expect(copies.length).toBeLessThanOrEqual(COPIES_MAX);
    if (moving() < count - COPIES_MAX) halfWay ||= logsOf(4).filter((each) => each.logEndOffset === 0).length;
    await world.run(world.nowMs + 20);
  }
  expect(halfWay).toBeGreaterThan(0);
});

test('a node that was down while a partition moved away deletes its copy once it is back', async () => {
  const { world, nodes, admin, logsOf } = await cluster(2);
  await world.settle(admin.createTopic({ name: 't', partitions: 2, replicationFactor: 3 }));
  await world.runUntil(() => logsOf(3).length === 2, 10_000);
  const member = nodes.member(3);
  nodes.kill(member, 'process');
  await world.settle(admin.alterPartitionReassignments([{ topic: 't', partition: 1, replicas: [1, 2] }]));
  nodes.start(member);
  await world.runUntil(() => nodes.isReady && logsOf(3).length === 1, 10_000);
  expect(logsOf(3)).toMatchObject([{ partition: 0 }]);
});

test('write throughput holds while a partition and its leader move', async () => {
  const { world, client, admin } = await cluster(1, 5);
  await world.settle(admin.createTopic({ name: 't', replicationFactor: 3 }));
  const producer = client.producer();
  const latenciesMs: number[] = [];
  const writeFor = async (records: number) => {
    for (let i = 0; i < records; i++) {
      const sentMs = world.nowMs;
      void producer
        .send({ topic: 't', value: `${i}` })
        .then(() => latenciesMs.push(Math.ceil(world.nowMs - sentMs)));
      await world.run(world.nowMs + 10);
    }
  };
  await writeFor(50);
  const [topic] = await world.settle(admin.describeTopics(['t']));
  const [leader = 0, second = 0] = topic?.partitions[0]?.replicas ?? [];
  const others = [1, 2, 3, 4, 5].filter((id) => !topic?.partitions[0]?.replicas.includes(id));
  const replicas = [...others, second];
  await world.settle(admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas }]));
  await writeFor(200);
  const [moved] = (await world.settle(admin.describeTopics(['t'])))[0]?.partitions ?? [];
  expect(moved).toMatchObject({ replicas, isr: replicas });
  expect(moved?.leader).not.toBe(leader);
  expect(Math.max(...latenciesMs)).toBeLessThan(60);
});
