/** BullMQ's objects on a simulated node that freezes. */

import { Queue, QueueEvents, Worker } from 'bullmq';
import { expect, test } from 'vitest';
import { odradekBackend } from '../../../src/integrations/bullmq/index.ts';
import { simulatedCalls } from '../../core/client/calls/parts.ts';
import { gate, OPTIONS } from './support.ts';

/** Freezes the node while a worker reports a result. */
async function frozen() {
  const sim = await simulatedCalls(2027);
  const backend = odradekBackend(sim.client);
  const { open, opened } = gate();
  const queue = new Queue('mail', OPTIONS, backend).on('error', () => {});
  const job = await sim.run(queue.add('welcome', {}));
  const events = new QueueEvents('mail', OPTIONS, backend).on('error', () => {});
  const worker = new Worker('mail', () => opened, { ...OPTIONS, concurrency: 2 }, backend).on(
    'error',
    () => {},
  );
  const seen: string[] = [];
  for (const name of ['active', 'completed', 'failed'] as const) worker.on(name, () => seen.push(name));
  await sim.until(() => seen.length > 0);
  sim.freeze();
  open();
  return { ...sim, queue, events, worker, job, seen };
}

test.each([false, true])('every object closes within 8 s (force: %s)', async (force) => {
  const { queue, events, worker, seen, run, timed, unconfirmed } = await frozen();
  const adding = timed(queue.add('late', {}));
  const closes = await run(Promise.all([worker.close(force), events.close(), queue.close()].map(timed)));
  expect(closes.map(({ seconds }) => seconds)).toEqual([force ? 0.1 : 7.5, 0.1, 7.5]);
  expect((await adding).code).toContain('Connection is closed');
  expect(unconfirmed()).toHaveLength(force ? 1 : 2);
  expect(seen).toEqual(['active']);
});

test('a worker that only pauses reports its result after the outage', async () => {
  const { queue, events, worker, job, seen, run, sleep, thaw } = await frozen();
  void sleep(20_000).then(thaw);
  await run(worker.pause());
  expect([seen, await run(job.getState())]).toEqual([['active', 'completed'], 'completed']);
  await run(Promise.all([worker.close(), events.close(), queue.close()]));
});
