import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { expect, test } from 'vitest';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { nodeClock } from '../../../../src/core/platform/time/clock.ts';
import { Deadlines } from '../../../../src/core/platform/time/deadlines.ts';
import { nodeTimers } from '../../../../src/core/platform/time/timers.ts';

function start() {
  const world = new SimWorld({ seed: 1 });
  const { clock, timers } = world.node('n1').platform;
  let timersSet = 0;
  const counted = {
    ...timers,
    set: (delayMs: number, fn: () => void) => {
      timersSet++;
      return timers.set(delayMs, fn);
    },
  };
  const reached: string[] = [];
  const deadlines = new Deadlines(clock, counted);
  const set = (delayMs: number) =>
    deadlines.set(delayMs, () => reached.push(`${delayMs} at ${Math.round(world.nowMs)}`));
  return { world, deadlines, set, reached, timersSet: () => timersSet };
}

test('deadlines expire on time regardless of the order in which they were set', async () => {
  const { world, set, reached } = start();
  for (const delayMs of [300, 100, 200, 100]) set(delayMs);
  await world.run(1000);
  expect(reached).toEqual(['100 at 100', '100 at 100', '200 at 200', '300 at 300']);
});

test('setting and cancelling a deadline needs no extra timer', async () => {
  const { world, deadlines, set, reached, timersSet } = start();
  for (let i = 0; i < 100; i++) {
    const deadline = set(500);
    await world.run(world.nowMs + 1);
    deadlines.cancel(deadline);
  }
  const last = set(450);
  await world.run(2000);
  expect(reached).toEqual(['450 at 550']);
  expect(timersSet()).toBe(2);
  deadlines.cancel(last);
});

test('a callback can cancel another deadline and set a new one', async () => {
  const { world, deadlines, set, reached } = start();
  let other: ReturnType<typeof set> | undefined;
  deadlines.set(100, () => {
    if (other) deadlines.cancel(other);
    set(50);
  });
  other = set(100);
  await world.run(1000);
  expect(reached).toEqual(['50 at 150']);
});

test('no deadline expires after clear()', async () => {
  const { world, deadlines, set, reached } = start();
  set(100);
  deadlines.clear();
  await world.run(1000);
  expect(reached).toEqual([]);
  set(100);
  await world.run(2000);
  expect(reached).toEqual(['100 at 1100']);
});

test('a response that arrived during a process stall does not time out', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const reader = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [writer] = (await once(server, 'connection')) as [Socket];
  const deadlines = new Deadlines(nodeClock, nodeTimers);
  const first = new Promise((resolve) => {
    const deadline = deadlines.set(5, () => resolve('the deadline'));
    reader.once('data', () => {
      deadlines.cancel(deadline);
      resolve('the answer');
    });
  });
  writer.write('answer');
  const startedMs = nodeClock.monotonicMs();
  while (nodeClock.monotonicMs() < startedMs + 10);
  expect(await first).toBe('the answer');
  reader.destroy();
  server.close();
});
