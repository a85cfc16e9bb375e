/**
 * The fixture has the files of a job store of version 1. Never regenerate it. A release with another `STORE_VERSION`
 * must discard them, and needs a fixture of its own.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { MemoryDisk } from '../../src/core/platform/disk/memory-disk.ts';
import { ClaimStore } from '../../src/queues/jobs/claims/claim-store.ts';
import { STORE_VERSION } from '../../src/queues/jobs/store/job-store.ts';
import { TrackedStore } from '../../src/queues/jobs/tracked-store.ts';
import { ClaimWorld } from '../queues/jobs/claims/claim-world.ts';
import { newTrees } from '../queues/trees/support.ts';

test('a job store of version 1 has its jobs, and the index keys that they have today', async () => {
  const disk = new MemoryDisk();
  for (const extension of ['pages', 'checkpoint']) {
    const bytes = gunzipSync(readFileSync(join(import.meta.dirname, `job-store-1.${extension}.gz`)));
    await (await disk.open(`/test.${extension}`, { create: true })).write(0, [bytes]);
  }
  const trees = newTrees({ disk, version: STORE_VERSION });
  expect((await trees.open(() => undefined)).problem).toBeUndefined();
  const tracked = new TrackedStore(trees, () => true);
  const claimable = new ClaimStore(trees, new ClaimWorld('jobs').table.store.rules);
  const jobs = ['dead', 'held', 'later', 'flow'].flatMap((id) => tracked.byId(id) ?? []);
  expect(jobs).toMatchObject([
    {
      state: 'failed',
      error: expect.stringContaining('no'),
      isDead: true,
      attempts: 1,
      options: { attempts: 1 },
    },
    { state: 'waiting', priority: 5 },
    { state: 'delayed', turn: 1 },
    { state: 'waiting-children', children: 1 },
  ]);
  const [done, large] = [claimable.require('done'), claimable.require('large')];
  expect([done.result, claimable.logs.line(done.token, 0), claimable.events.count]).toEqual(['1', 'sent', 7]);
  expect(claimable.viewOf(large)).toMatchObject({ state: 'waiting', value: `"${'é'.repeat(150_000)}"` });
  // Each deletion asserts that the indexes have the job's keys.
  tracked.rows.delete(tracked.rows.require(`${jobs[3]?.token}.0`));
  for (const job of jobs) tracked.rows.delete(job);
  for (const job of [done, large]) claimable.delete(job);
});
