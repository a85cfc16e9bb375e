import { expect, test, vi } from 'vitest';
import { Consumer } from '../../../../src/core/client/consumer/consumer.ts';
import type { RecordHandler, RunOptions } from '../../../../src/core/client/consumer/run/types.ts';
import { string } from '../../../../src/core/client/serde.ts';
import { sleep } from '../../../../src/core/platform/time/retry.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import { P0, setUp } from '../support/consuming.ts';
import { simulated } from '../support/simulated.ts';

/** Runs a consumer whose handlers finish on command. Each character of `keys` is a record's key; `-` is null. */
async function running(keys: string, options: RunOptions, settings: Parameters<typeof setUp>[0] = {}) {
  const context = setUp({ group: 'g', autoCommitIntervalMs: 100, ...settings });
  const { fake, log, consumer } = context;
  const builder = new RecordBatchBuilder({ sizeBytesMax: 1e6 });
  for (const key of keys)
    builder.tryAppend({ timestamp: 1, key: key === '-' ? null : Buffer.from(key), value: null });
  log.append(builder.build());
  const started: number[] = [];
  const calls = new Map<number, { resolve(): void; reject(error: Error): void; signal: AbortSignal }>();
  const handler: RecordHandler<unknown, unknown> = ({ offset }, { signal }) =>
    new Promise<void>((resolve, reject) => {
      started.push(offset);
      calls.set(offset, { resolve, reject, signal });
    });
  const wait = (durationMs = 500) => fake.world.run(fake.nowMs + durationMs);
  const outcomes: unknown[] = [];
  const start = async () => {
    consumer.run(handler, options).then(
      () => outcomes.push('resolved'),
      (error) => outcomes.push(error),
    );
    await vi.dynamicImportSettled();
    await wait();
  };
  const finish = async (...offsets: number[]) => {
    for (const offset of offsets) {
      calls.get(offset)?.resolve();
      await wait();
    }
  };
  consumer.subscribe('t');
  await start();
  return { ...context, started, calls, outcomes, start, wait, finish };
}

const BY_KEY: RunOptions = { concurrency: 10, orderBy: 'key' };

test.each<[RunOptions, number[]]>([
  [{ concurrency: 10 }, [0]],
  [BY_KEY, [0, 2, 3, 4]],
  [{ concurrency: 3, orderBy: 'none' }, [0, 1, 2]],
])('%o starts the offsets %o', async (options, offsets) => {
  expect((await running('aab--b', options)).started).toEqual(offsets);
});

test('automatic and manual commits stop at the first unfinished record', async () => {
  const { consumer, run, finish, committed } = await running('abcd', BY_KEY);
  await finish(0, 2, 3);
  expect(committed()).toBe(1);
  await run(consumer.commitSync());
  expect(committed()).toBe(1);
  await finish(1);
  expect(committed()).toBe(4);
});

test('close finishes the overtaken records, and starts no later ones', async () => {
  const { consumer, started, outcomes, finish, committed } = await running('aaba', BY_KEY);
  void consumer.close();
  await finish(2, 0);
  expect(outcomes).toEqual([]);
  await finish(1);
  expect([started, committed(), outcomes]).toEqual([[0, 2, 1], 3, ['resolved']]);
});

test('close aborts a late handler, and does not commit its record even if it then returns', async () => {
  const { consumer, calls, outcomes, finish, wait, committed } = await running('abc', BY_KEY);
  calls.get(1)?.signal.addEventListener('abort', () => calls.get(1)?.resolve());
  void consumer.close({ timeoutMs: 2_000 });
  await finish(0, 2);
  await wait(1_000);
  expect([calls.get(1)?.signal.aborted, committed(), outcomes]).toEqual([true, 1, ['resolved']]);
});

test('a failure rejects after the other handlers, and the next run resumes at the failed record', async () => {
  const { calls, started, outcomes, start, finish, committed } = await running('abbc', BY_KEY);
  const error = new Error('no');
  calls.get(1)?.reject(error);
  await finish(0);
  expect(outcomes).toEqual([]);
  await finish(3);
  expect([started.splice(0), committed(), outcomes]).toEqual([[0, 1, 3], 1, [error]]);
  await start();
  expect(started).toEqual([1, 3]);
});

test('a lost partition aborts its handlers, and keeps the key order when it is assigned again', async () => {
  const { fake, calls, started, outcomes, wait } = await running('aa', BY_KEY);
  fake.coordinator.members.clear();
  await wait(2_000);
  expect([calls.get(0)?.signal.aborted, started]).toEqual([true, [0]]);
  calls.get(0)?.reject(new Error('aborted'));
  await wait();
  expect([started, outcomes]).toEqual([[0, 0], []]);
});

test('a handler that hangs fails the run', async () => {
  const { outcomes, wait } = await running('a', {}, { maxPollIntervalMs: 10_000 });
  await wait(12_000);
  expect(outcomes).toMatchObject([{ code: 'MAX_POLL_INTERVAL_EXCEEDED' }]);
});

test('at most pollRecordsMax records wait, and seek discards them', async () => {
  const { consumer, run, started, finish } = await running('a'.repeat(50), BY_KEY, { pollRecordsMax: 5 });
  expect(await run(consumer.position(P0))).toBe(6);
  consumer.seek({ ...P0, offset: 40 });
  await finish(0, 40);
  expect(started).toEqual([0, 40, 41]);
});

test('unsubscribe drains and ends the run', async () => {
  const { consumer, outcomes, finish, committed } = await running('aa', BY_KEY);
  void consumer.unsubscribe();
  await finish(0);
  expect([committed(), outcomes]).toEqual([1, ['resolved']]);
});

test('rejects invalid calls', async () => {
  const { cluster, consumer } = await running('a', {});
  const handler = () => {};
  await expect(consumer.run(handler)).rejects.toThrow(/another run/);
  expect(() => consumer.consumed()).toThrow(/use poll/);
  const other = new Consumer(cluster, { group: 'g' });
  await expect(other.run(handler)).rejects.toThrow(/subscribe or assign/);
  other.subscribe('t');
  await expect(other.run({ eachMessage: handler } as never)).rejects.toThrow(/must be a function/);
  for (const options of [{ concurrency: 0 }, { orderBy: 'keys' }, { concurency: 2 }])
    await expect(other.run(handler, options as never)).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
});

test.each([1, 2, 3])(
  'seed %i: members join and leave without repeating or reordering a record',
  async (seed) => {
    const { world, program, run, wait } = await simulated(1, seed);
    const { client, machine } = program('app');
    const { timers, random } = machine.platform;
    await run(client.admin().createTopics([{ name: 't', partitions: 4, replicationFactor: 1 }]));
    const records = Array.from({ length: 600 }, (_, i) => ({
      topic: 't',
      key: `k${Math.floor(random.float() * 20)}`,
      value: String(i),
    }));
    await run(client.producer().sendMany(records));
    const events: { key: string | null; value: string | null; member: number }[] = [];
    const join = async (member: number) => {
      const consumer = client.consumer({
        group: 'g',
        key: string,
        value: string,
        autoOffsetReset: 'earliest',
      });
      consumer.subscribe('t');
      void consumer.run(
        async ({ key, value }) => {
          events.push({ key, value, member });
          await sleep(timers, random.float() * 1_000);
          events.push({ key, value, member });
        },
        { concurrency: 4, orderBy: 'key' },
      );
      await vi.dynamicImportSettled();
      return consumer;
    };
    const first = await join(1);
    await wait(3_000);
    await join(2);
    await wait(20_000);
    expect(events.some(({ member }) => member === 2)).toBe(true);
    await run(first.close({ timeoutMs: 60_000 }));
    await world.runUntil(() => events.length >= 2 * records.length, 600_000);
    const byKey = (list: Omit<(typeof events)[number], 'member'>[]) =>
      list.toSorted((a, b) => String(a.key).localeCompare(String(b.key))).map(({ value }) => value);
    expect(byKey(events)).toEqual(byKey(records.flatMap((record) => [record, record])));
  },
);
