import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';
import '../../../src/client/admin/operations.ts';
import '../../../src/core/client/security.ts';
import { string } from '../../../src/client/index.ts';
import { decideBootstrap } from '../../../src/core/cluster/raft/bootstrap.ts';
import { formatQuorumId } from '../../../src/core/cluster/raft/quorum-id.ts';
import { planJoin, planRecovery } from '../../../src/core/server/quorum-recovery/plans.ts';
import {
  type RecoveryPorts,
  readStoppedNode,
  type StoppedNode,
} from '../../../src/core/server/quorum-recovery/stopped-node.ts';

const topic = 'orders';
const SEEDS = Array.from({ length: Number(process.env.RECOVERY_SEEDS ?? 1) }, (_, i) => i + 1);

/** A simulated cluster with one partition on every node, a client that stays connected, and an operator. */
async function start(seed: number, nodes = 3, configs: Record<string, string> = {}, config = {}) {
  const world = new SimWorld({ seed });
  const cluster = new SimCluster(world, nodes, {
    security: { acls: true, allowEveryoneIfNoAclFound: true, clusterSecret: 'known to the nodes alone' },
    topicDefaults: { minInsyncReplicas: 2 },
    ...config,
  });
  const until = async (condition: () => boolean) =>
    expect(await world.runUntil(condition, 60_000)).toBe(true);
  const wait = (ms: number) => world.run(world.nowMs + ms);
  const node = (id: number) => cluster.member(id).node ?? expect.fail(`node ${id} is down`);
  const each = (ids: number[]) => ids.map((id) => cluster.member(id));
  const up = (...ids: number[]) => {
    for (const member of each(ids)) cluster.start(member);
    return until(() => each(ids).every(({ node }) => node !== undefined && node.waitingFor === undefined));
  };
  const down = (...ids: number[]) => {
    for (const member of each(ids)) cluster.kill(member, 'power');
  };
  const offline = async <T>(id: number, act: (ports: RecoveryPorts, stopped: StoppedNode) => Promise<T>) => {
    const ports = cluster.member(id).machine.restart();
    try {
      return await world.settle(
        readStoppedNode(ports, 'data', EMPTY_IMAGE).then((stopped) => act(ports, stopped)),
      );
    } finally {
      down(id);
    }
  };
  await up(...cluster.nodes.map(({ id }) => id));
  const machine = new ClientMachine(world, 'client', cluster.bootstrap);
  const client = machine.client();
  const [admin, producer] = [client.admin(), client.producer()];
  await world.settle(admin.createTopic({ name: topic, partitions: 1, replicationFactor: nodes, configs }));
  const send = (value: string) => world.settle(producer.send({ topic, value }));
  await send('a');
  await wait(500);
  const recover = (id: number, lost?: number[]) =>
    offline(id, async (ports, stopped) => {
      const plan = await planRecovery(ports, stopped, lost);
      return { ...plan?.preview, quorumId: (await plan?.apply()) ?? stopped.quorumId };
    });
  const join = (id: number, quorumId: string) =>
    offline(id, async (ports, stopped) => {
      const plan = planJoin(ports, stopped, quorumId);
      await plan?.apply();
      return plan?.preview;
    });
  const replace = (...ids: number[]) => {
    for (const member of each(ids)) cluster.wipe(member);
    return up(...ids);
  };
  const read = async () => {
    const consumer = client.consumer({
      value: string,
      autoOffsetReset: 'earliest',
      isolationLevel: 'read_committed',
    });
    await world.settle(consumer.assign([{ topic, partition: 0 }]));
    const values: (string | null)[] = [];
    for (let polls = 0; polls < 4; polls++)
      for (const { value } of await world.settle(consumer.poll(500))) values.push(value);
    await world.settle(consumer.close());
    return values;
  };
  const partition = (id: number) => node(id).store.image.topicByName(topic)?.partitions[0];
  const exits = (id: number) =>
    cluster.member(id).machine.crashes.filter(({ message }) => message.includes('--join=')).length;
  return {
    world,
    cluster,
    client,
    admin,
    until,
    wait,
    node,
    up,
    down,
    send,
    recover,
    join,
    replace,
    read,
    partition,
    exits,
  };
}

test.each(SEEDS)(
  'one survivor brings back topics, groups and ACLs, twice in a row (seed %i)',
  async (seed) => {
    const t = await start(seed);
    const { clusterId } = t.node(1);
    const acl = {
      principal: 'User:a',
      permission: 'allow',
      operation: 'read',
      resource: 'topic',
      name: 'x',
    } as const;
    await t.world.settle(t.admin.createAcls([acl]));
    const member = t.client.consumer({ group: 'g', value: string, autoOffsetReset: 'earliest' });
    member.subscribe(topic);
    const next = async () => (await t.world.settle(member.poll(40_000))).map(({ value }) => value);
    expect(await next()).toEqual(['a']);
    for (const [survivor, ...lost] of [
      [1, 2, 3],
      [2, 1, 3],
    ] as const) {
      await t.world.settle(member.commitSync());
      await t.wait(500);
      t.down(1, 2, 3);
      const { quorumId, ...preview } = await t.recover(survivor);
      expect(preview).toMatchObject({ groups: 1, partitions: [{ outcome: 'in-sync', leader: survivor }] });
      expect(await t.recover(survivor)).toEqual({ quorumId });
      await t.up(survivor);
      await t.replace(...lost);
      await t.until(() => t.node(3).raft.voters.length === 3 && t.partition(3)?.isr.length === 3);
      await t.send(`after ${survivor}`);
      expect(await next()).toEqual([`after ${survivor}`]);
    }
    t.down(2);
    await t.send('b');
    expect(await t.read()).toEqual(['a', 'after 1', 'after 2', 'b']);
    expect(await t.world.settle(t.admin.listAcls())).toMatchObject([acl]);
    expect(t.node(3).clusterId).toBe(clusterId);
  },
);

test.each(SEEDS)(
  'a survivor with outdated metadata reuses no epoch and no producer id (seed %i)',
  async (seed) => {
    const t = await start(seed);
    const payer = t.client.producer({ transactionalId: 'payer' });
    await t.world.settle(payer.begin());
    await t.world.settle(payer.send({ topic, value: 'open' }));
    await t.wait(500);
    t.down(1);
    await t.world.settle(payer.commit());
    t.down(2, 3);
    await t.up(2, 3);
    await t.send('lost');
    const { leaderEpoch = -1 } = t.partition(2) ?? {};
    const [{ nextProducerId }, { epoch }] = [t.node(2).store.image, t.node(2).raft];
    t.down(2, 3);
    const { quorumId, abortedTransactions } = await t.recover(1);
    expect(abortedTransactions).toEqual(['payer']);
    await t.up(1);
    expect(t.partition(1)?.leaderEpoch).toBeGreaterThan(leaderEpoch);
    expect(t.node(1).store.image.nextProducerId).toBeGreaterThan(nextProducerId);
    expect(t.node(1).raft.epoch).toBeGreaterThan(epoch);
    expect((await t.join(2, quorumId))?.newerEntries).toBeGreaterThan(0);
    expect(await t.join(2, quorumId)).toBeUndefined();
    await t.up(2);
    await t.replace(3);
    await t.send('b');
    await t.world.settle(
      t.client.producer({ transactionalId: 'payer' }).transaction((tx) => tx.send({ topic, value: 'c' })),
    );
    await t.wait(21_000);
    t.down(1);
    await t.send('d');
    expect(await t.read()).toEqual(['a', 'b', 'c', 'd']);
  },
);

test.each(SEEDS)(
  'a decided transaction completes although its partition has moved on (seed %i)',
  async (seed) => {
    const t = await start(seed, 4);
    const payer = t.client.producer({ transactionalId: 'payer' });
    const pay = (producer: typeof payer, value: string) =>
      producer.transaction((tx) => tx.send({ topic, value }));
    await t.world.settle(t.admin.alterPartitionReassignments([{ topic, partition: 0, replicas: [4] }]));
    await t.until(() => t.partition(4)?.replicas.length === 1);
    const survivor = t.cluster.controller?.id ?? -1;
    const paid = pay(payer, 'b');
    await t.until(() => t.node(survivor).store.image.transactions.get('payer')?.state === 'PrepareCommit');
    t.down(survivor);
    await t.world.settle(paid.then(() => pay(payer, 'c')));
    await t.wait(500);
    t.down(...[1, 2, 3, 4].filter((id) => id !== survivor));
    const { quorumId, ...preview } = await t.recover(survivor);
    expect(preview).toMatchObject({ survivingNodes: [4], partitions: [{ outcome: 'in-sync', leader: 4 }] });
    await t.join(4, quorumId);
    await t.up(survivor, 4);
    await t.send('d');
    await t.world.settle(pay(t.client.producer({ transactionalId: 'payer' }), 'e'));
    expect(await t.read()).toEqual(['a', 'b', 'c', 'd', 'e']);
  },
);

test.each(SEEDS)(
  'a survivor outside the ISR leads, and groups skip no new records (seed %i)',
  async (seed) => {
    const t = await start(seed, 3, { flush: 'os' });
    const survivor = t.partition(1)?.replicas[2] ?? -1;
    t.node(survivor).replicas.close();
    await t.send('lost');
    await t.world.settle(t.admin.alterOffsets('g', [{ topic, partition: 0, offset: 2 }]));
    await t.wait(500);
    t.cluster.member(survivor).machine.disk.survival = { kept: 1, torn: 0 };
    t.down(1, 2, 3);
    expect(await t.recover(survivor)).toMatchObject({
      partitions: [{ outcome: 'out-of-sync', leader: survivor, localEndOffset: 1 }],
      rewoundOffsets: [{ groupId: 'g', from: 2, to: 1 }],
    });
    await t.up(survivor);
    await t.replace(...[1, 2, 3].filter((id) => id !== survivor));
    await t.send('b');
    expect(await t.read()).toEqual(['a', 'b']);
    expect(await t.world.settle(t.admin.fetchOffsets('g'))).toMatchObject([{ offset: 1 }]);
  },
);

test.each([
  { objects: 'kept', values: ['a', 'b', 'c'] },
  { objects: 'gone', values: ['c'] },
])(
  'a reader waits for uploads of which the survivor knew none (objects $objects)',
  async ({ objects, values }) => {
    const limits = { retentionCheckMs: 200, tieredUploadIntervalMs: 1000 };
    const t = await start(1, 4, {}, { tieredStorage: { url: 's3://tier' }, limits });
    const store = t.cluster.objectStore;
    await t.world.settle(t.admin.alterPartitionReassignments([{ topic, partition: 0, replicas: [4] }]));
    await t.until(() => t.partition(4)?.replicas.length === 1);
    store.isDown = true;
    await t.world.settle(
      t.admin.alterConfigs({ topic }, { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' }),
    );
    await t.wait(500);
    t.down(1);
    store.isDown = false;
    await t.send('b');
    await t.until(() => [...t.node(4).logs.all()][0]?.localLogStartOffset === 2);
    await t.wait(5000);
    t.down(2, 3, 4);
    await t.join(4, (await t.recover(1)).quorumId);
    store.isDown = true;
    await t.up(1, 4);
    await t.send('c');

    const consumer = t.client.consumer({ value: string, autoOffsetReset: 'earliest' });
    await t.world.settle(consumer.assign([{ topic, partition: 0 }]));
    const poll = async (ms: number) => (await t.world.settle(consumer.poll(ms))).map(({ value }) => value);
    const received = await poll(3000);
    if (objects === 'gone') store.objects.clear();
    store.isDown = false;
    for (let polls = 0; polls < 5 && !received.includes('c'); polls++) received.push(...(await poll(10_000)));
    expect(received).toEqual(values);
  },
);

test('a partition without a surviving replica waits for its disk', async () => {
  const t = await start(1);
  await t.world.settle(t.admin.alterPartitionReassignments([{ topic, partition: 0, replicas: [2] }]));
  await t.until(() => t.partition(1)?.replicas.length === 1);
  t.down(1, 2, 3);
  const { quorumId, partitions } = await t.recover(1);
  expect(partitions).toMatchObject([{ outcome: 'no-replica', leader: null }]);
  await t.up(1);
  expect(t.partition(1)?.leader).toBe(-1);
  await t.join(2, quorumId);
  await t.up(2);
  await t.send('b');
  expect(await t.read()).toEqual(['a', 'b']);
});

// Compare tarantool/tarantool 7896, where the returning nodes form a second majority.
test.each(SEEDS)(
  'two old voters capture no client, and exit on their first contact (seed %i)',
  async (seed) => {
    const t = await start(seed, 4);
    t.down(1, 2, 3, 4);
    await t.join(4, (await t.recover(1)).quorumId);
    await t.up(1, 4);
    await t.send('b');
    t.world.network.cut(['n1', 'n4'], ['n2', 'n3']);
    await t.up(2, 3);
    t.world.network.cut(['n1', 'n4'], ['client']);
    const created = t.admin.createTopic({ name: 'new', partitions: 1, replicationFactor: 1 });
    const sent = t.client.producer().send({ topic, value: 'c' });
    await t.wait(15_000);
    expect(t.node(2).store.image.topicByName('new')).toBeUndefined();
    t.world.network.heal();
    await t.world.settle(Promise.all([created, sent]));
    await t.until(() => t.exits(2) === 1 && t.exits(3) === 1);
    expect(await t.read()).toEqual(['a', 'b', 'c']);
    t.cluster.start(t.cluster.member(2));
    t.world.network.cut(['n1', 'n4'], ['n2']);
    await t.until(() => t.exits(2) === 2);
    await expect(t.recover(2)).rejects.toMatchObject({ code: 'QUORUM_SUPERSEDED' });
  },
);

// Compare etcd-io/etcd 13213, where recovery on a learner removes all voters.
test.each(SEEDS)('an observer recovers the quorum and stops the old voters (seed %i)', async (seed) => {
  const t = await start(seed, 4);
  t.down(1, 2, 3, 4);
  await t.recover(4);
  await t.up(4);
  await t.until(() => t.partition(4)?.leader === 4);
  for (const id of [1, 2]) t.cluster.start(t.cluster.member(id));
  await t.until(() => t.exits(1) === 1 && t.exits(2) === 1);
});

// Compare hashicorp/raft 122, where two new servers outvote the survivor and roll it back.
test('replacements that were started too early cannot take over', async () => {
  const t = await start(1);
  for (const id of [2, 3]) t.cluster.wipe(t.cluster.member(id));
  await t.wait(3000);
  for (const id of [2, 3]) t.cluster.start(t.cluster.member(id));
  await t.wait(3000);
  t.down(1, 2, 3);
  await expect(t.recover(2)).rejects.toThrow('is empty');
  await t.join(2, (await t.recover(1)).quorumId);
  await t.up(1, 2);
  await t.send('b');
  expect(await t.read()).toEqual(['a', 'b']);
});

test.each(SEEDS)('a recovery can be repeated after a crash at any point (seed %i)', async (seed) => {
  const t = await start(seed);
  t.down(1, 2, 3);
  const member = t.cluster.member(1);
  let [isDone, wasBetweenRenames] = [false, false];
  for (let step = 0; !isDone; step++) {
    const ports = member.machine.restart();
    const plan = await t.world.settle(
      readStoppedNode(ports, 'data', EMPTY_IMAGE).then((node) => planRecovery(ports, node)),
    );
    isDone = plan === undefined;
    void plan?.apply();
    await t.wait(step / 4);
    t.cluster.kill(member, step % 3 === 0 ? 'process' : 'power');
    wasBetweenRenames ||= ![...member.machine.disk.files().keys()].some((path) => path.includes('raft/'));
  }
  expect(wasBetweenRenames).toBe(true);
  await t.up(1);
  await t.replace(2);
  await t.send('b');
  expect(await t.read()).toEqual(['a', 'b']);
});

test("an operator's mistakes are rejected", async () => {
  const t = await start(1);
  t.down(1, 2, 3);
  await expect(t.recover(1, [3])).rejects.toThrow('voters 1, 2 are a majority');
  await expect(t.recover(1, [1, 2])).rejects.toThrow('this is its data directory');
  await expect(t.recover(1, [2, 9])).rejects.toThrow('no node 9');
  const { quorumId } = await t.recover(1);
  await expect(t.join(2, quorumId.replace('.1.', '.2.'))).rejects.toThrow('not valid');
  const foreign = formatQuorumId({ clusterId: 'other', generation: 1, sourceIndex: 1 }, 'n');
  await expect(t.join(2, foreign)).rejects.toThrow('does not succeed');
  await t.recover(2);
  await expect(t.join(2, quorumId)).rejects.toThrow('does not succeed');
});

test('a new node joins the latest generation that its peers report', () => {
  const recovered = formatQuorumId({ clusterId: 'c', generation: 1, sourceIndex: 1 }, 'n');
  const responses = new Map(
    ['c', recovered].map((clusterId, id) => [id, { directoryId: 'd', cluster: { clusterId, voters: [] } }]),
  );
  expect(decideBootstrap({ id: 2, directoryId: 'e' }, [0, 1, 2], responses)).toMatchObject({
    membership: { clusterId: recovered },
  });
});
