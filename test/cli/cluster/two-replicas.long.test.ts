/** `bin/cluster` gives a new topic the `min.insync.replicas` that docs/getting-started/concepts.md states. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import { Odradek } from '../../../src/client/node.ts';
import { runBin } from '../support/bin.ts';

test('a topic with two replicas survives the loss of a node, and the commands warn if it would not', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-two-replicas-'));
  const cluster = LocalCluster.create(dir, { nodes: 3, basePort: await freeBasePort(3) });
  onTestFinished(async () => {
    for (const node of cluster.nodes) await node.end('kill');
    rmSync(dir, { recursive: true, maxRetries: 10 });
  });
  await cluster.up();
  const topics = async (command: string) => {
    const args = ['topics', ...command.split(' '), '--bootstrap', cluster.bootstrap];
    const { status, stderr } = await runBin('odradek', args);
    expect(status, stderr).toBe(0);
    return stderr;
  };
  expect(await topics('create pair --partitions 3 --replication-factor 2')).toBe('');
  expect(await topics('create triple')).toBe('');
  await using client = new Odradek({ bootstrap: cluster.bootstrap });
  const minIsrOf = async (topic: string) =>
    (await client.admin().describeConfigs({ topic })).find(({ name }) => name === 'min.insync.replicas')
      ?.value;
  expect([await minIsrOf('pair'), await minIsrOf('triple')]).toEqual(['1', '2']);

  for (const command of [
    'create strict --replication-factor 2 --config min.insync.replicas=2',
    'alter strict --config min.insync.replicas=3',
    'move triple --replication-factor 2 --dry-run',
  ])
    expect(await topics(command), command).toMatch(/stop if one node fails/);

  await cluster.nodes[0]?.end('kill');
  const records = [0, 1, 2].map((partition) => ({ topic: 'pair', partition, value: 'a' }));
  expect(await client.producer().sendMany(records)).toHaveLength(3);
}, 120_000);
