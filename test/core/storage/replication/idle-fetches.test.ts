import { expect, test } from 'vitest';
import { errorOf, partitionIn, SimCluster, TOPIC } from './support/sim-cluster.ts';

/** Two polling intervals and a margin, which is far less than the wait of an idle fetch. */
const SOON_MS = 2_500;

/** Starts a cluster whose followers last fetched longer ago than `replica.lag.time.max.ms`. */
async function idleCluster(hasIdleFetches = true): Promise<SimCluster> {
  const cluster = await SimCluster.start({ hasIdleFetches, rackOf: (id) => `r${id}` });
  await cluster.world.settle(cluster.produce(1));
  await cluster.run(16_000);
  return cluster;
}

test.each([
  [true, 4],
  [false, 120],
])('with idle fetches %s, two followers send %i fetches per minute', async (hasIdleFetches, count) => {
  const cluster = await idleCluster(hasIdleFetches);
  // The first retention check deletes the old record, and the followers fetch the new log start.
  await cluster.run(90_000);
  cluster.fetches.length = 0;
  await cluster.run(60_120);
  expect(cluster.fetches).toHaveLength(count);
});

test('a write is replicated at once', async () => {
  const cluster = await idleCluster();
  const startMs = cluster.world.nowMs;
  expect(errorOf(await cluster.world.settle(cluster.produce(1)))).toBe('NONE');
  expect(cluster.world.nowMs - startMs).toBeLessThan(50);
});

test('lag counts from the first write, and the other follower learns of the late commit', async () => {
  const cluster = await idleCluster();
  cluster.cut.add('3>1');
  const produced = cluster.produce(1, { timeoutMs: 11_000 });
  await cluster.run(8_000);
  expect(cluster.assignment(0).isr).toEqual([1, 2, 3]);
  expect(errorOf(await cluster.world.settle(produced))).toBe('NONE');
  expect(cluster.assignment(0).isr).toEqual([1, 2]);
  await cluster.run(SOON_MS);
  expect(cluster.partition(2).log?.highWatermark).toBe(2);
});

test('idle followers learn of a new log start', async () => {
  const cluster = await idleCluster();
  const deleted = cluster.broker(1).manager.deleteRecords(TOPIC, 0, 1, SOON_MS);
  expect(errorOf(await cluster.world.settle(deleted))).toBe('NONE');
});

test('an idle follower rejoins the ISR after it was fenced', async () => {
  const cluster = await idleCluster();
  cluster.controllers[0]?.fence(3);
  cluster.publish();
  await cluster.run(6_000);
  expect(cluster.assignment(0).isr).toEqual([1, 2]);
  cluster.controllers[0]?.unfence(3);
  await cluster.run(SOON_MS);
  expect(cluster.assignment(0).isr).toEqual([1, 2, 3]);
});

test('an idle follower serves consumers until it loses its leader', async () => {
  const cluster = await idleCluster();
  const read = async (offset: number) =>
    partitionIn(await cluster.world.settle(cluster.fetch(2, { offset, rackId: 'r2', maxWaitMs: 1_000 })));
  expect((await read(0)).records).toHaveLength(1);
  for (let second = 0; second < 20; second++) expect(errorOf(await read(1))).toBe('NONE');
  cluster.cut.add('1>2');
  for (let second = 0; second < 11; second++) await read(1);
  expect(errorOf(await read(1))).toBe('OFFSET_NOT_AVAILABLE');
});
