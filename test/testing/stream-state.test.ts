import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, test } from 'vitest';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { count, streams } from '../../src/streams/index.ts';
import { startCluster } from '../../src/testing/index.ts';

test('streams keep their state on disk as in production, and it is deleted with the cluster', async () => {
  await using cluster = await startCluster({ edition: 2027, topics: ['words', 'counts'] });
  let directory = '';
  const info = (fields: { directory?: string }) => {
    directory ||= fields.directory ?? '';
  };
  const client = cluster.client({ logger: { ...silentLogger, info } });
  const app = streams(client, { applicationId: 'counter' });
  app.stream('words').groupByKey().aggregate('counts-by-word', count()).to('counts');
  const running = app.run().catch(() => {});
  await client.producer().send({ topic: 'words', key: 'tea', value: '1' });
  await expect.poll(() => directory).not.toBe('');
  expect(existsSync(directory)).toBe(true);

  await cluster.stop();
  await running;
  expect(existsSync(dirname(dirname(directory)))).toBe(false);
});
