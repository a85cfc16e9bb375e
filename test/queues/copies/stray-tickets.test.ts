/** A ticket that its job cannot use any more is erased without a worker, and never runs. */

import { expect, test, vi } from 'vitest';
import { UnrecoverableError } from '../../../src/client/index.ts';
import { Placements } from '../../../src/queues/jobs/placements.ts';
import { Relay } from '../../../src/queues/jobs/relay.ts';
import { inCluster } from '../../backups/restore/support.ts';
import { linkOf, type Side } from '../../mirrors/links.ts';
import { between } from '../../mirrors/support.ts';
import { DEADLINE_MS, ERASING, filesWithMarker, MARKER } from './support.ts';

type App = Pick<Side, 'client' | 'machine' | 'cluster'>;

const LATER = { delayMs: 86_400_000 };
const queueOf = ({ client }: App) => client.queue<string>('jobs', { partitions: 1 });
const overdueIn = ({ cluster }: App) => cluster.nodes.flatMap(({ node }) => node?.erasure?.overdue() ?? []);

async function addTwice(app: App, jobId: string, value: string): Promise<void> {
  using written = vi.spyOn(Placements.prototype, 'onWritten').mockImplementationOnce(() => {
    throw new Error('the response was lost');
  });
  await queueOf(app).add(value, { jobId });
  await app.machine.sleep(1_000);
  expect(written).toHaveBeenCalledTimes(2);
}

async function runAll(app: App): Promise<string[]> {
  const values: string[] = [];
  const worker = queueOf(app).work(({ value }) => void values.push(value));
  await app.machine.sleep(6_000);
  await worker.close();
  return values.sort();
}

/** Cancels a job that has two tickets, and waits until its status has expired. */
async function cancelDuplicated(app: App): Promise<void> {
  await addTwice(app, 'kept', 'kept');
  await addTwice(app, 'a', MARKER);
  await queueOf(app).cancel('a');
  await app.machine.sleep(DEADLINE_MS);
}

test('both tickets of a cancelled or updated job are erased', () =>
  inCluster({ nodes: 3, config: ERASING }, async (scene) => {
    const queue = queueOf(scene);
    await addTwice(scene, 'kept', 'kept');
    for (const id of ['cancelled', 'updated']) await addTwice(scene, id, MARKER);
    await queue.cancel('cancelled');
    await queue.updateJob('updated', { value: 'new' });
    await scene.machine.sleep(DEADLINE_MS);
    expect([filesWithMarker(scene.cluster), overdueIn(scene)]).toEqual([[], []]);
    expect(await runAll(scene)).toEqual(['kept', 'new']);
  }));

test('tickets that cannot be withdrawn are reported, and erased later', () =>
  inCluster({ config: ERASING }, async (scene) => {
    const queue = queueOf(scene);
    await queue.add('kept');
    await queue.add(MARKER, { jobId: 'cleaned' });
    await queue.add(MARKER, { jobId: 'replaced', ...LATER });
    await scene.machine.sleep(500);
    {
      using _failover = vi.spyOn(Relay.prototype, 'withdraw').mockResolvedValue(false);
      await queue.cancel('cleaned');
      await queue.clean({ state: 'cancelled' });
      await queue.add('new', { jobId: 'replaced', replace: true, delayMs: 2 * DEADLINE_MS });
      await scene.machine.sleep(DEADLINE_MS);
      expect(overdueIn(scene)).toMatchObject([{ what: 'queue jobs' }]);
    }
    await scene.machine.sleep(DEADLINE_MS);
    expect([filesWithMarker(scene.cluster), overdueIn(scene)]).toEqual([[], []]);
    expect(await runAll(scene)).toEqual(['kept', 'new']);
  }));

test('a redriven job stays, and so does one whose status topic was deleted', () =>
  inCluster({ config: ERASING }, async (scene) => {
    const queue = queueOf(scene);
    await queue.add('redriven', { jobId: 'a' });
    const worker = queue.work(() => Promise.reject(new UnrecoverableError('no')));
    await scene.machine.sleep(5_000);
    await worker.close();
    await queue.deadLetters.redrive('all');
    await queue.add('untracked', { jobId: 'b' });
    await scene.machine.sleep(DEADLINE_MS / 2);
    await scene.admin.deleteTopics(['jobs.status']);
    await queueOf({ ...scene, client: scene.machine.client() }).add('new', { jobId: 'c' });
    await scene.machine.sleep(DEADLINE_MS / 2);
    expect(await runAll(scene)).toEqual(['new', 'redriven', 'untracked']);
  }));

test(
  'a cancelled job does not run after a promotion',
  between(
    async (scene) => {
      const link = linkOf(scene, scene.source, scene.target);
      await cancelDuplicated(scene.source);
      await (await link.run()).kill();
      await link.force();
      expect(await runAll(scene.target)).toEqual(['kept']);
    },
    { source: ERASING, target: ERASING },
  ),
);

test('a cancelled job does not run after a restore', async () => {
  const store = await inCluster({ config: ERASING }, async (scene) => {
    await cancelDuplicated(scene);
    await scene.backup();
    return scene.store;
  });
  await inCluster({ store, config: ERASING }, async (scene) => {
    await scene.restore({ replicationFactor: 1 });
    await queueOf(scene).resume();
    expect(await runAll(scene)).toEqual(['kept']);
  });
});

test('a job that is newer than a separately restored status topic runs', () =>
  inCluster({ config: ERASING }, async (scene) => {
    await queueOf(scene).add('older', { jobId: 'a' });
    await scene.backup();
    await queueOf(scene).add('newer', { jobId: 'b' });
    await scene.machine.sleep(500);
    await scene.admin.deleteTopics(['jobs.status']);
    await scene.restore({ replicationFactor: 1, topics: ['jobs.status'] });
    await scene.machine.sleep(DEADLINE_MS / 2);
    expect(await runAll(scene)).toEqual(['newer', 'older']);
  }));

test('the value that a running job has replaced is reported', () =>
  inCluster({ config: ERASING }, async (scene) => {
    await queueOf(scene).add(MARKER, { jobId: 'a' });
    const worker = queueOf(scene).work(async (_, context) => {
      await context.update('new');
      await scene.machine.sleep(DEADLINE_MS);
    });
    await scene.machine.sleep(DEADLINE_MS);
    expect(overdueIn(scene)).toMatchObject([{ reason: expect.stringContaining('is running') }]);
    await scene.machine.sleep(DEADLINE_MS);
    expect([filesWithMarker(scene.cluster), overdueIn(scene)]).toEqual([[], []]);
    await worker.close();
  }));
