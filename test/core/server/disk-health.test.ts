import { expect, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { DiskHealth } from '../../../src/core/server/health/disk-health.ts';

function setUp() {
  const world = new SimWorld({ seed: 1 });
  const machine = world.node('n1');
  const health = new DiskHealth(machine.platform, 20);
  const wait = (delayMs: number) => world.run(world.nowMs + delayMs);
  const sync = async (...durationsMs: number[]) => {
    for (const durationMs of durationsMs) {
      const startMs = health.partitions.started();
      await wait(durationMs);
      health.partitions.ended(startMs);
    }
  };
  return { machine, health, wait, sync };
}

test('one slow sync does not count, but two of the last three do', async () => {
  const { health, sync, wait } = setUp();
  await sync(2, 2, 2);
  await wait(5000);
  expect(health.report().syncMs).toBe(-1);
  await sync(300);
  expect(health.report().syncMs).toBe(2);
  await sync(300);
  expect(health.report()).toMatchObject({ syncMs: 300, isBusy: false });
});

test('a sync that hangs counts with its age', async () => {
  const { health, sync, wait } = setUp();
  await sync(2, 2, 2);
  health.partitions.started();
  await wait(4000);
  expect(health.report().syncMs).toBe(4000);
});

test('large writes explain slow syncs', async () => {
  const { health, sync } = setUp();
  health.partitions.wrote([new Uint8Array(6 * 2 ** 20)]);
  await sync(100, 100, 100);
  expect(health.report()).toMatchObject({ syncMs: 100, isBusy: true });
});

test('a lagging event loop explains slow syncs', async () => {
  const { machine, health, sync, wait } = setUp();
  await sync(100, 100, 100);
  expect(health.report().isBusy).toBe(false);
  machine.pause();
  await wait(100);
  machine.resume();
  await wait(1);
  expect(health.report()).toMatchObject({ syncMs: 100, isBusy: true });
});
