import { expect, test } from 'vitest';
import { type ClusterNode, SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';

const FULL = 'The disk is full; rejecting appends';
const ROOM_BYTES = 500_000;

/** Starts three nodes, each with 1 MB of a deletable topic and a few records of another topic. */
async function started() {
  const world = new SimWorld({ seed: 3 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 10_000)).toBe(true);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  const admin = client.admin();
  for (const name of ['kept', 'spare']) await world.settle(admin.createTopic({ name, partitions: 3 }));
  const producer = client.producer({ compression: 'none' });
  for (let partition = 0; partition < 3; partition++) {
    await world.settle(producer.send({ topic: 'kept', partition, value: 'before' }));
    await world.settle(producer.send({ topic: 'spare', partition, value: new Uint8Array(900_000) }));
  }
  const partitions = () => cluster.controller?.node?.store.image.topicByName('kept')?.partitions ?? [];
  return { world, cluster, client, admin, producer, partitions };
}

/** Shrinks the disk so that its free space is below the 5% reserve but still ample for metadata. */
function fill({ machine: { disk } }: ClusterNode): void {
  disk.capacityBytes = disk.usedBytes + Math.floor(disk.usedBytes / 25);
}

test('a node with an almost full disk gives up its partitions, and recovers when space is freed', async () => {
  const { world, cluster, producer, partitions } = await started();
  const full = cluster.member(2);
  const { incarnation } = full.machine;
  fill(full);
  const isLeft = () => partitions().every(({ isr, leader }) => leader !== 2 && !isr.includes(2));
  expect(await world.runUntil(isLeft, 3_000)).toBe(true);
  for (let partition = 0; partition < 3; partition++)
    await world.settle(producer.send({ topic: 'kept', partition, value: 'x'.repeat(ROOM_BYTES) }), 3_000);
  expect(full.node?.replicas.isFenced).toBe(false);

  full.machine.disk.clearFaults();
  expect(await world.runUntil(() => partitions().every(({ isr }) => isr.length === 3), 10_000)).toBe(true);
  expect(full.machine.incarnation).toBe(incarnation);
  expect(world.log.filter(({ message }) => message === FULL)).toHaveLength(1);
});

test('with all disks almost full, reads and metadata changes work, and deleting a topic allows writes again', async () => {
  const { world, cluster, client, admin, producer, partitions } = await started();
  const incarnations = cluster.nodes.map(({ machine }) => machine.incarnation);
  for (const member of cluster.nodes) fill(member);
  const isRefusing = () => world.log.filter(({ message }) => message === FULL).length === 3;
  expect(await world.runUntil(isRefusing, 3_000)).toBe(true);
  let isWritten = false;
  const sent = producer.send({ topic: 'kept', partition: 0, value: 'late' }).then(() => {
    isWritten = true;
  });
  await world.run(world.nowMs + 5_000);
  expect([isWritten, partitions().every(({ leader }) => leader > 0)]).toEqual([false, true]);

  const consumer = client.consumer({ autoOffsetReset: 'earliest' });
  consumer.assign([{ topic: 'kept', partition: 0 }]);
  const [record] = await world.settle(consumer.poll(3_000), 5_000);
  expect(record?.offset).toBe(0);
  await world.settle(admin.createTopic({ name: 'new' }), 5_000);

  await world.settle(admin.deleteTopics(['spare']), 5_000);
  await world.settle(sent, 10_000);
  expect(cluster.nodes.map(({ machine }) => machine.incarnation)).toEqual(incarnations);
});

test('with all disks full of active segments, setting retention.bytes frees every replica and allows writes again', async () => {
  const { world, cluster, admin, producer } = await started();
  const incarnations = cluster.nodes.map(({ machine }) => machine.incarnation);
  const send = (value: string) => producer.send({ topic: 'spare', partition: 0, value });
  for (let i = 0; i < 30; i++) await world.settle(send('x'.repeat(10_000)));
  const spare = () => cluster.controller?.node?.store.image.topicByName('spare');
  const isrSizes = () => spare()?.partitions.map(({ isr }) => isr.length);
  for (const member of cluster.nodes) fill(member);
  expect(await world.runUntil(() => isrSizes()?.join() === '2,2,2', 5_000)).toBe(true);

  await world.settle(admin.alterConfigs('spare', { 'retention.bytes': 50_000 }), 5_000);
  const logs = cluster.nodes.map(({ node }) => node?.logs.get(spare()?.id ?? '', 0));
  const retentionCheckMs = 60_000;
  const isFreed = () => logs.every((log) => log?.hasRoom && log.sizeBytes < 61_000);
  expect(await world.runUntil(isFreed, retentionCheckMs + 2_000)).toBe(true);
  for (const log of logs) expect(log?.sizeBytes).toBeGreaterThanOrEqual(50_000);
  expect(await world.runUntil(() => isrSizes()?.join() === '3,3,3', 10_000)).toBe(true);
  await world.settle(send('after'), 5_000);
  expect(cluster.nodes.map(({ machine }) => machine.incarnation)).toEqual(incarnations);
});

test('moves to two new nodes free three full disks, and keep every record', async () => {
  const world = new SimWorld({ seed: 3 });
  const cluster = new SimCluster(world, 5);
  const [old, added] = [cluster.nodes.slice(0, 3), cluster.nodes.slice(3)];
  for (const member of old) cluster.start(member);
  await world.run(world.nowMs + 5_000);
  const client = new ClientMachine(world, 'client', cluster.bootstrap.slice(0, 3)).client();
  const admin = client.admin();
  await world.settle(admin.createTopic({ name: 't', partitions: 6, configs: { 'min.insync.replicas': 2 } }));
  const partitions = () => cluster.controller?.node?.store.image.topicByName('t')?.partitions ?? [];
  const producer = client.producer({ compression: 'none' });
  const sendToAll = (value: Uint8Array) =>
    Promise.all(partitions().map(({ partition }) => producer.send({ topic: 't', partition, value })));
  await world.settle(sendToAll(new Uint8Array(900_000)));
  for (const member of old) fill(member);
  expect(await world.runUntil(() => partitions().every(({ isr }) => isr.length === 2), 5_000)).toBe(true);

  for (const member of added) cluster.start(member);
  expect(await world.runUntil(() => cluster.isReady, 10_000)).toBe(true);
  // Each move replaces only the leader, so two full replicas stay.
  const moves = partitions().map(({ partition, replicas, leader }) => ({
    topic: 't',
    partition,
    replicas: replicas.map((id) => (id === leader ? 4 + (partition % 2) : id)),
  }));
  await world.settle(admin.alterPartitionReassignments(moves));
  const isDone = () => partitions().every(({ isr, reassignment }) => !reassignment && isr.length === 3);
  expect(await world.runUntil(isDone, 30_000)).toBe(true);
  const sent = await world.settle(sendToAll(new Uint8Array(10)), 5_000);
  expect(sent.map(({ offset }) => offset)).toEqual([1, 1, 1, 1, 1, 1]);
});

test("a client's preview agrees with the controller that new nodes in one rack relieve nothing", async () => {
  const world = new SimWorld({ seed: 3 });
  const cluster = new SimCluster(world, 5);
  for (const member of cluster.nodes) member.config = { ...member.config, rack: 'abcaa'[member.id - 1] };
  const [old, added] = [cluster.nodes.slice(0, 3), cluster.nodes.slice(3)];
  for (const member of old) cluster.start(member);
  await world.run(world.nowMs + 5_000);
  const client = new ClientMachine(world, 'client', cluster.bootstrap.slice(0, 3)).client();
  const admin = client.admin();
  await world.settle(admin.createTopic({ name: 't', partitions: 3, configs: { 'min.insync.replicas': 2 } }));
  const producer = client.producer({ compression: 'none' });
  for (const partition of [0, 1, 2])
    await world.settle(producer.send({ topic: 't', partition, value: new Uint8Array(900_000) }));
  for (const member of old) fill(member);
  for (const member of added) cluster.start(member);
  await world.run(world.nowMs + 10_000);
  expect(await world.settle(admin.planOperation({ kind: 'rebalance' }))).toMatchObject({ moves: [] });
  expect(await world.settle(admin.planOperation({ kind: 'scale', voters: 3 }))).toMatchObject({
    moves: [],
    obstacle: { code: 'no-room', nodes: [2, 3] },
  });
});
