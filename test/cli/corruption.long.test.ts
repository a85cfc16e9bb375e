import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { serviceCommands } from '../deploy/backup-jobs.ts';
import { runBin } from './support/bin.ts';

test('a corrupt record stops the scheduled backup until its loss is accepted', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-corruption-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const store = join(directory, 'backups');
  await using cluster = await startCluster({ nodes: 1, dataDir: join(directory, 'data') });
  const odradek = (...args: string[]) => runBin('odradek', [...args, '--bootstrap', cluster.bootstrap]);
  const client = cluster.client();
  const topicId = await client.admin().createTopic({ name: 'orders', partitions: 1 });
  const producer = client.producer();
  for (const value of ['tea', 'coffee', 'milk']) await producer.send({ topic: 'orders', value });
  const [node] = cluster.nodes;
  await node?.stop();
  const partition = join(node?.dataDir ?? '', 'log', `${topicId}-0`);
  const segment = join(partition, readdirSync(partition).find((name) => name.endsWith('.log')) ?? '');
  writeFileSync(segment, readFileSync(segment, 'latin1').replace('coffee', 'toffee'), 'latin1');
  await node?.restart();

  expect(await odradek('backup', 'create', store)).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('the offsets 1 to 1 of orders-0 are corrupt'),
  });
  expect((await odradek('backup', 'create', store, '--allow-gaps')).stdout).toContain(
    'gap: offsets 1 to 1 of orders-0',
  );
  expect((await odradek('topics', 'accept-loss', 'orders', '--dry-run')).stdout).toMatch(
    /\n\s*0\s+1\s+1\s*$/,
  );
  expect(JSON.parse((await odradek('topics', 'accept-loss', 'orders', '--json')).stdout)).toEqual([
    { partition: 0, firstOffset: 1, lastOffset: 1 },
  ]);
  for (const args of serviceCommands(store))
    expect(await odradek(...args)).toMatchObject({ status: 0, stderr: '' });
  rmSync(store, { recursive: true });
  for (const args of serviceCommands(store)) expect(await odradek(...args)).toMatchObject({ status: 1 });
});
