/** The owner recognizes a retried request by its age, however many other requests have passed. */

import { expect, test } from 'vitest';
import { JOB_COMMAND, JOB_VERDICT } from '../../../src/queues/protocol/messages/update-jobs.ts';
import { simulatedQueue } from '../client/simulated-queue.ts';
import { storeOf } from './support.ts';
import { CONTENT, TableWorld } from './table-world.ts';

const { add, addChildren, cancel } = JOB_COMMAND;
const MINUTE_MS = 60_000;

test('retries have no effect after 25,000 other changes', () => {
  const world = new TableWorld(true);
  const { store } = world.table;
  const requests = [
    { type: add, id: 'parent', token: 'p', jobs: [{ ...CONTENT, isOpen: true }] },
    { type: addChildren, id: 'parent', token: 'c', jobs: [CONTENT], isOpen: true },
    { type: add, id: 'a', token: 'first', jobs: [CONTENT] },
    { type: cancel, id: 'a', token: 'x' },
    { type: add, id: 'a', token: 'second', jobs: [CONTENT] },
  ];
  for (const request of requests) world.execute(request);
  for (const map of world.table.recentMaps) for (let at = 0; at < 25_000; at++) map.set(`other${at}`, '');
  for (const request of requests) expect(world.execute(request)?.verdict).toBe(JOB_VERDICT.applied);
  expect(store.byId('parent')?.children).toBe(1);
  expect(store.byId('a')).toMatchObject({ token: 'second', state: 'waiting' });
});

test.each([{ erasureDeadlineMs: 0 }, { erasureDeadlineMs: 60_000 }])(
  'a request is kept for 10 to 20 minutes (%j)',
  async (config) => {
    const t = await simulatedQueue(1, {}, config);
    await t.run(t.queue.add(0, { jobId: 'a' }));
    await t.wait(9 * MINUTE_MS);
    await t.run(t.queue.cancel('a'));
    const { store } = storeOf(t, 1, 'jobs').jobs.tracked;
    const request = store.byId('a')?.request as string;
    await t.wait(10 * MINUTE_MS);
    expect(store.requests.has(request)).toBe(true);
    await t.wait(2 * MINUTE_MS);
    expect(store.requests.has(request)).toBe(false);
  },
);
