/** Tests that processing records synchronously does not starve heartbeats, commits and fetches. */

import { expect, test } from 'vitest';
import type { Consumer } from '../../../src/core/client/consumer/consumer.ts';
import { append, setUp } from './support/consuming.ts';

const RECORDS = 20_000;
const BATCH = Array.from({ length: 1_000 }, () => 'x');

type Reader = Consumer<Uint8Array, string>;

async function byLoop(consumer: Reader, handle: (offset: number) => void): Promise<void> {
  for await (const { offset } of consumer) {
    handle(offset);
    if (offset === RECORDS - 1) return;
  }
}

async function byPoll(consumer: Reader, handle: (offset: number) => void): Promise<void> {
  for (let next = 0; next < RECORDS;) {
    for (const { offset } of await consumer.poll(1_000)) {
      handle(offset);
      next = offset + 1;
    }
  }
}

/** Sets up a member that can simulate CPU-bound work, during which its timers and messages are deferred. */
function setUpBusy() {
  const consuming = setUp({ group: 'g', autoCommitIntervalMs: 500 });
  for (let i = 0; i < RECORDS; i += BATCH.length) append(consuming.log, ...BATCH);
  const { clock, timers } = consuming.cluster.runtime;
  const monotonicMs = clock.monotonicMs.bind(clock);
  let busyUntilMs = 0;
  Object.assign(clock, { monotonicMs: () => Math.max(monotonicMs(), busyUntilMs) });
  Object.assign(timers, { soon: (fn: () => void) => timers.set(busyUntilMs - monotonicMs(), fn) });
  const work = (ms: number) => {
    busyUntilMs = clock.monotonicMs() + ms;
  };
  consuming.consumer.subscribe('t');
  return { ...consuming, work };
}

test.each([byLoop, byPoll])(
  'a reader that never waits stays a member, and reads each record once: %o',
  async (read) => {
    const { fake, consumer, run, committed, work } = setUpBusy();
    let handled = 0;
    await run(
      read(consumer, () => {
        handled += 1;
        work(1);
      }),
    );
    expect(handled).toBe(RECORDS);
    expect(committed()).toBeGreaterThan(RECORDS / 2);
    expect(fake.coordinator.members.size).toBe(1);
    await run(consumer.close());
  },
);

test('a consumer that blocks for longer than a session on one poll gets smaller polls and makes progress', async () => {
  const { fake, consumer, run, work } = setUpBusy();
  let handled = 0;
  const read = async () => {
    for (let next = 0; next < 5_000 && handled < 10_000;) {
      for (const { offset } of await consumer.poll(1_000)) {
        handled += 1;
        work((2 * fake.coordinator.sessionTimeoutMs) / 500);
        next = offset + 1;
      }
    }
  };
  await run(read());
  expect(handled).toBeLessThan(6_000);
  await run(consumer.close());
});

test('a consumer that polls with a timeout of 0 receives records', async () => {
  const { log, cluster, consumer, run } = setUp({ group: 'g' });
  const { timers } = cluster.runtime;
  // Make each event loop iteration take 1 ms, so that simulated time advances.
  Object.assign(timers, { soon: (fn: () => void) => timers.set(1, fn) });
  append(log, '0');
  consumer.subscribe('t');
  const read = async () => {
    for (let polls = 1; polls < 1_000; polls += 1) {
      const [record] = await consumer.poll(0);
      if (record !== undefined) return record.value;
    }
    return 'nothing came';
  };
  expect(await run(read())).toBe('0');
  await run(consumer.close());
});
