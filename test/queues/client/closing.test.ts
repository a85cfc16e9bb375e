/** `client.close()`, called from outside as on SIGTERM, while a handler still needs the client. */

import { expect, test } from 'vitest';
import '../../../src/queues/client/admin/queues.ts';
import '../../../src/core/client/consumer/run/runner.ts';
import { type Consumer, string } from '../../../src/client/index.ts';
import '../../../src/queues/client/engine.ts';
import { simulated } from '../../core/client/support/simulated.ts';

type Handle = (value: string | null) => Promise<unknown>;
const READERS = {
  run: (consumer: Consumer<Uint8Array, string>, handle: Handle) =>
    consumer.run(async ({ value }) => void (await handle(value))),
  'for await': async (consumer: Consumer<Uint8Array, string>, handle: Handle) => {
    for await (const { value } of consumer) await handle(value);
  },
};

async function setUp() {
  const sim = await simulated(1, 1, { topicDefaults: { replicationFactor: 1 } });
  const judge = sim.program('judge').client;
  const admin = judge.admin();
  for (const name of ['in', 'out']) await sim.run(admin.createTopic({ name, partitions: 1 }));
  await sim.run(judge.producer().sendMany(['a', 'b', 'c'].map((value) => ({ topic: 'in', value }))));
  await sim.run(judge.queue('jobs').configure());
  const app = sim.program('app');
  const consumer = app.client.consumer({ group: 'g', value: string, autoOffsetReset: 'earliest' });
  const started: (string | null)[] = [];
  const results = async () => ({
    committed: (await sim.run(admin.fetchOffsets('g')))[0]?.offset ?? 0,
    records: (await sim.run(admin.listOffsets([{ topic: 'out', partition: 0 }], 'latest')))[0]?.offset,
    jobs: (await sim.run(admin.describeQueue('jobs'))).waiting,
  });
  return {
    ...sim,
    ...app,
    consumer,
    started,
    results,
    untilStarted: () => sim.world.runUntil(() => started.length > 0, 60_000),
    sleep: (ms: number) => new Promise<void>((resolve) => app.machine.platform.timers.set(ms, resolve)),
  };
}

for (const [name, read] of Object.entries(READERS)) {
  test.each([{}, { timeoutMs: 5_000 }])(`a handler of ${name} finishes during close(%o)`, async (options) => {
    const { client, consumer, started, results, untilStarted, sleep, run, warnings } = await setUp();
    const [producer, jobs] = [client.producer(), client.queue('jobs')];
    consumer.subscribe('in');
    const reading = read(consumer, async (value) => {
      started.push(value);
      await sleep(1_000);
      await jobs.add(value);
      // Opening a part makes the client forget closed ones, which must not include the consumer yet.
      await client.queue('jobs').add(value);
      void client.close();
      await sleep(1_000);
      await producer.send({ topic: 'out', value });
    });
    await untilStarted();
    await run(Promise.all([client.close(options), reading]));
    expect(started).toEqual(['a']);
    expect(await results()).toEqual({ committed: 1, records: 1, jobs: 2 });
    expect(warnings).toEqual([]);
  });

  test(`a handler of ${name} that is too slow is not committed, even if it catches errors`, async () => {
    const { client, consumer, started, results, untilStarted, sleep, run, warnings, world } = await setUp();
    const producer = client.producer();
    consumer.subscribe('in');
    const reading = read(consumer, async (value) => {
      started.push(value);
      while (!producer.closed) await sleep(1);
    });
    await untilStarted();
    const sinceMs = world.nowMs;
    await run(client.close({ timeoutMs: 1_000 }));
    expect(world.nowMs - sinceMs).toBeLessThanOrEqual(1_000);
    await run(reading);
    expect(await results()).toMatchObject({ committed: 0 });
    expect(warnings).toMatchObject([{ message: expect.stringContaining('did not finish in time') }]);
  });
}

test('close does not wait for a loop that has exited, and does not commit its last record', async () => {
  const { client, consumer, results, run, world } = await setUp();
  consumer.subscribe('in');
  const read = async () => {
    for await (const { value } of consumer) if (value === 'b') break;
  };
  await run(read());
  const sinceMs = world.nowMs;
  await run(client.close());
  expect(world.nowMs - sinceMs).toBeLessThan(1_000);
  expect(await results()).toMatchObject({ committed: 1 });
});

test('onRevoked can write during close, and its error does not discard the records of producers', async () => {
  const { client, consumer, results, run } = await setUp();
  const producer = client.producer({ lingerMs: 1_000 });
  consumer.subscribe('in', {
    async onRevoked() {
      await producer.send({ topic: 'out', value: 'awaited' });
      void producer.send({ topic: 'out', value: 'buffered' });
      throw new Error('revoked');
    },
  });
  expect(await run(consumer.poll(30_000))).not.toEqual([]);
  await expect(run(client.close())).rejects.toThrow('revoked');
  expect(await results()).toMatchObject({ records: 2 });
});
