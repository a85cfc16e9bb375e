import { expect, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';
import { startBin } from '../support/bin.ts';

test('undeliverable records are reported with the reason, and do not block Ctrl-C', async () => {
  await using cluster = await startCluster({
    nodes: 3,
    topics: [{ name: 'careful', configs: { 'min.insync.replicas': '3' } }],
  });
  await cluster.nodes.find((node) => node !== cluster.leaderOf('careful'))?.kill();
  // The leader rejects records only once it knows that the ISR has shrunk.
  const isr = () => cluster.leaderOf('careful').image?.topicByName('careful')?.partitions[0]?.isr;
  await expect.poll(isr).toHaveLength(2);
  const { child, ended } = startBin(
    'odradek',
    ['produce', 'careful', '--bootstrap', cluster.bootstrap],
    'a\nb\n',
  );
  const shown = await new Promise<string>((resolve) => {
    child.stderr.once('data', (bytes: Buffer) => resolve(bytes.toString()));
  });
  expect(shown).toMatch(
    /2 records have waited for \d s .*2 of 3 in-sync replicas required by min.insync.replicas/,
  );
  child.kill('SIGINT');
  const { status, stdout, stderr } = await ended;
  expect(status).toBe(1);
  expect(JSON.parse(stdout)).toMatchObject({ records: 0 });
  expect(stderr).toContain('from line 1 onward were not all acknowledged');
});
