import { Queue } from 'bullmq';
import { expect, onTestFinished, test } from 'vitest';
import { odradekBackend } from '../../../src/integrations/bullmq/index.ts';
import { FEATURE_LEVEL } from '../../../src/protocol/feature-levels.ts';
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
