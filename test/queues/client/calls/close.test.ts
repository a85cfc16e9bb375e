import { describe, expect, test } from 'vitest';
import { CLOSES, RECORD } from '../../../core/client/calls/calls.ts';
import { openParts, simulatedCalls } from '../../../core/client/calls/parts.ts';

/** Freezes nodes while every part has something to confirm. */
async function busy(edition: number | undefined, nodes: 1 | 3 = 1, frozen = 1) {
  const sim = await simulatedCalls(edition, nodes);
  const parts = await openParts(sim);
  sim.freeze(frozen);
  parts.finishJob();
  const writes = Promise.allSettled([
    parts.Producer.send(RECORD),
    parts.Queue.add(2, { jobId: 'late' }),
    parts.ShareConsumer.accept(parts.records[0]),
  ]);
  sim.live.send(RECORD).catch(() => {});
  await sim.wait(10);
  return {
    ...sim,
    writes,
    parts: { ...parts, Consumer: parts.member, TransactionalProducer: parts.nextTransaction() },
  };
}

describe.each(CLOSES)('%s.close with a frozen node', (type) => {
  test.each([
    ['the edition', 7.5, 8],
    ['a signal', 1, 1.3],
    // A worker has another second to release its jobs, and a queue one more to flush.
    ['timeoutMs', 1, { Worker: 2, Queue: 3 }[type as string] ?? 1],
  ])('ends on time with %s, and says what is unconfirmed', async (limit, min, max) => {
    const sim = await busy(2027);
    const stop = new AbortController();
    void sim.sleep(1_000).then(() => stop.abort());
    const options = { 'a signal': { signal: stop.signal }, timeoutMs: { timeoutMs: 1_000 } }[limit];
    const { code, seconds } = await sim.run(sim.timed(sim.parts[type].close(options)));
    expect(code).toBe('resolved');
    expect(seconds).toBeGreaterThanOrEqual(min);
    expect(seconds).toBeLessThanOrEqual(max);
    expect(sim.unconfirmed()).not.toEqual([]);
  });
});

test('a cluster without a quorum counts as unreachable, and each part reports its own', async () => {
  const sim = await busy(2027, 3, 2);
  expect((await sim.run(sim.timed(sim.client.close().then(() => sim.writes)))).seconds).toBeLessThanOrEqual(
    8.8,
  );
  for (const what of [
    'bytes of records',
    'results of jobs',
    'changes of jobs',
    'transaction of tx-0',
    'offsets of members',
  ])
    expect(sim.unconfirmed().join()).toContain(what);
});

test.each([
  ['without an edition', undefined, {}, 20_000],
  ['with a longer timeoutMs', 2027, { timeoutMs: 100_000 }, 20_000],
  ['if the outage is short', 2027, {}, 5_000],
])('close outlasts an outage %s', async (_, edition, options, outageMs) => {
  const sim = await busy(edition);
  void sim.sleep(outageMs).then(sim.thaw);
  await sim.run(sim.client.close(options));
  expect((await sim.writes).slice(0, 2)).toMatchObject([{ status: 'fulfilled' }, { status: 'fulfilled' }]);
});

test.each([0, 1, 2])(
  'long handlers finish and write although the node at index %i is frozen',
  async (index) => {
    const sim = await simulatedCalls(2027, 3);
    const [queue, producer] = [sim.client.queue('jobs'), sim.client.producer()];
    const steps: string[] = [];
    const handler = (durationMs: number) => async () => {
      steps.push('started');
      await sim.sleep(durationMs);
      await producer.send(RECORD);
      steps.push('finished');
    };
    await sim.run(queue.add(1));
    queue.work(handler(20_000));
    const consumer = sim.client.consumer({ group: 'g' });
    consumer.subscribe('t');
    void consumer.run(handler(45_000));
    await sim.until(() => steps.length === 2);
    sim.cluster.nodes[index].machine.pause();
    await sim.run(sim.client.close());
    expect(steps).toEqual(['started', 'started', 'finished', 'finished']);
    expect(sim.unconfirmed()).toEqual([]);
    expect(await sim.run(sim.program('other').client.admin().fetchOffsets('g'))).toMatchObject([
      { offset: 1 },
    ]);
  },
);

test('a signal does not commit the record of a handler that swallows the error of a closed producer', async () => {
  const sim = await simulatedCalls(2027);
  const [consumer, producer] = [
    sim.client.consumer({ group: 'g' }),
    sim.client.producer({ lingerMs: 10_000 }),
  ];
  consumer.subscribe('t');
  void consumer.run(() => producer.send(RECORD).catch(() => {}));
  await sim.until(() => producer.bufferedBytes > 0);
  await sim.run(sim.client.close({ signal: AbortSignal.abort() }));
  await sim.wait(1_000);
  const offsets = await sim.run(sim.program('other').client.admin().fetchOffsets('g'));
  expect(offsets.filter(({ offset }) => offset > 0)).toEqual([]);
});
