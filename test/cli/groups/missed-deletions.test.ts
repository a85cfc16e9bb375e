import { expect, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';
import { originOf } from '../../http/support.ts';
import { odradek } from '../support/in-process.ts';

test('a group that has missed a tombstone is described and measured, until that is cleared', async () => {
  await using cluster = await startCluster({
    config: { erasureDeadlineMs: 3000 },
    topics: [{ name: 't', partitions: 1, configs: { 'cleanup.policy': 'compact' } }],
  });
  const client = cluster.client();
  const metrics = async () => (await fetch(`${originOf(cluster)}/metrics`)).text();
  await client.producer().send({ topic: 't', key: 'ada', value: 'street' });
  await client.admin().alterOffsets('g', [{ topic: 't', partition: 0, offset: 1 }]);
  await client.producer().send({ topic: 't', key: 'ada', value: null });
  await expect.poll(metrics, { timeout: 30_000 }).toContain('odradek_group_missed_deletions{group="g"} 1');
  expect(await odradek(cluster, 'groups describe g')).toMatch(
    /may keep deleted keys:\n.*\nt +0 +2 +\d{4}-.*\n.*"odradek groups clear-missed-deletions g"/,
  );

  expect(await odradek(cluster, 'groups clear-missed-deletions g')).toContain('no longer reported');
  expect(await odradek(cluster, 'groups describe g')).not.toContain('deleted keys');
  expect(await metrics()).not.toContain('odradek_group_missed_deletions{');
  expect(await odradek(cluster, 'groups clear-missed-deletions other')).toContain(
    'there is no group "other"',
  );
});
