import { expect, onTestFinished, test } from 'vitest';
import { defineApp, typed } from '../../src/app/index.ts';
import { startCluster } from '../../src/testing/index.ts';

test('timeoutMs limits the start of an application whose cluster is down', async () => {
  const cluster = await startCluster({ edition: 2027, topics: ['events'] });
  onTestFinished(() => cluster.stop());
  await cluster.leaderOf('events').kill();
  const app = defineApp({ name: 'late', edition: 2027 }).topic('events', { value: typed<string>() });
  await expect(app.run({ timeoutMs: 50, client: { bootstrap: cluster.bootstrap } })).rejects.toMatchObject({
    code: 'TIMED_OUT',
    message: expect.stringContaining('50 ms (timeoutMs)'),
  });
});
