/**
 * The requests that an operation sends and the log bytes that it makes a node read, at two sizes. This is the countable
 * part of `make bench ONLY=growth`. `queues/client/lookup-costs.test.ts` and `queues/client/many-queues.test.ts` have further cases.
 */

import { afterEach, expect, test, vi } from 'vitest';
import { string } from '../../src/client/index.ts';
import { NodeLinks } from '../../src/core/client/cluster/node-links.ts';
import { PartitionLog } from '../../src/core/storage/log/partition-log.ts';
import { range, simulatedQueue } from '../queues/client/simulated-queue.ts';

afterEach(() => void vi.restoreAllMocks());

const FACTOR = 10;
const RATIO_MAX = { constant: 1.5, linear: 1.5 * FACTOR };
const VALUE = 'x'.repeat(100);
const DAY_MS = 86_400_000;

type Sim = Awaited<ReturnType<typeof simulatedQueue>>;
/** Creates the data, and returns the operation to count. */
type Prepare = (sim: Sim, size: number) => Promise<() => Promise<unknown>>;

async function costsOf(prepare: Prepare, size: number): Promise<{ requests: number; bytes: number }> {
  const sim = await simulatedQueue();
  const operation = await sim.run(prepare(sim, size));
  await sim.wait(1000);
  const [sent, read] = [vi.spyOn(NodeLinks.prototype, 'send'), vi.spyOn(PartitionLog.prototype, 'read')];
  await sim.run(operation());
  const batches = read.mock.settledResults.flatMap((each) =>
    each.type === 'fulfilled' ? each.value.records : [],
  );
  const costs = {
    requests: sent.mock.calls.length,
    bytes: batches.reduce((sum, { length }) => sum + length, 0),
  };
  vi.restoreAllMocks();
  return costs;
}

async function addRows({ client }: Sim, size: number): Promise<void> {
  const configs = { 'cleanup.policy': 'compact' };
  await client.admin().createTopic({ name: 'rows', partitions: 1, configs });
  await client.producer().sendMany(range(size).map((n) => ({ topic: 'rows', key: `${n}`, value: VALUE })));
}

const working =
  ({ queue }: Sim, jobs: number) =>
  () =>
    new Promise<void>((resolve) => {
      let left = jobs;
      queue.work(() => (--left === 0 ? resolve() : undefined), { concurrency: 50 });
    });

const addDelayed = ({ queue }: Sim, size: number) =>
  queue.addMany(
    range(size).map((n) => ({ value: VALUE, delayMs: DAY_MS + ((n * n * 7_919) % 100_003) * 1_000 })),
  );

const CASES: [title: string, growth: keyof typeof RATIO_MAX, size: number, prepare: Prepare][] = [
  [
    'loading a table without a key index',
    'linear',
    300,
    async (sim, size) => {
      await addRows(sim, size);
      return () => sim.client.table('rows', { value: string }).ready;
    },
  ],
  [
    'creating and deleting a topic among others',
    'constant',
    10,
    async ({ client }, size) => {
      const admin = client.admin();
      await admin.createTopics(range(size).map((n) => ({ name: `topic-${n}`, partitions: 1 })));
      return () => admin.createTopic({ name: 'extra' }).then(() => admin.deleteTopics(['extra']));
    },
  ],
  [
    'listing groups',
    'constant',
    10,
    async (sim, size) => {
      const admin = sim.client.admin();
      await addRows(sim, 1);
      for (const n of range(size))
        await admin.alterOffsets(`group-${n}`, [{ topic: 'rows', partition: 0, offset: 0 }]);
      return () => admin.listGroups();
    },
  ],
  [
    'working off plain jobs',
    'linear',
    300,
    async (sim, size) => {
      await sim.queue.addMany(range(size).map(() => ({ value: VALUE })));
      return working(sim, size);
    },
  ],
  [
    'working off tracked jobs',
    'linear',
    100,
    async (sim, size) => {
      await sim.queue.addMany(range(size).map((n) => ({ value: VALUE, jobId: `job-${n}` })));
      return working(sim, size);
    },
  ],
  [
    'working off a flow',
    'linear',
    50,
    async (sim, size) => {
      await sim.queue.addFlow({ value: VALUE, children: range(size).map(() => ({ value: VALUE })) });
      return working(sim, size + 1);
    },
  ],
  [
    'listing delayed jobs with mixed due times',
    'linear',
    1_500,
    async (sim, size) => {
      await addDelayed(sim, size);
      return async () => {
        const times: number[] = [];
        for await (const { at } of sim.queue.delayed()) times.push(at);
        expect(times).toHaveLength(size);
      };
    },
  ],
];

test.each(CASES)('the cost of %s is %s', async (_, growth, size, prepare) => {
  const [usual, large] = [await costsOf(prepare, size), await costsOf(prepare, FACTOR * size)];
  expect(usual.requests + usual.bytes).toBeGreaterThan(0);
  expect(large.requests).toBeLessThanOrEqual(RATIO_MAX[growth] * usual.requests);
  expect(large.bytes).toBeLessThanOrEqual(RATIO_MAX[growth] * usual.bytes);
});

test('a list of delayed jobs shows changes to the pages that the node has read ahead', async () => {
  const sim = await simulatedQueue();
  const { queue, run } = sim;
  await run(addDelayed(sim, 1000));
  const pages = await run(queue.delayPages());
  const at = (await run(pages.jobs(30))).jobs[24]?.at;
  for (const id of ['cancelled', 'replaced']) await run(queue.add('old', { at, deduplication: { id } }));
  const { next } = await run(pages.jobs(10, (await run(pages.jobs(10))).next));
  await run(queue.cancel('cancelled'));
  await run(queue.add('new', { at, deduplication: { id: 'replaced' }, replace: true }));
  const { jobs } = await run(pages.jobs(10, next));
  expect(jobs.map(({ value }) => value).sort()).toEqual(['new', ...range(9).map(() => VALUE)]);
});
