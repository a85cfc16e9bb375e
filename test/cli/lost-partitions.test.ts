import { rmSync } from 'node:fs';
import { expect, test } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { runBin } from './support/bin.ts';

test('a lost partition is reported with a command that brings it back', async () => {
  await using cluster = await startCluster({
    nodes: 3,
    storage: 'folder',
    topics: [{ name: 'single', partitions: 1, replicationFactor: 1 }],
  });
  const odradek = (command: string) =>
    runBin('odradek', [...command.split(' '), '--bootstrap', cluster.bootstrap]);
  const node = cluster.leaderOf('single');
  await node.stop();
  expect(await odradek('topics elect-leaders single --unclean')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('no leader was elected for single-0'),
  });
  rmSync(node.config.dataDir, { recursive: true });
  await node.start();

  const { stdout } = await odradek('cluster describe');
  const [, command = ''] = /single-0 is lost: .* run: odradek (.*)/.exec(stdout) ?? [];
  expect(await odradek(command)).toMatchObject({ status: 0, stdout: expect.stringContaining('elected') });
  expect(await cluster.client().producer().send({ topic: 'single', value: 'again' })).toMatchObject({
    offset: 0,
  });
});
