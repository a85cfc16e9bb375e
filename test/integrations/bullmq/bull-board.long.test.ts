/** Operates BullMQ's queues through Bull Board, in Chromium. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { createBullBoard } from '@bull-board/api';
import { BullMQAdapter } from '@bull-board/api/bullMQAdapter';
import { ExpressAdapter } from '@bull-board/express';
import express from 'express';
import { expect, onTestFinished, test } from 'vitest';
import { chromium, launch } from '../../browser/support/chromium.ts';
import { PATIENCE } from '../../patience.ts';
import { HOUR_MS, useCluster } from './support.ts';

const bull = useCluster();
type Queue = ReturnType<typeof bull.queue>;

/** Returns the address of a board. */
async function serve(...queues: Queue[]): Promise<string> {
  const serverAdapter = new ExpressAdapter();
  // Bull Board's types expect the Redis backend, and its two packages have their own copies of them.
  const adapters = queues.map((queue) => new BullMQAdapter(queue as never));
  createBullBoard({ queues: adapters, serverAdapter: serverAdapter as never });
  const server = express().use(serverAdapter.getRouter()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Returns a queue with the jobs `good`, `bad` and `later`, and no worker. */
async function queueWithJobs(name: string): Promise<Queue> {
  const queue = bull.queue(name);
  for (const jobId of ['good', 'bad', 'later'])
    await queue.add(`${jobId} mail`, { to: 'ada' }, { jobId, delay: jobId === 'later' ? HOUR_MS : 0 });
  const worker = bull.worker(name, async (job) => {
    await job.log('connecting to the mail server');
    if (job.id === 'bad') throw new Error('no mailbox');
  });
  await expect.poll(() => queue.getJobCounts()).toMatchObject({ completed: 1, failed: 1 });
  await worker.close();
  return queue;
}

test.skipIf(!chromium)('its pages list, show, retry, promote, clean, pause and add jobs', async () => {
  const queue = await queueWithJobs('mails');
  const origin = await serve(queue);
  const browser = await launch();
  onTestFinished(() => browser.close());
  const page = await browser.newPage({ locale: 'en-US' });
  page.setDefaultTimeout(PATIENCE.timeout);
  const problems: string[] = [];
  page.on('pageerror', ({ message }) => problems.push(message));
  page.on('response', (response) => response.status() >= 400 && problems.push(response.url()));
  // The page would load its fonts from the internet.
  await page.route(
    (url) => url.origin !== origin,
    (route) => route.abort(),
  );
  const open = (path: string) => page.goto(`${origin}/queue/mails${path}`);
  const see = (text: string) => page.getByText(text).first().waitFor();
  const click = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
  const confirm = async (name: string) => {
    await click(name);
    await click('Confirm');
  };
  const choose = async (name: string) => {
    await page.getByRole('main').locator('button[aria-haspopup=menu]').first().click();
    await page.getByRole('menuitem', { name, exact: true }).click();
  };

  await open('?status=failed');
  await see('bad mail');
  await see('no mailbox');
  await confirm('Retry all');
  await expect.poll(() => queue.getJobState('bad')).toBe('waiting');

  await open('/good');
  await page.getByRole('tab', { name: 'Logs' }).click();
  await see('connecting to the mail server');

  await open('?status=delayed');
  await confirm('Promote all');
  await expect.poll(() => queue.getJobState('later')).toBe('waiting');

  await open('?status=completed');
  await click('Clean all');
  await page
    .getByRole('button', { name: 'Clean all', exact: true })
    .and(page.locator('[role$=dialog] *'))
    .click();
  await expect.poll(() => queue.getCompletedCount()).toBe(0);

  await choose('Pause');
  await click('Confirm');
  await expect.poll(() => queue.isPaused()).toBe(true);

  await choose('Add job');
  await page.getByLabel('Job name').fill('typed mail');
  await click('Add');
  await expect.poll(() => queue.getJob('4')).toMatchObject({ name: 'typed mail' });
  expect(problems).toEqual([]);
});

test('its other routes work, and the one for the statistics of Redis says why it cannot', async () => {
  const queue = await queueWithJobs('books');
  const origin = await serve(queue, bull.queue('chapters'));
  const call = async (method: string, path: string, body?: object) => {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`${origin}/api/${path}`, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    return response.ok ? text : Promise.reject(new Error(`${path}: ${text}`));
  };
  const children = [{ name: 'first chapter', queueName: 'chapters' }];
  await bull.flows().add({ name: 'book', queueName: 'books', opts: { jobId: 'book' }, children });
  await queue.upsertJobScheduler('yearly', { pattern: '0 3 1 1 *' });
  await bull.worker('chapters', async () => {}, { name: 'printer', autorun: false }).waitUntilReady();

  expect(await call('GET', 'queues/books/book/flow')).toContain('first chapter');
  expect(await call('GET', 'job-schedulers')).toContain('0 3 1 1 *');
  expect(await call('GET', 'queues/chapters/workers')).toContain('printer');
  expect(await call('GET', 'queues/books/metrics')).toContain('completed');
  await expect(call('GET', 'redis/stats')).rejects.toThrow('runs on Odradek');

  await call('PUT', 'queues/books/concurrency', { concurrency: 3 });
  await call('PUT', 'queues/books/rate-limit', { max: 5, duration: 1_000 });
  expect(await queue.getGlobalConcurrency()).toBe(3);
  expect(await call('GET', 'queues/books/rate-limit')).toContain('"max":5');
  await call('PATCH', 'queues/books/later/update-data', { jobData: { to: 'bob' } });
  expect((await queue.getJob('later'))?.data).toEqual({ to: 'bob' });
  await call('PUT', 'queues/books/job-schedulers/yearly/remove');
  await call('PUT', 'queues/books/bad/retry');
  await call('PUT', 'queues/books/later/promote');
  expect(await queue.getJobCounts()).toMatchObject({ waiting: 2, failed: 0, delayed: 0 });
  await call('PUT', 'queues/books/good/clean');
  expect(await queue.getJob('good')).toBeUndefined();
  await call('PUT', 'queues/books/empty');
  expect(await queue.getWaitingCount()).toBe(0);
  await call('POST', 'queues/books/add', { name: 'last', data: {}, options: {} });
  await call('PUT', 'queues/books/pause');
  await call('PUT', 'queues/books/obliterate');
  // As in Redis, a parent that waits for another queue stays.
  expect(await queue.getJobs()).toMatchObject([{ id: 'book' }]);
});
