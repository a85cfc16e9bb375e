import { describe, expect, test } from 'vitest';
import { range, simulatedQueue } from './simulated-queue.ts';

async function promotingQueue(nodes: 1 | 3 = 1) {
  const sim = await simulatedQueue(nodes);
  return { ...sim, promote: (id: string) => sim.queue.promote(id) };
}

/** A queue whose jobs fail their first attempt, unless their value is `new`. */
async function failingQueue(delayMs: number) {
  const sim = await promotingQueue();
  const worker = sim.work(
    ({ value, attempt }) => {
      if (attempt === 1 && value !== 'new') throw new Error('down');
    },
    { backoff: { type: 'fixed', delayMs, jitter: 0 } },
  );
  const listed = async () => {
    const ids: string[] = [];
    for await (const { id } of sim.queue.delayed()) ids.push(id);
    return ids;
  };
  const failures = async (count: number) => {
    await sim.until(() => worker.failed.length === count);
    await sim.wait(500);
  };
  return { ...sim, worker, failures, listed: () => sim.run(listed()) };
}

test('a job in a long backoff is listed under its own id', async () => {
  const { queue, run, failures, listed } = await failingQueue(15_000);
  const { id } = await run(queue.add('plain'));
  await run(queue.add('named', { id: 'a' }));
  await failures(2);
  expect(await listed()).toEqual([id, 'a']);
  expect(await run(queue.describe())).toMatchObject({ delayed: 2, retrying: 0 });
});

describe.each([5_000, 15_000])('a job that waits out a backoff of %i ms', (delayMs) => {
  test('is cancelled by its id, once', async () => {
    const { queue, run, wait, worker, failures } = await failingQueue(delayMs);
    await run(queue.addMany(['a', 'b'].map((id) => ({ id, value: id }))));
    const { id } = await run(queue.add('generated', { delayMs: 1, priority: 'low' }));
    await failures(3);
    const cancelled = [];
    for (const each of ['a', 'a', id, 'unknown']) cancelled.push(await run(queue.cancel(each)));
    expect(cancelled).toEqual([true, false, true, false]);
    await wait(20_000);
    expect(worker.completed).toEqual(['b#2']);
  });

  test('is replaced, unless the new job is rejected', async () => {
    const { queue, run, wait, worker, failures } = await failingQueue(delayMs);
    await run(queue.addMany(['a', 'b'].map((id) => ({ id, value: id }))));
    await run(queue.add('tracked', { jobId: 'a' }));
    await failures(3);
    await run(queue.add('new', { id: 'a', replace: true }));
    await expect(run(queue.add('x'.repeat(2 ** 21), { id: 'b', replace: true }))).rejects.toThrow();
    await wait(20_000);
    expect(worker.completed.sort()).toEqual(['b#2', 'new#1', 'tracked#2']);
  });

  test('is drained, and a delayed job stays', async () => {
    const { queue, run, wait, worker, failures, listed } = await failingQueue(delayMs);
    await run(queue.add('later', { id: 'later', delayMs: 3_600_000, headers: { 'odradek.attempts': '1' } }));
    await run(queue.add('sooner', { id: 'sooner', delayMs: 3_000 }));
    await run(
      queue.addMany([{ value: 'plain' }, { value: 'named', id: 'a' }, { value: 'tracked', jobId: 't' }]),
    );
    await failures(3);
    expect(await run(queue.drain())).toEqual({ count: 3 });
    expect(await listed()).toEqual(['sooner', 'later']);
    expect(await run(queue.getJob('t'))).toMatchObject({ state: 'cancelled' });
    await wait(20_000);
    expect(worker.completed).toEqual(['sooner#2']);
  });
});

test('a job is cancelled at any moment of its move to the delay topic', async () => {
  const { queue, run, wait, sleep, worker } = await failingQueue(15_000);
  const cancelled: Promise<boolean>[] = [];
  worker.worker.on('failed', ({ job }) => {
    cancelled.push(sleep(2 * Number(job.value)).then(() => queue.cancel(job.id)));
  });
  for (const n of range(30)) {
    await run(queue.add(n, { id: `job-${n}` }));
    await wait(300);
  }
  expect(await run(Promise.all(cancelled))).toEqual(range(30).map(() => true));
  await wait(20_000);
  expect(worker.completed).toEqual([]);
});

describe('promotion', () => {
  test('delivers a delayed job once, with its key, priority and deduplication window', async () => {
    const { queue, run, wait, work, promote } = await promotingQueue();
    const seen: unknown[] = [];
    work(({ id, key, priority }) => void seen.push([id, key, priority]));
    await run(
      queue.add(1, { id: 'a', key: 'k', priority: 'high', delayMs: 20_000, deduplicationMs: 10_000 }),
    );
    await run(queue.add(2, { jobId: 'tracked', delayMs: 3_600_000 }));
    await run(queue.schedule('tick', 3, { everyMs: 3_600_000 }));
    await wait(6_000);
    const others = ['odradek.schedule:tick', 'unknown'];
    expect(await run(Promise.all(['a', ...others].map(promote)))).toEqual([true, false, false]);
    await wait(1_000);
    expect(seen).toEqual([['a', 'k', 'high']]);
    expect(await run(promote('a'))).toBe(false);
    expect(await run(queue.add(1, { id: 'a' }))).toMatchObject({ duplicate: true });
    await wait(4_000);
    expect(await run(queue.add(1, { id: 'a', delayMs: 3_600_000 }))).toMatchObject({ duplicate: false });
    await wait(20_000);
    expect(seen).toHaveLength(1);
  });

  test('ends a long backoff, and keeps the attempts', async () => {
    const { queue, promote, run, until, worker, failures } = await failingQueue(3_600_000);
    const { id } = await run(queue.add('plain'));
    await failures(1);
    expect(await run(promote(id))).toBe(true);
    await until(() => worker.completed.length === 1, 1_000);
    expect(worker.completed).toEqual(['plain#2']);
  });

  test('never repeats a job whose move it races with, also through a failover', async () => {
    const { queue, client, cluster, run, wait, sleep, work, promote } = await promotingQueue(3);
    const { completed } = work(undefined, { concurrency: 50 });
    await run(
      queue.addMany(range(40).map((n) => ({ value: n, id: `${n}`, delayMs: n < 20 ? 500 : 3_600_000 }))),
    );
    const [topic] = await run(client.admin().describeTopics(['jobs.delayed']));
    const promoted = range(40).map((n) => sleep(450 + 4 * n).then(() => promote(`${n}`)));
    await wait(570);
    cluster.kill(cluster.member(topic?.partitions[0]?.leader ?? -1), 'process');
    await run(Promise.all(promoted));
    await wait(30_000);
    expect(completed.sort()).toEqual(
      range(40)
        .map((n) => `${n}#1`)
        .sort(),
    );
  });
});
