import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Admin, Odradek, OffsetResetTarget, PlannedReassignment } from '../../../../src/client/node.ts';
import { startCluster, type TestCluster } from '../../../../src/testing/index.ts';
import { STEADY_LIMITS } from '../../server/support/steady-cluster.ts';

const START_MS = Date.now() - 60_000;
const orders = (partition: number) => ({ topic: 'orders', partition });

let cluster: TestCluster;
let client: Odradek;
let admin: Admin;

beforeAll(async () => {
  cluster = await startCluster({
    nodes: 3,
    config: { limits: { electionTimeoutMs: STEADY_LIMITS.electionTimeoutMs } },
    topics: [{ name: 'orders', partitions: 6, replicationFactor: 2 }],
  });
  client = cluster.client();
  admin = client.admin();
  const records = [0, 1, 2, 3, 4, 5].flatMap((partition) =>
    Array.from({ length: 10 }, (_, i) => ({ ...orders(partition), value: 'x', timestamp: START_MS + i })),
  );
  await client.producer().sendMany(records);
});
afterAll(() => cluster.stop());

test('describeGroupLag reports the lag of each partition and the total', async () => {
  await admin.alterOffsets('lagging', [
    { ...orders(0), offset: 4 },
    { ...orders(1), offset: 9 },
  ]);
  expect(await admin.describeGroupLag('lagging')).toMatchObject({
    groupId: 'lagging',
    totalLag: 7,
    partitions: [
      { ...orders(0), committedOffset: 4, endOffset: 10, lag: 6, memberId: null },
      { ...orders(1), committedOffset: 9, endOffset: 10, lag: 1, memberId: null },
    ],
  });
  await expect(admin.describeGroupLag('unknown')).rejects.toMatchObject({ code: 'GROUP_ID_NOT_FOUND' });
});

test.each<[OffsetResetTarget, number]>([
  [{ to: 'earliest' }, 0],
  [{ to: 'latest' }, 10],
  [{ to: 'offset', offset: 99 }, 10],
  [{ to: 'shift', by: -3 }, 1],
  [{ to: 'shift', by: -99 }, 0],
  [{ to: 'timestamp', timestamp: START_MS + 7 }, 7],
  [{ to: 'timestamp', timestamp: START_MS + 99 }, 10],
  [{ to: 'offsets', offsets: [{ ...orders(0), offset: 2 }] }, 2],
])('planOffsetReset previews and resetOffsets commits: target %#', async (target, newOffset) => {
  await admin.alterOffsets('reset', [{ ...orders(0), offset: 4 }]);
  const changes = [{ ...orders(0), oldOffset: 4, newOffset }];
  expect(await admin.planOffsetReset('reset', target)).toEqual(changes);
  expect(await admin.fetchOffsets('reset')).toMatchObject([{ offset: 4 }]);
  expect(await admin.resetOffsets('reset', target)).toEqual(changes);
  expect(await admin.fetchOffsets('reset')).toMatchObject([{ offset: newOffset }]);
});

test('a group without offsets is reset only in the given partitions', async () => {
  expect(await admin.resetOffsets('new', { to: 'latest' })).toEqual([]);
  expect(await admin.resetOffsets('new', { to: 'shift', by: 1 }, [orders(2)])).toEqual([]);
  expect(await admin.resetOffsets('new', { to: 'latest' }, [orders(2)])).toEqual([
    { ...orders(2), oldOffset: null, newOffset: 10 },
  ]);
});

test('an invalid reset target is rejected', async () => {
  for (const target of [
    undefined,
    'earliest',
    { to: 'beginning' },
    { to: 'offset' },
    { to: 'shift', by: '1' },
  ])
    await expect(admin.resetOffsets('reset', target as never)).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
    });
});

test('a group with members shows its assignments, and cannot be reset', async () => {
  const consumer = client.consumer({ group: 'active', autoOffsetReset: 'earliest' });
  consumer.subscribe(['orders']);
  await consumer.poll(20_000);
  const { members, partitions } = await admin.describeGroupLag('active');
  expect(partitions.map(({ memberId }) => memberId)).toEqual(Array(6).fill(members[0]?.memberId));
  await expect(admin.resetOffsets('active', { to: 'latest' }, [orders(0)])).rejects.toMatchObject({
    code: 'NON_EMPTY_GROUP',
  });
  await consumer.close();
});

test('a drain plan empties a broker, and a rebalance plan refills it once it is uncordoned', async () => {
  const brokers = async () => (await admin.describeHealth()).brokers.toSorted((a, b) => a.id - b.id);
  const execute = async (plan: PlannedReassignment[], replicaCounts: number[]) => {
    for (const { error } of await admin.alterPartitionReassignments(plan)) expect(error).toBeUndefined();
    await expect.poll(async () => (await brokers()).map((each) => each.replicaCount)).toEqual(replicaCounts);
  };
  const cordon = async (isCordoned: boolean) => {
    await admin.alterConfigs({ broker: 3 }, { 'cordoned.log.dirs': isCordoned ? '*' : null });
    await expect.poll(async () => (await brokers())[2]?.isCordoned).toBe(isCordoned);
  };
  await cordon(true);
  const plan = await admin.planDrain(3);
  for (const { currentReplicas, bytesToCopy } of plan) {
    expect(currentReplicas).toContain(3);
    expect(bytesToCopy).toBeGreaterThan(0);
  }
  expect(await admin.listPartitionReassignments()).toEqual([]);
  await execute(plan, [6, 6, 0]);
  await expect(admin.planDrain(2)).rejects.toMatchObject({ code: 'INVALID_REPLICATION_FACTOR' });
  await expect(admin.planDrain(9)).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
  expect((await admin.planRebalance()).flatMap(({ replicas }) => replicas)).not.toContain(3);
  await cordon(false);
  await execute(await admin.planRebalance(), [4, 4, 4]);
});

test('describeHealth reports a dead broker and lists its partitions first', async () => {
  await cluster.untilHealthy();
  expect(await admin.describeHealth()).toMatchObject({
    quorum: { leaderId: cluster.controller.id },
    partitionCounts: { ok: 6 },
  });
  const victim = cluster.node((cluster.controller.id % 3) + 1);
  await victim.kill();
  const described = async () => (await admin.describeHealth()).brokers.find(({ id }) => id === victim.id);
  await expect.poll(described).toMatchObject({ isFenced: true, logBytes: null, leaderCount: 0 });
  expect(await described()).not.toHaveProperty('version');
  const { partitions } = await admin.describeHealth();
  expect(partitions.map(({ state }) => state)).toEqual([...Array(4).fill('under-min-isr'), 'ok', 'ok']);
});

test('an optional request times out silently, but an abort is reported', async () => {
  expect(await admin.bestEffort(() => new Promise(() => {}))).toBeUndefined();
  const aborted = admin.with({ signal: AbortSignal.abort() });
  await expect(aborted.bestEffort((quick) => quick.describeQuorum())).rejects.toMatchObject({
    code: 'ABORTED',
  });
  await expect(aborted.describeHealth()).rejects.toMatchObject({ code: 'ABORTED' });
});
