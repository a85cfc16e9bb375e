import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';

test('a re-elected quorum leader is its own predecessor, not the dead leader before it', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const leads = () => cluster.nodes.find(({ node }) => node?.controller.active);
  const predecessors = () =>
    world.log
      .filter(({ message }) => message === 'Group coordinator took over')
      .map(({ fields }) => (fields as { predecessor: string }).predecessor);

  const first = leads();
  if (!first) throw new Error('nobody leads');
  cluster.kill(first, 'process');
  await world.runUntil(() => leads() !== undefined, 10_000);
  const second = leads();
  expect(predecessors().at(-1)).toBe('dead');

  // Without a majority the second leader resigns. Its log is the longest, so it is re-elected when the first
  // returns.
  for (const member of cluster.nodes)
    if (member !== second && member !== first) cluster.kill(member, 'process');
  await world.runUntil(() => leads() === undefined, 10_000);
  cluster.start(first);
  await world.runUntil(() => leads() !== undefined, 10_000);
  expect(leads()).toBe(second);
  expect(predecessors().at(-1)).toBe('unknown');
});

test('the successor of a dead controller fences it at once', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const first = cluster.nodes.find(({ node }) => node?.controller.active);
  if (!first) throw new Error('nobody leads');
  const last = (message: string) => world.log.findLast((line) => line.message === message);
  const before = last('Became the active controller');
  cluster.kill(first, 'process');
  await world.runUntil(() => last('Fenced a broker') !== undefined, 10_000);
  const successor = last('Became the active controller');
  expect(successor).not.toBe(before);
  expect(last('Fenced a broker')?.atMs).toBe(successor?.atMs);
});

test('a re-elected quorum leader does not fence an earlier leader', async () => {
  // With some seeds, the frozen node reads the entry when it resumes, and wins the election.
  const world = new SimWorld({ seed: 2 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const leads = () => cluster.nodes.find(({ node }) => node?.controller.active);
  const first = leads();
  if (!first) throw new Error('nobody leads');
  cluster.kill(first, 'process');
  await world.runUntil(() => leads() !== undefined, 10_000);
  const second = leads();
  cluster.start(first);
  await world.runUntil(() => cluster.isReady, 10_000);
  for (const member of cluster.nodes)
    if (member !== second && member !== first) cluster.kill(member, 'process');
  await world.run(world.nowMs + 5000);
  world.network.conditions.latencyMs = 200;

  // Pause the first leader until the second resigns. It misses an entry, so it cannot win the next election.
  first.machine.pause();
  second?.node?.controller.propose([]).catch(() => {});
  await world.runUntil(() => leads() === undefined, 10_000);
  first.machine.resume();
  const resumedMs = world.nowMs;
  await world.runUntil(() => leads() !== undefined, 10_000);
  await world.run(world.nowMs + 3000);
  expect(leads()).toBe(second);
  const fenced = world.log.filter(({ atMs, message }) => atMs > resumedMs && message === 'Fenced a broker');
  expect(fenced).toEqual([]);
});
