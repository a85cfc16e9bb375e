/**
 * The fixture was written by the first release with feature level 21. Never regenerate it. Its queue `jobs` has a
 * claimable job in every state, a flow with a child in `other`, a log, a schedule, a deduplication id, a setting, events
 * and a session. The queue `other` has not yet delivered the message that its child has completed.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { SimCluster } from '../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../chaos/sim/world.ts';
import { ClientMachine } from '../../chaos/workloads/client-machine.ts';
// Modules load in real time, which a simulated world does not wait for.
import '../../src/queues/client/admin/queues.ts';
import '../../src/queues/client/engine.ts';
import { CallLane } from '../../src/queues/client/claims/call-lane.ts';
import { ClaimClient } from '../../src/queues/client/claims/claim-client.ts';
import { JobOwner } from '../../src/queues/client/claims/job-owner.ts';
import { loadCron } from '../../src/queues/scheduler/cron.ts';
import { startFrom } from '../core/storage/tiering/data-copies.ts';

const fixture: { writtenAtMs: number; events: unknown[]; files: Record<string, string> } = JSON.parse(
  gunzipSync(readFileSync(join(import.meta.dirname, 'claimable-jobs-1.json.gz'))).toString(),
);
const ALL = { start: 0, end: -1 };
const STATES = {
  completed: 'completed',
  failed: 'failed',
  running: 'running',
  parent: 'waiting-children',
  delayed: 'delayed',
  prioritized: 'prioritized',
  first: 'waiting',
};

test('a node keeps its claimable jobs and everything that belongs to them', async () => {
  await loadCron();
  const world = new SimWorld({ seed: 2 });
  const cluster = new SimCluster(world, 1);
  const files = Object.entries(fixture.files).map(
    ([name, text]) => [name, new Uint8Array(Buffer.from(text, 'base64'))] as const,
  );
  await world.run(fixture.writtenAtMs);
  await startFrom(cluster, cluster.member(1), new Map(files));
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  const options = { timeoutMs: 10_000, onError: (error: Error) => expect.unreachable(error.message) };
  const claims = ClaimClient.of(client.internalCluster());
  const [jobs, other] = [claims.session('jobs', options), claims.session('other', options)];
  const check = async () => {
    for (const [id, state] of Object.entries(STATES)) expect(await jobs.query('state', { id })).toBe(state);
    expect((await jobs.query('list', { list: 'waiting', ...ALL })).items).toEqual(['first', '9']);
    expect((await jobs.query('events', { after: 0 }))?.events).toEqual(fixture.events);
    expect(await jobs.query('job', { id: 'completed' })).toMatchObject({
      name: 'mail',
      value: '{"to":"ä"}',
      headers: [['trace', 't']],
      options: { attempts: 3 },
      worker: 'w',
      progress: '50',
      result: '12345678901234567890',
    });
    expect(await jobs.query('job', { id: 'failed' })).toMatchObject({ error: 'no', attempts: 1 });
    expect(await client.queue('jobs').getJob('failed')).toMatchObject({ state: 'failed', error: 'no' });
    expect((await jobs.query('log', { id: 'running', ...ALL })).items).toEqual(['second', 'third']);
    expect(await jobs.query('deduplicated', { id: 'once' })).toBe('delayed');
    expect(await jobs.query('schedule', { id: 'daily' })).toMatchObject({
      everyMs: 86_400_000,
      details: '{}',
    });
    expect((await jobs.query('settings', {})).settings).toEqual([['concurrency', 5]]);
    expect(await jobs.query('metrics', { state: 'completed', ...ALL })).toMatchObject({ count: 1 });

    const added = { jobs: [{ name: 'mail', value: '1', addedAt: 0 }] };
    const retried = new CallLane(new JobOwner(claims.cluster, 'jobs', () => 1), 'stored session', options);
    expect((await retried.send('add', added, true)).value).toEqual(['9']);
    expect(await jobs.change('add', added)).toEqual(['10']);

    await expect(jobs.change('finish', { id: 'running', lock: 'x', state: 'completed' })).rejects.toThrow(
      'other-lock',
    );
    await jobs.change('finish', { id: 'running', lock: 'lock', state: 'completed' });
    expect(await other.query('attend', { client: 'c', name: 'c' })).toEqual(['jobs']);
    await other.relay(['jobs']);
    const children = await jobs.query('children', { id: 'parent', state: 'completed', ...ALL });
    expect(children.items).toEqual([['other:child', '"done"']]);
    expect((await jobs.change('claim', { lock: 'new', lockMs: 1_000 })).job?.id).toBe('parent');
  };
  await world.settle(client.queue('other').getJob('child'));
  await world.run(world.nowMs + 3_000);
  await world.settle(check());
});
