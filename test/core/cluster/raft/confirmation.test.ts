import { expect, test, vi } from 'vitest';
import { NodeCluster } from './support/node-cluster.ts';

async function led() {
  const cluster = new NodeCluster({ seed: 1, voters: 3 });
  cluster.startAll();
  const leader = await cluster.untilLeader();
  const others = [...cluster.running].filter(([, each]) => each !== leader);
  const leaderId = cluster.voters.find((id) => cluster.get(id) === leader);
  return { cluster, leader, others, leaderId };
}

test('concurrent callers share a leadership confirmation', async () => {
  const { cluster, leader, others } = await led();
  const spies = others.map(([, { raft }]) => vi.spyOn(raft, 'handle'));
  let confirmed = 0;
  for (let ms = 0; ms < 100; ms++) {
    for (let caller = 0; caller < 10; caller++)
      void leader.raft.confirmLeadership().then(() => {
        confirmed++;
      });
    await cluster.world.run(cluster.world.nowMs + 1);
  }
  await cluster.world.run(cluster.world.nowMs + 50);
  expect(confirmed).toBe(1000);
  for (const { mock } of spies) expect(mock.calls.length).toBeLessThan(15);
});

test('a confirmation that started before the call is not reused', async () => {
  const { cluster, leader, others, leaderId } = await led();
  await cluster.world.run(cluster.world.nowMs + 100);
  const before = leader.raft.confirmLeadership();
  // The confirmation requests were sent, and the responses are in flight.
  await cluster.world.run(cluster.world.nowMs + 0.1);
  for (const [id] of others) cluster.cuts.add(`${leaderId}>${id}`);
  const after = leader.raft.confirmLeadership();
  await cluster.world.settle(before, 100);
  await expect(cluster.world.settle(after, 5000)).rejects.toMatchObject({ code: 'NOT_CONTROLLER' });
});
