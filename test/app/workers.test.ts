/** The flows, failures and schema changes of declared queues. */

import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import { defineApp } from '../../src/app/index.ts';
import { securedCluster } from './support.ts';

const SHOP = { name: 'shop', edition: 2027 } as const;
const withQueues = (options: { readonly prefix?: string } = {}) =>
  defineApp({ ...SHOP, ...options })
    .queue('batches', { value: z.string() })
    .queue('deliveries', { value: z.object({ url: z.string(), tries: z.int().default(1) }) })
    .worker('batches', async (_, { children }) => (await children()).map(({ result }) => result))
    .worker('deliveries', ({ value }) => value);

test('the children of a flow are checked against the queue that they name', async () => {
  const { deploy, warnings } = await securedCluster();
  const { batches } = (await deploy(withQueues())).queues;
  const add = (queue: string, value: unknown, children = [] as { value: unknown }[]) =>
    batches.addFlow({ value: 'a', children: [{ queue, value, children }] });
  const invalid = { code: 'SERIALIZATION_FAILED', message: expect.stringContaining('url: ') };
  await expect(add('deliveries', { url: 1 })).rejects.toMatchObject(invalid);
  await expect(add('deliveries', { url: '/' }, [{ value: {} }])).rejects.toMatchObject(invalid);
  expect(await batches.countJobs()).toMatchObject({ waiting: 0 });

  const { id } = await add('deliveries', { url: '/' });
  expect(await batches.waitForJob(id)).toEqual([{ url: '/', tries: 1 }]);
  expect(warnings).toEqual([]);

  // With ACLs, the application may not create that queue.
  await expect(add('delivery', { url: '/' })).rejects.toMatchObject({ code: 'TOPIC_AUTHORIZATION_FAILED' });
  expect(warnings).toEqual([expect.stringMatching(/delivery.*not declared.*one of batches, deliveries/)]);
});

test('the children of a flow stay in their environment', async () => {
  const { apply, run } = await securedCluster();
  const preview = withQueues({ prefix: 'preview_' });
  await apply(preview, { principal: 'User:shop' });
  const { batches } = (await run(preview)).queues;
  const add = (queue: string) => batches.addFlow({ value: 'a', children: [{ queue, value: { url: '/' } }] });
  expect(await batches.waitForJob((await add('deliveries')).id)).toEqual([{ url: '/', tries: 1 }]);
  await expect(add('delivery')).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
});

test('each dead letter is logged, and onFailed gets each failure', async () => {
  const { deploy, warnings } = await securedCluster();
  const onFailed = vi.fn(() => Promise.reject(new Error('the pager is down')));
  const app = defineApp(SHOP)
    .queue('mails', { value: z.string(), attempts: 2, backoff: { type: 'fixed', delayMs: 0 } })
    .worker('mails', ({ value }) => Promise.reject(new Error(value)), { onFailed });
  const { mails } = (await deploy(app)).queues;
  const added = await mails.addMany(['a', 'b', 'c'].map((value) => ({ value })));
  await expect.poll(() => onFailed.mock.calls).toHaveLength(6);
  expect(onFailed).toHaveBeenCalledWith({
    job: expect.objectContaining({ value: 'c' }),
    error: new Error('c'),
    willRetry: false,
  });
  expect(warnings.filter((line) => line.startsWith('A job failed permanently')).sort()).toEqual(
    added.map(({ id }) => expect.stringContaining(`"job":"${id}"`)),
  );
  expect(warnings.join()).toContain('onFailed has thrown');
});

const limited = { keyRateLimit: { jobs: 2, intervalMs: 3_600_000 } };
const wide = defineApp(SHOP).queue('jobs', { value: z.object({ n: z.int(), old: z.int() }), ...limited });
const narrow = defineApp(SHOP)
  .queue('jobs', { value: z.object({ n: z.int() }), ...limited })
  .worker('jobs', ({ value }) => value);

test('the only worker runs earlier jobs without a field that has been removed', async () => {
  const { deploy } = await securedCluster();
  await (await deploy(wide)).queues.jobs.add({ n: 1, old: 1 }, { key: 'a', jobId: 'earlier' });
  const { jobs } = (await deploy(narrow)).queues;
  expect(await jobs.waitForJob('earlier')).toEqual({ n: 1 });
});

test.each([{}, { jobId: 'newer' }])(
  'a job %o that waits for a newer worker spends no rate limit',
  async (id) => {
    const { deploy, run, warnings } = await securedCluster();
    const { jobs } = (await deploy(narrow)).queues;
    const newer = (await run(wide)).queues.jobs;
    await newer.add({ n: 1, old: 1 }, { key: 'a', ...id });
    await expect
      .poll(() => warnings)
      .toEqual([expect.stringContaining('waits for a worker of another version')]);
    for (const n of [2, 3]) expect(await jobs.request({ n }, { key: 'a' })).toEqual({ n });
  },
);
