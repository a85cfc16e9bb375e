import { describe, expect, test } from 'vitest';
import { diagnose } from '../../../../src/core/cluster/controller/brokers/diagnosis.ts';
import type { HealthReport } from '../../../../src/core/protocol/messages/broker-heartbeat.ts';
import { Harness } from './support/harness.ts';

type Reports = Record<number, Partial<HealthReport>>;

const WELL = {
  unreachable: [],
  fencedButAlive: [],
  lagging: [],
  syncMs: 3,
  isBusy: false,
  isDiskFull: false,
};
const misses = (step: string, ...ids: number[]) => ({
  unreachable: ids.map((brokerId) => ({ brokerId, step })),
});

describe('the diagnosis', () => {
  const reasons = (reports: Reports, ids = [1, 2, 3]) =>
    Array.from(
      diagnose({
        reports: new Map(ids.map((id) => [id, { ...WELL, ...reports[id] }])),
        silent: new Set([4]),
        slowSyncMsMin: 20,
        rankOf: (id) => (id === 1 ? -1 : 0),
      }).values(),
      ({ reason }) => reason,
    );

  test.each<[Reports, string]>([
    [{ 3: { syncMs: 400 } }, "Node 3's syncs take 400 ms; the others take 3 ms."],
    [
      { 1: misses('connect', 2), 3: misses('response', 2) },
      'Node 2 cannot be reached by nodes 1 and 3: connections fail.',
    ],
    [{ 2: misses('large packets', 1, 3) }, 'Node 2 cannot reach nodes 1 and 3: large packets are lost.'],
    [{ 3: misses('TLS', 2) }, 'Node 2 cannot be reached by node 3: the TLS handshake fails.'],
    [{ 2: misses('response', 1) }, 'Node 2 cannot reach node 1: requests get no response.'],
    [{ 1: { lagging: [3] } }, "Node 3's replicas fall behind by seconds; the others keep up."],
    [{ 2: { fencedButAlive: [4] } }, 'Node 4 is running, but its heartbeats do not reach the controller.'],
  ])('of %j is: %s', (reports, reason) => expect(reasons(reports)).toEqual([reason]));

  test.each<[string, Reports]>([
    ['all disks are slow', { 1: { syncMs: 300 }, 2: { syncMs: 400 }, 3: { syncMs: 900 } }],
    ['two of three disks are slow', { 2: { syncMs: 400 }, 3: { syncMs: 400 } }],
    ['the slowest disk is fast enough', { 3: { syncMs: 19 } }],
    ['the slow disk is busy', { 3: { syncMs: 400, isBusy: true } }],
    ['another disk is idle', { 2: { syncMs: -1 }, 3: { syncMs: 400 } }],
    ['every link fails', { 1: misses('response', 2), 2: misses('response', 3), 3: misses('response', 1) }],
    ['two nodes lag', { 1: { lagging: [3] }, 3: { lagging: [2] } }],
    ['a node lags beside slow disks', { 1: { lagging: [3], syncMs: 400 }, 2: { syncMs: 400 } }],
  ])('blames no node if %s', (_, reports) => expect(reasons(reports)).toEqual([]));

  test('blames neither of two nodes', () => {
    expect(reasons({ 1: misses('connect', 2), 2: { syncMs: 400 } }, [1, 2])).toEqual([]);
  });
});

/** Starts three brokers, with the controller on the first. */
async function setUp(replicas = [3, 1, 2], minIsr = 2) {
  const h = new Harness({ nodeId: 1, leaderRebalanceIntervalMs: 1000 });
  h.voterIds = [1, 2, 3];
  const brokers = await h.startAll(1, 2, 3);
  await h.createPartition(replicas, { 'min.insync.replicas': `${minIsr}` });
  const run = async (forMs: number, reports: Reports = {}, silent: number[] = []) => {
    for (let passedMs = 0; passedMs < forMs; passedMs += 200) {
      for (const broker of brokers)
        if (!silent.includes(broker.id))
          await h.heartbeat(broker, { health: { ...WELL, ...reports[broker.id] } });
      h.time.advance(200);
      h.commit();
    }
  };
  const causes = () => h.image.sortedBrokers().map(({ degradation }) => degradation?.cause);
  return { h, brokers, run, causes };
}

const SLOW = { 3: { syncMs: 400 } };

describe('a degraded broker', () => {
  test('gives up its leadership and leaves the ISR, once its symptom has lasted', async () => {
    const { h, run } = await setUp();
    await run(2800, SLOW);
    await run(200);
    await run(2800, SLOW);
    expect(h.partition()).toMatchObject({ leader: 3, isr: [3, 1, 2] });
    await run(600, SLOW);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1, 2] });
  });

  test.each([
    [[3, 1, 2], 3, { leader: 1, isr: [3, 1, 2] }],
    [[3, 1], 2, { leader: 1, isr: [3, 1] }],
    [[3], 1, { leader: 3, isr: [3] }],
  ])('stays in the ISR of %j with min.insync.replicas=%i', async (replicas, minIsr, expected) => {
    const { h, run, causes } = await setUp(replicas, minIsr);
    await run(10_000, SLOW);
    expect(causes()).toEqual([undefined, undefined, 'slow-disk']);
    expect(h.partition()).toMatchObject(expected);
  });

  test('rejoins the ISR while another broker is down, and leaves when that one is back', async () => {
    const { h, brokers, run } = await setUp();
    await run(4000, SLOW);
    await run(3000, SLOW, [2]);
    await h.alterIsr(brokers[0], [1, 3]);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1, 3] });
    await run(1000, SLOW);
    await h.alterIsr(brokers[0], [1, 2, 3]);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1, 2] });
  });

  test('hands a partition to a replica that joins later', async () => {
    const { h, brokers, run } = await setUp();
    await h.alterIsr(brokers[2], [3]);
    await run(4000, SLOW);
    await h.alterIsr(brokers[2], [3, 2]);
    expect(h.partition().leader).toBe(3);
    await run(1200, SLOW);
    expect(h.partition()).toMatchObject({ leader: 2, isr: [3, 2] });
  });

  test('does not lead a new partition', async () => {
    const { h, run } = await setUp();
    await run(4000, SLOW);
    await h.createTopic('new', { numPartitions: 3 });
    for (const index of [0, 1, 2]) expect(h.partition('new', index).isr.toSorted()).toEqual([1, 2]);
  });

  test('recovers after a hold, which a relapse doubles', async () => {
    const { h, run } = await setUp();
    for (const holdMs of [10_000, 20_000]) {
      await run(4000, SLOW);
      await run(holdMs - 400);
      expect(h.image.isDegraded(3)).toBe(true);
      await run(800);
      expect(h.image.isDegraded(3)).toBe(false);
    }
  });

  test('stays degraded through a failover of the controller', async () => {
    const { h, run } = await setUp();
    await run(4000, SLOW);
    h.depose();
    h.elect();
    await run(9000);
    expect(h.image.isDegraded(3)).toBe(true);
  });

  test('ends its hold when another broker fails', async () => {
    const { run, causes } = await setUp();
    await run(4000, SLOW);
    await run(4000, { 2: { syncMs: 400 } });
    expect(causes()).toEqual([undefined, 'slow-disk', undefined]);
  });

  test('hands over the controller role', async () => {
    const { h, run } = await setUp();
    await run(4000, { 1: { syncMs: 400 } });
    expect(h.resignations[0]).toBe('this node is degraded');
  });
});

test('full disks are marked for as long as they are full, even if all are', async () => {
  const { h, run, causes } = await setUp();
  const full = { isDiskFull: true };
  await run(600, { 3: full });
  await run(800, { 1: full, 2: full, 3: full });
  expect(h.partition()).toMatchObject({ leader: 3, leaderEpoch: 0 });
  expect(causes()).toEqual(['full-disk', 'full-disk', 'full-disk']);
  await run(400);
  expect([causes(), h.resignations]).toEqual([[undefined, undefined, undefined], []]);
});

test('a full leader stays if too few other disks have room', async () => {
  const { h, run } = await setUp();
  await run(3000, { 2: { isDiskFull: true }, 3: { isDiskFull: true } });
  expect(h.partition()).toMatchObject({ leader: 3, isr: [3, 1] });
});

test('a broker that keeps missing heartbeats is held back', async () => {
  const { run, causes } = await setUp();
  for (const cause of [undefined, undefined, 'unstable']) {
    await run(2400, {}, [3]);
    await run(5000);
    expect(causes()[2]).toBe(cause);
  }
  await run(6000);
  expect(causes()[2]).toBeUndefined();
});

test('a controller that no broker can reach resigns, and fences none', async () => {
  const { h, run } = await setUp();
  await run(3000, {}, [2, 3]);
  expect(h.resignations[0]).toMatch(/no broker can reach this node/);
  expect(h.partition()).toMatchObject({ leader: 3, isr: [3, 1, 2] });
});

test('a slow disk makes idle disks sync, and healthy disks are left alone', async () => {
  const { h, run } = await setUp();
  const idle = { syncMs: -1 };
  const entries = h.log.length;
  await run(2000, { 1: idle, 2: idle });
  expect(h.log.length).toBe(entries);
  await run(2000, { 1: idle, 2: idle, ...SLOW });
  expect(h.log.length).toBeGreaterThan(entries + 2);
});

test('nothing is degraded until every node supports it', async () => {
  const h = new Harness({ nodeId: 1 });
  const brokers = [await h.start(3, { catalogueVersion: 16 }), ...(await h.startAll(1, 2))];
  for (const broker of brokers) await h.heartbeat(broker, { health: { ...WELL, isDiskFull: true } });
  h.time.advance(1500);
  h.commit();
  expect([h.image.featureLevel, h.image.isDegraded(1)]).toEqual([16, false]);
});
