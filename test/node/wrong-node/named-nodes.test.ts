/** Operators are told which node has a wrong clock or a differing setting. */

import { expect, test } from 'vitest';
import { failureImpactText } from '../../../src/cli/failure-impact-text.ts';
import { disagreementsOf } from '../../../src/core/client/admin/health/disagreements.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { DAY_MS, startScene } from '../../core/server/wrong-node/scene.ts';

test('the health report names a wrong clock, and clocks without a majority, until they are corrected', async () => {
  const { world, cluster, admin, run } = await startScene();
  async function reportWith(...offsetsMs: number[]) {
    for (const { id, machine } of cluster.nodes) machine.wallOffsetMs = offsetsMs[id - 1] ?? 0;
    await run(10_000);
    return disagreementsOf(await world.settle(admin.describeHealth())).map(({ what }) => what);
  }
  expect(await reportWith(0, 0, 8 * DAY_MS)).toEqual(['The clock of node 3 is 8 days ahead']);
  expect(await reportWith(0, -DAY_MS / 12, 8 * DAY_MS)).toEqual([
    'The clocks of the nodes have no majority',
    'The clock of node 2 is 2 hours behind',
    'The clock of node 3 is 8 days ahead',
  ]);
  expect(await reportWith(0, DAY_MS, 8 * DAY_MS)).toContain(
    'No majority of the clocks confirms the time, according to nodes 1, 2, 3',
  );
  expect(await reportWith()).toEqual([]);
});

test('a differing setting is in the log, the metrics and the health report', async () => {
  const warnings: object[] = [];
  const ignore = () => {};
  const warn = (fields: object) => void warnings.push(fields);
  const logger = { debug: ignore, info: ignore, warn, error: ignore, child: () => logger };
  await using cluster = await startCluster({ nodes: 3, logger });
  const node = cluster.nodes[2] ?? expect.fail('no node');
  node.config = { ...node.config, allowTopicDeletion: false };
  await node.restart();
  await cluster.untilHealthy();

  const values = [
    { value: 'true', nodeIds: [1, 2] },
    { value: 'false', nodeIds: [3] },
  ];
  expect(warnings).toContainEqual(expect.objectContaining({ setting: 'allowTopicDeletion', values }));
  const metrics = await (await fetch(`http://127.0.0.1:${node.config.port}/metrics`)).text();
  expect(metrics).toMatch(/^odradek_setting_differing_nodes\{.*setting="allowTopicDeletion".*\} 2$/m);
  expect(disagreementsOf(await cluster.client().admin().describeHealth())).toMatchObject([
    { what: 'The setting allowTopicDeletion differs: true on nodes 1, 2; false on node 3' },
  ]);
  expect(failureImpactText({ impacts: [], domainImpacts: [], advice: [] }, true)).not.toContain(
    'nothing is lost',
  );
});
