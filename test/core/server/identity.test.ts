import { expect, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import type { Disk, Random } from '../../../src/core/platform/ports.ts';
import {
  type Identity,
  IdentityError,
  loadIdentity,
  makeDataDirectory,
  saveIdentity,
} from '../../../src/core/server/membership/identity.ts';

async function openDirectory(disk: Disk, random: Random, dir: string, nodeId: number): Promise<Identity> {
  await makeDataDirectory(disk, dir);
  return loadIdentity(disk, random, dir, nodeId);
}

test('a data directory keeps its identity after a power loss, and rejects another node id', async () => {
  const world = new SimWorld({ seed: 1 });
  const machine = world.node('n1');
  const load = (nodeId = 1) => {
    const { disk, random } = machine.running ? machine.platform : machine.restart();
    return world.settle(openDirectory(disk, random, 'data', nodeId));
  };
  const first = await load();
  machine.powerLoss();
  expect(await load()).toEqual(first);
  await world.settle(saveIdentity(machine.platform.disk, 'data', { ...first, clusterId: 'c' }));
  machine.powerLoss();
  expect(await load()).toEqual({ ...first, clusterId: 'c' });
  await expect(load(2)).rejects.toThrow(IdentityError);
  machine.disk.wipe();
  expect((await load()).directoryId).not.toBe(first.directoryId);
});

test('a corrupt identity file is reported', async () => {
  const world = new SimWorld({ seed: 1 });
  const { disk, random } = world.node('n1').platform;
  await world.settle(openDirectory(disk, random, 'data', 1));
  for (const text of ['', '{"nodeId":', '7']) {
    const corrupt = async () => {
      const file = await disk.open('data/node.json');
      await file.truncate(0);
      await file.write(0, [new TextEncoder().encode(text)]);
      await file.close();
    };
    await world.settle(corrupt());
    const opened = world.settle(openDirectory(disk, random, 'data', 1));
    await expect(opened, text).rejects.toThrow('data/node.json is corrupt');
  }
});

test('a data directory with newly created parents survives a power loss', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const world = new SimWorld({ seed });
    const machine = world.node('n1');
    const load = () => {
      const { disk, random } = machine.running ? machine.platform : machine.restart();
      return world.settle(openDirectory(disk, random, 'srv/odradek/node-1', 1));
    };
    const first = await load();
    machine.powerLoss();
    expect(await load()).toEqual(first);
  }
});
