/** Our workers recover the stalled jobs of BullMQ's workers. */

import { expect, test } from 'vitest';
import { ClaimClient } from '../../../src/queues/client/claims/claim-client.ts';
import { simulatedQueue } from './simulated-queue.ts';

test.each([
  [0, 1, 'failed'],
  [2, 2, 'completed'],
] as const)(
  'with a maxStalledCount of %i, a job with %i stalls is %s',
  async (stallsMax, stalls, outcome) => {
    const { client, run, work, wait, until } = await simulatedQueue();
    const session = ClaimClient.of(client.internalCluster()).session('jobs', {
      timeoutMs: 30_000,
      onError() {},
    });
    await run(session.add({ jobs: [{ name: 'job', value: '1', addedAt: 0 }] }));
    await run(session.change('recoverStalled', { stallsMax, intervalMs: 30_000 }));
    const w = work();
    w.worker.pause();
    for (let count = 0; count < stalls; count++) {
      expect((await run(session.change('claim', { lock: 'lock', lockMs: 100 }))).job).toBeDefined();
      await wait(25_000);
    }
    w.worker.resume();
    await until(() => w[outcome].length === 1, 2_000);
    expect((await run(session.query('settings', {}))).settings).toEqual([]);
  },
);
