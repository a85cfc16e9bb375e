import { expect, test } from 'vitest';
import { type Job, string, text, UnrecoverableError } from '../../../src/client/index.ts';
import { NO_BACKOFF, range, simulatedQueue } from '../client/simulated-queue.ts';

type Sim = Awaited<ReturnType<typeof simulatedQueue>>;

const DEAD = 'dlq.jobs';
const ENABLE = 'errors.deadletterqueue.group.enable';
const LONG_BACKOFF = { backoff: { type: 'fixed', delayMs: 15_000, jitter: 0 } } as const;

const reject = () => {
  throw new UnrecoverableError('bad job');
};
const fail = () => {
  throw new Error('down');
};

/** Returns the committed dead letters as a Kafka consumer sees them. */
async function letters({ client, run, wait }: Sim, afterMs = 1_000) {
  await wait(afterMs);
  const consumer = client.consumer({
    from: 'earliest',
    isolationLevel: 'read_committed',
    key: string,
    value: string,
  });
  const read = async () => {
    await consumer.assign(DEAD);
    const found = [];
    for await (const { key, value, headers } of consumer.untilEnd())
      found.push({
        key,
        value,
        headers: Object.fromEntries(headers.map((each) => [each.key, text(each.value)])),
      });
    await consumer.close();
    return found;
  };
  return run(read());
}

const reasons = ({ world }: Sim) =>
  JSON.stringify(world.log.filter(({ message }) => message.startsWith('Could not')));

test('a dead letter keeps the record, and adds its origin and the last error', async () => {
  const sim = await simulatedQueue();
  await sim.run(
    sim.queue.addMany([
      { value: 0 },
      { value: 1, key: 'ada', headers: { trace: 'x', '__dlq.errors.omitted': 'true' } },
    ]),
  );
  const { failed } = sim.work(
    ({ value, attempt }) => {
      if (value === 1) throw new Error(`failure ${attempt}`);
    },
    { attempts: 2, ...NO_BACKOFF },
  );
  await sim.until(() => failed.length === 2);
  const headers = {
    trace: 'x',
    '__dlq.errors.topic': 'jobs',
    '__dlq.errors.partition': '0',
    '__dlq.errors.offset': '1',
    '__dlq.errors.group': 'jobs',
    '__dlq.errors.delivery.count': '2',
    '__dlq.errors.message': expect.stringContaining('failure 2'),
    '__dlq.errors.stack': expect.stringContaining('mover.test.ts'),
    '__dlq.errors.timestamp': expect.stringMatching(/^\d+$/),
  };
  expect(await letters(sim)).toEqual([{ key: 'ada', value: '1', headers }]);
});

test('a group can leave the record out of its dead letters', async () => {
  const sim = await simulatedQueue();
  await sim.run(sim.work(reject).worker.ready());
  await sim.run(
    sim.client
      .admin()
      .alterConfigs({ group: 'jobs' }, { 'errors.deadletterqueue.copy.record.enable': false }),
  );
  await sim.add('secret');
  expect(await letters(sim)).toMatchObject([{ value: null, headers: { '__dlq.errors.omitted': 'true' } }]);
});

test.each([
  [ENABLE, 'false', 'true', 0],
  ['cleanup.policy', 'compact', 'delete', 0],
  ['max.message.bytes', '1000', '9000', 1],
  ['max.message.bytes', '2100', '9000', 1],
])('a job waits while the dead-letter topic has %s=%s', async (name, wrong, right, passing) => {
  const sim = await simulatedQueue();
  const set = (value: string) => sim.run(sim.client.admin().alterConfigs(DEAD, { [name]: value }));
  const { worker, started } = sim.work(reject);
  await sim.run(worker.ready());
  await set(wrong);
  await sim.add('x'.repeat(2_000), 'small');
  expect(await letters(sim)).toHaveLength(passing);
  expect(reasons(sim)).toContain(name);
  await set(right);
  expect((await letters(sim, 11_000)).map(({ value }) => value?.length).sort()).toEqual([2_002, 7]);
  expect(started).toHaveLength(2);
});

test.each([
  [900, /^é{200}$/, /^at first\n(at \/long\/path\n)+…$/],
  [600, /^é{150,199}…$/, undefined],
  [301, /^é{0,40}…$/, undefined],
])('the error is shortened to fit max.message.bytes=%i', async (limit, message, stack) => {
  const sim = await simulatedQueue();
  const error = new UnrecoverableError('é'.repeat(200));
  error.stack = `Error\n    at first${'\n    at /long/path'.repeat(200)}`;
  const { worker } = sim.work(() => {
    throw error;
  });
  await sim.run(worker.ready());
  await sim.run(sim.client.admin().alterConfigs(DEAD, { 'max.message.bytes': limit }));
  await sim.add('small');
  const [letter] = await letters(sim);
  expect(letter?.value).toBe('"small"');
  expect(letter?.headers['__dlq.errors.message']).toMatch(message);
  expect(letter?.headers['__dlq.errors.stack']).toEqual(stack && expect.stringMatching(stack));
  expect(reasons(sim)).toBe('[]');
  expect(sim.world.log.filter(({ message }) => message.startsWith('Shortened'))).toHaveLength(1);
});

test('a job outlasts a missing dead-letter topic and a restart, and then moves without a worker', async () => {
  const sim = await simulatedQueue();
  const admin = sim.client.admin();
  const { worker, failed } = sim.work(reject);
  await sim.run(worker.ready());
  await sim.run(admin.deleteTopics([DEAD]));
  // These jobs need several reads and transactions.
  await sim.add(...range(30).map((i) => `${i}`.padEnd(50_000)));
  await sim.until(() => failed.length === 30 && reasons(sim).includes('does not exist'));
  await sim.run(worker.close());
  sim.cluster.kill(sim.cluster.member(1), 'power');
  await sim.start();
  await sim.run(
    admin.createTopic({ name: DEAD, partitions: 1, replicationFactor: 1, configs: { [ENABLE]: true } }),
  );
  const found = await letters(sim, 3_000);
  expect(found.map(({ value }) => Number(JSON.parse(value ?? '')))).toEqual(range(30));
  expect(found[0]?.headers['__dlq.errors.message']).toContain('bad job');
});

test.each(['Ongoing', 'written', 'PrepareCommit'])(
  'dead letters arrive exactly once if the leader dies when its transaction is %s',
  async (step) => {
    const sim = await simulatedQueue(3);
    await sim.add(...range(20));
    const leader = await sim.leader();
    sim.work(reject, { concurrency: 20 });
    const isAtStep = () =>
      sim.cluster.nodes.some(({ node }) => {
        if (!node) return false;
        const { openTransactions, topicIds } = node.store.image;
        if (step === 'written') return (node.logs.get(topicIds.get(DEAD) ?? '', 0)?.highWatermark ?? 0) > 0;
        return [...openTransactions.values()].some(({ state }) => state === step);
      });
    expect(await sim.world.runUntil(isAtStep, 20_000)).toBe(true);
    sim.cluster.kill(leader, 'process');
    // The wait is shorter than the transaction timeout, so the new leader must have aborted the transaction.
    const values = (await letters(sim, 6_000)).map(({ value }) => Number(value));
    expect(values.sort((a, b) => a - b)).toEqual(range(20));
  },
);

test('a long backoff passes through the delay topic, and keeps the job and its attempts', async () => {
  const sim = await simulatedQueue(1, { partitions: 3 });
  const { id } = await sim.run(sim.queue.add('a', { key: 'ada', priority: 'high', headers: { trace: 'x' } }));
  const seen: (Job & { atMs: number })[] = [];
  sim.work(
    (job) => {
      seen.push({ ...job, atMs: sim.world.nowMs });
      fail();
    },
    { attempts: 3, ...LONG_BACKOFF },
  );
  await sim.until(() => seen.length === 3, 35_000);
  expect(seen).toMatchObject(
    [1, 2, 3].map((attempt) => ({ id, attempt, value: 'a', key: 'ada', priority: 'high' })),
  );
  expect(new Set(seen.map(({ offset }) => offset)).size).toBe(3);
  expect((seen[2]?.atMs ?? 0) - (seen[0]?.atMs ?? 0)).toBeGreaterThanOrEqual(30_000);
  expect(await letters(sim)).toMatchObject([
    { headers: { trace: 'x', 'odradek.job.id': id, '__dlq.errors.delivery.count': '3' } },
  ]);
});

test('a job is retried in place if the delay topic is full', async () => {
  const sim = await simulatedQueue();
  await sim.run(sim.queue.add('later', { delayMs: 3_600_000 }));
  await sim.run(sim.client.admin().alterConfigs('jobs.delayed', { 'delay.records.max': 1 }));
  await sim.add('a');
  const { started } = sim.work(fail, LONG_BACKOFF);
  await sim.wait(14_000);
  expect(started).toEqual(['a#1']);
  await sim.wait(3_000);
  expect(started).toEqual(['a#1', 'a#2']);
  expect(reasons(sim)).toContain('delay.records.max');
});
