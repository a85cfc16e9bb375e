import { expect, test } from 'vitest';
import { Producer } from '../../../src/core/client/producer/producer.ts';
import { FakeCluster } from './support/fake-cluster.ts';
import type { FakeLog } from './support/fake-log.ts';

const ELECTION_MS = 200;

async function setUp() {
  const fake = new FakeCluster(1);
  const log = fake.addTopic('t', 1).partitions[0] as FakeLog;
  const cluster = fake.connect();
  const producer = new Producer(cluster, { lingerMs: 0 });
  const write = () => fake.world.settle(producer.send({ topic: 't', value: 'v' }));
  await write();
  /** Kills the leader and returns the time from the next election until a record is written. */
  const failOver = async () => {
    const { leader } = log;
    const electedAtMs = fake.nowMs + ELECTION_MS;
    fake.down.add(leader);
    fake.disconnect(leader);
    fake.world.schedule(ELECTION_MS, 'elect', () => fake.kill(leader));
    await write();
    fake.start(leader);
    return fake.nowMs - electedAtMs;
  };
  const missForGood = async () => {
    cluster.addInterest('gone');
    cluster.onUpdate(() => cluster.requestUpdate());
    await fake.world.run(fake.nowMs + 20_000);
  };
  const refreshesIn = async (ms: number) => {
    const before = cluster.stats.metadataRefreshes;
    await fake.world.run(fake.nowMs + ms);
    return cluster.stats.metadataRefreshes - before;
  };
  return { fake, log, cluster, failOver, missForGood, refreshesIn };
}

test('the fiftieth fail-over in a row is followed as quickly as the first', async () => {
  const { failOver } = await setUp();
  for (let round = 0; round < 50; round++) expect(await failOver()).toBeLessThan(100);
});

test('a deleted topic does not delay the failover of another', async () => {
  const { failOver, missForGood } = await setUp();
  await missForGood();
  expect(await failOver()).toBeLessThan(100);
});

test('a leader change resets the refresh backoff', async () => {
  const { fake, log, missForGood, refreshesIn } = await setUp();
  await missForGood();
  expect(await refreshesIn(3_000)).toBeLessThan(5);
  fake.moveLeader(log, 2);
  expect(await refreshesIn(3_000)).toBeGreaterThan(20);
});

test('a node that stays down does not keep resetting the refresh backoff', async () => {
  const { fake, cluster, refreshesIn } = await setUp();
  fake.down.add(1);
  fake.disconnect(1);
  // The other nodes still report the dead node as the leader.
  const handle = fake.handle.bind(fake);
  fake.handle = (...call) => {
    fake.down.delete(1);
    const result = handle(...call);
    fake.down.add(1);
    return result;
  };
  new Producer(cluster, {}).send({ topic: 't', value: 'v' }).catch(() => {});
  await refreshesIn(20_000);
  const refreshes = await refreshesIn(10_000);
  expect(refreshes).toBeGreaterThan(5);
  expect(refreshes).toBeLessThan(15);
});

test('the two hundredth new topic in a row is found as quickly as the first', async () => {
  const { fake, cluster } = await setUp();
  for (let number = 0; number < 200; number++) {
    const startMs = fake.nowMs;
    fake.addTopic(`t${number}`, 1);
    await fake.world.settle(cluster.topic(`t${number}`, startMs + 10_000));
    expect(fake.nowMs - startMs).toBeLessThan(100);
  }
});
