import { expect, test, vi } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { LoopClock, RunningTime } from '../../../src/core/client/running-time.ts';

function twoClients() {
  const world = new SimWorld({ seed: 1 });
  const machine = world.node('program');
  const { clock, timers } = machine.platform;
  const loop = new LoopClock({ clock, timers });
  const wait = (durationMs: number) => world.run(world.nowMs + durationMs);
  return { machine, timers, wait, first: new RunningTime(loop), second: new RunningTime(loop) };
}

test('the clients of a process share one ticker, which stops with the last of them', async () => {
  const { timers, wait, first, second } = twoClients();
  for (const client of [first, second]) client.timers.set(60_000, () => {});
  const ticks = vi.spyOn(timers, 'set');
  await wait(2100);
  expect(ticks).toHaveBeenCalledTimes(10);
  for (const client of [first, first, second]) client.close();
  ticks.mockClear();
  first.clock.monotonicMs();
  await wait(2000);
  expect(ticks).not.toHaveBeenCalled();
});

test('a clock pauses while the event loop is blocked, also after another client has closed', async () => {
  const { machine, wait, first, second } = twoClients();
  const timeout = vi.fn();
  first.timers.set(100, () => {});
  second.timers.set(3000, timeout);
  first.close();
  await wait(1000);
  machine.pause();
  await wait(10_000);
  machine.resume();
  await wait(1000);
  expect(timeout).not.toHaveBeenCalled();
  await wait(1100);
  expect(timeout).toHaveBeenCalledOnce();
});
