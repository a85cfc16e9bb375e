/** Programs that block their event loop, and so send no heartbeats and respond to no pings. */

import { expect, test } from 'vitest';
import { type ConsumerOptions, string } from '../../../src/client/index.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import { simulated } from './support/simulated.ts';

type Options = Omit<ConsumerOptions, 'key' | 'value'>;

async function withRecords(nodes: 1 | 3 = 1, config: Partial<NodeConfigInput> = {}) {
  const sim = await simulated(nodes, 1, config);
  const { client } = sim.program('writer');
  await sim.run(client.admin().createTopic({ name: 't', partitions: 1, replicationFactor: nodes }));
  await sim.run(client.producer().sendMany(['a', 'b', 'c'].map((value) => ({ topic: 't', value }))));
  const member = (name: string, options: Options = {}) => {
    const program = sim.program(name);
    const consumer = program.client.consumer({
      group: 'g',
      value: string,
      autoOffsetReset: 'earliest',
      ...options,
    });
    consumer.subscribe('t');
    return { ...program, consumer };
  };
  /** Consumes three records, blocking the event loop for `blockMs` on each. */
  const handleThree = async ({ consumer, block }: ReturnType<typeof member>, blockMs: number) => {
    const values: (string | null)[] = [];
    for await (const { value } of consumer) {
      await block(blockMs);
      if (values.push(value) === 3) break;
    }
    return values;
  };
  return { ...sim, member, handleThree };
}

test.each([
  [4_000, {}],
  [30_000, {}],
  [100_000, { sessionTimeoutMs: 120_000 }],
])('a handler that blocks for %i ms gets each record once, with %o', async (blockMs, options) => {
  const { member, handleThree, run, wait } = await withRecords();
  const slow = member('slow', options);
  expect(await run(handleThree(slow, blockMs))).toEqual(['a', 'b', 'c']);
  await run(slow.consumer.commitSync());
  // The automatic commits that follow must not move the offset back.
  await wait(6_000);
  expect(await run(slow.consumer.committed([{ topic: 't', partition: 0 }]))).toMatchObject([{ offset: 3 }]);
  expect(slow.warnings).toEqual([]);
});

test('a node of an older release grants 6 s, which is enough for 4 s per record', async () => {
  const { member, handleThree, run } = await withRecords(1, { catalogueVersion: 9 });
  expect(await run(handleThree(member('slow'), 4_000))).toEqual(['a', 'b', 'c']);
});

test('a blocked member keeps its partitions when the coordinator is killed', async () => {
  const { cluster, member, handleThree, run, wait } = await withRecords(3);
  const slow = member('slow');
  const values = handleThree(slow, 30_000);
  await wait(5_000);
  cluster.kill(cluster.controller ?? cluster.member(1), 'process');
  expect(await run(values)).toEqual(['a', 'b', 'c']);
  expect(slow.consumer.metrics().rebalances).toBe(1);
});

test('a handler that blocks for longer than the session causes a warning that names the option', async () => {
  const { member, handleThree, run } = await withRecords();
  const slow = member('slow', { sessionTimeoutMs: 10_000 });
  expect(await run(handleThree(slow, 15_000))).toEqual(['a', 'a', 'a']);
  expect(slow.warnings[0]).toMatchObject({
    message: expect.stringContaining('lost its partitions'),
    fields: { group: 'g', reason: expect.stringContaining('10000 ms (sessionTimeoutMs)') },
  });
});

test.each([
  ['is killed', 'processCrash', {}, 1_000, 3_000],
  ['freezes', 'pause', {}, 44_000, 47_000],
  ['loses power', 'powerLoss', { sessionTimeoutMs: 8_000 }, 7_000, 10_000],
] as const)('the partitions of a member that %s move in time', async (_, fault, options, minMs, maxMs) => {
  const { world, member, follow, wait } = await withRecords();
  const first = member('first', options);
  follow(first.consumer);
  await wait(2_000);
  const second = member('second');
  follow(second.consumer);
  await wait(2_000);
  expect(first.consumer.assignment()).toHaveLength(1);
  const sinceMs = world.nowMs;
  first.machine[fault]();
  expect(await world.runUntil(() => second.consumer.assignment().length === 1, maxMs)).toBe(true);
  expect(world.nowMs - sinceMs).toBeGreaterThan(minMs);
});

test('calls that were begun just before a long block succeed, without a warning', async () => {
  const { program, run } = await withRecords();
  const { client, warnings, block } = program('busy');
  const calls = Promise.all([
    client.producer().send({ topic: 't', value: 'd' }),
    client.admin().createTopic({ name: 'u', partitions: 1, replicationFactor: 1 }),
    client.consumer().assign('t'),
  ]);
  await run(Promise.all([block(200_000), calls]));
  expect(warnings).toEqual([]);
});

test('a call to a cluster that is down still times out', async () => {
  const { world, cluster, program, run } = await withRecords();
  cluster.kill(cluster.member(1), 'power');
  const sinceMs = world.nowMs;
  const sent = program('idle').client.producer({ maxBlockMs: 5_000 }).send({ topic: 't', value: 'd' });
  await expect(run(sent)).rejects.toMatchObject({ code: 'TIMED_OUT' });
  expect(world.nowMs - sinceMs).toBeCloseTo(5_000, -2);
});
