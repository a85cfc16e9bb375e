import { expect, test, vi } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { createLogger } from '../../../src/core/platform/logging/logger.ts';
import { nodeConfig } from '../../../src/core/server/config/config-check.ts';
import { checkConfiguredVoters } from '../../../src/core/server/membership/voter-addresses.ts';
import { OdradekNode } from '../../../src/node/odradek-node.ts';

// Duplicate node ids are a common mistake, because configs are copied between machines.
async function start(world: SimWorld, machine: string, nodeId: number, voters: string[]) {
  const config = nodeConfig({ nodeId, dataDir: 'data', host: machine, voters });
  const node = await world.settle(OdradekNode.open(config, world.node(machine).platform));
  await world.settle(node.start());
  return node;
}

test('bootstrapping with duplicate node ids reports which id is at which address', async () => {
  const world = new SimWorld({ seed: 1 });
  const voters = ['1@a:7001', '2@b:7001'];
  const node = await start(world, 'a', 1, voters);
  await start(world, 'b', 1, voters);
  const isSaid = () => node.waitingFor?.includes('the address belongs to node 1, not node 2') === true;
  expect(await world.runUntil(isSaid, 5000)).toBe(true);
  expect(node.waitingFor).toMatch(/^waiting for voter 2 to respond .+ \(voter 2: /);
});

test('a node looks up an address again if it has led to another node', async () => {
  const world = new SimWorld({ seed: 1 });
  const voters = ['1@a:7001', '2@b:7001'];
  const expire = vi.spyOn(world.node('a').platform.network, 'expire');
  await start(world, 'a', 1, voters);
  await start(world, 'b', 1, voters);
  expect(await world.runUntil(() => expire.mock.calls.length > 0, 5000)).toBe(true);
  expect(expire).toHaveBeenCalledWith(expect.stringContaining('//b:7001'));
});

test('a node with the id of a live node reports why it cannot register', async () => {
  const world = new SimWorld({ seed: 1 });
  const voters = ['1@a:7001', '2@b:7001'];
  const nodes = [await start(world, 'a', 1, voters), await start(world, 'b', 2, voters)];
  const isReady = () => nodes.every(({ waitingFor }) => waitingFor === undefined);
  expect(await world.runUntil(isReady, 10_000)).toBe(true);
  const second = await start(world, 'c', 2, voters);
  const isSaid = () => second.waitingFor?.includes('broker id 2 is in use by a live broker') === true;
  expect(await world.runUntil(isSaid, 10_000), second.waitingFor).toBe(true);
  expect(isReady()).toBe(true);
});

test("a warning is logged if the data directory's cluster has none of the configured voters", () => {
  const lines: string[] = [];
  const logger = createLogger({ level: 'info', stream: { write: (line: string) => lines.push(line) } });
  const raft = { clusterId: 'c', voters: [{ id: 2, directoryId: 'd' }] };
  checkConfiguredVoters([{ id: 1 }, { id: 2 }], raft, logger);
  expect(lines).toEqual([]);
  checkConfiguredVoters([{ id: 1 }], raft, logger);
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([
    { level: 40, clusterId: 'c', voters: [2], configured: [1] },
  ]);
});
