/** The commands that start, show and cancel an operation, with the controller running it and without. */

import { randomBytes } from 'node:crypto';
import { afterEach, expect, test, vi } from 'vitest';
import { COPY_RATE } from '../../src/cli/execute-reassignments.ts';
import * as interrupt from '../../src/cli/interrupt.ts';
import type { Admin } from '../../src/client/admin/admin.ts';
import { startCluster } from '../../src/testing/index.ts';
import { PATIENCE } from '../patience.ts';
import { addNodes } from '../testing/added-nodes.ts';
import { odradek } from './support/in-process.ts';

afterEach(() => void vi.restoreAllMocks());

/** Returns the throttle that is set on each node. */
const throttles = (admin: Admin, ...brokers: number[]) =>
  Promise.all(
    brokers.map(
      async (broker) =>
        (await admin.describeConfigs({ broker })).find(
          ({ name, source }) => name === COPY_RATE && source !== 'default',
        )?.value,
    ),
  );

/** Runs a command, and interrupts it once a partition is moving. */
async function interrupted(admin: Admin, run: () => Promise<string>): Promise<string> {
  const controller = new AbortController();
  const interruption = vi.spyOn(interrupt, 'interruption').mockReturnValue(controller.signal);
  const output = run();
  await expect.poll(() => admin.listPartitionReassignments(), PATIENCE).not.toEqual([]);
  controller.abort();
  interruption.mockReturnValue(new AbortController().signal);
  return await output;
}

const large = () => Array.from({ length: 16 }, () => ({ topic: 't', value: randomBytes(2 ** 19) }));

test.each([24, 26])(
  'at feature level %i, one node grows to three and shrinks again, and no throttle is left',
  async (catalogueVersion) => {
    await using cluster = await startCluster({ topics: ['t'], config: { catalogueVersion } });
    const admin = cluster.client().admin();
    await cluster.client().producer().sendMany(large());
    const added = await addNodes(cluster, 2, 3);
    await admin.alterConfigs({ broker: 2 }, { [COPY_RATE]: 2 ** 30 });
    const unchanged = [undefined, `${2 ** 30}`, undefined];
    const output = await interrupted(admin, () => odradek(cluster, 'cluster scale --throttle 0.1'));
    expect(output).toMatch(/^Voters: 1 -> 1,2,3.*Moving 1 partition, 16.0 MiB to copy.*failed: interrupted/s);
    await expect.poll(() => throttles(admin, 1, 2, 3), PATIENCE).toEqual(unchanged);
    expect(await odradek(cluster, 'cluster scale --throttle 50')).toContain('The cluster is at its target.');
    await expect.poll(() => throttles(admin, 1, 2, 3), PATIENCE).toEqual(unchanged);
    expect((await admin.describeTopics(['t']))[0].partitions[0].isr).toHaveLength(3);

    expect(await odradek(cluster, 'cluster remove 2 3 --replication-factor 1 --no-wait')).toContain(
      'Stop node 2, 3 now',
    );
    // The logs of a node that replicas have left wait in its trash.
    const trashBytes = async () => (await admin.describeLogDirs(2, null))[0].trashBytes ?? 0;
    if (catalogueVersion >= 26) await expect.poll(trashBytes, PATIENCE).toBeGreaterThan(2 ** 23);
    for (const node of added) await node.stop();
    expect(await odradek(cluster, 'cluster remove 2 3')).toContain('Removed node 2, 3');
    await expect.poll(async () => (await admin.describeCluster()).brokers, PATIENCE).toHaveLength(1);
    expect(await odradek(cluster, 'cluster remove 9')).toBe('failed: there is no node 9');
  },
  60_000,
);

test('an operation outlives its command, has a status, excludes others, and can be cancelled', async () => {
  await using cluster = await startCluster({ nodes: 3 });
  const admin = cluster.client().admin();
  expect(await odradek(cluster, 'cluster status')).toContain('remembers no operation');
  await admin.createTopic({ name: 't', partitions: 1, replicationFactor: 1 });
  await cluster.client().producer().sendMany(large());
  const [node] = (await admin.describeTopics(['t']))[0].partitions[0].replicas;
  const drain = `cluster drain ${node}`;
  expect(await admin.planOperation({ kind: 'drain', nodes: [node] })).toMatchObject({
    moves: [{ from: [node] }],
  });
  expect(await interrupted(admin, () => odradek(cluster, `${drain} --throttle 0.01`))).toContain(
    'continues in the cluster',
  );
  expect(await odradek(cluster, 'cluster status')).toMatch(
    /"drain \d", is copying.*0 of 1 partition.*10.2 KiB\/s per node.*t-0/s,
  );
  const metrics = await Promise.all(
    cluster.nodes.map(async ({ url }) => (await fetch(`${url.replace('ws', 'http')}/metrics`)).text()),
  );
  expect(metrics.join()).toContain('odradek_controller_operation{kind="drain",state="copying"} 1');
  expect(await odradek(cluster, 'cluster scale')).toMatch(
    /^failed: the operation "drain \d" is still running/,
  );
  expect(await odradek(cluster, 'cluster cancel')).toContain('unfinished moves of 1 partition');
  expect(await admin.listPartitionReassignments()).toEqual([]);
  expect(await odradek(cluster, 'cluster cancel')).toBe('No operation is running.\n');

  for (const undo of [`${drain} --cancel`, 'cluster rebalance --cancel', `cluster add ${node}`]) {
    await interrupted(admin, () => odradek(cluster, `${drain} --throttle 0.01`));
    expect(await odradek(cluster, undo)).toMatch(
      /Cancelled the reassignment of 1 partition|accepts new replicas again/,
    );
    expect(await admin.describeOperation()).toMatchObject({ state: 'cancelled' });
    await expect
      .poll(async () => (await admin.describeLogDirs(node, null))[0].isCordoned, PATIENCE)
      .toBe(false);
  }
}, 60_000);

test('a removal completes although the feature level is too low for its new defaults', async () => {
  await using cluster = await startCluster({ nodes: 3, topics: ['t'], config: { catalogueVersion: 23 } });
  vi.spyOn(interrupt, 'interruption').mockReturnValue(new AbortController().signal);
  const admin = cluster.client().admin();
  await cluster.node(3).stop();
  expect(await odradek(cluster, 'cluster remove 3 --replication-factor 2')).toContain('Removed node 3');
  expect((await admin.describeTopics(['t']))[0].partitions[0].replicas.toSorted()).toEqual([1, 2]);
  expect(await odradek(cluster, 'cluster scale --replication-factor 1')).toContain(
    'requires feature level 24',
  );
}, 60_000);
