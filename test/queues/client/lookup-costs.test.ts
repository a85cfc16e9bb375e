/** The bytes that a node reads for one delayed job, schedule or dead letter, and for one page of them. */

import { afterEach, expect, test, vi } from 'vitest';
import { PartitionLog } from '../../../src/core/storage/log/partition-log.ts';
import { JOB_ID_HEADER } from '../../../src/queues/protocol/delay-headers.ts';
import { DeadLetterIndexes } from '../../../src/queues/share/dead-letter-index.ts';
import { range, simulatedQueue } from './simulated-queue.ts';

afterEach(() => void vi.restoreAllMocks());

const { read } = PartitionLog.prototype;
const DAY_MS = 86_400_000;
const VALUE = 'x'.repeat(1_000);
const mixedDelayMs = (n: number) => DAY_MS + ((n * n * 7_919) % 100_003) * 1_000;

type Sim = Awaited<ReturnType<typeof simulatedQueue>>;
/** Each operation returns true if its result is correct. */
type Operations = Record<string, () => Promise<boolean>>;

async function bytesRead({ run }: Sim, operations: Operations): Promise<Record<string, number>> {
  const costs: Record<string, number> = {};
  for (const [name, operation] of Object.entries(operations)) {
    let bytes = 0;
    const count = (found: Awaited<ReturnType<typeof read>>) => {
      for (const { length } of found.records) bytes += length;
      return found;
    };
    vi.spyOn(PartitionLog.prototype, 'read').mockImplementation(function (this: PartitionLog, ...args) {
      const found = read.apply(this, args);
      return found instanceof Promise ? found.then(count) : count(found);
    });
    expect(await run(operation()), name).toBe(true);
    vi.restoreAllMocks();
    costs[name] = bytes;
  }
  return costs;
}

/** Expects that four times as many items do not double the cost of any operation. */
async function expectFlatCosts(prepare: (sim: Sim, size: number) => Promise<Operations>): Promise<void> {
  const costsAt = async (size: number) => {
    const sim = await simulatedQueue();
    return bytesRead(sim, await prepare(sim, size));
  };
  const [small, large] = [await costsAt(2_000), await costsAt(8_000)];
  for (const [name, bytes] of Object.entries(small))
    expect.soft(large[name], name).toBeLessThan(2 * bytes + 32_768);
}

async function delayedJobs({ queue, client, run, wait }: Sim, size: number): Promise<Operations> {
  const admin = client.admin();
  const jobs = range(size).map((n) => ({
    value: VALUE,
    delayMs: mixedDelayMs(n),
    deduplication: { id: `job-${n}` },
  }));
  await run(queue.addMany(jobs));
  await run(queue.add(0, { delayMs: 9 * DAY_MS, deduplication: { id: 'last' } }));
  await run(queue.add(0, { delayMs: 9 * DAY_MS, headers: { [JOB_ID_HEADER]: 'named' } }));
  await wait(100);
  const times: number[] = [];
  const list = async () => {
    for await (const { at } of queue.delayed()) times.push(at);
  };
  await run(list());
  expect(times).toHaveLength(size + 2);
  expect(times).toEqual(times.toSorted((a, b) => a - b));
  return {
    page: async () => (await (await queue.delayPages()).jobs(50)).jobs[49]?.at === times[49],
    find: async () => (await admin.findJob('jobs', 'last'))?.state === 'delayed',
    findByHeader: async () => (await admin.findJob('jobs', 'named'))?.state === 'delayed',
    cancelJob: () => admin.cancelJob('jobs', 'last'),
    cancelUnknown: async () => !(await admin.cancelJob('jobs', 'unknown')),
    cancelByPosition: async () => !(await queue.cancel('jobs-0-7')),
    cancel: () => queue.cancel('job-7'),
    promote: () => queue.promote('job-8'),
  };
}

async function schedules({ queue, run }: Sim, size: number): Promise<Operations> {
  await run(Promise.all(range(size).map((n) => queue.schedule(`s-${n}`, VALUE, { everyMs: DAY_MS + n }))));
  const pages = await run(queue.delayPages());
  const { next } = await run(pages.schedules(size / 10));
  return {
    // An older leader returns the whole short list at once.
    laterPage: async () => !next || (await pages.schedules(10, next)).jobs[0]?.id === `s-${size / 10}`,
    get: async () => (await pages.schedule(`s-${size - 1}`))?.everyMs === DAY_MS + size - 1,
    getUnknown: async () => !(await pages.schedule('unknown')),
    unschedule: () => queue.unschedule('s-7'),
  };
}

async function addLetters({ client, run }: Sim, ids: readonly string[]): Promise<void> {
  const letters = ids.map((id) => ({
    topic: 'dlq.jobs',
    value: new TextEncoder().encode(VALUE),
    headers: { [JOB_ID_HEADER]: id },
  }));
  await run(client.producer({ batchBytes: 16_384 }).sendMany(letters));
}

async function deadLetters(sim: Sim, size: number): Promise<Operations> {
  const { queue, client, run } = sim;
  const letters = queue.deadLetters;
  await run(queue.configure());
  await addLetters(
    sim,
    range(size).map((n) => `job-${n}`),
  );
  // The first lookup builds the leader's index.
  await run(letters.list({ ids: ['unknown'] }));
  await addLetters(sim, ['late']);
  return {
    page: async () => (await letters.list({ from: '0:20', limit: 10 })).letters.length === 10,
    find: async () => (await client.admin().findJob('jobs', 'job-5'))?.state === 'failed',
    listLate: async () => (await letters.list({ ids: ['late'] })).letters.length === 1,
    retry: () => queue.retry('job-6'),
    retryRemoved: async () => !(await queue.retry('job-6')),
    redrive: async () => (await letters.redrive({ ids: ['job-7'] })).count === 1,
    purge: async () => (await letters.purge({ ids: ['job-8'] })).count === 1,
    purgeByPosition: async () => (await letters.purge({ positions: ['0:9'] })).count === 1,
  };
}

const KINDS = Object.entries({ 'delayed jobs': delayedJobs, schedules, 'dead letters': deadLetters });

test.each(KINDS)(
  'an operation does not read the other %s',
  (_, prepare) => expectFlatCosts(prepare),
  120_000,
);

test.each(KINDS)('%s are found on a leader of an earlier release', async (_, prepare) => {
  const sim = await simulatedQueue(1, {}, { catalogueVersion: 22 });
  await bytesRead(sim, await prepare(sim, 100));
});

test('dead letters beyond the capacity of the index are found, also after a purge', async () => {
  const sim = await simulatedQueue();
  const { queue, run, world } = sim;
  const small = new DeadLetterIndexes(world.node('outside').platform.timers, 3);
  const find = small.find.bind(small);
  const finds = vi.spyOn(DeadLetterIndexes.prototype, 'find').mockImplementation(find);
  const positions = async () =>
    (await run(queue.deadLetters.list({ ids: ['a'] }))).letters.map(({ position }) => position);
  await run(queue.configure());
  await addLetters(sim, [...'abaaba']);
  expect(await positions()).toEqual(['0:0', '0:2', '0:3', '0:5']);
  await run(queue.deadLetters.purge({ positions: ['0:0', '0:1', '0:2'] }));
  expect(await positions()).toEqual(['0:3', '0:5']);
  expect(finds).toHaveLastResolvedWith({ offsets: [3, 5], endOffset: 6 });
});

test('a lookup of many ids continues after a full response', async () => {
  const sim = await simulatedQueue();
  await sim.run(sim.queue.configure());
  await addLetters(sim, [...'111x211x2']);
  const { letters } = await sim.run(sim.queue.deadLetters.list({ ids: range(5_000).map(String) }));
  expect(letters.map(({ id }) => id).join('')).toBe('1112112');
});
