/** The steps of `cluster scale` and `cluster remove`. */
import { afterEach, expect, test, vi } from 'vitest';
import { readPlacement } from '../../src/core/client/admin/rebalance/placement.ts';
import { startCluster } from '../../src/testing/index.ts';
import { addNodes } from '../testing/added-nodes.ts';

afterEach(() => void vi.restoreAllMocks());

test('a cluster that has gained a node', async () => {
  await using cluster = await startCluster({ topics: ['a'] });
  await addNodes(cluster, 2);
  const admin = cluster.client().admin();

  // Both operands of the alert OdradekSinglePointOfFailure have their firing values.
  const sum = async (name: string) =>
    (await (await fetch(`${cluster.node(1).url.replace('ws', 'http')}/metrics`)).text())
      .split('\n')
      .filter((line) => line.startsWith(`odradek_controller_${name}{`))
      .reduce((total, line) => total + Number(line.split(' ').at(-1)), 0);
  expect([await sum('failure_impact'), await sum('brokers')]).toEqual([2, 2]);

  // A node that misses the short timeout is still seen as drained.
  await admin.alterConfigs({ broker: 1 }, { 'cordoned.log.dirs': '*' });
  vi.spyOn(admin, 'bestEffort').mockResolvedValue(undefined);
  expect((await readPlacement(admin)).hosts).toContainEqual(
    expect.objectContaining({ id: 1, acceptsReplicas: false }),
  );
});
