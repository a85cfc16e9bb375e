import { once } from 'node:events';
import { Queue, Worker } from 'bullmq';
import { describe, expect, onTestFinished, test } from 'vitest';
import { FEATURE_LEVEL } from '../../../src/core/protocol/feature-levels.ts';
import { odradekBackend } from '../../../src/integrations/bullmq/index.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { OPTIONS, useCluster } from './support.ts';

const bull = useCluster();

test('the Redis client fails with the reason', async () => {
  const { client } = bull.queue('raw').getBackend() as unknown as { client: Promise<unknown> };
  await expect(client).rejects.toThrow('runs on Odradek and has no Redis connection');
});

test('a bulk with a job of more than 4 MiB adds nothing, and the queue stays usable', async () => {
  const queue = bull.queue('large');
  const bulk = [1, 4 * 2 ** 20, 1].map((size) => ({ name: 'job', data: 'x'.repeat(size) }));
  await expect(queue.addBulk(bulk)).rejects.toThrow('but the limit is 4194304');
  expect(await queue.count()).toBe(0);
  await queue.add('job', 'small');
  expect(await queue.count()).toBe(1);
});

test("a conflict has BullMQ's message and code", async () => {
  const job = await bull.queue('conflicts').add('job', {});
  await expect(job.promote()).rejects.toMatchObject({
    code: -3,
    message: 'Job 1 is not in the delayed state. promote',
  });
});

test('an unknown or invalid option is rejected', () => {
  const client = bull.cluster().client();
  for (const options of [{ timeoutMs: 0 }, { timeout: 5 }])
    expect(() => odradekBackend(client, options)).toThrow(
      expect.objectContaining({ code: 'INVALID_CONFIG' }),
    );
});

test('a cluster at an older feature level names the level that is required', async () => {
  await using cluster = await startCluster({ config: { catalogueVersion: FEATURE_LEVEL.claimableJobs - 1 } });
  const queue = new Queue('old', OPTIONS, odradekBackend(cluster.client())).on('error', () => {});
  onTestFinished(() => queue.close());
  await expect(queue.add('job', {})).rejects.toThrow(`feature level ${FEATURE_LEVEL.claimableJobs}`);
});

test('a job that is parked forever does not stop a worker, nor does an infinite limit', async () => {
  const queue = bull.queue('parked');
  const worker = bull.worker('parked', async () => {}, {
    limiter: { max: Number.POSITIVE_INFINITY, duration: 10 },
  });
  await queue.add('parked', {}, { delay: Number.MAX_SAFE_INTEGER });
  for (const name of ['first', 'second']) {
    const completed = once(worker, 'completed');
    await queue.add(name, {});
    expect((await completed)[0].name).toBe(name);
  }
});

test('a result of 2 MiB is stored, and one that is too large does not run its job again', async () => {
  const [queue, events] = [bull.queue('results'), bull.events('results')];
  const runs: number[] = [];
  const run = async ({ data }: { data: number }) => 'x'.repeat(runs.push(data) && data * 2 ** 20);
  bull
    .worker('results', run)
    .removeAllListeners('error')
    .on('error', () => {});
  const [stored, large] = await queue.addBulk(
    [2, 5].map((data) => ({ name: 'job', data, opts: { attempts: 3 } })),
  );
  const failure = large.waitUntilFinished(events).catch((error) => error.message);
  expect(await stored.waitUntilFinished(events)).toHaveLength(2 * 2 ** 20);
  expect(await failure).toContain('max.message.bytes');
  expect(runs).toEqual([2, 5]);
});

test('queues of one name in different Redis databases stay apart', async () => {
  const backend = odradekBackend(bull.cluster().client());
  const connections = [{}, { db: 1 }, { url: 'redis://cache/2' }, { db: 2 }];
  const queues = connections.map((connection) => new Queue('tenants', { connection }, backend));
  onTestFinished(async () => void (await Promise.all(queues.map((queue) => queue.close()))));
  for (const queue of queues) await queue.add('job', {});
  expect(await Promise.all(queues.map((queue) => queue.count()))).toEqual([1, 1, 2, 2]);
});

test('without a cluster, a queue reports an error, fails fast if asked to, and closes', async () => {
  const cluster = await startCluster({ nodes: 1 });
  await cluster.stop();
  const backend = odradekBackend({ bootstrap: cluster.bootstrap, retryBackoffMs: 1, retryBackoffMaxMs: 20 });
  const hasty = new Queue('away', { connection: { enableOfflineQueue: false } }, backend).on(
    'error',
    () => {},
  );
  const patient = new Queue('away', OPTIONS, backend).on('error', () => {});
  const reported = once(patient, 'error');
  const waiting = patient.add('job', {}).catch((error) => error.message);
  await expect(hasty.add('job', {})).rejects.toMatchObject({ code: 'BROKER_NOT_AVAILABLE' });
  await reported;
  await Promise.all([hasty.close(), patient.close()]);
  expect(await waiting).toBe('Connection is closed.');
});

describe('during an outage', () => {
  async function idleWorker() {
    const cluster = await startCluster({ nodes: 1 });
    const backend = odradekBackend({
      bootstrap: cluster.bootstrap,
      retryBackoffMs: 1,
      retryBackoffMaxMs: 20,
    });
    const queue = new Queue('idle', OPTIONS, backend).on('error', () => {});
    const worker = new Worker(
      'idle',
      async () => {},
      { ...OPTIONS, autorun: false, skipStalledCheck: true },
      backend,
    );
    onTestFinished(async () => {
      await Promise.all([worker.getBackend().close(true), queue.close()]);
      await cluster.stop();
    });
    await worker.on('error', () => {}).waitUntilReady();
    return { node: cluster.node(1), queue, worker };
  }
  const ending = (promise: Promise<void>) => {
    let hasEnded = false;
    void promise.then(() => (hasEnded = true));
    return expect.poll(() => hasEnded).toBe(true);
  };

  test('a worker that waits for a job closes', async () => {
    const { node, worker } = await idleWorker();
    void worker.run();
    await once(worker, 'drained');
    await node.stop();
    await ending(worker.close());
  });

  test('a worker that is claiming a job waits for it, so that the job does not stall', async () => {
    const { node, queue, worker } = await idleWorker();
    const { id = '' } = await queue.add('job', {});
    await node.stop();
    void worker.run();
    await once(worker, 'error');
    const closing = worker.close();
    await node.start();
    await closing;
    expect(await queue.getJobState(id)).toBe('completed');
  });
});
