import { expect, onTestFinished, test, vi } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { RaftNode } from '../../../src/core/cluster/raft/raft-node.ts';
import { Tiering } from '../../../src/core/storage/tiering/tiering.ts';

test('a node that stops while it joins starts no service afterwards', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 1);
  const { start } = RaftNode.prototype;
  let stopped: Promise<void> | undefined;
  const joining = vi.spyOn(RaftNode.prototype, 'start').mockImplementation(async function (this: RaftNode) {
    await start.call(this);
    stopped = cluster.member(1).node?.stop();
  });
  const starting = vi.spyOn(Tiering.prototype, 'start');
  onTestFinished(() => {
    joining.mockRestore();
    starting.mockRestore();
  });
  cluster.startAll();
  expect(await world.runUntil(() => stopped !== undefined, 10_000)).toBe(true);
  await world.settle(stopped as Promise<void>);
  await world.runUntil(() => false, 1000);
  expect(starting).not.toHaveBeenCalled();
});
