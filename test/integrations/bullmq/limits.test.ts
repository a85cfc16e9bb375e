/** BullMQ's limits, with a BullMQ worker that runs its own jobs and those of our API. */
import { expect, test } from 'vitest';
import { HOUR_MS, useCluster } from './support.ts';

const bull = useCluster();

async function mixed(name: string) {
  const [ours, theirs] = [bull.cluster().client().queue(name), bull.queue(name)];
  await ours.addMany([1, 2, 3].map((n) => ({ value: { n } })));
  await theirs.addBulk([4, 5, 6].map((n) => ({ name: 'job', data: { n } })));
  return { ours, theirs };
}

test('setGlobalConcurrency covers both kinds of job', async () => {
  const { theirs } = await mixed('slots');
  const counts: number[] = [];
  let running = 0;
  await theirs.setGlobalConcurrency(1);
  const processor = async () => {
    running++;
    await theirs.getJobCounts();
    counts.push(running--);
  };
  bull.worker('slots', processor, { concurrency: 5 });
  await expect.poll(() => counts).toEqual([1, 1, 1, 1, 1, 1]);
});

test('BullMQ reads and obeys the limits of our API', async () => {
  const { ours, theirs } = await mixed('permits');
  let count = 0;
  await ours.configure({ globalConcurrency: 2, rateLimit: { jobs: 4, intervalMs: HOUR_MS } });
  expect(await theirs.getGlobalConcurrency()).toBe(2);
  expect(await theirs.getGlobalRateLimit()).toEqual({ max: 4, duration: HOUR_MS });
  bull.worker('permits', async () => count++, { maximumRateLimitDelay: 50 });
  await expect.poll(() => theirs.getRateLimitTtl()).toBeGreaterThan(HOUR_MS / 2);
  await expect.poll(() => count).toBe(4);
  await theirs.removeRateLimitKey();
  await expect.poll(() => count).toBe(6);
});
